//! Routes that outlast this process, so that an update interrupts no Service. BGP and the routing table ask for them when they
//! are stopped, which is after the handover of VIPs.

use crate::context::Context;
use crate::daemon::Daemon;
use announcer_core::model::vip_groups::{OwnershipByInterface, ShutdownProgress};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::watch;
use types::address::Vip;

/// Source of the prefixes that are not withdrawn at shutdown.
pub(crate) struct KeptRoutes {
    is_enabled: bool,
    sole_vips_rx: watch::Receiver<BTreeSet<Vip>>,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
}

impl KeptRoutes {
    pub(crate) fn new(context: &Context, daemon: &mut Daemon) -> Self {
        Self {
            is_enabled: context.config.graceful_restart_time.is_some(),
            sole_vips_rx: daemon.watch_plan_part(|plan, _| plan.sole_vips.clone()),
            ownership_rx: context.ownership.subscribe(),
        }
    }

    /// Returns the /32 and /128 prefixes of the VIPs that no other node serves while this process restarts.
    pub(crate) fn prefixes(&self) -> BTreeSet<IpNet> {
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
