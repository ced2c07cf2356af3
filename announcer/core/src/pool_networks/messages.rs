//! The messages of rtnetlink(7) for VLAN interfaces and policy routing. Numbers are in host order.
//!
//! ```text
//!  ifinfomsg:     family u8, pad u8, hardware type u16 | index u32 | flags u32 | change u32
//!  ifaddrmsg:     family u8, length u8, flags u8, scope u8 | index u32
//!  rtmsg:         family u8, destination length u8, source length u8, tos u8 | table u8, protocol u8, scope u8, type u8 | flags u32
//!  fib_rule_hdr:  family u8, destination length u8, source length u8, tos u8 | table u8, pad u16, action u8 | flags u32
//! ```

use crate::model::interface::{InterfaceName, PLACEHOLDER_ADDRESS};
use crate::model::vlan::Vlan;
use crate::pool_networks::routing::{
    INTERFACE_RULE_PRIORITY, Mark, Route, RouteTarget, RoutingRule, TABLE_RULE_PRIORITY,
};
use crate::wire::netlink::{
    Attributes, NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, encode_message, nested_attribute,
    parse_string,
};
use ipnet::IpNet;
use std::net::IpAddr;
use types::address::Family;

const RTM_NEWLINK: u16 = 16;
const RTM_DELLINK: u16 = 17;
const RTM_GETLINK: u16 = 18;
const RTM_SETLINK: u16 = 19;
const RTM_NEWADDR: u16 = 20;
const RTM_DELADDR: u16 = 21;
const RTM_GETADDR: u16 = 22;
const RTM_NEWROUTE: u16 = 24;
const RTM_DELROUTE: u16 = 25;
const RTM_GETROUTE: u16 = 26;
const RTM_NEWRULE: u16 = 32;
const RTM_DELRULE: u16 = 33;
const RTM_GETRULE: u16 = 34;

/// With `NLM_F_CREATE` and `NLM_F_EXCL`.
const CREATE: u16 = NLM_F_ACK | 0x600;
/// With `NLM_F_CREATE` and `NLM_F_REPLACE`.
const CREATE_OR_REPLACE: u16 = NLM_F_ACK | 0x500;

const IFLA_IFNAME: u16 = 3;
const IFLA_LINK: u16 = 5;
const IFLA_MASTER: u16 = 10;
const IFLA_LINKINFO: u16 = 18;
const IFLA_AF_SPEC: u16 = 26;
const IFLA_GROUP: u16 = 27;
const IFLA_INFO_KIND: u16 = 1;
const IFLA_INFO_DATA: u16 = 2;
const IFLA_VLAN_ID: u16 = 1;
const IFLA_INET_CONF: u16 = 1;
const IPV4_DEVCONF_RP_FILTER: u16 = 8;
const IFA_LOCAL: u16 = 2;
const RTA_DST: u16 = 1;
const RTA_OIF: u16 = 4;
const RTA_GATEWAY: u16 = 5;
const RTA_PRIORITY: u16 = 6;
const RTA_TABLE: u16 = 15;
const FRA_IIFNAME: u16 = 3;
const FRA_PRIORITY: u16 = 6;
const FRA_FWMARK: u16 = 10;
const FRA_SUPPRESS_PREFIXLEN: u16 = 14;
const FRA_TABLE: u16 = 15;
const FRA_FWMASK: u16 = 16;
const FRA_PROTOCOL: u16 = 21;

const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IFF_UP: u32 = 1;
const FR_ACT_TO_TBL: u8 = 1;
const RTN_UNICAST: u8 = 1;
const RTNH_F_ONLINK: u32 = 4;
const RT_SCOPE_UNIVERSE: u8 = 0;
const RT_SCOPE_LINK: u8 = 253;
const RT_SCOPE_HOST: u8 = 254;
/// systemd-networkd removes the rules and routes of all other protocols.
const RTPROT_KERNEL: u8 = 2;

/// An interface as the kernel reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// Its name.
    pub name: InterfaceName,
    /// Its index.
    pub index: u32,
    /// It is set up, with or without carrier.
    pub is_up: bool,
    /// It belongs to a bridge, bond or VRF.
    pub has_master: bool,
    /// Its link group.
    pub group: u32,
    /// For a VLAN, the index of its parent and its identifier.
    pub vlan: Option<(u32, u16)>,
    /// Its own `rp_filter`.
    pub rp_filter: Option<u32>,
}

/// A request. The kernel ends its response with an acknowledgement, an error or the end of a dump.
#[derive(Debug, Clone)]
pub struct Request {
    kind: u16,
    flags: u16,
    header: Vec<u8>,
    attributes: Attributes,
}

impl Request {
    const fn new(kind: u16, flags: u16, header: Vec<u8>, attributes: Attributes) -> Self {
        Self { kind, flags, header, attributes }
    }

    /// Encodes the datagram.
    #[must_use]
    pub fn encode(&self, sequence: u32) -> Vec<u8> {
        let flags = NLM_F_REQUEST | self.flags;
        encode_message(self.kind, flags, sequence, &self.header, self.attributes.as_bytes())
    }

    /// `ip link show <name>`
    #[must_use]
    pub fn get_link(name: &InterfaceName) -> Self {
        let attributes = Attributes::new().string(IFLA_IFNAME, &name.0);
        Self::new(RTM_GETLINK, NLM_F_ACK, link_header(0, 0), attributes)
    }

    /// `ip link show type vlan`. A kernel without VLANs lists all interfaces.
    #[must_use]
    pub fn list_vlans() -> Self {
        let kind = Attributes::new().string(IFLA_INFO_KIND, "vlan");
        let attributes = Attributes::new().nested(IFLA_LINKINFO, kind);
        Self::new(RTM_GETLINK, NLM_F_DUMP, link_header(0, 0), attributes)
    }

    /// `ip link add link <parent> name <name> group <group> type vlan id <id>`
    #[must_use]
    pub fn add_vlan(vlan: &Vlan, parent_index: u32, group: u32) -> Self {
        let data = Attributes::new().bytes(IFLA_VLAN_ID, &vlan.id.to_ne_bytes());
        let info = Attributes::new().string(IFLA_INFO_KIND, "vlan").nested(IFLA_INFO_DATA, data);
        let attributes = Attributes::new()
            .string(IFLA_IFNAME, &vlan.name().0)
            .bytes(IFLA_LINK, &parent_index.to_ne_bytes())
            .bytes(IFLA_GROUP, &group.to_ne_bytes())
            .nested(IFLA_LINKINFO, info);
        Self::new(RTM_NEWLINK, CREATE, link_header(0, 0), attributes)
    }

    /// `ip link set <interface> group <group> up`
    #[must_use]
    pub fn set_up(index: u32, group: u32) -> Self {
        let attributes = Attributes::new().bytes(IFLA_GROUP, &group.to_ne_bytes());
        Self::new(RTM_SETLINK, NLM_F_ACK, link_header(index, IFF_UP), attributes)
    }

    /// `ip link delete <interface>`
    #[must_use]
    pub fn delete_link(index: u32) -> Self {
        Self::new(RTM_DELLINK, NLM_F_ACK, link_header(index, 0), Attributes::new())
    }

    /// Sets `rp_filter` of an interface without /proc/sys, which is read-only in a pod.
    #[must_use]
    pub fn set_rp_filter(index: u32, value: u32) -> Self {
        let setting = Attributes::new().bytes(IPV4_DEVCONF_RP_FILTER, &value.to_ne_bytes());
        let ipv4 = Attributes::new().nested(IFLA_INET_CONF, setting);
        let by_family = Attributes::new().nested(AF_INET.into(), ipv4);
        let attributes = Attributes::new().nested(IFLA_AF_SPEC, by_family);
        Self::new(RTM_SETLINK, NLM_F_ACK, link_header(index, 0), attributes)
    }

    /// `ip address show dev <interface>`
    #[must_use]
    pub fn list_addresses(index: u32) -> Self {
        let header = [[0; 4], index.to_ne_bytes()].concat();
        Self::new(RTM_GETADDR, NLM_F_DUMP, header, Attributes::new())
    }

    /// Adds [`PLACEHOLDER_ADDRESS`] to an interface.
    #[must_use]
    pub fn add_placeholder(index: u32) -> Self {
        Self::placeholder(RTM_NEWADDR, CREATE, index)
    }

    /// Deletes [`PLACEHOLDER_ADDRESS`] from an interface.
    #[must_use]
    pub fn delete_placeholder(index: u32) -> Self {
        Self::placeholder(RTM_DELADDR, NLM_F_ACK, index)
    }

    fn placeholder(kind: u16, flags: u16, index: u32) -> Self {
        let header = [[AF_INET, 32, 0, RT_SCOPE_HOST], index.to_ne_bytes()].concat();
        let attributes = Attributes::new().bytes(IFA_LOCAL, &octets(PLACEHOLDER_ADDRESS));
        Self::new(kind, flags, header, attributes)
    }

    /// `ip rule show`, for all families.
    #[must_use]
    pub fn list_rules() -> Self {
        Self::new(RTM_GETRULE, NLM_F_DUMP, vec![0; 12], Attributes::new())
    }

    /// `ip rule add`
    #[must_use]
    pub fn add_rule(rule: &RoutingRule) -> Self {
        Self::rule(RTM_NEWRULE, CREATE, rule)
    }

    /// `ip rule delete`
    #[must_use]
    pub fn delete_rule(rule: &RoutingRule) -> Self {
        Self::rule(RTM_DELRULE, NLM_F_ACK, rule)
    }

    fn rule(kind: u16, flags: u16, rule: &RoutingRule) -> Self {
        let header = [[family_number(rule.family), 0, 0, 0], [0, 0, 0, FR_ACT_TO_TBL], [0; 4]];
        let mut attributes = Attributes::new()
            .bytes(FRA_PRIORITY, &priority(rule).to_ne_bytes())
            .bytes(FRA_FWMARK, &rule.mark.value.to_ne_bytes())
            .bytes(FRA_FWMASK, &rule.mark.mask.to_ne_bytes())
            .bytes(FRA_TABLE, &rule.table.to_ne_bytes())
            .bytes(FRA_PROTOCOL, &[RTPROT_KERNEL]);
        if let Some(interface) = &rule.interface {
            attributes = attributes.string(FRA_IIFNAME, &interface.0);
        }
        if rule.skips_default_route {
            attributes = attributes.bytes(FRA_SUPPRESS_PREFIXLEN, &0_u32.to_ne_bytes());
        }
        Self::new(kind, flags, header.concat(), attributes)
    }

    /// `ip route show table <table>`
    #[must_use]
    pub fn list_routes(family: Family, table: u32) -> Self {
        let header = [[family_number(family), 0, 0, 0], [0; 4], [0; 4]].concat();
        let attributes = Attributes::new().bytes(RTA_TABLE, &table.to_ne_bytes());
        Self::new(RTM_GETROUTE, NLM_F_DUMP, header, attributes)
    }

    /// `ip route show table all dev <interface>`
    #[must_use]
    pub fn list_interface_routes(family: Family, index: u32) -> Self {
        let header = [[family_number(family), 0, 0, 0], [0; 4], [0; 4]].concat();
        let attributes = Attributes::new().bytes(RTA_OIF, &index.to_ne_bytes());
        Self::new(RTM_GETROUTE, NLM_F_DUMP, header, attributes)
    }

    /// `ip route replace`
    #[must_use]
    pub fn replace_route(route: &Route) -> Self {
        Self::route(RTM_NEWROUTE, CREATE_OR_REPLACE, route)
    }

    /// `ip route delete`
    #[must_use]
    pub fn delete_route(route: &Route) -> Self {
        Self::route(RTM_DELROUTE, NLM_F_ACK, route)
    }

    fn route(kind: u16, flags: u16, route: &Route) -> Self {
        let (attribute, ip, header) = match route.target {
            RouteTarget::Subnet(subnet) => {
                let header = route_header(subnet.addr(), subnet.prefix_len(), RT_SCOPE_LINK, 0);
                (RTA_DST, subnet.addr(), header)
            }
            RouteTarget::DefaultVia(gateway) => {
                (RTA_GATEWAY, gateway, route_header(gateway, 0, RT_SCOPE_UNIVERSE, RTNH_F_ONLINK))
            }
        };
        let attributes = Attributes::new()
            .bytes(attribute, &octets(ip))
            .bytes(RTA_TABLE, &route.table.to_ne_bytes())
            .bytes(RTA_OIF, &route.interface_index.to_ne_bytes())
            .bytes(RTA_PRIORITY, &route.metric.to_ne_bytes());
        Self::new(kind, flags, header, attributes)
    }
}

/// Encodes `ifinfomsg`, which sets `flags` and leaves the others alone.
fn link_header(index: u32, flags: u32) -> Vec<u8> {
    [0, index, flags, flags].map(u32::to_ne_bytes).concat()
}

fn route_header(ip: IpAddr, prefix_len: u8, scope: u8, flags: u32) -> Vec<u8> {
    let family = family_number(Family::of(ip));
    [[family, prefix_len, 0, 0], [0, RTPROT_KERNEL, scope, RTN_UNICAST], flags.to_ne_bytes()]
        .concat()
}

const fn priority(rule: &RoutingRule) -> u32 {
    if rule.interface.is_some() { INTERFACE_RULE_PRIORITY } else { TABLE_RULE_PRIORITY }
}

const fn family_number(family: Family) -> u8 {
    match family {
        Family::V4 => AF_INET,
        Family::V6 => AF_INET6,
    }
}

fn octets(ip: IpAddr) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

/// Decodes the `body` of a message about an interface.
#[must_use]
pub fn decode_link(body: &[u8]) -> Option<Link> {
    let (header, attributes) = body.split_at_checked(16)?;
    let settings = nested_attribute(attributes, &[IFLA_AF_SPEC, AF_INET.into(), IFLA_INET_CONF]);
    // The kernel reports these as an array, which begins with setting 1.
    let rp_filter_offset = usize::from(IPV4_DEVCONF_RP_FILTER - 1) * 4;
    Some(Link {
        name: InterfaceName(parse_string(nested_attribute(attributes, &[IFLA_IFNAME])?)),
        index: u32_at(header, 4)?,
        is_up: u32_at(header, 8)? & IFF_UP != 0,
        has_master: u32_attribute(attributes, IFLA_MASTER).is_some(),
        group: u32_attribute(attributes, IFLA_GROUP).unwrap_or_default(),
        vlan: decode_vlan(attributes),
        rp_filter: settings.and_then(|settings| u32_at(settings, rp_filter_offset)),
    })
}

fn decode_vlan(attributes: &[u8]) -> Option<(u32, u16)> {
    if parse_string(nested_attribute(attributes, &[IFLA_LINKINFO, IFLA_INFO_KIND])?) != "vlan" {
        return None;
    }
    let id = nested_attribute(attributes, &[IFLA_LINKINFO, IFLA_INFO_DATA, IFLA_VLAN_ID])?;
    Some((u32_attribute(attributes, IFLA_LINK)?, u16::from_ne_bytes(*id.first_chunk()?)))
}

/// Returns the index of the interface if `body` is about an address that a person or a program has configured there. The kernel
/// itself adds link-local addresses, and IPv6 addresses with a lifetime and a prefix of 64 bits from router advertisements.
#[must_use]
pub fn decode_configured_address(body: &[u8]) -> Option<u32> {
    const IFA_F_PERMANENT: u8 = 0x80;
    let [family, prefix_len, flags, scope] = *body.first_chunk::<4>()?;
    let is_advertised = family == AF_INET6 && prefix_len == 64 && flags & IFA_F_PERMANENT == 0;
    if scope != RT_SCOPE_UNIVERSE || is_advertised {
        return None;
    }
    u32_at(body, 4)
}

/// Decodes the `body` of a message about a rule; `None` if this program makes no such rules.
#[must_use]
pub fn decode_rule(body: &[u8]) -> Option<RoutingRule> {
    let (header, attributes) = body.split_at_checked(12)?;
    let family = match *header.first()? {
        AF_INET => Family::V4,
        AF_INET6 => Family::V6,
        _ => return None,
    };
    let interface = nested_attribute(attributes, &[FRA_IIFNAME]).map(parse_string);
    let rule = RoutingRule {
        family,
        interface: interface.map(InterfaceName),
        table: u32_attribute(attributes, FRA_TABLE)?,
        mark: Mark {
            value: u32_attribute(attributes, FRA_FWMARK)?,
            mask: u32_attribute(attributes, FRA_FWMASK)?,
        },
        skips_default_route: u32_attribute(attributes, FRA_SUPPRESS_PREFIXLEN) == Some(0),
    };
    if u32_attribute(attributes, FRA_PRIORITY)? != priority(&rule) {
        return None;
    }
    Some(rule)
}

/// Decodes the `body` of a message about a route; `None` if this program makes no such routes.
#[must_use]
pub fn decode_route(body: &[u8]) -> Option<Route> {
    let (header, attributes) = body.split_first_chunk::<12>()?;
    let [_, prefix_len, _, _, _, protocol, ..] = *header;
    if protocol != RTPROT_KERNEL {
        return None;
    }
    let target = match (ip_attribute(attributes, RTA_DST), ip_attribute(attributes, RTA_GATEWAY)) {
        (Some(subnet), None) => RouteTarget::Subnet(IpNet::new(subnet, prefix_len).ok()?),
        (None, Some(gateway)) => RouteTarget::DefaultVia(gateway),
        _ => return None,
    };
    Some(Route {
        table: u32_attribute(attributes, RTA_TABLE)?,
        target,
        interface_index: u32_attribute(attributes, RTA_OIF)?,
        metric: u32_attribute(attributes, RTA_PRIORITY)?,
    })
}

/// Returns the gateway of the route in `body`, unless this program makes such routes.
#[must_use]
pub fn decode_foreign_gateway(body: &[u8]) -> Option<IpAddr> {
    if decode_route(body).is_some() {
        return None;
    }
    ip_attribute(body.get(12..)?, RTA_GATEWAY)
}

fn u32_at(octets: &[u8], offset: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*octets.get(offset..)?.first_chunk()?))
}

fn u32_attribute(attributes: &[u8], kind: u16) -> Option<u32> {
    u32_at(nested_attribute(attributes, &[kind])?, 0)
}

fn ip_attribute(attributes: &[u8], kind: u16) -> Option<IpAddr> {
    let value = nested_attribute(attributes, &[kind])?;
    if let Ok(ipv4) = <[u8; 4]>::try_from(value) {
        return Some(ipv4.into());
    }
    <[u8; 16]>::try_from(value).ok().map(IpAddr::from)
}
