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
            kind: Object,
            help: "List of load balancers. Their keys are in docs/reference/load-balancers.md.",
        }
        LB_ENABLE: bool {
            flag: "enableLoadBalancer", variable: "lb_enable",
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "In a cluster: balance connections to the control-plane VIP over all ready API servers.",
        }
        LB_PORT {
            flag: "lbPort", variable: "lb_port", keys: &["lbPort", "loadBalancerPort"],
            default_description: "6443 with lb_enable",
            value_name: "PORT",
            help: "Port of the load balancer.",
        }
        LB_FORWARDING_METHOD {
            flag: "lbForwardingMethod", variable: "lb_fwdmethod",
            keys: &["lbForwardingMethod", "loadBalancerForwardingMethod"],
            default: "local",
            value_name: "METHOD",
            help: "Forwarding method for lb_enable: local or masquerade. Both proxy the connections. Other IPVS methods are accepted with a warning, and proxy too.",
        }
        LB_CHECK_INTERVAL {
            variable: "backend_health_check_interval", keys: &["backendHealthCheckInterval"],
            default_description: "half a second",
            value_name: "SECONDS",
            help: "With lb_enable: seconds between two health checks of an API server.",
        }
        LB_DRAIN_TIME: Option<Duration> {
            flag: "lbDrainTime", variable: "lb_drain_time",
            default_description: "60s with lb_enable, else 0",
            parser: parse_optional_duration,
            value_name: "DURATION",
            help: "When a backend leaves or returns, rebalance long-lived connections by closing them gradually over this time. 0 leaves them open.",
        }
        LB_BACKENDS {
            flag: "lbBackends", variable: "lb_backends",
            value_name: "BACKENDS",
            help: "Backends of the first load balancer, address:port, comma-separated.",
        }
        LB_NAME: String {
            flag: "lbName", variable: "lb_name",
            default_description: "its port", parser: parse_name,
            value_name: "NAME",
            help: "Name of the first load balancer.",
        }
        LB_TYPE: BalancerType {
            flag: "lbType", variable: "lb_type",
            default: "tcp", parser: parse_type,
            value_name: "TYPE",
            help: "Type of the first load balancer: tcp, udp, or http, which is served as tcp.",
        }
        LB_BIND_TO_VIP: bool {
            flag: "lbBindToVip", variable: "lb_bindtovip",
            kind: Bool, default: "false", parser: parse_go_bool,
            help: "Make the first load balancer listen on the VIP only.",
        }
    ];
}

/// Range of timeouts and intervals.
const DURATION_RANGE: RangeInclusive<Duration> =
    Duration::from_millis(10)..=Duration::from_secs(30 * 24 * 3600);

/// Limit of what a check sends, and of what it expects.
const MAX_CHECK_BYTES: usize = 4_096;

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
    Ok(BackendConfig { host: host.parse()?, port: parse_port(port)?, weight: 1, is_backup: false })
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
    use Algorithm::{LeastConnections, RoundRobin, Source};
    let words = [
        ("leastConnections", LeastConnections),
        ("leastconn", LeastConnections),
        ("roundRobin", RoundRobin),
        ("source", Source),
    ];
    parse_word(text, &words, "leastConnections, roundRobin or source")
}

/// Parses the version of the PROXY protocol, or `off`.
pub fn parse_proxy_protocol(text: &str) -> Result<Option<ProxyProtocol>, String> {
    let (v1, v2) = (Some(ProxyProtocol::V1), Some(ProxyProtocol::V2));
    let words = [("v1", v1), ("1", v1), ("v2", v2), ("2", v2)];
    if is_off(text) { Ok(None) } else { parse_word(text, &words, "v1, v2 or off") }
}

/// Parses the type of a health check.
pub fn parse_check_kind(text: &str) -> Result<CheckKind, String> {
    let wanted = "halfOpen, connect, tcp, tls, http, https, passive or none";
    if is_off(text) { Ok(CheckKind::None) } else { parse_word(text, &CheckKind::NAMES, wanted) }
}

/// Parses the method of an HTTP health check.
pub fn parse_method(text: &str) -> Result<&'static str, String> {
    let methods = ["GET", "HEAD", "OPTIONS"].map(|method| (method, method));
    parse_word(text, &methods, "GET, HEAD or OPTIONS")
}

/// Parses the Host header of a health check: a name or an address, with or without a port.
pub fn parse_host_header(text: &str) -> Result<String, String> {
    let is_valid = text.len() <= 260 && !text.contains('@');
    let authority = text.parse::<http::uri::Authority>().ok().filter(|_| is_valid);
    authority
        .map(|_| text.to_owned())
        .ok_or_else(|| format!("{text:?} is not a host, such as www.example.org"))
}

/// Parses the server name of a TLS handshake.
pub fn parse_server_name(text: &str) -> Result<String, String> {
    let name = text.parse::<Host>().ok().and_then(|host| host.name().map(str::to_owned));
    name.ok_or_else(|| format!("{text:?} is not a DNS name"))
}

/// Parses what a check sends or expects, with the escapes of HAProxy. Errors do not quote it: it may contain a password.
pub fn parse_bytes(text: &str) -> Result<Vec<u8>, String> {
    let (mut bytes, mut rest) = (Vec::new(), text.bytes());
    let digit = |byte: Option<u8>| u8::try_from(char::from(byte?).to_digit(16)?).ok();
    while let Some(byte) = rest.next() {
        let unescaped = match (byte == b'\\').then(|| rest.next()) {
            None => Some(byte),
            Some(Some(b'r')) => Some(b'\r'),
            Some(Some(b'n')) => Some(b'\n'),
            Some(Some(b't')) => Some(b'\t'),
            Some(Some(same @ (b'\\' | b' '))) => Some(same),
            Some(Some(b'x')) => {
                digit(rest.next()).zip(digit(rest.next())).map(|(high, low)| high << 4 | low)
            }
            Some(_) => None,
        };
        bytes.push(unescaped.ok_or(r"a backslash has to begin \r, \n, \t, \xFF or \\")?);
    }
    let is_short = bytes.len() <= MAX_CHECK_BYTES;
    is_short.then_some(bytes).ok_or_else(|| format!("it is longer than {MAX_CHECK_BYTES} bytes"))
}

/// Returns whether `text` turns something off. YAML reads `off` and `no` as `false`.
#[must_use]
pub fn is_off(text: &str) -> bool {
    ["off", "false", "no", "none", "never"].iter().any(|word| word.eq_ignore_ascii_case(text))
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

/// Parses a duration, or `off`, which zero means, too.
pub fn parse_optional_duration(text: &str) -> Result<Option<Duration>, String> {
    match parse_go_duration(text) {
        Ok(Duration::ZERO) => Ok(None),
        Err(_) if is_off(text) => Ok(None),
        _ => parse_duration(text).map(Some),
    }
}
