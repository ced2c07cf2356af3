//! DHCP leases as the planner and the clients exchange them.

use crate::dhcp::record::DhcpLeaseRecord;
use crate::dhcp::subnets::Subnets;
use crate::model::problems::ServiceWarning;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Family, MacAddress, Vip};
use types::dhcp::derived_mac;
use types::reason::Reason;

/// [`ClientSpec::network`] of the interface for Services. No interface has this name.
pub const DEFAULT_NETWORK: &str = "-";

/// A DHCP client and what it asks for; the same on every node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option by itself")]
pub struct ClientSpec {
    /// Its hardware address, which also identifies the lease within this program.
    pub mac: MacAddress,
    /// An annotation has set that address, so another host may have it.
    pub is_mac_preset: bool,
    /// Name of its macvlan interface.
    pub macvlan: String,
    /// Frames have the hardware address of the node, and there is no macvlan interface.
    pub uses_node_mac: bool,
    /// `rp_filter` of the macvlan interface.
    pub rp_filter: u8,
    /// Name that the server is to publish in DNS.
    pub hostname: Option<String>,
    /// DHCPv4 client identifier in the form of kube-vip; without it, one is derived from `mac`.
    pub client_name: Option<String>,
    /// Without that name it sends no DHCPv4 client identifier: some servers ignore a reservation for `mac` if there is one.
    pub is_known_by_mac: bool,
    /// Name of the interface that its Service requests, or [`DEFAULT_NETWORK`].
    pub network: String,
    /// Asks for DHCPv4 replies by broadcast.
    pub broadcast: bool,
    /// Families to lease an address of.
    pub families: BTreeSet<Family>,
    /// Addresses to ask for where there is no record of a lease.
    pub requested: Vec<Vip>,
    /// The record on the first of its Services.
    pub record: Option<Arc<DhcpLeaseRecord>>,
    /// Its Service has the record of a lease with another hardware address.
    pub replaces_lease: bool,
    /// UIDs of its Services; none for the control plane.
    pub service_uids: Vec<String>,
}

impl ClientSpec {
    /// Creates a client without options. `seed` is what its hardware address is derived from.
    #[must_use]
    pub fn new(seed: &str, macvlan: String, families: BTreeSet<Family>) -> Self {
        Self {
            mac: derived_mac(seed),
            is_mac_preset: false,
            macvlan,
            uses_node_mac: false,
            rp_filter: 0,
            hostname: None,
            client_name: None,
            is_known_by_mac: false,
            network: DEFAULT_NETWORK.to_owned(),
            broadcast: false,
            families,
            requested: Vec::new(),
            record: None,
            replaces_lease: false,
            service_uids: Vec::new(),
        }
    }

    /// Returns the name of the interface that its Service requests.
    #[must_use]
    pub fn requested_interface(&self) -> Option<&str> {
        (self.network != DEFAULT_NETWORK).then_some(&self.network)
    }

    /// Returns whether this is the client of the control-plane address, whose lease is recorded nowhere but in DNS.
    #[must_use]
    pub const fn is_control_plane(&self) -> bool {
        self.service_uids.is_empty()
    }
}

/// Interface on whose network an address is leased.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ParentInterface {
    /// Its name.
    pub name: String,
    /// Its kernel index.
    pub index: u32,
    /// Its hardware address.
    pub mac: MacAddress,
}

/// A lease, and this node's part in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WantedLease {
    /// The client. Shared, like records: every plan has all leases.
    pub spec: Arc<ClientSpec>,
    /// The interface, or why this node has none for it.
    pub parent: Result<ParentInterface, String>,
    /// This node talks to the server. The others only watch the time.
    pub is_holder: bool,
    /// Leased addresses that this node answers ARP and NDP for.
    pub announced: Vec<Vip>,
}

/// All leases that are wanted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DhcpPlan {
    /// Leases by [`ClientSpec::mac`].
    pub leases: BTreeMap<MacAddress, WantedLease>,
    /// UIDs of Services that ask for DHCP and are in none of these, because they are ignored or refused. Their leases are not released.
    pub suspended_uids: BTreeSet<String>,
    /// Subnets of this node, with the names of their interfaces.
    pub subnets: Vec<(IpNet, String)>,
    /// What is on the link of each interface that has leases, by its name.
    pub links: BTreeMap<String, Subnets>,
    /// Addresses of nodes and gateways.
    pub hosts: BTreeSet<IpAddr>,
    /// Addresses of the control plane, of Services that are not leased, and of other instances of this program.
    pub static_vips: BTreeSet<Vip>,
    /// The name of the control plane does not resolve.
    pub is_control_plane_name_missing: bool,
}

impl DhcpPlan {
    /// Returns the subnets of the interface of `wanted`.
    pub(super) fn subnets_of(&self, wanted: &WantedLease) -> Subnets {
        let parent = wanted.parent.as_ref().ok();
        parent.and_then(|parent| self.links.get(&parent.name)).cloned().unwrap_or_default()
    }

    /// Returns whether `address` of `record` was leased on another network than the one that `wanted` is on now.
    pub(super) fn is_of_other_network(
        &self,
        address: Vip,
        record: &DhcpLeaseRecord,
        wanted: &WantedLease,
    ) -> bool {
        let parent = wanted.parent.as_ref().ok().map(|parent| &parent.name);
        let of_family =
            self.subnets.iter().filter(|(subnet, _)| Family::of(subnet.addr()) == address.family());
        let (own, others): (Vec<_>, Vec<_>) = of_family.partition(|(_, name)| Some(name) == parent);
        let is_in = |subnets: &[&(IpNet, String)]| {
            subnets.iter().any(|(subnet, _)| subnet.contains(&address.ip()))
        };
        // An interface without a subnet may be a second one on the same network.
        !is_in(&own)
            && (record.names_other_network(&wanted.spec) || !own.is_empty() && is_in(&others))
    }
}

/// What this node knows of a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseStatus {
    /// Addresses that may be used now.
    pub addresses: Vec<Vip>,
    /// The newest record.
    pub record: Arc<DhcpLeaseRecord>,
    /// This node has made the record or holds the lease, so it writes the record to Services that have an older one.
    pub is_writer: bool,
    /// What is wrong, and what to do.
    pub problem: Option<LeaseProblem>,
}

/// Status of all leases, by [`ClientSpec::mac`].
pub type LeaseStatuses = BTreeMap<MacAddress, LeaseStatus>;

/// Problem of a lease, as a sentence.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum LeaseProblem {
    /// No server is asked, because of an annotation or of this node.
    #[error("not asking for a DHCP lease: {0}")]
    Refused(String),
    /// An annotation of a Service that has a lease is invalid, or asks for another address.
    #[error("keeping the DHCP lease as it is: {0}")]
    Ignored(String),
    /// No server gives or renews an address that can be used.
    #[error("{0}")]
    Waiting(String),
}

impl LeaseProblem {
    pub(crate) fn warning(&self) -> ServiceWarning {
        let reason =
            if matches!(self, Self::Waiting(_)) { Reason::AwaitsDHCP } else { Reason::DHCPRefused };
        ServiceWarning::OfFeature { reason, message: self.to_string() }
    }
}
