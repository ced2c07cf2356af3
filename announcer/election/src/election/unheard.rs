//! Members whose hellos are missing, and that may have addresses which this node owns.
//!
//! Where multicast is lost, two owners find each other by hellos that are sent by unicast. The kernel of a process that restarts
//! reads no hellos: it answers until it hears the next announcement of one of its addresses.

use crate::election::HelloElection;
use crate::election::connectivity::WitnessStatus;
use crate::election::members::Member;
use std::time::Duration;
use types::kubernetes::Role;
use types::state_machine::Time;

/// Time between two rounds of hellos.
const UNHEARD_HELLO_INTERVAL: Duration = Duration::from_millis(100);
/// Limit of members in one round; more take turns.
const MAX_MEMBERS_PER_ROUND: usize = 4;
/// Number of owners from which on each sends less often, so that a lost node is not sent more hellos than a live one.
const OWNERS_AT_FULL_RATE: usize = 5;

/// State of the search for unheard members.
#[derive(Debug, Clone, Default)]
pub(super) struct UnheardMembers {
    /// No member is heard, and this node keeps groups whose Lease holder is on the other side of a split.
    pub(super) is_split_off: bool,
    /// Number of hellos so far; it decides whose turn it is.
    sent: usize,
    next_round_at: Option<Time>,
}

impl UnheardMembers {
    pub(super) const fn next_round_at(&self) -> Option<Time> {
        self.next_round_at
    }
}

impl HelloElection {
    /// Lets an owner send hellos to overdue members, if a round is due (E3).
    pub(super) fn call_unheard_members(&mut self, now: Time) {
        if self.unheard.next_round_at.is_some_and(|at| now < at) {
            return;
        }
        self.unheard.next_round_at = None;
        let is_alone = !self.members.has_live(now);
        self.unheard.is_split_off &= is_alone;
        if !self.is_settled(now) || self.index.owned.is_empty() {
            return;
        }
        let macs = Vec::from_iter(self.overdue_members(now).map(|member| member.mac));
        if macs.is_empty() && !self.unheard.is_split_off {
            return;
        }
        let witness_status = self.connectivity.witness_status(now, Time::START);
        if is_alone && witness_status != WitnessStatus::Confirmed {
            // If the Lease comes to name another node, a witness decides whether this one keeps its groups.
            self.ask_witnesses(now);
        }
        let first = self.unheard.sent.checked_rem(macs.len()).unwrap_or(0);
        for mac in macs.iter().cycle().skip(first).take(macs.len().min(MAX_MEMBERS_PER_ROUND)) {
            self.hello_queue.queue_answer(*mac, None);
            self.unheard.sent = self.unheard.sent.wrapping_add(1);
        }
        let owners = self.members.live(now).filter(|member| member.has_claims()).count();
        let factor = u32::try_from(1 + owners / OWNERS_AT_FULL_RATE).unwrap_or(1);
        self.unheard.next_round_at = Some(now + UNHEARD_HELLO_INTERVAL * factor);
    }

    /// Returns the candidates whose next hello should have come. Their timeout is no measure: that of an idle one is seconds.
    fn overdue_members(&self, now: Time) -> impl Iterator<Item = &Member> {
        self.members.all().filter(move |member| {
            now > member.next_hello_at() + UNHEARD_HELLO_INTERVAL && self.is_peer(member)
        })
    }

    /// Returns whether `member` is a candidate for any of the same groups.
    fn is_peer(&self, member: &Member) -> bool {
        self.is_candidate(member, Role::Services) || self.is_candidate(member, Role::ControlPlane)
    }
}
