//! Edits between all kinds of groups, on nodes that stay healthy: an address moves only if it must,
//! and the node that had it is then a former owner.
//!
//! The election and the [`Forwarder`] are real. Nodes see the edits in order, but at different
//! times, and in some runs frames are lost.

use super::{DEFAULT_GROUP, Frame, Node, OldNodes, PROBE_ROUND, Payload, STEP, empty_group};
use crate::Violation;
use crate::rng::Rng;
use announcer_core::election::Input;
use announcer_core::forwarding::rules::ForwardingRules;
use announcer_core::forwarding::{self, Forwarder};
use announcer_core::model::hello::{CandidateGroups, GroupId, Sender};
use announcer_core::model::interface_input::{DesiredState, ForwardingPlan};
use announcer_core::model::vip_groups::{EligibleNodes, VipGroups};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeHealth, NodeName};
use types::state_machine::{StateMachine, Time};

const ROUNDS: usize = 3;
/// All addresses have an owner by then.
const START_TIME: Duration = Duration::from_millis(1_500);
/// Time from the last node's sight of an edit until every address is where it stays.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// Time after which no node remembers an edit.
const FORGET_TIME: Duration = Duration::from_secs(16);
/// The highest loss, in frames of a thousand.
const HIGHEST_LOSS: usize = 50;
/// Longest time for which both nodes of a handover have an address: the hellos of two intervals
/// may be lost, and the old owner then waits for two more (E29).
const LONGEST_HANDOVER: Duration = Duration::from_millis(200);
/// The same if the old owner sees a second edit meanwhile: one of the two yields to its rival (E57).
const LONGEST_CROSSED_HANDOVER: Duration = Duration::from_secs(1);
/// Longest time without an owner: one pause between the probes of an address that a rival had.
const LONGEST_GAP: Duration = Duration::from_millis(750);
/// So many lost ARP frames in [`PROBE_ROUND`] make an address look free.
const PROBES: usize = 3;

/// The group of each address, and the nodes that may own each group.
#[derive(Debug, Clone, Default)]
struct Layout {
    group_of: BTreeMap<Vip, String>,
    nodes_of: BTreeMap<String, EligibleNodes>,
}

impl Layout {
    /// Puts `vips` into a random group: the default one, that of a pool or a Lease name, or one
    /// that is named after an address, as with policy Local or egress.
    fn regroup(&mut self, vips: &[Vip], names: &[NodeName], rng: &mut Rng) {
        let Some(lowest) = vips.first() else { return };
        let name = match rng.between(0, 5) {
            0 | 1 => DEFAULT_GROUP.to_owned(),
            2 => format!("{DEFAULT_GROUP}@pool:p{}", rng.between(1, 2)),
            3 => "lease:default/together".to_owned(),
            _ => format!("vip:{lowest}"),
        };
        let mut some = BTreeSet::from_iter(names.iter().filter(|_| rng.one_in(3)).cloned());
        some.extend(names.get(rng.between(0, names.len() - 1)).cloned());
        let nodes = match rng.between(0, 2) {
            _ if name == DEFAULT_GROUP => EligibleNodes::All,
            0 => EligibleNodes::All,
            1 => EligibleNodes::Preferred(some),
            _ => EligibleNodes::Only(Arc::new(
                some.into_iter().map(|node| (node, NodeHealth::HEALTHY)).collect(),
            )),
        };
        self.nodes_of.entry(name.clone()).or_insert(nodes);
        self.group_of.extend(vips.iter().map(|vip| (*vip, name.clone())));
    }

    /// Returns the addresses in the group of `vip`.
    fn with(&self, vip: Vip) -> Vec<Vip> {
        let name = self.group_of.get(&vip);
        self.group_of
            .iter()
            .filter(|(_, other)| Some(*other) == name)
            .map(|(vip, _)| *vip)
            .collect()
    }

    /// Returns whether no node is better for `vip` than `node`.
    fn suits(&self, vip: Vip, node: &NodeName) -> bool {
        let nodes = self.group_of.get(&vip).and_then(|name| self.nodes_of.get(name));
        nodes.is_some_and(|nodes| nodes.health_of(node) == Some(NodeHealth::HEALTHY))
    }

    fn desired_state(&self) -> DesiredState {
        let default = empty_group(DEFAULT_GROUP.to_owned());
        let default_id = GroupId::from(&default.name);
        let mut groups = VipGroups::from([(default_id, default)]);
        for (vip, name) in &self.group_of {
            let empty = empty_group(name.clone());
            let group = Arc::make_mut(groups.entry(GroupId::from(&empty.name)).or_insert(empty));
            group.vips.insert(*vip);
            group.nodes = self.nodes_of.get(name).cloned().unwrap_or_default();
        }
        DesiredState {
            groups: Arc::new(groups),
            candidate_groups: CandidateGroups { services: Some(default_id), control_plane: None },
            ..DesiredState::default()
        }
    }
}

/// A node that keeps connections.
struct Host {
    name: NodeName,
    node: Node,
    forwarder: Forwarder,
    /// Edits that its watch has not delivered yet, and when it will.
    unseen: VecDeque<(Duration, DesiredState)>,
}

impl Host {
    fn new(number: u8, name: NodeName, desired: DesiredState, rng: &mut Rng) -> Self {
        let mut node = Node::new(number, name.clone(), desired.clone(), OldNodes::Upgraded, rng);
        node.is_old = false;
        let sender = Sender { node: name.clone(), instance: "svc".to_owned() };
        let interval = crate::forwarding::HELLO_INTERVAL;
        let forwarder = Forwarder::new(Time::START, sender, interval, &ForwardingRules::default());
        Self { name, node, forwarder, unseen: [(Duration::ZERO, desired)].into() }
    }

    fn see_edits(&mut self, now: Time) {
        while let Some((_, desired)) = self.unseen.pop_front_if(|(at, _)| Time::at(*at) <= now) {
            let plan = ForwardingPlan {
                default_group: desired.candidate_groups.services,
                groups: Arc::clone(&desired.groups),
                ..ForwardingPlan::default()
            };
            self.forwarder.handle_input(now, forwarding::Input::PlanChanged(plan));
            self.node.election.handle_input(now, Input::DesiredState(desired));
        }
    }

    fn run(&mut self, now: Time, sent: &mut Vec<Frame>) {
        if self.node.election.next_timeout().is_none_or(|at| at > now) {
            return;
        }
        let first = sent.len();
        self.node.run_election(now, sent);
        let owned = self.node.election.ownership().groups.keys().copied().collect();
        let given = self.node.election.take_given_vips();
        self.forwarder.handle_input(now, forwarding::Input::OwnershipChanged(owned));
        self.forwarder.handle_input(now, forwarding::Input::VipsGiven(given));
        let installed = self.node.vips.keys().copied().collect();
        self.forwarder.handle_input(now, forwarding::Input::InstalledVipsChanged(installed));
        for frame in sent.iter_mut().skip(first) {
            if let Payload::ForElection(input) = &mut frame.payload
                && let Input::HelloReceived { hello, .. } = input.as_mut()
            {
                self.forwarder.add_advert_to_hello(now, hello, frame.to.is_none());
            }
        }
        if self.forwarder.next_timeout().is_some_and(|at| at <= now) {
            self.forwarder.handle_timeout(now);
        }
    }

    fn is_former_owner(&self, vip: Vip) -> bool {
        self.forwarder.rules().is_some_and(|rules| rules.former.contains_key(&vip))
    }
}

/// What is known and expected of an address in one round.
#[derive(Debug)]
struct Watched {
    /// The last node that had it alone, and the last time that it had.
    holder: MacAddress,
    held_at: Duration,
    /// It has no reason to move.
    stays: bool,
    /// When its last ARP frames were lost.
    losses: VecDeque<Duration>,
    /// A whole round of probes was lost, or a successor may inherit it by an outdated plan. E57
    /// repairs both, and the other simulation checks that.
    may_be_duplicated: bool,
    /// `None` unless a second edit changes its group.
    second_edit: Option<SecondEdit>,
}

#[derive(Debug, Default)]
struct SecondEdit {
    /// The last node that has probed for the address.
    prober: Option<MacAddress>,
    /// That node has seen the edit between the release and the end of its probes. As the reference
    /// says, the address then waits until its next owner has seen the edit, too.
    has_ended_takeover: bool,
    /// When the node that had the address has seen the edit. If its offer was on the way by then, both
    /// nodes have the address until E57 repairs that, as the reference says.
    seen_by_holder_at: Option<Duration>,
}

struct Run {
    seed: u64,
    rng: Rng,
    at: Duration,
    loss: usize,
    layout: Layout,
    hosts: Vec<Host>,
    sent: Vec<Frame>,
    watched: BTreeMap<Vip, Watched>,
    outcome: Outcome,
}

/// How often addresses that changed their group stayed on their node, and how often they moved.
#[derive(Debug, Clone, Copy, Default)]
pub struct Outcome {
    /// Those that stayed.
    pub stayed: usize,
    /// Those that moved.
    pub moved: usize,
}

/// Plays one run.
///
/// # Errors
/// An address moved without need or without a former owner, had two owners or none for too long,
/// or ended on a node that does not suit it.
pub fn run(seed: u64) -> Result<Outcome, Violation> {
    let mut run = Run::new(seed);
    run.play(START_TIME)?;
    run.loss = if run.rng.one_in(2) { run.rng.between(1, HIGHEST_LOSS) } else { 0 };
    for _ in 0..ROUNDS {
        run.play_round()?;
    }
    Ok(run.outcome)
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let count = rng.between(3, 4);
        // The names decide the ranks, which should differ from run to run.
        let names = (1..=count).map(|number| NodeName(format!("n{number}-{}", rng.next())));
        let names = Vec::from_iter(names);
        let mut layout = Layout::default();
        let addresses =
            (1..=3_u8).filter_map(|host| Vip::new(IpAddr::from([192, 0, 2, host])).ok());
        for vip in addresses.take(rng.between(1, 3)) {
            layout.regroup(&[vip], &names, &mut rng);
        }
        let mut hosts = Vec::new();
        for (name, number) in names.into_iter().zip(1_u8..) {
            hosts.push(Host::new(number, name, layout.desired_state(), &mut rng));
        }
        Self {
            seed,
            rng,
            at: Duration::ZERO,
            loss: 0,
            layout,
            hosts,
            sent: Vec::new(),
            watched: BTreeMap::new(),
            outcome: Outcome::default(),
        }
    }

    fn violation(&self, sentence: String) -> Violation {
        Violation { seed: self.seed, at: self.at, sentence }
    }

    /// Plays one edit, or two in quick succession, until the nodes are at rest.
    fn play_round(&mut self) -> Result<(), Violation> {
        let (before, holders_before) = (self.layout.clone(), self.holders_at_rest()?);
        let spread = match self.rng.between(0, 7) {
            0..=2 => Duration::from_millis(30),
            3..=5 => Duration::from_millis(500),
            6 => Duration::from_secs(3),
            _ => Duration::from_secs(10),
        };
        let is_single = !self.rng.one_in(4);
        let mut seen_at = self.edit(self.at, spread);
        let between = self.layout.clone();
        if !is_single {
            let pause = self.rng.time(spread);
            seen_at = seen_at.max(self.edit(self.at + pause, spread));
        }
        for (vip, holder) in &holders_before {
            let stays = is_single && self.may_stay(*vip, &before, &holders_before);
            let is_edited_again = between.group_of.get(vip) != self.layout.group_of.get(vip);
            let watched = Watched {
                holder: *holder,
                held_at: self.at,
                stays,
                losses: VecDeque::new(),
                may_be_duplicated: self.has_left_a_moving_group(*vip, &before, &between),
                second_edit: is_edited_again.then(SecondEdit::default),
            };
            self.watched.insert(*vip, watched);
        }
        let rest = if self.rng.one_in(8) { FORGET_TIME } else { SETTLE_TIME };
        self.play(seen_at + rest)?;
        if self.watched.values().any(|watched| watched.may_be_duplicated) {
            self.play(self.at + FORGET_TIME)?;
        }
        for (vip, holder) in self.holders_at_rest()? {
            if holders_before.get(&vip) != Some(&holder) {
                self.outcome.moved += 1;
            } else if before.group_of.get(&vip) != self.layout.group_of.get(&vip) {
                self.outcome.stayed += 1;
            }
        }
        Ok(())
    }

    /// Regroups one address, or all of one group, at `at`. Returns when all nodes have seen that.
    fn edit(&mut self, at: Duration, spread: Duration) -> Duration {
        let names = Vec::from_iter(self.hosts.iter().map(|host| host.name.clone()));
        let index = self.rng.between(0, self.layout.group_of.len() - 1);
        let Some(vip) = self.layout.group_of.keys().nth(index).copied() else { return at };
        let vips = if self.rng.one_in(3) { self.layout.with(vip) } else { vec![vip] };
        self.layout.regroup(&vips, &names, &mut self.rng);
        let mut last = at;
        for host in &mut self.hosts {
            let seen_at = at + self.rng.time(spread);
            host.unseen.push_back((seen_at, self.layout.desired_state()));
            last = last.max(seen_at);
        }
        last
    }

    /// Returns whether the second edit has taken `vip` out of a group that the first may have caused
    /// to be handed over. An offer does not say which addresses it is for.
    fn has_left_a_moving_group(&self, vip: Vip, before: &Layout, between: &Layout) -> bool {
        let group = between.group_of.get(&vip);
        let is_regrouped = |other: &Vip| before.group_of.get(other) != group;
        let stays_behind = |other: &Vip| self.layout.group_of.get(other) == group;
        let mut others = between.with(vip).into_iter();
        !stays_behind(&vip) && others.any(|other| is_regrouped(&other) && stays_behind(&other))
    }

    /// Returns whether the node that has `vip` can keep it without taking an address from another.
    fn may_stay(&self, vip: Vip, before: &Layout, holders: &BTreeMap<Vip, MacAddress>) -> bool {
        let holder = holders.get(&vip);
        let is_edited = before.group_of.get(&vip) != self.layout.group_of.get(&vip);
        let has_group = self.layout.with(vip).iter().all(|other| holders.get(other) == holder);
        let host = self.hosts.iter().find(|host| Some(&host.node.mac) == holder);
        !is_edited || has_group && host.is_some_and(|host| self.layout.suits(vip, &host.name))
    }

    /// Returns the node of each address, and fails unless there is just one, which suits it.
    fn holders_at_rest(&self) -> Result<BTreeMap<Vip, MacAddress>, Violation> {
        let mut found = BTreeMap::new();
        for vip in self.layout.group_of.keys() {
            let holders = self.hosts.iter().filter(|host| host.node.vips.contains_key(vip));
            let holders = Vec::from_iter(holders);
            let [host] = *holders else {
                return Err(self.violation(format!("{vip} has {} owners at rest", holders.len())));
            };
            if !self.layout.suits(*vip, &host.name) {
                return Err(self.violation(format!("{vip} has stayed on {}", host.node.mac)));
            }
            found.insert(*vip, host.node.mac);
        }
        Ok(found)
    }

    fn play(&mut self, until: Duration) -> Result<(), Violation> {
        while self.at < until {
            self.at += STEP;
            self.step();
            self.note_split_groups();
            for (vip, watched) in &mut self.watched {
                if let Err(sentence) = watched.check(self.at, *vip, &self.hosts) {
                    return Err(Violation { seed: self.seed, at: self.at, sentence });
                }
            }
        }
        Ok(())
    }

    /// Lets the other addresses of a group follow one that another node has installed after a lost round of probes.
    /// Their node cannot keep them without taking that one from the other node.
    fn note_split_groups(&mut self) {
        let is_taken = |(vip, watched): &(&Vip, &Watched)| {
            let mut others = self.hosts.iter().filter(|host| host.node.mac != watched.holder);
            watched.may_be_duplicated
                && watched.stays
                && others.any(|host| host.node.vips.contains_key(vip))
        };
        let taken = self.watched.iter().filter(is_taken);
        for vip in Vec::from_iter(taken.flat_map(|(vip, _)| self.layout.with(*vip))) {
            self.watched.entry(vip).and_modify(|watched| watched.stays = false);
        }
    }

    fn step(&mut self) {
        let now = Time::at(self.at);
        let arrived = std::mem::take(&mut self.sent);
        for (vip, watched) in &mut self.watched {
            watched.note_second_edit(self.at, *vip, &arrived, &self.hosts);
        }
        for host in &mut self.hosts {
            host.see_edits(now);
            for frame in &arrived {
                if !host.node.is_receiver_of(frame) {
                    continue;
                }
                if self.rng.between(1, 1_000) > self.loss {
                    host.node.receive(now, frame, &mut self.sent);
                } else if let Some(vip) = frame.address().and_then(|ip| Vip::new(ip).ok())
                    && (frame.to.is_some() || host.node.vips.contains_key(&vip))
                    && let Some(watched) = self.watched.get_mut(&vip)
                {
                    watched.note_loss(self.at);
                }
            }
            host.run(now, &mut self.sent);
            host.node.announce(now, self.loss > 0, &mut self.sent);
        }
    }
}

impl Watched {
    fn note_loss(&mut self, at: Duration) {
        self.losses.retain(|lost_at| at <= *lost_at + PROBE_ROUND);
        self.losses.push_back(at);
        self.may_be_duplicated |= self.losses.len() >= PROBES;
    }

    fn note_second_edit(&mut self, at: Duration, vip: Vip, frames: &[Frame], hosts: &[Host]) {
        let Some(edit) = &mut self.second_edit else { return };
        let is_probe =
            |frame: &&Frame| matches!(frame.payload, Payload::Probe(ip) if ip == vip.ip());
        edit.prober = frames.iter().find(is_probe).map(|frame| frame.from).or(edit.prober);
        let sees_last_edit_now = |host: &Host| {
            !host.unseen.is_empty() && host.unseen.iter().all(|(seen_at, _)| *seen_at <= at)
        };
        if hosts.iter().any(|host| host.node.mac == self.holder && sees_last_edit_now(host)) {
            edit.seen_by_holder_at = Some(at);
        }
        if hosts.iter().any(|host| host.node.vips.contains_key(&vip)) {
            edit.has_ended_takeover = false;
            return;
        }
        let prober = hosts.iter().find(|host| Some(host.node.mac) == edit.prober);
        edit.has_ended_takeover |= prober.is_some_and(sees_last_edit_now);
    }

    fn check(&mut self, at: Duration, vip: Vip, hosts: &[Host]) -> Result<(), String> {
        if self.may_be_duplicated {
            return Ok(());
        }
        let mut holders = hosts.iter().filter(|host| host.node.vips.contains_key(&vip));
        let (first, second) = (holders.next().map(|host| host.node.mac), holders.next());
        if first == Some(self.holder) && second.is_none() {
            self.held_at = at;
            return Ok(());
        }
        if self.stays {
            return Err(format!("{vip} is not on {} alone, which could keep it", self.holder));
        }
        let Some(first) = first else {
            let is_waiting = self.second_edit.as_ref().is_some_and(|edit| edit.has_ended_takeover);
            if is_waiting && hosts.iter().any(|host| !host.unseen.is_empty()) {
                self.held_at = at;
            }
            if at > self.held_at + LONGEST_GAP {
                return Err(format!("{vip} has had no owner since {:?}", self.held_at));
            }
            return Ok(());
        };
        let is_former = |host: &Host| host.node.mac == self.holder && host.is_former_owner(vip);
        if !hosts.iter().any(is_former) {
            return Err(format!("{vip} leaves {}, which is no former owner", self.holder));
        }
        if second.is_none() {
            self.holder = first;
            self.held_at = at;
            return Ok(());
        }
        let seen_at = self.second_edit.as_ref().and_then(|edit| edit.seen_by_holder_at);
        let handover = self.held_at..=self.held_at + LONGEST_HANDOVER;
        let is_crossed = seen_at.is_some_and(|seen_at| handover.contains(&seen_at));
        let longest = if is_crossed { LONGEST_CROSSED_HANDOVER } else { LONGEST_HANDOVER };
        if at > self.held_at + longest {
            return Err(format!("{vip} has had two owners since {:?}", self.held_at));
        }
        Ok(())
    }
}
