//! Ownership without hellos (`vip_hello_interval=0`): the leader, elected by a Lease as in client-go, owns everything.

use crate::election::{ElectionEvent, ReleaseReason};
use crate::model::hello::{Epoch, GroupId};
use crate::model::vip_groups::{
    OwnedGroup, Ownership, ShutdownProgress, TakeoverReason, VipGroups,
};
use std::time::Duration;
use types::kubernetes::NodeName;
use types::state_machine::Time;

/// Uninterrupted leadership of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeadershipTerm {
    /// Number of the term.
    pub number: u64,
    /// Time at which it began.
    pub since: Time,
}

/// Returns what `node` owns of these groups: as the leader everything it is eligible for, otherwise nothing. A process
/// that is `shutting_down` owns nothing (E47).
#[must_use]
pub fn ownership_of_leader(
    node: &NodeName,
    groups: &VipGroups,
    term: Option<LeadershipTerm>,
    shutting_down: bool,
) -> Ownership {
    let owned_groups = |term: LeadershipTerm| {
        let eligible = groups.iter().filter(|(_, group)| group.nodes.health_of(node).is_some());
        eligible.map(move |(id, group)| {
            let owned_group = OwnedGroup {
                name: group.name.clone(),
                epoch: Epoch(term.number),
                since: term.since,
                owner_lost_at: None,
                reason: TakeoverReason::LeaseExpired,
                vips: group.l2_vips().clone(),
                announce_generation: 0,
            };
            (*id, owned_group)
        })
    };
    let groups = term.filter(|_| !shutting_down).into_iter().flat_map(owned_groups).collect();
    let shutdown =
        if shutting_down { ShutdownProgress::Released } else { ShutdownProgress::Unfinished };
    Ownership { groups, settled: true, shutdown, ..Ownership::default() }
}

/// Returns the events between the ownership `before` and `after`; `reason` is the reason for all releases.
#[must_use]
pub fn ownership_events(
    before: &Ownership,
    after: &Ownership,
    reason: &ReleaseReason,
) -> Vec<ElectionEvent> {
    let is_new = |(id, owned): &(&GroupId, &OwnedGroup)| {
        before.groups.get(id).is_none_or(|known| known.epoch != owned.epoch)
    };
    let taken_over =
        after.groups.iter().filter(is_new).map(|(id, owned)| ElectionEvent::TakenOver {
            group_id: *id,
            reason: owned.reason.clone(),
            owner_silence: Duration::ZERO,
        });
    let released = before.groups.keys().filter(|id| !after.groups.contains_key(id));
    let released =
        released.map(|id| ElectionEvent::Released { group_id: *id, reason: reason.clone() });
    taken_over.chain(released).collect()
}
