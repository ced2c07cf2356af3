//! Options of the port filter.

use types::define_settings;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        ENABLE_SERVICE_SECURITY: bool {
            flag: "onlyAllowTrafficServicePorts", variable: "enable_service_security",
            keys: &["enableServiceSecurity"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Drop packets to a VIP, except to the ports of its Services, UDP port 68 and ICMP.",
        }
    ];
}
