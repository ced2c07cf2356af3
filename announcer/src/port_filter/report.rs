//! What the port filter has dropped, for the status and the metrics.

use crate::daemon::Daemon;
use crate::kernel_features;
use crate::net::nftables::NftablesTable;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::port_filter::FilterRules;
use announcer_core::port_filter::table::FAMILIES;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use shared::cli::format_table;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use tokio::sync::watch;
use types::address::Vip;
use types::node_status::features::DroppedPackets;
use types::node_status::problem::{NodeProblem, ProblemKind};

/// The state of the port filter.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PortFilterReport {
    /// Why the kernel does not have its rules.
    pub error: Option<String>,
    /// The addresses at which it has dropped packets.
    pub dropped: Vec<DroppedPackets>,
}

/// Registers the metric and the part of the status. Returns where the filter reports.
pub fn register(daemon: &mut Daemon) -> watch::Sender<PortFilterReport> {
    let (report_tx, report_rx) = watch::channel(PortFilterReport::default());
    daemon.registry().register_collector(Box::new(DropMetrics(report_rx.clone())));
    daemon.add_status_part(move |status| {
        let PortFilterReport { error, dropped } = report_rx.borrow().clone();
        status.dropped_packets = dropped;
        if let Some(error) = error {
            let cause = format!("cannot install the port filter: {error}");
            status.note_problems(vec![NodeProblem::new(ProblemKind::PortFilter, cause)]);
        }
    });
    report_tx
}

/// Reads the counters of the addresses that `table` filters by `rules`. One that cannot be read is left out.
pub(super) fn read_counters(table: &NftablesTable, rules: &FilterRules) -> Vec<DroppedPackets> {
    if kernel_features::is_known_missing(KernelFeature::DropCounters) {
        return Vec::new();
    }
    let (mut closed, mut outside) = (BTreeMap::new(), BTreeMap::new());
    for parts in FAMILIES {
        let is_of_family = |vip: &Vip| vip.family() == parts.family;
        if rules.open_ports.keys().any(is_of_family) {
            closed.extend(table.read_set_counters(parts.dropped_closed.name).unwrap_or_default());
        }
        if rules.restricted_ports.keys().any(is_of_family) {
            outside.extend(table.read_set_counters(parts.dropped_outside.name).unwrap_or_default());
        }
    }
    // A counter outlasts its address in the table.
    closed.retain(|ip, _| is_key(*ip, &rules.open_ports));
    outside.retain(|ip, _| is_key(*ip, &rules.restricted_ports));
    let mut addresses = Vec::from_iter(closed.keys().chain(outside.keys()).copied());
    addresses.sort_unstable();
    addresses.dedup();
    let entry = |address| DroppedPackets {
        address,
        to_closed_ports: closed.get(&address).copied().unwrap_or(0),
        outside_source_ranges: outside.get(&address).copied().unwrap_or(0),
    };
    addresses.into_iter().map(entry).collect()
}

fn is_key<V>(ip: IpAddr, by_vip: &BTreeMap<Vip, V>) -> bool {
    Vip::new(ip).is_ok_and(|vip| by_vip.contains_key(&vip))
}

/// Returns the table for `kube-vip status`; `None` if nothing was dropped.
pub(crate) fn render(dropped: &[DroppedPackets]) -> Option<String> {
    if dropped.is_empty() {
        return None;
    }
    let row = |entry: &DroppedPackets| {
        let DroppedPackets { address, to_closed_ports, outside_source_ranges } = entry;
        [address.to_string(), to_closed_ports.to_string(), outside_source_ranges.to_string()]
    };
    let head = ["PORT FILTER AT", "DROPPED: CLOSED PORTS", "OUTSIDE SOURCE RANGES"];
    Some(format_table(head, &Vec::from_iter(dropped.iter().map(row))))
}

#[derive(Debug)]
struct DropMetrics(watch::Receiver<PortFilterReport>);

#[derive(Debug, EncodeLabelSet)]
struct DropLabels {
    address: String,
    reason: &'static str,
}

impl Collector for DropMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut counter = encoder.encode_descriptor(
            "port_filter_dropped_packets",
            "Packets that the port filter has dropped at an address, by reason: closed_port or source_range",
            None,
            MetricType::Counter,
        )?;
        let dropped = self.0.borrow().dropped.clone();
        for entry in dropped {
            let counts = [
                ("closed_port", entry.to_closed_ports),
                ("source_range", entry.outside_source_ranges),
            ];
            for (reason, packets) in counts {
                let labels = DropLabels { address: entry.address.to_string(), reason };
                ConstCounter::new(packets).encode(counter.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}
