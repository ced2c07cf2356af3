//! Metrics of the announcer, with kube-vip's names where it has them; docs/reference/metrics.md has the list.

use crate::balancer::metrics::BalancerMetrics;
use crate::bfd::BfdMetrics;
use crate::bgp::metrics::BgpMetrics;
use crate::cloud::CloudMetrics;
use crate::config::DaemonConfig;
use crate::election::address_metrics::AddressMetrics;
use crate::election::metrics::HelloMetrics;
use crate::forwarding::ForwardingMetrics;
use crate::leases::LeaseMetrics;
use crate::net::link_monitor::LinkMonitorMetrics;
use crate::raft::RaftMetrics;
use crate::reload::ReloadMetrics;
use crate::vip::manager::VipMetrics;
use announcer_core::planner::state::ClusterState;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use shared::events::EventMetrics;
use shared::kube_client::metrics::ApiRequestMetrics;

/// The metrics of all parts.
#[derive(Debug, Clone)]
pub struct AllMetrics {
    /// Requests to the API server.
    pub requests: ApiRequestMetrics,
    /// Controller loop.
    pub controller: ControllerMetrics,
    /// Owners of single addresses.
    pub addresses: AddressMetrics,
    /// VIP thread.
    pub vips: VipMetrics,
    /// Connections that are kept when their VIP moves.
    pub forwarding: ForwardingMetrics,
    /// Kubernetes Events.
    pub events: EventMetrics,
    /// Hello thread.
    pub hellos: HelloMetrics,
    /// Lease sync.
    pub lease_sync: LeaseMetrics,
    /// BGP sessions.
    pub bgp: BgpMetrics,
    /// BFD sessions.
    pub bfd: BfdMetrics,
    /// Load balancers.
    pub balancer: BalancerMetrics,
    /// The raft group.
    pub raft: RaftMetrics,
    /// Addresses in a cloud.
    pub cloud: CloudMetrics,
    /// Reloads of the configuration file.
    pub reload: ReloadMetrics,
}

impl AllMetrics {
    /// Creates all metrics and registers them in `registry`.
    #[must_use]
    pub fn register(registry: &mut Registry, daemon_config: &DaemonConfig) -> Self {
        let node = &daemon_config.config.node.0;
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let build = Info::new(vec![("version", version), ("node", node.clone())]);
        let registry = registry.sub_registry_with_prefix("kube_vip");
        registry.register("build", "Version and node of this program", build);
        shared::log::register_metrics(registry);
        let links = LinkMonitorMetrics::register(registry);
        Self {
            requests: ApiRequestMetrics::register(registry),
            controller: ControllerMetrics::register(registry),
            addresses: AddressMetrics::register(registry),
            vips: VipMetrics::register(registry, links),
            forwarding: ForwardingMetrics::register(registry),
            events: EventMetrics::register(registry),
            hellos: HelloMetrics::register(registry),
            lease_sync: LeaseMetrics::register(registry, node),
            bgp: BgpMetrics::register(registry),
            bfd: BfdMetrics::register(registry),
            balancer: BalancerMetrics::register(registry),
            raft: RaftMetrics::register(registry),
            cloud: CloudMetrics::register(registry),
            reload: ReloadMetrics::register(registry),
        }
    }
}

/// Counters and gauges of the controller loop.
#[derive(Debug, Clone, Default)]
pub struct ControllerMetrics {
    owned_vips: Gauge,
    announced_vips: Gauge,
    owned_groups: Gauge,
    /// Service statuses written.
    pub statuses: Counter,
}

impl ControllerMetrics {
    fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "owned_addresses",
            "VIPs that this node owns",
            metrics.owned_vips.clone(),
        );
        registry.register(
            "announced_addresses",
            "VIPs configured on an interface of this node and announced",
            metrics.announced_vips.clone(),
        );
        registry.register(
            "owned_claims",
            "VIP groups that this node owns",
            metrics.owned_groups.clone(),
        );
        registry.register("statuses_written", "Service statuses written", metrics.statuses.clone());
        metrics
    }

    /// Updates the gauges from the cluster state.
    pub fn update(&self, state: &ClusterState) {
        let owned_groups = || state.ownership().values().flat_map(|link| link.groups.values());
        let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        self.owned_groups.set(count(owned_groups().count()));
        self.owned_vips.set(count(owned_groups().map(|claim| claim.vips.len()).sum()));
        self.announced_vips.set(count(state.announced_vips()));
    }
}
