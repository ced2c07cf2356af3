//! The conntrack entries of egress: how many ports they take, and which of them have to end when the rules change.

use crate::egress::plan::Ports;
use crate::egress::rules::{EgressRules, Translation, is_among};
use crate::model::port_blocks::Block;
use crate::wire::conntrack::ConntrackEntry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use types::address::Vip;

/// The connections of this node from one VIP.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Usage {
    /// The blocks that open ones are in; `None` while new ones may get any port.
    pub blocks: Option<BTreeSet<Block>>,
    /// The server for which most of the ports are taken, and their part. Each server and protocol has all ports.
    pub fullest: Option<(SocketAddr, f64)>,
}

/// The same for each VIP.
pub type UsageByVip = BTreeMap<Vip, Usage>;

/// Counts the entries of one dump.
#[derive(Debug)]
pub struct Counter {
    ports: BTreeMap<IpAddr, (Vip, Option<Ports>)>,
    counts_closed: bool,
    blocks: BTreeMap<Vip, BTreeSet<Block>>,
    by_server: BTreeMap<(Vip, u8, SocketAddr), u32>,
}

impl Counter {
    /// Counts for `vips`, with `rules` in the kernel. Before Linux 6.5 a closed connection keeps its port, and so `counts_closed`.
    pub fn new(vips: impl Iterator<Item = Vip>, rules: &EgressRules, counts_closed: bool) -> Self {
        let sources =
            rules.translations.iter().filter_map(|translation| translation.source.clone());
        let all = vips.map(|vip| (vip, None)).chain(sources.map(|(vip, ports)| (vip, Some(ports))));
        let ports = all.map(|(vip, ports)| (vip.ip(), (vip, ports))).collect();
        Self { ports, counts_closed, blocks: BTreeMap::new(), by_server: BTreeMap::new() }
    }

    /// Returns whether `usage` says nothing of a VIP, or was counted when it had all ports and it has not any more, or the reverse.
    #[must_use]
    pub fn is_outdated(&self, usage: &UsageByVip) -> bool {
        let has_range = |(vip, ports): &(Vip, Option<Ports>)| (*vip, *ports != Some(Ports::All));
        let counted = usage.iter().map(|(vip, usage)| (*vip, usage.blocks.is_some()));
        self.ports.values().map(has_range).ne(counted)
    }

    /// Counts one entry.
    pub fn add(&mut self, entry: &ConntrackEntry) {
        let ([pod, _, server, source], [_, _, server_port, port]) = (entry.addresses, entry.ports);
        let Some((vip, ports)) = self.ports.get(&source).filter(|_| pod != source) else { return };
        if !entry.is_closed_tcp && port != 0 {
            self.blocks.entry(*vip).or_default().insert(Block::of(port));
        }
        let is_in_range = !matches!(ports, Some(Ports::Range(range)) if !range.contains(&port));
        if is_in_range && (self.counts_closed || !entry.is_closed_tcp) {
            let server = SocketAddr::new(server, server_port);
            let count = self.by_server.entry((*vip, entry.protocol, server)).or_default();
            *count = count.saturating_add(1);
        }
    }

    /// Returns the result.
    #[must_use]
    pub fn finish(mut self) -> UsageByVip {
        let usage = |(vip, ports): (Vip, Option<Ports>)| {
            let servers = self.by_server.iter().filter(|((of, ..), _)| *of == vip);
            let fullest = servers.max_by_key(|(_, count)| **count).zip(ports.as_ref());
            let fullest = fullest.map(|(((.., server), count), ports)| {
                (*server, f64::from(*count) / f64::from(ports.count()))
            });
            let blocks = self.blocks.remove(&vip).unwrap_or_default();
            (vip, Usage { blocks: (ports != Some(Ports::All)).then_some(blocks), fullest })
        };
        self.ports.into_values().map(usage).collect()
    }
}

/// The entries that have to end after a change of the rules. The kernel would go on translating them as before.
#[derive(Debug)]
pub struct Outdated<'a> {
    /// Pods that have lost an address, with that.
    lost: BTreeMap<IpAddr, IpAddr>,
    /// Pods whose connections without the address end.
    flushed: BTreeMap<IpAddr, &'a Translation>,
}

impl<'a> Outdated<'a> {
    /// Compares the rules.
    #[must_use]
    pub fn new(before: &EgressRules, after: &'a EgressRules) -> Self {
        let (before, after) = (before.by_pod(), after.by_pod());
        let source_now = |pod| after.get(pod).and_then(|translation| translation.source_ip());
        let had =
            before.iter().filter_map(|(pod, translation)| Some((pod, translation.source_ip()?)));
        let lost =
            had.filter(|(pod, ip)| source_now(*pod) != Some(*ip)).map(|(pod, ip)| (*pod, ip));
        let is_new = |(pod, now): &(&IpAddr, &&Translation)| {
            let is_same = |then: &&Translation| {
                (&then.flushed_ports, &then.destinations, &then.destination_ports, then.source_ip())
                    == (
                        &now.flushed_ports,
                        &now.destinations,
                        &now.destination_ports,
                        now.source_ip(),
                    )
            };
            now.flushed_ports.is_some() && !before.get(pod).is_some_and(is_same)
        };
        let flushed = after.iter().filter(is_new).map(|(pod, translation)| (*pod, *translation));
        Self { lost: lost.collect(), flushed: flushed.collect() }
    }

    /// Returns the pods that may have such entries.
    #[must_use]
    pub fn pods(&self) -> BTreeSet<IpAddr> {
        self.lost.keys().chain(self.flushed.keys()).copied().collect()
    }

    /// Returns whether `entry` is one of them.
    #[must_use]
    pub fn contains(&self, entry: &ConntrackEntry) -> bool {
        let ([pod, requested, server, source], [pod_port, _, server_port, _]) =
            (entry.addresses, entry.ports);
        let is_flushed = |translation: &&Translation| {
            let is_to_service = translation.excludes_services && requested != server;
            let from = entry.service_port(pod_port);
            translation.source_ip() != Some(source)
                && !is_to_service
                && translation.applies_to(server, entry.service_port(server_port))
                && translation.flushed_ports.as_ref().is_some_and(|ports| is_among(from, ports))
        };
        self.lost.get(&pod) == Some(&source) || self.flushed.get(&pod).is_some_and(is_flushed)
    }
}
