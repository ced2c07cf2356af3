//! Options of port mappings.

use types::define_settings;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        ENABLE_UPNP: bool {
            flag: "enableUPNP", variable: "enable_upnp", aliases: &["enableUPNP"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Ask the NAT router to forward the ports of Services with the annotation kube-vip.io/forwardUPNP.",
        }
    ];
}
