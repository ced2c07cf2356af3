//! Builds and sends hellos: by multicast when one is due or there is news, by unicast as an answer.

use crate::election::connectivity::WitnessStatus;
use crate::election::failure_detector::TIMEOUT_INTERVALS;
use crate::election::frame::MAX_MACS;
use crate::election::hello_budget::{UnicastBudget, request_interval};
use crate::election::members::Member;
use crate::election::timers::Timer;
use crate::election::{ElectionEvent, HelloElection, Output, ReleaseReason};
use crate::model::hello::{
    Epoch, GroupId, Hello, HelloKind, ReportedState, STATEMENTS_PER_HELLO, SenderId, Statement,
};
use crate::model::lifetime::UNFENCED_LIFETIME;
use crate::model::segment_size::is_large_segment;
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
/// Limit of that interval: the short fence time must not end between two hellos.
const MAX_SHARED_INTERVAL: Duration = Duration::from_millis(400);
/// Interval of probes while nothing is received on the segment.
const ISOLATION_PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// Number of times that a change is sent, in case a hello is lost.
const CHANGE_REPEATS: u8 = 3;
/// Limit of hellos sent at a time.
const MAX_HELLOS_AT_ONCE: usize = 64;
/// Hello interval of a node that owns nothing and has no first rank.
const IDLE_HELLO_INTERVAL: Duration = Duration::from_secs(1);
/// Hello interval of a node that owns nothing and has the first rank for a group. With two nodes, the owner then never
/// waits a second for a hello, which would make it suspect its own interface. When it matters whether another node is alive,
/// a hello request finds out.
const FIRST_RANK_HELLO_INTERVAL: Duration = Duration::from_millis(400);
/// Limit of groups stated to one member at a time.
const MAX_GROUPS_PER_ANSWER: usize = 256;

impl HelloElection {
    /// Sends all hellos that are due.
    pub(super) fn send_due_hellos(&mut self, now: Time, outputs: &mut Vec<Output>) {
        if !self.can_send() {
            return;
        }
        if self.hello_queue.is_hello_request_pending() {
            self.ask_witnesses(now);
        }
        let hello_interval = self.update_hello_interval();
        for _ in 0..self.hello_queue.take_due_hello_count(now, hello_interval) {
            let is_last = self.hello_queue.take_goodbye();
            let mut hello =
                self.new_hello(now, if is_last { Duration::ZERO } else { hello_interval });
            hello.sequence = self.hello_queue.next_multicast_sequence();
            let page = self.hello_queue.take_next_group_page(&self.index.owned);
            hello.statements = statements(&page, |group_id| self.statement_for(now, group_id));
            hello.kind = self.take_hello_kind(is_last);
            for mac in self.unicast_targets(now, &hello) {
                if self.take_unicast_budget(now) {
                    outputs.push(Output::SendHello { hello: hello.clone(), to: Some(mac) });
                }
            }
            if hello.kind == HelloKind::Solicit {
                self.request_hellos_from_suspects(now);
            }
            outputs.push(Output::SendHello { hello, to: None });
            self.hello_queue.previous_hello_at = now;
            if self.is_restarting(now) {
                self.count_restart_hello(now);
            }
        }
        for (mac, unicast) in self.hello_queue.take_unicasts() {
            self.send_unicast_hellos(now, hello_interval, mac, &unicast, outputs);
        }
        if self.desired.shutting_down && self.owns_nothing() && self.hello_queue.has_sent_changes()
        {
            self.hello_queue.queue_goodbye();
        }
        self.hello_queue.prune_releases();
    }

    /// Returns the shortest time between two requests to all members (E3).
    pub(super) fn request_interval(&self) -> Duration {
        request_interval(self.options.interval, self.members.count())
    }

    /// Counts a hello by unicast if the budget allows it.
    fn take_unicast_budget(&mut self, now: Time) -> bool {
        self.hello_queue.unicast_budget.take(now, self.options.interval, self.members.count())
    }

    /// Returns whether a hello of this process is so late at `now` that members may probe its kernel (E14).
    pub(super) fn is_hello_late(&self, now: Time) -> bool {
        now > self.hello_queue.next_hello_at + self.options.interval / 2
    }

    /// Returns whether a request for hellos of the member `id` needs an answer by unicast (E3).
    pub(super) fn should_answer(&self, id: SenderId, is_unicast: bool) -> bool {
        // The hellos that many owners send anyway tell a member that hears them all that it needs.
        let is_one_of_many_owners = !self.owns_nothing() && is_large_segment(self.owner_count());
        let is_heard = self.members.get(id).is_some_and(|member| member.receives_us);
        is_unicast || !is_one_of_many_owners || !is_heard
    }

    /// Sends hellos to one member. Without requested groups, they state as many owned groups as fit into one hello.
    fn send_unicast_hellos(
        &mut self,
        now: Time,
        hello_interval: Duration,
        mac: MacAddress,
        unicast: &QueuedUnicast,
        outputs: &mut Vec<Output>,
    ) {
        let groups: Vec<GroupId> = if unicast.groups.is_empty() {
            self.index.owned.iter().copied().take(STATEMENTS_PER_HELLO).collect()
        } else {
            unicast.groups.iter().copied().collect()
        };
        let mut pages = Vec::from_iter(groups.chunks(STATEMENTS_PER_HELLO));
        if pages.is_empty() {
            pages.push(&[]);
        }
        for page in pages {
            if !self.take_unicast_budget(now) {
                return;
            }
            let mut hello = self.new_hello(now, hello_interval);
            hello.sequence = self.hello_queue.next_unicast_sequence();
            hello.statements = statements(page, |group_id| self.statement_for(now, group_id));
            if unicast.is_request {
                hello.kind = HelloKind::Solicit;
            }
            outputs.push(Output::SendHello { hello, to: Some(mac) });
        }
    }

    fn take_hello_kind(&mut self, is_last: bool) -> HelloKind {
        if is_last || self.desired.shutting_down {
            HelloKind::Goodbye
        } else if self.hello_queue.take_hello_request() {
            HelloKind::Solicit
        } else {
            HelloKind::Regular
        }
    }

    /// Returns the interval that hellos state. On a bond it is longer than the real one, so that the timeout of all members, of any
    /// version, includes the time that the bond needs to change its cable (E5).
    fn stated_interval(&self, hello_interval: Duration) -> Duration {
        if hello_interval.is_zero() {
            return hello_interval;
        }
        hello_interval + self.interface.lower.bond_failover_time / TIMEOUT_INTERVALS
    }

    /// Returns a hello without statements.
    fn new_hello(&self, now: Time, hello_interval: Duration) -> Hello {
        let heard = self.members.all().filter(|member| member.is_recently_heard(now));
        let heard: Vec<SenderId> = heard.map(|member| member.id).take(MAX_HEARD_LIST).collect();
        let cards = self.interface.lower.macs.iter().copied();
        let cards = cards.filter(|mac| Some(*mac) != self.interface.mac);
        Hello {
            sender: self.options.sender.clone(),
            process_start: self.options.process_start,
            sequence: 0,
            interval: self.stated_interval(hello_interval),
            health: self.desired.health,
            candidate_groups: self.desired.candidate_groups,
            kind: HelloKind::Regular,
            macs: self.interface.mac.into_iter().chain(cards).take(MAX_MACS).collect(),
            recent_senders: heard,
            owned_count: u32::try_from(self.index.owned.len()).unwrap_or(u32::MAX),
            statements: Vec::new(),
            forwarding: None,
            candidacies: self.candidacies(),
            fence_yields: !self.installed.unfenced && !self.installed.must_hand_over,
            answer_time: if self.is_restarting(now) {
                RESTART_TIME
            } else if self.installed.unfenced {
                UNFENCED_LIFETIME
            } else {
                self.options.fence_time
            },
        }
    }

    /// Returns the current statement about a group, if there is any.
    fn statement_for(&self, now: Time, group_id: GroupId) -> Option<Statement> {
        if let Some(held) = self.held(group_id) {
            let reported_state = match &held.handover {
                Some(handover) => ReportedState::HandingOver(handover.to.id()),
                None if held.all_installed => ReportedState::Owned,
                None => ReportedState::Acquiring,
            };
            return Some(Statement { group: group_id, epoch: held.epoch, state: reported_state });
        }
        if let Some(epoch) = self.hello_queue.released_epoch(group_id) {
            return Some(Statement { group: group_id, epoch, state: ReportedState::Released });
        }
        let (_, claim) = self.members.live_claimant(group_id, now)?;
        Some(Statement { group: group_id, epoch: claim.epoch, state: ReportedState::NotOwned })
    }

    /// Returns the hello interval of a node whose loss nobody has to notice quickly; `None` for any other (E1).
    fn idle_interval(&self) -> Option<Duration> {
        let idle_interval =
            if self.flags.has_first_rank { FIRST_RANK_HELLO_INTERVAL } else { IDLE_HELLO_INTERVAL };
        self.owns_nothing().then_some(idle_interval)
    }

    /// Returns the current hello interval, for status output.
    pub(super) fn current_interval(&self) -> Duration {
        self.options.interval.max(self.idle_interval().unwrap_or(self.raised_interval))
    }

    /// Returns the hello interval: the configured one for an owner, longer where many members send (E1).
    fn update_hello_interval(&mut self) -> Duration {
        let hello_interval = self.options.interval;
        if let Some(idle_interval) = self.idle_interval() {
            return hello_interval.max(idle_interval);
        }
        let raised_interval = self.shared_interval().max(hello_interval);
        if self.raised_interval != raised_interval && raised_interval > hello_interval {
            self.events.push(ElectionEvent::HelloIntervalRaised(raised_interval));
        }
        self.raised_interval = raised_interval;
        raised_interval
    }

    /// Returns the shortest hello interval for the number of owners (E1). Silent ones count: otherwise all would send more often
    /// just when hellos are late.
    pub(super) fn shared_interval(&self) -> Duration {
        let sends_often = |member: &&Member| {
            member.owned_count > 0 || member.interval < FIRST_RANK_HELLO_INTERVAL
        };
        let senders = self.members.all().filter(sends_often).count() + 1;
        let senders = u32::try_from(senders).unwrap_or(u32::MAX);
        MIN_INTERVAL_PER_SENDER.saturating_mul(senders).min(MAX_SHARED_INTERVAL)
    }

    /// Returns the members that get the hello by unicast as well: live ones that do not receive ours. Only multicast may be
    /// lost; then other nodes would take the same group without owner, so some of them are told of such a takeover, too (E3).
    fn unicast_targets(&self, now: Time, hello: &Hello) -> BTreeSet<MacAddress> {
        // A member that has missed a late hello needs no copies. On a large segment each of its hellos brings it one: if all owners
        // sent it copies until its next one, it would have twice the work.
        let queue = &self.hello_queue;
        let is_large = is_large_segment(self.members.count());
        let since = if is_large { queue.previous_hello_at } else { Time::START };
        let since = since.max(queue.last_late_hello_at);
        let not_receiving = self.members.live(now).filter(|member| !member.receives_us);
        let not_receiving = not_receiving.filter(|member| member.received_at > since);
        let acquired =
            hello.statements.iter().filter(|statement| statement.state == ReportedState::Acquiring);
        let mut acquired = acquired.filter_map(|statement| self.held(statement.group));
        let takes_unowned = acquired.any(|held| {
            matches!(
                held.reason,
                TakeoverReason::Unowned
                    | TakeoverReason::Regrouped
                    | TakeoverReason::OwnerSilent(_)
            ) && now.since(held.since) < self.options.interval
        });
        // The answers come by unicast, so a lost multicast does not look like isolation (E32).
        let hears_nobody = hello.kind == HelloKind::Solicit && self.may_be_isolated(now);
        let others = self.members.all().take(if takes_unowned || hears_nobody {
            MAX_TAKEOVER_UNICASTS
        } else {
            0
        });
        not_receiving.chain(others).map(|member| member.mac).collect()
    }

    /// Probes a silent segment, and releases everything when this node is isolated (E32).
    pub(super) fn check_isolation(&mut self, now: Time) {
        if self.members.expire_members(now) {
            self.flags.needs_evaluation = true;
        }
        if !self.may_be_isolated(now) {
            return;
        }
        if self.timers.is_expired(Timer::IsolationProbe, now) {
            self.timers.set(Timer::IsolationProbe, now + ISOLATION_PROBE_INTERVAL);
            self.ask_witnesses(now);
            let interval = ISOLATION_PROBE_INTERVAL.max(self.shared_interval());
            self.hello_queue.request_hellos(now, interval);
        }
        if !self.connectivity.is_timed_out(now) {
            return;
        }
        let mut released = self.owned_groups();
        released.retain(|group_id| !self.lease(now, *group_id).confirms_ownership());
        for group_id in released {
            self.connectivity.set_isolated();
            self.release(now, group_id, ReleaseReason::Isolated);
        }
    }

    /// Releases everything if this node receives members, but neither they nor the gateway receive it. It would hold the
    /// Lease, and a member that hears no other one leaves the addresses to the holder (E32).
    pub(super) fn check_one_way_loss(&mut self, now: Time) {
        let live = || self.members.all().filter(|member| member.is_recently_heard(now));
        let is_unheard = live().next().is_some() && live().all(|member| !member.receives_us);
        let was_delayed = self.timers.is_running(Timer::Grace, now);
        if !is_unheard
            || was_delayed
            || self.desired.is_single_node
            || self.interface.gateways.is_empty()
            || self.owns_nothing()
        {
            self.times.unheard_since = None;
            return;
        }
        let since = *self.times.unheard_since.get_or_insert(now);
        let needs_probe = self.connectivity.witness_status(now, since) != WitnessStatus::Confirmed;
        // Use the status at the previous timeout, not at `now`. So other hosts have been probed before this
        // node counts as isolated, even where hellos are seconds apart.
        let status = self.connectivity.witness_status(self.times.last_timeout_at, since);
        if status == WitnessStatus::TimedOut {
            self.times.unheard_since = None;
            self.connectivity.forget_witnesses();
            self.release_all(now, &ReleaseReason::Isolated);
        } else if needs_probe && self.timers.is_expired(Timer::IsolationProbe, now) {
            self.timers.set(Timer::IsolationProbe, now + ISOLATION_PROBE_INTERVAL);
            self.ask_witnesses(now);
        }
    }

    /// Returns whether this node is an owner that has received nothing for long.
    pub(super) fn may_be_isolated(&self, now: Time) -> bool {
        !self.owns_nothing() && !self.desired.is_single_node && self.connectivity.needs_probe(now)
    }
}

/// Schedule and contents of hellos: changes are sent at once and three times, all owned groups in rotation (E2).
#[derive(Debug, Clone, Default)]
pub(super) struct HelloQueue {
    sequence: u64,
    /// Time of the next hello.
    next_hello_at: Time,
    /// Time of the last hello to all members.
    previous_hello_at: Time,
    /// Time of the last hello that was more than an interval late.
    last_late_hello_at: Time,
    /// Groups with a changed statement, and how many times it still has to be sent.
    changed: BTreeMap<GroupId, u8>,
    /// Groups that this node released, after their addresses have left the interface.
    released: BTreeMap<GroupId, Epoch>,
    /// Last group of the rotation.
    last_in_rotation: Option<GroupId>,
    /// Members that get a hello of their own.
    unicasts: BTreeMap<MacAddress, QueuedUnicast>,
    unicast_budget: UnicastBudget,
    urgent: bool,
    /// Time of the last hello request, and its state.
    hello_request: Option<(Time, HelloRequestState)>,
    goodbye: Option<GoodbyeState>,
}

/// What one member is sent by unicast.
#[derive(Debug, Clone, Default)]
struct QueuedUnicast {
    /// The groups to state.
    groups: BTreeSet<GroupId>,
    /// Whether the member has to answer.
    is_request: bool,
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

    fn released_epoch(&self, group_id: GroupId) -> Option<Epoch> {
        self.released.get(&group_id).copied()
    }

    /// Cancels "released": this node owns the group again.
    pub(super) fn cancel_release(&mut self, group_id: GroupId) {
        self.released.remove(&group_id);
    }

    /// Queues an answer to the member at `mac`, with a statement about the group if there is one.
    pub(super) fn queue_answer(&mut self, mac: MacAddress, group_id: Option<GroupId>) {
        let groups = &mut self.unicasts.entry(mac).or_default().groups;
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

    /// Requests a hello from the member at `mac` alone.
    pub(super) fn request_hello_from(&mut self, mac: MacAddress) {
        self.unicasts.entry(mac).or_default().is_request = true;
    }

    /// Returns whether the next hello has to request hellos; true once for each request.
    fn take_hello_request(&mut self) -> bool {
        let Some((_, state)) = &mut self.hello_request else { return false };
        std::mem::replace(state, HelloRequestState::Sent) == HelloRequestState::Pending
    }

    fn is_hello_request_pending(&self) -> bool {
        self.hello_request.is_some_and(|(_, state)| state == HelloRequestState::Pending)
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

    pub(super) const fn previous_hello_at(&self) -> Time {
        self.previous_hello_at
    }

    pub(super) fn has_sent_goodbye(&self) -> bool {
        self.goodbye == Some(GoodbyeState::Sent)
    }

    /// Sends a hello at the next opportunity, even if none is due.
    pub(super) fn mark_urgent(&mut self) {
        self.urgent = true;
    }

    fn take_unicasts(&mut self) -> BTreeMap<MacAddress, QueuedUnicast> {
        std::mem::take(&mut self.unicasts)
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
    fn take_due_hello_count(&mut self, now: Time, interval: Duration) -> usize {
        // The interval may have become shorter since the next hello was scheduled.
        self.next_hello_at = self.next_hello_at.min(now + interval);
        let unsent =
            self.changed.values().filter(|remaining| **remaining == CHANGE_REPEATS).count();
        let pages = unsent.div_ceil(STATEMENTS_PER_HELLO).min(MAX_HELLOS_AT_ONCE);
        let count = if now >= self.next_hello_at { pages.max(1) } else { pages };
        let count = if std::mem::take(&mut self.urgent) { count.max(1) } else { count };
        if now > self.next_hello_at + interval {
            self.last_late_hello_at = now;
        }
        if count > 0 {
            self.next_hello_at = now + interval;
        }
        count
    }

    pub(super) fn next_hello_at(&self, now: Time) -> Time {
        if self.urgent || !self.unicasts.is_empty() { now } else { self.next_hello_at }
    }

    /// Returns the groups to state in the next hello: changed ones first, then the rotation of `owned`.
    fn take_next_group_page(&mut self, owned: &BTreeSet<GroupId>) -> Vec<GroupId> {
        let mut unsent: Vec<_> =
            self.changed.iter().map(|(group_id, remaining)| (*remaining, *group_id)).collect();
        unsent.sort_by(|left, right| right.cmp(left));
        let mut page: Vec<GroupId> =
            unsent.into_iter().take(STATEMENTS_PER_HELLO).map(|(_, group_id)| group_id).collect();
        for group_id in &page {
            let remaining = self.changed.get_mut(group_id).map(|remaining| {
                *remaining = remaining.saturating_sub(1);
                *remaining
            });
            if remaining == Some(0) {
                self.changed.remove(group_id);
            }
        }
        let stated: BTreeSet<_> = page.iter().copied().collect();
        let after = self.last_in_rotation.map(|last| GroupId(last.0.saturating_add(1)));
        let following = owned.range(after.unwrap_or(GroupId(0))..).chain(owned.iter());
        let free_slots = STATEMENTS_PER_HELLO.saturating_sub(page.len()).min(owned.len());
        let rotation: Vec<GroupId> = following
            .copied()
            .filter(|group_id| !stated.contains(group_id))
            .take(free_slots)
            .collect();
        self.last_in_rotation = rotation.last().copied().or(self.last_in_rotation);
        for group_id in rotation {
            if !page.contains(&group_id) {
                page.push(group_id);
            }
        }
        page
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
