//! Hello messages, by which nodes on a segment agree on the owner of each VIP group.
//!
//! The wire format and the rules are in `election`.

use crate::model::forwarding_advert::ForwardingAdvert;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;
use types::address::MacAddress;
use types::hash::hash64;
use types::kubernetes::{NodeHealth, NodeHealthByRole, NodeName, Role};

/// Process that sends hellos: a node and the instance on it (`cp`, `svc` or `instance_name`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Sender {
    /// Name of the node.
    pub node: NodeName,
    /// Name of the instance, and a number if another process on the node has the name: `svc`, `svc+2`. Only processes
    /// with the same instance name share Services.
    pub instance: String,
}

/// Precedes the number in [`Sender::instance`]. A configured name does not contain it.
pub const INSTANCE_NUMBER_SEPARATOR: char = '+';

impl Sender {
    /// Returns the name of the instance without the number.
    #[must_use]
    pub fn instance_name(&self) -> &str {
        self.instance
            .split_once(INSTANCE_NUMBER_SEPARATOR)
            .map_or(self.instance.as_str(), |(name, _)| name)
    }

    /// Hash of the sender, used to refer to it in hellos.
    #[must_use]
    pub fn id(&self) -> SenderId {
        let mut octets = self.node.0.clone().into_bytes();
        octets.push(0);
        octets.extend_from_slice(self.instance.as_bytes());
        SenderId(hash64(&octets))
    }
}

impl fmt::Display for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.node, self.instance)
    }
}

/// Hash of a [`Sender`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SenderId(pub u64);

/// Random number chosen at process start. Distinguishes restarts of a sender, and two senders with the same
/// name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BootId(pub u64);

/// Number of statements that always fit into a hello.
pub const STATEMENTS_PER_HELLO: usize = 24;

/// Hello message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// Sender of the hello.
    pub sender: Sender,
    /// Process start of the sender.
    pub process_start: BootId,
    /// Increases with each hello since the process start; [`Hello::multicast_sequence`] counts those to all members.
    pub sequence: u64,
    /// Maximum time until the next hello, in whole milliseconds; zero in the last one before shutdown.
    pub interval: Duration,
    /// Health of the node.
    pub health: NodeHealthByRole,
    /// The VIP groups for which the sender is a candidate.
    pub candidate_groups: CandidateGroups,
    /// Whether receivers have to respond.
    pub kind: HelloKind,
    /// All hardware addresses from which the sender answers ARP and NDP; at most 16.
    pub macs: Vec<MacAddress>,
    /// Senders from which hellos were received recently; at most 64.
    pub recent_senders: Vec<SenderId>,
    /// Number of VIP groups that the sender owns.
    pub owned_count: u32,
    /// Statements about VIP groups: recent changes first, then some of the owned groups, in turns.
    pub statements: Vec<Statement>,
    /// How long the kernel of the sender may answer for its VIPs after the last hello, in whole milliseconds.
    pub answer_time: Duration,
    /// Packets that the sender wants forwarded; `None` if it wants none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forwarding: Option<Box<ForwardingAdvert>>,
    /// Outside a cluster, the groups that the sender is a candidate for; empty if `candidate_groups` and `health` say all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub candidacies: Vec<Candidacy>,
    /// While its process is silent, its kernel stops answering when another host is heard with one of its addresses.
    pub fence_yields: bool,
}

/// What a peer says of itself for one VIP group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidacy {
    /// The VIP group.
    pub group: GroupId,
    /// Health of the peer for it.
    pub health: NodeHealth,
    /// It is the preferred peer of the group.
    pub is_preferred: bool,
}

impl Candidacy {
    /// Returns the candidacy of a peer whose hellos list none.
    pub fn implied(groups: CandidateGroups, health: NodeHealthByRole) -> Option<Self> {
        Some(Self {
            group: groups.control_plane?,
            health: health.control_plane,
            is_preferred: false,
        })
    }
}

impl Hello {
    /// Number of low bits of the sequence reserved for hellos to a single member, which are sent between those
    /// to all.
    pub const UNICAST_SEQUENCE_BITS: u32 = 16;

    /// Sequence number of hellos to all members; a gap means a loss.
    #[must_use]
    pub const fn multicast_sequence(&self) -> u64 {
        self.sequence >> Self::UNICAST_SEQUENCE_BITS
    }
}

/// Default groups for which a process is a candidate. Only processes with the same groups are ranked against
/// each other: another cluster on the segment is no successor, and neither is a node without control plane for
/// the control plane's VIP.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct CandidateGroups {
    /// Default group of the Services that the process announces.
    pub services: Option<GroupId>,
    /// Group of the control plane.
    pub control_plane: Option<GroupId>,
}

impl CandidateGroups {
    /// The group for `role`.
    #[must_use]
    pub const fn for_role(&self, role: Role) -> Option<GroupId> {
        match role {
            Role::Services => self.services,
            Role::ControlPlane => self.control_plane,
        }
    }
}

/// Type of a hello.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum HelloKind {
    /// Regular hello.
    #[default]
    Regular,
    /// Solicitation: receivers respond with a hello to the sender, unless their next hello to all will do.
    Solicit,
    /// Last hello before shutdown: the sender is to be removed from the members.
    Goodbye,
}

/// State of a VIP group as reported by a sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Statement {
    /// The VIP group.
    pub group: GroupId,
    /// Epoch of the state.
    pub epoch: Epoch,
    /// The state.
    pub state: ReportedState,
}

/// State of a VIP group at the sender.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReportedState {
    /// Taken over; the addresses are being configured.
    Acquiring,
    /// Owned.
    Owned,
    /// Owned, with a request to this member to take over.
    HandingOver(SenderId),
    /// Released, after it was owned by the sender.
    Released,
    /// Not owned; the sender only knows this epoch.
    NotOwned,
}

impl ReportedState {
    /// Whether the sender is the owner.
    #[must_use]
    pub const fn is_owner(self) -> bool {
        matches!(self, Self::Acquiring | Self::Owned | Self::HandingOver(_))
    }
}

/// Name of a VIP group: `lease:NAMESPACE/NAME` for Services that share a Lease, `vip:ADDRESS` for a Service on
/// its own and those that share an address with it; ADDRESS is the lowest one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupName(pub String);

impl fmt::Display for GroupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Hash of a [`GroupName`], used in hellos.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u64);

impl From<&GroupName> for GroupId {
    fn from(name: &GroupName) -> Self {
        Self(hash64(name.0.as_bytes()))
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// Version of the ownership of a VIP group. A node that takes over uses the highest epoch it knows plus one;
/// the owner with the highest epoch wins.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);

impl Epoch {
    /// Epoch of an ownership that nothing has confirmed yet. It loses against every other one.
    pub const PROVISIONAL: Self = Self(0);

    /// Maximum plausible increase of an epoch between two messages; more is an error or an attack.
    pub const MAX_JUMP: u64 = 1 << 20;

    /// The next epoch.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Whether `received` is plausible for a node that knows this epoch.
    #[must_use]
    pub const fn is_plausible(self, received: Self) -> bool {
        received.0 <= self.0.saturating_add(Self::MAX_JUMP)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
