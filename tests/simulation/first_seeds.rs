//! The first seeds of each simulation: few enough for a build without optimisation. runs.rs plays thousands, and checks the checkers.

use anyhow::{Context, Result};
use simulation::catalog::SIMULATIONS;
use simulation::{bgp, cluster_id, dhcp, forwarding};
use std::ops::RangeInclusive;

/// Returns the first three, or the one in `SEED`.
fn seeds() -> Result<RangeInclusive<u64>> {
    let Ok(text) = std::env::var("SEED") else { return Ok(0..=2) };
    let seed = text.parse().with_context(|| format!("SEED={text} is not a number"))?;
    Ok(seed..=seed)
}

#[test]
fn simulations_of_the_soak_find_no_violation() -> Result<()> {
    for (name, simulation) in SIMULATIONS {
        for seed in seeds()? {
            simulation(seed).context(name)?;
        }
    }
    Ok(())
}

#[test]
fn other_simulations_find_no_violation() -> Result<()> {
    for seed in seeds()? {
        bgp::run(seed, bgp::Circumstances::USUAL)?;
        cluster_id::run(seed, true)?;
        dhcp::run(seed, None)?;
        forwarding::run(seed, forwarding::Ending::Closed)?;
    }
    Ok(())
}
