//! What `kube-vip status` and `kube-vip doctor` say about lost nodes.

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
