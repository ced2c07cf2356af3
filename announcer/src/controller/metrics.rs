//! Metrics of the controller loop.

use announcer_core::model::state::State;
use announcer_core::model::tenants::TenantRules;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Limit of the invalid keys that have a series.
const MAX_INVALID_KEYS: usize = 100;

/// Counters and gauges of the controller loop.
#[derive(Debug, Clone, Default)]
pub struct ControllerMetrics {
    owned_vips: Gauge,
    announced_vips: Gauge,
    owned_groups: Gauge,
    tenant_pools_missing: Gauge,
    invalid_keys: Family<[(&'static str, String); 1], Gauge>,
    /// The keys that have a series there.
    listed_keys: Vec<String>,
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
        registry.register(
            "owned_groups",
            "VIP groups that this node owns",
            metrics.owned_groups.clone(),
        );
        registry.register(
            "invalid_config_keys",
            "1 for each invalid named pool or BGP peer in the ConfigMap",
            metrics.invalid_keys.clone(),
        );
        registry.register(
            "tenant_pools_missing",
            "1 while tenants are to be isolated and the ConfigMap with the pools does not exist",
            metrics.tenant_pools_missing.clone(),
        );
        registry.register("statuses_written", "Service statuses written", metrics.statuses.clone());
        metrics
    }

    /// Updates the gauges from the cluster state.
    pub fn update(&mut self, state: &State) {
        let owned_groups = || {
            state.ownership.by_interface.values().flat_map(|ownership| ownership.groups.values())
        };
        let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        self.owned_groups.set(count(owned_groups().count()));
        self.owned_vips.set(count(owned_groups().map(|group| group.vips.len()).sum()));
        self.announced_vips.set(count(state.ownership.announced_vip_count()));
        self.tenant_pools_missing
            .set(matches!(state.cluster.tenant_rules, TenantRules::WithoutPools).into());
        self.update_invalid_keys(state);
    }

    fn update_invalid_keys(&mut self, state: &State) {
        let faults = state.cluster.pools.faults().take(MAX_INVALID_KEYS);
        let keys: Vec<String> = faults.map(|fault| fault.key().to_owned()).collect();
        for corrected in self.listed_keys.iter().filter(|key| !keys.contains(key)) {
            self.invalid_keys.remove(&[("key", corrected.clone())]);
        }
        for key in &keys {
            self.invalid_keys.get_or_create(&[("key", key.clone())]).set(1);
        }
        self.listed_keys = keys;
    }
}
