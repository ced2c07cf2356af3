//! The configuration for FRR. It changes nothing for other neighbors but the number of paths.

use crate::router_config::side::{Neighbor, PASSWORD_PLACEHOLDER, RouterSide, plain_name};
use types::address::Family;
use types::bgp::peer_options::{BGP_PORT, PeerDistance};

/// FRR refuses more paths than it was built for, which is 16 by default.
const MAX_PATHS: u8 = 16;

pub(super) fn lines(side: &RouterSide<'_>) -> Vec<String> {
    let group = group_name(side);
    let mut lines = vec![format!("! {}", side.title())];
    let port = side.peer.options.port;
    if port != BGP_PORT {
        lines.push(format!("! bgpd has to listen on port {port} (--bgp_port)."));
    }
    if let Some(bfd) = side.peer.options.bfd {
        lines.extend([
            "! /etc/frr/daemons needs bfdd=yes.".to_owned(),
            "bfd".to_owned(),
            format!(" profile {group}"),
            format!("  receive-interval {}", bfd.transmit.as_millis()),
            format!("  transmit-interval {}", bfd.receive.as_millis()),
            format!("  detect-multiplier {}", bfd.multiplier.get().max(2)),
            // No `exit`: a bgpd that reads the file itself skips this block, and would stop reading there.
            "!".to_owned(),
        ]);
    }
    lines.push(format!("router bgp {}", side.router_as()));
    lines.extend(group_options(side).iter().map(|option| format!(" neighbor {group} {option}")));
    for (neighbor, node) in &side.neighbors {
        let (name, kind) = match neighbor {
            Neighbor::Address(ip) => (ip.to_string(), ""),
            Neighbor::Interface(name) => (name.clone(), " interface"),
        };
        lines.push(format!(" neighbor {name}{kind} peer-group {group}"));
        lines.push(format!(" neighbor {name} description {node}"));
    }
    for family in side.prefixes.keys() {
        lines.extend([
            format!(" address-family {} unicast", family.to_string().to_lowercase()),
            format!("  neighbor {group} activate"),
            format!("  neighbor {group} prefix-list {group}-pools in"),
            format!("  neighbor {group} prefix-list {group}-nothing out"),
            format!("  maximum-paths {}{MAX_PATHS}", if side.is_internal() { "ibgp " } else { "" }),
            " exit-address-family".to_owned(),
        ]);
    }
    if !side.prefixes.contains_key(&Family::V4) {
        // FRR activates IPv4 for every neighbor by default, and without IPv4 prefixes that family would have
        // no filter.
        lines.push(" address-family ipv4 unicast".to_owned());
        lines.push(format!("  no neighbor {group} activate"));
        lines.push(" exit-address-family".to_owned());
    }
    lines.push("exit".to_owned());
    lines.extend(prefix_lists(side));
    lines
}

/// Returns the name of the peer group, the BFD profile and the prefix lists. Two peers may be the same router.
fn group_name(side: &RouterSide<'_>) -> String {
    format!("kube-vip-{}", plain_name(&side.peer.name))
}

fn group_options(side: &RouterSide<'_>) -> Vec<String> {
    let group = group_name(side);
    let peer = side.peer;
    let mut options = vec!["peer-group".to_owned(), format!("remote-as {}", side.nodes_as)];
    if peer.password_file.is_some() {
        options.push(format!("password {PASSWORD_PLACEHOLDER}"));
    }
    if peer.options.bfd.is_some() {
        options.push("bfd".to_owned());
        options.push(format!("bfd profile {group}"));
    }
    if matches!(peer.options.distance, PeerDistance::Multihop(_)) && !side.is_internal() {
        options.push("ebgp-multihop".to_owned());
    }
    if let PeerDistance::TtlSecurity(hops) = peer.options.distance {
        options.push(format!("ttl-security hops {hops}"));
    }
    if let Some(role) = peer.options.role {
        options.push(format!("local-role {}", role.counterpart()));
    }
    if side.has_ipv6_session() {
        options.push("capability extended-nexthop".to_owned());
    }
    options
}

fn prefix_lists(side: &RouterSide<'_>) -> Vec<String> {
    let group = group_name(side);
    let mut lines = Vec::new();
    for (family, prefixes) in &side.prefixes {
        let list = if *family == Family::V4 { "ip prefix-list" } else { "ipv6 prefix-list" };
        // Without sequence numbers, so that loading a later output replaces no entry.
        for prefix in prefixes {
            let longest = prefix.max_prefix_len();
            let longer = if prefix.prefix_len() < longest {
                format!(" le {longest}")
            } else {
                String::new()
            };
            lines.push(format!("{list} {group}-pools permit {prefix}{longer}"));
        }
        lines.push(format!("{list} {group}-nothing deny any"));
    }
    lines
}
