//! The metrics of Services whose condition has a problem.

use ipam::report::service_problems::ServiceProblems;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLock};

/// Exports the latest values. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct ProblemMetrics {
    /// `None` unless this process leads and has listed all Services. The alerts tell that from "no problem".
    values: Arc<RwLock<Option<ProblemValues>>>,
}

#[derive(Debug)]
struct ProblemValues {
    listed: Vec<ProblemLabels>,
    total: i64,
}

#[derive(Debug, EncodeLabelSet)]
struct ProblemLabels {
    service_namespace: String,
    service_name: String,
    reason: String,
}

impl ProblemMetrics {
    /// Replaces all values. The cost does not depend on the number of Services.
    pub fn set(&self, problems: &ServiceProblems) {
        let listed = problems.listed().map(|(key, reason)| ProblemLabels {
            service_namespace: key.namespace.to_string(),
            service_name: key.name.to_string(),
            reason: reason.to_owned(),
        });
        let total = i64::try_from(problems.total()).unwrap_or(i64::MAX);
        let values = ProblemValues { listed: listed.collect(), total };
        *self.values.write().unwrap_or_else(PoisonError::into_inner) = Some(values);
    }

    /// Ends all series.
    pub fn clear(&self) {
        *self.values.write().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

impl Collector for ProblemMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let values = self.values.read().unwrap_or_else(PoisonError::into_inner);
        let Some(values) = values.as_ref() else { return Ok(()) };
        let help = "1 for each Service whose condition has a problem; for 100 Services at most, first those that alert";
        let mut gauge =
            encoder.encode_descriptor("service_problem", help, None, MetricType::Gauge)?;
        for labels in &values.listed {
            ConstGauge::new(1_i64).encode(gauge.encode_family(labels)?)?;
        }
        let help = "All Services whose condition has a problem, also those beyond the first 100";
        let gauge =
            encoder.encode_descriptor("services_with_problem", help, None, MetricType::Gauge)?;
        ConstGauge::new(values.total).encode(gauge)
    }
}
