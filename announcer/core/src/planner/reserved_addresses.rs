//! Addresses that no Service gets, whatever it or the cloud provider writes: kube-proxy would send their traffic to its pods.

use crate::model::config::Config;
use crate::model::interface::AddressOwner;
use crate::planner::state::{ClusterState, Event};
use ipnet::Ipv4Net;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey};

/// Place of an address in the status of a Node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeAddressKind {
    /// The first `InternalIP` of its family, by which the cluster reaches the node.
    Primary,
    /// Any other. Kubelets and cloud controllers list whatever the host has, also the addresses of Services.
    Additional,
}

/// Addresses of all Nodes.
pub type NodeAddresses = BTreeMap<IpAddr, NodeAddressKind>;

/// Addresses of the cluster itself; the same on all nodes.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusterAddresses {
    /// `None` until they are known.
    nodes: Option<NodeAddresses>,
    api_servers: BTreeSet<IpAddr>,
    control_plane: BTreeSet<IpAddr>,
    cluster_ips: BTreeMap<IpAddr, ServiceKey>,
    cluster_ips_by_service: BTreeMap<ServiceKey, Box<[IpAddr]>>,
}

impl ClusterAddresses {
    /// Applies an event about these addresses; ignores all others.
    pub(crate) fn apply(&mut self, event: Event) {
        match event {
            Event::NodeAddressesChanged(addresses) => self.nodes = Some(addresses),
            Event::ApiServerAddressesChanged(addresses) => self.api_servers = addresses,
            Event::ControlPlaneLeaseRead(addresses) => self.control_plane = addresses,
            Event::ClusterIpsChanged(key, ips) => {
                for ip in self.cluster_ips_by_service.remove(&key).unwrap_or_default() {
                    // After an interrupted watch, the next Service with this address comes before the deletion.
                    if self.cluster_ips.get(&ip) == Some(&key) {
                        self.cluster_ips.remove(&ip);
                    }
                }
                self.cluster_ips.extend(ips.iter().map(|ip| (*ip, key.clone())));
                self.cluster_ips_by_service.extend((!ips.is_empty()).then_some((key, ips)));
            }
            _ => {}
        }
    }

    /// Returns the addresses of which `event`, which is not applied yet, changes whether they are reserved.
    pub(crate) fn changed_by(&self, event: &Event) -> Vec<Vip> {
        let changed: BTreeSet<IpAddr> = match event {
            Event::NodeAddressesChanged(new) => {
                let known = self.nodes.clone().unwrap_or_default();
                known
                    .keys()
                    .chain(new.keys())
                    .filter(|ip| known.get(ip) != new.get(ip))
                    .copied()
                    .collect()
            }
            Event::ApiServerAddressesChanged(new) => &self.api_servers ^ new,
            Event::ControlPlaneLeaseRead(new) => &self.control_plane ^ new,
            Event::ClusterIpsChanged(key, new) => {
                let known =
                    self.cluster_ips_by_service.get(key).map(Box::as_ref).unwrap_or_default();
                if *known == **new {
                    BTreeSet::new()
                } else {
                    known.iter().chain(new).copied().collect()
                }
            }
            _ => BTreeSet::new(),
        };
        changed.into_iter().flat_map(Vip::new).collect()
    }

    pub(crate) const fn nodes(&self) -> Option<&NodeAddresses> {
        self.nodes.as_ref()
    }

    /// Returns what `vip` is, if `service` must not have it. What a Service has already is not taken from it by the choice of
    /// another one, or by a node that lists it.
    pub(crate) fn purpose(&self, vip: Vip, service: &Service) -> Option<&'static str> {
        let (ip, is_new) = (vip.ip(), !service.has_in_status(vip));
        let is_api_service =
            |key: &ServiceKey| (&*key.namespace, &*key.name) == ("default", "kubernetes");
        let node = self.nodes.as_ref().and_then(|nodes| nodes.get(&ip));
        let cluster_ip = self.cluster_ips.get(&ip).filter(|key| **key != service.key);
        if self.control_plane.contains(&ip) {
            Some("the control-plane address")
        } else if node.is_some_and(|kind| is_new || *kind == NodeAddressKind::Primary) {
            Some("the address of a node")
        } else if self.api_servers.contains(&ip) {
            Some("the address of an API server")
        } else {
            cluster_ip
                .filter(|key| is_new || is_api_service(key))
                .map(|_| "the cluster IP of a Service")
        }
    }
}

/// Addresses that have another purpose on this host or its networks. Other nodes may not know them.
#[derive(Debug, Default)]
pub(crate) struct HostAddresses {
    purposes: BTreeMap<IpAddr, &'static str>,
    /// Addresses of other programs that a legacy kube-vip may have left. This host does not answer its own probes.
    configured: BTreeMap<IpAddr, &'static str>,
}

impl HostAddresses {
    pub(crate) fn new(state: &ClusterState, config: &Config) -> Self {
        let mut host = Self::default();
        let interface = config.services_interface.as_ref().or(state.default_interface());
        let interface = interface.filter(|_| config.arp && config.update_status);
        for address in state.addresses().iter().filter(|it| it.owner == AddressOwner::OtherProgram)
        {
            if address.is_host_prefix() {
                // Addresses of another instance have another mark, and are deprecated.
                if Some(&address.interface) == interface && !address.is_temporary {
                    host.configured.insert(address.ip, "an address of another program on a node");
                }
                continue;
            }
            host.configured.insert(address.ip, "the address of a node");
            // A /31 has neither (RFC 3021).
            if let IpAddr::V4(ip) = address.ip
                && let Ok(subnet) = Ipv4Net::new(ip, address.prefix_len)
                && address.prefix_len < 31
            {
                host.purposes.insert(subnet.network().into(), "the address of the nodes' subnet");
                host.purposes.insert(
                    subnet.broadcast().into(),
                    "the broadcast address of the nodes' subnet",
                );
            }
        }
        host
    }

    /// Returns what `vip` is, if `service` must not have it. An address that is in its status was left by a legacy kube-vip.
    pub(crate) fn purpose(&self, vip: Vip, service: &Service) -> Option<&'static str> {
        let configured = self.configured.get(&vip.ip()).filter(|_| !service.has_in_status(vip));
        self.purposes.get(&vip.ip()).or(configured).copied()
    }
}
