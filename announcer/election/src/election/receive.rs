//! Handles input: hellos, ARP and NDP answers, other frames, and changes of the interface.

use crate::election::address_probe::Responder;
use crate::election::group_index::GroupsByVip;
use crate::election::handover::install_timeout;
use crate::election::provisional::CONFIRMATION_TIME;
use crate::election::takeover::RELEASE_GRACE;
use crate::election::timers::Timer;
use crate::election::{ElectionEvent, HelloElection, ReleaseReason};
use crate::model::hello::{
    CandidateGroups, Epoch, GroupId, Hello, HelloKind, ReportedState, SenderId, Statement,
};
use crate::model::interface_input::{DesiredState, InterfaceState};
use crate::model::vip_groups::TakeoverReason;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};
use types::kubernetes::Role;
use types::state_machine::Time;

/// Time for which a group is left to an owner that other members hear and this node does not.
const REMOTE_OWNER_HOLD: Duration = Duration::from_secs(2);
/// Time for which a group is left to the member it was offered to.
const HANDOVER_HOLD: Duration = Duration::from_millis(500);
/// Shortest time between two defenses against announcements of an unknown host.
const DEFENSE_INTERVAL: Duration = Duration::from_secs(1);
/// The same for each address of the group, if that is longer.
const DEFENSE_INTERVAL_PER_VIP: Duration = Duration::from_millis(10);

impl HelloElection {
    pub(super) fn set_desired_state(&mut self, now: Time, desired: DesiredState) {
        if desired.health != self.desired.health
            || desired.peer_vips != self.desired.peer_vips
            || desired.shutting_down != self.desired.shutting_down
        {
            self.hello_queue.mark_urgent();
        }
        let before = std::mem::replace(&mut self.desired, desired);
        self.note_recovered_checks(now, &before.peer_vips);
        if !Arc::ptr_eq(&before.groups, &self.desired.groups) {
            let by_vip = GroupsByVip::new(&self.desired.groups);
            let old_index = std::mem::replace(&mut self.index.by_vip, by_vip);
            self.note_regrouped_vips(now, &before.groups, &old_index);
        }
        let desired = &self.desired.groups;
        self.connectivity
            .set_urgent(desired.values().any(|group| group.role == Role::ControlPlane));
        self.groups.retain(|group_id, state| desired.contains_key(group_id) || !state.is_idle());
        self.flags.vips_changed = true;
        self.flags.may_hand_over = true;
        self.flags.needs_address_check = true;
        self.flags.needs_evaluation = true;
    }

    pub(super) fn on_interface_change(&mut self, now: Time, interface: InterfaceState) {
        let before = std::mem::replace(&mut self.interface, interface);
        self.node_macs.set_hosts(&self.interface);
        self.connectivity.bond_failover_time = self.interface.lower.bond_failover_time;
        self.flags.needs_evaluation = true;
        let ports = &self.interface.lower.active_ports;
        if !ports.is_empty() && *ports != before.lower.active_ports {
            // Any frame shows the switches where this node is now.
            self.hello_queue.mark_urgent();
            self.announce_again(now, before.lower.active_ports.is_empty());
        }
        if self.interface.carrier == before.carrier {
            return;
        }
        if self.interface.carrier {
            self.connectivity.on_carrier_up(now);
            self.members.restart_timeouts(now);
            self.hello_queue.request_hellos(now, Duration::ZERO);
        } else {
            self.connectivity.on_carrier_down();
            // E32
            self.release_all(now, &ReleaseReason::NoCarrier);
        }
    }

    /// Has the owned groups announced again (E55). A node that `was_cut_off` listens first: another one may own them by now.
    fn announce_again(&mut self, now: Time, was_cut_off: bool) {
        if !self.index.owned.is_empty() {
            let delay = if was_cut_off { CONFIRMATION_TIME } else { Duration::ZERO };
            self.timers.set_no_later(Timer::Announce, now + delay);
        }
    }

    pub(super) fn on_hello(
        &mut self,
        now: Time,
        mut hello: Hello,
        mac: MacAddress,
        is_unicast: bool,
    ) {
        let groups =
            [hello.candidate_groups.control_plane, self.desired.candidate_groups.control_plane];
        let is_of_other_group = self.options.policy.ignore_other_groups
            && match groups {
                [Some(theirs), Some(ours)] => theirs != ours && !self.shares_peer_vip(&hello),
                _ => hello.sender == self.options.sender,
            };
        // E9, E44
        if is_of_other_group || self.has_a_name_of_ours_in_another_cluster(&hello, mac) {
            self.note_namesake(&hello, mac);
            self.on_other_frame(now, mac);
            return;
        }
        if hello.sender == self.options.sender {
            self.on_name_conflict(now, &hello, mac);
            return;
        }
        // Another process on this node proves nothing about the segment.
        if hello.sender.node == self.options.sender.node {
            self.note_namesake(&hello, mac);
            return;
        }
        let may_be_guest = self.may_be_guest(mac)
            && !self.is_of_this_cluster(hello.candidate_groups)
            && !self.shares_peer_vip(&hello);
        if !may_be_guest {
            self.on_frame(now, mac);
        }
        self.remove_implausible_epochs(&mut hello);
        let (hello, id) = (&hello, hello.sender.id());
        let was_replaced_alive = self.was_replaced_alive(id, hello);
        if self.was_replaced_without_process(id, hello) {
            // The sender's kernel may have gone on answering for addresses that this node has taken over, and
            // no process ran there to send "released".
            self.announce_again(now, false);
        }
        let effect = self.members.apply_hello(now, id, hello, mac, self.our_id);
        if was_replaced_alive {
            self.members.record_false_positive(id, now);
        }
        if let Some(member) = self.members.get(id) {
            if self.is_of_this_cluster(member.candidate_groups) || !self.is_in_other_cluster(mac) {
                self.address_probes.mark_as_member(&member.macs, now);
            }
            // A node whose own frames are lost must not take over: it would hold the Lease, and no client would reach it.
            if member.receives_us && !may_be_guest {
                self.on_witness(now);
            }
        }
        if effect.lost_hellos > 0 && !effect.is_new {
            self.events.push(ElectionEvent::HellosLost(effect.lost_hellos));
        }
        if hello.kind == HelloKind::Solicit && self.should_answer(id, is_unicast) {
            self.hello_queue.queue_answer(mac, None);
        }
        self.flags.needs_evaluation |= effect.changed;
        if effect.is_stale {
            return;
        }
        let same_instance = hello.sender.instance_name() == self.options.sender.instance_name();
        for statement in &hello.statements {
            if same_instance || self.is_control_plane_group(statement.group) {
                if effect.lost_hellos > 0 && hello.kind != HelloKind::Goodbye {
                    self.allow_for_lost_offer(now, statement);
                }
                self.on_statement(now, id, hello, mac, statement);
            }
        }
    }

    /// Gives the successor time to be heard, if a lost hello may have offered it a group that is released now (E19).
    fn allow_for_lost_offer(&mut self, now: Time, statement: &Statement) {
        if statement.state == ReportedState::Released
            && let Some(state) = self.groups.get_mut(&statement.group)
        {
            state.reserved_until = state.reserved_until.max(now + RELEASE_GRACE);
        }
    }

    /// Returns whether the sender is a new process, and this node has taken a group from the one before it.
    fn was_replaced_without_process(&self, id: SenderId, hello: &Hello) -> bool {
        let before =
            self.members.get(id).filter(|member| member.process_start != hello.process_start);
        before.is_some_and(|member| {
            member.claims().any(|(group_id, _)| self.index.owned.contains(&group_id))
        })
    }

    /// Returns whether a group was taken from the sender while it was sending hellos that were lost.
    ///
    /// Members whose own timeout had not run out have to count that as well. Otherwise each of them makes the same mistake in
    /// turn, and a repeating fault moves the group the more often the more members there are.
    fn was_replaced_alive(&self, id: SenderId, hello: &Hello) -> bool {
        let Some(member) = self.members.get(id) else { return false };
        let Some(sent_until) = member.sent_unheard_until(hello) else { return false };
        member.claims().any(|(group_id, claim)| {
            let Some(state) = self.groups.get(&group_id) else { return false };
            let ours = state.held().map(|held| (held.epoch, held.since));
            let theirs = state.observed_owner.as_ref().filter(|observed| observed.owner != id);
            let successor = ours.or(theirs.map(|observed| (observed.epoch, observed.since)));
            !matches!(claim.reported_state, ReportedState::HandingOver(_))
                && successor
                    .is_some_and(|(epoch, since)| epoch > claim.epoch && since <= sent_until)
        })
    }

    /// Returns whether the group is the control plane's. A process that manages only that address and one that manages
    /// Services as well compete for the same group.
    fn is_control_plane_group(&self, group_id: GroupId) -> bool {
        self.desired.groups.get(&group_id).is_some_and(|group| group.role == Role::ControlPlane)
    }

    /// Removes statements in implausibly high epochs (E4).
    fn remove_implausible_epochs(&self, hello: &mut Hello) {
        hello.statements.retain(|statement| {
            let known = self.groups.get(&statement.group).map(|state| state.highest_epoch);
            known.unwrap_or_default().is_plausible(statement.epoch)
        });
    }

    /// Names such as `node1` repeat among the clusters of a segment, and members are known by their names.
    fn has_a_name_of_ours_in_another_cluster(&self, hello: &Hello, mac: MacAddress) -> bool {
        if self.is_of_this_cluster(hello.candidate_groups) || self.shares_peer_vip(hello) {
            return false;
        }
        let known = self.members.get(hello.sender.id());
        hello.sender == self.options.sender
            || known.is_some_and(|member| {
                !member.macs.contains(&mac) && self.is_of_this_cluster(member.candidate_groups)
            })
    }

    fn on_name_conflict(&mut self, now: Time, hello: &Hello, mac: MacAddress) {
        if hello.process_start == self.options.process_start || self.interface.is_own_mac(mac) {
            return;
        }
        // E9
        if self.connectivity.on_name_conflict(now) {
            self.events.push(ElectionEvent::DuplicateNodeName(mac));
            self.release_all(now, &ReleaseReason::DuplicateNodeName);
        }
        self.flags.needs_evaluation = true;
    }

    fn on_statement(
        &mut self,
        now: Time,
        id: SenderId,
        hello: &Hello,
        mac: MacAddress,
        statement: &Statement,
    ) {
        if statement.state != ReportedState::NotOwned {
            self.forget_duplicates(statement.group, id);
        }
        // Statements about other groups are stored with the member only.
        if self.desired.groups.contains_key(&statement.group) {
            self.group_mut(statement.group);
        }
        let Some(state) = self.groups.get_mut(&statement.group) else { return };
        state.highest_epoch = state.highest_epoch.max(statement.epoch);
        if matches!(statement.state, ReportedState::HandingOver(to) if to != self.our_id) {
            // E19
            state.reserved_until = now + HANDOVER_HOLD;
        }
        match statement.state {
            ReportedState::Acquiring | ReportedState::Owned | ReportedState::HandingOver(_) => {
                self.observe_owner(now, id, hello, statement);
                self.note_successor(statement.group, true);
                self.on_claim(now, id, hello, mac, statement);
            }
            ReportedState::Released => {
                if let Some(held) = state.held_mut() {
                    // "released" is sent three times, and handled once.
                    if held.last_release_epoch < statement.epoch {
                        self.flags.owned_changed = true;
                        held.last_release_epoch = statement.epoch;
                        held.announce_generation = held.announce_generation.saturating_add(1);
                    }
                } else {
                    // Another member may have taken it over without being heard here yet.
                    let since = state.reserved_until.max(now);
                    state.unowned_since =
                        Some((since, TakeoverReason::Released(hello.sender.node.clone())));
                }
                self.flags.needs_evaluation = true;
            }
            ReportedState::NotOwned => self.on_reported_owner(now, hello, statement),
        }
    }

    /// Handles a claim. If this node owns the same group, the higher epoch decides which of the two gives up (E21).
    fn on_claim(
        &mut self,
        now: Time,
        id: SenderId,
        hello: &Hello,
        mac: MacAddress,
        statement: &Statement,
    ) {
        let their_claim = (statement.epoch, &hello.sender.node, hello.process_start);
        let options = &self.options;
        let Some(state) = self.groups.get_mut(&statement.group) else { return };
        let Some(held) = state.held_mut() else {
            self.answer_lower_claim(now, id, hello, mac, statement);
            return;
        };
        let our_claim = (held.epoch, &options.sender.node, options.process_start);
        if their_claim > our_claim {
            self.on_higher_claim(now, hello, statement);
        } else {
            self.hello_queue.queue_answer(mac, Some(statement.group));
            self.record_claimant_false_positive(now, hello, statement);
        }
    }

    /// Releases a group that another member claims with a higher epoch; the target of a handover is expected to do so.
    fn on_higher_claim(&mut self, now: Time, hello: &Hello, statement: &Statement) {
        let timeout = install_timeout(self.options.interval);
        let Some(held) = self.held_mut(statement.group) else { return };
        let handover = held.handover.as_mut().filter(|handover| handover.to == hello.sender);
        match handover {
            Some(handover) if statement.state == ReportedState::Acquiring && !handover.accepted => {
                // The new owner is installing the addresses; until it has finished, ours still serve.
                handover.accepted = true;
                handover.until = now + timeout;
                self.flags.needs_evaluation = true;
            }
            Some(_) if statement.state == ReportedState::Acquiring => {}
            Some(_) => {
                self.release(now, statement.group, ReleaseReason::HandedOver(hello.sender.clone()))
            }
            None => {
                self.keep_joined_vips(statement);
                self.release(now, statement.group, ReleaseReason::HigherEpoch(hello.sender.clone()))
            }
        }
    }

    /// Releases a group whose owner another member hears and this node does not, if that owner has the higher epoch and
    /// this node is not just handing the group over (E21).
    fn on_reported_owner(&mut self, now: Time, hello: &Hello, statement: &Statement) {
        let Some(state) = self.groups.get_mut(&statement.group) else { return };
        let has_higher_epoch = state
            .held()
            .is_some_and(|held| held.epoch < statement.epoch && held.handover.is_none());
        if has_higher_epoch {
            state.unowned_since = Some((now + REMOTE_OWNER_HOLD, TakeoverReason::Unowned));
            self.release(now, statement.group, ReleaseReason::HigherEpoch(hello.sender.clone()));
        }
    }

    /// Answers a claim with a lower epoch than that of a live owner (E21).
    fn answer_lower_claim(
        &mut self,
        now: Time,
        sender_id: SenderId,
        hello: &Hello,
        mac: MacAddress,
        statement: &Statement,
    ) {
        let Some((owner, claim)) = self.members.live_claimant(statement.group, now) else { return };
        // Two processes on one node count their epochs apart.
        let is_lower = owner.id != sender_id
            && owner.sender.node != hello.sender.node
            && claim.epoch > statement.epoch;
        if is_lower {
            self.hello_queue.queue_answer(mac, Some(statement.group));
            self.record_claimant_false_positive(now, hello, statement);
        }
    }

    /// Records that a member was considered lost although it is alive.
    fn record_claimant_false_positive(&mut self, now: Time, hello: &Hello, statement: &Statement) {
        if statement.state == ReportedState::Owned {
            self.members.record_false_positive(hello.sender.id(), now);
        }
    }

    /// Returns whether the host at `mac` may be on a bridge of this node. Its frames then say nothing about the cable (E16).
    fn may_be_guest(&self, mac: MacAddress) -> bool {
        self.interface.lower.has_bridge
            && !self.node_macs.is_gateway(mac)
            && !self.node_macs.is_node(mac)
    }

    /// Returns whether a process with these groups competes with this process. Guests may run kube-vip for a cluster of their own.
    pub(super) fn is_of_this_cluster(&self, theirs: CandidateGroups) -> bool {
        let ours = self.desired.candidate_groups;
        let is_shared =
            |role| ours.for_role(role).is_some_and(|id| theirs.for_role(role) == Some(id));
        theirs == ours || is_shared(Role::Services) || is_shared(Role::ControlPlane)
    }

    /// Handles a frame of which only the sender matters.
    pub(super) fn on_other_frame(&mut self, now: Time, mac: MacAddress) {
        if !self.may_be_guest(mac) {
            self.on_frame(now, mac);
        }
    }

    /// Records a frame that has come from the segment.
    fn on_frame(&mut self, now: Time, mac: MacAddress) {
        if self.interface.is_own_mac(mac) || !is_unicast(mac) {
            return;
        }
        if let Some(since) = self.connectivity.last_frame_at() {
            self.members.extend_deadlines(since, now);
        }
        if self.connectivity.on_frame(now) {
            self.flags.needs_evaluation = true;
            // The port may have been blocked so far, as it is under spanning tree.
            self.announce_again(now, true);
        }
    }

    fn on_witness(&mut self, now: Time) {
        if self.witnesses.are_out_of_reach() && self.node_macs.has_gateway() {
            self.announce_again(now, true);
        }
        self.witnesses.stop_probing();
        self.connectivity.on_witness(now);
    }

    pub(super) fn on_neighbor(&mut self, now: Time, ip: IpAddr, mac: MacAddress, gratuitous: bool) {
        if self.interface.is_own_mac(mac) {
            return;
        }
        self.node_macs.on_neighbor(&self.interface, ip, mac);
        self.on_other_frame(now, mac);
        let mut is_kernel_answer = false;
        for (id, kernel_probe) in &mut self.kernel_probes {
            if kernel_probe.on_answer(now, ip, mac) {
                is_kernel_answer = true;
                self.members.confirm_silence(*id);
            }
        }
        if is_kernel_answer && self.kernel_probes.len() == 1 {
            // The kernel of the only probed member answers, so nothing is taken over. This node then needs no
            // witness, that is, no answer of another host to prove that its own link works.
            self.witnesses.stop_probing();
            self.on_frame(now, mac);
        }
        let responder = self.responder(now, ip, mac);
        let sends_hellos = self.is_member(mac);
        let is_member = sends_hellos && !matches!(responder, Responder::OtherCluster(_));
        // For a VIP a switch may answer in the name of an owner that is gone (RFC 9161).
        let may_be_switch = sends_hellos && self.is_wanted_vip(ip);
        if !may_be_switch && !self.may_be_guest(mac) {
            self.witnesses.on_neighbor(now, ip, mac);
            self.on_witness(now);
        }
        if self.address_probes.on_answer(ip, responder) && !is_member {
            if matches!(responder, Responder::UnknownHost(_) | Responder::OtherCluster(_)) {
                self.node_macs.queue_identification(now, mac, &self.interface);
            }
            // The host that has answered may be a member that was not heard yet, and that has not heard this
            // node.
            self.hello_queue.queue_answer(mac, None);
        }
        let Ok(vip) = Vip::new(ip) else { return };
        // During a handover the former owner still has the address, which is no conflict.
        if !is_member && self.interface.leased.contains(&(vip, mac)) {
            return;
        }
        if gratuitous {
            self.on_regrouped_vip_announced(now, vip, mac);
        }
        // Other frames prove nothing: a former owner that keeps connections may send ARP requests from the address.
        if matches!(responder, Responder::Rival(_))
            && (gratuitous || self.address_probes.was_just_probed(now, vip))
        {
            self.note_duplicate(now, vip, mac);
        }
        match responder {
            _ if self.address_probes.verify_late_answer(now, vip, responder) => {}
            _ if gratuitous => self.on_announcement(now, vip, mac, is_member),
            Responder::Member(_) | Responder::Rival(_) => {}
            Responder::Router(_) | Responder::UnknownHost(_) | Responder::OtherCluster(_) => {
                self.on_late_answer(now, vip, mac)
            }
        }
    }

    fn is_member(&self, mac: MacAddress) -> bool {
        self.members.all().any(|member| member.macs.contains(&mac))
    }

    /// Returns what kind of host answers for `ip` from `mac`.
    fn responder(&self, now: Time, ip: IpAddr, mac: MacAddress) -> Responder {
        // Only a ping tells an address that a router has from one that it answers for by proxy.
        let can_ping = self.interface.ping_sources.of_family(Family::of(ip)).is_some();
        if Vip::new(ip).is_ok_and(|vip| self.rival(now, vip, mac).is_some()) {
            Responder::Rival(mac)
        } else if self.is_vip_of_services(ip) && self.is_in_other_cluster(mac) {
            Responder::OtherCluster(mac)
        } else if self.is_member(mac) || self.node_macs.is_node(mac) {
            Responder::Member(mac)
        } else if self.node_macs.is_gateway(mac)
            && can_ping
            && !self.interface.gateways.contains(&ip)
        {
            Responder::Router(mac)
        } else {
            Responder::UnknownHost(mac)
        }
    }

    pub(super) fn on_echo(&mut self, now: Time, ip: IpAddr, mac: MacAddress) {
        for kernel_probe in self.kernel_probes.values_mut() {
            kernel_probe.on_echo(now, ip, mac);
        }
        if self.interface.nodes.contains(&ip) && !self.node_macs.is_gateway(mac) {
            self.node_macs.on_neighbor(&self.interface, ip, mac);
            self.address_probes.mark_as_member(&[mac].into(), now);
            return;
        }
        let Ok(vip) = Vip::new(ip) else { return };
        if !self.address_probes.on_echo(vip) && !self.interface.is_own_mac(mac) {
            self.on_late_answer(now, vip, mac);
        }
    }

    /// Takes an address off the interface if the host at `mac` has answered its last probe late (E25).
    fn on_late_answer(&mut self, now: Time, vip: Vip, mac: MacAddress) {
        if let Some(group_id) = self.address_probes.on_late_answer(now, vip, mac)
            && let Some(held) = self.held_mut(group_id)
        {
            held.free_vips.remove(&vip);
            self.node_macs.queue_identification(now, mac, &self.interface);
            self.flags.vips_changed = true;
            self.flags.needs_evaluation = true;
        }
    }

    /// Defends an owned address. The announcement alone does not change the owner (E26).
    fn on_announcement(&mut self, now: Time, vip: Vip, mac: MacAddress, is_member: bool) {
        let Some(group_id) = self.owned_group_of_vip(vip) else { return };
        self.on_contested(now, group_id);
        if is_member {
            self.hello_queue.queue_answer(mac, Some(group_id));
            return;
        }
        let Some(held) = self.held_mut(group_id) else { return };
        if held.free_vips.contains(&vip) && now >= held.next_defense_at {
            // All addresses of a group are announced together.
            let count = u32::try_from(held.free_vips.len()).unwrap_or(u32::MAX);
            held.next_defense_at =
                now + DEFENSE_INTERVAL.max(DEFENSE_INTERVAL_PER_VIP.saturating_mul(count));
            held.announce_generation = held.announce_generation.saturating_add(1);
            self.flags.needs_evaluation = true;
            self.events.push(ElectionEvent::AddressConflict {
                ip: vip.ip(),
                mac,
                is_confirmed: false,
            });
            self.hello_queue.queue_answer(mac, Some(group_id));
        }
    }

    fn is_wanted_vip(&self, ip: IpAddr) -> bool {
        Vip::new(ip).is_ok_and(|vip| self.index.groups_of(vip).next().is_some())
    }

    /// The control-plane address is left to any member that answers, so its cluster does not matter.
    fn is_vip_of_services(&self, ip: IpAddr) -> bool {
        let Ok(vip) = Vip::new(ip) else { return false };
        self.index.groups_of(vip).any(|group_id| !self.is_control_plane_group(group_id))
    }

    pub(super) fn owned_group_of_vip(&self, vip: Vip) -> Option<GroupId> {
        self.index.groups_of(vip).find(|group_id| self.index.owned.contains(group_id))
    }
}

/// Returns whether `mac` is a unicast address.
fn is_unicast(mac: MacAddress) -> bool {
    mac.octets().first().is_some_and(|octet| octet & 1 == 0)
}

/// Another member that owns a group: since when, and why. The reason is for status output only.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ObservedOwner {
    pub(super) owner: SenderId,
    epoch: Epoch,
    /// Time at which this ownership was first observed.
    pub(super) since: Time,
    /// Reason of its takeover, if it could be observed.
    pub(super) reason: Option<TakeoverReason>,
}

impl HelloElection {
    /// Records the sender of a claim as the owner, unless it is known already.
    fn observe_owner(&mut self, now: Time, owner: SenderId, hello: &Hello, statement: &Statement) {
        let Some(state) = self.groups.get(&statement.group) else { return };
        let known = state.observed_owner.as_ref();
        if known.is_some_and(|known| (known.owner, known.epoch) == (owner, statement.epoch))
            || state.held().is_some_and(|held| held.epoch >= statement.epoch)
            || self
                .members
                .claimant(statement.group, now)
                .is_none_or(|(member, _)| member.id != owner)
        {
            return;
        }
        let reason = self.infer_takeover_reason(now, hello, statement);
        if let Some(state) = self.groups.get_mut(&statement.group) {
            state.observed_owner =
                Some(ObservedOwner { owner, epoch: statement.epoch, since: now, reason });
        }
    }

    /// Returns the probable reason of a takeover, based on the state of the previous owner.
    fn infer_takeover_reason(
        &self,
        now: Time,
        hello: &Hello,
        statement: &Statement,
    ) -> Option<TakeoverReason> {
        let state = self.groups.get(&statement.group)?;
        if let Some(held) = state.held() {
            let our_name = self.options.sender.node.clone();
            let was_handed_over =
                held.handover.as_ref().is_some_and(|handover| handover.to == hello.sender);
            return Some(if was_handed_over {
                TakeoverReason::HandedOver(our_name)
            } else {
                TakeoverReason::OwnerSilent(our_name)
            });
        }
        let Some(previous) = &state.observed_owner else {
            let is_first = statement.epoch <= Epoch::default().next();
            return is_first.then_some(TakeoverReason::Unowned);
        };
        if let Some((since, reason)) = &state.unowned_since
            && *since >= previous.since
        {
            return Some(reason.clone());
        }
        let member = self.members.get(previous.owner)?;
        let node = member.sender.node.clone();
        let reported_state = member.claim_for(statement.group).map(|claim| claim.reported_state);
        match reported_state {
            Some(ReportedState::HandingOver(to)) if to == hello.sender.id() => {
                Some(TakeoverReason::HandedOver(node))
            }
            // The new owner's clock may have reached the timeout slightly earlier than ours.
            _ if now >= member.suspect_at() => Some(TakeoverReason::OwnerSilent(node)),
            _ => None,
        }
    }
}
