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
//! The same tables and messages bring the answers to connections of egress back to their nodes ([`answers`]).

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
use crate::dsr::peers::{Change, Peers};
use crate::dsr::plan::{InterfacePlan, ServiceAddress};
use crate::dsr::probes::{Path, Probes};
use crate::dsr::readiness::Readiness;
use crate::dsr::report::{AddressReport, Problem};
use crate::dsr::shares::{Distribution, Share};
use crate::dsr::table::SteeringRules;
use crate::model::arp_budget::ArpBudget;
use crate::model::forwarding_advert::{JOIN_TIME, MAX_RING_NODES, RingRequest, RingState};
use crate::model::hello::BootId;
use crate::model::port_blocks::AnswerState;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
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
/// Limit of that time where a node with an endpoint gets no share, beside one hello interval.
const MAX_RESTART_TIME: Duration = Duration::from_secs(5);
/// Time for which a problem has to last before it is reported.
const PROBLEM_DELAY: Duration = Duration::from_secs(5);

/// What does not change while the process runs.
#[derive(Debug, Clone)]
pub struct SteeringOptions {
    /// Name of this node.
    pub node: NodeName,
    /// Random number; another one for each state machine.
    pub boot: BootId,
    /// Interval of the DSR hellos of a node with connections.
    pub interval: Duration,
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
    /// What has become of [`Steering::ring_request`].
    RingChanged(RingState),
    /// The kernel has taken these [`Steering::rules`], or refused some.
    TablesInstalled(Result<Arc<SteeringRules>, String>),
}

/// Action requested by [`Steering`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a message.
    Send(Message, Route),
    /// Send an ARP probe or a neighbor solicitation.
    AskKernel {
        /// Address to ask for.
        ip: IpAddr,
        /// Destination hardware address.
        mac: MacAddress,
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

/// What follows for all addresses in one update.
#[derive(Default)]
struct Outcome {
    paths: BTreeSet<Path>,
    served: BTreeSet<Vip>,
    offers: BTreeSet<AddressId>,
    /// A node with an endpoint has no share, and there is room for it.
    is_pending: bool,
    /// Each with whether this node writes the Event.
    problems: Vec<(AddressId, Problem, bool)>,
}

impl Steering {
    /// Creates the state machine.
    #[must_use]
    pub fn new(now: Time, options: SteeringOptions, plan: InterfacePlan) -> Self {
        let readiness = Readiness::new(now, !options.is_process_new);
        Self {
            id: NodeId::new(&options.node),
            budget: ArpBudget::default(),
            peers: Peers::default(),
            probes: Probes::new(options.boot.0),
            answers: Answers::new(!options.boot.0),
            answer_state: AnswerState::default(),
            readiness: plan.addresses.keys().map(|id| (*id, readiness.clone())).collect(),
            ring: RingState::default(),
            tables: options.has_inherited_tables.then(|| Ok(Arc::default())),
            restarted_at: options.has_inherited_tables.then_some(now),
            hello: DsrHello {
                boot: options.boot,
                sequence: 0,
                interval: IDLE_INTERVAL,
                state: SenderState::Idle,
                health: plan.health,
                addresses: plan.own_addresses,
                offers: BTreeSet::new(),
            },
            hello_at: now,
            // It does not know who was lost a moment ago.
            hold_until: if options.has_inherited_tables { now + HOLD_TIME } else { now },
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

    /// Returns what has become of [`InterfacePlan::answers`].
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
        (self.hello.state, self.hello.offers) = (SenderState::Leaving, BTreeSet::new());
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
                let installed = &self.tables.as_ref()?.as_ref().ok()?.answers;
                let route =
                    self.answers.reply_route((message.node, mac), (id, block), installed)?;
                return Some(self.send(Body::ProbeReply(token), route));
            }
            Body::ProbeReply(token)
                if self.probes.on_reply(now, token) || self.answers.on_reply(now, token) =>
            {
                self.update_at = Some(now)
            }
            Body::ProbeReply(_) => {}
        }
        None
    }

    fn note_change(&mut self, now: Time, change: Change) {
        if change >= Change::Updated {
            self.update_at = Some(now);
        }
        if change >= Change::Started {
            self.hello_at = self.hello_at.min(now + self.options.interval);
            self.probes.retry_unknown(now);
        }
        if change == Change::LostOrBack {
            self.hold_until = now + HOLD_TIME;
        }
    }

    /// Returns why this node can neither pass connections on nor take any.
    fn node_problem(&self) -> Option<Problem> {
        let node = || self.options.node.clone();
        match (&self.tables, &self.ring.failure) {
            (Some(Err(error)), _) => Some(Problem::TablesRefused(node(), error.clone())),
            (_, Some(failure)) => Some(Problem::RingFailed(node(), failure.to_string())),
            _ => None,
        }
    }

    /// Returns the nodes with endpoints of `address` that take part, the first choice first.
    fn candidates(&self, address: &ServiceAddress) -> Vec<NodeId> {
        let ranked = address.service.endpoints.keys().map(NodeId::new).filter_map(|id| {
            let peer = self.peers.get(id).filter(|peer| peer.is_able());
            let health = if id == self.id { self.plan.health } else { peer?.hello.health };
            Some((health, shares::rank(id, address.vip), id))
        });
        ranked.collect::<BTreeSet<_>>().into_iter().map(|(.., id)| id).collect()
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
        let (node, vip) = (self.options.node.clone(), address.vip);
        let is_chosen =
            self.candidates(address).iter().take(MAX_RING_NODES.into()).any(|id| *id == self.id);
        let lacks_address = self.plan.own_addresses.of_family(vip.family()).is_none();
        let obstacle = self
            .node_problem()
            .or_else(|| lacks_address.then(|| Problem::NoAddress(node.clone(), vip.family())));
        let readiness = self.readiness.entry(id).or_insert_with(|| Readiness::new(now, true));
        if !is_chosen || obstacle.is_some() {
            readiness.withdraw();
            return obstacle.filter(|_| is_chosen);
        }
        outputs.extend(readiness.take_due_check(now, address).map(|at| Output::CheckProxy(id, at)));
        outcome.paths.insert(Path::FromVip(vip));
        let can_answer = self.probes.is_open(Path::FromVip(vip));
        let serves = readiness.has_endpoint() && can_answer == Some(true);
        outcome.served.extend(serves.then_some(vip));
        if readiness.set_joined(now, serves && self.ring.has_joined(vip)) {
            outcome.offers.insert(id);
            return None;
        }
        match can_answer {
            Some(false) => Some(Problem::AnswersDropped(node, vip)),
            _ if !readiness.has_endpoint() => Some(Problem::ProxyNotReady(node)),
            _ => serves.then_some(Problem::RingFull(node)),
        }
    }

    /// Returns how this node divides the connections to `address`, and notes the problems with other nodes.
    fn distribute(
        &self,
        now: Time,
        id: AddressId,
        address: &ServiceAddress,
        outcome: &mut Outcome,
    ) -> Option<Distribution> {
        let (service, family) = (&address.service, address.vip.family());
        let (mut ready, mut unheard, mut unreachable) = (Vec::new(), Vec::new(), Vec::new());
        for (node, weight) in &service.endpoints {
            let node_id = NodeId::new(node);
            let path = Path::ToNode(node_id, family);
            let mut add = |health: NodeHealth, next_hop| {
                let share = Share { node: node.clone(), weight: *weight, next_hop };
                ready.push((health, shares::rank(node_id, address.vip), share));
            };
            match self.peers.get(node_id) {
                _ if node_id == self.id && outcome.offers.contains(&id) => {
                    add(self.plan.health, None)
                }
                _ if node_id == self.id => {}
                None => unheard.push(node),
                Some(peer) if peer.offers(id) => {
                    outcome.paths.insert(path);
                    match (self.probes.is_open(path), peer.hello.addresses.of_family(family)) {
                        (Some(true), ip @ Some(_)) if now >= peer.usable_at => {
                            add(peer.hello.health, ip)
                        }
                        (Some(false), _) => unreachable.push(node),
                        _ => {}
                    }
                }
                Some(_) => {}
            }
        }
        outcome.is_pending |= ready.len() < service.endpoints.len().min(MAX_RING_NODES.into());
        let own = &self.options.node;
        let is_owner = service.owner.as_ref() == Some(own);
        // An owner of an earlier version reports nothing.
        let stands_in = service.endpoints.contains_key(own)
            && service
                .owner
                .as_ref()
                .is_some_and(|owner| self.peers.get(NodeId::new(owner)).is_none());
        let problems = [
            (!unheard.is_empty()).then(|| Problem::NotHeard(short_list(unheard))),
            (!unreachable.is_empty())
                .then(|| Problem::PacketsDropped(own.clone(), short_list(unreachable))),
            (self.candidates(address).len() > MAX_RING_NODES.into())
                .then_some(Problem::TooManyNodes),
        ];
        outcome.problems.extend(
            problems.into_iter().flatten().map(|problem| (id, problem, is_owner || stands_in)),
        );
        if let Some(problem) = self.node_problem() {
            outcome.problems.push((id, problem, is_owner));
            return None;
        }
        ready.sort_by_key(|(health, rank, _)| (*health, *rank));
        let best = ready.first()?.0;
        let others = ready.split_off(ready.partition_point(|(health, ..)| *health == best));
        if !others.is_empty() {
            let nodes: BTreeSet<_> = others.iter().map(|(.., share)| &share.node).collect();
            outcome.problems.push((id, Problem::LessHealthy(short_list(nodes)), false));
        }
        let mut shares: Vec<_> =
            ready.into_iter().take(MAX_RING_NODES.into()).map(|(.., share)| share).collect();
        shares.sort_by(|one, other| one.node.cmp(&other.node));
        Some(Distribution { family, has_affinity: service.has_affinity, shares })
    }

    fn update(&mut self, now: Time, outputs: &mut Vec<Output>) {
        let (addresses, mut outcome) = (self.plan.addresses.clone(), Outcome::default());
        self.readiness.retain(|id, _| addresses.contains_key(id));
        let mut reports = BTreeMap::new();
        for (id, address) in &addresses {
            let problem = self.advance(now, *id, address, &mut outcome, outputs);
            outcome.problems.extend(problem.map(|problem| (*id, problem, true)));
            let distribution = self.distribute(now, *id, address, &mut outcome).map(Arc::new);
            let (key, vip) = (address.key.clone(), address.vip);
            reports.insert(*id, AddressReport { key, vip, distribution, problems: Vec::new() });
        }
        self.probes.set_paths(now, &outcome.paths);
        self.answers.update(now, &self.plan.answers, &self.options.node, &self.peers);
        self.answer_state = self.answers.state(&self.options.node, &self.peers);
        outcome.offers.extend(self.answers.owned());
        let restart_time = if outcome.is_pending || !self.answer_state.unheard.is_empty() {
            MAX_RESTART_TIME + self.options.interval
        } else {
            MIN_RESTART_TIME
        };
        self.restarted_at.take_if(|at| now >= *at + restart_time);
        if self.restarted_at.is_none() {
            let rules = SteeringRules::new(&self.plan, self.answers.routes(), |id| {
                reports.get(&id)?.distribution.clone()
            });
            if self.rules.as_deref() != Some(&rules) {
                self.rules = Some(Arc::new(rules));
            }
        }
        self.add_lasting_problems(now, outcome.problems, &mut reports);
        self.reports = Arc::new(reports.into_values().collect());
        self.update_hello(now, outcome.offers, !outcome.served.is_empty());
        self.ring_request = Arc::new(RingRequest {
            vips: addresses.values().map(|address| address.vip).collect(),
            served: outcome.served,
            holds_until: Some(self.hold_until).filter(|until| now < *until),
        });
        let deadlines = (self.readiness.values().flat_map(Readiness::deadlines))
            .chain(self.peers.reachable().map(|(_, peer)| peer.usable_at))
            .chain(self.problems_since.values().map(|since| *since + PROBLEM_DELAY))
            .chain(self.restarted_at.map(|at| at + restart_time))
            .chain([self.hold_until]);
        self.update_at = deadlines.filter(|at| *at > now).min();
    }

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
            let is_first = self.problems_since.insert(key, since).is_none();
            if let Some(report) =
                reports.get_mut(&id).filter(|_| is_first && now >= since + PROBLEM_DELAY)
            {
                report.problems.push((problem, is_reported));
            }
        }
    }

    fn update_hello(&mut self, now: Time, offers: BTreeSet<AddressId>, serves: bool) {
        let state = match &self.tables {
            Some(Err(_)) => SenderState::Unable,
            _ if self.restarted_at.is_some() => SenderState::Restarting,
            _ if serves || self.ring.has_former => SenderState::Serving,
            _ => SenderState::Idle,
        };
        // All nodes together send at most 1,000 a second.
        let shortest =
            Duration::from_millis(self.peers.count_watched().try_into().unwrap_or(u64::MAX));
        let is_watched = matches!(state, SenderState::Serving | SenderState::Restarting);
        let interval = self.options.interval.max(if is_watched { shortest } else { IDLE_INTERVAL });
        // The last question to a silent node comes one and a half intervals after a hello was due. A bond has to work again by then.
        let interval = interval + self.plan.bond_failover_time * 2 / 3;
        let (health, addresses) = (self.plan.health, self.plan.own_addresses);
        let hello = DsrHello { interval, state, health, addresses, offers, ..self.hello };
        if hello != self.hello {
            (self.hello, self.hello_at) = (hello, now);
        }
    }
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
                self.readiness.entry(id).and_modify(|known| known.on_checked(now, has_endpoint));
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
        if self.probes.count_failures(now, &self.peers)
            | self.answers.count_failures(now, &self.peers)
            || self.update_at.is_some_and(|at| now >= at)
        {
            self.update(now, &mut outputs);
        }
        if self.tables.is_some() && now >= self.hello_at {
            self.hello_at = now + self.hello.interval;
            outputs.push(self.next_hello());
        }
        let probes = self.probes.take_due(now, &self.peers, &self.ring_request.vips);
        let probes = probes.into_iter().map(|(token, route)| (Body::Probe(token), route));
        let probes = probes.chain(self.answers.take_due(now, &self.peers));
        outputs.extend(probes.map(|(body, route)| self.send(body, route)));
        outputs
    }

    fn next_timeout(&self) -> Option<Time> {
        let hello_at = self.tables.is_some().then_some(self.hello_at);
        let timeouts = [
            self.update_at,
            hello_at,
            self.peers.next_timeout(),
            self.probes.next_timeout(),
            self.answers.next_timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }
}
