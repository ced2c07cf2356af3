//! What a run is like: how many nodes, what is wanted of them, and what is to happen.

use crate::rng::Rng;
use announcer_core::model::vip_groups::RESTART_TIME;
use std::time::Duration;
use types::kubernetes::Role;

/// `count` milliseconds.
pub(super) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// What happens to the segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FaultPlan {
    /// Anything, any time.
    Trouble,
    /// Nothing, but that up to one frame in twenty is lost.
    Calm,
    /// One owner falls silent, in one way, once.
    Cut,
    /// The same owner's fault again and again.
    Repeating,
    /// Nodes come one after the other, and claims are to be spread over them evenly.
    Even,
}

/// Whether frames on one way overtake each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    /// They do not, as on a cable and through a switch.
    Kept,
    /// They do.
    Mixed,
}

/// What a run is like.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact by itself")]
pub(super) struct Scenario {
    pub(super) plot: FaultPlan,
    /// Nodes of the cluster.
    pub(super) nodes: usize,
    /// The hello interval of each.
    pub(super) intervals: Vec<Duration>,
    /// Whether there is a gateway, that answers ARP.
    pub(super) gateway: bool,
    /// Whether frames arrive in the order in which they left.
    pub(super) order: Order,
    /// Whether there are clients, that say something now and then.
    pub(super) clients: bool,
    /// Which kind of fault repeats.
    pub(super) repeated: usize,
    pub(super) claims: usize,
    /// Addresses of the first claim; all others have one or two.
    pub(super) group: usize,
    /// Whether claims are spread evenly.
    pub(super) spread: bool,
    /// Frames in a thousand that are lost without any fault.
    pub(super) loss: u64,
    /// The longest that a frame is under way, now and then.
    pub(super) jitter: Duration,
    /// The longest that the kernel takes for one address.
    pub(super) placing: Duration,
    /// The longest that a timer is late.
    pub(super) lateness: Duration,
    /// When trouble begins, and when it ends.
    pub(super) trouble: (Duration, Duration),
    /// How long it is watched after that.
    pub(super) quiet_period: Duration,
    /// How many faults there are.
    pub(super) faults: usize,
    /// How much each kind of fault is liked.
    pub(super) likings: Vec<usize>,
    /// What the addresses are for.
    pub(super) role: Role,
    /// How long the bond of a node may be silent.
    pub(super) bond_failover_time: Duration,
    /// Whether the interface of a node is a bridge.
    pub(super) has_bridges: bool,
    /// `vip_arp_max_rate`.
    pub(super) arp_cap: Option<usize>,
    /// The most ARP frames in a second that the switch takes from a node.
    pub(super) port_limit: Option<usize>,
    /// From when on claims prefer nodes, if they ever do.
    pub(super) preferred_from: Option<Duration>,
}

/// How long most runs are watched once nothing may move.
const QUIET_PERIOD: Duration = ms(5_000);
/// How many kinds of faults there are.
pub(super) const FAULTS: usize = 28;

/// How much [`Scenario::with_restarts`] likes each kind of fault: a restart, a kill, a lost port, a deaf and a mute node, a split.
const RESTART_FAULT_WEIGHTS: [(usize, usize); 6] =
    [(5, 8), (0, 1), (7, 2), (8, 1), (9, 1), (10, 3)];

impl Scenario {
    pub(super) fn new(rng: &mut Rng) -> Self {
        let plot = match rng.between(0, 199) {
            0..=143 => FaultPlan::Trouble,
            144..=167 => FaultPlan::Calm,
            168..=191 => FaultPlan::Cut,
            192..=198 => FaultPlan::Repeating,
            _ => FaultPlan::Even,
        };
        let nodes = count_nodes(rng, plot);
        let mut scene = Self {
            plot,
            nodes,
            intervals: intervals(rng, nodes, plot),
            gateway: !rng.one_in(4),
            order: match plot {
                FaultPlan::Trouble if rng.one_in(2) => Order::Mixed,
                _ => Order::Kept,
            },
            clients: rng.one_in(2),
            repeated: [4, 7, 9, 14].get(rng.between(0, 3)).copied().unwrap_or(9),
            claims: count_claims(rng, nodes),
            group: if rng.one_in(4) { rng.between(3, 12) } else { rng.between(1, 2) },
            spread: rng.one_in(2),
            loss: 0,
            jitter: ms(1),
            placing: Duration::from_micros(200),
            lateness: Duration::from_micros(200),
            trouble: (ms(3_000), ms(3_000)),
            quiet_period: QUIET_PERIOD,
            faults: 0,
            likings: vec![1; FAULTS],
            role: Role::Services,
            bond_failover_time: Duration::ZERO,
            has_bridges: false,
            arp_cap: None,
            port_limit: None,
            preferred_from: None,
        };
        scene.direct(rng);
        if !scene.spread && rng.one_in(3) {
            scene.role = Role::ControlPlane;
        }
        scene
    }

    /// The same nodes, whose processes restart while the segment is split; in two runs of three, 15 to 30 % of the frames are
    /// lost.
    pub(super) fn with_restarts(mut self, rng: &mut Rng) -> Self {
        (self.plot, self.quiet_period) = (FaultPlan::Trouble, QUIET_PERIOD);
        self.direct_trouble(rng);
        self.loss = restart_loss(rng);
        for (kind, liking) in self.likings.iter_mut().enumerate() {
            *liking = RESTART_FAULT_WEIGHTS
                .iter()
                .find(|entry| entry.0 == kind)
                .map_or(0, |entry| entry.1);
        }
        self
    }

    /// A few of the same nodes with one claim, at the same losses, for as long as a restart may last.
    pub(super) fn with_slow_restart(self, rng: &mut Rng) -> Self {
        let mut scene = self.with_standby();
        scene.plot = FaultPlan::Trouble;
        scene.trouble = (ms(3_000), ms(3_000) + RESTART_TIME);
        scene.faults = 0;
        scene.loss = restart_loss(rng);
        scene
    }

    /// Fills in what the plot decides.
    fn direct(&mut self, rng: &mut Rng) {
        let lossy = rng.one_in(2);
        match self.plot {
            FaultPlan::Trouble => self.direct_trouble(rng),
            FaultPlan::Calm => {
                self.loss = if lossy { rng.next() % 51 } else { 0 };
                self.jitter = ms([1, 3, 5].get(rng.between(0, 2)).copied().unwrap_or(1));
                self.trouble = (ms(5_000), ms(5_000));
                self.quiet_period = if self.nodes > 10 { ms(4_000) } else { ms(12_000) };
            }
            FaultPlan::Cut => {
                // Where nobody is left to be heard, the Lease has to lapse.
                let lonely = self.nodes == 2 && !self.gateway;
                self.trouble = (ms(3_000), ms(if lonely { 12_000 } else { 5_500 }));
                self.faults = 1;
            }
            FaultPlan::Repeating => {
                self.trouble = (ms(3_000), ms(53_000));
                self.loss = if lossy { rng.next() % 301 } else { 0 };
            }
            FaultPlan::Even => {
                self.spread = true;
                self.claims = self.nodes * rng.between(10, 15);
                self.quiet_period = ms(60_000) + ms(10_000);
            }
        }
    }

    fn direct_trouble(&mut self, rng: &mut Rng) {
        let begin = ms(500) + rng.time(ms(3_000));
        let lengths = if self.nodes > 10 { (2_000, 4_000) } else { (4_000, 18_000) };
        let length = ms(lengths.0) + rng.time(ms(lengths.1 - lengths.0));
        self.trouble = (begin, begin + length);
        self.faults = if rng.one_in(3) { rng.between(1, 3) } else { rng.between(4, 20) };
        self.loss = match rng.between(0, 9) {
            0..=5 => 0,
            6..=7 => rng.next() % 51,
            _ => rng.next() % 301,
        };
        self.jitter = ms([1, 1, 3, 8].get(rng.between(0, 3)).copied().unwrap_or(1));
        if rng.one_in(5) {
            self.placing = ms(10);
        }
        if rng.one_in(5) {
            self.lateness = ms(8);
        }
        for liking in &mut self.likings {
            *liking = rng.between(0, 3).pow(2);
        }
    }
}

/// None, or in two runs of three 15 to 30 %.
fn restart_loss(rng: &mut Rng) -> u64 {
    if rng.one_in(3) { 0 } else { 150 + rng.next() % 151 }
}

/// Mostly a few.
fn count_nodes(rng: &mut Rng, plot: FaultPlan) -> usize {
    match (plot, rng.between(0, 399)) {
        (FaultPlan::Even, _) => rng.between(2, 4),
        (FaultPlan::Trouble | FaultPlan::Calm, 0) => rng.between(20, 50),
        (FaultPlan::Trouble | FaultPlan::Calm, 1..=8) => rng.between(7, 15),
        (FaultPlan::Trouble, 9..=16) => 1,
        (_, 17..=99) => rng.between(4, 6),
        _ => rng.between(2, 4),
    }
}

/// Mostly few.
fn count_claims(rng: &mut Rng, nodes: usize) -> usize {
    match rng.between(0, 39) {
        0 => rng.between(20, 60),
        1..=5 => rng.between(4, 12),
        _ if nodes > 10 => rng.between(1, 10),
        _ => rng.between(1, 3),
    }
}

/// Mostly all the same, and mostly the default.
fn intervals(rng: &mut Rng, nodes: usize, plot: FaultPlan) -> Vec<Duration> {
    let mut any = || match rng.between(0, 9) {
        0 if nodes <= 6 => ms(10),
        1..=2 => ms(200),
        _ => ms(50),
    };
    // Evenness takes more than a minute to come, whatever the interval is.
    let same = if plot == FaultPlan::Even { ms(200) } else { any() };
    let mixed = plot == FaultPlan::Trouble && nodes > 1 && any() == ms(200);
    (0..nodes).map(|_| if mixed { any() } else { same }).collect()
}
