//! DHCP in the plan. A node holds the leases of the addresses that it owns; the owner of the default group holds the rest, so
//! also every lease that has no address yet.

use crate::dhcp::plan::{
    ClientSpec, DhcpLeaseStatus, DhcpPlan, LeaseProblem, ParentInterface, WantedLease,
};
use crate::dhcp::services::DhcpServices;
use crate::model::config::Config;
use crate::model::eligible_service::Contribution;
use crate::model::hello::GroupId;
use crate::model::interface::{AddressOwner, Interface, InterfaceName};
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::problems::{MissingAddress, NodeError, ServiceWarning};
use crate::model::state::State;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{MacAddress, Vip};
use types::annotations::HWADDR;
use types::dhcp::derived_mac;
use types::kubernetes::{Service, ServiceKey};

/// A VIP group and its interface; `None` if this node has no interface for it.
type Group = Option<(InterfaceName, GroupId)>;

/// The VIP groups whose owners hold the leases.
pub(crate) struct Groups<'a> {
    pub(crate) default: Group,
    pub(crate) control_plane: Group,
    /// Returns the group of a Service that is in one.
    pub(crate) of_service: &'a dyn Fn(&ServiceKey) -> Option<Group>,
}

/// Returns whether any lease is asked for.
pub(crate) fn is_used(dhcp: &DhcpServices, config: &Config) -> bool {
    (dhcp.services().next().is_some() || dhcp.control_plane().is_some())
        && config.unsupported_mode.is_none()
}

/// Returns all leases, and which of them this node holds. `vips` are the addresses of all Services.
pub(crate) fn plan<'a>(
    dhcp: &DhcpServices,
    groups: &Groups<'_>,
    vips: impl Iterator<Item = (Vip, &'a ServiceKey)>,
    resolver: &InterfaceResolver<'_>,
    state: &State,
) -> DhcpPlan {
    let mut planned = DhcpPlan {
        service_uids: dhcp.services().map(|(_, uid)| uid.clone()).collect(),
        ..DhcpPlan::default()
    };
    let control_plane_vips = || state.configured_control_plane.iter().flatten().copied();
    for lease in dhcp.leases().filter(|_| state.is_synced()) {
        let group = lease.services.iter().find_map(groups.of_service);
        let group = group.as_ref().unwrap_or(&groups.default).as_ref();
        let first = lease.services.first().and_then(|key| state.cluster.service(key));
        let interface = resolver
            .interface_without_address(first.and_then(|service| service.interface.as_deref()));
        planned.leases.insert(
            lease.spec.mac,
            wanted_lease(dhcp, lease.spec.clone(), interface, group, state),
        );
    }
    if let (Some(spec), Some(group)) = (dhcp.control_plane(), &groups.control_plane) {
        let spec =
            Arc::new(ClientSpec { requested: control_plane_vips().collect(), ..spec.clone() });
        let interface = resolver.control_plane_interface(Some(&group.0));
        planned.leases.insert(spec.mac, wanted_lease(dhcp, spec, interface, Some(group), state));
    }
    if planned.leases.values().any(|lease| lease.is_holder) {
        planned.hosts = host_addresses(&planned, state);
        let unleased = vips.filter(|(vip, key)| dhcp.address(key, vip.family()) != Some(*vip));
        planned.static_vips = unleased.map(|(vip, _)| vip).chain(control_plane_vips()).collect();
    }
    planned
}

/// Returns the warning about annotations of `service` that are refused.
pub(crate) fn contribution(dhcp: &DhcpServices, service: &Service) -> Contribution {
    let request_warnings = dhcp.refusal(&service.key).iter().map(LeaseProblem::warning).collect();
    Contribution { request_warnings, ..Contribution::default() }
}

/// Returns the annotations and warnings that the holder of a lease has for its Services, whether they are announced or not.
pub(crate) fn holder_contributions<'a>(
    dhcp: &'a DhcpServices,
    state: &'a State,
) -> impl Iterator<Item = (&'a Service, Contribution)> {
    let services = dhcp
        .leases()
        .flat_map(|lease| &lease.services)
        .filter_map(|key| state.cluster.service(key));
    services.map(|service| {
        let mut annotations = dhcp.annotations_to_write(service).unwrap_or_default();
        // On a Service that has joined the lease of another, it would count as a choice of the tenant.
        if state.cluster.tenant_rules.is_on()
            && annotations.get(HWADDR) != Some(&Some(derived_mac(&service.uid).to_string()))
        {
            annotations.remove(HWADDR);
        }
        let local_warnings = dhcp.problem(&service.key).iter().map(LeaseProblem::warning).collect();
        (service, Contribution { annotations, local_warnings, ..Contribution::default() })
    })
}

/// Returns why `service`, which requests addresses by DHCP only, has none.
pub(crate) fn missing_address(dhcp: &DhcpServices, service: &Service) -> MissingAddress {
    let refusal = dhcp.refusal(&service.key);
    let no_lease = "it has no DHCP lease: check that a server answers on its network";
    let warning = refusal
        .as_ref()
        .map_or_else(|| ServiceWarning::NoAddress(no_lease.to_owned()), LeaseProblem::warning);
    let explanation = refusal.or_else(|| dhcp.problem(&service.key)).map_or_else(
        || "waiting for a DHCP lease: \"kubectl describe service\" shows problems".to_owned(),
        |problem| problem.to_string(),
    );
    MissingAddress { label: "dhcp", explanation, warning, empties_status: true }
}

/// Returns the leased VIPs, with the hardware addresses of their leases.
pub(crate) fn leased_vips(dhcp: &DhcpServices, state: &State) -> BTreeSet<(Vip, MacAddress)> {
    let in_dns = dhcp.control_plane().into_iter().flat_map(|spec| {
        state.configured_control_plane.iter().flatten().map(|vip| (*vip, spec.mac))
    });
    dhcp.addresses().chain(in_dns).collect()
}

fn wanted_lease(
    dhcp: &DhcpServices,
    spec: Arc<ClientSpec>,
    interface: Result<&Interface, NodeError>,
    group: Option<&(InterfaceName, GroupId)>,
    state: &State,
) -> WantedLease {
    let is_holder =
        group.is_some_and(|(name, id)| state.ownership.owned_group(name, *id).is_some());
    let leased =
        dhcp.status(spec.mac).into_iter().flat_map(|status| status.addresses.iter().copied());
    let announced = leased
        .filter(|vip| {
            interface
                .as_ref()
                .is_ok_and(|interface| state.ownership.is_announced(&interface.name, *vip))
        })
        .collect();
    let parent = interface.and_then(|interface| {
        let mac = interface
            .mac
            .ok_or_else(|| NodeError::InterfaceWithoutMac(interface.name.0.clone()))?;
        Ok(ParentInterface { name: interface.name.0.clone(), index: interface.index, mac })
    });
    WantedLease { spec, parent: parent.map_err(|error| error.to_string()), is_holder, announced }
}

/// Returns the addresses of nodes and gateways, and those that other programs have on this host, which answers no probe of its own.
fn host_addresses(planned: &DhcpPlan, state: &State) -> BTreeSet<IpAddr> {
    let parents: BTreeSet<&String> = planned
        .leases
        .values()
        .filter_map(|lease| Some(&lease.parent.as_ref().ok()?.name))
        .collect();
    let gateways =
        parents.iter().flat_map(|name| state.network.gateways(&InterfaceName((*name).clone())));
    let local = state.network.addresses().iter().filter(|address| {
        address.owner == AddressOwner::OtherProgram && parents.contains(&address.interface.0)
    });
    // A host prefix that a lease asks for was left by its former holder.
    let is_left = |ip| {
        planned.leases.values().any(|lease| {
            lease.spec.is_control_plane() && lease.spec.requested.iter().any(|vip| vip.ip() == ip)
        })
    };
    let local = local
        .filter(|address| !address.is_host_prefix() || !is_left(address.ip))
        .map(|address| address.ip);
    state
        .cluster
        .nodes()
        .flat_map(|node| node.addresses.iter().copied())
        .chain(gateways)
        .chain(local)
        .collect()
}

/// Returns all leases for `kube-vip status`, one entry for each family.
pub(crate) fn report(dhcp: &DhcpServices) -> Vec<DhcpLeaseStatus> {
    let leases = dhcp.leases().map(|lease| (&*lease.spec, lease.services.as_slice()));
    let mut report = Vec::new();
    for (spec, services) in leases.chain(dhcp.control_plane().map(|spec| (spec, [].as_slice()))) {
        let Some(status) =
            dhcp.status(spec.mac).filter(|status| status.is_writer || !spec.is_control_plane())
        else {
            continue;
        };
        report.extend(spec.families.iter().map(|family| {
            let running = status
                .record
                .addresses
                .get(family)
                .filter(|recorded| status.addresses.contains(&recorded.address));
            DhcpLeaseStatus {
                services: services.iter().map(ToString::to_string).collect(),
                family: *family,
                mac: (!spec.uses_node_mac).then(|| spec.mac.to_string()),
                address: running.map(|recorded| recorded.address.ip()),
                expires_at: running.map(|recorded| recorded.expires_at),
                problem: status.problem.as_ref().map(ToString::to_string),
            }
        }));
    }
    report.sort_by(|one, other| one.services.cmp(&other.services));
    report
}

/// Leases of VIPs that no Service has any more, and that another feature has not released yet.
#[derive(Debug, Default)]
pub(crate) struct KeptLeases {
    previous: Arc<DhcpPlan>,
    by_vip: BTreeMap<Vip, WantedLease>,
}

impl KeptLeases {
    /// Remembers the leases that the `kept` VIPs had before `plan`. Returns the VIPs whose leases have ended nevertheless.
    pub(crate) fn update_and_list_unleased(
        &mut self,
        dhcp: &DhcpServices,
        plan: &Arc<DhcpPlan>,
        kept: &BTreeSet<Vip>,
    ) -> BTreeSet<Vip> {
        let previous = std::mem::replace(&mut self.previous, Arc::clone(plan));
        self.by_vip.retain(|vip, _| kept.contains(vip));
        for lease in previous.leases.values() {
            let vips = lease.announced.iter().filter(|vip| kept.contains(vip));
            self.by_vip.extend(vips.map(|vip| (*vip, lease.clone())));
        }
        let is_leased = |vip: &Vip| dhcp.addresses().any(|(leased, _)| leased == *vip);
        self.by_vip.keys().copied().filter(|vip| !is_leased(vip)).collect()
    }

    /// Adds the lease of `vip` to `plan`, if it had one.
    pub(crate) fn add_kept_lease_to_plan(&self, vip: Vip, plan: &mut Arc<DhcpPlan>) {
        if let Some(lease) = self.by_vip.get(&vip) {
            Arc::make_mut(plan).leases.entry(lease.spec.mac).or_insert_with(|| lease.clone());
        }
    }
}
