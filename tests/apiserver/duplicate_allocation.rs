//! Two providers, one of them stopped again and again. The whole count is played by `make soak`.

use anyhow::{Context, Result};
use tests::provider_ha::{Replicas, Round};

/// A share of what `make soak` plays.
const ROUNDS: u64 = 12;
const SEED: u64 = 1;

#[tokio::test]
async fn killed_and_paused_providers_duplicate_and_lose_no_address() -> Result<()> {
    let mut replicas = Replicas::start().await?;
    for number in 0..ROUNDS {
        let round = Round::of(SEED + number);
        let played = replicas.play(&round).await;
        played.with_context(|| format!("round {number} of seed {SEED}: {round}"))?;
    }
    replicas.nothing_is_lost().await
}
