//! Annotations of a Service about DHCP.

use crate::address::MacAddress;
use crate::annotations::{
    DDNS, DHCP_BROADCAST, DHCP_LEASE, DHCP_NODE_MAC, HOSTNAME, HWADDR, MACVLAN_NAME, REQUESTED_IP,
    RP_FILTER,
};
use crate::hash::hash64;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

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
            |name| Some(annotations.get(name)?.trim().to_owned()).filter(|text| !text.is_empty());
        let flag = |name| {
            text(name).map(|value| matches!(value.to_lowercase().as_str(), "true" | "t" | "1"))
        };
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
