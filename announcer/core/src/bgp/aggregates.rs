//! Finds the addresses that need a host route beside their aggregate.
//!
//! An aggregate leads to every node that announces any address in it. A host route is sent only if one of
//! these cannot serve the address, because routers limit the number of prefixes. The rule reads only
//! objects of the cluster, so that all nodes agree: a host route of one node would attract all traffic.

use crate::bgp::routes::covering_prefixes;
use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::hello::GroupId;
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{NodeName, TrafficPolicy};

/// The nodes that can serve an address; `None` stands for all.
pub(super) type Servers = Option<Arc<BTreeSet<NodeName>>>;

/// Returns the nodes that can serve `eligible`, which this node announces.
pub(super) fn servers(eligible: &EligibleService<'_>, state: &State, config: &Config) -> Servers {
    // With egress, only the owner of the address knows which pod a reply packet is for.
    if state.cluster.places_for_egress(eligible.service) {
        return Some(Arc::new([config.node.clone()].into()));
    }
    match &eligible.eligible_nodes {
        pods @ EligibleNodes::Only(nodes)
            if eligible.service.traffic_policy == TrafficPolicy::Local =>
        {
            Some(Arc::new(nodes.keys().filter(|node| pods.may_serve(node)).cloned().collect()))
        }
        _ => None,
    }
}

/// The nodes that may announce one address for one Service.
#[derive(Debug)]
struct Announcers {
    nodes: EligibleNodes,
    /// Its group, if only one of the nodes is elected.
    group: Option<GroupId>,
}

/// Where an aggregate may lead.
#[derive(Debug, PartialEq, Eq)]
enum NextHops {
    /// To the owner of the one group that has all its addresses.
    Owner,
    Nodes(BTreeSet<NodeName>),
    /// Also to nodes that this process does not know.
    Unknown,
}

/// The aggregates of all nodes, also those that this node does not announce.
#[derive(Debug, Default)]
pub(super) struct Aggregates {
    addresses: BTreeMap<IpNet, BTreeMap<Vip, Vec<Announcers>>>,
    next_hops: BTreeMap<IpNet, NextHops>,
    outdated: BTreeSet<IpNet>,
}

impl Aggregates {
    pub(super) fn remove(&mut self, vips: &BTreeSet<Vip>) {
        if self.addresses.is_empty() {
            return;
        }
        for vip in vips {
            for prefix in covering_prefixes(vip.ip().into()) {
                if self.addresses.get_mut(&prefix).and_then(|inside| inside.remove(vip)).is_some() {
                    self.outdated.insert(prefix);
                }
            }
        }
    }

    /// Notes that the address `vip` of `eligible` is announced as `prefix`.
    pub(super) fn add(&mut self, prefix: IpNet, vip: Vip, eligible: &EligibleService<'_>) {
        let nodes = match (eligible.nodes_for(vip), &eligible.candidates) {
            (nodes @ EligibleNodes::Only(_), _) | (nodes, None) => nodes.clone(),
            (_, Some(candidates)) => EligibleNodes::clone(&candidates.nodes),
        };
        let group = eligible.group.as_ref().filter(|_| eligible.has_owner()).map(|(_, id)| *id);
        self.addresses
            .entry(prefix)
            .or_default()
            .entry(vip)
            .or_default()
            .push(Announcers { nodes, group });
        self.outdated.insert(prefix);
    }

    /// Completes an update. Returns the aggregates that lead to other nodes than before.
    pub(super) fn finish(&mut self, state: &State, config: &Config) -> Vec<IpNet> {
        let mut changed = Vec::new();
        for prefix in std::mem::take(&mut self.outdated) {
            let before = self.next_hops.remove(&prefix);
            let inside = self.addresses.get(&prefix).into_iter().flat_map(BTreeMap::values);
            let inside: Vec<_> = inside.flatten().collect();
            if inside.is_empty() {
                self.addresses.remove(&prefix);
            } else {
                self.next_hops.insert(prefix, next_hops(prefix, &inside, state, config));
            }
            if before.as_ref() != self.next_hops.get(&prefix) {
                changed.push(prefix);
            }
        }
        changed
    }

    /// Returns whether traffic for `vip`, which is announced as `own`, may arrive at other nodes than its `servers`.
    pub(super) fn needs_host_route(&self, vip: Vip, own: IpNet, servers: &Servers) -> bool {
        let Some(servers) = servers else { return false };
        // Check the longer prefixes inside `own`, too: if another pool announces one that covers `vip`,
        // routers prefer it.
        let mut chosen =
            covering_prefixes(vip.ip().into()).take_while(|prefix| own.contains(prefix));
        chosen.any(|prefix| match self.next_hops.get(&prefix) {
            None => false,
            Some(NextHops::Owner) => prefix != own,
            Some(NextHops::Nodes(nodes)) => !nodes.is_subset(servers),
            Some(NextHops::Unknown) => true,
        })
    }
}

fn next_hops(prefix: IpNet, inside: &[&Announcers], state: &State, config: &Config) -> NextHops {
    if covers_control_plane(prefix, state) {
        return all_nodes(state, config);
    }
    let group = inside.first().and_then(|first| first.group);
    if group.is_some() && inside.iter().all(|announcers| announcers.group == group) {
        return NextHops::Owner;
    }
    let mut names = BTreeSet::new();
    // The Services of a pool share one list of nodes, and there may be thousands of both.
    let mut seen = BTreeSet::new();
    for Announcers { nodes, group } in inside {
        let EligibleNodes::Only(listed) = nodes else { return all_nodes(state, config) };
        if seen.insert((Arc::as_ptr(listed), group.is_some())) {
            names.extend(listed.keys().filter(|node| group.is_some() || nodes.may_serve(node)));
        }
    }
    NextHops::Nodes(names.into_iter().cloned().collect())
}

fn covers_control_plane(prefix: IpNet, state: &State) -> bool {
    let own = state.control_plane.iter().flatten().map(|vip| vip.ip());
    let recorded = state.cluster.addresses.control_plane().iter().copied();
    own.chain(recorded).any(|ip| prefix.contains(&ip))
}

fn all_nodes(state: &State, config: &Config) -> NextHops {
    let nodes: BTreeSet<_> = state.cluster.nodes().map(|node| node.name.clone()).collect();
    // With ARP, a process in a large cluster watches only its own Node, and knows one other by name alone.
    let is_partial = config.arp && state.cluster.nodes().any(|node| node.addresses.is_empty());
    // The list is empty if the RBAC role does not allow reading Nodes.
    if is_partial || nodes.is_empty() {
        return NextHops::Unknown;
    }
    NextHops::Nodes(nodes)
}
