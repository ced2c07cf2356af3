//! Whether kube-proxy on a node can serve a Service now. Routes and direct server return bring it no new traffic before.

use crate::model::config::Config;
use crate::model::state::State;
use crate::model::state::health::KubeProxyHealth;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use types::backoff::Backoff;
use types::kubernetes::{Service, TrafficPolicy};

/// Where kube-proxy listens as a rule. k3s takes the second on a node whose address is IPv6.
pub const LOOPBACK: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// Delays between two health checks of a Service that fail.
pub const CHECK_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(20), max: Duration::from_millis(500) };

/// What the health check of kube-proxy on this node says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ProxyHealth {
    /// Nothing yet: it has not started, or the node has none.
    #[default]
    NeverSeen,
    /// It passes.
    Serving,
    /// It reports an error.
    Failing,
    /// It has stopped answering, and may have been removed for good in favour of a network plugin.
    Silent,
}

impl From<ProxyHealth> for KubeProxyHealth {
    fn from(health: ProxyHealth) -> Self {
        match health {
            ProxyHealth::NeverSeen => Self::Unknown,
            ProxyHealth::Serving => Self::Healthy,
            ProxyHealth::Failing | ProxyHealth::Silent => Self::Failing,
        }
    }
}

/// Whether a process that has just started waits for kube-proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ProxyStart {
    /// It has not looked yet.
    Unchecked,
    /// The cluster has kube-proxy, and here it has written no rules yet.
    Awaited,
    /// It does not wait. From now on a failure of kube-proxy only lowers the health of the node.
    #[default]
    Over,
}

/// Returns where kube-proxy may listen on this node: on the addresses of the Node in mode nftables, and on all in the others.
#[must_use]
pub fn proxy_addresses(state: &State, config: &Config) -> Vec<IpAddr> {
    let own =
        state.cluster.node(&config.node).into_iter().flat_map(|node| state.addresses_of(node));
    LOOPBACK.into_iter().chain(own).collect()
}

/// Returns where kube-proxy may answer the health check of `service` on this node; nothing unless it has the policy Local.
#[must_use]
pub fn health_check_listeners(
    service: &Service,
    state: &State,
    config: &Config,
) -> Vec<SocketAddr> {
    match service.options.dsr.health_check_port {
        Some(port) if service.traffic_policy == TrafficPolicy::Local => {
            proxy_addresses(state, config).into_iter().map(|ip| SocketAddr::new(ip, port)).collect()
        }
        _ => Vec::new(),
    }
}

/// Puts the listener first that speaks for the family of `vip`: kube-proxy has one for each.
pub fn sort_listeners(listeners: &mut [SocketAddr], vip: IpAddr) {
    listeners
        .sort_by_key(|listener| (listener.ip().is_loopback(), listener.is_ipv4() != vip.is_ipv4()));
}
