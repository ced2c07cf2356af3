//! Problems as values, so that no reader of the status depends on the words of a sentence.

use serde::{Deserialize, Serialize};
use std::fmt;

/// A problem that a node has found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeProblem {
    /// What is affected.
    pub kind: ProblemKind,
    /// The Service, or the port of a load balancer. Empty: the node.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// What is wrong.
    pub cause: String,
    /// What to do.
    pub remedy: String,
}

impl NodeProblem {
    /// Creates a problem with the general remedy of its kind.
    pub fn new(kind: ProblemKind, cause: impl Into<String>) -> Self {
        Self::with_remedy(kind, cause, kind.general_remedy())
    }

    /// Creates a problem with a remedy of its own.
    pub fn with_remedy(
        kind: ProblemKind,
        cause: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self { kind, subject: String::new(), cause: cause.into(), remedy: remedy.into() }
    }

    /// Creates the reason why no node announces a Service.
    pub fn not_announced(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::with_remedy(ProblemKind::NotAnnounced, cause, remedy)
    }

    /// Sets its subject.
    #[must_use]
    pub fn about(self, subject: &impl ToString) -> Self {
        Self { subject: subject.to_string(), ..self }
    }
}

/// The sentence for Events, logs and the older fields of the status. It leaves a general remedy out.
impl fmt::Display for NodeProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, cause, remedy, .. } = self;
        match kind {
            _ if remedy == kind.general_remedy() => f.write_str(cause),
            ProblemKind::Firewall | ProblemKind::NotAnnounced => write!(f, "{cause}: {remedy}"),
            _ => write!(f, "{cause}; {remedy}"),
        }
    }
}

/// The kind of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ProblemKind {
    /// A check of the node's health fails.
    FailedCheck,
    /// Frames from other nodes are lost.
    PacketLoss,
    /// A BGP peer of the ConfigMap has no session.
    BgpPeer,
    /// The cloud does not assign an address to the node.
    CloudAssignment,
    /// The firewall of the host blocks a load balancer.
    Firewall,
    /// A listener or backend of a load balancer cannot be used.
    LoadBalancer,
    /// Nodes get no traffic by direct server return.
    Dsr,
    /// Nodes get no traffic by direct server return, because they are cordoned or excluded.
    DsrExcluded,
    /// Pods do not connect from the address of their Service.
    Egress,
    /// The connections of an ingress controller are not redirected.
    LostBackends,
    /// The kernel does not have the rules of the port filter.
    PortFilter,
    /// No node announces a Service.
    NotAnnounced,
    /// A kind of a later version.
    #[serde(other)]
    Unknown,
}

impl ProblemKind {
    const fn general_remedy(self) -> &'static str {
        match self {
            Self::FailedCheck | Self::PortFilter => "see the log of kube-vip",
            Self::PacketLoss => "compare \"kube-vip status\" of all nodes to find the link",
            Self::BgpPeer => "see the finding \"bgp\", or \"kube-vip bgp\"",
            Self::CloudAssignment => {
                "check the permissions of the API key, the region of this server, or the notify command"
            }
            Self::Dsr | Self::DsrExcluded => "see \"kube-vip status\" on that node",
            Self::Egress | Self::NotAnnounced => "see the Events of the Service",
            Self::Firewall | Self::LoadBalancer | Self::LostBackends | Self::Unknown => {
                "see \"kube-vip status\" and the log"
            }
        }
    }
}

/// Why a node does not announce a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase")]
#[expect(missing_docs, reason = "the field `why` beside it explains each")]
pub enum ServiceCause {
    Ignored,
    Class,
    Deleting,
    NoAddress,
    Dhcp,
    NameNotResolved,
    AddressInvalid,
    AddressTaken,
    NotAllowed,
    LimitExceeded,
    NoEndpoints,
    Interface,
    InterfaceInvalid,
    NoCandidate,
    PoolUnknown,
    ModeUnsupported,
    Starting,
    /// Nothing forbids it, and its condition is `False` or is about to be.
    NotReady,
    /// A cause of a later version.
    #[serde(other)]
    Unknown,
}

impl ServiceCause {
    /// Returns whether `doctor` names a Service with this cause.
    #[must_use]
    pub const fn is_fault_of_service(self) -> bool {
        // A Service that is ignored, of another class or being deleted is not meant to be announced. A missing
        // interface is a problem of the node. And `doctor` hears no node, so it reports only what is certain.
        !matches!(
            self,
            Self::Ignored | Self::Class | Self::Deleting | Self::Interface | Self::NotReady
        )
    }
}
