//! Names what a test has waited for: with the output of a test that fails, or of any with `--nocapture`.

use std::time::{Duration, Instant};

/// Shorter waits are not worth a line.
const MIN_LOGGED_WAIT: Duration = Duration::from_millis(700);

/// A wait that prints its length when it ends.
#[derive(Debug)]
pub struct Waited {
    what: String,
    since: Instant,
}

impl Waited {
    /// Begins to wait for `what`.
    #[must_use]
    pub fn on(what: impl Into<String>) -> Self {
        Self { what: what.into(), since: Instant::now() }
    }
}

impl Drop for Waited {
    fn drop(&mut self) {
        let time = self.since.elapsed();
        if time >= MIN_LOGGED_WAIT {
            eprintln!("waited {:4.1} s for {}", time.as_secs_f64(), self.what);
        }
    }
}
