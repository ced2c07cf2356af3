//! The requests of rtnetlink(7) for VLAN interfaces and policy routing.

use crate::net::rtnetlink::rp_filter_option;
use announcer_core::model::interface::{InterfaceName, PLACEHOLDER_ADDRESS};
use announcer_core::model::vlan::Vlan;
use announcer_core::pool_networks::routing::{Route, RouteTarget, RoutingRule};
use rtnetlink::packet_core::{
    NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_EXCL, NLM_F_REPLACE, NLM_F_REQUEST, NetlinkMessage,
};
use rtnetlink::packet_route::address::{AddressAttribute, AddressMessage, AddressScope};
use rtnetlink::packet_route::link::{InfoKind, LinkAttribute};
use rtnetlink::packet_route::route::{
    RouteAttribute, RouteFlags, RouteMessage, RouteProtocol, RouteScope, RouteType,
};
use rtnetlink::packet_route::rule::{RuleAction, RuleAttribute, RuleMessage};
use rtnetlink::packet_route::{AddressFamily, RouteNetlinkMessage};
use rtnetlink::{LinkMessageBuilder, LinkUnspec, LinkVlan};
use types::address::Family;

/// Protocol of our rules and routes: systemd-networkd removes those of all others.
pub(super) const PROTOCOL: RouteProtocol = RouteProtocol::Kernel;

const CREATE: u16 = NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL;
const CREATE_OR_REPLACE: u16 = NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE;

/// A request. The kernel ends its response with an acknowledgement, an error or the end of a dump.
#[derive(Debug)]
pub(super) struct Request {
    message: RouteNetlinkMessage,
    flags: u16,
}

impl Request {
    const fn new(message: RouteNetlinkMessage, flags: u16) -> Self {
        Self { message, flags }
    }

    /// Encodes the datagram.
    pub(super) fn encode(&self, sequence: u32) -> Vec<u8> {
        let mut message = NetlinkMessage::from(self.message.clone());
        message.header.flags = NLM_F_REQUEST | self.flags;
        message.header.sequence_number = sequence;
        message.finalize();
        let mut datagram = vec![0; message.buffer_len()];
        message.serialize(&mut datagram);
        datagram
    }

    /// `ip link show <name>`
    pub(super) fn get_link(name: &InterfaceName) -> Self {
        let link = LinkUnspec::new_with_name(&name.0).build();
        Self::new(RouteNetlinkMessage::GetLink(link), NLM_F_ACK)
    }

    /// `ip link show type vlan`. A kernel without VLANs lists all interfaces.
    pub(super) fn list_vlans() -> Self {
        let link = LinkMessageBuilder::<LinkVlan>::new_with_info_kind(InfoKind::Vlan).build();
        Self::new(RouteNetlinkMessage::GetLink(link), NLM_F_DUMP)
    }

    /// `ip link add link <parent> name <name> group <group> type vlan id <id>`
    pub(super) fn add_vlan(vlan: &Vlan, parent_index: u32, group: u32) -> Self {
        let link = LinkVlan::new(&vlan.name().0, parent_index, vlan.id).link_group(group).build();
        Self::new(RouteNetlinkMessage::NewLink(link), CREATE)
    }

    /// `ip link set <interface> group <group> up`
    pub(super) fn set_up(index: u32, group: u32) -> Self {
        let link = LinkUnspec::new_with_index(index).link_group(group).up().build();
        Self::new(RouteNetlinkMessage::SetLink(link), NLM_F_ACK)
    }

    /// `ip link delete <interface>`
    pub(super) fn delete_link(index: u32) -> Self {
        let link = LinkUnspec::new_with_index(index).build();
        Self::new(RouteNetlinkMessage::DelLink(link), NLM_F_ACK)
    }

    /// Sets `rp_filter` of an interface.
    pub(super) fn set_rp_filter(index: u32, value: u32) -> Self {
        let options = LinkAttribute::AfSpecUnspec(vec![rp_filter_option(value)]);
        let link = LinkUnspec::new_with_index(index).append_extra_attribute(options).build();
        Self::new(RouteNetlinkMessage::SetLink(link), NLM_F_ACK)
    }

    /// `ip address show dev <interface>`
    pub(super) fn list_addresses(index: u32) -> Self {
        let mut filter = AddressMessage::default();
        filter.header.index = index;
        Self::new(RouteNetlinkMessage::GetAddress(filter), NLM_F_DUMP)
    }

    /// Adds [`PLACEHOLDER_ADDRESS`] to an interface.
    pub(super) fn add_placeholder(index: u32) -> Self {
        Self::new(RouteNetlinkMessage::NewAddress(placeholder_message(index)), CREATE)
    }

    /// Deletes [`PLACEHOLDER_ADDRESS`] from an interface.
    pub(super) fn delete_placeholder(index: u32) -> Self {
        Self::new(RouteNetlinkMessage::DelAddress(placeholder_message(index)), NLM_F_ACK)
    }

    /// `ip rule show`, for all families.
    pub(super) fn list_rules() -> Self {
        Self::new(RouteNetlinkMessage::GetRule(RuleMessage::default()), NLM_F_DUMP)
    }

    /// `ip rule add`
    pub(super) fn add_rule(rule: &RoutingRule) -> Self {
        Self::new(RouteNetlinkMessage::NewRule(rule_message(rule)), CREATE)
    }

    /// `ip rule delete`
    pub(super) fn delete_rule(rule: &RoutingRule) -> Self {
        Self::new(RouteNetlinkMessage::DelRule(rule_message(rule)), NLM_F_ACK)
    }

    /// `ip route show table <table>`
    pub(super) fn list_routes(family: Family, table: u32) -> Self {
        Self::list_routes_with(family, RouteAttribute::Table(table))
    }

    /// `ip route show table all dev <interface>`
    pub(super) fn list_interface_routes(family: Family, index: u32) -> Self {
        Self::list_routes_with(family, RouteAttribute::Oif(index))
    }

    fn list_routes_with(family: Family, attribute: RouteAttribute) -> Self {
        let mut filter = RouteMessage::default();
        filter.header.address_family = address_family(family);
        filter.attributes.push(attribute);
        Self::new(RouteNetlinkMessage::GetRoute(filter), NLM_F_DUMP)
    }

    /// `ip route replace`
    pub(super) fn replace_route(route: &Route) -> Self {
        Self::new(RouteNetlinkMessage::NewRoute(route_message(route)), CREATE_OR_REPLACE)
    }

    /// `ip route delete`
    pub(super) fn delete_route(route: &Route) -> Self {
        Self::new(RouteNetlinkMessage::DelRoute(route_message(route)), NLM_F_ACK)
    }
}

fn placeholder_message(index: u32) -> AddressMessage {
    let mut message = AddressMessage::default();
    message.header.family = AddressFamily::Inet;
    message.header.prefix_len = 32;
    message.header.scope = AddressScope::Host;
    message.header.index = index;
    message.attributes.push(AddressAttribute::Local(PLACEHOLDER_ADDRESS));
    message
}

fn rule_message(rule: &RoutingRule) -> RuleMessage {
    let mut message = RuleMessage::default();
    message.header.family = address_family(rule.family);
    message.header.action = RuleAction::ToTable;
    message.attributes = vec![
        RuleAttribute::Priority(rule.priority()),
        RuleAttribute::FwMark(rule.mark.value),
        RuleAttribute::FwMask(rule.mark.mask),
        RuleAttribute::Table(rule.table),
        RuleAttribute::Protocol(PROTOCOL),
    ];
    if let Some(interface) = &rule.interface {
        message.attributes.push(RuleAttribute::Iifname(interface.0.clone()));
    }
    if rule.skips_default_route {
        message.attributes.push(RuleAttribute::SuppressPrefixLen(0));
    }
    message
}

fn route_message(route: &Route) -> RouteMessage {
    let mut message = RouteMessage::default();
    message.header.protocol = PROTOCOL;
    message.header.kind = RouteType::Unicast;
    message.attributes = vec![
        RouteAttribute::Table(route.table),
        RouteAttribute::Oif(route.interface_index),
        RouteAttribute::Priority(route.metric),
    ];
    match route.target {
        RouteTarget::Subnet(subnet) => {
            message.header.address_family = address_family(Family::of(subnet.addr()));
            message.header.destination_prefix_length = subnet.prefix_len();
            message.header.scope = RouteScope::Link;
            message.attributes.push(RouteAttribute::Destination(subnet.addr().into()));
        }
        RouteTarget::DefaultVia(gateway) => {
            message.header.address_family = address_family(Family::of(gateway));
            message.header.scope = RouteScope::Universe;
            message.header.flags = RouteFlags::Onlink;
            message.attributes.push(RouteAttribute::Gateway(gateway.into()));
        }
    }
    message
}

const fn address_family(family: Family) -> AddressFamily {
    match family {
        Family::V4 => AddressFamily::Inet,
        Family::V6 => AddressFamily::Inet6,
    }
}
