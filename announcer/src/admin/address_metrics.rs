//! Metrics of single addresses: which ones this node owns, which have no owner, and which need none. The admin server brings them
//! up to date when they are asked for.

use crate::admin::routed_addresses::RoutedAddresses;
use announcer_core::election::address_ownership::{AddressOwnership, WantedAddress};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{Registry, Unit};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use types::kubernetes::ServiceKey;
use types::state_machine::Time;

/// The latest values. Clones share them.
#[derive(Debug, Clone)]
pub struct AddressMetrics {
    /// Unix time at which the clock of the state machines began. It is read once, so that the time of a takeover never changes.
    clock_start: Duration,
    ownership: Arc<RwLock<AddressOwnership>>,
    routed: Arc<RwLock<RoutedAddresses>>,
}

#[derive(Debug, EncodeLabelSet)]
struct AddressLabels {
    address: String,
    interface: String,
    service_namespace: String,
    service_name: String,
}

#[derive(Debug, EncodeLabelSet)]
struct RoutedLabels {
    address: String,
    service_namespace: String,
    service_name: String,
}

impl AddressMetrics {
    /// Creates the metrics and registers them in `registry`.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let clock_start = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let metrics = Self { clock_start, ownership: Arc::default(), routed: Arc::default() };
        registry.register_collector(Box::new(metrics.clone()));
        metrics
    }

    /// Replaces the addresses that this node owns, and those that lack an owner.
    pub fn set(&self, ownership: AddressOwnership) {
        *self.ownership.write().unwrap_or_else(PoisonError::into_inner) = ownership;
    }

    /// Replaces the addresses that several nodes announce by routes.
    pub fn set_routed(&self, routed: RoutedAddresses) {
        *self.routed.write().unwrap_or_else(PoisonError::into_inner) = routed;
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
        let mut gauge = encoder.encode_descriptor(
            "address_routed_info",
            "1 for an address that several nodes announce by routes, without an owner; one node lists those of all Services",
            None,
            MetricType::Gauge,
        )?;
        for (vip, services) in self.routed.read().unwrap_or_else(PoisonError::into_inner).iter() {
            for (service_namespace, service_name) in service_labels(services) {
                let address = vip.ip().to_string();
                let labels = RoutedLabels { address, service_namespace, service_name };
                ConstGauge::new(1.0).encode(gauge.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}

/// Returns the namespace and name of each Service, and an empty pair for an address that no Service has.
fn service_labels(services: &BTreeSet<ServiceKey>) -> impl Iterator<Item = (String, String)> {
    let without_service = services.is_empty().then(|| (String::new(), String::new()));
    let labels = services.iter().map(|key| (key.namespace.to_string(), key.name.to_string()));
    labels.chain(without_service)
}

/// Writes a value for each Service of `address`.
fn encode_address(
    gauge: &mut MetricEncoder<'_>,
    address: &WantedAddress,
    value: f64,
) -> Result<(), fmt::Error> {
    for (service_namespace, service_name) in service_labels(&address.services) {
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
