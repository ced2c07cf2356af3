//! Decides where each load balancer listens, and which of its backends it uses.
//!
//! A port that a backend on this host uses is never bound, even while it is free: an API server starts after its load
//! balancer. The load balancer then listens on a port of its own, and nftables leads the port of the VIPs there.

use crate::balancer::{BackendConfig, BackendRole, Backends, Frontend, LoadBalancerConfig};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use types::address::Host;

/// What is known of this host and the network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListenerEnvironment {
    /// The VIPs, wherever they are now.
    pub vips: BTreeSet<IpAddr>,
    /// Addresses of this host.
    pub local_addresses: BTreeSet<IpAddr>,
    /// All peers, this one included. They have the same load balancers, so what is a backend there is one here, too.
    pub peers: Vec<Host>,
    /// Addresses of DNS names; a name that has never had one is missing.
    pub resolved: BTreeMap<String, BTreeSet<IpAddr>>,
    /// The API servers of the cluster.
    pub api_servers: Vec<SocketAddr>,
    /// Ports that another program has bound.
    pub ports_in_use: BTreeSet<Frontend>,
    /// Ports that this process has bound.
    pub bound: BTreeSet<Frontend>,
}

/// Where a load balancer listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Binding {
    /// Its port on all addresses.
    AllAddresses,
    /// Its port on this VIP.
    Vip(IpAddr),
    /// A port of its own on this VIP, to which nftables leads its port.
    Redirected(IpAddr),
}

/// Listeners and backends of one load balancer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ListenerPlan {
    /// Its sockets.
    pub bindings: BTreeSet<Binding>,
    /// Its backends, with their weights and tiers.
    pub backends: BTreeMap<SocketAddr, BackendRole>,
    /// While no backend is healthy, the port is left to the server on this host instead of being refused. That is the API
    /// server that the address leads to without a load balancer.
    pub falls_back_to_local_server: bool,
    /// What is left out, and why.
    pub problems: BTreeSet<ListenerProblem>,
}

/// Reason why a backend or a whole load balancer is left out.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum ListenerProblem {
    /// Connections to the backend would arrive at a load balancer of this process again.
    #[error(
        "backend {0} is left out: it leads back to the load balancer; use the server's own address and port"
    )]
    Loop(SocketAddr),
    /// The name of a backend has no address.
    #[error("backend {0} is left out: its name does not resolve")]
    Unresolved(String),
    /// It can listen on VIPs only, and there is none.
    #[error("it needs a VIP, because bindToVip is set or a server on this host uses its port")]
    NoVip,
}

/// Returns the plan of each load balancer, in their order.
#[must_use]
pub fn plan_listeners(
    configs: &[LoadBalancerConfig],
    surroundings: &ListenerEnvironment,
) -> Vec<ListenerPlan> {
    let backends: Vec<_> = configs.iter().map(|config| surroundings.backends_of(config)).collect();
    let mut reserved = surroundings.ports_in_use.clone();
    for (config, backends) in configs.iter().zip(&backends) {
        let here = backends.iter().filter(|backend| {
            surroundings.may_run_on_this_host(
                &backend.host,
                Frontend { port: backend.port, ..config.frontend },
            )
        });
        let local_port = match config.backends {
            Backends::ApiServers { local_port } => Some(local_port),
            Backends::Configured(_) => None,
        };
        let ports = here.map(|backend| backend.port).chain(local_port);
        reserved.extend(ports.map(|port| Frontend { port, ..config.frontend }));
    }
    let leads_back = |config: &LoadBalancerConfig, address: SocketAddr| {
        let frontend = Frontend { port: address.port(), ..config.frontend };
        surroundings.vips.contains(&address.ip())
            && configs.iter().any(|other| other.frontend == frontend)
    };
    let plan = |(config, backends): (&LoadBalancerConfig, Vec<BackendConfig>)| {
        let bindings = bindings(config, reserved.contains(&config.frontend), &surroundings.vips);
        let mut plan = ListenerPlan { bindings, ..ListenerPlan::default() };
        plan.problems.extend(plan.bindings.is_empty().then_some(ListenerProblem::NoVip));
        let mut backups = 0;
        for backend in backends {
            backups += u16::from(backend.is_backup);
            let tier = if backend.is_backup { backups } else { 0 };
            let ips = surroundings.addresses_of(&backend.host);
            if ips.is_empty() {
                plan.problems.insert(ListenerProblem::Unresolved(backend.host.to_string()));
            }
            for address in ips.into_iter().map(|ip| SocketAddr::new(ip, backend.port)) {
                if leads_back(config, address) {
                    plan.problems.insert(ListenerProblem::Loop(address));
                } else {
                    plan.backends
                        .entry(address)
                        .or_insert(BackendRole { weight: backend.weight, tier });
                }
            }
        }
        plan.falls_back_to_local_server = matches!(config.backends, Backends::ApiServers { .. });
        plan
    };
    configs.iter().zip(backends).map(plan).collect()
}

fn bindings(
    config: &LoadBalancerConfig,
    is_reserved: bool,
    vips: &BTreeSet<IpAddr>,
) -> BTreeSet<Binding> {
    let vips = match &config.vip {
        Some(tied) => tied.addresses.iter().map(|vip| vip.ip()).collect(),
        None => vips.clone(),
    };
    match (is_reserved, config.bind_to_vip || config.vip.is_some()) {
        (true, _) => vips.into_iter().map(Binding::Redirected).collect(),
        (false, true) => vips.into_iter().map(Binding::Vip).collect(),
        (false, false) => [Binding::AllAddresses].into(),
    }
}

impl ListenerEnvironment {
    fn backends_of(&self, config: &LoadBalancerConfig) -> Vec<BackendConfig> {
        match &config.backends {
            Backends::Configured(backends) => backends.clone(),
            Backends::ApiServers { local_port } => {
                // Servers that advertise the VIP as their address cannot be told apart.
                let servers =
                    self.api_servers.iter().filter(|server| !self.vips.contains(&server.ip()));
                let servers: Vec<_> = servers.copied().map(BackendConfig::at).collect();
                if servers.is_empty() { vec![BackendConfig::local(*local_port)] } else { servers }
            }
        }
    }

    fn addresses_of(&self, host: &Host) -> BTreeSet<IpAddr> {
        match host {
            Host::Address(ip) => [*ip].into(),
            Host::Name(name) => self.resolved.get(name).cloned().unwrap_or_default(),
        }
    }

    fn is_local(&self, ip: IpAddr) -> bool {
        ip.is_loopback() || self.local_addresses.contains(&ip)
    }

    /// Returns whether the server of a backend at `host` runs here, too. A name that does not resolve may be that of this host; but
    /// a typing error must not close a listener, or leave the load balancer without any.
    fn may_run_on_this_host(&self, host: &Host, port: Frontend) -> bool {
        let ips = self.addresses_of(host);
        let is_peer = |ip| self.peers.iter().any(|peer| self.addresses_of(peer).contains(ip));
        ips.is_empty() && !self.vips.is_empty() && !self.bound.contains(&port)
            || ips.iter().any(|ip| self.is_local(*ip) || self.vips.contains(ip) || is_peer(ip))
    }
}

#[cfg(test)]
mod tests;
