//! Nodes on one Ethernet segment that agree who answers for what, through everything that can happen to a segment.
//!
//! ```text
//!  Node x 1..50                                              Api
//!    Process                                                   candidacies --> Wanted, late, stale, or not at all
//!      Segment (real) <-- hellos, answers, frames              records <-----> each owner, once a second
//!      places addresses, one by one
//!    Kernel                        Network
//!      addresses, fence  <-------> delay, loss, order, splits, deaf and mute hosts, switches that answer for others
//!                                  gateway, stranger, a clone of a node
//!         |
//!       OwnershipChecker: who would answer an ARP request now, for each claim, all the time
//! ```
//!
//! What must hold is stated in `time_limits`, with the reason of each bound:
//!
//! 1. two nodes whose processes run and hear each other never both answer for longer than a hello interval and its way;
//!    where one of them stands still, never longer than the fence; where one restarts, never longer
//!    than until an announcement of the other arrives;
//! 2. while a node that may have a claim hears somebody, the claim has an answer, but for the deadline, the steps of the
//!    ranks and the fence;
//! 3. where nothing fails and up to 5 % of the frames are lost, nothing moves; a fault that repeats moves a claim less
//!    and less often;
//! 4. once faults end, every claim has one owner within two seconds, and nothing moves after that;
//! 5. the recorded epoch never goes back, and the owner gets itself recorded;
//! 6. a standby that was cut off and comes back takes nothing from the owner, with hellos and without;
//! 7. no node sends more ARP or NDP than its budget;
//! 8. no address leaves an owner that can serve it, and it leaves one that has lost the API or etcd alone;
//! 9. a claim goes to a preferred node after a minute, not sooner, and stays there;
//! 10. a bad cable is reported for its own paths alone, and a standby behind it takes nothing;
//! 11. a routed group waits for the next process of its owner, and moves before the routers drop its route;
//! 12. a killed owner that does not serve is replaced early, but only if its fence yields;
//!
//! and claims that are to be spread are spread evenly in the end.

mod api;
mod arp_limit;
mod bad_cable;
mod bounds_table;
mod faults;
mod final_invariants;
mod harmless;
mod host;
mod killed_owner;
mod network;
mod output_hash;
mod ownership_checker;
mod preferred_nodes;
mod process;
mod raft;
mod routed_restart;
mod scenario;
mod standby;
mod time_limits;
mod vips;

pub use bounds_table::bounds_table;
pub use output_hash::output_hash;

use super::Violation;
use super::event_queue::EventQueue;
use super::rng::Rng;
use announcer_core::election::fence_time::fence_time;
use announcer_core::model::hello::Hello;
use api::{Api, Claim};
use host::Node;
use network::{Frame, Hosts, Network, only};
use ownership_checker::OwnershipChecker;
use process::ms_between;
use scenario::{FaultPlan, Scenario, ms};
use std::hash::DefaultHasher;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;
use time_limits::SAMPLE_INTERVAL;
use types::kubernetes::NodeName;

/// What is taken for granted about everything outside of the machine; each can be taken away to see what breaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Circumstances {
    /// Whether a kernel stops to answer when its process has been silent for as long as the fence lasts.
    pub fences: bool,
    /// Whether kernels answer the questions of who is about to take a claim.
    pub kernels_answer: bool,
    /// Whether what a process owns is put onto its interface, and taken off.
    pub places: bool,
    /// Time between announcements of an address that has been there for long, where there are few.
    pub announcement_interval: Duration,
    /// What records the owner.
    pub records: Records,
    /// Which faults happen.
    pub faults: FaultMix,
    /// Whether claims prefer nodes.
    pub preferences: Preferences,
    /// The fence times of the nodes.
    pub fence_times: FenceTimes,
}

/// The fence times of the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FenceTimes {
    /// All have the short one, as with a load balancer.
    Short,
    /// All have the long one. In every third run each other node has the short one, as while a load balancer is added.
    /// In another third each other node has a fence that does not yield, as on Linux before 5.4.
    Drawn,
}

/// Whether claims of Services in a cluster prefer nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preferences {
    /// In no run. Seeds that have shown a fault without them are played like this.
    Never,
    /// In some runs.
    Drawn,
    /// In the same runs, but nodes are not told. The checks have to fail then.
    Untold,
}

/// Which faults happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultMix {
    /// Any, or none.
    All,
    /// Restarts, on a segment that splits or loses much: among all faults these seldom meet.
    Restarts,
    /// The owner restarts slowly, and is cut off for a while meanwhile. So its kernel comes back
    /// beside a new owner, whose announcements alone can silence it.
    SlowRestart,
    /// Faults that leave the owner able to serve, and then one that does not.
    Harmless,
    /// The cable of one node loses many frames, or those of all nodes do.
    BadCable,
    /// The owner of a group that only BGP announces restarts, or does not come back.
    RoutedRestart,
    /// The owner is killed together with what it serves.
    KilledOwner,
    /// A node that owns nothing is cut off from everything, and comes back.
    StandbyCut {
        /// Whether hellos ever arrive; if not, the records decide.
        has_hellos: bool,
    },
}

/// What records the owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Records {
    /// Leases in the API server.
    Leases,
    /// The raft group of peers outside a cluster.
    Raft,
}

impl Circumstances {
    /// Everything does what it should.
    pub const USUAL: Self = Self {
        fences: true,
        kernels_answer: true,
        places: true,
        announcement_interval: Duration::from_secs(3),
        records: Records::Leases,
        faults: FaultMix::All,
        preferences: Preferences::Drawn,
        fence_times: FenceTimes::Drawn,
    };
    /// The same outside a cluster.
    pub const STANDALONE: Self = Self { records: Records::Raft, ..Self::USUAL };
    /// Processes restart on a bad segment.
    pub const RESTARTS: Self = Self { faults: FaultMix::Restarts, ..Self::USUAL };
    /// The kernel of a restarting owner comes back from a split.
    pub const SLOW_RESTART: Self = Self { faults: FaultMix::SlowRestart, ..Self::USUAL };
    /// Bonds, bridges and switches, and nodes without the API or etcd.
    pub const HARMLESS: Self = Self { faults: FaultMix::Harmless, ..Self::USUAL };

    /// Cables lose frames.
    pub const BAD_CABLE: Self =
        Self { faults: FaultMix::BadCable, preferences: Preferences::Never, ..Self::USUAL };

    /// The routers keep the route of a restarting owner.
    pub const ROUTED_RESTART: Self = Self { faults: FaultMix::RoutedRestart, ..Self::BAD_CABLE };

    /// The kernel of the owner answers, and refuses connections.
    pub const KILLED_OWNER: Self = Self { faults: FaultMix::KilledOwner, ..Self::BAD_CABLE };

    /// A standby is cut off. Seeds take turns with Leases and raft, with hellos and without.
    #[must_use]
    pub const fn standby_cut(seed: u64) -> Self {
        let usual = if seed.is_multiple_of(2) { Self::USUAL } else { Self::STANDALONE };
        Self { faults: FaultMix::StandbyCut { has_hellos: seed % 4 < 2 }, ..usual }
    }

    /// The same without preferred nodes and with short fence times, as the seeds were played that have shown a fault.
    #[must_use]
    pub const fn for_regressions(self) -> Self {
        Self { preferences: Preferences::Never, fence_times: FenceTimes::Short, ..self }
    }

    fn is_routed(self) -> bool {
        self.faults == FaultMix::RoutedRestart
    }

    fn has_hellos(self) -> bool {
        self.faults != FaultMix::StandbyCut { has_hellos: false }
    }
}

/// How often claims were taken, by cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Moves {
    /// Nobody had it.
    pub free: usize,
    /// The owner was silent.
    pub silence: usize,
    /// The owner asked for it.
    pub given: usize,
    /// The owner let it go.
    pub released: usize,
    /// The record had lapsed.
    pub lapsed: usize,
    /// The process before had it, and its kernel went on answering.
    pub restarted: usize,
    /// Of those that the owner asked for: it went to a preferred node, after all faults.
    pub preferred: usize,
}

/// What a run was like.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Outcome {
    /// How often claims were taken.
    pub moves: Moves,
    /// How often the connections to a control-plane address were reset.
    pub resets: usize,
    /// Hellos that were sent.
    pub hellos: usize,
    /// The longest that nobody answered after the one fault of a quiet segment, where the owner's silence is seen.
    pub gap: Duration,
    /// The longest that two answered that ran and heard each other, where no hello was lost at random.
    pub overlap: Duration,
    /// The longest that an owner answered beside the kernel of a process that restarts.
    pub restart_overlap: Duration,
}

impl Outcome {
    /// Both together.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        let (one, two) = (self.moves, other.moves);
        Self {
            moves: Moves {
                free: one.free + two.free,
                silence: one.silence + two.silence,
                given: one.given + two.given,
                released: one.released + two.released,
                lapsed: one.lapsed + two.lapsed,
                restarted: one.restarted + two.restarted,
                preferred: one.preferred + two.preferred,
            },
            resets: self.resets + other.resets,
            hellos: self.hellos + other.hellos,
            gap: self.gap.max(other.gap),
            overlap: self.overlap.max(other.overlap),
            restart_overlap: self.restart_overlap.max(other.restart_overlap),
        }
    }
}

#[derive(Debug)]
enum SimEvent {
    /// A frame reaches a host.
    Arrives(usize, Rc<Frame>),
    /// The alarm of this process of a node.
    Wake(usize, u64),
    /// The process looks at what is new.
    Looks(usize, u64),
    /// A process that stood still may go on.
    Resumes(usize),
    /// The thread that places addresses goes on.
    Places(usize, u64),
    /// Announcements are due.
    Announces(usize),
    /// A node checks the API or etcd.
    ChecksAccess(usize),
    /// Lifetimes are renewed, or end.
    Renews(usize),
    /// A node is told what is wanted.
    Sync(usize),
    /// A node writes and reads records.
    Records(usize, u64),
    /// Claims get preferred nodes.
    Prefers,
    /// A fault.
    Fault,
    /// The one fault of this run.
    Cut,
    /// The fault that repeats.
    Repeats,
    /// A fault of the network ends.
    Mends(u64),
    SwitchesForget,
    ApiReturns(usize),
    CarrierReturns(usize),
    Thaws(usize),
    PowersOn(usize),
    /// The same, once nothing fails any more.
    Revives(usize),
    PowersOff(usize),
    /// A process starts where there is none.
    Starts(usize),
    /// A process that was leaving ends.
    Gone(usize, u64),
    /// A busy node.
    Pauses(usize, Duration),
    StrangerGoes(IpAddr),
    PeerRenews(usize, Duration),
    OthersSpeak,
    /// Who would answer?
    Look,
}

/// One run.
struct Run {
    seed: u64,
    circumstances: Circumstances,
    now: Duration,
    queue: EventQueue<SimEvent>,
    rng: Rng,
    scene: Scenario,
    network: Network,
    /// Frames in a thousand that are lost at random now.
    loss: u64,
    nodes: Vec<Node>,
    /// Nodes that are switched on.
    present: Hosts,
    claims: Vec<Claim>,
    api: Api,
    log: raft::Log,
    judge: OwnershipChecker,
    /// When the clone was there last; later by the time for which the clock of the node with its name has stood still since.
    cloned_at: Option<Duration>,
    /// How often the repeated fault has happened.
    repeated: usize,
    /// How much longer peace takes to come, because of what is remembered.
    extra_settle_time: Duration,
    outcome: Outcome,
    /// What has gone wrong first.
    found: Option<Violation>,
    trace: Option<Vec<String>>,
    /// Set only by [`output_hash`].
    hasher: Option<DefaultHasher>,
}

/// Plays the run that `seed` stands for.
///
/// # Errors
/// Something happened that must not.
pub fn run(seed: u64, circumstances: Circumstances) -> Result<Outcome, Violation> {
    Run::new(seed, circumstances, None).play_all()
}

/// The same, and the story of it.
pub fn tell(seed: u64, circumstances: Circumstances) -> (Vec<String>, Result<Outcome, Violation>) {
    let mut run = Run::new(seed, circumstances, Some(Vec::new()));
    let result = run.play_all();
    (run.trace.unwrap_or_default(), result)
}

impl Run {
    fn new(seed: u64, circumstances: Circumstances, trace: Option<Vec<String>>) -> Self {
        let mut rng = Rng::new(seed);
        let scene = match circumstances.records {
            Records::Leases => Scenario::new(&mut rng),
            Records::Raft => Scenario::new(&mut rng).without_cluster(),
        };
        let scene = match circumstances.faults {
            FaultMix::All => scene,
            FaultMix::Restarts => scene.with_restarts(&mut rng),
            FaultMix::SlowRestart => scene.with_slow_restart(&mut rng),
            FaultMix::Harmless => scene.with_switch(&mut rng),
            FaultMix::StandbyCut { .. } => scene.with_standby(),
            FaultMix::BadCable | FaultMix::KilledOwner | FaultMix::RoutedRestart => {
                scene.with_three_nodes_or_more()
            }
        };
        let mut scene = scene.with_preferences(seed, circumstances);
        let name = |who: usize| NodeName(format!("n{who}"));
        let mut nodes: Vec<_> = scene
            .intervals
            .iter()
            .enumerate()
            .collect::<Vec<_>>()
            .into_iter()
            .map(|(who, interval)| Node::new(who, name(who), *interval))
            .collect();
        // The last is a clone of the first, and seldom there.
        nodes.push(Node::new(scene.nodes, name(0), ms(50)));
        for (who, node) in nodes.iter_mut().enumerate() {
            let is_old = seed % 3 == 1 && who % 2 == 1;
            if circumstances.fence_times == FenceTimes::Drawn && !is_old {
                node.fence_time = fence_time(node.interval);
                let has_old_kernel = seed % 3 == 2 && who % 2 == 1;
                node.kernel.yields_at = (!has_old_kernel).then_some(Duration::ZERO);
            }
        }
        if scene.plot == FaultPlan::Cut && circumstances.fence_times == FenceTimes::Drawn {
            // The takeover after the fence has to be seen.
            scene.trouble.1 += ms(3_500);
        }
        let claims = (0..scene.claims).map(|number| {
            let addresses = if number == 0 { scene.group } else { 1 + number % 2 };
            Claim::new(number, addresses, scene.role)
        });
        Self {
            seed,
            circumstances,
            now: Duration::ZERO,
            queue: EventQueue::default(),
            rng,
            network: Network::default(),
            loss: scene.loss,
            nodes,
            present: 0,
            claims: claims.collect(),
            api: Api::default(),
            log: raft::Log::default(),
            judge: OwnershipChecker::new(scene.claims),
            scene,
            cloned_at: None,
            repeated: 0,
            extra_settle_time: Duration::ZERO,
            outcome: Outcome::default(),
            found: None,
            trace,
            hasher: None,
        }
    }

    fn play_all(&mut self) -> Result<Outcome, Violation> {
        let scene = self.scene.clone();
        self.note(|| format!("{scene:?}"));
        self.change();
        let dawn = if self.scene.plot == FaultPlan::Even { 3_000 } else { 300 };
        for who in 0..self.scene.nodes {
            let delay = ms_between(&mut self.rng, 0, dawn);
            self.plan(delay, SimEvent::PowersOn(who));
            self.plan(delay, SimEvent::Renews(who));
        }
        self.plan(ms(1), SimEvent::OthersSpeak);
        // A harmless run first finds its owner, which has to be among the preferred nodes.
        if let Some(at) = self.scene.preferred_from
            && self.circumstances.faults != FaultMix::Harmless
        {
            self.plan(at, SimEvent::Prefers);
        }
        // The bounds are those of a segment that carries hellos, and of addresses that kernels answer for.
        if self.circumstances.has_hellos() && !self.circumstances.is_routed() {
            self.plan(SAMPLE_INTERVAL, SimEvent::Look);
        }
        let (begin, end) = self.scene.trouble;
        self.play(begin)?;
        if matches!(self.circumstances.faults, FaultMix::StandbyCut { .. }) {
            return self.cut_standby().map(|()| self.outcome);
        }
        if self.circumstances.faults == FaultMix::Harmless {
            return self.play_harmless_faults().map(|()| self.outcome);
        }
        if self.circumstances.faults == FaultMix::BadCable {
            return self.play_bad_cable().map(|()| self.outcome);
        }
        if self.circumstances.faults == FaultMix::KilledOwner {
            return self.play_killed_owner().map(|()| self.outcome);
        }
        if self.circumstances.is_routed() {
            return self.play_routed_restart().map(|()| self.outcome);
        }
        if self.circumstances.faults == FaultMix::SlowRestart {
            self.restart_and_cut_off_owner()?;
        }
        match self.scene.plot {
            FaultPlan::Trouble => {
                for _ in 0..self.scene.faults {
                    let delay = self.rng.time(end.saturating_sub(begin));
                    self.plan(delay, SimEvent::Fault);
                }
            }
            FaultPlan::Cut => self.plan(self.rng.clone().time(ms(300)), SimEvent::Cut),
            FaultPlan::Repeating => self.plan(ms(1), SimEvent::Repeats),
            FaultPlan::Calm | FaultPlan::Even => {}
        }
        self.play(end)?;
        if !matches!(self.scene.plot, FaultPlan::Calm | FaultPlan::Even) {
            self.heal();
        }
        self.check_peace()?;
        Ok(self.outcome)
    }

    fn plan(&mut self, delay: Duration, what: SimEvent) {
        self.queue.plan(self.now + delay, what);
    }

    /// Whether faults still happen.
    fn in_trouble(&self) -> bool {
        self.now < self.scene.trouble.1
    }

    /// Whether a node is switched on.
    const fn is_present(&self, who: usize) -> bool {
        self.present & only(who) != 0
    }

    fn play(&mut self, until: Duration) -> Result<(), Violation> {
        while let Some((at, what)) = self.queue.next(until) {
            self.now = at;
            self.happen(what);
            if let Some(violation) = self.found.take() {
                return Err(violation);
            }
        }
        self.now = until;
        Ok(())
    }

    fn happen(&mut self, what: SimEvent) {
        match what {
            SimEvent::Arrives(to, frame) => self.arrive(to, &frame),
            SimEvent::Wake(who, life) => self.wake(who, life),
            SimEvent::Looks(who, life) if self.life_of(who) == life => self.step(who),
            SimEvent::Looks(..) => {}
            SimEvent::Resumes(who) => self.resume(who),
            SimEvent::Places(who, life) => self.place(who, life),
            SimEvent::Announces(who) => self.announce_if_due(who),
            SimEvent::ChecksAccess(who) => self.check_access(who),
            SimEvent::Renews(who) => self.renew(who),
            SimEvent::Sync(who) => self.sync(who),
            SimEvent::Records(who, life) => match self.circumstances.records {
                Records::Leases => self.record(who, life),
                Records::Raft => self.replicate(who, life),
            },
            SimEvent::OthersSpeak => self.others_speak(),
            SimEvent::Look => {
                self.look();
                self.plan(SAMPLE_INTERVAL, SimEvent::Look);
            }
            fault => self.disturb(fault),
        }
    }

    /// A fault begins or ends.
    fn disturb(&mut self, what: SimEvent) {
        self.judge.disturbed = self.now;
        match what {
            SimEvent::Fault => self.fault(),
            SimEvent::Prefers => self.draw_preferred_nodes(None),
            SimEvent::Cut => self.cut_owner(),
            SimEvent::Repeats => self.repeat(),
            SimEvent::Mends(number) => {
                self.network.end(number);
                self.note(|| format!("mended: {number}"));
            }
            SimEvent::SwitchesForget => self.network.suppressing = false,
            SimEvent::ApiReturns(who) => {
                self.api.away = false;
                if let Some(node) = self.nodes.get_mut(who) {
                    node.api = true;
                }
            }
            SimEvent::CarrierReturns(who) => self.set_carrier(who, true),
            SimEvent::Thaws(who) => self.thaw(who),
            SimEvent::PowersOn(who) if self.in_trouble() => self.power_on(who),
            SimEvent::Revives(who) => self.power_on(who),
            SimEvent::PowersOff(who) => self.power_off(who),
            SimEvent::Starts(who) if self.in_trouble() => self.start_if_none(who),
            SimEvent::Gone(who, life) if self.life_of(who) == life => self.stop(who),
            SimEvent::Pauses(who, length) => self.pause_shortly(who, length),
            SimEvent::StrangerGoes(ip) => {
                self.network.strangers.remove(&ip);
            }
            SimEvent::PeerRenews(claim, until) => self.peer_renews(claim, until),
            _ => {}
        }
    }

    /// A hello must be one that can be sent.
    fn check_hello(&mut self, who: usize, hello: &Hello) {
        let sizes = (hello.macs.len(), hello.recent_senders.len(), hello.statements.len());
        if sizes.0 > 16
            || sizes.1 > 64
            || sizes.2 > announcer_core::model::hello::STATEMENTS_PER_HELLO
        {
            self.wrong(format!("n{who} sends a hello that is too long: {sizes:?}"));
        }
    }

    /// Keeps what has gone wrong, if it is the first.
    fn wrong(&mut self, sentence: String) {
        if self.found.is_none() {
            self.note(|| format!("WRONG {sentence}"));
            self.found = Some(self.violation(sentence));
        }
    }

    fn violation(&self, sentence: String) -> Violation {
        Violation { seed: self.seed, at: self.now, sentence }
    }

    /// Writes down what happens, for a person who reads the story of the run.
    fn note(&mut self, sentence: impl FnOnce() -> String) {
        let now = self.now;
        if let Some(trace) = &mut self.trace {
            trace.push(format!("{:>10.4}  {}", now.as_secs_f64(), sentence()));
        }
    }
}
