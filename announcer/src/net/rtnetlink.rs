//! Decodes the kernel's messages about interfaces, addresses and routes (rtnetlink(7)): only the fields that
//! are needed, and safe for any input.
//!
//! Every message is a fixed header followed by attributes ([`announcer_core::wire::netlink`]), in native byte order:
//!
//! ```text
//!  ifinfomsg:  family u8, pad u8, hardware type u16 | index i32 | flags u32 | change u32
//!  ifaddrmsg:  family u8, length u8, flags u8, scope u8 | index u32
//!  rtmsg:      family u8, destination length u8, source length u8, tos u8 | table u8, protocol u8, scope u8, type u8 | flags u32
//!  rtnexthop:  length u16, flags u8, weight u8 | index i32
//! ```
//!
//! The decoder of netlink-packet-route rejects a whole message for one attribute that it does not understand, which a
//! newer kernel may well send; an interface must not be missed for that.

mod link_info;

pub(crate) use link_info::rp_filter_option;

use crate::net::addresses::is_peer_of_copy;
use announcer_core::model::interface::{Interface, InterfaceName};
use announcer_core::model::links::{InterfaceKind, KernelInterface, PortState};
use announcer_core::wire::netlink::{AttributeIter, RawMessage};
use ipnet::IpNet;
use std::net::IpAddr;
use types::address::{Family, MacAddress};

/// `IFA_RT_PRIORITY` and `IFA_PROTO` of linux/if_addr.h.
const IFA_RT_PRIORITY: u16 = 9;
const IFA_PROTO: u16 = 11;
/// Flag of a next hop that the kernel does not use (linux/rtnetlink.h).
const RTNH_F_DEAD: u8 = 1;
/// Attribute with a gateway of the other family (linux/rtnetlink.h).
const RTA_VIA: u16 = 18;
/// Offset of `rta_expires` in `struct rta_cacheinfo`.
const EXPIRES_OFFSET: usize = 8;

/// Protocol number of our routes to the subnets of VIPs. The routing table mode has it for no instance.
pub(crate) const SUBNET_ROUTE_PROTOCOL: u8 = 250;

/// A decoded message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NetlinkEvent {
    /// An interface was added or changed.
    InterfaceUpdated(KernelInterface),
    /// The interface with this index was removed.
    InterfaceRemoved(u32),
    /// A bridge has reported the state of the port with this index.
    BridgePortUpdated(u32, PortState),
    /// An address was added or changed.
    AddressUpdated(KernelAddress),
    /// An address was removed.
    AddressRemoved(KernelAddress),
    /// A default route of the main table was added.
    DefaultRouteAdded(DefaultRoute),
    /// A default route of the main table was removed.
    DefaultRouteRemoved,
    /// A route of the main table to a prefix on a link was added.
    OnLinkRouteAdded(OnLinkRoute),
    /// Such a route was removed, or has expired.
    OnLinkRouteRemoved(OnLinkRoute),
    /// Any other message.
    Other,
}

/// An interface with the settings that the networks of pools depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Link {
    pub(crate) name: InterfaceName,
    pub(crate) index: u32,
    /// It is set up, with or without carrier.
    pub(crate) is_up: bool,
    /// It belongs to a bridge, bond or VRF.
    pub(crate) has_master: bool,
    /// Its link group.
    pub(crate) group: u32,
    /// For a VLAN, the index of its parent and its identifier.
    pub(crate) vlan: Option<(u32, u16)>,
    /// Its own `rp_filter`.
    pub(crate) rp_filter: Option<u32>,
}

/// An address as the kernel reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact by itself")]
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
    /// `ifa_scope`.
    pub(crate) scope: u8,
    /// Whether it is an IPv4 address that is not the first of its subnet.
    pub(crate) secondary: bool,
    /// Whether it is the copy that keeps a VIP local while some instance adds that again.
    pub(crate) copy: bool,
}

impl KernelAddress {
    /// Returns what identifies the address: interface index, address and prefix length.
    pub(crate) const fn key(&self) -> (u32, IpAddr, u8) {
        (self.index, self.ip, self.length)
    }
}

/// A unicast default route of the main table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DefaultRoute {
    pub(crate) family: Family,
    pub(crate) metric: u32,
    pub(crate) next_hops: Vec<NextHop>,
}

impl DefaultRoute {
    /// Returns the key that sorts the preferred route first: IPv4 before IPv6, then the lowest metric.
    pub(crate) fn rank(&self) -> (bool, u32) {
        (self.family == Family::V6, self.metric)
    }
}

/// A unicast route of the main table without a gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OnLinkRoute {
    /// Index of its interface.
    pub(crate) index: u32,
    pub(crate) prefix: IpNet,
}

/// A next hop of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NextHop {
    /// Index of its interface.
    pub(crate) index: u32,
    /// The kernel does not use it. Without `ignore_routes_with_linkdown` it does use one that has no carrier.
    pub(crate) is_dead: bool,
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
        libc::RTM_NEWROUTE | libc::RTM_DELROUTE => decode_route(message),
        _ => Some(NetlinkEvent::Other),
    }
}

/// Decodes `message` if it describes an interface.
pub(crate) fn decode_link(message: &RawMessage<'_>) -> Option<Link> {
    let NetlinkEvent::InterfaceUpdated(link) = decode_message(message)? else { return None };
    let (_, attributes) = message.body.split_first_chunk::<16>()?;
    let vlan = match link.kind {
        InterfaceKind::ChildOf(parent) => Some(parent).zip(link_info::decode_vlan_id(attributes)),
        _ => None,
    };
    Some(Link {
        name: link.interface.name,
        index: link.interface.index,
        is_up: link.is_up,
        has_master: link.master.is_some(),
        group: link_info::decode_group(attributes),
        vlan,
        rp_filter: link_info::decode_rp_filter(attributes),
    })
}

fn decode_interface(message: &RawMessage<'_>) -> Option<NetlinkEvent> {
    let (header, attributes) = message.body.split_first_chunk::<16>()?;
    let [family, _, t0, t1, i0, i1, i2, i3, f0, f1, f2, f3, ..] = *header;
    let index = u32::from_ne_bytes([i0, i1, i2, i3]);
    if i32::from(family) == libc::AF_BRIDGE
        && message.message_type == libc::RTM_NEWLINK
        && let Some(port) = link_info::decode_bridge_message(attributes)
    {
        return Some(NetlinkEvent::BridgePortUpdated(index, port));
    }
    // A bridge reports its ports with messages of its own family; a port that leaves is not an interface that was
    // removed.
    if i32::from(family) != libc::AF_UNSPEC {
        return Some(NetlinkEvent::Other);
    }
    if message.message_type == libc::RTM_DELLINK {
        return Some(NetlinkEvent::InterfaceRemoved(index));
    }
    let (mut name, mut mac, mut master) = (None, None, None);
    for (attribute_type, value) in AttributeIter::new(attributes).flatten() {
        match attribute_type {
            libc::IFLA_MASTER => master = u32_at_start(value),
            libc::IFLA_IFNAME => name = Some(decode_text(value)),
            libc::IFLA_ADDRESS => mac = <[u8; 6]>::try_from(value).ok().map(MacAddress::new),
            _ => {}
        }
    }
    let ethernet = u16::from_ne_bytes([t0, t1]) == libc::ARPHRD_ETHER;
    let flags = u32::from_ne_bytes([f0, f1, f2, f3]);
    let is_up = flags & libc::IFF_UP.cast_unsigned() != 0;
    let carrier = is_up && flags & libc::IFF_LOWER_UP.cast_unsigned() != 0;
    let interface =
        Interface { name: InterfaceName(name?), index, mac: mac.filter(|_| ethernet), carrier };
    Some(NetlinkEvent::InterfaceUpdated(KernelInterface {
        interface,
        kind: link_info::decode_kind(attributes),
        is_up,
        master,
        port: link_info::decode_port(attributes),
    }))
}

fn decode_address(payload: &[u8]) -> Option<KernelAddress> {
    let (header, attributes) = payload.split_first_chunk::<8>()?;
    let [family, length, flags, scope, i0, i1, i2, i3] = *header;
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
        scope,
        secondary: ip.is_ipv4() && has(libc::IFA_F_SECONDARY),
        copy: other_end.is_some_and(|peer| peer != ip && is_peer_of_copy(peer)),
    })
}

fn decode_route(message: &RawMessage<'_>) -> Option<NetlinkEvent> {
    let (header, attributes) = message.body.split_first_chunk::<12>()?;
    let [family, destination_length, _, _, table, protocol, _, kind, f0, f1, f2, f3] = *header;
    let family = match i32::from(family) {
        libc::AF_INET => Family::V4,
        libc::AF_INET6 => Family::V6,
        _ => return Some(NetlinkEvent::Other),
    };
    if (table, kind) != (libc::RT_TABLE_MAIN, libc::RTN_UNICAST) {
        return Some(NetlinkEvent::Other);
    }
    if destination_length != 0 {
        // The kernel's own IPv4 routes only repeat the addresses. Its IPv6 routes also come from
        // router advertisements.
        let repeats_address = family == Family::V4 && protocol == libc::RTPROT_KERNEL;
        // Our routes to the subnets of VIPs follow from a setting, and say nothing about the link.
        if repeats_address || protocol == SUBNET_ROUTE_PROTOCOL {
            return Some(NetlinkEvent::Other);
        }
        return Some(decode_on_link_route(message.message_type, destination_length, attributes));
    }
    if message.message_type == libc::RTM_DELROUTE {
        return Some(NetlinkEvent::DefaultRouteRemoved);
    }
    let mut route = DefaultRoute { family, metric: 0, next_hops: Vec::new() };
    for (kind, value) in AttributeIter::new(attributes).flatten() {
        match kind {
            libc::RTA_OIF => route.next_hops.push(NextHop {
                index: u32_at_start(value)?,
                is_dead: u32::from_ne_bytes([f0, f1, f2, f3]) & u32::from(RTNH_F_DEAD) != 0,
                gateway: decode_gateway(attributes),
            }),
            libc::RTA_MULTIPATH => route.next_hops = decode_next_hops(value)?,
            libc::RTA_PRIORITY => route.metric = u32_at_start(value)?,
            _ => {}
        }
    }
    Some(NetlinkEvent::DefaultRouteAdded(route))
}

/// Decodes a route to a prefix of `length` bits, unless it has a gateway or leads to a single host.
fn decode_on_link_route(message_type: u16, length: u8, attributes: &[u8]) -> NetlinkEvent {
    let (mut prefix, mut index) = (None, None);
    let mut is_gone = message_type == libc::RTM_DELROUTE;
    for (kind, value) in AttributeIter::new(attributes).flatten() {
        match kind {
            libc::RTA_DST => prefix = decode_ip(value).and_then(|ip| IpNet::new(ip, length).ok()),
            libc::RTA_OIF => index = u32_at_start(value),
            libc::RTA_GATEWAY | RTA_VIA => return NetlinkEvent::Other,
            // The kernel lists an expired route until its next garbage collection.
            libc::RTA_CACHEINFO => {
                let expires = value.get(EXPIRES_OFFSET..).and_then(u32_at_start);
                is_gone |= expires.is_some_and(|ticks| ticks.cast_signed() < 0);
            }
            _ => {}
        }
    }
    let (Some(prefix), Some(index)) = (prefix, index) else { return NetlinkEvent::Other };
    let is_link_scoped = match prefix.addr() {
        IpAddr::V4(ip) => ip.is_link_local() || ip.is_multicast(),
        IpAddr::V6(ip) => ip.is_unicast_link_local() || ip.is_multicast(),
    };
    if is_link_scoped || length == prefix.max_prefix_len() {
        return NetlinkEvent::Other;
    }
    let route = OnLinkRoute { index, prefix };
    if is_gone {
        NetlinkEvent::OnLinkRouteRemoved(route)
    } else {
        NetlinkEvent::OnLinkRouteAdded(route)
    }
}

/// Decodes a list of `rtnexthop`, each with its attributes; `None` if a length is wrong.
fn decode_next_hops(mut octets: &[u8]) -> Option<Vec<NextHop>> {
    let mut next_hops = Vec::new();
    while let Some(header) = octets.first_chunk::<8>() {
        let [l0, l1, flags, _, i0, i1, i2, i3] = *header;
        let length = usize::from(u16::from_ne_bytes([l0, l1]));
        next_hops.push(NextHop {
            index: u32::from_ne_bytes([i0, i1, i2, i3]),
            is_dead: flags & RTNH_F_DEAD != 0,
            gateway: decode_gateway(octets.get(header.len()..length)?),
        });
        octets = octets.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    Some(next_hops)
}

fn decode_gateway(attributes: &[u8]) -> Option<IpAddr> {
    let (_, value) =
        AttributeIter::new(attributes).flatten().find(|(kind, _)| *kind == libc::RTA_GATEWAY)?;
    decode_ip(value)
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
