//! The last step of a plan: the delays and limits, which need the time and a memory of earlier plans.

use crate::model::config::Config;
use crate::planner::feature_plans::KeptVips;
use crate::planner::plan::Plan;
use crate::planner::routes::route_delay::FirstRouteDelay;
use crate::planner::routes::route_withdrawal::{RouteDrain, StaleRouteHold};
use crate::planner::state::PlannerState;
use crate::planner::writes::status_limiter::{RemovalLimiter, RewriteLimiter, StatusLimiter};
use std::collections::BTreeSet;
use types::kubernetes::ServiceKey;
use types::state_machine::Time;

#[derive(Debug, Default)]
pub(super) struct Delays {
    pub(super) first_route_delay: FirstRouteDelay,
    route_drain: RouteDrain,
    stale_route_hold: StaleRouteHold,
    removal_limiter: RemovalLimiter,
    rewrite_limiter: RewriteLimiter,
    pub(super) status_limiter: StatusLimiter,
    pub(super) kept_vips: KeptVips,
}

impl Delays {
    /// Takes out of `plan` what has to wait at `now`, and adds what has to stay. This node empties the status of `refused` Services.
    pub(super) fn apply(
        &mut self,
        plan: &mut Plan,
        refused: &BTreeSet<ServiceKey>,
        all: &PlannerState,
        config: &Config,
        now: Time,
    ) {
        self.first_route_delay.hold_back(plan, now);
        self.route_drain.withdraw_drained(plan, now);
        plan.routing.withdraw_stale_routes =
            self.stale_route_hold.may_withdraw_stale_routes(plan, now);
        let updates = &mut plan.writes.status_updates;
        self.removal_limiter.limit(updates, refused, now);
        self.rewrite_limiter.limit(updates, |key| all.features.has_dhcp_lease(key), now);
        self.status_limiter.limit(updates, now);
        self.kept_vips.add_to(plan, &all.features, &all.common, config, now);
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        let timeouts = [
            self.first_route_delay.next_timeout(),
            self.route_drain.next_timeout(),
            self.stale_route_hold.next_timeout(),
            self.removal_limiter.next_timeout(),
            self.rewrite_limiter.next_timeout(),
            self.status_limiter.next_timeout(),
            self.kept_vips.next_timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }
}
