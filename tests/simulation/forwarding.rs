//! Nodes that keep connections while their address moves: the real [`Forwarder`] and the TTL limits of the real table, with
//! late and lost hellos, tables that are installed late, and processes that restart. The election is modelled: a handover
//! is an offer in a hello, and the successor's rules come before its address.
//!
//! After each step a packet of each connection is sent to the owner, and has to reach the node that knows it.

use crate::Violation;
use crate::event_queue::EventQueue;
use crate::rng::Rng;
use announcer_core::forwarding::rules::ForwardingRules;
use announcer_core::forwarding::table::ttl_limits;
use announcer_core::forwarding::{Forwarder, Input, Output, TableState};
use announcer_core::model::forwarding_advert::{MAX_RING_NODES, NodeAddresses};
use announcer_core::model::hello::{
    BootId, CandidateGroups, Epoch, GroupId, GroupName, Hello, HelloKind, ReportedState, Sender,
    Statement,
};
use announcer_core::model::interface_input::ForwardingPlan;
use announcer_core::model::vip_groups::{EligibleNodes, VipGroup};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};
use types::kubernetes::{NodeHealthByRole, NodeName, Role};
use types::state_machine::{StateMachine, Time};

pub(crate) const GROUP: GroupId = GroupId(1);
const STEP: Duration = Duration::from_millis(10);
pub(crate) const HELLO_INTERVAL: Duration = Duration::from_millis(50);
pub(crate) const IDLE_HELLO_INTERVAL: Duration = Duration::from_secs(1);
const COUNTER_INTERVAL: Duration = Duration::from_millis(80);
/// Time in which a process that starts has listened.
const SETTLE_TIME: Duration = Duration::from_millis(150);
/// Time in which a network that drops forwarded packets has to be noticed.
const DETECTION_TIME: Duration = Duration::from_millis(500);
/// The same where packets have arrived before.
const LATE_DETECTION_TIME: Duration = Duration::from_millis(1_500);
/// Time after the last connection in which all tables have to be empty.
const CLEANUP_TIME: Duration = Duration::from_secs(35);

/// How a run ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// All connections are closed.
    Closed,
    /// The network drops forwarded packets, and there is only one move.
    Filtered,
    /// The network begins to drop forwarded packets after all moves.
    FilteredLater,
    /// The connections stay open for more than a day.
    DayPassed,
    /// The owner loses its table, which has to be noticed as a violation.
    TableLost,
}

struct Node {
    process: Option<Forwarder>,
    started_at: Duration,
    hello_at: Duration,
    sequence: u64,
    table: Arc<ForwardingRules>,
    state: TableState,
    has_received: bool,
    has_connections: bool,
}

struct Run {
    seed: u64,
    rng: Rng,
    now: Duration,
    vip: Vip,
    nodes: BTreeMap<Ipv4Addr, Node>,
    hellos: EventQueue<(Ipv4Addr, Hello)>,
    owner: Ipv4Addr,
    successor: Option<Ipv4Addr>,
    /// One of so many frames is lost.
    loss: u64,
    is_filtered: bool,
    is_turned_off: bool,
    forwarded: u64,
}

/// Plays one run. Returns the number of packets that were forwarded.
///
/// # Errors
/// A connection has broken, or forwarding has not ended as it should.
pub fn run(seed: u64, ending: Ending) -> Result<u64, Violation> {
    let mut run = Run::new(seed)?;
    run.is_filtered = ending == Ending::Filtered;
    for _ in 0..if run.is_filtered { 0 } else { 12 } {
        run.play(Duration::from_millis(500))?;
        run.act()?;
    }
    run.hand_over()?;
    run.loss = u64::MAX;
    match ending {
        Ending::Filtered | Ending::FilteredLater => {
            run.is_filtered = true;
            run.play(if ending == Ending::Filtered {
                DETECTION_TIME
            } else {
                LATE_DETECTION_TIME
            })?;
            return run
                .ensure(run.is_turned_off, "the filter was not noticed")
                .map(|()| run.forwarded);
        }
        Ending::TableLost => {
            run.nodes.entry(run.owner).and_modify(|node| node.table = Arc::default());
            return run.send_packets().map(|()| run.forwarded);
        }
        Ending::Closed => run.nodes.values_mut().for_each(|node| node.has_connections = false),
        Ending::DayPassed => run.pass_a_day()?,
    }
    let end = run.now + CLEANUP_TIME;
    while run.now < end {
        run.step(STEP);
    }
    let is_clean = run.nodes.values().all(|node| !node.table.has_family(Family::V4));
    run.ensure(is_clean, "a table is left").map(|()| run.forwarded)
}

pub(crate) fn sender(ip: Ipv4Addr) -> Sender {
    Sender { node: NodeName(ip.to_string()), instance: "svc".to_owned() }
}

/// Returns the plan of the node with the address `ip`, which may own `vip`.
pub(crate) fn forwarding_plan(ip: Ipv4Addr, vip: Vip) -> ForwardingPlan {
    let group = VipGroup {
        name: GroupName("services".to_owned()),
        vips: [vip].into(),
        nodes: EligibleNodes::All,
        preferred_nodes: Arc::default(),
        services: BTreeSet::new(),
        role: Role::Services,
        routed: false,
    };
    ForwardingPlan {
        addresses: NodeAddresses { v4: Some(ip), v6: None },
        default_group: Some(GROUP),
        groups: Arc::new([(GROUP, Arc::new(group))].into()),
        ..ForwardingPlan::default()
    }
}

/// Returns a hello of that node without statements.
pub(crate) fn plain_hello(
    ip: Ipv4Addr,
    started_at: Duration,
    sequence: u64,
    interval: Duration,
) -> Hello {
    Hello {
        sender: sender(ip),
        process_start: BootId(u64::try_from(started_at.as_millis()).unwrap_or_default()),
        sequence,
        interval,
        health: NodeHealthByRole::default(),
        candidate_groups: CandidateGroups { services: Some(GROUP), control_plane: None },
        kind: HelloKind::Regular,
        macs: Vec::new(),
        recent_senders: Vec::new(),
        owned_count: 0,
        statements: Vec::new(),
        answer_time: Duration::from_millis(500),
        forwarding: None,
        candidacies: Vec::new(),
        fence_yields: false,
    }
}

impl Run {
    fn new(seed: u64) -> Result<Self, Violation> {
        let mut rng = Rng::new(seed);
        let count = rng.between(2, MAX_RING_NODES.into());
        let vip = Vip::new([192, 0, 2, 100].into());
        let mut run = Self {
            seed,
            loss: if rng.one_in(2) { 10 } else { u64::MAX },
            rng,
            now: Duration::ZERO,
            vip: vip.map_err(|error| Violation {
                seed,
                at: Duration::ZERO,
                sentence: error.to_string(),
            })?,
            nodes: BTreeMap::new(),
            hellos: EventQueue::default(),
            owner: Ipv4Addr::new(192, 0, 2, 1),
            successor: None,
            is_filtered: false,
            is_turned_off: false,
            forwarded: 0,
        };
        (1..).take(count).for_each(|number| run.start(Ipv4Addr::new(192, 0, 2, number)));
        Ok(run)
    }

    fn ensure(&self, holds: bool, sentence: &str) -> Result<(), Violation> {
        holds.then_some(()).ok_or_else(|| Violation {
            seed: self.seed,
            at: self.now,
            sentence: sentence.to_owned(),
        })
    }

    /// Starts a process, which finds the table and the connections of the one before it.
    fn start(&mut self, ip: Ipv4Addr) {
        let before = self.nodes.remove(&ip).map(|node| (node.table, node.has_connections));
        let (table, has_connections) = before.unwrap_or_default();
        let plan = forwarding_plan(ip, self.vip);
        let mut forwarder = Forwarder::new(Time::at(self.now), sender(ip), HELLO_INTERVAL, &table);
        forwarder.handle_input(Time::at(self.now), Input::PlanChanged(plan));
        let (process, state) = (Some(forwarder), TableState::default());
        let (started_at, hello_at) = (self.now, self.now);
        let node = Node {
            process,
            started_at,
            hello_at,
            sequence: 0,
            table,
            state,
            has_received: false,
            has_connections,
        };
        self.nodes.insert(ip, node);
    }

    fn other_node(&mut self) -> Ipv4Addr {
        let index = self.rng.between(0, self.nodes.len() - 2);
        self.nodes.keys().copied().filter(|ip| *ip != self.owner).nth(index).unwrap_or(self.owner)
    }

    fn hand_over(&mut self) -> Result<(), Violation> {
        self.play(Duration::from_millis(500))?;
        self.nodes.entry(self.owner).and_modify(|node| node.has_connections = true);
        self.successor = Some(self.other_node());
        while self.successor.is_some() {
            self.play(STEP)?;
        }
        Ok(())
    }

    /// Moves the address, restarts some processes, or closes the connections of a node.
    fn act(&mut self) -> Result<(), Violation> {
        let pause = self.rng.time(Duration::from_secs(3));
        match self.rng.between(0, 3) {
            0 => {
                let ended: Vec<_> =
                    self.nodes.keys().copied().filter(|_| self.rng.one_in(2)).collect();
                for ip in &ended {
                    self.nodes.entry(*ip).and_modify(|node| node.process = None);
                }
                for ip in ended {
                    self.play(pause / 4)?;
                    self.start(ip);
                }
                Ok(())
            }
            1 => {
                let ip = self.other_node();
                self.nodes.entry(ip).and_modify(|node| node.has_connections = false);
                self.play(pause)
            }
            _ => self.hand_over(),
        }
    }

    fn pass_a_day(&mut self) -> Result<(), Violation> {
        let start = self.now;
        for hours in [23, 24] {
            self.send_packets()?;
            while self.now < start + Duration::from_hours(hours) {
                self.step(Duration::from_secs(20));
            }
        }
        Ok(())
    }

    fn play(&mut self, time: Duration) -> Result<(), Violation> {
        let end = self.now + time;
        while self.now < end {
            self.step(STEP);
            self.send_packets()?;
            self.ensure(
                self.is_filtered || !self.is_turned_off,
                "turned off on a network that works",
            )?;
        }
        Ok(())
    }

    fn step(&mut self, time: Duration) {
        self.now += time;
        let mut new_owner = None;
        while let Some((_, (to, hello))) = self.hellos.next(self.now) {
            let Some(process) = self.nodes.get_mut(&to).and_then(|node| node.process.as_mut())
            else {
                continue;
            };
            process.handle_hello(Time::at(self.now), &hello, MacAddress::new([2; 6]));
            if !hello.statements.is_empty() && self.successor == Some(to) {
                (self.owner, new_owner) = (to, self.successor.take());
            }
        }
        for ip in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.run_process(ip, new_owner == Some(ip));
            self.send_hello(ip);
        }
    }

    fn run_process(&mut self, ip: Ipv4Addr, takes_over: bool) {
        let now = Time::at(self.now);
        let Some(node) = self.nodes.get_mut(&ip) else { return };
        let Some(process) = &mut node.process else { return };
        if self.now >= node.started_at + SETTLE_TIME {
            let owned = (self.owner == ip).then_some(GROUP).into_iter().collect();
            process.handle_input(now, Input::OwnershipChanged(owned));
        }
        let is_due = process.next_timeout().is_some_and(|at| at <= now);
        for output in is_due.then(|| process.handle_timeout(now)).into_iter().flatten() {
            match output {
                Output::SendHello => node.hello_at = self.now,
                Output::SendProbe { ip, .. } if !self.rng.one_in(self.loss) => {
                    process.handle_input(now, Input::NeighborReceived(ip));
                }
                Output::Report(_) => self.is_turned_off = true,
                _ => {}
            }
        }
        let Some(rules) = process.rules() else { return };
        let installs = !Arc::ptr_eq(rules, &node.table) && (takes_over || self.rng.one_in(2));
        if installs {
            node.table = Arc::clone(rules);
            (node.state.buckets, node.state.installed_at) = (rules.buckets, now);
        }
        if installs || node.state.counted_at.is_some_and(|at| now >= at + COUNTER_INTERVAL) {
            node.state.counted_at = Some(now);
            node.state
                .received_at
                .extend(std::mem::take(&mut node.has_received).then_some((Family::V4, now)));
            process.handle_input(now, Input::TableChanged(node.state.clone()));
            let connections = Arc::new([(self.vip, node.has_connections.into())].into());
            process.handle_input(now, Input::ConnectionsCounted(connections));
        }
    }

    fn send_hello(&mut self, ip: Ipv4Addr) {
        let Some(node) = self.nodes.get_mut(&ip).filter(|node| self.now >= node.hello_at) else {
            return;
        };
        let Some(process) = &mut node.process else { return };
        let interval = if self.owner == ip { HELLO_INTERVAL } else { IDLE_HELLO_INTERVAL };
        (node.hello_at, node.sequence) = (self.now + interval, node.sequence + 1);
        let offer = |to| Statement {
            group: GROUP,
            epoch: Epoch(1),
            state: ReportedState::HandingOver(sender(to).id()),
        };
        let mut hello = plain_hello(ip, node.started_at, node.sequence, interval);
        hello.statements.extend(self.successor.filter(|_| self.owner == ip).map(offer));
        process.add_advert_to_hello(Time::at(self.now), &mut hello, true);
        for to in self.nodes.keys().filter(|to| **to != ip) {
            if !self.rng.one_in(self.loss) {
                self.hellos.plan(self.now + self.rng.time(STEP * 2), (*to, hello.clone()));
            }
        }
    }

    fn send_packets(&mut self) -> Result<(), Violation> {
        let connected =
            self.nodes.iter().filter(|(_, node)| node.has_connections).map(|(ip, _)| *ip);
        for target in connected.collect::<Vec<_>>() {
            if self.forward(target).is_none() && !self.is_filtered {
                let tables: Vec<_> =
                    self.nodes.iter().map(|(ip, node)| (ip, node.table.next_hops.keys())).collect();
                return self
                    .ensure(false, &format!("no way from {} to {target}: {tables:?}", self.owner));
            }
        }
        Ok(())
    }

    /// Follows a packet from the owner through the tables; `None` if it does not reach `target`.
    fn forward(&mut self, target: Ipv4Addr) -> Option<()> {
        let (mut at, mut ttl) = (self.owner, 64);
        while at != target {
            let node = self.nodes.get_mut(&at)?;
            let next_hop @ IpAddr::V4(next) = *node.table.next_hops.keys().next()? else {
                return None;
            };
            let (lowest, highest) = ttl_limits(node.table.wraps_around(next_hop));
            (at, ttl) = (next, (ttl >= lowest).then(|| ttl.min(highest) - 1)?);
            *node.state.sent.entry(next_hop).or_default() += 1;
            self.forwarded += 1;
            self.nodes.get_mut(&at).filter(|_| !self.is_filtered)?.has_received = true;
        }
        Some(())
    }
}
