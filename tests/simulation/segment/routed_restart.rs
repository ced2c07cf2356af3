//! Invariant 11: a routed group waits for the next process of its owner, and moves before the routers drop its route (E62).

use super::Run;
use super::network::only;
use super::scenario::ms;
use crate::Violation;
use announcer_core::model::vip_groups::RESTART_TIME;
use std::time::Duration;

/// A process that has started by then has claimed its group again before the others stop waiting.
const IN_TIME: Duration = Duration::from_secs(20);

impl Run {
    pub(super) fn play_routed_restart(&mut self) -> Result<(), Violation> {
        let owner = self.only_owner()?;
        let first_life = self.life_of(owner);
        let signal_at = self.now;
        let mut is_back_in_time = false;
        self.leave(owner);
        while self.now < signal_at + RESTART_TIME * 3 / 2 {
            self.play(self.now + ms(100))?;
            let elapsed = self.now.saturating_sub(signal_at);
            is_back_in_time |= elapsed < IN_TIME && self.life_of(owner) > first_life;
            if elapsed < IN_TIME || is_back_in_time {
                let has_stayed = self.judge.owners(0) & !only(owner) == 0;
                self.expect(
                    has_stayed,
                    format!("c0 leaves n{owner} {elapsed:?} after the signal"),
                )?;
            }
            if elapsed >= RESTART_TIME {
                self.only_owner()?;
            }
        }
        Ok(())
    }
}
