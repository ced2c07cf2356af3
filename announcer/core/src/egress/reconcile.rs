//! Compares conntrack entries with the rules. The kernel chooses the source of a connection once, so an entry that differs from the
//! rules stays wrong until it is deleted.
//!
//! A UDP flow survives that, and gets a new entry with its next datagram. A TCP connection does not, so it is deleted only if its pod has
//! lost the address, or its Service asks for it.

use crate::egress::Facts;
use crate::egress::connections::{Counter, UsageByVip};
use crate::egress::plan::Ports;
use crate::egress::rules::{EgressRules, Translation, is_among};
use crate::model::port_blocks::Block;
use crate::wire::conntrack::ConntrackEntry;
use crate::wire::nftables::uapi::IPPROTO_UDP;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, SocketAddr};
use types::address::{Family, Vip};
use types::kubernetes::NodeName;

/// Limit of the entries that one pass keeps in memory. The next pass finds the others.
const MAX_OUTDATED: usize = 50_000;
/// Limit of the lost addresses that are remembered while no pass succeeds.
const MAX_LOST: usize = 4_096;

/// The rules in the kernel, and the pods that may have entries from earlier rules.
#[derive(Debug)]
pub struct Reconciler {
    node: NodeName,
    rules: EgressRules,
    /// Pods, each with a VIP that it had.
    lost: BTreeSet<(IpAddr, IpAddr)>,
    /// Pods in the tables of the previous process. Their VIPs are unknown.
    inherited: BTreeSet<IpAddr>,
}

impl Reconciler {
    /// Creates it for a process that has found tables with the `inherited` pods.
    #[must_use]
    pub fn new(node: NodeName, inherited: BTreeSet<IpAddr>) -> Self {
        Self { node, rules: EgressRules::default(), lost: BTreeSet::new(), inherited }
    }

    /// Takes over the current rules. Returns whether they have changed.
    pub fn set_rules(&mut self, rules: &EgressRules) -> bool {
        if self.rules == *rules {
            return false;
        }
        for (pod, vip) in &self.rules.vip_by_pod {
            if rules.vip_by_pod.get(pod) != Some(vip) && self.lost.len() < MAX_LOST {
                self.lost.insert((*pod, vip.ip()));
            }
        }
        self.rules.clone_from(rules);
        true
    }

    /// Returns the families whose entries have to be read.
    #[must_use]
    pub fn families(&self) -> BTreeSet<Family> {
        let former = self.lost.iter().map(|(pod, _)| pod).chain(&self.inherited);
        let pods = self.rules.vip_by_pod.keys().chain(former);
        let translated = self.rules.translations.iter().map(|translation| translation.family);
        pods.copied().map(Family::of).chain(translated).collect()
    }

    /// Begins a pass over all entries.
    #[must_use]
    pub fn begin_pass<'a>(&'a self, facts: &'a Facts) -> Pass<'a> {
        Pass {
            reconciler: self,
            facts,
            by_pod: self.rules.by_pod(),
            vips: facts.plan.addresses.keys().map(|vip| vip.ip()).collect(),
            host_ips: facts.host.addresses().iter().map(|address| address.ip).collect(),
            counter: Counter::new(&facts.plan, &self.rules),
            outdated: Vec::new(),
            remapped: Vec::new(),
            taken: BTreeSet::new(),
        }
    }

    /// Has to be called when a pass has seen all entries, and all outdated ones are deleted.
    pub fn forget_former_pods(&mut self) {
        self.lost.clear();
        self.inherited.clear();
    }
}

/// One pass over the conntrack table.
#[derive(Debug)]
pub struct Pass<'a> {
    reconciler: &'a Reconciler,
    facts: &'a Facts,
    by_pod: BTreeMap<IpAddr, &'a Translation>,
    vips: BTreeSet<IpAddr>,
    host_ips: BTreeSet<IpAddr>,
    counter: Counter<'a>,
    outdated: Vec<ConntrackEntry>,
    /// UDP flows that lack the source port of their pod, although this node has all ports.
    remapped: Vec<ConntrackEntry>,
    /// The UDP flows from and to VIPs, as [`flow_hash`] to save memory.
    taken: BTreeSet<u64>,
}

/// Result of a [`Pass`].
#[derive(Debug)]
pub struct PassResult {
    /// The entries to delete.
    pub outdated: Vec<ConntrackEntry>,
    /// There may be more than these.
    pub has_more: bool,
    /// The count of the other entries.
    pub usage: UsageByVip,
}

impl Pass<'_> {
    /// Compares and counts one entry.
    pub fn add(&mut self, entry: ConntrackEntry) {
        if self.is_outdated(&entry) {
            if self.outdated.len() < MAX_OUTDATED {
                self.outdated.push(entry);
            }
            return;
        }
        self.counter.add(&entry);
        if entry.protocol == IPPROTO_UDP {
            self.add_udp_ports(entry);
        }
    }

    /// Returns the result.
    #[must_use]
    pub fn finish(mut self) -> PassResult {
        // Where another flow has the pod's port, a new entry would not get it either. That holds for all flows of the socket, because
        // the kernel reuses the mapping that a socket has.
        let mut blocked = BTreeSet::new();
        for entry in &self.remapped {
            let [pod, _, server, source] = endpoints(entry);
            let wanted = SocketAddr::new(source.ip(), pod.port());
            if self.taken.contains(&flow_hash(wanted, server)) {
                blocked.insert(pod);
            }
        }
        for entry in self.remapped {
            let [pod, ..] = endpoints(&entry);
            if !blocked.contains(&pod) {
                self.outdated.push(entry);
            }
        }
        let has_more = self.outdated.len() >= MAX_OUTDATED;
        PassResult { outdated: self.outdated, has_more, usage: self.counter.finish() }
    }

    fn is_outdated(&self, entry: &ConntrackEntry) -> bool {
        let [pod, _, _, source] = endpoints(entry);
        let is_udp = entry.protocol == IPPROTO_UDP;
        let translation = self.translation_of(entry);
        let would_get_vip = translation.is_some_and(|one| one.translates(entry.protocol));
        if let Some(vip) = self.reconciler.rules.vip_by_pod.get(&pod.ip())
            && vip.ip() == source.ip()
        {
            // TCP stays also while this node has no ports: it goes on when the outage is over.
            return is_udp && (!would_get_vip || self.is_port_of_other_node(*vip, source.port()));
        }
        if self.has_lost_address(entry) {
            return true;
        }
        let Some(translation) = translation else { return false };
        if translation.is_strict {
            return true;
        }
        let from = entry.service_port(pod.port());
        let is_flushed =
            translation.flushed_ports.as_ref().is_some_and(|ports| is_among(from, ports));
        would_get_vip && (is_udp || is_flushed)
    }

    /// Returns the translation that would apply to `entry` if it were new.
    fn translation_of(&self, entry: &ConntrackEntry) -> Option<&Translation> {
        let [pod, requested, server, source] = endpoints(entry);
        // Open vSwitch tracks each connection once more in a zone of its own, before the SNAT. That entry never gets the VIP.
        if entry.has_zone && source.ip() == pod.ip() {
            return None;
        }
        let translation = *self.by_pod.get(&pod.ip())?;
        let is_to_service = translation.excludes_services && requested != server;
        // Packets to this host do not pass the hook of the table.
        if is_to_service || self.host_ips.contains(&server.ip()) {
            return None;
        }
        if !translation.applies_to(server.ip(), entry.service_port(server.port())) {
            return None;
        }
        Some(translation)
    }

    /// Returns whether `entry`, which does not have the VIP of its pod, has an earlier one.
    fn has_lost_address(&self, entry: &ConntrackEntry) -> bool {
        let [pod, _, _, source] = entry.addresses;
        if self.reconciler.lost.contains(&(pod, source)) {
            return true;
        }
        if source == pod || !self.reconciler.inherited.contains(&pod) {
            return false;
        }
        if self.vips.contains(&source) {
            return true;
        }
        // A pod that still has egress is judged by its rule. The guess below would take a node's /32 from DHCP for a VIP at each restart.
        if self.reconciler.rules.vip_by_pod.contains_key(&pod) {
            return false;
        }
        // The Service may have gone during the restart. The SNAT of another program looks the same, so TCP is left alone.
        let mut node_addresses = self.facts.host.other_addresses().iter();
        entry.protocol == IPPROTO_UDP
            && !node_addresses.any(|address| address.ip == source && !address.may_be_vip())
    }

    /// Returns whether return traffic to `port` goes to another node.
    fn is_port_of_other_node(&self, vip: Vip, port: u16) -> bool {
        let Some(address) = self.facts.plan.addresses.get(&vip) else { return false };
        let mut holders = address.answers.holders.iter();
        holders.any(|(node, blocks)| {
            *node != self.reconciler.node && blocks.contains(&Block::of(port))
        })
    }

    fn add_udp_ports(&mut self, entry: ConntrackEntry) {
        let [client, requested, server, source] = endpoints(&entry);
        if self.vips.contains(&requested.ip()) {
            self.taken.insert(flow_hash(requested, client));
        }
        if !self.vips.contains(&source.ip()) {
            return;
        }
        self.taken.insert(flow_hash(source, server));
        let ports = self.translation_of(&entry).and_then(Translation::ports);
        let is_remapped = ports == Some(&Ports::All) && source.port() != client.port();
        if is_remapped && self.remapped.len() < MAX_OUTDATED {
            self.remapped.push(entry);
        }
    }
}

/// Returns the client, the destination that it asked for, the server, and the source that the server sees.
fn endpoints(entry: &ConntrackEntry) -> [SocketAddr; 4] {
    let [client, requested, server, source] = entry.addresses;
    let [client_port, requested_port, server_port, source_port] = entry.ports;
    [
        SocketAddr::new(client, client_port),
        SocketAddr::new(requested, requested_port),
        SocketAddr::new(server, server_port),
        SocketAddr::new(source, source_port),
    ]
}

fn flow_hash(vip: SocketAddr, remote: SocketAddr) -> u64 {
    let mut hasher = DefaultHasher::new();
    (vip, remote).hash(&mut hasher);
    hasher.finish()
}
