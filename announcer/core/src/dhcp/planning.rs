//! DHCP in the plan. A node holds the leases of the addresses that it owns. The owner of the default group holds the rest, so also
//! every lease that has no address yet; on an interface that Services request, a group without addresses stands in for that one.

use crate::dhcp::client_id;
use crate::dhcp::plan::{ClientSpec, DhcpPlan, LeaseProblem, ParentInterface, WantedLease};
use crate::dhcp::services::DhcpServices;
use crate::model::config::Config;
use crate::model::eligible_service::{AnnotationChanges, Contribution};
use crate::model::hello::GroupId;
use crate::model::interface::{AddressOwner, HostAddress, Interface, InterfaceName};
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::problems::{MissingAddress, NodeError, ServiceWarning, without_remedy};
use crate::model::state::State;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{Service, ServiceKey};
use types::node_status::features::DhcpLeaseStatus;
use types::node_status::problem::{NodeProblem, ServiceCause};

/// A VIP group and its interface; `None` if this node has no interface for it.
type Group = Option<(InterfaceName, GroupId)>;

/// The VIP groups whose owners hold the leases.
pub(crate) struct Groups<'a> {
    pub(crate) default: Group,
    pub(crate) control_plane: Group,
    /// Those for leases without an address, by the name of the interface that they request.
    pub(crate) by_interface: BTreeMap<&'a str, HolderGroup>,
    /// Returns the group of a Service.
    pub(crate) of_service: &'a dyn Fn(&ServiceKey) -> HolderGroup,
}

impl Groups<'_> {
    /// Returns the group for a lease of `services` that asks for `interface`.
    fn of_lease<'s>(
        &self,
        services: impl Iterator<Item = &'s ServiceKey>,
        interface: Option<&str>,
    ) -> Group {
        let of_interface = interface.and_then(|name| self.by_interface.get(name).cloned());
        for holder in services.map(self.of_service).chain(of_interface) {
            match holder {
                HolderGroup::Unspecified => {}
                HolderGroup::InterfaceMissing => return None,
                HolderGroup::Group(name, id) => return Some((name, id)),
            }
        }
        self.default.clone()
    }
}

/// The VIP group whose owner holds the leases of a Service or of an interface.
#[derive(Debug, Clone)]
pub(crate) enum HolderGroup {
    /// It has none. If nothing else names one, the default group holds the lease.
    Unspecified,
    /// It has one, on an interface that this node lacks.
    InterfaceMissing,
    /// This group.
    Group(InterfaceName, GroupId),
}

/// Returns whether any lease is asked for.
pub(crate) fn is_used(dhcp: &DhcpServices, config: &Config) -> bool {
    (dhcp.services().next().is_some() || dhcp.control_plane().is_some())
        && config.unsupported_mode.is_none()
}

/// Returns the names of the interfaces that leases request.
pub(crate) fn requested_interfaces(dhcp: &DhcpServices) -> BTreeSet<&str> {
    dhcp.leases().filter_map(|lease| lease.spec.requested_interface()).collect()
}

/// Returns all leases, and which of them this node holds. `vips` are the addresses of all Services.
pub(crate) fn plan<'a>(
    dhcp: &DhcpServices,
    groups: &Groups<'_>,
    vips: impl Iterator<Item = (Vip, &'a ServiceKey)>,
    resolver: &InterfaceResolver<'_>,
    state: &State,
) -> DhcpPlan {
    let suspended =
        dhcp.services().filter(|(key, _)| !state.is_synced() || dhcp.lease_of(key).is_none());
    let mut planned = DhcpPlan {
        suspended_uids: suspended.map(|(_, uid)| uid.clone()).collect(),
        subnets: subnets(state),
        is_control_plane_name_missing: dhcp.is_control_plane_name_missing,
        ..DhcpPlan::default()
    };
    let control_plane_vips = || state.configured_control_plane.iter().flatten().copied();
    for lease in dhcp.leases().filter(|_| state.is_synced()) {
        let requested = lease.spec.requested_interface();
        let group = groups.of_lease(lease.services.iter(), requested);
        let interface = resolver.interface_without_address(requested);
        planned.leases.insert(
            lease.spec.mac,
            wanted_lease(dhcp, lease.spec.clone(), interface, group.as_ref(), state),
        );
    }
    if let (Some(spec), Some(group)) = (dhcp.control_plane(), &groups.control_plane) {
        let spec =
            Arc::new(ClientSpec { requested: control_plane_vips().collect(), ..spec.clone() });
        let interface = resolver.control_plane_interface(Some(&group.0));
        planned.leases.insert(spec.mac, wanted_lease(dhcp, spec, interface, Some(group), state));
    }
    for parent in planned.leases.values().flat_map(|lease| &lease.parent) {
        if !planned.links.contains_key(&parent.name) {
            let prefixes = state.network.link_prefixes(&InterfaceName(parent.name.clone()));
            planned.links.insert(parent.name.clone(), prefixes.into());
        }
    }
    if planned.leases.values().any(|lease| lease.is_holder) {
        let (hosts, of_instances) = host_addresses(dhcp, &planned, state);
        planned.hosts = hosts;
        let unleased = vips.filter(|(vip, key)| dhcp.address(key, vip.family()) != Some(*vip));
        planned.static_vips =
            unleased.map(|(vip, _)| vip).chain(control_plane_vips()).chain(of_instances).collect();
    }
    planned
}

fn subnets(state: &State) -> Vec<(IpNet, String)> {
    let addresses = state
        .network
        .addresses()
        .iter()
        .filter(|address| !address.is_host_prefix() && !address.is_link_local());
    addresses
        .filter_map(|address| {
            Some((IpNet::new(address.ip, address.prefix_len).ok()?, address.interface.0.clone()))
        })
        .collect()
}

/// Returns the warning about annotations of `service` that are refused.
pub(crate) fn contribution(dhcp: &DhcpServices, service: &Service) -> Contribution {
    let problem = dhcp.refusal(&service.key).or_else(|| dhcp.unmet_request(&service.key));
    let request_warnings = problem.iter().map(LeaseProblem::warning).collect();
    Contribution { request_warnings, ..Contribution::default() }
}

/// Returns the annotations that the holder of a lease has for its Services, whether they are announced or not.
pub(crate) fn holder_annotations<'a>(
    dhcp: &'a DhcpServices,
    owns_default_group: bool,
    state: &'a State,
) -> impl Iterator<Item = (&'a Service, AnnotationChanges)> {
    let services = dhcp
        .leases()
        .flat_map(|lease| &lease.services)
        .filter_map(|key| state.cluster.service(key));
    services.filter_map(move |service| {
        Some((service, dhcp.annotations_to_write(&service.key, owns_default_group)?))
    })
}

/// Returns why `service`, which requests addresses by DHCP only, has none.
pub(crate) fn missing_address(dhcp: &DhcpServices, service: &Service) -> MissingAddress {
    let refusal = dhcp.refusal(&service.key);
    let lease = dhcp.lease_of(&service.key);
    let no_lease = || match lease.and_then(ClientSpec::requested_interface) {
        Some(name) => format!(
            "it has no DHCP lease: check that a node has the interface {name}, and that a server answers there"
        ),
        None => "it has no DHCP lease: check that a server answers on its network".to_owned(),
    };
    let warning = refusal
        .as_ref()
        .map_or_else(|| ServiceWarning::NoAddress(no_lease()), LeaseProblem::warning);
    // The status is all that shows what kube-vip had leased. It stays while the server is asked for that.
    let is_inherited =
        lease.and_then(|spec| spec.record.as_ref()).is_some_and(|record| record.revision == 0);
    let empties_status = !is_inherited || dhcp.problem(&service.key).is_some();
    let problem = match refusal.or_else(|| dhcp.problem(&service.key)) {
        Some(problem) => without_remedy(problem.to_string()),
        None => NodeProblem::not_announced(
            "waiting for a DHCP lease",
            "\"kubectl describe service\" shows problems",
        ),
    };
    MissingAddress { label: ServiceCause::Dhcp, problem, warning, empties_status }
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
/// VIPs of other instances are returned apart: a lease may have had one under another instance name.
fn host_addresses(
    dhcp: &DhcpServices,
    planned: &DhcpPlan,
    state: &State,
) -> (BTreeSet<IpAddr>, Vec<Vip>) {
    let parents: BTreeSet<&String> = planned
        .leases
        .values()
        .filter_map(|lease| Some(&lease.parent.as_ref().ok()?.name))
        .collect();
    let gateways =
        parents.iter().flat_map(|name| state.network.gateways(&InterfaceName((*name).clone())));
    let local = state.network.other_addresses().iter().filter(|address| {
        address.owner == AddressOwner::OtherProgram && parents.contains(&address.interface.0)
    });
    // A host prefix that a lease had was left by its former holder. Users cannot write the status.
    let is_left = |ip| {
        let mut specs = planned.leases.values().map(|lease| &lease.spec);
        let mut services = dhcp.services().filter_map(|(key, _)| state.cluster.service(key));
        specs.any(|spec| spec.is_control_plane() && spec.requested.iter().any(|vip| vip.ip() == ip))
            || services.any(|service| service.ingress.iter().any(|entry| entry.ip == ip))
    };
    let (of_instances, local): (Vec<&HostAddress>, Vec<_>) =
        local.partition(|address| address.may_be_vip());
    let local =
        local.into_iter().filter(|address| !address.is_host_prefix() || !is_left(address.ip));
    let nodes = state.cluster.nodes().flat_map(|node| state.addresses_of(node));
    let hosts = nodes.chain(gateways).chain(local.map(|address| address.ip)).collect();
    (hosts, of_instances.into_iter().flat_map(|address| Vip::new(address.ip)).collect())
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
                client_id: client_id(spec, *family).map(|id| {
                    id.iter().map(|octet| format!("{octet:02x}")).collect::<Vec<_>>().join(":")
                }),
                address: running.map(|recorded| recorded.address.ip()),
                expires_at: running.map(|recorded| recorded.expires_at),
                problem: status.problem.as_ref().map(ToString::to_string),
            }
        }));
    }
    report.sort_by(|one, other| one.services.cmp(&other.services));
    report
}

/// Time for which an address is kept after the end of its lease. A router removes a port mapping only for its destination, and the
/// next host with this address would be open to the Internet.
const ENDED_LEASE_TIME: Duration = Duration::from_secs(2);

/// Leases of VIPs that no Service has any more, and that another feature has not released yet.
#[derive(Debug, Default)]
pub(crate) struct KeptLeases {
    previous: Arc<DhcpPlan>,
    by_vip: BTreeMap<Vip, WantedLease>,
}

impl KeptLeases {
    /// Remembers the leases that the `kept` VIPs had before `plan`. Returns the VIPs whose leases have ended nevertheless, with
    /// the time for which they may stay.
    pub(crate) fn update_and_list_unleased(
        &mut self,
        dhcp: &DhcpServices,
        plan: &Arc<DhcpPlan>,
        kept: &BTreeSet<Vip>,
        is_in_use: impl Fn(Vip) -> bool,
    ) -> BTreeMap<Vip, Duration> {
        let previous = std::mem::replace(&mut self.previous, Arc::clone(plan));
        self.by_vip.retain(|vip, _| kept.contains(vip));
        for lease in previous.leases.values() {
            let vips = lease.announced.iter().filter(|vip| kept.contains(vip));
            self.by_vip.extend(vips.map(|vip| (*vip, lease.clone())));
        }
        let is_leased = |vip: &Vip| dhcp.addresses().any(|(leased, _)| leased == *vip);
        // Another Service names the address, which is a static one from now on.
        self.by_vip.retain(|vip, _| is_leased(vip) || !is_in_use(*vip));
        let unleased = self.by_vip.keys().copied().filter(|vip| !is_leased(vip));
        unleased
            .map(|vip| (vip, if dhcp.has_ended(vip) { ENDED_LEASE_TIME } else { Duration::ZERO }))
            .collect()
    }

    /// Adds the lease of `vip` to `plan`, if it had one.
    pub(crate) fn add_kept_lease_to_plan(&self, vip: Vip, plan: &mut Arc<DhcpPlan>) {
        if let Some(lease) = self.by_vip.get(&vip) {
            Arc::make_mut(plan).leases.entry(lease.spec.mac).or_insert_with(|| lease.clone());
        }
    }
}
