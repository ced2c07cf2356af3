//! Timers that cost one wake-up each, by timerfd.
//!
//! A timer of the tokio runtime wakes its thread two or three times: when it is set to an earlier time than the others, at the
//! beginning of its slot, and when it expires.
#![allow(unsafe_code, reason = "tokio has to be promised that the descriptor stays the same")]

use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use shared::clock::Clock;
use std::future::poll_fn;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::task::ready;
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use types::state_machine::Time;

/// A zero would disarm the timer.
const MIN_DELAY: Duration = Duration::from_nanos(1);

/// Time by which a tick may come sooner than a period after the last one.
const MAX_TICK_STEP: Duration = Duration::from_millis(50);

/// A descriptor that is readable from the time that was set last.
#[derive(Debug)]
pub(crate) struct TimerDescriptor {
    timer: TimerFd,
    clock: Clock,
}

impl TimerDescriptor {
    pub(crate) fn new(clock: Clock) -> io::Result<Self> {
        let flags = TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC;
        Ok(Self { timer: TimerFd::new(ClockId::CLOCK_MONOTONIC, flags)?, clock })
    }

    pub(crate) fn set(&self, at: Time) -> io::Result<()> {
        let remaining = at.since(self.clock.now()).max(MIN_DELAY);
        let one_shot = Expiration::OneShot(TimeSpec::from_duration(remaining));
        Ok(self.timer.set(one_shot, TimerSetTimeFlags::empty())?)
    }
}

impl AsFd for TimerDescriptor {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.timer.as_fd()
    }
}

impl AsRawFd for TimerDescriptor {
    fn as_raw_fd(&self) -> RawFd {
        self.as_fd().as_raw_fd()
    }
}

/// A one-shot timer, which is set only when the time changes. Has to be created inside the runtime that waits for it.
#[derive(Debug)]
pub(crate) struct OneShotTimer {
    timer: AsyncFd<TimerDescriptor>,
    expires_at: Option<Time>,
}

impl OneShotTimer {
    /// Creates a timer that is not set.
    ///
    /// # Errors
    /// The process has no more file descriptors.
    pub(crate) fn new(clock: Clock) -> io::Result<Self> {
        let timer = TimerDescriptor::new(clock)?;
        // SAFETY: this value owns its descriptor, never replaces it, and closes it on drop.
        let timer = unsafe { AsyncFd::register_with_interest(timer, Interest::READABLE) }?;
        Ok(Self { timer, expires_at: None })
    }

    /// Sets the timer to `at`, replacing an earlier time.
    ///
    /// # Errors
    /// The error of timerfd_settime(2), which is not expected.
    pub(crate) fn set(&mut self, at: Time) -> io::Result<()> {
        if self.expires_at == Some(at) {
            return Ok(());
        }
        self.timer.get_ref().set(at)?;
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

/// Ticks at once, and then once in each period. The tickers of a process fall into step, so that they share their wake-ups. Has to be
/// created inside the runtime that waits for it.
#[derive(Debug)]
pub(crate) struct Ticker {
    timer: OneShotTimer,
    clock: Clock,
    period: Duration,
    next_at: Time,
}

impl Ticker {
    /// Fails if the process has no more file descriptors.
    pub(crate) fn new(clock: Clock, period: Duration) -> io::Result<Self> {
        Ok(Self { timer: OneShotTimer::new(clock)?, clock, period, next_at: Time::START })
    }

    /// Has the next tick come after `delay`.
    pub(crate) fn reset_after(&mut self, delay: Duration) {
        self.next_at = self.clock.now() + delay;
    }

    /// Waits for the next tick; may be cancelled.
    pub(crate) async fn tick(&mut self) {
        while self.clock.now() < self.next_at {
            match self.timer.set(self.next_at) {
                Ok(()) => self.timer.expired().await,
                Err(_) => tokio::time::sleep_until(self.clock.instant(self.next_at)).await,
            }
        }
        self.next_at = following_tick(self.clock.now(), self.period);
    }
}

/// Returns the time of the tick after one at `now`. Ticks that are off the multiples of `period` approach them in small steps.
fn following_tick(now: Time, period: Duration) -> Time {
    let past_multiple = now.since_start().as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
    let past_multiple = Duration::from_nanos(u64::try_from(past_multiple).unwrap_or(0));
    now + period.saturating_sub(past_multiple.min(MAX_TICK_STEP))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_reach_the_multiples_of_their_period_and_are_never_much_closer_than_that() {
        let period = Duration::from_secs(1);
        let mut now = Time::at(Duration::from_millis(700));
        for _ in 0..20 {
            let next = following_tick(now, period);
            assert!((period - MAX_TICK_STEP..=period).contains(&next.since(now)));
            now = next + Duration::from_millis(1);
        }
        assert_eq!(now.since_start().subsec_millis(), 1);
    }

    #[tokio::test]
    async fn ticker_ticks_at_once_and_then_when_it_was_reset_to() {
        let clock = Clock::start();
        let mut ticker = Ticker::new(clock, Duration::from_secs(3_600)).unwrap();
        ticker.tick().await;
        let reset_at = clock.now();
        ticker.reset_after(Duration::from_millis(20));
        ticker.tick().await;
        assert!(clock.now().since(reset_at) >= Duration::from_millis(20));
    }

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
