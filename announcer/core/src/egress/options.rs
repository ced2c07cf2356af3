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
            parser: parse_text,
            value_name: "CIDRS",
            help: "The networks of the pods, as CIDRs, comma-separated. Connections to these networks are excluded from egress SNAT. If this is unset, kube-vip reads the networks from the Nodes.",
        }
        SERVICE_NETWORKS: String {
            variable: "egress_servicecidr", keys: &["egressServiceCidr"],
            parser: parse_text,
            value_name: "CIDRS",
            help: "The networks of the cluster IPs, as CIDRs, comma-separated. Connections to these networks are excluded from egress SNAT. If this is unset, kube-vip reads the networks from the ServiceCIDR objects.",
        }
        ALWAYS_EXCLUDE_INTERNAL: bool {
            flag: "enableInternalSNAT", variable: "egress_enableinternalsnat", keys: &["enableInternalSNAT"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Never apply egress SNAT to traffic inside the cluster, even if a Service asks for that with the annotation kube-vip.io/egress-no-internal-traffic. The name of this option suggests the opposite; it comes from the original kube-vip.",
        }
        CLEAN: bool {
            flag: "egressClean", variable: "egress_clean", keys: &["egressClean"], aliases: &["EGRESS_CLEAN"],
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "At startup, remove the nftables tables for egress SNAT that the original kube-vip left behind.",
        }
    ];
}

/// Reads the options. Invalid networks are only a warning: manifests that work today may have any text there.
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
