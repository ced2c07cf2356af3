//! Prometheus metrics, listed in docs/reference/metrics.md.

use crate::problem_metrics::ProblemMetrics;
use ipam::state::IpamState;
use ipam::state::free_addresses::PoolState;
use ipam::state::refusal::REFUSAL_REASONS;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use shared::cloud_client::CloudRequestMetrics;
use shared::events::EventMetrics;
use shared::kube_client::metrics::ApiRequestMetrics;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;
use types::reason::Reason;

/// Prefix of all metric names.
const METRIC_PREFIX: &str = "kube_vip_cloud_provider";
/// Upper bounds of the histogram buckets for `seconds_to_write`, in seconds.
const SECONDS_TO_WRITE_BUCKETS: [f64; 15] =
    [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 30.0, 60.0];

/// The metrics of this program.
#[derive(Debug)]
pub struct Metrics {
    /// 1 while this process is the leader.
    pub leader: Gauge,
    /// Writes that were rejected or got no response; each is retried.
    pub write_errors: Counter,
    /// Services that were assigned addresses.
    pub allocations: Counter,
    /// Kubernetes Events that were dropped.
    pub events: EventMetrics,
    /// Requests to the API server.
    pub requests: ApiRequestMetrics,
    /// Requests to Equinix Metal.
    pub cloud_requests: CloudRequestMetrics,
    /// Services whose condition has a problem.
    pub problems: ProblemMetrics,
    reservations: Gauge,
    unused_reservations: Gauge,
    writes: Counter,
    seconds_to_write: Histogram,
    refusals: Family<ReasonLabel, Counter>,
    pool_gauges: PoolCollector,
    invalid_keys: Family<KeyLabel, Gauge>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct KeyLabel {
    key: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ReasonLabel {
    reason: String,
}

impl ReasonLabel {
    fn from_reason(reason: Reason) -> Self {
        Self { reason: reason.to_string() }
    }
}

impl Metrics {
    /// Creates the metrics and registers them.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let registry = registry.sub_registry_with_prefix(METRIC_PREFIX);
        shared::log::register_metrics(registry);
        let metrics = Self {
            leader: Gauge::default(),
            write_errors: Counter::default(),
            allocations: Counter::default(),
            events: EventMetrics::register(registry),
            requests: ApiRequestMetrics::register(registry),
            cloud_requests: CloudRequestMetrics::register(registry),
            problems: ProblemMetrics::default(),
            reservations: Gauge::default(),
            unused_reservations: Gauge::default(),
            writes: Counter::default(),
            seconds_to_write: Histogram::new(SECONDS_TO_WRITE_BUCKETS),
            refusals: Family::default(),
            pool_gauges: PoolCollector::default(),
            invalid_keys: Family::default(),
        };
        for reason in REFUSAL_REASONS {
            drop(metrics.refusals.get_or_create(&ReasonLabel::from_reason(reason)));
        }
        let build = Info::new(vec![("version", env!("CARGO_PKG_VERSION"))]);
        registry.register("build", "Version of this program", build);
        registry.register("leader", "1 while this process is the leader", metrics.leader.clone());
        registry.register("writes", "Services written", metrics.writes.clone());
        registry.register(
            "write_errors",
            "Failed writes; each is retried",
            metrics.write_errors.clone(),
        );
        registry.register(
            "allocations",
            "Services that were assigned addresses",
            metrics.allocations.clone(),
        );
        registry.register(
            "refusals",
            "Services that were refused an address, by reason; counted when the refusal starts or its reason changes",
            metrics.refusals.clone(),
        );
        registry.register(
            "seconds_to_write",
            "Time from receiving a change to the success of the write that it caused",
            metrics.seconds_to_write.clone(),
        );
        registry.register(
            "reservations",
            "Addresses that this cluster has reserved at Equinix Metal",
            metrics.reservations.clone(),
        );
        registry.register(
            "reservations_unused",
            "Reservations at Equinix Metal that belong to no Service, and still cost money",
            metrics.unused_reservations.clone(),
        );
        registry.register(
            "invalid_config_keys",
            "1 for each key of the ConfigMap with an invalid pool, peer or option; at most 100",
            metrics.invalid_keys.clone(),
        );
        registry.register_collector(Box::new(metrics.pool_gauges.clone()));
        registry.register_collector(Box::new(metrics.problems.clone()));
        metrics
    }

    /// Counts a successful write, and the time since the change that caused it was received.
    pub fn count_write(&self, elapsed: Duration) {
        self.writes.inc();
        self.seconds_to_write.observe(elapsed.as_secs_f64());
    }

    /// Counts a Service that is newly refused an address, or for another reason than before.
    pub fn count_refusal(&self, reason: Reason) {
        self.refusals.get_or_create(&ReasonLabel::from_reason(reason)).inc();
    }

    /// Updates the gauges of pools and waiting Services.
    pub fn update_pools(&self, ipam: &IpamState) {
        self.pool_gauges.set(ipam.pool_states().collect(), ipam.refusal_counts().clone());
    }

    /// Replaces the keys of the ConfigMap that are invalid.
    pub fn set_invalid_keys(&self, keys: Vec<String>) {
        self.invalid_keys.clear();
        for key in keys {
            self.invalid_keys.get_or_create(&KeyLabel { key }).set(1);
        }
    }

    /// Sets the numbers of all reservations and of the unused ones.
    pub fn set_reservations(&self, all: usize, unused: usize) {
        self.reservations.set(i64::try_from(all).unwrap_or(i64::MAX));
        self.unused_reservations.set(i64::try_from(unused).unwrap_or(i64::MAX));
    }

    /// Clears the gauges of pools, reservations and Services: only the leader knows their values.
    pub fn clear_ipam_gauges(&self) {
        self.set_reservations(0, 0);
        self.problems.clear();
        self.invalid_keys.clear();
        self.pool_gauges.set(Vec::new(), std::collections::BTreeMap::new());
    }
}

/// Exports the latest values. Clones share them.
///
/// Gauges of pool usage and of Services that wait for an address. They are updated together, and only by the leader.
#[derive(Debug, Clone, Default)]
pub(crate) struct PoolCollector {
    values: Arc<RwLock<PoolGaugeValues>>,
}

#[derive(Debug, Default)]
struct PoolGaugeValues {
    pools: Vec<PoolState>,
    waiting: BTreeMap<Reason, usize>,
}

#[derive(Debug, EncodeLabelSet)]
struct PoolLabels {
    pool: String,
    family: String,
}

/// Name, help text and value of a gauge that exists once per pool.
type PoolGauge = (&'static str, &'static str, fn(&PoolState) -> u128);

const POOL_GAUGES: [PoolGauge; 4] = [
    ("pool_size", "Assignable addresses of a pool", |pool| pool.size),
    ("pool_used", "Addresses of a pool that are in use or reserved", |pool| pool.used),
    ("pool_reserved", "Addresses of a pool that belong to nodes or the control plane", |pool| {
        pool.reserved
    }),
    ("pool_free", "Free addresses of a pool", PoolState::free),
];

impl PoolCollector {
    fn set(&self, pools: Vec<PoolState>, waiting: BTreeMap<Reason, usize>) {
        *self.values.write().unwrap_or_else(PoisonError::into_inner) =
            PoolGaugeValues { pools, waiting };
    }
}

impl Collector for PoolCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let values = self.values.read().unwrap_or_else(PoisonError::into_inner);
        for (name, help, value) in POOL_GAUGES {
            let mut gauge = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for pool in &values.pools {
                let labels = PoolLabels { pool: pool.key.clone(), family: pool.family.to_string() };
                ConstGauge::new(to_gauge_value(value(pool)))
                    .encode(gauge.encode_family(&labels)?)?;
            }
        }
        let help = "Services that are currently refused an address, by reason";
        let mut gauge = encoder.encode_descriptor("waiting", help, None, MetricType::Gauge)?;
        for reason in REFUSAL_REASONS {
            let count = values.waiting.get(&reason).copied().unwrap_or_default();
            let count = i64::try_from(count).unwrap_or(i64::MAX);
            ConstGauge::new(count)
                .encode(gauge.encode_family(&ReasonLabel::from_reason(reason))?)?;
        }
        Ok(())
    }
}

/// Converts a number of addresses to the value of a gauge. IPv6 pools exceed the range of integer metrics.
#[expect(clippy::cast_precision_loss, reason = "an exact value is not needed beyond 2^53")]
const fn to_gauge_value(count: u128) -> f64 {
    count as f64
}
