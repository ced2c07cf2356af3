//! What this feature tells users: problems for Events and `doctor`, and shares for `kube-vip status`.

use crate::dsr::plan::{MAX_ADDRESSES, MAX_PORTS};
use crate::dsr::shares::{BUCKETS, Distribution};
use crate::model::forwarding_advert::MAX_RING_NODES;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Family, Vip};
use types::annotations::EXCLUDE_NODE_LABEL;
use types::kubernetes::{NodeName, ServiceKey};

/// Why a node with ready endpoints gets no share, or a Service has no direct server return.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Problem {
    /// The Service is beyond a limit.
    #[error(
        "no direct server return: it is limited to {MAX_ADDRESSES} addresses with {MAX_PORTS} ports in all, and older Services come first; turn DSR off for Services that do not need it"
    )]
    LimitExceeded,
    /// The kernel of this node has refused the tables.
    #[error(
        "no direct server return on {0}: cannot install the nftables tables ({1}); load the kernel modules nft_fwd_netdev, nft_hash, nft_dup_ipv4 and nft_dup_ipv6, and restart kube-vip"
    )]
    TablesRefused(NodeName, String),
    /// This node cannot keep connections.
    #[error("no direct server return on {0}: {1}")]
    RingFailed(NodeName, String),
    /// This node cannot be a next hop.
    #[error("{0} gets no DSR traffic: its interface has no {1} address; add one")]
    NoAddress(NodeName, Family),
    /// kube-proxy on this node does not confirm the endpoint.
    #[error(
        "{0} gets no DSR traffic: its kube-proxy reports no ready endpoint at the healthCheckNodePort of the Service; check the log of kube-proxy on {0}"
    )]
    ProxyNotReady(NodeName),
    /// The probes from the VIP fail.
    #[error(
        "{0} gets no DSR traffic: the network drops its packets from {1}; let all nodes send with that source address (port security, IP source guard)"
    )]
    AnswersDropped(NodeName, Vip),
    /// This node waits for a place in the ring.
    #[error(
        "{0} gets no DSR traffic yet: {MAX_RING_NODES} other nodes have connections to this address, or to one with the same lowest seven bits; wait until one of them has no connections left"
    )]
    RingFull(NodeName),
    /// The probes from this node to the listed ones fail.
    #[error(
        "no DSR traffic for {1}: the network drops the packets that {0} forwards; let nodes send packets with the source addresses of clients (port security, IP source guard)"
    )]
    PacketsDropped(NodeName, String),
    /// The listed nodes send no DSR hellos to this UDP port.
    #[error(
        "no DSR traffic for {0}: no DSR hellos arrive from there; allow UDP port {1} between the nodes, and run kube-vip 0.3.0 or later with the same svc_dsr on all of them"
    )]
    NotHeard(String, u16),
    /// The listed nodes are out of service, and others are not.
    #[error(
        "no DSR traffic for {0}: cordoned, or labelled {EXCLUDE_NODE_LABEL}; uncordon the node or remove the label if its pods should serve"
    )]
    Excluded(String),
    /// kube-proxy on the listed nodes has not started, or has failed.
    #[error(
        "no DSR traffic for {0}: kube-proxy does not pass its health check at 127.0.0.1:10256; check that kube-proxy runs there, and read its log"
    )]
    ProxyUnhealthy(String),
    /// Kubernetes reports a fault of the listed nodes.
    #[error(
        "no DSR traffic for {0}: the Node is NotReady or has no network; see its conditions with \"kubectl describe node\""
    )]
    NodeNotReady(String),
    /// The listed nodes are failing, and their version does not tell why.
    #[error(
        "no DSR traffic for {0}: kube-vip reports the node as failing; run \"kube-vip doctor\" there"
    )]
    Failing(String),
    /// More nodes have endpoints than a ring has room for.
    #[error(
        "the pods of the Service are on more than {MAX_RING_NODES} nodes, and only {MAX_RING_NODES} nodes get DSR traffic; run the pods on fewer nodes, or use BGP"
    )]
    TooManyNodes,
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

/// One address of a Service with direct server return, in `kube-vip status`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DsrStatus {
    /// The Service, as `namespace/name`.
    pub service: String,
    /// The address.
    pub address: IpAddr,
    /// The nodes that get connections; empty if the owner serves all.
    pub shares: Vec<ShareStatus>,
    /// Why other nodes get none.
    pub problems: Vec<String>,
}

/// A node that gets connections.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShareStatus {
    /// Its name.
    pub node: String,
    /// Its part of new connections, from 0 to 1.
    pub share: f64,
}

impl AddressReport {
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
