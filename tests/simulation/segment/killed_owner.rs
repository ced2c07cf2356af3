//! Invariant 12: an owner that is killed with what it serves is replaced at once, but only if its fence yields. So beside nodes whose
//! fence does not, never two kernels go on answering (E34).

use super::Run;
use super::network::only;
use super::scenario::ms;
use crate::Violation;
use announcer_core::election::Input;
use announcer_core::model::interface_input::DesiredState;
use std::time::Duration;

/// Time that the check needs for its rounds.
const CHECK_TIME: Duration = ms(600);
const STEP: Duration = ms(50);

impl Run {
    pub(super) fn has_yielding_fence(&self, who: usize) -> bool {
        self.nodes.get(who).is_some_and(|node| node.kernel.yields_at.is_some())
    }

    pub(super) fn play_killed_owner(&mut self) -> Result<(), Violation> {
        let owner = self.only_owner()?;
        let Some(node) = self.nodes.get(owner) else { return Ok(()) };
        let timeout = node.interval * 3 + self.scene.bond_failover_time;
        let end = self.now + node.fence_time + ms(3_000);
        self.judge.disturbed = self.now;
        self.stop(owner);
        self.play(self.now + timeout + CHECK_TIME)?;
        for who in 0..self.scene.nodes {
            self.fail_checks_of(who);
        }
        self.play(self.now + STEP)?;
        if (0..self.scene.nodes).all(|who| self.has_yielding_fence(who)) {
            self.only_owner()?;
        }
        while self.now < end {
            let was_replaced = self.judge.owners(0) & !only(owner) != 0;
            self.play(self.now + STEP * 2)?;
            let has_two = was_replaced && self.lets_answer(owner);
            self.expect(!has_two, format!("the kernel of n{owner} answers beside a new owner"))?;
        }
        self.only_owner().map(drop)
    }

    /// Tells the election that each check has failed which it has asked for.
    fn fail_checks_of(&mut self, who: usize) {
        let Some(process) = self.nodes.get_mut(who).and_then(|node| node.process.as_mut()) else {
            return;
        };
        let Some(wanted) = process.wanted.clone() else { return };
        let unserved_groups = process.machine.heard_members().restarting_owners.clone();
        process.tell(Input::DesiredState(DesiredState { unserved_groups, ..wanted }));
        self.step(who);
    }
}
