//! The real election on a large segment whose nodes have little CPU time: each frame costs its sender and its receiver some.
//!
//! ```text
//!   start | at rest | overload | recovery, 5 s | an owner loses its cable
//!         |<-------- each process has twice the CPU time that it needs at rest -------->|
//! ```
//!
//! What must hold:
//!
//! 1. no process sends more frames in a second than a bound that is the same for any number of nodes;
//! 2. in the fifth second after the overload, the segment carries no more frames than at rest with as many owners;
//! 3. no address leaves a node that has carrier, and in the end each has one owner;
//! 4. the addresses of a lost owner have a new one within two seconds.
//!
//! In some runs the addresses are reached by routes. Nothing tells a late owner of those from a lost one, so they may move, and the
//! timeouts are longer afterwards (E5). The first half of 3, and 4, are not checked then.

mod node;

use super::Violation;
use super::rng::Rng;
use announcer_core::model::hello::{CandidateGroups, Epoch, GroupId, GroupName};
use announcer_core::model::interface_input::DesiredState;
use announcer_core::model::recorded_owners::{
    GroupHolder, NEVER_EXPIRES, RecordedOwner, RecordedOwners,
};
use announcer_core::model::vip_groups::{EligibleNodes, VipGroup, VipGroups};
use node::{Frame, Node, name_of};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::Role;
use types::state_machine::Time;

/// Time that a frame is under way, and between two looks at each process.
const STEP: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
/// Seeds take turns with these numbers of nodes.
const NODE_COUNTS: [usize; 10] = [12, 13, 16, 20, 24, 30, 36, 50, 64, 80];
/// The seeds 9, 49, 89 and so on have so many nodes instead, and all are owners. They are few, because each takes a minute.
const LARGEST: usize = 250;
/// Invariant 1, with probes and the answers of the kernel.
const MAX_FRAMES_PER_NODE: usize = 600;
/// Invariant 2.
const RECOVERY_TIME: Duration = Duration::from_secs(5);
/// Invariant 2: a second has a hello more or less of each node.
const TOLERANCE_PERCENT: usize = 10;
/// Invariant 2: hellos in a second at rest (E1).
const HELLOS_OF_AN_OWNER: usize = 20;
const HELLOS_OF_ALL_OWNERS: usize = 1_000;
const HELLOS_OF_A_STANDBY: usize = 3;
/// Invariant 4.
const MAX_FAILOVER_TIME: Duration = Duration::from_secs(2);

/// Which rules for hello requests the nodes follow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requests {
    /// Those of the election.
    Limited,
    /// A request to all members goes with each probe of a kernel, once an interval, and each member answers it.
    /// The checks have to fail then.
    Unlimited,
}

/// What overloads the segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Overload {
    /// All processes get less CPU time than they need at rest.
    AllNodesBusy,
    /// Half of them do, as on one of two hypervisors.
    SomeNodesBusy,
    /// The switch passes no frame, and then all at once again.
    SwitchBlocks,
    /// The same, and all nodes lose their carrier meanwhile.
    SwitchReboots,
    /// A third of the nodes loses its power, and boots at one moment.
    RackReboots,
}

impl Overload {
    /// Each number of nodes meets each kind, and the first ten seeds have the one that has shown a storm.
    const fn of_seed(seed: u64) -> Self {
        match seed / 10 % 5 {
            0 => Self::AllNodesBusy,
            1 => Self::SomeNodesBusy,
            2 => Self::SwitchBlocks,
            3 => Self::SwitchReboots,
            _ => Self::RackReboots,
        }
    }
}

/// What a run was like. Frames are those of the whole segment in one second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Outcome {
    /// Number of nodes.
    pub nodes: usize,
    /// Number of nodes that own addresses.
    pub owners: usize,
    /// Frames before the overload.
    pub frames_at_rest: usize,
    /// Frames in the busiest second.
    pub frames_at_worst: usize,
    /// The most frames that one node has sent in a second.
    pub frames_of_one_node: usize,
    /// Frames in the fifth second after the overload.
    pub frames_afterwards: usize,
    /// Time from the loss of a cable until the addresses have a new owner.
    pub failover_time: Duration,
}

/// One run.
struct Run {
    seed: u64,
    rng: Rng,
    now: Duration,
    nodes: Vec<Node>,
    vips: Vec<Vip>,
    is_routed: bool,
    /// Frames that arrive in the next step.
    in_flight: Vec<Frame>,
    is_switch_blocking: bool,
    /// Frames of each node in the current second.
    sent: Vec<usize>,
    /// Frames of all nodes in the last whole second.
    frames_in_last_second: usize,
    outcome: Outcome,
}

/// Plays the run that `seed` stands for.
///
/// # Errors
/// One of the invariants does not hold.
pub fn run(seed: u64, requests: Requests) -> Result<Outcome, Violation> {
    let mut run = Run::new(seed, requests);
    run.start()?;
    let cpu_at_rest = run.measure_rest();
    run.overload(Overload::of_seed(seed), cpu_at_rest);
    run.check_recovery()?;
    if !run.is_routed {
        run.check_no_address_was_lost()?;
        run.check_failover()?;
    }
    Ok(run.outcome)
}

impl Run {
    fn new(seed: u64, requests: Requests) -> Self {
        let mut rng = Rng::new(seed);
        let turn = usize::try_from(seed % 10).unwrap_or_default();
        let count = NODE_COUNTS.get(turn).copied().filter(|_| seed % 40 != 9).unwrap_or(LARGEST);
        let (owners, groups_per_owner) = if count == LARGEST {
            (count, 1)
        } else if rng.one_in(3) {
            (rng.between(count / 3, count), rng.between(1, 5))
        } else {
            (count, rng.between(1, 3))
        };
        let first_address = Ipv4Addr::new(10, 1, 0, 1).to_bits();
        let addresses = (first_address..).map(|bits| IpAddr::from(Ipv4Addr::from_bits(bits)));
        let vips = addresses.filter_map(|ip| Vip::new(ip).ok());
        let vips = Vec::from_iter(vips.take(owners * groups_per_owner));
        let is_routed = seed % 7 == 3 && count != LARGEST;
        let (desired, leases) = spread_groups(&vips, owners, is_routed);
        let nodes = (0..count).map(|who| Node::new(who, &desired, &leases, requests, &mut rng));
        Self {
            seed,
            nodes: nodes.collect(),
            rng,
            now: Duration::ZERO,
            vips,
            is_routed,
            in_flight: Vec::new(),
            is_switch_blocking: false,
            sent: vec![0; count],
            frames_in_last_second: 0,
            outcome: Outcome { nodes: count, ..Outcome::default() },
        }
    }

    /// Lets the nodes take their groups. They have started together, so each then sends one hello early to fall out of step.
    fn start(&mut self) -> Result<(), Violation> {
        self.play(SECOND);
        let pause = SECOND / 2 / u32::try_from(self.nodes.len()).unwrap_or(u32::MAX);
        for who in 0..self.nodes.len() {
            self.nodes.get_mut(who).into_iter().for_each(Node::send_hello_early);
            self.play(pause);
        }
        self.play((SECOND * 2).saturating_sub(self.now));
        self.outcome.frames_at_worst = 0;
        self.check_owners()
    }

    /// Returns the CPU time that the busiest process needs in a second at rest, in frames.
    fn measure_rest(&mut self) -> usize {
        self.nodes.iter_mut().for_each(|node| node.cpu.used = 0);
        self.play(SECOND);
        self.outcome.frames_at_rest = self.frames_in_last_second;
        self.outcome.owners = self.count_owners();
        self.nodes.iter().map(|node| node.cpu.used).max().unwrap_or_default()
    }

    /// Plays the overload, which ends with the third second from now.
    fn overload(&mut self, overload: Overload, cpu_at_rest: usize) {
        // Where addresses move, any node may become an owner, and each owner adds to the need at rest.
        let is_reboot = matches!(overload, Overload::SwitchReboots | Overload::RackReboots);
        let may_move = is_reboot || self.is_routed;
        let limit = 2 * if may_move { self.hellos_at_rest(self.nodes.len()) } else { cpu_at_rest };
        self.nodes.iter_mut().for_each(|node| node.cpu.set_limit(limit));
        // An owner rightly loses its addresses when its fence closes, or when it is isolated. All of these end before that.
        let longest = match overload {
            Overload::AllNodesBusy | Overload::SwitchReboots | Overload::RackReboots => SECOND * 3,
            Overload::SomeNodesBusy => SECOND * 2,
            Overload::SwitchBlocks => SECOND,
        };
        let length = longest / 2 + self.rng.time(longest / 2);
        let ends_at = self.now + SECOND * 3;
        self.play((SECOND * 3).saturating_sub(length));

        let (now, shortage) = (Time::at(self.now), cpu_at_rest * self.rng.between(20, 70) / 100);
        for node in &mut self.nodes {
            match overload {
                Overload::AllNodesBusy => node.cpu.set_limit(shortage),
                Overload::SomeNodesBusy if self.rng.one_in(2) => node.cpu.set_limit(shortage),
                Overload::RackReboots if self.rng.one_in(3) => node.power_off(now, &mut self.rng),
                Overload::SomeNodesBusy | Overload::RackReboots => {}
                Overload::SwitchBlocks => self.is_switch_blocking = true,
                Overload::SwitchReboots => node.set_carrier(now, false),
            }
        }
        self.play(ends_at.saturating_sub(self.now));

        self.is_switch_blocking = false;
        for node in &mut self.nodes {
            node.cpu.set_limit(limit);
            node.set_carrier(Time::at(self.now), true);
        }
    }

    fn check_recovery(&mut self) -> Result<(), Violation> {
        self.play(RECOVERY_TIME.saturating_sub(SECOND));
        // After a reboot, and with routes, other nodes own the addresses.
        let owners = self.count_owners();
        self.play(SECOND);
        let (at_rest, afterwards) = (self.outcome.frames_at_rest, self.frames_in_last_second);
        self.outcome.frames_afterwards = afterwards;
        let expected =
            if owners == self.outcome.owners { at_rest } else { self.hellos_at_rest(owners) };
        if afterwards * 100 > expected * (100 + TOLERANCE_PERCENT) {
            let sentence = format!("{afterwards} frames a second, and {at_rest} at rest");
            return Err(self.violation(&sentence));
        }
        if self.outcome.frames_of_one_node > MAX_FRAMES_PER_NODE {
            let frames = self.outcome.frames_of_one_node;
            return Err(self.violation(&format!("a node has sent {frames} frames in a second")));
        }
        self.check_owners()
    }

    fn check_no_address_was_lost(&self) -> Result<(), Violation> {
        if let Some((who, node)) =
            self.nodes.iter().enumerate().find(|(_, node)| node.lost_vips > 0)
        {
            let sentence = format!("n{who} is alive, and has lost {} addresses", node.lost_vips);
            return Err(self.violation(&sentence));
        }
        Ok(())
    }

    fn check_failover(&mut self) -> Result<(), Violation> {
        let turn = self.rng.between(0, self.vips.len() - 1);
        let vip = self.vips.get(turn);
        let owner =
            self.nodes.iter_mut().find(|node| vip.is_some_and(|vip| node.vips.contains_key(vip)));
        let Some(owner) = owner else { return Err(self.violation("an address has no owner")) };
        let (start, vips) = (self.now, Vec::from_iter(owner.vips.keys().copied()));
        owner.set_carrier(Time::at(start), false);
        while !vips.iter().all(|vip| self.nodes_with(*vip) > 0) {
            if self.now > start + MAX_FAILOVER_TIME {
                return Err(self.violation("the addresses of a lost owner are not taken over"));
            }
            self.play(STEP);
        }
        self.outcome.failover_time = self.now.saturating_sub(start);
        Ok(())
    }

    /// Returns the most hellos in a second at rest with so many `owners` (E1).
    fn hellos_at_rest(&self, owners: usize) -> usize {
        let of_owners = (owners * HELLOS_OF_AN_OWNER).min(HELLOS_OF_ALL_OWNERS);
        of_owners + (self.nodes.len() - owners) * HELLOS_OF_A_STANDBY
    }

    fn count_owners(&self) -> usize {
        self.nodes.iter().filter(|node| node.is_owner()).count()
    }

    fn nodes_with(&self, vip: Vip) -> usize {
        self.nodes.iter().filter(|node| node.has_carrier && node.vips.contains_key(&vip)).count()
    }

    fn check_owners(&self) -> Result<(), Violation> {
        for vip in &self.vips {
            let owners = self.nodes_with(*vip);
            if owners != 1 {
                return Err(self.violation(&format!("{vip} has {owners} owners")));
            }
        }
        Ok(())
    }

    fn play(&mut self, length: Duration) {
        let end = self.now + length;
        while self.now < end {
            self.now += STEP;
            self.step();
            if self.now.subsec_nanos() == 0 {
                self.count_frames_of_second();
            }
        }
    }

    /// Delivers the frames of the last step, and lets the processes run.
    fn step(&mut self) {
        let now = Time::at(self.now);
        let mut arrived = std::mem::take(&mut self.in_flight);
        if self.is_switch_blocking {
            arrived.clear();
        }
        for frame in arrived.into_iter().map(Rc::new) {
            let receivers = frame.to.map_or(0..self.nodes.len(), |to| to..to + 1);
            for node in self.nodes.get_mut(receivers).into_iter().flatten() {
                node.receive(now, &frame, &mut self.in_flight);
            }
        }
        for node in &mut self.nodes {
            node.run_process(now, &mut self.in_flight);
        }
        for frame in &self.in_flight {
            self.sent.get_mut(frame.from).into_iter().for_each(|sent| *sent += 1);
        }
    }

    fn count_frames_of_second(&mut self) {
        let sent = std::mem::replace(&mut self.sent, vec![0; self.nodes.len()]);
        self.frames_in_last_second = sent.iter().sum();
        self.outcome.frames_at_worst = self.outcome.frames_at_worst.max(self.frames_in_last_second);
        self.outcome.frames_of_one_node =
            sent.into_iter().fold(self.outcome.frames_of_one_node, usize::max);
    }

    fn violation(&self, sentence: &str) -> Violation {
        let overload = Overload::of_seed(self.seed);
        let sentence = format!("{sentence} ({} nodes, {overload:?})", self.nodes.len());
        Violation { seed: self.seed, at: self.now, sentence }
    }
}

/// Returns a group for each address, and Leases that stay valid. The groups prefer the first `owners` nodes in turn, because the
/// ranks alone would leave a third of the nodes without one.
fn spread_groups(vips: &[Vip], owners: usize, routed: bool) -> (DesiredState, Arc<RecordedOwners>) {
    let (mut groups, mut leases) = (VipGroups::new(), RecordedOwners::new());
    for (vip, who) in vips.iter().zip((0..owners).cycle()) {
        let group = VipGroup {
            name: GroupName(format!("vip:{vip}")),
            vips: BTreeSet::from([*vip]),
            nodes: EligibleNodes::All,
            preferred_nodes: Arc::new(BTreeSet::from([name_of(who)])),
            services: BTreeSet::new(),
            role: Role::Services,
            routed,
        };
        let holder = GroupHolder::HelloNode { node: name_of(who), epoch: Epoch::default() };
        let id = GroupId::from(&group.name);
        leases.insert(id, RecordedOwner { holder, expires_at: NEVER_EXPIRES });
        groups.insert(id, Arc::new(group));
    }
    let default_group = GroupId::from(&GroupName("lease:kube-system/plndr-svcs-lock".to_owned()));
    let desired = DesiredState {
        groups: Arc::new(groups),
        candidate_groups: CandidateGroups { services: Some(default_group), control_plane: None },
        ..DesiredState::default()
    };
    (desired, Arc::new(leases))
}
