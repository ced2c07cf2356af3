//! Failures that are part of a normal start: kubeadm starts kube-vip before the API server and etcd.

use std::fmt::Display;
use std::time::Duration;
use tokio::time::Instant;

/// Time after which something that has never worked gets a warning.
const STARTUP_TIME: Duration = Duration::from_secs(30);

/// The time before the first success of a task, in which its failures are no warnings. The default has ended.
#[derive(Debug, Default)]
pub struct StartupGrace {
    ends_at: Option<Instant>,
    has_logged: bool,
}

impl StartupGrace {
    /// Starts the time now.
    #[must_use]
    pub fn start() -> Self {
        Self { ends_at: Some(Instant::now() + STARTUP_TIME), has_logged: false }
    }

    /// Ends the time, because the task has succeeded.
    pub const fn end(&mut self) {
        self.ends_at = None;
    }

    /// Returns whether a failure of `what` needs no warning yet. The first such failure is logged as information.
    pub fn covers(&mut self, what: &dyn Display, error: &dyn Display) -> bool {
        if self.ends_at.is_none_or(|end| Instant::now() >= end) {
            return false;
        }
        if !self.has_logged {
            self.has_logged = true;
            tracing::info!(%what, %error, "not available yet, retrying");
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn grace_ends_with_the_first_success_or_by_itself() {
        let (mut failing, mut working) = (StartupGrace::start(), StartupGrace::start());
        working.end();
        assert!(!working.covers(&"Lease", &"refused"));
        assert!(failing.covers(&"Lease", &"refused"));
        tokio::time::advance(STARTUP_TIME).await;
        assert!(!failing.covers(&"Lease", &"refused"));
    }
}
