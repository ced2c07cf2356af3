//! Lasting loss of frames between a member and this node (E60).
//!
//! It is only reported. The gaps in the hellos show neither which end is at fault, nor on which side the clients are.

use crate::model::hello::Hello;
use std::time::Duration;
use types::state_machine::Time;

/// Time after which a heavy loss is reported.
const LASTING_LOSS_TIME: Duration = Duration::from_secs(15);
/// Number of hellos that the moving average is over. An idle member sends one a second.
const AVERAGED_HELLOS: u32 = 32;
/// More hellos that are lost in a row are an outage, which says nothing about the time after it.
const MAX_LOST_IN_A_ROW: u64 = 3;
/// Loss from which on it is heavy. It stays so down to half of that.
const HEAVY_PERCENT: u32 = 10;
/// Unit of the average.
const PARTS_PER_PERCENT: u32 = 1_000;

/// The share of one member's hellos that is lost. It changes more slowly than the loss that its timeout follows.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct LossMeter {
    /// Number of the last hello to all members.
    round: Option<u64>,
    average: u32,
    heavy_since: Option<Time>,
    pub(super) is_lasting: bool,
}

impl LossMeter {
    /// Records a received hello. Returns whether a lasting loss has begun or ended.
    pub(super) fn record_hello(&mut self, now: Time, hello: &Hello, was_silent: bool) -> bool {
        let round = hello.multicast_sequence();
        // Lost answers by unicast leave no gap, so those that arrive must not count either.
        if hello.sequence != round << Hello::UNICAST_SEQUENCE_BITS {
            return false;
        }
        let before = self.round.replace(round).unwrap_or(round);
        let lost_hellos = round.saturating_sub(before).saturating_sub(1);
        // Where only multicast is dropped, a member sends copies by unicast whenever it has become silent (E3).
        if was_silent || lost_hellos > MAX_LOST_IN_A_ROW {
            return false;
        }
        for _ in 0..lost_hellos {
            self.add_sample(100);
        }
        self.add_sample(0);
        let limit = if self.heavy_since.is_some() { HEAVY_PERCENT / 2 } else { HEAVY_PERCENT };
        self.heavy_since = (self.percent() >= limit).then(|| self.heavy_since.unwrap_or(now));
        let was_lasting = self.is_lasting;
        self.is_lasting =
            self.heavy_since.is_some_and(|since| now.since(since) >= LASTING_LOSS_TIME);
        self.is_lasting != was_lasting
    }

    const fn add_sample(&mut self, percent: u32) {
        self.average =
            (self.average * (AVERAGED_HELLOS - 1) + percent * PARTS_PER_PERCENT) / AVERAGED_HELLOS;
    }

    pub(super) const fn percent(self) -> u32 {
        self.average / PARTS_PER_PERCENT
    }
}
