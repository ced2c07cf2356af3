//! The destinations inside the cluster. For each kind and family a setting counts, else what was found, else the default of the original
//! kube-vip.

use crate::model::config::EgressConfig;
use crate::model::host_network::HostNetwork;
use crate::model::interface::InterfaceName;
use ipnet::{IpNet, Ipv4Net};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use types::address::Family;

/// What the objects of the cluster say; empty where they cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FoundNetworks {
    /// `spec.podCIDRs` of all Nodes.
    pub pods: Vec<IpNet>,
    /// `spec.podCIDRs` of this Node.
    pub own_pods: Vec<IpNet>,
    /// `spec.cidrs` of all ServiceCIDR objects.
    pub services: Vec<IpNet>,
    /// The addresses of all Nodes.
    pub nodes: Vec<IpAddr>,
}

impl FoundNetworks {
    /// Returns whether a local `pod` shows that the CNI plugin ignores the networks of the Nodes, while egress relies on them.
    pub(super) fn is_ignored_for(&self, pod: IpAddr, config: &EgressConfig) -> bool {
        let has_family = |network: &IpNet| network.addr().is_ipv4() == pod.is_ipv4();
        !config.pod_networks.iter().any(has_family)
            && self.own_pods.iter().any(has_family)
            && !self.own_pods.iter().any(|network| network.contains(&pod))
    }
}

/// Returns the subnets on other interfaces of this host, such as a storage network. Hosts there need not have a route to a VIP on
/// `vip_interface`.
pub(super) fn secondary_subnets(
    host: &HostNetwork,
    vip_interface: &InterfaceName,
    family: Family,
) -> Vec<IpNet> {
    let mut primary = Vec::new();
    let mut secondary = Vec::new();
    for address in host.other_addresses() {
        if !address.has_subnet() || Family::of(address.ip) != family {
            continue;
        }
        let Ok(subnet) = IpNet::new(address.ip, address.prefix_len) else { continue };
        let interface = &address.interface;
        // A subnet with a default gateway reaches the VIP through that.
        let has_router =
            host.default_interface() == Some(interface) || !host.gateways(interface).is_empty();
        if interface == vip_interface || has_router {
            primary.push(subnet);
        } else {
            secondary.push(subnet);
        }
    }
    // Two interfaces may be on one segment.
    secondary.retain(|subnet| !primary.iter().any(|other| subnet.contains(other)));
    secondary
}

/// Kind of a network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NetworkKind {
    /// That of pods.
    Pods,
    /// That of cluster IPs.
    Services,
}

impl NetworkKind {
    /// Returns the variable that sets it.
    pub(super) const fn setting(self) -> &'static str {
        match self {
            Self::Pods => "egress_podcidr",
            Self::Services => "egress_servicecidr",
        }
    }

    /// Returns the default; IPv6 has none.
    pub(super) fn default_network(self, family: Family) -> Option<IpNet> {
        let network = match self {
            Self::Pods => Ipv4Net::new(Ipv4Addr::new(10, 0, 0, 0), 16),
            Self::Services => Ipv4Net::new(Ipv4Addr::new(10, 96, 0, 0), 12),
        };
        network.ok().filter(|_| family == Family::V4).map(IpNet::V4)
    }
}

impl fmt::Display for NetworkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if *self == Self::Pods { "pods" } else { "Services" })
    }
}

/// Pods, Services and nodes in one family.
pub(super) struct InternalNetworks {
    family: Family,
    pub(super) networks: Vec<IpNet>,
    /// The kinds that are neither set nor found.
    pub(super) unknown: Vec<NetworkKind>,
}

impl InternalNetworks {
    /// `pods` have to be in the networks that were found: plugins with their own address management ignore those of the Nodes.
    pub(super) fn new(
        family: Family,
        pods: &[IpAddr],
        found: &FoundNetworks,
        config: &EgressConfig,
    ) -> Self {
        let of_family = |all: &[IpNet]| {
            Vec::from_iter(
                all.iter().copied().filter(|network| Family::of(network.addr()) == family),
            )
        };
        let nodes = Vec::from_iter(found.nodes.iter().copied().map(IpNet::from));
        let mut internal = Self { family, networks: of_family(&nodes), unknown: Vec::new() };
        for (kind, set, found, members) in [
            (NetworkKind::Pods, &config.pod_networks, &found.pods, pods),
            (NetworkKind::Services, &config.service_networks, &found.services, &[]),
        ] {
            let (set, found) = (of_family(set), of_family(found));
            let is_found = |ip| found.iter().any(|network| network.contains(ip));
            if set.is_empty() && (found.is_empty() || !members.iter().all(is_found)) {
                internal.unknown.push(kind);
                internal.networks.extend(kind.default_network(family));
            }
            internal.networks.extend(if set.is_empty() { found } else { set });
        }
        internal
    }

    /// Returns false if nothing would tell other pods from servers.
    pub(super) fn is_usable(&self) -> bool {
        self.family == Family::V4 || !self.unknown.contains(&NetworkKind::Pods)
    }
}
