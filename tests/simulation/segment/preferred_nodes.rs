//! Invariant 9: a claim goes to a preferred node that has been a healthy candidate for a minute,
//! not sooner, and stays there (E58).
//!
//! Moves are judged once faults have ended, because until then a handover may have other reasons.

use super::network::each;
use super::scenario::{FaultPlan, Scenario, ms};
use super::time_limits::{CONVERGED, PREFERRED_NODE_DELAY};
use super::{Circumstances, Preferences, Records, Run, Violation};
use crate::rng::Rng;
use std::collections::BTreeSet;
use std::time::Duration;
use types::kubernetes::{NodeHealth, NodeName, Role};

/// Number of claims that may prefer nodes. More could not be spread evenly.
const PREFERRING_CLAIMS: usize = 3;
/// Most nodes in a run with preferred nodes, which lasts a minute longer than others.
const MOST_NODES: usize = 6;
/// Most claims in a run whose faults are put off by a minute.
const MOST_CLAIMS_FOR_LATE_FAULTS: usize = 12;
/// Claims have an owner by then, which may not be a preferred one.
const AFTER_FIRST_ELECTION: Duration = ms(2_000);
/// Time between two looks at the owners.
const STEP: Duration = ms(500);

impl Scenario {
    /// The same scene, in one run of three with preferred nodes. Only Services in a cluster have any.
    pub(super) fn with_preferences(mut self, seed: u64, circumstances: Circumstances) -> Self {
        let may_prefer = circumstances.preferences != Preferences::Never
            && circumstances.records == Records::Leases
            && self.role == Role::Services
            && self.nodes <= MOST_NODES;
        // Numbers of its own, so that a seed without preferred nodes plays as with `Never`.
        let mut rng = Rng::new(!seed);
        if !may_prefer || !rng.one_in(3) {
            return self;
        }
        let from = if rng.one_in(3) { Duration::ZERO } else { AFTER_FIRST_ELECTION };
        self.preferred_from = Some(from);
        // Faults last less than a minute, so they meet the handover only if they begin late.
        if self.plot == FaultPlan::Trouble
            && self.claims <= MOST_CLAIMS_FOR_LATE_FAULTS
            && rng.one_in(3)
        {
            let length = self.trouble.1.saturating_sub(self.trouble.0);
            let begin = (from + PREFERRED_NODE_DELAY).saturating_sub(rng.time(length));
            self.trouble = (begin, begin + length);
        }
        self
    }
}

impl Run {
    /// Lets the first claims prefer one or two nodes, and also `always`.
    pub(super) fn draw_preferred_nodes(&mut self, always: Option<usize>) {
        for number in 0..self.claims.len().min(PREFERRING_CLAIMS) {
            let mut drawn = BTreeSet::from_iter(always);
            for _ in 0..self.rng.between(1, 2) {
                drawn.insert(self.rng.between(0, self.scene.nodes.saturating_sub(1)));
            }
            self.note(|| format!("c{number} prefers {drawn:?}"));
            let nodes = drawn.iter().filter_map(|who| self.nodes.get(*who));
            if let Some(claim) = self.claims.get_mut(number) {
                claim.preferred_nodes = nodes.map(|node| node.name.clone()).collect();
            }
        }
        self.change();
    }

    fn is_preferred(&self, claim: usize, who: usize) -> bool {
        let (Some(claim), Some(node)) = (self.claims.get(claim), self.nodes.get(who)) else {
            return false;
        };
        claim.preferred_nodes.contains(&node.name)
    }

    fn node_named(&self, name: &NodeName) -> usize {
        self.nodes.iter().position(|node| node.name == *name).unwrap_or(usize::MAX)
    }

    /// Whether the claim prefers exactly one of the two nodes.
    pub(super) fn changes_preference(&self, claim: usize, giver: &NodeName, taker: usize) -> bool {
        self.is_preferred(claim, self.node_named(giver)) != self.is_preferred(claim, taker)
    }

    /// Judges a handover to or from a preferred node, after all faults.
    pub(super) fn judge_preferred_move(&mut self, claim: usize, giver: &NodeName, taker: usize) {
        let giver = self.node_named(giver);
        if self.is_preferred(claim, giver) {
            return self.wrong(format!("c{claim} leaves its preferred node n{giver} for n{taker}"));
        }
        if !self.is_healthy_candidate(claim, taker) {
            return self.wrong(format!("c{claim} goes to n{taker}, which is not healthy"));
        }
        // Spreading may move a claim to any healthy node at any time (E30).
        if self.scene.spread {
            return;
        }
        self.outcome.moves.preferred += 1;
        let waited = self.now.saturating_sub(self.earliest_start_of_wait(claim, giver, taker));
        if waited < PREFERRED_NODE_DELAY {
            self.wrong(format!(
                "c{claim} goes to its preferred node n{taker} after only {waited:?}"
            ));
        }
    }

    /// Returns the earliest time from which `giver` can have seen `taker` as a healthy preferred
    /// candidate without interruption. A clock that stood still only makes the real time later.
    fn earliest_start_of_wait(&self, claim: usize, giver: usize, taker: usize) -> Duration {
        let process_of = |who: usize| self.nodes.get(who).and_then(|node| node.process.as_ref());
        let mut start = self.scene.preferred_from.unwrap_or_default();
        if let Some(process) = process_of(taker) {
            start = start.max(process.born);
        }
        let (Some(process), Some(claim)) = (process_of(giver), self.claims.get(claim)) else {
            return start;
        };
        if let Some(owned) = process.published.groups.get(&claim.id) {
            start = start.max(process.born + owned.since.since_start());
        }
        if let Some(at) = process.heard_unhealthy_at.get(&taker) {
            // That hello is ignored if a newer one has overtaken it.
            start = start.max(at.saturating_sub(self.scene.jitter));
        }
        start
    }

    fn is_healthy_candidate(&self, claim: usize, who: usize) -> bool {
        let (Some(wanted), Some(node)) = (self.claims.get(claim), self.nodes.get(who)) else {
            return false;
        };
        self.may_have(who, claim)
            && node.standing == NodeHealth::HEALTHY
            && wanted.nodes.health_of(&node.name) == Some(NodeHealth::HEALTHY)
    }

    /// Whether a preferred node could have the claim, and another node owns it.
    fn is_owed_to_preferred_node(&self, claim: usize) -> bool {
        let mut nodes = 0..self.scene.nodes;
        nodes.any(|who| self.is_preferred(claim, who) && self.is_healthy_candidate(claim, who))
            && each(self.judge.owners(claim)).any(|owner| !self.is_preferred(claim, owner))
    }

    /// Plays on until each claim is on a preferred node, as far as one can have it.
    pub(super) fn await_preferred_nodes(&mut self) -> Result<(), Violation> {
        let still_from = self.judge.still_from.unwrap_or_default();
        // An offer that is lost counts as refused, and the minute begins anew. So it does for the
        // next owner, if the claim is spread to one.
        let minutes = self.hellos_needed() + u32::from(self.scene.spread);
        let bound = PREFERRED_NODE_DELAY * minutes + CONVERGED;
        let mut has_waited = false;
        while let Some(claim) =
            (0..self.claims.len()).find(|claim| self.is_owed_to_preferred_node(*claim))
        {
            if self.now > still_from + bound {
                let sentence = format!("c{claim} is not on a preferred node after {bound:?}");
                return Err(self.violation(sentence));
            }
            has_waited = true;
            self.play(self.now + STEP)?;
        }
        if has_waited {
            self.play(self.now + self.scene.quiet_period.min(ms(5_000)))?;
        }
        Ok(())
    }
}
