//! Delay of the first routes to Services. When routers get another next hop they send it connections of other nodes, so the
//! rules that forward those have to be there first.

use crate::bgp::routes::Routes;
use crate::model::interface::InterfaceVip;
use crate::planner::plan::Plan;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use types::state_machine::Time;

/// Keeps the routes as they were before Services were known, for some time.
#[derive(Debug, Default)]
pub(crate) struct FirstRouteDelay {
    /// `None` if there is no delay, or it is over.
    delay: Option<Duration>,
    ends_at: Option<Time>,
    /// BGP and table routes to the control plane.
    earlier: (Arc<Routes>, BTreeSet<InterfaceVip>),
}

impl FirstRouteDelay {
    pub(crate) fn new(delay: Option<Duration>) -> Self {
        Self { delay, ..Self::default() }
    }

    /// Takes the routes that have to wait out of `plan`, made at `now`.
    pub(crate) fn hold_back(&mut self, plan: &mut Plan, now: Time) {
        let Some(delay) = self.delay else { return };
        // Layer 2 addresses need no rules before their routes, because routers have one next hop for them.
        let has_rings = !plan.kernel.traffic_rules.routed.is_empty();
        if plan.incomplete {
            (self.earlier, self.ends_at) =
                ((Arc::clone(&plan.routing.routes), plan.routing.table_routes.clone()), None);
        } else if has_rings && now < *self.ends_at.get_or_insert(now + delay) {
            (plan.routing.routes, plan.routing.table_routes) = self.earlier.clone();
            for session in plan.routing.named_peers.sessions.values_mut() {
                session.advertised.routes = Arc::default();
            }
        } else {
            *self = Self::default();
        }
    }

    pub(crate) const fn next_timeout(&self) -> Option<Time> {
        self.ends_at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_waits_without_an_address_that_is_reached_by_routes_alone() {
        let mut delay = FirstRouteDelay::new(Some(Duration::from_secs(1)));
        delay.hold_back(&mut Plan::default(), Time::START);
        assert_eq!(delay.next_timeout(), None);
    }

    #[test]
    fn service_routes_wait_once_and_control_plane_route_stays() {
        let mut delay = FirstRouteDelay::new(Some(Duration::from_secs(1)));
        let mut announced = |seconds, incomplete, count: u8| {
            let route = |n| (format!("192.0.2.{n}/32").parse().unwrap(), Default::default());
            let mut plan = Plan { incomplete, ..Plan::default() };
            plan.routing.routes = Arc::new((0..count).map(route).collect());
            Arc::make_mut(&mut plan.kernel.traffic_rules)
                .routed
                .insert("192.0.2.1".parse().unwrap(), true);
            delay.hold_back(&mut plan, Time::at(Duration::from_secs(seconds)));
            (plan.routing.routes.len(), delay.next_timeout().map(|at| at.since_start().as_secs()))
        };
        assert_eq!(announced(0, true, 1), (1, None));
        assert_eq!(announced(5, false, 3), (1, Some(6)));
        assert_eq!(announced(6, false, 3), (3, None));
        assert_eq!(announced(6, false, 4), (4, None));
    }
}
