//! Options of the original kube-vip that are accepted but not supported.

use types::settings::{Setting, ValueKind};

/// What an unsupported option enables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnsupportedKind {
    /// A feature without which the process does everything else.
    Feature,
    /// A way to announce. No other one replaces it, unless that is enabled as well.
    AnnouncementMode,
}

/// Options of kube-vip that enable an unsupported feature, with its name.
pub const UNSUPPORTED: &[(Setting, &str, UnsupportedKind)] = &[
    (
        Setting {
            flag: "wireguard",
            variable: "vip_wireguard",
            kind: ValueKind::Bool,
            keys: &["enableWireguard"],
            ..Setting::EMPTY
        },
        "WireGuard",
        UnsupportedKind::AnnouncementMode,
    ),
    (
        Setting {
            flag: "mirrorDestInterface",
            variable: "mirror_dest_interface",
            ..Setting::EMPTY
        },
        "traffic mirroring",
        UnsupportedKind::Feature,
    ),
    (
        Setting {
            flag: "zebra",
            variable: "zebra_enable",
            kind: ValueKind::Bool,
            keys: &["BGPConfig.Zebra.Enabled"],
            ..Setting::EMPTY
        },
        "Zebra",
        UnsupportedKind::Feature,
    ),
    (
        Setting { flag: "etcdEndpoints", ..Setting::EMPTY },
        "leader election by etcd",
        UnsupportedKind::Feature,
    ),
    (
        Setting { kind: ValueKind::Object, keys: &["etcd"], ..Setting::EMPTY },
        "leader election by etcd",
        UnsupportedKind::Feature,
    ),
];

/// Accepted with the value `kubernetes`, the only supported one.
pub(crate) const LEADER_ELECTION_TYPE: Setting =
    Setting { flag: "leaderElectionType", ..Setting::EMPTY };

/// Options of kube-vip without effect, because their feature is off or unsupported: accepted with a warning.
pub const IGNORED: &[Setting] = &[
    Setting { flag: "debounceTime", variable: "debounce_time", ..Setting::EMPTY },
    LEADER_ELECTION_TYPE,
    Setting {
        flag: "enableEndpoints",
        variable: "enable_endpoints",
        kind: ValueKind::Bool,
        ..Setting::EMPTY
    },
    Setting {
        flag: "enableEndpointSlices",
        variable: "enable_endpointslices",
        kind: ValueKind::Bool,
        ..Setting::EMPTY
    },
    Setting {
        variable: "vip_skipdad",
        kind: ValueKind::Bool,
        keys: &["skipDAD"],
        ..Setting::EMPTY
    },
    Setting { flag: "configMap", variable: "vip_configmap", aliases: &["c"], ..Setting::EMPTY },
    Setting { variable: "iptables_backend", keys: &["iptablesBackend"], ..Setting::EMPTY },
    Setting { flag: "etcdCACert", ..Setting::EMPTY },
    Setting { flag: "etcdCert", ..Setting::EMPTY },
    Setting { flag: "etcdKey", ..Setting::EMPTY },
    Setting {
        flag: "zebraUrl",
        variable: "zebra_url",
        keys: &["BGPConfig.Zebra.URL"],
        ..Setting::EMPTY
    },
    Setting {
        flag: "zebraVersion",
        variable: "zebra_version",
        keys: &["BGPConfig.Zebra.Version"],
        ..Setting::EMPTY
    },
    Setting {
        flag: "zebraSoftwareName",
        variable: "zebra_software_name",
        keys: &["BGPConfig.Zebra.SoftwareName"],
        ..Setting::EMPTY
    },
    Setting {
        flag: "egressWithNftables",
        variable: "egress_withnftables",
        kind: ValueKind::Bool,
        ..Setting::EMPTY
    },
    Setting {
        variable: "vip_addpeerstolb",
        kind: ValueKind::Bool,
        keys: &["addPeersAsBackends"],
        ..Setting::EMPTY
    },
    Setting { flag: "lbBackEndPort", variable: "lb_backendport", ..Setting::EMPTY },
    // The profiler of Go.
    Setting {
        flag: "enablePprof",
        variable: "enable_pprof",
        kind: ValueKind::Bool,
        ..Setting::EMPTY
    },
    Setting { flag: "pprofHTTPServer", variable: "pprof_server", ..Setting::EMPTY },
    // kube-vip overwrites these itself.
    Setting { kind: ValueKind::Bool, keys: &["isDualStack"], ..Setting::EMPTY },
    Setting { kind: ValueKind::Bool, keys: &["requireDualStack"], ..Setting::EMPTY },
];
