//! DHCP leases that move between three nodes, with a server that is away, loses frames, refuses and forgets, and an API server
//! that is late with their records.
//!
//! No node may use an address beyond the time for which the server has given it to that client. Nothing is released while its
//! Service exists. After the faults every lease has its addresses, and once the Services are gone the server's table is empty.

pub mod network_changes;
pub(crate) mod server;

use crate::Violation;
use crate::dhcp::server::{ModelServer, pool};
use crate::event_queue::EventQueue;
use crate::rng::Rng;
use announcer_core::dhcp::frames::{Incoming, Outgoing};
use announcer_core::dhcp::leases::{Input, Leases, Output};
use announcer_core::dhcp::plan::{ClientSpec, DhcpPlan, ParentInterface, WantedLease};
use announcer_core::dhcp::record::DhcpLeaseRecord;
use announcer_core::dhcp::subnets::Subnets;
use announcer_core::dhcp::{ClientMessage, MessageKind};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};
use types::state_machine::{StateMachine, Time};

const NODES: usize = 3;
const FAULTS_END: Duration = Duration::from_secs(400);
/// A Solicit waits for as long as it has been unanswered.
const DELETION: Duration = Duration::from_secs(1_100);
const END: Duration = Duration::from_secs(1_130);
const UNIX_START: Duration = Duration::from_secs(1_800_000_000);
const FOREIGN_HOST: MacAddress = MacAddress::new([2, 0, 0, 0, 0, 9]);

/// What is broken on purpose, to show that it is noticed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    /// The server keeps leases for half the time that it says.
    ShortLeases,
    /// The server ignores releases.
    NoRelease,
}

enum SimEvent {
    Fault,
    Move(MacAddress, usize),
    ToServer(usize, MacAddress, ClientMessage),
    ToNode(usize, Incoming),
    Written(DhcpLeaseRecord),
    Plan(usize),
    Timeout(usize),
    Delete,
}

/// A host has the first address of each pool.
fn is_foreign(ip: IpAddr) -> bool {
    pool(0, Family::of(ip)).next().map(Vip::ip) == Some(ip)
}

struct Node {
    leases: Leases,
    wakes_at: Option<Time>,
    written: BTreeMap<MacAddress, u32>,
}

impl Node {
    fn new(rng: &mut Rng) -> Self {
        let mut leases = Leases::new(3, rng.next());
        leases.set_unix_time(Time::START, UNIX_START);
        Self { leases, wakes_at: None, written: BTreeMap::new() }
    }
}

struct World {
    now: Duration,
    rng: Rng,
    queue: EventQueue<SimEvent>,
    server: ModelServer,
    /// One for other clients, which hears the same broadcasts.
    second_server: Option<ModelServer>,
    /// Those of all nodes.
    subnets: Subnets,
    /// Frames are lost and reordered until then.
    loss_until: Duration,
    sent_messages: usize,
    nodes: Vec<Node>,
    /// Services as the API server has them, and the node that owns each.
    services: BTreeMap<MacAddress, (ClientSpec, Option<usize>)>,
    api_away_until: Duration,
}

impl World {
    /// Node 0 owns an IPv4 Service and a dual-stack one.
    fn new(mut rng: Rng, lease_time: Duration) -> Self {
        let services = [("a", vec![Family::V4]), ("b", vec![Family::V4, Family::V6])].map(
            |(uid, families)| {
                let spec = ClientSpec {
                    service_uids: vec![uid.to_owned()],
                    is_mac_preset: rng.one_in(3),
                    ..ClientSpec::new(uid, uid.to_owned(), families.into_iter().collect())
                };
                (spec.mac, (spec, Some(0)))
            },
        );
        Self {
            now: Duration::ZERO,
            server: ModelServer {
                lease_time,
                is_authoritative: rng.one_in(2),
                ..ModelServer::default()
            },
            second_server: None,
            subnets: Subnets::default(),
            loss_until: FAULTS_END,
            sent_messages: 0,
            nodes: (0..NODES).map(|_| Node::new(&mut rng)).collect(),
            rng,
            queue: EventQueue::default(),
            services: services.into(),
            api_away_until: Duration::ZERO,
        }
    }

    fn run_until(&mut self, end: Duration) -> Result<(), String> {
        while let Some((at, event)) = self.queue.next(end) {
            self.now = at;
            self.handle(event)?;
        }
        self.now = end;
        Ok(())
    }

    fn after(&mut self, longest_ms: u64, what: SimEvent) {
        self.queue.plan(self.now + self.rng.time(Duration::from_millis(longest_ms)), what);
    }

    fn transmit(&mut self, what: SimEvent) {
        if self.now >= self.loss_until || !self.rng.one_in(6) {
            // Frames keep their order once the faults have ended.
            let delay = if self.now < self.loss_until {
                self.rng.time(Duration::from_millis(200))
            } else {
                Duration::from_millis(1)
            };
            self.queue.plan(self.now + delay, what);
        }
    }

    fn plan_everywhere(&mut self) {
        (0..NODES).for_each(|node| self.after(100, SimEvent::Plan(node)));
    }

    fn plan(&self, node: usize) -> Input {
        let leases = self.services.iter().map(|(mac, (spec, owner))| {
            let parent =
                Ok(ParentInterface { name: String::new(), index: 1, mac: MacAddress::new([2; 6]) });
            let announced = spec
                .record
                .iter()
                .flat_map(|record| record.addresses.values())
                .map(|leased| leased.address)
                .collect();
            (
                *mac,
                WantedLease {
                    spec: Arc::new(spec.clone()),
                    parent,
                    is_holder: *owner == Some(node),
                    announced,
                },
            )
        });
        let links = [(String::new(), self.subnets.clone())].into();
        Input::Planned(Arc::new(DhcpPlan {
            leases: leases.collect(),
            links,
            ..DhcpPlan::default()
        }))
    }

    fn fault(&mut self) {
        let until = (self.now + self.rng.time(self.server.lease_time * 2)).min(FAULTS_END);
        let node = self.rng.between(0, NODES - 1);
        match self.rng.between(0, 7) {
            0 => self.server.away_until = until,
            1 => self.server.table.clear(),
            2 => self.api_away_until = until,
            3 => {
                if let Some(crashed) = self.nodes.get_mut(node) {
                    *crashed = Node::new(&mut self.rng);
                }
            }
            which => {
                if let Some((&mac, (_, owner))) = self.services.iter_mut().nth(which % 2) {
                    *owner = None;
                    self.after(2_000, SimEvent::Move(mac, node));
                }
            }
        }
        self.plan_everywhere();
        self.after(50_000, SimEvent::Fault);
    }

    fn drive(&mut self, index: usize, input: Option<Input>) -> Result<(), String> {
        let (now, node) = (Time::at(self.now), self.nodes.get_mut(index).ok_or("no such node")?);
        let mut outputs =
            input.map(|input| node.leases.handle_input(now, input)).unwrap_or_default();
        outputs.extend(node.leases.handle_timeout(now));
        for mac in self.services.keys() {
            node.leases.handle_input(now, Input::InterfaceChanged(*mac, Ok(())));
        }
        let due = node.leases.next_timeout();
        if let Some(due) = due.filter(|due| *due <= now || Some(*due) != node.wakes_at) {
            self.queue.plan(due.since_start().max(self.now), SimEvent::Timeout(index));
        }
        node.wakes_at = due;
        for (mac, status) in
            node.leases.statuses().into_iter().filter(|(_, status)| status.is_writer)
        {
            if node.written.insert(mac, status.record.revision) != Some(status.record.revision) {
                let record = DhcpLeaseRecord::parse(&status.record.to_string())
                    .ok_or("a record cannot be read")?;
                let at =
                    self.now.max(self.api_away_until) + self.rng.time(Duration::from_millis(500));
                self.queue.plan(at, SimEvent::Written(record));
            }
        }
        for output in outputs {
            match output {
                Output::Send(mac, Outgoing::Message(message))
                    if message.kind == MessageKind::Release && self.services.contains_key(&mac) =>
                {
                    return Err(format!(
                        "node {index} releases the lease of a Service that exists"
                    ));
                }
                Output::Send(mac, Outgoing::Message(message)) => {
                    self.sent_messages += 1;
                    self.transmit(SimEvent::ToServer(index, mac, message));
                }
                Output::Send(_, Outgoing::Probe(ip, _)) if is_foreign(ip) => {
                    self.after(200, SimEvent::ToNode(index, Incoming::Neighbor(ip, FOREIGN_HOST)));
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks the addresses of all nodes: any of them may be the owner in the next moment.
    fn check_addresses(&self) -> Result<(), String> {
        for (mac, lease) in self.nodes.iter().flat_map(|node| node.leases.all()) {
            let is_leased = |vip: &Vip| {
                self.server.promised.get(&(*vip, *mac)).is_some_and(|until| self.now <= *until)
            };
            if let Some(vip) = lease.addresses().find(|vip| !is_leased(vip) || is_foreign(vip.ip()))
            {
                return Err(format!("{mac} uses {vip} without a lease, or although a host has it"));
            }
        }
        Ok(())
    }

    fn check_recovery(&self) -> Result<(), String> {
        for (mac, lease) in self.nodes.iter().flat_map(|node| node.leases.all()) {
            let known = lease
                .addresses()
                .filter(|vip| self.server.table.get(vip).is_some_and(|(holder, _)| holder == mac));
            if known.count() != lease.wanted().spec.families.len() {
                return Err(format!("long after the last fault, an address is missing: {lease:?}"));
            }
        }
        Ok(())
    }

    fn answer(&mut self, node: usize, mac: MacAddress, message: &ClientMessage) {
        let now = self.now;
        let servers = self.second_server.iter_mut().chain([&mut self.server]);
        let replies: Vec<_> = servers
            .filter(|server| now >= server.away_until)
            .filter_map(|server| server.respond(now, mac, mac, message))
            .collect();
        for reply in replies {
            for _ in 0..if self.rng.one_in(10) { 2 } else { 1 } {
                self.transmit(SimEvent::ToNode(node, Incoming::Message(reply.clone())));
            }
        }
    }

    fn handle(&mut self, event: SimEvent) -> Result<(), String> {
        self.check_addresses()?;
        match event {
            SimEvent::Fault if self.now < FAULTS_END => self.fault(),
            SimEvent::Move(mac, node) => {
                self.services.entry(mac).and_modify(|(_, owner)| *owner = Some(node));
                self.plan_everywhere();
            }
            SimEvent::ToServer(node, mac, message) => self.answer(node, mac, &message),
            SimEvent::ToNode(node, frame) => self.drive(node, Some(Input::Received(1, frame)))?,
            SimEvent::Written(record) => {
                let Some((spec, _)) = self.services.get_mut(&record.mac) else { return Ok(()) };
                if spec.record.as_ref().map_or(0, |record| record.revision) < record.revision {
                    spec.record = Some(Arc::new(record));
                    self.plan_everywhere();
                }
            }
            SimEvent::Plan(node) => self.drive(node, Some(self.plan(node)))?,
            SimEvent::Timeout(node)
                if self
                    .nodes
                    .get(node)
                    .and_then(|node| node.wakes_at)
                    .is_some_and(|wakeup| wakeup <= Time::at(self.now)) =>
            {
                self.drive(node, None)?;
            }
            SimEvent::Delete => {
                self.check_recovery()?;
                self.services.clear();
                self.plan_everywhere();
            }
            SimEvent::Fault | SimEvent::Timeout(_) => {}
        }
        Ok(())
    }
}

/// Plays one run.
///
/// # Errors
/// The first rule that was broken.
pub fn run(seed: u64, defect: Option<Defect>) -> Result<(), Violation> {
    let mut rng = Rng::new(seed);
    let lease_time = Duration::from_secs(60) + rng.time(Duration::from_secs(200));
    let mut world = World::new(rng, lease_time);
    world.server.defect = defect;
    world.queue.plan(Duration::ZERO, SimEvent::Fault);
    world.queue.plan(DELETION, SimEvent::Delete);
    world.run_until(END).map_err(|sentence| Violation { seed, at: world.now, sentence })?;
    if world.server.table.is_empty() && world.nodes.iter().all(|node| node.leases.all().is_empty())
    {
        return Ok(());
    }
    Err(Violation {
        seed,
        at: END,
        sentence: format!("leases are left; at the server: {:?}", world.server.table),
    })
}
