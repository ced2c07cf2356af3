//! Options of the process as a whole: its node, log, HTTP servers and access to the API server.

use crate::config::ADMIN_CONF;
use shared::kube_client::ServerAddress;
use shared::log::{LogLevel, TimestampFormat};
use shared::resolver::resolve_blocking;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use types::address::is_dns_subdomain;
use types::define_settings;
use types::settings::{parse_as, parse_text};

define_settings! {
    /// Options of the process.
    pub(crate) const SETTINGS = [
        NODE_NAME: String {
            flag: "nodeName", variable: "vip_nodename", keys: &["nodeName", "leaseNodeName"],
            default_description: "the host name", parser: parse_text,
            value_name: "NAME",
            help: "Name of the Node that kube-vip runs on. kube-vip also writes this name into the Leases that it holds. If the setting is unset and no Node has the host name, kube-vip takes the Node that has an IP address of this host.",
        }
        HTTP_ADDRESS: SocketAddr {
            flag: "prometheusHTTPServer", variable: "prometheus_server",
            default: ":2112", parser: parse_http_address,
            value_name: "ADDRESS:PORT",
            help: "Address of the HTTP server for metrics, status and probes. Give the flag an empty value to turn the server off.",
        }
        HEALTH_CHECK_PORT: Option<SocketAddr> {
            flag: "healthCheckPort", variable: "health_check_port",
            default: "0", parser: parse_probes_port,
            value_name: "PORT",
            help: "Additional port for probes: 1024 or higher, or 0 for none. The port serves /healthz, which the probes in manifests of the original kube-vip ask for.",
        }
        LOG_LEVEL: LogLevel {
            flag: "log", variable: "vip_loglevel", keys: &["logging"],
            default: "0", parser: parse_log_level,
            value_name: "LEVEL",
            help: "Log level: -4 debug, 0 info, 4 warn, 8 error.",
        }
        LOG_AS_JSON: bool {
            flag: "logFormat", variable: "vip_logformat",
            default_description: "text, or json if LOG_FORMAT says so", parser: parse_log_format,
            value_name: "FORMAT",
            help: "Format of the log: text or json.",
        }
        LOG_TIMESTAMP_FORMAT: TimestampFormat {
            flag: "logTimestampFormat", variable: "vip_logtimestampformat",
            default: "rfc3339", parser: parse_timestamp_format,
            value_name: "FORMAT",
            help: "Format of the time in the log: rfc3339, or unix-ms for milliseconds since 1970.",
        }
        KUBECONFIG: String {
            flag: "k8sConfigPath", variable: "k8s_config_file", keys: &["k8sConfigFile"],
            aliases: &["kubeConfig"],
            default: ADMIN_CONF, parser: parse_text,
            value_name: "FILE",
            help: "Path of a kubeconfig. If this file exists, kube-vip uses it instead of the ServiceAccount of its pod.",
        }
        KUBERNETES_ADDRESS: ServerAddress {
            variable: "kubernetes_addr", keys: &["kubernetesAddr"],
            default_description: "from the kubeconfig",
            parser: |text| parse_as(text, "a URL, such as https://192.0.2.1:6443"),
            value_name: "URL",
            help: "URL of the API server that kube-vip connects to. If the URL has an IP address of this node, the control-plane health check also looks for the node's own API server at that address.",
        }
        CONFIG_FILE: String {
            flag: "config-file", variable: "config_file", keys: &["configFile"],
            parser: parse_text,
            value_name: "FILE",
            help: "Path of a configuration file in YAML or JSON. Flags and environment variables take precedence over the file.",
        }
    ];
}

fn parse_log_level(text: &str) -> Result<LogLevel, String> {
    parse_as(text, "a log level: -4 debug, 0 info, 4 warn, 8 error").map(LogLevel::from_kube_vip)
}

/// Returns whether the log is JSON.
fn parse_log_format(text: &str) -> Result<bool, String> {
    match text.to_lowercase().as_str() {
        "json" => Ok(true),
        "text" => Ok(false),
        _ => Err(format!("{text:?} is neither text nor json")),
    }
}

fn parse_timestamp_format(text: &str) -> Result<TimestampFormat, String> {
    match text.to_lowercase().as_str() {
        "rfc3339" => Ok(TimestampFormat::Rfc3339),
        "unix-ms" => Ok(TimestampFormat::UnixMilliseconds),
        _ => Err(format!("{text:?} is neither rfc3339 nor unix-ms")),
    }
}

const fn all_interfaces(port: u16) -> SocketAddr {
    SocketAddr::new(IpAddr::V6(Ipv6Addr::UNSPECIFIED), port)
}

/// Parses an address as Go's `net.Listen` does: without a host it means all interfaces, and a host may be a name.
pub(super) fn parse_http_address(text: &str) -> Result<SocketAddr, String> {
    let port = |port: &str| port.parse::<u16>().map_err(|_| format!("{port:?} is not a port"));
    match text.rsplit_once(':') {
        Some(("", number)) => port(number).map(all_interfaces),
        Some((host, number)) if is_host_name(host) => {
            let port = port(number)?;
            let resolved = resolve_blocking(host);
            let resolved = resolved.map_err(|error| format!("cannot resolve {host}: {error}"))?;
            // Go prefers IPv4, too.
            let ip = resolved.into_iter().min_by_key(IpAddr::is_ipv6);
            ip.map(|ip| SocketAddr::new(ip, port)).ok_or_else(|| format!("{host} has no address"))
        }
        _ => parse_as(text, "an address and port, such as :2112"),
    }
}

/// Returns whether `text` is a DNS name and no address, not even a mistyped one.
fn is_host_name(text: &str) -> bool {
    let top_level = text.rsplit('.').next().unwrap_or_default();
    is_dns_subdomain(text) && !top_level.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses the port for probes, with the limits of kube-vip; 0 is none.
fn parse_probes_port(text: &str) -> Result<Option<SocketAddr>, String> {
    match text.parse() {
        Ok(0) => Ok(None),
        Ok(port @ 1024..) => Ok(Some(all_interfaces(port))),
        _ => Err(format!("{text:?} is not a port from 1024 to 65535, or 0 for none")),
    }
}
