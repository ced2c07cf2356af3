//! The first seeds of each simulation: few enough for a build without optimisation. runs.rs plays thousands, and checks the checkers.

use anyhow::{Context, Result};
use simulation::catalog::SIMULATIONS;
use std::ops::RangeInclusive;

/// Returns the first three, or the one in `SEED`.
fn seeds() -> Result<RangeInclusive<u64>> {
    let Ok(text) = std::env::var("SEED") else { return Ok(0..=2) };
    let seed = text.parse().with_context(|| format!("SEED={text} is not a number"))?;
    Ok(seed..=seed)
}

#[test]
fn simulations_of_the_soak_find_no_violation() -> Result<()> {
    for simulation in SIMULATIONS {
        for seed in seeds()? {
            (simulation.play)(seed).context(simulation.name)?;
        }
    }
    Ok(())
}
