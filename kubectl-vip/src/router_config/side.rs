//! What a router has to know of the cluster. Only numbers, addresses and [`plain_name`]s get into a configuration, so no text from the
//! cluster can add to it.

use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::Family;
use types::bgp::AsNumber;
use types::bgp::peer_options::PeerDistance;
use types::kubernetes::{Node, Service};
use types::pools::{
    AnnounceMode, NamedPeer, PEER_PREFIX, PeerAddress, PeerSource, Pools, Recipients,
};
use types::text::short_list;

pub(super) const PASSWORD_PLACEHOLDER: &str = "REPLACE-WITH-THE-PASSWORD";
const AS_PLACEHOLDER: &str = "REPLACE-WITH-THE-AS";
/// Longest name in a comment.
const MAX_NAME_LEN: usize = 63;

/// How the router finds a node.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Neighbor {
    Address(IpAddr),
    /// Unnumbered, with a placeholder for the interface of the router.
    Interface(String),
}

pub(super) struct RouterSide<'a> {
    pub(super) peer: &'a NamedPeer,
    pub(super) nodes_as: AsNumber,
    /// With the name of its node.
    pub(super) neighbors: BTreeMap<Neighbor, String>,
    /// What the router accepts, with all longer prefixes.
    pub(super) prefixes: BTreeMap<Family, Vec<IpNet>>,
    /// What the user has to fill in or check.
    pub(super) notes: Vec<String>,
}

impl<'a> RouterSide<'a> {
    pub(super) fn new(
        peer: &'a NamedPeer,
        nodes_as: AsNumber,
        prefixes: Vec<IpNet>,
        nodes: impl Iterator<Item = Node>,
    ) -> Result<Self, String> {
        let mut side = Self {
            peer,
            nodes_as,
            neighbors: BTreeMap::new(),
            prefixes: BTreeMap::new(),
            notes: notes(peer),
        };
        for prefix in prefixes {
            side.prefixes.entry(Family::of(prefix.addr())).or_default().push(prefix);
        }
        for node in nodes {
            if !peer.nodes.is_empty()
                && !peer.nodes.iter().any(|selector| selector.matches(&node.labels))
            {
                continue;
            }
            let name = plain_name(&node.name.0);
            if let Some(neighbor) = neighbor(peer, &node) {
                side.neighbors.insert(neighbor, name);
            } else {
                side.notes.push(format!(
                    "node {name} is left out: it has no InternalIP of the peer's address family"
                ));
            }
        }
        if side.neighbors.is_empty() {
            return Err(format!(
                "{PEER_PREFIX}{} selects no Node with an InternalIP of its address family",
                peer.name
            ));
        }
        Ok(side)
    }

    /// Returns the first line, without the sign of a comment.
    pub(super) fn title(&self) -> String {
        format!(
            "The router's side of {PEER_PREFIX}{}, from \"kubectl vip router-config\"",
            plain_name(&self.peer.name)
        )
    }

    /// An unnumbered peer need not have its AS in the ConfigMap.
    pub(super) fn router_as(&self) -> String {
        self.peer
            .options
            .peer_as
            .map_or_else(|| AS_PLACEHOLDER.to_owned(), |number| number.to_string())
    }

    pub(super) fn is_multihop(&self) -> bool {
        matches!(
            self.peer.options.distance,
            PeerDistance::Multihop(_) | PeerDistance::TtlSecurity(2..)
        )
    }

    pub(super) fn is_internal(&self) -> bool {
        self.peer.options.peer_as == Some(self.nodes_as)
    }

    /// Returns whether IPv4 routes may come with an IPv6 next hop (RFC 8950).
    pub(super) fn has_ipv6_session(&self) -> bool {
        self.neighbors.keys().any(|neighbor| !matches!(neighbor, Neighbor::Address(IpAddr::V4(_))))
    }
}

fn neighbor(peer: &NamedPeer, node: &Node) -> Option<Neighbor> {
    let mut addresses = node.addresses.iter().copied();
    let address = match (&peer.address, &peer.source) {
        (PeerAddress::Interface(_), _) => {
            return Some(Neighbor::Interface(format!("to-{}", plain_name(&node.name.0))));
        }
        (_, Some(PeerSource::Address(source))) => Some(*source),
        (PeerAddress::Ip(router), _) => addresses.find(|ip| ip.is_ipv4() == router.is_ipv4()),
        (PeerAddress::Gateway, _) => addresses.min_by_key(IpAddr::is_ipv6),
    };
    address.map(Neighbor::Address)
}

fn notes(peer: &NamedPeer) -> Vec<String> {
    let mut notes = Vec::new();
    if peer.password_file.is_some() {
        notes.push(format!("replace {PASSWORD_PLACEHOLDER} by the password in the Secret"));
    }
    if peer.options.peer_as.is_none() {
        notes.push(format!("replace {AS_PLACEHOLDER} by the AS of the router"));
    }
    if matches!(peer.address, PeerAddress::Interface(_)) {
        notes.push("replace each to-NODE by the router's interface to that node".to_owned());
    } else if let Some(PeerSource::Interface(interface)) = &peer.source {
        notes.push(format!("the neighbors are the InternalIPs of the Nodes: correct them if {interface} has other addresses"));
    }
    notes
}

/// Returns `name` without what could end a comment, a word or a string.
pub(super) fn plain_name(name: &str) -> String {
    let is_plain =
        |character: &char| character.is_ascii_alphanumeric() || "-._".contains(*character);
    name.chars().filter(is_plain).take(MAX_NAME_LEN).collect()
}

/// Returns the peer `wanted`, by its NAME or its key; without that the only one.
pub(super) fn choose_peer<'a>(
    pools: &'a Pools,
    wanted: Option<&str>,
) -> Result<&'a NamedPeer, String> {
    let all: BTreeMap<&str, _> = pools.peers().collect();
    if all.is_empty() {
        return Err(format!(
            "the ConfigMap has no key {PEER_PREFIX}NAME; peers in the flags of kube-vip are not read"
        ));
    }
    let chosen = match wanted {
        Some(wanted) => all.get(wanted).or_else(|| all.get(wanted.strip_prefix(PEER_PREFIX)?)),
        None if all.len() == 1 => all.values().next(),
        None => None,
    };
    let peer = chosen.ok_or_else(|| {
        format!("choose a peer with --peer: the ConfigMap has {}", short_list(all.keys()))
    })?;
    peer.as_ref().map_err(ToString::to_string)
}

/// Returns the addresses of the pools that `peer` gets, and those that `services` have kept from them.
pub(super) fn prefixes_for<'a>(
    peer: &NamedPeer,
    pools: &Pools,
    services: impl Iterator<Item = &'a Service>,
) -> Result<Vec<IpNet>, String> {
    let mut by_key = pools.named_prefixes();
    let mut names = BTreeSet::new();
    let mut prefixes = Vec::new();
    for (name, pool) in pools.all_named() {
        // The nodes go on announcing an invalid pool, and a filter without it would take it off the network.
        let pool = pool.as_ref().map_err(|error| format!("correct this first: {error}"))?;
        let Some(announcement) = &pool.announcement else { continue };
        let is_recipient =
            Recipients::of(Some(announcement), false).iter().any(|some| some.includes(&peer.name));
        if is_recipient && announcement.announce.is_none_or(AnnounceMode::has_bgp) {
            names.insert(name);
            prefixes.extend(by_key.remove(pool.key.as_str()).unwrap_or_default());
        }
    }
    for service in services {
        if pools.keeping_pool(service).is_some_and(|name| names.contains(name)) {
            prefixes.extend(service.recorded_vips().map(|vip| IpNet::from(vip.ip())));
        }
    }
    if prefixes.is_empty() {
        return Err(format!(
            "no pool is announced to {PEER_PREFIX}{}: add one with \"announce: bgp\"",
            peer.name
        ));
    }
    Ok(IpNet::aggregate(&prefixes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::router_config::{bird, frr};
    use serde_json::json;

    fn pools() -> Pools {
        let data = [
            ("pool-all", "{addresses: 192.0.2.0/28, announce: bgp}"),
            ("pool-lan", "{addresses: 192.0.2.64/28, announce: layer2}"),
            ("pool-only-b", "{addresses: '2001:db8::/120', announce: both, peers: [b]}"),
            ("peer-a", "{address: gateway, as: 65000}"),
            ("peer-b", "{interface: eth1}"),
        ];
        Pools::parse(&data.map(|(key, value)| (key.to_owned(), value.to_owned())).into())
    }

    #[test]
    fn peer_gets_the_pools_that_are_announced_to_it() {
        let pools = pools();
        let prefixes = |name| {
            let peer = choose_peer(&pools, Some(name)).unwrap();
            short_list(prefixes_for(peer, &pools, [].into_iter()).unwrap())
        };
        assert_eq!(prefixes("a"), "192.0.2.0/28");
        assert_eq!(prefixes("peer-b"), "192.0.2.0/28, 2001:db8::/120");
        for wanted in [None, Some("c")] {
            assert!(choose_peer(&pools, wanted).unwrap_err().ends_with("has a, b"));
        }
    }

    #[test]
    fn names_add_no_line_and_no_statement() {
        let pools = pools();
        for (_, peer) in pools.peers() {
            let texts = |name: &str| {
                let peer = NamedPeer { name: name.to_owned(), ..peer.clone().unwrap() };
                let node = json!({"name": name, "addresses": ["192.0.2.200"]});
                let nodes = [serde_json::from_value(node).unwrap()].into_iter();
                let side = RouterSide::new(&peer, AsNumber(1), Vec::new(), nodes).unwrap();
                [frr::lines(&side), bird::lines(&side)]
            };
            assert_eq!(texts("a\n no\r\"; } */ b\u{2028}"), texts("anob"));
        }
    }
}
