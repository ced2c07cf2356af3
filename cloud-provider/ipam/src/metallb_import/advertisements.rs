//! Reads advertisements, and resolves the pools, peers and communities that they name.

use super::fields::Fields;
use super::messages::Messages;
use super::peers::Peer;
use super::resources::Resources;
use super::selectors::Selectors;
use super::speakers::Speakers;
use std::collections::BTreeSet;

/// Prefix lengths of routes to single addresses, for IPv4 and IPv6.
pub(super) const HOST_ROUTES: (u64, u64) = (32, 128);

/// All advertisements that have an effect.
pub(super) struct Advertisements<'a> {
    /// The peers that were carried over.
    pub(super) peers: &'a [Peer],
    pub(super) layer2: Vec<Layer2Advertisement>,
    pub(super) bgp: Vec<BgpAdvertisement>,
}

/// An empty list of nodes or interfaces means all.
pub(super) struct Layer2Advertisement {
    pub(super) pools: BTreeSet<String>,
    pub(super) nodes: Vec<String>,
    pub(super) preferred_nodes: Vec<String>,
    pub(super) interfaces: Vec<String>,
}

/// An empty list of nodes or peers means all.
pub(super) struct BgpAdvertisement {
    pub(super) subject: String,
    pub(super) pools: BTreeSet<String>,
    pub(super) nodes: Vec<String>,
    pub(super) peers: Vec<String>,
    pub(super) communities: Vec<String>,
    pub(super) local_preference: Option<u64>,
    /// For IPv4 and IPv6.
    pub(super) prefix_lengths: (u64, u64),
}

/// Reads them. Their nodes are only those with `speakers`.
pub(super) fn read<'a>(
    resources: &Resources,
    speakers: &Speakers,
    peers: &'a [Peer],
    messages: &mut Messages,
) -> Advertisements<'a> {
    let mut advertisements = Advertisements { peers, layer2: Vec::new(), bgp: Vec::new() };
    for resource in resources.layer2_advertisements.values() {
        let mut fields = resource.fields(messages);
        advertisements.layer2.push(Layer2Advertisement {
            pools: read_pools(&mut fields, resources),
            nodes: speakers.restrict(Selectors::read(&mut fields, "nodeSelectors").texts()),
            preferred_nodes: read_preferred_nodes(&mut fields),
            interfaces: fields.texts("interfaces"),
        });
        finish(fields);
    }
    for resource in resources.bgp_advertisements.values() {
        let mut fields = resource.fields(messages);
        let Some(peers) = read_peers(&mut fields, peers) else { continue };
        advertisements.bgp.push(BgpAdvertisement {
            subject: resource.subject.clone(),
            pools: read_pools(&mut fields, resources),
            nodes: speakers.restrict(Selectors::read(&mut fields, "nodeSelectors").texts()),
            peers,
            communities: read_communities(&mut fields, resources),
            local_preference: fields.number("localPref"),
            prefix_lengths: (
                fields.number("aggregationLength").unwrap_or(HOST_ROUTES.0),
                fields.number("aggregationLengthV6").unwrap_or(HOST_ROUTES.1),
            ),
        });
        finish(fields);
    }
    advertisements
}

fn finish(mut fields: Fields<'_>) {
    if !fields.list("serviceSelectors").is_empty() {
        fields.warn(
            "serviceSelectors is not carried over, so all Services of its pools are announced; give the others a pool of their own",
        );
    }
    fields.finish();
}

fn read_pools(fields: &mut Fields<'_>, resources: &Resources) -> BTreeSet<String> {
    let names = fields.texts("ipAddressPools");
    let selectors = Selectors::read(fields, "ipAddressPoolSelectors");
    for name in &names {
        if !resources.pools.contains_key(name) {
            fields.warn(&format!("ipAddressPools names {name}, which does not exist"));
        }
    }
    let is_for_all = names.is_empty() && selectors.is_empty();
    let mut pools = BTreeSet::new();
    for (name, pool) in &resources.pools {
        if is_for_all || names.contains(name) || selectors.matches(&pool.labels) {
            pools.insert(name.clone());
        }
    }
    pools
}

fn read_preferred_nodes(fields: &mut Fields<'_>) -> Vec<String> {
    let terms = fields.list("preferredNodeSelectors");
    if terms.len() > 1 {
        fields.warn(
            "the weights of preferredNodeSelectors are not carried over, so all those nodes are preferred alike",
        );
    }
    let mut selectors = Selectors::default();
    for value in &terms {
        let mut term = fields.nested("preferredNodeSelectors", value);
        term.take("weight");
        let preference = term.take("preference");
        selectors.add(term.nested("preference", &preference));
        term.finish();
    }
    selectors.texts()
}

/// Returns `None` if none of the listed peers is left, because an empty list would send the routes to all others.
fn read_peers(fields: &mut Fields<'_>, known: &[Peer]) -> Option<Vec<String>> {
    let listed = fields.texts("peers");
    if listed.is_empty() {
        if known.is_empty() {
            fields.warn("there is no BGP peer for its routes; add a key peer-NAME");
        }
        return Some(listed);
    }
    let mut peers = Vec::new();
    for name in listed {
        if known.iter().any(|peer| peer.parsed.name == name) {
            peers.push(name);
        } else {
            fields.warn(&format!("peers names {name}, which does not exist or is left out"));
        }
    }
    if peers.is_empty() {
        return None;
    }
    Some(peers)
}

fn read_communities(fields: &mut Fields<'_>, resources: &Resources) -> Vec<String> {
    let mut communities = Vec::new();
    for name in fields.texts("communities") {
        let value = resources.communities.get(&name).unwrap_or(&name);
        communities.push(value.trim_start_matches("large:").to_owned());
    }
    communities
}
