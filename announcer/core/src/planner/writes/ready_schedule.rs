//! Decides when a verdict of this node is written to the condition `kube-vip.io/Ready`.

use crate::model::state::State;
use crate::planner::plan::{StatusUpdate, update_of};
use crate::planner::problems::judgement::{Urgency, Verdict};
use crate::planner::problems::warning_schedule::WARNING_DELAY;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;
use types::kubernetes::{Service, ServiceKey};
use types::ready::Ready;
use types::state_machine::Time;

/// Time after which a problem is written again that another node has replaced. Nodes in two segments, or with different
/// settings during a rollout, would otherwise overwrite each other as fast as the API server answers.
const DISAGREEMENT_DELAY: Duration = Duration::from_secs(600);

/// A verdict that its Service does not have.
#[derive(Debug)]
struct Change {
    verdict: Verdict,
    is_disputed: bool,
    /// Time of the first plan with it.
    since: Option<Time>,
}

/// The verdicts of this node that are not written yet.
#[derive(Debug, Default)]
pub(crate) struct ReadySchedule {
    changes: BTreeMap<ServiceKey, Change>,
    /// Hashes of the problems that this node still finds, and that it has seen on their Services.
    accepted: BTreeMap<ServiceKey, u64>,
    next_timeout: Option<Time>,
}

impl ReadySchedule {
    /// Moves what is known of `services` to a schedule of its own.
    pub(crate) fn split_off(&mut self, services: &BTreeSet<ServiceKey>) -> Self {
        let mut removed = Self::default();
        for key in services {
            removed.changes.extend(self.changes.remove_entry(key));
            removed.accepted.extend(self.accepted.remove_entry(key));
        }
        removed
    }

    /// Adds a new `verdict`. If it was in `before`, it keeps its history.
    pub(crate) fn add(&mut self, service: &Service, verdict: Verdict, before: &Self) {
        let key = &service.key;
        let is_written = service.has_ready(verdict.ready.as_ref());
        let problem = verdict.ready.as_ref().and_then(Ready::problem).map(hash);
        let was_written = problem.is_some() && before.accepted.get(key) == problem.as_ref();
        if let Some(problem) = problem.filter(|_| is_written || was_written) {
            self.accepted.insert(key.clone(), problem);
        }
        if is_written {
            return;
        }
        let is_other_nodes =
            |other: &Ready| !other.is_from_provider() && Some(other) != verdict.ready.as_ref();
        let is_disputed = was_written && service.ready().is_some_and(is_other_nodes);
        // The details of a message may keep changing.
        let known =
            before.changes.get(key).filter(|known| reason(&known.verdict) == reason(&verdict));
        let since = known.and_then(|known| known.since);
        self.changes.insert(key.clone(), Change { verdict, is_disputed, since });
    }

    /// Adds the changes that are due at `now` to `updates`.
    pub(crate) fn add_due(
        &mut self,
        updates: &mut BTreeMap<ServiceKey, StatusUpdate>,
        state: &State,
        now: Time,
    ) {
        self.next_timeout = None;
        // Services are not planned then, so the verdicts may be outdated.
        if !state.is_synced() {
            return;
        }
        for (key, change) in &mut self.changes {
            let delay = match change.verdict.urgency {
                _ if change.is_disputed => DISAGREEMENT_DELAY,
                Urgency::Immediate => Duration::ZERO,
                Urgency::WithNextWrite if updates.contains_key(key) => Duration::ZERO,
                Urgency::WithNextWrite | Urgency::IfItLasts => WARNING_DELAY,
            };
            let due_at = *change.since.get_or_insert(now) + delay;
            if now < due_at {
                self.next_timeout =
                    Some(self.next_timeout.map_or(due_at, |first| first.min(due_at)));
                continue;
            }
            let Some(service) = state.cluster.service(key) else { continue };
            let conditions = update_of(updates, service).conditions_mut(service);
            conditions.set_ready(change.verdict.ready.clone());
        }
    }

    /// Returns when the next delayed change is due.
    pub(crate) const fn next_timeout(&self) -> Option<Time> {
        self.next_timeout
    }
}

fn reason(verdict: &Verdict) -> Option<&str> {
    Some(&verdict.ready.as_ref()?.problem()?.reason)
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
