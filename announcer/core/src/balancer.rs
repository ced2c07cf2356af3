//! Rules of the TCP and UDP load balancer: its settings, where it listens ([`listeners`]), and which backend gets a
//! connection ([`pool`]).

pub mod connection_counters;
pub mod firewall;
mod health_check;
pub mod listeners;
pub mod options;
pub mod pool;
pub mod proxy_protocol;
pub mod redirect;
pub mod tls_hello;

pub use health_check::{CheckKind, HealthCheck};
pub use types::node_status::features::Protocol;

use crate::model::peer_vip::PeerVip;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;
use types::address::Host;

/// Settings of one load balancer: a port and its backends.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the switches combine freely")]
pub struct LoadBalancerConfig {
    /// Name in the log, the status and metrics.
    pub name: String,
    /// Protocol and port that clients connect to; no two load balancers have the same.
    pub frontend: Frontend,
    /// Listens on the VIPs only, instead of all addresses.
    pub bind_to_vip: bool,
    /// The one entry of `vips` that it listens on; `None`: it belongs to all VIPs.
    pub vip: Option<PeerVip>,
    /// The backends.
    pub backends: Backends,
    /// How a backend is chosen.
    pub algorithm: Algorithm,
    /// Health check of each backend.
    pub health_check: HealthCheck,
    /// Timeout of one attempt to connect to a backend.
    pub connect_timeout: Duration,
    /// Number of other backends that are tried after a failed attempt.
    pub retries: u8,
    /// Time without data in either direction after which a connection is closed.
    pub idle_timeout: Option<Duration>,
    /// Time in which the weight of a backend that comes back grows to its full value.
    pub slow_start: Duration,
    /// Time over which connections are closed to move them off a backend that goes, or to one that comes back; `None`:
    /// they stay where they are.
    pub drain_time: Option<Duration>,
    /// Closes the connections of a backend as soon as it is down.
    pub close_on_down: bool,
    /// Closes the connections of a backup as soon as a backend that takes precedence is up.
    pub close_on_failback: bool,
    /// Logs a line at the end of each connection.
    pub log_connections: bool,
    /// Header that tells the backend the address of the client.
    pub proxy_protocol: Option<ProxyProtocol>,
    /// Limit of connections.
    pub max_connections: u32,
    /// Limit of connections of one client address; `None`: no more than are still free.
    pub max_connections_per_client: Option<u32>,
    /// Moves bulk data with splice(2) instead of copying it.
    pub splice: bool,
}

impl LoadBalancerConfig {
    /// Returns the default settings.
    #[must_use]
    pub fn new(name: String, frontend: Frontend, backends: Backends) -> Self {
        let is_udp = frontend.protocol == Protocol::Udp;
        Self {
            name,
            frontend,
            bind_to_vip: false,
            vip: None,
            backends,
            algorithm: Algorithm::LeastConnections,
            health_check: HealthCheck::new(CheckKind::default_for(frontend.protocol)),
            connect_timeout: Duration::from_secs(2),
            retries: 2,
            // Nothing else ends a UDP flow.
            idle_timeout: is_udp.then_some(Duration::from_secs(30)),
            slow_start: Duration::ZERO,
            drain_time: None,
            close_on_down: false,
            close_on_failback: false,
            log_connections: false,
            proxy_protocol: None,
            // Each UDP flow takes one of the 28,000 local ports, which other programs need, too.
            max_connections: if is_udp { 10_000 } else { 50_000 },
            max_connections_per_client: None,
            splice: true,
        }
    }

    /// Returns the load balancer of `lb_enable`, which listens on `port` of the control-plane address.
    #[must_use]
    pub fn for_api_servers(port: u16, local_port: u16) -> Self {
        let frontend = Frontend { protocol: Protocol::Tcp, port };
        // Where anonymous requests are off, a server refuses them whether it is ready or not.
        let expect_status = vec![200..=299, 401..=401, 403..=403];
        Self {
            bind_to_vip: true,
            health_check: HealthCheck { expect_status, ..HealthCheck::new(CheckKind::Https) },
            ..Self::new("kube-apiserver".to_owned(), frontend, Backends::ApiServers { local_port })
        }
    }
}

/// Protocol and port of a load balancer. They identify it across reloads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Frontend {
    /// The protocol.
    pub protocol: Protocol,
    /// The port.
    pub port: u16,
}

impl fmt::Display for Frontend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.port, self.protocol)
    }
}

/// Source of the backends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Backends {
    /// A list.
    Configured(Vec<BackendConfig>),
    /// The API servers of the cluster; until they are known, the one on this host.
    ApiServers {
        /// Port of the API server on this host.
        local_port: u16,
    },
}

impl Backends {
    /// Returns the DNS names that have to be resolved.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let configured = match self {
            Self::Configured(backends) => backends.as_slice(),
            Self::ApiServers { .. } => &[],
        };
        configured.iter().filter_map(|backend| backend.host.name())
    }
}

/// Backend as configured. A name stands for all of its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackendConfig {
    /// Address or DNS name.
    pub host: Host,
    /// The port.
    pub port: u16,
    /// Share of the connections; with 0 it gets no new ones.
    pub weight: u16,
    /// It gets connections only while no other backend, and no backup before it, is healthy.
    pub is_backup: bool,
}

/// What the settings say of one address of a backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BackendRole {
    /// Share of the connections within its tier.
    pub weight: u16,
    /// 0, or for a backup its number among the backups. Only the lowest tier with a healthy backend gets connections.
    pub tier: u16,
}

impl BackendConfig {
    /// Returns the backend at `address`, with weight 1.
    #[must_use]
    pub const fn at(address: SocketAddr) -> Self {
        Self {
            host: Host::Address(address.ip()),
            port: address.port(),
            weight: 1,
            is_backup: false,
        }
    }

    /// Returns the backend on `port` of this host.
    #[must_use]
    pub const fn local(port: u16) -> Self {
        Self::at(SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port))
    }
}

/// How a backend is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    /// The one with the fewest connections for its weight; equal ones take turns.
    LeastConnections,
    /// All in turns, each as often as its weight says.
    RoundRobin,
    /// Always the same one for one client address, on all peers.
    Source,
}

impl fmt::Display for Algorithm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::LeastConnections => "leastConnections",
            Self::RoundRobin => "roundRobin",
            Self::Source => "source",
        })
    }
}

/// Version of the PROXY protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyProtocol {
    /// The text header.
    V1,
    /// The binary header.
    V2,
}

impl fmt::Display for ProxyProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V1 => "v1",
            Self::V2 => "v2",
        })
    }
}
