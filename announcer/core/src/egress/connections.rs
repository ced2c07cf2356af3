//! Counts the ports that the conntrack entries of egress take.

use crate::egress::plan::{EgressPlan, Ports};
use crate::egress::record;
use crate::egress::rules::{EgressRules, Translation};
use crate::model::port_blocks::Block;
use crate::wire::conntrack::ConntrackEntry;
use crate::wire::nftables::uapi::IPPROTO_TCP;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use types::address::Vip;

/// The connections of this node from one VIP.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Usage {
    /// The blocks that this node keeps for open ones; `None` while new ones may get any port.
    pub blocks: Option<BTreeSet<Block>>,
    /// The blocks with open TCP connections.
    pub tcp_blocks: BTreeSet<Block>,
    /// The server for which most of the ports are taken, and their part. Each server and protocol has all ports.
    pub fullest: Option<(SocketAddr, f64)>,
    /// A server outside the cluster that pods reach through a Service, and so without the VIP.
    pub behind_service: Option<IpAddr>,
}

/// The same for each VIP.
pub type UsageByVip = BTreeMap<Vip, Usage>;

/// Counts the entries of one dump.
#[derive(Debug)]
pub(super) struct Counter<'a> {
    plan: &'a EgressPlan,
    by_pod: BTreeMap<IpAddr, &'a Translation>,
    by_vip: BTreeMap<IpAddr, Count<'a>>,
}

/// The count for one VIP.
#[derive(Debug)]
struct Count<'a> {
    vip: Vip,
    /// Any translation to it: all have the same ports.
    translation: Option<&'a Translation>,
    is_on_several_nodes: bool,
    blocks: BTreeSet<Block>,
    by_server: BTreeMap<(u8, SocketAddr), u32>,
    usage: Usage,
}

impl<'a> Counter<'a> {
    /// Counts for the addresses of `plan`, with `rules` in the kernel.
    pub(super) fn new(plan: &'a EgressPlan, rules: &'a EgressRules) -> Self {
        let mut by_vip = BTreeMap::new();
        for (vip, address) in &plan.addresses {
            let mut translations = rules.translations.iter();
            let count = Count {
                vip: *vip,
                translation: translations.find(|one| one.source_ip() == Some(vip.ip())),
                is_on_several_nodes: address.pods.len() > 1,
                blocks: BTreeSet::new(),
                by_server: BTreeMap::new(),
                usage: Usage::default(),
            };
            by_vip.insert(vip.ip(), count);
        }
        Self { plan, by_pod: rules.by_pod(), by_vip }
    }

    pub(super) fn add(&mut self, entry: &ConntrackEntry) {
        let [pod, _, server, source] = entry.addresses;
        if pod == source {
            return;
        }
        if let Some(count) = self.by_vip.get_mut(&source) {
            count.add(entry);
        } else if let Some(vip) = self.vip_bypassed_by(entry)
            && let Some(count) = self.by_vip.get_mut(&vip)
        {
            // The highest one, so that the Event does not change with the order of the dump.
            count.usage.behind_service = count.usage.behind_service.max(Some(server));
        }
    }

    /// Returns the VIP that `entry` would have if it did not reach its server through a Service.
    fn vip_bypassed_by(&self, entry: &ConntrackEntry) -> Option<IpAddr> {
        let [pod, requested, server, _] = entry.addresses;
        let [_, _, server_port, _] = entry.ports;
        if requested == server || self.plan.cluster.api_servers.contains(&server) {
            return None;
        }
        let translation = self.by_pod.get(&pod)?;
        let is_outside = translation.applies_to(server, entry.service_port(server_port));
        if translation.excludes_services && is_outside { translation.source_ip() } else { None }
    }

    pub(super) fn finish(self) -> UsageByVip {
        self.by_vip.into_values().map(|count| (count.vip, count.finish())).collect()
    }
}

impl Count<'_> {
    fn add(&mut self, entry: &ConntrackEntry) {
        let [_, _, server, _] = entry.addresses;
        let [_, _, server_port, port] = entry.ports;
        if !entry.is_closed_tcp && port != 0 {
            self.blocks.insert(Block::of(port));
            if entry.protocol == IPPROTO_TCP {
                self.usage.tcp_blocks.insert(Block::of(port));
            }
        }
        if let Some(Ports::Range(range)) = self.translation.and_then(Translation::ports)
            && !range.contains(&port)
        {
            return;
        }
        // Closed connections count, too: even where our kernel reuses the port, the server may have it in TIME_WAIT.
        let server = SocketAddr::new(server, server_port);
        let count = self.by_server.entry((entry.protocol, server)).or_default();
        *count = count.saturating_add(1);
    }

    fn fullest(&self) -> Option<(SocketAddr, f64)> {
        let translation = self.translation?;
        let ((protocol, server), count) = self.by_server.iter().max_by_key(|(_, count)| **count)?;
        let available = match translation.ports()? {
            Ports::All if *protocol == IPPROTO_TCP => {
                Ports::Range(translation.spare.tcp_ports()).count()
            }
            ports => ports.count(),
        };
        Some((*server, (f64::from(*count) / f64::from(available)).min(1.0)))
    }

    fn finish(mut self) -> Usage {
        self.usage.fullest = self.fullest();
        match self.translation.and_then(Translation::ports) {
            Some(Ports::All) => return self.usage,
            Some(Ports::Range(range)) if self.is_on_several_nodes => {
                let own = Block::of(*range.start());
                record::leave_one_free(&mut self.blocks, own, &self.usage.tcp_blocks);
            }
            _ => {}
        }
        Usage { blocks: Some(self.blocks), ..self.usage }
    }
}
