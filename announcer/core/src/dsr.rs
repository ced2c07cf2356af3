//! Direct server return: the owner of a VIP passes each connection to a node with a ready endpoint, which answers the client directly.
//!
//! ```text
//!   client --> owner --hash of the connection--> node with the bucket --> pod --> client
//!                                                     | unknown segment
//!                                                     +--> ring of the VIP (`forwarding`)
//! ```
//!
//! Every node has the same table, so a takeover changes no rule. The table has no state: where buckets move, the ring finds the node
//! that knows a connection. A node says in its DSR hellos which addresses it is ready for, and gets buckets from each node whose probes
//! reach it. Nothing here has an influence on who owns a VIP.
//!
//! The same tables and messages bring the return traffic of egress back to the nodes of its pods ([`answers`]).

mod answer_chains;
pub mod answers;
pub mod message;
pub mod options;
mod peers;
pub mod plan;
pub mod planning;
mod probes;
mod readiness;
pub mod report;
pub mod shares;
pub mod table;

use crate::dsr::answers::Answers;
use crate::dsr::message::{AddressId, Body, DsrHello, Message, NodeId, SenderState};
use crate::dsr::peers::{Change, Peer, Peers};
use crate::dsr::plan::{DsrService, InterfacePlan, ServiceAddress};
use crate::dsr::probes::{Path, Probes};
use crate::dsr::readiness::Readiness;
use crate::dsr::report::{AddressReport, Problem};
use crate::dsr::shares::{Distribution, Share};
use crate::dsr::table::SteeringRules;
use crate::model::arp_budget::{ArpBudget, Permit};
use crate::model::forwarding_advert::{JOIN_TIME, MAX_RING_NODES, RingRequest, RingState};
use crate::model::hello::BootId;
use crate::model::port_blocks::AnswerState;
use crate::model::state::health::KubeProxyHealth;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use types::address::{Family, MacAddress, Vip};
use types::kubernetes::{NodeHealth, NodeName};
use types::state_machine::{StateMachine, Time};
use types::text::short_list;

/// Interval of the DSR hellos of a node without connections.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Time after the loss or return of a node in which unknown segments are dropped, and not reset: it may come back, and the ring has to
/// close around it.
pub const HOLD_TIME: Duration = Duration::from_secs(5);
/// Time in which a process that restarts hears and probes all nodes. The tables of the one before it stay meanwhile.
const MIN_RESTART_TIME: Duration = Duration::from_secs(1);
/// Longest time that such a process waits for a node with an endpoint to get its share. One hello interval is added.
const MAX_RESTART_TIME: Duration = Duration::from_secs(5);
/// Time for which a problem has to last before it is reported.
const PROBLEM_DELAY: Duration = Duration::from_secs(5);

/// Settings that do not change while the process runs.
#[derive(Debug, Clone)]
pub struct SteeringOptions {
    /// Name of this node.
    pub node: NodeName,
    /// Random number; another one for each state machine.
    pub boot: BootId,
    /// Interval of the DSR hellos of a node with connections.
    pub interval: Duration,
    /// UDP port of the messages.
    pub port: u16,
    /// The kernel has tables of the process before this one.
    pub has_inherited_tables: bool,
    /// The Services of the first plan were there before this process.
    pub is_process_new: bool,
}

/// Input of [`Steering`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// The plan has changed.
    PlanChanged(InterfacePlan),
    /// A message was received from this hardware address.
    MessageReceived(Message, MacAddress),
    /// An ARP reply or neighbor advertisement from this address was received.
    NeighborReceived(IpAddr),
    /// The result of [`Output::CheckProxy`]: whether kube-proxy has a ready endpoint.
    ProxyChecked(AddressId, bool),
    /// The rings have a new state, as a result of [`Steering::ring_request`].
    RingChanged(RingState),
    /// The kernel has taken these [`Steering::rules`], or refused some.
    TablesInstalled(Result<Arc<SteeringRules>, String>),
}

/// Action requested by [`Steering`].
#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a message.
    Send(Message, Route),
    /// Send an ARP probe or a neighbor solicitation.
    AskKernel {
        /// Address to ask for.
        ip: IpAddr,
        /// Destination hardware address.
        mac: MacAddress,
        /// From the ARP budget.
        permit: Permit,
    },
    /// Ask kube-proxy, at the first of these addresses where it listens.
    CheckProxy(AddressId, Vec<SocketAddr>),
}

/// The addresses of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// By multicast.
    All,
    /// To one node, from the address of this one.
    To(MacAddress),
    /// To one node, like a packet between a client and a VIP.
    Probe {
        /// Destination hardware address.
        mac: MacAddress,
        /// Source address.
        source: IpAddr,
        /// Destination address.
        destination: IpAddr,
    },
}

/// State machine of direct server return on one interface.
#[derive(Debug, Clone)]
pub struct Steering {
    options: SteeringOptions,
    id: NodeId,
    plan: InterfacePlan,
    peers: Peers,
    budget: ArpBudget,
    probes: Probes,
    answers: Answers,
    answer_state: AnswerState,
    readiness: BTreeMap<AddressId, Readiness>,
    ring: RingState,
    /// `None` until the kernel has tables, which keep probes from going any further.
    tables: Option<Result<Arc<SteeringRules>, String>>,
    /// Since when this process restarts; `None` once it knows as much as the one before it.
    restarted_at: Option<Time>,
    /// The last DSR hello, or the next one if that is due at once.
    hello: DsrHello,
    hello_at: Time,
    hold_until: Time,
    update_at: Option<Time>,
    problems_since: BTreeMap<(AddressId, Problem), Time>,
    rules: Option<Arc<SteeringRules>>,
    ring_request: Arc<RingRequest>,
    reports: Arc<Vec<AddressReport>>,
}

/// Results of one update, for all addresses.
#[derive(Default)]
struct Outcome {
    /// Paths to probe.
    paths: BTreeSet<Path>,
    /// VIPs whose rings this node has to be in.
    served: BTreeSet<Vip>,
    /// Addresses that this node is ready to take connections for.
    offers: BTreeSet<AddressId>,
    /// A node with an endpoint has no share, and there is room for it.
    is_pending: bool,
    /// Problems, each with whether this node writes the Event.
    problems: Vec<(AddressId, Problem, bool)>,
}

/// A node that could take connections to an address now.
struct ReadyNode {
    health: NodeHealth,
    kube_proxy: KubeProxyHealth,
    rank: u64,
    share: Share,
}

/// The nodes with endpoints of one address. Those that are still getting ready are in no list.
#[derive(Default)]
struct EndpointNodes<'a> {
    ready: Vec<ReadyNode>,
    /// They send no DSR hellos.
    unheard: Vec<&'a NodeName>,
    /// The probes of this node do not reach them.
    unreachable: Vec<&'a NodeName>,
    /// They make no offer because of their kube-proxy.
    without_proxy: Vec<&'a NodeName>,
}

impl Steering {
    /// Creates the state machine.
    #[must_use]
    pub fn new(now: Time, options: SteeringOptions, plan: InterfacePlan) -> Self {
        let readiness = Readiness::new(now, !options.is_process_new);
        let mut tables = None;
        let mut restarted_at = None;
        let mut hold_until = now;
        if options.has_inherited_tables {
            tables = Some(Ok(Arc::default()));
            restarted_at = Some(now);
            // The new process does not know which node was lost a moment ago.
            hold_until = now + HOLD_TIME;
        }
        Self {
            id: NodeId::new(&options.node),
            budget: ArpBudget::default(),
            peers: Peers::default(),
            probes: Probes::new(options.boot.0),
            answers: Answers::new(!options.boot.0),
            answer_state: AnswerState::default(),
            readiness: plan.addresses.keys().map(|id| (*id, readiness.clone())).collect(),
            ring: RingState::default(),
            tables,
            restarted_at,
            hello: DsrHello {
                boot: options.boot,
                sequence: 0,
                interval: IDLE_INTERVAL,
                state: SenderState::Idle,
                health: plan.health,
                addresses: plan.own_addresses,
                offers: BTreeSet::new(),
                kube_proxy: plan.kube_proxy,
            },
            hello_at: now,
            hold_until,
            update_at: Some(now),
            problems_since: BTreeMap::new(),
            rules: None,
            ring_request: Arc::default(),
            reports: Arc::default(),
            options,
            plan,
        }
    }

    /// Lets probes count against the `budget` that the other senders on the interface use.
    pub fn share_budget(&mut self, budget: ArpBudget) {
        self.budget = budget;
    }

    /// Returns the rules for the kernel; `None` while inherited ones have to stay.
    #[must_use]
    pub const fn rules(&self) -> Option<&Arc<SteeringRules>> {
        self.rules.as_ref()
    }

    /// Returns what the rings have to do.
    #[must_use]
    pub const fn ring_request(&self) -> &Arc<RingRequest> {
        &self.ring_request
    }

    /// Returns whether the return traffic of [`InterfacePlan::answers`] reaches this node.
    #[must_use]
    pub const fn answer_state(&self) -> &AnswerState {
        &self.answer_state
    }

    /// Returns the state of each address.
    #[must_use]
    pub const fn reports(&self) -> &Arc<Vec<AddressReport>> {
        &self.reports
    }

    /// Returns the last DSR hello, for an interface that has no such Service any more.
    #[must_use]
    pub fn leave(mut self) -> Output {
        self.hello.state = SenderState::Leaving;
        self.hello.offers.clear();
        self.next_hello()
    }

    fn send(&self, body: Body, route: Route) -> Output {
        Output::Send(Message { cluster: self.plan.cluster, node: self.id, body }, route)
    }

    fn next_hello(&mut self) -> Output {
        self.hello.sequence = self.hello.sequence.saturating_add(1);
        self.send(Body::Hello(self.hello.clone()), Route::All)
    }

    fn handle_message(&mut self, now: Time, message: Message, mac: MacAddress) -> Option<Output> {
        if message.cluster != self.plan.cluster || message.node == self.id {
            return None;
        }
        match message.body {
            Body::Hello(hello) => {
                let change = self.peers.on_hello(now, message.node, hello, mac);
                self.note_change(now, change);
            }
            Body::Probe(token) => return Some(self.send(Body::ProbeReply(token), Route::To(mac))),
            Body::AnswerProbe(token, id, block) => {
                // A reply promises that return traffic is passed on, so only rules that the kernel has taken count.
                let Some(Ok(rules)) = &self.tables else { return None };
                let installed = &rules.answers;
                let route =
                    self.answers.reply_route((message.node, mac), (id, block), installed)?;
                return Some(self.send(Body::ProbeReply(token), route));
            }
            Body::ProbeReply(token) => {
                if self.probes.on_reply(now, token) || self.answers.on_reply(now, token) {
                    self.update_at = Some(now);
                }
            }
        }
        None
    }

    fn note_change(&mut self, now: Time, change: Change) {
        if change >= Change::Updated {
            self.update_at = Some(now);
        }
        if change >= Change::Started {
            // The new process has to hear this node soon, and may answer probes that had no receiver.
            self.hello_at = self.hello_at.min(now + self.options.interval);
            self.probes.retry_unknown(now, &self.peers);
        }
        if change == Change::LostOrBack {
            self.hold_until = now + HOLD_TIME;
        }
    }

    /// Returns why this node can neither pass connections on nor take any.
    fn node_problem(&self) -> Option<Problem> {
        let node = &self.options.node;
        if let Some(Err(error)) = &self.tables {
            return Some(Problem::TablesRefused(node.clone(), error.clone()));
        }
        let failure = self.ring.failure.as_ref()?;
        Some(Problem::RingFailed(node.clone(), failure.to_string()))
    }

    /// Returns whether a node whose kube-proxy has this `health` must take no connections of `service`.
    fn lacks_proxy(&self, health: KubeProxyHealth, service: &DsrService) -> bool {
        // If no node has a healthy kube-proxy, the cluster uses another proxy, or one that listens elsewhere.
        let is_in_use =
            self.plan.kube_proxy == KubeProxyHealth::Healthy || self.peers.has_healthy_proxy();
        // The health check of a Service shows by itself that a proxy has the rules, and a node makes its offer only after that.
        is_in_use && service.health_checks.is_empty() && health != KubeProxyHealth::Healthy
    }

    /// Returns why this node cannot take connections to `address`, whatever probes and rings say.
    fn obstacle(&self, address: &ServiceAddress) -> Option<Problem> {
        if let Some(problem) = self.node_problem() {
            return Some(problem);
        }
        let node = &self.options.node;
        let family = address.vip.family();
        // The owner needs an address of this node as the next hop.
        if self.plan.own_addresses.of_family(family).is_none() {
            return Some(Problem::NoAddress(node.clone(), family));
        }
        if self.lacks_proxy(self.plan.kube_proxy, &address.service) {
            return Some(Problem::ProxyUnhealthy(node.to_string()));
        }
        None
    }

    /// Returns the nodes with endpoints of `address` that take part, the first choice first. All nodes arrive at the same order.
    fn candidates(&self, address: &ServiceAddress) -> Vec<NodeId> {
        let mut ranked = BTreeSet::new();
        for id in address.service.endpoints.keys().map(NodeId::new) {
            let rank = shares::rank(id, address.vip);
            if id == self.id {
                ranked.insert((self.plan.health, rank, id));
            } else if let Some(peer) = self.peers.get(id)
                && peer.is_able()
            {
                ranked.insert((peer.hello.health, rank, id));
            }
        }
        ranked.into_iter().map(|(.., id)| id).collect()
    }

    /// Takes this node as far towards an offer for `address` as it can go. Returns what keeps it from that.
    fn advance(
        &mut self,
        now: Time,
        id: AddressId,
        address: &ServiceAddress,
        outcome: &mut Outcome,
        outputs: &mut Vec<Output>,
    ) -> Option<Problem> {
        let vip = address.vip;
        // A ring has room for the first candidates only.
        let is_chosen =
            self.candidates(address).iter().take(MAX_RING_NODES.into()).any(|id| *id == self.id);
        let obstacle = self.obstacle(address);
        let readiness = self.readiness.entry(id).or_insert_with(|| Readiness::new(now, true));
        if !is_chosen {
            readiness.withdraw();
            return None;
        }
        if obstacle.is_some() {
            readiness.withdraw();
            return obstacle;
        }

        // First, kube-proxy has to have the endpoint, and the network has to carry this node's return traffic.
        if let Some(listeners) = readiness.take_due_check(now, address) {
            outputs.push(Output::CheckProxy(id, listeners));
        }
        outcome.paths.insert(Path::FromVip(vip));
        let can_answer = self.probes.is_open(Path::FromVip(vip));
        let serves = readiness.has_endpoint() && can_answer == Some(true);

        // Then the node joins the ring. It offers only after that, so that its connections are found when buckets move.
        if serves {
            outcome.served.insert(vip);
        }
        if readiness.set_joined(now, serves && self.ring.has_joined(vip)) {
            outcome.offers.insert(id);
            return None;
        }

        let node = self.options.node.clone();
        if can_answer == Some(false) {
            Some(Problem::AnswersDropped(node, vip))
        } else if !readiness.has_endpoint() {
            Some(Problem::ProxyNotReady(node))
        } else if serves {
            Some(Problem::RingFull(node))
        } else {
            // The probes have no result yet.
            None
        }
    }

    /// Sorts the nodes with endpoints of `address` by whether they can take connections, and has the paths to them probed.
    fn endpoint_nodes<'a>(
        &self,
        now: Time,
        id: AddressId,
        address: &'a ServiceAddress,
        outcome: &mut Outcome,
    ) -> EndpointNodes<'a> {
        let family = address.vip.family();
        let mut nodes = EndpointNodes::default();
        for (node, weight) in &address.service.endpoints {
            let node_id = NodeId::new(node);
            let rank = shares::rank(node_id, address.vip);
            if node_id == self.id {
                if outcome.offers.contains(&id) {
                    nodes.ready.push(ReadyNode {
                        health: self.plan.health,
                        kube_proxy: self.plan.kube_proxy,
                        rank,
                        share: Share { node: node.clone(), weight: *weight, next_hop: None },
                    });
                }
                continue;
            }
            let Some(peer) = self.peers.get(node_id) else {
                nodes.unheard.push(node);
                continue;
            };
            let kube_proxy = peer.hello.kube_proxy;
            if !peer.offers(id) {
                if self.lacks_proxy(kube_proxy, &address.service) {
                    nodes.without_proxy.push(node);
                }
                continue;
            }
            let path = Path::ToNode(node_id, family);
            outcome.paths.insert(path);
            // No connection goes to a node before a probe has arrived there.
            let Some(is_open) = self.probes.is_open(path) else { continue };
            if !is_open {
                nodes.unreachable.push(node);
            } else if let Some(ip) = usable_next_hop(now, peer, family) {
                let share = Share { node: node.clone(), weight: *weight, next_hop: Some(ip) };
                nodes.ready.push(ReadyNode { health: peer.hello.health, kube_proxy, rank, share });
            }
        }
        nodes
    }

    /// Returns whether this node writes the Events of `service` about problems that all nodes see.
    fn reports_for(&self, service: &DsrService) -> bool {
        let Some(owner) = &service.owner else { return false };
        if *owner == self.options.node {
            return true;
        }
        // An owner of a version without DSR reports nothing, so the nodes with endpoints do.
        self.peers.get(NodeId::new(owner)).is_none()
            && service.endpoints.contains_key(&self.options.node)
    }

    /// Returns how this node divides the connections to `address`, and notes the problems with other nodes.
    fn distribute(
        &self,
        now: Time,
        id: AddressId,
        address: &ServiceAddress,
        outcome: &mut Outcome,
    ) -> Option<Distribution> {
        let service = &address.service;
        let own = &self.options.node;
        let max_nodes = usize::from(MAX_RING_NODES);
        let nodes = self.endpoint_nodes(now, id, address, outcome);
        if nodes.ready.len() < service.endpoints.len().min(max_nodes) {
            outcome.is_pending = true;
        }

        let writes_event = self.reports_for(service);
        if !nodes.unheard.is_empty() {
            let problem = Problem::NotHeard(short_list(nodes.unheard), self.options.port);
            outcome.problems.push((id, problem, writes_event));
        }
        if !nodes.unreachable.is_empty() {
            let problem = Problem::PacketsDropped(own.clone(), short_list(nodes.unreachable));
            outcome.problems.push((id, problem, writes_event));
        }
        if !nodes.without_proxy.is_empty() {
            // Each of these nodes writes its own Event.
            let problem = Problem::ProxyUnhealthy(short_list(nodes.without_proxy));
            outcome.problems.push((id, problem, false));
        }
        if self.candidates(address).len() > max_nodes {
            outcome.problems.push((id, Problem::TooManyNodes, writes_event));
        }
        if let Some(problem) = self.node_problem() {
            // Only the owner passes connections on. A node that should take some has reported this in `advance`.
            let is_owner = service.owner.as_ref() == Some(own);
            outcome.problems.push((id, problem, is_owner));
            return None;
        }

        // Health is relative, so that a fault or a cordon of all nodes changes nothing.
        let best = nodes.ready.iter().map(|node| node.health).min()?;
        let (mut healthiest, others): (Vec<_>, Vec<_>) =
            nodes.ready.into_iter().partition(|node| node.health == best);
        // These get no Event: a cordon is intended, and a failing node is not the fault of one Service.
        for problem in health_problems(&others) {
            outcome.problems.push((id, problem, false));
        }
        healthiest.sort_by_key(|node| node.rank);
        healthiest.truncate(max_nodes);
        let mut shares: Vec<_> = healthiest.into_iter().map(|node| node.share).collect();
        shares.sort_by(|one, other| one.node.cmp(&other.node));
        Some(Distribution {
            family: address.vip.family(),
            has_affinity: service.has_affinity,
            shares,
        })
    }

    /// Works out rules, reports, the DSR hello and the request to the rings from all that is known now.
    fn update(&mut self, now: Time, outputs: &mut Vec<Output>) {
        let addresses = self.plan.addresses.clone();
        self.readiness.retain(|id, _| addresses.contains_key(id));
        let mut outcome = Outcome::default();
        let mut reports = BTreeMap::new();
        for (id, address) in &addresses {
            if let Some(problem) = self.advance(now, *id, address, &mut outcome, outputs) {
                outcome.problems.push((*id, problem, true));
            }
            let report = AddressReport {
                key: address.key.clone(),
                vip: address.vip,
                distribution: self.distribute(now, *id, address, &mut outcome).map(Arc::new),
                problems: Vec::new(),
            };
            reports.insert(*id, report);
        }
        self.probes.set_paths(now, &outcome.paths);

        self.answers.update(now, &self.plan.answers, &self.options.node, &self.peers);
        self.answer_state = self.answers.state(&self.options.node, &self.peers);
        outcome.offers.extend(self.answers.owned());

        // Rules made before all nodes are known would move connections, so the inherited tables stay longer while one is missing.
        let restart_time = if outcome.is_pending || !self.answer_state.unheard.is_empty() {
            MAX_RESTART_TIME + self.options.interval
        } else {
            MIN_RESTART_TIME
        };
        if self.restarted_at.is_some_and(|at| now >= at + restart_time) {
            self.restarted_at = None;
        }
        if self.restarted_at.is_none() {
            self.update_rules(&reports);
        }

        self.add_lasting_problems(now, outcome.problems, &mut reports);
        self.reports = Arc::new(reports.into_values().collect());
        self.update_hello(now, outcome.offers, !outcome.served.is_empty());
        self.ring_request = Arc::new(RingRequest {
            vips: addresses.values().map(|address| address.vip).collect(),
            served: outcome.served,
            holds_until: if now < self.hold_until { Some(self.hold_until) } else { None },
        });
        self.update_at = self.next_update(now, restart_time);
    }

    fn update_rules(&mut self, reports: &BTreeMap<AddressId, AddressReport>) {
        let rules = SteeringRules::new(&self.plan, self.answers.routes(), |id| {
            reports.get(&id)?.distribution.clone()
        });
        // Equal rules keep their `Arc`, which makes later comparisons cheap.
        if self.rules.as_deref() != Some(&rules) {
            self.rules = Some(Arc::new(rules));
        }
    }

    /// Returns the next time at which an update may have another result without any input.
    fn next_update(&self, now: Time, restart_time: Duration) -> Option<Time> {
        let mut deadlines = vec![self.hold_until];
        deadlines.extend(self.readiness.values().flat_map(Readiness::deadlines));
        deadlines.extend(self.peers.reachable().map(|(_, peer)| peer.usable_at));
        deadlines.extend(self.problems_since.values().map(|since| *since + PROBLEM_DELAY));
        if let Some(restarted_at) = self.restarted_at {
            deadlines.push(restarted_at + restart_time);
        }
        deadlines.into_iter().filter(|at| *at > now).min()
    }

    /// Adds the `problems` that have lasted to `reports`. Shorter ones are normal while a node or a pod starts.
    fn add_lasting_problems(
        &mut self,
        now: Time,
        problems: Vec<(AddressId, Problem, bool)>,
        reports: &mut BTreeMap<AddressId, AddressReport>,
    ) {
        let known = std::mem::take(&mut self.problems_since);
        for (id, problem, is_reported) in problems {
            let key = (id, problem.clone());
            let since = known.get(&key).copied().unwrap_or(now);
            // Both `advance` and `distribute` find the problems of this node.
            let is_duplicate = self.problems_since.insert(key, since).is_some();
            if is_duplicate || now < since + PROBLEM_DELAY {
                continue;
            }
            if let Some(report) = reports.get_mut(&id) {
                report.problems.push((problem, is_reported));
            }
        }
    }

    fn update_hello(&mut self, now: Time, offers: BTreeSet<AddressId>, serves: bool) {
        let state = if matches!(self.tables, Some(Err(_))) {
            SenderState::Unable
        } else if self.restarted_at.is_some() {
            SenderState::Restarting
        } else if serves || self.ring.has_former {
            SenderState::Serving
        } else {
            SenderState::Idle
        };
        // A new interval can wait: it follows the number of nodes, so all of them would answer each one that comes or goes.
        self.hello.interval = self.hello_interval(state);
        let hello = DsrHello {
            state,
            health: self.plan.health,
            addresses: self.plan.own_addresses,
            offers,
            kube_proxy: self.plan.kube_proxy,
            ..self.hello
        };
        // A change is sent at once, because the shares on other nodes depend on it.
        if hello != self.hello {
            self.hello = hello;
            self.hello_at = now;
        }
    }

    fn hello_interval(&self, state: SenderState) -> Duration {
        let shortest = if matches!(state, SenderState::Serving | SenderState::Restarting) {
            // All nodes together send at most 1,000 a second.
            Duration::from_millis(self.peers.count_serving().try_into().unwrap_or(u64::MAX))
        } else {
            // The loss of a node without connections need not be noticed quickly.
            IDLE_INTERVAL
        };
        // The last question to a silent node comes one and a half intervals after a hello was due. A bond has to work again by then.
        self.options.interval.max(shortest) + self.plan.bond_failover_time * 2 / 3
    }

    /// Returns when the next DSR hello is due. None is sent before there are tables: a hello invites probes, which the tables drop.
    const fn hello_due_at(&self) -> Option<Time> {
        if self.tables.is_some() { Some(self.hello_at) } else { None }
    }
}

/// Returns the address to which packets for `peer` are passed.
fn usable_next_hop(now: Time, peer: &Peer, family: Family) -> Option<IpAddr> {
    // A node that was lost has to be in its rings again first.
    if now < peer.usable_at {
        return None;
    }
    peer.hello.addresses.of_family(family)
}

/// Returns why `nodes` are less healthy than others: one problem for each cause.
fn health_problems(nodes: &[ReadyNode]) -> Vec<Problem> {
    let mut excluded = Vec::new();
    let mut without_proxy = Vec::new();
    let mut not_ready = Vec::new();
    for node in nodes {
        let name = &node.share.node;
        if node.health == NodeHealth::EXCLUDED {
            excluded.push(name);
            continue;
        }
        match node.kube_proxy {
            KubeProxyHealth::Failing => without_proxy.push(name),
            KubeProxyHealth::Healthy | KubeProxyHealth::Unknown => not_ready.push(name),
        }
    }
    let mut problems = Vec::new();
    if !excluded.is_empty() {
        problems.push(Problem::Excluded(short_list(excluded)));
    }
    if !without_proxy.is_empty() {
        problems.push(Problem::ProxyUnhealthy(short_list(without_proxy)));
    }
    if !not_ready.is_empty() {
        problems.push(Problem::NodeNotReady(short_list(not_ready)));
    }
    problems
}

impl StateMachine for Steering {
    type Input = Input;
    type Output = Output;

    fn handle_input(&mut self, now: Time, input: Input) -> Vec<Output> {
        match input {
            Input::MessageReceived(message, mac) => {
                return Vec::from_iter(self.handle_message(now, message, mac));
            }
            Input::NeighborReceived(ip) => {
                self.peers.on_neighbor(now, ip);
                return Vec::new();
            }
            Input::PlanChanged(plan) => self.plan = plan,
            Input::ProxyChecked(id, has_endpoint) => {
                if let Some(readiness) = self.readiness.get_mut(&id) {
                    readiness.on_checked(now, has_endpoint);
                }
            }
            Input::RingChanged(ring) => self.ring = ring,
            Input::TablesInstalled(result) => self.tables = Some(result),
        }
        self.update_at = Some(now);
        Vec::new()
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Output> {
        let mut outputs = Vec::new();
        let change = self.peers.check(now, &self.budget, &mut outputs);
        self.note_change(now, change);
        let probes_changed = self.probes.count_failures(now, &self.peers);
        let answers_changed = self.answers.count_failures(now, &self.peers);
        if probes_changed || answers_changed || self.update_at.is_some_and(|at| now >= at) {
            self.update(now, &mut outputs);
        }
        if self.hello_due_at().is_some_and(|at| now >= at) {
            self.hello_at = now + self.hello.interval;
            outputs.push(self.next_hello());
        }
        for (token, route) in self.probes.take_due(now, &self.peers, &self.ring_request.vips) {
            outputs.push(self.send(Body::Probe(token), route));
        }
        for (body, route) in self.answers.take_due(now, &self.peers) {
            outputs.push(self.send(body, route));
        }
        outputs
    }

    fn next_timeout(&self) -> Option<Time> {
        let timeouts = [
            self.update_at,
            self.hello_due_at(),
            self.peers.next_timeout(),
            self.probes.next_timeout(),
            self.answers.next_timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests;
