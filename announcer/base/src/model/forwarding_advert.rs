//! What hellos, `kube-vip status` and direct server return know of the rings that keep connections.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::{BitAnd, BitOr};
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, Vip};
use types::kubernetes::NodeName;
use types::state_machine::Time;

/// Set of hash buckets of VIPs; the bucket of a VIP is its lowest seven bits. So any number of VIPs fits into each
/// hello, and VIPs that share a bucket only cost additional hops.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct VipBuckets(pub u128);

impl VipBuckets {
    /// No bucket.
    pub const NONE: Self = Self(0);
    /// All buckets.
    pub const ALL: Self = Self(u128::MAX);

    /// Returns the buckets of `vips`.
    pub fn from_vips<'a>(vips: impl IntoIterator<Item = &'a Vip>) -> Self {
        Self(vips.into_iter().fold(0, |bits, vip| bits | 1 << Self::index(*vip)))
    }

    /// Returns the number of the bucket of `vip`.
    #[must_use]
    pub const fn index(vip: Vip) -> u8 {
        match vip.ip() {
            IpAddr::V4(ip) => ip.octets()[3] & 0x7f,
            IpAddr::V6(ip) => ip.octets()[15] & 0x7f,
        }
    }

    /// Returns whether the bucket of `vip` is in the set.
    #[must_use]
    pub const fn contains(self, vip: Vip) -> bool {
        self.0 & 1 << Self::index(vip) != 0
    }

    /// Returns whether there is no bucket.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl BitOr for VipBuckets {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitAnd for VipBuckets {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

/// Addresses by which neighbors reach a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeAddresses {
    /// Next hop for IPv4 packets.
    pub v4: Option<Ipv4Addr>,
    /// Next hop for IPv6 packets.
    pub v6: Option<Ipv6Addr>,
}

impl NodeAddresses {
    /// Returns those of the addresses in a message that are of one host: packets that are sent to a group would multiply.
    pub fn received(v4: Ipv4Addr, v6: Ipv6Addr) -> Self {
        let is_unicast_v4 = !(v4.is_unspecified() || v4.is_multicast() || v4.is_broadcast());
        let is_unicast_v6 = !(v6.is_unspecified() || v6.is_multicast());
        Self { v4: is_unicast_v4.then_some(v4), v6: is_unicast_v6.then_some(v6) }
    }

    /// Returns the 20 bytes that a message has for them; zero stands for none.
    pub fn encode(self) -> impl Iterator<Item = u8> {
        let v4 = self.v4.unwrap_or(Ipv4Addr::UNSPECIFIED).octets();
        v4.into_iter().chain(self.v6.unwrap_or(Ipv6Addr::UNSPECIFIED).octets())
    }

    /// Returns the addresses, IPv4 first.
    pub fn iter(self) -> impl Iterator<Item = IpAddr> {
        self.v4.map(IpAddr::V4).into_iter().chain(self.v6.map(IpAddr::V6))
    }

    /// Returns the address of `family`.
    #[must_use]
    pub fn of_family(self, family: Family) -> Option<IpAddr> {
        self.iter().find(|ip| Family::of(*ip) == family)
    }
}

/// Part of a hello by which its sender asks for packets that other nodes do not know.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ForwardingAdvert {
    /// Where to send them.
    pub addresses: NodeAddresses,
    /// VIPs that the sender has given away and may still have connections of.
    pub former: VipBuckets,
    /// VIPs that the sender serves now, and forwards unknown packets of.
    pub serving: VipBuckets,
    /// Number of connections to VIPs that the sender has given away.
    pub connections: u32,
    /// Time since the sender last counted forwarded packets.
    pub counted_ago: Duration,
    /// Time since a count last showed that forwarded IPv4 packets arrive.
    pub received_v4_ago: Duration,
    /// The same for IPv6.
    pub received_v6_ago: Duration,
}

/// Reason why connections cannot be kept on an interface.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ForwardingFailure {
    /// Packets do not arrive at this next hop.
    #[error(
        "forwarded packets do not arrive at {0}, forwarding is off for up to an hour; let nodes send packets with the source addresses of clients (port security, IP source guard), or set vip_keep_connections=false"
    )]
    PacketsDropped(IpAddr),
    /// The kernel has rejected the rules, with this error.
    #[error(
        "cannot install the nftables table ({0}), forwarding is off for up to an hour; load the kernel modules nft_dup_ipv4 and nft_dup_ipv6, or set vip_keep_connections=false"
    )]
    RulesRejected(String),
    /// The ring of some VIPs is too long; those of others still work.
    #[error(
        "some VIPs have connections on more than {MAX_RING_NODES} nodes of this segment, which is the limit"
    )]
    TooManyNodes,
}

/// State of forwarding on one interface, for `kube-vip status`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ForwardingReport {
    /// Open connections of the VIPs that this node has given away.
    pub here: BTreeMap<Vip, u32>,
    /// Open connections of other former owners.
    pub elsewhere: BTreeMap<NodeName, u32>,
    /// Why connections are not kept.
    pub failure: Option<ForwardingFailure>,
}

/// Limit of the nodes that a packet is offered to, one after the other.
pub const MAX_RING_NODES: u8 = 12;
/// Lowest TTL of a forwarded packet: enough for the way from a node to a pod.
pub const MIN_TTL: u8 = 6;
/// Packets that have passed the last node of the ring have a TTL below this.
pub const SECOND_ROUND_TTL: u8 = MIN_TTL + MAX_RING_NODES;
/// All forwarded packets have a TTL below this, and hardly any packet of a client has.
pub const FIRST_ROUND_TTL: u8 = SECOND_ROUND_TTL + MAX_RING_NODES;
/// Time in which a node learns the rings, installs its rules and becomes known to their members, before it attracts traffic.
pub const JOIN_TIME: Duration = Duration::from_millis(300);

/// Returns the name of the set, the counter and the chain of `next_hop`; `nft` reads no names with colons.
#[must_use]
pub fn next_hop_name(next_hop: IpAddr) -> String {
    format!("to_{next_hop}").replace(':', "_")
}

/// What direct server return asks of the rings on one interface.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RingRequest {
    /// The VIPs whose connections are divided among nodes.
    pub vips: BTreeSet<Vip>,
    /// Those that this node wants to take connections of.
    pub served: BTreeSet<Vip>,
    /// Set for a while after a node was lost or has come back: segments that nobody knows are dropped, and not reset.
    pub holds_until: Option<Time>,
}

/// What has become of a [`RingRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RingState {
    /// The served VIPs whose rings have room for this node.
    pub admitted: Arc<BTreeSet<Vip>>,
    /// The rings that the kernel has rules for.
    pub installed: VipBuckets,
    /// This node may have connections of VIPs that it does not serve any more.
    pub has_former: bool,
    /// Why connections cannot be kept.
    pub failure: Option<ForwardingFailure>,
}

impl RingState {
    /// Returns whether this node is admitted for `vip`, and has the rules for it.
    pub fn has_joined(&self, vip: Vip) -> bool {
        self.admitted.contains(&vip) && self.installed.contains(vip)
    }
}
