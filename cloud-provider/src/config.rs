//! Configuration from flags and environment variables. Flags are those of a Kubernetes cloud controller manager,
//! variables those of the original kube-vip cloud provider.

mod metal;

pub use metal::MetalConfig;

use shared::kube_client::KubeClientOptions;
use shared::log::LogLevel;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;
use types::kubernetes::ObjectKey;
use types::leader_election::LeaseSettings;
use types::settings::{
    ParsedSettings, Setting, TypedSetting, ValueKind, parse_as, parse_from_str, parse_go_bool,
    parse_go_duration, parse_text, unknown_variables,
};

/// The configuration of the program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The ConfigMap with the address pools.
    pub pools: ObjectKey,
    /// The `spec.loadBalancerClass` of the Services to serve; `None`: Services without a class.
    pub class: Option<String>,
    /// The Lease for leader election and its timing; `None` with `--leader-elect=false`.
    pub lease: Option<(ObjectKey, LeaseSettings)>,
    /// Listen address for metrics and probes; `None` with `--secure-port=0`.
    pub admin: Option<SocketAddr>,
    /// Kubeconfig files to try.
    pub kubeconfigs: KubeClientOptions,
    /// Equinix Metal, for Services without a pool; `None` without `--provider-config`.
    pub metal: Option<MetalConfig>,
    /// Services get only addresses of their namespace's pool, and share none across namespaces.
    pub tenant_isolation: bool,
    /// Log level.
    pub level: LogLevel,
    /// Warnings about the configuration, to be logged at start.
    pub warnings: Vec<String>,
}

/// All configuration errors, one per line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot start:\n  {}", .0.join("\n  "))]
pub struct ReadConfigError(pub Vec<String>);

const fn value<T>(
    flag: &'static str,
    default: &'static str,
    help: &'static str,
    parser: fn(&str) -> Result<T, String>,
) -> TypedSetting<T> {
    Setting::new(flag, "", ValueKind::Text, default, help).parsed_by(parser)
}

const fn variable(
    variable: &'static str,
    default: &'static str,
    help: &'static str,
    parser: fn(&str) -> Result<String, String>,
) -> TypedSetting<String> {
    Setting::new("", variable, ValueKind::Text, default, help).parsed_by(parser)
}

const fn switch(
    flag: &'static str,
    default: &'static str,
    help: &'static str,
) -> TypedSetting<bool> {
    Setting::new(flag, "", ValueKind::Bool, default, help).parsed_by(parse_go_bool)
}

const NAMESPACE: TypedSetting<String> = variable(
    "KUBEVIP_NAMESPACE",
    "kube-system",
    "Namespace of the ConfigMap with the address pools.",
    parse_text,
);
const CONFIG_MAP: TypedSetting<String> = variable(
    "KUBEVIP_CONFIG_MAP",
    "kubevip",
    "Name of the ConfigMap with the address pools.",
    parse_text,
);
const CLASS_ENABLED: TypedSetting<bool> = Setting::new(
    "",
    "KUBEVIP_ENABLE_LOADBALANCERCLASS",
    ValueKind::Bool,
    "false",
    "Serve Services with a certain spec.loadBalancerClass instead of those without one.",
)
.parsed_by(parse_go_bool);
const CLASS_NAME: TypedSetting<String> = variable(
    "KUBEVIP_CUSTOM_LOADBALANCERCLASS_NAME",
    "kube-vip.io/kube-vip-class",
    "The spec.loadBalancerClass to serve.",
    parse_class,
);
const LEADER_ELECT: TypedSetting<bool> =
    switch("leader-elect", "true", "Enable leader election; disable only with a single replica.");
const LEASE_NAME: TypedSetting<String> = value(
    "leader-elect-resource-name",
    "kube-vip-cloud-controller",
    "Name of the Lease.",
    parse_text,
);
const LEASE_NAMESPACE: TypedSetting<String> =
    value("leader-elect-resource-namespace", "kube-system", "Namespace of the Lease.", parse_text);
const LEASE_DURATION: TypedSetting<Duration> = value(
    "leader-elect-lease-duration",
    "15s",
    "How long the Lease is valid without a renewal.",
    parse_duration,
);
const RENEW_DEADLINE: TypedSetting<Duration> = value(
    "leader-elect-renew-deadline",
    "10s",
    "How long a leader keeps leading without a successful renewal.",
    parse_duration,
);
const RETRY_PERIOD: TypedSetting<Duration> = value(
    "leader-elect-retry-period",
    "2s",
    "Pause between two attempts to acquire or renew the Lease.",
    parse_duration,
);
const SECURE_PORT: TypedSetting<u16> = value(
    "secure-port",
    "10258",
    "Port for metrics and probes (plain HTTP); 0 disables it.",
    |text| parse_as(text, "a port, such as 10258"),
);
const BIND_ADDRESS: TypedSetting<IpAddr> =
    value("bind-address", "::", "Listen address for metrics and probes.", |text| {
        parse_as(text, "an IP address, such as 0.0.0.0")
    });
const OUTSIDE_CLUSTER: TypedSetting<bool> =
    switch("OutSideCluster", "false", "Use the kubeconfig in the home directory.");
const KUBECONFIG: TypedSetting<PathBuf> =
    value("kubeconfig", "", "Kubeconfig to use outside a pod.", parse_from_str);
// These two have variables because `kubectl apply` keeps a variable that a patch has added, but not an argument.
const PROVIDER_CONFIG: TypedSetting<PathBuf> = Setting::new(
    "provider-config",
    "KUBEVIP_PROVIDER_CONFIG",
    ValueKind::Text,
    "",
    "JSON file with the settings of Equinix Metal; Services without a pool get a reserved address.",
)
.parsed_by(parse_from_str);
const FREE_UNUSED: TypedSetting<bool> = Setting::new(
    "free-unused-reservations",
    "KUBEVIP_FREE_UNUSED_RESERVATIONS",
    ValueKind::Bool,
    "false",
    "Give back reservations of this cluster that belong to no Service, instead of only logging them.",
)
.parsed_by(parse_go_bool);
// One name for both programs.
const TENANT_ISOLATION: TypedSetting<bool> = Setting::new(
    "tenant-isolation",
    "tenant_isolation",
    ValueKind::Bool,
    "false",
    "Services get only addresses of their namespace's pool, and share none across namespaces. Set it for kube-vip, too.",
)
.parsed_by(parse_go_bool);
const VERBOSITY: TypedSetting<u8> =
    value("v", "2", "Log level; 4 or higher enables debug messages.", |text| {
        parse_as(text, "a log level from 0 to 255, such as 2")
    });

/// All settings. `--help` and docs/reference/cloud-provider.md are made from this table.
pub const SETTINGS: &[Setting] = &[
    NAMESPACE.setting,
    CONFIG_MAP.setting,
    CLASS_ENABLED.setting,
    CLASS_NAME.setting,
    LEADER_ELECT.setting,
    LEASE_NAME.setting,
    LEASE_NAMESPACE.setting,
    LEASE_DURATION.setting,
    RENEW_DEADLINE.setting,
    RETRY_PERIOD.setting,
    SECURE_PORT.setting,
    BIND_ADDRESS.setting,
    OUTSIDE_CLUSTER.setting,
    KUBECONFIG.setting,
    PROVIDER_CONFIG.setting,
    FREE_UNUSED.setting,
    TENANT_ISOLATION.setting,
    VERBOSITY.setting,
];

/// The [`SETTINGS`] that select the cluster, the ConfigMap and the Services. Commands accept them too.
pub(crate) const CLUSTER_SETTINGS: [Setting; 6] = [
    NAMESPACE.setting,
    CONFIG_MAP.setting,
    CLASS_ENABLED.setting,
    CLASS_NAME.setting,
    OUTSIDE_CLUSTER.setting,
    KUBECONFIG.setting,
];

/// Flags of a cloud controller manager that are accepted and ignored, so that existing manifests work unchanged.
const IGNORED_FLAGS: &[(&str, ValueKind)] = &[
    ("allocate-node-cidrs", ValueKind::Bool),
    ("allow-untagged-cloud", ValueKind::Bool),
    ("authentication-kubeconfig", ValueKind::Text),
    ("authentication-skip-lookup", ValueKind::Bool),
    ("authorization-always-allow-paths", ValueKind::Text),
    ("authorization-kubeconfig", ValueKind::Text),
    ("cert-dir", ValueKind::Text),
    ("client-ca-file", ValueKind::Text),
    ("cloud-config", ValueKind::Text),
    ("cloud-provider", ValueKind::Text),
    ("cluster-cidr", ValueKind::Text),
    ("cluster-name", ValueKind::Text),
    ("concurrent-service-syncs", ValueKind::Text),
    ("configure-cloud-routes", ValueKind::Bool),
    ("contention-profiling", ValueKind::Bool),
    ("controllers", ValueKind::Text),
    ("feature-gates", ValueKind::Text),
    ("kube-api-burst", ValueKind::Text),
    ("kube-api-content-type", ValueKind::Text),
    ("kube-api-qps", ValueKind::Text),
    ("leader-elect-resource-lock", ValueKind::Text),
    ("log-flush-frequency", ValueKind::Text),
    ("logging-format", ValueKind::Text),
    ("master", ValueKind::Text),
    ("min-resync-period", ValueKind::Text),
    ("node-monitor-period", ValueKind::Text),
    ("node-status-update-frequency", ValueKind::Text),
    ("profiling", ValueKind::Bool),
    ("route-reconciliation-period", ValueKind::Text),
    ("tls-cert-file", ValueKind::Text),
    ("tls-cipher-suites", ValueKind::Text),
    ("tls-min-version", ValueKind::Text),
    ("tls-private-key-file", ValueKind::Text),
    ("use-service-account-credentials", ValueKind::Bool),
    ("vmodule", ValueKind::Text),
];

/// Parses the command-line arguments (without the program name) and the environment. `identity` names this process in
/// the Lease.
///
/// # Errors
/// All configuration errors together.
pub fn read(
    arguments: &[String],
    environment: &[(String, String)],
    identity: &str,
) -> Result<Config, ReadConfigError> {
    let ignored = IGNORED_FLAGS.iter().map(|(flag, kind)| Setting::new(flag, "", *kind, "", ""));
    let ignored: Vec<_> = ignored.collect();
    let settings = [SETTINGS, &ignored].concat();
    let mut parsed_settings = ParsedSettings::parse(&settings, arguments, environment);
    for setting in &ignored {
        if parsed_settings.text(setting).is_some() {
            parsed_settings.warnings.push(format!("--{} is ignored", setting.flag));
        }
    }
    for name in unknown_variables(&settings, environment, &["KUBEVIP_"]) {
        parsed_settings.warnings.push(format!("unknown environment variable {name}"));
    }
    for argument in std::mem::take(&mut parsed_settings.positional) {
        parsed_settings
            .errors
            .push(format!("unknown argument {argument:?}, neither a flag nor a command"));
    }
    let config = build_config(&mut parsed_settings, environment, identity);
    if parsed_settings.errors.is_empty() {
        Ok(config)
    } else {
        Err(ReadConfigError(parsed_settings.errors))
    }
}

fn build_config(
    parsed_settings: &mut ParsedSettings,
    environment: &[(String, String)],
    identity: &str,
) -> Config {
    let ClusterOptions { pools, class, kubeconfigs } = cluster_options(parsed_settings);
    let lease_key =
        ObjectKey::new(parsed_settings.get(&LEASE_NAMESPACE), parsed_settings.get(&LEASE_NAME));
    let lease = lease_settings(parsed_settings, identity);
    let leader_elect = parsed_settings.get(&LEADER_ELECT);
    let port = parsed_settings.get(&SECURE_PORT);
    let address = parsed_settings.get(&BIND_ADDRESS);
    let verbosity = parsed_settings.get(&VERBOSITY);
    let metal = metal::config(parsed_settings, environment);
    let tenant_isolation = parsed_settings.get(&TENANT_ISOLATION);
    if tenant_isolation && metal.is_some() {
        let error = "--tenant-isolation allows only addresses of pools, and those of --provider-config are in none: \
                     remove one of the two";
        parsed_settings.errors.push(error.to_owned());
    }
    Config {
        pools,
        class,
        tenant_isolation,
        lease: leader_elect.then_some((lease_key, lease)),
        admin: (port != 0).then_some(SocketAddr::new(address, port)),
        kubeconfigs,
        metal,
        level: if verbosity >= 4 { LogLevel::Debug } else { LogLevel::Info },
        warnings: std::mem::take(&mut parsed_settings.warnings),
    }
}

/// The cluster to connect to, and which ConfigMap and Services in it to use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClusterOptions {
    /// The ConfigMap with the address pools.
    pub(crate) pools: ObjectKey,
    /// The `spec.loadBalancerClass` of the Services to serve; `None`: Services without a class.
    pub(crate) class: Option<String>,
    /// Kubeconfig files to try.
    pub(crate) kubeconfigs: KubeClientOptions,
}

/// Builds the [`ClusterOptions`] from the parsed [`CLUSTER_SETTINGS`].
pub(crate) fn cluster_options(parsed_settings: &mut ParsedSettings) -> ClusterOptions {
    let outside_cluster = parsed_settings.get(&OUTSIDE_CLUSTER);
    let home = std::env::home_dir().map(|home| home.join(".kube/config"));
    ClusterOptions {
        pools: ObjectKey::new(parsed_settings.get(&NAMESPACE), parsed_settings.get(&CONFIG_MAP)),
        class: load_balancer_class(parsed_settings),
        kubeconfigs: KubeClientOptions {
            explicit: parsed_settings.configured(&KUBECONFIG),
            ignore_service_account: outside_cluster,
            defaults: home.into_iter().collect(),
            ..KubeClientOptions::default()
        },
    }
}

fn lease_settings(parsed_settings: &mut ParsedSettings, identity: &str) -> LeaseSettings {
    let duration = parsed_settings.get(&LEASE_DURATION);
    let renew_deadline = parsed_settings.get(&RENEW_DEADLINE);
    let retry_period = parsed_settings.get(&RETRY_PERIOD);
    parsed_settings.errors.extend(types::leader_election::validate_lease_timing(
        duration,
        renew_deadline,
        retry_period,
    ));
    LeaseSettings { identity: identity.to_owned(), duration, renew_deadline, retry_period }
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    parse_go_duration(text).map_err(|error| error.to_string())
}

// The `spec.loadBalancerClass` to serve.

/// Returns the class of the Services to serve. `None`, the default: Services without a class.
fn load_balancer_class(parsed_settings: &mut ParsedSettings) -> Option<String> {
    let enabled = parsed_settings.get(&CLASS_ENABLED);
    let named = parsed_settings.configured(&CLASS_NAME);
    if enabled {
        return Some(named.unwrap_or_else(|| CLASS_NAME.default_value()));
    }
    if named.is_some() {
        let (name, enabled) = (CLASS_NAME.variable, CLASS_ENABLED.variable);
        parsed_settings.warnings.push(format!("{name} has no effect without {enabled}=true"));
    }
    None
}

/// Parses a class by the rules of the API server: no Service could have any other, so it would never be served.
fn parse_class(text: &str) -> Result<String, String> {
    let (prefix, name) = match text.split_once('/') {
        Some((prefix, name)) => (Some(prefix), name),
        None => (None, text),
    };
    if is_class_name(name, 63) && prefix.is_none_or(is_dns_subdomain) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "{text:?} is not a valid load balancer class; use letters, digits, '-', '_' and '.', optionally after a DNS \
         name and '/', for example kube-vip.io/kube-vip-class"
    ))
}

/// Returns whether `text` starts and ends with a letter or digit and has only letters, digits, `-`, `_` and `.`
/// between.
fn is_class_name(text: &str, max_len: usize) -> bool {
    let alphanumeric = |letter: char| letter.is_ascii_alphanumeric();
    text.len() <= max_len
        && text.starts_with(alphanumeric)
        && text.ends_with(alphanumeric)
        && text.chars().all(|letter| alphanumeric(letter) || "-_.".contains(letter))
}

/// Returns whether `text` is a DNS subdomain (RFC 1123): lowercase labels separated by dots.
fn is_dns_subdomain(text: &str) -> bool {
    let is_small =
        |part: &str| !part.contains(|letter: char| letter == '_' || letter.is_ascii_uppercase());
    text.len() <= 253 && text.split('.').all(|part| is_class_name(part, 253) && is_small(part))
}

#[cfg(test)]
mod tests;
