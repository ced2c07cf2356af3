//! Addresses that no Service gets, whatever it or the cloud provider writes: kube-proxy would send their traffic to its pods.

use crate::model::affected::{Affected, changed_keys};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{NodeName, Service, ServiceKey, ServicePort};

/// Place of an address in the status of a Node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeAddressKind {
    /// The first `InternalIP` of its family, by which the cluster reaches the node.
    Primary,
    /// Any other. Kubelets and cloud controllers list whatever the host has, also the addresses of Services.
    Additional,
}

/// An address, and a Node that lists it. Several Nodes may list the same VIP.
pub type NodeAddress = (IpAddr, NodeName);

/// Addresses of all Nodes.
pub type NodeAddresses = BTreeMap<NodeAddress, NodeAddressKind>;

/// What the Lease of the control plane says beside its addresses.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ControlPlaneRecord {
    /// The node that has the addresses.
    pub owner: Option<NodeName>,
    /// The ports that kube-vip uses or checks there. Empty while the Lease is as a release up to 0.4.0 has stored it.
    pub ports: BTreeSet<ServicePort>,
}

/// A change of the addresses of the cluster itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReservedAddressEvent {
    /// Complete set of the addresses of all Nodes.
    NodeAddressesChanged(NodeAddresses),
    /// Complete set of the VIPs that a Node has only just begun to list. kube-vip on that node has
    /// yet to say whether the host has them as its own.
    NodesAwaited(BTreeSet<NodeAddress>),
    /// Complete set of the addresses of the API servers.
    ApiServerAddressesChanged(BTreeSet<IpAddr>),
    /// The control-plane addresses that another process has recorded on their Lease.
    ControlPlaneLeaseRead(BTreeSet<IpAddr>),
    /// The rest of that Lease. Sent before the addresses, and only if Services may have them.
    ControlPlaneRecordRead(ControlPlaneRecord),
    /// The cluster IPs of a Service of any type; none if it was deleted.
    ClusterIpsChanged(ServiceKey, Box<[IpAddr]>),
}

/// Addresses of the cluster itself; the same on all nodes.
#[derive(Debug, Clone, Default)]
pub struct ClusterAddresses {
    /// `None` until they are known.
    nodes: Option<NodeAddresses>,
    /// The names in `nodes`. Unlike the watched Nodes, these are complete in a large cluster, too.
    pub node_names: Arc<BTreeSet<NodeName>>,
    awaited: BTreeSet<NodeAddress>,
    api_servers: BTreeSet<IpAddr>,
    control_plane: BTreeSet<IpAddr>,
    /// The owner and the ports of the control-plane address.
    pub control_plane_record: ControlPlaneRecord,
    cluster_ips: BTreeMap<IpAddr, ServiceKey>,
    cluster_ips_by_service: BTreeMap<ServiceKey, Box<[IpAddr]>>,
}

impl ClusterAddresses {
    /// Applies an event. With `follows_status`, the addresses of Nodes decide which addresses in any status count.
    pub(crate) fn apply(&mut self, event: ReservedAddressEvent, follows_status: bool) -> Affected {
        let difference = |known: &BTreeSet<IpAddr>, new: &BTreeSet<IpAddr>| {
            affected_by_ips(known.symmetric_difference(new))
        };
        match event {
            ReservedAddressEvent::NodeAddressesChanged(new) => {
                self.node_names = Arc::new(new.keys().map(|(_, name)| name.clone()).collect());
                Affected::by_replacing(&mut self.nodes, Some(new), |known, new| {
                    let none = NodeAddresses::new();
                    let [known, new] =
                        [known, new].map(|addresses| addresses.as_ref().unwrap_or(&none));
                    if follows_status {
                        Affected::Everything
                    } else {
                        affected_by_ips(changed_keys(known, new).map(|(ip, _)| ip))
                    }
                })
            }
            ReservedAddressEvent::NodesAwaited(new) => {
                Affected::by_replacing(&mut self.awaited, new, |known, new| {
                    affected_by_ips(known.symmetric_difference(new).map(|(ip, _)| ip))
                })
            }
            ReservedAddressEvent::ApiServerAddressesChanged(new) => {
                Affected::by_replacing(&mut self.api_servers, new, difference)
            }
            ReservedAddressEvent::ControlPlaneLeaseRead(new) => {
                // They also decide which addresses of Nodes count.
                Affected::by_replacing(&mut self.control_plane, new, |_, _| Affected::Everything)
            }
            ReservedAddressEvent::ControlPlaneRecordRead(new) => {
                Affected::by_replacing(&mut self.control_plane_record, new, |_, _| {
                    Affected::Everything
                })
            }
            ReservedAddressEvent::ClusterIpsChanged(key, ips) => {
                let known = self.cluster_ips_by_service.remove(&key).unwrap_or_default();
                let changed = if known == ips {
                    Affected::Nothing
                } else {
                    affected_by_ips(known.iter().chain(&ips))
                };
                for ip in known {
                    // After an interrupted watch, the next Service with this address comes before the deletion.
                    if self.cluster_ips.get(&ip) == Some(&key) {
                        self.cluster_ips.remove(&ip);
                    }
                }
                self.cluster_ips.extend(ips.iter().map(|ip| (*ip, key.clone())));
                self.cluster_ips_by_service.extend((!ips.is_empty()).then_some((key, ips)));
                changed
            }
        }
    }

    /// Returns the addresses of all Nodes; `None` until they are known.
    pub const fn nodes(&self) -> Option<&NodeAddresses> {
        self.nodes.as_ref()
    }

    /// Returns the Nodes that list `ip`.
    pub fn nodes_with(&self, ip: IpAddr) -> impl Iterator<Item = (&NodeName, NodeAddressKind)> {
        let first = (ip, NodeName(String::new()));
        let from_ip = self.nodes.as_ref().map(|nodes| nodes.range(first..)).into_iter().flatten();
        from_ip
            .take_while(move |((listed, _), _)| *listed == ip)
            .map(|((_, node), kind)| (node, *kind))
    }

    /// Returns whether `node` has yet to say what `ip` is there.
    pub fn is_awaited(&self, node: &NodeName, ip: IpAddr) -> bool {
        self.awaited.contains(&(ip, node.clone()))
    }

    /// Returns the control-plane addresses of another process.
    pub const fn control_plane(&self) -> &BTreeSet<IpAddr> {
        &self.control_plane
    }

    /// Returns the endpoints and the cluster IPs of the Service `default/kubernetes`.
    pub fn of_api_servers(&self) -> impl Iterator<Item = IpAddr> {
        let cluster_ips =
            self.cluster_ips_by_service.get(&ServiceKey::new("default", "kubernetes"));
        self.api_servers.iter().chain(cluster_ips.into_iter().flatten()).copied()
    }

    /// Returns what `vip` is, if `service` must not have it. What a Service has already is not taken from it by the choice of
    /// another one, by a Node that lists it as an additional address, or by one on which it `is_only_a_vip`.
    pub fn reserved_purpose(
        &self,
        vip: Vip,
        service: &Service,
        is_only_a_vip: impl Fn(&NodeName) -> bool,
    ) -> Option<&'static str> {
        let (ip, is_new) = (vip.ip(), !service.has_in_status(vip));
        let is_api_service =
            |key: &ServiceKey| (&*key.namespace, &*key.name) == ("default", "kubernetes");
        let mut is_used_by_kubelet = service.used_by_nodes().iter().any(|(_, used)| *used == vip);
        let mut belongs_to_node = false;
        for (node, kind) in self.nodes_with(ip) {
            let is_primary = kind == NodeAddressKind::Primary;
            is_used_by_kubelet |= is_primary;
            belongs_to_node |= is_new || (is_primary && !is_only_a_vip(node));
        }
        // An API server may advertise whichever address its kubelet has chosen.
        let belongs_to_api_server =
            self.api_servers.contains(&ip) && (is_new || !is_used_by_kubelet);
        let cluster_ip = self.cluster_ips.get(&ip).filter(|key| **key != service.key);
        if belongs_to_node {
            Some("the address of a node")
        } else if belongs_to_api_server {
            Some("the address of an API server")
        } else {
            cluster_ip
                .filter(|key| is_new || is_api_service(key))
                .map(|_| "the cluster IP of a Service")
        }
    }
}

fn affected_by_ips<'a>(ips: impl Iterator<Item = &'a IpAddr>) -> Affected {
    Affected::vips(ips.flat_map(|ip| Vip::new(*ip)))
}
