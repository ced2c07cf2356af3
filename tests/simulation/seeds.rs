//! `seeds FILE`: plays SEEDS (100000) seeds of the simulations, on all processors. A seed that fails does not stop the others: all
//! failures are listed at the end. FILE has how far it has come; the next run goes on there, and plays the failed seeds first.
//! SIMULATION names a single one to play.
//!
//! `seeds --hash`: prints one hash over all that the elections on the segment do in SEEDS seeds.
//!
//! A program of its own, so that it can be optimised fully without compiling what the other tools need.

#![allow(clippy::print_stdout, reason = "it reports its progress")]

use anyhow::{Context, Result, anyhow, ensure};
use simulation::catalog::{SIMULATIONS, Simulation};
use simulation::segment;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::num::NonZero;
use std::panic::catch_unwind;
use std::thread::{self, ScopedJoinHandle};
use std::time::Instant;

/// What is played between two notes of the progress.
const BATCH_SIZE: u64 = 2_000;

/// Each failure with its seed.
type Failures = BTreeSet<(u64, String)>;

fn main() -> Result<()> {
    let path = std::env::args().nth(1).context("usage: seeds FILE | seeds --hash")?;
    let count = std::env::var("SEEDS").map_or(Ok(100_000), |text| text.parse()).context("SEEDS")?;
    if path == "--hash" {
        let hashes = in_parallel(&Vec::from_iter(0..count), segment::output_hash)?;
        println!("{:016x}", hashes.into_iter().fold(0, u64::wrapping_add));
        return Ok(());
    }
    let only = std::env::var("SIMULATION").ok();
    let mut simulations = SIMULATIONS.to_vec();
    simulations.retain(|(name, _)| only.as_ref().is_none_or(|only| only == name));
    let names = SIMULATIONS.map(|(name, _)| name).join(", ");
    ensure!(!simulations.is_empty(), "SIMULATION must be one of: {names}");
    // The progress of one says nothing about the others.
    let path = only.map_or(path.clone(), |name| format!("{path}.{name}"));
    let (mut done, failed_before): (u64, Failures) = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Default::default(),
        read => serde_json::from_str(&read?).with_context(|| format!("cannot read {path}"))?,
    };
    let again: BTreeSet<u64> = failed_before.into_iter().map(|(seed, _)| seed).collect();
    let mut failures = play_all(&simulations, &Vec::from_iter(again))?;
    while done < count {
        let (start, end) = (Instant::now(), count.min(done.saturating_add(BATCH_SIZE)));
        let new = play_all(&simulations, &Vec::from_iter(done..end))?;
        new.iter().for_each(|(_, failure)| println!("{failure}"));
        println!(
            "seeds {done} to {}: {} runs failed ({:.0?})",
            end - 1,
            new.len(),
            start.elapsed()
        );
        failures.extend(new);
        done = end;
        std::fs::write(&path, serde_json::to_string(&(done, &failures))?)?;
    }
    let lines: Vec<_> = failures.into_iter().map(|(_, failure)| failure).collect();
    ensure!(lines.is_empty(), "{} runs failed:\n{}", lines.len(), lines.join("\n"));
    simulations.iter().for_each(|(name, _)| println!("{name}: {done} seeds pass"));
    Ok(std::fs::remove_file(&path)?)
}

/// Plays each simulation with each of these seeds.
fn play_all(simulations: &[(&str, Simulation)], seeds: &[u64]) -> Result<Failures> {
    Ok(in_parallel(seeds, |seed| play(simulations, seed))?.into_iter().flatten().collect())
}

/// Calls `task` with each seed, on all processors. The results are in no particular order.
fn in_parallel<T: Send>(seeds: &[u64], task: impl Fn(u64) -> T + Copy + Send) -> Result<Vec<T>> {
    let workers = thread::available_parallelism().map_or(1, NonZero::get);
    thread::scope(|scope| {
        let threads: Vec<_> = (0..workers)
            .map(|part| seeds.iter().copied().skip(part).step_by(workers))
            .map(|seeds| scope.spawn(move || seeds.map(task).collect::<Vec<_>>()))
            .collect();
        let parts: Result<Vec<_>, _> = threads.into_iter().map(ScopedJoinHandle::join).collect();
        let parts = parts.map_err(|_| anyhow!("a thread panicked; its message is above"))?;
        Ok(parts.into_iter().flatten().collect())
    })
}

/// Returns the failures of `seed`.
fn play(simulations: &[(&str, Simulation)], seed: u64) -> Failures {
    let failures = simulations.iter().filter_map(|(name, simulation)| {
        let failure = match catch_unwind(|| simulation(seed)) {
            Ok(result) => result.err()?.to_string(),
            Err(_) => format!("seed {seed} panics (SEED={seed} shows it again)"),
        };
        Some((seed, format!("{name}: {failure}")))
    });
    failures.collect()
}
