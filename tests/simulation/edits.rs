//! A walk of edits over static, leased, shared and mapped Services. Three nodes run the real planner, DHCP clients and port-mapping
//! clients; the API server, the election, two DHCP servers and the routers are models.
//!
//! A few edits come in quick succession, then the walk rests and [`invariants`] are checked. A Service that was not edited keeps its
//! addresses all the time. With [`Circumstances::has_pools`], named pools and the labels of Nodes are edited, too.

#![expect(clippy::indexing_slicing, reason = "nodes and networks are numbered and never removed")]

mod api;
mod election;
pub mod invariants;
mod node;
mod pools;
mod router;
pub mod user;

use crate::Violation;
use crate::dhcp::Defect;
use crate::dhcp::server::ModelServer;
use crate::event_queue::EventQueue;
use crate::rng::Rng;
use announcer_core::dhcp::frames::Incoming;
use announcer_core::dhcp::leases;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::StatusUpdate;
use announcer_core::planner::state::Event;
use api::Api;
use election::Election;
use invariants::{Observation, Unedited};
use node::{Node, NodeInput, NodeOutput};
use pools::{Administrator, PoolEdit};
use router::Router;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;
use types::address::{Family, Vip};
use types::dhcp::derived_mac;
use types::kubernetes::ServiceKey;
use types::state_machine::Time;
use user::{Edit, Settings, User};

const NODES: usize = 3;
const ROUNDS: usize = 6;
/// Enough to decline some addresses.
const REST: Duration = Duration::from_secs(90);
const LEASE_TIME: Duration = Duration::from_secs(3_600);
/// Longest time for which the address of a Service that was not edited is on no node, while it moves with one that was.
const MAX_GAP: Duration = Duration::from_secs(1);
/// After an edit of pools, the other addresses are compared so many times, and so far apart.
const POOL_EDIT_STEPS: usize = 100;
const POOL_EDIT_STEP: Duration = Duration::from_millis(10);

/// How a run is played.
#[derive(Debug, Clone, Copy, Default)]
pub struct Circumstances {
    /// A violation tells all that has happened.
    pub traces: bool,
    /// Of the DHCP servers.
    pub defect: Option<Defect>,
    /// Pools and labels are edited, too. Such a run has other edits of Services than the same seed without pools.
    pub has_pools: bool,
}

impl Circumstances {
    /// The walk with pools.
    pub const POOLS: Self = Self { traces: false, defect: None, has_pools: true };
}

enum SimEvent {
    /// For the process with this number of starts.
    ToNode(usize, u32, Box<NodeInput>),
    Start(usize),
    Write(usize, ServiceKey, Box<StatusUpdate>),
    Allocate(String),
    Elect,
}

struct World {
    now: Duration,
    rng: Rng,
    queue: EventQueue<SimEvent>,
    user: User,
    has_pools: bool,
    administrator: Administrator,
    /// A pool has left a Service without a node since the last rest.
    was_blocked: bool,
    api: Api,
    /// `None` while a process restarts.
    nodes: [Option<Node>; NODES],
    starts: [u32; NODES],
    /// Arrival of the last event of each node's watches, which keep their order.
    watched_until: [Duration; NODES],
    settings: Settings,
    election: Election,
    is_election_due: bool,
    servers: [ModelServer; 2],
    routers: [Router; 2],
    unedited: Unedited,
    /// Announced addresses of those Services, and since when no node has them.
    gaps: BTreeMap<Vip, Duration>,
    story: Option<Vec<String>>,
}

impl World {
    fn after(&mut self, longest_ms: u64, event: SimEvent) {
        self.queue.plan(self.now + self.rng.time(Duration::from_millis(longest_ms)), event);
    }

    fn send_to_node(&mut self, node: usize, at: Duration, input: NodeInput) {
        self.queue.plan(at, SimEvent::ToNode(node, self.starts[node], Box::new(input)));
    }

    fn tell(&mut self, line: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            story.push(format!("{:9.3} {}", self.now.as_secs_f64(), line()));
        }
    }

    fn watch(&mut self, event: &ClusterEvent) {
        for node in 0..NODES {
            let at =
                self.watched_until[node].max(self.now + self.rng.time(Duration::from_millis(50)));
            self.watched_until[node] = at;
            self.send_to_node(node, at, NodeInput::Planner(Event::Cluster(event.clone())));
        }
    }

    fn schedule_election(&mut self) {
        if !std::mem::replace(&mut self.is_election_due, true) {
            self.after(100, SimEvent::Elect);
        }
    }

    fn restart(&mut self, node: usize) -> Result<(), String> {
        self.nodes[node] = None;
        self.schedule_election();
        self.after(2_000, SimEvent::Start(node));
        self.run_for(Duration::ZERO)
    }

    fn edit(&mut self, edit: &Edit) -> Result<(), String> {
        self.tell(|| format!("EDIT {edit:?}"));
        self.unedited.note(edit);
        self.note_blocked_pools();
        match edit {
            Edit::Restart(node) => self.restart(*node)?,
            Edit::Reconfigure(settings) => {
                self.settings = *settings;
                for node in 0..NODES {
                    self.restart(node)?;
                    self.run_for(Duration::from_secs(5))?;
                }
            }
            Edit::ServerTakesBack { address, for_good } => {
                for server in &mut self.servers {
                    server.table.remove(address);
                    server.declined.extend(for_good.then_some(*address));
                }
            }
            Edit::Apply(name, _)
            | Edit::Replace(name)
            | Edit::Delete(name)
            | Edit::SetPods(name, _) => {
                if let Some(event) = self.api.edit(edit) {
                    self.watch(&event);
                }
                self.after(2_000, SimEvent::Allocate(name.clone()));
            }
        }
        Ok(())
    }

    fn edit_pools(&mut self, edit: PoolEdit) {
        self.tell(|| format!("EDIT {edit:?}"));
        self.unedited.allow_gap(&self.administrator.concerned_by(edit));
        let event = self.administrator.apply(edit);
        self.watch(&event);
        self.note_blocked_pools();
    }

    fn note_blocked_pools(&mut self) {
        for pool in self.administrator.blocked_pools(&self.user) {
            self.unedited.allow_gap(&pools::addresses_of(pool));
            self.was_blocked = true;
        }
    }

    /// Checks the pools at rest. Then it gives every Service a node again, as the other invariants expect.
    fn check_and_unblock_pools(&mut self) -> Result<(), String> {
        self.administrator.check(&self.observe())?;
        self.check_dsr_shares()?;
        for pool in self.administrator.blocked_pools(&self.user) {
            self.edit_pools(self.administrator.unblock(pool));
            self.run_for(REST)?;
        }
        // Without an owner, no node may have removed the mappings or released the former lease of a Service. Those expire.
        if std::mem::take(&mut self.was_blocked) {
            self.run_for(LEASE_TIME + REST)?;
        }
        Ok(())
    }

    /// Checks that an address with a gateway is passed only to nodes that route its answers there.
    fn check_dsr_shares(&self) -> Result<(), String> {
        let nodes = || self.nodes.iter().flatten();
        for owner in nodes() {
            for (vip, name) in owner.dsr_shares() {
                let lacks_route = |node: &Node| node.name() == name && !node.routes_to_gateway(vip);
                if owner.routes_to_gateway(vip) && nodes().any(lacks_route) {
                    return Err(format!(
                        "{} would pass {vip} to {name}, which lacks its gateway",
                        owner.name()
                    ));
                }
            }
        }
        Ok(())
    }

    /// Takes all addresses out of their pools. They have to be announced as before, also by new processes.
    fn renumber_pools_and_restart(&mut self) -> Result<(), String> {
        self.unedited = Unedited::new(&self.user, &self.observe());
        self.edit_pools_at_rest(PoolEdit::ToggleRenumbered)?;
        self.edit(&Edit::Reconfigure(self.settings))?;
        self.run_for(REST)?;
        self.administrator.check(&self.observe())?;
        self.check_dsr_shares()?;
        invariants::check_cluster(&self.user, &self.observe())
    }

    /// Makes one edit of pools or labels at rest, and checks that all other addresses stay on their nodes.
    fn edit_pools_at_rest(&mut self, edit: PoolEdit) -> Result<(), String> {
        let concerned = self.administrator.concerned_by(edit);
        let before = self.holders_except(&concerned);
        self.edit_pools(edit);
        for _ in 0..POOL_EDIT_STEPS {
            self.run_for(POOL_EDIT_STEP)?;
            let after = self.holders_except(&concerned);
            if after != before {
                return Err(format!("{edit:?} has changed {before:?} to {after:?}"));
            }
        }
        Ok(())
    }

    fn holders_except(&self, excepted: &[IpAddr]) -> BTreeSet<(Vip, String)> {
        let mut holders = BTreeSet::new();
        for node in self.nodes.iter().flatten() {
            holders.extend(node.addresses().map(|(_, vip)| (vip, node.name().to_owned())));
        }
        holders.retain(|(vip, _)| !excepted.contains(&vip.ip()));
        holders
    }

    /// Returns the initial lists of a process.
    fn list(&self) -> Vec<ClusterEvent> {
        let mut listed = if self.has_pools { self.administrator.list() } else { Vec::new() };
        listed.extend(self.api.list());
        listed
    }

    fn execute(&mut self, index: usize, output: NodeOutput) {
        let soon = self.now + Duration::from_millis(2);
        match output {
            NodeOutput::WakeAt(at) => {
                self.send_to_node(index, at.since_start().max(self.now), NodeInput::Timeout)
            }
            NodeOutput::Planned { has_other_groups } => {
                let at = self.now + self.rng.time(Duration::from_millis(20));
                self.send_to_node(index, at, NodeInput::ReadPlan);
                if has_other_groups {
                    self.schedule_election();
                }
            }
            NodeOutput::Write(key, update) => {
                self.after(50, SimEvent::Write(index, key, Box::new(update)))
            }
            NodeOutput::Dhcp { network, spec, mac, message } => {
                let name = spec.client_name.as_ref().filter(|_| message.family == Family::V4);
                let client = name.map_or(spec.mac, |name| derived_mac(name));
                let answer = self.servers[network].respond(self.now, client, mac, &message);
                self.tell(|| {
                    let reply = answer.as_ref().map(|answer| &answer.reply);
                    format!(
                        "n{} eth{network} {} {:?} {:?} -> {reply:?}",
                        index + 1,
                        spec.mac,
                        message.kind,
                        message.address
                    )
                });
                if let Some(answer) = answer {
                    let input = leases::Input::Received(
                        node::interface_index(network),
                        Incoming::Message(answer),
                    );
                    self.send_to_node(index, soon, NodeInput::Dhcp(input));
                }
            }
            NodeOutput::Router { link, number, request } => {
                let (reply, change) = self.routers[link.0].answer(self.now, request.as_ref());
                if let Some(change) = change {
                    self.tell(|| format!("n{} {change}", index + 1));
                }
                let at = if reply.is_some() { soon } else { self.now + Duration::from_secs(2) };
                self.send_to_node(index, at, NodeInput::RouterReply { link, number, reply });
            }
        }
    }

    fn drive(&mut self, index: usize, input: NodeInput) {
        let Some(node) = &mut self.nodes[index] else { return };
        for output in node.handle(Time::at(self.now), input) {
            self.execute(index, output);
        }
    }

    fn handle(&mut self, event: SimEvent) -> Result<(), String> {
        match event {
            SimEvent::ToNode(node, starts, input) if starts == self.starts[node] => {
                self.drive(node, *input)
            }
            SimEvent::ToNode(..) => {}
            SimEvent::Start(node) => {
                self.starts[node] += 1;
                self.nodes[node] = Some(Node::new(
                    node,
                    self.settings,
                    self.list(),
                    Time::at(self.now),
                    self.rng.next(),
                ));
                self.election.forget(node);
                self.drive(node, NodeInput::Timeout);
            }
            SimEvent::Write(node, key, update) => {
                let Some(written) = self.api.write(&key, &update) else { return Ok(()) };
                self.tell(|| format!("n{} writes {key}: {}", node + 1, api::describe(&update)));
                if let Some(host) = update.vip_host {
                    self.drive(
                        node,
                        NodeInput::Planner(Event::Cluster(ClusterEvent::VipHostWritten(
                            key, host.epoch,
                        ))),
                    );
                }
                self.unedited.check(&written)?;
                self.watch(&ClusterEvent::for_service(written));
            }
            SimEvent::Allocate(name) => {
                if let Some(event) = self.api.allocate(&name) {
                    self.watch(&event);
                }
            }
            SimEvent::Elect => {
                self.is_election_due = false;
                for (node, ownership) in self.election.elect(&self.nodes, &mut self.rng) {
                    self.tell(|| format!("n{} owns {}", node + 1, election::describe(&ownership)));
                    self.drive(node, NodeInput::Ownership(ownership));
                    self.schedule_election();
                }
                self.check_gaps()?;
            }
        }
        Ok(())
    }

    fn check_gaps(&mut self) -> Result<(), String> {
        let announced: Vec<Vip> = self.unedited.announced().collect();
        self.gaps.retain(|vip, _| announced.contains(vip));
        if let Some((vip, _)) = self.gaps.iter().find(|(_, since)| self.now - **since > MAX_GAP) {
            return Err(format!(
                "{vip} was on no node for over {MAX_GAP:?}, although its Service was not edited"
            ));
        }
        for vip in announced {
            if self.nodes.iter().flatten().any(|node| node.addresses().any(|(_, own)| own == vip)) {
                self.gaps.remove(&vip);
            } else {
                self.gaps.entry(vip).or_insert(self.now);
            }
        }
        Ok(())
    }

    fn run_for(&mut self, time: Duration) -> Result<(), String> {
        let end = self.now + time;
        for _ in 0..200_000 {
            let Some((at, event)) = self.queue.next(end) else {
                self.now = end;
                return self.check_gaps();
            };
            self.now = at;
            self.handle(event)?;
        }
        Err("the nodes never come to rest".to_owned())
    }

    fn observe(&self) -> Observation {
        let mut seen = Observation { services: self.api.observe(), ..Observation::default() };
        for node in self.nodes.iter().flatten() {
            seen.addresses.extend(
                node.addresses().map(|(network, vip)| (vip, node.name().to_owned(), network)),
            );
            seen.lease_interfaces.extend(node.lease_interfaces());
        }
        for (server, router) in self.servers.iter().zip(&self.routers) {
            seen.leases.extend(
                server
                    .table
                    .iter()
                    .filter(|(_, (_, until))| self.now < *until)
                    .map(|(vip, _)| *vip),
            );
            seen.mappings.extend(router.mappings(self.now));
        }
        seen
    }

    fn play_round(&mut self) -> Result<(), String> {
        let seen = self.observe();
        self.unedited = Unedited::new(&self.user, &seen);
        if self.has_pools {
            let edit = PoolEdit::random(&mut self.rng);
            self.edit_pools_at_rest(edit)?;
        }
        let mut edits = Vec::new();
        for _ in 0..self.rng.between(1, 4) {
            let edit = self.user.next_edit(&mut self.rng, &seen);
            self.edit(&edit)?;
            edits.push(edit);
            if self.has_pools && self.rng.one_in(3) {
                let edit = PoolEdit::random(&mut self.rng);
                self.edit_pools(edit);
            }
            let longest = [20, 300, 3_000][self.rng.between(0, 2)];
            let pause = self.rng.time(Duration::from_millis(longest));
            self.run_for(pause)?;
        }
        self.run_for(REST)?;
        self.check_and_unblock_pools()?;
        // A client learns of that when it renews; from a silent server, only by the end of its lease.
        let is_taken_back = edits.iter().any(|edit| matches!(edit, Edit::ServerTakesBack { .. }));
        // What a process was about to release or remove when it ended expires.
        let was_interrupted = edits.len() > 1 && edits.iter().any(Edit::restarts);
        if was_interrupted && !is_taken_back {
            invariants::check_cluster(&self.user, &self.observe())?;
        }
        if was_interrupted || is_taken_back {
            let is_told = !was_interrupted && self.servers[0].is_authoritative;
            self.run_for(if is_told { LEASE_TIME / 2 } else { LEASE_TIME } + REST)?;
        }
        invariants::check(&self.user, &self.observe())
    }
}

/// Plays one run.
///
/// # Errors
/// The first rule that was broken.
pub fn run(seed: u64, circumstances: Circumstances) -> Result<(), Violation> {
    let mut rng = Rng::new(seed);
    let (is_authoritative, defect) = (rng.one_in(2), circumstances.defect);
    let server = |network| ModelServer {
        network,
        lease_time: LEASE_TIME,
        is_authoritative,
        defect,
        ..ModelServer::default()
    };
    let mut user = User::new(user::Network::Modelled);
    user.prefers_static = circumstances.has_pools;
    let mut world = World {
        now: Duration::ZERO,
        rng,
        queue: EventQueue::default(),
        settings: user.settings,
        user,
        has_pools: circumstances.has_pools,
        administrator: Administrator::default(),
        was_blocked: false,
        api: Api::default(),
        nodes: Default::default(),
        starts: [0; NODES],
        watched_until: [Duration::ZERO; NODES],
        election: Election::default(),
        is_election_due: false,
        servers: [0, 1].map(server),
        routers: [0, 1].map(Router::new),
        unedited: Unedited::default(),
        gaps: BTreeMap::new(),
        story: circumstances.traces.then(Vec::new),
    };
    let mut play = || {
        (0..NODES).try_for_each(|node| world.restart(node))?;
        world.run_for(Duration::from_secs(5))?;
        if world.has_pools {
            for edit in PoolEdit::first(&mut world.rng) {
                world.edit_pools(edit);
            }
        }
        for edit in world.user.first_edits(&mut world.rng) {
            world.edit(&edit)?;
        }
        world.run_for(REST)?;
        world.check_and_unblock_pools()?;
        invariants::check(&world.user, &world.observe())?;
        (0..ROUNDS).try_for_each(|_| world.play_round())?;
        if world.has_pools {
            world.renumber_pools_and_restart()?;
        }
        Ok(())
    };
    play().map_err(|sentence: String| {
        let lines = world.story.iter().flatten().map(|line| format!("\n{line}"));
        Violation { seed, at: world.now, sentence: lines.fold(sentence, |text, line| text + &line) }
    })
}
