//! Invariant 6: a standby that was cut off comes back, and the owner keeps what it has.

use super::network::{ALL, EVERYTHING, Fault, each, only};
use super::process::ms_between;
use super::scenario::{FaultPlan, Order, Scenario, ms};
use super::{Run, SimEvent, Violation};
use std::time::Duration;

/// Time in which one owner is found, also by the records alone.
const START: Duration = ms(15_000);
/// Time after its return in which the standby has let go, and nothing is left that could move the claim.
const AFTERMATH: Duration = ms(12_000);
/// Time between two looks at the owner.
const STEP: Duration = ms(5);

impl Scenario {
    /// A few of the same nodes on a quiet segment, with one claim.
    pub(super) fn with_standby(mut self) -> Self {
        self.nodes = self.nodes.clamp(2, 5);
        self.intervals = vec![self.intervals.first().copied().unwrap_or(ms(50)); self.nodes];
        (self.plot, self.order, self.trouble) = (FaultPlan::Calm, Order::Kept, (START, START));
        (self.claims, self.spread, self.loss) = (1, false, 0);
        (self.jitter, self.lateness) = (ms(1), Duration::from_micros(200));
        self
    }
}

impl Run {
    /// Cuts a standby off from the segment and from the records, which come back in any order.
    pub(super) fn cut_standby(&mut self) -> Result<(), Violation> {
        let owner = self.only_owner()?;
        let standby = (owner + self.rng.between(1, self.scene.nodes - 1)) % self.scene.nodes;
        let length = ms_between(&mut self.rng, 100, 15_000);
        self.note(|| format!("FAULT n{standby} is cut off for {length:?}"));
        self.judge.disturbed = self.now;
        for (from, to) in [(only(standby), ALL), (ALL, only(standby))] {
            let number = self.network.begin(Fault::new(from, to, EVERYTHING, 1_000));
            self.plan(length, SimEvent::Mends(number));
        }
        if let Some(node) = self.nodes.get_mut(standby) {
            node.api = false;
        }
        let reconnecting = ms_between(&mut self.rng, 0, 3_000);
        self.plan(length + reconnecting, SimEvent::ApiReturns(standby));

        let end = self.now + length + AFTERMATH;
        while self.now < end {
            self.play(self.now + STEP)?;
            if self.judge.owners(0) & only(owner) == 0 {
                let sentence = format!("n{owner} loses c0 because n{standby} was cut off");
                return Err(self.violation(sentence));
            }
        }
        self.only_owner().map(drop)
    }

    pub(super) fn only_owner(&self) -> Result<usize, Violation> {
        match *Vec::from_iter(each(self.judge.owners(0))) {
            [owner] => Ok(owner),
            ref owners => Err(self.violation(format!("c0 has the owners {owners:?}"))),
        }
    }
}
