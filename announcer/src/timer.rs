//! A timer for a thread that must not be late: one timerfd, which is set only when the time changes.
//!
//! A timer of the tokio runtime that is earlier than the last one wakes the thread that sets it: with one hello every
//! 50 ms that is a quarter of all wake-ups.
#![allow(unsafe_code, reason = "tokio has to be promised that the descriptor stays the same")]

use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use shared::clock::Clock;
use std::future::poll_fn;
use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::task::ready;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use types::state_machine::Time;

/// A zero would disarm the timer.
const MIN_DELAY: Duration = Duration::from_nanos(1);

/// A one-shot timer. Has to be created inside the runtime that waits for it.
#[derive(Debug)]
pub(crate) struct OneShotTimer {
    timer: AsyncFd<TimerDescriptor>,
    clock: Clock,
    expires_at: Option<Time>,
}

#[derive(Debug)]
struct TimerDescriptor(TimerFd);

impl AsRawFd for TimerDescriptor {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_fd().as_raw_fd()
    }
}

impl OneShotTimer {
    /// Creates a timer that is not set.
    ///
    /// # Errors
    /// The process has no more file descriptors.
    pub(crate) fn new(clock: Clock) -> io::Result<Self> {
        let flags = TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC;
        let timer = TimerDescriptor(TimerFd::new(ClockId::CLOCK_MONOTONIC, flags)?);
        // SAFETY: this value owns its descriptor, never replaces it, and closes it on drop.
        let timer = unsafe { AsyncFd::register_with_interest(timer, Interest::READABLE) }?;
        Ok(Self { timer, clock, expires_at: None })
    }

    /// Sets the timer to `at`, replacing an earlier time.
    ///
    /// # Errors
    /// The error of timerfd_settime(2), which is not expected.
    pub(crate) fn set(&mut self, at: Time) -> io::Result<()> {
        if self.expires_at == Some(at) {
            return Ok(());
        }
        let remaining = at.since(self.clock.now()).max(MIN_DELAY);
        let one_shot = Expiration::OneShot(TimeSpec::from_duration(remaining));
        self.timer.get_ref().0.set(one_shot, TimerSetTimeFlags::empty())?;
        self.expires_at = Some(at);
        Ok(())
    }

    /// Waits until the timer expires. May return too early once if the timer had expired unnoticed before it was set
    /// again.
    pub(crate) async fn expired(&mut self) {
        poll_fn(|context| {
            // Without a driver there is nothing to wait for: the runtime is shutting down.
            if let Ok(mut guard) = ready!(self.timer.poll_read_ready(context)) {
                guard.clear_ready();
            }
            std::task::Poll::Ready(())
        })
        .await;
        self.expires_at = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timer_expires_and_can_be_set_again() {
        let clock = Clock::start();
        let mut timer = OneShotTimer::new(clock).unwrap();
        for _ in 0..3 {
            let at = clock.now() + Duration::from_millis(20);
            timer.set(at).unwrap();
            timer.expired().await;
            assert!(clock.now() >= at);
        }
    }

    #[tokio::test]
    async fn past_time_expires_at_once() {
        let mut timer = OneShotTimer::new(Clock::start()).unwrap();
        timer.set(Time::START).unwrap();
        timer.expired().await;
    }

    #[tokio::test]
    async fn later_set_replaces_earlier_one() {
        let clock = Clock::start();
        let mut timer = OneShotTimer::new(clock).unwrap();
        let soon = clock.now() + Duration::from_millis(20);
        timer.set(soon + Duration::from_secs(3_600)).unwrap();
        timer.set(soon).unwrap();
        timer.expired().await;
        assert!(clock.now() >= soon);
    }
}
