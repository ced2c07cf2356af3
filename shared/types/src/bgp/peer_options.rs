//! The options of a BGP peer, whether it is set by flags, in the ConfigMap or by a cloud.

use crate::bgp::{AsNumber, Attributes, Password};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::num::NonZeroU8;
use std::time::Duration;

/// TCP port of BGP (RFC 4271 section 8).
pub const BGP_PORT: u16 = 179;

/// Distance of peers behind other routers, as in kube-vip.
pub const MULTIHOP_DISTANCE: PeerDistance = PeerDistance::Multihop(50);

/// Options of a BGP peer that hold on every node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerOptions {
    /// TCP port of the peer.
    pub port: u16,
    /// AS of the peer; `None` accepts any.
    pub peer_as: Option<AsNumber>,
    /// TCP MD5 key (RFC 2385).
    pub password: Option<Password>,
    /// Distance to the peer.
    pub distance: PeerDistance,
    /// BFD options (RFC 5880); `None` disables BFD.
    pub bfd: Option<Bfd>,
    /// Whether the peer keeps our routes for the restart time even after a NOTIFICATION or an expired hold time
    /// (RFC 8538).
    pub graceful_notification: bool,
    /// Our role towards the peer (RFC 9234); `None` omits the capability.
    pub role: Option<BgpRole>,
    /// Default attributes of all routes advertised to this peer.
    pub attributes: Attributes,
}

impl Default for PeerOptions {
    fn default() -> Self {
        Self {
            port: BGP_PORT,
            peer_as: None,
            password: None,
            distance: PeerDistance::default(),
            bfd: None,
            graceful_notification: false,
            role: None,
            attributes: Attributes::default(),
        }
    }
}

/// Distance to a BGP peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum PeerDistance {
    /// On the same segment.
    #[default]
    #[serde(rename = "Neighbour")]
    Direct,
    /// At most this many hops away; sets the TTL of sent packets.
    Multihop(u8),
    /// At most this many hops away, checked by the TTL of received packets (GTSM, RFC 5082); 1 is a direct
    /// neighbor.
    #[serde(rename = "Secured")]
    TtlSecurity(u8),
}

/// BFD timing (RFC 5880 section 6.8.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bfd {
    /// Minimum interval between sent packets, at least 10 milliseconds.
    pub transmit: Duration,
    /// Minimum supported interval between received packets, at least 10 milliseconds.
    pub receive: Duration,
    /// Number of consecutive lost packets after which the session is down.
    pub multiplier: NonZeroU8,
}

/// Role of a speaker towards its peer, numbered as in the capability (RFC 9234 section 4.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BgpRole(pub u8);

impl BgpRole {
    /// Transit provider of the peer.
    pub const PROVIDER: Self = Self(0);
    /// Route server.
    pub const ROUTE_SERVER: Self = Self(1);
    /// Client of a route server.
    pub const ROUTE_SERVER_CLIENT: Self = Self(2);
    /// Customer of the peer.
    pub const CUSTOMER: Self = Self(3);

    /// The role required of the peer; unpaired roles require the same.
    #[must_use]
    pub const fn counterpart(self) -> Self {
        match self {
            Self::PROVIDER => Self::CUSTOMER,
            Self::CUSTOMER => Self::PROVIDER,
            Self::ROUTE_SERVER => Self::ROUTE_SERVER_CLIENT,
            Self::ROUTE_SERVER_CLIENT => Self::ROUTE_SERVER,
            other => other,
        }
    }
}

/// Names as in router configurations.
impl fmt::Display for BgpRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::PROVIDER => f.write_str("provider"),
            Self::ROUTE_SERVER => f.write_str("rs-server"),
            Self::ROUTE_SERVER_CLIENT => f.write_str("rs-client"),
            Self::CUSTOMER => f.write_str("customer"),
            Self(number) => write!(f, "role {number}"),
        }
    }
}
