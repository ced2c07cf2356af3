//! Finds lost nodes by ping, which a kernel answers whether kube-vip runs there or not.
//!
//! It counts unanswered pings instead of measuring silence, so a pause of this process makes no node look lost.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::kubernetes::NodeName;
use types::state_machine::{StateMachine, Time};

/// Time between two rounds, in which all answering nodes are pinged.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// Time after which an unanswered ping is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(40);
/// Unanswered pings after which a node is lost.
const MAX_UNANSWERED: u8 = 9;
/// The same for a node whose hellos have stopped, too.
const MAX_UNANSWERED_WITHOUT_HELLOS: u8 = 3;
/// Time between the pings that a silent node gets from all others together. When it is back, each costs it an ARP frame.
const TURN_INTERVAL: Duration = Duration::from_millis(500);
/// Time between two pings to any of the other nodes. Each may make the kernel send ARP requests, which switches limit.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(1);
/// Time for which a loss counts together with later ones. A node may stay switched off for days.
const RECENT_LOSS: Duration = Duration::from_secs(120);

/// The nodes to ping, in the order of their first ping.
pub type Targets = Vec<(NodeName, IpAddr)>;

/// What has happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The complete list of nodes.
    TargetsChanged(Targets),
    /// An echo reply from this address.
    ReplyReceived(IpAddr),
    /// The election no longer hears this node.
    HellosStopped(NodeName),
}

/// An echo request to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ping {
    /// Its destination.
    pub to: IpAddr,
    /// The last one was answered, so the kernel need not check its neighbor entry by ARP.
    pub confirms_neighbor: bool,
}

/// The result of the pings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reachability {
    /// Nodes that answer.
    pub answering: BTreeSet<NodeName>,
    /// Nodes that have stopped answering.
    pub lost: BTreeSet<NodeName>,
    /// Nodes whose silence means nothing: a firewall may drop the pings.
    pub unknown: BTreeSet<NodeName>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Liveness {
    Unknown,
    Answering,
    Lost,
}

#[derive(Debug)]
struct Target {
    name: NodeName,
    ip: IpAddr,
    liveness: Liveness,
    /// Earliest time of its next ping outside the rounds.
    turn_at: Time,
    /// When it was last found to be lost.
    lost_at: Time,
    unanswered: u8,
    max_unanswered: u8,
}

impl Target {
    const fn new(name: NodeName, ip: IpAddr) -> Self {
        Self {
            name,
            ip,
            liveness: Liveness::Unknown,
            turn_at: Time::START,
            lost_at: Time::START,
            unanswered: 0,
            max_unanswered: MAX_UNANSWERED,
        }
    }

    fn is_in_rounds(&self) -> bool {
        self.liveness == Liveness::Answering
    }

    fn is_awaited(&self) -> bool {
        self.liveness == Liveness::Answering && self.unanswered > 0
    }

    fn has_answered_recently(&self, now: Time) -> bool {
        match self.liveness {
            Liveness::Unknown => false,
            Liveness::Answering => true,
            Liveness::Lost => now < self.lost_at + RECENT_LOSS,
        }
    }

    fn seems_lost(&self, now: Time) -> bool {
        self.has_answered_recently(now) && self.unanswered >= MAX_UNANSWERED_WITHOUT_HELLOS
    }

    fn ping(&mut self) -> Ping {
        let confirms_neighbor = self.liveness == Liveness::Answering && self.unanswered == 0;
        self.unanswered = self.unanswered.saturating_add(1);
        Ping { to: self.ip, confirms_neighbor }
    }
}

/// The state of all pings. Replies need not be passed on arrival, only before each timeout.
#[derive(Debug, Default)]
pub struct Detector {
    targets: Vec<Target>,
    round_at: Time,
    /// Set while the last pings have time to be answered.
    check_at: Option<Time>,
    discovery_at: Time,
    has_changed: bool,
}

impl Detector {
    /// Returns the result if it may have changed since the last call.
    pub fn take_change(&mut self) -> Option<Reachability> {
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }
        let mut result = Reachability::default();
        for target in &self.targets {
            let nodes = match target.liveness {
                Liveness::Unknown => &mut result.unknown,
                Liveness::Answering => &mut result.answering,
                Liveness::Lost => &mut result.lost,
            };
            nodes.insert(target.name.clone());
        }
        Some(result)
    }

    fn set_targets(&mut self, targets: Targets) {
        let mut known: BTreeMap<NodeName, Target> =
            self.targets.drain(..).map(|target| (target.name.clone(), target)).collect();
        for (name, ip) in targets {
            let same = known.remove(&name).filter(|target| target.ip == ip);
            self.targets.push(same.unwrap_or_else(|| Target::new(name, ip)));
        }
        self.has_changed = true;
    }

    fn record_reply(&mut self, from: IpAddr) {
        for target in self.targets.iter_mut().filter(|target| target.ip == from) {
            self.has_changed |= target.liveness != Liveness::Answering;
            target.liveness = Liveness::Answering;
            target.unanswered = 0;
            target.max_unanswered = MAX_UNANSWERED;
        }
    }

    fn suspect(&mut self, now: Time, node: &NodeName) {
        if let Some(target) = self.targets.iter_mut().find(|target| target.name == *node) {
            target.max_unanswered = MAX_UNANSWERED_WITHOUT_HELLOS;
            // All are pinged, because this node may be the one that is cut off.
            self.round_at = now;
        }
    }

    fn find_losses(&mut self, now: Time) {
        let mut has_new_loss = false;
        for (position, target) in (0_u32..).zip(&mut self.targets) {
            if target.is_awaited() && target.unanswered >= target.max_unanswered {
                target.liveness = Liveness::Lost;
                target.lost_at = now;
                // It has another position in the list of each node, so they take turns.
                target.turn_at = now + TURN_INTERVAL * position;
                has_new_loss = true;
            }
        }
        if !has_new_loss {
            return;
        }
        self.has_changed = true;
        let others = self.targets.iter().filter(|target| target.has_answered_recently(now));
        let nodes = others.count() + 1;
        let silent = self.targets.iter().filter(|target| target.seems_lost(now)).count();
        // If most nodes are silent, this node is probably cut off. The few remaining pods could not carry the load either.
        if silent * 2 > nodes {
            for target in self.targets.iter_mut().filter(|target| target.seems_lost(now)) {
                target.liveness = Liveness::Unknown;
            }
        }
    }

    /// Pings the node outside the rounds that has waited longest.
    fn discover(&mut self, now: Time) -> Option<Ping> {
        if now < self.discovery_at {
            return None;
        }
        let turns = u32::try_from(self.targets.len()).unwrap_or(u32::MAX);
        let others = self.targets.iter_mut().filter(|target| !target.is_in_rounds());
        let next = others.min_by_key(|target| target.turn_at)?;
        if now < next.turn_at {
            return None;
        }
        next.turn_at = now + TURN_INTERVAL * turns;
        self.discovery_at = now + DISCOVERY_INTERVAL;
        Some(next.ping())
    }
}

impl StateMachine for Detector {
    type Input = Input;
    type Output = Ping;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Ping> {
        match input {
            Input::TargetsChanged(targets) => self.set_targets(targets),
            Input::ReplyReceived(from) => self.record_reply(from),
            Input::HellosStopped(node) => self.suspect(now, &node),
        }
        Vec::new()
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Ping> {
        if self.next_timeout().is_none_or(|due| now < due) {
            return Vec::new();
        }
        self.find_losses(now);
        let is_round = now >= self.round_at;
        let mut pings = Vec::new();
        for target in &mut self.targets {
            if target.is_awaited() || (is_round && target.is_in_rounds()) {
                pings.push(target.ping());
            }
        }
        if is_round {
            self.round_at = now + ROUND_INTERVAL;
            pings.extend(self.discover(now));
        }
        self.check_at = if pings.is_empty() { None } else { Some(now + RETRY_DELAY) };
        pings
    }

    fn next_timeout(&self) -> Option<Time> {
        if self.targets.is_empty() {
            return None;
        }
        Some(self.check_at.unwrap_or(self.round_at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(number: u8) -> NodeName {
        NodeName(format!("n{number}"))
    }

    fn ip(number: u8) -> IpAddr {
        [192, 0, 2, number].into()
    }

    /// The detector of n1, with a simulated clock.
    #[derive(Default)]
    struct Simulation {
        detector: Detector,
        now: Time,
        result: Reachability,
    }

    impl Simulation {
        fn new(nodes: u8) -> Self {
            let mut simulation = Self::default();
            let targets = (2..=nodes).map(|number| (name(number), ip(number))).collect();
            simulation.input(Input::TargetsChanged(targets));
            simulation
        }

        fn input(&mut self, input: Input) {
            self.detector.handle_input(self.now, input);
        }

        /// Lets time pass while all but the `silent` nodes answer, and returns the pings.
        fn run(&mut self, millis: u64, silent: &[u8]) -> Vec<Ping> {
            let silent: Vec<IpAddr> = silent.iter().copied().map(ip).collect();
            let mut all = Vec::new();
            for _ in 0..millis / 10 {
                let pings = self.detector.handle_timeout(self.now);
                for ping in pings.iter().filter(|ping| !silent.contains(&ping.to)) {
                    self.input(Input::ReplyReceived(ping.to));
                }
                all.extend(pings);
                self.now = self.now + Duration::from_millis(10);
            }
            if let Some(result) = self.detector.take_change() {
                self.result = result;
            }
            all
        }
    }

    #[test]
    fn silent_node_is_lost_within_900_ms_and_back_with_its_first_reply() {
        for phase in 0..50 {
            let mut simulation = Simulation::new(3);
            simulation.run(3_000 + phase * 10, &[]);
            simulation.run(300, &[3]);
            assert!(simulation.result.lost.is_empty());
            simulation.run(600, &[3]);
            assert_eq!(simulation.result.lost, BTreeSet::from([name(3)]));
            simulation.run(1_100, &[]);
            assert_eq!(simulation.result.answering.len(), 2);
        }
    }

    #[test]
    fn node_without_hellos_is_lost_sooner_unless_its_kernel_answers() {
        for phase in 0..50 {
            let mut simulation = Simulation::new(3);
            simulation.run(3_000 + phase * 10, &[]);
            simulation.input(Input::HellosStopped(name(2)));
            simulation.input(Input::HellosStopped(name(3)));
            simulation.run(170, &[3]);
            assert_eq!(simulation.result.lost, BTreeSet::from([name(3)]));
        }
    }

    #[test]
    fn node_that_never_answered_is_not_lost() {
        let mut simulation = Simulation::new(3);
        simulation.run(30_000, &[2]);
        assert_eq!(simulation.result.unknown, BTreeSet::from([name(2)]));
        assert_eq!(simulation.result.answering, BTreeSet::from([name(3)]));
    }

    #[test]
    fn node_that_is_cut_off_takes_no_other_for_lost() {
        let mut simulation = Simulation::new(5);
        simulation.run(5_000, &[]);
        simulation.input(Input::HellosStopped(name(2)));
        for step in 0..100 {
            let silent: &[u8] = if step < 30 { &[2, 3, 4, 5] } else { &[] };
            simulation.run(100, silent);
            assert!(simulation.result.lost.is_empty());
        }
        assert_eq!(simulation.result.answering.len(), 4);
    }

    #[test]
    fn only_recent_losses_count_as_most_nodes() {
        for (millis_between, lost) in [(10_000, 0), (130_000, 3)] {
            let mut simulation = Simulation::new(5);
            simulation.run(5_000, &[]);
            simulation.run(millis_between, &[4, 5]);
            simulation.run(1_000, &[3, 4, 5]);
            assert_eq!(simulation.result.lost.len(), lost);
        }
    }

    #[test]
    fn pause_of_this_process_loses_no_node() {
        let mut simulation = Simulation::new(3);
        simulation.run(3_000, &[]);
        simulation.run(10, &[3]);
        simulation.now = simulation.now + Duration::from_secs(5);
        simulation.run(10, &[3]);
        assert_eq!(simulation.result.answering.len(), 2);
    }

    #[test]
    fn lost_node_gets_two_pings_a_second_from_all_others_together() {
        let mut pings_by_second = [0_usize; 40];
        // Each simulation stands for one of the other nodes, which has the lost one at this position.
        for lost in 2..=20 {
            let mut simulation = Simulation::new(20);
            simulation.run(20_000, &[]);
            simulation.run(1_000, &[lost]);
            for count in &mut pings_by_second {
                let pings = simulation.run(1_000, &[lost]);
                *count += pings.iter().filter(|ping| ping.to == ip(lost)).count();
            }
        }
        assert_eq!(pings_by_second, [2; 40]);
    }

    #[test]
    fn one_ping_a_second_may_cause_arp() {
        let mut simulation = Simulation::new(50);
        for second in 0..60 {
            let pings = simulation.run(1_000, &[]);
            let unconfirmed = pings.iter().filter(|ping| !ping.confirms_neighbor).count();
            assert_eq!(unconfirmed, usize::from(second < 49));
            assert!(pings.len() <= 98);
        }
    }
}
