//! Picks from the kernel's responses the addresses, rules and routes that matter to the networks of pools.

use crate::net::rtnetlink::{NetlinkEvent, decode_message};
use crate::pool_networks::requests::PROTOCOL;
use announcer_core::model::interface::InterfaceName;
use announcer_core::pool_networks::routing::{Mark, Route, RouteTarget, RoutingRule};
use announcer_core::wire::netlink::RawMessage;
use ipnet::IpNet;
use rtnetlink::packet_core::Parseable;
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::route::{RouteAddress, RouteAttribute, RouteMessage};
use rtnetlink::packet_route::rule::{RuleAttribute, RuleMessage};
use std::net::IpAddr;
use types::address::Family;

/// Returns the index of the interface if `message` is about an address that a person or a program has configured there. The kernel
/// itself adds link-local addresses, and IPv6 addresses with a lifetime and a prefix of 64 bits from router advertisements.
pub(super) fn decode_configured_address(message: &RawMessage<'_>) -> Option<u32> {
    let NetlinkEvent::AddressUpdated(address) = decode_message(message)? else { return None };
    let is_advertised = address.ip.is_ipv6() && address.length == 64 && !address.permanent;
    if address.scope != libc::RT_SCOPE_UNIVERSE || is_advertised {
        return None;
    }
    Some(address.index)
}

/// Decodes a message about a rule; `None` if this program makes no such rules.
pub(super) fn decode_rule(message: &RawMessage<'_>) -> Option<RoutingRule> {
    let message = RuleMessage::parse(message.body).ok()?;
    let family = match message.header.family {
        AddressFamily::Inet => Family::V4,
        AddressFamily::Inet6 => Family::V6,
        _ => return None,
    };
    let (mut interface, mut table, mut priority) = (None, None, None);
    let (mut mark, mut mask) = (None, None);
    let mut skips_default_route = false;
    for attribute in message.attributes {
        match attribute {
            RuleAttribute::Iifname(name) => interface = Some(InterfaceName(name)),
            RuleAttribute::Table(value) => table = Some(value),
            RuleAttribute::Priority(value) => priority = Some(value),
            RuleAttribute::FwMark(value) => mark = Some(value),
            RuleAttribute::FwMask(value) => mask = Some(value),
            RuleAttribute::SuppressPrefixLen(length) => skips_default_route = length == 0,
            _ => {}
        }
    }
    let mark = Mark { value: mark?, mask: mask? };
    let rule = RoutingRule { family, interface, table: table?, mark, skips_default_route };
    if priority != Some(rule.priority()) {
        return None;
    }
    Some(rule)
}

/// Decodes a message about a route; `None` if this program makes no such routes.
pub(super) fn decode_route(message: &RawMessage<'_>) -> Option<Route> {
    own_route(&RouteMessage::parse(message.body).ok()?)
}

/// Returns the gateway of the route in `message`, unless this program makes such routes.
pub(super) fn decode_foreign_gateway(message: &RawMessage<'_>) -> Option<IpAddr> {
    let message = RouteMessage::parse(message.body).ok()?;
    if own_route(&message).is_some() {
        return None;
    }
    gateway(&message)
}

fn own_route(message: &RouteMessage) -> Option<Route> {
    if message.header.protocol != PROTOCOL {
        return None;
    }
    let (mut destination, mut table, mut index, mut metric) = (None, None, None, None);
    for attribute in &message.attributes {
        match attribute {
            RouteAttribute::Destination(address) => destination = ip(address),
            RouteAttribute::Table(value) => table = Some(*value),
            RouteAttribute::Oif(value) => index = Some(*value),
            RouteAttribute::Priority(value) => metric = Some(*value),
            _ => {}
        }
    }
    let length = message.header.destination_prefix_length;
    let target = match (destination, gateway(message)) {
        (Some(subnet), None) => RouteTarget::Subnet(IpNet::new(subnet, length).ok()?),
        (None, Some(gateway)) => RouteTarget::DefaultVia(gateway),
        _ => return None,
    };
    Some(Route { table: table?, target, interface_index: index?, metric: metric? })
}

fn gateway(message: &RouteMessage) -> Option<IpAddr> {
    message.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Gateway(address) => ip(address),
        _ => None,
    })
}

fn ip(address: &RouteAddress) -> Option<IpAddr> {
    match address {
        RouteAddress::Inet(ip) => Some((*ip).into()),
        RouteAddress::Inet6(ip) => Some((*ip).into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::{decode_route, decode_rule};
    use crate::pool_networks::requests::Request;
    use announcer_core::model::interface::InterfaceName;
    use announcer_core::pool_networks::plan::GatewayNetwork;
    use announcer_core::pool_networks::routing::Numbering;
    use announcer_core::wire::netlink::{RawMessage, RawMessages};

    fn decoded<T>(request: &Request, decode: fn(&RawMessage<'_>) -> Option<T>) -> Option<T> {
        decode(&RawMessages::new(&request.encode(1)).flatten().next()?)
    }

    #[test]
    fn rules_and_routes_are_decoded_as_they_were_encoded() {
        let gateways = ["203.0.113.1/24", "2001:db8::1/64"];
        let network = GatewayNetwork {
            interface: InterfaceName("eth0".to_owned()),
            gateways: gateways.iter().map(|gateway| gateway.parse().unwrap()).collect(),
            carries_node_traffic: true,
        };
        let numbering = Numbering::new("svc", 0x1070);
        let rules = numbering.rules(1, &network);
        let routes = numbering.routes(1, &network, 3, Some(1));

        assert_eq!((rules.len(), routes.len()), (4, 4));
        for rule in rules {
            assert_eq!(decoded(&Request::add_rule(&rule), decode_rule), Some(rule));
        }
        for route in routes {
            assert_eq!(decoded(&Request::replace_route(&route), decode_route), Some(route));
        }
    }
}
