//! Influence of the Leases on the election: groups held by legacy kube-vip nodes are left to them, epochs are adopted,
//! and the Lease decides where no member is heard.

use crate::election::members::Member;
use crate::election::takeover::rendezvous_hash;
use crate::election::{ElectionEvent, HelloElection, ReleaseReason};
use crate::model::hello::{GroupId, Sender};
use crate::model::recorded_owners::{GroupHolder, RecordedOwners};
use crate::model::vip_groups::{TakeoverReason, VipGroup};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::kubernetes::{NodeHealth, NodeName, Role};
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
                // The epoch of a Lease is not checked for plausibility: write access to Leases is trusted.
                let state = self.group_mut(*group_id);
                state.highest_epoch = state.highest_epoch.max(epoch);
            }
        }
        self.recorded_owners = Some(recorded_owners);
        self.timers.needs_evaluation = true;
        let held: Vec<GroupId> = self
            .groups
            .iter()
            .filter(|(_, state)| state.held().is_some())
            .map(|(id, _)| *id)
            .collect();
        held.into_iter().for_each(|group_id| self.check_lease(now, group_id));
    }

    /// Records that another host was heard with an address of an owned group: the holder of its Lease may be on this segment.
    pub(super) fn on_contested(&mut self, now: Time, group_id: GroupId) {
        let Some(held) = self.groups.get_mut(&group_id).and_then(|it| it.held_mut()) else {
            return;
        };
        held.contested_at = Some(now);
        if self.unheard.is_split_off {
            self.check_lease(now, group_id);
        }
    }

    /// Compares an owned group with its Lease.
    fn check_lease(&mut self, now: Time, group_id: GroupId) {
        let Some(record) = self.recorded_owners.as_ref().and_then(|it| it.get(&group_id)) else {
            return;
        };
        let (holder, expired) = (record.holder.clone(), now >= record.expires_at);
        let Some(ours) = self.groups.get(&group_id).and_then(|it| it.held()).map(|it| it.epoch)
        else {
            return;
        };
        let newer_holder = match holder {
            GroupHolder::LegacyKubeVip(_) if !expired => {
                return self.release(now, group_id, ReleaseReason::LeaseHeldElsewhere);
            }
            GroupHolder::HelloNode { node, epoch }
                if epoch == ours && node == self.settings.sender.node =>
            {
                None
            }
            GroupHolder::HelloNode { node, epoch }
                if epoch == ours && self.wins_tie(group_id, &node) =>
            {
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
    /// ours.
    fn resolve_lease_conflict(
        &mut self,
        now: Time,
        group_id: GroupId,
        node: &NodeName,
        expired: bool,
        mismatch_time: Duration,
    ) {
        let is_us = *node == self.settings.sender.node;
        let live_holder = self.live_member_on(now, group_id, node);
        let is_claiming = live_holder.is_some_and(|member| member.claim_for(group_id).is_some());
        if is_us
            || expired
            || (live_holder.is_some() && !is_claiming && mismatch_time >= STALE_LEASE_TIMEOUT)
        {
            // This node is the owner according to the segment, but did not know the latest epoch.
            self.bump_epoch(group_id);
        } else if live_holder.is_none()
            && self.has_live_members(now)
            && !self.is_decided_by_lease(group_id, node)
        {
            if mismatch_time.is_zero() {
                self.events.push(ElectionEvent::NetworkSplit(group_id));
            }
        } else if live_holder.is_none() && self.is_split_from(now, group_id, node) {
            self.unheard.is_split_off = true;
            if mismatch_time.is_zero() {
                self.events.push(ElectionEvent::NetworkSplit(group_id));
            }
        } else if live_holder.is_none() {
            self.release(now, group_id, ReleaseReason::LeaseHeldElsewhere);
            self.group_mut(group_id).yielded_to_lease = true;
        }
    }

    /// Returns whether `node`, the Lease holder of an owned group, was on this segment and is gone from it, while other hosts are
    /// still here. Those would have nobody to answer them if this node yielded. Where only hellos are lost, the holder is heard
    /// with the addresses.
    fn is_split_from(&self, now: Time, group_id: GroupId, node: &NodeName) -> bool {
        let policy = self.settings.policy;
        let is_on_segment_only = !policy.in_cloud
            && !policy.respect_unheard_holder
            && self.desired.groups.get(&group_id).is_some_and(|it| !it.routed);
        // What came before the last hello says nothing about the split.
        let hellos = self.members.all().map(|(_, member)| member.received_at);
        let split_at = hellos.max().unwrap_or_default() + self.settings.interval;
        let since = |age| Time::at(now.since_start().saturating_sub(age)).max(split_at);
        let held = self.groups.get(&group_id).and_then(|it| it.held());
        let is_answering_alone = held.is_some_and(|held| {
            !held.free_vips.is_empty() && held.contested_at < Some(since(CONTESTED_TIME))
        });
        // A silent member is forgotten after a minute.
        let was_member = self.unheard.is_split_off || !self.is_on_other_segment(node);
        is_on_segment_only
            && was_member
            && is_answering_alone
            && self.connectivity.has_neighbor_frame_since(since(SPLIT_WITNESS_MAX_AGE))
    }

    fn bump_epoch(&mut self, group_id: GroupId) {
        let Some(state) = self.groups.get_mut(&group_id) else { return };
        let next = state.highest_epoch.next();
        state.highest_epoch = next;
        if let Some(held) = state.held_mut() {
            held.epoch = next;
        }
        self.hello_queue.queue_statement(group_id);
    }

    /// Returns the live member on `node` that is a candidate for the group.
    fn live_member_on(&self, now: Time, group_id: GroupId, node: &NodeName) -> Option<&Member> {
        let role = self.desired.groups.get(&group_id)?.role;
        let mut members = self.members.all().map(|(_, member)| member);
        members.find(|member| {
            member.sender.node == *node && self.is_candidate(member, role) && !member.is_silent(now)
        })
    }

    pub(super) fn has_live_members(&self, now: Time) -> bool {
        self.members.all().any(|(_, member)| !member.is_silent(now))
    }

    /// Returns whether the Lease allows a takeover although no member is heard; `None` before the Leases are known.
    pub(super) fn lease_allows_takeover(&self, now: Time, group_id: GroupId) -> Option<bool> {
        let recorded_owners = self.recorded_owners.as_ref()?;
        let Some(record) = recorded_owners.get(&group_id) else { return Some(true) };
        let ours = matches!(&record.holder, GroupHolder::HelloNode { node, .. } if *node == self.settings.sender.node);
        Some(ours || now >= record.expires_at)
    }

    /// Returns the time until which the Lease blocks a takeover of the group: it is held by a legacy kube-vip node, or
    /// was released for a holder that is alive where this node hears no member.
    pub(super) fn blocked_by_lease_until(&self, now: Time, group_id: GroupId) -> Option<Time> {
        let record = self.recorded_owners.as_ref()?.get(&group_id)?;
        if self.unhealthy_remote_owner(now, group_id).is_some() {
            return None;
        }
        let is_blocked = match &record.holder {
            GroupHolder::LegacyKubeVip(_) => true,
            GroupHolder::Released { .. } => false,
            GroupHolder::HelloNode { node, .. } => {
                let has_yielded =
                    self.groups.get(&group_id).is_some_and(|state| state.yielded_to_lease);
                let is_unheard = has_yielded && !self.has_live_members(now);
                let is_filtered =
                    self.settings.policy.respect_unheard_holder && self.is_on_other_segment(node);
                *node != self.settings.sender.node
                    && (is_unheard || is_filtered || self.is_decided_by_lease(group_id, node))
            }
        };
        (is_blocked && now < record.expires_at).then_some(record.expires_at)
    }

    /// Returns whether the Lease still names this node, or does not contradict a takeover that was made because the
    /// Lease had expired. The control-plane address is kept unless the Lease names another holder: while no API server
    /// is reachable, nothing can be read and no other host may be there to be heard.
    pub(super) fn lease_confirms_ownership(&self, now: Time, group_id: GroupId) -> bool {
        if self.is_control_plane_group(group_id) {
            return self.lease_allows_takeover(now, group_id) != Some(false);
        }
        let record = self
            .recorded_owners
            .as_ref()
            .and_then(|recorded_owners| recorded_owners.get(&group_id));
        let taken = self.groups.get(&group_id).and_then(|state| state.held());
        if taken.is_some_and(|held| held.reason == TakeoverReason::LeaseExpired) {
            return self.lease_allows_takeover(now, group_id) == Some(true);
        }
        record.is_some_and(|record| {
            now < record.expires_at
                && matches!(&record.holder, GroupHolder::HelloNode { node, .. } if *node == self.settings.sender.node)
        })
    }
}

// Owners of groups reached by routes, for nodes that do not hear each other. One owner is enough for all segments, so
// the Leases decide between segments. Between members of this segment the hellos decide, as for every group.

impl HelloElection {
    /// Returns whether only the Leases can decide between this node and `node` about the group.
    fn is_decided_by_lease(&self, group_id: GroupId, node: &NodeName) -> bool {
        self.desired.groups.get(&group_id).is_some_and(|it| it.routed)
            && self.is_on_other_segment(node)
    }

    fn is_on_other_segment(&self, node: &NodeName) -> bool {
        let instance = self.settings.sender.instance_name();
        *node != self.settings.sender.node
            && !self.members.all().any(|(_, member)| {
                member.sender.node == *node && member.sender.instance_name() == instance
            })
    }

    /// Returns whether this node keeps the group although the Leases name `node`, on another segment, with the same
    /// epoch: both have taken it over at once. If the group has a Lease of its own, the first write wins. If each node
    /// lists it in its own Lease, the higher rendezvous hash wins, which spreads such groups as evenly as ranks do.
    fn wins_tie(&self, group_id: GroupId, node: &NodeName) -> bool {
        let listed = || {
            self.desired.candidate_groups.services != Some(group_id)
                && self.desired.groups.get(&group_id).is_some_and(|it| it.role == Role::Services)
        };
        self.is_decided_by_lease(group_id, node)
            && listed()
            && self.rendezvous_hash_of_node(group_id, &self.settings.sender.node)
                > self.rendezvous_hash_of_node(group_id, node)
    }

    /// Both nodes have to get the same result, whatever number their processes have.
    fn rendezvous_hash_of_node(&self, group_id: GroupId, node: &NodeName) -> u64 {
        let instance = self.settings.sender.instance_name().to_owned();
        rendezvous_hash(group_id, Sender { node: node.clone(), instance }.id())
    }

    /// Returns the node that the group is to be taken from: it is not heard on this segment, and less healthy than this
    /// node according to the API.
    pub(super) fn unhealthy_remote_owner(&self, now: Time, group_id: GroupId) -> Option<&NodeName> {
        let record =
            self.recorded_owners.as_ref()?.get(&group_id).filter(|it| now < it.expires_at)?;
        let GroupHolder::HelloNode { node, .. } = &record.holder else { return None };
        let their_health = self.desired.unhealthy_nodes.get(node)?;
        let group = self.desired.groups.get(&group_id).filter(|it| it.role == Role::Services)?;
        let their_health = group.nodes.health_of(node)?.max(*their_health);
        let our_health = self.our_rank_key(group_id, group)?.health;
        let should_hand_over = group.role.should_hand_over(their_health, our_health);
        (should_hand_over && self.is_decided_by_lease(group_id, node)).then_some(node)
    }

    /// Returns the nodes, by role, that are so much healthier than this one that it hands its groups over to them.
    pub(super) fn healthier_nodes(&self, now: Time) -> BTreeMap<Role, BTreeSet<NodeName>> {
        let healthier = |role: Role| {
            let our_health = self.desired.health.for_role(role);
            if our_health.is_healthy() {
                return BTreeSet::new();
            }
            let known_by_lease = self.alive_by_lease(now).filter(|_| role == Role::Services);
            let all_nodes = self.live_members_in_role(now, role).chain(known_by_lease);
            let healthier = all_nodes
                .filter(|(_, their_health)| role.should_hand_over(our_health, *their_health));
            healthier.map(|(node, _)| node.clone()).collect()
        };
        let roles = [Role::Services, Role::ControlPlane].map(|role| (role, healthier(role)));
        roles.into_iter().filter(|(_, nodes)| !nodes.is_empty()).collect()
    }

    fn live_members_in_role(
        &self,
        now: Time,
        role: Role,
    ) -> impl Iterator<Item = (&NodeName, NodeHealth)> {
        let all = self.members.all().map(|(_, member)| member);
        let live_members = all.filter(move |it| {
            self.is_candidate(it, role) && !it.shutting_down && !it.is_silent(now)
        });
        live_members.map(move |it| (&it.sender.node, it.health.for_role(role)))
    }

    /// Returns nodes that are not heard here, but hold a valid Lease for a Service reached by routes: they are alive
    /// and announce it.
    fn alive_by_lease(&self, now: Time) -> impl Iterator<Item = (&NodeName, NodeHealth)> {
        let routed = |it: &VipGroup| it.routed && it.role == Role::Services;
        let routed = self.desired.groups.iter().filter(move |(_, it)| routed(it));
        let recorded_owners =
            routed.filter_map(|(group_id, _)| self.recorded_owners.as_ref()?.get(group_id));
        let holders = recorded_owners.filter(move |it| now < it.expires_at).filter_map(|it| {
            match &it.holder {
                GroupHolder::HelloNode { node, .. } => Some(node),
                GroupHolder::LegacyKubeVip(_) | GroupHolder::Released { .. } => None,
            }
        });
        let remote = holders.filter(|node| self.is_on_other_segment(node));
        remote
            .map(|node| (node, self.desired.unhealthy_nodes.get(node).copied().unwrap_or_default()))
    }
}
