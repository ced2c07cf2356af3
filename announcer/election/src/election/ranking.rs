//! Order in which nodes take over a group: healthier nodes first, then preferred ones, then by rendezvous hashing
//! (Thaler and Ravishankar 1998), so that a node that joins or leaves does not change the order of the others.

use crate::election::members::{Member, Members};
use crate::election::{ElectionOptions, HelloElection};
use crate::model::hello::{GroupId, SenderId};
use crate::model::interface_input::DesiredState;
use crate::model::vip_groups::VipGroup;
use std::cmp::Reverse;
use std::time::Duration;
use types::hash::hash64;
use types::kubernetes::{Access, NodeHealth, NodeHealthByRole, NodeName};
use types::state_machine::Time;

/// Number of ranks that probe a silent owner. The others wait for as long as any kernel can answer.
pub(super) const PROBING_RANKS: u32 = 3;
/// Time in which a hello that was requested arrives.
const HELLO_ANSWER_TIME: Duration = Duration::from_millis(20);

/// Sort key of a sender in the ranking for a group; the lowest takes over first (E11).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RankKey {
    /// The health, or that of a node which cannot serve if its access is lost.
    pub(super) health_with_access: NodeHealth,
    /// Still tells nodes apart when all have lost their access.
    pub(super) health: NodeHealth,
    pub(super) is_preferred: Reverse<bool>,
    rendezvous_hash: Reverse<u64>,
    sender: SenderId,
}

/// Read-only view of the candidates for one group at one moment.
#[derive(Clone, Copy)]
pub(super) struct Ranking<'a> {
    options: &'a ElectionOptions,
    our_id: SenderId,
    desired: &'a DesiredState,
    members: &'a Members,
    pub(super) now: Time,
    pub(super) group_id: GroupId,
    pub(super) group: &'a VipGroup,
}

impl HelloElection {
    pub(super) const fn ranking<'a>(
        &'a self,
        now: Time,
        group_id: GroupId,
        group: &'a VipGroup,
    ) -> Ranking<'a> {
        let Self { options, desired, members, .. } = self;
        Ranking { options, our_id: self.our_id, desired, members, now, group_id, group }
    }
}

impl<'a> Ranking<'a> {
    /// Returns the key of this node, or `None` if it must not own the group.
    pub(super) fn our_key(self) -> Option<RankKey> {
        let (health, is_preferred) = match self.desired.peer_vips.get(&self.group_id) {
            // E51
            Some(vip) if vip.needs_member && !self.members.has_live(self.now) => return None,
            Some(vip) => (vip.health, vip.is_preferred),
            None => (self.desired.health.for_role(self.group.role), false),
        };
        let access = self.group.relevant_health(self.desired.health).access(self.group.role);
        self.key(&self.options.sender.node, self.our_id, health, access, is_preferred)
    }

    /// Returns the key of a node that says this of itself.
    fn key(
        self,
        node: &NodeName,
        sender: SenderId,
        health: NodeHealth,
        access: Access,
        is_preferred: bool,
    ) -> Option<RankKey> {
        let health = self.group.nodes.health_of(node)?.max(health);
        Some(RankKey {
            health_with_access: self.group.role.health_with_access(health, access),
            health,
            is_preferred: Reverse(is_preferred || self.group.preferred_nodes.contains(node)),
            rendezvous_hash: Reverse(rendezvous_hash(self.group_id, sender)),
            sender,
        })
    }

    /// Returns the live members that could own the group, each with its key (E10).
    pub(super) fn candidates(self) -> impl Iterator<Item = (&'a Member, RankKey)> {
        let (role, is_peer_vip) =
            (self.group.role, self.desired.peer_vips.contains_key(&self.group_id));
        let staying = self.members.live(self.now).filter(|member| !member.shutting_down);
        staying.filter_map(move |member| {
            let (health, is_preferred) = if is_peer_vip {
                let candidacy = member.candidacy(self.group_id)?;
                (candidacy.health, candidacy.is_preferred)
            } else {
                let is_candidate = member.is_candidate(&self.options.sender, self.desired, role);
                is_candidate.then(|| (member.health.for_role(role), false))?
            };
            let access = self.group.relevant_health(member.health).access(role);
            Some((member, self.key(&member.sender.node, member.id, health, access, is_preferred)?))
        })
    }

    /// Returns whether another node could serve the group.
    pub(super) fn has_serving_candidate(self) -> bool {
        let role = self.group.role;
        // A lost access does not count if this node shares that fault.
        let is_shared = self.desired.health.access(role) == Access::Lost;
        self.candidates().any(|(_, key)| {
            role.can_serve(if is_shared { key.health } else { key.health_with_access })
        })
    }

    /// Returns the candidates before `key`, without the `owner`.
    fn members_ahead(
        self,
        key: RankKey,
        owner: Option<SenderId>,
    ) -> impl Iterator<Item = &'a Member> {
        self.candidates().filter_map(move |(member, their_key)| {
            (Some(member.id) != owner && their_key < key).then_some(member)
        })
    }

    /// Returns the rank of `key`: the number of candidates before it, not counting the `owner`.
    pub(super) fn rank(self, key: RankKey, owner: Option<SenderId>) -> u32 {
        u32::try_from(self.members_ahead(key, owner).count()).unwrap_or(u32::MAX)
    }

    /// Returns whether `key` has one of the first `ranks` behind the `owner`. For most nodes a look at a few members tells that.
    pub(super) fn is_among_first(self, ranks: u32, key: RankKey, owner: &Member) -> bool {
        let ranks = usize::try_from(ranks).unwrap_or(usize::MAX);
        self.members_ahead(key, Some(owner.id)).take(ranks).count() < ranks
    }

    /// Returns the rank of `key` after the silence of the `owner` (E13).
    ///
    /// Ranks 0 to 2 send a hello in the second half of the owner's timeout. Where none of them does, they were lost together with the
    /// owner (one rack, one hypervisor), and the next three take their place.
    pub(super) fn rank_to_replace_owner(self, key: RankKey, owner: &Member) -> u32 {
        let rank = self.rank(key, Some(owner.id));
        if self.has_probing_rank(key, owner) { rank % PROBING_RANKS } else { rank }
    }

    /// Returns whether `key` is among the ranks that probe the `owner`, or has moved up to them. Every node asks this for every late
    /// owner, so it stops at the first member that settles it.
    pub(super) fn has_probing_rank(self, key: RankKey, owner: &Member) -> bool {
        let mut are_lost = true;
        for (rank, member) in (1..).zip(self.members_ahead(key, Some(owner.id))) {
            are_lost &= member.last_hello_at < owner.suspect_at();
            if rank >= PROBING_RANKS && (!are_lost || self.now < self.moves_up_at(rank, owner)) {
                return false;
            }
        }
        true
    }

    /// Returns until when `rank` waits for a hello of the ranks before it, after the silence of the `owner`.
    pub(super) fn moves_up_at(self, rank: u32, owner: &Member) -> Time {
        owner.silent_at() + (self.options.interval + HELLO_ANSWER_TIME) * (rank / PROBING_RANKS)
    }

    /// Returns when `rank` may take over a group that rank 0 may take at `start`; not before `not_before` (E12).
    ///
    /// Turns of the first ranks repeat until one of them has acted. A process that was delayed past its turn waits for
    /// the next: the hello of a node whose turn came meanwhile may still be on its way.
    pub(super) fn next_turn(
        self,
        rank: u32,
        start: Time,
        not_before: Time,
        owner: Option<SenderId>,
    ) -> Time {
        // Long enough to receive a hello of the rank before.
        let delay_per_rank = self.options.interval * 2 / 5;
        let first_turn = start + delay_per_rank * rank;
        let others = self.candidates().filter(|(member, _)| Some(member.id) != owner);
        let others = others.take(PROBING_RANKS as usize - 1).count();
        let round = delay_per_rank * u32::try_from(1 + others).unwrap_or(PROBING_RANKS);
        if others == 0 || round.is_zero() {
            return first_turn.max(not_before);
        }
        let delay = self.now.max(not_before).since(first_turn + delay_per_rank / 2);
        let missed_turns = delay.as_nanos().div_ceil(round.as_nanos());
        (first_turn + round * u32::try_from(missed_turns).unwrap_or(0)).max(not_before)
    }
}

/// Returns the health of `node` for `group`, or `None` if it must not own it. `health` is what the node says of itself.
pub(super) fn health_for_group(
    group: &VipGroup,
    node: &NodeName,
    health: NodeHealthByRole,
) -> Option<NodeHealth> {
    Some(group.nodes.health_of(node)?.max(health.for_role(group.role)))
}

/// Returns the rendezvous hash of a group and a sender; the highest ranks first.
pub(super) fn rendezvous_hash(group_id: GroupId, id: SenderId) -> u64 {
    hash64([group_id.0.to_be_bytes(), id.0.to_be_bytes()].as_flattened())
}
