//! Each address has one permitted owner, or the right routes, and `vipHost` says so. Nodes and
//! routers have nothing else.

use super::Violations;
use crate::random_walk::config::{Mode, Pool};
use crate::random_walk::network::RouterName;
use crate::random_walk::objects::Nodes;
use crate::random_walk::snapshot::{SeenService, Snapshot};
use std::collections::BTreeSet;
use std::net::IpAddr;
use types::annotations::VIP_HOST;

/// The nodes that may announce an address.
pub(in crate::random_walk) struct Candidates {
    pub(in crate::random_walk) nodes: Nodes,
    /// Whether all are equally good. The manual does not rank them if Services with different pods
    /// share the address, or with egress.
    is_exact: bool,
}

pub(super) fn check(snapshot: &Snapshot, found: &mut Violations) {
    let mut served = BTreeSet::new();
    for service in snapshot.served() {
        for address in &service.addresses {
            served.insert(*address);
            if let Err((promise, text)) = check_address(snapshot, service, *address) {
                let decider = snapshot.decider(service);
                let text = format!("{address}, announced by {decider:?}, {text}");
                found.insert(format!("{promise} of {}", service.name), text);
            }
        }
    }
    let routed = snapshot.next_hops.keys().map(|(_, address)| address);
    for address in snapshot.holders.keys().chain(routed).filter(|ip| !served.contains(ip)) {
        let text = format!("it is for no served Service, and on {:?}", snapshot.owners(*address));
        found.insert(format!("withdrawal of {address}"), text);
    }
    for service in snapshot.services.iter().filter(|service| !snapshot.is_served(service)) {
        if let Some(host) = service.annotation(VIP_HOST) {
            let text = format!("it is not served, and names {host}");
            found.insert(format!("vipHost of {}", service.name), text);
        }
    }
    check_gateways(snapshot, found);
}

/// The error has the name of the promise, and what was seen.
fn check_address(
    snapshot: &Snapshot,
    service: &SeenService,
    address: IpAddr,
) -> Result<(), (&'static str, String)> {
    let rules = snapshot.rules(service);
    let mut group = snapshot.group_of(service);
    let has_egress = group.iter().any(|it| it.manifest.has_egress() && snapshot.has_pods(it));
    let is_ecmp = rules.mode() == Mode::Bgp && !has_egress;
    let users: Vec<_> =
        group.iter().copied().filter(|it| it.addresses.contains(&address)).collect();
    if is_ecmp {
        group.clone_from(&users);
    }
    let peers = snapshot.objects.config.peers_of(&rules);
    let mut placement = rules.clone();
    if rules.mode() == Mode::Bgp && has_egress && peers.is_empty() {
        // docs/reference/health.md, "Candidates": the condition on peers does not apply to a pool without any. So the Service
        // has an owner, chosen as in layer 2, and no router gets a route.
        placement.announce = Some(Mode::Layer2);
    }
    let mut candidates = candidates(snapshot, &group, &placement);
    if !users.iter().any(|user| snapshot.has_pods(user)) {
        candidates.nodes.clear();
    }
    let permitted = &candidates.nodes;

    let holders = snapshot.holders.get(&address).cloned().unwrap_or_default();
    let interface = rules.interface.unwrap_or("eth0");
    let is_right = match holders.as_slice() {
        [] => !rules.is_layer2() || permitted.is_empty(),
        [(node, link)] => rules.is_layer2() && permitted.contains(node) && link == interface,
        _ => false,
    };
    if !is_right {
        return Err(("owner", format!("is on {holders:?}; candidates are {permitted:?}")));
    }

    let hosts: Vec<_> = users.iter().filter_map(|user| user.annotation(VIP_HOST)).collect();
    let announcing: Nodes = if rules.is_layer2() {
        snapshot.owners(address)
    } else if is_ecmp {
        permitted.clone()
    } else {
        permitted.iter().copied().filter(|node| hosts.contains(node)).collect()
    };
    if announcing.is_empty() && !permitted.is_empty() {
        return Err(("owner", format!("has the owner {hosts:?}; candidates are {permitted:?}")));
    }
    let owner = announcing.first().copied().filter(|_| !is_ecmp && snapshot.has_pods(service));
    let host = service.annotation(VIP_HOST);
    if host != owner {
        return Err(("vipHost", format!("has the owner {owner:?}, and vipHost names {host:?}")));
    }

    for router in RouterName::ALL {
        let with_session = peers.get(&router).map(|peer| snapshot.objects.selected(peer.nodes));
        let expected = &announcing & &with_session.unwrap_or_default();
        let next_hops = snapshot.routed_to(router, address);
        let may_be_fewer = is_ecmp && !candidates.is_exact;
        if next_hops != expected && !(may_be_fewer && next_hops.is_subset(&expected)) {
            return Err((
                "routes",
                format!("is routed by {router:?} to {next_hops:?}, not {expected:?}"),
            ));
        }
    }
    Ok(())
}

/// Returns the candidates for an address of the Services in `group`.
pub(in crate::random_walk) fn candidates(
    snapshot: &Snapshot,
    group: &[&SeenService],
    rules: &Pool,
) -> Candidates {
    let objects = &snapshot.objects;
    let mut nodes = objects.selected(rules.nodes);
    if rules.mode() == Mode::None {
        nodes.clear();
    }
    if rules.mode() == Mode::Bgp {
        let peers = objects.config.peers_of(rules);
        nodes.retain(|node| peers.values().any(|peer| objects.selected(peer.nodes).contains(node)));
    }
    let local = group.iter().filter(|it| it.manifest.is_local && snapshot.has_pods(it));
    let local_apps: BTreeSet<_> = local.map(|service| service.manifest.app).collect();
    if !local_apps.is_empty() {
        nodes.retain(|node| {
            local_apps.iter().any(|app| objects.endpoints_of(app).serving().contains(node))
        });
    }
    if local_apps.len() > 1 || group.iter().any(|service| service.manifest.has_egress()) {
        return Candidates { nodes, is_exact: false };
    }
    let ready = local_apps.first().map(|app| objects.endpoints_of(app).ready);
    let is_terminating = |node: &str| ready.as_ref().is_some_and(|ready| !ready.contains(node));
    let nodes = if rules.mode() == Mode::Bgp {
        best(&best(&nodes, is_terminating), |node| objects.is_cordoned(node))
    } else {
        best(&nodes, |node| objects.is_cordoned(node) || is_terminating(node))
    };
    Candidates { nodes, is_exact: true }
}

/// Returns the `nodes` that are not worse, or all if there is no such node.
pub(in crate::random_walk) fn best(nodes: &Nodes, is_worse: impl Fn(&str) -> bool) -> Nodes {
    let better: Nodes = nodes.iter().copied().filter(|node| !is_worse(node)).collect();
    if better.is_empty() { nodes.clone() } else { better }
}

fn check_gateways(snapshot: &Snapshot, found: &mut Violations) {
    let objects = &snapshot.objects;
    for (node, gateways) in &snapshot.gateways {
        let pools = objects.config.pools.values();
        let pools =
            pools.filter(|pool| pool.is_layer2() && objects.selected(pool.nodes).contains(node));
        let expected: BTreeSet<_> = pools.flat_map(Pool::gateways).collect();
        if *gateways != expected {
            found.insert(format!("gateways of {node}"), format!("{gateways:?}, not {expected:?}"));
        }
    }
}
