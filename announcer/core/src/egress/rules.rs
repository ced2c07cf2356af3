//! What the kernel of this node has to do for egress.

use crate::egress::networks::InternalNetworks;
use crate::egress::plan::{ControlPlaneAddresses, EgressService, Ports};
use crate::egress::record::SpareBlock;
use crate::wire::nftables::rule::icmp;
use crate::wire::nftables::uapi::{IPPROTO_TCP, IPPROTO_UDP};
use ipnet::IpNet;
use rangemap::RangeInclusiveSet;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use types::address::{Family, Vip};
use types::kubernetes::ServicePort;

/// Link-local, multicast and broadcast addresses. They are never translated.
const LOCAL_NETWORKS: [&str; 5] =
    ["169.254.0.0/16", "224.0.0.0/4", "255.255.255.255/32", "fe80::/10", "ff00::/8"];

/// All rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EgressRules {
    /// No pod is in two of them.
    pub translations: Vec<Translation>,
    /// The VIP of each pod address, also while this node has no ports of it.
    pub vip_by_pod: BTreeMap<IpAddr, Vip>,
}

impl EgressRules {
    /// Returns whether there is anything to do for `family`.
    #[must_use]
    pub fn has_family(&self, family: Family) -> bool {
        self.translations.iter().any(|translation| translation.family == family)
    }

    pub(super) fn by_pod(&self) -> BTreeMap<IpAddr, &Translation> {
        let all = self.translations.iter();
        all.flat_map(|one| one.pods.iter().map(move |ip| (*ip, one))).collect()
    }
}

/// What becomes of the connections of the pods of one Service, in one family.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Translation {
    pub(super) family: Family,
    pub(super) pods: Vec<IpAddr>,
    /// `None` if no connection can have the address now.
    pub(super) source: Option<(Vip, Ports)>,
    /// The block that TCP leaves out of [`Ports::All`].
    pub(super) spare: SpareBlock,
    /// The destination addresses that it applies to, as numbers.
    pub(super) destinations: RangeInclusiveSet<u128>,
    /// It applies only to these, if there are any.
    pub(super) destination_ports: Vec<ServicePort>,
    /// It leaves connections alone that kube-proxy has translated: the endpoints of a Service may be anywhere.
    pub(super) excludes_services: bool,
    /// Those that cannot have the address are dropped.
    pub(super) is_strict: bool,
    /// With `flush-conntrack`, connections without the address are ended: those from these ports, or all if there are none.
    pub(super) flushed_ports: Option<Vec<ServicePort>>,
}

impl Translation {
    pub(super) fn new(
        family: Family,
        pods: Vec<IpAddr>,
        source: Option<(Vip, Ports)>,
        service: &EgressService,
        internal: Option<&InternalNetworks>,
        cluster: &ControlPlaneAddresses,
    ) -> Self {
        let request = &service.request;
        let ranges = |network: &IpNet| {
            let range = number(network.network())..=number(network.broadcast());
            (Family::of(network.addr()) == family).then_some(range)
        };
        let mut destinations: RangeInclusiveSet<u128> = match request.allowed_networks.is_empty() {
            true => [all_addresses(family)].into_iter().collect(),
            false => request.allowed_networks.iter().filter_map(ranges).collect(),
        };
        let vips =
            cluster.vips.iter().filter(|_| internal.is_some() || request.excludes_api_servers);
        let servers = cluster.api_servers.iter().filter(|_| request.excludes_api_servers);
        // The owner of the source address could not answer, because that address is its own. The
        // addresses of other Services are not excluded: any tenant could name that of a server.
        let own_vips = service.vips.iter().map(|vip| IpNet::from(vip.ip()));
        let excluded = (LOCAL_NETWORKS.iter().flat_map(|text| text.parse()))
            .chain(request.denied_networks.iter().copied())
            .chain(internal.iter().flat_map(|internal| internal.networks.iter().copied()))
            .chain(vips.chain(servers).copied().map(IpNet::from))
            .chain(own_vips);
        excluded
            .filter_map(|network| ranges(&network))
            .for_each(|range| destinations.remove(range));
        let flushed_ports = if service.flushes { Some(request.source_ports.clone()) } else { None };
        Self {
            family,
            pods,
            source,
            spare: SpareBlock::default(),
            destinations,
            destination_ports: request.destination_ports.clone(),
            excludes_services: internal.is_some(),
            is_strict: request.is_strict,
            flushed_ports,
        }
    }

    /// Returns whether it applies to a connection to `destination`.
    pub(super) fn applies_to(&self, destination: IpAddr, port: Option<ServicePort>) -> bool {
        self.destinations.contains(&number(destination)) && is_among(port, &self.destination_ports)
    }

    /// Leaves connections to `network` alone, which has to be of its family.
    pub(super) fn exclude(&mut self, network: IpNet) {
        self.destinations.remove(number(network.network())..=number(network.broadcast()));
    }

    /// Returns the protocols that can have a range of ports.
    pub(super) const fn protocols_with_ports(&self) -> [u8; 3] {
        [IPPROTO_TCP, IPPROTO_UDP, icmp(self.family)]
    }

    /// Returns whether new connections of `protocol` get the address.
    pub(super) fn translates(&self, protocol: u8) -> bool {
        match self.ports() {
            None => false,
            Some(Ports::All) => true,
            Some(Ports::Range(_)) => self.protocols_with_ports().contains(&protocol),
        }
    }

    pub(super) fn ports(&self) -> Option<&Ports> {
        self.source.as_ref().map(|(_, ports)| ports)
    }

    pub(super) fn source_ip(&self) -> Option<IpAddr> {
        self.source.as_ref().map(|(vip, _)| vip.ip())
    }
}

/// Returns whether `port` is one of `ports`; an empty list stands for all.
pub(super) fn is_among(port: Option<ServicePort>, ports: &[ServicePort]) -> bool {
    ports.is_empty() || port.is_some_and(|port| ports.contains(&port))
}

fn number(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}

fn all_addresses(family: Family) -> RangeInclusive<u128> {
    0..=if family == Family::V4 { u32::MAX.into() } else { u128::MAX }
}
