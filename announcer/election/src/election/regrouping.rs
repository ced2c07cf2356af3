//! Keeps an address on its node, or at least its connections, when an edit puts it into another group (E59).
//!
//! ```text
//!                            this node has the new group, or may take it
//!   installed --edit--> leaving -------------------------------------------> installed in that group
//!                          |
//!                          `--- the owner of that group probes for it -----> removed; former owner
//! ```
//!
//! Nodes see an edit at different times, and hellos do not say which addresses a group has. So a
//! leaving address stays installed under its old group, and that group stays claimed although it
//! may not be wanted any more. A node that has not seen the edit would otherwise take it over.

use crate::election::group_index::GroupsByVip;
use crate::election::takeover::RELEASE_GRACE;
use crate::election::timers::Timer;
use crate::election::{GroupState, HelloElection, ReleaseReason};
use crate::model::hello::{GroupId, GroupName, ReportedState, SenderId, Statement};
use crate::model::vip_groups::{TakeoverReason, VipGroup, VipGroups};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeName, Role};
use types::state_machine::Time;

/// Time that the other nodes get to see an edit.
const REGROUPING_TIME: Duration = Duration::from_secs(15);
/// A node that waits for addresses asks their holder again within this time, also if its ARP budget is used up.
const UNICAST_PROBE_WINDOW: Duration = Duration::from_millis(1_200);

/// What this node remembers of addresses that have recently changed their group.
#[derive(Debug, Clone, Default)]
pub(super) struct Regrouping {
    /// Owned groups that addresses have left.
    old_groups: BTreeMap<GroupId, OldGroup>,
    /// Groups of leaving addresses in which no other node serves an address.
    takeable: BTreeMap<GroupId, GroupAge>,
    /// Groups that an edit has ended. Other nodes may still want them as they were.
    ended_groups: BTreeMap<GroupId, EndedGroup>,
    /// The last edit that this node has seen.
    last_edit: EditNumber,
    /// The edit with which each address has last changed its group.
    left_with: BTreeMap<Vip, EditNumber>,
    /// Groups whose owner has asked for a leaving address, and the last edit that it has thereby seen.
    requested: BTreeMap<GroupId, EditNumber>,
    /// When the owner of a new group has last probed by unicast, for any of its addresses: with many, each is probed seldom.
    unicast_probe_at: BTreeMap<SenderId, Time>,
    /// The old group of each address that has stayed on this node in a new one.
    came_from: BTreeMap<Vip, GroupId>,
    /// Addresses that have left the group of another node.
    elsewhere: BTreeMap<Vip, Elsewhere>,
    /// Addresses that a node has announced without claiming their group, and when that is forgotten. The node may have seen an
    /// edit that has not arrived here yet.
    regrouped_by_others: BTreeMap<Vip, (NodeName, Time)>,
    /// Addresses that this node has given away without an offer.
    pub(super) given: BTreeSet<Vip>,
}

/// Counts the changes of the wanted groups, in the order in which this node sees them.
type EditNumber = u64;

/// A group as it was before an edit ended it.
#[derive(Debug, Clone)]
struct EndedGroup {
    group: Arc<VipGroup>,
    until: Time,
}

/// Where an address still is if its node has not seen the edit.
#[derive(Debug, Clone)]
struct Elsewhere {
    node: NodeName,
    group_id: GroupId,
    until: Time,
    /// An offer of the node may not include it: it has joined a group that the node may be offering because of an earlier edit,
    /// or that edit has moved it to another node.
    may_miss_offer: bool,
}

/// An owned group that addresses have left.
#[derive(Debug, Clone)]
pub(super) struct OldGroup {
    pub(super) name: GroupName,
    /// Those of them that are still installed here, and not in an owned group.
    pub(super) leaving: BTreeSet<Vip>,
    /// The groups that they have gone to.
    new_groups: BTreeSet<GroupId>,
    until: Time,
    /// This node is a former owner of all that are leaving.
    is_given: bool,
    /// The group was only claimed at the last evaluation.
    was_unwanted: bool,
}

/// Whether a group was there before an edit. A node that has not seen the edit wants an existing one without the added addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GroupAge {
    New,
    Existing,
}

impl Regrouping {
    /// Returns the group if it has leaving addresses.
    pub(super) fn with_leaving_vips(&self, group_id: GroupId) -> Option<&OldGroup> {
        self.old_groups.get(&group_id).filter(|old| !old.leaving.is_empty())
    }

    /// Returns whether an owned group stays claimed although it may not be wanted.
    pub(super) fn keeps_claim(&self, group_id: GroupId) -> bool {
        self.old_groups.contains_key(&group_id)
    }

    /// Handles the end of an ownership, which removes the leaving addresses, too.
    pub(super) fn on_release(&mut self, group_id: GroupId) {
        if let Some(old) = self.old_groups.remove(&group_id) {
            self.given.extend(old.leaving);
        }
    }

    fn edit_of(&self, vip: Vip) -> EditNumber {
        self.left_with.get(&vip).copied().unwrap_or_default()
    }

    /// Returns whether `vip` may still be in its old group, and so does not come from `previous_owner` with the new one.
    pub(super) fn may_be_elsewhere(&self, now: Time, vip: Vip, previous_owner: &NodeName) -> bool {
        let known = self.elsewhere.get(&vip);
        known.is_some_and(|known| {
            now < known.until && (known.node != *previous_owner || known.may_miss_offer)
        })
    }
}

impl HelloElection {
    /// Returns the addresses that this node has given away without an offer since the last call.
    /// It is their former owner.
    pub fn take_given_vips(&mut self) -> BTreeSet<Vip> {
        std::mem::take(&mut self.regrouping.given)
    }

    /// Records which addresses have changed their group. `old_groups` and `old_index` are what was
    /// wanted until now.
    pub(super) fn note_regrouped_vips(
        &mut self,
        now: Time,
        old_groups: &VipGroups,
        old_index: &GroupsByVip,
    ) {
        let Self { regrouping, index, .. } = self;
        let is_wanted = |vip: &Vip| index.groups_of(*vip).next().is_some();
        regrouping.elsewhere.retain(|vip, known| now < known.until && is_wanted(vip));
        regrouping.regrouped_by_others.retain(|vip, (_, until)| now < *until && is_wanted(vip));
        regrouping.given.retain(is_wanted);
        regrouping.ended_groups.retain(|_, ended| now < ended.until);
        regrouping.last_edit = regrouping.last_edit.saturating_add(1);
        regrouping.left_with.retain(|vip, _| is_wanted(vip));
        let old_claims = &regrouping.old_groups;
        regrouping.came_from.retain(|vip, from| is_wanted(vip) && old_claims.contains_key(from));
        self.ownership.without_successor.retain(is_wanted);

        let elsewhere = self.regrouping.elsewhere.keys();
        let moving_groups =
            BTreeSet::from_iter(elsewhere.flat_map(|vip| old_index.groups_of(*vip)));
        let mut new_groups = BTreeSet::new();
        let mut left_groups = BTreeSet::new();
        for (vip, from, to) in self.index.by_vip.changes_since(old_index) {
            let Some(old_group) = old_groups.get(&from) else { continue };
            let is_for_services = |group: &Arc<VipGroup>| group.role == Role::Services;
            if is_for_services(old_group)
                && self.desired.groups.get(&to).is_some_and(is_for_services)
            {
                self.note_departure(now, vip, (from, old_group), to, moving_groups.contains(&to));
                left_groups.insert(from);
                new_groups.insert(to);
            }
        }
        for group_id in new_groups.iter().filter(|id| !old_groups.contains_key(id)) {
            // A group that was still being released when it ceased to be wanted has kept its epoch. The others
            // have forgotten that, and it would outrank their early takeover.
            if self.groups.get(group_id).is_some_and(GroupState::is_idle) {
                self.groups.remove(group_id);
            }
            // An offer to another member was not recorded while the group was not wanted, so it counts as lost (E19).
            self.group_mut(*group_id).reserved_until = now + RELEASE_GRACE;
        }
        self.note_takeable_groups(&new_groups, old_groups, old_index);
        for group_id in left_groups {
            if self.desired.groups.contains_key(&group_id) {
                continue;
            }
            if let Some(group) = old_groups.get(&group_id) {
                let ended = EndedGroup { group: Arc::clone(group), until: now + REGROUPING_TIME };
                self.regrouping.ended_groups.insert(group_id, ended);
            }
            // Of a group that is only claimed, nothing is known to be free when it is wanted again.
            if let Some(held) = self.held_mut(group_id) {
                held.free_vips.clear();
                held.handover = None;
                self.hello_queue.queue_statement(group_id);
            }
        }
    }

    /// Records that `vip` has left the group `from` for the group `to`.
    fn note_departure(
        &mut self,
        now: Time,
        vip: Vip,
        (from, group): (GroupId, &VipGroup),
        to: GroupId,
        may_miss_offer: bool,
    ) {
        let until = now + REGROUPING_TIME;
        self.regrouping.came_from.remove(&vip);
        self.regrouping.left_with.insert(vip, self.regrouping.last_edit);
        let Some(held) = self.held_mut(from) else {
            // The address may have moved before this node sees the edit.
            if let Some((announcer, _)) = self.regrouping.regrouped_by_others.get(&vip)
                && let Some((owner, _)) = self.members.claimant(to, now)
                && owner.sender.node == *announcer
            {
                self.regrouping.regrouped_by_others.remove(&vip);
                self.regrouping.elsewhere.remove(&vip);
            } else if let Some((owner, _)) = self.members.claimant(from, now) {
                // After two edits in a row, the address may still be where it was before the first.
                let (node, group_id) = match self.regrouping.elsewhere.remove(&vip) {
                    Some(known) => (known.node, known.group_id),
                    None => (owner.sender.node.clone(), from),
                };
                // Or the first edit has moved it already.
                let may_miss_offer = may_miss_offer || node != owner.sender.node;
                self.regrouping
                    .elsewhere
                    .insert(vip, Elsewhere { node, group_id, until, may_miss_offer });
            }
            return;
        };
        let is_installed = held.free_vips.remove(&vip);
        let old = self.regrouping.old_groups.entry(from).or_insert_with(|| OldGroup {
            name: group.name.clone(),
            leaving: BTreeSet::new(),
            new_groups: BTreeSet::new(),
            until,
            is_given: false,
            was_unwanted: false,
        });
        old.until = until;
        old.new_groups.insert(to);
        if is_installed {
            old.is_given = false;
            old.leaving.insert(vip);
            self.regrouping.elsewhere.remove(&vip);
        }
    }

    /// Records which of `group_ids` this node can take without moving an address of another node.
    fn note_takeable_groups(
        &mut self,
        group_ids: &BTreeSet<GroupId>,
        old_groups: &VipGroups,
        old_index: &GroupsByVip,
    ) {
        if group_ids.is_empty() {
            return;
        }
        let mut here: BTreeSet<Vip> = BTreeSet::new();
        for (group_id, old) in &self.regrouping.old_groups {
            // A provisional owner may be the node that is cut off (E48).
            if self.held(*group_id).is_some_and(|held| held.provisional.is_none()) {
                here.extend(&old.leaving);
            }
        }
        for group_id in group_ids {
            let Some(group) = self.desired.groups.get(group_id) else { continue };
            let is_new = |vip: Vip| old_index.groups_of(vip).next().is_none();
            let vips = group.l2_vips();
            let ended = self.regrouping.ended_groups.get(group_id);
            let has_gained_vips = ended.is_some_and(|ended| !vips.is_subset(ended.group.l2_vips()));
            if vips.is_disjoint(&here) || !vips.iter().all(|vip| here.contains(vip) || is_new(*vip))
            {
                self.regrouping.takeable.remove(group_id);
            } else if old_groups.contains_key(group_id) || has_gained_vips {
                self.regrouping.takeable.insert(*group_id, GroupAge::Existing);
            } else {
                self.regrouping.takeable.insert(*group_id, GroupAge::New);
            }
        }
    }

    /// Handles a probe for `ip`. The owner of its group may be ready to install the address.
    pub(super) fn on_probe(&mut self, now: Time, ip: IpAddr, mac: MacAddress, is_unicast: bool) {
        self.on_other_frame(now, mac);
        if !is_unicast {
            self.note_probe_of_rival(now, ip, mac);
            self.address_probes.on_probe(ip, mac);
        }
        let Some((vip, group_id)) = self.new_group_of(ip) else { return };
        let Some((owner, _)) = self.members.live_claimant(group_id, now) else { return };
        if !owner.macs.contains(&mac) {
            return;
        }
        // A node that has missed a hello of ours probes by unicast, too, although it may not have seen the edit.
        // It requests hellos before its second probe (E14), unless ours is only late.
        // But behind switches that answer ARP, only unicast arrives.
        if is_unicast {
            let earlier = self.regrouping.unicast_probe_at.insert(owner.id, now);
            let is_repeated = earlier.is_some_and(|at| now.since(at) < UNICAST_PROBE_WINDOW);
            if !is_repeated || owner.has_just_requested_hellos(now) || self.is_hello_late(now) {
                return;
            }
        }
        self.request_if_leaving(vip, group_id);
    }

    /// Handles an announcement of `vip` by the host at `mac`, which has installed it.
    pub(super) fn on_regrouped_vip_announced(&mut self, now: Time, vip: Vip, mac: MacAddress) {
        self.note_announcer(now, vip, mac);
        if let Some((vip, group_id)) = self.new_group_of(vip.ip()) {
            self.request_if_leaving(vip, group_id);
        }
    }

    /// Records that the host at `mac` has `vip`, if that is a member which may have put it into another group.
    fn note_announcer(&mut self, now: Time, vip: Vip, mac: MacAddress) {
        if self.index.groups_of(vip).next().is_none() {
            return;
        }
        // A node may run several processes.
        let mut processes =
            self.members.all().filter(|member| member.macs.contains(&mac)).peekable();
        let Some(node) = processes.peek().map(|member| member.sender.node.clone()) else { return };
        let groups_alike = processes.any(|member| self.claims_group_of(member, vip));
        let Regrouping { elsewhere, regrouped_by_others, .. } = &mut self.regrouping;
        regrouped_by_others.remove(&vip);
        match elsewhere.get_mut(&vip) {
            Some(known) if known.node == node => {}
            Some(_) if groups_alike => {
                elsewhere.remove(&vip);
            }
            // After two edits in a row, the member may have the address by the first one.
            Some(known) => known.node = node,
            None if groups_alike => {}
            None => {
                regrouped_by_others.insert(vip, (node, now + REGROUPING_TIME));
            }
        }
    }

    /// Returns the wanted group of `ip`, unless no address can be leaving.
    fn new_group_of(&self, ip: IpAddr) -> Option<(Vip, GroupId)> {
        if self.regrouping.old_groups.is_empty() {
            return None;
        }
        let vip = Vip::new(ip).ok()?;
        Some((vip, self.index.groups_of(vip).next()?))
    }

    fn request_if_leaving(&mut self, vip: Vip, group_id: GroupId) {
        if self.regrouping.old_groups.values().any(|old| old.leaving.contains(&vip)) {
            let edit = self.regrouping.edit_of(vip);
            let seen = self.regrouping.requested.entry(group_id).or_default();
            *seen = edit.max(*seen);
            self.flags.needs_evaluation = true;
        }
    }

    /// Takes over the groups of leaving addresses where that is possible, and removes the addresses
    /// that another node is ready for.
    pub(super) fn settle_leaving_vips(&mut self, now: Time) {
        if self.is_settled(now) && !self.desired.shutting_down {
            self.take_new_groups(now);
        }
        let requested = std::mem::take(&mut self.regrouping.requested);
        let mut old_groups = std::mem::take(&mut self.regrouping.old_groups);
        let mut gets_owner = BTreeMap::new();
        for (old_id, old) in &mut old_groups {
            let is_over = now >= old.until || self.desired.shutting_down;
            let is_first_look = !std::mem::replace(&mut old.is_given, true);
            for vip in std::mem::take(&mut old.leaving) {
                let new_group = self.index.groups_of(vip).next();
                if let Some(group_id) = new_group.filter(|id| self.index.owned.contains(id)) {
                    self.keep_in_group(now, vip, group_id);
                    self.regrouping.came_from.insert(vip, *old_id);
                    continue;
                }
                let waits = new_group.is_some_and(|id| {
                    let gets_owner =
                        gets_owner.entry(id).or_insert_with(|| self.will_get_owner(now, id));
                    // The owner may not have seen a later edit, and would not install its addresses.
                    let is_requested = requested
                        .get(&id)
                        .is_some_and(|seen| *seen >= self.regrouping.edit_of(vip));
                    *gets_owner && !is_over && !is_requested
                });
                if waits {
                    old.leaving.insert(vip);
                } else {
                    self.flags.vips_changed = true;
                }
                // Beforehand, too, so that the next owner has its rules before it has the address.
                if is_first_look || !waits {
                    self.regrouping.given.insert(vip);
                }
            }
        }
        self.regrouping.old_groups = old_groups;
        self.end_old_claims(now);
        if self.regrouping.old_groups.is_empty() {
            self.regrouping.unicast_probe_at.clear();
            self.regrouping.left_with.clear();
        }
    }

    /// Returns whether this node or a member will own the group. Any other node would take a leaving
    /// address for that of a foreign host.
    fn will_get_owner(&self, now: Time, group_id: GroupId) -> bool {
        let Some(group) = self.desired.groups.get(&group_id) else { return false };
        let has_candidate = self.regrouping.takeable.contains_key(&group_id)
            || self.ranking(now, group_id, group).candidates().next().is_some();
        has_candidate && self.lease(now, group_id).blocked_until().is_none()
    }

    /// Forgets the old groups whose time is over, and stops claiming those that are not wanted.
    fn end_old_claims(&mut self, now: Time) {
        for group_id in Vec::from_iter(self.regrouping.old_groups.keys().copied()) {
            let is_wanted = self.desired.groups.contains_key(&group_id);
            let is_empty = self.held(group_id).is_some_and(|held| held.free_vips.is_empty());
            let is_in_the_way = !is_wanted && self.may_hide_lost_vips(now, group_id);
            let Some(old) = self.regrouping.old_groups.get_mut(&group_id) else { continue };
            // An edit has brought the group back with addresses of other nodes, which should get it.
            let is_back = is_wanted && old.was_unwanted && is_empty && old.leaving.is_empty();
            old.was_unwanted = !is_wanted;
            if now < old.until && !self.desired.shutting_down && !is_back && !is_in_the_way {
                self.timers.set_no_later(Timer::Evaluation, old.until);
                continue;
            }
            self.regrouping.old_groups.remove(&group_id);
            if !is_wanted || is_back {
                self.release(now, group_id, ReleaseReason::NotNeeded);
                // After "released" the next owner would install the addresses without probes (E25).
                self.index.releasing.remove(&group_id);
                // The others have forgotten its epoch, which would outrank their early takeover.
                self.groups.remove(&group_id);
                self.hello_queue.mark_urgent();
            }
        }
    }

    /// Returns whether the addresses of an old group have gone to a node that has been replaced since. Its successor may not
    /// have seen the edit. It then serves them only if it can take the old group.
    fn may_hide_lost_vips(&self, now: Time, group_id: GroupId) -> bool {
        let Some(old) = self.regrouping.old_groups.get(&group_id) else { return false };
        let claimants =
            |id: GroupId| self.members.all().filter(move |member| member.claim_for(id).is_some());
        // The claim of the replaced node lasts while it is silent, or until it has handed the group over.
        let is_replaced = |id: &GroupId| {
            !self.index.owned.contains(id)
                && claimants(*id).count() > 1
                && self.members.live_claimant(*id, now).is_some()
        };
        // From a silent owner the old group would be taken without probes (E25).
        old.leaving.is_empty()
            && old.new_groups.iter().any(is_replaced)
            && !claimants(group_id).any(|member| member.is_silent(now))
    }

    fn keep_in_group(&mut self, now: Time, vip: Vip, group_id: GroupId) {
        let Some(held) = self.held_mut(group_id) else { return };
        held.free_vips.insert(vip);
        held.repeats_offers_until = now + REGROUPING_TIME;
        self.flags.vips_changed = true;
        self.flags.may_hand_over = true;
    }

    /// Puts the addresses that have just joined a group back into their old groups if a member's `claim` is an early takeover.
    /// That member has not seen them join, or it would have left the group alone. Has to be called while the group is still held.
    pub(super) fn keep_joined_vips(&mut self, claim: &Statement) {
        let Some(held) = self.held(claim.group) else { return };
        let Some(group) = self.desired.groups.get(&claim.group) else { return };
        // An early takeover skips an epoch. So does one after another that this node has missed, but as long as the member is
        // still installing the addresses, its announcements will end the duplicate.
        if claim.epoch <= held.epoch.next() || claim.state != ReportedState::Acquiring {
            return;
        }
        // The member has an address of the group. If this node has them all, that one is on both nodes.
        if group.l2_vips().is_subset(&held.free_vips) {
            return;
        }
        for vip in held.free_vips.clone() {
            let Some(old_id) = self.regrouping.came_from.remove(&vip) else { continue };
            if let Some(old) = self.regrouping.old_groups.get_mut(&old_id) {
                old.leaving.insert(vip);
                self.flags.vips_changed = true;
            }
        }
    }

    fn take_new_groups(&mut self, now: Time) {
        let groups = Arc::clone(&self.desired.groups);
        for (group_id, age) in std::mem::take(&mut self.regrouping.takeable) {
            let Some(group) = groups.get(&group_id) else { continue };
            // While the takeover was put off, the addresses may have gone.
            let is_leaving = |vip: &Vip| {
                self.regrouping.old_groups.values().any(|old| old.leaving.contains(vip))
            };
            if !group.l2_vips().iter().any(is_leaving)
                || !self.may_take_early(now, group_id, group, age)
            {
                continue;
            }
            if self.may_have_other_vips(now, group_id) {
                self.regrouping.takeable.insert(group_id, age);
                continue;
            }
            // One epoch is left out: the first in rank may be taking the group at this moment.
            let claimed = self.members.highest_epoch(group_id);
            let record = self.lease(now, group_id).record();
            let recorded = record.and_then(|record| record.holder.epoch()).unwrap_or_default();
            let state = self.group_mut(group_id);
            state.highest_epoch = state.highest_epoch.max(claimed).max(recorded).next();
            self.take_over(now, group_id, group, TakeoverReason::Regrouped.into());
        }
    }

    /// Returns whether the owner of the group may have an address in it that an earlier edit has taken out, or that a later one
    /// has added. It would remove that address with the group.
    fn may_have_other_vips(&self, now: Time, group_id: GroupId) -> bool {
        let Some((owner, _)) = self.members.live_claimant(group_id, now) else { return false };
        let is_there = |known: &Elsewhere| {
            known.group_id == group_id && known.node == owner.sender.node && now < known.until
        };
        // A probe for a leaving address shows that the owner has seen both edits. The earlier address may still wait there for
        // another node.
        let has_seen_edits = self.regrouping.requested.contains_key(&group_id);
        let has_arrived = |vip: Vip| {
            let mut held = self.index.groups_of(vip).filter_map(|id| self.held(id));
            self.claims_group_of(owner, vip) || held.any(|held| held.free_vips.contains(&vip))
        };
        let mut elsewhere = self.regrouping.elsewhere.iter();
        if elsewhere.any(|(vip, known)| is_there(known) && !(has_seen_edits && has_arrived(*vip))) {
            return true;
        }
        self.regrouping.regrouped_by_others.iter().any(|(vip, (node, until))| {
            *node == owner.sender.node && now < *until && !has_arrived(*vip)
        })
    }

    fn may_take_early(
        &self,
        now: Time,
        group_id: GroupId,
        group: &VipGroup,
        age: GroupAge,
    ) -> bool {
        if self.held(group_id).is_some() || self.lease(now, group_id).blocked_until().is_some() {
            return false;
        }
        let ranking = self.ranking(now, group_id, group);
        let best = ranking.candidates().map(|(_, key)| key.health_with_access).min();
        match (ranking.our_key(), age) {
            (Some(_), GroupAge::New) => true,
            // A node that is no candidate takes the group only to hand it over (E28).
            (None, GroupAge::New) => best.is_some(),
            // A successor that has not seen the edit would accept the group without the addresses.
            (Some(ours), GroupAge::Existing) => {
                best.is_none_or(|best| ours.health_with_access <= best)
            }
            (None, GroupAge::Existing) => false,
        }
    }
}
