//! The value of a key `peer-<name>`: YAML with a BGP peer, and the nodes that connect to it.

use crate::bgp::AsNumber;
use crate::bgp::peer_options::PeerOptions;
use crate::bgp::service_annotations::parse_next_hops;
use crate::labels::Selector;
use crate::pools::fields::{
    KnownFields, check_interface_name, duration, parse_fields, parse_selectors, parse_words, scalar,
};
use crate::pools::peer_options::{PEER_OPTIONS, Source, read_peer_options};
use crate::spelling::plain;
use serde_json::Value;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// Key prefix of BGP peers.
pub const PEER_PREFIX: &str = "peer-";
/// The optional Secret with the passwords of peers.
pub const PASSWORD_SECRET: &str = "kube-vip-bgp";
/// Where the manifests mount that Secret.
pub const PASSWORD_DIRECTORY: &str = "/etc/kube-vip-bgp";

/// The fields beside [`PEER_OPTIONS`].
const FIELDS: [&str; 10] = [
    "address",
    "interface",
    "local-as",
    "nodes",
    "source",
    "router-id",
    "hold-time",
    "keepalive",
    "password-file",
    "next-hop",
];

/// Words that people know from MetalLB and from `bgp_peers`, with the field to suggest.
const SYNONYMS: [(&str, &str); 9] = [
    ("peerAddress", "address"),
    ("peerASN", "as"),
    ("myASN", "local-as"),
    ("nodeSelectors", "nodes"),
    ("sourceAddress", "source"),
    ("keepaliveTime", "keepalive"),
    ("ebgpMultiHop", "multihop"),
    ("bfdProfile", "bfd"),
    ("bfdEnabled", "bfd"),
];

/// Longest key of a Secret.
const MAX_FILE_NAME_LEN: usize = 253;

/// How a node finds a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerAddress {
    /// By this address.
    Ip(IpAddr),
    /// It is the default gateway of the node.
    Gateway,
    /// It is the only neighbor on this interface (BGP unnumbered).
    Interface(String),
}

/// The local end of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PeerSource {
    /// This address.
    Address(IpAddr),
    /// An address of this interface.
    Interface(String),
}

/// A BGP peer in the ConfigMap. What is not set follows the settings of the announcer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedPeer {
    /// The key without [`PEER_PREFIX`].
    pub name: String,
    /// How a node finds it.
    pub address: PeerAddress,
    /// The options that a peer in flags has, too. The password is in `password_file` instead.
    pub options: PeerOptions,
    /// The AS of the nodes.
    pub local_as: Option<AsNumber>,
    /// A node has to match one of these; empty: no condition.
    pub nodes: Vec<Selector>,
    /// The local end of the session.
    pub source: Option<PeerSource>,
    /// The BGP Identifier of the node.
    pub router_id: Option<Ipv4Addr>,
    /// Zero, or at least three seconds.
    pub hold_time: Option<Duration>,
    /// Interval between KEEPALIVE messages.
    pub keepalive: Option<Duration>,
    /// Name of the file with the password. It cannot lead out of [`PASSWORD_DIRECTORY`].
    pub password_file: Option<String>,
    /// Next hops to advertise, at most one for each family.
    pub next_hops: Vec<IpAddr>,
}

impl NamedPeer {
    /// Parses the value of the key of the peer `name`.
    ///
    /// # Errors
    /// The first invalid field, and what to do.
    pub fn parse(name: &str, text: &str) -> Result<Self, String> {
        let written = parse_fields(text, "address: 192.0.2.1 and as: 64501")?;
        if written.keys().any(|field| is_inline_password(field)) {
            return Err(format!(
                "password: a ConfigMap is not secret; put the password into the Secret {PASSWORD_SECRET}, and write its key as password-file: KEY"
            ));
        }
        let fields = KnownFields::new(&written, &[&FIELDS[..], &PEER_OPTIONS].concat(), &SYNONYMS)?;
        let peer = Self {
            name: name.to_owned(),
            address: read_address(&fields)?,
            options: read_peer_options(&fields, Source::ConfigMap)?,
            local_as: fields.number("local-as", 1..=u32::MAX)?.map(AsNumber),
            nodes: fields.get("nodes", parse_selectors)?.unwrap_or_default(),
            source: fields.get("source", parse_source)?,
            router_id: fields.get("router-id", parse_router_id)?,
            hold_time: fields.get("hold-time", parse_hold_time)?,
            keepalive: fields.get("keepalive", parse_keepalive)?,
            password_file: fields.get("password-file", parse_file_name)?,
            next_hops: fields.get("next-hop", parse_next_hop_list)?.unwrap_or_default(),
        };
        peer.check_combinations()?;
        Ok(peer)
    }

    fn check_combinations(&self) -> Result<(), String> {
        if self.options.peer_as.is_none() && !matches!(self.address, PeerAddress::Interface(_)) {
            return Err("as: the peer needs an AS number; write for example as: 64501".to_owned());
        }
        if let PeerAddress::Ip(address) = &self.address
            && let Some(PeerSource::Address(source)) = &self.source
            && address.is_ipv4() != source.is_ipv4()
        {
            return Err(format!(
                "source: {source} cannot connect to {address}; use addresses of one family"
            ));
        }
        Ok(())
    }
}

/// Returns the name in `key`, if that is the key of a peer.
#[must_use]
pub fn peer_name(key: &str) -> Option<&str> {
    key.strip_prefix(PEER_PREFIX).filter(|name| !name.is_empty())
}

/// Without a blank after the colon the password is part of the field's name, so that name must not be quoted as unknown.
fn is_inline_password(field: &str) -> bool {
    plain(field).starts_with("password") && plain(field) != plain("password-file")
}

fn read_address(fields: &KnownFields<'_>) -> Result<PeerAddress, String> {
    match (fields.get("address", parse_address)?, fields.get("interface", parse_interface)?) {
        (Some(address), None) => Ok(address),
        (None, Some(interface)) => Ok(PeerAddress::Interface(interface)),
        (Some(_), Some(interface)) => Err(format!(
            "interface: it is for a peer without an address; write source: {interface} instead"
        )),
        (None, None) => {
            Err("address: the peer needs one; write an IP address, or gateway".to_owned())
        }
    }
}

/// Loopback addresses count: a routing daemon on the node can be the peer.
fn host_address(text: &str) -> Option<IpAddr> {
    let address = text.parse::<IpAddr>().ok()?.to_canonical();
    if address.is_unspecified() || address.is_multicast() {
        return None;
    }
    Some(address)
}

fn parse_address(value: &Value) -> Result<PeerAddress, String> {
    let text = scalar(value).unwrap_or_default();
    if text.eq_ignore_ascii_case("gateway") {
        return Ok(PeerAddress::Gateway);
    }
    match host_address(&text) {
        Some(address) => Ok(PeerAddress::Ip(address)),
        None => Err(format!("{value} is neither the IP address of a host nor the word gateway")),
    }
}

fn parse_interface(value: &Value) -> Result<String, String> {
    let name = scalar(value).unwrap_or_default();
    check_interface_name(&name)?;
    Ok(name)
}

fn parse_source(value: &Value) -> Result<PeerSource, String> {
    let text = scalar(value).unwrap_or_default();
    if let Some(address) = host_address(&text) {
        return Ok(PeerSource::Address(address));
    }
    // A mistyped IPv4 address would pass as the name of an interface.
    if text.contains(char::is_alphabetic) && check_interface_name(&text).is_ok() {
        return Ok(PeerSource::Interface(text));
    }
    Err(format!("{value} is neither the IP address of a host nor an interface name"))
}

fn parse_router_id(value: &Value) -> Result<Ipv4Addr, String> {
    match scalar(value).unwrap_or_default().parse::<Ipv4Addr>() {
        Ok(id) if !id.is_unspecified() => Ok(id),
        _ => Err(format!("{value} is not a router ID; write for example 192.0.2.11")),
    }
}

/// The timers of BGP are whole seconds.
fn whole_seconds(value: &Value) -> Option<u64> {
    let time = duration(value, Duration::from_secs)?;
    if time.subsec_nanos() > 0 {
        return None;
    }
    Some(time.as_secs())
}

fn parse_hold_time(value: &Value) -> Result<Duration, String> {
    match whole_seconds(value) {
        Some(seconds @ (0 | 3..=65_535)) => Ok(Duration::from_secs(seconds)),
        _ => Err(format!("{value} is neither 0 nor 3 to 65535 whole seconds")),
    }
}

fn parse_keepalive(value: &Value) -> Result<Duration, String> {
    match whole_seconds(value) {
        Some(seconds @ 1..=65_535) => Ok(Duration::from_secs(seconds)),
        _ => Err(format!("{value} is not 1 to 65535 whole seconds")),
    }
}

/// Accepts only the key of a Secret, so that the ConfigMap cannot make a node read any other file.
fn parse_file_name(value: &Value) -> Result<String, String> {
    let name = scalar(value).unwrap_or_default();
    let is_valid = (1..=MAX_FILE_NAME_LEN).contains(&name.len())
        && !name.starts_with('.')
        && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
    if is_valid {
        return Ok(name);
    }
    // The value is not quoted, because it may be the password itself.
    Err(format!(
        "the value is not a key of the Secret {PASSWORD_SECRET}; write the key alone, without a directory"
    ))
}

fn parse_next_hop_list(value: &Value) -> Result<Vec<IpAddr>, String> {
    let by_family = parse_next_hops(&parse_words(value)?.join(" "))?;
    Ok(by_family.into_values().collect())
}
