//! Programs against a modelled API server, on a clock that is a counter. One seed, one run.
//!
//! ```text
//!  seed --> Rng --> delays, losses, refusals, pauses, outages
//!                          |
//!  EventQueue --> what happens next --> the real machines and the real world --> what they want --> EventQueue
//! ```
//!
//! [`election`]: candidates for one Lease. [`allocation`]: cloud providers that are elected, watch, and give addresses.
//! [`segment`]: nodes that agree who answers for what. [`cluster_id`]: nodes that agree in which cluster they are. [`bgp`]:
//! two speakers that tell each other routes. [`forwarding`]: nodes that keep connections while their address moves.
//! [`dhcp`]: leases that move between nodes. [`cloud`]: addresses that are reserved and moved by the API of a cloud.
//! [`edits`]: static, leased, shared and mapped Services that are edited. [`dsr`]: nodes that share one address.
//! [`regrouping`]: nodes that put an address into different groups for a while. [`overload`]: up to 250 nodes that are short of
//! CPU time.

pub mod allocation;
pub mod bgp;
pub mod candidate;
pub mod catalog;
pub mod cloud;
pub mod cluster_id;
pub mod dhcp;
pub mod dsr;
pub mod edits;
pub mod election;
pub mod event_queue;
pub mod forwarding;
pub mod lease_store;
pub mod overload;
pub mod regrouping;
pub mod rng;
pub mod segment;

use std::fmt;
use std::time::Duration;

/// What went wrong, and in which run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The seed that shows it again.
    pub seed: u64,
    /// When, since the beginning of the run.
    pub at: Duration,
    /// What.
    pub sentence: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "seed {}, after {:?}: {} (SEED={} shows it again)",
            self.seed, self.at, self.sentence, self.seed
        )
    }
}

impl std::error::Error for Violation {}
