//! The plan and its parts. The stages fill them, and the effects read them.

use crate::bgp::named_peers::NamedPeers;
use crate::bgp::routes::Routes;
use crate::dhcp::plan::DhcpPlan;
use crate::dns::WantedNames;
use crate::dsr::plan::DsrServices;
use crate::egress::plan::EgressPlan;
use crate::lost_nodes::planning::LostNodesPlan;
use crate::model::bgp_peer::PeerConfig;
use crate::model::config::Config;
use crate::model::eligible_service::AnnotationChanges;
use crate::model::heard_members::OwnersByGroup;
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::interface::{InterfaceName, InterfaceVip};
use crate::model::needs::FailedCheck;
use crate::model::peer_vip::PeerVipState;
use crate::model::problems::{NodeError, Warnings};
use crate::model::state::health::Need;
use crate::model::state::ownership::WantedProbes;
use crate::model::traffic_rules::TrafficRules;
use crate::model::vip_groups::{OwnershipByInterface, ShutdownProgress, VipGroups};
use crate::pool_networks::plan::NetworkPlan;
use crate::port_mapping::plan::PlannedMappings;
use crate::restart_check::planning::RestartChecks;
use crate::shutdown_resets::ShutdownResets;
use crate::udp_flows::planning::UdpAddresses;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{
    Ingress, NodeHealth, NodeHealthByRole, NodeName, ResourceVersion, Role, Service, ServiceKey,
};
use types::status_conditions::StatusConditions;

/// Desired state of this node. Its parts are grouped by who acts on them. They do not change it, so the large sets are shared.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// Initial lists are missing, so all sets may be incomplete.
    pub incomplete: bool,
    /// What the election on each interface acts on.
    pub election: ElectionPlan,
    /// What the BGP speaker and the routing table act on.
    pub routing: RoutingPlan,
    /// What the threads for addresses and for nftables act on.
    pub kernel: KernelPlan,
    /// What the task of one feature acts on.
    pub features: FeaturePlans,
    /// What is written to Kubernetes.
    pub writes: WritePlan,
    /// What readiness, the log and the metrics show.
    pub report: ReportPlan,
}

/// See [`Plan::election`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ElectionPlan {
    /// VIP groups that this node is a candidate for, by interface. Kept during shutdown, so that they can be handed
    /// over.
    pub vip_groups: BTreeMap<InterfaceName, Arc<VipGroups>>,
    /// Gateways of the pools on their interfaces. Their answers show that an interface works.
    pub pool_gateways: BTreeMap<InterfaceName, BTreeSet<IpAddr>>,
    /// Health of this node, by role.
    pub health: NodeHealthByRole,
    /// Other nodes that are not healthy. Only set if VIPs are reached by routes, where hellos do not reach every node.
    pub unhealthy_nodes: BTreeMap<NodeName, NodeHealth>,
    /// Equally healthy nodes that take the addresses of Services while this one is drained.
    pub drain_targets: BTreeSet<NodeName>,
    /// The Node of this host is cordoned.
    pub is_cordoned: bool,
    /// This is the only node of the cluster.
    pub is_only_node: bool,
    /// Names of the groups that stand for everything this process is a candidate for, by role.
    pub candidate_for: BTreeMap<Role, GroupName>,
    /// Outside a cluster, the group of each VIP in the order of the configuration.
    pub peer_vips: Vec<(GroupId, PeerVipState)>,
    /// Addresses of which the condition of their Service says that another host has them.
    pub occupied_vips: Arc<BTreeSet<Vip>>,
    /// The groups whose restart check has failed.
    pub unserved_groups: OwnersByGroup,
}

/// See [`Plan::routing`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RoutingPlan {
    /// BGP peers with the parameters of their sessions.
    pub peers: Vec<PeerConfig>,
    /// Which of these peers come from the ConfigMap, each with its own routes.
    pub named_peers: NamedPeers,
    /// Routes for all other peers, which add their own attributes ([`PeerOptions::attributes`](types::bgp::peer_options::PeerOptions)). Incomplete while initial
    /// lists are missing. Kept during shutdown: packets are served until the sessions are closed.
    pub routes: Arc<Routes>,
    /// Service routes to withdraw because healthier nodes serve the same Services. They are first advertised with
    /// GRACEFUL_SHUTDOWN, then missing in `routes`.
    pub draining_routes: BTreeSet<IpNet>,
    /// VIPs with a route in the kernel table, with the interface of the route. Kept during shutdown, as BGP routes are.
    pub table_routes: BTreeSet<InterfaceVip>,
    /// BGP and table routes may be missing although all initial lists are complete: health and ownership are not known
    /// yet.
    pub routes_incomplete: bool,
    /// Routes that are not in this plan are withdrawn, also those of a previous process.
    pub withdraw_stale_routes: bool,
    /// During shutdown, the VIPs of Services that no other node would serve. Their routes outlast this process.
    pub sole_vips: BTreeSet<Vip>,
    /// During shutdown, the further routes that stay because only this process restarts.
    pub restart_routes: RestartRoutes,
}

/// See [`Plan::kernel`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KernelPlan {
    /// Packet filter and conntrack rules of all VIPs. Includes those of other nodes, so that they are known at a
    /// takeover.
    pub traffic_rules: Arc<TrafficRules>,
    /// VIPs to configure on an interface without announcing them there, because they are reached by routes, or until
    /// their port mappings are removed.
    pub routed_vips: Arc<BTreeSet<InterfaceVip>>,
    /// Those of them that only wait for the removal of their port mappings.
    pub kept_vips: BTreeSet<InterfaceVip>,
    /// Routed VIPs without an owner that only other nodes configure on their interfaces.
    pub attached_elsewhere: Arc<BTreeSet<Vip>>,
}

/// See [`Plan::features`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FeaturePlans {
    /// Addresses to probe before they go into a status.
    pub probes: WantedProbes,
    /// What kube-proxy has to confirm before a route is announced.
    pub endpoint_checks: EndpointChecks,
    /// This node decides for Services on the control-plane address, and needs its Lease as it is now.
    pub follows_control_plane_lease: bool,
    /// During the shutdown of the node, whose connections are reset.
    pub shutdown_resets: ShutdownResets,
    /// Routed VIPs at which this node answers ping.
    pub ping_addresses: Arc<BTreeSet<Vip>>,
    /// DNS names of Services to resolve.
    pub dns_names: WantedNames,
    /// Ports that routers are to forward, or to stop forwarding.
    pub port_mappings: Arc<PlannedMappings>,
    /// DHCP leases, and which of them this node holds.
    pub dhcp: Arc<DhcpPlan>,
    /// Services with direct server return. Kept during shutdown: the kernel goes on until the next process is there.
    pub dsr: Arc<DsrServices>,
    /// Services whose pods connect from their addresses.
    pub egress: Arc<EgressPlan>,
    /// VLAN interfaces and gateways. Kept during shutdown, and for the next process.
    pub networks: NetworkPlan,
    /// Services with endpoints on nodes that may be lost.
    pub lost_nodes: LostNodesPlan,
    /// The UDP ports on the addresses in the statuses of Services.
    pub udp_addresses: Arc<UdpAddresses>,
    /// What to try while the process of another owner restarts.
    pub restart_checks: RestartChecks,
}

/// See [`Plan::writes`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WritePlan {
    /// Service statuses that need an update.
    pub status_updates: BTreeMap<ServiceKey, StatusUpdate>,
    /// Labels of this Node that need an update.
    pub label_changes: LabelChanges,
    /// Problems of Services to report as Events.
    pub warnings: Arc<Warnings>,
}

/// See [`Plan::report`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReportPlan {
    /// What this node needs and does not have.
    pub failed_checks: Vec<FailedCheck>,
    /// Problems of this node.
    pub node_errors: BTreeSet<NodeError>,
    /// Interfaces of VIP groups that are used only because a Service requests them. Readiness does not depend on them.
    pub requested_interfaces: BTreeSet<InterfaceName>,
    /// The first addresses that the pools keep out of all elections and routes.
    pub withheld_vips: WithheldVips,
}

impl Plan {
    /// Returns whether the API server of this host reads nothing from etcd for this process: it has lost its etcd, or
    /// refuses the credentials.
    #[must_use]
    pub fn lacks_etcd(&self) -> bool {
        self.report
            .failed_checks
            .iter()
            .any(|check| matches!(check.need, Need::Etcd | Need::Credentials))
    }

    /// Returns the routes for the peers of the settings, and for each peer of the ConfigMap.
    pub fn bgp_routes(&self) -> impl Iterator<Item = &Arc<Routes>> {
        let named =
            self.routing.named_peers.sessions.values().map(|session| &session.advertised.routes);
        std::iter::once(&self.routing.routes).chain(named)
    }

    /// Adds the annotations that this node writes to Services, whether they are announced or not.
    pub(super) fn add_annotations<'a>(
        &mut self,
        all: impl Iterator<Item = (&'a Service, AnnotationChanges)>,
        config: &Config,
    ) {
        for (service, changes) in all {
            if config.update_status && !changes.is_empty() {
                update_of(&mut self.writes.status_updates, service).annotations.extend(changes);
            }
        }
    }
}

/// Changes of a Service, written in one request.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StatusUpdate {
    /// Resource version that the change is based on.
    pub version: ResourceVersion,
    /// New value of `status.loadBalancer.ingress`; `None`: unchanged.
    pub ingress: Option<Vec<Ingress>>,
    /// New value of `status.conditions`; `None`: unchanged. Boxed because the maps of a plan and of the queue of patches are
    /// half empty, and may have an update for every Service.
    pub conditions: Option<Box<StatusConditions>>,
    /// New value of the announcing node; `None`: unchanged or not known here.
    pub vip_host: Option<VipHost>,
    /// New values of the annotations of features.
    pub annotations: AnnotationChanges,
}

impl StatusUpdate {
    /// Returns an update of `service` that changes nothing.
    pub(super) fn unchanged(service: &Service) -> Self {
        Self { version: service.version.clone(), ..Self::default() }
    }

    /// Returns the conditions to write to `service`; at first they are those that it has.
    pub(super) fn conditions_mut(&mut self, service: &Service) -> &mut StatusConditions {
        self.conditions.get_or_insert_with(|| service.conditions.clone().unwrap_or_default())
    }
}

/// Returns the update of `service` in `updates`, which is added if it is missing.
pub(super) fn update_of<'a>(
    updates: &'a mut BTreeMap<ServiceKey, StatusUpdate>,
    service: &Service,
) -> &'a mut StatusUpdate {
    updates.entry(service.key.clone()).or_insert_with(|| StatusUpdate::unchanged(service))
}

/// Node that announces a Service ([`types::annotations::VIP_HOST`]).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VipHost {
    /// Name of the node.
    pub node: NodeName,
    /// Epoch of its ownership. It is written once per epoch: if two segments have an owner each, they would overwrite
    /// each other forever otherwise.
    pub epoch: Epoch,
}

/// The addresses whose routes stay while only this process restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RestartRoutes {
    /// Those without an owner.
    pub vips: BTreeSet<Vip>,
    /// Those of elected groups. They stay if the election leaves the group on this node.
    pub groups: BTreeMap<GroupId, BTreeSet<Vip>>,
}

impl RestartRoutes {
    /// Returns all that stay, given the `ownership` after the last handover.
    #[must_use]
    pub fn kept_vips(&self, ownership: &OwnershipByInterface) -> BTreeSet<Vip> {
        let mut vips = self.vips.clone();
        for owned in
            ownership.values().filter(|owned| owned.shutdown == ShutdownProgress::LeftToKernel)
        {
            vips.extend(owned.groups.keys().filter_map(|id| self.groups.get(id)).flatten());
        }
        vips
    }
}

/// Labels to change, with their new values; `None` removes the label.
pub type LabelChanges = BTreeMap<String, Option<String>>;

/// Where to ask kube-proxy for each awaited endpoint. An empty list ends the wait.
pub type EndpointChecks = BTreeMap<(ServiceKey, Vip), Vec<SocketAddr>>;

/// Addresses that are in no election, each with its Services.
pub type WithheldVips = BTreeMap<Vip, BTreeSet<ServiceKey>>;
