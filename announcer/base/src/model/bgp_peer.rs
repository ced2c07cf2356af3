//! A BGP peer, and the parameters of a session with it.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use types::address::Family;
use types::bgp::AsNumber;
use types::bgp::peer_options::{PeerDistance, PeerOptions};

/// BGP Identifier: four octets, not zero, unique in its AS (RFC 6286). Written like an IPv4 address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RouterId(pub Ipv4Addr);

impl fmt::Display for RouterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Name of a BGP peer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PeerName {
    /// IP address of the peer.
    Address(IpAddr),
    /// Interface with the peer as the only neighbor; its link-local address is discovered (BGP unnumbered).
    Interface(String),
}

impl fmt::Display for PeerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::Interface(name) => f.write_str(name),
        }
    }
}

/// Hold time unless the user sets one. Without BFD, routers send a lost node its share of the traffic for so long.
pub const DEFAULT_HOLD_TIME: Duration = Duration::from_secs(9);
/// Hold time for a router that has refused the default, as one with a higher minimum does.
pub const FALLBACK_HOLD_TIME: Duration = Duration::from_secs(30);

/// A BGP session as this node opens it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerConfig {
    /// Address or interface of the peer.
    pub name: PeerName,
    /// Options of the peer.
    pub options: PeerOptions,
    /// Local AS.
    pub local_as: AsNumber,
    /// Local BGP Identifier.
    pub router_id: RouterId,
    /// Local address and interface of the session.
    #[serde(rename = "source")]
    pub update_source: UpdateSource,
    /// Advertised address families.
    pub families: BTreeSet<Family>,
    /// Next hops to advertise instead of the local address of the session.
    pub next_hops: NextHops,
    /// Hold time (RFC 4271 section 4.2): zero, or at least three seconds; `None` if the user has set none.
    pub hold_time: Option<Duration>,
    /// Interval between KEEPALIVE messages; at most a third of the negotiated hold time.
    pub keepalive: Duration,
    /// Whether the address of the peer is in no subnet of this node. A change resets no session.
    #[serde(skip)]
    pub is_off_link: bool,
}

impl PeerConfig {
    /// Returns whether the peer is in the AS of this node.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.options.peer_as == Some(self.local_as)
    }

    /// Returns whether the peer is probably behind other routers, although no option says so.
    #[must_use]
    pub fn seems_multihop(&self) -> bool {
        self.is_off_link && self.options.distance == PeerDistance::Direct
    }

    /// Returns whether a session with these parameters can go on with `other`.
    #[must_use]
    pub fn is_same_session(&self, other: &Self) -> bool {
        *self == Self { is_off_link: self.is_off_link, ..other.clone() }
    }
}

/// Local end of a BGP session; the routing table decides what is `None`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct UpdateSource {
    /// Local address.
    pub address: Option<IpAddr>,
    /// Local interface.
    pub interface: Option<String>,
}

/// Configured next hops.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NextHops {
    /// IPv4 next hop.
    pub v4: Option<Ipv4Addr>,
    /// IPv6 next hop.
    pub v6: Option<Ipv6Addr>,
}

impl NextHops {
    /// The next hop for `family`.
    #[must_use]
    pub fn for_family(self, family: Family) -> Option<IpAddr> {
        match family {
            Family::V4 => self.v4.map(IpAddr::V4),
            Family::V6 => self.v6.map(IpAddr::V6),
        }
    }
}

impl FromIterator<IpAddr> for NextHops {
    fn from_iter<T: IntoIterator<Item = IpAddr>>(addresses: T) -> Self {
        let mut all = Self::default();
        for address in addresses {
            match address {
                IpAddr::V4(address) => all.v4 = Some(address),
                IpAddr::V6(address) => all.v6 = Some(address),
            }
        }
        all
    }
}

/// BGP settings that a cloud has for this node, from annotations or from its API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodePeers {
    /// Local AS number.
    pub local_as: AsNumber,
    /// Source address of sessions; an IPv4 address is also the router ID.
    pub source: IpAddr,
    /// Peers.
    pub peers: Vec<PeerSpec>,
}

/// Peer as configured. Values that depend on the addresses of this node are added by the planner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerSpec {
    /// Address or interface of the peer.
    pub name: PeerName,
    /// Options of the peer.
    pub options: PeerOptions,
    /// Next hops to announce instead of the session address.
    pub next_hops: NextHopMode,
}

/// Selection of the next hops announced to a peer, for the address family other than that of the session
/// (`mpbgp_nexthop`) or for any.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NextHopMode {
    /// Addresses of the interface that leads to the peer, or of the configured source interface.
    #[default]
    Auto,
    /// Configured next hops (`fixed`).
    Fixed(NextHops),
    /// Configured next hops, also for the address family of the session (`next_hop`); a missing family is chosen as in
    /// [`Self::Auto`].
    Explicit(NextHops),
}
