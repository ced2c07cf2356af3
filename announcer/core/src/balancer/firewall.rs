//! Decides whether the firewall of this host blocks a load balancer, from the connections that real clients try.

use crate::balancer::Frontend;
use std::time::Duration;
use types::node_status::problem::{NodeProblem, ProblemKind};
use types::state_machine::Time;

/// Attempts that have to be dropped in a row. A client sends three within three seconds.
const MIN_DROPPED: u64 = 3;
/// Time after the last connection that passed. A firewall that admits only some clients drops others all the time.
const QUIET_TIME: Duration = Duration::from_secs(60);

/// New connections from other hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionCounts {
    /// Before the firewall.
    pub arrived: u64,
    /// Behind it.
    pub passed: u64,
}

/// Follows the counts of one load balancer.
#[derive(Debug)]
pub struct DropDetector {
    /// The counts when a connection had passed last, or at the start.
    since: ConnectionCounts,
    passed_at: Option<Time>,
}

impl DropDetector {
    /// Starts with the counts so far.
    #[must_use]
    pub const fn new(counts: ConnectionCounts) -> Self {
        Self { since: counts, passed_at: None }
    }

    /// Takes the latest counts, and returns whether connections arrive and none passes.
    pub fn record_and_check_blocked(&mut self, now: Time, counts: ConnectionCounts) -> bool {
        if counts.passed != self.since.passed {
            (self.since, self.passed_at) = (counts, Some(now));
        }
        counts.arrived.saturating_sub(self.since.arrived) >= MIN_DROPPED
            && self.passed_at.is_none_or(|at| now.since(at) >= QUIET_TIME)
    }
}

/// Describes the problem of a blocked load balancer.
#[must_use]
pub fn blocked_port_problem(frontend: Frontend) -> NodeProblem {
    NodeProblem::with_remedy(
        ProblemKind::Firewall,
        "the firewall of this host drops its connections",
        format!(
            "allow the port, as with \"ufw allow {frontend}\" or \"firewall-cmd --add-port {frontend}\""
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the verdict after each sample of seconds, arrived and passed.
    fn verdicts<const N: usize>(samples: [(u64, u64, u64); N]) -> [bool; N] {
        let mut detector = DropDetector::new(ConnectionCounts { arrived: 10, passed: 5 });
        samples.map(|(seconds, arrived, passed)| {
            let now = Time::at(Duration::from_secs(seconds));
            detector.record_and_check_blocked(now, ConnectionCounts { arrived, passed })
        })
    }

    #[test]
    fn port_is_blocked_after_three_drops_until_one_passes() {
        assert_eq!(
            verdicts([(1, 12, 5), (2, 13, 5), (99, 13, 5), (100, 14, 6)]),
            [false, true, true, false]
        );
    }

    #[test]
    fn partly_open_port_is_blocked_after_a_quiet_minute() {
        assert_eq!(
            verdicts([(1, 11, 6), (30, 50, 6), (40, 60, 7), (99, 90, 7), (100, 90, 7)]),
            [false, false, false, false, true]
        );
    }
}
