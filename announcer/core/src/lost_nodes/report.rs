//! What `kube-vip status` and `kube-vip doctor` say about lost nodes.

use serde::{Deserialize, Serialize};

/// Why this node avoids no other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OffReason {
    /// The setting.
    #[error("svc_avoid_lost_nodes is false")]
    Setting,
    /// There is nothing to do.
    #[error("it applies to no Service")]
    NoService,
    /// There are too few or too many nodes.
    #[error("it needs a cluster of 2 to 100 Nodes that have an InternalIP")]
    ClusterSize,
    /// There may be no kube-proxy.
    #[error("kube-proxy does not answer on port 10249 of localhost")]
    NoProxy,
    /// kube-proxy does not choose endpoints by NAT rules.
    #[error("kube-proxy is not in mode iptables or nftables")]
    ProxyMode,
    /// Its mark is unknown.
    #[error("kube-proxy does not tell its masqueradeBit at /configz")]
    UnknownMark,
}

/// The state of this feature on one node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LostNodesStatus {
    /// Why it is off.
    pub off: Option<String>,
    /// Nodes that answer pings.
    pub answering: Vec<String>,
    /// Nodes whose loss would not be noticed, because they do not answer pings although they run, or have never answered.
    pub uncovered: Vec<String>,
    /// Nodes whose pods get no new connections.
    pub avoided: Vec<AvoidedNode>,
    /// Why the kernel does not do that.
    pub problem: Option<String>,
    /// No node is avoided, because kube-proxy has newer endpoints than this process.
    pub is_view_outdated: bool,
    /// The redirects for ingress controllers; `None` unless `svc_avoid_lost_backends` is set.
    pub redirects: Option<RedirectStatus>,
}

/// The state of the redirects on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RedirectStatus {
    /// Addresses of the controllers' pods on this node whose connections would be redirected.
    pub controller_pods: Vec<String>,
    /// Why others are not, and what to do.
    pub problems: Vec<String>,
}

/// A node whose pods get no new connections.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AvoidedNode {
    /// Its name.
    pub node: String,
    /// Time for which it has been avoided.
    pub since_seconds: f64,
    /// The node answers pings, and only those of its pods are avoided that answer no TCP handshake.
    #[serde(default)]
    pub answers_pings: bool,
}
