//! Hellos by unicast, to peers whose multicast does not arrive (E53). Many virtual networks drop it.
//!
//! This stands between the election and the socket: it sees what arrives, and adds copies to what the election sends.

use crate::election::Output;
use crate::election::failure_detector::TIMEOUT_INTERVALS;
use crate::model::arp_budget::{ArpBudget, Purpose};
use crate::model::hello::Hello;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use types::address::{Family, MacAddress};
use types::state_machine::Time;

/// Time between two questions for the hardware addresses of peers that are not heard.
const PEER_PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// The other peers on one interface, by address.
#[derive(Debug, Clone, Default)]
pub struct UnicastPeers {
    peers: BTreeMap<IpAddr, Peer>,
    next_probe_at: Time,
}

#[derive(Debug, Clone, Copy, Default)]
struct Peer {
    mac: Option<MacAddress>,
    /// Time by which its next hello is overdue, and the same for multicast alone.
    heard_until: Time,
    multicast_until: Time,
    asked_at: Option<Time>,
}

impl UnicastPeers {
    /// Replaces the addresses of the peers.
    pub fn set_addresses(&mut self, addresses: &BTreeSet<IpAddr>) {
        let known = |ip: &IpAddr| (*ip, self.peers.get(ip).copied().unwrap_or_default());
        self.peers = addresses.iter().map(known).collect();
    }

    /// Returns whether there are no peers.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.peers.is_empty()
    }

    /// Records that `ip` is at `mac`. Returns whether that is a peer which could not be reached so far: it should get a hello
    /// at once, before one of the two takes a group that the other has.
    pub fn on_neighbor(&mut self, ip: IpAddr, mac: MacAddress) -> bool {
        self.peers.get_mut(&ip).is_some_and(|peer| peer.mac.replace(mac).is_none())
    }

    /// Records a hello from `mac`.
    pub fn on_hello(&mut self, now: Time, hello: &Hello, mac: MacAddress, is_multicast: bool) {
        let until = now + hello.interval.saturating_mul(TIMEOUT_INTERVALS);
        for peer in self.peers.values_mut().filter(|peer| peer.mac == Some(mac)) {
            peer.heard_until = until;
            if is_multicast {
                peer.multicast_until = until;
            }
        }
    }

    /// Returns the `outputs` of the election with a copy of each multicast hello for the peers that need one, and with
    /// questions for the hardware addresses of silent peers.
    pub fn add_copies(
        &mut self,
        now: Time,
        budget: &ArpBudget,
        mut outputs: Vec<Output>,
    ) -> Vec<Output> {
        if self.is_empty() {
            return outputs;
        }
        let without_multicast = self.peers.values().filter(|peer| now >= peer.multicast_until);
        let macs: BTreeSet<_> = without_multicast.filter_map(|peer| peer.mac).collect();
        let (mut added, mut has_hello) = (Vec::new(), false);
        for output in &outputs {
            let Output::SendHello { hello, to: None } = output else { continue };
            has_hello = true;
            let copy =
                |mac: &MacAddress| Output::SendHello { hello: hello.clone(), to: Some(*mac) };
            added.extend(macs.iter().map(copy).filter(|copy| !outputs.contains(copy)));
        }
        if has_hello && now >= self.next_probe_at {
            self.next_probe_at = now + PEER_PROBE_INTERVAL;
            let silent = self.peers.iter_mut().filter(|(_, peer)| now >= peer.heard_until);
            // Where the budget does not suffice for all, those come first that were asked longest ago.
            let mut silent = Vec::from_iter(silent);
            silent.sort_by_key(|(_, peer)| peer.asked_at);
            for (ip, peer) in silent {
                let is_asked = outputs.iter().any(|output| {
                    matches!(output, Output::SendProbe { ip: asked, to: None, .. } if asked == ip)
                });
                if !is_asked && let Ok(permit) = budget.take(now, Family::of(*ip), Purpose::Check) {
                    peer.asked_at = Some(now);
                    added.push(Output::SendProbe { ip: *ip, to: None, permit });
                }
            }
        }
        // Receivers ignore a hello that is older than the last one, so the order is that of the sequence.
        outputs.append(&mut added);
        outputs.sort_by_key(|output| match output {
            Output::SendHello { hello, .. } => hello.sequence,
            Output::SendProbe { .. } | Output::SendPing { .. } | Output::Report(_) => 0,
        });
        outputs
    }

    /// Returns the IPv4 addresses of the peers at `mac`.
    pub fn addresses_at(&self, mac: MacAddress) -> impl Iterator<Item = Ipv4Addr> {
        self.peers.iter().filter_map(move |(ip, peer)| match ip {
            IpAddr::V4(ip) if peer.mac == Some(mac) => Some(*ip),
            _ => None,
        })
    }
}
