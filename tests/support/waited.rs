//! Names what a test has waited for: in its log, but not in the output of the demos and benchmarks, which use the same fixtures.

use std::time::{Duration, Instant};

/// Shorter waits are not worth a line.
const MIN_LOGGED_WAIT: Duration = Duration::from_millis(700);

/// The variable that the test runner sets to have fixtures print details.
pub const DETAILS_VARIABLE: &str = "KUBE_VIP_TEST_WAITS";

/// Whether fixtures print details.
#[must_use]
pub fn is_in_test() -> bool {
    std::env::var_os(DETAILS_VARIABLE).is_some()
}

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
        if time >= MIN_LOGGED_WAIT && is_in_test() {
            eprintln!("waited {:4.1} s for {}", time.as_secs_f64(), self.what);
        }
    }
}
