//! The fields of a named pool that say where and how its addresses are announced.

use crate::address::{Family, Vip};
use crate::bgp::Attributes;
use crate::labels::Selector;
use crate::pools::fields::{
    KnownFields, check_interface_name, parse_selectors, parse_words, scalar,
};
use ipnet::IpNet;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt;

/// How the addresses of a pool are announced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AnnounceMode {
    /// By ARP and NDP, from one owner.
    Layer2,
    /// By BGP, from all candidates.
    Bgp,
    /// Both ways, from one owner.
    Both,
    /// Not at all: only the status is written.
    None,
}

impl AnnounceMode {
    /// Returns whether ARP and NDP are used.
    #[must_use]
    pub const fn has_layer2(self) -> bool {
        matches!(self, Self::Layer2 | Self::Both)
    }

    /// Returns whether BGP is used.
    #[must_use]
    pub const fn has_bgp(self) -> bool {
        matches!(self, Self::Bgp | Self::Both)
    }
}

impl fmt::Display for AnnounceMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Layer2 => "layer2",
            Self::Bgp => "bgp",
            Self::Both => "both",
            Self::None => "none",
        })
    }
}

/// The word for [`PoolInterface::PreferSubnet`]. It stands among the names of interfaces, as stored ConfigMaps have it.
pub const PREFER_SUBNET: &str = "prefer-subnet";

/// The interface of a pool.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PoolInterface {
    /// The one that has the subnet of the address.
    Auto,
    /// The first of these that a node has. There is at least one, and all are valid names.
    FirstOf(Vec<String>),
    /// The one of these that has the subnet of the address, else the first that a node has. Without
    /// names: any that has the subnet, else the interface for Services.
    PreferSubnet(Vec<String>),
}

/// Lengths of the prefixes that BGP advertises instead of single addresses.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Aggregation {
    /// For IPv4.
    pub v4: Option<u8>,
    /// For IPv6.
    pub v6: Option<u8>,
}

impl Aggregation {
    /// Returns the prefix to advertise for `vip`; `None` if no length is set for its family.
    #[must_use]
    pub fn prefix_of(self, vip: Vip) -> Option<IpNet> {
        let length = match vip.family() {
            Family::V4 => self.v4?,
            Family::V6 => self.v6?,
        };
        IpNet::new(vip.ip(), length).ok().map(|prefix| prefix.trunc())
    }
}

/// Where and how the addresses of a pool are announced. What is not set follows the settings of the announcer.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PoolAnnouncement {
    /// The protocol.
    pub announce: Option<AnnounceMode>,
    /// A node has to match one of these; empty: no condition.
    pub nodes: Vec<Selector>,
    /// Nodes that match one of these come first.
    pub preferred_nodes: Vec<Selector>,
    /// The interface, or with `vlan` its parent.
    pub interface: Option<PoolInterface>,
    /// VLAN ID. Never set together with an interface that is chosen by its subnet.
    pub vlan: Option<u16>,
    /// The router for return traffic, with the prefix length of its subnet; at most one for each family.
    pub gateways: Vec<IpNet>,
    /// Names of the BGP peers that get the routes; empty: all peers.
    pub peers: BTreeSet<String>,
    /// Communities and local preference of the routes.
    pub attributes: Attributes,
    /// Prefix lengths of the routes.
    pub aggregation: Aggregation,
}

impl PoolAnnouncement {
    pub(super) const FIELDS: [&'static str; 11] = [
        "announce",
        "nodes",
        "preferred-nodes",
        "interface",
        "vlan",
        "gateway",
        "peers",
        "communities",
        "local-preference",
        "aggregation",
        "aggregation-v6",
    ];

    /// Returns `None` if none of [`Self::FIELDS`] is set.
    pub(super) fn from_fields(fields: &KnownFields<'_>) -> Result<Option<Self>, String> {
        let announcement = Self {
            announce: fields.get("announce", parse_mode)?,
            nodes: fields.get("nodes", parse_selectors)?.unwrap_or_default(),
            preferred_nodes: fields.get("preferred-nodes", parse_selectors)?.unwrap_or_default(),
            interface: fields.get("interface", parse_interface)?,
            vlan: fields.number("vlan", 1..=4094_u16)?,
            gateways: fields.get("gateway", parse_gateways)?.unwrap_or_default(),
            peers: fields.get("peers", parse_words)?.into_iter().flatten().collect(),
            attributes: fields.bgp_attributes()?,
            // With the lower bounds, a lost digit cannot advertise a large part of the internet.
            aggregation: Aggregation {
                v4: fields.number("aggregation", 8..=32_u8)?,
                v6: fields.number("aggregation-v6", 32..=128_u8)?,
            },
        };
        if announcement.vlan.is_some() && announcement.interface == Some(PoolInterface::Auto) {
            return Err("vlan: interface auto cannot be the parent of a VLAN; name the interface"
                .to_owned());
        }
        // Both are for a network in which nodes need no address, so no subnet shows its interface.
        let has_own_network = announcement.vlan.is_some() || !announcement.gateways.is_empty();
        if has_own_network && matches!(announcement.interface, Some(PoolInterface::PreferSubnet(_)))
        {
            return Err(format!(
                "interface: {PREFER_SUBNET} does not work with vlan or gateway; name the interface instead"
            ));
        }
        if announcement == Self::default() {
            return Ok(None);
        }
        Ok(Some(announcement))
    }

    /// Returns the fields that are set, for reports: `announce: bgp; peers: a, b`.
    #[must_use]
    pub fn describe(&self) -> String {
        let interface = match &self.interface {
            Some(PoolInterface::Auto) => "auto".to_owned(),
            Some(PoolInterface::FirstOf(names)) => names.join(" or "),
            Some(PoolInterface::PreferSubnet(names)) if names.is_empty() => {
                PREFER_SUBNET.to_owned()
            }
            Some(PoolInterface::PreferSubnet(names)) => {
                format!("{PREFER_SUBNET} of {}", names.join(" or "))
            }
            None => String::new(),
        };
        let mut communities = texts(&self.attributes.communities);
        communities.extend(texts(&self.attributes.large_communities));
        communities.extend(texts(&self.attributes.extended_communities));
        let fields = [
            ("announce", texts(self.announce).concat()),
            ("nodes", texts(&self.nodes).join(" or ")),
            ("preferred-nodes", texts(&self.preferred_nodes).join(" or ")),
            ("interface", interface),
            ("vlan", texts(self.vlan).concat()),
            ("gateway", texts(&self.gateways).join(", ")),
            ("peers", texts(&self.peers).join(", ")),
            ("communities", communities.join(", ")),
            ("local-preference", texts(self.attributes.local_preference).concat()),
            ("aggregation", texts(self.aggregation.v4).concat()),
            ("aggregation-v6", texts(self.aggregation.v6).concat()),
        ];
        let set = fields.iter().filter(|(_, value)| !value.is_empty());
        set.map(|(name, value)| format!("{name}: {value}")).collect::<Vec<_>>().join("; ")
    }
}

fn texts<T: fmt::Display>(items: impl IntoIterator<Item = T>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}

fn parse_mode(value: &Value) -> Result<AnnounceMode, String> {
    match scalar(value).unwrap_or_default().to_lowercase().as_str() {
        "layer2" => Ok(AnnounceMode::Layer2),
        "bgp" => Ok(AnnounceMode::Bgp),
        "both" => Ok(AnnounceMode::Both),
        "none" => Ok(AnnounceMode::None),
        _ => Err(format!("{value} is not one of layer2, bgp, both, none")),
    }
}

fn parse_interface(value: &Value) -> Result<PoolInterface, String> {
    let mut names = parse_words(value)?;
    if names == ["auto"] {
        return Ok(PoolInterface::Auto);
    }
    let prefers_subnet = names.iter().any(|name| name == PREFER_SUBNET);
    names.retain(|name| name != PREFER_SUBNET);
    for name in &names {
        if name == "auto" {
            return Err("auto cannot be part of a list; write either auto or names".to_owned());
        }
        check_interface_name(name)?;
    }
    if prefers_subnet {
        return Ok(PoolInterface::PreferSubnet(names));
    }
    Ok(PoolInterface::FirstOf(names))
}

fn parse_gateways(value: &Value) -> Result<Vec<IpNet>, String> {
    let mut gateways: Vec<IpNet> = Vec::new();
    for text in parse_words(value)? {
        let Some(gateway) = text.parse::<IpNet>().ok().filter(is_host_in_subnet) else {
            return Err(format!(
                "{text:?} is not a router's address with the prefix length of its subnet; write for example 192.0.2.1/24"
            ));
        };
        let family = Family::of(gateway.addr());
        if gateways.iter().any(|other| Family::of(other.addr()) == family) {
            return Err(format!("{gateway} is a second gateway for {family}; keep one"));
        }
        gateways.push(gateway);
    }
    gateways.sort();
    Ok(gateways)
}

fn is_host_in_subnet(gateway: &IpNet) -> bool {
    let address = gateway.addr();
    // A /31 has neither a network nor a broadcast address (RFC 3021).
    let has_reserved_ends = address.is_ipv4() && gateway.prefix_len() < 31;
    if has_reserved_ends && (address == gateway.network() || address == gateway.broadcast()) {
        return false;
    }
    gateway.prefix_len() > 0 && Vip::new(address).is_ok()
}
