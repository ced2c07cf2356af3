//! Options of egress.

use crate::model::config::EgressConfig;
use types::define_settings;
use types::egress::parse_networks;
use types::settings::{ParsedSettings, parse_go_bool, parse_text};

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        POD_NETWORKS: String {
            variable: "egress_podcidr", keys: &["egressPodCidr"],
            since: "0.3.0", parser: parse_text,
            help: "Networks of all pods, comma-separated; egress leaves traffic to them alone. Without it, those in the Nodes are used.",
        }
        SERVICE_NETWORKS: String {
            variable: "egress_servicecidr", keys: &["egressServiceCidr"],
            since: "0.3.0", parser: parse_text,
            help: "The same for cluster IPs. Without it, those in the ServiceCIDR objects are used.",
        }
        ALWAYS_EXCLUDE_INTERNAL: bool {
            flag: "enableInternalSNAT", variable: "egress_enableinternalsnat", keys: &["enableInternalSNAT"],
            kind: Bool, default: "false", since: "0.3.0", parser: parse_go_bool,
            help: "Egress leaves traffic inside the cluster alone also for Services with kube-vip.io/egress-no-internal-traffic. The name says the opposite, as in the original kube-vip.",
        }
        CLEAN: bool {
            flag: "egressClean", variable: "egress_clean", keys: &["egressClean"], aliases: &["EGRESS_CLEAN"],
            kind: Bool, default: "false", since: "0.3.0", parser: parse_go_bool,
            help: "Remove the nftables tables for egress that the original kube-vip has left, at the start.",
        }
    ];
}

/// Reads the options. Invalid networks are only a warning: earlier versions have accepted any text.
pub fn config(options: &mut ParsedSettings) -> EgressConfig {
    let [pod_networks, service_networks] = [&POD_NETWORKS, &SERVICE_NETWORKS].map(|option| {
        parse_networks(options.text(option).unwrap_or_default()).unwrap_or_else(|error| {
            options.warnings.push(format!("{} has no effect: {error}", option.setting.variable));
            Vec::new()
        })
    });
    EgressConfig {
        pod_networks,
        service_networks,
        always_excludes_internal: options.get(&ALWAYS_EXCLUDE_INTERNAL),
        removes_original_tables: options.get(&CLEAN),
    }
}
