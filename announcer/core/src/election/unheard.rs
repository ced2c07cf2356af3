//! Nodes whose hellos are missing, and whose kernels may answer for addresses that this node owns.
//!
//! ```text
//!   owner                     "who has it?" -------------> announces again
//!   kernel without a process                 answers                         hears that, and falls silent
//! ```
//!
//! The kernel of a process that restarts answers until it hears another host with one of its addresses. If the first
//! announcements of a new owner were lost, or the segment was split, the periodic ones would come seconds apart, and may be
//! lost as well. So an owner asks those nodes for its addresses, and announces at once when one answers. It cannot know which
//! of them restarts, or has which address: the hellos that said so may have been lost, too.
//!
//! Where multicast is lost, this is also how two owners find each other again: a member answers the announcement with a hello.

use crate::election::connectivity::WitnessStatus;
use crate::election::members::Member;
use crate::election::{GroupState, HelloElection, Output};
use crate::model::vip_groups::RESTART_TIME;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::hash::hash64;
use types::kubernetes::Role;
use types::state_machine::Time;

/// Time between two rounds of probes, and the shortest between two announcements that answers cause.
const UNHEARD_PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Limit of probes for addresses in one round; more nodes and groups take turns.
const MAX_PROBES_PER_ROUND: usize = 4;
/// Pause after an announcement for each address of the group, since all of them are announced together.
const ANNOUNCE_INTERVAL_PER_VIP: Duration = Duration::from_millis(10);
/// Number of announcements from which on a kernel that goes on answering has no fence: kube-proxy in mode ipvs gives it all
/// addresses.
const MAX_QUICK_ANNOUNCEMENTS: u32 = 40;
/// Time between two announcements after that.
const SLOW_ANNOUNCE_INTERVAL: Duration = Duration::from_secs(3);
/// Time without an announcement after which they are counted anew.
const ANNOUNCEMENT_COUNT_TTL: Duration = Duration::from_secs(10);

/// State of the probes of unheard nodes.
#[derive(Debug, Clone, Default)]
pub(super) struct UnheardProbes {
    /// Hardware addresses of the nodes that were unheard in the last round.
    macs: BTreeSet<MacAddress>,
    /// No member is heard, and this node keeps groups whose Lease holder is on the other side of a split.
    pub(super) is_split_off: bool,
    rounds: usize,
    next_round_at: Option<Time>,
    announcements: u32,
    next_announcement_at: Time,
}

impl UnheardProbes {
    pub(super) const fn next_round_at(&self) -> Option<Time> {
        self.next_round_at
    }

    /// Returns the numbers below `count` whose turn it is in this round.
    fn indices_for_this_round(&self, count: usize) -> impl Iterator<Item = usize> + use<> {
        let first = self.rounds.wrapping_mul(MAX_PROBES_PER_ROUND).checked_rem(count).unwrap_or(0);
        (first..count).chain(0..first).take(MAX_PROBES_PER_ROUND)
    }

    /// Returns whether a group of so many addresses may be announced now, and counts that.
    fn try_reserve_announcement(&mut self, now: Time, vip_count: usize) -> bool {
        if now < self.next_announcement_at {
            return false;
        }
        if now.since(self.next_announcement_at) > ANNOUNCEMENT_COUNT_TTL {
            self.announcements = 0;
        }
        self.announcements = self.announcements.saturating_add(1);
        let shortest = if self.announcements < MAX_QUICK_ANNOUNCEMENTS {
            // The answer of the next round may come a little sooner than this one did.
            UNHEARD_PROBE_INTERVAL * 9 / 10
        } else {
            SLOW_ANNOUNCE_INTERVAL
        };
        let vip_count = u32::try_from(vip_count).unwrap_or(u32::MAX);
        self.next_announcement_at =
            now + shortest.max(ANNOUNCE_INTERVAL_PER_VIP.saturating_mul(vip_count));
        true
    }
}

impl HelloElection {
    /// Asks unheard nodes for the addresses of owned groups, if a round is due (E27).
    pub(super) fn probe_unheard_nodes(&mut self, now: Time, outputs: &mut Vec<Output>) {
        if self.unheard.next_round_at.is_some_and(|at| now < at) {
            return;
        }
        self.unheard.next_round_at = None;
        self.unheard.macs.clear();
        let has_unknown_nodes = self.has_unknown_nodes(now);
        self.unheard.is_split_off = self.unheard.is_split_off && !self.members.has_live(now);
        let misses_members =
            self.unheard.is_split_off || self.overdue_members(now).next().is_some();
        if !self.is_settled(now) || !(has_unknown_nodes || misses_members) {
            return;
        }
        let samples = self.sample_owned_vips();
        if samples.is_empty() {
            return;
        }
        let lacks_witness =
            self.connectivity.witness_status(now, Time::START) != WitnessStatus::Confirmed;
        if misses_members && lacks_witness && !self.members.has_live(now) {
            // If the Lease comes to name another node, a witness decides whether this one keeps its groups.
            outputs.extend(
                self.witnesses.next_probes(&self.interface.gateways, &self.interface.nodes),
            );
        }
        let mut macs: BTreeSet<_> = self.overdue_members(now).map(|member| member.mac).collect();
        if has_unknown_nodes {
            macs.extend(self.probe_for_unknown_node_macs(outputs));
        }
        for turn in self.unheard.indices_for_this_round(macs.len().saturating_mul(samples.len())) {
            let (ip, mac) =
                (samples.get(turn % samples.len()), macs.iter().nth(turn / samples.len()));
            outputs
                .extend(ip.zip(mac).map(|(ip, mac)| Output::SendProbe { ip: *ip, to: Some(*mac) }));
        }
        self.unheard.macs = macs;
        self.unheard.rounds = self.unheard.rounds.wrapping_add(1);
        self.unheard.next_round_at = Some(now + UNHEARD_PROBE_INTERVAL);
    }

    /// Handles an answer for `vip`: announces its group again if this node owns it, and the answer is from an unheard node.
    pub(super) fn on_unheard_answer(&mut self, now: Time, vip: Vip, mac: MacAddress) {
        if !self.unheard.macs.contains(&mac) {
            return;
        }
        let Some(group_id) = self.owned_group_of_vip(vip) else { return };
        self.on_contested(now, group_id);
        let Some(held) = self.groups.get_mut(&group_id).and_then(GroupState::held_mut) else {
            return;
        };
        if held.free_vips.contains(&vip)
            && self.unheard.try_reserve_announcement(now, held.free_vips.len())
        {
            held.announce_generation = held.announce_generation.saturating_add(1);
            self.flags.owned_changed = true;
            self.flags.needs_evaluation = true;
        }
    }

    /// Returns one installed address of each owned group. It differs from round to round: the kernel of another node
    /// may have only some of them.
    fn sample_owned_vips(&self) -> Vec<IpAddr> {
        let vips = self.groups.values().filter_map(|state| Some(&state.held()?.free_vips));
        // In no fixed order, which could be in step with the turns of groups and nodes.
        let pick = usize::try_from(
            hash64(&u64::try_from(self.unheard.rounds).unwrap_or(0).to_be_bytes()) >> 48,
        )
        .unwrap_or(0);
        vips.filter_map(|vips| Some(vips.iter().nth(pick.checked_rem(vips.len())?)?.ip())).collect()
    }

    /// Returns the candidates whose next hello should have come. Their timeout is no measure: that of an idle one is seconds.
    fn overdue_members(&self, now: Time) -> impl Iterator<Item = &Member> {
        self.members.all().filter(move |member| {
            now > member.next_hello_at() + UNHEARD_PROBE_INTERVAL && self.is_peer(member)
        })
    }

    /// Returns whether `member` is a candidate for any of the same groups.
    fn is_peer(&self, member: &Member) -> bool {
        self.is_candidate(member, Role::Services) || self.is_candidate(member, Role::ControlPlane)
    }

    /// Returns whether there is a node of which no hello is known, and whose process may have ended before this one began to
    /// listen.
    fn has_unknown_nodes(&self, now: Time) -> bool {
        if now >= self.connectivity.listening_since() + RESTART_TIME {
            return false;
        }
        let ipv4_nodes = self.interface.nodes.iter().filter(|ip| ip.is_ipv4()).count();
        let nodes = ipv4_nodes.max(self.interface.nodes.len().saturating_sub(ipv4_nodes));
        nodes > self.members.all().filter(|member| self.is_peer(member)).count()
    }

    /// Returns the hardware addresses of nodes that are no members, and asks for some of those that are not known.
    fn probe_for_unknown_node_macs(&self, outputs: &mut Vec<Output>) -> Vec<MacAddress> {
        let nodes = self.interface.nodes.iter().copied();
        let unresolved: Vec<_> =
            nodes.clone().filter(|ip| self.node_macs.get(*ip).is_none()).collect();
        let asked = self
            .unheard
            .indices_for_this_round(unresolved.len())
            .filter_map(|turn| unresolved.get(turn));
        outputs.extend(asked.map(|ip| Output::SendProbe { ip: *ip, to: None }));
        let peers = self.members.all().filter(|member| self.is_peer(member));
        let known: BTreeSet<_> = peers.flat_map(|member| &member.macs).collect();
        nodes.filter_map(|ip| self.node_macs.get(ip)).filter(|mac| !known.contains(mac)).collect()
    }
}
