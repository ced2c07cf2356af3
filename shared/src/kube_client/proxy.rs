//! Proxies between this program and the API server: `proxy-url` of the kubeconfig, or `HTTPS_PROXY`.

use crate::kube_client::connector::base_url;
use crate::kube_client::format_error_chain;
use crate::resolver::SystemResolver;
use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use kube::config::Config;
use std::env;
use std::error::Error;
use std::net::IpAddr;
use tokio::net::TcpStream;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt};

/// Opens connections for TCP, through a proxy or not.
pub(super) type TcpConnector = BoxCloneSyncService<Uri, TokioIo<TcpStream>, BoxError>;

/// Variables with the proxy for `https` URLs.
const HTTPS_PROXY: [&str; 2] = ["HTTPS_PROXY", "https_proxy"];

/// Proxy of a cluster.
#[derive(Debug, Clone)]
pub(super) struct Proxy(Intercept);

impl Proxy {
    /// Returns the proxy for the server in `config`, if there is one. One from the environment is not used for a server that
    /// `NO_PROXY` names, nor for this host.
    pub(super) fn from_config(config: &Config) -> Option<Self> {
        let url = config.proxy_url.as_ref()?;
        let is_url = |value: String| value.parse::<Uri>().is_ok_and(|value| value == *url);
        let from_env = HTTPS_PROXY.iter().filter_map(|name| env::var(name).ok()).any(is_url);
        let matcher = if !from_env {
            Matcher::builder().all(url.to_string()).build()
        } else if is_this_host(&config.cluster_url) {
            return None;
        } else {
            Matcher::from_env()
        };
        matcher.intercept(&config.cluster_url).map(Self)
    }

    /// URL without credentials.
    pub(super) fn url(&self) -> String {
        base_url(self.0.uri())
    }

    /// Connects through the proxy with `tcp`.
    pub(super) fn wrap(&self, tcp: HttpConnector<SystemResolver>) -> TcpConnector {
        let proxy = self.0.uri().clone();
        if proxy.scheme_str().is_some_and(|scheme| scheme.starts_with("socks5")) {
            let socks = SocksV5::new(proxy, tcp);
            let socks = match self.0.raw_auth() {
                Some((user, password)) => socks.with_auth(user.to_owned(), password.to_owned()),
                None => socks,
            };
            return BoxCloneSyncService::new(socks.map_err(self.name_in_error()));
        }
        let tunnel = Tunnel::new(proxy, tcp);
        let tunnel = match self.0.basic_auth() {
            Some(credentials) => tunnel.with_auth(credentials.clone()),
            None => tunnel,
        };
        BoxCloneSyncService::new(tunnel.map_err(self.name_in_error()))
    }

    fn name_in_error<E: Error>(&self) -> impl Fn(E) -> BoxError + Clone + use<E> {
        let url = self.url();
        move |error| format!("through {url}: {}", format_error_chain(&error)).into()
    }
}

fn is_this_host(url: &Uri) -> bool {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
