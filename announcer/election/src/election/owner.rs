//! Begin and end of an ownership. A takeover raises the epoch and probes new addresses; a release is sent after the
//! addresses have left the interface.

use crate::election::handover::HANDOVER_RETRY_DELAY;
use crate::election::peer_vips::Successors;
use crate::election::regrouping::OldGroup;
use crate::election::takeover::Takeover;
use crate::election::timers::Timer;
use crate::election::{
    ElectionEvent, GroupState, HelloElection, OurRole, OwnerState, ReleaseReason,
};
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::vip_groups::{NO_VIPS, OwnedGroup, TakeoverReason, VipGroup};
use std::collections::BTreeSet;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{NodeHealth, Role};
use types::state_machine::Time;

/// Longest time for addresses to leave the interface, and for routers to choose another path.
pub(super) const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest time for the probes and for the record to name one of the peers that have taken a group at once.
const RECORD_DECISION_TIMEOUT: Duration = Duration::from_millis(400);

impl HelloElection {
    /// Makes this node the owner, in a new epoch (E20).
    pub(super) fn take_over(
        &mut self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
        takeover: Takeover,
    ) {
        let Takeover { reason, owner_silence, is_provisional } = takeover;
        self.note_successor(group_id, false);
        let provisional = is_provisional.then(|| self.new_provisional(now, group_id));
        // A peer that has released the group may never have had its addresses, because one that is not heard has them (E44).
        let may_have_unheard_owner = self.options.policy.respect_unheard_holder
            && (self.recorded_owners.is_none()
                || self.lease(now, group_id).unheard_holder().is_some());
        // The record of the last owner expires on all peers at the same time. If they cannot hear each other,
        // several may take the group at once, so wait for the record to name one.
        let may_have_rivals = self.options.policy.respect_unheard_holder
            && reason == TakeoverReason::Unowned
            && !self.members.has_live(now)
            && self.lease(now, group_id).has_lapsed_unheard();
        let awaits_record_until = may_have_rivals.then(|| now + RECORD_DECISION_TIMEOUT);
        let claimed_epoch = self.members.highest_epoch(group_id);
        let state = self.groups.entry(group_id).or_default();
        let known_epoch = state.highest_epoch.max(claimed_epoch);
        let epoch = if is_provisional { Epoch::PROVISIONAL } else { known_epoch.next() };
        state.highest_epoch = known_epoch.max(epoch);
        state.unowned_since = None;
        state.yielded_to_lease = false;
        state.lease_mismatch_since = None;
        // Addresses that the previous owner served are hardly in use by other hosts; new ones have to be probed first (E23, E25).
        let previous_owner = match &reason {
            TakeoverReason::OwnerSilent(node) | TakeoverReason::HandedOver(node) => Some(node),
            TakeoverReason::Released(node) if !may_have_unheard_owner => Some(node),
            _ => None,
        };
        let mut free_vips = if let Some(node) = previous_owner {
            // That owner may have been waiting for an address that another host has, or that has just joined the group (E59).
            let vips = group.l2_vips().difference(&self.desired.occupied_vips).copied();
            vips.filter(|vip| !self.regrouping.may_be_elsewhere(now, *vip, node)).collect()
        } else {
            self.restart.left_to_kernel(group.l2_vips())
        };
        if group.role == Role::Services {
            free_vips.retain(|vip| !self.interface.nodes.contains(&vip.ip()));
            // This node had the addresses until now, so no other host uses them. A node that was just taking them over, or
            // handing them over, when its process was killed may still answer until its fence closes.
            if reason != TakeoverReason::Restarted {
                let vips = free_vips.iter().copied();
                self.address_probes.queue_installed_probes(now, vips, group_id, group.role);
            }
        }
        self.events.push(ElectionEvent::TakenOver {
            group_id,
            reason: reason.clone(),
            owner_silence,
        });
        let was_silent =
            matches!(reason, TakeoverReason::OwnerSilent(_)) && !owner_silence.is_zero();
        state.owner_lost_at =
            was_silent.then(|| Time::at(now.since_start().saturating_sub(owner_silence)));
        let follows_stall = group.role == Role::ControlPlane
            && self
                .members
                .live_claimant(group_id, now)
                .is_some_and(|(owner, _)| owner.health.control_plane == NodeHealth::UNRESPONSIVE);
        // The API server of a new process counts as down until its first probe is answered (E43).
        let awaits_first_probe =
            group.role == Role::ControlPlane && reason == TakeoverReason::Restarted;
        let held = OwnerState {
            next_handover_at: if awaits_first_probe {
                now + HANDOVER_RETRY_DELAY
            } else {
                Time::START
            },
            last_stall_at: follows_stall.then_some(now),
            provisional,
            awaits_record_until,
            ..OwnerState::new(epoch, now, reason, free_vips)
        };
        state.our_role = OurRole::Owner(Box::new(held));
        self.index.owned.insert(group_id);
        self.index.provisional.extend(is_provisional.then_some(group_id));
        self.index.releasing.remove(&group_id);
        self.flags.owned_changed = true;
        self.flags.may_hand_over = true;
        self.hello_queue.cancel_release(group_id);
        self.hello_queue.queue_statement(group_id);
        // The next `handle_timeout`, which is due now, probes new addresses.
        self.flags.needs_address_check = true;
        self.flags.needs_evaluation = true;
    }

    /// Probes wanted addresses of owned groups that are not known to be free, and drops those that are not wanted any
    /// more.
    pub(super) fn sync_probes_and_install_state(&mut self, now: Time) {
        let needs_address_check = std::mem::take(&mut self.flags.needs_address_check);
        self.address_probes.retain_installed(&self.index.owned);
        let Self { groups, desired, address_probes, installed, hello_queue, .. } = self;
        // Drop outdated probes first, so that an address that has moved to another group is probed for its
        // new group.
        address_probes.retain(|vip, group_id| {
            let held = groups.get(&group_id).and_then(GroupState::held);
            held.is_some_and(|held| !held.free_vips.contains(&vip))
                && desired.groups.get(&group_id).is_some_and(|group| group.l2_vips().contains(&vip))
        });
        for (group_id, state) in groups.iter_mut() {
            let OurRole::Owner(held) = &mut state.our_role else { continue };
            let Some(group) = desired.groups.get(group_id) else { continue };
            // This runs with every view of the Leases, and a group may have ten thousand addresses.
            if needs_address_check {
                held.free_vips.retain(|vip| group.l2_vips().contains(vip));
                for vip in group.l2_vips().difference(&held.free_vips) {
                    address_probes.start(*vip, *group_id, group.role, now);
                }
            }
            let all_installed = installed.complete.contains(group_id) || group.l2_vips().is_empty();
            if all_installed != std::mem::replace(&mut held.all_installed, all_installed) {
                hello_queue.queue_statement(*group_id);
            }
        }
    }

    /// Lets addresses be installed whose record names this node, or does not come in time (E44).
    pub(super) fn end_waits_for_records(&mut self, now: Time) {
        let waiting = self.groups.iter();
        let waiting =
            waiting.filter_map(|(id, state)| Some((*id, state.held()?.awaits_record_until?)));
        for (group_id, until) in waiting.collect::<Vec<_>>() {
            if now < until && !self.lease(now, group_id).is_ours() {
                self.timers.set_no_later(Timer::Evaluation, until);
            } else if let Some(held) = self.held_mut(group_id) {
                held.awaits_record_until = None;
                self.flags.vips_changed = true;
            }
        }
    }

    /// Has all groups announced again when the timer for that has expired (E55).
    pub(super) fn announce_again_if_due(&mut self, now: Time) {
        if !self.timers.is_expired(Timer::Announce, now) || !self.is_settled(now) {
            return;
        }
        self.timers.stop(Timer::Announce);
        for group_id in self.owned_groups() {
            if let Some(held) = self.held_mut(group_id) {
                held.announce_generation = held.announce_generation.saturating_add(1);
            }
        }
    }

    pub(super) fn release_unwanted(&mut self, now: Time) {
        let mut unwanted = self.owned_groups();
        unwanted.retain(|group_id| {
            !self.desired.groups.contains_key(group_id) && !self.regrouping.keeps_claim(*group_id)
        });
        for group_id in unwanted {
            self.release(now, group_id, ReleaseReason::NotNeeded);
        }
    }

    /// Ends the ownership of a group; "released" is sent when its addresses are off the interface (E31).
    pub(super) fn release(&mut self, now: Time, group_id: GroupId, reason: ReleaseReason) {
        self.note_loss(now, group_id, &reason);
        let Some(state) = self.groups.get_mut(&group_id) else { return };
        let Some(epoch) = state.end_ownership() else { return };
        if reason.notifies_members() {
            self.index.releasing.insert(group_id, now + RELEASE_TIMEOUT);
            if matches!(
                reason,
                ReleaseReason::NotNeeded
                    | ReleaseReason::ShutDown
                    | ReleaseReason::NotEligible
                    | ReleaseReason::LeaseHeldElsewhere
            ) {
                state.highest_epoch = state.highest_epoch.max(epoch);
            }
        } else {
            state.our_role = OurRole::NotOwner;
        }
        self.index.owned.remove(&group_id);
        self.regrouping.on_release(group_id);
        self.flags.owned_changed = true;
        self.events.push(ElectionEvent::Released { group_id, reason });
        self.flags.needs_evaluation = true;
    }

    pub(super) fn release_all(&mut self, now: Time, reason: &ReleaseReason) {
        for group_id in self.owned_groups() {
            self.release(now, group_id, reason.clone());
        }
    }

    /// Sends "released" for groups whose addresses have left the interface.
    pub(super) fn finish_releases(&mut self, now: Time) {
        let draining = self.draining_groups();
        let Self { groups, index, installed, hello_queue, flags, .. } = self;
        let is_over = |group_id: &GroupId, until: &mut Time| {
            !installed.present.contains(group_id) && !draining.contains(group_id) || now >= *until
        };
        for (group_id, _) in index.releasing.extract_if(.., is_over) {
            if let Some(state) = groups.get_mut(&group_id)
                && let OurRole::Releasing { epoch } = state.our_role
            {
                state.our_role = OurRole::NotOwner;
                hello_queue.queue_release(group_id, epoch);
                // This node may have released the group because of the last record of a holder that is gone.
                // Then no other event would make it consider the group again.
                flags.needs_evaluation = true;
            }
        }
    }

    /// Returns released groups that routers may still send to this node for: routes are drained before they are
    /// withdrawn.
    pub(super) fn draining_groups(&self) -> BTreeSet<GroupId> {
        let draining = self.index.releasing.keys().copied().filter(|group_id| {
            let group = self.desired.groups.get(group_id).filter(|group| group.routed);
            group.is_some_and(|group| {
                group.role == Role::Services
                    && group.nodes.health_of(&self.options.sender.node).is_some()
            })
        });
        draining.filter(|_| !self.desired.shutting_down).collect()
    }
}

impl OwnerState {
    fn new(epoch: Epoch, since: Time, reason: TakeoverReason, free_vips: BTreeSet<Vip>) -> Self {
        Self {
            epoch,
            since,
            reason,
            free_vips,
            all_installed: false,
            announce_generation: 0,
            announces_when_free: false,
            last_release_epoch: Epoch::default(),
            handover: None,
            next_handover_at: Time::START,
            last_stall_at: None,
            repeats_offers_until: Time::START,
            next_defense_at: Time::START,
            contested_at: None,
            provisional: None,
            awaits_record_until: None,
            successors: Successors::new(),
        }
    }

    fn installable_vips<'a>(&'a self, group: PublishedGroup<'a>) -> impl Iterator<Item = &'a Vip> {
        let wanted = self.free_vips.intersection(group.wanted);
        wanted.chain(group.leaving).filter(|_| self.awaits_record_until.is_none())
    }

    /// Returns the published state of this group.
    pub(super) fn to_owned_group(&self, group: PublishedGroup<'_>) -> OwnedGroup {
        OwnedGroup {
            name: group.name.clone(),
            epoch: self.epoch,
            since: self.since,
            owner_lost_at: None,
            reason: self.reason.clone(),
            vips: self.installable_vips(group).copied().collect(),
            announce_generation: self.announce_generation,
        }
    }

    /// Returns whether `owned` is up to date. Addresses are compared only if `vips_changed`, because they rarely change.
    pub(super) fn is_published(
        &self,
        owned: &OwnedGroup,
        group: PublishedGroup<'_>,
        vips_changed: bool,
    ) -> bool {
        self.epoch == owned.epoch
            && self.since == owned.since
            && self.reason == owned.reason
            && self.announce_generation == owned.announce_generation
            && (!vips_changed || self.has_vips(&owned.vips, group))
    }

    fn has_vips(&self, vips: &BTreeSet<Vip>, group: PublishedGroup<'_>) -> bool {
        if group.leaving.is_empty() {
            return self.installable_vips(group).eq(vips);
        }
        BTreeSet::from_iter(self.installable_vips(group)).into_iter().eq(vips)
    }
}

/// Name and addresses under which an owned group is published.
#[derive(Debug, Clone, Copy)]
pub(super) struct PublishedGroup<'a> {
    name: &'a GroupName,
    wanted: &'a BTreeSet<Vip>,
    /// Addresses that have left the group, and are still installed (E59).
    leaving: &'a BTreeSet<Vip>,
}

impl<'a> PublishedGroup<'a> {
    /// Returns `None` for a group that is not wanted, and has no leaving addresses.
    pub(super) fn new(wanted: Option<&'a VipGroup>, old: Option<&'a OldGroup>) -> Option<Self> {
        Some(Self {
            name: wanted.map(|group| &group.name).or(old.map(|old| &old.name))?,
            wanted: wanted.map_or(&NO_VIPS, VipGroup::l2_vips),
            leaving: old.map_or(&NO_VIPS, |old| &old.leaving),
        })
    }
}
