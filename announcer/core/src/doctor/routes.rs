//! Whether clients and this node have a route to each other: the prefixes of the link, and the
//! default route.

use super::{Facts, Finding, Sysctls, announced_vips};
use crate::model::interface::{AddressOwner, HostAddress, InterfaceName};
use crate::model::on_link::{AddressLocation, locate};
use crate::model::state::State;
use crate::planner::Plan;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::{Family, Vip};
use types::text::short_list;

/// Returns the addresses of `interface` that are not ours.
pub(super) fn own_addresses<'a>(
    state: &'a State,
    interface: &'a InterfaceName,
) -> impl Iterator<Item = &'a HostAddress> {
    let on_interface =
        state.network.addresses().iter().filter(move |address| address.interface == *interface);
    on_interface
        .filter(|address| address.owner == AddressOwner::OtherProgram && !address.is_link_local())
}

/// Returns whether the pool of `vip` has a gateway for it. The node then needs no address in that network.
pub(super) fn has_pool_gateway(state: &State, vip: Vip) -> bool {
    let Some(pool) = state.cluster.pools.of(vip) else { return false };
    pool.announcement.gateways.iter().any(|gateway| Family::of(gateway.addr()) == vip.family())
}

/// Returns whether `interface` has no address of `family`, and the node no router for it.
fn lacks_family(state: &State, interface: &InterfaceName, family: Family) -> bool {
    !state.network.has_gateway(family)
        && !own_addresses(state, interface).any(|address| Family::of(address.ip) == family)
}

/// Checks that clients look for `vips` on the link of `interface`.
pub(super) fn check_prefixes(
    state: &State,
    interface: &InterfaceName,
    vips: &BTreeSet<Vip>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for family in [Family::V4, Family::V6] {
        let of_family = vips.iter().filter(|vip| vip.family() == family);
        let vips: Vec<&Vip> = of_family.filter(|vip| !has_pool_gateway(state, **vip)).collect();
        if vips.is_empty() {
            continue;
        }
        if lacks_family(state, interface, family) {
            findings.push(Finding::fails(
                "subnet",
                format!(
                    "{interface} has no {family} address, and this node no {family} default route"
                ),
                format!("this node cannot answer clients of {}", short_list(vips)),
                format!("give {interface} an {family} address of the network"),
            ));
            continue;
        }
        let mut outside = Vec::new();
        let mut deprecated: BTreeMap<IpNet, Vec<&Vip>> = BTreeMap::new();
        for vip in vips {
            match locate(&state.network, interface, vip.ip()) {
                AddressLocation::OnLink => {}
                AddressLocation::InDeprecatedPrefix(prefix) => {
                    deprecated.entry(prefix).or_default().push(vip);
                }
                AddressLocation::OnOtherLink(_)
                | AddressLocation::Unknown
                | AddressLocation::Outside => outside.push(vip),
            }
        }
        findings.extend(outside_finding(state, interface, &outside));
        for (prefix, vips) in deprecated {
            findings.push(deprecated_finding(interface, prefix, &vips));
        }
    }
    findings
}

fn outside_finding(state: &State, interface: &InterfaceName, vips: &[&Vip]) -> Option<Finding> {
    let mut effect =
        "clients send traffic for these addresses to their router instead of this node";
    let mut remedy =
        "use addresses of the interface's subnet, or add a route for them on the router".to_owned();
    match locate(&state.network, interface, vips.first()?.ip()) {
        AddressLocation::OnOtherLink(other) => {
            remedy = format!(
                "{other} has that subnet: set vip_servicesinterface=auto, or name that interface there"
            );
        }
        AddressLocation::Unknown => {
            effect = "this node does not know the subnet of its own address; if these are not in it, clients send \
                      their traffic to the router";
        }
        _ => {}
    }
    let message = format!("no subnet of {interface} contains {}", short_list(vips));
    Some(Finding::warning("subnet", message, effect, remedy).about(vips))
}

fn deprecated_finding(interface: &InterfaceName, prefix: IpNet, vips: &[&Vip]) -> Finding {
    Finding::warning(
        "prefix",
        format!(
            "the router has deprecated {prefix} on {interface}, which contains {}",
            short_list(vips)
        ),
        "only clients in this network may reach these addresses, until the prefix expires",
        "check the uplink of the router; if the prefix has changed, use addresses of the new one",
    )
    .about(vips)
}

/// Returns the addresses that this node announces by BGP or in a routing table, and not by NDP or ARP.
pub(super) fn only_routed_vips(plan: &Plan) -> BTreeSet<Vip> {
    let host_routes =
        plan.routing.routes.keys().filter(|route| route.prefix_len() == route.max_prefix_len());
    let mut vips: BTreeSet<Vip> =
        host_routes.filter_map(|route| Vip::new(route.addr()).ok()).collect();
    vips.extend(plan.routing.table_routes.iter().map(|route| route.vip));
    let on_links = announced_vips(plan);
    vips.retain(|vip| on_links.values().all(|on_link| !on_link.contains(vip)));
    vips
}

/// Checks that this node can answer clients of global IPv6 addresses. A network with only unique
/// local addresses often has no router, and needs none.
pub(super) fn check_ipv6_default_route(
    facts: &Facts,
    interface: &InterfaceName,
    vips: &BTreeSet<Vip>,
) -> Option<Finding> {
    let state = &facts.planner.state().common;
    // An interface without IPv6 has a finding that names that cause.
    if state.network.has_default_route(Family::V6) || lacks_family(state, interface, Family::V6) {
        return None;
    }
    let global = vips.iter().filter(|vip| is_global_ipv6(vip.ip()));
    let vips: Vec<&Vip> = global.filter(|vip| !has_pool_gateway(state, **vip)).collect();
    if vips.is_empty() {
        return None;
    }
    let accept_ra = Sysctls::name("ipv6", interface, "accept_ra");
    let remedy = if facts.sysctls.get("ipv6", &interface.0, "accept_ra") == Some(1) {
        format!(
            "with accept_ra=1 the kernel ignores routers while it forwards: sysctl -w {accept_ra}=2, and keep it in \
             /etc/sysctl.d"
        )
    } else {
        format!(
            "check that the router advertises itself, and that the network manager accepts it (without one: \
             {accept_ra}=2); or add a default route"
        )
    };
    let finding = Finding::warning(
        "defaultRoute",
        "this node has no IPv6 default route in its main routing table",
        format!(
            "clients behind a router get no answer from {}, unless another route leads to them",
            short_list(&vips)
        ),
        remedy,
    );
    Some(finding.about(&vips))
}

/// Returns whether `ip` is in 2000::/3, from which all global unicast addresses are assigned.
const fn is_global_ipv6(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(_) => false,
        IpAddr::V6(ip) => ip.segments()[0] >> 13 == 1,
    }
}
