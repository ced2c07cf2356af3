//! DHCP leases as the planner and the clients exchange them, and the annotation that takes a lease to the next node.

use crate::address::{Family, MacAddress, Vip};
use crate::annotations::{
    DDNS, DHCP_BROADCAST, DHCP_LEASE, DHCP_NODE_MAC, HOSTNAME, HWADDR, MACVLAN_NAME, REQUESTED_IP,
    RP_FILTER,
};
use crate::hello_message::hash64;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

/// Longest identifier of a server: a DUID (RFC 8415 section 11.1).
pub const MAX_SERVER_ID_LENGTH: usize = 130;

/// Annotations of a Service about DHCP, not parsed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct DhcpAnnotations {
    /// [`HWADDR`]
    pub hwaddr: Option<String>,
    /// [`REQUESTED_IP`]
    pub requested_ip: Option<String>,
    /// [`HOSTNAME`]
    pub hostname: Option<String>,
    /// [`MACVLAN_NAME`]
    pub macvlan_name: Option<String>,
    /// [`RP_FILTER`]
    pub rp_filter: Option<String>,
    /// [`DHCP_LEASE`]
    pub record: Option<String>,
    /// [`DHCP_BROADCAST`]
    pub broadcast: bool,
    /// [`DDNS`]
    pub ddns: bool,
    /// [`DHCP_NODE_MAC`]
    pub node_mac: Option<bool>,
}

impl DhcpAnnotations {
    /// Picks them from all annotations; `None` if there are none.
    #[must_use]
    pub fn read(annotations: &BTreeMap<String, String>) -> Option<Self> {
        let text =
            |name| Some(annotations.get(name)?.trim().to_owned()).filter(|it| !it.is_empty());
        let flag =
            |name| text(name).map(|it| matches!(it.to_lowercase().as_str(), "true" | "t" | "1"));
        let read = Self {
            hwaddr: text(HWADDR),
            requested_ip: text(REQUESTED_IP),
            hostname: text(HOSTNAME),
            macvlan_name: text(MACVLAN_NAME),
            rp_filter: text(RP_FILTER),
            record: text(DHCP_LEASE),
            broadcast: flag(DHCP_BROADCAST) == Some(true),
            ddns: flag(DDNS) == Some(true),
            node_mac: flag(DHCP_NODE_MAC),
        };
        (read != Self::default()).then_some(read)
    }
}

/// Returns the locally administered hardware address that every node derives from `seed`, such as the UID of a Service.
#[must_use]
pub fn derived_mac(seed: &str) -> MacAddress {
    let [_, _, a, b, c, d, e, f] = hash64(seed.as_bytes()).to_be_bytes();
    MacAddress::new([a & 0xfc | 0x02, b, c, d, e, f])
}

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
    pub record: Option<Arc<LeaseRecord>>,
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
    pub record: Arc<LeaseRecord>,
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

/// A leased address with its times, in Unix seconds. They are zero once the lease has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedAddress {
    /// The address.
    pub address: Vip,
    /// Server identifier: an IPv4 address or a DUID.
    pub server_id: Vec<u8>,
    /// T1.
    pub renew_at: u64,
    /// T2.
    pub rebind_at: u64,
    /// End of the lease.
    pub expires_at: u64,
}

impl RecordedAddress {
    /// Returns the entry of an address whose lease has ended.
    #[must_use]
    pub const fn ended(address: Vip) -> Self {
        Self { address, server_id: Vec::new(), renew_at: 0, rebind_at: 0, expires_at: 0 }
    }
}

/// Value of [`DHCP_LEASE`]: `KEY=VALUE` separated by spaces. Unknown keys are ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseRecord {
    /// Number of changes; tells which of two records is newer without a common clock.
    pub revision: u32,
    /// [`ClientSpec::mac`]; a record of another one does not count.
    pub mac: MacAddress,
    /// [`ClientSpec::macvlan`].
    pub macvlan: String,
    /// [`ClientSpec::client_name`], which stays when the host name is changed.
    pub client_name: Option<String>,
    /// Unix time before which no node asks again for an address that was lost; zero if none was.
    pub retry_at: u64,
    /// The current or last address of each family; boxed, because a B-tree node has room for eleven.
    pub addresses: BTreeMap<Family, Box<RecordedAddress>>,
}

impl LeaseRecord {
    /// Returns the record of a client that never had a lease.
    #[must_use]
    pub fn empty(spec: &ClientSpec) -> Self {
        let (macvlan, client_name) = (spec.macvlan.clone(), spec.client_name.clone());
        Self {
            revision: 0,
            mac: spec.mac,
            macvlan,
            client_name,
            retry_at: 0,
            addresses: BTreeMap::new(),
        }
    }

    /// Parses the annotation; `None` if it is invalid.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let values = |key: &'static str| {
            text.split_whitespace().filter_map(move |it| it.strip_prefix(key)?.strip_prefix('='))
        };
        let addresses = values("lease")
            .map(|it| parse_address(it).map(|it| (it.address.family(), Box::new(it))));
        Some(Self {
            revision: values("revision").next()?.parse().ok().filter(|it| *it < u32::MAX)?,
            mac: MacAddress::parse(values("mac").next()?)?,
            macvlan: values("interface").next()?.to_owned(),
            client_name: values("client")
                .next()
                .filter(|it| (2..=253).contains(&it.len()))
                .map(str::to_owned),
            retry_at: values("retry").next().map_or(Ok(0), str::parse).ok()?,
            addresses: addresses.collect::<Option<_>>()?,
        })
    }
}

fn parse_address(text: &str) -> Option<RecordedAddress> {
    let mut fields = text.split(',');
    let address = fields.next()?.parse().ok()?;
    let hex = fields.next().filter(|it| it.len() <= 2 * MAX_SERVER_ID_LENGTH)?;
    let octets =
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok());
    let mut time = || fields.next()?.parse().ok();
    let (renew_at, rebind_at, expires_at) = (time()?, time()?, time()?);
    Some(RecordedAddress {
        address,
        server_id: octets.collect::<Option<_>>()?,
        renew_at,
        rebind_at,
        expires_at,
    })
}

impl fmt::Display for LeaseRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "revision={} mac={} interface={}", self.revision, self.mac, self.macvlan)?;
        if let Some(name) = &self.client_name {
            write!(f, " client={name}")?;
        }
        if self.retry_at > 0 {
            write!(f, " retry={}", self.retry_at)?;
        }
        for it in self.addresses.values() {
            write!(f, " lease={},", it.address)?;
            it.server_id.iter().try_for_each(|octet| write!(f, "{octet:02x}"))?;
            write!(f, ",{},{},{}", it.renew_at, it.rebind_at, it.expires_at)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORD: &str = "revision=3 mac=02:00:00:00:00:01 interface=vip-1 client=web retry=5 lease=192.0.2.7,c0000201,10,20,30 \
                          lease=2001:db8::7,,0,0,0";

    #[test]
    fn a_record_is_written_as_it_is_read_without_unknown_keys() {
        assert_eq!(
            LeaseRecord::parse(&format!(" later=1 {RECORD}\n")).unwrap().to_string(),
            RECORD
        );
    }

    #[test]
    fn a_damaged_record_is_none() {
        for (good, bad) in [
            ("c0000201", "c00"),
            ("c0000201", "aäa"),
            (",30", ""),
            ("192.0.2.7", "0.0.0.0"),
            ("=3", "=-3"),
        ] {
            assert_eq!(LeaseRecord::parse(&RECORD.replace(good, bad)), None, "{bad}");
        }
    }

    #[test]
    fn hardware_addresses_are_read_as_people_write_them() {
        for text in ["00:00:6c:0a:0b:ff", "00-00-6C-0A-0B-FF", "0000.6c0a.0bff"] {
            assert_eq!(MacAddress::parse(text), Some(MacAddress::new([0, 0, 0x6c, 10, 11, 255])));
        }
        for text in ["", "00:00:6c:0a:0b", "00:00:6c:0a:0b:ff:00", "+0:00:6c:0a:0b:ff"] {
            assert_eq!(MacAddress::parse(text), None, "{text}");
        }
    }
}
