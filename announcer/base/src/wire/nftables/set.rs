//! Sets, which rules look up and update, and their elements.

use crate::wire::nftables::uapi::{IPPROTO_SCTP, IPPROTO_TCP, IPPROTO_UDP};
use ipnet::IpNet;
use rangemap::RangeInclusiveSet;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use types::address::Family;
use types::kubernetes::{Protocol, ServicePort};
use types::pools::number_from_address;

// Numbers of data types in `nft` (its datatype.h); the kernel only stores them.
pub(super) const TYPE_INTEGER: u32 = 4;
const TYPE_IPADDR: u32 = 7;
const TYPE_IP6ADDR: u32 = 8;
const TYPE_ETHERADDR: u32 = 9;
const TYPE_INET_PROTOCOL: u32 = 12;
const TYPE_INET_SERVICE: u32 = 13;
const TYPE_IFINDEX: u32 = 20;
const TYPE_IFNAME: u32 = 41;
/// Length of the name of an interface, with its padding.
const IFNAMSIZ: u32 = 16;

// User data of a set, which only `nft list` evaluates (udata.h of libnftnl, expression.h of `nft`).
const UDATA_SET_KEY_TYPEOF: u8 = 3;
const UDATA_SET_DATA_TYPEOF: u8 = 4;
const UDATA_SET_TYPEOF_DATA: u8 = 1;
const EXPR_PAYLOAD: u32 = 7;
const EXPR_CONCAT: u32 = 13;
const EXPR_NUMGEN: u32 = 23;
const BYTEORDER_INVALID: u32 = 0;
const BYTEORDER_HOST_ENDIAN: u32 = 1;
const BYTEORDER_BIG_ENDIAN: u32 = 2;
// Payload expressions in it: protocol and field, or zeros and then header, offset and length.
const TYPEOF_IP_SADDR: &[u32] = &[12, 11];
const TYPEOF_IP6_SADDR: &[u32] = &[13, 8];
const TYPEOF_LL_48_48: &[u32] = &[0, 0, 1, 48, 48];
const TYPEOF_TH_64_128: &[u32] = &[0, 0, 3, 64, 128];
/// `numgen inc mod 1024`: type, modulus and offset.
const TYPEOF_NUMGEN: &[u32] = &[0, 1_024, 0];

/// Set of a table.
#[derive(Debug)]
pub struct Set<'a> {
    /// Its name in the table.
    pub name: &'a str,
    /// ID by which other requests of the same batch refer to the set.
    pub id: u32,
    /// Type of its elements.
    pub key: KeyType,
    /// How long an element stays.
    pub lifetime: ElementLifetime,
}

impl<'a> Set<'a> {
    /// A set whose elements do not expire.
    pub const fn permanent(name: &'a str, id: u32, key: KeyType) -> Self {
        Self { name, id, key, lifetime: ElementLifetime::Permanent }
    }

    /// A set whose elements each have a lifetime of their own.
    pub const fn expiring(name: &'a str, id: u32, key: KeyType) -> Self {
        Self { name, id, key, lifetime: ElementLifetime::TimeoutPerElement }
    }
}

/// Lifetime of the elements of a set; it also determines if rules or batches add them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElementLifetime {
    /// Rules add elements, which all have the same lifetime; at most `size`.
    SharedTimeout {
        /// Most elements at a time; 0 leaves that to the kernel.
        size: u32,
    },
    /// Batches add elements, each with a lifetime of its own.
    TimeoutPerElement,
    /// Batches add elements, which do not expire.
    Permanent,
}

/// Key type of a set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyType {
    /// Interface indexes, in host order.
    InterfaceIndex,
    /// Interface names. Unlike with indexes, `nft` loads a saved ruleset also while an interface is missing.
    InterfaceName,
    /// Results of a hash, in host order.
    Bucket,
    /// Hardware addresses.
    Mac,
    /// IPv4 addresses.
    Ipv4,
    /// IPv6 addresses.
    Ipv6,
    /// IPv6 addresses that `nft` takes for numbers, because not all its versions have a name for the field that they are in.
    RawIpv6,
    /// IPv4 addresses with protocol (`inet_proto` in `nft`) and port.
    Ipv4Port,
    /// IPv6 addresses with protocol and port.
    Ipv6Port,
    /// IPv4 source address and port, then destination address and port.
    Ipv4Connection,
    /// The same for IPv6.
    Ipv6Connection,
}

impl KeyType {
    /// Returns the type of an address of `family`.
    pub const fn address(family: Family) -> Self {
        match family {
            Family::V4 => Self::Ipv4,
            Family::V6 => Self::Ipv6,
        }
    }

    /// Returns the type of an address of `family` with a protocol and a port.
    pub const fn address_and_port(family: Family) -> Self {
        match family {
            Family::V4 => Self::Ipv4Port,
            Family::V6 => Self::Ipv6Port,
        }
    }

    /// Returns the type of two addresses of `family`, each with a port.
    pub const fn connection(family: Family) -> Self {
        match family {
            Family::V4 => Self::Ipv4Connection,
            Family::V6 => Self::Ipv6Connection,
        }
    }

    /// Returns the type number that `nft` uses, and the length in bytes. A concatenated type has six bits of the number
    /// and a multiple of four bytes for each part.
    pub(super) const fn type_and_length(self) -> (u32, u32) {
        let protocol_and_port = TYPE_INET_PROTOCOL << 6 | TYPE_INET_SERVICE;
        let two_ports = TYPE_INET_SERVICE << 12 | TYPE_INET_SERVICE;
        match self {
            Self::InterfaceIndex => (TYPE_IFINDEX, 4),
            Self::InterfaceName => (TYPE_IFNAME, IFNAMSIZ),
            Self::Bucket => (TYPE_INTEGER, 4),
            Self::Mac => (TYPE_ETHERADDR, 6),
            Self::Ipv4 => (TYPE_IPADDR, 4),
            Self::Ipv6 => (TYPE_IP6ADDR, 16),
            Self::RawIpv6 => (TYPE_INTEGER, 16),
            Self::Ipv4Port => (TYPE_IPADDR << 12 | protocol_and_port, 12),
            Self::Ipv6Port => (TYPE_IP6ADDR << 12 | protocol_and_port, 24),
            Self::Ipv4Connection => (TYPE_IPADDR << 18 | TYPE_IPADDR << 6 | two_ports, 16),
            Self::Ipv6Connection => (TYPE_IP6ADDR << 18 | TYPE_IP6ADDR << 6 | two_ports, 40),
        }
    }

    /// User data of a set: the byte order of its keys, and the expression for keys that no plain type describes.
    pub(super) fn userdata(self) -> Vec<u8> {
        let (byte_order, key) = match self {
            Self::InterfaceIndex | Self::InterfaceName => (BYTEORDER_HOST_ENDIAN, Vec::new()),
            Self::Bucket => (
                BYTEORDER_HOST_ENDIAN,
                typeof_userdata(UDATA_SET_KEY_TYPEOF, EXPR_NUMGEN, TYPEOF_NUMGEN),
            ),
            Self::Mac | Self::Ipv4 | Self::Ipv6 => (BYTEORDER_BIG_ENDIAN, Vec::new()),
            Self::RawIpv6 => (
                BYTEORDER_BIG_ENDIAN,
                typeof_userdata(UDATA_SET_KEY_TYPEOF, EXPR_PAYLOAD, TYPEOF_TH_64_128),
            ),
            Self::Ipv4Port | Self::Ipv6Port | Self::Ipv4Connection | Self::Ipv6Connection => {
                (BYTEORDER_INVALID, typeof_userdata(UDATA_SET_KEY_TYPEOF, EXPR_CONCAT, &[]))
            }
        };
        [userdata_numbers(&[byte_order]), key].concat()
    }

    /// User data that makes `nft list` print `typeof ip saddr : @ll,48,48`. It has no names for the fields that the values are
    /// written to, and would not read its own listing again with the type `ether_addr`.
    pub(super) fn mac_map_userdata(self) -> Vec<u8> {
        let source = if self == Self::Ipv4 { TYPEOF_IP_SADDR } else { TYPEOF_IP6_SADDR };
        let key = typeof_userdata(UDATA_SET_KEY_TYPEOF, EXPR_PAYLOAD, source);
        let value = typeof_userdata(UDATA_SET_DATA_TYPEOF, EXPR_PAYLOAD, TYPEOF_LL_48_48);
        [userdata_numbers(&[BYTEORDER_BIG_ENDIAN; 2]), key, value].concat()
    }
}

/// Encodes one entry of user data: type, length and value.
fn userdata_entry(kind: u8, value: &[u8]) -> Vec<u8> {
    [&[kind, u8::try_from(value.len()).unwrap_or_default()], value].concat()
}

/// Encodes numbers as user data of the types 0, 1 and so on.
fn userdata_numbers(values: &[u32]) -> Vec<u8> {
    (0..).zip(values).flat_map(|(kind, value)| userdata_entry(kind, &value.to_ne_bytes())).collect()
}

/// Encodes `typeof` for the key or the value of a set.
fn typeof_userdata(kind: u8, expression: u32, fields: &[u32]) -> Vec<u8> {
    let data = userdata_entry(UDATA_SET_TYPEOF_DATA, &userdata_numbers(fields));
    userdata_entry(kind, &[userdata_numbers(&[expression]), data].concat())
}

/// Returns the number of `protocol` in an IP header.
pub const fn protocol_number(protocol: Protocol) -> u8 {
    match protocol {
        Protocol::Tcp => IPPROTO_TCP,
        Protocol::Udp => IPPROTO_UDP,
        Protocol::Sctp => IPPROTO_SCTP,
    }
}

/// Element of a set, encoded for its [`KeyType`].
#[derive(Debug, Clone)]
pub struct Element(pub Vec<u8>);

impl Element {
    /// Returns the key that is `ip` alone.
    pub fn from_address(ip: IpAddr) -> Self {
        Self(match ip {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        })
    }

    /// Returns the key that is the `name` of an interface.
    pub fn from_interface_name(name: &str) -> Self {
        let mut padded = name.as_bytes().to_vec();
        padded.resize(IFNAMSIZ as usize, 0);
        Self(padded)
    }

    /// Creates an element from an address and a port of a Service.
    pub fn with_service_port(ip: IpAddr, port: ServicePort) -> Self {
        Self::with_port(ip, protocol_number(port.protocol), port.port)
    }

    /// Creates an element from the two ends of a connection. Each port is padded to four bytes.
    pub fn from_connection(source: SocketAddr, destination: SocketAddr) -> Self {
        let mut octets = Vec::new();
        for end in [source, destination] {
            let [high, low] = end.port().to_be_bytes();
            octets.extend(Self::from_address(end.ip()).0);
            octets.extend([high, low, 0, 0]);
        }
        Self(octets)
    }

    /// Creates an element from address, protocol number and port, each padded to a multiple of four bytes.
    pub(crate) fn with_port(ip: IpAddr, protocol: u8, port: u16) -> Self {
        let Self(mut octets) = Self::from_address(ip);
        let [high, low] = port.to_be_bytes();
        octets.extend([protocol, 0, 0, 0, high, low, 0, 0]);
        Self(octets)
    }
}

/// Returns the `prefixes` of `family` as ranges that do not touch each other.
#[must_use]
pub fn joined_ranges(family: Family, prefixes: &[IpNet]) -> Vec<RangeInclusive<u128>> {
    let mut ranges: RangeInclusiveSet<u128> = RangeInclusiveSet::new();
    for prefix in prefixes.iter().filter(|prefix| Family::of(prefix.addr()) == family) {
        ranges.insert(
            number_from_address(prefix.network())..=number_from_address(prefix.broadcast()),
        );
    }
    ranges.iter().cloned().collect()
}
