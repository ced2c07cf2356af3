//! What this feature tells users: problems for Events and `doctor`, and shares for `kube-vip status`.

use crate::dsr::plan::{MAX_ADDRESSES, MAX_PORTS};
use crate::dsr::shares::{BUCKETS, Distribution};
use crate::model::forwarding_advert::MAX_RING_NODES;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use types::address::{Family, Vip};
use types::annotations::EXCLUDE_NODE_LABEL;
use types::kubernetes::{NodeName, ServiceKey};
use types::node_status::features::{DsrStatus, ShareStatus};
use types::node_status::problem::{NodeProblem, ProblemKind};

/// Why a node with ready endpoints gets no share, or a Service has no direct server return.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// The Service is beyond a limit.
    LimitExceeded,
    /// The kernel of this node has refused the tables.
    TablesRefused(NodeName, String),
    /// This node cannot keep connections.
    RingFailed(NodeName, String),
    /// This node cannot be a next hop.
    NoAddress(NodeName, Family),
    /// kube-proxy on this node does not confirm the endpoint.
    ProxyNotReady(NodeName),
    /// The probes from the VIP fail.
    AnswersDropped(NodeName, Vip),
    /// This node waits for a place in the ring.
    RingFull(NodeName),
    /// The probes from this node to the listed ones fail.
    PacketsDropped(NodeName, String),
    /// The listed nodes send no DSR hellos to this UDP port.
    NotHeard(String, u16),
    /// The listed nodes are out of service, and others are not.
    Excluded(String),
    /// kube-proxy on the listed nodes has not started, or has failed.
    ProxyUnhealthy(String),
    /// Kubernetes reports a fault of the listed nodes.
    NodeNotReady(String),
    /// More nodes have endpoints than a ring has room for.
    TooManyNodes,
}

impl Problem {
    /// Returns its cause and its remedy.
    #[must_use]
    pub fn describe(&self) -> NodeProblem {
        let kind = if matches!(self, Self::Excluded(_)) {
            ProblemKind::DsrExcluded
        } else {
            ProblemKind::Dsr
        };
        match self {
            Self::LimitExceeded => NodeProblem::with_remedy(
                kind,
                format!(
                    "no direct server return: it is limited to {MAX_ADDRESSES} addresses with {MAX_PORTS} ports in all, and older Services come first"
                ),
                "turn DSR off for Services that do not need it",
            ),
            Self::TablesRefused(node, error) => NodeProblem::with_remedy(
                kind,
                format!(
                    "no direct server return on {node}: cannot install the nftables tables ({error})"
                ),
                "load the kernel modules nft_fwd_netdev, nft_hash, nft_dup_ipv4 and nft_dup_ipv6, and restart kube-vip",
            ),
            Self::RingFailed(node, error) => {
                NodeProblem::new(kind, format!("no direct server return on {node}: {error}"))
            }
            Self::NoAddress(node, family) => NodeProblem::with_remedy(
                kind,
                format!("{node} gets no DSR traffic: its interface has no {family} address"),
                "add one",
            ),
            Self::ProxyNotReady(node) => NodeProblem::with_remedy(
                kind,
                format!(
                    "{node} gets no DSR traffic: its kube-proxy reports no ready endpoint at the healthCheckNodePort of the Service"
                ),
                format!("check the log of kube-proxy on {node}"),
            ),
            Self::AnswersDropped(node, vip) => NodeProblem::with_remedy(
                kind,
                format!("{node} gets no DSR traffic: the network drops its packets from {vip}"),
                "let all nodes send with that source address (port security, IP source guard)",
            ),
            Self::RingFull(node) => NodeProblem::with_remedy(
                kind,
                format!(
                    "{node} gets no DSR traffic yet: {MAX_RING_NODES} other nodes have connections to this address, or to one with the same lowest seven bits"
                ),
                "wait until one of them has no connections left",
            ),
            Self::PacketsDropped(node, nodes) => NodeProblem::with_remedy(
                kind,
                format!(
                    "no DSR traffic for {nodes}: the network drops the packets that {node} forwards"
                ),
                "let nodes send packets with the source addresses of clients (port security, IP source guard)",
            ),
            Self::NotHeard(nodes, port) => NodeProblem::with_remedy(
                kind,
                format!("no DSR traffic for {nodes}: no DSR hellos arrive from there"),
                format!(
                    "allow UDP port {port} between the nodes, and run kube-vip with the same svc_dsr on all of them"
                ),
            ),
            Self::Excluded(nodes) => NodeProblem::with_remedy(
                kind,
                format!("no DSR traffic for {nodes}: cordoned, or labelled {EXCLUDE_NODE_LABEL}"),
                "uncordon the node or remove the label if its pods should serve",
            ),
            Self::ProxyUnhealthy(nodes) => NodeProblem::with_remedy(
                kind,
                format!("no DSR traffic for {nodes}: kube-proxy does not pass its health check"),
                "check that kube-proxy runs there, and read its log",
            ),
            Self::NodeNotReady(nodes) => NodeProblem::with_remedy(
                kind,
                format!("no DSR traffic for {nodes}: the Node is NotReady or has no network"),
                "see its conditions with \"kubectl describe node\"",
            ),
            Self::TooManyNodes => NodeProblem::with_remedy(
                kind,
                format!(
                    "the pods of the Service are on more than {MAX_RING_NODES} nodes, and only {MAX_RING_NODES} nodes get DSR traffic"
                ),
                "run the pods on fewer nodes, or use BGP",
            ),
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe().fmt(f)
    }
}

/// Problems by Service.
pub type Problems = BTreeMap<ServiceKey, BTreeSet<Problem>>;

/// What this node knows of one address of a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressReport {
    /// The Service.
    pub key: ServiceKey,
    /// The address.
    pub vip: Vip,
    /// Where this node passes connections, or would as the owner; `None` if it serves all itself.
    pub distribution: Option<Arc<Distribution>>,
    /// The problems that have lasted, each with whether this node writes the Event.
    pub problems: Vec<(Problem, bool)>,
}

impl AddressReport {
    /// Returns its problems for the status.
    pub fn node_problems(&self) -> impl Iterator<Item = NodeProblem> {
        self.problems.iter().map(|(problem, _)| problem.describe().about(&self.key))
    }

    /// Returns the entry of the status.
    #[must_use]
    pub fn status(&self) -> DsrStatus {
        let shares = self.distribution.iter().flat_map(|distribution| distribution.buckets());
        let shares = shares.map(|(share, buckets)| ShareStatus {
            node: share.node.0.clone(),
            share: f64::from(u16::try_from(buckets.len()).unwrap_or(BUCKETS)) / f64::from(BUCKETS),
        });
        DsrStatus {
            service: self.key.to_string(),
            address: self.vip.ip(),
            shares: shares.collect(),
            problems: self.problems.iter().map(|(problem, _)| problem.to_string()).collect(),
        }
    }
}

/// Returns the problems in `reports` that this node writes Events about.
#[must_use]
pub fn problems_to_report(reports: &[AddressReport]) -> Problems {
    let mut all = Problems::new();
    for report in reports {
        for (problem, _) in report.problems.iter().filter(|(_, is_reported)| *is_reported) {
            all.entry(report.key.clone()).or_default().insert(problem.clone());
        }
    }
    all
}
