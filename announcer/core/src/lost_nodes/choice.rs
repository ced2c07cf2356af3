//! The endpoints of a port, and which of them kube-proxy chooses for traffic with the policy Cluster.

use crate::model::state::cluster::Cluster;
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use types::address::Family;
use types::kubernetes::{NodeName, Protocol, ServiceKey};
use types::lost_nodes::{EndpointDetails, HintName, PortName};

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

/// An endpoint of one port of a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortEndpoint {
    /// Where it listens.
    pub address: SocketAddr,
    /// Where it runs, if its slice says so.
    pub node: Option<NodeName>,
    /// `conditions.ready`.
    pub is_ready: bool,
    /// Its other conditions, and its hints.
    pub details: EndpointDetails,
    /// Changes with the endpoints in its EndpointSlice.
    pub slice_hash: u64,
}

impl PortEndpoint {
    /// Returns whether a proxy may send new connections to it.
    #[must_use]
    pub const fn is_usable(&self) -> bool {
        self.is_ready || self.details.is_draining
    }
}

/// Where this node is, for topology hints. The default is nowhere, so hints have no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Locality {
    node: Option<HintName>,
    zone: Option<HintName>,
}

impl Locality {
    pub(crate) fn of(node: &NodeName, cluster: &Cluster) -> Self {
        let zone = cluster.node(node).and_then(|node| node.labels.get(ZONE_LABEL));
        Self { node: Some(HintName::new(&node.0)), zone: zone.map(HintName::new) }
    }
}

/// Returns the endpoints of `service` for its port with this `name` and `protocol`.
pub(crate) fn port_endpoints(
    service: &ServiceKey,
    name: PortName,
    protocol: Protocol,
    family: Family,
    cluster: &Cluster,
) -> Vec<PortEndpoint> {
    let mut endpoints = Vec::new();
    for slice in cluster.endpoint_slices(service) {
        // A named target port may have another number in each slice.
        let mut ports = slice.addresses.ports.iter();
        let found = ports.find(|port| port.name == name && port.target.protocol == protocol);
        let Some(found) = found else { continue };
        let mut hasher = DefaultHasher::new();
        slice.addresses.entries.hash(&mut hasher);
        for (index, endpoint) in slice.endpoints().enumerate() {
            if Family::of(endpoint.ip) != family {
                continue;
            }
            endpoints.push(PortEndpoint {
                address: SocketAddr::new(endpoint.ip, found.target.port),
                node: endpoint.node.cloned().map(NodeName),
                is_ready: endpoint.is_ready,
                details: slice.addresses.details.get(index).cloned().unwrap_or_default(),
                slice_hash: hasher.finish(),
            });
        }
    }
    endpoints
}

/// What a loss changes for one port.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Choice<'a> {
    /// What kube-proxy will choose once it knows of the loss.
    pub live: BTreeSet<SocketAddr>,
    /// The lost endpoints that it chooses until then.
    pub lost: Vec<&'a PortEndpoint>,
}

impl<'a> Choice<'a> {
    /// Compares the choice among all `endpoints` with that among those which are not lost.
    pub fn new(
        endpoints: &'a [PortEndpoint],
        locality: Locality,
        is_lost: impl Fn(&PortEndpoint) -> bool,
    ) -> Self {
        let usable: Vec<&PortEndpoint> = endpoints.iter().filter(|one| one.is_usable()).collect();
        let others: Vec<&PortEndpoint> =
            usable.iter().copied().filter(|one| !is_lost(one)).collect();
        // The address of a lost pod may have been given to a new one on another node.
        let working: BTreeSet<SocketAddr> = others.iter().map(|one| one.address).collect();
        let mut lost = choose(usable, locality);
        lost.retain(|one| !working.contains(&one.address));
        Self { live: choose(others, locality).iter().map(|one| one.address).collect(), lost }
    }
}

/// Returns those of the `usable` endpoints that kube-proxy chooses.
fn choose(usable: Vec<&PortEndpoint>, locality: Locality) -> Vec<&PortEndpoint> {
    let ready: Vec<&PortEndpoint> = usable.iter().copied().filter(|one| one.is_ready).collect();
    // Terminating pods are the last resort, and their hints do not count.
    if ready.is_empty() {
        return usable;
    }
    let for_node = hinted(&ready, locality.node, |details| &details.for_nodes);
    let for_zone = || hinted(&ready, locality.zone, |details| &details.for_zones);
    for_node.or_else(for_zone).unwrap_or(ready)
}

/// Returns the `ready` endpoints whose hints name `place`; `None` if hints of this kind have no effect.
fn hinted<'a>(
    ready: &[&'a PortEndpoint],
    place: Option<HintName>,
    hints: fn(&EndpointDetails) -> &[HintName],
) -> Option<Vec<&'a PortEndpoint>> {
    let place = place?;
    // Hints that only some endpoints have are being added or removed.
    if ready.iter().any(|one| hints(&one.details).is_empty()) {
        return None;
    }
    let near: Vec<&PortEndpoint> =
        ready.iter().copied().filter(|one| hints(&one.details).contains(&place)).collect();
    if near.is_empty() {
        return None;
    }
    Some(near)
}
