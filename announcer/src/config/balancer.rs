//! Builds load balancers from their options: the list in a configuration file, the one that flags and variables describe, and `lb_enable`.

use crate::config::fields::{Fields, nested_value, shown_value};
use crate::config::health_check::{self, read_health_check};
use crate::config::standalone::{StandaloneConfig, is_set};
use crate::config::{parse_list_items, vips, warn_without_effect};
use announcer_core::balancer::options::{
    BalancerType, LB_BACKENDS, LB_BIND_TO_VIP, LB_CHECK_INTERVAL, LB_DRAIN_TIME, LB_ENABLE,
    LB_FORWARDING_METHOD, LB_NAME, LB_PORT, LB_TYPE, LOAD_BALANCERS, is_off, parse_algorithm,
    parse_backend, parse_duration, parse_host, parse_name, parse_optional_duration,
    parse_proxy_protocol, parse_type, parse_url,
};
use announcer_core::balancer::{
    BackendConfig, Backends, CheckKind, Frontend, HealthCheck, LoadBalancerConfig, Protocol,
};
use announcer_core::model::config::ControlPlaneConfig;
use announcer_core::model::options::{parse_port, parse_positive};
use std::collections::BTreeSet;
use std::time::Duration;
use types::settings::{ParsedSettings, SettingSource, parse_as, parse_go_bool};

/// Limit of load balancers.
const MAX_LOAD_BALANCERS: usize = 64;
/// Limit of backends of one.
const MAX_BACKENDS: usize = 256;
/// Time over which `lb_enable` moves connections.
const API_SERVER_DRAIN_TIME: Duration = Duration::from_secs(60);

/// What flags and variables say of the first load balancer; it takes precedence over the file.
#[derive(Debug, Default)]
struct Overrides {
    name: Option<String>,
    kind: Option<BalancerType>,
    port: Option<u16>,
    bind_to_vip: Option<bool>,
    backends: Option<Vec<BackendConfig>>,
    drain_time: Option<Option<Duration>>,
}

/// Returns whether any load balancer is described, be it valid or not.
pub(super) fn is_configured(options: &ParsedSettings) -> bool {
    is_set(options, &LOAD_BALANCERS) || is_set(options, &LB_BACKENDS)
}

/// Returns all load balancers.
pub(super) fn config(
    options: &mut ParsedSettings,
    control_plane: Option<&ControlPlaneConfig>,
    standalone: Option<&StandaloneConfig>,
) -> Vec<LoadBalancerConfig> {
    let control_plane = control_plane.filter(|_| standalone.is_none());
    let for_api_servers = options.get(&LB_ENABLE) && !is_configured(options);
    let own_options = [LB_NAME.setting, LB_TYPE.setting, LB_BIND_TO_VIP.setting];
    let api_options = [LB_FORWARDING_METHOD, LB_CHECK_INTERVAL];
    if let Some(control_plane) = control_plane.filter(|_| for_api_servers) {
        warn_without_effect(options, &own_options);
        return vec![api_server_balancer(options, control_plane.port)];
    }
    if !is_configured(options) {
        let all =
            [&[LB_ENABLE.setting, LB_PORT, LB_DRAIN_TIME.setting][..], &api_options, &own_options]
                .concat();
        warn_without_effect(options, &all);
        return Vec::new();
    }
    warn_without_effect(options, &[&[LB_ENABLE.setting][..], &api_options].concat());
    let mut overrides = overrides(options);
    let balancers =
        match nested_value(options, &LOAD_BALANCERS).filter(|_| is_set(options, &LOAD_BALANCERS)) {
            Some((value, place)) => place.read_list(options, value, |fields| {
                let vip = fields.take_parsed("vip", |name| vips::find(standalone, name));
                let config = read_balancer(fields, std::mem::take(&mut overrides))?;
                Some(LoadBalancerConfig { vip, ..config })
            }),
            None => {
                options.parse_value(&LOAD_BALANCERS, |_| {
                    Err::<(), _>("expected a list of keys with values")
                });
                balancer_of_variables(options, overrides).into_iter().collect()
            }
        };
    let mut frontends = BTreeSet::new();
    for balancer in balancers.iter().filter(|balancer| !frontends.insert(balancer.frontend)) {
        let hint = if balancer.vip.is_some() {
            "; each needs its own, also on different VIPs"
        } else {
            ""
        };
        let port = balancer.frontend;
        options.errors.push(format!("loadBalancers: two of them have the port {port}{hint}"));
    }
    if balancers.len() > MAX_LOAD_BALANCERS {
        options.errors.push(format!("loadBalancers: there are more than {MAX_LOAD_BALANCERS}"));
    }
    balancers
}

/// Returns the load balancer of `lb_enable`. Invalid values of its options are warnings, as they were while it did nothing.
fn api_server_balancer(options: &mut ParsedSettings, local_port: u16) -> LoadBalancerConfig {
    let errors_before = options.errors.len();
    let port = options.parse_value(&LB_PORT, parse_port).unwrap_or(6443);
    let mut config = LoadBalancerConfig::for_api_servers(port, local_port);
    if let Some(seconds) = options.parse_value(&LB_CHECK_INTERVAL, parse_positive) {
        config.health_check.interval = Duration::from_secs(seconds.into());
    }
    options.parse_value(&LB_FORWARDING_METHOD, |text| match text.to_lowercase().as_str() {
        "local" | "masquerade" => Ok(()),
        "tunnel" | "directroute" | "bypass" => {
            Err(format!("{text} is a method of IPVS; connections are proxied, so API servers see the address of this node"))
        }
        _ => Err(format!("{text:?} is not one of local, masquerade, tunnel, directroute and bypass")),
    });
    let ignored = options.errors.split_off(errors_before);
    options.warnings.extend(ignored.into_iter().map(|error| error + "; using the default"));
    config.drain_time = options.configured(&LB_DRAIN_TIME).unwrap_or(Some(API_SERVER_DRAIN_TIME));
    config
}

fn overrides(options: &mut ParsedSettings) -> Overrides {
    let port = options.parse_value(&LB_PORT, parse_port);
    if let (Some(port), Some((SettingSource::Variable(name), _))) =
        (port, options.source_and_value(&LB_PORT))
    {
        let message = format!(
            "{name}: using port {port}; kube-vip 0.1.5 to 0.2.0 read this variable as an octal number"
        );
        options.warnings.push(message);
    }
    Overrides {
        name: options.configured(&LB_NAME),
        kind: options.configured(&LB_TYPE),
        port,
        bind_to_vip: options.configured(&LB_BIND_TO_VIP),
        backends: is_set(options, &LB_BACKENDS)
            .then(|| parse_list_items(options, &LB_BACKENDS, parse_backend)),
        drain_time: options.configured(&LB_DRAIN_TIME),
    }
}

fn balancer_of_variables(
    options: &mut ParsedSettings,
    overrides: Overrides,
) -> Option<LoadBalancerConfig> {
    let backends = overrides.backends?;
    if options.text(&LB_PORT).is_none() {
        options.errors.push(
            "lbPort (lb_port): the port of the load balancer is required beside lb_backends"
                .to_owned(),
        );
    }
    if overrides.kind == Some(BalancerType::Http) {
        options.warnings.push(format!("lbType (lb_type): {HTTP_WARNING}"));
    }
    let mut config = new_balancer(overrides.name, overrides.kind, overrides.port?, backends);
    config.bind_to_vip = overrides.bind_to_vip.unwrap_or(false);
    config.drain_time = overrides.drain_time.flatten();
    Some(config)
}

const HTTP_WARNING: &str =
    "http is served as tcp: connections are balanced, not requests, and no header is added";

fn new_balancer(
    name: Option<String>,
    kind: Option<BalancerType>,
    port: u16,
    backends: Vec<BackendConfig>,
) -> LoadBalancerConfig {
    let protocol = if kind == Some(BalancerType::Udp) { Protocol::Udp } else { Protocol::Tcp };
    let frontend = Frontend { protocol, port };
    LoadBalancerConfig::new(
        name.unwrap_or_else(|| frontend.to_string()),
        frontend,
        Backends::Configured(backends),
    )
}

fn read_balancer(fields: &mut Fields<'_>, overrides: Overrides) -> Option<LoadBalancerConfig> {
    let errors_before = fields.options.errors.len();
    let listed = fields
        .take_value_with_place("backends")
        .map(|(value, place)| place.read_list(fields.options, value, read_backend));
    let backends = overrides.backends.clone().or(listed).unwrap_or_default();
    // The original kube-vip printed such an entry where no load balancer was wanted.
    let is_unused = backends.is_empty() && fields.options.errors.len() == errors_before;
    let port = match overrides.port {
        _ if is_unused => fields.take_parsed("port", |_| Ok(0)),
        Some(port) => fields.take_parsed("port", parse_port).and(Some(port)).or(Some(port)),
        None => fields.require("port", parse_port),
    };
    if backends.len() > MAX_BACKENDS {
        fields.add_error("backends", &format!("there are more than {MAX_BACKENDS}"));
    }
    let (name, kind) =
        (fields.take_parsed("name", parse_name), fields.take_parsed("type", parse_type));
    let kind = overrides.kind.or(kind);
    if kind == Some(BalancerType::Http) {
        fields.warn("type", HTTP_WARNING);
    }
    let mut config =
        new_balancer(overrides.name.clone().or(name), kind, port.unwrap_or(0), backends);
    read_settings(fields, &mut config);
    config.bind_to_vip = overrides.bind_to_vip.unwrap_or(config.bind_to_vip);
    config.drain_time = overrides.drain_time.unwrap_or(config.drain_time);
    if is_unused {
        fields.warn("", "it has no backends, and is left out");
    } else {
        show_overrides(fields, &overrides);
        show_settings(fields, &config);
    }
    port.filter(|_| !is_unused).map(|_| config)
}

fn read_settings(fields: &mut Fields<'_>, config: &mut LoadBalancerConfig) {
    fields.warn_if_set("backendPort");
    fields.update(&mut config.bind_to_vip, "bindToVip", parse_go_bool);
    fields.update(&mut config.algorithm, "algorithm", parse_algorithm);
    fields.update(&mut config.connect_timeout, "connectTimeout", parse_duration);
    fields.update(&mut config.retries, "retries", |text| parse_as(text, "a number from 0 to 255"));
    fields.update(&mut config.idle_timeout, "idleTimeout", parse_optional_duration);
    fields.update(&mut config.slow_start, "slowStart", |text| {
        Ok(parse_optional_duration(text)?.unwrap_or_default())
    });
    fields.update(&mut config.drain_time, "drainTime", parse_optional_duration);
    fields.update(&mut config.close_on_down, "closeOnDown", parse_go_bool);
    fields.update(&mut config.close_on_failback, "closeOnFailback", parse_go_bool);
    fields.update(&mut config.log_connections, "logConnections", parse_go_bool);
    fields.update(&mut config.proxy_protocol, "proxyProtocol", parse_proxy_protocol);
    fields.update(&mut config.max_connections, "maxConnections", parse_positive);
    fields.update(&mut config.max_connections_per_client, "maxConnectionsPerClient", |text| {
        if is_off(text) { Ok(Some(u32::MAX)) } else { parse_positive(text).map(Some) }
    });
    fields.update(&mut config.splice, "splice", parse_go_bool);
    let is_udp = config.frontend.protocol == Protocol::Udp;
    match fields.take_value_with_place("healthCheck") {
        None => health_check::show(fields, "healthCheck.", &config.health_check),
        Some((value, _)) if is_off(&shown_value(&value)) => {
            config.health_check = HealthCheck::new(CheckKind::None);
            fields.show("healthCheck", "off");
        }
        Some((value, place)) => {
            let check =
                place.read(fields.options, value, |check| Some(read_health_check(check, is_udp)));
            config.health_check = check.unwrap_or_else(|| config.health_check.clone());
        }
    }
    if is_udp && config.proxy_protocol.is_some() {
        fields.add_error("proxyProtocol", "only for the type tcp");
    }
    if is_udp && config.idle_timeout.is_none() {
        fields.add_error("idleTimeout", "it cannot be off for udp, where nothing else ends a flow");
    }
}

/// Has `--dry-run` name the flags and variables that take the place of keys.
fn show_overrides(fields: &mut Fields<'_>, overrides: &Overrides) {
    let all = [
        ("backends", LB_BACKENDS, overrides.backends.is_some()),
        ("name", LB_NAME.setting, overrides.name.is_some()),
        ("type", LB_TYPE.setting, overrides.kind.is_some()),
        ("port", LB_PORT, overrides.port.is_some()),
        ("bindToVip", LB_BIND_TO_VIP.setting, overrides.bind_to_vip.is_some()),
        ("drainTime", LB_DRAIN_TIME.setting, overrides.drain_time.is_some()),
    ];
    for (key, setting, is_overridden) in all {
        if is_overridden {
            fields.show_override(key, &setting);
        }
    }
}

/// Has `--dry-run` show the values that are in effect, defaults among them.
fn show_settings(fields: &mut Fields<'_>, config: &LoadBalancerConfig) {
    let duration = |time: Option<Duration>| {
        time.filter(|time| !time.is_zero()).map_or("off".to_owned(), |time| format!("{time:?}"))
    };
    fields.show("name", &config.name);
    fields.show("type", config.frontend.protocol);
    fields.show("port", config.frontend.port);
    fields.show("bindToVip", config.bind_to_vip);
    fields.show("algorithm", config.algorithm);
    fields.show("connectTimeout", duration(Some(config.connect_timeout)));
    fields.show("retries", config.retries);
    fields.show("idleTimeout", duration(config.idle_timeout));
    fields.show("slowStart", duration(Some(config.slow_start)));
    fields.show("drainTime", duration(config.drain_time));
    fields.show("closeOnDown", config.close_on_down);
    fields.show("closeOnFailback", config.close_on_failback);
    let version = config.proxy_protocol.map(|version| version.to_string());
    fields.show("proxyProtocol", version.as_deref().unwrap_or("off"));
    fields.show("maxConnections", config.max_connections);
    fields.show("splice", config.splice);
    fields.show("logConnections", config.log_connections);
}

fn read_backend(fields: &mut Fields<'_>) -> Option<BackendConfig> {
    fields.warn_if_set("parsedURL");
    let weight = fields
        .take_parsed("weight", |text| parse_as(text, "a weight from 0 to 65535"))
        .unwrap_or(1);
    let is_backup = fields.take_parsed("backup", parse_go_bool).unwrap_or(false);
    let url_key = ["url", "rawURL"].into_iter().find(|key| fields.has(key));
    let address = match url_key.filter(|_| !fields.has("address")) {
        Some(key) => {
            let _ = (fields.take_parsed("address", |_| Ok(())), fields.warn_if_set("port"));
            fields.take_parsed(key, parse_url)
        }
        None => {
            let host = fields.require("address", parse_host);
            host.zip(fields.require("port", parse_port))
        }
    };
    for key in ["url", "rawURL"] {
        if fields.take_parsed(key, |_| Ok(())).is_some() {
            fields.warn(key, "it has no effect beside address and port");
        }
    }
    fields.show("weight", weight);
    fields.show("backup", is_backup);
    address.map(|(host, port)| BackendConfig { host, port, weight, is_backup })
}
