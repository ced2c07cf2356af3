//! Metrics of egress.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::sync::atomic::AtomicU64;
use types::node_status::features::EgressStatus;

/// Metrics of egress.
#[derive(Debug, Clone, Default)]
pub struct EgressMetrics {
    pods: Family<AddressLabel, Gauge>,
    ports: Family<AddressLabel, Gauge>,
    usage: Family<AddressLabel, Gauge<f64, AtomicU64>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct AddressLabel {
    address: String,
}

impl EgressMetrics {
    /// Creates and registers the metrics.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "egress_pods",
            "Pods on this node that connect from this address",
            metrics.pods.clone(),
        );
        registry.register(
            "egress_ports",
            "Source ports of this address that this node has",
            metrics.ports.clone(),
        );
        registry.register(
            "egress_port_usage_ratio",
            "Part of these ports that are taken for the server with most connections; at 1 new ones to it fail",
            metrics.usage.clone(),
        );
        metrics
    }

    /// Replaces all values.
    pub fn set(&self, statuses: &[EgressStatus]) {
        self.pods.clear();
        self.ports.clear();
        self.usage.clear();
        for status in statuses {
            for address in status.addresses.iter().filter(|address| address.ports.is_some()) {
                let label = AddressLabel { address: address.address.to_string() };
                self.pods.get_or_create(&label).inc_by(status.pods.len().try_into().unwrap_or(0));
                self.ports.get_or_create(&label).set(address.port_count.into());
                self.usage.get_or_create(&label).set(address.usage);
            }
        }
    }
}
