//! One owner for an address that nodes put into different groups, as they do during a rollout, or until all have seen an edit.
//!
//! Each of those groups has an owner, and hellos do not say which addresses a group has. So ARP and NDP decide. A *rival* is a member that
//! is heard with an address although it claims only other groups. It need not follow these rules itself.

use crate::election::HelloElection;
use crate::election::failure_detector::MAX_TIMEOUT;
use crate::election::fence_time::short_fence_time;
use crate::election::members::Member;
use crate::election::owner::RELEASE_TIMEOUT;
use crate::election::timers::Timer;
use crate::model::hello::{GroupId, SenderId};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::Role;
use types::state_machine::Time;

/// Time after which the node with the lower ID removes an address that a rival has, too. A member that has just taken over the same
/// group says so meanwhile.
const FIRST_YIELD_DELAY: Duration = Duration::from_millis(200);
/// The same for the node with the higher ID. It ends between two rounds of the other's probes, so that only one finds the address free.
const SECOND_YIELD_DELAY: Duration = Duration::from_millis(650);

/// Installed addresses that a rival was heard with, by their group and that rival.
pub(super) type Duplicates = BTreeMap<(GroupId, SenderId), BTreeMap<Vip, Duplicate>>;

/// An installed address that a rival was heard with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Duplicate {
    mac: MacAddress,
    yield_at: Time,
}

impl HelloElection {
    /// Returns the member at `mac` if it is a rival for `vip`, which it was heard with (E56).
    pub(super) fn rival(&self, now: Time, vip: Vip, mac: MacAddress) -> Option<&Member> {
        // All nodes have the same kube-proxy, so the kernels of the others answer without owning the address, too.
        if self.installed.answers_for_all_services {
            return None;
        }
        let group_id = self.owned_group_of_vip(vip)?;
        // The control-plane address and that of a node are left to any member that answers (E24).
        if self.desired.groups.get(&group_id)?.role != Role::Services
            || self.interface.nodes.contains(&vip.ip())
        {
            return None;
        }
        // The next announcement is seconds away, so lost hellos must not hide this one. `yield_duplicates` waits for a hello.
        let is_installed = self.held(group_id).is_some_and(|held| held.free_vips.contains(&vip));
        let is_heard = |member: &Member| {
            member.is_recently_heard(now) || is_installed && now < member.received_at + MAX_TIMEOUT
        };
        let mut rival = None;
        // A node may run several processes.
        for member in self.members.all().filter(|member| member.macs.contains(&mac)) {
            // Between two owners of one group the epoch decides (E21).
            if self.claims_group_of(member, vip)
                || self.may_be_releasing(now, group_id, vip, member)
            {
                return None;
            }
            if member.has_claims() && is_heard(member) && self.is_candidate(member, Role::Services)
            {
                rival = Some(member);
            }
        }
        rival
    }

    /// Returns whether `member` claims the group in which this node has put `vip`.
    pub(super) fn claims_group_of(&self, member: &Member, vip: Vip) -> bool {
        self.index.groups_of(vip).any(|group_id| member.claim_for(group_id).is_some())
    }

    /// Returns whether this node has got the group from `member` so recently that its kernel, or a switch in its name, may still answer.
    fn may_be_releasing(&self, now: Time, group_id: GroupId, vip: Vip, member: &Member) -> bool {
        let Some(state) = self.groups.get(&group_id) else { return false };
        let (Some(held), Some(previous)) = (state.held(), &state.observed_owner) else {
            return false;
        };
        // An address that is still probed may have stayed on that member, in another group (E59).
        held.free_vips.contains(&vip)
            && previous.owner == member.id
            && now < held.since + short_fence_time(self.options.interval) + RELEASE_TIMEOUT
    }

    /// Handles a probe for `ip` that the host at `mac` has sent to all. Two rivals that probe at the same time would both find the
    /// address free (RFC 5227 section 2.1.1), so the one with the lower ID waits (E56).
    pub(super) fn note_probe_of_rival(&mut self, now: Time, ip: IpAddr, mac: MacAddress) {
        let Ok(vip) = Vip::new(ip) else { return };
        if self.rival(now, vip, mac).is_some_and(|rival| self.our_id < rival.id) {
            self.address_probes.wait_for_rival(now, vip);
        }
    }

    /// Records that the rival at `mac` has `vip`, if this node has it installed as well (E57).
    pub(super) fn note_duplicate(&mut self, now: Time, vip: Vip, mac: MacAddress) {
        let Some(group_id) = self.owned_group_of_vip(vip) else { return };
        let is_installed = self.held(group_id).is_some_and(|held| held.free_vips.contains(&vip));
        if !is_installed {
            return;
        }
        let Some(rival_id) = self.rival(now, vip, mac).map(|member| member.id) else { return };
        // Both yield, since the rival may be of a version that never does. The second finds the address free, and announces it again.
        let delay = if self.our_id < rival_id { FIRST_YIELD_DELAY } else { SECOND_YIELD_DELAY };
        let yield_at = now + delay;
        let of_rival = self.duplicates.entry((group_id, rival_id)).or_default();
        of_rival.entry(vip).or_insert(Duplicate { mac, yield_at });
        self.timers.set_no_later(Timer::Yield, yield_at);
    }

    /// Handles a statement of `member` that it has or had the group: it was heard with the addresses as their owner, not as a rival.
    pub(super) fn forget_duplicates(&mut self, group_id: GroupId, member: SenderId) {
        self.duplicates.remove(&(group_id, member));
        if self.duplicates.is_empty() {
            self.timers.stop(Timer::Yield);
        }
    }

    /// Takes the addresses whose delay is over off the interface. They are probed like new ones then (E57).
    pub(super) fn yield_duplicates(&mut self, now: Time) {
        if !self.timers.is_expired(Timer::Yield, now) {
            return;
        }
        self.timers.stop(Timer::Yield);
        for ((group_id, rival_id), mut of_rival) in std::mem::take(&mut self.duplicates) {
            // A claim of the same group may be among those that have not arrived.
            if !self.members.get(rival_id).is_some_and(Member::has_all_claims) {
                continue;
            }
            of_rival.retain(|vip, duplicate| {
                if now < duplicate.yield_at {
                    return true;
                }
                let Some(rival) = self.rival(now, *vip, duplicate.mac) else { return false };
                // If its process has ended, its fence ends the duplicate.
                if !rival.is_recently_heard(now) {
                    duplicate.yield_at = now + FIRST_YIELD_DELAY;
                    return true;
                }
                self.probe_again(group_id, *vip);
                false
            });
            if let Some(next) = of_rival.values().map(|duplicate| duplicate.yield_at).min() {
                self.timers.set_no_later(Timer::Yield, next);
                self.duplicates.insert((group_id, rival_id), of_rival);
            }
        }
    }

    fn probe_again(&mut self, group_id: GroupId, vip: Vip) {
        let Some(held) = self.held_mut(group_id) else { return };
        held.free_vips.remove(&vip);
        // Clients may have learned the rival's address. The removal may be too short for the VIP manager to see it.
        held.announces_when_free = true;
        self.flags.vips_changed = true;
        self.flags.needs_address_check = true;
        self.flags.needs_evaluation = true;
    }
}
