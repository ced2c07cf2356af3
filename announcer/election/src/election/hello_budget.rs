//! Limits of the hellos that a process sends beside its periodic ones: requests to all members, and hellos by unicast (E3).
//!
//! Both follow from what other members send or fail to send. Without a limit, late hellos cause more frames,
//! and those make more hellos late.

use crate::model::segment_size::members_beyond_small_segment;
use std::time::Duration;
use types::state_machine::Time;

/// Hellos by unicast in one window. On a small segment that is a request and an answer for each member, and some more.
const UNICASTS_PER_WINDOW: usize = 32;
/// Longest window on a small segment. Requests and overdue members do not wait for a longer hello interval.
const UNICAST_WINDOW: Duration = Duration::from_millis(50);
/// Added to the window, and to the time between two requests, for each member beyond a small segment. So all together
/// send at most 250 requests a second.
const WINDOW_PER_MEMBER: Duration = Duration::from_millis(4);
/// Time between two requests to all members that no takeover waits for, on a small segment.
const SLOW_REQUEST_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the time between two requests to all members while the probed kernels answer (E14). It grows with the segment,
/// because both the requests and the answers to each of them do.
pub(super) fn slow_request_interval(other_members: usize) -> Duration {
    let factor = members_beyond_small_segment(other_members).saturating_add(1);
    SLOW_REQUEST_INTERVAL.saturating_mul(factor)
}

/// Returns the time between two requests to all members. Silent members count, because on an overloaded segment many are silent.
pub(super) fn request_interval(hello_interval: Duration, other_members: usize) -> Duration {
    hello_interval + WINDOW_PER_MEMBER.saturating_mul(members_beyond_small_segment(other_members))
}

/// Counts the hellos by unicast in the current window.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct UnicastBudget {
    window_ends_at: Time,
    sent: usize,
}

impl UnicastBudget {
    /// Counts a hello if it may be sent at `now`. One that may not is left out, and the next hello to all takes its place.
    pub(super) fn take(
        &mut self,
        now: Time,
        hello_interval: Duration,
        other_members: usize,
    ) -> bool {
        if now >= self.window_ends_at {
            let window = request_interval(hello_interval.min(UNICAST_WINDOW), other_members);
            *self = Self { window_ends_at: now + window, sent: 0 };
        }
        if self.sent == UNICASTS_PER_WINDOW {
            return false;
        }
        self.sent += 1;
        true
    }
}
