//! What the answers of kube-proxy mean: whether it is healthy, and whether the first routes of a process wait for it.

use crate::model::proxy_readiness::{ProxyHealth, ProxyStart};
use std::time::Duration;
use types::state_machine::Time;

/// Failed checks in a row that make kube-proxy unhealthy.
const FAILURE_THRESHOLD: u32 = 3;
/// Time that a new node gets to pull and start kube-proxy. Afterwards the node is assumed to use another
/// proxy.
const MAX_START_WAIT: Duration = Duration::from_mins(5);
/// Extra wait after kube-proxy seems to have its first rules: they may cover only one address family, or its
/// metrics may not show whether the first sync is done.
const SYNC_MARGIN: Duration = Duration::from_secs(1);
/// Longest wait for the rule of a pod. kube-proxy writes it within a second, and some proxies give wrong answers.
pub const MAX_POD_WAIT: Duration = Duration::from_secs(3);

/// Result of one health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// It passes.
    Good,
    /// An error status.
    Bad,
    /// Nothing listens, or nothing answers in time.
    Missing,
}

/// Turns the checks, one a second, into the state of kube-proxy.
#[derive(Debug, Clone, Copy)]
pub struct ProxyMonitor {
    /// Its health.
    pub health: ProxyHealth,
    /// Whether routes wait for it.
    pub start: ProxyStart,
    has_answered: bool,
    failures: u32,
    wait_until: Time,
}

impl ProxyMonitor {
    /// The state before the first check.
    pub const NEW: Self = Self {
        health: ProxyHealth::NeverSeen,
        start: ProxyStart::Unchecked,
        has_answered: false,
        failures: 0,
        wait_until: Time::START,
    };

    /// Records a health check. Failures count from the first answer on, good or bad: many clusters have no kube-proxy.
    pub fn record_answer(&mut self, answer: Answer) {
        self.has_answered |= matches!(answer, Answer::Good | Answer::Bad);
        if answer == Answer::Good {
            self.failures = 0;
            self.health = ProxyHealth::Serving;
        } else if self.has_answered {
            self.failures = self.failures.saturating_add(1);
        }
        if self.failures >= FAILURE_THRESHOLD {
            self.health =
                if answer == Answer::Bad { ProxyHealth::Failing } else { ProxyHealth::Silent };
        }
    }

    /// Records one check of kube-proxy's start. `lacks_rules` means that the cluster uses kube-proxy, but
    /// this node does not have its rules yet.
    pub fn record_rules(&mut self, now: Time, lacks_rules: bool) {
        match self.start {
            ProxyStart::Unchecked if lacks_rules => {
                self.start = ProxyStart::Awaited;
                self.wait_until = now + MAX_START_WAIT;
            }
            ProxyStart::Awaited if now < self.wait_until => {
                if !lacks_rules {
                    self.wait_until = self.wait_until.min(now + SYNC_MARGIN);
                }
            }
            _ => self.start = ProxyStart::Over,
        }
    }
}

/// Returns whether the wait for the rule of a pod is over. `has_endpoint` is `None` without an answer, which not every proxy gives.
#[must_use]
pub fn is_pod_wait_over(waited: Duration, has_endpoint: Option<bool>) -> bool {
    has_endpoint != Some(false) || waited >= MAX_POD_WAIT
}

/// Returns whether kube-proxy with these `metrics` is still before its first sync. Its health check passes even then.
#[must_use]
pub fn is_before_first_sync(metrics: &str) -> bool {
    let samples = metrics
        .lines()
        .filter(|line| line.starts_with("kubeproxy_sync_proxy_rules_last_timestamp_seconds"));
    // Before the first sync, newer versions of kube-proxy omit this metric, and older ones report zero.
    let has_synced = samples.into_iter().any(|sample| !sample.ends_with(" 0"));
    metrics.contains("kubeproxy_sync_proxy_rules") && !has_synced
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::select;

    fn health_after(answers: &[Answer]) -> ProxyHealth {
        let mut monitor = ProxyMonitor::NEW;
        answers.iter().for_each(|answer| monitor.record_answer(*answer));
        monitor.health
    }

    #[test]
    fn failures_count_from_the_first_answer_and_follow_the_last() {
        use Answer::{Bad, Good, Missing};
        assert_eq!(
            health_after(&[Missing, Missing, Missing, Missing, Bad, Bad]),
            ProxyHealth::NeverSeen
        );
        assert_eq!(health_after(&[Bad, Bad, Bad]), ProxyHealth::Failing);
        assert_eq!(health_after(&[Bad, Bad, Bad, Missing]), ProxyHealth::Silent);
        assert_eq!(health_after(&[Good, Missing, Missing, Missing]), ProxyHealth::Silent);
    }

    proptest! {
        #[test]
        fn pod_waits_for_its_rule_and_for_three_seconds_at_most(rule_at in 0..6_000_u64, does_answer: bool) {
            let is_over = |at: &u64| is_pod_wait_over(Duration::from_millis(*at), does_answer.then_some(*at >= rule_at));
            let expected = if does_answer { rule_at.min(3_000) } else { 0 };
            prop_assert_eq!((0..6_000).find(is_over), Some(expected));
        }

        #[test]
        fn proxy_serves_while_one_of_three_checks_passes(
            answers in prop::collection::vec(select(vec![Answer::Good, Answer::Bad, Answer::Missing]), 0..20),
        ) {
            let has_passed = answers.iter().rev().take(3).any(|answer| *answer == Answer::Good);
            prop_assert_eq!(health_after(&answers) == ProxyHealth::Serving, has_passed);
        }

        #[test]
        fn wait_ends_with_the_first_rules_or_after_five_minutes_and_never_returns(
            synced_at in prop_oneof![Just(0), 1..400_u64],
            restarts_after in 1..50_u64,
        ) {
            let mut monitor = ProxyMonitor::NEW;
            for second in 0..500 {
                let has_rules = (synced_at..synced_at + restarts_after).contains(&second);
                monitor.record_rules(Time::at(Duration::from_secs(second)), !has_rules);
                let should_wait = synced_at > 0 && second <= synced_at && second < 300;
                prop_assert_eq!(monitor.start != ProxyStart::Over, should_wait, "at {}", second);
            }
        }
    }
}
