//! Members of the segment, known by their hellos only.

use crate::model::hello::{
    BootId, CandidateGroups, Epoch, GroupId, Hello, HelloKind, ReportedState, Sender, SenderId,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::MacAddress;
use types::kubernetes::NodeHealthByRole;
use types::state_machine::Time;

/// Limit of members; more are a misconfiguration or an attack.
const MAX_MEMBERS: usize = 1_024;
/// Limit of stored claims of one member.
const MAX_CLAIMS_PER_MEMBER: usize = 16_384;
/// Number of members listed in a hello from which on others may be missing in the list.
const FULL_HEARD_LIST: usize = 48;
/// Time without a hello after which a member and its claims are forgotten.
const MEMBER_TTL: Duration = Duration::from_secs(60);
/// Number of complete rotations of hellos after which a claim that was not repeated has expired; allows for lost
/// hellos.
const CLAIM_TTL_ROTATIONS: u32 = 4;

/// Another process that takes part in the election.
#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) id: SenderId,
    pub(super) sender: Sender,
    process_start: BootId,
    sequence: u64,
    round: u64,
    /// Hello interval, as announced by the member.
    pub(super) interval: Duration,
    pub(super) health: NodeHealthByRole,
    pub(super) candidate_groups: CandidateGroups,
    /// Hardware addresses that its kernel answers from.
    pub(super) macs: BTreeSet<MacAddress>,
    /// Source address of its hellos.
    pub(super) mac: MacAddress,
    pub(super) last_hello_at: Time,
    /// `last_hello_at` is not the time of a hello, but of an extension of the deadline; there is one extension for each
    /// silence.
    is_extended: bool,
    /// Arrival of the last hello; unlike `last_hello_at` it is never postponed.
    pub(super) received_at: Time,
    pub(super) receives_us: bool,
    pub(super) shutting_down: bool,
    pub(super) owned_count: u32,
    /// How long its kernel may answer after its last hello, if it says so.
    pub(super) answer_time: Option<Duration>,
    failure_detector: FailureDetector,
    /// Time without a hello after which it counts as silent.
    timeout: Duration,
    claims_by_group: BTreeMap<GroupId, MemberClaim>,
}

/// Latest statement of a member about a group that it claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MemberClaim {
    pub(super) epoch: Epoch,
    pub(super) reported_state: ReportedState,
    stated_at: Time,
}

/// Effect of a received hello.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HelloEffect {
    /// Ranks or owners may have changed.
    pub(super) changed: bool,
    /// The member is new, or its process was restarted.
    pub(super) is_new: bool,
    /// Number of hellos of the member that were lost.
    pub(super) lost_hellos: u64,
    /// The hello is older than one received before, and is ignored.
    pub(super) is_stale: bool,
}

impl Member {
    fn new(hello: &Hello, mac: MacAddress, now: Time) -> Self {
        Self {
            id: hello.sender.id(),
            sender: hello.sender.clone(),
            process_start: hello.process_start,
            sequence: hello.sequence,
            round: hello.broadcast_sequence(),
            interval: hello.interval,
            health: hello.health,
            candidate_groups: hello.candidate_groups,
            macs: BTreeSet::new(),
            mac,
            last_hello_at: now,
            is_extended: false,
            received_at: now,
            receives_us: false,
            shutting_down: false,
            owned_count: 0,
            answer_time: None,
            failure_detector: FailureDetector::default(),
            timeout: hello.interval,
            claims_by_group: BTreeMap::new(),
        }
    }

    /// Records that the member was considered lost although it is alive.
    fn record_false_positive(&mut self, now: Time) {
        self.failure_detector.record_false_positive(now);
        self.timeout = self.failure_detector.timeout(self.interval);
    }

    /// Returns whether lost hellos explain the silence: the member sent them, and the network dropped them.
    fn is_explained_by_loss(&self, lost_hellos: u64) -> bool {
        let lost_hellos = u32::try_from(lost_hellos).unwrap_or(u32::MAX);
        self.interval.saturating_mul(lost_hellos.saturating_add(1)) >= self.timeout
    }

    /// Returns until when the member has gone on sending, if several hellos before this one were lost.
    pub(super) fn sent_unheard_until(&self, hello: &Hello) -> Option<Time> {
        let rounds = hello.broadcast_sequence().saturating_sub(self.round);
        let rounds = u32::try_from(rounds).unwrap_or(u32::MAX);
        // Timers are late, so hellos are a little more than an interval apart.
        let time = (self.interval + self.interval / 8).saturating_mul(rounds);
        let is_same_process = hello.process_start == self.process_start;
        (is_same_process && rounds >= TIMEOUT_INTERVALS).then(|| self.received_at + time)
    }

    /// Returns the time at which its next hello is due.
    pub(super) fn next_hello_at(&self) -> Time {
        self.received_at + self.interval
    }

    /// Returns the time at which the member counts as silent without another hello.
    pub(super) fn silent_at(&self) -> Time {
        self.last_hello_at + self.timeout
    }

    /// Returns the time at which a silence is suspicious and probes begin: half of the timeout.
    pub(super) fn suspect_at(&self) -> Time {
        self.last_hello_at + self.timeout / 2
    }

    /// Returns whether its process restarts, and its kernel answers meanwhile.
    pub(super) fn is_restarting(&self, now: Time) -> bool {
        let is_answering = |time| now < self.last_hello_at + time;
        self.shutting_down && self.owned_count > 0 && self.answer_time.is_some_and(is_answering)
    }

    /// Returns whether a hello has arrived within the timeout, without any extension of the deadline.
    pub(super) fn is_received(&self, now: Time) -> bool {
        now < self.received_at + self.timeout
    }

    pub(super) fn is_silent(&self, now: Time) -> bool {
        now >= self.silent_at()
    }

    /// Returns the groups that the member claims, with the epoch of each.
    pub(super) fn claims(&self) -> impl Iterator<Item = (GroupId, MemberClaim)> {
        self.claims_by_group
            .iter()
            .filter(|(_, claims_by_group)| claims_by_group.reported_state.is_owner())
            .map(|(claim_for, claims_by_group)| (*claim_for, *claims_by_group))
    }

    pub(super) fn has_claims(&self) -> bool {
        !self.claims_by_group.is_empty()
    }

    pub(super) fn claim_for(&self, claim_for: GroupId) -> Option<MemberClaim> {
        self.claims_by_group
            .get(&claim_for)
            .copied()
            .filter(|claims_by_group| claims_by_group.reported_state.is_owner())
    }

    /// Returns whether all groups that the member owns have been received.
    pub(super) fn has_all_claims(&self) -> bool {
        self.claims().count() >= usize::try_from(self.owned_count).unwrap_or(usize::MAX)
    }

    /// Applies the properties of the member itself. Returns whether they may change the ranking.
    fn update_properties(&mut self, hello: &Hello, mac: MacAddress, us: SenderId) -> bool {
        let shutting_down = hello.kind == HelloKind::Goodbye;
        let properties = (hello.health, hello.candidate_groups, shutting_down);
        let changed = (self.health, self.candidate_groups, self.shutting_down) != properties;
        (self.health, self.candidate_groups) = (hello.health, hello.candidate_groups);
        self.shutting_down = shutting_down;
        self.interval = hello.interval;
        self.owned_count = hello.owned_count;
        self.answer_time = hello.answer_time;
        self.mac = mac;
        if !(hello.macs.contains(&mac) && self.macs.iter().eq(&hello.macs)) {
            self.macs = hello.macs.iter().copied().chain([mac]).collect();
        }
        // Members may be missing in a full list, so it does not prove that ours are not received.
        self.receives_us =
            hello.recent_senders.contains(&us) || hello.recent_senders.len() >= FULL_HEARD_LIST;
        changed
    }

    /// Applies the statements about groups. Returns whether any claim has changed.
    fn apply_statements(&mut self, hello: &Hello, now: Time) -> bool {
        let mut changed = false;
        for statement in &hello.statements {
            let claim = MemberClaim {
                epoch: statement.epoch,
                reported_state: statement.state,
                stated_at: now,
            };
            if statement.state == ReportedState::NotOwned {
                continue;
            }
            if !statement.state.is_owner() {
                changed |= self.claims_by_group.remove(&statement.group).is_some();
            } else if self.claims_by_group.len() < MAX_CLAIMS_PER_MEMBER
                || self.claims_by_group.contains_key(&statement.group)
            {
                let before = self.claims_by_group.insert(statement.group, claim);
                changed |= before.is_none_or(|it| {
                    (it.epoch, it.reported_state) != (claim.epoch, claim.reported_state)
                });
            }
        }
        changed | self.expire_claims(hello, now)
    }

    /// Removes claims that were not repeated within some rotations; a hello with all claims of its sender is a complete
    /// rotation by itself.
    fn expire_claims(&mut self, hello: &Hello, now: Time) -> bool {
        let known = u32::try_from(self.claims_by_group.len()).unwrap_or(u32::MAX);
        if known <= hello.owned_count {
            return false;
        }
        let stated_count = hello.statements.iter().filter(|it| it.state.is_owner()).count();
        let is_complete_rotation =
            stated_count >= usize::try_from(hello.owned_count).unwrap_or(usize::MAX);
        let statements_per_hello =
            u32::try_from(crate::model::hello::STATEMENTS_PER_HELLO).unwrap_or(1).max(1);
        let hellos = known
            .div_ceil(statements_per_hello)
            .saturating_add(1)
            .saturating_mul(CLAIM_TTL_ROTATIONS);
        let round = if is_complete_rotation {
            Duration::ZERO
        } else {
            hello.interval.saturating_mul(hellos)
        };
        let before = self.claims_by_group.len();
        self.claims_by_group
            .retain(|_, claims_by_group| now.since(claims_by_group.stated_at) <= round);
        self.claims_by_group.len() < before
    }
}

/// All members of the segment.
#[derive(Debug, Clone, Default)]
pub(super) struct Members {
    /// Sorted by ID: the list is walked for every frame, and changes rarely.
    sorted: Vec<Member>,
    claimants: BTreeMap<GroupId, BTreeSet<SenderId>>,
    /// Last time that a member joined, or left or was forgotten.
    pub(super) changed_at: Time,
}

impl Members {
    pub(super) fn apply_hello(
        &mut self,
        now: Time,
        id: SenderId,
        hello: &Hello,
        mac: MacAddress,
        us: SenderId,
    ) -> HelloEffect {
        let known = self.get(id);
        if known.is_some_and(|it| {
            it.process_start == hello.process_start && it.sequence >= hello.sequence
        }) {
            return HelloEffect { is_stale: true, ..HelloEffect::default() };
        }
        let is_new = known.is_none_or(|member| member.process_start != hello.process_start);
        if known.is_none() && self.sorted.len() >= MAX_MEMBERS {
            return HelloEffect { is_stale: true, ..HelloEffect::default() };
        }
        if is_new {
            self.remove(id);
            self.changed_at = now;
        }
        let index = self.position(id).unwrap_or_else(|index| {
            self.sorted.insert(index, Member::new(hello, mac, now));
            index
        });
        let Some(member) = self.sorted.get_mut(index) else { return HelloEffect::default() };
        let lost_hellos = hello.broadcast_sequence().saturating_sub(member.round).saturating_sub(1);
        let was_silent = member.is_silent(now);
        if was_silent && member.is_explained_by_loss(lost_hellos) && member.has_claims() {
            member.record_false_positive(now);
        }
        if was_silent {
            self.changed_at = now;
        }
        member.sequence = hello.sequence;
        member.round = hello.broadcast_sequence();
        member.last_hello_at = member.last_hello_at.max(now);
        member.is_extended = false;
        member.received_at = member.received_at.max(now);
        member.failure_detector.record_hello(lost_hellos);
        let properties_changed = member.update_properties(hello, mac, us);
        member.timeout = member.failure_detector.timeout(member.interval);
        let claims_changed = member.apply_statements(hello, now);
        if claims_changed || is_new {
            self.index_claims(id);
        }
        if hello.interval.is_zero() {
            self.remove(id);
            self.changed_at = now;
        }
        HelloEffect {
            changed: is_new || properties_changed || claims_changed || was_silent,
            is_new,
            lost_hellos,
            is_stale: false,
        }
    }

    fn index_claims(&mut self, id: SenderId) {
        for claimants in self.claimants.values_mut() {
            claimants.remove(&id);
        }
        let claims: Vec<_> =
            self.get(id).into_iter().flat_map(Member::claims).map(|(it, _)| it).collect();
        for group_id in claims {
            self.claimants.entry(group_id).or_default().insert(id);
        }
        self.claimants.retain(|_, claimants| !claimants.is_empty());
    }

    fn remove(&mut self, id: SenderId) {
        if let Ok(index) = self.position(id) {
            self.sorted.remove(index);
            self.index_claims(id);
        }
    }

    /// Removes members that have not sent a hello for long. Returns whether there were any.
    pub(super) fn expire_members(&mut self, now: Time) -> bool {
        let expired: Vec<_> = self
            .all()
            .filter(|(_, member)| now.since(member.last_hello_at) > MEMBER_TTL)
            .map(|(id, _)| id)
            .collect();
        expired.iter().for_each(|id| self.remove(*id));
        if !expired.is_empty() {
            self.changed_at = now;
        }
        !expired.is_empty()
    }

    /// Restarts the timeout of every member at `now`: while the interface was down, silence meant nothing.
    pub(super) fn restart_timeouts(&mut self, now: Time) {
        self.sorted
            .iter_mut()
            .for_each(|member| member.last_hello_at = member.last_hello_at.max(now));
    }

    /// Extends the deadlines of members that seemed to fall silent between `since` and `now`, when no frame of any host
    /// was received: this node may have been the one that received nothing.
    pub(super) fn extend_deadlines(&mut self, since: Time, now: Time) {
        let silence = now.since(since);
        for member in &mut self.sorted {
            let timeout = member.timeout;
            // Probes are sent after half of the timeout; an answer to them in time shows that the segment works.
            if !member.is_extended && silence >= timeout * 3 / 4 && member.silent_at() > since {
                member.last_hello_at = now;
                member.is_extended = true;
            }
        }
    }

    pub(super) fn get(&self, id: SenderId) -> Option<&Member> {
        self.sorted.get(self.position(id).ok()?)
    }

    /// Returns the index of a member, or the one that it would get.
    fn position(&self, id: SenderId) -> Result<usize, usize> {
        self.sorted.binary_search_by_key(&id, |member| member.id)
    }

    pub(super) fn record_false_positive(&mut self, id: SenderId, now: Time) {
        if let Some(member) = self.position(id).ok().and_then(|index| self.sorted.get_mut(index)) {
            member.record_false_positive(now);
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (SenderId, &Member)> {
        self.sorted.iter().map(|member| (member.id, member))
    }

    /// Returns the member that claims the group with the highest epoch, of the live ones if there are any, otherwise of
    /// the silent ones.
    pub(super) fn claimant(
        &self,
        group_id: GroupId,
        now: Time,
    ) -> Option<(SenderId, &Member, MemberClaim)> {
        let claimants = self.claimants.get(&group_id)?;
        let all = claimants.iter().filter_map(|id| {
            let member = self.get(*id)?;
            Some((*id, member, member.claim_for(group_id)?))
        });
        all.max_by_key(|(_, member, member_claim)| {
            (!member.is_silent(now), member_claim.epoch, &member.sender.node, member.process_start)
        })
    }

    /// Returns the highest epoch that any member claims the group with.
    pub(super) fn highest_epoch(&self, group_id: GroupId) -> Epoch {
        let claimants = self.claimants.get(&group_id).into_iter().flatten();
        let epochs = claimants.filter_map(|id| Some(self.get(*id)?.claim_for(group_id)?.epoch));
        epochs.max().unwrap_or_default()
    }
}

// Adaptive timeout of a member: longer where hellos are lost, and after it was wrongly considered lost.

/// Timeout in hello intervals on a reliable segment.
const TIMEOUT_INTERVALS: u32 = 3;
/// Loss in thousandths that adds one interval to the timeout.
const LOSS_PER_INTERVAL: u32 = 50;
/// Limit of intervals added because of loss.
const MAX_LOSS_INTERVALS: u32 = 6;
/// Added to the timeout where single hellos are lost. With short intervals, the time that is left after such a loss is less than a
/// slow answer to a probe takes.
const LOSS_MARGIN: Duration = Duration::from_millis(10);
/// Number of hellos for which a single lost one is remembered.
const LOSS_MARGIN_HELLOS: u8 = 150;
/// Time for which a false positive is remembered.
const FALSE_POSITIVE_TTL: Duration = Duration::from_secs(60);
/// False positives within this time count as one.
const FALSE_POSITIVE_WINDOW: Duration = Duration::from_secs(1);
/// Limit of the timeout when it grows by false positives.
const MAX_TIMEOUT: Duration = Duration::from_secs(2);
/// Limit of remembered false positives; more have no effect.
const MAX_FALSE_POSITIVES: usize = 8;

/// Loss and false positives of one member, for its timeout.
#[derive(Debug, Clone, Default)]
pub(crate) struct FailureDetector {
    /// Lost hellos in thousandths, as a moving average.
    loss: u32,
    /// Number of hellos until the last single loss is forgotten.
    margin_hellos: u8,
    /// Times at which the member turned out to be alive after it was considered lost.
    false_positives: Vec<Time>,
}

impl FailureDetector {
    /// Records a received hello, after `lost_hellos` lost ones.
    fn record_hello(&mut self, lost_hellos: u64) {
        for _ in 0..lost_hellos.min(8) {
            self.loss = (self.loss * 15 + 1_000) / 16;
        }
        self.loss = self.loss * 31 / 32;
        // More in a row are an outage, which says nothing about the time after it.
        let is_single_loss = (1..u64::from(TIMEOUT_INTERVALS)).contains(&lost_hellos);
        self.margin_hellos =
            if is_single_loss { LOSS_MARGIN_HELLOS } else { self.margin_hellos.saturating_sub(1) };
    }

    /// Records that the member was considered lost although it is alive; repeated signs of it within a second are
    /// ignored.
    fn record_false_positive(&mut self, now: Time) {
        self.false_positives.retain(|at| now.since(*at) < FALSE_POSITIVE_TTL);
        let known =
            self.false_positives.last().is_some_and(|at| now.since(*at) < FALSE_POSITIVE_WINDOW);
        if !known && self.false_positives.len() < MAX_FALSE_POSITIVES {
            self.false_positives.push(now);
        }
    }

    /// Returns the time without a hello after which a member with this hello `interval` counts as silent.
    fn timeout(&self, interval: Duration) -> Duration {
        let intervals = TIMEOUT_INTERVALS + (self.loss / LOSS_PER_INTERVAL).min(MAX_LOSS_INTERVALS);
        let margin = if self.margin_hellos > 0 { LOSS_MARGIN } else { Duration::ZERO };
        let timeout = interval.saturating_mul(intervals).saturating_add(margin);
        // The first false positive may have any cause; a second one within a minute is caused by the network.
        let doublings =
            u32::try_from(self.false_positives.len().saturating_sub(1)).unwrap_or_default();
        let extended = timeout.saturating_mul(2_u32.saturating_pow(doublings));
        extended.min(MAX_TIMEOUT).max(timeout)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(50);

    #[test]
    fn three_intervals_where_nothing_is_lost() {
        let mut detector = FailureDetector::default();
        (0..100).for_each(|_| detector.record_hello(0));
        assert_eq!(detector.timeout(INTERVAL), INTERVAL * 3);
    }

    #[test]
    fn loss_adds_intervals_and_is_forgotten() {
        let mut detector = FailureDetector::default();
        (0..200).for_each(|round| detector.record_hello(u64::from(round % 5 == 0)));
        assert!(detector.timeout(INTERVAL) >= INTERVAL * 5, "{detector:?}");
        (0..200).for_each(|_| detector.record_hello(0));
        assert_eq!(detector.timeout(INTERVAL), INTERVAL * 3);
    }

    #[test]
    fn a_single_loss_leaves_a_margin_for_long_and_an_outage_none() {
        for (lost_hellos, margin) in [(1, LOSS_MARGIN), (20, Duration::ZERO)] {
            let mut detector = FailureDetector::default();
            detector.record_hello(lost_hellos);
            (0..100).for_each(|_| detector.record_hello(0));
            assert_eq!(detector.timeout(INTERVAL), INTERVAL * 3 + margin);
        }
    }

    #[test]
    fn the_second_false_positive_within_a_minute_doubles_the_timeout_up_to_two_seconds() {
        let mut detector = FailureDetector::default();
        let at = |millis| Time::at(Duration::from_millis(millis));
        detector.record_false_positive(at(1_000));
        detector.record_false_positive(at(1_500));
        assert_eq!(detector.timeout(INTERVAL), INTERVAL * 3);
        detector.record_false_positive(at(3_000));
        assert_eq!(detector.timeout(INTERVAL), INTERVAL * 6);
        (4..12).for_each(|second| detector.record_false_positive(at(second * 1_000)));
        assert_eq!(detector.timeout(INTERVAL), MAX_TIMEOUT);
        detector.record_false_positive(at(90_000));
        assert_eq!(detector.timeout(INTERVAL), INTERVAL * 3);
    }
}

// Connection of this node to the segment: carrier, and received frames of other hosts.

/// Time to listen before the first takeover: three hellos at the default interval.
const LISTEN_TIME: Duration = Duration::from_millis(150);
/// Wait for the first frame of any other host, before the segment is considered empty.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for answers to our first hello, where this node does not wait for a first frame.
const FIRST_ANSWER_TIME: Duration = Duration::from_millis(30);
/// Time without any received frame after which probes are sent.
const ISOLATION_PROBE_AFTER: Duration = Duration::from_secs(1);
/// Time without any received frame after which this node is isolated.
const ISOLATED_AFTER: Duration = Duration::from_millis(1_500);
/// Pause without ownership after another host used the name of this node.
const NAME_CONFLICT_PAUSE: Duration = Duration::from_secs(3);

/// Connection of this node to the segment.
#[derive(Debug, Clone, Default)]
pub(super) struct SegmentConnectivity {
    /// Time since which there is carrier.
    carrier_since: Option<Time>,
    /// End of the listening time; `None` before the first frame of another host.
    listen_until: Option<Time>,
    /// Time of the last frame of another host.
    last_frame_at: Option<Time>,
    /// Time of the last frame of a member or the gateway.
    last_neighbor_frame_at: Option<Time>,
    name_conflict_until: Time,
    has_received: bool,
    isolated: bool,
    /// Do not wait for a first frame: the control-plane address is wanted, and other hosts may be waiting for it before
    /// they send anything.
    urgent: bool,
}

impl SegmentConnectivity {
    /// Records that the interface has carrier from `now` on.
    pub(super) fn on_carrier_up(&mut self, now: Time) {
        self.carrier_since = Some(now);
        self.listen_until = None;
        self.last_neighbor_frame_at = None;
        self.isolated = false;
        self.last_frame_at = None;
    }

    pub(super) const fn set_urgent(&mut self, urgent: bool) {
        self.urgent = urgent;
    }

    pub(super) fn on_carrier_down(&mut self) {
        self.carrier_since = None;
        self.listen_until = None;
    }

    pub(super) const fn has_carrier(&self) -> bool {
        self.carrier_since.is_some()
    }

    /// Records a frame of another host. Returns whether it is the first one after a silence.
    pub(super) fn on_frame(&mut self, now: Time) -> bool {
        self.has_received = true;
        self.last_frame_at = Some(now);
        let is_first = self.has_carrier() && (self.listen_until.is_none() || self.isolated);
        if is_first {
            let until = match self.carrier_since {
                Some(on_carrier_up) if self.urgent && !self.isolated => {
                    (on_carrier_up + LISTEN_TIME).max(now + FIRST_ANSWER_TIME)
                }
                _ => now + LISTEN_TIME,
            };
            self.isolated = false;
            self.listen_until = Some(until);
        }
        is_first
    }

    /// Time of the last frame of another host.
    pub(super) const fn last_frame_at(&self) -> Option<Time> {
        self.last_frame_at
    }

    /// Records a frame of a member or the gateway.
    pub(super) fn on_neighbor_frame(&mut self, now: Time) {
        self.last_neighbor_frame_at = Some(now);
    }

    pub(super) fn on_name_conflict(&mut self, now: Time) -> bool {
        let is_first = now >= self.name_conflict_until;
        self.name_conflict_until = now + NAME_CONFLICT_PAUSE;
        is_first
    }

    /// Returns whether a frame of a member or the gateway was received at or after `since`.
    pub(super) fn has_neighbor_frame_since(&self, since: Time) -> bool {
        self.last_neighbor_frame_at.is_some_and(|at| at >= since)
    }

    /// Returns whether enough was received to own anything.
    pub(super) fn is_settled(&self, now: Time) -> bool {
        self.settled_at().is_some_and(|at| now >= at) && now >= self.name_conflict_until
    }

    /// Returns the time at which the listening time ends or has ended.
    pub(super) fn settled_at(&self) -> Option<Time> {
        let on_carrier_up = self.carrier_since?;
        if self.isolated {
            return None;
        }
        let listen_time = if self.urgent { LISTEN_TIME } else { FIRST_FRAME_TIMEOUT };
        Some(self.listen_until.unwrap_or(on_carrier_up + listen_time))
    }

    /// Returns the time at which the listening time began.
    pub(super) fn listening_since(&self) -> Time {
        self.carrier_since.unwrap_or_default()
    }

    /// Returns whether other hosts have to be probed because nothing was received for long.
    pub(super) fn needs_probe(&self, now: Time) -> bool {
        self.has_received
            && self.last_frame_at.is_some_and(|at| now.since(at) >= ISOLATION_PROBE_AFTER)
    }

    /// Returns whether this node is isolated: nothing is received in spite of probes.
    pub(super) fn is_timed_out(&self, now: Time) -> bool {
        self.has_received && self.last_frame_at.is_some_and(|at| now.since(at) >= ISOLATED_AFTER)
    }

    /// Returns whether hosts have to be asked because none has shown for long that it receives this node, and whether the
    /// time for their answers is over.
    pub(super) fn lacks_witness(&self, now: Time, since: Time) -> (bool, bool) {
        let time = now.since(self.last_neighbor_frame_at.unwrap_or_default().max(since));
        (time >= ISOLATION_PROBE_AFTER, time >= ISOLATED_AFTER)
    }

    /// Lets the next takeover wait for a new sign that this node is received.
    pub(super) const fn forget_witnesses(&mut self) {
        self.last_neighbor_frame_at = None;
    }

    /// Blocks takeovers until the next frame arrives.
    pub(super) fn set_isolated(&mut self) {
        self.isolated = true;
    }

    /// Returns the next time at which any of this changes without input.
    pub(super) fn next_change(&self, now: Time) -> Option<Time> {
        let settled = self.settled_at().map(|at| at.max(self.name_conflict_until));
        let needs_probe = self.last_frame_at.map(|at| at + ISOLATION_PROBE_AFTER);
        let isolated_at = self.last_frame_at.map(|at| at + ISOLATED_AFTER);
        [settled, needs_probe, isolated_at].into_iter().flatten().filter(|at| *at > now).min()
    }
}

/// Returns whether `mac` is a unicast address.
pub(super) fn is_unicast(mac: MacAddress) -> bool {
    mac.octets().first().is_some_and(|octet| octet & 1 == 0)
}
