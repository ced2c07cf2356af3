//! Rate limiter for frames: at most 5,000 in any second, and at most a socket buffer at once.

use std::time::Duration;
use types::state_machine::Time;

/// Maximum burst: the default send buffer of a Linux socket (212,992 bytes) holds about 270 small frames of 768 bytes
/// each.
pub const BURST_LIMIT: u32 = 250;

/// Sustained frames per second. With a burst of [`BURST_LIMIT`], any window of one second has at most 5,000.
pub const FRAMES_PER_SECOND: u32 = 4_750;

/// Rate limiter (generic cell rate algorithm, ITU-T I.371 annex A).
#[derive(Debug, Clone, Copy, Default)]
pub struct RateLimiter {
    /// Time at which all permitted frames would be sent at the sustained rate.
    theoretical_arrival_time: Time,
}

impl RateLimiter {
    /// Returns `true` and counts a frame if it may be sent at `now`.
    pub fn try_acquire(&mut self, now: Time) -> bool {
        if self.available_at() > now {
            return false;
        }
        self.theoretical_arrival_time = self.theoretical_arrival_time.max(now) + frame_interval();
        true
    }

    /// Returns the time from which the next frame may be sent.
    #[must_use]
    pub fn available_at(&self) -> Time {
        Time::at(
            self.theoretical_arrival_time
                .since_start()
                .saturating_sub(frame_interval().saturating_mul(BURST_LIMIT - 1)),
        )
    }
}

/// Returns the time per frame at the sustained rate, rounded up so that the limit is never exceeded.
const fn frame_interval() -> Duration {
    Duration::from_nanos(1_000_000_000_u64.div_ceil(FRAMES_PER_SECOND as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limiter_permits_burst_then_sustained_rate() {
        let mut rate_limiter = RateLimiter::default();
        let now = Time::at(Duration::from_secs(7));
        assert_eq!(
            (0..1_000).filter(|_| rate_limiter.try_acquire(now)).count(),
            BURST_LIMIT as usize
        );
        assert!(rate_limiter.available_at() > now);
        assert!(rate_limiter.available_at().since(now) <= frame_interval());
        assert!(rate_limiter.try_acquire(rate_limiter.available_at()));
        assert!(!rate_limiter.try_acquire(now));
    }

    #[test]
    fn no_second_has_more_than_five_thousand_frames() {
        let mut rate_limiter = RateLimiter::default();
        let mut sent = Vec::new();
        let mut now = Time::at(Duration::from_secs(1));
        for _ in 0..20_000 {
            while rate_limiter.try_acquire(now) {
                sent.push(now);
            }
            now = now + Duration::from_micros(150);
        }
        let most = sent.iter().map(|start| {
            let end = *start + Duration::from_secs(1);
            sent.partition_point(|time| *time < end) - sent.partition_point(|time| *time < *start)
        });
        let most = most.max().unwrap();
        assert!(most <= 5_000, "{most}");
        assert!(most >= 4_900, "the ceiling is used: {most}");
    }
}
