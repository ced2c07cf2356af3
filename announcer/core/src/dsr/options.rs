//! Options of direct server return.

use types::define_settings;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        DSR: bool {
            flag: "servicesDSR", variable: "svc_dsr",
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Use direct server return (DSR) for all Services with externalTrafficPolicy Local. The owner of a VIP spreads connections over all nodes with ready pods, and pods see the client IP. The annotation kube-vip.io/dsr overrides this for one Service.",
        }
    ];
}
