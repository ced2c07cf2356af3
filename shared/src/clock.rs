//! Monotonic clock of the process, and deadlines.

use std::time::Duration;
use tokio::time::Instant;
use types::state_machine::Time;

/// Measures [`Time`] since its creation. Clones share the same start.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// Starts a clock.
    #[must_use]
    pub fn start() -> Self {
        Self { start: Instant::now() }
    }

    /// The current time.
    #[must_use]
    pub fn now(&self) -> Time {
        Time::at(self.start.elapsed())
    }

    /// Converts `time` to a tokio instant; a year after the start if it overflows.
    #[must_use]
    pub fn instant(&self, time: Time) -> Instant {
        let overflow = || self.start + Duration::from_secs(3600 * 24 * 365);
        self.start.checked_add(time.since_start()).unwrap_or_else(overflow)
    }
}

/// Waits until `deadline`; forever if there is none.
pub async fn sleep_until(deadline: Option<impl Into<Instant>>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::timeout;

    #[tokio::test(start_paused = true)]
    async fn sleep_ends_only_with_a_deadline() {
        let start = Instant::now();
        sleep_until(Some(start + Duration::from_secs(3))).await;
        assert_eq!(start.elapsed(), Duration::from_secs(3));
        let endless = timeout(Duration::from_secs(3600), sleep_until(None::<Instant>)).await;
        assert!(endless.is_err());
    }
}
