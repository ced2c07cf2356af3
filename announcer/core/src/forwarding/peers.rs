//! Other nodes that ask for forwarded packets: which of them is the next hop, whether it is alive, and whether the packets
//! arrive there.

use crate::forwarding::rules::ForwardingRules;
use crate::forwarding::{MAX_SILENCE, Output, TableState};
use crate::model::arp_budget::{ArpBudget, Purpose};
use crate::model::forwarding_advert::{
    ForwardingAdvert, MAX_RING_NODES, NodeAddresses, VipBuckets,
};
use crate::model::hello::{BootId, Hello};
use crate::model::vip_groups::RESTART_TIME;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};
use types::kubernetes::NodeName;
use types::state_machine::Time;

/// Limit of known addresses of other nodes; more are a misconfiguration or an attack.
const MAX_PEERS: usize = 2_048;
/// Time between two checks of a next hop that is silent, or has not confirmed packets.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Shortest silence after which the kernel of a next hop is probed.
const MIN_SILENCE: Duration = Duration::from_millis(150);
/// Probes without an answer after which a next hop is lost. They are many, because a mistake ends all its connections.
const MAX_PROBES: u8 = 10;
/// Of these, so many are sent even if the ARP budget is short. The others are left out then.
const MIN_PROBES: u8 = 3;
/// Shortest time after an answer of the kernel until it is asked again. Its answers count against the ARP limit of its switch port.
const ANSWER_PAUSE: Duration = Duration::from_millis(400);
/// Packets that have to be missing in a row; fewer are ordinary loss.
const MIN_MISSING_PACKETS: u64 = 3;
/// Hellos that have to say so: the times in a single one are wrong if it was delayed.
const MIN_DENIALS: u8 = 2;
/// Time in which a forwarded packet arrives.
const DELIVERY_TIME: Duration = Duration::from_millis(50);
/// Confirmations after which the way to a next hop is known to work. Then packets that were sent together count as one:
/// a full queue may have dropped them.
const PROVING_CONFIRMATIONS: u8 = 4;
/// Time for which a next hop is asked about packets that it has not confirmed.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);

/// One address of another node.
#[derive(Debug, Clone, Default)]
struct Peer {
    /// `None` for a next hop of the process before this one, until it is heard.
    source: Option<HelloSource>,
    advert: ForwardingAdvert,
    /// VIPs that the process before this one forwarded to it. That goes on for a while even if it leaves their rings: it
    /// knows the nodes behind it, which this process may not have heard yet.
    inherited: VipBuckets,
    hello_at: Time,
    hello_interval: Duration,
}

#[derive(Debug, Clone)]
struct HelloSource {
    node: NodeName,
    mac: MacAddress,
    process_start: BootId,
    sequence: u64,
}

impl Peer {
    fn buckets(&self) -> VipBuckets {
        self.advert.former | self.advert.serving | self.inherited
    }

    /// Returns the address to probe. ARP is preferred: a neighbor solicitation from `::` disturbs a host that is just
    /// configuring that address (RFC 4862 section 5.4.3).
    fn probed_address(&self, ip: IpAddr) -> IpAddr {
        self.advert.addresses.iter().next().unwrap_or(ip)
    }

    /// Returns the time without a hello after which its process may have ended.
    fn hello_timeout(&self) -> Duration {
        (self.hello_interval * 3 / 2).max(MIN_SILENCE)
    }
}

/// State of a peer that packets are forwarded to.
#[derive(Debug, Clone, Default)]
struct NextHop {
    /// Last answer of its kernel.
    answered_at: Time,
    /// Includes those that the ARP budget has withheld.
    unanswered_probes: u8,
    /// Those of them that show an absence: they were sent, or a hello was overdue.
    signs_of_absence: u8,
    checked_at: Time,
    unconfirmed: Option<UnconfirmedPackets>,
    confirmations: u8,
    /// Packets were missing before those in `unconfirmed`, and none has arrived since.
    has_missed_before: bool,
}

/// Packets that were forwarded, and that the next hop has not reported yet.
#[derive(Debug, Clone, Default)]
struct UnconfirmedPackets {
    /// None was sent before this time.
    sent_after: Time,
    /// Time at which the last ones were counted.
    counted_at: Time,
    count: u64,
    /// Time by which [`MIN_MISSING_PACKETS`] should have arrived.
    due_at: Option<Time>,
    /// Number of hellos that say that none has.
    denials: u8,
}

impl NextHop {
    fn expects_confirmation(&self) -> bool {
        self.unconfirmed
            .as_ref()
            .is_some_and(|unconfirmed| self.checked_at < unconfirmed.counted_at + CONFIRM_TIMEOUT)
    }

    fn probe_at(&self, peer: &Peer) -> Time {
        let timeout = if self.expects_confirmation() { MIN_SILENCE } else { peer.hello_timeout() };
        (peer.hello_at + timeout).max(self.answered_at + timeout.max(ANSWER_PAUSE))
    }

    fn check_at(&self, peer: &Peer) -> Time {
        let earliest = self.checked_at + CHECK_INTERVAL;
        if self.expects_confirmation() { earliest } else { earliest.max(self.probe_at(peer)) }
    }

    const fn count_probe(&mut self, shows_absence: bool) {
        self.unanswered_probes += 1;
        if shows_absence {
            self.signs_of_absence += 1;
        }
    }

    /// Packets that were sent while it was away say nothing about the network.
    fn on_answer(&mut self) {
        self.unanswered_probes = 0;
        if std::mem::take(&mut self.signs_of_absence) > 1 {
            self.unconfirmed = None;
        }
    }

    fn on_advert(&mut self, now: Time, family: Family, advert: &ForwardingAdvert) {
        self.on_answer();
        let received_ago = match family {
            Family::V4 => advert.received_v4_ago,
            Family::V6 => advert.received_v6_ago,
        };
        if self.unconfirmed.take_if(|packets| packets.sent_after + received_ago <= now).is_some() {
            self.confirmations = self.confirmations.saturating_add(1);
            self.has_missed_before = false;
        }
        if let Some(packets) = &mut self.unconfirmed
            && packets.due_at.is_some_and(|due_at| due_at + advert.counted_ago <= now)
        {
            packets.denials = packets.denials.saturating_add(1);
        }
    }
}

/// All nodes that ask for forwarded packets.
#[derive(Debug, Clone, Default)]
pub(super) struct Peers {
    by_address: BTreeMap<IpAddr, Peer>,
    addresses: BTreeMap<NodeName, NodeAddresses>,
    next_hops: BTreeMap<IpAddr, NextHop>,
    /// Time at which [`Peer::inherited`] ends.
    inherited_until: Option<Time>,
    /// A ring has too many nodes to be used.
    pub(super) has_oversized_ring: bool,
}

impl Peers {
    /// Begins with the next hops of the process before this one: their processes may be restarting, too.
    pub(super) fn from_rules(now: Time, rules: &ForwardingRules) -> Self {
        let by_address = rules.next_hops.iter().map(|(ip, vips)| {
            let advert = ForwardingAdvert {
                former: VipBuckets::from_vips(vips),
                ..ForwardingAdvert::default()
            };
            (*ip, Peer { advert, inherited: advert.former, hello_at: now, ..Peer::default() })
        });
        Self {
            by_address: by_address.collect(),
            inherited_until: Some(now + RESTART_TIME),
            ..Self::default()
        }
    }

    /// Returns the number of known addresses.
    pub(super) fn count(&self) -> u64 {
        u64::try_from(self.by_address.len()).unwrap_or(u64::MAX)
    }

    /// Returns the VIPs that have a former owner.
    pub(super) fn former_buckets(&self) -> VipBuckets {
        self.by_address.values().fold(VipBuckets::NONE, |all, peer| all | peer.advert.former)
    }

    /// Returns the VIPs whose ring has another node.
    pub(super) fn all_buckets(&self) -> VipBuckets {
        self.by_address.values().fold(VipBuckets::NONE, |all, peer| all | peer.buckets())
    }

    /// Returns the number of connections of each former owner that has any.
    pub(super) fn connections(&self) -> BTreeMap<NodeName, u32> {
        let former = self.by_address.values().filter(|peer| peer.advert.connections > 0);
        former
            .filter_map(|peer| Some((peer.source.as_ref()?.node.clone(), peer.advert.connections)))
            .collect()
    }

    /// Handles a hello. Returns whether a ring has changed.
    pub(super) fn on_hello(&mut self, now: Time, hello: &Hello, mac: MacAddress) -> bool {
        let node = &hello.sender.node;
        let known = self.addresses.get(node).copied().unwrap_or_default();
        let mut sources = known.iter().filter_map(|ip| self.by_address.get(&ip)?.source.as_ref());
        if sources.any(|source| {
            source.process_start == hello.process_start && source.sequence >= hello.sequence
        }) {
            return false;
        }
        let advert = hello.forwarding.as_deref().copied().unwrap_or_default();
        let mut has_changed = false;
        if known != advert.addresses {
            for ip in known.iter() {
                has_changed |= self.by_address.remove(&ip).is_some();
            }
            self.addresses.remove(node);
            if self.by_address.len().max(self.addresses.len()) >= MAX_PEERS {
                return has_changed;
            }
            self.addresses.insert(node.clone(), advert.addresses);
        }
        for ip in advert.addresses.iter() {
            let (process_start, sequence) = (hello.process_start, hello.sequence);
            let source = Some(HelloSource { node: node.clone(), mac, process_start, sequence });
            let inherited =
                self.by_address.get(&ip).map(|known| known.inherited).unwrap_or_default();
            let peer =
                Peer { source, advert, inherited, hello_at: now, hello_interval: hello.interval };
            let before = self
                .by_address
                .insert(ip, peer)
                .map(|previous| (previous.advert.former, previous.advert.serving));
            has_changed |= before != Some((advert.former, advert.serving));
            if let Some(next_hop) = self.next_hops.get_mut(&ip) {
                next_hop.on_advert(now, Family::of(ip), &advert);
            }
        }
        has_changed
    }

    /// Records that the kernel of the host with the address `sender` is alive.
    pub(super) fn on_neighbor(&mut self, now: Time, sender: IpAddr) {
        for (ip, next_hop) in &mut self.next_hops {
            if self.by_address.get(ip).is_some_and(|peer| peer.probed_address(*ip) == sender) {
                next_hop.answered_at = now;
                next_hop.on_answer();
            }
        }
    }

    /// Records the packets that were forwarded between two readings of the counters.
    pub(super) fn on_counters(&mut self, now: Time, before: &TableState, after: &TableState) {
        for (ip, next_hop) in &mut self.next_hops {
            let sent = |table: &TableState| table.sent.get(ip).copied().unwrap_or_default();
            let count = sent(after).saturating_sub(sent(before));
            if count == 0 {
                continue;
            }
            let packets = next_hop.unconfirmed.get_or_insert(UnconfirmedPackets {
                sent_after: before.counted_at.unwrap_or_default(),
                ..UnconfirmedPackets::default()
            });
            let count = if next_hop.confirmations < PROVING_CONFIRMATIONS { count } else { 1 };
            packets.counted_at = now;
            packets.count = packets.count.saturating_add(count);
            if packets.count >= MIN_MISSING_PACKETS {
                packets.due_at.get_or_insert(now + DELIVERY_TIME);
            }
        }
    }

    /// Forgets nodes whose process has not come back. Returns whether a ring may have changed.
    pub(super) fn expire(&mut self, now: Time) -> bool {
        let before = self.by_address.len();
        self.by_address.retain(|_, peer| now.since(peer.hello_at) < MAX_SILENCE);
        self.addresses
            .retain(|_, holders| holders.iter().any(|ip| self.by_address.contains_key(&ip)));
        let has_heard_all = self.inherited_until.take_if(|until| now >= *until).is_some();
        if has_heard_all {
            self.by_address.values_mut().for_each(|peer| peer.inherited = VipBuckets::NONE);
        }
        has_heard_all || self.by_address.len() < before
    }

    /// Returns `vips` by the node that follows the one with the addresses `own` in their ring, and watches those nodes. The
    /// `steered` rings may have one node more, for an owner without a share.
    pub(super) fn choose_next_hops(
        &mut self,
        own: NodeAddresses,
        vips: &[Vip],
        steered: VipBuckets,
    ) -> BTreeMap<IpAddr, BTreeSet<Vip>> {
        self.has_oversized_ring = false;
        let mut by_bucket = BTreeMap::new();
        let mut chosen: BTreeMap<IpAddr, BTreeSet<Vip>> = BTreeMap::new();
        for vip in vips {
            let bucket = by_bucket.entry((vip.family(), VipBuckets::index(*vip)));
            if let Some(ip) =
                bucket.or_insert_with(|| self.next_in_ring(own, *vip, steered.contains(*vip)))
            {
                chosen.entry(*ip).or_default().insert(*vip);
            }
        }
        let watched = chosen.keys().map(|ip| (*ip, self.next_hops.remove(ip).unwrap_or_default()));
        self.next_hops = watched.collect();
        chosen
    }

    fn members(&self, vip: Vip) -> impl Iterator<Item = IpAddr> {
        let members = self.by_address.iter().filter(move |(_, peer)| peer.buckets().contains(vip));
        members.map(|(ip, _)| *ip).filter(move |ip| Family::of(*ip) == vip.family())
    }

    /// Returns whether this node can join the ring of a `vip` with direct server return.
    pub(super) fn has_room(&self, vip: Vip) -> bool {
        self.members(vip).nth(MAX_RING_NODES.into()).is_none()
    }

    fn next_in_ring(&mut self, own: NodeAddresses, vip: Vip, is_steered: bool) -> Option<IpAddr> {
        let own = own.of_family(vip.family())?;
        let others: Vec<IpAddr> = self.members(vip).filter(|ip| *ip != own).collect();
        if others.len() >= usize::from(MAX_RING_NODES) + usize::from(is_steered) {
            self.has_oversized_ring = true;
            // The TTL still suffices for most pairs of nodes, and without a ring each change of shares would break connections.
            if !is_steered {
                return None;
            }
        }
        others.iter().find(|ip| **ip > own).or(others.first()).copied()
    }

    /// Returns when [`Self::check_next_hops`] has something to do.
    pub(super) fn next_check_at(&self) -> Option<Time> {
        self.next_hops
            .iter()
            .filter_map(|(ip, next_hop)| Some(next_hop.check_at(self.by_address.get(ip)?)))
            .min()
    }

    /// Probes silent next hops, and asks for hellos where packets are not confirmed. Returns whether one is lost.
    /// `hello_interval` is the configured one, at which a former owner sends.
    pub(super) fn check_next_hops(
        &mut self,
        now: Time,
        hello_interval: Duration,
        budget: &ArpBudget,
        outputs: &mut Vec<Output>,
    ) -> bool {
        let before = self.by_address.len();
        for (ip, next_hop) in &mut self.next_hops {
            let Some(peer) = self.by_address.get(ip).filter(|peer| now >= next_hop.check_at(peer))
            else {
                continue;
            };
            next_hop.checked_at = now;
            // A node that gets the packets says so by itself; one that does not has to be asked.
            let due_at = next_hop.unconfirmed.as_ref().and_then(|unconfirmed| unconfirmed.due_at);
            if due_at.is_some_and(|at| now >= at.max(peer.hello_at) + CHECK_INTERVAL * 3 / 2)
                && now < peer.hello_at + peer.hello_timeout()
            {
                outputs.push(match &peer.source {
                    Some(source) => Output::RequestHelloFrom(source.mac),
                    None => Output::RequestHellos,
                });
            }
            if next_hop.unanswered_probes >= MAX_PROBES {
                self.by_address.remove(ip);
            } else if now >= next_hop.probe_at(peer) {
                let ip = peer.probed_address(*ip);
                // The last ones, so that a link which is silent for a moment has the time to come back.
                let is_needed = next_hop.unanswered_probes >= MAX_PROBES - MIN_PROBES;
                let purpose = if is_needed { Purpose::Failover } else { Purpose::Check };
                let permit = budget.take(now, Family::of(ip), purpose);
                let may_send = permit.is_ok();
                if let Ok(permit) = permit {
                    let to = peer.source.as_ref().map(|source| source.mac);
                    outputs.push(Output::SendProbe { ip, to, permit });
                }
                if may_send || !is_needed {
                    let is_hello_overdue = now >= peer.hello_at + hello_interval * 3 / 2;
                    next_hop.count_probe(may_send || is_hello_overdue);
                }
            }
        }
        self.by_address.len() < before
    }

    /// Returns a next hop that is alive and does not get what is forwarded to it. With `asks_twice`, later packets have to be missing, too:
    /// rings of direct server return carry packets all the time, also while a link is down too briefly to be noticed.
    pub(super) fn unreachable_next_hop(&mut self, asks_twice: bool) -> Option<IpAddr> {
        let is_denied = |next_hop: &NextHop| {
            next_hop
                .unconfirmed
                .as_ref()
                .is_some_and(|unconfirmed| unconfirmed.denials >= MIN_DENIALS)
        };
        for next_hop in self.next_hops.values_mut().filter(|next_hop| is_denied(next_hop)) {
            if asks_twice && !std::mem::replace(&mut next_hop.has_missed_before, true) {
                next_hop.unconfirmed = None;
            }
        }
        self.next_hops.iter().find(|(_, next_hop)| is_denied(next_hop)).map(|(ip, _)| *ip)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELLO_INTERVAL: Duration = Duration::from_millis(250);

    /// Returns whether a packet still counts as missing when the next hop denies it after `silence`. No probe is answered.
    fn is_packet_still_missing(silence: Duration, has_budget: bool) -> bool {
        let ip = IpAddr::from([192, 0, 2, 12]);
        let start = Time::at(Duration::from_secs(10));
        let budget = ArpBudget::default();
        if !has_budget {
            while budget.take(start, Family::V4, Purpose::Check).is_ok() {}
        }
        let mut peers = Peers::default();
        peers.by_address.insert(
            ip,
            Peer { hello_at: start, hello_interval: HELLO_INTERVAL, ..Peer::default() },
        );
        peers.next_hops.insert(ip, NextHop::default());
        let counted = TableState { sent: BTreeMap::from([(ip, 1)]), ..TableState::default() };
        peers.on_counters(start, &TableState::default(), &counted);

        let mut elapsed = Duration::ZERO;
        while elapsed < silence {
            peers.check_next_hops(start + elapsed, HELLO_INTERVAL, &budget, &mut Vec::new());
            elapsed += CHECK_INTERVAL;
        }
        let denial = ForwardingAdvert {
            received_v4_ago: Duration::from_mins(1),
            ..ForwardingAdvert::default()
        };
        let next_hop = peers.next_hops.get_mut(&ip).unwrap();
        assert!(next_hop.unanswered_probes > 1);
        next_hop.on_advert(start + silence, Family::V4, &denial);
        next_hop.unconfirmed.is_some()
    }

    #[test]
    fn only_the_next_hop_is_asked_about_packets_that_it_has_not_confirmed() {
        let (ip, mac) = (IpAddr::from([192, 0, 2, 12]), MacAddress::new([2, 0, 0, 0, 0, 2]));
        let start = Time::at(Duration::from_secs(10));
        let node = NodeName("n2".to_owned());
        let source = Some(HelloSource { node, mac, process_start: BootId(1), sequence: 1 });
        let peer =
            Peer { source, hello_at: start, hello_interval: HELLO_INTERVAL, ..Peer::default() };
        let mut peers = Peers::default();
        peers.by_address.insert(ip, peer);
        peers.next_hops.insert(ip, NextHop::default());
        let sent = BTreeMap::from([(ip, MIN_MISSING_PACKETS)]);
        let counted = TableState { sent, ..TableState::default() };
        peers.on_counters(start, &TableState::default(), &counted);

        let (now, mut outputs) = (start + DELIVERY_TIME + CHECK_INTERVAL * 3 / 2, Vec::new());
        peers.check_next_hops(now, HELLO_INTERVAL, &ArpBudget::default(), &mut outputs);
        assert_eq!(outputs, [Output::RequestHelloFrom(mac)]);
    }

    #[test]
    fn withheld_probes_between_punctual_hellos_do_not_excuse_missing_packets() {
        assert!(is_packet_still_missing(HELLO_INTERVAL, false));
    }

    #[test]
    fn unanswered_probes_or_an_overdue_hello_excuse_missing_packets() {
        assert!(!is_packet_still_missing(HELLO_INTERVAL, true));
        assert!(!is_packet_still_missing(HELLO_INTERVAL * 2, false));
    }
}
