//! Answers to the connections of egress: where this node passes them, and whether those for its own ports arrive.
//!
//! A node with a block of ports asks the owner of the VIP, with the VIP as source address. The owner replies like a server, and only if
//! its kernel passes that block to this node. So one exchange tests both directions and the owner's table.

use crate::dsr::Route;
use crate::dsr::message::{AddressId, Body, NodeId};
use crate::dsr::peers::Peers;
use crate::dsr::probes::client;
use crate::model::forwarding_advert::NodeAddresses;
use crate::model::port_blocks::{
    AnswerPlan, AnswerPlans, AnswerState, Block, MAX_ANSWERED_ADDRESSES,
};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::backoff::Backoff;
use types::kubernetes::{NodeName, ServicePort};
use types::state_machine::Time;

/// Delays between questions about a block that is not confirmed yet; the longest is their interval afterwards.
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(4), max: Duration::from_secs(1) };
/// Questions in a row that an owner has to leave unanswered while its DSR hellos go on.
const MAX_FAILURES: u8 = 3;

/// Where the answers to one VIP go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnswerRoutes {
    /// The blocks of other nodes.
    pub next_hops: BTreeMap<Block, IpAddr>,
    /// The ports of Services in these blocks.
    pub service_ports: BTreeSet<ServicePort>,
}

/// The same for all VIPs with blocks of other nodes.
pub type AllAnswerRoutes = BTreeMap<Vip, Arc<AnswerRoutes>>;

/// The questions about one block of this node.
#[derive(Debug, Clone)]
struct Check {
    block: Block,
    token: u64,
    owner: NodeId,
    is_confirmed: bool,
    due_at: Time,
    /// Time of the last question, while it is unanswered.
    asked_at: Option<Time>,
    attempts: u32,
    failures: u8,
}

/// The state of all VIPs with egress on one interface.
#[derive(Debug, Clone)]
pub(super) struct Answers {
    /// Those that have blocks, within the limit.
    admitted: BTreeMap<AddressId, (Vip, Arc<AnswerPlan>)>,
    refused: BTreeSet<Vip>,
    /// The addresses of holders. They outlast a process that takes long to restart, because its kernel goes on.
    next_hops: BTreeMap<NodeId, NodeAddresses>,
    checks: BTreeMap<Vip, Check>,
    last_token: u64,
}

/// Returns the ID by which the owner of `vip` names it in its DSR hellos.
fn address_id(vip: Vip) -> AddressId {
    AddressId::new("", vip)
}

impl Answers {
    /// Tokens follow from `random`, so that replies to another process do not count.
    pub(super) fn new(random: u64) -> Self {
        let (admitted, refused, next_hops, checks) = Default::default();
        Self { admitted, refused, next_hops, checks, last_token: random }
    }

    /// Follows the plan, and the owners that DSR hellos name.
    pub(super) fn update(&mut self, now: Time, plans: &AnswerPlans, own: &NodeName, peers: &Peers) {
        let mut by_age: Vec<_> =
            plans.iter().filter(|(_, plan)| !plan.holders.is_empty()).collect();
        // The owner of an address with pods on one node does not count that, and all nodes have to agree on the others.
        by_age.sort_by_key(|(_, plan)| (plan.holders.len() == 1, plan.created));
        let refused = by_age.split_off(by_age.len().min(MAX_ANSWERED_ADDRESSES));
        self.refused = refused.into_iter().map(|(vip, _)| *vip).collect();
        let entry = |(vip, plan): (&Vip, &Arc<_>)| (address_id(*vip), (*vip, Arc::clone(plan)));
        self.admitted = by_age.into_iter().map(entry).collect();
        let holders =
            self.admitted.values().flat_map(|(_, plan)| plan.holders.keys().map(NodeId::new));
        let addresses = |node| {
            peers.get(node).map(|peer| peer.hello.addresses).or(self.next_hops.get(&node).copied())
        };
        self.next_hops = holders.filter_map(|node| Some((node, addresses(node)?))).collect();
        let mut known = std::mem::take(&mut self.checks);
        for (id, (vip, plan)) in self.admitted.iter().filter(|(_, (_, plan))| !plan.is_owner) {
            let block = plan.holders.get(own).and_then(|blocks| blocks.first().copied());
            let Some((block, owner)) = block.zip(peers.last_to_offer(*id)) else { continue };
            let known = known.remove(vip).filter(|known| known.block == block);
            let check = known.clone().filter(|known| known.owner == owner).unwrap_or_else(|| {
                self.last_token = self.last_token.wrapping_add(1);
                Check {
                    block,
                    token: self.last_token,
                    owner,
                    is_confirmed: known.is_some_and(|known| known.is_confirmed),
                    due_at: now,
                    asked_at: None,
                    attempts: 0,
                    failures: 0,
                }
            });
            self.checks.insert(*vip, check);
        }
    }

    /// Returns the IDs of the VIPs that this node owns.
    pub(super) fn owned(&self) -> impl Iterator<Item = AddressId> {
        self.admitted.iter().filter(|(_, (_, plan))| plan.is_owner).map(|(id, _)| *id)
    }

    /// Returns where this node passes answers, or would as the owner.
    pub(super) fn routes(&self) -> AllAnswerRoutes {
        let routes = |(vip, plan): &(Vip, Arc<AnswerPlan>)| {
            let mut next_hops = BTreeMap::new();
            for (node, blocks) in &plan.holders {
                let ip = self.next_hop(NodeId::new(node), *vip);
                next_hops.extend(blocks.iter().filter_map(|block| Some((*block, ip?))));
            }
            let ports = plan.service_ports.iter().copied();
            let ports = ports.filter(|port| next_hops.contains_key(&Block::of(port.port)));
            let routes = AnswerRoutes { service_ports: ports.collect(), next_hops };
            (!routes.next_hops.is_empty()).then(|| (*vip, Arc::new(routes)))
        };
        self.admitted.values().filter_map(routes).collect()
    }

    pub(super) fn state(&self, own: &NodeName, peers: &Peers) -> AnswerState {
        let confirmed = self.checks.iter().filter(|(_, check)| check.is_confirmed);
        let holders = self.admitted.values().flat_map(|(_, plan)| plan.holders.keys());
        let unheard = holders.filter(|node| *node != own && peers.get(NodeId::new(node)).is_none());
        AnswerState {
            confirmed: confirmed.map(|(vip, check)| (*vip, check.block)).collect(),
            unheard: unheard.cloned().collect(),
            refused: self.refused.clone(),
        }
    }

    /// Returns the route of the reply to `asker`, if the `installed` rules pass `block` of the VIP `id` to it.
    pub(super) fn reply_route(
        &self,
        (asker, mac): (NodeId, MacAddress),
        (id, block): (AddressId, Block),
        installed: &AllAnswerRoutes,
    ) -> Option<Route> {
        let (vip, _) = self.admitted.get(&id)?;
        let is_passed =
            *installed.get(vip)?.next_hops.get(&block)? == self.next_hop(asker, *vip)?;
        is_passed.then(|| Route::Probe { mac, source: client(vip.family()), destination: vip.ip() })
    }

    /// Handles a reply. Returns whether a result has changed.
    pub(super) fn on_reply(&mut self, now: Time, token: u64) -> bool {
        self.checks.values_mut().find(|check| check.token == token).is_some_and(|check| {
            (check.due_at, check.asked_at, check.failures) = (now + BACKOFF.max, None, 0);
            !std::mem::replace(&mut check.is_confirmed, true)
        })
    }

    /// Counts the questions that were left unanswered. Returns whether a result has changed.
    pub(super) fn count_failures(&mut self, now: Time, peers: &Peers) -> bool {
        let mut has_changed = false;
        for check in self.checks.values_mut().filter(|check| now >= check.due_at) {
            // The kernel of an owner whose process restarts goes on passing answers.
            let heard_at = peers.get(check.owner).map(|owner| owner.heard_at);
            if check.asked_at.is_some() && heard_at > check.asked_at {
                check.failures = check.failures.saturating_add(1);
                has_changed |=
                    check.failures >= MAX_FAILURES && std::mem::take(&mut check.is_confirmed);
            }
        }
        has_changed
    }

    /// Returns the questions that are due.
    pub(super) fn take_due(&mut self, now: Time, peers: &Peers) -> Vec<(Body, Route)> {
        let ask = |(vip, check): (&Vip, &mut Check)| {
            let delay =
                if check.is_confirmed { BACKOFF.max } else { BACKOFF.delay(check.attempts) };
            (check.due_at, check.asked_at) = (now + delay, Some(now));
            check.attempts = check.attempts.saturating_add(1);
            let (mac, destination) = (peers.get(check.owner)?.mac, client(vip.family()));
            let body = Body::AnswerProbe(check.token, address_id(*vip), check.block);
            Some((body, Route::Probe { mac, source: vip.ip(), destination }))
        };
        self.checks.iter_mut().filter(|(_, check)| now >= check.due_at).filter_map(ask).collect()
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.checks.values().map(|check| check.due_at).min()
    }

    fn next_hop(&self, node: NodeId, vip: Vip) -> Option<IpAddr> {
        self.next_hops.get(&node)?.of_family(vip.family())
    }
}
