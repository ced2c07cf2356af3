//! Options of load balancers, and the parsers of their keys in a configuration file.

use crate::balancer::{Algorithm, BackendConfig, CheckKind, ProxyProtocol};
use crate::model::options::parse_port;
use std::ops::RangeInclusive;
use std::time::Duration;
use types::address::Host;
use types::define_settings;
use types::settings::{parse_go_bool, parse_go_duration};

define_settings! {
    /// All options of this feature.
    pub const SETTINGS = [
        LOAD_BALANCERS {
            keys: &["loadBalancers"],
            kind: Object, since: "0.2.0",
            help: "List of load balancers, in a file only; docs/reference/load-balancers.md has their keys.",
        }
        LB_ENABLE: bool {
            flag: "enableLoadBalancer", variable: "lb_enable",
            kind: Bool, default: "false", since: "0.2.0", parser: parse_go_bool,
            help: "In a cluster: balance connections to the control-plane VIP over all ready API servers.",
        }
        LB_PORT {
            flag: "lbPort", variable: "lb_port", keys: &["lbPort", "loadBalancerPort"],
            default_description: "6443 with lb_enable", since: "0.2.0",
            help: "Port of the load balancer.",
        }
        LB_FORWARDING_METHOD {
            flag: "lbForwardingMethod", variable: "lb_fwdmethod",
            keys: &["lbForwardingMethod", "loadBalancerForwardingMethod"],
            default: "local", since: "0.2.0",
            help: "With lb_enable: local or masquerade, which both proxy connections; the other methods of IPVS do the same, with a warning.",
        }
        LB_CHECK_INTERVAL {
            variable: "backend_health_check_interval", keys: &["backendHealthCheckInterval"],
            default_description: "half a second", since: "0.2.0",
            help: "With lb_enable: seconds between two health checks of an API server.",
        }
        LB_DRAIN_TIME: Option<Duration> {
            flag: "lbDrainTime", variable: "lb_drain_time",
            default_description: "60s with lb_enable, else 0", since: "0.2.0",
            parser: parse_optional_duration,
            help: "Time over which long connections are closed to move them, when a backend goes or comes back; 0 for never.",
        }
        LB_BACKENDS {
            flag: "lbBackends", variable: "lb_backends",
            since: "0.2.0",
            help: "Backends of the first load balancer, address:port, comma-separated.",
        }
        LB_NAME: String {
            flag: "lbName", variable: "lb_name",
            default_description: "its port", since: "0.2.0", parser: parse_name,
            help: "Name of the first load balancer.",
        }
        LB_TYPE: BalancerType {
            flag: "lbType", variable: "lb_type",
            default: "tcp", since: "0.2.0", parser: parse_type,
            help: "Type of the first load balancer: tcp, udp, or http, which is served as tcp.",
        }
        LB_BIND_TO_VIP: bool {
            flag: "lbBindToVip", variable: "lb_bindtovip",
            kind: Bool, default: "false", since: "0.2.0", parser: parse_go_bool,
            help: "The first load balancer listens on the VIP only.",
        }
    ];
}

/// Range of timeouts and intervals.
const DURATION_RANGE: RangeInclusive<Duration> =
    Duration::from_millis(10)..=Duration::from_secs(30 * 24 * 3600);

/// The type of a load balancer as it is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BalancerType {
    /// TCP connections.
    Tcp,
    /// UDP flows.
    Udp,
    /// Served as TCP.
    Http,
}

/// Parses an address or a DNS name without a port.
pub fn parse_host(text: &str) -> Result<Host, String> {
    let has_port = parse_backend(text).is_ok();
    text.parse().map_err(|error| {
        if has_port { format!("{text:?} has a port, which belongs in the key port") } else { error }
    })
}

/// Parses `address:port`.
pub fn parse_backend(text: &str) -> Result<BackendConfig, String> {
    let wrong = || format!("{text:?} is not address:port, or [address]:port for IPv6");
    let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
    if host.contains(':') && !host.starts_with('[') {
        return Err(wrong());
    }
    Ok(BackendConfig { host: host.parse()?, port: parse_port(port)?, weight: 1 })
}

/// Parses the URL of a backend of the type `http`, of which host and port count.
pub fn parse_url(text: &str) -> Result<(Host, u16), String> {
    let url = text.parse::<http::Uri>().ok();
    let parts = url.as_ref().and_then(|url| match url.scheme_str()? {
        "http" => Some((url.host()?, url.port_u16().unwrap_or(80))),
        "https" => Some((url.host()?, url.port_u16().unwrap_or(443))),
        _ => None,
    });
    let (host, port) = parts.ok_or("it is not a URL that begins with http:// or https://")?;
    Ok((host.parse()?, port))
}

/// Parses the name of a load balancer.
pub fn parse_name(text: &str) -> Result<String, String> {
    let is_valid = text.len() <= 253 && !text.contains(char::is_control);
    is_valid
        .then(|| text.to_owned())
        .ok_or_else(|| format!("{text:?} is not one line of at most 253 bytes"))
}

/// Returns the value that `text` names, in any case and with or without hyphens.
fn parse_word<T: Copy>(text: &str, words: &[(&str, T)], wanted: &str) -> Result<T, String> {
    let word = text.replace(['-', '_', ' '], "");
    let found = words.iter().find(|(name, _)| name.eq_ignore_ascii_case(&word));
    found.map(|(_, value)| *value).ok_or_else(|| format!("{text:?} is not {wanted}"))
}

/// Parses the type of a load balancer.
pub fn parse_type(text: &str) -> Result<BalancerType, String> {
    use BalancerType::{Http, Tcp, Udp};
    parse_word(text, &[("tcp", Tcp), ("udp", Udp), ("http", Http)], "tcp, udp or http")
}

/// Parses how a backend is chosen.
pub fn parse_algorithm(text: &str) -> Result<Algorithm, String> {
    use Algorithm::{LeastConnections, RoundRobin};
    let words = [
        ("leastConnections", LeastConnections),
        ("leastconn", LeastConnections),
        ("roundRobin", RoundRobin),
    ];
    parse_word(text, &words, "leastConnections or roundRobin")
}

/// Parses the version of the PROXY protocol, or `none`.
pub fn parse_proxy_protocol(text: &str) -> Result<Option<ProxyProtocol>, String> {
    let (v1, v2) = (Some(ProxyProtocol::V1), Some(ProxyProtocol::V2));
    parse_word(
        text,
        &[("v1", v1), ("1", v1), ("v2", v2), ("2", v2), ("none", None), ("false", None)],
        "v1, v2 or none",
    )
}

/// Parses the type of a health check.
pub fn parse_check_kind(text: &str) -> Result<CheckKind, String> {
    use CheckKind::{Connect, Http, Https, None, Tcp, Tls};
    let words = [
        ("tcp", Tcp),
        ("connect", Connect),
        ("tls", Tls),
        ("http", Http),
        ("https", Https),
        ("none", None),
    ];
    parse_word(text, &words, "tcp, connect, tls, http, https or none")
}

/// Parses the path of an HTTP health check.
pub fn parse_path(text: &str) -> Result<String, String> {
    let is_valid = text.starts_with('/') && text.bytes().all(|byte| byte.is_ascii_graphic());
    is_valid
        .then(|| text.to_owned())
        .ok_or_else(|| format!("{text:?} is not a path without spaces, such as /readyz"))
}

/// Parses `any`, or statuses and ranges such as `200-299,403`.
pub fn parse_statuses(text: &str) -> Result<Vec<RangeInclusive<u16>>, String> {
    if text.eq_ignore_ascii_case("any") {
        return Ok(vec![0..=999]);
    }
    let status =
        |text: &str| text.trim().parse().ok().filter(|status| (100..=599).contains(status));
    let range = |part: &str| {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        Some(status(first)?..=status(last)?).filter(|range| !range.is_empty())
    };
    let ranges: Option<_> = text.split(',').map(range).collect();
    ranges.ok_or_else(|| format!("{text:?} is not any, or HTTP statuses such as 200-299,403"))
}

/// Parses a timeout or an interval.
pub fn parse_duration(text: &str) -> Result<Duration, String> {
    let duration = parse_go_duration(text).map_err(|error| error.to_string())?;
    let is_in_range = DURATION_RANGE.contains(&duration);
    is_in_range.then_some(duration).ok_or_else(|| format!("{text:?} is not between 10ms and 720h"))
}

/// Parses a duration of which zero means "off".
pub fn parse_optional_duration(text: &str) -> Result<Option<Duration>, String> {
    match parse_go_duration(text) {
        Ok(Duration::ZERO) => Ok(None),
        _ => parse_duration(text).map(Some),
    }
}
