//! A whole configuration for BIRD 2.

use crate::router_config::side::{Neighbor, PASSWORD_PLACEHOLDER, RouterSide};
use types::address::Family;
use types::bgp::peer_options::{BGP_PORT, PeerDistance};
use types::pools::PeerAddress;

/// The protocols kernel below export only routes of BGP, so a router in use has to keep its own.
const HOW_TO_LOAD: &str = "\
# Append this to bird.conf. If that is Debian's unchanged file, delete its protocols device and kernel.
# If BIRD is in use, keep your protocols device, direct, kernel and bfd, and delete those below that you have.
# Each protocol kernel then needs \"merge paths on;\" for ECMP, an export of these routes, and with multihop \"learn;\".";

pub(super) fn lines(side: &RouterSide<'_>) -> Vec<String> {
    let mut lines = vec![
        format!("# {}", side.title()),
        HOW_TO_LOAD.to_owned(),
        "protocol device {}".to_owned(),
    ];
    // BIRD looks up the next hops of distant nodes in its own table.
    let learn = if side.is_multihop() { " learn;" } else { "" };
    if side.is_multihop() {
        lines.push("protocol direct { ipv4; ipv6; }".to_owned());
    }
    for family in side.prefixes.keys() {
        lines.push(format!(
            "protocol kernel {{ merge paths on;{learn} {} {{ export where source = RTS_BGP; }}; }}",
            channel(*family)
        ));
    }
    if let Some(bfd) = side.peer.options.bfd {
        let timers = format!(
            "{{ min rx interval {} ms; min tx interval {} ms; multiplier {}; }};",
            bfd.transmit.as_millis(),
            bfd.receive.as_millis(),
            bfd.multiplier
        );
        lines.push(format!("protocol bfd {{\n  interface \"*\" {timers}\n  multihop {timers}\n}}"));
    }
    for (family, prefixes) in &side.prefixes {
        let patterns: Vec<String> = prefixes.iter().map(|prefix| format!("{prefix}+")).collect();
        lines.extend([
            format!("filter kube_vip_{} {{", channel(*family)),
            format!("  if net !~ [ {} ] then reject;", patterns.join(", ")),
            "  if (65535, 0) ~ bgp_community then bgp_local_pref = 0; # GRACEFUL_SHUTDOWN"
                .to_owned(),
            "  accept;".to_owned(),
            "}".to_owned(),
        ]);
    }
    lines.push("template bgp kube_vip {".to_owned());
    lines.extend(template_options(side).iter().map(|option| format!("  {option};")));
    lines.push("}".to_owned());
    let nodes_as = side.nodes_as;
    for (neighbor, node) in &side.neighbors {
        // A name that stays when nodes are added, so that reloading resets no session.
        let (name, options) = match neighbor {
            Neighbor::Address(ip) => (ip.to_string(), format!("neighbor {ip} as {nodes_as};")),
            Neighbor::Interface(name) => (
                node.clone(),
                format!("neighbor range fe80::/10 as {nodes_as}; interface \"{name}\";"),
            ),
        };
        let name = name.replace(['.', ':', '-'], "_");
        lines.push(format!("protocol bgp node_{name} from kube_vip {{ {options} }} # {node}"));
    }
    lines
}

const fn channel(family: Family) -> &'static str {
    match family {
        Family::V4 => "ipv4",
        Family::V6 => "ipv6",
    }
}

fn template_options(side: &RouterSide<'_>) -> Vec<String> {
    let peer = side.peer;
    // Multihop BFD needs the local address.
    let address = match peer.address {
        PeerAddress::Ip(ip) if side.is_multihop() => format!(" {ip}"),
        _ => String::new(),
    };
    let port = match peer.options.port {
        BGP_PORT => String::new(),
        port => format!(" port {port}"),
    };
    // After an error BIRD would refuse a node for one to five minutes.
    let mut options = vec![
        format!("local{address}{port} as {}", side.router_as()),
        "error wait time 1, 10".to_owned(),
    ];
    match peer.options.distance {
        PeerDistance::TtlSecurity(hops @ 2..) => options.push(format!("multihop {hops}")),
        PeerDistance::Multihop(_) => options.push("multihop".to_owned()),
        _ => options.push("direct".to_owned()),
    }
    if matches!(peer.options.distance, PeerDistance::TtlSecurity(_)) {
        options.push("ttl security on".to_owned());
    }
    if peer.password_file.is_some() {
        options.push(format!("password \"{PASSWORD_PLACEHOLDER}\""));
    }
    if peer.options.bfd.is_some() {
        options.push("bfd on".to_owned());
    }
    if let Some(role) = peer.options.role {
        options.push(format!("local role {}", role.counterpart()).replace('-', "_"));
    }
    for family in side.prefixes.keys() {
        let channel = channel(*family);
        let next_hop = if *family == Family::V4 && side.has_ipv6_session() {
            " extended next hop on;"
        } else {
            ""
        };
        options.push(format!(
            "{channel} {{ import filter kube_vip_{channel}; export none;{next_hop} }}"
        ));
    }
    options
}
