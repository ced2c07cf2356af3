//! The other nodes: what their DSR hellos say, and whether they are alive. A node whose process is silent keeps its share while its
//! kernel answers, because that serves the connections.

use crate::dsr::message::{AddressId, DsrHello, MAX_OFFERS, NodeId, SenderState};
use crate::dsr::{JOIN_TIME, Output};
use crate::model::arp_budget::{ArpBudget, Purpose};
use crate::model::state::health::KubeProxyHealth;
use crate::model::vip_groups::RESTART_TIME;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use types::address::{Family, MacAddress};
use types::state_machine::Time;

/// Limit of other nodes; more are a misconfiguration or an attack.
const MAX_PEERS: usize = 2_048;
/// Questions to the kernel of a silent node that have to stay unanswered. They take one and a half hello intervals.
const MAX_UNANSWERED: u8 = 3;
/// Shortest interval that is believed, so that a DSR hello cannot cause a flood of questions.
const MIN_INTERVAL: Duration = Duration::from_millis(10);
/// Time after an answer of a kernel until it is asked again. Its answers count against the ARP limit of its switch port.
const ANSWER_PAUSE: Duration = Duration::from_millis(500);

/// Another node.
#[derive(Debug, Clone)]
pub(super) struct Peer {
    pub(super) hello: DsrHello,
    pub(super) mac: MacAddress,
    pub(super) heard_at: Time,
    /// Time from which on it is in its rings again, after a loss.
    pub(super) usable_at: Time,
    /// Neither its process nor its kernel answers.
    pub(super) is_lost: bool,
    expires_at: Time,
    /// Time of the next question to its kernel.
    ask_at: Time,
    unanswered: u8,
}

impl Peer {
    /// Returns whether it answers probes, as far as is known.
    pub(super) fn is_able(&self) -> bool {
        self.hello.state != SenderState::Unable
    }

    pub(super) fn offers(&self, id: AddressId) -> bool {
        !self.is_lost && self.hello.offers.contains(&id)
    }

    const fn is_serving(&self) -> bool {
        matches!(self.hello.state, SenderState::Serving | SenderState::Restarting)
    }

    const fn is_watched(&self) -> bool {
        !self.is_lost && self.is_serving()
    }

    fn interval(&self) -> Duration {
        self.hello.interval.max(MIN_INTERVAL)
    }

    fn note_alive(&mut self, now: Time) {
        (self.ask_at, self.unanswered) = (now + self.interval() * 3 / 2, 0);
    }
}

/// What has become of the peers, the least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Nothing,
    /// One says something else than before.
    Updated,
    /// A process is new, and has to hear this one.
    Started,
    /// One that may have connections is lost, or is there again.
    LostOrBack,
}

/// All other nodes.
#[derive(Debug, Clone, Default)]
pub(super) struct Peers(BTreeMap<NodeId, Peer>);

impl Peers {
    pub(super) fn get(&self, id: NodeId) -> Option<&Peer> {
        self.0.get(&id)
    }

    /// Returns those that may answer a probe.
    pub(super) fn reachable(&self) -> impl Iterator<Item = (NodeId, &Peer)> + Clone {
        self.0
            .iter()
            .filter(|(_, peer)| peer.is_able() && !peer.is_lost)
            .map(|(id, peer)| (*id, peer))
    }

    /// Returns the one that was heard last of those that offer `id`.
    pub(super) fn last_to_offer(&self, id: AddressId) -> Option<NodeId> {
        let offering = self.0.iter().filter(|(_, peer)| peer.offers(id));
        offering.max_by_key(|(_, peer)| peer.heard_at).map(|(node, _)| *node)
    }

    /// Returns whether kube-proxy passes its health check on any node that is not lost.
    pub(super) fn has_healthy_proxy(&self) -> bool {
        self.0
            .values()
            .any(|peer| !peer.is_lost && peer.hello.kube_proxy == KubeProxyHealth::Healthy)
    }

    /// Returns the number of nodes, with the lost ones.
    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns how many of them send DSR hellos often. Lost ones count: otherwise all would send more just when frames are lost.
    pub(super) fn count_serving(&self) -> usize {
        self.0.values().filter(|peer| peer.is_serving()).count()
    }

    pub(super) fn on_hello(
        &mut self,
        now: Time,
        id: NodeId,
        mut hello: DsrHello,
        mac: MacAddress,
    ) -> Change {
        let known = self.0.get(&id);
        let is_same_process = known.is_some_and(|known| known.hello.boot == hello.boot);
        if is_same_process && known.is_some_and(|known| known.hello.sequence >= hello.sequence)
            || known.is_none() && self.0.len() >= MAX_PEERS
        {
            return Change::Nothing;
        }
        if hello.state == SenderState::Leaving {
            self.0.remove(&id);
            return Change::Updated;
        }
        let present = known.filter(|known| !known.is_lost);
        let mut expires_at = now + RESTART_TIME.max(hello.interval * 3);
        if let Some(known) = present.filter(|_| hello.state == SenderState::Restarting) {
            hello.state = known.hello.state;
            hello.health = known.hello.health;
            hello.kube_proxy = known.hello.kube_proxy;
            hello.offers.extend(known.hello.offers.iter().take(MAX_OFFERS));
            expires_at = known.expires_at;
        }
        let content =
            |hello: &DsrHello| (hello.state, hello.health, hello.kube_proxy, hello.addresses);
        let change = match present {
            None if hello.state == SenderState::Serving => Change::LostOrBack,
            Some(known) if is_same_process => {
                let is_same =
                    content(&known.hello) == content(&hello) && known.hello.offers == hello.offers;
                if is_same { Change::Nothing } else { Change::Updated }
            }
            _ => Change::Started,
        };
        let usable_at = present.map_or(now + JOIN_TIME, |known| known.usable_at);
        let mut peer = Peer {
            hello,
            mac,
            heard_at: now,
            usable_at,
            is_lost: false,
            expires_at,
            ask_at: now,
            unanswered: 0,
        };
        peer.note_alive(now);
        self.0.insert(id, peer);
        change
    }

    /// Records that the kernel with the address `sender` is alive.
    pub(super) fn on_neighbor(&mut self, now: Time, sender: IpAddr) {
        let asked = self.0.values_mut().filter(|peer| peer.unanswered > 0);
        for peer in asked.filter(|peer| peer.hello.addresses.iter().next() == Some(sender)) {
            peer.note_alive(now);
            peer.ask_at = peer.ask_at.max(now + ANSWER_PAUSE);
        }
    }

    /// Asks the kernels of silent nodes, and forgets nodes whose process has not come back.
    pub(super) fn check(
        &mut self,
        now: Time,
        budget: &ArpBudget,
        outputs: &mut Vec<Output>,
    ) -> Change {
        let before = self.0.len();
        self.0.retain(|_, peer| now < peer.expires_at);
        let mut change = if self.0.len() < before { Change::Updated } else { Change::Nothing };
        for peer in self.0.values_mut().filter(|peer| peer.is_watched() && now >= peer.ask_at) {
            if peer.unanswered >= MAX_UNANSWERED {
                (peer.is_lost, change) = (true, Change::LostOrBack);
                continue;
            }
            peer.ask_at = now + peer.interval() / 2;
            // ARP is preferred: a neighbor solicitation from `::` disturbs a host that is just configuring the address.
            if let Some(ip) = peer.hello.addresses.iter().next() {
                let Ok(permit) = budget.take(now, Family::of(ip), Purpose::Failover) else {
                    continue;
                };
                outputs.push(Output::AskKernel { ip, mac: peer.mac, permit });
            }
            peer.unanswered += 1;
        }
        change
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        let due = |peer: &Peer| match peer.is_watched() {
            true => peer.ask_at.min(peer.expires_at),
            false => peer.expires_at,
        };
        self.0.values().map(due).min()
    }
}
