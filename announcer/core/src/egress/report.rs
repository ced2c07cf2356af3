//! What egress tells users: problems for Events and `doctor`, pods and ports for `kube-vip status`.

use crate::egress::connections::UsageByVip;
use crate::egress::networks::NetworkKind;
use crate::egress::plan::Ports;
use crate::egress::pods::LocalPod;
use crate::egress::record::MAX_NODES;
use crate::model::port_blocks::{Block, Holders, MAX_ANSWERED_ADDRESSES};
use crate::model::problems::ServiceWarning;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use types::address::{Family, Vip};
use types::kubernetes::{NodeName, ServiceKey};

/// `reason` of Events about pods that do not get the address.
pub(super) const EVENT_REASON: &str = "EgressUnavailable";

/// What goes wrong with the egress of a Service. The remedy follows a semicolon.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Problem {
    /// RBAC denies the list.
    #[error(
        "no egress: kube-vip cannot tell whose the addresses of pods are; add list and watch for pods to its role"
    )]
    PodsForbidden,
    /// These addresses in its EndpointSlices are of no pod that it may have.
    #[error(
        "no egress for {0}: no pod of this namespace on {1} has such an address of its own; correct the EndpointSlice, or remove hostNetwork"
    )]
    NoPods(String, NodeName),
    /// These pods are those of an older Service.
    #[error(
        "no egress for {0}: they have the address of the older Service {1}; select each pod by one Service with egress"
    )]
    Taken(String, ServiceKey),
    /// The owner does not confirm the ports of this node, which has these pods.
    #[error(
        "no egress from {0} for {2} on {1}: answers do not reach that node; let all nodes send with the source addresses of the Service and of servers (port security, IP source guard), or run the pods on one node"
    )]
    NoAnswers(Vip, NodeName, String),
    /// The nodes of these pods are not heard, or have no ports.
    #[error(
        "no egress from {0} for the pods {1}; run kube-vip 0.3.0 or later on their nodes, on the segment of the owner, and use at most {MAX_NODES} nodes"
    )]
    NodesUnserved(Vip, String),
    /// The address is beyond a limit.
    #[error(
        "egress only for the pods on the owner: {MAX_ANSWERED_ADDRESSES} older addresses have pods on several nodes, which is the limit; run the pods on one node"
    )]
    LimitExceeded,
    /// The kernel of this node has refused the tables.
    #[error(
        "no egress on {0}: cannot install the nftables table ({1}); load the kernel modules nft_nat, nft_chain_nat and nft_ct"
    )]
    TablesRefused(NodeName, String),
    /// This network is neither set nor found.
    #[error("the {1} network of {0} cannot be found, {effect}; set {setting}", effect = effect_of_unknown(*.0, *.1), setting = .0.setting())]
    NetworkUnknown(NetworkKind, Family),
    /// This node has hardly any port left for this server.
    #[error(
        "the ports of {0} on {1} are used up for {2}, so new connections to that server fail; reuse connections, or run the pods on more nodes"
    )]
    Exhausted(Vip, NodeName, SocketAddr),
}

fn effect_of_unknown(kind: NetworkKind, family: Family) -> String {
    match (kind.default_network(family), kind) {
        (Some(network), _) => format!("so egress takes it to be {network}"),
        (None, NetworkKind::Pods) => "so there is no egress with IPv6".to_owned(),
        (None, NetworkKind::Services) => "so egress relies on kube-proxy to mark them".to_owned(),
    }
}

impl Problem {
    pub(super) fn warning(&self) -> ServiceWarning {
        let reason = match self {
            Self::NetworkUnknown(..) => "EgressNetworkUnknown",
            Self::Exhausted(..) => "EgressPortsExhausted",
            _ => EVENT_REASON,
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
    /// Name and UID of its pods on this node.
    pub(super) pods: Vec<(String, String)>,
    /// The rules give them all addresses of the Service.
    pub(super) is_covered: bool,
    addresses: Vec<EgressAddressStatus>,
    /// The problems that have lasted.
    pub(super) problems: Vec<Problem>,
}

impl ServiceReport {
    pub(super) fn new(key: ServiceKey, pods: &[&LocalPod], problems: Vec<Problem>) -> Self {
        let pods = pods.iter().map(|pod| (pod.name.clone(), pod.uid.clone())).collect();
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

    /// Returns the UIDs of the pods whose connections get the addresses of the Service.
    pub fn covered_pods(&self) -> impl Iterator<Item = &String> {
        let is_covered = self.is_covered && !self.addresses.is_empty();
        self.pods.iter().filter(move |_| is_covered).map(|(_, uid)| uid)
    }

    /// Returns the entry of the status.
    #[must_use]
    pub fn status(&self) -> EgressStatus {
        EgressStatus {
            service: self.key.to_string(),
            pods: self.pods.iter().map(|(name, _)| name.clone()).collect(),
            addresses: self.addresses.clone(),
            problems: self.problems.iter().map(Problem::to_string).collect(),
        }
    }
}

/// A Service with egress, in `kube-vip status`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EgressStatus {
    /// The Service, as `namespace/name`.
    pub service: String,
    /// The names of its pods on this node.
    pub pods: Vec<String>,
    /// The addresses that they connect from.
    pub addresses: Vec<EgressAddressStatus>,
    /// What goes wrong.
    pub problems: Vec<String>,
}

/// One of its addresses.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EgressAddressStatus {
    /// The address.
    pub address: IpAddr,
    /// The source ports of this node: `all`, or a range; `None` if it does not translate.
    pub ports: Option<String>,
    /// Their number.
    pub port_count: u16,
    /// The part of them that connections to one server take at most, from 0 to 1.
    pub usage: f64,
    /// The recorded ranges of each node.
    pub ranges: BTreeMap<String, Vec<String>>,
}
