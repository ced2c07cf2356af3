//! Finds lost nodes by ping, which a kernel answers whether kube-vip runs there or not.
//!
//! It counts unanswered pings instead of measuring silence, so a pause of this process makes no node look lost. Before a node
//! counts as lost it also gets a TCP handshake, because a firewall may drop or limit pings.

use crate::model::segment_size::is_large_segment;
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
/// Time without pings for a node that has answered a handshake instead of them.
const CONTRADICTED_DELAY: Duration = Duration::from_secs(30);
/// A node with so many losses in [`SUSPECT_TIME`], each shorter than [`SHORT_LOSS`], limits pings and drops the handshake.
const MAX_SHORT_LOSSES: usize = 5;
const SHORT_LOSS: Duration = Duration::from_secs(2);
/// Time without pings for such a node. Finding it again costs those false losses.
const FLAPPING_DELAY: Duration = Duration::from_secs(600);
/// Shortest loss in which a machine may have booted.
const MIN_BOOT_TIME: Duration = Duration::from_secs(4);
/// Time for which a node stays suspect after its return, or after the stop of its kube-vip.
const SUSPECT_TIME: Duration = Duration::from_secs(60);
/// Time for which a lost node is pinged in each round if UDP flows wait for it. They are moved before it ends.
const URGENT_TIME: Duration = Duration::from_secs(6);

/// The nodes whose pods may be gone.
pub type Suspects = BTreeMap<NodeName, Suspicion>;

/// Why the pods of a node may be gone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Suspicion {
    /// It has stopped answering.
    Silent {
        /// When that was found.
        since: Time,
    },
    /// It answers again, and may have booted.
    Returned,
    /// Its kube-vip has stopped, so it may be shutting down.
    ProcessStopped,
    /// Its silence was short, or its kube-vip is back. What was found out about its pods still counts.
    Recovered,
}

/// The nodes to ping, in the order of their first ping.
pub type Targets = Vec<(NodeName, IpAddr)>;

/// What has happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The complete list of nodes.
    TargetsChanged(Targets),
    /// An echo reply from this address.
    ReplyReceived(IpAddr),
    /// The kernel at this address has accepted or refused a handshake.
    HandshakeAnswered(IpAddr),
    /// The election no longer hears this node, or its process is shutting down.
    HellosStopped(NodeName),
    /// It hears this node, again or for the first time.
    HellosResumed(NodeName),
    /// Whether answered UDP flows through this node lead to a lost one.
    FlowsWaiting(bool),
}

/// An echo request to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ping {
    /// Its destination.
    pub to: IpAddr,
    /// The last one was answered, so the kernel need not check its neighbor entry by ARP.
    pub confirms_neighbor: bool,
    /// A TCP handshake with the same address is to be tried, too.
    pub with_handshake: bool,
}

/// The result of the pings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Reachability {
    /// Nodes that answer.
    pub answering: BTreeSet<NodeName>,
    /// Nodes whose pods may be gone.
    pub suspects: Suspects,
    /// Nodes whose silence means nothing: a firewall may drop the pings.
    pub unknown: BTreeSet<NodeName>,
    /// This node and those that answer are more than half of all.
    pub reaches_majority: bool,
    /// Number of the nodes that are pinged.
    pub target_count: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Liveness {
    Unknown,
    Answering,
    Lost,
}

/// The handshake that goes with a row of unanswered pings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NodeHandshake {
    NotSent,
    Sent,
    Answered,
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
    handshake: NodeHandshake,
    has_stopped_hellos: bool,
    /// Set while it is suspect for any reason but silence.
    suspect_until: Option<Time>,
    /// Set while it may still be booting.
    returned_until: Option<Time>,
    /// When its recent short losses have ended.
    short_losses: Vec<Time>,
    /// Until then it gets no pings, because its firewall drops or limits them.
    distrusted_until: Time,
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
            handshake: NodeHandshake::NotSent,
            has_stopped_hellos: false,
            suspect_until: None,
            returned_until: None,
            short_losses: Vec::new(),
            distrusted_until: Time::START,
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

    fn misses_pings(&self) -> bool {
        self.unanswered >= MAX_UNANSWERED_WITHOUT_HELLOS
            && self.handshake != NodeHandshake::Answered
    }

    fn seems_lost(&self, now: Time) -> bool {
        self.has_answered_recently(now) && self.misses_pings()
    }

    fn suspicion(&self) -> Option<Suspicion> {
        if self.liveness == Liveness::Lost {
            return Some(Suspicion::Silent { since: self.lost_at });
        }
        self.suspect_until?;
        if self.returned_until.is_some() {
            return Some(Suspicion::Returned);
        }
        Some(if self.has_stopped_hellos { Suspicion::ProcessStopped } else { Suspicion::Recovered })
    }

    fn ping(&mut self) -> Ping {
        let confirms_neighbor = self.liveness == Liveness::Answering && self.unanswered == 0;
        self.unanswered = self.unanswered.saturating_add(1);
        // Halfway, the handshake has time to be answered, and a single late reply causes none.
        let is_halfway = self.unanswered > self.max_unanswered / 2;
        let with_handshake = match self.liveness {
            Liveness::Unknown => false,
            Liveness::Answering => is_halfway && self.handshake == NodeHandshake::NotSent,
            Liveness::Lost => true,
        };
        if with_handshake {
            self.handshake = NodeHandshake::Sent;
        }
        Ping { to: self.ip, confirms_neighbor, with_handshake }
    }

    /// `heard_since` is when the hellos of its process began, if they still arrive.
    fn record_answer(&mut self, now: Time, heard_since: Option<Time>) {
        if self.liveness == Liveness::Lost {
            self.suspect_until = Some(now + SUSPECT_TIME);
            // In a large cluster even a short pause is over only at the next turn.
            let has_run_throughout = heard_since.is_some_and(|since| since <= self.lost_at);
            if now >= self.lost_at + MIN_BOOT_TIME && !has_run_throughout {
                self.returned_until = self.suspect_until;
            }
            self.short_losses.retain(|ended_at| now < *ended_at + SUSPECT_TIME);
            if now < self.lost_at + SHORT_LOSS {
                self.short_losses.push(now);
            }
        }
        if self.short_losses.len() >= MAX_SHORT_LOSSES {
            self.short_losses.clear();
            self.distrust_until(now + FLAPPING_DELAY);
        }
        // The replies to several pings may be under way.
        if now < self.distrusted_until {
            return;
        }
        self.liveness = Liveness::Answering;
        self.unanswered = 0;
        self.max_unanswered = MAX_UNANSWERED;
        self.handshake = NodeHandshake::NotSent;
    }

    const fn distrust_until(&mut self, time: Time) {
        self.liveness = Liveness::Unknown;
        self.distrusted_until = time;
        self.turn_at = time;
    }

    /// Ends what has lasted long enough. Returns whether anything has.
    fn expire_suspicion(&mut self, now: Time) -> bool {
        let has_booted = self.returned_until.take_if(|until| now >= *until).is_some();
        let is_cleared = self.suspect_until.take_if(|until| now >= *until).is_some();
        if is_cleared {
            self.has_stopped_hellos = false;
        }
        has_booted || is_cleared
    }
}

/// The state of all pings. Replies need not be passed on arrival, only before each timeout.
#[derive(Debug, Default)]
pub struct Detector {
    targets: Vec<Target>,
    round_at: Time,
    /// Last time that stopped hellos began a round.
    early_round_at: Option<Time>,
    /// Set while the last pings have time to be answered.
    check_at: Option<Time>,
    discovery_at: Time,
    has_waiting_flows: bool,
    /// The nodes whose hellos arrive, and since when.
    heard_since: BTreeMap<NodeName, Time>,
    has_changed: bool,
}

impl Detector {
    /// Returns the result if it may have changed since the last call.
    pub fn take_change(&mut self) -> Option<Reachability> {
        if !std::mem::take(&mut self.has_changed) {
            return None;
        }
        let mut result = Reachability { target_count: self.targets.len(), ..Default::default() };
        let mut reached = 1;
        for target in &self.targets {
            if let Some(suspicion) = target.suspicion() {
                result.suspects.insert(target.name.clone(), suspicion);
            }
            match target.liveness {
                Liveness::Unknown => _ = result.unknown.insert(target.name.clone()),
                Liveness::Answering => _ = result.answering.insert(target.name.clone()),
                Liveness::Lost => {}
            }
            if target.liveness == Liveness::Answering && !target.misses_pings() {
                reached += 1;
            }
        }
        result.reaches_majority = reached * 2 > self.targets.len() + 1;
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

    fn record_reply(&mut self, now: Time, from: IpAddr) {
        for target in self.targets.iter_mut().filter(|target| target.ip == from) {
            self.has_changed |= target.liveness != Liveness::Answering || target.misses_pings();
            target.record_answer(now, self.heard_since.get(&target.name).copied());
        }
    }

    fn record_handshake(&mut self, now: Time, from: IpAddr) {
        for target in self.targets.iter_mut().filter(|target| target.ip == from) {
            if target.liveness == Liveness::Lost {
                self.has_changed = true;
                target.record_answer(now, self.heard_since.get(&target.name).copied());
            } else if target.handshake == NodeHandshake::Sent {
                target.handshake = NodeHandshake::Answered;
            }
        }
    }

    fn suspect(&mut self, now: Time, node: &NodeName) {
        let heard_since = self.heard_since.remove(node);
        if let Some(target) = self.targets.iter_mut().find(|target| target.name == *node) {
            // A process that has started since the loss ends the boot by its stop. The node may be
            // shutting down again, so its endpoints that have answered need new handshakes.
            if heard_since.is_some_and(|since| since > target.lost_at) {
                target.returned_until = None;
            }
            target.max_unanswered = MAX_UNANSWERED_WITHOUT_HELLOS;
            target.has_stopped_hellos = true;
            target.suspect_until = Some(now + SUSPECT_TIME);
            self.has_changed = true;
            self.start_round_early(now);
        }
    }

    /// Has all nodes pinged at once, because this node may be the one that is cut off. In a large cluster that happens once between
    /// two ordinary rounds: every node does it for every late one, and the pings would make more nodes late.
    fn start_round_early(&mut self, now: Time) {
        let is_too_soon = self.early_round_at.is_some_and(|at| now < at + ROUND_INTERVAL);
        if is_too_soon && is_large_segment(self.targets.len()) {
            return;
        }
        self.early_round_at = Some(now);
        self.round_at = now;
    }

    fn record_hellos(&mut self, now: Time, node: &NodeName) {
        self.heard_since.insert(node.clone(), now);
        if let Some(target) = self.targets.iter_mut().find(|target| target.name == *node) {
            self.has_changed |= std::mem::take(&mut target.has_stopped_hellos);
        }
    }

    fn find_losses(&mut self, now: Time) {
        let mut has_new_loss = false;
        for (position, target) in (0_u32..).zip(&mut self.targets) {
            self.has_changed |= target.expire_suspicion(now);
            if !target.is_awaited() || target.unanswered < target.max_unanswered {
                continue;
            }
            match target.handshake {
                // Its hellos have only just stopped, and the next ping brings the handshake.
                NodeHandshake::NotSent => {}
                NodeHandshake::Sent => {
                    target.liveness = Liveness::Lost;
                    target.lost_at = now;
                    // It has another position in the list of each node, so they take turns.
                    target.turn_at = now + TURN_INTERVAL * position;
                    has_new_loss = true;
                }
                NodeHandshake::Answered => {
                    target.distrust_until(now + CONTRADICTED_DELAY);
                    self.has_changed = true;
                }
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
            Input::ReplyReceived(from) => self.record_reply(now, from),
            Input::HandshakeAnswered(from) => self.record_handshake(now, from),
            Input::HellosStopped(node) => self.suspect(now, &node),
            Input::HellosResumed(node) => self.record_hellos(now, &node),
            Input::FlowsWaiting(are_waiting) => self.has_waiting_flows = are_waiting,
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
            // Its turn may come too late for the flows, whose packets cost it an ARP frame anyway.
            let is_urgent = self.has_waiting_flows
                && target.liveness == Liveness::Lost
                && now < target.lost_at + URGENT_TIME;
            if target.is_awaited() || (is_round && (target.is_in_rounds() || is_urgent)) {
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
        /// The nodes whose firewalls drop pings and nothing else.
        filtering: Vec<IpAddr>,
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

        fn answer(&mut self, ping: &Ping) {
            if !self.filtering.contains(&ping.to) {
                self.input(Input::ReplyReceived(ping.to));
            }
            if ping.with_handshake {
                self.input(Input::HandshakeAnswered(ping.to));
            }
        }

        fn lost(&self) -> BTreeSet<NodeName> {
            let suspects = self.result.suspects.iter();
            let silent = suspects.filter(|(_, why)| matches!(why, Suspicion::Silent { .. }));
            silent.map(|(node, _)| node.clone()).collect()
        }

        /// Lets time pass while all but the `silent` nodes answer, and returns the pings.
        fn run(&mut self, millis: u64, silent: &[u8]) -> Vec<Ping> {
            let silent: Vec<IpAddr> = silent.iter().copied().map(ip).collect();
            let mut all = Vec::new();
            for _ in 0..millis / 10 {
                let pings = self.detector.handle_timeout(self.now);
                for ping in pings.iter().filter(|ping| !silent.contains(&ping.to)) {
                    self.answer(ping);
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
            assert!(simulation.lost().is_empty());
            simulation.run(600, &[3]);
            assert_eq!(simulation.lost(), BTreeSet::from([name(3)]));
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
            assert_eq!(simulation.lost(), BTreeSet::from([name(3)]));
        }
    }

    #[test]
    fn node_that_drops_or_limits_pings_is_never_lost() {
        for passed_per_100 in [0, 1, 10] {
            let mut simulation = Simulation::new(3);
            simulation.run(3_000, &[]);
            for step in 0..20_000 {
                let is_passed = step % 100 < passed_per_100;
                simulation.filtering = if is_passed { Vec::new() } else { vec![ip(3)] };
                if step % 777 == 0 {
                    simulation.input(Input::HellosStopped(name(3)));
                }
                simulation.run(10, &[]);
                assert!(simulation.lost().is_empty(), "step {step}");
            }
        }
    }

    #[test]
    fn node_that_comes_back_behind_a_firewall_is_found_by_handshake() {
        let mut simulation = Simulation::new(3);
        simulation.run(3_000, &[]);
        simulation.run(10_000, &[3]);
        simulation.filtering = vec![ip(3)];
        simulation.run(2_000, &[]);
        assert!(simulation.lost().is_empty());
    }

    #[test]
    fn node_that_keeps_coming_back_at_once_is_no_longer_pinged() {
        let mut simulation = Simulation::new(3);
        simulation.run(3_000, &[]);
        let mut losses = 0;
        for _ in 0..100 {
            simulation.run(1_000, &[3]);
            losses += simulation.lost().len();
            simulation.run(1_000, &[]);
        }
        assert_eq!(losses, MAX_SHORT_LOSSES);
    }

    #[test]
    fn node_whose_hellos_went_on_has_not_booted() {
        let mut simulation = Simulation::new(3);
        simulation.input(Input::HellosResumed(name(3)));
        simulation.run(3_000, &[]);
        simulation.run(10_000, &[3]);
        simulation.run(2_000, &[]);
        assert_eq!(simulation.result.suspects[&name(3)], Suspicion::Recovered);
    }

    #[test]
    fn answering_nodes_get_no_handshakes() {
        let pings = Simulation::new(5).run(60_000, &[]);
        assert!(pings.iter().all(|ping| !ping.with_handshake));
    }

    #[test]
    fn node_is_suspect_for_a_minute_after_its_return() {
        for (silence, suspicion) in [(2_000, Suspicion::Recovered), (10_000, Suspicion::Returned)] {
            let mut simulation = Simulation::new(3);
            simulation.run(3_000, &[]);
            simulation.run(silence, &[3]);
            simulation.run(59_000, &[]);
            assert_eq!(simulation.result.suspects, [(name(3), suspicion)].into());
            simulation.run(3_000, &[]);
            assert!(simulation.result.suspects.is_empty());
        }
    }

    #[test]
    fn node_is_suspect_for_a_minute_after_its_process_has_stopped() {
        let mut simulation = Simulation::new(3);
        simulation.run(3_000, &[]);
        simulation.input(Input::HellosStopped(name(3)));
        simulation.run(30_000, &[]);
        assert_eq!(simulation.result.suspects[&name(3)], Suspicion::ProcessStopped);
        simulation.input(Input::HellosResumed(name(3)));
        simulation.run(29_000, &[]);
        assert_eq!(simulation.result.suspects[&name(3)], Suspicion::Recovered);
        simulation.run(2_000, &[]);
        assert!(simulation.result.suspects.is_empty());
    }

    #[test]
    fn second_reboot_within_a_minute_is_noticed_by_the_stop_of_the_process() {
        let mut simulation = Simulation::new(3);
        simulation.input(Input::HellosResumed(name(3)));
        simulation.run(3_000, &[]);
        simulation.input(Input::HellosStopped(name(3)));
        simulation.run(10_000, &[3]);
        simulation.run(5_000, &[]);
        simulation.input(Input::HellosResumed(name(3)));
        simulation.run(20_000, &[]);
        assert_eq!(simulation.result.suspects[&name(3)], Suspicion::Returned);
        simulation.input(Input::HellosStopped(name(3)));
        simulation.run(500, &[]);
        assert_eq!(simulation.result.suspects[&name(3)], Suspicion::ProcessStopped);
    }

    #[test]
    fn pause_ends_in_time_for_waiting_flows_also_with_50_nodes() {
        let mut simulation = Simulation::new(50);
        simulation.run(50_000, &[]);
        simulation.run(1_000, &[50]);
        simulation.input(Input::FlowsWaiting(true));
        simulation.run(2_000, &[50]);
        assert_eq!(simulation.lost().len(), 1);
        simulation.run(600, &[]);
        assert!(simulation.lost().is_empty());
    }

    #[test]
    fn half_of_the_nodes_is_no_majority() {
        let cases: [(u8, &[u8], bool); 3] =
            [(2, &[2], false), (3, &[2], true), (4, &[2, 3], false)];
        for (nodes, silent, expected) in cases {
            let mut simulation = Simulation::new(nodes);
            simulation.run(5_000, &[]);
            simulation.input(Input::HellosStopped(name(2)));
            simulation.run(170, silent);
            assert!(simulation.lost().contains(&name(2)));
            assert_eq!(simulation.result.reaches_majority, expected, "{nodes} nodes");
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
            assert!(simulation.lost().is_empty());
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
            assert_eq!(simulation.lost().len(), lost);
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
    fn hellos_that_stop_one_after_the_other_at_most_double_the_pings_of_a_large_cluster() {
        let mut simulation = Simulation::new(50);
        simulation.run(60_000, &[]);
        let at_rest = simulation.run(2_000, &[]).len();
        let mut pings = 0;
        for number in 2..42 {
            simulation.input(Input::HellosStopped(name(number)));
            pings += simulation.run(50, &[]).len();
        }
        assert!(pings <= at_rest * 2, "{pings} pings, and {at_rest} at rest");
        assert!(simulation.lost().is_empty());

        simulation.run(500, &[]);
        simulation.input(Input::HellosStopped(name(50)));
        simulation.run(170, &[50]);
        assert_eq!(simulation.lost(), BTreeSet::from([name(50)]));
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
