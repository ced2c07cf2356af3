//! Options of the port filter.

use types::define_settings;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        ENABLE_SERVICE_SECURITY: bool {
            flag: "onlyAllowTrafficServicePorts", variable: "enable_service_security",
            keys: &["enableServiceSecurity"],
            kind: Bool, default: "true", parser: parse_go_bool,
            help: "The port filter: at the address of a Service, new connections pass only to the ports of its Services. With false, SSH and all other ports of the node answer there, too. Source ranges hold either way.",
        }
    ];
}
