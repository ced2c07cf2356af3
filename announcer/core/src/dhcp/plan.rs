//! DHCP leases as the planner and the clients exchange them.

use crate::dhcp::record::DhcpLeaseRecord;
use crate::model::problems::ServiceWarning;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Family, MacAddress, Vip};
use types::dhcp::derived_mac;

/// A DHCP client and what it asks for; the same on every node.
#[derive(Debug, Clone, PartialEq, Eq)]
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
    /// Asks for DHCPv4 replies by broadcast.
    pub broadcast: bool,
    /// Families to lease an address of.
    pub families: BTreeSet<Family>,
    /// Addresses to ask for where there is no record of a lease.
    pub requested: Vec<Vip>,
    /// The record on the first of its Services.
    pub record: Option<Arc<DhcpLeaseRecord>>,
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
            broadcast: false,
            families,
            requested: Vec::new(),
            record: None,
            service_uids: Vec::new(),
        }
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
    /// UIDs of all Services that ask for DHCP, also of ignored and refused ones: their leases are not released.
    pub service_uids: BTreeSet<String>,
    /// Addresses of nodes and gateways.
    pub hosts: BTreeSet<IpAddr>,
    /// Addresses of the control plane and of Services that are not leased.
    pub static_vips: BTreeSet<Vip>,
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
    /// An invalid annotation was added to a Service that has a lease.
    #[error("keeping the DHCP lease as it is: {0}")]
    Ignored(String),
    /// No server gives or renews an address that can be used.
    #[error("{0}")]
    Waiting(String),
}

/// DHCP lease of one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DhcpLeaseStatus {
    /// Its Services, as `namespace/name`; none for the control plane.
    pub services: Vec<String>,
    /// Address family.
    pub family: Family,
    /// Its hardware address, unless it uses that of the node.
    pub mac: Option<String>,
    /// The leased address.
    pub address: Option<IpAddr>,
    /// End of the lease in Unix seconds.
    pub expires_at: Option<u64>,
    /// What is wrong; only the node that holds the lease knows.
    pub problem: Option<String>,
}

impl LeaseProblem {
    pub(super) fn warning(&self) -> ServiceWarning {
        let reason = if matches!(self, Self::Waiting(_)) { "AwaitsDHCP" } else { "DHCPRefused" };
        ServiceWarning::OfFeature { reason, message: self.to_string() }
    }
}
