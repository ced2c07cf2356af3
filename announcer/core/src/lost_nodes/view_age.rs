//! Compares the view of this process with that of kube-proxy. If the lost node has taken the only API server with it, neither
//! hears of a change, and the view stays as good as any.

use std::time::Duration;
use types::state_machine::Time;

/// Time by which kube-proxy may learn of the same change later than this process.
const WATCH_SKEW: Duration = Duration::from_millis(500);
/// Longest time between two confirmations of a view that is current: the API is checked every 8 s, within 5 s.
const CONFIRMATION_GAP: Duration = Duration::from_secs(14);
/// Time for which kube-proxy's last change is not read again.
const METRICS_TTL: Duration = Duration::from_millis(900);
/// Time that the planner gets to catch up with a watch that has resumed.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);

/// What is known of kube-proxy's view. `confirmed_at` is always the Unix time at which ours was last known to be current.
#[derive(Debug)]
pub struct ViewAge {
    tolerance: Duration,
    /// When kube-proxy was asked, and the Unix time of its last change.
    answer: Option<(Time, Duration)>,
    outdated_until: Time,
}

impl ViewAge {
    /// With `has_one_namespace`, kube-proxy hears of changes that this process never does.
    #[must_use]
    pub const fn new(has_one_namespace: bool) -> Self {
        let tolerance = if has_one_namespace { CONFIRMATION_GAP } else { WATCH_SKEW };
        Self { tolerance, answer: None, outdated_until: Time::START }
    }

    /// Forgets the answer of kube-proxy. Called when this process has no rules that could be outdated.
    pub const fn forget_proxy(&mut self) {
        self.answer = None;
    }

    /// Returns whether a new answer could show that our view is outdated.
    #[must_use]
    pub fn should_ask(&self, now: Time, unix_time: Duration, confirmed_at: Duration) -> bool {
        let is_due = self.answer.is_none_or(|(asked_at, _)| now.since(asked_at) >= METRICS_TTL);
        is_due && confirmed_at + self.tolerance < unix_time
    }

    /// Records the time of kube-proxy's `last_change`. If kube-proxy never reports one, our view has to have
    /// been current when the node was lost.
    pub fn record_answer(&mut self, now: Time, unix_time: Duration, last_change: Option<Duration>) {
        let assumed = self
            .answer
            .map_or_else(|| unix_time.saturating_sub(CONFIRMATION_GAP), |(_, known)| known);
        self.answer = Some((now, last_change.unwrap_or(assumed)));
    }

    /// Returns whether our view may lack the last change that kube-proxy has seen.
    #[must_use]
    pub fn lags_behind_proxy(&self, confirmed_at: Duration) -> bool {
        self.answer.is_some_and(|(_, changed_at)| confirmed_at + self.tolerance < changed_at)
    }

    /// Returns whether the plan may lack the last change that kube-proxy has seen.
    pub fn is_outdated(&mut self, now: Time, confirmed_at: Duration) -> bool {
        if self.lags_behind_proxy(confirmed_at) {
            self.outdated_until = now + CATCH_UP_TIME;
        }
        now < self.outdated_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Our watch is cut from second 100 to 160. kube-proxy last hears of a change before that or meanwhile, or never tells.
        #[test]
        fn view_is_outdated_only_while_it_lacks_a_change_that_kube_proxy_has(change in prop::option::of(50..150_u64)) {
            let mut age = ViewAge::new(false);
            for second in 100..170 {
                let time = Duration::from_secs(second);
                let confirmed_at = Duration::from_secs(if second < 160 { 100 } else { second });
                let told = change.map(|change| if change <= second { change } else { 0 });
                if age.should_ask(Time::at(time), time, confirmed_at) {
                    age.record_answer(Time::at(time), time, told.map(Duration::from_secs));
                }
                prop_assert_eq!(age.is_outdated(Time::at(time), confirmed_at), told > Some(100) && second <= 160);
            }
        }
    }
}
