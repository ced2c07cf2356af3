//! Members of the segment, known by their hellos only.

use crate::election::failure_detector::{FailureDetector, TIMEOUT_INTERVALS};
use crate::election::frame_loss::LossMeter;
use crate::model::hello::{
    BootId, Candidacy, CandidateGroups, Epoch, GroupId, Hello, HelloKind, ReportedState,
    STATEMENTS_PER_HELLO, Sender, SenderId,
};
use crate::model::interface_input::DesiredState;
use crate::model::vip_groups::{RESTART_TIME, ROUTED_RESTART_TIME};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use types::address::MacAddress;
use types::kubernetes::{NodeHealthByRole, NodeName, Role};
use types::state_machine::Time;

/// Limit of members; more are a misconfiguration or an attack.
const MAX_MEMBERS: usize = 1_024;
/// Limit of stored claims of one member.
const MAX_CLAIMS_PER_MEMBER: usize = 16_384;
/// A list of heard members of this length may be truncated.
const FULL_HEARD_LIST: usize = 48;
/// Time without a hello after which a member and its claims are forgotten.
const MEMBER_TTL: Duration = Duration::from_secs(60);
/// Number of complete rotations of hellos after which a claim that was not repeated has expired; allows for lost
/// hellos.
const CLAIM_TTL_ROTATIONS: u32 = 4;

/// Time in which a process that has restarted claims its groups again. Routers keep its old routes no longer.
const CLAIM_AGAIN_TIME: Duration = Duration::from_secs(4);

/// Another process that takes part in the election.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact by itself")]
pub(super) struct Member {
    pub(super) id: SenderId,
    pub(super) sender: Sender,
    pub(super) process_start: BootId,
    sequence: u64,
    /// Number of its last multicast hello.
    round: u64,
    /// Hello interval, as announced by the member.
    pub(super) interval: Duration,
    pub(super) health: NodeHealthByRole,
    pub(super) candidate_groups: CandidateGroups,
    candidacies: Vec<Candidacy>,
    fence_yields: bool,
    /// Hardware addresses that its kernel answers from.
    pub(super) macs: BTreeSet<MacAddress>,
    /// Source address of its hellos.
    pub(super) mac: MacAddress,
    /// Hardware address of its interface. A bond or a hypervisor may send its hellos from another one.
    pub(super) interface_mac: MacAddress,
    pub(super) last_hello_at: Time,
    /// `last_hello_at` is not the time of a hello, but of an extension of the deadline; there is one extension for each
    /// silence.
    is_extended: bool,
    /// Arrival of the last hello; unlike `last_hello_at` it is never postponed.
    pub(super) received_at: Time,
    /// Arrival of the last hello that came after probes were due, although none was lost.
    pub(super) late_at: Option<Time>,
    /// Arrival of the last hello that ended a silence.
    pub(super) returned_at: Option<Time>,
    pub(super) receives_us: bool,
    pub(super) shutting_down: bool,
    pub(super) owned_count: u32,
    /// How long its kernel may answer after its last hello.
    pub(super) answer_time: Duration,
    /// Groups that it, or the process before it, has kept over a restart, and that the next process has not stated yet.
    pub(super) kept_groups: BTreeSet<GroupId>,
    pub(super) keeps_groups_until: Time,
    /// The members that it hears.
    heard: Vec<SenderId>,
    /// Arrival of its last request for hellos.
    requested_hellos_at: Option<Time>,
    /// Loss of its hellos on their way to this node.
    pub(super) loss: LossMeter,

    failure_detector: FailureDetector,
    /// Time without a hello after which it counts as silent.
    timeout: Duration,
    /// Half of it. It is needed for every member with every frame, and a division takes long.
    half_timeout: Duration,
    claims_by_group: BTreeMap<GroupId, MemberClaim>,
}

/// Latest statement of a member about a group that it claims.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MemberClaim {
    pub(super) epoch: Epoch,
    pub(super) reported_state: ReportedState,
    stated_at: Time,
}

/// Effect of a received hello.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct HelloEffect {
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
            round: hello.multicast_sequence(),
            interval: hello.interval,
            health: hello.health,
            candidate_groups: hello.candidate_groups,
            candidacies: Vec::new(),
            fence_yields: hello.fence_yields,
            macs: BTreeSet::new(),
            mac,
            interface_mac: mac,
            last_hello_at: now,
            is_extended: false,
            received_at: now,
            late_at: None,
            returned_at: None,
            receives_us: false,
            shutting_down: false,
            owned_count: 0,
            answer_time: hello.answer_time,
            kept_groups: BTreeSet::new(),
            keeps_groups_until: now,
            heard: Vec::new(),
            requested_hellos_at: None,
            loss: LossMeter::default(),
            failure_detector: FailureDetector::default(),
            timeout: hello.interval,
            half_timeout: hello.interval / 2,
            claims_by_group: BTreeMap::new(),
        }
    }

    /// Records that the member was considered lost although it is alive.
    fn record_false_positive(&mut self, now: Time) {
        self.failure_detector.record_false_positive(now);
        self.update_timeout();
    }

    fn update_timeout(&mut self) {
        self.timeout = self.failure_detector.timeout(self.interval);
        self.half_timeout = self.timeout / 2;
    }

    /// Returns whether lost hellos explain the silence: the member sent them, and the network dropped them.
    fn is_explained_by_loss(&self, lost_hellos: u64) -> bool {
        let lost_hellos = u32::try_from(lost_hellos).unwrap_or(u32::MAX);
        self.interval.saturating_mul(lost_hellos.saturating_add(1)) >= self.timeout
    }

    /// Returns until when the member has gone on sending, if several hellos before this one were lost.
    pub(super) fn sent_unheard_until(&self, hello: &Hello) -> Option<Time> {
        let rounds = hello.multicast_sequence().saturating_sub(self.round);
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
        self.last_hello_at + self.half_timeout
    }

    /// Returns whether hellos of it were lost in the last seconds.
    pub(super) const fn has_lost_hellos(&self) -> bool {
        self.failure_detector.has_loss()
    }

    /// Returns whether this member has shown that it misses the hellos of `owner`, too (E14).
    pub(super) fn misses(&self, owner: &Self) -> bool {
        let is_unlisted = self.received_at > owner.received_at && !self.heard.contains(&owner.id);
        is_unlisted || self.requested_hellos_at > Some(owner.received_at)
    }

    /// Returns whether a probe of this member may belong to its last request for hellos (E14).
    pub(super) fn has_just_requested_hellos(&self, now: Time) -> bool {
        self.requested_hellos_at.is_some_and(|at| now.since(at) < self.interval * 2)
    }

    /// Returns whether its process restarts, and its kernel answers meanwhile.
    pub(super) fn is_restarting(&self, now: Time) -> bool {
        self.shutting_down && self.owned_count > 0 && now < self.last_hello_at + self.answer_time
    }

    /// Returns whether its process is gone, and its kernel would leave its addresses to a new owner (E34).
    pub(super) fn yields_to_new_owner(&self, now: Time) -> bool {
        self.is_restarting(now) || (self.fence_yields && self.is_silent(now))
    }

    /// Returns whether a hello has arrived within the timeout, without any extension of the deadline.
    pub(super) fn is_recently_heard(&self, now: Time) -> bool {
        now < self.received_at + self.timeout
    }

    pub(super) fn is_silent(&self, now: Time) -> bool {
        now >= self.silent_at()
    }

    /// Returns whether it is a candidate for the same groups in `role` as the process `us`, which wants `desired` (E10). One
    /// process may manage the control-plane address only, another Services as well: for that address the instance does not
    /// matter.
    pub(super) fn is_candidate(&self, us: &Sender, desired: &DesiredState, role: Role) -> bool {
        let same_instance = self.sender.instance_name() == us.instance_name();
        let same_groups =
            self.candidate_groups.for_role(role) == desired.candidate_groups.for_role(role);
        match role {
            Role::Services => same_groups && same_instance,
            Role::ControlPlane => {
                same_groups || desired.peer_vips.keys().any(|id| self.candidacy(*id).is_some())
            }
        }
    }

    /// Returns what a peer outside a cluster says of itself for a group, if it is a candidate for it (E50).
    pub(super) fn candidacy(&self, group_id: GroupId) -> Option<Candidacy> {
        let implied = Candidacy::implied(self.candidate_groups, self.health);
        let mut all = self.candidacies.iter().copied().chain(implied);
        all.find(|candidacy| candidacy.group == group_id)
    }

    /// Returns its health; outside a cluster, for the VIP that it is least healthy for.
    pub(super) fn worst_health(&self) -> NodeHealthByRole {
        let of_vips = self.candidacies.iter().map(|candidacy| candidacy.health);
        let control_plane = of_vips.fold(self.health.control_plane, Ord::max);
        NodeHealthByRole { control_plane, ..self.health }
    }

    /// Returns the groups that the member claims, with the epoch of each.
    pub(super) fn claims(&self) -> impl Iterator<Item = (GroupId, MemberClaim)> {
        self.claims_by_group
            .iter()
            .filter(|(_, claim)| claim.reported_state.is_owner())
            .map(|(group_id, claim)| (*group_id, *claim))
    }

    pub(super) fn has_claims(&self) -> bool {
        !self.claims_by_group.is_empty()
    }

    pub(super) fn claim_for(&self, group_id: GroupId) -> Option<MemberClaim> {
        self.claims_by_group.get(&group_id).copied().filter(|claim| claim.reported_state.is_owner())
    }

    /// Returns whether all groups that the member owns have been received.
    pub(super) fn has_all_claims(&self) -> bool {
        self.claims().count() >= usize::try_from(self.owned_count).unwrap_or(usize::MAX)
    }

    /// Applies the properties of the member itself. Returns whether they may change the ranking.
    fn update_properties(&mut self, hello: &Hello, mac: MacAddress, us: SenderId) -> bool {
        let shutting_down = hello.kind == HelloKind::Goodbye;
        let properties = (hello.health, hello.candidate_groups, shutting_down);
        let changed = (self.health, self.candidate_groups, self.shutting_down) != properties
            || self.candidacies != hello.candidacies;
        self.heard.clone_from(&hello.recent_senders);
        if hello.kind == HelloKind::Solicit {
            self.requested_hellos_at = Some(self.received_at);
        }
        self.candidacies.clone_from(&hello.candidacies);
        self.fence_yields = hello.fence_yields;
        (self.health, self.candidate_groups) = (hello.health, hello.candidate_groups);
        self.shutting_down = shutting_down;
        self.interval = hello.interval;
        self.owned_count = hello.owned_count;
        self.answer_time = hello.answer_time;
        self.mac = mac;
        self.interface_mac = hello.macs.first().copied().unwrap_or(mac);
        if !(hello.macs.contains(&mac) && self.macs.iter().eq(&hello.macs)) {
            self.macs = hello.macs.iter().copied().chain([mac]).collect();
        }
        // Members may be missing in a full list, so it does not prove that ours are not received.
        self.receives_us =
            hello.recent_senders.contains(&us) || hello.recent_senders.len() >= FULL_HEARD_LIST;
        changed
    }

    /// Follows the groups over a restart, after `hello` was applied (E62).
    fn update_kept_groups(&mut self, hello: &Hello, now: Time) {
        if self.answer_time >= RESTART_TIME && self.shutting_down {
            self.kept_groups = self.claims().map(|(group_id, _)| group_id).collect();
            self.keeps_groups_until = now + ROUTED_RESTART_TIME;
        } else {
            for statement in &hello.statements {
                self.kept_groups.remove(&statement.group);
            }
        }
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
                changed |= before.is_none_or(|before| {
                    (before.epoch, before.reported_state) != (claim.epoch, claim.reported_state)
                });
            }
        }
        changed | self.expire_claims(hello, now)
    }

    /// Removes claims that were not repeated within some rotations; a hello with all claims of its sender is a complete
    /// rotation by itself (E2).
    fn expire_claims(&mut self, hello: &Hello, now: Time) -> bool {
        let known = u32::try_from(self.claims_by_group.len()).unwrap_or(u32::MAX);
        if known <= hello.owned_count {
            return false;
        }
        let stated_count =
            hello.statements.iter().filter(|statement| statement.state.is_owner()).count();
        let is_complete_rotation =
            stated_count >= usize::try_from(hello.owned_count).unwrap_or(usize::MAX);
        let statements_per_hello = u32::try_from(STATEMENTS_PER_HELLO).unwrap_or(1).max(1);
        let hellos = known
            .div_ceil(statements_per_hello)
            .saturating_add(1)
            .saturating_mul(CLAIM_TTL_ROTATIONS);
        let max_age = if is_complete_rotation {
            Duration::ZERO
        } else {
            hello.interval.saturating_mul(hellos)
        };
        let before = self.claims_by_group.len();
        self.claims_by_group.retain(|_, claim| now.since(claim.stated_at) <= max_age);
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
        // E4
        if known.is_some_and(|member| {
            member.process_start == hello.process_start && member.sequence >= hello.sequence
        }) {
            return HelloEffect { is_stale: true, ..HelloEffect::default() };
        }
        let is_new = known.is_none_or(|member| member.process_start != hello.process_start);
        if known.is_none() && self.sorted.len() >= MAX_MEMBERS {
            return HelloEffect { is_stale: true, ..HelloEffect::default() };
        }
        let mut previous = None;
        if is_new {
            previous = self.remove(id);
            self.changed_at = now;
        }
        let index = self.position(id).unwrap_or_else(|index| {
            let mut member = Member::new(hello, mac, now);
            if let Some(previous) = previous {
                member.kept_groups = previous.kept_groups;
                member.keeps_groups_until = previous.keeps_groups_until.min(now + CLAIM_AGAIN_TIME);
            }
            self.sorted.insert(index, member);
            index
        });
        let Some(member) = self.sorted.get_mut(index) else { return HelloEffect::default() };
        let lost_hellos = hello.multicast_sequence().saturating_sub(member.round).saturating_sub(1);
        let was_silent = member.is_silent(now);
        if was_silent && member.is_explained_by_loss(lost_hellos) && member.has_claims() {
            member.record_false_positive(now);
        }
        if was_silent {
            self.changed_at = now;
        }
        // It may have counted as silent until this frame extended its deadline (E6).
        let has_returned = !member.is_recently_heard(now);
        if has_returned {
            member.returned_at = Some(now);
        }
        if lost_hellos == 0 && now >= member.suspect_at() {
            member.late_at = Some(now);
        }
        let loss_changed = member.loss.record_hello(now, hello, was_silent);
        member.sequence = hello.sequence;
        member.round = hello.multicast_sequence();
        member.last_hello_at = member.last_hello_at.max(now);
        member.is_extended = false;
        member.received_at = member.received_at.max(now);
        member.failure_detector.record_hello(lost_hellos);
        let properties_changed = member.update_properties(hello, mac, us);
        member.update_timeout();
        let claims_changed = member.apply_statements(hello, now);
        member.update_kept_groups(hello, now);
        if claims_changed || is_new {
            self.index_claims(id);
        }
        if hello.interval.is_zero() {
            self.remove(id);
            self.changed_at = now;
        }
        HelloEffect {
            changed: is_new || properties_changed || claims_changed || has_returned || loss_changed,
            is_new,
            lost_hellos,
            is_stale: false,
        }
    }

    fn index_claims(&mut self, id: SenderId) {
        for claimants in self.claimants.values_mut() {
            claimants.remove(&id);
        }
        let claims: Vec<_> = self
            .get(id)
            .into_iter()
            .flat_map(Member::claims)
            .map(|(group_id, _)| group_id)
            .collect();
        for group_id in claims {
            self.claimants.entry(group_id).or_default().insert(id);
        }
        self.claimants.retain(|_, claimants| !claimants.is_empty());
    }

    fn remove(&mut self, id: SenderId) -> Option<Member> {
        let member = self.sorted.remove(self.position(id).ok()?);
        self.index_claims(id);
        Some(member)
    }

    /// Removes members that have not sent a hello for long. Returns whether there were any (E5).
    pub(super) fn expire_members(&mut self, now: Time) -> bool {
        let expired: Vec<_> = self
            .all()
            .filter(|member| now.since(member.last_hello_at) > MEMBER_TTL)
            .map(|member| member.id)
            .collect();
        for id in &expired {
            self.remove(*id);
        }
        if !expired.is_empty() {
            self.changed_at = now;
        }
        !expired.is_empty()
    }

    /// Restarts the timeout of every member at `now`: while the interface was down, silence meant nothing (E6).
    pub(super) fn restart_timeouts(&mut self, now: Time) {
        self.sorted
            .iter_mut()
            .for_each(|member| member.last_hello_at = member.last_hello_at.max(now));
    }

    /// Extends the deadlines of members that seemed to fall silent between `since` and `now`, when no frame of any host
    /// was received: this node may have been the one that received nothing (E6).
    pub(super) fn extend_deadlines(&mut self, since: Time, now: Time) {
        // Probes are sent after half of the timeout; an answer to them within three quarters shows that the segment works.
        let longest_timeout = now.since(since).saturating_mul(4) / 3;
        for member in &mut self.sorted {
            if !member.is_extended
                && member.timeout <= longest_timeout
                && member.silent_at() > since
            {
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

    /// Records that the kernel of a silent member was heard. The silence is not the fault of this node then, and its deadline stays.
    pub(super) fn confirm_silence(&mut self, id: SenderId) {
        if let Some(member) = self.position(id).ok().and_then(|index| self.sorted.get_mut(index)) {
            member.is_extended = true;
        }
    }

    pub(super) fn record_false_positive(&mut self, id: SenderId, now: Time) {
        if let Some(member) = self.position(id).ok().and_then(|index| self.sorted.get_mut(index)) {
            member.record_false_positive(now);
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Member> {
        self.sorted.iter()
    }

    /// Returns the number of members, with the silent ones.
    pub(super) const fn count(&self) -> usize {
        self.sorted.len()
    }

    /// Returns the members that are not silent.
    pub(super) fn live(&self, now: Time) -> impl Iterator<Item = &Member> {
        self.all().filter(move |member| !member.is_silent(now))
    }

    pub(super) fn has_live(&self, now: Time) -> bool {
        self.live(now).next().is_some()
    }

    /// Returns whether `node` is another node than that of `us`, and no member of the same instance is known on it.
    pub(super) fn is_on_other_segment(&self, us: &Sender, node: &NodeName) -> bool {
        *node != us.node
            && !self.all().any(|member| {
                member.sender.node == *node && member.sender.instance_name() == us.instance_name()
            })
    }

    /// Returns whether a member has become silent after `since`.
    pub(super) fn has_fallen_silent(&self, since: Time, now: Time) -> bool {
        self.all().any(|member| !member.is_silent(since) && member.is_silent(now))
    }

    /// Returns the next time at which a member becomes silent, or the silence of an owner suspicious.
    pub(super) fn next_suspect_or_silent_at(&self, now: Time) -> Option<Time> {
        let timeouts = self.all().map(|member| {
            let suspect_at = member.has_claims().then(|| member.suspect_at());
            suspect_at.filter(|at| *at > now).unwrap_or(member.silent_at())
        });
        timeouts.filter(|at| *at > now).min()
    }

    /// Returns the member that claims the group with the highest epoch, of the live ones if there are any, otherwise of
    /// the silent ones.
    pub(super) fn claimant(&self, group_id: GroupId, now: Time) -> Option<(&Member, MemberClaim)> {
        let claims = self.claimants.get(&group_id)?.iter().filter_map(|id| {
            let member = self.get(*id)?;
            Some((member, member.claim_for(group_id)?))
        });
        claims.max_by_key(|(member, claim)| {
            (!member.is_silent(now), claim.epoch, &member.sender.node, member.process_start)
        })
    }

    /// The same, if that member is not silent.
    pub(super) fn live_claimant(
        &self,
        group_id: GroupId,
        now: Time,
    ) -> Option<(&Member, MemberClaim)> {
        self.claimant(group_id, now).filter(|(member, _)| !member.is_silent(now))
    }

    /// Returns the highest epoch that any member claims the group with.
    pub(super) fn highest_epoch(&self, group_id: GroupId) -> Epoch {
        let claimants = self.claimants.get(&group_id).into_iter().flatten();
        let epochs = claimants.filter_map(|id| Some(self.get(*id)?.claim_for(group_id)?.epoch));
        epochs.max().unwrap_or_default()
    }
}
