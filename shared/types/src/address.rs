//! VIPs, address requests of Services, and hardware addresses.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

/// Address family; IPv4 sorts first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Family {
    /// IPv4.
    #[serde(rename = "IPv4")]
    V4,
    /// IPv6.
    #[serde(rename = "IPv6")]
    V6,
}

impl Family {
    /// The family of `address`.
    #[must_use]
    pub const fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(_) => Self::V4,
            IpAddr::V6(_) => Self::V6,
        }
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V4 => "IPv4",
            Self::V6 => "IPv6",
        })
    }
}

/// Unicast address that a node can announce for a Service or the control plane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "IpAddr", into = "IpAddr")]
pub struct Vip(IpAddr);

/// Reason why an address cannot be a VIP.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidVipError {
    /// Not an IP address.
    #[error("{0:?} is not an IP address")]
    NotAnAddress(String),
    /// 0.0.0.0 or ::, which request DHCP where that is allowed.
    #[error("{0} is the unspecified address")]
    Unspecified(IpAddr),
    /// Loopback addresses are not reachable from other hosts.
    #[error("{0} is a loopback address")]
    Loopback(IpAddr),
    /// Multicast address, or the IPv4 broadcast address.
    #[error("{0} is a multicast or broadcast address")]
    Multicast(IpAddr),
    /// IPv4-mapped IPv6 address (`::ffff:a.b.c.d`); the IPv4 form must be used.
    #[error("{0} is an IPv4 address written as IPv6; write {1}")]
    Mapped(IpAddr, Ipv4Addr),
}

impl Vip {
    /// Checks that `address` can be a VIP.
    ///
    /// # Errors
    /// [`InvalidVipError`] for unspecified, loopback, multicast, broadcast and IPv4-mapped addresses.
    pub fn new(address: IpAddr) -> Result<Self, InvalidVipError> {
        if address.is_unspecified() {
            return Err(InvalidVipError::Unspecified(address));
        }
        if address.is_loopback() {
            return Err(InvalidVipError::Loopback(address));
        }
        if address.is_multicast() || address == IpAddr::V4(Ipv4Addr::BROADCAST) {
            return Err(InvalidVipError::Multicast(address));
        }
        if let IpAddr::V6(v6) = address
            && let Some(v4) = v6.to_ipv4_mapped()
        {
            return Err(InvalidVipError::Mapped(address, v4));
        }
        Ok(Self(address))
    }

    /// The IP address.
    #[must_use]
    pub const fn ip(self) -> IpAddr {
        self.0
    }

    /// The address family.
    #[must_use]
    pub const fn family(self) -> Family {
        Family::of(self.0)
    }
}

impl TryFrom<IpAddr> for Vip {
    type Error = InvalidVipError;

    fn try_from(address: IpAddr) -> Result<Self, InvalidVipError> {
        Self::new(address)
    }
}

impl From<Vip> for IpAddr {
    fn from(vip: Vip) -> Self {
        vip.0
    }
}

impl FromStr for Vip {
    type Err = InvalidVipError;

    fn from_str(text: &str) -> Result<Self, InvalidVipError> {
        let address = text.parse().map_err(|_| InvalidVipError::NotAnAddress(text.to_owned()))?;
        Self::new(address)
    }
}

impl fmt::Display for Vip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One element of the address list of a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AddressRequest {
    /// This address.
    Vip(Vip),
    /// Any address from a DHCP server, written `0.0.0.0` or `::`.
    #[serde(rename = "AskDhcp")]
    Dhcp(Family),
}

impl AddressRequest {
    /// The requested address family.
    #[must_use]
    pub const fn family(self) -> Family {
        match self {
            Self::Vip(vip) => vip.family(),
            Self::Dhcp(family) => family,
        }
    }

    /// The address; `None` for DHCP.
    #[must_use]
    pub const fn vip(self) -> Option<Vip> {
        match self {
            Self::Vip(vip) => Some(vip),
            Self::Dhcp(_) => None,
        }
    }
}

impl FromStr for AddressRequest {
    type Err = InvalidVipError;

    fn from_str(text: &str) -> Result<Self, InvalidVipError> {
        match text.parse::<IpAddr>() {
            Ok(address) if address.is_unspecified() => Ok(Self::Dhcp(Family::of(address))),
            _ => text.parse().map(Self::Vip),
        }
    }
}

impl fmt::Display for AddressRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Vip(vip) => vip.fmt(f),
            Self::Dhcp(Family::V4) => Ipv4Addr::UNSPECIFIED.fmt(f),
            Self::Dhcp(Family::V6) => Ipv6Addr::UNSPECIFIED.fmt(f),
        }
    }
}

/// One element of the annotation with the addresses of a Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressSource {
    /// An address, or any from a DHCP server.
    Request(AddressRequest),
    /// The addresses of this DNS name, as [`parse_dns_name`] returns it.
    DnsName(String),
}

impl AddressSource {
    /// The requested address; `None` for a DNS name.
    #[must_use]
    pub const fn request(&self) -> Option<AddressRequest> {
        match self {
            Self::Request(request) => Some(*request),
            Self::DnsName(_) => None,
        }
    }
}

impl FromStr for AddressSource {
    type Err = InvalidVipError;

    fn from_str(text: &str) -> Result<Self, InvalidVipError> {
        match text.parse() {
            Err(InvalidVipError::NotAnAddress(text)) => {
                let name = parse_dns_name(&text).map(Self::DnsName);
                name.ok_or(InvalidVipError::NotAnAddress(text))
            }
            request => request.map(Self::Request),
        }
    }
}

/// Returns the DNS name `text` (RFC 1123) in lower case and without a dot at its end; `None` if it is none.
#[must_use]
pub fn parse_dns_name(text: &str) -> Option<String> {
    let name = text.strip_suffix('.').unwrap_or(text).to_lowercase();
    // No top-level domain is numeric (RFC 3696, section 2), so this is a mistyped address.
    let is_numeric = name
        .rsplit('.')
        .next()
        .is_some_and(|label| label.bytes().all(|byte| byte.is_ascii_digit()));
    (!is_numeric && is_dns_subdomain(&name)).then_some(name)
}

/// Another host, by address or DNS name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Host {
    /// An IP address.
    Address(IpAddr),
    /// A DNS name in lower case.
    Name(String),
}

impl Host {
    /// Returns its DNS name, if it is given by one.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match self {
            Self::Address(_) => None,
            Self::Name(name) => Some(name),
        }
    }

    /// Returns `host:port`, with an IPv6 address in brackets.
    #[must_use]
    pub fn with_port(&self, port: u16) -> String {
        match self {
            Self::Address(IpAddr::V6(ip)) => format!("[{ip}]:{port}"),
            host => format!("{host}:{port}"),
        }
    }
}

impl FromStr for Host {
    type Err = String;

    /// Parses a name or an address, which may stand in brackets.
    fn from_str(text: &str) -> Result<Self, String> {
        let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        match bare.parse::<IpAddr>().map(|ip| ip.to_canonical()) {
            Ok(ip) if ip.is_unspecified() || ip.is_multicast() => {
                Err(format!("{text:?} is not the address of a host"))
            }
            Ok(ip) => Ok(Self::Address(ip)),
            Err(_) => parse_dns_name(text)
                .map(Self::Name)
                .ok_or_else(|| format!("{text:?} is neither an IP address nor a DNS name")),
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(ip) => ip.fmt(f),
            Self::Name(name) => f.write_str(name),
        }
    }
}

/// Parses a comma-separated address list. Spaces, empty elements and duplicates are ignored.
///
/// # Errors
/// The first element that is neither a valid address nor a DHCP request.
pub fn parse_address_list(text: &str) -> Result<Vec<AddressRequest>, InvalidVipError> {
    parse_list(text)
}

/// Parses a list like [`parse_address_list`], which may also have DNS names.
///
/// # Errors
/// The first element that is none of these.
pub fn parse_address_sources(text: &str) -> Result<Vec<AddressSource>, InvalidVipError> {
    parse_list(text)
}

fn parse_list<T>(text: &str) -> Result<Vec<T>, InvalidVipError>
where
    T: FromStr<Err = InvalidVipError> + Ord + Clone,
{
    let mut seen = BTreeSet::new();
    let mut list = Vec::new();
    for element in text.split(',').map(str::trim).filter(|element| !element.is_empty()) {
        let parsed: T = element.parse()?;
        if seen.insert(parsed.clone()) {
            list.push(parsed);
        }
    }
    Ok(list)
}

/// Formats an address list for an annotation, separated by commas without spaces.
#[must_use]
pub fn format_address_list(addresses: &[AddressRequest]) -> String {
    addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

/// Ethernet hardware address (EUI-48).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MacAddress([u8; 6]);

impl MacAddress {
    /// Broadcast address.
    pub const BROADCAST: Self = Self([0xff; 6]);

    /// Creates an address from its octets in transmission order.
    #[must_use]
    pub const fn new(octets: [u8; 6]) -> Self {
        Self(octets)
    }

    /// Parses twelve hexadecimal digits, with colons, dashes or dots between them.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let digits = text.replace([':', '-', '.'], "");
        let [_, _, octets @ ..] = u64::from_str_radix(&digits, 16).ok()?.to_be_bytes();
        (digits.len() == 12 && !digits.starts_with('+')).then_some(Self(octets))
    }

    /// Returns whether an interface can have this address.
    #[must_use]
    pub fn is_unicast(self) -> bool {
        self.0[0] & 1 == 0 && self.0 != [0; 6]
    }

    /// The octets in transmission order.
    #[must_use]
    pub const fn octets(self) -> [u8; 6] {
        self.0
    }
}

impl fmt::Display for MacAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, e, g] = self.0;
        write!(f, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{g:02x}")
    }
}

impl fmt::Debug for MacAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Whether `text` is an RFC 1123 label, the format of namespace names and of the parts between the dots of most
/// other names.
#[must_use]
pub fn is_dns_label(text: &str) -> bool {
    let is_allowed =
        |octet: u8| octet.is_ascii_lowercase() || octet.is_ascii_digit() || octet == b'-';
    (1..=63).contains(&text.len())
        && text.bytes().all(is_allowed)
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// Whether `text` is an RFC 1123 subdomain, the format of most object names: labels separated by dots.
#[must_use]
pub fn is_dns_subdomain(text: &str) -> bool {
    text.len() <= 253 && text.split('.').all(is_dns_label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_list_is_parsed_with_blanks_and_printed_without() {
        let list = parse_address_list(" 10.0.0.1, 2001:db8::1,10.0.0.1,, ::").unwrap();
        assert_eq!(format_address_list(&list), "10.0.0.1,2001:db8::1,::");
        assert_eq!(list.last(), Some(&AddressRequest::Dhcp(Family::V6)));
    }

    #[test]
    fn list_may_have_dns_names_between_addresses() {
        let list = parse_address_sources("Web.example.com., 10.0.0.1,web.example.com,k8s").unwrap();
        let name = |text: &str| AddressSource::DnsName(text.to_owned());
        let address = AddressSource::Request("10.0.0.1".parse().unwrap());
        assert_eq!(list, [name("web.example.com"), address, name("k8s")]);
        let long = ["x"; 127].join(".");
        assert_eq!(parse_dns_name(&long), Some(long.clone()));
        for text in ["10.0.0.300", "10.0.0.1/24", "a..b", "-a.example", "a_b", "a b", &(long + "y")]
        {
            let error = InvalidVipError::NotAnAddress(text.to_owned());
            assert_eq!(parse_address_sources(text), Err(error));
        }
        assert!(matches!(parse_address_sources("127.0.0.1"), Err(InvalidVipError::Loopback(_))));
        assert!(parse_address_list("web.example.com").is_err());
    }

    #[test]
    fn unusable_address_is_no_vip() {
        for text in [
            "127.0.0.1",
            "::1",
            "224.0.0.1",
            "255.255.255.255",
            "ff02::1",
            "::ffff:10.0.0.1",
            "10.0.0.01",
            "x",
        ] {
            assert!(text.parse::<AddressRequest>().is_err(), "{text}");
        }
    }

    #[test]
    fn dns_label_follows_the_api_server() {
        let long = "x".repeat(63);
        for text in ["red", "b-c", "0", "d1", &long] {
            assert!(is_dns_label(text), "{text}");
        }
        let long = "x".repeat(64);
        for text in ["", ".", "a.b", "-a", "a-", "A", "a_b", "a b", "\u{e4}", &long] {
            assert!(!is_dns_label(text), "{text}");
        }
    }

    #[test]
    fn subdomain_is_labels_with_dots_between() {
        let (longest, longer) = ([&["x"; 126][..], &["y"]].concat().join("."), "x.".repeat(127));
        for text in ["red", "a.b-c.0", &longest] {
            assert!(is_dns_subdomain(text), "{text}");
        }
        for text in ["", ".", "a.", ".a", "a..b", "A.b", "a/b", &longer, &(longest.clone() + "z")] {
            assert!(!is_dns_subdomain(text), "{text}");
        }
    }
}
