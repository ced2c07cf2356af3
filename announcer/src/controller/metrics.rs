//! Metrics of the controller loop.

use announcer_core::model::state::State;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use shared::renamed_metrics::register_renamed;

/// Counters and gauges of the controller loop.
#[derive(Debug, Clone, Default)]
pub struct ControllerMetrics {
    owned_vips: Gauge,
    announced_vips: Gauge,
    owned_groups: Gauge,
    /// Service statuses written.
    pub statuses: Counter,
}

impl ControllerMetrics {
    /// Creates and registers the metrics.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "owned_addresses",
            "VIPs that this node owns",
            metrics.owned_vips.clone(),
        );
        registry.register(
            "announced_addresses",
            "VIPs configured on an interface of this node and announced",
            metrics.announced_vips.clone(),
        );
        register_renamed(
            registry,
            "owned_groups",
            "owned_claims",
            "VIP groups that this node owns",
            metrics.owned_groups.clone(),
        );
        registry.register("statuses_written", "Service statuses written", metrics.statuses.clone());
        metrics
    }

    /// Updates the gauges from the cluster state.
    pub fn update(&self, state: &State) {
        let owned_groups = || {
            state.ownership.by_interface.values().flat_map(|ownership| ownership.groups.values())
        };
        let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        self.owned_groups.set(count(owned_groups().count()));
        self.owned_vips.set(count(owned_groups().map(|group| group.vips.len()).sum()));
        self.announced_vips.set(count(state.ownership.announced_vip_count()));
    }
}
