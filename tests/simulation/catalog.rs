//! The simulations that `make soak` plays.

use crate::{Violation, allocation, cloud, dsr, edits, election, regrouping, segment};

/// Plays one seed.
pub type Simulation = fn(u64) -> Result<(), Violation>;

const NAMED_POOLS: allocation::Circumstances =
    allocation::Circumstances { has_named_pools: true, ..allocation::Circumstances::USUAL };
const OTHER_PROGRAMS: allocation::Circumstances =
    allocation::Circumstances { has_other_programs: true, ..allocation::Circumstances::USUAL };

/// Each with its name for the variable `SIMULATION`.
pub const SIMULATIONS: [(&str, Simulation); 20] = [
    ("election", |seed| election::run(seed).map(drop)),
    ("segment", |seed| segment::run(seed, segment::Circumstances::USUAL).map(drop)),
    ("restarts", |seed| segment::run(seed, segment::Circumstances::RESTARTS).map(drop)),
    ("slow-restart", |seed| segment::run(seed, segment::Circumstances::SLOW_RESTART).map(drop)),
    ("raft", |seed| segment::run(seed, segment::Circumstances::STANDALONE).map(drop)),
    ("standby", |seed| segment::run(seed, segment::Circumstances::standby_cut(seed)).map(drop)),
    ("harmless", |seed| segment::run(seed, segment::Circumstances::HARMLESS).map(drop)),
    ("bad-cable", |seed| segment::run(seed, segment::Circumstances::BAD_CABLE).map(drop)),
    ("routed-restart", |seed| segment::run(seed, segment::Circumstances::ROUTED_RESTART).map(drop)),
    ("killed-owner", |seed| segment::run(seed, segment::Circumstances::KILLED_OWNER).map(drop)),
    ("regrouping", |seed| regrouping::run(seed, regrouping::OldNodes::Upgraded)),
    ("moves", |seed| regrouping::moves::run(seed).map(drop)),
    ("cloud", |seed| cloud::run(seed, cloud::Circumstances::USUAL).map(drop)),
    ("dsr", |seed| dsr::run(seed, None).map(drop)),
    ("edits", |seed| edits::run(seed, edits::Circumstances::default())),
    ("pool-edits", |seed| edits::run(seed, edits::Circumstances::POOLS)),
    ("allocation", |seed| allocation::run(seed, allocation::Circumstances::USUAL).map(drop)),
    ("service-edits", allocation::edit_rounds::run),
    ("named-pools", |seed| allocation::run(seed, NAMED_POOLS).map(drop)),
    ("other-programs", |seed| allocation::run(seed, OTHER_PROGRAMS).map(drop)),
];
