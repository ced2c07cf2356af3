//! Options of the control-plane health check. Its URL is defined beside the client that requests it.

use crate::model::options::parse_positive;
use types::define_settings;
use types::settings::parse_text;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        HEALTH_CHECK_PERIOD: u32 {
            flag: "controlPlaneHealthCheckPeriodSeconds",
            variable: "control_plane_health_check_period_seconds",
            keys: &["controlPlaneHealthCheck.periodSeconds"],
            default: "5", parser: parse_positive,
            help: "Interval of the control-plane health check in seconds.",
        }
        HEALTH_CHECK_TIMEOUT: u32 {
            flag: "controlPlaneHealthCheckTimeoutSeconds",
            variable: "control_plane_health_check_timeout_seconds",
            keys: &["controlPlaneHealthCheck.timeoutSeconds"],
            default: "3", parser: parse_positive,
            help: "Timeout of the control-plane health check in seconds.",
        }
        HEALTH_CHECK_THRESHOLD: u32 {
            flag: "controlPlaneHealthCheckFailureThreshold",
            variable: "control_plane_health_check_failure_threshold",
            keys: &["controlPlaneHealthCheck.failureThreshold"],
            default: "3", parser: parse_positive,
            help: "Consecutive failures after which the control plane counts as down; one success ends that.",
        }
        HEALTH_CHECK_CA_FILE: String {
            flag: "controlPlaneHealthCheckCAPath", variable: "control_plane_health_check_ca_path",
            keys: &["controlPlaneHealthCheck.caPath"],
            default_description: "from the system", parser: parse_text,
            help: "File with the CA certificates for an HTTPS health check.",
        }
    ];
}
