//! Probe of a silent owner: does its kernel still answer for the addresses?
//!
//! ```text
//!   last hello      half the timeout                     timeout
//!       |-------------------|-- probe - probe - probe --|---> take over, if nothing has answered
//!                                                        `--> probe again later otherwise
//! ```
//!
//! A process may be stopped or dead while its kernel still serves. Then the fence ends that, and only afterwards
//! another node may take over.
//!
//! Only the owner itself is asked, by unicast: questions to all hosts may be answered by switches, from what they remember
//! of an owner that is gone (RFC 9161 section 3). Some switches answer those questions, too. They also answer for a MAC address
//! that nobody has, and behind them only replies to ping show that the kernel is alive.
//!
//! A round ends with the first answer. The answers count against the ARP limit of the owner's switch port, so only the first rank
//! asks several times a second.
//!
//! The rounds of all nodes are aligned to the last hello, which they have received at the same time. So one round
//! begins just after the fence has closed on every node, and the node with the first rank gets its result no later than
//! the others, which wait for their rank from then on.

use crate::election::address_probe::NOBODY;
use crate::election::fence_time::{max_delay, short_fence_time};
use crate::election::hello_budget::slow_request_interval;
use crate::election::members::Member;
use crate::election::ranking::PROBING_RANKS;
use crate::election::{HelloElection, Output};
use crate::model::arp_budget::{ArpBudget, BUDGET_WINDOW, Purpose};
use crate::model::forwarding_advert::NodeAddresses;
use crate::model::hello::{GroupId, SenderId};
use crate::model::segment_size::is_large_segment;
use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{Family, MacAddress};
use types::state_machine::Time;

/// Probes in one round; three, so that a lost frame does not make a live owner look dead.
const KERNEL_PROBES_PER_ROUND: u8 = 3;
/// Longest time between two probes.
const KERNEL_PROBE_SPACING: Duration = Duration::from_millis(10);
/// Time between the rounds of the first rank while the kernel answers.
const KERNEL_ROUND_INTERVAL: Duration = Duration::from_millis(250);
/// The same for other ranks, and for a kernel that does not answer.
const SLOW_KERNEL_ROUND_INTERVAL: Duration = Duration::from_millis(1_250);
/// Delay after which the fence has certainly closed: kernel timers are not exact.
const FENCE_SLACK: Duration = Duration::from_millis(10);
/// Time after the fence from which on answers are ignored: they do not come from the owner's kernel.
pub(super) const ANSWER_CUTOFF: Duration = Duration::from_secs(1);
/// Limit of the time for which the kernel of a silent member is believed to answer.
const MAX_ANSWER_TIME: Duration = Duration::from_secs(60);
/// Limit of probed addresses. A few show whether the kernel is alive.
const MAX_SAMPLES: usize = 3;
/// Probes to nobody. A single answer may be a late one to an earlier probe.
const PROXY_PROBES: u8 = 2;

impl HelloElection {
    /// Probes silent members that own groups this node might take over (E14).
    pub(super) fn probe_suspects(&mut self, now: Time, outputs: &mut Vec<Output>) {
        let mut probes = std::mem::take(&mut self.kernel_probes);
        probes.retain(|id, probe| {
            let member =
                self.members.get(*id).filter(|member| member.last_hello_at == probe.last_hello_at);
            member.is_some_and(|member| self.unreplaced_claims(now, member).next().is_some())
        });
        self.kernel_probes = probes;
        let suspects: Vec<SenderId> = self
            .members
            .all()
            .filter(|member| {
                now >= member.suspect_at() && !self.kernel_probes.contains_key(&member.id)
            })
            .map(|member| member.id)
            .collect();
        // Members whose probe begins, sends a frame, or turns out to be unanswered.
        let mut probed = BTreeSet::new();
        for id in suspects {
            if let Some(probe) = self.new_kernel_probe(now, id) {
                self.kernel_probes.insert(id, probe);
                // Nothing is decided about an owner that is only late.
                self.flags.needs_evaluation |=
                    self.members.get(id).is_some_and(|member| member.is_silent(now));
                probed.insert(id);
            } else if self.is_backup_for_new_suspect(now, id) {
                // If the first ranks were lost with the owner, nothing is received. That would look like a fault of this
                // node's own interface, and extend the owner's deadline.
                self.ask_witnesses(now);
            }
        }
        for (id, probe) in &mut self.kernel_probes {
            let (frames_before, was_unanswered) = (outputs.len(), probe.is_unanswered());
            probe.poll(now, &self.budget, self.interface.ping_sources, outputs);
            if outputs.len() > frames_before || (probe.is_unanswered() && !was_unanswered) {
                probed.insert(*id);
            }
        }
        if !probed.is_empty() {
            self.request_hellos_for_probes(now, &probed);
        }
        self.hold_back_later_ranks(now);
    }

    /// Lets a node that owns nothing send a hello when a probed owner falls silent, unless it has sent one since the probe began.
    /// Later ranks would take it for lost, and probe too (E13).
    fn hold_back_later_ranks(&mut self, now: Time) {
        let last_hello_at = self.hello_queue.previous_hello_at();
        let mut owners = self.kernel_probes.keys().filter_map(|id| self.members.get(*id));
        if self.owns_nothing()
            && now.since(last_hello_at) >= self.request_interval()
            && owners.any(|owner| owner.is_silent(now) && last_hello_at < owner.suspect_at())
        {
            self.hello_queue.mark_urgent();
        }
    }

    /// Requests hellos because of the `probed` members (E14). One that is only late sends its hello as soon as it can, and each frame
    /// to it costs CPU time that it lacks. So requests are rare unless its kernel does not answer either, or its hellos get lost.
    fn request_hellos_for_probes(&mut self, now: Time, probed: &BTreeSet<SenderId>) {
        let slow_interval = slow_request_interval(self.members.count());
        let mut interval = slow_interval;
        let has_many_members = self.members.count() > PROBING_RANKS as usize;
        let is_small = !is_large_segment(self.members.count());
        for id in probed {
            let (Some(probe), Some(member)) = (self.kernel_probes.get(id), self.members.get(*id))
            else {
                continue;
            };
            // The kernel of a process that restarts answers for long; its process does not.
            let may_be_lost = member.has_lost_hellos() && !member.is_restarting(now);
            // An owner of routes has no address to probe. It is probably late again if it just was, and the requests of
            // many members would keep it so.
            let has_no_address = probe.targets.is_empty();
            let was_just_late = member.late_at.is_some_and(|at| now.since(at) < slow_interval);
            let may_be_gone =
                probe.is_unanswered() || (has_no_address && !(was_just_late && has_many_members));
            // On a large segment the others are asked only for a takeover.
            if may_be_gone || (may_be_lost && is_small) {
                interval = Duration::ZERO;
            }
            let is_due = probe.requested_at.is_none_or(|at| now.since(at) >= self.options.interval);
            if is_due && (may_be_gone || may_be_lost) {
                self.request_hello_from_suspect(now, *id);
            }
            // A small segment may be so quiet without requests that the owner's timeout would be extended (E6).
            if has_no_address && is_small {
                self.ask_witnesses(now);
            }
        }
        self.hello_queue.request_hellos(now, interval.max(self.request_interval()));
    }

    /// Repeats a request to all members for each probed one: only multicast may be lost (E3).
    pub(super) fn request_hellos_from_suspects(&mut self, now: Time) {
        for id in Vec::from_iter(self.kernel_probes.keys().copied()) {
            self.request_hello_from_suspect(now, id);
        }
    }

    fn request_hello_from_suspect(&mut self, now: Time, id: SenderId) {
        if let (Some(probe), Some(member)) = (self.kernel_probes.get_mut(&id), self.members.get(id))
        {
            probe.requested_at = Some(now);
            let mac = member.mac;
            self.request_hello_from(mac);
        }
    }

    /// Returns the wanted groups that `member` claims, and that have no new owner.
    pub(super) fn unreplaced_claims(
        &self,
        now: Time,
        member: &Member,
    ) -> impl Iterator<Item = GroupId> {
        member.claims().map(|(group_id, _)| group_id).filter(move |group_id| {
            let claimant = self.members.claimant(*group_id, now);
            self.desired.groups.contains_key(group_id)
                && !self.index.owned.contains(group_id)
                && claimant.is_some_and(|(claimant, _)| claimant.id == member.id)
        })
    }

    /// Returns whether the silence of the member `id` has just become suspicious or too long, and this node is among those
    /// that take the place of the first ranks for any of its groups.
    fn is_backup_for_new_suspect(&self, now: Time, id: SenderId) -> bool {
        let is_new = |at: Time| at > self.times.last_timeout_at && at <= now;
        let member = self
            .members
            .get(id)
            .filter(|member| is_new(member.suspect_at()) || is_new(member.silent_at()));
        let Some(member) = member else { return false };
        member.claims().any(|(group_id, _)| {
            let Some(group) = self.desired.groups.get(&group_id) else { return false };
            let ranking = self.ranking(now, group_id, group);
            let key = ranking.our_key();
            key.is_some_and(|key| ranking.is_among_first(PROBING_RANKS * 2, key, member))
        })
    }

    /// Returns a probe of the member `id`, if this node is among the first ranks for any of its groups.
    fn new_kernel_probe(&self, now: Time, id: SenderId) -> Option<KernelProbe> {
        let member = self.members.get(id)?;
        let (mut may_take_over, mut is_first) = (false, false);
        let mut samples: Vec<IpAddr> = Vec::new();
        for group_id in self.unreplaced_claims(now, member) {
            let Some(group) = self.desired.groups.get(&group_id) else { continue };
            let ranking = self.ranking(now, group_id, group);
            let Some(our_key) = ranking.our_key() else { continue };
            may_take_over |= ranking.has_probing_rank(our_key, member);
            is_first |= ranking.is_among_first(1, our_key, member);
            if samples.len() < MAX_SAMPLES {
                samples.extend(group.l2_vips().first().map(|vip| vip.ip()));
            } else if is_first {
                break;
            }
        }
        if !may_take_over {
            return None;
        }
        let mut period = if is_first { KERNEL_ROUND_INTERVAL } else { SLOW_KERNEL_ROUND_INTERVAL };
        if self.budget.has_cap() {
            // Each group may have other first ranks, and the owner's answers to all of them have to stay below its cap.
            let members = u32::try_from(self.members.all().count()).unwrap_or(u32::MAX);
            period *= member.owned_count.clamp(1, members.max(1));
        }
        let answer_time = answer_time_of(member);
        let short_time = short_fence_time(self.options.interval);
        // A restart is announced, and so is no sign of a loss. A pause is not, and comes at any moment.
        let may_pause = answer_time > short_time && !member.shutting_down;
        if may_pause && is_first {
            // The process sends what it has missed as soon as it is back, on top of the answers of its kernel.
            period *= 2;
        }
        let mut probe = KernelProbe::start(member, &samples, answer_time, period, now);
        if may_pause {
            probe.proxy_check =
                ProxyCheck::DueAt(member.last_hello_at + max_delay(self.options.interval));
            probe.proxy_time = short_time + ANSWER_CUTOFF;
        }
        if may_pause && self.budget.has_cap() {
            // Its own last frames still count against its cap (E54).
            probe.second_round_after = member.received_at + BUDGET_WINDOW;
        }
        Some(probe)
    }

    /// Returns whether the kernel of the silent `member` answers the probes of this node.
    pub(super) fn is_kernel_alive(&self, now: Time, member: &Member) -> bool {
        self.kernel_probes
            .get(&member.id)
            .is_some_and(|probe| probe.status(now) == KernelStatus::Alive)
    }
}

/// Returns how long the kernel of `member` may answer after its last hello (E15).
pub(super) fn answer_time_of(member: &Member) -> Duration {
    member.answer_time.min(MAX_ANSWER_TIME)
}

/// Result of the probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KernelStatus {
    /// Not enough probes were sent yet.
    Probing,
    /// The kernel answers.
    Alive,
    /// The kernel has not answered since this time.
    Unresponsive(Time),
}

/// Whether a switch answers in the name of the member (E15).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProxyCheck {
    /// It is made in the first round from this time on. Shorter silences are common on a busy node.
    DueAt(Time),
    /// [`NOBODY`] was asked, and so many answers have come.
    Running(u8),
    /// No switch answers, or that does not matter.
    Passed,
    /// A switch answers.
    Failed,
}

/// Probe of one silent member.
#[derive(Debug, Clone)]
pub(super) struct KernelProbe {
    /// Addresses with where to ask for them. The first is asked next; it goes to the end if it does not answer.
    targets: VecDeque<(IpAddr, MacAddress)>,
    macs: BTreeSet<MacAddress>,
    /// Beginning of the silence that this probe is for.
    last_hello_at: Time,
    /// Last time that the member was asked for a hello.
    requested_at: Option<Time>,
    sent: u8,
    is_past_cutoff: bool,
    status: KernelStatus,
    next_probe_at: Time,
    spacing: Duration,
    /// Beginning of the first round without an answer.
    pub(super) unanswered_since: Time,
    /// When the current round was due. It may have begun later, if this process had no processor time.
    round_due_at: Time,
    /// Time from the beginning of one round to the next.
    period: Duration,
    /// Beginning of one round; the others are whole periods before and after it.
    round_start: Time,
    /// Time from which on answers are ignored.
    answer_cutoff: Time,
    /// The latest `answer_cutoff`, by the answer time of the member.
    fence_cutoff: Time,
    second_round_after: Time,
    proxy_check: ProxyCheck,
    /// Time for which the answers of a switch count after a hello, or after a reply to ping.
    proxy_time: Duration,
}

impl KernelProbe {
    /// Begins to probe `samples`, addresses that `member` answered for.
    fn start(
        member: &Member,
        samples: &[IpAddr],
        answer_time: Duration,
        period: Duration,
        now: Time,
    ) -> Self {
        let spacing = KERNEL_PROBE_SPACING.min(member.interval / 5);
        let status = if samples.is_empty() {
            KernelStatus::Unresponsive(now)
        } else {
            KernelStatus::Probing
        };
        let mut macs = vec![member.interface_mac, member.mac];
        macs.dedup();
        let fence_cutoff = member.last_hello_at + answer_time + ANSWER_CUTOFF;
        Self {
            status,
            targets: samples.iter().flat_map(|ip| macs.iter().map(|mac| (*ip, *mac))).collect(),
            macs: member.macs.clone(),
            requested_at: None,
            sent: 0,
            is_past_cutoff: false,
            last_hello_at: member.last_hello_at,
            // No ARP is needed if a hello comes first, by itself or as the answer to a request.
            next_probe_at: now.max(member.suspect_at() + spacing),
            spacing,
            unanswered_since: member.suspect_at(),
            round_due_at: member.suspect_at() + spacing,
            period,
            round_start: member.received_at + answer_time + FENCE_SLACK,
            answer_cutoff: fence_cutoff,
            fence_cutoff,
            proxy_check: ProxyCheck::Passed,
            proxy_time: Duration::ZERO,
            second_round_after: Time::START,
        }
    }

    /// Handles an ARP or NDP answer for `ip`. Returns whether it counts as one of this kernel.
    pub(super) fn on_answer(&mut self, now: Time, ip: IpAddr, mac: MacAddress) -> bool {
        let is_asked = self.targets.iter().any(|(target, _)| *target == ip);
        if !is_asked || !self.macs.contains(&mac) || now >= self.answer_cutoff {
            return false;
        }
        if let ProxyCheck::Running(answers) = &mut self.proxy_check {
            *answers += 1;
            if *answers == PROXY_PROBES {
                self.proxy_check = ProxyCheck::Failed;
                // The first ping needs its time.
                let cutoff = (self.last_hello_at + self.proxy_time).max(now + self.period * 2);
                self.answer_cutoff = cutoff.min(self.fence_cutoff);
            }
        }
        self.status = KernelStatus::Alive;
        self.end_round(now);
        self.unanswered_since = self.next_probe_at;
        true
    }

    /// Handles the reply to a ping of `ip`.
    pub(super) fn on_echo(&mut self, now: Time, ip: IpAddr, mac: MacAddress) {
        if self.proxy_check == ProxyCheck::Failed && self.on_answer(now, ip, mac) {
            self.answer_cutoff =
                (now + self.proxy_time.max(self.period * 2)).min(self.fence_cutoff);
        }
    }

    /// Asks [`NOBODY`] for `ip` if that is due. Returns whether this takes the place of the round.
    fn check_for_proxy(
        &mut self,
        now: Time,
        ip: IpAddr,
        budget: &ArpBudget,
        outputs: &mut Vec<Output>,
    ) -> bool {
        if matches!(self.proxy_check, ProxyCheck::Running(_)) {
            self.proxy_check = ProxyCheck::Passed;
        }
        // The round after the fence has closed must not be replaced.
        let is_due = now < self.round_start
            && matches!(self.proxy_check, ProxyCheck::DueAt(at) if now >= at);
        if !is_due || self.status != KernelStatus::Alive || self.sent > 0 {
            return false;
        }
        for _ in 0..PROXY_PROBES {
            let Ok(permit) = budget.take(now, Family::of(ip), Purpose::Failover) else {
                return false;
            };
            outputs.push(Output::SendProbe { ip, to: Some(NOBODY), permit });
        }
        self.proxy_check = ProxyCheck::Running(0);
        true
    }

    pub(super) fn status(&self, now: Time) -> KernelStatus {
        match self.status {
            KernelStatus::Probing | KernelStatus::Alive if now >= self.answer_cutoff => {
                KernelStatus::Unresponsive(self.answer_cutoff)
            }
            status => status,
        }
    }

    /// Returns whether a probe of this round has had no answer.
    const fn is_unanswered(&self) -> bool {
        self.sent > 1
    }

    pub(super) fn next_probe_at(&self) -> Option<Time> {
        (!self.targets.is_empty() && !self.is_past_cutoff).then_some(self.next_probe_at)
    }

    /// Sends the probe that is due at `now`.
    fn poll(
        &mut self,
        now: Time,
        budget: &ArpBudget,
        ping_sources: NodeAddresses,
        outputs: &mut Vec<Output>,
    ) {
        self.is_past_cutoff = now >= self.answer_cutoff;
        if self.next_probe_at().is_none_or(|at| now < at) {
            return;
        }
        if self.sent > 0 {
            self.targets.rotate_left(1);
        }
        let is_unresponsive = matches!(self.status, KernelStatus::Unresponsive(_));
        if self.sent == KERNEL_PROBES_PER_ROUND {
            if !is_unresponsive {
                let length = self.spacing * u32::from(KERNEL_PROBES_PER_ROUND);
                self.status = KernelStatus::Unresponsive(self.round_due_at + length);
            }
            return self.end_round(now);
        }
        let Some(&(ip, mac)) = self.targets.front() else { return };
        if self.check_for_proxy(now, ip, budget, outputs) {
            return self.end_round(now);
        }
        if self.proxy_check == ProxyCheck::Failed
            && let Some(from) = ping_sources.of_family(Family::of(ip))
        {
            outputs.push(Output::SendPing { from, ip, to: mac, ttl: 1 });
        }
        // The first round comes on top of missing hellos, so one probe will do where the budget is short, as when several owners
        // are lost at once. Later, only a whole round shows that a kernel has stopped answering (E54).
        let is_needed = match self.status {
            KernelStatus::Probing => self.sent == 0,
            KernelStatus::Alive => true,
            KernelStatus::Unresponsive(_) => false,
        };
        let purpose = if is_needed { Purpose::Failover } else { Purpose::Check };
        match budget.take(now, Family::of(ip), purpose) {
            Ok(permit) => outputs.push(Output::SendProbe { ip, to: Some(mac), permit }),
            Err(retry_at) if is_needed => {
                self.next_probe_at = retry_at.min(self.answer_cutoff);
                return;
            }
            Err(_) => {}
        }
        self.sent += 1;
        self.next_probe_at = (self.next_probe_at + self.spacing).max(now + self.spacing / 2);
    }

    fn end_round(&mut self, now: Time) {
        self.sent = 0;
        self.next_probe_at =
            self.next_round_at(now.max(self.second_round_after)).min(self.answer_cutoff);
        self.round_due_at = self.next_probe_at;
    }

    /// Returns the beginning of the first round after `now`.
    fn next_round_at(&self, now: Time) -> Time {
        let nanos = |time: Time| time.since_start().as_nanos();
        let period = match self.status {
            KernelStatus::Unresponsive(_) => self.period.max(SLOW_KERNEL_ROUND_INTERVAL),
            KernelStatus::Probing | KernelStatus::Alive => self.period,
        };
        let period = period.as_nanos().max(1);
        // Time since the beginning of the current round, whichever round that is.
        let elapsed = (nanos(now) + period - nanos(self.round_start) % period) % period;
        now + Duration::from_nanos(u64::try_from(period - elapsed).unwrap_or(u64::MAX))
    }
}
