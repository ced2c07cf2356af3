//! Routes that outlast this process, so that an update interrupts no Service. BGP and the routing table ask for them when they
//! are stopped, which is after the handover of VIPs.

use crate::context::Context;
use crate::daemon::Daemon;
use announcer_core::model::config::RouteType;
use announcer_core::model::vip_groups::{OwnershipByInterface, ShutdownProgress};
use announcer_core::planner::RestartRoutes;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::watch;
use types::address::Vip;

/// Source of the prefixes that are not withdrawn at shutdown.
pub(crate) struct KeptRoutes {
    is_enabled: bool,
    sole_vips_rx: watch::Receiver<BTreeSet<Vip>>,
    restart_routes_rx: watch::Receiver<RestartRoutes>,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
}

impl KeptRoutes {
    pub(crate) fn new(context: &Context, daemon: &mut Daemon) -> Self {
        Self {
            is_enabled: context.config.graceful_restart_time.is_some(),
            sole_vips_rx: daemon.watch_plan_part(|plan, _| plan.routing.sole_vips.clone()),
            restart_routes_rx: daemon
                .watch_plan_part(|plan, _| plan.routing.restart_routes.clone()),
            ownership_rx: context.ownership.subscribe(),
        }
    }

    /// Returns the /32 and /128 prefixes that BGP peers keep.
    pub(crate) fn in_routers(&self) -> BTreeSet<IpNet> {
        let mut prefixes = self.without_other_node();
        prefixes.extend(self.of_restart().into_iter().map(|vip| IpNet::from(vip.ip())));
        prefixes
    }

    /// Returns those that stay in the routing table. A route that cannot expire would attract traffic for ever if no process
    /// followed this one.
    pub(crate) fn in_kernel(&self, route_type: RouteType) -> BTreeSet<IpNet> {
        let mut prefixes = self.without_other_node();
        prefixes
            .extend(self.in_routers().into_iter().filter(|prefix| route_type.can_expire(*prefix)));
        prefixes
    }

    /// Returns the VIPs whose routes stay because only this process restarts.
    pub(crate) fn of_restart(&self) -> BTreeSet<Vip> {
        self.restart_routes_rx.borrow().kept_vips(&self.ownership_rx.borrow())
    }

    /// Returns whether this node may stay the owner of groups that are reached by routes alone.
    pub(crate) fn has_groups(&self) -> bool {
        !self.restart_routes_rx.borrow().groups.is_empty()
    }

    /// Returns the /32 and /128 prefixes of the VIPs that no other node serves while this process restarts.
    fn without_other_node(&self) -> BTreeSet<IpNet> {
        if !self.is_enabled {
            return BTreeSet::new();
        }
        let mut vips = BTreeSet::clone(&self.sole_vips_rx.borrow());
        let by_interface = Arc::clone(&self.ownership_rx.borrow());
        for ownership in by_interface.values() {
            // With ARP beside routes this node stays the owner, so no other announces a route.
            if ownership.shutdown == ShutdownProgress::LeftToKernel {
                vips.extend(ownership.groups.values().flat_map(|group| group.vips.iter().copied()));
            }
        }
        vips.into_iter().map(|vip| IpNet::from(vip.ip())).collect()
    }
}
