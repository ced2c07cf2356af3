//! The Services with egress, and their addresses.

use crate::model::port_blocks::{AnswerPlan, AnswerPlans, Holders};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use types::address::Vip;
use types::egress::EgressRequest;
use types::kubernetes::{NodeName, ServiceKey};

/// All that this node has to know. Plans share what has not changed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EgressPlan {
    /// The Services.
    pub services: BTreeMap<ServiceKey, Arc<EgressService>>,
    /// Their addresses; Services may share one.
    pub addresses: BTreeMap<Vip, Arc<EgressAddress>>,
    /// Addresses of the cluster that no Node lists.
    pub cluster: ControlPlaneAddresses,
}

impl EgressPlan {
    pub(super) fn addresses_of(
        &self,
        service: &ServiceKey,
    ) -> impl Iterator<Item = (&Vip, &Arc<EgressAddress>)> {
        let vips = self.services.get(service).into_iter().flat_map(|service| &service.vips);
        vips.filter_map(|vip| self.addresses.get_key_value(vip))
    }

    /// Returns what the steering tables have to pass on.
    #[must_use]
    pub fn answers(&self) -> AnswerPlans {
        self.addresses.iter().map(|(vip, address)| (*vip, Arc::clone(&address.answers))).collect()
    }
}

/// Where the API is reached.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ControlPlaneAddresses {
    /// The control-plane VIPs. They count as addresses of nodes.
    pub vips: BTreeSet<IpAddr>,
    /// The endpoints and the cluster IPs of the Service `default/kubernetes`.
    pub api_servers: BTreeSet<IpAddr>,
}

/// A Service with egress.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EgressService {
    /// Time of its creation; a pod of two Services has the address of the older one.
    pub created: i64,
    /// Its annotations.
    pub request: EgressRequest,
    /// Earlier connections of its pods are ended (`flush-conntrack`).
    pub flushes: bool,
    /// Its first address of each family; none if it is strict and cannot use any.
    pub vips: Vec<Vip>,
    /// The addresses on this node in its EndpointSlices, which anybody in its namespace may have written.
    pub local: BTreeSet<IpAddr>,
}

/// An address that pods connect from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EgressAddress {
    /// Who gets its answers.
    pub answers: Arc<AnswerPlan>,
    /// This node is its owner, or its Services name another one.
    pub has_owner: bool,
    /// The addresses of its pods on each node.
    pub pods: BTreeMap<NodeName, BTreeSet<IpAddr>>,
    /// The ports of this node.
    pub own_ports: Option<Ports>,
    /// The blocks to record.
    pub next_holders: Holders,
    /// The blocks of this node differ from the record.
    pub own_blocks_changed: bool,
}

/// Source ports that a node may use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ports {
    /// Any, and protocols without ports. TCP leaves out the block that is kept for a second node.
    All,
    /// These, of TCP, UDP and ICMP echo.
    Range(RangeInclusive<u16>),
}

impl Ports {
    /// Returns how many the kernel can choose from; it replaces a port in use by one from 1024 on.
    #[must_use]
    pub const fn count(&self) -> u16 {
        match self {
            Self::All => 64_512,
            Self::Range(range) => range.end().saturating_sub(*range.start()).saturating_add(1),
        }
    }
}

impl fmt::Display for Ports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::All => f.write_str("all"),
            Self::Range(range) => write!(f, "{}-{}", range.start(), range.end()),
        }
    }
}
