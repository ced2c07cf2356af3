//! Proxies between this program and the API server: `proxy-url` of the kubeconfig, or the variables that kubectl reads.

use crate::kube_client::connector::base_url;
use crate::kube_client::explain;
use crate::resolver::SystemResolver;
use hyper::Uri;
use hyper::rt::{Read, Write};
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use kube::client::ConfigExt;
use kube::config::Config;
use std::error::Error;
use std::net::IpAddr;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, Service, ServiceExt};

/// Port of a SOCKS proxy whose URL has none.
const SOCKS_PORT: u16 = 1080;

/// Connection to a server: TCP, or a tunnel inside the TLS connection to a proxy.
pub(super) trait Transport: Read + Write + Send + Unpin {}

impl<T: Read + Write + Send + Unpin> Transport for T {}

impl Connection for Box<dyn Transport> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// Opens connections for TCP, through a proxy or not.
pub(super) type TcpConnector = BoxCloneSyncService<Uri, Box<dyn Transport>, BoxError>;

/// Gives all connectors one type.
pub(super) fn box_connector<C>(connector: C) -> TcpConnector
where
    C: Service<Uri, Error = BoxError> + Clone + Send + Sync + 'static,
    C::Response: Transport + 'static,
    C::Future: Send + 'static,
{
    let box_stream = |stream: C::Response| -> Box<dyn Transport> { Box::new(stream) };
    BoxCloneSyncService::new(connector.map_response(box_stream))
}

/// Proxy of a cluster.
#[derive(Debug, Clone)]
pub(super) struct Proxy(Intercept);

impl Proxy {
    /// Returns the proxy in `config`, if there is one.
    pub(super) fn from_config(config: &Config) -> Option<Self> {
        let url = complete_url(config.proxy_url.as_ref()?)?;
        Matcher::builder().all(url).build().intercept(&config.cluster_url).map(Self)
    }

    /// URL without credentials.
    pub(super) fn url(&self) -> String {
        base_url(self.0.uri())
    }

    /// Connects through the proxy with `tcp`. As with kubectl, an `https` proxy gets the TLS settings of the cluster.
    pub(super) fn wrap(
        &self,
        tcp: HttpConnector<SystemResolver>,
        config: &Config,
    ) -> Result<TcpConnector, kube::Error> {
        let proxy = self.0.uri().clone();
        if is_socks(&proxy) {
            let mut socks = SocksV5::new(proxy, tcp);
            if let Some((user, password)) = self.0.raw_auth() {
                socks = socks.with_auth(user.to_owned(), password.to_owned());
            }
            return Ok(box_connector(socks.map_err(self.name_in_error())));
        }
        let mut tunnel = Tunnel::new(proxy, config.rustls_https_connector_with_connector(tcp)?);
        if let Some(credentials) = self.0.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        Ok(box_connector(tunnel.map_err(self.name_in_error())))
    }

    fn name_in_error<E: Error + 'static>(&self) -> impl Fn(E) -> BoxError + Clone + use<E> {
        let url = self.url();
        move |error| format!("through {url}: {}", explain(&error)).into()
    }
}

fn is_socks(proxy: &Uri) -> bool {
    matches!(proxy.scheme_str(), Some("socks5" | "socks5h"))
}

/// Writes the URL of a proxy so that hyper reads it as Go does.
fn complete_url(proxy: &Uri) -> Option<String> {
    let scheme = proxy.scheme_str().unwrap_or("http");
    let authority = proxy.authority()?.as_str();
    // A password may contain `@`, and hyper would end it at the first one.
    let url = match authority.rsplit_once('@') {
        Some((user, host)) => format!("{scheme}://{}@{host}", user.replace('@', "%40")),
        None => format!("{scheme}://{authority}"),
    };
    if is_socks(proxy) && proxy.port().is_none() {
        return Some(format!("{url}:{SOCKS_PORT}"));
    }
    Some(url)
}

/// Returns the proxy that the environment names for `server`, by the rules of Go. `variable` reads one variable.
pub(super) fn from_variables(
    server: &Uri,
    variable: impl Fn(&str) -> Option<String>,
) -> Option<Uri> {
    let in_either_case = |name: &str| {
        let upper_case = variable(name).filter(|value| !value.is_empty());
        upper_case.or_else(|| variable(&name.to_lowercase()))
    };
    let (name, default_port) = match server.scheme_str() {
        Some("http") => ("HTTP_PROXY", 80),
        _ => ("HTTPS_PROXY", 443),
    };
    let proxy = in_either_case(name)?;
    let no_proxy = in_either_case("NO_PROXY").unwrap_or_default();
    let entries: Vec<&str> = no_proxy.split(',').map(str::trim).collect();
    if is_this_host(server) || entries.contains(&"*") {
        return None;
    }
    let port = server.port_u16().unwrap_or(default_port);
    let hosts: Vec<&str> = entries.into_iter().map(|entry| host_of_entry(entry, port)).collect();
    let matcher = Matcher::builder().all(proxy.as_str()).no(hosts.join(",")).build();
    matcher.intercept(server)?;
    proxy.parse().ok()
}

/// Removes from an entry of `NO_PROXY` what hyper does not know: `port`, brackets and a wildcard. Another port stays, so that
/// the entry matches no host.
fn host_of_entry(entry: &str, port: u16) -> &str {
    // The end of an IPv6 address looks like a port.
    if entry.parse::<IpAddr>().is_ok() {
        return entry;
    }
    let host = entry.strip_suffix(format!(":{port}").as_str()).unwrap_or(entry);
    host.strip_prefix("*.").unwrap_or(host).trim_matches(['[', ']'])
}

fn is_this_host(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn proxy_host(server: &str, variables: &[(&str, &str)]) -> Option<String> {
        let variables: BTreeMap<&str, &str> = variables.iter().copied().collect();
        let variable = |name: &str| variables.get(name).map(|value| (*value).to_owned());
        let proxy = from_variables(&server.parse().ok()?, variable)?;
        proxy.host().map(str::to_owned)
    }

    #[test]
    fn no_proxy_has_ports_wildcards_and_subnets() {
        let cases = [
            ("https://192.0.2.1:6443", "", true),
            ("https://127.0.0.1:6443", "", false),
            ("https://192.0.2.1:6443", "*", false),
            ("https://192.0.2.1:6443", "other, 192.0.2.0/24", false),
            ("https://192.0.2.1:6443", "192.0.2.1:6443", false),
            ("https://192.0.2.1:6443", "192.0.2.1:443", true),
            ("https://[2001:db8::1]:6443", "[2001:db8::1]:6443", false),
            ("https://[2001:db8::1]:6443", "[2001:db8::1]:443", true),
            ("https://[2001:db8::443]", "2001:db8::443", false),
            ("https://api.example.com", "*.example.com", false),
            ("https://api.example.com", "EXAMPLE.com:443", false),
            ("https://api.example.com", "ample.com", true),
        ];
        for (server, no_proxy, uses_proxy) in cases {
            let proxy =
                proxy_host(server, &[("HTTPS_PROXY", "proxy:3128"), ("NO_PROXY", no_proxy)]);
            assert_eq!(proxy.is_some(), uses_proxy, "{server} with {no_proxy}");
        }
    }

    #[test]
    fn scheme_chooses_the_variable_and_an_empty_one_is_unset() {
        let variables = [("HTTPS_PROXY", ""), ("https_proxy", "a:1"), ("HTTP_PROXY", "b:1")];
        assert_eq!(proxy_host("https://192.0.2.1", &variables).as_deref(), Some("a"));
        assert_eq!(proxy_host("http://192.0.2.1", &variables).as_deref(), Some("b"));
    }

    #[test]
    fn socks_has_a_default_port_and_a_password_may_have_an_at_sign() {
        let mut config = Config::new(Uri::from_static("https://192.0.2.1"));
        config.proxy_url = Some(Uri::from_static("socks5://user:p@ss@proxy"));
        let proxy = Proxy::from_config(&config).unwrap();
        assert_eq!(proxy.url(), "socks5://proxy:1080");
        assert_eq!(proxy.0.raw_auth(), Some(("user", "p@ss")));
    }
}
