//! Reads the conntrack table at intervals, counts the connections of egress, and deletes the entries that differ from the rules.

use crate::net::conntrack::{Conntrack, DELETE_BATCH_SIZE};
use announcer_core::egress::Facts;
use announcer_core::egress::pass_schedule::{FinishedPass, PassSchedule};
use announcer_core::egress::plan::EgressPlan;
use announcer_core::egress::reconcile::Reconciler;
use announcer_core::egress::rules::EgressRules;
use announcer_core::wire::conntrack::ConntrackEntry;
use announcer_core::wire::conntrack_scan::ConntrackScan;
use nix::time::ClockId;
use shared::clock::Clock;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};
use types::state_machine::Time;

/// Time limit for reading the table. It is long because a dump cannot be resumed: on a busy node a short one would never end.
const DUMP_TIMEOUT: Duration = Duration::from_secs(20);

/// Keeps conntrack in line with the rules.
pub(super) struct Connections {
    reconciler: Reconciler,
    /// It stays open, because closing waits for the kernel.
    conntrack: Conntrack,
    clock: Clock,
    /// That of the last call.
    plan: Arc<EgressPlan>,
    schedule: PassSchedule,
}

impl Connections {
    pub(super) fn new(reconciler: Reconciler, clock: Clock) -> Self {
        Self {
            reconciler,
            conntrack: Conntrack::default(),
            clock,
            plan: Arc::default(),
            schedule: PassSchedule::default(),
        }
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        (!self.reconciler.families().is_empty()).then(|| self.schedule.next_pass_at())
    }

    /// `None` stands for any number.
    pub(super) fn note_new_connections(&mut self, count: Option<u64>) {
        self.schedule.note_new_connections(count.unwrap_or(u64::MAX));
    }

    /// Makes a pass if one is due, and puts its results into `facts`. That can take seconds, so it calls `meanwhile` often.
    pub(super) fn reconcile(
        &mut self,
        rules: &EgressRules,
        facts: &mut Facts,
        meanwhile: impl FnMut(),
    ) {
        let have_rules_changed = self.reconciler.set_rules(rules);
        let before = std::mem::replace(&mut self.plan, Arc::clone(&facts.plan));
        if have_rules_changed || before.addresses.keys().ne(facts.plan.addresses.keys()) {
            self.schedule.request_pass();
        } else if !Arc::ptr_eq(&before, &facts.plan) {
            self.schedule.note_change();
        }
        if self.clock.now() >= self.schedule.next_pass_at() {
            self.make_pass(facts, meanwhile);
        }
        if have_rules_changed {
            // A flow that began while the table was replaced may have been too late for that pass.
            self.schedule.note_change();
        }
    }

    fn make_pass(&mut self, facts: &mut Facts, mut meanwhile: impl FnMut()) {
        let (started_at, processor_time_before) = (self.clock.now(), processor_time());
        let mut pass = self.reconciler.begin_pass(facts);
        let scan = ConntrackScan::of_families(self.reconciler.families());
        let mut result = self.conntrack.read(scan, Instant::now() + DUMP_TIMEOUT, |entry| {
            pass.add(entry);
            meanwhile();
        });
        let found = pass.finish();
        self.schedule.finish_pass(FinishedPass {
            started_at,
            ended_at: self.clock.now(),
            processor_time: processor_time().saturating_sub(processor_time_before),
            has_news: result.is_err() || !found.outdated.is_empty() || found.usage != facts.usage,
        });
        facts.usage = found.usage;
        if result.is_err() {
            // By an incomplete count, blocks that are in use would go to other nodes.
            facts.usage.clear();
        }
        // Without the rules in the kernel, a new entry would be no better than the old one.
        if facts.install_error.is_none() {
            let deleted = delete(&mut self.conntrack, &found.outdated, &mut meanwhile);
            result = result.and(deleted);
            if result.is_ok() && found.has_more {
                self.schedule.request_pass();
            } else if result.is_ok() {
                self.reconciler.forget_former_pods();
            }
        }
        if let Err(error) = &result
            && facts.conntrack_error.is_none()
        {
            tracing::warn!(%error, "cannot clean up conntrack, connections of pods may keep a wrong source address; retrying");
        }
        facts.conntrack_error = result.err().map(|error| error.to_string());
    }
}

/// Returns that of this thread, in which the kernel also lists the entries.
fn processor_time() -> Duration {
    ClockId::CLOCK_THREAD_CPUTIME_ID.now().map(Duration::from).unwrap_or_default()
}

fn delete(
    conntrack: &mut Conntrack,
    entries: &[ConntrackEntry],
    meanwhile: &mut impl FnMut(),
) -> io::Result<()> {
    for batch in entries.chunks(DELETE_BATCH_SIZE) {
        conntrack.delete(batch)?;
        meanwhile();
    }
    Ok(())
}
