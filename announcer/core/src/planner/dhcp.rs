//! Decides which DHCP leases this node holds: those of the addresses that it owns. The owner of the default group holds the
//! rest, so also every lease that has no address yet.

use crate::dhcp::plan::{ClientSpec, DhcpLeaseStatus, DhcpPlan, ParentInterface, WantedLease};
use crate::dhcp::services::SharedLease;
use crate::model::config::Config;
use crate::model::hello::GroupId;
use crate::model::interface::{AddressOwner, Interface, InterfaceName};
use crate::model::problems::{NodeError, ServiceWarning, add_warning};
use crate::planner::groups::{InterfaceResolver, PlannedGroups, default_group};
use crate::planner::service_plan::ServicePlan;
use crate::planner::state::ClusterState;
use crate::planner::{Plan, StatusUpdate};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use types::annotations::HWADDR;
use types::dhcp::derived_mac;

/// Adds the leases to `plan`, with their annotations and warnings.
pub(super) fn add(
    plan: &mut Plan,
    services: &ServicePlan,
    groups: &PlannedGroups,
    state: &ClusterState,
    config: &Config,
) {
    let dhcp = state.dhcp();
    let mut planned = DhcpPlan {
        service_uids: dhcp.services().map(|(_, uid)| uid.clone()).collect(),
        ..DhcpPlan::default()
    };
    if planned.service_uids.is_empty() && dhcp.control_plane().is_none()
        || config.unsupported_mode.is_some()
    {
        return;
    }
    let resolver = InterfaceResolver::new(state, config);
    let default_group = default_group(&resolver, state, config);
    for lease in dhcp.leases().filter(|_| state.is_synced()) {
        let group = lease.services.iter().find_map(|key| services.groups.group_of(key, &resolver));
        let first = lease.services.first().and_then(|key| state.service(key));
        let interface = resolver.dhcp_interface(first.and_then(|it| it.interface.as_deref()));
        let wanted = wanted_lease(
            lease.spec.clone(),
            interface,
            group.as_ref().unwrap_or(&default_group).as_ref(),
            state,
        );
        planned.leases.insert(lease.spec.mac, wanted);
        if !state.shutting_down() {
            add_reports(plan, lease, state, config);
        }
    }
    if let (Some(spec), Some(group)) = (dhcp.control_plane(), &groups.control_plane) {
        let requested = state.resolved_control_plane_addresses().collect();
        let interface = resolver.control_plane_interface(Some(&group.0));
        planned.leases.insert(
            spec.mac,
            wanted_lease(
                Arc::new(ClientSpec { requested, ..spec.clone() }),
                interface,
                Some(group),
                state,
            ),
        );
    }
    if planned.leases.values().any(|it| it.is_holder) {
        planned.hosts = hosts(&planned, state);
        let unleased =
            services.vips().filter(|(vip, key)| dhcp.address(key, vip.family()) != Some(*vip));
        planned.static_vips =
            unleased.map(|(vip, _)| vip).chain(state.resolved_control_plane_addresses()).collect();
    }
    plan.dhcp = Arc::new(planned);
}

fn wanted_lease(
    spec: Arc<ClientSpec>,
    interface: Result<&Interface, NodeError>,
    group: Option<&(InterfaceName, GroupId)>,
    state: &ClusterState,
) -> WantedLease {
    let is_holder = group.is_some_and(|(name, id)| state.owned_group(name, *id).is_some());
    let leased =
        state.dhcp().status(spec.mac).into_iter().flat_map(|it| it.addresses.iter().copied());
    let announced = leased
        .filter(|vip| interface.as_ref().is_ok_and(|it| state.is_announced(&it.name, *vip)))
        .collect();
    let parent = interface.and_then(|it| {
        let mac = it.mac.ok_or_else(|| NodeError::InterfaceWithoutMac(it.name.0.clone()))?;
        Ok(ParentInterface { name: it.name.0.clone(), index: it.index, mac })
    });
    WantedLease { spec, parent: parent.map_err(|error| error.to_string()), is_holder, announced }
}

/// Returns the addresses of nodes and gateways, and those that other programs have on this host, which answers no probe of its own.
fn hosts(planned: &DhcpPlan, state: &ClusterState) -> BTreeSet<IpAddr> {
    let parents: BTreeSet<&String> =
        planned.leases.values().filter_map(|it| Some(&it.parent.as_ref().ok()?.name)).collect();
    let gateways = parents.iter().flat_map(|name| state.gateways(&InterfaceName((*name).clone())));
    let local = state
        .addresses()
        .iter()
        .filter(|it| it.owner == AddressOwner::OtherProgram && parents.contains(&it.interface.0));
    // A host prefix that a lease asks for was left by its former holder.
    let is_left = |ip| {
        planned.leases.values().any(|it| {
            it.spec.is_control_plane() && it.spec.requested.iter().any(|it| it.ip() == ip)
        })
    };
    let local = local.filter(|it| !it.is_host_prefix() || !is_left(it.ip)).map(|it| it.ip);
    state.nodes().flat_map(|it| it.addresses.iter().copied()).chain(gateways).chain(local).collect()
}

fn add_reports(plan: &mut Plan, lease: &SharedLease, state: &ClusterState, config: &Config) {
    for service in lease.services.iter().filter_map(|key| state.service(key)) {
        if let Some(problem) = state.dhcp().problem(&service.key) {
            add_warning(Arc::make_mut(&mut plan.warnings), service, ServiceWarning::Dhcp(problem));
        }
        if let Some(mut annotations) =
            state.dhcp().annotations_to_write(service).filter(|_| config.update_status)
        {
            // On a Service that has joined the lease of another, it would count as a choice of the tenant.
            if state.tenant_rules().is_on()
                && annotations.get(HWADDR) != Some(&derived_mac(&service.uid).to_string())
            {
                annotations.remove(HWADDR);
            }
            let update = plan.status_updates.entry(service.key.clone());
            update.or_insert_with(|| StatusUpdate::unchanged(service)).dhcp = annotations;
        }
    }
}

/// Returns all leases for `kube-vip status`, one entry for each family.
pub(super) fn report(state: &ClusterState) -> Vec<DhcpLeaseStatus> {
    let dhcp = state.dhcp();
    let leases = dhcp.leases().map(|it| (&*it.spec, it.services.as_slice()));
    let mut report = Vec::new();
    for (spec, services) in leases.chain(dhcp.control_plane().map(|it| (it, [].as_slice()))) {
        let Some(status) =
            dhcp.status(spec.mac).filter(|it| it.is_writer || !spec.is_control_plane())
        else {
            continue;
        };
        report.extend(spec.families.iter().map(|family| {
            let running = status
                .record
                .addresses
                .get(family)
                .filter(|it| status.addresses.contains(&it.address));
            DhcpLeaseStatus {
                services: services.iter().map(ToString::to_string).collect(),
                family: *family,
                mac: (!spec.uses_node_mac).then(|| spec.mac.to_string()),
                address: running.map(|it| it.address.ip()),
                expires_at: running.map(|it| it.expires_at),
                problem: status.problem.as_ref().map(ToString::to_string),
            }
        }));
    }
    report.sort_by(|one, other| one.services.cmp(&other.services));
    report
}
