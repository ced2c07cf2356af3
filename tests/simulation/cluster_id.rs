//! Three nodes on a segment that have to agree in which cluster they are, while the Service `default/kubernetes` is
//! replaced, the Lease with the note deleted or edited, and processes restarted.
//!
//! ```text
//!   Api: Service, Lease <--- requests ---> ClusterIdentity (real) --- name of the group ---> HelloElection (real)
//! ```
//!
//! All Services are one group with one address. Some runs have a node that may not use the Lease: it reads the Service once a
//! minute and knows no note. Others begin with the Lease of another cluster, or have notes as 0.3.0 has stored them, without a Lease UID.

#![expect(clippy::indexing_slicing, reason = "nodes are numbered and never removed")]

use super::Violation;
use super::event_queue::EventQueue;
use super::rng::Rng;
use announcer_core::cluster_id::{ClusterIdentity, Input, LeaseNote, Output, group_name_suffix};
use announcer_core::election::{self, ElectionOptions, ElectionPolicy, HelloElection};
use announcer_core::model::hello::{BootId, CandidateGroups, GroupId, GroupName, Sender};
use announcer_core::model::interface_input::{DesiredState, InstalledGroups, InterfaceState};
use announcer_core::model::vip_groups::{EligibleNodes, VipGroup};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeName, ObjectKey, ResourceVersion, Role};
use types::state_machine::{StateMachine, Time};

const NODES: usize = 3;
/// The only address.
const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
/// When accidents begin and end, and the end of the run: everybody has read everything once more by then.
const FAULT_WINDOW: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(100));
const END: Duration = Duration::from_secs(180);
/// Longest time with two owners after an accident: a hello of an idle node, a check, a write, and another hello.
const LONGEST_OVERLAP: Duration = Duration::from_secs(3);
/// How often a node without the note reads the Service.
const OLD_INTERVAL: Duration = Duration::from_secs(60);
/// Time between two steps of maintenance.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(10);
/// How often the owner renews the Lease.
const RENEWAL: Duration = Duration::from_secs(1);

/// What a run was like.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Outcome {
    /// How often the Service was replaced.
    pub replaced: usize,
    /// How often the Lease was deleted or edited.
    pub deleted: usize,
    /// How often nodes changed the identity that they use.
    pub followed: usize,
    /// The longest time with two owners.
    pub overlap: Duration,
}

impl Outcome {
    /// Both together.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            replaced: self.replaced + other.replaced,
            deleted: self.deleted + other.deleted,
            followed: self.followed + other.followed,
            overlap: self.overlap.max(other.overlap),
        }
    }
}

/// What can happen in a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Plot {
    /// The Service is replaced, and nothing else: nothing moves.
    ServiceReplaced,
    /// The Lease is deleted or edited as well, and processes are restarted.
    Accidents,
    /// One node knows no note.
    MixedVersions,
    /// The Lease was copied from another cluster before the first start: no node uses that identity.
    RestoredElsewhere,
    /// Notes lack the Lease UID at times, the Lease is deleted, and etcd is restored: the identity stays.
    Maintenance,
}

#[derive(Debug)]
enum SimEvent {
    /// An input reaches the election of a process.
    Arrives(usize, u64, Rc<election::Input>),
    /// A process is woken.
    Wakes(usize, u64),
    /// The API server has handled a request of a process.
    Answers(usize, u64, Output),
    /// A node without the note reads the Service.
    OldReads(usize, u64),
    /// The owner renews the Lease.
    Renews,
    ServiceDeleted,
    ServiceCreated,
    LeaseDeleted,
    LeaseEdited,
    EtcdSaved,
    EtcdRestored,
    Restarts(usize),
}

struct Node {
    life: u64,
    election: HelloElection,
    identity: Option<ClusterIdentity>,
    uid: Option<String>,
    /// Whether it has the address, and for which groups.
    installed: bool,
    groups: BTreeSet<GroupId>,
    /// When it will be woken.
    alarm: Option<Duration>,
}

#[derive(Debug, Clone, Default)]
struct Api {
    service: Option<String>,
    /// Version and note of the Lease.
    lease: Option<(u64, Option<String>)>,
    /// UID of the Lease, and the one that its note names.
    lease_uid: Option<String>,
    noted_on: Option<String>,
    writes: u64,
}

struct Run {
    seed: u64,
    now: Duration,
    rng: Rng,
    queue: EventQueue<SimEvent>,
    plot: Plot,
    /// Whether nodes use the note.
    notes: bool,
    api: Api,
    etcd_snapshot: Api,
    /// UID of the Service at the first start.
    first_uid: Option<String>,
    nodes: Vec<Node>,
    two_owners_since: Option<Duration>,
    /// The address has moved since accidents began.
    moved: bool,
    outcome: Outcome,
}

/// Plays the run that `seed` stands for. Without `notes` all nodes follow the Service.
///
/// # Errors
/// Something happened that must not.
pub fn run(seed: u64, notes: bool) -> Result<Outcome, Violation> {
    let mut rng = Rng::new(seed);
    let plots = [
        Plot::ServiceReplaced,
        Plot::Accidents,
        Plot::MixedVersions,
        Plot::RestoredElsewhere,
        Plot::Maintenance,
    ];
    let plot = plots[rng.between(0, plots.len() - 1)];
    let mut run = Run {
        seed,
        now: Duration::ZERO,
        rng,
        queue: EventQueue::default(),
        plot,
        notes,
        api: Api::default(),
        etcd_snapshot: Api::default(),
        first_uid: None,
        nodes: Vec::new(),
        two_owners_since: None,
        moved: false,
        outcome: Outcome::default(),
    };
    run.replace_service();
    run.first_uid = run.api.service.clone();
    if plot == Plot::RestoredElsewhere {
        run.write_lease(Some("another-cluster".to_owned()));
        run.api.noted_on = Some("another-lease".to_owned());
    }
    for who in 0..NODES {
        let node = run.process(who, 0);
        run.nodes.push(node);
        run.start(who);
    }
    run.plan_accidents();
    run.queue.plan(RENEWAL, SimEvent::Renews);
    while let Some((at, event)) = run.queue.next(END) {
        run.now = at;
        run.happen(event);
        run.judge()?;
    }
    match run.owners().count() {
        1 => Ok(run.outcome),
        count => Err(run.violation(format!("{count} owners in the end"))),
    }
}

fn lease() -> ObjectKey {
    ObjectKey::new("kube-system", "plndr-svcs-lock")
}

fn mac(who: usize) -> MacAddress {
    MacAddress::new([2, 0, 0, 0, 0, u8::try_from(who).unwrap_or_default()])
}

impl Run {
    fn time(&self) -> Time {
        Time::at(self.now)
    }

    fn plan(&mut self, longest: Duration, event: SimEvent) {
        let delay = Duration::from_micros(50) + self.rng.time(longest);
        self.queue.plan(self.now + delay, event);
    }

    fn violation(&self, sentence: String) -> Violation {
        Violation {
            seed: self.seed,
            at: self.now,
            sentence: format!("{:?}: {sentence}", self.plot),
        }
    }

    fn plan_accidents(&mut self) {
        let (begin, end) = FAULT_WINDOW;
        // A node without the note may use a UID that is outdated already, which nobody can know.
        let most = if self.plot == Plot::MixedVersions { 1 } else { 3 };
        for _ in 0..self.rng.between(1, most) {
            let at = begin + self.rng.time(end.saturating_sub(begin));
            self.queue.plan(at, SimEvent::ServiceDeleted);
        }
        if self.plot == Plot::Maintenance {
            self.plan_maintenance();
        }
        if self.plot != Plot::Accidents {
            return;
        }
        for _ in 0..self.rng.between(1, 4) {
            let at = begin + self.rng.time(end.saturating_sub(begin));
            let who = self.rng.between(0, NODES - 1);
            let accidents =
                [SimEvent::LeaseDeleted, SimEvent::LeaseEdited, SimEvent::Restarts(who)];
            let accident = accidents.into_iter().nth(self.rng.between(0, 2));
            self.queue.plan(at, accident.unwrap_or(SimEvent::LeaseDeleted));
        }
    }

    /// Plans one step after the other. Each node restarts twice, which changes its version.
    fn plan_maintenance(&mut self) {
        let mut steps: Vec<_> = (0..NODES).chain(0..NODES).map(SimEvent::Restarts).collect();
        let saved = self.rng.between(0, steps.len());
        steps.insert(saved, SimEvent::EtcdSaved);
        let restored = self.rng.between(saved + 1, steps.len());
        steps.insert(restored, SimEvent::EtcdRestored);
        let deleted = self.rng.between(0, steps.len());
        steps.insert(deleted, SimEvent::LeaseDeleted);
        let mut at = FAULT_WINDOW.0;
        for step in steps {
            self.queue.plan(at, step);
            at += MAINTENANCE_INTERVAL;
        }
    }

    /// Returns whether a node reads and writes the Lease UID in the note. The others leave notes as 0.3.0 has stored them.
    fn knows_lease_uid(&self, who: usize) -> bool {
        let node = &self.nodes[who];
        node.identity.is_some() && (self.plot != Plot::Maintenance || node.life == 1)
    }

    fn replace_service(&mut self) {
        let number = self.rng.next();
        self.api.service = Some(format!("{:08x}-{:04x}", number >> 32, number & 0xffff));
    }

    /// Returns a new process on a node.
    fn process(&mut self, who: usize, life: u64) -> Node {
        let name = NodeName(format!("n{who}"));
        let is_old = !self.notes || self.plot == Plot::MixedVersions && who == 0;
        let settings = ElectionOptions {
            sender: Sender { node: name.clone(), instance: "svc".to_owned() },
            process_start: BootId(self.rng.next()),
            interval: Duration::from_millis(50),
            fence_time: Duration::from_millis(500),
            rebalance: false,
            take_back_by: None,
            left_to_kernel: BTreeSet::new(),
            policy: ElectionPolicy::default(),
        };
        let identity = (!is_old).then(|| ClusterIdentity::new(name, lease()));
        let election = HelloElection::new(settings);
        Node {
            life,
            election,
            identity,
            uid: None,
            installed: false,
            groups: BTreeSet::new(),
            alarm: None,
        }
    }

    fn start(&mut self, who: usize) {
        let life = self.nodes[who].life;
        let interface =
            InterfaceState { carrier: true, mac: Some(mac(who)), ..InterfaceState::default() };
        let leases = election::Input::LeasesChanged(Arc::default());
        for input in [election::Input::InterfaceChanged(interface), leases] {
            self.plan(Duration::from_millis(300), SimEvent::Arrives(who, life, Rc::new(input)));
        }
        self.plan(Duration::from_millis(300), SimEvent::OldReads(who, life));
        self.plan_wake(who);
    }

    fn happen(&mut self, event: SimEvent) {
        match event {
            SimEvent::Arrives(who, life, input) if self.nodes[who].life == life => {
                let now = self.time();
                self.nodes[who].election.handle_input(now, (*input).clone());
                self.wake(who);
            }
            SimEvent::Wakes(who, life) if self.nodes[who].life == life => {
                if self.nodes[who].alarm == Some(self.now) {
                    self.nodes[who].alarm = None;
                    self.wake(who);
                }
            }
            SimEvent::Answers(who, life, request) if self.nodes[who].life == life => {
                self.answer(who, request);
            }
            SimEvent::OldReads(who, life) if self.nodes[who].life == life => self.old_reads(who),
            SimEvent::Arrives(..)
            | SimEvent::Wakes(..)
            | SimEvent::Answers(..)
            | SimEvent::OldReads(..) => {}
            SimEvent::Renews => {
                self.renew_lease();
                self.queue.plan(self.now + RENEWAL, SimEvent::Renews);
            }
            SimEvent::ServiceDeleted => {
                self.api.service = None;
                self.plan(Duration::from_secs(10), SimEvent::ServiceCreated);
            }
            SimEvent::ServiceCreated => {
                self.outcome.replaced += 1;
                self.replace_service();
            }
            SimEvent::LeaseDeleted => {
                self.outcome.deleted += 1;
                self.api.lease = None;
                self.api.lease_uid = None;
                self.api.noted_on = None;
            }
            SimEvent::LeaseEdited => {
                self.outcome.deleted += 1;
                let edited = ["00000000-0000", "", "no UID"][self.rng.between(0, 2)];
                self.write_lease(Some(edited.to_owned()));
            }
            SimEvent::EtcdSaved => self.etcd_snapshot = self.api.clone(),
            SimEvent::EtcdRestored => {
                self.api = Api { writes: self.api.writes, ..self.etcd_snapshot.clone() }
            }
            SimEvent::Restarts(who) => {
                let life = self.nodes[who].life + 1;
                self.nodes[who] = self.process(who, life);
                self.start(who);
            }
        }
    }

    fn write_lease(&mut self, note: Option<String>) {
        self.api.writes += 1;
        self.api.lease = Some((self.api.writes, note));
        if self.api.lease_uid.is_none() {
            self.api.lease_uid = Some(format!("lease-{}", self.api.writes));
        }
    }

    fn write_lease_as(&mut self, who: usize, note: Option<String>) {
        if self.knows_lease_uid(who) {
            self.api.noted_on = self.api.lease_uid.clone();
        }
        self.write_lease(note);
    }

    /// The owner notes what it knows, and one without the note keeps what is there.
    fn renew_lease(&mut self) {
        let Some(owner) = self.owners().next() else { return };
        let node = &self.nodes[owner];
        let known = node.uid.clone().filter(|_| node.identity.is_some());
        let note = self.api.lease.take().and_then(|(_, note)| note);
        self.write_lease_as(owner, known.or(note));
    }

    /// The API server handles a request, and the answer arrives.
    fn answer(&mut self, who: usize, request: Output) {
        let answer = match request {
            Output::ReadLease => {
                Input::LeaseRead(self.api.lease.clone().map(|(version, uid)| LeaseNote {
                    version: ResourceVersion(version.to_string()),
                    uid,
                    lease_uid: self.api.lease_uid.clone(),
                    noted_on: self.api.noted_on.clone().filter(|_| self.knows_lease_uid(who)),
                }))
            }
            Output::ReadService => Input::ServiceRead(self.api.service.clone()),
            Output::WriteNote { uid, version } => {
                let current = self.api.lease.as_ref().map(|(version, _)| version.to_string());
                if current == version.map(|version| version.0) {
                    self.write_lease_as(who, Some(uid));
                    Input::Noted
                } else {
                    Input::Conflict
                }
            }
            Output::Identified { .. } | Output::Denied => return,
        };
        let now = self.time();
        let Some(identity) = &mut self.nodes[who].identity else { return };
        let outputs = identity.handle_input(now, answer);
        self.request(who, outputs);
    }

    fn request(&mut self, who: usize, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Identified { uid, .. } => self.use_identity(who, uid),
                request => {
                    let life = self.nodes[who].life;
                    self.plan(Duration::from_millis(20), SimEvent::Answers(who, life, request));
                }
            }
        }
        self.plan_wake(who);
    }

    /// Without the note the Service counts, whatever it is now.
    fn old_reads(&mut self, who: usize) {
        let life = self.nodes[who].life;
        if self.nodes[who].identity.is_some() {
            return;
        }
        if let Some(uid) =
            self.api.service.clone().filter(|uid| self.nodes[who].uid.as_ref() != Some(uid))
        {
            self.use_identity(who, uid);
        }
        let interval = if self.nodes[who].uid.is_some() { OLD_INTERVAL } else { RENEWAL / 2 };
        self.queue.plan(self.now + interval, SimEvent::OldReads(who, life));
    }

    /// From now on the group has another name on this node.
    fn use_identity(&mut self, who: usize, uid: String) {
        let name = GroupName(format!("lease:{}{}", lease(), group_name_suffix(Some(&uid))));
        let id = GroupId::from(&name);
        let group = VipGroup {
            name,
            vips: Vip::new(ADDRESS).into_iter().collect(),
            nodes: EligibleNodes::All,
            preferred_nodes: Arc::default(),
            services: BTreeSet::new(),
            role: Role::Services,
            routed: false,
        };
        let desired = DesiredState {
            groups: Arc::new(BTreeMap::from([(id, Arc::new(group))])),
            candidate_groups: CandidateGroups { services: Some(id), control_plane: None },
            ..DesiredState::default()
        };
        if self.nodes[who].uid.replace(uid).is_some() {
            self.outcome.followed += 1;
        }
        let (life, input) = (self.nodes[who].life, election::Input::DesiredState(desired));
        self.plan(Duration::from_millis(5), SimEvent::Arrives(who, life, Rc::new(input)));
    }

    /// Runs everything on a node that is due.
    fn wake(&mut self, who: usize) {
        let now = self.time();
        let node = &mut self.nodes[who];
        let mut outputs = Vec::new();
        for _ in 0..64 {
            if node.election.next_timeout().is_none_or(|at| at > now) {
                break;
            }
            outputs.extend(node.election.handle_timeout(now));
        }
        let owned = &node.election.ownership().groups;
        let installed: BTreeSet<GroupId> =
            owned.iter().filter(|(_, group)| !group.vips.is_empty()).map(|(id, _)| *id).collect();
        if installed != node.groups {
            (node.installed, node.groups) = (!installed.is_empty(), installed.clone());
            let groups = InstalledGroups {
                complete: installed.clone(),
                present: installed,
                unfenced: false,
                must_hand_over: false,
                answers_for_all_services: false,
            };
            let input = Rc::new(election::Input::InstalledGroups(groups));
            let life = node.life;
            self.moved |= self.now >= FAULT_WINDOW.0;
            self.plan(Duration::from_millis(2), SimEvent::Arrives(who, life, input));
        }
        for output in outputs {
            self.deliver(who, output);
        }
        let node = &mut self.nodes[who];
        let heard = node.election.heard_members().service_candidates.clone();
        let requests = node.identity.as_mut().map(|identity| {
            let mut requests = identity.handle_input(now, Input::CandidatesHeard(heard));
            requests.extend(identity.handle_timeout(now));
            requests
        });
        self.request(who, requests.unwrap_or_default());
    }

    fn plan_wake(&mut self, who: usize) {
        let node = &mut self.nodes[who];
        let identity = node.identity.as_ref().and_then(StateMachine::next_timeout);
        let next = identity.into_iter().chain(node.election.next_timeout()).min();
        let next = next.map(|at| at.since_start().max(self.now + Duration::from_micros(100)));
        if let Some(at) = next.filter(|at| node.alarm.is_none_or(|alarm| *at < alarm)) {
            node.alarm = Some(at);
            self.queue.plan(at, SimEvent::Wakes(who, node.life));
        }
    }

    fn deliver(&mut self, from: usize, output: election::Output) {
        let others = (0..NODES).filter(|who| *who != from);
        match output {
            election::Output::SendHello { hello, to } => {
                let (sender, is_unicast) = (mac(from), to.is_some());
                let input =
                    Rc::new(election::Input::HelloReceived { hello, mac: sender, is_unicast });
                for who in others.filter(|who| to.is_none_or(|to| to == mac(*who))) {
                    let life = self.nodes[who].life;
                    let event = SimEvent::Arrives(who, life, Rc::clone(&input));
                    self.plan(Duration::from_millis(1), event);
                }
            }
            election::Output::SendProbe { ip, to, .. } => {
                let answers = others.filter(|who| to.is_none_or(|to| to == mac(*who)));
                let answers: Vec<_> = answers.filter(|who| self.nodes[*who].installed).collect();
                for who in answers {
                    let answer =
                        election::Input::NeighborReceived { ip, mac: mac(who), gratuitous: false };
                    let life = self.nodes[from].life;
                    let event = SimEvent::Arrives(from, life, Rc::new(answer));
                    self.plan(Duration::from_millis(1), event);
                }
            }
            election::Output::SendPing { .. } | election::Output::Report(_) => {}
        }
    }

    fn owners(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|who| self.nodes[*who].installed)
    }

    fn judge(&mut self) -> Result<(), Violation> {
        if self.owners().count() < 2 {
            self.two_owners_since = None;
        } else {
            let since = *self.two_owners_since.get_or_insert(self.now);
            let overlap = self.now.saturating_sub(since);
            self.outcome.overlap = self.outcome.overlap.max(overlap);
            // Nodes without the note notice another Service only when they read it.
            let longest = match self.plot {
                Plot::ServiceReplaced | Plot::RestoredElsewhere => Duration::ZERO,
                Plot::Accidents | Plot::MixedVersions | Plot::Maintenance => LONGEST_OVERLAP,
            };
            if overlap > longest {
                return Err(self.violation(format!("two owners for {overlap:?}")));
            }
        }
        if matches!(self.plot, Plot::RestoredElsewhere | Plot::Maintenance) {
            let mut used = self.nodes.iter().filter_map(|node| node.uid.as_ref());
            if let Some(uid) = used.find(|uid| Some(*uid) != self.first_uid.as_ref()) {
                return Err(self.violation(format!("a node uses the identity {uid}")));
            }
        }
        if self.moved && self.plot == Plot::ServiceReplaced {
            return Err(self.violation("the address has moved".to_owned()));
        }
        Ok(())
    }
}
