//! What egress tells users: problems for Events and `doctor`, pods and ports for `kube-vip status`.

use crate::egress::connections::UsageByVip;
use crate::egress::networks::NetworkKind;
use crate::egress::plan::Ports;
use crate::egress::pods::LocalPod;
use crate::egress::record::MAX_NODES;
use crate::model::interface::InterfaceName;
use crate::model::port_blocks::{Block, Holders, MAX_ANSWERED_ADDRESSES};
use crate::model::problems::ServiceWarning;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use types::address::{Family, Vip};
use types::kubernetes::{NodeName, ServiceKey};
use types::node_status::features::{EgressAddressStatus, EgressStatus};
use types::node_status::problem::{NodeProblem, ProblemKind};
use types::reason::Reason;

/// What goes wrong with the egress of a Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// RBAC does not allow listing pods.
    PodsForbidden,
    /// These addresses in the Service's EndpointSlices belong to no pod of its namespace on that node.
    NoPods(String, NodeName),
    /// These pods are those of an older Service.
    Taken(String, ServiceKey),
    /// The owner does not confirm the ports of this node, which has these pods.
    NoAnswers(Vip, NodeName, String),
    /// The Service names no node that announces the address.
    NoOwner(Vip, NodeName),
    /// The interface of the address has no carrier on this node.
    LinkDown(Vip, NodeName, InterfaceName),
    /// These other nodes hold all blocks.
    NoFreePorts(Vip, NodeName, String),
    /// A block is free, and the record has none for this node.
    PortsNotRecorded(Vip, NodeName),
    /// Return traffic arrives on an interface that does not lead back to the servers.
    ReversePathFilter(Vip, NodeName, InterfaceName),
    /// Pods reach this server through a Service.
    ServerBehindService(Vip, IpAddr),
    /// The conntrack table of this node cannot be read or changed.
    ConntrackFailed(NodeName, String),
    /// The init container of this pod goes on waiting although the pod has a rule.
    PageUnreachable(String, NodeName),
    /// This pod address is outside the networks of its Node.
    PodOutsideNodeCidr(IpAddr, NodeName),
    /// The nodes of these pods are not heard.
    NodesUnserved(Vip, String),
    /// The address is beyond a limit.
    LimitExceeded,
    /// The kernel of this node has refused the tables.
    TablesRefused(NodeName, String),
    /// This network is neither set nor found.
    NetworkUnknown(NetworkKind, Family),
    /// This node has hardly any port left for this server.
    Exhausted(Vip, NodeName, SocketAddr),
}

impl Problem {
    /// Returns its cause and its remedy.
    #[must_use]
    #[expect(clippy::too_many_lines, reason = "one arm for each problem")]
    pub fn describe(&self) -> NodeProblem {
        let kind = ProblemKind::Egress;
        match self {
            Self::PodsForbidden => NodeProblem::with_remedy(
                kind,
                "no egress: kube-vip has no permission to list Pods",
                "add list and watch for pods to its role",
            ),
            Self::NoPods(addresses, node) => NodeProblem::with_remedy(
                kind,
                format!(
                    "no egress for {addresses}: no pod of this namespace on {node} has such an address of its own"
                ),
                "correct the EndpointSlice, or remove hostNetwork",
            ),
            Self::Taken(pods, service) => NodeProblem::with_remedy(
                kind,
                format!(
                    "no egress for {pods}: they have the address of the older Service {service}"
                ),
                "select each pod by one Service with egress",
            ),
            Self::NoAnswers(vip, node, pods) => NodeProblem::with_remedy(
                kind,
                format!(
                    "no egress from {vip} for {pods} on {node}: answers do not reach that node"
                ),
                "let all nodes send with the source addresses of the Service and of servers (port security, IP source guard), or run the pods on one node",
            ),
            Self::NoOwner(vip, node) => NodeProblem::with_remedy(
                kind,
                format!(
                    "no egress from {vip} on {node}: no node is known to announce that address"
                ),
                "see the other Events of the Service, and check that kube-vip can update it",
            ),
            Self::LinkDown(vip, node, interface) => NodeProblem::with_remedy(
                kind,
                format!("no egress from {vip} on {node}: the link of {interface} is down"),
                "check its cable and switch port",
            ),
            Self::NoFreePorts(vip, node, nodes) => NodeProblem::with_remedy(
                kind,
                format!(
                    "no egress from {vip} on {node}: all {MAX_NODES} port ranges are held by {nodes}"
                ),
                "run the pods on fewer nodes, or restart the oldest pod to free the ranges of its connections",
            ),
            Self::PortsNotRecorded(vip, node) => NodeProblem::with_remedy(
                kind,
                format!(
                    "no egress from {vip} on {node}: the owner of the address has not given that node a port range"
                ),
                "check that the address has an owner, and that kube-vip there can update the Service",
            ),
            Self::ReversePathFilter(vip, node, interface) => NodeProblem::with_remedy(
                kind,
                format!(
                    "return traffic to {vip} from servers behind the default route is dropped on {node}: it arrives on {interface}, which has rp_filter=1 and not that route"
                ),
                format!("run sysctl -w net.ipv4.conf.{interface}.rp_filter=2 on all nodes"),
            ),
            Self::ServerBehindService(vip, address) => NodeProblem::with_remedy(
                kind,
                format!(
                    "the server {address} sees a node's address instead of {vip}: pods reach it through a Service, and such connections have no SNAT"
                ),
                format!(
                    "make that Service headless, or add {address} to kube-vip.io/egress-denied-networks if this is intended"
                ),
            ),
            Self::ConntrackFailed(node, error) => NodeProblem::with_remedy(
                kind,
                format!(
                    "earlier connections on {node} may keep a wrong source address: cannot clean up the conntrack table ({error})"
                ),
                "load the kernel module nf_conntrack_netlink, or after a timeout give kube-vip more CPU",
            ),
            Self::PageUnreachable(pod, node) => NodeProblem::with_remedy(
                kind,
                format!(
                    "the pod {pod} has egress, but its init container gets no answer from /egress on {node}"
                ),
                "let pods reach the metrics port of their node (TCP 2112 by default) in its firewall and in network policies",
            ),
            Self::PodOutsideNodeCidr(address, node) => NodeProblem::with_remedy(
                kind,
                format!(
                    "the pod address {address} is outside the podCIDRs of its Node {node}, so connections to other pods may get SNAT and fail"
                ),
                "set egress_podcidr to the pod CIDRs of the CNI plugin",
            ),
            Self::NodesUnserved(vip, pods) => NodeProblem::with_remedy(
                kind,
                format!(
                    "the owner of {vip} gets no hellos from some nodes, so there is no egress for the pods {pods}"
                ),
                "run kube-vip on their nodes, and connect these to the segment of the owner",
            ),
            Self::LimitExceeded => NodeProblem::with_remedy(
                kind,
                format!(
                    "egress only for the pods on the owner: {MAX_ANSWERED_ADDRESSES} older addresses have pods on several nodes, which is the limit"
                ),
                "run the pods on one node",
            ),
            Self::TablesRefused(node, error) => NodeProblem::with_remedy(
                kind,
                format!("no egress on {node}: cannot install the nftables table ({error})"),
                "load the kernel modules nft_nat, nft_chain_nat and nft_ct",
            ),
            Self::NetworkUnknown(network, family) => NodeProblem::with_remedy(
                kind,
                format!(
                    "the {family} network of {network} cannot be found, {}",
                    effect_of_unknown(*network, *family)
                ),
                format!("set {}", network.setting()),
            ),
            Self::Exhausted(vip, node, server) => NodeProblem::with_remedy(
                kind,
                format!(
                    "the ports of {vip} on {node} are used up for {server}, counting those in TIME_WAIT, so new connections to that server stall or fail"
                ),
                "reuse connections, or run the pods on more nodes",
            ),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe().fmt(f)
    }
}

fn effect_of_unknown(kind: NetworkKind, family: Family) -> String {
    match (kind.default_network(family), kind) {
        (Some(network), NetworkKind::Pods) => {
            format!("so egress takes it to be {network}, and connections to pods outside it fail")
        }
        (Some(network), NetworkKind::Services) => format!("so egress takes it to be {network}"),
        (None, NetworkKind::Pods) => "so there is no egress with IPv6".to_owned(),
        (None, NetworkKind::Services) => "so egress relies on kube-proxy to mark them".to_owned(),
    }
}

impl Problem {
    /// Returns whether this problem may appear only because the process has just started and does not know
    /// enough yet.
    pub(super) const fn may_pass_after_start(&self) -> bool {
        matches!(
            self,
            Self::PodsForbidden
                | Self::NoAnswers(..)
                | Self::NoOwner(..)
                | Self::LinkDown(..)
                | Self::NoFreePorts(..)
                | Self::PortsNotRecorded(..)
        )
    }

    pub(super) fn warning(&self) -> ServiceWarning {
        let reason = match self {
            Self::NetworkUnknown(..) | Self::PodOutsideNodeCidr(..) => Reason::EgressNetworkUnknown,
            Self::Exhausted(..) => Reason::EgressPortsExhausted,
            _ => Reason::EgressUnavailable,
        };
        ServiceWarning::OfFeature { reason, message: self.to_string() }
    }
}

/// What this node tells its planner.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeReport {
    /// The problems to write Events about.
    pub problems: BTreeMap<ServiceKey, BTreeSet<Problem>>,
    /// The blocks that this node has connections in, for the addresses of which it does not use all ports.
    pub used: BTreeMap<Vip, BTreeSet<Block>>,
}

impl NodeReport {
    /// Sums up `reports` and the last count.
    #[must_use]
    pub fn new(reports: &[ServiceReport], usage: &UsageByVip) -> Self {
        let failing = reports.iter().filter(|report| !report.problems.is_empty());
        let problems = |report: &ServiceReport| report.problems.iter().cloned().collect();
        let used = usage.iter().filter_map(|(vip, usage)| Some((*vip, usage.blocks.clone()?)));
        Self {
            problems: failing.map(|report| (report.key.clone(), problems(report))).collect(),
            used: used.collect(),
        }
    }
}

/// What this node knows of one Service.
#[derive(Debug, Clone, PartialEq)]
pub struct ServiceReport {
    pub(super) key: ServiceKey,
    /// Its pods on this node.
    pub(super) pods: Vec<LocalPod>,
    /// The rules give them all addresses of the Service.
    pub(super) is_covered: bool,
    addresses: Vec<EgressAddressStatus>,
    /// The problems that have lasted.
    pub(super) problems: Vec<Problem>,
}

impl ServiceReport {
    pub(super) fn new(key: ServiceKey, pods: &[&LocalPod], problems: Vec<Problem>) -> Self {
        let pods = pods.iter().copied().cloned().collect();
        Self { key, pods, is_covered: true, addresses: Vec::new(), problems }
    }

    pub(super) fn add_address(
        &mut self,
        vip: Vip,
        ports: Option<Ports>,
        usage: f64,
        holders: &Holders,
    ) {
        let ranges = |blocks: &Vec<Block>| match blocks.len() == Block::all().count() {
            true => vec![Ports::All.to_string()],
            false => blocks.iter().map(Block::to_string).collect(),
        };
        self.addresses.push(EgressAddressStatus {
            address: vip.ip(),
            port_count: ports.as_ref().map_or(0, Ports::count),
            ports: ports.map(|ports| ports.to_string()),
            usage,
            ranges: holders.iter().map(|(node, blocks)| (node.0.clone(), ranges(blocks))).collect(),
        });
    }

    /// Returns the pods whose connections get the addresses of the Service.
    #[must_use]
    pub fn covered_pods(&self) -> &[LocalPod] {
        let is_covered = self.is_covered && !self.addresses.is_empty();
        if is_covered { self.pods.as_slice() } else { &[] }
    }

    /// Returns its problems for the status.
    pub fn node_problems(&self) -> impl Iterator<Item = NodeProblem> {
        self.problems.iter().map(|problem| problem.describe().about(&self.key))
    }

    /// Returns the entry of the status.
    #[must_use]
    pub fn status(&self) -> EgressStatus {
        EgressStatus {
            service: self.key.to_string(),
            pods: self.pods.iter().map(|pod| pod.name.clone()).collect(),
            addresses: self.addresses.clone(),
            problems: self.problems.iter().map(Problem::to_string).collect(),
        }
    }
}
