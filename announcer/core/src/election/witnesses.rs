//! Witnesses: hosts that answer ARP or NDP, and so show that the interface of this node works.
//!
//! Only then does the silence of an owner mean that the owner is lost, and not this node. Any host that stands on the
//! segment will do: a router, a node without kube-vip, the API server, a client.

use crate::election::Output;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use types::address::MacAddress;
use types::state_machine::Time;

/// Limit of hosts that are asked at a time, beside the gateways.
const MAX_ASKED: usize = 8;
/// Limit of remembered hosts.
const MAX_HEARD: usize = 4;

/// Hosts whose ARP or NDP messages were received.
#[derive(Debug, Clone, Default)]
pub(super) struct Witnesses {
    heard: BTreeMap<IpAddr, (MacAddress, Time)>,
    /// The last node that was asked; the next time it is the turn of those behind it.
    last_asked: Option<IpAddr>,
}

impl Witnesses {
    /// Remembers a host. Of many, those that were heard last are kept.
    pub(super) fn on_neighbor(&mut self, now: Time, ip: IpAddr, mac: MacAddress) {
        self.heard.insert(ip, (mac, now));
        if self.heard.len() > MAX_HEARD
            && let Some(oldest) =
                self.heard.iter().min_by_key(|(_, (_, at))| *at).map(|(ip, _)| *ip)
        {
            self.heard.remove(&oldest);
        }
    }

    /// Returns questions to `gateways`, to the hosts heard last, and to some of `nodes`, which take turns.
    pub(super) fn next_probes(
        &mut self,
        gateways: &BTreeSet<IpAddr>,
        nodes: &BTreeSet<IpAddr>,
    ) -> Vec<Output> {
        let heard = self.heard.iter().map(|(ip, (mac, _))| (*ip, Some(*mac)));
        let mut asked: BTreeMap<IpAddr, Option<MacAddress>> = heard.collect();
        let behind_last =
            self.last_asked.map(|last| nodes.range(last..).filter(move |ip| **ip > last));
        let in_turn = behind_last.into_iter().flatten().chain(nodes);
        for ip in in_turn.take(nodes.len()) {
            if asked.len() >= MAX_ASKED {
                break;
            }
            asked.entry(*ip).or_insert(None);
            self.last_asked = Some(*ip);
        }
        // A gateway may have failed over to another hardware address, so it is asked by broadcast.
        asked.extend(gateways.iter().map(|ip| (*ip, None)));
        asked.into_iter().map(|(ip, to)| Output::SendProbe { ip, to }).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([192, 0, 2, last])
    }

    fn asked(outputs: &[Output]) -> BTreeSet<IpAddr> {
        let ips = outputs.iter().filter_map(|output| match output {
            Output::SendProbe { ip, .. } => Some(*ip),
            _ => None,
        });
        ips.collect()
    }

    #[test]
    fn nodes_are_asked_a_few_at_a_time() {
        let mut witnesses = Witnesses::default();
        let nodes: BTreeSet<IpAddr> = (1..=50).map(ip).collect();
        let mut all = BTreeSet::new();
        for _ in 0..7 {
            let outputs = witnesses.next_probes(&[ip(254)].into(), &nodes);
            assert!(outputs.len() <= MAX_ASKED + 1, "{outputs:?}");
            all.extend(asked(&outputs));
        }
        assert_eq!(all.len(), 51);
    }

    #[test]
    fn recent_hosts_are_asked_by_unicast() {
        let mut witnesses = Witnesses::default();
        let mac = MacAddress::new([2, 0, 0, 0, 0, 9]);
        for last in 1..=20 {
            let now = Time::at(Duration::from_secs(last.into()));
            witnesses.on_neighbor(now, ip(last), mac);
        }
        let outputs = witnesses.next_probes(&BTreeSet::new(), &BTreeSet::new());
        assert_eq!(asked(&outputs), (17..=20).map(ip).collect());
        assert!(
            outputs.iter().all(|output| matches!(output, Output::SendProbe { to: Some(_), .. }))
        );
    }
}
