//! Builds and sends hellos: by multicast when one is due or there is news, by unicast as an answer.

use crate::election::{ElectionEvent, HelloElection, OurRole, Output, UNFENCED_LIFETIME};
use crate::model::hello::{
    Epoch, GroupId, Hello, HelloKind, ReportedState, STATEMENTS_PER_HELLO, SenderId, Statement,
};
use crate::model::vip_groups::{RESTART_TIME, TakeoverReason};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::MacAddress;
use types::state_machine::Time;

/// Limit of members listed as heard in a hello.
const MAX_HEARD_LIST: usize = 64;
/// Limit of members that are told by unicast of the takeover of a group without owner.
const MAX_TAKEOVER_UNICASTS: usize = 8;
/// Shortest hello interval for each member with a short one: together they stay below 1,000 hellos a second.
const MIN_INTERVAL_PER_SENDER: Duration = Duration::from_millis(1);
/// Interval of probes while nothing is received on the segment.
const ISOLATION_PROBE_INTERVAL: Duration = Duration::from_millis(100);

impl HelloElection {
    /// Sends all hellos that are due.
    pub(super) fn send_due_hellos(&mut self, now: Time, outputs: &mut Vec<Output>) {
        if !self.can_send() {
            return;
        }
        if self.hello_queue.is_hello_request_pending() {
            outputs.extend(self.witnesses.ask(&self.interface.gateways, &self.interface.nodes));
        }
        let hello_interval = self.hello_interval(now);
        for _ in 0..self.hello_queue.due_hellos(now, hello_interval) {
            let owned = self.owned_groups();
            let is_last = self.hello_queue.take_goodbye();
            let mut new_hello =
                self.new_hello(now, if is_last { Duration::ZERO } else { hello_interval });
            new_hello.sequence = self.hello_queue.next_multicast_sequence();
            let page = self.hello_queue.next_groups(&owned);
            new_hello.statements = statements(&page, |group_id| self.statement_for(now, group_id));
            new_hello.kind = self.hello_kind(is_last);
            for mac in self.unicast_targets(now, &new_hello) {
                outputs.push(Output::SendHello { hello: new_hello.clone(), to: Some(mac) });
            }
            outputs.push(Output::SendHello { hello: new_hello, to: None });
            if self.is_restarting(now) {
                self.count_restart_hello();
            }
        }
        for (mac, groups) in self.hello_queue.take_answers() {
            outputs.extend(self.unicast_answers(now, hello_interval, mac, &groups));
        }
        if self.desired.shutting_down && self.owns_nothing() && self.hello_queue.has_sent_changes()
        {
            self.hello_queue.queue_goodbye();
        }
        self.hello_queue.prune_releases();
    }

    /// Returns hellos for one member. Without requested groups, they state as many owned groups as fit into one hello.
    fn unicast_answers(
        &mut self,
        now: Time,
        hello_interval: Duration,
        mac: MacAddress,
        groups: &BTreeSet<GroupId>,
    ) -> Vec<Output> {
        let mut new_hello = self.new_hello(now, hello_interval);
        let max_statements = STATEMENTS_PER_HELLO;
        let page: Vec<GroupId> = if groups.is_empty() {
            self.owned_groups().into_iter().take(max_statements).collect()
        } else {
            groups.iter().copied().collect()
        };
        let mut outputs = Vec::new();
        for part in page.chunks(max_statements) {
            new_hello.sequence = self.hello_queue.next_unicast_sequence();
            new_hello.statements = statements(part, |group_id| self.statement_for(now, group_id));
            outputs.push(Output::SendHello { hello: new_hello.clone(), to: Some(mac) });
        }
        if outputs.is_empty() {
            new_hello.sequence = self.hello_queue.next_unicast_sequence();
            outputs.push(Output::SendHello { hello: new_hello, to: Some(mac) });
        }
        outputs
    }

    fn hello_kind(&mut self, is_last: bool) -> HelloKind {
        if is_last || self.desired.shutting_down {
            HelloKind::Goodbye
        } else if self.hello_queue.take_hello_request() {
            HelloKind::Solicit
        } else {
            HelloKind::Regular
        }
    }

    /// Returns a hello without statements.
    fn new_hello(&mut self, now: Time, hello_interval: Duration) -> Hello {
        let heard = self.members.all().filter(|(_, member)| member.is_received(now));
        let heard: Vec<SenderId> = heard.map(|(id, _)| id).take(MAX_HEARD_LIST).collect();
        Hello {
            sender: self.settings.sender.clone(),
            process_start: self.settings.process_start,
            sequence: 0,
            interval: hello_interval,
            health: self.desired.health,
            candidate_groups: self.desired.candidate_groups,
            kind: HelloKind::Regular,
            macs: self.interface.mac.into_iter().collect(),
            recent_senders: heard,
            owned_count: u32::try_from(self.owned_groups().len()).unwrap_or(u32::MAX),
            statements: Vec::new(),
            forwarding: None,
            answer_time: Some(if self.is_restarting(now) {
                RESTART_TIME
            } else if self.installed.unfenced {
                UNFENCED_LIFETIME
            } else {
                self.settings.fence_time
            }),
        }
    }

    /// Returns the current statement about a group, if there is any.
    fn statement_for(&self, now: Time, group_id: GroupId) -> Option<Statement> {
        let state = self.groups.get(&group_id);
        if let Some(owned_groups) = state.and_then(|state| state.held()) {
            let reported_state = match &owned_groups.handover {
                Some(handover) => ReportedState::HandingOver(handover.to.id()),
                None if owned_groups.all_installed => ReportedState::Owned,
                None => ReportedState::Acquiring,
            };
            return Some(Statement {
                group: group_id,
                epoch: owned_groups.epoch,
                state: reported_state,
            });
        }
        if let Some(epoch) = self.hello_queue.released(group_id) {
            return Some(Statement { group: group_id, epoch, state: ReportedState::Released });
        }
        let (_, claimant, member_claim) = self.members.claimant(group_id, now)?;
        let heard_of = Statement {
            group: group_id,
            epoch: member_claim.epoch,
            state: ReportedState::NotOwned,
        };
        (!claimant.is_silent(now)).then_some(heard_of)
    }

    fn owned_groups(&self) -> BTreeSet<GroupId> {
        let owned_groups = self.groups.iter().filter(|(_, state)| state.held().is_some());
        owned_groups.map(|(group_id, _)| *group_id).collect()
    }

    fn owns_nothing(&self) -> bool {
        self.groups.values().all(|state| matches!(state.our_role, OurRole::NotOwner))
    }

    /// Returns the hello interval of a node that owns nothing; `None` for an owner.
    fn idle_interval(&self) -> Option<Duration> {
        let idle_interval = if self.timers.has_first_rank {
            FIRST_RANK_HELLO_INTERVAL
        } else {
            IDLE_HELLO_INTERVAL
        };
        self.owns_nothing().then_some(idle_interval)
    }

    /// Returns the current hello interval, for status output.
    pub(super) fn current_interval(&self) -> Duration {
        self.settings.interval.max(self.idle_interval().unwrap_or(self.timers.raised_interval))
    }

    /// Returns the hello interval: the configured one for an owner, longer where many members send.
    fn hello_interval(&mut self, now: Time) -> Duration {
        let hello_interval = self.settings.interval;
        if let Some(idle_interval) = self.idle_interval() {
            return hello_interval.max(idle_interval);
        }
        let has_short_interval = |it: &crate::election::members::Member| {
            it.interval < FIRST_RANK_HELLO_INTERVAL && !it.is_silent(now)
        };
        let senders =
            self.members.all().filter(|(_, member)| has_short_interval(member)).count() + 1;
        let shortest =
            MIN_INTERVAL_PER_SENDER.saturating_mul(u32::try_from(senders).unwrap_or(u32::MAX));
        let raised_interval = shortest.max(hello_interval);
        if self.timers.raised_interval != raised_interval && raised_interval > hello_interval {
            self.events.push(ElectionEvent::HelloIntervalRaised(raised_interval));
        }
        self.timers.raised_interval = raised_interval;
        raised_interval
    }

    /// Returns the members that get the hello by unicast as well: live ones that do not receive ours, and, with a hello
    /// request, those whose silence is being investigated. Only multicast may be lost; then other nodes would take the
    /// same group without owner, so some of them are told of such a takeover, too.
    fn unicast_targets(&self, now: Time, hello: &Hello) -> BTreeSet<MacAddress> {
        let not_receiving =
            self.members.all().filter(|(_, it)| !it.receives_us && !it.is_silent(now));
        let probed = self.kernel_probes.keys().filter(|_| hello.kind == HelloKind::Solicit);
        let suspects = probed.filter_map(|id| Some((*id, self.members.get(*id)?)));
        let acquired = hello.statements.iter().filter(|it| it.state == ReportedState::Acquiring);
        let mut acquired = acquired.filter_map(|it| self.groups.get(&it.group)?.held());
        let takes_unowned = acquired.any(|held| {
            matches!(held.reason, TakeoverReason::Unowned | TakeoverReason::OwnerSilent(_))
                && now.since(held.since) < self.settings.interval
        });
        let others = self.members.all().take(if takes_unowned { MAX_TAKEOVER_UNICASTS } else { 0 });
        not_receiving.chain(suspects).chain(others).map(|(_, member)| member.mac).collect()
    }

    /// Probes a silent segment, and releases everything when this node is isolated.
    pub(super) fn check_isolation(&mut self, now: Time, outputs: &mut Vec<Output>) {
        if self.members.expire_members(now) {
            self.timers.needs_evaluation = true;
        }
        if self.owns_nothing() || self.desired.is_single_node || !self.connectivity.needs_probe(now)
        {
            return;
        }
        if now >= self.timers.isolation_probe_at {
            self.timers.isolation_probe_at = now + ISOLATION_PROBE_INTERVAL;
            outputs.extend(self.witnesses.ask(&self.interface.gateways, &self.interface.nodes));
            self.hello_queue.request_hellos(now, ISOLATION_PROBE_INTERVAL);
        }
        if !self.connectivity.is_timed_out(now) {
            return;
        }
        let owned_groups = self.owned_groups();
        let released: Vec<GroupId> = owned_groups
            .into_iter()
            .filter(|group_id| !self.lease_confirms_ownership(now, *group_id))
            .collect();
        for group_id in released {
            self.connectivity.set_isolated();
            self.release(now, group_id, super::ReleaseReason::Isolated);
        }
    }

    /// Releases everything if this node receives members, but neither they nor the gateway receive it. It would hold the
    /// Lease, and a member that hears no other one leaves the addresses to the holder.
    pub(super) fn check_one_way_link(&mut self, now: Time, outputs: &mut Vec<Output>) {
        let live = || self.members.all().filter(|(_, member)| member.is_received(now));
        let is_unheard = live().next().is_some() && live().all(|(_, member)| !member.receives_us);
        let was_delayed = now < self.timers.grace_until;
        if !is_unheard
            || was_delayed
            || self.desired.is_single_node
            || self.interface.gateways.is_empty()
            || self.owns_nothing()
        {
            self.timers.unheard_since = None;
            return;
        }
        let since = *self.timers.unheard_since.get_or_insert(now);
        let (needs_probe, _) = self.connectivity.lacks_witness(now, since);
        // As of the timeout before this one, so that hosts were asked even where hellos are seconds apart.
        let (_, is_timed_out) = self.connectivity.lacks_witness(self.timers.last_timeout_at, since);
        if is_timed_out {
            self.timers.unheard_since = None;
            self.connectivity.forget_witnesses();
            self.release_all(now, &super::ReleaseReason::Isolated);
        } else if needs_probe && now >= self.timers.isolation_probe_at {
            self.timers.isolation_probe_at = now + ISOLATION_PROBE_INTERVAL;
            outputs.extend(self.witnesses.ask(&self.interface.gateways, &self.interface.nodes));
        }
    }

    /// Returns the time of the next probe of a silent segment.
    pub(super) fn next_isolation_probe(&self, now: Time) -> Option<Time> {
        let needs_probe = !self.owns_nothing()
            && !self.desired.is_single_node
            && self.connectivity.needs_probe(now);
        needs_probe.then_some(self.timers.isolation_probe_at)
    }
}

// Schedule and contents of hellos: changes are sent at once and repeated three times, all owned groups are sent in
// rotation.

/// Number of times that a change is sent, in case a hello is lost.
const CHANGE_REPEATS: u8 = 3;
/// Limit of hellos sent at a time.
const MAX_HELLOS_AT_ONCE: usize = 64;
/// Hello interval of a node that owns nothing and has no first rank.
const IDLE_HELLO_INTERVAL: Duration = Duration::from_secs(1);
/// Hello interval of a node that owns nothing and has the first rank for a group. With two nodes, the owner then never
/// waits a second for a hello, which would make it suspect its own link. When it matters whether another node is alive,
/// a hello request finds out.
const FIRST_RANK_HELLO_INTERVAL: Duration = Duration::from_millis(400);
/// Limit of groups stated to one member at a time.
const MAX_GROUPS_PER_ANSWER: usize = 256;

/// State of the hello sender.
#[derive(Debug, Clone, Default)]
pub(super) struct HelloQueue {
    sequence: u64,
    /// Time of the next hello.
    next_hello_at: Time,
    /// Groups with a changed statement, and how many times it still has to be sent.
    changed: BTreeMap<GroupId, u8>,
    /// Groups that this node released, after their addresses have left the interface.
    released: BTreeMap<GroupId, Epoch>,
    /// Last group of the rotation.
    last_in_rotation: Option<GroupId>,
    /// Members to answer by unicast, and the groups to state.
    answers: BTreeMap<MacAddress, BTreeSet<GroupId>>,
    urgent: bool,
    /// Time of the last hello request, and its state.
    hello_request: Option<(Time, HelloRequestState)>,
    goodbye: Option<GoodbyeState>,
}

/// State of a request for hellos of all members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HelloRequestState {
    Pending,
    Sent,
}

/// State of the last hello before the process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum GoodbyeState {
    Pending,
    Sent,
}

impl HelloQueue {
    /// Queues the changed statement about a group.
    pub(super) fn queue_statement(&mut self, group_id: GroupId) {
        self.changed.insert(group_id, CHANGE_REPEATS);
        self.urgent = true;
    }

    /// Queues "released" for a group that this node owned in `epoch`; its addresses have left the interface.
    pub(super) fn queue_release(&mut self, group_id: GroupId, epoch: Epoch) {
        self.released.insert(group_id, epoch);
        self.queue_statement(group_id);
    }

    fn released(&self, group_id: GroupId) -> Option<Epoch> {
        self.released.get(&group_id).copied()
    }

    /// Cancels "released": this node owns the group again.
    pub(super) fn cancel_release(&mut self, group_id: GroupId) {
        self.released.remove(&group_id);
    }

    /// Queues an answer to the member at `mac`, with a statement about the group if there is one.
    pub(super) fn queue_answer(&mut self, mac: MacAddress, group_id: Option<GroupId>) {
        let groups = self.answers.entry(mac).or_default();
        if groups.len() < MAX_GROUPS_PER_ANSWER {
            groups.extend(group_id);
        }
    }

    /// Requests a hello from all members, at most once in each `interval`.
    pub(super) fn request_hellos(&mut self, now: Time, interval: Duration) {
        if self.hello_request.is_none_or(|(at, _)| now.since(at) >= interval) {
            self.hello_request = Some((now, HelloRequestState::Pending));
            self.urgent = true;
        }
    }

    /// Returns whether the next hello has to request hellos; true once for each request.
    fn take_hello_request(&mut self) -> bool {
        let Some((_, hello_request)) = &mut self.hello_request else { return false };
        std::mem::replace(hello_request, HelloRequestState::Sent) == HelloRequestState::Pending
    }

    fn is_hello_request_pending(&self) -> bool {
        self.hello_request
            .is_some_and(|(_, hello_request)| hello_request == HelloRequestState::Pending)
    }

    /// Makes the next hello the last one.
    fn queue_goodbye(&mut self) {
        if self.goodbye.is_none() {
            self.goodbye = Some(GoodbyeState::Pending);
            self.urgent = true;
        }
    }

    /// Returns whether the next hello is the last one; true once.
    fn take_goodbye(&mut self) -> bool {
        let is_due = self.goodbye == Some(GoodbyeState::Pending);
        if is_due {
            self.goodbye = Some(GoodbyeState::Sent);
        }
        is_due
    }

    pub(super) fn has_sent_goodbye(&self) -> bool {
        self.goodbye == Some(GoodbyeState::Sent)
    }

    /// Sends a hello at the next opportunity, even if none is due.
    pub(super) fn send_now(&mut self) {
        self.urgent = true;
    }

    fn take_answers(&mut self) -> BTreeMap<MacAddress, BTreeSet<GroupId>> {
        std::mem::take(&mut self.answers)
    }

    /// Returns the sequence number of the next multicast hello.
    const fn next_multicast_sequence(&mut self) -> u64 {
        let round = (self.sequence >> Hello::UNICAST_SEQUENCE_BITS).saturating_add(1);
        self.sequence = round << Hello::UNICAST_SEQUENCE_BITS;
        self.sequence
    }

    /// Returns the sequence number of the next unicast hello, which is no gap for other members.
    const fn next_unicast_sequence(&mut self) -> u64 {
        let next_sequence = self.sequence.saturating_add(1);
        if next_sequence >> Hello::UNICAST_SEQUENCE_BITS
            == self.sequence >> Hello::UNICAST_SEQUENCE_BITS
        {
            self.sequence = next_sequence;
        }
        self.sequence
    }

    /// Returns the number of multicast hellos to send at `now`, with this `interval` between them; mostly zero.
    fn due_hellos(&mut self, now: Time, interval: Duration) -> usize {
        // The interval may have become shorter since the next hello was scheduled.
        self.next_hello_at = self.next_hello_at.min(now + interval);
        let unsent =
            self.changed.values().filter(|remaining| **remaining == CHANGE_REPEATS).count();
        let pages = unsent.div_ceil(STATEMENTS_PER_HELLO).min(MAX_HELLOS_AT_ONCE);
        let count = if now >= self.next_hello_at { pages.max(1) } else { pages };
        let count = if std::mem::take(&mut self.urgent) { count.max(1) } else { count };
        if count > 0 {
            self.next_hello_at = now + interval;
        }
        count
    }

    pub(super) fn next_hello_at(&self, now: Time) -> Time {
        if self.urgent || !self.answers.is_empty() { now } else { self.next_hello_at }
    }

    /// Returns the groups to state in the next hello: changed ones first, then the rotation of `owned`.
    fn next_groups(&mut self, owned: &BTreeSet<GroupId>) -> Vec<GroupId> {
        let mut unsent: Vec<_> =
            self.changed.iter().map(|(group_id, remaining)| (*remaining, *group_id)).collect();
        unsent.sort_by(|a, b| b.cmp(a));
        let mut next_groups: Vec<GroupId> =
            unsent.into_iter().take(STATEMENTS_PER_HELLO).map(|(_, group_id)| group_id).collect();
        for group_id in &next_groups {
            let remaining = self.changed.get_mut(group_id).map(|remaining| {
                *remaining = remaining.saturating_sub(1);
                *remaining
            });
            if remaining == Some(0) {
                self.changed.remove(group_id);
            }
        }
        let stated: BTreeSet<_> = next_groups.iter().copied().collect();
        let after = self
            .last_in_rotation
            .map(|last_in_rotation| GroupId(last_in_rotation.0.saturating_add(1)));
        let following = owned.range(after.unwrap_or(GroupId(0))..).chain(owned.iter());
        let free_slots = STATEMENTS_PER_HELLO.saturating_sub(next_groups.len()).min(owned.len());
        let rotation: Vec<GroupId> = following
            .copied()
            .filter(|group_id| !stated.contains(group_id))
            .take(free_slots)
            .collect();
        self.last_in_rotation = rotation.last().copied().or(self.last_in_rotation);
        for group_id in rotation {
            if !next_groups.contains(&group_id) {
                next_groups.push(group_id);
            }
        }
        next_groups
    }

    /// Forgets releases that were sent often enough.
    fn prune_releases(&mut self) {
        self.released.retain(|group_id, _| self.changed.contains_key(group_id));
    }

    /// Returns whether every change was sent at least once.
    fn has_sent_changes(&self) -> bool {
        self.changed.values().all(|remaining| *remaining < CHANGE_REPEATS)
    }
}

/// Returns the statements of the groups that have one.
fn statements(
    page: &[GroupId],
    statement: impl Fn(GroupId) -> Option<Statement>,
) -> Vec<Statement> {
    page.iter().filter_map(|group_id| statement(*group_id)).collect()
}
