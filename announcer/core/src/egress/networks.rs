//! The destinations inside the cluster. For each kind and family a setting counts, else what was found, else the default of the original
//! kube-vip.

use crate::model::config::EgressConfig;
use ipnet::{IpNet, Ipv4Net};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use types::address::Family;

/// What the objects of the cluster say; empty where they cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FoundNetworks {
    /// `spec.podCIDRs` of all Nodes.
    pub pods: Vec<IpNet>,
    /// `spec.cidrs` of all ServiceCIDR objects.
    pub services: Vec<IpNet>,
    /// The addresses of all Nodes.
    pub nodes: Vec<IpAddr>,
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
