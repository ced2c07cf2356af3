//! Options of direct server return.

use types::define_settings;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        DSR: bool {
            flag: "servicesDSR", variable: "svc_dsr",
            kind: Bool, default: "false", since: "0.3.0", parser: parse_go_bool,
            help: "Direct server return for all Services with externalTrafficPolicy Local: the owner of an address passes connections to all nodes with ready pods. The annotation kube-vip.io/dsr decides for one Service.",
        }
    ];
}
