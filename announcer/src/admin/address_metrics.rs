//! Metrics of single addresses: which ones this node owns, and which have no owner. The admin server brings them up to date when
//! they are asked for.

use announcer_core::election::address_ownership::{AddressOwnership, WantedAddress};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{Registry, Unit};
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use types::state_machine::Time;

/// The latest values. Clones share them.
#[derive(Debug, Clone)]
pub struct AddressMetrics {
    /// Unix time at which the clock of the state machines began. It is read once, so that the time of a takeover never changes.
    clock_start: Duration,
    ownership: Arc<RwLock<AddressOwnership>>,
}

#[derive(Debug, EncodeLabelSet)]
struct AddressLabels {
    address: String,
    interface: String,
    service_namespace: String,
    service_name: String,
}

impl AddressMetrics {
    /// Creates the metrics and registers them in `registry`.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let clock_start = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let metrics = Self { clock_start, ownership: Arc::default() };
        registry.register_collector(Box::new(metrics.clone()));
        metrics
    }

    /// Replaces all values.
    pub fn set(&self, ownership: AddressOwnership) {
        *self.ownership.write().unwrap_or_else(PoisonError::into_inner) = ownership;
    }

    fn unix_time(&self, time: Time) -> f64 {
        self.clock_start.saturating_add(time.since_start()).as_secs_f64()
    }
}

impl Collector for AddressMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let ownership = self.ownership.read().unwrap_or_else(PoisonError::into_inner);
        let mut gauge = encoder.encode_descriptor(
            "address_takeover_time",
            "Unix time of the takeover, for each address that this node owns",
            Some(&Unit::Seconds),
            MetricType::Gauge,
        )?;
        for (address, since) in &ownership.owned {
            encode_address(&mut gauge, address, self.unix_time(*since))?;
        }
        let mut gauge = encoder.encode_descriptor(
            "address_unowned_info",
            "1 for an address that has no owner, as far as this node knows; for 100 addresses at most",
            None,
            MetricType::Gauge,
        )?;
        for address in &ownership.unowned {
            encode_address(&mut gauge, address, 1.0)?;
        }
        Ok(())
    }
}

/// Writes a value for each Service of `address`, and one for an address that no Service has.
fn encode_address(
    gauge: &mut MetricEncoder<'_>,
    address: &WantedAddress,
    value: f64,
) -> Result<(), fmt::Error> {
    let services =
        address.services.iter().map(|key| (key.namespace.to_string(), key.name.to_string()));
    let without_service = address.services.is_empty().then(|| (String::new(), String::new()));
    for (service_namespace, service_name) in services.chain(without_service) {
        let labels = AddressLabels {
            address: address.vip.ip().to_string(),
            interface: address.interface.0.clone(),
            service_namespace,
            service_name,
        };
        ConstGauge::new(value).encode(gauge.encode_family(&labels)?)?;
    }
    Ok(())
}
