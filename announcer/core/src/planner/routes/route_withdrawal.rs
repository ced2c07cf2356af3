//! Delays before routes are withdrawn: routers get time to switch to another path, and the routes of a previous process
//! stay until it is known which of them are still wanted.

use crate::bgp::routes::Routes;
use crate::planner::plan::Plan;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::state_machine::Time;

/// How long a route is draining; longer than routers take to select another path.
const DRAIN_TIME: Duration = Duration::from_secs(2);

/// Draining routes, and since when each is.
#[derive(Debug, Default)]
pub(crate) struct RouteDrain {
    since: BTreeMap<IpNet, Time>,
    /// Time of the last plan.
    planned_at: Time,
}

impl RouteDrain {
    /// Removes the routes from `plan`, made at `now`, that have drained for long enough.
    pub(crate) fn withdraw_drained(&mut self, plan: &mut Plan, now: Time) {
        self.planned_at = now;
        let sessions = &mut plan.routing.named_peers.sessions;
        self.since.retain(|prefix, _| {
            plan.routing.draining_routes.contains(prefix)
                || sessions.values().any(|session| session.advertised.draining.contains(prefix))
        });
        self.remove_drained(&mut plan.routing.routes, &plan.routing.draining_routes, now);
        for session in sessions.values_mut() {
            self.remove_drained(&mut session.advertised.routes, &session.advertised.draining, now);
        }
    }

    fn remove_drained(&mut self, routes: &mut Arc<Routes>, draining: &BTreeSet<IpNet>, now: Time) {
        for prefix in draining {
            let since = *self.since.entry(*prefix).or_insert(now);
            if since + DRAIN_TIME <= now {
                Arc::make_mut(routes).remove(prefix);
            }
        }
    }

    /// Returns when the next route has drained.
    pub(crate) fn next_timeout(&self) -> Option<Time> {
        let drained_at = self.since.values().map(|since| *since + DRAIN_TIME);
        drained_at.filter(|drained_at| *drained_at > self.planned_at).min()
    }
}

/// How long the state has to be stable before stale routes are withdrawn: VIPs that are wanted are owned and installed a
/// moment later.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// Longest wait for a state that never becomes stable.
const MAX_SETTLE_TIME: Duration = Duration::from_secs(5);

/// Delays the withdrawal of routes that a previous process announced. The timer starts when all initial lists have
/// arrived.
#[derive(Debug, Default)]
pub(crate) struct StaleRouteHold {
    synced_since: Option<Time>,
    settled_since: Option<Time>,
    expired: bool,
}

impl StaleRouteHold {
    /// Returns whether routes that are not in `plan`, made at `now`, may be withdrawn.
    pub(crate) fn may_withdraw_stale_routes(&mut self, plan: &Plan, now: Time) -> bool {
        if plan.incomplete {
            return false;
        }
        self.synced_since.get_or_insert(now);
        self.settled_since =
            (!plan.routing.routes_incomplete).then(|| self.settled_since.unwrap_or(now));
        self.expired |= self.ends_at().is_some_and(|ends_at| now >= ends_at);
        self.expired
    }

    /// Returns when stale routes may be withdrawn if no other event comes; `None` if they may already, or have to wait for
    /// the initial lists.
    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.ends_at().filter(|_| !self.expired)
    }

    fn ends_at(&self) -> Option<Time> {
        let settled = self.settled_since.map(|since| since + SETTLE_TIME);
        let longest = self.synced_since.map(|since| since + MAX_SETTLE_TIME);
        settled.into_iter().chain(longest).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::at(Duration::from_secs(seconds))
    }

    /// Returns the routes that are left of `draining` at `seconds`, and the next timeout.
    fn left(
        drain: &mut RouteDrain,
        draining: &[&str],
        seconds: u64,
    ) -> (Vec<String>, Option<Time>) {
        let prefixes: BTreeSet<IpNet> =
            draining.iter().map(|prefix| prefix.parse().unwrap()).collect();
        let routes =
            Arc::new(prefixes.iter().map(|prefix| (*prefix, Default::default())).collect());
        let mut plan = Plan::default();
        (plan.routing.routes, plan.routing.draining_routes) = (routes, prefixes);
        drain.withdraw_drained(&mut plan, at(seconds));
        (plan.routing.routes.keys().map(ToString::to_string).collect(), drain.next_timeout())
    }

    #[test]
    fn drain_takes_two_seconds_each_time() {
        let one = "192.0.2.1/32";
        let (kept, withdrawn) = (vec![one.to_owned()], Vec::new());
        let mut drain = RouteDrain::default();
        assert_eq!(left(&mut drain, &[one], 0), (kept.clone(), Some(at(2))));
        assert_eq!(left(&mut drain, &[one], 1), (kept.clone(), Some(at(2))));
        assert_eq!(left(&mut drain, &[one], 2), (withdrawn.clone(), None));
        assert_eq!(left(&mut drain, &[one], 3), (withdrawn.clone(), None));
        assert_eq!(left(&mut drain, &[], 4), (withdrawn, None));
        assert_eq!(left(&mut drain, &[one], 5), (kept.clone(), Some(at(7))));
        assert_eq!(left(&mut drain, &[one], 6), (kept, Some(at(7))));
    }

    #[test]
    fn routes_drain_independently() {
        let (one, other) = ("192.0.2.1/32", "192.0.2.2/32");
        let mut drain = RouteDrain::default();
        left(&mut drain, &[one], 0);
        left(&mut drain, &[one, other], 1);
        assert_eq!(left(&mut drain, &[one, other], 2), (vec![other.to_owned()], Some(at(3))));
        assert_eq!(left(&mut drain, &[one, other], 3), (Vec::new(), None));
    }

    fn plan(incomplete: bool, routes_incomplete: bool) -> Plan {
        let mut plan = Plan { incomplete, ..Plan::default() };
        plan.routing.routes_incomplete = routes_incomplete;
        plan
    }

    /// Returns the index of the first plan after which stale routes may go; one plan a second.
    fn first_withdrawing_plan(plans: &[Plan]) -> Option<usize> {
        let mut hold = StaleRouteHold::default();
        let mut seconds = 0..;
        plans
            .iter()
            .position(|plan| hold.may_withdraw_stale_routes(plan, at(seconds.next().unwrap())))
    }

    #[test]
    fn stale_routes_are_withdrawn_a_second_after_settling() {
        let [partial, unsettled, settled] =
            [plan(true, true), plan(false, true), plan(false, false)];
        let plans =
            [&partial, &partial, &unsettled, &unsettled, &settled, &settled].map(Clone::clone);
        assert_eq!(first_withdrawing_plan(&plans), Some(5));
    }

    #[test]
    fn unsettled_state_holds_stale_routes_for_five_seconds() {
        assert_eq!(first_withdrawing_plan(&vec![plan(false, true); 9]), Some(5));
        assert_eq!(
            first_withdrawing_plan(&vec![plan(true, true); 9]),
            None,
            "lists are waited for as long as it takes"
        );
    }

    #[test]
    fn stale_route_hold_does_not_restart() {
        let mut hold = StaleRouteHold::default();
        assert!(!hold.may_withdraw_stale_routes(&plan(false, false), at(0)));
        assert_eq!(hold.next_timeout(), Some(at(1)));
        assert!(hold.may_withdraw_stale_routes(&plan(false, false), at(1)));
        assert!(
            hold.may_withdraw_stale_routes(&plan(false, true), at(9)),
            "an API server that falls is no start"
        );
        assert_eq!(hold.next_timeout(), None);
    }
}
