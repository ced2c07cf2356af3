//! Merges the advertisements of a pool into its fields. MetalLB applies each advertisement by itself, but our pools are
//! announced in one way, so whatever is lost by merging gets a warning.

use super::advertisements::{Advertisements, BgpAdvertisement, HOST_ROUTES, Layer2Advertisement};
use super::fields::Fields;
use super::peers::Peer;
use super::yaml::Mapping;
use std::collections::BTreeSet;
use types::address::Family;
use types::pools::{AnnounceMode, PREFER_SUBNET};
use types::text::short_list;

/// Adds where and how the pool `name` with addresses of `families` is announced. `source` is MetalLB's pool, for warnings.
pub(super) fn add_announcement(
    pool: &mut Mapping,
    name: &str,
    families: &BTreeSet<Family>,
    advertisements: &Advertisements<'_>,
    source: &mut Fields<'_>,
) {
    let layer2: Vec<_> =
        advertisements.layer2.iter().filter(|one| one.pools.contains(name)).collect();
    let bgp: Vec<_> = advertisements.bgp.iter().filter(|one| one.pools.contains(name)).collect();
    if layer2.is_empty() && bgp.is_empty() {
        pool.plain("announce", AnnounceMode::None);
        source.warn("no advertisement applies, so its addresses are assigned but not announced");
    } else if bgp.is_empty() {
        pool.plain("announce", AnnounceMode::Layer2);
        add_layer2(pool, &layer2, source);
    } else if layer2.is_empty() {
        pool.plain("announce", AnnounceMode::Bgp);
        pool.list("nodes", &merge_restrictions(bgp.iter().map(|one| &one.nodes)));
        add_routes(pool, &bgp, source);
    } else {
        pool.plain("announce", AnnounceMode::Both);
        source.warn(
            "it has both kinds of advertisement, so only the layer 2 owner of an address advertises its route, \
             whatever the nodeSelectors for BGP say; for ECMP write announce: bgp",
        );
        add_layer2(pool, &layer2, source);
        add_routes(pool, &bgp, source);
    }
    report_other_family(families, &bgp, advertisements.peers, source);
}

fn add_layer2(pool: &mut Mapping, layer2: &[&Layer2Advertisement], source: &mut Fields<'_>) {
    pool.list("nodes", &merge_restrictions(layer2.iter().map(|one| &one.nodes)));
    pool.list("preferred-nodes", &merge(layer2.iter().map(|one| &one.preferred_nodes)));
    let interfaces = merge_restrictions(layer2.iter().map(|one| &one.interfaces));
    // MetalLB answers on all of them. Clients ask on the one with the subnet of the address.
    // `auto` would not do: nobody would announce a pool outside the subnets of the nodes.
    if interfaces.is_empty() {
        pool.plain("interface", PREFER_SUBNET);
    } else if interfaces.len() == 1 {
        pool.list("interface", &interfaces);
    } else {
        source.warn(&format!(
            "a node that has the pool's subnet on none of the interfaces {} answers only on the first that it has; \
             if there are such nodes, check the order",
            short_list(&interfaces)
        ));
        pool.list("interface", &[vec![PREFER_SUBNET.to_owned()], interfaces].concat());
    }
}

fn add_routes(pool: &mut Mapping, bgp: &[&BgpAdvertisement], source: &mut Fields<'_>) {
    // Routers forward by the longest prefix, so keeping that one keeps the paths of the traffic.
    let lengths = bgp.iter().map(|one| one.prefix_lengths).max().unwrap_or(HOST_ROUTES);
    let mut kept = Vec::new();
    for advertisement in bgp {
        if advertisement.prefix_lengths == lengths {
            kept.push(*advertisement);
        } else {
            let (v4, v6) = advertisement.prefix_lengths;
            source.warn(&format!(
                "the routes of {} (aggregationLength {v4}, for IPv6 {v6}) are not carried over, \
                 because a pool has one prefix length; aggregate on the router",
                advertisement.subject
            ));
        }
    }
    let targets: BTreeSet<_> = bgp.iter().map(|one| (&one.nodes, &one.peers)).collect();
    let attributes: BTreeSet<_> =
        kept.iter().map(|one| (&one.communities, one.local_preference)).collect();
    if targets.len() > 1 || attributes.len() > 1 {
        source.warn(&format!(
            "{} are merged, so all their nodes and peers use all communities and the highest localPref; \
             move what is for one peer to its key",
            short_list(bgp.iter().map(|one| &one.subject))
        ));
    }
    pool.list("peers", &merge_restrictions(bgp.iter().map(|one| &one.peers)));
    pool.list("communities", &merge(kept.iter().map(|one| &one.communities)));
    pool.number("local-preference", kept.iter().filter_map(|one| one.local_preference).max());
    if lengths.0 != HOST_ROUTES.0 {
        pool.plain("aggregation", lengths.0);
    }
    if lengths.1 != HOST_ROUTES.1 {
        pool.plain("aggregation-v6", lengths.1);
    }
}

/// MetalLB sends a peer only the family of its address, unless it has `dualStackAddressFamily`.
fn report_other_family(
    families: &BTreeSet<Family>,
    bgp: &[&BgpAdvertisement],
    peers: &[Peer],
    source: &mut Fields<'_>,
) {
    let mut subjects = Vec::new();
    for peer in peers {
        let Some(family) = peer.only_family else { continue };
        let gets_pool =
            bgp.iter().any(|one| one.peers.is_empty() || one.peers.contains(&peer.parsed.name));
        if gets_pool && families.iter().any(|other| *other != family) {
            subjects.push(&peer.subject);
        }
    }
    if !subjects.is_empty() {
        source.warn(&format!(
            "kube-vip offers both IPv4 and IPv6 routes to {}, as with dualStackAddressFamily; \
             a router that enables only one family in the session gets only that",
            short_list(subjects)
        ));
    }
}

/// Returns the entries of all `lists` in their order, each once.
fn merge<'a>(lists: impl Iterator<Item = &'a Vec<String>>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    lists.flatten().filter(|entry| seen.insert(*entry)).cloned().collect()
}

/// The same where an empty list allows everything.
fn merge_restrictions<'a>(lists: impl Iterator<Item = &'a Vec<String>> + Clone) -> Vec<String> {
    if lists.clone().any(Vec::is_empty) {
        return Vec::new();
    }
    merge(lists)
}
