//! Duplicate address detection before an address is installed for the first time (RFC 5227 section 2.1). An address
//! that another host answers for is not installed, and an `AddressConflict` is reported.
//!
//! An answer need not come from a host. Switches answer from what they remember of one that is gone (RFC 9161 section 3), and routers
//! with proxy ARP for any address (RFC 1027):
//!
//! ```text
//!   ask all --answer--> ask that host --answer--> ask nobody --answers--> ping --reply--> in use
//!      |                   | none    `-- a router ----|------------------^  | none
//!      v none              v                          v none                v
//!    free        ask all again, without it          in use       ask all again, without it
//! ```
//!
//! Addresses of Services are installed although members keep answering for them: in its ipvs mode kube-proxy has all of
//! them on every node, and a kernel with `arp_ignore=0` answers for them. The exception is the address of a node itself, which a
//! Service may ask for by mistake. Nothing does that with the control-plane address, so a member that answers for it keeps
//! it, whether it owns it or another manifest configured it.
//! So does a rival: a member that has the address of a Service in another group. A node of another cluster keeps it
//! like any other host.
//!
//! Addresses of a previous owner are installed at once, and probed then: the owner may have left one to another host.

use crate::election::fence_time::short_fence_time;
use crate::election::{ElectionEvent, HelloElection, Output};
use crate::model::arp_budget::{ArpBudget, BUDGET_WINDOW, Purpose};
use crate::model::forwarding_advert::NodeAddresses;
use crate::model::hello::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::Role;
use types::state_machine::Time;

/// Number of probes for one address.
const ADDRESS_PROBE_COUNT: u8 = 3;
/// Time between two probes for one address.
const ADDRESS_PROBE_SPACING: Duration = Duration::from_millis(10);
/// Limit of probes sent at a time, every [`ADDRESS_PROBE_SPACING`]: at most 5,000 a second.
const MAX_PROBES_AT_ONCE: usize = 50;
/// Longest time for which an address that was found to be free waits for the probes of others.
const MAX_FREE_ADDRESS_WAIT: Duration = Duration::from_secs(10);
/// Delay before the next probes when a member answers: it is removing the address.
const MEMBER_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Delay before the next probes when an unknown host answers that may be the kernel of a node whose process has just
/// ended.
const NEW_HOST_RETRY_DELAY: Duration = Duration::from_millis(250);
/// Delay before the next probes when any other unknown host answers.
const UNKNOWN_HOST_RETRY_DELAY: Duration = Duration::from_secs(5);
/// The same for each address that is in use, if that is longer. Otherwise the first few would use up the budget of all.
const RETRY_DELAY_PER_CONFLICT: Duration = Duration::from_millis(600);
/// Time between two probes of an address that a host has answered for after it was installed: a Wi-Fi host in power save
/// receives broadcasts up to a third of a second late.
const SLOW_HOST_PROBE_SPACING: Duration = Duration::from_millis(500);
/// Time for which an answer for an address that was found to be free still counts (RFC 5227 section 2.1.1: `ANNOUNCE_WAIT`).
const LATE_ANSWER_TIME: Duration = Duration::from_secs(1);
/// Time for which the kernel of a member may keep answering after its release, in addition to the fence.
const MEMBER_RELEASE_GRACE: Duration = Duration::from_secs(1);
/// Time between two pings, or two probes to nobody. The host, or a router before it, may have to find a hardware address first.
const PING_SPACING: Duration = Duration::from_millis(100);
/// A locally administered hardware address that no host has. Only a switch answers a probe that is sent to it.
pub const NOBODY: MacAddress = MacAddress::new([0x02, b'k', b'v', b'i', b'p', 0xff]);

impl HelloElection {
    /// Returns how long the kernel of a former owner may still answer. A process that runs removes its addresses at once, so
    /// the whole fence time counts only for one that is silent, or that fell silent before this node listened.
    fn fence_time_of_former_owners(&self, now: Time) -> Duration {
        let fence_time = self.options.fence_time;
        let silent_owners =
            self.members.all().filter(|member| member.has_claims() && member.is_silent(now));
        let last_hello_at = silent_owners
            .map(|member| member.received_at)
            .fold(self.connectivity.listening_since(), Time::max);
        if now < last_hello_at + fence_time + MEMBER_RELEASE_GRACE {
            return fence_time;
        }
        short_fence_time(self.options.interval)
    }

    /// Probes new addresses, and adds the free ones to their groups (E23).
    pub(super) fn poll_address_probes(&mut self, now: Time, outputs: &mut Vec<Output>) {
        if self.can_send() {
            outputs.extend(self.node_macs.take_pings(&self.interface));
            outputs.extend(self.node_macs.poll(now, &self.budget));
        }
        let context = ProbeContext {
            fence_time: self.fence_time_of_former_owners(now),
            nodes: &self.interface.nodes,
            ping_sources: self.interface.ping_sources,
            budget: &self.budget,
        };
        for (group_id, vip) in self.address_probes.poll(now, context, outputs) {
            if let Some(held) = self.held_mut(group_id) {
                held.free_vips.insert(vip);
                if std::mem::take(&mut held.announces_when_free) {
                    held.announce_generation = held.announce_generation.saturating_add(1);
                }
                self.times.found_free_at.get_or_insert(now);
                let group = self.desired.groups.get(&group_id);
                self.flags.vips_changed |=
                    group.is_some_and(|group| group.role == Role::ControlPlane);
            }
            self.confirm_after_probes(now, group_id);
        }
        // Each change of ownership takes time for all addresses, and all are to be announced once before any is again.
        let are_all_started = self.address_probes.queued.is_empty();
        let is_due = |at: &mut Time| are_all_started || now.since(*at) >= MAX_FREE_ADDRESS_WAIT;
        self.flags.vips_changed |= self.times.found_free_at.take_if(is_due).is_some();
    }
}

/// What probes need to know of this node.
#[derive(Debug, Clone, Copy)]
struct ProbeContext<'a> {
    fence_time: Duration,
    /// Addresses of other nodes.
    nodes: &'a BTreeSet<IpAddr>,
    ping_sources: NodeAddresses,
    budget: &'a ArpBudget,
}

/// The addresses that are in use, whose probes share the budget.
#[derive(Debug)]
struct Conflicts {
    count: usize,
    /// Latest time at which one that was left to a member is probed again.
    last_turn: Time,
}

/// Who is asked in a round of probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    All,
    /// The host that seems to have answered, by unicast.
    Host(MacAddress),
    /// [`NOBODY`], to find out whether a switch answers for this host.
    Nobody(Responder),
    /// This host, by ping.
    Ping(Responder),
}

/// Probes for one address.
#[derive(Debug, Clone)]
struct AddressProbe {
    group_id: GroupId,
    role: Role,
    started_at: Time,
    /// Number of probes in this round.
    sent: u8,
    next_probe_at: Time,
    spacing: Duration,
    answered: Option<Responder>,
    round: Round,
    /// Hosts that did not answer when they were asked themselves.
    refuted: BTreeSet<MacAddress>,
    other_probers: OtherProbers,
    /// Unknown host that the address is left to for now.
    left_to: Option<MacAddress>,
    /// Member that the address was last left to.
    left_to_member: Option<MacAddress>,
    /// Another cluster has the address, so one silent round may only be its failover.
    needs_second_silence: bool,
    is_reported: bool,
}

/// What other hosts have caused by probing for the same address. Each happens only once.
#[derive(Debug, Clone, Copy)]
struct OtherProbers {
    /// The answers of a host have counted again although it had not answered when it was asked itself.
    had_second_chance: bool,
    /// A round has been put off for that of a rival.
    were_awaited: bool,
}

/// Sender of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Responder {
    /// A member that had the address, and whose kernel still answers; or another node of the cluster.
    Member(MacAddress),
    /// A member that has the address in another group.
    Rival(MacAddress),
    /// A gateway, for an address that is not known to be its own.
    Router(MacAddress),
    /// A node of another cluster, for the address of a Service.
    OtherCluster(MacAddress),
    /// Any other host.
    UnknownHost(MacAddress),
}

impl Responder {
    const fn mac(self) -> MacAddress {
        match self {
            Self::Member(mac)
            | Self::Rival(mac)
            | Self::Router(mac)
            | Self::OtherCluster(mac)
            | Self::UnknownHost(mac) => mac,
        }
    }
}

/// All addresses that are being probed.
#[derive(Debug, Clone, Default)]
pub(super) struct AddressProbes {
    probes: BTreeMap<Vip, AddressProbe>,
    /// Addresses whose first probe waits for the rate limit, and since when.
    queued: BTreeMap<Vip, (GroupId, Role, Time)>,
    /// Addresses that were found to be free, and when.
    free: BTreeMap<Vip, (GroupId, Role, Time)>,
    /// Those of them that a router has answered for since, which are to be pinged.
    to_ping: BTreeMap<Vip, MacAddress>,
    /// Addresses that are installed without having been probed.
    unprobed: BTreeMap<Vip, (GroupId, Role)>,
    /// When the last of these came, and how many there were then.
    last_move: (Time, usize),
    /// Time from which on some of these, or of the queued ones, are probed.
    next_unprobed_at: Time,
}

impl AddressProbes {
    /// Begins to probe `vip`, if that has not begun.
    pub(super) fn start(&mut self, vip: Vip, group_id: GroupId, role: Role, now: Time) {
        if self.probes.contains_key(&vip) || self.queued.contains_key(&vip) {
            return;
        }
        if self.probes.len() < MAX_PROBES_AT_ONCE || role == Role::ControlPlane {
            self.probes.insert(vip, AddressProbe::new(group_id, role, now));
        } else {
            self.queued.insert(vip, (group_id, role, now));
        }
    }

    /// Probes `vips` although they are installed: an answer counts as a late one.
    pub(super) fn queue_installed_probes(
        &mut self,
        now: Time,
        vips: impl IntoIterator<Item = Vip>,
        group_id: GroupId,
        role: Role,
    ) {
        self.unprobed.extend(vips.into_iter().map(|vip| (vip, (group_id, role))));
        self.last_move = (now, self.unprobed.len());
    }

    /// Returns whether an answer for an installed address still counts as one to its last probe.
    pub(super) fn was_just_probed(&self, now: Time, vip: Vip) -> bool {
        self.free.get(&vip).is_some_and(|(.., at)| now.since(*at) < LATE_ANSWER_TIME)
    }

    /// Has an installed address pinged if a router has answered its last probe. Returns whether it will be.
    pub(super) fn verify_late_answer(&mut self, now: Time, vip: Vip, responder: Responder) -> bool {
        let Responder::Router(mac) = responder else { return false };
        let is_late = self.was_just_probed(now, vip);
        if is_late {
            self.to_ping.insert(vip, mac);
        }
        is_late
    }

    /// Handles the reply to a ping. Returns whether the address is being probed.
    pub(super) fn on_echo(&mut self, vip: Vip) -> bool {
        let Some(probe) = self.probes.get_mut(&vip) else { return false };
        if let Round::Ping(responder) = probe.round {
            probe.answered = Some(responder);
        }
        true
    }

    /// Handles an answer of an unknown host for an address that is installed. If it is a late answer to the probes, the
    /// address is probed again, slowly. Returns its group then: the address must not stay installed (E25).
    pub(super) fn on_late_answer(
        &mut self,
        now: Time,
        vip: Vip,
        mac: MacAddress,
    ) -> Option<GroupId> {
        self.free.retain(|_, (.., at)| now.since(*at) < LATE_ANSWER_TIME);
        let (group_id, role, _) = self.free.remove(&vip)?;
        self.queued.remove(&vip);
        let probe = self.probes.entry(vip).or_insert(AddressProbe::new(group_id, role, now));
        probe.spacing = SLOW_HOST_PROBE_SPACING;
        // As if this host had answered all probes.
        (probe.sent, probe.answered) = (ADDRESS_PROBE_COUNT, Some(Responder::UnknownHost(mac)));
        probe.round = Round::Host(mac);
        Some(group_id)
    }

    /// Keeps the probes that `is_wanted` returns true for.
    pub(super) fn retain(&mut self, is_wanted: impl Fn(Vip, GroupId) -> bool) {
        self.probes.retain(|vip, probe| is_wanted(*vip, probe.group_id));
        self.queued.retain(|vip, (group_id, ..)| is_wanted(*vip, *group_id));
    }

    /// Drops the probes of installed addresses whose group is not among the `owned` ones any more.
    pub(super) fn retain_installed(&mut self, owned: &BTreeSet<GroupId>) {
        self.unprobed.retain(|_, (group_id, _)| owned.contains(group_id));
    }

    /// Handles an answer for `ip`. Returns whether it is a new one.
    pub(super) fn on_answer(&mut self, ip: IpAddr, responder: Responder) -> bool {
        let probe = Vip::new(ip).ok().and_then(|vip| self.probes.get_mut(&vip));
        let probe = probe.filter(|probe| match probe.round {
            Round::All => !probe.refuted.contains(&responder.mac()),
            Round::Host(_) => true,
            Round::Nobody(asked_for) => asked_for.mac() == responder.mac(),
            Round::Ping(_) => false,
        });
        probe.is_some_and(|probe| probe.answered.replace(responder) != Some(responder))
    }

    /// Handles a probe that the host at `mac` has sent to all. It may install `ip` at any moment, so its answers count
    /// although it does not have the address now (E24).
    pub(super) fn on_probe(&mut self, ip: IpAddr, mac: MacAddress) {
        let Some(probe) = Vip::new(ip).ok().and_then(|vip| self.probes.get_mut(&vip)) else {
            return;
        };
        // Only once: if switches answer in the name of both, two hosts would keep each other probing for ever.
        if probe.other_probers.had_second_chance {
            return;
        }
        if probe.round == Round::Host(mac) && probe.answered.is_none() {
            probe.other_probers.had_second_chance = true;
            probe.begin(Round::All, probe.next_probe_at);
        } else if probe.refuted.remove(&mac) {
            probe.other_probers.had_second_chance = true;
        }
    }

    /// Begins the present round for `vip` again when that of a rival is over. Only once, so that a rival cannot keep the address
    /// from being installed.
    pub(super) fn wait_for_rival(&mut self, now: Time, vip: Vip) {
        let Some(probe) = self.probes.get_mut(&vip) else { return };
        let is_unanswered = probe.round == Round::All && probe.sent > 0 && probe.answered.is_none();
        if is_unanswered && !probe.other_probers.were_awaited {
            probe.other_probers.were_awaited = true;
            probe.begin(Round::All, now + ADDRESS_PROBE_SPACING * u32::from(ADDRESS_PROBE_COUNT));
        }
    }

    /// Treats these hardware addresses as those of a member. Addresses left to them as unknown hosts are probed again
    /// soon.
    pub(super) fn mark_as_member(&mut self, macs: &BTreeSet<MacAddress>, now: Time) {
        for probe in self.probes.values_mut() {
            if let Some(Responder::UnknownHost(mac) | Responder::OtherCluster(mac)) = probe.answered
                && macs.contains(&mac)
            {
                probe.answered = Some(Responder::Member(mac));
                probe.spacing = ADDRESS_PROBE_SPACING;
            }
            if probe.left_to.take_if(|mac| macs.contains(mac)).is_some() {
                probe.needs_second_silence = false;
                // The late answer did not come from a slow host.
                probe.spacing = ADDRESS_PROBE_SPACING;
                probe.begin(Round::All, now + MEMBER_RETRY_DELAY);
            }
        }
    }

    pub(super) fn next_probe_at(&self) -> Option<Time> {
        if !self.to_ping.is_empty() {
            return Some(Time::START);
        }
        let has_waiting = !self.unprobed.is_empty() || !self.queued.is_empty();
        let unprobed = has_waiting.then_some(self.next_unprobed_at);
        self.probes.values().map(|probe| probe.next_probe_at).chain(unprobed).min()
    }

    /// Sends the probes that are due at `now`. Returns the addresses that are free.
    fn poll(
        &mut self,
        now: Time,
        context: ProbeContext<'_>,
        outputs: &mut Vec<Output>,
    ) -> Vec<(GroupId, Vip)> {
        let to_ping = std::mem::take(&mut self.to_ping);
        outputs.extend(to_ping.into_iter().filter_map(|(vip, mac)| context.ping(vip, mac)));
        let mut free_vips = Vec::new();
        let mut sent_now = self.start_waiting_probes(now, context.budget, outputs);
        let mut conflicts = self.conflicts(now);
        for (vip, probe) in self.probes.iter_mut().filter(|(_, probe)| probe.next_probe_at <= now) {
            if probe.is_round_over() {
                if probe.end_round(now, *vip, context, &mut conflicts, outputs) {
                    free_vips.push((probe.group_id, *vip));
                }
            } else if sent_now == MAX_PROBES_AT_ONCE {
                probe.next_probe_at = now + ADDRESS_PROBE_SPACING;
            } else if let Some(output) = probe.next_probe(now, *vip, context) {
                outputs.push(output);
                sent_now += 1;
            }
        }
        let mut silent_hosts = BTreeSet::new();
        for (group_id, vip) in &free_vips {
            if let Some(probe) = self.probes.remove(vip) {
                self.free.insert(*vip, (*group_id, probe.role, now));
                silent_hosts.extend(probe.holder());
            }
        }
        if !silent_hosts.is_empty() {
            self.probe_as_new_hosts(&silent_hosts, now);
        }
        free_vips
    }

    fn conflicts(&self, now: Time) -> Conflicts {
        let mut conflicts = Conflicts { count: 0, last_turn: now };
        for probe in self.probes.values().filter(|probe| probe.is_reported) {
            conflicts.count += 1;
            if probe.left_to_member.is_some() {
                conflicts.last_turn = conflicts.last_turn.max(probe.next_probe_at);
            }
        }
        conflicts
    }

    /// Probes installed addresses, and begins with queued ones, as far as the probes that are due leave room. Returns the number
    /// of probes sent.
    fn start_waiting_probes(
        &mut self,
        now: Time,
        budget: &ArpBudget,
        outputs: &mut Vec<Output>,
    ) -> usize {
        if now < self.next_unprobed_at || self.unprobed.is_empty() && self.queued.is_empty() {
            return 0;
        }
        self.next_unprobed_at = now + ADDRESS_PROBE_SPACING;
        let mut sent = 0;
        // In their first second the budget of addresses that have moved is for their announcements.
        let (moved_at, count) = self.last_move;
        let moving = if now.since(moved_at) < BUDGET_WINDOW { 1 } else { count };
        while sent < MAX_PROBES_AT_ONCE
            && let Some(next) = self.unprobed.first_entry()
            && let Ok(permit) = budget.take(now, next.key().family(), Purpose::Repeat { moving })
        {
            let (vip, (group_id, role)) = next.remove_entry();
            outputs.push(Output::SendProbe { ip: vip.ip(), to: None, permit });
            self.free.insert(vip, (group_id, role, now));
            sent += 1;
        }
        // Addresses of other hosts are probed for ever, and must not keep new ones from their turn.
        let is_due = |probe: &&AddressProbe| {
            probe.left_to.is_none()
                && probe.sent < ADDRESS_PROBE_COUNT
                && probe.next_probe_at < self.next_unprobed_at
        };
        let room =
            MAX_PROBES_AT_ONCE.saturating_sub(sent + self.probes.values().filter(is_due).count());
        for (vip, (group_id, role, since)) in
            std::iter::from_fn(|| self.queued.pop_first()).take(room)
        {
            self.probes.insert(vip, AddressProbe::new(group_id, role, since));
        }
        sent
    }

    /// Probes the other addresses of hosts that no longer answer for one as often as at first. Such a host may be the kernel of a
    /// process that restarts, which gives up all its addresses when that one is announced.
    fn probe_as_new_hosts(&mut self, macs: &BTreeSet<MacAddress>, now: Time) {
        let is_theirs =
            |probe: &&mut AddressProbe| probe.holder().is_some_and(|mac| macs.contains(&mac));
        for probe in self.probes.values_mut().filter(is_theirs) {
            probe.started_at = now;
            if probe.sent == 0 || matches!(probe.round, Round::Nobody(_) | Round::Ping(_)) {
                probe.begin(Round::All, probe.next_probe_at.min(now + NEW_HOST_RETRY_DELAY));
            }
        }
    }
}

impl ProbeContext<'_> {
    /// Returns a ping of `vip` at `to`; `None` if this node has no address to send it from.
    fn ping(self, vip: Vip, to: MacAddress) -> Option<Output> {
        Some(Output::SendPing {
            from: self.ping_sources.of_family(vip.family())?,
            ip: vip.ip(),
            to,
            ttl: 64,
        })
    }
}

impl AddressProbe {
    const fn new(group_id: GroupId, role: Role, started_at: Time) -> Self {
        Self {
            group_id,
            role,
            started_at,
            sent: 0,
            next_probe_at: started_at,
            spacing: ADDRESS_PROBE_SPACING,
            answered: None,
            round: Round::All,
            refuted: BTreeSet::new(),
            other_probers: OtherProbers { had_second_chance: false, were_awaited: false },
            left_to: None,
            left_to_member: None,
            needs_second_silence: false,
            is_reported: false,
        }
    }

    /// Returns the host that the address was left to.
    fn holder(&self) -> Option<MacAddress> {
        self.left_to.or(self.left_to_member)
    }

    const fn begin(&mut self, round: Round, at: Time) {
        self.round = round;
        self.sent = 0;
        self.next_probe_at = at;
    }

    /// Returns whether an answer may still come from a kernel whose fence is about to close.
    fn may_have_former_owner(&self, now: Time, context: ProbeContext<'_>) -> bool {
        now.since(self.started_at) <= context.fence_time + MEMBER_RELEASE_GRACE
    }

    /// Returns whether further probes would not change the result of this round.
    const fn is_round_over(&self) -> bool {
        // A single answer to nobody may be a late one to an earlier probe.
        let needs_all_answers = matches!(self.round, Round::Nobody(_));
        let is_decided = self.answered.is_some() != needs_all_answers;
        self.sent >= ADDRESS_PROBE_COUNT || self.sent > 0 && is_decided
    }

    /// Returns the next probe of this round, unless it has to wait for the budget.
    fn next_probe(&mut self, now: Time, vip: Vip, context: ProbeContext<'_>) -> Option<Output> {
        let (output, spacing) = match self.round {
            Round::All => (self.ask(now, vip, None, context)?, self.spacing),
            Round::Host(mac) => (self.ask(now, vip, Some(mac), context)?, self.spacing),
            Round::Nobody(_) => (self.ask(now, vip, Some(NOBODY), context)?, PING_SPACING),
            Round::Ping(responder) => {
                let Some(ping) = context.ping(vip, responder.mac()) else {
                    self.begin(Round::All, now);
                    return None;
                };
                // A host that is known to be there must not lose its address by a short sleep.
                let spacing = if self.is_reported { SLOW_HOST_PROBE_SPACING } else { PING_SPACING };
                (ping, spacing.max(self.spacing))
            }
        };
        // Answers from before this probe do not count.
        self.answered = None;
        self.sent += 1;
        self.next_probe_at = now + spacing;
        Some(output)
    }

    /// Returns a probe for `vip`, or postpones it until the budget has room.
    fn ask(
        &mut self,
        now: Time,
        vip: Vip,
        to: Option<MacAddress>,
        context: ProbeContext<'_>,
    ) -> Option<Output> {
        // An address in use is probed for ever, so it gets no frames of its own until an answer is missing.
        let seems_in_use = self.is_reported && (self.answered.is_some() || self.sent == 0);
        let purpose = if seems_in_use && !self.may_have_former_owner(now, context) {
            Purpose::Check
        } else {
            Purpose::NewAddress
        };
        match context.budget.take(now, vip.family(), purpose) {
            Ok(permit) => Some(Output::SendProbe { ip: vip.ip(), to, permit }),
            Err(retry_at) => {
                self.next_probe_at = retry_at;
                None
            }
        }
    }

    /// Begins the next round, by the answers to this one (E24). Returns whether the address is free instead.
    fn end_round(
        &mut self,
        now: Time,
        vip: Vip,
        context: ProbeContext<'_>,
        conflicts: &mut Conflicts,
        outputs: &mut Vec<Output>,
    ) -> bool {
        let may_be_former_owner = self.may_have_former_owner(now, context);
        let is_of_node = context.nodes.contains(&vip.ip());
        match (self.round, self.answered.take()) {
            (Round::All, None) if self.needs_second_silence => {
                self.needs_second_silence = false;
                self.refuted.clear();
                self.begin(Round::All, now + UNKNOWN_HOST_RETRY_DELAY);
            }
            (Round::All, None) => return true,
            (Round::All, Some(responder)) => self.begin(Round::Host(responder.mac()), now),
            (Round::Host(mac), None) => self.refute(now, mac),
            (Round::Host(_), Some(router @ Responder::Router(_))) => {
                self.begin(Round::Ping(router), now)
            }
            (Round::Host(_), Some(Responder::Member(_) | Responder::Rival(_)))
                if may_be_former_owner =>
            {
                // If it has not removed the address at once, its fence has to close.
                let is_first = now.since(self.started_at) < MEMBER_RETRY_DELAY;
                let delay = if is_first { MEMBER_RETRY_DELAY } else { NEW_HOST_RETRY_DELAY };
                let latest = self.started_at + context.fence_time + MEMBER_RELEASE_GRACE;
                self.begin(Round::All, (now + delay).min(latest));
            }
            (Round::Host(_), Some(Responder::UnknownHost(mac) | Responder::OtherCluster(mac)))
                if may_be_former_owner =>
            {
                self.left_to = Some(mac);
                self.begin(Round::All, now + NEW_HOST_RETRY_DELAY);
            }
            (Round::Host(_), Some(Responder::Member(_)))
                if self.role == Role::Services && !is_of_node =>
            {
                return true;
            }
            // A switch may be answering in its name (E56).
            (Round::Host(_), Some(rival @ Responder::Rival(_))) => {
                self.begin(Round::Nobody(rival), now);
            }
            // A switch answers for the member, and without a ping nothing shows whether the member has the address.
            (Round::Nobody(Responder::Rival(mac)), Some(_)) if context.ping(vip, mac).is_none() => {
                return true;
            }
            (Round::Host(_), Some(responder))
                if !is_of_node && context.ping(vip, responder.mac()).is_some() =>
            {
                self.begin(Round::Nobody(responder), now);
            }
            (Round::Nobody(responder), Some(_)) => self.begin(Round::Ping(responder), now),
            (Round::Ping(responder), None) => self.refute(now, responder.mac()),
            (Round::Host(_) | Round::Ping(_), Some(responder))
            | (Round::Nobody(responder), None) => {
                outputs.extend(self.report_conflict(vip, responder));
                self.leave_to(now, responder, conflicts);
            }
        }
        false
    }

    /// Ignores the answers from `mac`, and asks all hosts again: another one may have the address.
    fn refute(&mut self, now: Time, mac: MacAddress) {
        self.refuted.insert(mac);
        self.begin(Round::All, now);
    }

    /// Waits before an address that is in use is probed again.
    fn leave_to(&mut self, now: Time, responder: Responder, conflicts: &mut Conflicts) {
        self.needs_second_silence = matches!(responder, Responder::OtherCluster(_));
        if self.needs_second_silence {
            // The address may move back to a node that has given it up before.
            self.refuted.clear();
        }
        if let Responder::Rival(mac) = responder {
            let mut delay = RETRY_DELAY_PER_CONFLICT;
            // An announcement of the rival looks like an answer to nobody. The further probes that it costs count as part of the delay.
            if matches!(self.round, Round::Nobody(_)) && conflicts.last_turn == now {
                delay = delay.saturating_sub(PING_SPACING * self.sent.saturating_sub(1).into());
            }
            // Evenly spaced, because the first address that is found free has all others of that rival probed.
            conflicts.last_turn = conflicts.last_turn + delay;
            self.left_to_member = Some(mac);
            return self.begin(Round::All, conflicts.last_turn);
        }
        if let Responder::Member(mac) = responder {
            self.left_to_member = Some(mac);
            return self.begin(Round::All, now + NEW_HOST_RETRY_DELAY);
        }
        self.left_to = Some(responder.mac());
        // The slow rounds before and after the delay count as a part of it, and so does a wait for the budget.
        let slower_by = self.spacing.saturating_sub(ADDRESS_PROBE_SPACING);
        let rounds = slower_by * u32::from(ADDRESS_PROBE_COUNT) * 2 + BUDGET_WINDOW;
        let for_all = RETRY_DELAY_PER_CONFLICT
            .saturating_mul(u32::try_from(conflicts.count).unwrap_or(u32::MAX));
        self.begin(Round::All, now + UNKNOWN_HOST_RETRY_DELAY.saturating_sub(rounds).max(for_all));
    }

    /// Returns the report of a conflict; once for each address.
    fn report_conflict(&mut self, vip: Vip, responder: Responder) -> Option<Output> {
        let was_reported = std::mem::replace(&mut self.is_reported, true);
        if was_reported {
            return None;
        }
        let ip = vip.ip();
        Some(Output::Report(match responder {
            // The rival serves the address, so its Service keeps it.
            Responder::Rival(mac) => ElectionEvent::AddressInOtherGroup { ip, mac },
            _ => ElectionEvent::AddressConflict { ip, mac: responder.mac(), is_confirmed: true },
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAC: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 9]);
    const FENCE: Duration = Duration::from_millis(500);

    fn context<'a>(nodes: &'a BTreeSet<IpAddr>, budget: &'a ArpBudget) -> ProbeContext<'a> {
        let ping_sources = NodeAddresses { v4: Some([192, 0, 2, 1].into()), v6: None };
        ProbeContext { fence_time: FENCE, nodes, ping_sources, budget }
    }

    #[test]
    fn answer_by_proxy_blocks_an_address_only_if_that_replies_to_ping() {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let responders = [Responder::Router, Responder::UnknownHost, Responder::Member];
        for (responder, is_alive) in
            responders.into_iter().flat_map(|kind| [(kind(MAC), false), (kind(MAC), true)])
        {
            let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
            let (nodes, budget) = (BTreeSet::new(), ArpBudget::default());
            probes.start(vip, GroupId(1), Role::ControlPlane, Time::START);
            let end = Time::at(Duration::from_secs(if is_alive { 60 } else { 5 }));
            let mut conflicts = 0;
            while let Some(now) = probes.next_probe_at().filter(|at| *at < end) {
                probes.poll(now, context(&nodes, &budget), &mut outputs);
                match outputs.pop() {
                    Some(Output::SendProbe { .. }) => drop(probes.on_answer(vip.ip(), responder)),
                    Some(Output::SendPing { .. }) if is_alive => assert!(probes.on_echo(vip)),
                    Some(Output::Report(_)) => conflicts += 1,
                    _ => {}
                }
            }
            assert_eq!(
                (probes.free.is_empty(), conflicts),
                (is_alive, usize::from(is_alive)),
                "{responder:?}"
            );
        }
    }

    /// Returns how long an address is probed, and the number of reports, when an unknown host answers every probe until
    /// `answers_until`.
    fn time_until_free(
        answers_until: Duration,
        earlier_answer: Option<Responder>,
    ) -> (Duration, usize) {
        time_until_free_with(
            Role::Services,
            Responder::UnknownHost(MAC),
            answers_until,
            earlier_answer,
        )
    }

    /// The same with answers from `responder`, for an address with this `role`.
    fn time_until_free_with(
        role: Role,
        responder: Responder,
        answers_until: Duration,
        earlier_answer: Option<Responder>,
    ) -> (Duration, usize) {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let (mut probes, mut outputs, mut reports) = (AddressProbes::default(), Vec::new(), 0);
        probes.start(vip, GroupId(1), role, Time::START);
        if let Some(responder) = earlier_answer {
            assert!(probes.on_answer(vip.ip(), responder));
        }
        loop {
            let now = probes.next_probe_at().unwrap();
            if !probes
                .poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs)
                .is_empty()
            {
                return (now.since_start(), reports);
            }
            for output in outputs.drain(..) {
                match output {
                    Output::SendProbe { to: None | Some(MAC), .. }
                        if now.since_start() < answers_until =>
                    {
                        probes.on_answer(vip.ip(), responder);
                    }
                    Output::Report(_) => reports += 1,
                    _ => {}
                }
            }
        }
    }

    #[test]
    fn free_address_is_probed_three_times() {
        assert_eq!(time_until_free(Duration::ZERO, None), (ADDRESS_PROBE_SPACING * 3, 0));
    }

    #[test]
    fn ten_thousand_addresses_are_probed_few_at_a_time_at_the_full_rate() {
        let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
        for number in 0..10_000 {
            let vip = Vip::new(std::net::Ipv4Addr::from(0x0a00_0001 + number).into()).unwrap();
            probes.start(vip, GroupId(1), Role::Services, Time::START);
        }
        let (mut free, mut end) = (0, Time::START);
        while let Some(now) = probes.next_probe_at() {
            let before = outputs.len();
            free += probes
                .poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs)
                .len();
            assert!(outputs.len() - before <= MAX_PROBES_AT_ONCE);
            assert!(probes.probes.len() <= 2 * MAX_PROBES_AT_ONCE);
            end = now;
        }
        assert_eq!(
            (free, outputs.len(), end.since_start()),
            (10_000, 30_000, Duration::from_secs(6))
        );
    }

    #[test]
    fn unconfirmed_answer_is_ignored() {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        for role in [Role::Services, Role::ControlPlane] {
            let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
            probes.start(vip, GroupId(1), role, Time::START);
            let free_at = loop {
                let now = probes.next_probe_at().unwrap();
                if !probes
                    .poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs)
                    .is_empty()
                {
                    break now;
                }
                // A switch answers for a node that is gone, but only questions to all hosts.
                if matches!(outputs.pop(), Some(Output::SendProbe { to: None, .. })) {
                    probes.on_answer(vip.ip(), Responder::Member(MAC));
                }
            };
            assert_eq!(free_at.since_start(), ADDRESS_PROBE_SPACING * 7);
        }
    }

    #[test]
    fn host_that_keeps_probing_does_not_keep_the_address_from_being_free() {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
        let (nodes, budget) = (BTreeSet::new(), ArpBudget::default());
        probes.start(vip, GroupId(1), Role::Services, Time::START);
        while let Some(now) = probes.next_probe_at() {
            assert!(now.since_start() <= ADDRESS_PROBE_SPACING * 11, "it is still probed");
            probes.poll(now, context(&nodes, &budget), &mut outputs);
            // A switch answers in the name of that host.
            if matches!(outputs.pop(), Some(Output::SendProbe { to: None, .. })) {
                probes.on_answer(vip.ip(), Responder::Member(MAC));
            }
            probes.on_probe(vip.ip(), MAC);
        }
        assert!(probes.free.contains_key(&vip));
    }

    #[test]
    fn rival_that_keeps_probing_delays_the_address_once() {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
        let (nodes, budget) = (BTreeSet::new(), ArpBudget::default());
        probes.start(vip, GroupId(1), Role::Services, Time::START);
        while let Some(now) = probes.next_probe_at() {
            assert!(now.since_start() <= ADDRESS_PROBE_SPACING * 6, "it is still probed");
            probes.poll(now, context(&nodes, &budget), &mut outputs);
            probes.wait_for_rival(now, vip);
        }
        assert!(probes.free.contains_key(&vip));
        assert_eq!(outputs.len(), 1 + usize::from(ADDRESS_PROBE_COUNT));
    }

    #[test]
    fn answer_from_before_the_probes_is_ignored() {
        let earlier_answer = Some(Responder::UnknownHost(MAC));
        assert_eq!(time_until_free(Duration::ZERO, earlier_answer), (ADDRESS_PROBE_SPACING * 3, 0));
    }

    #[test]
    fn answers_within_the_fence_time_cause_a_retry_and_no_report() {
        let (passed, reports) = time_until_free(FENCE, None);
        assert!(passed < FENCE + NEW_HOST_RETRY_DELAY + ADDRESS_PROBE_SPACING * 10, "{passed:?}");
        assert_eq!(reports, 0);
    }

    #[test]
    fn answering_member_keeps_only_the_control_plane_address() {
        let long = Duration::from_secs(20);
        let asked = |role| time_until_free_with(role, Responder::Member(MAC), long, None);
        let (passed, reports) = asked(Role::Services);
        assert!(
            passed < FENCE + MEMBER_RELEASE_GRACE + MEMBER_RETRY_DELAY + ADDRESS_PROBE_SPACING * 10,
            "{passed:?}"
        );
        assert_eq!(reports, 0);
        let (passed, reports) = asked(Role::ControlPlane);
        assert!((long..long + Duration::from_secs(1)).contains(&passed), "{passed:?}");
        assert_eq!(reports, 1);
    }

    #[test]
    fn node_keeps_its_own_address() {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
        probes.start(vip, GroupId(1), Role::Services, Time::START);
        let mut now = Time::START;
        while now < Time::START + Duration::from_secs(20) {
            assert_eq!(
                probes.poll(now, context(&[vip.ip()].into(), &ArpBudget::default()), &mut outputs),
                []
            );
            probes.on_answer(vip.ip(), Responder::Member(MAC));
            now = probes.next_probe_at().unwrap();
        }
        assert_eq!(outputs.iter().filter(|output| matches!(output, Output::Report(_))).count(), 1);
    }

    #[test]
    fn installed_address_is_left_to_a_host_that_answers_for_it() {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
        probes.queue_installed_probes(Time::START, [vip], GroupId(1), Role::Services);
        assert_eq!(
            probes.poll(
                Time::START,
                context(&BTreeSet::new(), &ArpBudget::default()),
                &mut outputs
            ),
            []
        );
        assert!(matches!(outputs[..], [Output::SendProbe { ip, to: None, .. }] if ip == vip.ip()));
        let soon = Time::START + Duration::from_millis(1);
        assert_eq!(probes.on_late_answer(soon, vip, MAC), Some(GroupId(1)));
    }

    #[test]
    fn late_answer_leaves_the_address_to_that_host() {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
        let group_id = GroupId(1);
        probes.start(vip, group_id, Role::Services, Time::START);
        let mut now = Time::START;
        while probes
            .poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs)
            .is_empty()
        {
            now = probes.next_probe_at().unwrap();
        }
        now = now + Duration::from_millis(250);
        assert_eq!(probes.on_late_answer(now, vip, MAC), Some(group_id));
        // It goes on answering late, and keeps the address.
        let end = now + Duration::from_secs(20);
        while now < end {
            outputs.clear();
            assert_eq!(
                probes.poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs),
                []
            );
            if outputs
                .iter()
                .any(|output| matches!(output, Output::SendProbe { to: None | Some(MAC), .. }))
            {
                let answered_at = now + Duration::from_millis(250);
                assert!(probes.next_probe_at().unwrap() > answered_at, "it would not be awaited");
                probes.on_answer(vip.ip(), Responder::UnknownHost(MAC));
            }
            now = probes.next_probe_at().unwrap();
        }
        assert_eq!(probes.on_late_answer(now, vip, MAC), None, "it is not installed");
    }

    #[test]
    fn late_answer_of_a_member_does_not_slow_the_probes() {
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
        let mut now = Time::START;
        probes.queue_installed_probes(Time::START, [vip], GroupId(1), Role::Services);
        probes.poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs);
        assert_eq!(probes.on_late_answer(now, vip, MAC), Some(GroupId(1)));
        probes.poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs);
        probes.mark_as_member(&[MAC].into(), now);
        while probes
            .poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs)
            .is_empty()
        {
            now = probes.next_probe_at().unwrap();
        }
        assert_eq!(now.since_start(), MEMBER_RETRY_DELAY + ADDRESS_PROBE_SPACING * 3);
    }

    #[test]
    fn freed_address_speeds_up_probes_of_the_same_host() {
        let vips: [Vip; 2] = ["192.0.2.7", "192.0.2.8"].map(|text| text.parse().unwrap());
        let (mut probes, mut outputs) = (AddressProbes::default(), Vec::new());
        vips.iter().for_each(|vip| probes.start(*vip, GroupId(1), Role::Services, Time::START));
        let mut freed_at = Vec::new();
        while let Some(now) = probes.next_probe_at() {
            let free =
                probes.poll(now, context(&BTreeSet::new(), &ArpBudget::default()), &mut outputs);
            freed_at.extend(free.iter().map(|_| now));
            // It falls silent when the first address is announced, for which its answers are lost after a while.
            let answered = if now.since_start() < Duration::from_secs(3) { 0 } else { 1 };
            if freed_at.last().is_none_or(|at| now.since(*at) < ADDRESS_PROBE_SPACING * 4) {
                for vip in &vips[answered..] {
                    probes.on_answer(vip.ip(), Responder::UnknownHost(MAC));
                    probes.on_echo(*vip);
                }
            }
        }
        assert!(freed_at[1].since(freed_at[0]) < NEW_HOST_RETRY_DELAY * 2, "{freed_at:?}");
    }

    #[test]
    fn unknown_host_is_reported_once_and_probed_again_later() {
        let (passed, reports) = time_until_free(Duration::from_secs(20), None);
        assert!(passed < Duration::from_secs(26), "{passed:?}");
        assert_eq!(reports, 1);
    }
}
