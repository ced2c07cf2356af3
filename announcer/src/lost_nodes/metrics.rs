//! The metric of avoided nodes.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use std::time::UNIX_EPOCH;

/// The metric of avoided nodes.
#[derive(Debug, Clone, Default)]
pub struct LostNodeMetrics {
    since: Family<LostNodeLabel, Gauge>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LostNodeLabel {
    lost_node: String,
}

impl LostNodeMetrics {
    /// Creates and registers the metric.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "node_avoided_since_seconds",
            "Unix time since which the pods of a lost node get no new connections; missing at other times",
            metrics.since.clone(),
        );
        metrics
    }

    /// Records that `node` is avoided from now on.
    pub fn begin(&self, node: &str) {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let label = LostNodeLabel { lost_node: node.to_owned() };
        self.since.get_or_create(&label).set(now.cast_signed());
    }

    pub(super) fn end(&self, node: &str) {
        self.since.remove(&LostNodeLabel { lost_node: node.to_owned() });
    }
}
