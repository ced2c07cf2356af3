//! Options of the avoidance of lost nodes.

use types::define_settings;
use types::settings::parse_go_bool;

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        AVOID_LOST_NODES: bool {
            flag: "avoidLostNodes", variable: "svc_avoid_lost_nodes",
            kind: Bool, default: "true", since: "0.4.0", parser: parse_go_bool,
            help: "Ping the other nodes, and send no new connections to the pods of one that stops answering. Applies to Services with externalTrafficPolicy Cluster, with kube-proxy in mode iptables or nftables.",
        }
    ];
}
