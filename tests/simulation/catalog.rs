//! All simulations, and how many seeds of each a run plays.

use crate::forwarding::Ending;
use crate::{
    Violation, allocation, bgp, cloud, cluster_id, dhcp, dsr, edits, election, forwarding,
    overload, regrouping, segment,
};

/// The size of the run in CI; see [`Simulation::seeds`].
pub const CI_SIZE: u64 = 1_000;

/// A simulation with its usual circumstances.
#[derive(Debug, Clone, Copy)]
pub struct Simulation {
    /// For the variable `SIMULATION`.
    pub name: &'static str,
    /// A slow simulation plays fewer.
    seeds_in_ci: u64,
    /// Plays one seed.
    pub play: fn(u64) -> Result<(), Violation>,
}

impl Simulation {
    const fn new(
        name: &'static str,
        seeds_in_ci: u64,
        play: fn(u64) -> Result<(), Violation>,
    ) -> Self {
        Self { name, seeds_in_ci, play }
    }

    /// Returns how many seeds it plays in a run of `size`, which is the number of seeds of the simulation `election`.
    #[must_use]
    pub const fn seeds(&self, size: u64) -> u64 {
        size.saturating_mul(self.seeds_in_ci) / CI_SIZE
    }
}

const NAMED_POOLS: allocation::Circumstances =
    allocation::Circumstances { has_named_pools: true, ..allocation::Circumstances::USUAL };
const OTHER_PROGRAMS: allocation::Circumstances =
    allocation::Circumstances { has_other_programs: true, ..allocation::Circumstances::USUAL };

/// runs.rs plays each of them, too, and checks that its runs are not empty.
pub const SIMULATIONS: [Simulation; 27] = [
    Simulation::new("election", 1_000, |seed| election::run(seed).map(drop)),
    Simulation::new("segment", 200, |seed| {
        segment::run(seed, segment::Circumstances::USUAL).map(drop)
    }),
    Simulation::new("restarts", 50, |seed| {
        segment::run(seed, segment::Circumstances::RESTARTS).map(drop)
    }),
    Simulation::new("slow-restart", 50, |seed| {
        segment::run(seed, segment::Circumstances::SLOW_RESTART).map(drop)
    }),
    Simulation::new("raft", 200, |seed| {
        segment::run(seed, segment::Circumstances::STANDALONE).map(drop)
    }),
    Simulation::new("standby", 200, |seed| {
        segment::run(seed, segment::Circumstances::standby_cut(seed)).map(drop)
    }),
    Simulation::new("harmless", 200, |seed| {
        segment::run(seed, segment::Circumstances::HARMLESS).map(drop)
    }),
    Simulation::new("bad-cable", 50, |seed| {
        segment::run(seed, segment::Circumstances::BAD_CABLE).map(drop)
    }),
    Simulation::new("routed-restart", 50, |seed| {
        segment::run(seed, segment::Circumstances::ROUTED_RESTART).map(drop)
    }),
    Simulation::new("killed-owner", 50, |seed| {
        segment::run(seed, segment::Circumstances::KILLED_OWNER).map(drop)
    }),
    Simulation::new("overload", 10, |seed| {
        overload::run(seed, overload::Requests::Limited).map(drop)
    }),
    Simulation::new("regrouping", 25, |seed| regrouping::run(seed, regrouping::OldNodes::Upgraded)),
    Simulation::new("moves", 200, |seed| regrouping::moves::run(seed).map(drop)),
    Simulation::new("cloud", 100, |seed| cloud::run(seed, cloud::Circumstances::USUAL).map(drop)),
    Simulation::new("dsr", 200, |seed| dsr::run(seed, None).map(drop)),
    Simulation::new("edits", 100, |seed| edits::run(seed, edits::Circumstances::default())),
    Simulation::new("pool-edits", 10, |seed| edits::run(seed, edits::Circumstances::POOLS)),
    Simulation::new("allocation", 1_000, |seed| {
        allocation::run(seed, allocation::Circumstances::USUAL).map(drop)
    }),
    Simulation::new("service-edits", 250, allocation::edit_rounds::run),
    Simulation::new("restores", 100, allocation::edit_rounds::run_with_reports),
    Simulation::new("named-pools", 250, |seed| allocation::run(seed, NAMED_POOLS).map(drop)),
    Simulation::new("other-programs", 100, |seed| allocation::run(seed, OTHER_PROGRAMS).map(drop)),
    Simulation::new("bgp", 1_000, |seed| bgp::run(seed, bgp::Circumstances::USUAL).map(drop)),
    Simulation::new("cluster-id", 25, |seed| cluster_id::run(seed, true).map(drop)),
    Simulation::new("dhcp", 2_000, |seed| dhcp::run(seed, None)),
    Simulation::new("dhcp-networks", 500, dhcp::network_changes::run),
    Simulation::new("forwarding", 50, |seed| forwarding::run(seed, ending_of(seed)).map(drop)),
];

/// Returns how the run `seed` of the simulation `forwarding` ends.
#[must_use]
pub const fn ending_of(seed: u64) -> Ending {
    match seed % 50 {
        0 => Ending::DayPassed,
        1..10 => Ending::Filtered,
        10..25 => Ending::FilteredLater,
        _ => Ending::Closed,
    }
}
