//! Hardware addresses of nodes on which kube-vip does not run.
//!
//! Where kube-proxy runs in mode ipvs without strictARP, every node answers for every address of a Service. So a host that
//! answers for an address and is a node is no reason to leave the address to it.

use crate::election::Output;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::address::MacAddress;
use types::state_machine::Time;

/// Limit of questions that find out whether a host is a node.
const MAX_QUESTIONS: usize = 256;
/// Limit of hosts that are asked at a time.
const MAX_HOSTS: usize = 64;
/// Shortest time between two rounds of questions to one host.
const ASK_INTERVAL: Duration = Duration::from_secs(5);

/// Nodes by hardware address, as far as they were heard.
#[derive(Debug, Clone, Default)]
pub(super) struct NodeMacs {
    by_ip: BTreeMap<IpAddr, MacAddress>,
    asked_at: BTreeMap<MacAddress, Time>,
    to_ask: BTreeSet<MacAddress>,
}

impl NodeMacs {
    /// Records the hardware address of the node with the address `ip`.
    pub(super) fn insert(&mut self, ip: IpAddr, mac: MacAddress) {
        self.by_ip.insert(ip, mac);
    }

    pub(super) fn get(&self, ip: IpAddr) -> Option<MacAddress> {
        self.by_ip.get(&ip).copied()
    }

    pub(super) fn contains(&self, mac: MacAddress) -> bool {
        self.by_ip.values().any(|known| *known == mac)
    }

    /// Keeps the addresses of `nodes`.
    pub(super) fn retain(&mut self, nodes: &BTreeSet<IpAddr>) {
        self.by_ip.retain(|ip, _| nodes.contains(ip));
    }

    /// Has the host with this hardware address asked whether it is a node.
    pub(super) fn queue_identification(&mut self, now: Time, mac: MacAddress) {
        self.asked_at.retain(|_, at| now.since(*at) < ASK_INTERVAL);
        if self.asked_at.len() < MAX_HOSTS && !self.asked_at.contains_key(&mac) {
            self.asked_at.insert(mac, now);
            self.to_ask.insert(mac);
        }
    }

    /// Returns the questions that are due: each host is asked for the addresses of all `nodes`.
    pub(super) fn take_identification_probes(&mut self, nodes: &BTreeSet<IpAddr>) -> Vec<Output> {
        let hosts = std::mem::take(&mut self.to_ask);
        let ask = |mac| nodes.iter().map(move |ip| Output::SendProbe { ip: *ip, to: Some(mac) });
        hosts.into_iter().flat_map(ask).take(MAX_QUESTIONS).collect()
    }
}
