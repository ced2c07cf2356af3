//! Options of the control-plane VIP.

use crate::config::election::LeaseNamespace;
use crate::config::options::{
    ADDRESS, CONTROL_PLANE, DNS_MODE, HEALTH_CHECK_CA_FILE, HEALTH_CHECK_PERIOD,
    HEALTH_CHECK_THRESHOLD, HEALTH_CHECK_TIMEOUT, HEALTH_CHECK_URL, LEASE_ANNOTATIONS, LEASE_NAME,
    PORT, SERVICES,
};
use announcer_core::model::config::{ControlPlaneAddress, ControlPlaneConfig, DnsMode};
use announcer_core::model::interface::InterfaceName;
use shared::kube_client::local_api_server::HealthUrl;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use types::address::{Vip, parse_dns_name};
use types::kubernetes::is_dns_subdomain;
use types::settings::ParsedSettings;

/// Returns whether Services and the control plane are announced. An address alone enables the control plane, as in
/// older kube-vip documentation.
pub(super) fn enabled_features(options: &mut ParsedSettings) -> (bool, bool) {
    let services = options.get(&SERVICES);
    let has_address = options.text(&ADDRESS).is_some();
    let control_plane = options.configured(&CONTROL_PLANE).unwrap_or(has_address && !services);
    if !services && !control_plane {
        let message = "nothing to do: enable services (svc_enable), or controlplane (cp_enable) with an address";
        options.errors.push(message.to_owned());
    }
    if has_address && !control_plane {
        let message = "address has no effect because cp_enable is not true";
        options.warnings.push(message.to_owned());
    }
    (services, control_plane)
}

/// Returns the configuration of the control-plane VIP on `interface`, or `None` unless it is `enabled`, and which addresses
/// of a DNS name count, also for Services. With `elected`, one node announces it. The options are validated in any case.
pub(super) fn config(
    options: &mut ParsedSettings,
    namespace: &LeaseNamespace,
    interface: Option<InterfaceName>,
    enabled: bool,
    elected: bool,
) -> (Option<ControlPlaneConfig>, DnsMode) {
    let vips = options.configured(&ADDRESS).unwrap_or_default();
    let mode = options.get(&DNS_MODE);
    let api_port = options.get(&PORT);
    let lease_annotations = options.configured(&LEASE_ANNOTATIONS).unwrap_or_default();
    if enabled && options.text(&ADDRESS).is_none() {
        let message = "controlplane (cp_enable): an address is required; set --address or the variable \"address\"";
        options.errors.push(message.to_owned());
    }
    let lease = options.get(&LEASE_NAME).in_namespace(namespace);
    let config = enabled.then_some(ControlPlaneConfig {
        interface,
        addresses: vips,
        port: api_port,
        lease,
        lease_annotations,
        leader_election: elected,
    });
    (config, mode)
}

/// Parses comma-separated addresses and DNS names; duplicates are dropped.
pub(super) fn parse_vip_list(text: &str) -> Result<Vec<ControlPlaneAddress>, String> {
    let mut vips = Vec::new();
    for part in text.split(',') {
        let vip = parse_vip(part.trim())?;
        if !vips.contains(&vip) {
            vips.push(vip);
        }
    }
    Ok(vips)
}

fn parse_vip(text: &str) -> Result<ControlPlaneAddress, String> {
    if let Ok(address) = text.parse() {
        return Vip::new(address).map(ControlPlaneAddress::Vip).map_err(|error| error.to_string());
    }
    let dns_name = parse_dns_name(text).map(ControlPlaneAddress::Dns);
    dns_name.ok_or_else(|| format!("{text:?} is neither an IP address nor a DNS name"))
}

pub(super) fn parse_dns_mode(text: &str) -> Result<DnsMode, String> {
    match text.to_lowercase().as_str() {
        "first" => Ok(DnsMode::First),
        "ipv4" => Ok(DnsMode::Ipv4),
        "ipv6" => Ok(DnsMode::Ipv6),
        "dual" => Ok(DnsMode::Dual),
        _ => Err(format!("{text:?} is not one of first, ipv4, ipv6 and dual")),
    }
}

/// Parses a port other than 0.
pub(super) fn parse_port(text: &str) -> Result<u16, String> {
    match text.parse::<u16>() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err(format!("{text:?} is not a port from 1 to 65535")),
    }
}

pub(super) fn parse_annotations(text: &str) -> Result<BTreeMap<String, String>, String> {
    let read: BTreeMap<String, String> = serde_json::from_str(text)
        .map_err(|error| format!("{text:?} is not a JSON object of strings: {error}"))?;
    // The API server would reject the whole Lease because of one invalid key.
    match read.keys().find(|key| !is_annotation_key(key)) {
        Some(key) => Err(format!("{key:?} is not a valid annotation key")),
        None => Ok(read),
    }
}

/// Returns whether `key` is a qualified name, `name` or `prefix/name`, as the API requires for labels and annotations.
fn is_annotation_key(key: &str) -> bool {
    let (prefix, name) = key.split_once('/').map_or((None, key), |(prefix, name)| (Some(prefix), name));
    let inner = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    let ends = [name.bytes().next(), name.bytes().last()];
    let is_valid_name = name.len() <= 63
        && name.bytes().all(inner)
        && ends.iter().all(|end| end.is_some_and(|byte| byte.is_ascii_alphanumeric()));
    is_valid_name && prefix.is_none_or(is_dns_subdomain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_an_ip_address_or_a_dns_name() {
        let vip = |text: &str| ControlPlaneAddress::Vip(Vip::new(text.parse().unwrap()).unwrap());
        let dns = |text: &str| ControlPlaneAddress::Dns(text.to_owned());
        assert_eq!(parse_vip_list("192.0.2.40"), Ok(vec![vip("192.0.2.40")]));
        let both = vec![vip("192.0.2.40"), vip("2001:db8::40")];
        assert_eq!(parse_vip_list("192.0.2.40, 2001:db8::40,192.0.2.40"), Ok(both));
        assert_eq!(
            parse_vip_list("API.example.com.,k8s"),
            Ok(vec![dns("api.example.com"), dns("k8s")])
        );
        for text in ["192.0.2.400", "a..b", "", "a,", "0.0.0.0", "127.0.0.1", "192.0.2.1/24", "a b"]
        {
            assert!(parse_vip_list(text).is_err(), "{text}");
        }
    }

    #[test]
    fn annotations_have_names_that_the_api_takes() {
        for key in ["a", "example.com/team", "team_1.x-y"] {
            assert!(parse_annotations(&format!(r#"{{"{key}": "b"}}"#)).is_ok(), "{key}");
        }
        for key in ["", "bad key", "/x", "x/", "a/b/c", "-x", "x.", "Ex/x"] {
            assert!(parse_annotations(&format!(r#"{{"{key}": "b"}}"#)).is_err(), "{key}");
        }
        assert!(parse_annotations(r#"{"a": 1}"#).is_err());
    }
}

// Options of the control-plane health check.

/// Health check of the control plane by HTTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlPlaneHealthCheck {
    /// The URL.
    pub url: HealthUrl,
    /// File with the CA certificates for HTTPS; `None` for those of the system.
    pub ca_file: Option<PathBuf>,
    /// Time between two requests.
    pub period: Duration,
    /// Timeout of a request.
    pub timeout: Duration,
    /// Consecutive failures after which the control plane counts as down.
    pub threshold: u32,
}

/// Returns the health check, if a URL is configured. The other options are validated in any case.
pub(super) fn health_check(options: &mut ParsedSettings) -> Option<ControlPlaneHealthCheck> {
    let url = options.configured(&HEALTH_CHECK_URL);
    let period = Duration::from_secs(options.get(&HEALTH_CHECK_PERIOD).into());
    let timeout = Duration::from_secs(options.get(&HEALTH_CHECK_TIMEOUT).into());
    let threshold = options.get(&HEALTH_CHECK_THRESHOLD);
    let ca_file = options.text(&HEALTH_CHECK_CA_FILE).map(PathBuf::from);
    Some(ControlPlaneHealthCheck { url: url?, ca_file, period, timeout, threshold })
}

pub(super) fn parse_positive(text: &str) -> Result<u32, String> {
    let number = text.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| format!("{text:?} is not a positive number"))
}
