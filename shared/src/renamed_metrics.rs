//! Metrics whose name has changed. Dashboards and alerts of users rely on the former name, so both are exported.

use prometheus_client::registry::{Metric, Registry};

/// Registers `metric` as `name`, and as `former_name` with a help text that points to `name`.
pub fn register_renamed(
    registry: &mut Registry,
    name: &str,
    former_name: &str,
    help: &str,
    metric: impl Metric + Clone,
) {
    registry.register(name, help, metric.clone());
    registry.register(former_name, deprecation_help(name), metric);
}

/// Returns the help text of a metric that is now called `name`.
#[must_use]
pub fn deprecation_help(name: &str) -> String {
    format!("Deprecated: former name of {name}")
}
