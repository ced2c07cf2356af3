//! Decides which ports of an address are open, and to which clients.

use crate::model::bgp_peer::PeerName;
use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::interface::InterfaceName;
use crate::model::links::leads_to_other_hosts;
use crate::model::problems::ServiceWarning;
use crate::model::reserved_addresses::NodeAddressKind;
use crate::model::state::State;
use crate::model::traffic_rules::{OpenPorts, RestrictedPorts, RestrictedPortsByVip};
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{Service, ServicePort};
use types::reason::Reason;

/// Services with common addresses.
pub(crate) struct Services<'a> {
    /// Those that have their addresses, with or without endpoints.
    pub(crate) admitted: Vec<&'a EligibleService<'a>>,
    /// Those that this program does not announce.
    pub(crate) others: Vec<&'a Service>,
}

impl Services<'_> {
    /// Returns each Service with each address that it names; the admitted ones come first. kube-proxy follows the status alone, so it
    /// also serves a Service that is being deleted, or is of another class.
    fn with_addresses(&self) -> impl Iterator<Item = (&Service, Vip)> {
        let admitted = self.admitted.iter().flat_map(|it| it.vips().map(|vip| (it.service, vip)));
        let others = self.others.iter().flat_map(|service| {
            service.ingress.iter().filter_map(|entry| Some((*service, Vip::new(entry.ip).ok()?)))
        });
        admitted.chain(others)
    }
}

/// Returns the open ports of the addresses that some node may have on an interface.
pub(crate) fn open_ports(
    services: &Services<'_>,
    state: &State,
    config: &Config,
) -> BTreeMap<Vip, OpenPorts> {
    let mut by_vip = BTreeMap::new();
    if !config.port_filter {
        return by_vip;
    }
    let of_watched_nodes = LazyCell::new(|| addresses_of_watched_nodes(state));
    for eligible in &services.admitted {
        if !eligible.announcement().puts_vips_on_nodes(config) {
            continue;
        }
        for vip in eligible.vips() {
            let is_opened = eligible.service.options.ignore_service_security
                && eligible.own_vips().any(|own| own == vip);
            if is_opened {
                by_vip.insert(vip, OpenPorts::All);
            } else {
                by_vip.entry(vip).or_insert_with(|| always_open(vip, &of_watched_nodes, state));
            }
        }
    }
    for (service, vip) in services.with_addresses() {
        if let Some(OpenPorts::Only(ports)) = by_vip.get_mut(&vip) {
            Arc::make_mut(ports).extend(&service.ports);
        }
    }
    by_vip
}

/// Returns the open ports of `vip`, which stays on this node without a Service.
pub(crate) fn open_ports_without_service(vip: Vip, state: &State) -> OpenPorts {
    always_open(vip, &addresses_of_watched_nodes(state), state)
}

/// Returns what is open at `vip`, whichever Services have it.
fn always_open(vip: Vip, of_watched_nodes: &BTreeSet<IpAddr>, state: &State) -> OpenPorts {
    // The API server reaches the kubelet there, or tunnels between nodes end there.
    let mut listing_nodes = state.cluster.addresses.nodes_with(vip.ip());
    if of_watched_nodes.contains(&vip.ip())
        || listing_nodes.any(|(_, kind)| kind == NodeAddressKind::Primary)
    {
        return OpenPorts::All;
    }
    OpenPorts::Only(Arc::new(state.cluster.external_ports.ports_at(vip).collect()))
}

/// Returns the addresses by which the cluster reaches the watched Nodes. Some Nodes list every VIP, so their other addresses do not count.
fn addresses_of_watched_nodes(state: &State) -> BTreeSet<IpAddr> {
    let mut addresses = BTreeSet::new();
    for node in state.cluster.nodes() {
        addresses.extend(node.primary_addresses());
        addresses.extend(&node.tunnel_addresses);
    }
    addresses
}

/// Returns the routed addresses that are in no status yet, and that nodes put on an interface. A node that lacks their subnet
/// does so at once. Behind a router with proxy ARP, its reply to the ping of a probe would make the address count as in use.
pub(crate) fn unconfirmed_vips(services: &Services<'_>, config: &Config) -> BTreeSet<Vip> {
    let mut unconfirmed = BTreeSet::new();
    // Without a status nobody probes.
    if !config.update_status {
        return unconfirmed;
    }
    for eligible in &services.admitted {
        let announcement = eligible.announcement();
        if announcement.is_routed_without_probe() && announcement.attaches_vips(config) {
            unconfirmed.extend(eligible.vips());
        }
    }
    for eligible in &services.admitted {
        for vip in eligible.vips().filter(|vip| eligible.service.has_in_status(*vip)) {
            unconfirmed.remove(&vip);
        }
    }
    unconfirmed
}

/// Returns the ports of the Services that have source ranges, at the addresses that kube-vip announces.
pub(crate) fn restricted_ports(services: &Services<'_>) -> RestrictedPortsByVip {
    let mut announced = BTreeSet::new();
    for eligible in &services.admitted {
        let announcement = eligible.announcement();
        if announcement.is_announced() || announcement.by_control_plane {
            announced.extend(eligible.vips());
        }
    }
    let mut by_vip = RestrictedPortsByVip::new();
    if services.with_addresses().all(|(service, _)| service.options.source_ranges.is_none()) {
        return by_vip;
    }
    // A refused Service keeps the address in its status for a moment, and has no say about the ports of another.
    let mut taken: BTreeMap<Vip, BTreeSet<ServicePort>> = BTreeMap::new();
    for (service, vip) in services.with_addresses().filter(|(_, vip)| announced.contains(vip)) {
        let taken = taken.entry(vip).or_default();
        let ports: Arc<[_]> =
            service.ports.iter().copied().filter(|port| taken.insert(*port)).collect();
        if let Some(ranges) = &service.options.source_ranges
            && let Some(clients) = ranges.enforced(vip.family())
            && !ports.is_empty()
        {
            let restricted = RestrictedPorts { ports, clients: Arc::clone(clients) };
            by_vip.entry(vip).or_default().push(restricted);
        }
    }
    by_vip
}

/// Returns the warning for a Service with more source ranges than the filter takes.
pub(crate) fn limit_warning(service: &Service) -> Option<ServiceWarning> {
    let message = service.options.source_ranges.as_ref()?.limit_warning()?;
    Some(ServiceWarning::OfFeature { reason: Reason::TooManySourceRanges, message })
}

/// Returns the interfaces by which clients arrive, unlike pods. `with_vips` are those on which addresses are announced.
pub(crate) fn uplinks<'a>(
    with_vips: impl Iterator<Item = &'a InterfaceName>,
    peers: &[PeerName],
    state: &State,
    config: &Config,
) -> BTreeSet<InterfaceName> {
    let network = &state.network;
    let links = network.links();
    let mut uplinks = BTreeSet::new();
    for link in links.values().filter(|link| leads_to_other_hosts(links, link)) {
        uplinks.insert(link.interface.name.clone());
    }
    // The cards of a node in a container look like interfaces to pods, so these are known only by their use.
    uplinks.extend(network.interfaces_to_routers(peers).map(|interface| interface.name.clone()));
    uplinks.extend(with_vips.cloned());
    if let Some(node) = state.cluster.node(&config.node) {
        for address in network.other_addresses().iter().filter(|address| address.has_subnet()) {
            if node.addresses.contains(&address.ip) {
                uplinks.insert(address.interface.clone());
            }
        }
    }
    uplinks
}
