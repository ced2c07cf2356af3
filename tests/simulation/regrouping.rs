//! The real election on nodes that see an edit seconds apart. The edit moves all addresses to groups of other names.
//!
//! Some nodes know no rivals until they see it, because E56 has to work if only one side follows it, and one node may lose its power meanwhile. A
//! frame takes one step, and in half of the runs some are lost. In some runs the groups prefer a
//! node, which has to get the addresses after a minute (E58).

pub mod moves;

use super::Violation;
use super::rng::Rng;
use announcer_core::election::{ElectionOptions, ElectionPolicy, HelloElection, Input, Output};
use announcer_core::model::hello::{BootId, CandidateGroups, GroupId, GroupName, Sender};
use announcer_core::model::interface_input::{DesiredState, InstalledGroups, InterfaceState};
use announcer_core::model::vip_groups::{EligibleNodes, VipGroup, VipGroups};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeName, Role};
use types::state_machine::{StateMachine, Time};

const STEP: Duration = Duration::from_millis(2);
/// All addresses have an owner by then.
const EDIT_AT: Duration = Duration::from_secs(4);
/// Time within which all nodes see the edit.
const EDIT_SPREAD: Duration = Duration::from_secs(12);
/// No frame is lost from then on.
const LOSS_ENDS_AT: Duration = Duration::from_secs(17);
/// Each address has one owner by then, and stays there unless a node is preferred.
const SETTLED_AT: Duration = Duration::from_secs(24);
/// No node has been a candidate for a minute before then.
const PREFERRED_FROM: Duration = Duration::from_secs(60);
/// A minute and a handover after [`SETTLED_AT`].
const PREFERRED_BY: Duration = Duration::from_secs(85);
/// The highest loss, in frames of a thousand.
const HIGHEST_LOSS: usize = 100;
/// Times after its installation at which an address is announced.
const ANNOUNCEMENT_MILLIS: [u128; 4] = [0, 50, 1_000, 5_000];
/// Time between later announcements. They are left out where nothing is lost: none is needed there.
const PERIODIC_MILLIS: u128 = 3_000;
/// The longest time from one announcement to the next.
const LONGEST_PAUSE: Duration = Duration::from_secs(4);
/// A probe that waits for the ARP budget, and the longer delay before a node yields.
const LONGEST_OVERLAP: Duration = Duration::from_secs(2);
/// The turns of three addresses to be probed, and two waits for the ARP budget.
const LONGEST_GAP: Duration = Duration::from_secs(4);
/// From the first probe of a round until the address is installed.
const PROBE_ROUND: Duration = Duration::from_millis(40);
const DEFAULT_GROUP: &str = "lease:kube-system/plndr-svcs-lock";

/// Which nodes know no rivals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OldNodes {
    /// Some, until they see the edit.
    Upgraded,
    /// All, to the end. The checks have to fail then.
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Grouping {
    Default,
    Pool,
    ByAddress,
}

impl Grouping {
    fn draw(rng: &mut Rng) -> Self {
        match rng.between(0, 2) {
            0 => Self::Default,
            1 => Self::Pool,
            _ => Self::ByAddress,
        }
    }

    fn desired_state(self, vips: &[Vip], preferred: Option<&NodeName>) -> DesiredState {
        let default = empty_group(DEFAULT_GROUP.to_owned());
        let default_id = GroupId::from(&default.name);
        let mut groups = VipGroups::from([(default_id, default)]);
        for vip in vips {
            let empty = empty_group(match self {
                Self::Default => DEFAULT_GROUP.to_owned(),
                Self::Pool => format!("{DEFAULT_GROUP}@pool:dmz"),
                Self::ByAddress => format!("vip:{vip}"),
            });
            let group = groups.entry(GroupId::from(&empty.name)).or_insert(empty);
            let group = Arc::make_mut(group);
            group.vips.insert(*vip);
            // Only a pool can prefer nodes, and its addresses are not in the default group then.
            if self != Self::Default {
                group.preferred_nodes = Arc::new(preferred.cloned().into_iter().collect());
            }
        }
        DesiredState {
            groups: Arc::new(groups),
            candidate_groups: CandidateGroups { services: Some(default_id), control_plane: None },
            ..DesiredState::default()
        }
    }
}

fn empty_group(name: String) -> Arc<VipGroup> {
    Arc::new(VipGroup {
        name: GroupName(name),
        vips: BTreeSet::new(),
        nodes: EligibleNodes::All,
        preferred_nodes: Arc::default(),
        services: BTreeSet::new(),
        role: Role::Services,
        routed: false,
    })
}

struct Frame {
    from: MacAddress,
    /// `None` for all nodes.
    to: Option<MacAddress>,
    payload: Payload,
}

impl Frame {
    /// Returns the address of a probe, an answer or an announcement.
    fn address(&self) -> Option<IpAddr> {
        match &self.payload {
            Payload::Probe(ip) => Some(*ip),
            Payload::ForElection(input) => match **input {
                Input::NeighborReceived { ip, .. } => Some(ip),
                _ => None,
            },
        }
    }
}

enum Payload {
    ForElection(Box<Input>),
    Probe(IpAddr),
}

struct Node {
    election: HelloElection,
    mac: MacAddress,
    is_old: bool,
    /// `None` once it has seen the edit.
    sees_edit_at: Option<Duration>,
    /// Addresses on the interface, and since when.
    vips: BTreeMap<Vip, Time>,
    installed: InstalledGroups,
}

impl Node {
    fn new(
        number: u8,
        node: NodeName,
        desired: DesiredState,
        old_nodes: OldNodes,
        rng: &mut Rng,
    ) -> Self {
        let mac = MacAddress::new([2, 0, 0, 0, 0, number]);
        let mut election = HelloElection::new(ElectionOptions {
            sender: Sender { node, instance: "svc".to_owned() },
            process_start: BootId(rng.next()),
            interval: Duration::from_millis(50),
            fence_time: Duration::from_millis(500),
            rebalance: false,
            take_back_by: None,
            left_to_kernel: BTreeSet::new(),
            policy: ElectionPolicy::default(),
        });
        let state = InterfaceState { carrier: true, mac: Some(mac), ..InterfaceState::default() };
        election.handle_input(Time::START, Input::InterfaceChanged(state));
        election.handle_input(Time::START, Input::DesiredState(desired));
        election.handle_input(Time::START, Input::LeasesChanged(Arc::default()));
        Self {
            election,
            mac,
            is_old: rng.one_in(2) || old_nodes == OldNodes::All,
            sees_edit_at: Some(EDIT_AT + rng.time(EDIT_SPREAD)),
            vips: BTreeMap::new(),
            installed: InstalledGroups::default(),
        }
    }

    fn frame(&self, to: Option<MacAddress>, input: Input) -> Frame {
        Frame { from: self.mac, to, payload: Payload::ForElection(Box::new(input)) }
    }

    fn is_receiver_of(&self, frame: &Frame) -> bool {
        frame.from != self.mac && frame.to.is_none_or(|to| to == self.mac)
    }

    fn receive(&mut self, now: Time, frame: &Frame, sent: &mut Vec<Frame>) {
        match &frame.payload {
            Payload::ForElection(input) => {
                self.election.handle_input(now, Input::clone(input));
            }
            Payload::Probe(ip) => {
                let (ip, mac) = (*ip, self.mac);
                if self.vips.keys().any(|vip| vip.ip() == ip) {
                    let answer = Input::NeighborReceived { ip, mac, gratuitous: false };
                    sent.push(self.frame(Some(frame.from), answer));
                }
                self.election.handle_input(
                    now,
                    Input::ProbeReceived { ip, mac: frame.from, is_unicast: frame.to.is_some() },
                );
            }
        }
    }

    fn run_election(&mut self, now: Time, sent: &mut Vec<Frame>) {
        if self.election.next_timeout().is_none_or(|at| at > now) {
            return;
        }
        for output in self.election.handle_timeout(now) {
            match output {
                Output::SendHello { hello, to } => {
                    let (mac, is_unicast) = (self.mac, to.is_some());
                    sent.push(self.frame(to, Input::HelloReceived { hello, mac, is_unicast }));
                }
                Output::SendProbe { ip, to, .. } => {
                    sent.push(Frame { from: self.mac, to, payload: Payload::Probe(ip) });
                }
                Output::SendPing { .. } | Output::Report(_) => {}
            }
        }
        self.install(now);
    }

    fn install(&mut self, now: Time) {
        let before = std::mem::take(&mut self.vips);
        // A node knows no rivals if its kube-proxy may be what answers.
        let mut installed =
            InstalledGroups { answers_for_all_services: self.is_old, ..InstalledGroups::default() };
        for (id, group) in &self.election.ownership().groups {
            for vip in &group.vips {
                self.vips.insert(*vip, before.get(vip).copied().unwrap_or(now));
                installed.complete.insert(*id);
                installed.present.insert(*id);
            }
        }
        if installed != self.installed {
            self.installed = installed.clone();
            self.election.handle_input(now, Input::InstalledGroups(installed));
        }
    }

    fn announce(&self, now: Time, is_lossy: bool, sent: &mut Vec<Frame>) {
        let [.., last_of_burst] = ANNOUNCEMENT_MILLIS;
        for (vip, since) in &self.vips {
            let age = now.since(*since).as_millis();
            let is_periodic =
                age > last_of_burst && (age - last_of_burst).is_multiple_of(PERIODIC_MILLIS);
            if ANNOUNCEMENT_MILLIS.contains(&age) || is_lossy && is_periodic {
                let input =
                    Input::NeighborReceived { ip: vip.ip(), mac: self.mac, gratuitous: true };
                sent.push(self.frame(None, input));
            }
        }
    }
}

/// Measures for how long each address is on no node, or on several.
struct Checker {
    seed: u64,
    longest_overlap: Duration,
    /// Last time that each address was on exactly one node.
    correct_at: BTreeMap<Vip, Duration>,
    /// Last time that a node with the address missed a probe, an answer or an announcement for it.
    lost_at: BTreeMap<IpAddr, Duration>,
    /// Last time that a node which probed for the address missed the answer, by address and node.
    unanswered_at: BTreeMap<(IpAddr, MacAddress), Duration>,
    /// The node that has each address at [`SETTLED_AT`].
    settled_on: BTreeMap<Vip, MacAddress>,
}

impl Checker {
    fn note_loss(&mut self, at: Duration, frame: &Frame, receiver: &Node) {
        let Some(ip) = frame.address() else { return };
        if receiver.vips.keys().any(|vip| vip.ip() == ip) {
            self.lost_at.insert(ip, at);
        } else if frame.to.is_some() && matches!(frame.payload, Payload::ForElection(_)) {
            self.unanswered_at.insert((ip, receiver.mac), at);
        }
    }

    /// Counts a lost answer if its receiver installs the address after that round of probes. Then it has missed all answers,
    /// and knows as little as if the probes had been lost.
    fn note_unanswered_rounds(&mut self, at: Duration, nodes: &[Node]) {
        self.unanswered_at.retain(|_, lost_at| at <= *lost_at + PROBE_ROUND);
        for ((ip, mac), lost_at) in &self.unanswered_at {
            let prober = nodes.iter().find(|node| node.mac == *mac);
            if prober.is_some_and(|node| node.vips.keys().any(|vip| vip.ip() == *ip)) {
                let latest = self.lost_at.entry(*ip).or_default();
                *latest = (*latest).max(*lost_at);
            }
        }
    }

    fn check(&mut self, at: Duration, nodes: &[Node]) -> Result<(), Violation> {
        self.note_unanswered_rounds(at, nodes);
        for (vip, correct_at) in &mut self.correct_at {
            let owners = nodes.iter().filter(|node| node.vips.contains_key(vip)).count();
            if owners == 1 {
                *correct_at = at;
                continue;
            }
            let deadline = if owners == 0 {
                *correct_at + LONGEST_GAP
            } else if at >= PREFERRED_FROM {
                *correct_at + LONGEST_OVERLAP
            } else {
                // A node that has missed a frame learns of the other by the next announcement.
                let lost_at = self.lost_at.get(&vip.ip());
                let heard_at = lost_at.map_or(Duration::ZERO, |at| *at + LONGEST_PAUSE);
                heard_at.max(*correct_at) + self.longest_overlap
            };
            if at > deadline {
                let sentence = format!("{vip} has {owners} owners, and had one at {correct_at:?}");
                return Err(Violation { seed: self.seed, at, sentence });
            }
        }
        if (SETTLED_AT..PREFERRED_FROM).contains(&at) {
            for (vip, owner) in self.sole_owners(at, nodes)? {
                if *self.settled_on.entry(vip).or_insert(owner) != owner {
                    let sentence = format!("{vip} moves to {owner} before a minute is over");
                    return Err(Violation { seed: self.seed, at, sentence });
                }
            }
        }
        Ok(())
    }

    /// Returns the owner of each address, and fails unless each has exactly one.
    fn sole_owners(
        &self,
        at: Duration,
        nodes: &[Node],
    ) -> Result<Vec<(Vip, MacAddress)>, Violation> {
        let mut found = Vec::new();
        for vip in self.correct_at.keys() {
            let owners = Vec::from_iter(nodes.iter().filter(|node| node.vips.contains_key(vip)));
            let [owner] = *owners else {
                let sentence = format!("{vip} has {} owners after the edit", owners.len());
                return Err(Violation { seed: self.seed, at, sentence });
            };
            found.push((*vip, owner.mac));
        }
        Ok(found)
    }

    /// Checks that the first node, which is the preferred one, has all addresses.
    fn check_preferred(&self, at: Duration, nodes: &[Node]) -> Result<(), Violation> {
        for (vip, owner) in self.sole_owners(at, nodes)? {
            if nodes.first().is_none_or(|preferred| preferred.mac != owner) {
                let sentence = format!("{vip} is on {owner}, not on its preferred node");
                return Err(Violation { seed: self.seed, at, sentence });
            }
        }
        Ok(())
    }
}

/// Plays one run.
///
/// # Errors
/// An address had no owner or several for too long, or at the end; or it came to its preferred node
/// too soon or too late.
pub fn run(seed: u64, old_nodes: OldNodes) -> Result<(), Violation> {
    let mut rng = Rng::new(seed);
    let addresses = (1..=3_u8).filter_map(|host| Vip::new(IpAddr::from([192, 0, 2, host])).ok());
    let vips: Vec<Vip> = addresses.take(rng.between(1, 3)).collect();
    let before = Grouping::draw(&mut rng);
    let mut after = before;
    while after == before {
        after = Grouping::draw(&mut rng);
    }
    // The names decide the ranks, which should differ from run to run.
    let count = rng.between(3, 5);
    let names =
        Vec::from_iter((1..=count).map(|number| NodeName(format!("n{number}-{}", rng.next()))));
    let preferred = if rng.one_in(3) { names.first() } else { None };
    let mut nodes = Vec::new();
    for (name, number) in names.iter().zip(1_u8..) {
        let desired = before.desired_state(&vips, preferred);
        nodes.push(Node::new(number, name.clone(), desired, old_nodes, &mut rng));
    }
    let mut power_loss_at =
        if rng.one_in(2) { Some(EDIT_AT + rng.time(EDIT_SPREAD)) } else { None };
    let loss = if rng.one_in(2) { rng.between(1, HIGHEST_LOSS) } else { 0 };
    // Only the successor of a lost or releasing owner installs addresses without probes, and the default group is never released.
    // Where frames are lost, any owner may be taken for lost.
    let has_successors = power_loss_at.is_some() || before != Grouping::Default || loss > 0;
    let mut checker = Checker {
        seed,
        longest_overlap: if has_successors { LONGEST_OVERLAP } else { Duration::ZERO },
        correct_at: vips.iter().map(|vip| (*vip, EDIT_AT)).collect(),
        lost_at: BTreeMap::new(),
        unanswered_at: BTreeMap::new(),
        settled_on: BTreeMap::new(),
    };
    let ends_preferred = preferred.is_some() && after != Grouping::Default;
    let end = if ends_preferred { PREFERRED_BY } else { SETTLED_AT };

    let mut sent: Vec<Frame> = Vec::new();
    let mut at = Duration::ZERO;
    while at < end {
        at += STEP;
        let now = Time::at(at);
        if power_loss_at.take_if(|due| *due <= at).is_some() {
            nodes.pop();
        }
        let arrived = std::mem::take(&mut sent);
        for node in &mut nodes {
            if node.sees_edit_at.take_if(|due| *due <= at).is_some() {
                node.is_old = old_nodes == OldNodes::All;
                let desired = after.desired_state(&vips, preferred);
                node.election.handle_input(now, Input::DesiredState(desired));
            }
            for frame in &arrived {
                if !node.is_receiver_of(frame) {
                    continue;
                }
                if at < LOSS_ENDS_AT && rng.between(1, 1_000) <= loss {
                    checker.note_loss(at, frame, node);
                } else {
                    node.receive(now, frame, &mut sent);
                }
            }
            node.run_election(now, &mut sent);
            node.announce(now, loss > 0, &mut sent);
        }
        if at >= EDIT_AT {
            checker.check(at, &nodes)?;
        }
    }
    if ends_preferred {
        checker.check_preferred(at, &nodes)?;
    }
    Ok(())
}
