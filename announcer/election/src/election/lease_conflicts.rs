//! Compares owned groups with their Leases: epochs are adopted, and the Lease decides where its holder is not heard.

use crate::election::members::Member;
use crate::election::{ElectionEvent, HelloElection, ReleaseReason};
use crate::model::hello::{Epoch, GroupId};
use crate::model::recorded_owners::{GroupHolder, RecordedOwners};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{Access, NodeHealth, NodeHealthByRole, NodeName, Role};
use types::state_machine::Time;

/// Time after which the Lease is corrected if its holder is heard and does not claim the group. Longer than any silence
/// can go undetected, because the holder may have taken the group over where this node does not hear it.
const STALE_LEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for which another host that was heard with an address counts as having it; longer than the pauses between announcements.
const CONTESTED_TIME: Duration = Duration::from_secs(5);
/// Longest age of the answer of a witness that shows a split. It is asked after a second, again and again.
const SPLIT_WITNESS_MAX_AGE: Duration = Duration::from_secs(4);

impl HelloElection {
    pub(super) fn on_recorded_owners(&mut self, now: Time, recorded_owners: Arc<RecordedOwners>) {
        for (group_id, record) in recorded_owners.iter() {
            if let Some(epoch) = record.holder.epoch() {
                // The epoch of a Lease is not checked for plausibility: write access to Leases is trusted (E37).
                let state = self.group_mut(*group_id);
                state.highest_epoch = state.highest_epoch.max(epoch);
            }
        }
        self.recorded_owners = Some(recorded_owners);
        self.flags.needs_evaluation = true;
        for group_id in self.owned_groups() {
            self.confirm_by_record(now, group_id);
            self.check_lease_conflict(now, group_id);
        }
    }

    /// Records that another host was heard with an address of an owned group: the holder of its Lease may be on this segment.
    pub(super) fn on_contested(&mut self, now: Time, group_id: GroupId) {
        let Some(held) = self.held_mut(group_id) else { return };
        held.contested_at = Some(now);
        if self.unheard.is_split_off {
            self.check_lease_conflict(now, group_id);
        }
    }

    /// Compares an owned group with its Lease.
    fn check_lease_conflict(&mut self, now: Time, group_id: GroupId) {
        let lease = self.lease(now, group_id);
        let Some(record) = lease.record() else { return };
        let (holder, expired) = (record.holder.clone(), now >= record.expires_at);
        let Some(ours) = self.held(group_id).map(|held| held.epoch) else { return };
        let newer_holder = match holder {
            // E49
            _ if ours == Epoch::PROVISIONAL && !lease.is_held_by_other() => None,
            GroupHolder::LegacyKubeVip(_) if !expired => {
                // E36
                return self.release(now, group_id, ReleaseReason::LeaseHeldElsewhere);
            }
            GroupHolder::HelloNode { node, epoch }
                if epoch == ours && node == self.options.sender.node =>
            {
                None
            }
            GroupHolder::HelloNode { node, epoch } if epoch == ours && lease.wins_tie(&node) => {
                None
            }
            GroupHolder::HelloNode { node, epoch } if epoch >= ours => Some(node),
            GroupHolder::Released { epoch } if epoch >= ours => return self.bump_epoch(group_id),
            _ => None,
        };
        let Some(state) = self.groups.get_mut(&group_id) else { return };
        let Some(node) = newer_holder else {
            state.lease_mismatch_since = None;
            return;
        };
        let since = *state.lease_mismatch_since.get_or_insert(now);
        self.resolve_lease_conflict(now, group_id, &node, expired, now.since(since));
    }

    /// Handles a Lease that has named another holder for the time `mismatch_time`, with an epoch that is not lower than
    /// ours (E37, E38).
    fn resolve_lease_conflict(
        &mut self,
        now: Time,
        group_id: GroupId,
        node: &NodeName,
        expired: bool,
        mismatch_time: Duration,
    ) {
        let is_us = *node == self.options.sender.node;
        let live_holder = self.live_member_on(now, group_id, node);
        let is_claiming = live_holder.is_some_and(|member| member.claim_for(group_id).is_some());
        // A peer that goes on renewing its record unheard, and has the addresses here, is on this segment: its hellos are
        // filtered (E44). Without that sign the segment may be split.
        let is_contested = self.held(group_id).is_some_and(|held| {
            held.free_vips.is_empty()
                || held.contested_at.is_some_and(|at| now.since(at) < CONTESTED_TIME)
        });
        let is_filtered = self.options.policy.respect_unheard_holder
            && self.lease(now, group_id).unheard_holder().is_some()
            && is_contested
            && mismatch_time >= STALE_LEASE_TIMEOUT;
        if is_us
            || expired
            || (live_holder.is_some() && !is_claiming && mismatch_time >= STALE_LEASE_TIMEOUT)
        {
            // This node is the owner according to the segment, but did not know the latest epoch.
            self.bump_epoch(group_id);
        } else if live_holder.is_none()
            && self.members.has_live(now)
            && !is_filtered
            && !self.lease(now, group_id).is_arbiter_with(node)
        {
            if mismatch_time.is_zero() {
                self.events.push(ElectionEvent::NetworkSplit(group_id));
            }
        } else if live_holder.is_none() && self.is_split_from(now, group_id, node) {
            self.unheard.is_split_off = true;
            if mismatch_time.is_zero() {
                self.events.push(ElectionEvent::NetworkSplit(group_id));
            }
        } else if live_holder.is_none() && !self.is_in_wrong_segment(group_id, node) {
            self.release(now, group_id, ReleaseReason::LeaseHeldElsewhere);
            self.group_mut(group_id).yielded_to_lease = true;
        }
    }

    /// Returns whether `node`, the Lease holder of an owned layer 2 group, is on another segment and may not have the group. That is so
    /// when it has lost its pod or left the pool. No client of this segment would reach the addresses there (E38).
    fn is_in_wrong_segment(&self, group_id: GroupId, node: &NodeName) -> bool {
        let Some(group) = self.desired.groups.get(&group_id) else { return false };
        group.role == Role::Services
            && !group.routed
            && !self.options.policy.record_takes_precedence
            && group.nodes.health_of(node).is_none()
            && self.members.is_on_other_segment(&self.options.sender, node)
    }

    /// Returns whether `node`, the Lease holder of an owned group, was on this segment and is gone from it, while other hosts are
    /// still here. Those would have nobody to answer them if this node yielded. Where only hellos are lost, the holder is heard
    /// with the addresses (E38, E45).
    fn is_split_from(&self, now: Time, group_id: GroupId, node: &NodeName) -> bool {
        let policy = self.options.policy;
        let is_on_segment_only = !policy.record_takes_precedence
            && !policy.respect_unheard_holder
            && self.desired.groups.get(&group_id).is_some_and(|group| !group.routed);
        // Answers of other hosts count only if they came after the last hello of any member. Earlier ones may
        // be from before the segment was split.
        let hellos = self.members.all().map(|member| member.received_at);
        let split_at = hellos.max().unwrap_or_default() + self.options.interval;
        let since = |age| Time::at(now.since_start().saturating_sub(age)).max(split_at);
        let held = self.held(group_id);
        let is_answering_alone = held.is_some_and(|held| {
            !held.free_vips.is_empty() && held.contested_at < Some(since(CONTESTED_TIME))
        });
        // A silent member is forgotten after a minute.
        let was_member = self.unheard.is_split_off
            || !self.members.is_on_other_segment(&self.options.sender, node);
        is_on_segment_only
            && was_member
            && is_answering_alone
            && self.connectivity.has_witness_since(since(SPLIT_WITNESS_MAX_AGE))
    }

    /// Raises the epoch of an owned group above all that are known; that also confirms a provisional ownership.
    pub(super) fn bump_epoch(&mut self, group_id: GroupId) {
        let Some(state) = self.groups.get_mut(&group_id) else { return };
        let next = state.highest_epoch.next();
        state.highest_epoch = next;
        if let Some(held) = self.held_mut(group_id) {
            (held.epoch, held.provisional) = (next, None);
        }
        self.hello_queue.queue_statement(group_id);
    }

    /// Returns the live member on `node` that is a candidate for the group.
    fn live_member_on(&self, now: Time, group_id: GroupId, node: &NodeName) -> Option<&Member> {
        let role = self.desired.groups.get(&group_id)?.role;
        self.members
            .live(now)
            .find(|member| member.sender.node == *node && self.is_candidate(member, role))
    }

    /// Returns the nodes, by role, that are so much healthier than this one that it hands its groups over to them.
    pub(super) fn healthier_nodes(&self, now: Time) -> BTreeMap<Role, BTreeSet<NodeName>> {
        let healthier = |role: Role| {
            // Routes without an owner have to be there when a session comes back, and may be for other peers.
            let our_health = self.desired.health.ignoring_bgp();
            if our_health.for_role(role).is_healthy() && our_health.access(role) != Access::Lost {
                return BTreeSet::new();
            }
            let known_by_lease = self
                .remote_lease_holders(now)
                .filter(|_| role == Role::Services)
                .map(|(node, health)| (node, NodeHealthByRole::services(health)));
            let all_nodes = self.live_members_in_role(now, role).chain(known_by_lease);
            let healthier = all_nodes.filter(|(node, their_health)| {
                if self.drains_to(node, *their_health, role) {
                    return true;
                }
                // The routes stay here while only the other node has no session.
                let lacks_session = role == Role::Services
                    && their_health.lacks_only_bgp
                    && their_health.services_access == Access::Lost;
                if lacks_session && self.desired.health.services_access != Access::Lost {
                    return false;
                }
                our_health.yields_to(their_health.ignoring_bgp(), role)
                    && self.desired.health.yields_to(*their_health, role)
            });
            healthier.map(|(node, _)| node.clone()).collect()
        };
        let roles = [Role::Services, Role::ControlPlane].map(|role| (role, healthier(role)));
        roles.into_iter().filter(|(_, nodes)| !nodes.is_empty()).collect()
    }

    fn live_members_in_role(
        &self,
        now: Time,
        role: Role,
    ) -> impl Iterator<Item = (&NodeName, NodeHealthByRole)> {
        let candidates = self
            .members
            .live(now)
            .filter(move |member| self.is_candidate(member, role) && !member.shutting_down);
        candidates.map(move |member| (&member.sender.node, member.health))
    }

    /// Returns nodes that are not heard here, but hold a valid Lease for a Service reached by routes: they are alive
    /// and announce it.
    fn remote_lease_holders(&self, now: Time) -> impl Iterator<Item = (&NodeName, NodeHealth)> {
        let groups = self.desired.groups.iter();
        let routed = groups.filter(|(_, group)| group.routed && group.role == Role::Services);
        let holders =
            routed.filter_map(move |(group_id, _)| self.lease(now, *group_id).valid_holder());
        let remote =
            holders.filter(|node| self.members.is_on_other_segment(&self.options.sender, node));
        remote
            .map(|node| (node, self.desired.unhealthy_nodes.get(node).copied().unwrap_or_default()))
    }
}
