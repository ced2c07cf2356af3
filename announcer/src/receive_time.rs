//! Converts receive timestamps of the kernel, which are wall-clock time, into times of the monotonic clock.

use shared::clock::Clock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use types::state_machine::Time;

/// Receive times of one socket.
///
/// They never go back, and never before the last time that the socket was empty, whatever happens to the wall clock.
#[derive(Debug)]
pub(crate) struct RxClock {
    clock: Clock,
    batch_started_at: Time,
    /// Lower limit for the receive time of all later frames.
    earliest: Time,
}

impl RxClock {
    /// Creates a clock for a socket that was opened just now.
    pub(crate) fn new(clock: Clock) -> Self {
        let now = clock.now();
        Self { clock, batch_started_at: now, earliest: now }
    }

    /// Marks the start of reading what is queued.
    pub(crate) fn begin_batch(&mut self) {
        self.batch_started_at = self.clock.now();
    }

    /// Marks that everything that was queued has been read.
    pub(crate) fn end_batch(&mut self) {
        self.earliest = self.earliest.max(self.batch_started_at);
    }

    /// Returns the receive time of the frame read last; `timestamp` is its timestamp, since 1970 by the wall clock.
    pub(crate) fn rx_time(&mut self, timestamp: Option<Duration>) -> Time {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.earliest = self.earliest.max(monotonic_time(self.clock.now(), wall, timestamp));
        self.earliest
    }
}

/// The monotonic time of a wall-clock `timestamp`, when the wall clock shows `wall` and the monotonic one `now`.
fn monotonic_time(now: Time, wall: Duration, timestamp: Option<Duration>) -> Time {
    let age = timestamp.map_or(Duration::ZERO, |timestamp| wall.saturating_sub(timestamp));
    Time::at(now.since_start().saturating_sub(age))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wall_clock_timestamp_becomes_monotonic_time() {
        let (now, wall) = (Time::at(Duration::from_secs(10)), Duration::from_secs(1_000_000));
        let at = |timestamp| monotonic_time(now, wall, timestamp).since_start();
        assert_eq!(at(Some(wall - Duration::from_millis(30))), Duration::from_millis(9_970));
        assert_eq!(at(Some(wall + Duration::from_secs(5))), Duration::from_secs(10), "put back");
        assert_eq!(at(Some(Duration::ZERO)), Duration::ZERO, "put forward");
        assert_eq!(at(None), Duration::from_secs(10));
    }
}
