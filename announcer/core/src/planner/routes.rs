//! Stage 3: VIPs that are reached by routes. These are those with a route in the kernel table, and those that need an interface for this. The
//! control-plane addresses are configured on an interface first, while what serves them is healthy.

pub(super) mod restart_routes;
pub(super) mod route_delay;
pub(super) mod route_withdrawal;
pub(super) mod shutdown_resets;
pub(super) mod sole_vips;
pub(super) mod traffic_rules;

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::interface::{InterfaceName, InterfaceVip};
use crate::model::problems::NodeError;
use crate::model::proxy_readiness::ProxyStart;
use crate::model::state::State;
use crate::planner::placement::control_plane::{self, ConfiguredGroup, configured_groups};
use crate::planner::placement::groups::PlannedGroups;
use crate::planner::plan::Plan;
use crate::planner::state::Inputs;
use std::collections::BTreeSet;
use std::sync::Arc;
use types::address::Vip;

/// What the Services that this node serves need on it.
#[derive(Debug, Default)]
pub(super) struct RoutedVips {
    /// VIPs with a route in the kernel table.
    in_table: BTreeSet<Vip>,
    /// VIPs to configure on an interface.
    attached: BTreeSet<Vip>,
    /// VIPs without an owner that only other nodes configure.
    attached_elsewhere: Arc<BTreeSet<Vip>>,
}

impl RoutedVips {
    /// Replaces `vips` by those of the `announced` Services that this node serves.
    pub(super) fn replace(
        &mut self,
        vips: &BTreeSet<Vip>,
        announced: &[EligibleService<'_>],
        inputs: &Inputs<'_>,
    ) {
        let Inputs { state, config, .. } = inputs;
        for vip in vips {
            self.in_table.remove(vip);
            self.attached.remove(vip);
            if self.attached_elsewhere.contains(vip) {
                Arc::make_mut(&mut self.attached_elsewhere).remove(vip);
            }
        }
        for eligible in announced {
            let announcement = eligible.announcement();
            if !needs_interface(announcement, config) {
                continue;
            }
            for vip in
                eligible.own_vips().filter(|vip| eligible.is_routed_here(*vip, state, config))
            {
                if announcement.routing_table && !eligible.should_drain(vip, state) {
                    self.in_table.insert(vip);
                }
                if announcement.attaches_vips(config) {
                    self.attached.insert(vip);
                }
            }
            if announcement.attaches_vips(config) && eligible.is_ecmp() && eligible.has_endpoints()
            {
                self.add_attached_elsewhere(eligible, config);
            }
        }
    }

    fn add_attached_elsewhere(&mut self, eligible: &EligibleService<'_>, config: &Config) {
        for vip in eligible.own_vips() {
            if !eligible.nodes_for(vip).may_serve(&config.node) {
                Arc::make_mut(&mut self.attached_elsewhere).insert(vip);
            }
        }
    }

    /// Adds them to `plan`, on the interface for Services.
    pub(super) fn add_to(&self, plan: &mut Plan, inputs: &Inputs<'_>) {
        let Inputs { config, .. } = inputs;
        plan.kernel.attached_elsewhere = Arc::clone(&self.attached_elsewhere);
        // An interface that the settings need is reported as missing before the first Service comes.
        let is_needed = needs_interface(&Announcement::by_settings(config), config);
        if !is_needed && self.in_table.is_empty() && self.attached.is_empty() {
            return;
        }
        match named_or_default_interface(config.services_interface.as_ref(), inputs) {
            Ok(interface) => {
                let on_interface =
                    |vip: &Vip| InterfaceVip { interface: interface.clone(), vip: *vip };
                plan.routing.table_routes.extend(self.in_table.iter().map(on_interface));
                Arc::make_mut(&mut plan.kernel.routed_vips)
                    .extend(self.attached.iter().map(on_interface));
            }
            Err(error) => drop(plan.report.node_errors.insert(error)),
        }
    }
}

/// Returns whether such VIPs, or their routes, are put on the interface for Services.
fn needs_interface(announcement: &Announcement, config: &Config) -> bool {
    announcement.routing_table || announcement.attaches_vips(config)
}

/// Adds what the control-plane addresses need to `plan`. Returns those to advertise by BGP.
pub(super) fn add_control_plane(
    vip_groups: &PlannedGroups,
    plan: &mut Plan,
    inputs: &Inputs<'_>,
) -> Vec<Vip> {
    let Inputs { state, config, .. } = inputs;
    let is_routed =
        config.bgp.is_some() || config.routing_table.is_some() || config.routed_by_cloud;
    let groups = if is_routed { configured_groups(state, config) } else { Vec::new() };
    let served = groups.iter().filter(|group| group.is_served_here(vip_groups, inputs));
    served.flat_map(|group| add_served_group(group, plan, inputs)).collect()
}

fn add_served_group(group: &ConfiguredGroup<'_>, plan: &mut Plan, inputs: &Inputs<'_>) -> Vec<Vip> {
    let Inputs { state, config, .. } = inputs;
    let interface = match named_or_default_interface(group.interface, inputs) {
        Ok(interface) => interface,
        Err(error) => {
            plan.report.node_errors.insert(error);
            return Vec::new();
        }
    };
    let vips = group.addresses.into_iter().flatten();
    let vips: Vec<_> = vips.filter(|vip| !control_plane::is_own_address(**vip, state)).collect();
    let interface_vip = |vip: &Vip| InterfaceVip { interface: interface.clone(), vip: *vip };
    if !config.arp {
        Arc::make_mut(&mut plan.kernel.routed_vips).extend(vips.iter().copied().map(interface_vip));
    }
    // Connections that arrive before the address is configured would be rejected.
    let configured =
        vips.into_iter().filter(|vip| state.network.has_host_address(interface, vip.ip()));
    let configured: Vec<Vip> = configured.copied().collect();
    if config.routing_table.is_some() {
        plan.routing.table_routes.extend(configured.iter().map(interface_vip));
    }
    configured
}

/// Returns `true` if routes may be missing because ownership or the health of the local API server or kube-proxy is not known yet.
pub(super) fn routes_incomplete(plan: &Plan, state: &State, config: &Config) -> bool {
    // The control plane is announced by the settings alone.
    if Announcement::by_settings(config).has_routes()
        && control_plane::routes_incomplete(state, config)
    {
        return true;
    }
    if state.health.proxy_start != ProxyStart::Over {
        return true;
    }
    if !config.services || state.ownership.is_settled() {
        return false;
    }
    let has_egress = !plan.features.egress.addresses.is_empty();
    let all = Announcement::all(state, config);
    all.iter()
        .any(|announcement| announcement.has_routes() && (announcement.has_owner() || has_egress))
}

/// Returns the interface `named`, or that of the default route.
fn named_or_default_interface<'a>(
    named: Option<&'a InterfaceName>,
    inputs: &Inputs<'a>,
) -> Result<&'a InterfaceName, NodeError> {
    let Inputs { state, config, .. } = inputs;
    // With ARP the addresses belong to one segment.
    let detected =
        if config.arp { state.network.default_interface() } else { state.network.uplink() };
    let name = named.or(detected).ok_or(NodeError::NoDefaultRoute)?;
    let exists = state.network.interface(name).is_some();
    exists.then_some(name).ok_or_else(|| NodeError::InterfaceMissing(name.0.clone()))
}
