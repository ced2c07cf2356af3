//! How long the kernel of an owner answers for a process that has fallen silent (E15).

use std::time::Duration;

/// A process may pause for 3 s while its kernel serves. The rest is for its return.
const MAX_PAUSE: Duration = Duration::from_millis(3_400);
/// Lower limit of [`short_fence_time`].
const MIN_FENCE_TIME: Duration = Duration::from_millis(500);
/// The same in hello intervals.
const MIN_FENCE_HELLOS: u32 = 10;

/// Returns the fence time at this hello `interval`, where the kernel serves without the process.
#[must_use]
pub fn fence_time(interval: Duration) -> Duration {
    // A pause may begin just before a hello, and after it the process listens for an interval (E7).
    let pause = MAX_PAUSE.saturating_add(interval.saturating_mul(2));
    pause.max(short_fence_time(interval))
}

/// Returns the fence time of a process that serves connections itself, as a load balancer does.
#[must_use]
pub fn short_fence_time(interval: Duration) -> Duration {
    MIN_FENCE_TIME.max(interval.saturating_mul(MIN_FENCE_HELLOS))
}

/// Returns by how much a process may be late, and still act on what it knew before (E7). It is far less than the fence
/// time, because the whole machine may have stood still.
#[must_use]
pub fn max_delay(interval: Duration) -> Duration {
    short_fence_time(interval) / 2
}
