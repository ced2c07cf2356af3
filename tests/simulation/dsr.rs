//! Direct server return: the real [`Steering`] and [`Forwarder`] on each node, with lost and late messages, tables that are installed
//! late, pods that come and go, pulled cables and restarts. Kernel, kube-proxy and the election are modelled.
//!
//! Packets follow the tables with the TTL limits of the real ones. None may circle, no connection may be reset unless its node was away
//! for long, and no node that is cut off may keep a share for longer than [`SHARE_BOUND`].

#![expect(clippy::indexing_slicing, reason = "nodes are numbered and never removed")]

use crate::Violation;
use crate::event_queue::EventQueue;
use crate::forwarding::{
    GROUP, HELLO_INTERVAL, IDLE_HELLO_INTERVAL, forwarding_plan, plain_hello, sender,
};
use crate::rng::Rng;
use announcer_core::dsr::message::{AddressId, Message};
use announcer_core::dsr::plan::{DsrService, InterfacePlan, ServiceAddress};
use announcer_core::dsr::shares::{BUCKETS, Distribution};
use announcer_core::dsr::table::{STEERING_TTL, SteeringRules};
use announcer_core::dsr::{self, Route, Steering, SteeringOptions};
use announcer_core::forwarding::rules::ForwardingRules;
use announcer_core::forwarding::table::ttl_limits;
use announcer_core::forwarding::{self, Forwarder, TableState};
use announcer_core::model::forwarding_advert::{
    ForwardingFailure, MAX_RING_NODES, NodeAddresses, RingRequest, RingState,
};
use announcer_core::model::hello::{BootId, Hello};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::state::health::KubeProxyHealth;
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};
use types::kubernetes::{NodeHealth, Protocol, ServiceKey, ServicePort};
use types::state_machine::{StateMachine, Time};

/// Time after the loss of a node in which it has left all tables.
pub const SHARE_BOUND: Duration = Duration::from_millis(300);
/// Longest absence after which a node has its connections.
const SHORT_ABSENCE: Duration = Duration::from_secs(2);
const STEP: Duration = Duration::from_millis(10);
const TAKEOVER_TIME: Duration = Duration::from_millis(150);
const COUNTER_INTERVAL: Duration = Duration::from_millis(80);
/// Time in which all tables agree again.
const REST_TIME: Duration = Duration::from_millis(2_500);
/// More hops than this are a loop: one to the node of the bucket, and twice round the ring.
const MAX_HOPS: u8 = 1 + 2 * (MAX_RING_NODES + 1);
const MAX_CONNECTIONS: usize = 24;
const ADDRESS: AddressId = AddressId(1);

/// A fault that is built in, to show that the checks notice it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// The ring resets what nobody knows, also while a node is away.
    NoHold,
    /// Kernels seem to answer although their cable is pulled.
    DeadKernelsAnswer,
    /// The health check of kube-proxy always passes.
    NoProxyCheck,
}

/// What the network drops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Filter {
    Nothing,
    SourcesOfClients,
    VipAsSource,
}

enum Frame {
    Hello(Box<Hello>),
    Dsr(Box<Message>),
    KernelAnswer,
}

struct Process {
    steering: Steering,
    forwarder: Forwarder,
    request: Arc<RingRequest>,
    ring: RingState,
    started_at: Duration,
    hello_at: Duration,
    sequence: u64,
    /// When it learns of the latest change of pods.
    plan_at: Option<Duration>,
}

#[derive(Default)]
struct Node {
    process: Option<Process>,
    steering_table: Option<Arc<SteeringRules>>,
    ring_table: Arc<ForwardingRules>,
    counters: TableState,
    has_received: bool,
    pods: u16,
    health: NodeHealth,
    /// When its kube-proxy has an endpoint. Pods that end go on serving.
    proxy_ready_at: Option<Duration>,
    cut_at: Option<Duration>,
}

/// What becomes of a packet.
#[derive(Debug, PartialEq, Eq)]
enum Fate {
    Delivered,
    Lost,
    Reset,
}

struct Run {
    seed: u64,
    defect: Option<Defect>,
    rng: Rng,
    now: Duration,
    vip: Vip,
    nodes: Vec<Node>,
    /// With sender and receiver.
    frames: EventQueue<(usize, usize, Frame)>,
    owner: usize,
    /// One of so many frames is lost.
    loss: u64,
    filter: Filter,
    /// Bucket and node of each.
    connections: Vec<(u16, usize)>,
    /// Number of packets that were passed on.
    hops: u64,
}

fn ip(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(192, 0, 2, u8::try_from(node + 1).unwrap_or_default())
}

fn mac(node: usize) -> MacAddress {
    MacAddress::new([2, 0, 0, 0, 0, ip(node).octets()[3]])
}

fn node_at(address: IpAddr) -> usize {
    let IpAddr::V4(address) = address else { return 0 };
    usize::from(address.octets()[3]) - 1
}

/// Plays one run. Returns the number of packets that were passed on.
///
/// # Errors
/// One of the checks has failed.
pub fn run(seed: u64, defect: Option<Defect>) -> Result<u64, Violation> {
    let violation = |at, sentence| Violation { seed, at, sentence };
    let vip = Vip::new([192, 0, 2, 100].into());
    let mut run =
        Run::new(seed, defect, vip.map_err(|error| violation(Duration::ZERO, error.to_string()))?);
    run.play_all().map_err(|sentence| violation(run.now, sentence))?;
    Ok(run.hops)
}

impl Run {
    fn new(seed: u64, defect: Option<Defect>, vip: Vip) -> Self {
        let mut rng = Rng::new(seed);
        let count = if rng.one_in(200) { rng.between(12, 15) } else { rng.between(2, 4) };
        let filter = match rng.between(0, 19) {
            0 => Filter::SourcesOfClients,
            1 => Filter::VipAsSource,
            _ => Filter::Nothing,
        };
        let node = || Node { pods: 1, proxy_ready_at: Some(Duration::ZERO), ..Node::default() };
        let mut run = Self {
            seed,
            defect,
            now: Duration::ZERO,
            vip,
            nodes: std::iter::repeat_with(node).take(count).collect(),
            frames: EventQueue::default(),
            owner: rng.between(0, count - 1),
            loss: if rng.one_in(2) { 20 } else { u64::MAX },
            filter,
            connections: Vec::new(),
            hops: 0,
            rng,
        };
        if count <= 4 && run.owner != 0 {
            (run.nodes[0].pods, run.nodes[0].proxy_ready_at) = (0, None);
        }
        (0..count).for_each(|node| run.start(node));
        run
    }

    fn play_all(&mut self) -> Result<(), String> {
        self.rest()?;
        for _ in 0..3 {
            let node = self.rng.between(0, self.nodes.len() - 1);
            // Where nothing is passed on, a lost owner ends all connections, as without this feature.
            let can_lose_nodes =
                self.filter == Filter::Nothing && self.nodes.len() <= MAX_RING_NODES.into();
            match self.rng.between(0, 3) {
                0 if can_lose_nodes => self.cut(node)?,
                1 => self.restart(node)?,
                _ => self.change_pods()?,
            }
        }
        self.rest()
    }

    fn change_pods(&mut self) -> Result<(), String> {
        for _ in 0..4 {
            let (index, delay) =
                (self.rng.between(0, self.nodes.len() - 1), self.rng.time(Duration::from_secs(1)));
            let node = &mut self.nodes[index];
            if self.rng.one_in(4) {
                node.health = NodeHealth(self.rng.one_in(2).into());
            } else {
                // The owner keeps an endpoint, or the election would move the address.
                node.pods =
                    self.rng.between((index == self.owner).into(), 3).try_into().unwrap_or(1);
                node.proxy_ready_at =
                    node.proxy_ready_at.or((node.pods > 0).then_some(self.now + delay));
            }
            for process in self.nodes.iter_mut().flat_map(|node| &mut node.process) {
                process.plan_at.get_or_insert(self.now + self.rng.time(STEP * 10));
            }
            self.play(delay / 2)?;
        }
        self.play(Duration::from_secs(1))
    }

    fn cut(&mut self, node: usize) -> Result<(), String> {
        let has_successor =
            (0..self.nodes.len()).any(|other| other != node && self.nodes[other].pods > 0);
        if !has_successor {
            return Ok(());
        }
        self.rest()?;
        let absence =
            if self.rng.one_in(5) { Duration::from_secs(7) } else { self.rng.time(SHORT_ABSENCE) };
        self.nodes[node].cut_at = Some(self.now);
        if absence > SHORT_ABSENCE {
            self.connections.retain(|(_, served_by)| *served_by != node);
        }
        self.play(absence)?;
        self.nodes[node].cut_at = None;
        self.play(Duration::from_secs(1))
    }

    /// Returns whether a node that waits can join the ring, because another one than `restarting` has left it.
    fn has_free_place(&self, restarting: usize) -> bool {
        let is_member = |(index, node): &(usize, &Node)| {
            let rules = &node.ring_table;
            *index == restarting || !rules.steered_here.is_empty() || !rules.former.is_empty()
        };
        let (members, others): (Vec<_>, Vec<_>) =
            self.nodes.iter().enumerate().partition(is_member);
        self.nodes.len() > usize::from(MAX_RING_NODES) + 1
            && members.len() <= MAX_RING_NODES.into()
            && others.iter().any(|(_, node)| node.pods > 0)
    }

    fn restart(&mut self, node: usize) -> Result<(), String> {
        self.rest()?;
        let loss = std::mem::replace(&mut self.loss, u64::MAX);
        let tables =
            |run: &Self| Vec::from_iter(run.nodes.iter().map(|node| node.steering_table.clone()));
        let (before, pause) = (tables(self), self.rng.between(0, 100));
        self.nodes[node].process = None;
        let mut has_free_place = false;
        for step in 0..pause + 150 {
            if step == pause {
                self.start(node);
            }
            has_free_place |= self.has_free_place(node);
            self.play(STEP)?;
            if tables(self) != before && !has_free_place {
                return Err(format!("the restart of {} has changed a table", ip(node)));
            }
        }
        self.loss = loss;
        Ok(())
    }

    /// Lets all settle without loss. Then the tables have to agree, and each connection has to work.
    fn rest(&mut self) -> Result<(), String> {
        let loss = std::mem::replace(&mut self.loss, u64::MAX);
        self.play(REST_TIME)?;
        // While nodes wait for a place in the ring, a process that has restarted keeps its inherited tables for five seconds.
        let is_changing =
            |run: &Self| (1..run.nodes.len()).any(|node| run.shares(node) != run.shares(0));
        if self.nodes.len() > MAX_RING_NODES.into() && is_changing(self) {
            self.play(REST_TIME)?;
        }
        self.loss = loss;
        for (bucket, node) in self.connections.clone() {
            if self.send(bucket, node)? != Fate::Delivered {
                return Err(format!("a connection to {} hangs", ip(node)));
            }
        }
        let with_pods = || (0..self.nodes.len()).filter(|node| self.nodes[*node].pods > 0);
        let best = with_pods().map(|node| self.nodes[node].health).min();
        let expected: BTreeSet<_> =
            with_pods().filter(|node| Some(self.nodes[*node].health) == best).collect();
        let is_crowded = self.nodes.len() > MAX_RING_NODES.into();
        for node in (0..self.nodes.len()).filter(|_| self.filter == Filter::Nothing) {
            let shares = self.shares(node);
            let is_choice =
                (1..=MAX_RING_NODES.into()).contains(&shares.len()) && shares == self.shares(0);
            if if is_crowded { !is_choice } else { shares != expected } {
                return Err(format!("{} has shares for {shares:?}, not {expected:?}", ip(node)));
            }
        }
        Ok(())
    }

    fn distribution(&self, node: usize) -> Option<&Arc<Distribution>> {
        self.nodes[node].steering_table.as_ref()?.ports.values().next()
    }

    /// Returns the nodes in the table of `node`.
    fn shares(&self, node: usize) -> BTreeSet<usize> {
        let shares =
            self.distribution(node).into_iter().flat_map(|distribution| &distribution.shares);
        shares.map(|share| share.next_hop.map_or(node, node_at)).collect()
    }

    fn plan(&self, node: usize) -> InterfacePlan {
        let endpoints = self.nodes.iter().enumerate().filter(|(_, node)| node.pods > 0);
        let service = DsrService {
            uid: String::new(),
            created: 0,
            interface: InterfaceName("eth0".to_owned()),
            vips: vec![self.vip],
            ports: vec![ServicePort { protocol: Protocol::Tcp, port: 80 }],
            has_affinity: false,
            health_checks: vec![(ip(node), 30_000).into()],
            endpoints: endpoints.map(|(index, node)| (sender(ip(index)).node, node.pods)).collect(),
            owner: None,
        };
        let address = ServiceAddress {
            key: ServiceKey::new("default", "web"),
            vip: self.vip,
            service: Arc::new(service),
        };
        InterfacePlan {
            bond_failover_time: Duration::ZERO,
            answers: Default::default(),
            interface_index: 2,
            own_addresses: NodeAddresses { v4: Some(ip(node)), v6: None },
            cluster: self.seed,
            health: self.nodes[node].health,
            kube_proxy: KubeProxyHealth::Healthy,
            addresses: [(ADDRESS, address)].into(),
        }
    }

    fn start(&mut self, index: usize) {
        let (now, plan, node) = (Time::at(self.now), self.plan(index), &mut self.nodes[index]);
        let options = SteeringOptions {
            node: sender(ip(index)).node,
            boot: BootId(self.rng.next()),
            interval: HELLO_INTERVAL,
            port: 2120,
            has_inherited_tables: node.steering_table.is_some(),
            is_process_new: true,
        };
        // The kernel has both in one set.
        let mut inherited = ForwardingRules::clone(&node.ring_table);
        inherited.former.extend(node.ring_table.steered_here.iter().map(|vip| (*vip, now)));
        let mut forwarder = Forwarder::new(now, sender(ip(index)), HELLO_INTERVAL, &inherited);
        forwarder.handle_input(
            now,
            forwarding::Input::PlanChanged(forwarding_plan(ip(index), self.vip)),
        );
        node.counters = TableState::default();
        node.process = Some(Process {
            steering: Steering::new(now, options, plan),
            forwarder,
            request: Arc::default(),
            ring: RingState::default(),
            started_at: self.now,
            hello_at: self.now,
            sequence: 0,
            plan_at: None,
        });
        self.request_hellos(index, None);
    }

    fn play(&mut self, time: Duration) -> Result<(), String> {
        let end = self.now + time;
        while self.now < end {
            self.now += STEP;
            self.receive_frames();
            let new_owner = self.take_over();
            for node in 0..self.nodes.len() {
                self.run_steering(node);
                self.run_forwarder(node, new_owner == Some(node))?;
            }
            self.check_shares()?;
            self.open_connection()?;
            let index = self.rng.between(0, MAX_CONNECTIONS - 1);
            if let Some((bucket, node)) = self.connections.get(index).copied()
                && self.send(bucket, node)? == Fate::Reset
            {
                return Err(format!(
                    "a connection to {} was reset; the owner is {}",
                    ip(node),
                    ip(self.owner)
                ));
            }
        }
        Ok(())
    }

    fn take_over(&mut self) -> Option<usize> {
        self.nodes[self.owner].cut_at.filter(|at| self.now >= *at + TAKEOVER_TIME)?;
        self.owner = self.nodes.iter().position(|node| node.cut_at.is_none() && node.pods > 0)?;
        Some(self.owner)
    }

    fn transmit(&mut self, from: usize, to: usize, frame: Frame) {
        if self.is_connected(from, to) && from != to && !self.rng.one_in(self.loss) {
            self.frames.plan(self.now + self.rng.time(STEP * 2), (from, to, frame));
        }
    }

    fn is_connected(&self, one: usize, other: usize) -> bool {
        self.nodes[one].cut_at.is_none() && self.nodes[other].cut_at.is_none()
    }

    fn ask_kernel(&mut self, asking: usize, address: IpAddr) {
        if self.defect == Some(Defect::DeadKernelsAnswer) {
            self.frames.plan(self.now, (node_at(address), asking, Frame::KernelAnswer));
        }
        self.transmit(node_at(address), asking, Frame::KernelAnswer);
    }

    /// Asks the node with the hardware address `only` for a hello, or all nodes.
    fn request_hellos(&mut self, from: usize, only: Option<MacAddress>) {
        for to in (0..self.nodes.len()).filter(|to| only.is_none_or(|only| only == mac(*to))) {
            if self.is_connected(from, to) && !self.rng.one_in(self.loss) {
                self.nodes[to].process.iter_mut().for_each(|process| process.hello_at = self.now);
            }
        }
    }

    fn receive_frames(&mut self) {
        let now = Time::at(self.now);
        while let Some((_, (from, to, frame))) = self.frames.next(self.now) {
            let Some(process) = &mut self.nodes[to].process else { continue };
            let input = match frame {
                Frame::Hello(hello) => {
                    process.forwarder.handle_hello(now, &hello, mac(from));
                    continue;
                }
                Frame::Dsr(message) => dsr::Input::MessageReceived(*message, mac(from)),
                Frame::KernelAnswer => {
                    process
                        .forwarder
                        .handle_input(now, forwarding::Input::NeighborReceived(ip(from).into()));
                    dsr::Input::NeighborReceived(ip(from).into())
                }
            };
            let outputs = process.steering.handle_input(now, input);
            outputs.into_iter().for_each(|output| self.carry_out(to, output));
        }
    }

    fn carry_out(&mut self, from: usize, output: dsr::Output) {
        match output {
            dsr::Output::Send(message, route) => {
                let is_addressed = |to| match route {
                    Route::All => true,
                    Route::To(receiver) => receiver == mac(to),
                    Route::Probe { mac: receiver, source, .. } => {
                        let kind = if source == self.vip.ip() {
                            Filter::VipAsSource
                        } else {
                            Filter::SourcesOfClients
                        };
                        receiver == mac(to) && self.filter != kind
                    }
                };
                for to in Vec::from_iter((0..self.nodes.len()).filter(|to| is_addressed(*to))) {
                    self.transmit(from, to, Frame::Dsr(Box::new(message.clone())));
                }
            }
            dsr::Output::AskKernel { ip, .. } => self.ask_kernel(from, ip),
            dsr::Output::CheckProxy(id, _) => {
                let passes = self.has_endpoint(from) || self.defect == Some(Defect::NoProxyCheck);
                if let Some(process) = &mut self.nodes[from].process {
                    process
                        .steering
                        .handle_input(Time::at(self.now), dsr::Input::ProxyChecked(id, passes));
                }
            }
        }
    }

    fn has_endpoint(&self, node: usize) -> bool {
        self.nodes[node].proxy_ready_at.is_some_and(|at| self.now >= at)
    }

    fn run_steering(&mut self, index: usize) {
        let now = Time::at(self.now);
        let plan_at = self.nodes[index]
            .process
            .as_mut()
            .and_then(|process| process.plan_at.take_if(|at| self.now >= *at));
        let (plan, node) = (plan_at.map(|_| self.plan(index)), &mut self.nodes[index]);
        let Some(Process { steering, forwarder, ring, .. }) = &mut node.process else { return };
        if let Some(plan) = plan {
            steering.handle_input(now, dsr::Input::PlanChanged(plan));
        }
        if *ring != forwarder.ring_state() {
            *ring = forwarder.ring_state();
            steering.handle_input(now, dsr::Input::RingChanged(ring.clone()));
        }
        let is_due = steering.next_timeout().is_some_and(|at| at <= now);
        let outputs = if is_due { steering.handle_timeout(now) } else { Vec::new() };
        // Up to four steps late.
        let is_installing = self.now.as_millis().is_multiple_of(40) || self.rng.one_in(2);
        if is_installing
            && steering.rules().is_some()
            && steering.rules() != node.steering_table.as_ref()
        {
            node.steering_table = steering.rules().cloned();
            steering.handle_input(now, dsr::Input::TablesInstalled(Ok(Arc::default())));
        }
        outputs.into_iter().for_each(|output| self.carry_out(index, output));
    }

    fn run_forwarder(&mut self, index: usize, takes_over: bool) -> Result<(), String> {
        use forwarding::{Input, Output};
        let (now, node) = (Time::at(self.now), &mut self.nodes[index]);
        let Some(process) = &mut node.process else { return Ok(()) };
        let (forwarder, mut outputs) = (&mut process.forwarder, Vec::new());
        if self.now >= process.started_at + TAKEOVER_TIME {
            forwarder.handle_input(
                now,
                Input::OwnershipChanged(BTreeSet::from_iter(
                    (self.owner == index).then_some(GROUP),
                )),
            );
        }
        if process.request != *process.steering.ring_request() {
            process.request = Arc::clone(process.steering.ring_request());
            outputs =
                forwarder.handle_input(now, Input::RequestChanged(Arc::clone(&process.request)));
        }
        if forwarder.next_timeout().is_some_and(|at| at <= now) {
            outputs.extend(forwarder.handle_timeout(now));
        }
        let is_installing =
            takes_over || self.now.as_millis().is_multiple_of(40) || self.rng.one_in(2);
        let new_rules = forwarder
            .rules()
            .filter(|rules| is_installing && !Arc::ptr_eq(rules, &node.ring_table))
            .cloned();
        if let Some(rules) = &new_rules {
            node.ring_table = Arc::clone(rules);
            (node.counters.buckets, node.counters.installed_at) = (rules.buckets, now);
        }
        if new_rules.is_some()
            || node.counters.counted_at.is_some_and(|at| now >= at + COUNTER_INTERVAL)
        {
            node.counters.counted_at = Some(now);
            node.counters
                .received_at
                .extend(std::mem::take(&mut node.has_received).then_some((Family::V4, now)));
            forwarder.handle_input(now, Input::TableChanged(node.counters.clone()));
            let count = self.connections.iter().any(|(_, served_by)| *served_by == index).into();
            forwarder
                .handle_input(now, Input::ConnectionsCounted(Arc::new([(self.vip, count)].into())));
        }
        if outputs.contains(&Output::SendHello) || takes_over || self.now >= process.hello_at {
            let interval = if self.owner == index { HELLO_INTERVAL } else { IDLE_HELLO_INTERVAL };
            (process.hello_at, process.sequence) = (self.now + interval, process.sequence + 1);
            let mut hello = plain_hello(ip(index), process.started_at, process.sequence, interval);
            forwarder.add_advert_to_hello(now, &mut hello, true);
            (0..self.nodes.len())
                .for_each(|to| self.transmit(index, to, Frame::Hello(Box::new(hello.clone()))));
        }
        for output in outputs {
            match output {
                Output::RequestHellos => self.request_hellos(index, None),
                Output::RequestHelloFrom(mac) => self.request_hellos(index, Some(mac)),
                Output::SendProbe { ip, .. } => self.ask_kernel(index, ip),
                // It is true, and only said: the ring goes on, and its connections are checked.
                Output::Report(ForwardingFailure::TooManyNodes)
                    if self.nodes.len() > usize::from(MAX_RING_NODES) + 1 => {}
                Output::Report(failure) => return Err(format!("{}: {failure}", ip(index))),
                Output::SendHello => {}
            }
        }
        Ok(())
    }

    fn check_shares(&self) -> Result<(), String> {
        for node in 0..self.nodes.len() {
            let shares =
                self.distribution(node).into_iter().flat_map(|distribution| &distribution.shares);
            for other in shares.filter_map(|share| share.next_hop).map(node_at) {
                if self.nodes[other].cut_at.is_some_and(|at| self.now > at + SHARE_BOUND) {
                    return Err(format!(
                        "{} still has a share for {}, which is cut off",
                        ip(node),
                        ip(other)
                    ));
                }
                if self.filter != Filter::Nothing {
                    return Err(format!(
                        "{} passes packets on in spite of {:?}",
                        ip(node),
                        self.filter
                    ));
                }
            }
        }
        Ok(())
    }

    /// Returns where the table of `node` sends `bucket`, if to another node.
    fn steer(&self, node: usize, bucket: u16) -> Option<usize> {
        self.distribution(node)?.share_of(bucket)?.next_hop.map(node_at)
    }

    fn open_connection(&mut self) -> Result<(), String> {
        if !self.rng.one_in(8) {
            return Ok(());
        }
        let bucket = self.rng.between(0, usize::from(BUCKETS) - 1).try_into().unwrap_or_default();
        let node = self.steer(self.owner, bucket).unwrap_or(self.owner);
        if node != self.owner && !self.has_endpoint(node) {
            return Err(format!(
                "{} gets connections before its kube-proxy has an endpoint",
                ip(node)
            ));
        }
        if self.is_connected(self.owner, node) {
            if self.connections.len() == MAX_CONNECTIONS {
                self.connections.swap_remove(self.rng.between(0, MAX_CONNECTIONS - 1));
            }
            self.connections.push((bucket, node));
        }
        Ok(())
    }

    /// Follows a segment of a connection that `target` knows.
    fn send(&mut self, bucket: u16, target: usize) -> Result<Fate, String> {
        let (mut at, mut ttl) = (self.owner, 64);
        for _ in 0..=MAX_HOPS {
            if self.nodes[at].cut_at.is_some() {
                return Ok(Fate::Lost);
            }
            let steered = self.steer(at, bucket).filter(|_| ttl >= STEERING_TTL);
            let node = &mut self.nodes[at];
            node.has_received |= ttl < STEERING_TTL;
            let next_hop = node.ring_table.next_hops.keys().next().copied();
            let next_hop = next_hop.map(|hop| (hop, ttl_limits(node.ring_table.wraps_around(hop))));
            (at, ttl) = match (steered, next_hop) {
                (Some(next), _) => (next, STEERING_TTL - 1),
                _ if at == target => return Ok(Fate::Delivered),
                (_, Some((hop, (lowest, highest)))) if ttl >= lowest => {
                    *node.counters.sent.entry(hop).or_default() += 1;
                    (node_at(hop), ttl.min(highest) - 1)
                }
                _ if node.ring_table.holds_resets && self.defect != Some(Defect::NoHold) => {
                    return Ok(Fate::Lost);
                }
                _ => return Ok(Fate::Reset),
            };
            self.hops += 1;
        }
        Err("a packet circles".to_owned())
    }
}
