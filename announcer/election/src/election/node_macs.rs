//! Hardware addresses of gateways, and of nodes on which kube-vip does not run.
//!
//! Where kube-proxy runs in mode ipvs without strictARP, every node answers for every address of a Service, and a router with proxy
//! ARP answers for addresses that nobody has. So an answer of either is no reason yet to leave the address to it.

use crate::election::Output;
use crate::model::arp_budget::{ArpBudget, Purpose};
use crate::model::interface_input::InterfaceState;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{Family, MacAddress};
use types::state_machine::Time;

/// Shortest time between two rounds of questions to the hosts whose hardware address is not known.
const ASK_INTERVAL: Duration = Duration::from_secs(5);
/// Time between two questions of a round. It leaves half of their budget to the probes of addresses.
const ASK_SPACING: Duration = Duration::from_millis(350);
/// Limit of pings that find out whether a host is a node.
const MAX_PINGS: usize = 256;
/// Limit of hosts that are pinged in one [`ASK_INTERVAL`].
const MAX_HOSTS: usize = 64;

/// Gateways and nodes, as far as they were heard.
#[derive(Debug, Clone, Default)]
pub(super) struct NodeMacs {
    nodes: BTreeMap<IpAddr, MacAddress>,
    gateways: BTreeMap<IpAddr, MacAddress>,
    pinged_at: BTreeMap<MacAddress, Time>,
    to_ping: BTreeSet<MacAddress>,
    to_ask: VecDeque<IpAddr>,
    next_probe_at: Time,
    next_round_at: Time,
}

impl NodeMacs {
    /// Records the hardware address of `ip`, if that is a node or a gateway.
    pub(super) fn on_neighbor(&mut self, interface: &InterfaceState, ip: IpAddr, mac: MacAddress) {
        if interface.nodes.contains(&ip) {
            self.nodes.insert(ip, mac);
        }
        if interface.gateways.contains(&ip) {
            self.gateways.insert(ip, mac);
        }
    }

    /// Returns the hardware address of the node with the address `ip`.
    pub(super) fn get(&self, ip: IpAddr) -> Option<MacAddress> {
        self.nodes.get(&ip).copied()
    }

    pub(super) fn is_node(&self, mac: MacAddress) -> bool {
        self.nodes.values().any(|known| *known == mac)
    }

    /// Returns whether any gateway has been heard.
    pub(super) fn has_gateway(&self) -> bool {
        !self.gateways.is_empty()
    }

    pub(super) fn is_gateway(&self, mac: MacAddress) -> bool {
        self.gateways.values().any(|known| *known == mac)
    }

    /// Forgets hosts that are gone, and has new gateways asked.
    pub(super) fn set_hosts(&mut self, interface: &InterfaceState) {
        self.nodes.retain(|ip, _| interface.nodes.contains(ip));
        self.gateways.retain(|ip, _| interface.gateways.contains(ip));
        self.to_ask.retain(|ip| interface.nodes.contains(ip));
        for ip in unresolved(&interface.gateways, &self.gateways).rev() {
            self.to_ask.push_front(ip);
        }
    }

    /// Finds out whether the host at `mac` is a node or a gateway. Pings need no budget, and ARP is for hosts that drop them.
    pub(super) fn queue_identification(
        &mut self,
        now: Time,
        mac: MacAddress,
        interface: &InterfaceState,
    ) {
        self.pinged_at.retain(|_, at| now.since(*at) < ASK_INTERVAL);
        if self.pinged_at.len() < MAX_HOSTS && !self.pinged_at.contains_key(&mac) {
            self.pinged_at.insert(mac, now);
            self.to_ping.insert(mac);
        }
        if self.to_ask.is_empty() && now >= self.next_round_at {
            self.next_round_at = now + ASK_INTERVAL;
            self.to_ask.extend(unresolved(&interface.gateways, &self.gateways));
            self.to_ask.extend(unresolved(&interface.nodes, &self.nodes));
        }
    }

    pub(super) fn next_probe_at(&self) -> Option<Time> {
        (!self.to_ask.is_empty()).then_some(self.next_probe_at)
    }

    /// Returns pings to one host, for the addresses of all unknown nodes. It replies to its own, and must not forward the others.
    pub(super) fn take_pings(&mut self, interface: &InterfaceState) -> Vec<Output> {
        let Some(to) = self.to_ping.pop_first() else { return Vec::new() };
        let pings = unresolved(&interface.nodes, &self.nodes).filter_map(|ip| {
            let from = interface.ping_sources.of_family(Family::of(ip))?;
            Some(Output::SendPing { from, ip, to, ttl: 1 })
        });
        pings.take(MAX_PINGS).collect()
    }

    /// Returns the question that is due.
    pub(super) fn poll(&mut self, now: Time, budget: &ArpBudget) -> Option<Output> {
        if now < self.next_probe_at {
            return None;
        }
        self.to_ask.retain(|ip| !self.nodes.contains_key(ip) && !self.gateways.contains_key(ip));
        let ip = *self.to_ask.front()?;
        let permit = match budget.take(now, Family::of(ip), Purpose::Check) {
            Ok(permit) => permit,
            Err(retry_at) => {
                self.next_probe_at = retry_at;
                return None;
            }
        };
        self.next_probe_at = now + ASK_SPACING;
        self.to_ask.pop_front();
        Some(Output::SendProbe { ip, to: None, permit })
    }
}

fn unresolved(
    hosts: &BTreeSet<IpAddr>,
    known: &BTreeMap<IpAddr, MacAddress>,
) -> impl DoubleEndedIterator<Item = IpAddr> {
    hosts.iter().copied().filter(|ip| !known.contains_key(ip))
}
