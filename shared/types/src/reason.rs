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
