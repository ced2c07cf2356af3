//! When a node that is avoided gets its Event. To a node that is cut off, the others look lost.

use crate::lost_nodes::checks::Cause;
use std::collections::BTreeMap;
use std::time::Duration;
use types::kubernetes::NodeName;
use types::state_machine::Time;

/// Time that pings need to find a node again, in a cluster that is small enough to have no majority.
const RETURN_DELAY: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy)]
struct Silence {
    since: Time,
    until: Time,
    /// When an API server has first answered since.
    api_answered_at: Option<Time>,
}

/// Tells the loss of another node from that of this one.
#[derive(Debug, Default)]
pub struct Blame {
    silences: BTreeMap<NodeName, Silence>,
}

impl Blame {
    /// Returns those of the `avoided` nodes that are at fault. It is called at least once a second while there are any.
    pub fn update(
        &mut self,
        now: Time,
        avoided: &BTreeMap<NodeName, Cause>,
        reaches_majority: bool,
        view_confirmed_at: Time,
    ) -> BTreeMap<NodeName, Cause> {
        self.silences.retain(|node, _| avoided.contains_key(node));
        let mut at_fault = avoided.clone();
        at_fault.retain(|node, cause| match cause {
            Cause::NotYetAnswered => false,
            // Handshakes that have failed during a silence say no more than the pings.
            Cause::FailedHandshakes => {
                self.silences.get(node).is_none_or(|silence| now >= silence.until + RETURN_DELAY)
            }
            Cause::SilentNode => {
                let first = Silence { since: now, until: now, api_answered_at: None };
                let silence = self.silences.entry(node.clone()).or_insert(first);
                silence.until = now;
                if view_confirmed_at > silence.since {
                    silence.api_answered_at.get_or_insert(view_confirmed_at);
                }
                // The API server may also have answered because the cable of this node is back.
                reaches_majority
                    || silence.api_answered_at.is_some_and(|at| now >= at + RETURN_DELAY)
            }
        });
        at_fault
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first second at which a node is blamed that is silent from second 10 until `back`.
    fn blamed_at(reaches_majority: bool, api_answers_from: u64, back: u64) -> Option<u64> {
        let at = |second| Time::at(Duration::from_secs(second));
        let mut blame = Blame::default();
        (10..60).find(|second| {
            let cause = if *second < back { Cause::SilentNode } else { Cause::NotYetAnswered };
            let avoided = [(NodeName("n2".to_owned()), cause)].into();
            let confirmed = if *second >= api_answers_from { *second } else { 9 };
            !blame.update(at(*second), &avoided, reaches_majority, at(confirmed)).is_empty()
        })
    }

    #[test]
    fn failed_handshakes_count_three_seconds_after_a_silence() {
        let mut blame = Blame::default();
        let mut is_blamed = |second, cause| {
            let avoided = [(NodeName("n2".to_owned()), cause)].into();
            let now = Time::at(Duration::from_secs(second));
            !blame.update(now, &avoided, false, Time::START).is_empty()
        };
        assert!(!is_blamed(10, Cause::SilentNode));
        assert!(!is_blamed(11, Cause::FailedHandshakes));
        assert!(is_blamed(13, Cause::FailedHandshakes));
    }

    #[test]
    fn node_without_a_majority_blames_only_while_the_api_answers() {
        assert_eq!(blamed_at(true, 60, 60), Some(10));
        assert_eq!(blamed_at(false, 12, 60), Some(15));
        assert_eq!(blamed_at(false, 60, 60), None);
        assert_eq!(blamed_at(false, 16, 18), None, "its own cable was out");
    }
}
