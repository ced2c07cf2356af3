//! The reasons of Events, of the condition `kube-vip.io/Ready`, and of the verdicts of the plugin.

use serde::{Deserialize, Serialize};
use strum::{Display, EnumString, IntoStaticStr, VariantArray};

/// A reason. Users and other versions read the name of the variant, so none may be renamed.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    Display,
    EnumString,
    IntoStaticStr,
    VariantArray,
)]
#[expect(missing_docs, reason = "docs/reference/events.md explains each, which a test checks")]
pub enum Reason {
    // The Service has no address, or not the one that it asks for.
    NoPool,
    UnknownPool,
    PoolEmpty,
    PoolSyntax,
    FamilyUnavailable,
    DualStackPoolMissing,
    Exhausted,
    StaticInvalid,
    StaticConflict,
    LimitExceeded,
    NotAllowed,
    NoNodes,
    CloudRequestFailed,
    UpdateRejected,
    UpdateTimedOut,
    UpdateUndone,
    RequestNotMet,
    OutsidePool,
    AddressReplaced,
    ExternalIPsUnsafe,

    // The Service is not announced, or not as it asks.
    NoAnnouncer,
    AnnouncerStopped,
    NoAddress,
    NoEndpoints,
    NotAnnounced,
    AddressConflict,
    OutsideSubnets,
    PrefixDeprecated,
    OwnerLacksSubnet,
    UnknownAnnotation,
    AddressShared,
    DSRUnavailable,
    EgressUnavailable,
    EgressNetworkUnknown,
    EgressPortsExhausted,
    InterfaceIgnored,
    InterfaceInvalid,
    AwaitsDHCP,
    DHCPRefused,
    CloudAssignmentFailed,
    AddressInvalid,
    NameNotResolved,
    AddressTaken,
    StatusRejected,
    LeaseNameIgnored,
    PortMappingIgnored,
    PortMappingFailed,
    NoCommonNode,
    NoBGPPeer,
    RouteIgnored,
    NodeUnknown,
    FeatureUnsupported,
    NetworkSetupFailed,
    GatewayNotUsed,
    ConnectionsNotKept,
    EgressNeedsRoute,
    MissingRights,
    TooManySourceRanges,

    // Only the plugin shows these.
    WrongType,
    WrongClass,
    WrongNamespace,
    Ignored,
    Deleting,
    NoProvider,
    Pending,
    NoOwner,
    OwnerLost,
    NotInStatus,
    NoHellos,
    NoDefaultRoute,
    ConnectionRefused,

    // Normal Events of a Service.
    AddressAllocated,
    AddressMoved,

    // Events of a Node.
    VIPUsedAsNodeAddress,
    ForeignControlPlaneAddress,
    NodeAvoided,
    TenantsNotIsolated,
    PacketLoss,
    BGPPeerUnusable,
    BGPSessionEstablished,
    BGPSessionEnded,
    BGPSessionFailed,
    BGPSessionWithoutGrace,
    BGPRoutesUntold,
    BGPRoutesUncounted,
    BGPRoutesMalformed,

    // Events of the ConfigMap.
    PoolsAccepted,
    InvalidPool,
    InvalidOption,
    UnknownPeer,
    UnknownKey,
}

impl Reason {
    /// All reasons.
    pub const ALL: &[Self] = Self::VARIANTS;

    /// Returns its name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// What a reason in the condition of a Service means for its clients; the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    /// Some or all connections fail. The alert is a warning.
    ClientsFail,
    /// That depends on the routers, which we do not know. The alert has the severity info.
    ClientsMayFail,
    /// Clients are served, or there is nothing to serve them. There is no alert.
    Harmless,
}

impl Impact {
    /// Returns the impact of `reason`. Each reason is named, so that a new one does not compile without a decision.
    #[must_use]
    pub const fn of(reason: Reason) -> Self {
        match reason {
            // A router may have a route to the address on that segment.
            Reason::OutsideSubnets => Self::ClientsMayFail,
            // Scaling to zero is no fault, and pods that crash have the alerts of Kubernetes.
            Reason::NoEndpoints
            // These occur only with the status True: a request is not met, and new connections work all the same.
            | Reason::UnknownAnnotation
            | Reason::AddressShared
            | Reason::DSRUnavailable
            | Reason::InterfaceIgnored
            | Reason::LeaseNameIgnored
            | Reason::TooManySourceRanges
            | Reason::RouteIgnored
            | Reason::ConnectionsNotKept => Self::Harmless,
            // The Service has no address.
            Reason::NoPool
            | Reason::UnknownPool
            | Reason::PoolEmpty
            | Reason::PoolSyntax
            | Reason::FamilyUnavailable
            | Reason::DualStackPoolMissing
            | Reason::Exhausted
            | Reason::StaticInvalid
            | Reason::StaticConflict
            | Reason::LimitExceeded
            | Reason::NotAllowed
            | Reason::NoNodes
            | Reason::CloudRequestFailed
            | Reason::UpdateRejected
            | Reason::UpdateTimedOut
            | Reason::UpdateUndone
            // It is not announced, or not for all of its clients, ports, addresses or pods.
            | Reason::NoAnnouncer
            | Reason::AnnouncerStopped
            | Reason::NoAddress
            | Reason::NotAnnounced
            | Reason::AddressConflict
            | Reason::PrefixDeprecated
            | Reason::OwnerLacksSubnet
            | Reason::EgressUnavailable
            | Reason::EgressNetworkUnknown
            | Reason::EgressPortsExhausted
            | Reason::InterfaceInvalid
            | Reason::AwaitsDHCP
            | Reason::DHCPRefused
            | Reason::CloudAssignmentFailed
            | Reason::AddressInvalid
            | Reason::NameNotResolved
            | Reason::AddressTaken
            | Reason::StatusRejected
            | Reason::PortMappingIgnored
            | Reason::PortMappingFailed
            | Reason::NoCommonNode
            | Reason::NoBGPPeer
            | Reason::NodeUnknown
            | Reason::FeatureUnsupported
            | Reason::NetworkSetupFailed
            | Reason::GatewayNotUsed
            | Reason::EgressNeedsRoute
            | Reason::MissingRights
            // No condition has these. One that gets there alerts until it is sorted in above.
            | Reason::RequestNotMet
            | Reason::OutsidePool
            | Reason::AddressReplaced
            | Reason::ExternalIPsUnsafe
            | Reason::WrongType
            | Reason::WrongClass
            | Reason::WrongNamespace
            | Reason::Ignored
            | Reason::Deleting
            | Reason::NoProvider
            | Reason::Pending
            | Reason::NoOwner
            | Reason::OwnerLost
            | Reason::NotInStatus
            | Reason::NoHellos
            | Reason::NoDefaultRoute
            | Reason::ConnectionRefused
            | Reason::AddressAllocated
            | Reason::AddressMoved
            | Reason::VIPUsedAsNodeAddress
            | Reason::ForeignControlPlaneAddress
            | Reason::NodeAvoided
            | Reason::TenantsNotIsolated
            | Reason::PacketLoss
            | Reason::BGPPeerUnusable
            | Reason::BGPSessionEstablished
            | Reason::BGPSessionEnded
            | Reason::BGPSessionFailed
            | Reason::BGPSessionWithoutGrace
            | Reason::BGPRoutesUntold
            | Reason::BGPRoutesUncounted
            | Reason::BGPRoutesMalformed
            | Reason::PoolsAccepted
            | Reason::InvalidPool
            | Reason::InvalidOption
            | Reason::UnknownPeer
            | Reason::UnknownKey => Self::ClientsFail,
        }
    }
}
