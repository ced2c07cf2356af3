//! Decodes the kernel's messages about interfaces, addresses and default routes (rtnetlink(7)): only the fields that
//! are needed, and safe for any input.
//!
//! Every message is a fixed header followed by attributes ([`announcer_core::wire::netlink`]), in native byte order:
//!
//! ```text
//!  ifinfomsg:  family u8, pad u8, hardware type u16 | index i32 | flags u32 | change u32
//!  ifaddrmsg:  family u8, length u8, flags u8, scope u8 | index u32
//!  rtmsg:      family u8, destination length u8, source length u8, tos u8 | table u8, protocol u8, scope u8, type u8 | flags u32
//! ```
//!
//! The decoder of netlink-packet-route rejects a whole message for one attribute that it does not understand, which a
//! newer kernel may well send; an interface must not be missed for that.

use announcer_core::model::interface::{Interface, InterfaceName};
use announcer_core::wire::netlink::{AttributeIter, RawMessage};
use std::net::IpAddr;
use types::address::{Family, MacAddress};

/// `IFA_RT_PRIORITY` and `IFA_PROTO` of linux/if_addr.h.
const IFA_RT_PRIORITY: u16 = 9;
const IFA_PROTO: u16 = 11;

/// A decoded message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NetlinkEvent {
    /// An interface was added or changed.
    InterfaceUpdated(KernelInterface),
    /// The interface with this index was removed.
    InterfaceRemoved(u32),
    /// An address was added or changed.
    AddressUpdated(KernelAddress),
    /// An address was removed.
    AddressRemoved(KernelAddress),
    /// A default route of the main table was added.
    DefaultRouteAdded(DefaultRoute),
    /// A default route of the main table was removed.
    DefaultRouteRemoved,
    /// Any other message.
    Other,
}

/// An interface as the kernel reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KernelInterface {
    pub(crate) interface: Interface,
    pub(crate) kind: InterfaceKind,
    /// Index of the bridge, bond or VRF that it belongs to.
    pub(crate) master: Option<u32>,
}

/// Kinds of interfaces, as far as bridges need them (`IFLA_INFO_KIND`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum InterfaceKind {
    /// A bridge.
    Bridge,
    /// An interface to a pod or virtual machine on this host: veth, tap.
    Virtual,
    /// Any other, including hardware.
    #[default]
    Other,
}

/// An address as the kernel reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct KernelAddress {
    pub(crate) index: u32,
    pub(crate) ip: IpAddr,
    pub(crate) length: u8,
    /// `IFA_PROTO`; `None` if it was not set.
    pub(crate) protocol: Option<u8>,
    /// `IFA_RT_PRIORITY`; `None` if it was not set.
    pub(crate) metric: Option<u32>,
    /// Whether it is temporary or deprecated.
    pub(crate) temporary: bool,
    /// Whether it has no lifetime.
    pub(crate) permanent: bool,
}

impl KernelAddress {
    /// Returns what identifies the address: interface index, address and prefix length.
    pub(crate) const fn key(&self) -> (u32, IpAddr, u8) {
        (self.index, self.ip, self.length)
    }
}

/// A unicast default route of the main table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DefaultRoute {
    pub(crate) family: Family,
    pub(crate) metric: u32,
    /// The interface of its first next hop.
    pub(crate) index: Option<u32>,
    /// The gateway; `None` if there are several or none.
    pub(crate) gateway: Option<IpAddr>,
}

/// Returns the mask that subscribes a socket to multicast `groups`. These are numbered from one, and the mask starts at
/// bit zero.
pub(crate) fn group_mask(groups: &[u32]) -> u32 {
    groups.iter().fold(0, |mask, group| mask | 1_u32.wrapping_shl(group.wrapping_sub(1)))
}

/// Decodes `message`; `None` if it is truncated.
pub(crate) fn decode_message(message: &RawMessage<'_>) -> Option<NetlinkEvent> {
    match message.message_type {
        libc::RTM_NEWLINK | libc::RTM_DELLINK => decode_interface(message),
        libc::RTM_NEWADDR => decode_address(message.body).map(NetlinkEvent::AddressUpdated),
        libc::RTM_DELADDR => decode_address(message.body).map(NetlinkEvent::AddressRemoved),
        libc::RTM_NEWROUTE | libc::RTM_DELROUTE => decode_default_route(message),
        _ => Some(NetlinkEvent::Other),
    }
}

fn decode_interface(message: &RawMessage<'_>) -> Option<NetlinkEvent> {
    let (header, attributes) = message.body.split_first_chunk::<16>()?;
    let [family, _, t0, t1, i0, i1, i2, i3, f0, f1, f2, f3, ..] = *header;
    // A bridge reports its ports with messages of its own family; a port that leaves is not an interface that was
    // removed.
    if i32::from(family) != libc::AF_UNSPEC {
        return Some(NetlinkEvent::Other);
    }
    let index = u32::from_ne_bytes([i0, i1, i2, i3]);
    if message.message_type == libc::RTM_DELLINK {
        return Some(NetlinkEvent::InterfaceRemoved(index));
    }
    let (mut name, mut mac, mut kind, mut master) = (None, None, InterfaceKind::Other, None);
    for (attribute_type, value) in AttributeIter::new(attributes).flatten() {
        match attribute_type {
            libc::IFLA_MASTER => master = u32_at_start(value),
            libc::IFLA_LINKINFO => kind = decode_interface_kind(value),
            libc::IFLA_IFNAME => name = Some(decode_text(value)),
            libc::IFLA_ADDRESS => mac = <[u8; 6]>::try_from(value).ok().map(MacAddress::new),
            _ => {}
        }
    }
    let ethernet = u16::from_ne_bytes([t0, t1]) == libc::ARPHRD_ETHER;
    let flags = u32::from_ne_bytes([f0, f1, f2, f3]);
    let carrier =
        [libc::IFF_UP, libc::IFF_LOWER_UP].iter().all(|flag| flags & flag.cast_unsigned() != 0);
    let interface =
        Interface { name: InterfaceName(name?), index, mac: mac.filter(|_| ethernet), carrier };
    Some(NetlinkEvent::InterfaceUpdated(KernelInterface { interface, kind, master }))
}

/// Returns the kind of an interface from its `IFLA_LINKINFO`, which hardware does not have.
fn decode_interface_kind(info: &[u8]) -> InterfaceKind {
    for (attribute_type, value) in AttributeIter::new(info).flatten() {
        if attribute_type == libc::IFLA_INFO_KIND {
            return match decode_text(value).as_str() {
                "bridge" => InterfaceKind::Bridge,
                "veth" | "tun" => InterfaceKind::Virtual,
                _ => InterfaceKind::Other,
            };
        }
    }
    InterfaceKind::Other
}

fn decode_address(payload: &[u8]) -> Option<KernelAddress> {
    let (header, attributes) = payload.split_first_chunk::<8>()?;
    let [family, length, flags, _, i0, i1, i2, i3] = *header;
    let (mut local, mut other_end, mut protocol, mut metric) = (None, None, None, None);
    for (kind, value) in AttributeIter::new(attributes).flatten() {
        match kind {
            libc::IFA_LOCAL => local = decode_ip(value),
            libc::IFA_ADDRESS => other_end = decode_ip(value),
            IFA_RT_PRIORITY => metric = u32_at_start(value),
            IFA_PROTO => protocol = value.first().copied(),
            _ => {}
        }
    }
    // On a point-to-point interface IFA_ADDRESS is the other end.
    let ip = local.or(other_end)?;
    // For IPv4 the first flag means that an address is not the first of its subnet.
    let has = |flag| u32::from(flags) & flag != 0;
    let temporary = match i32::from(family) {
        libc::AF_INET6 => has(libc::IFA_F_TEMPORARY | libc::IFA_F_DEPRECATED),
        _ => length == 32 && has(libc::IFA_F_DEPRECATED),
    };
    let index = u32::from_ne_bytes([i0, i1, i2, i3]);
    Some(KernelAddress {
        index,
        ip,
        length,
        protocol,
        metric,
        temporary,
        permanent: has(libc::IFA_F_PERMANENT),
    })
}

fn decode_default_route(message: &RawMessage<'_>) -> Option<NetlinkEvent> {
    let (header, attributes) = message.body.split_first_chunk::<12>()?;
    let [family, destination_length, _, _, table, _, _, kind, ..] = *header;
    let family = match i32::from(family) {
        libc::AF_INET => Family::V4,
        libc::AF_INET6 => Family::V6,
        _ => return Some(NetlinkEvent::Other),
    };
    if (destination_length, table, kind) != (0, libc::RT_TABLE_MAIN, libc::RTN_UNICAST) {
        return Some(NetlinkEvent::Other);
    }
    if message.message_type == libc::RTM_DELROUTE {
        return Some(NetlinkEvent::DefaultRouteRemoved);
    }
    let mut default_route = DefaultRoute { family, metric: 0, index: None, gateway: None };
    for (kind, value) in AttributeIter::new(attributes).flatten() {
        match kind {
            libc::RTA_OIF => default_route.index = u32_at_start(value),
            libc::RTA_GATEWAY => default_route.gateway = decode_ip(value),
            libc::RTA_PRIORITY => default_route.metric = u32_at_start(value)?,
            // struct rtnexthop: length u16, flags u8, hops u8, index i32; only the first is used.
            libc::RTA_MULTIPATH => {
                default_route.index = value.get(4..).and_then(u32_at_start);
            }
            _ => {}
        }
    }
    Some(NetlinkEvent::DefaultRouteAdded(default_route))
}

fn u32_at_start(octets: &[u8]) -> Option<u32> {
    octets.first_chunk().map(|number| u32::from_ne_bytes(*number))
}

fn decode_ip(value: &[u8]) -> Option<IpAddr> {
    let ipv4 = || <[u8; 4]>::try_from(value).ok().map(IpAddr::from);
    <[u8; 16]>::try_from(value).ok().map(IpAddr::from).or_else(ipv4)
}

/// Decodes a zero-terminated string.
fn decode_text(value: &[u8]) -> String {
    String::from_utf8_lossy(value.split(|octet| *octet == 0).next().unwrap_or_default())
        .into_owned()
}

#[cfg(test)]
mod tests;
