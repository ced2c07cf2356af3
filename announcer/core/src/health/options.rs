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
            value_name: "SECONDS",
            help: "Interval of the control-plane health check in seconds.",
        }
        HEALTH_CHECK_TIMEOUT: u32 {
            flag: "controlPlaneHealthCheckTimeoutSeconds",
            variable: "control_plane_health_check_timeout_seconds",
            keys: &["controlPlaneHealthCheck.timeoutSeconds"],
            default: "3", parser: parse_positive,
            value_name: "SECONDS",
            help: "Timeout of the control-plane health check in seconds.",
        }
        HEALTH_CHECK_THRESHOLD: u32 {
            flag: "controlPlaneHealthCheckFailureThreshold",
            variable: "control_plane_health_check_failure_threshold",
            keys: &["controlPlaneHealthCheck.failureThreshold"],
            default: "3", parser: parse_positive,
            value_name: "NUMBER",
            help: "Number of failed checks in a row after which the control plane counts as down. One successful check marks it as up again.",
        }
        HEALTH_CHECK_CA_FILE: String {
            flag: "controlPlaneHealthCheckCAPath", variable: "control_plane_health_check_ca_path",
            keys: &["controlPlaneHealthCheck.caPath"],
            default_description: "from the system", parser: parse_text,
            value_name: "FILE",
            help: "File with the CA certificates for an HTTPS health check.",
        }
    ];
}
