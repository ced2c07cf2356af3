//! FORMAT: what kube-vip answers at `/status`, for `kube-vip status`, `doctor` and the plugin. Fields may be added, but
//! existing ones never change their meaning (docs/reference/json.md).

pub mod candidates;
pub mod features;
pub mod problem;

use crate::kubernetes::Role;
use candidates::CandidatesStatus;
use features::{
    DhcpLeaseStatus, DroppedPackets, DsrStatus, EgressStatus, LoadBalancerStatus, LostNodesStatus,
    PortMappingStatus, RaftStatus,
};
use problem::{NodeProblem, ServiceCause};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// Maximum age of a cached status and of the metrics of single addresses, so that frequent requests do not load the hello thread.
pub const CACHE_TTL: Duration = Duration::from_millis(200);

/// Status of one process.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Node of the process.
    pub node: String,
    /// Instance name of the process.
    pub instance: String,
    /// Interfaces that may have VIPs, by name.
    pub interfaces: Vec<InterfaceStatus>,
    /// All known VIP groups, by interface and name.
    pub groups: Vec<VipGroupStatus>,
    /// Other nodes whose hellos were received, by interface and name.
    pub members: Vec<MemberStatus>,
    /// All Services of type LoadBalancer that the process watches, by namespace and name.
    #[serde(default)]
    pub services: Vec<ServiceStatus>,
    /// Addresses that every node which can serve them announces by routes, without an owner.
    #[serde(default)]
    pub routed: Vec<RoutedAddressStatus>,
    /// Addresses of named pools and of subnets that only some nodes have, with their candidates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub candidates: Vec<CandidatesStatus>,
    /// By interface, the nodes whose subnets show that they are on another segment.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub remote_nodes: BTreeMap<String, BTreeSet<String>>,
    /// Connections that are still served through former owners of their VIPs.
    #[serde(default)]
    pub kept_connections: Vec<KeptConnections>,
    /// Addresses with direct server return.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dsr: Vec<DsrStatus>,
    /// Services with egress.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub egress: Vec<EgressStatus>,
    /// The addresses at which the port filter of this node has dropped packets.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped_packets: Vec<DroppedPackets>,
    /// The avoidance of lost nodes, if the process announces Services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_nodes: Option<LostNodesStatus>,
    /// DHCP leases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dhcp_leases: Vec<DhcpLeaseStatus>,
    /// Load balancers of this process.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub load_balancers: Vec<LoadBalancerStatus>,
    /// The raft group, outside a cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft: Option<RaftStatus>,
    /// Information that is missing and problems of this node, with the reason.
    pub notes: Vec<String>,
    /// The problems that `notes` and the features tell in sentences.
    #[serde(default)]
    pub problems: Vec<NodeProblem>,
}

impl Status {
    /// Adds problems whose sentences are in the part of their feature.
    pub fn add_problems(&mut self, problems: impl IntoIterator<Item = NodeProblem>) {
        self.problems.extend(problems);
    }

    /// Adds problems, each with a note.
    pub fn note_problems(&mut self, problems: Vec<NodeProblem>) {
        self.notes.extend(problems.iter().map(|problem| problem.cause.clone()));
        self.add_problems(problems);
    }
}

/// State of this node on one interface.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct InterfaceStatus {
    /// Name of the interface.
    pub interface: String,
    /// The node has discovered the others and may own VIPs.
    pub settled: bool,
    /// Health of the node: `healthy`, `excluded` or `failing`, followed by the health of its own API server if that is not
    /// healthy, as in `control plane slow`.
    pub health: String,
    /// Interval of its hellos.
    pub interval_seconds: f64,
    /// Number of VIP groups that it owns on this interface.
    pub owned: usize,
    /// The interface has no fence: if the process ends, its addresses move after some seconds only.
    #[serde(default)]
    pub unfenced: bool,
    /// Time that other nodes wait longer before they take over, because a bond may be changing its cable.
    #[serde(default)]
    pub bond_failover_ms: u64,
}

/// VIP group: addresses that move together.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VipGroupStatus {
    /// Name of the group.
    pub group: String,
    /// Name of its entry in `vips`, outside a cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Interface of the group.
    pub interface: String,
    /// Purpose of the group.
    #[serde(default)]
    pub role: Role,
    /// Its addresses are reached by routes, and are not announced on its interface.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub routed: bool,
    /// VIPs of the group.
    pub addresses: Vec<AddressStatus>,
    /// Node that owns it.
    pub owner: Option<String>,
    /// The owner is the process that was asked.
    pub ours: bool,
    /// The owner stopped sending hellos and no other node has taken over yet.
    pub owner_silent: bool,
    /// Time since the owner took over; for other nodes, since this node learned of it.
    pub since_seconds: Option<f64>,
    /// Reason of the last takeover: `free`, `silence`, `given`, `released`, `lapsed` or `restart`. For other nodes, only if it was
    /// observed here.
    pub cause: Option<String>,
    /// The same reason as a sentence.
    pub why: Option<String>,
    /// Node that takes over if the owner fails.
    pub next: Option<String>,
    /// Health of that node for this group, as in [`InterfaceStatus::health`].
    pub next_health: Option<String>,
    /// Why there is no such node: a label of the election's `NoSuccessorReason`.
    #[serde(default)]
    pub no_next: Option<String>,
    /// Number of ownership changes.
    pub epoch: u64,
}

/// VIP of a group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AddressStatus {
    /// The address.
    pub address: IpAddr,
    /// Services with this address, as `namespace/name`.
    pub services: Vec<String>,
    /// The address is configured on the interface of this node.
    pub here: bool,
}

/// Other node on an interface.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the node.
    pub node: String,
    /// Instance name of the process; only processes of the same instance share VIP groups.
    pub instance: String,
    /// Interface that its hellos arrive on.
    pub interface: String,
    /// Time since its last hello.
    pub heard_seconds: f64,
    /// Interval of its hellos, as announced by itself.
    pub interval_seconds: f64,
    /// Health of the node: `healthy`, `excluded` or `failing`.
    pub health: String,
    /// Number of VIP groups that it owns.
    pub owned: u32,
    /// Its hellos have stopped.
    pub silent: bool,
    /// Share of its recent hellos that were lost.
    #[serde(default)]
    pub loss_percent: u32,
}

/// Connections that a former owner still serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeptConnections {
    /// The former owner.
    pub node: String,
    /// Interface that their packets are forwarded on.
    pub interface: String,
    /// Their VIP; other nodes only tell the sum for all VIPs.
    pub address: Option<IpAddr>,
    /// Number of open TCP connections.
    pub connections: u32,
}

/// Whether a Service is announced.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceStatus {
    /// The Service, as `namespace/name`.
    pub service: String,
    /// This node finds nothing that keeps clients from it, and its condition is not `False`. Which node announces it is part of its VIP group.
    pub announced: bool,
    /// Reason why it is not announced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<ServiceCause>,
    /// The same reason as a sentence, with what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// Ports that the router forwards, or does not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub port_mappings: Vec<PortMappingStatus>,
}

impl ServiceStatus {
    /// Returns whether the node does not even try to announce it.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        !self.announced && self.cause != Some(ServiceCause::NotReady)
    }
}

/// Address that several nodes announce at the same time, by BGP or in a routing table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoutedAddressStatus {
    /// The address.
    pub address: IpAddr,
    /// Services with this address, as `namespace/name`.
    pub services: Vec<String>,
    /// Nodes that can serve it, the healthiest first; at most [`MAX_ROUTED_NODES`].
    pub nodes: Vec<RoutedNodeStatus>,
    /// Number of all of them.
    pub node_count: usize,
}

/// Node that can serve a routed address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RoutedNodeStatus {
    /// Name of the node.
    pub node: String,
    /// Its health: `healthy`, `excluded` or `failing`.
    pub health: String,
}

/// Limit of the nodes that are listed for each address.
pub const MAX_ROUTED_NODES: usize = 8;
