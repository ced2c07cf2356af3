//! `seeds FILE`: plays the simulations, on all processors. SEEDS (100000) is the size of the run, of which a slow simulation plays
//! only a part (catalog.rs). A seed that fails does not stop the others: all failures are listed at the end. FILE has how far it has
//! come; the next run goes on there, and plays the failed seeds first. SIMULATION names a single one to play, and SEEDS is then the
//! number of its seeds.
//!
//! `seeds --after-ci FILE`: the same with the seeds that follow those of CI. SEEDS is always the size of the run.
//!
//! `seeds --hash`: prints one hash over all that the elections on the segment do in SEEDS seeds.
//!
//! A program of its own, so that it can be optimised fully without compiling what the other tools need.

#![allow(clippy::print_stdout, reason = "it reports its progress")]

use anyhow::{Context, Result, anyhow, bail, ensure};
use simulation::catalog::{CI_SIZE, SIMULATIONS, Simulation};
use simulation::segment;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::num::NonZero;
use std::ops::Range;
use std::panic::catch_unwind;
use std::thread::{self, ScopedJoinHandle};
use std::time::Instant;

/// The size of a run without SEEDS.
const SOAK_SIZE: u64 = 100_000;
/// What is played between two notes of the progress.
const BATCH_SIZE: u64 = 2_000;

/// Each failure with its seed.
type Failures = BTreeSet<(u64, String)>;

/// One seed of one simulation.
type Run = (Simulation, u64);

fn main() -> Result<()> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let asked =
        std::env::var("SEEDS").ok().map(|text| text.parse()).transpose().context("SEEDS")?;
    let count = asked.unwrap_or(SOAK_SIZE);
    let only = std::env::var("SIMULATION").ok().map(|name| simulation_called(&name)).transpose()?;
    match Vec::from_iter(arguments.iter().map(String::as_str)).as_slice() {
        ["--hash"] => {
            let hashes = in_parallel(&Vec::from_iter(0..count), segment::output_hash)?;
            println!("{:016x}", hashes.into_iter().fold(0, u64::wrapping_add));
            Ok(())
        }
        ["--after-ci", path] => play_range(path, only, CI_SIZE..count, Simulation::seeds),
        [path] => match only {
            Some(simulation) => {
                let count = asked.unwrap_or(simulation.seeds(SOAK_SIZE));
                play_range(path, only, 0..count, |_, count| count)
            }
            None => play_range(path, None, 0..count, Simulation::seeds),
        },
        _ => bail!("usage: seeds [--after-ci] FILE | seeds --hash"),
    }
}

fn simulation_called(name: &str) -> Result<Simulation> {
    let names = SIMULATIONS.map(|simulation| simulation.name).join(", ");
    let found = SIMULATIONS.into_iter().find(|simulation| simulation.name == name);
    found.with_context(|| format!("SIMULATION must be one of: {names}"))
}

/// Plays what a run of the size `sizes.end` has more than one of the size `sizes.start`. `seeds` says how many a size has.
fn play_range(
    path: &str,
    only: Option<Simulation>,
    sizes: Range<u64>,
    seeds: fn(&Simulation, u64) -> u64,
) -> Result<()> {
    let simulations = only.map_or(SIMULATIONS.to_vec(), |simulation| vec![simulation]);
    // The progress of one says nothing about the others.
    let path = only.map_or(path.to_owned(), |simulation| format!("{path}.{}", simulation.name));
    let (mut done, failed_before): (u64, Failures) = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => (sizes.start, Failures::new()),
        read => serde_json::from_str(&read?).with_context(|| format!("cannot read {path}"))?,
    };
    let mut failures = play_all(&failed_runs(&simulations, &failed_before))?;
    while done < sizes.end {
        let (start, end) = (Instant::now(), sizes.end.min(done.saturating_add(BATCH_SIZE)));
        let mut runs = Vec::new();
        for simulation in &simulations {
            let batch = seeds(simulation, done)..seeds(simulation, end);
            runs.extend(batch.map(|seed| (*simulation, seed)));
        }
        let new = play_all(&runs)?;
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
    for simulation in &simulations {
        let (first, end) = (seeds(simulation, sizes.start), seeds(simulation, done));
        println!("{}: played the seeds from {first} up to {end}", simulation.name);
    }
    // A failure can be pages long, so the last lines of a soak show only this.
    if !failures.is_empty() {
        let runs = failed_runs(&simulations, &failures);
        let names = runs.iter().map(|(simulation, seed)| format!("{} {seed}", simulation.name));
        println!("failed seeds: {}", Vec::from_iter(names).join(", "));
    }
    let lines: Vec<_> = failures.into_iter().map(|(_, failure)| failure).collect();
    ensure!(lines.is_empty(), "{} runs failed:\n{}", lines.len(), lines.join("\n"));
    println!("all seeds pass");
    Ok(std::fs::remove_file(&path)?)
}

/// Returns the runs that `failures` name.
fn failed_runs(simulations: &[Simulation], failures: &Failures) -> Vec<Run> {
    let mut runs = Vec::new();
    for (seed, failure) in failures {
        let name = failure.split(':').next().unwrap_or_default();
        let simulation = simulations.iter().find(|simulation| simulation.name == name);
        runs.extend(simulation.map(|simulation| (*simulation, *seed)));
    }
    runs
}

fn play_all(runs: &[Run]) -> Result<Failures> {
    Ok(in_parallel(runs, play)?.into_iter().flatten().collect())
}

/// Calls `task` with each input, on all processors. The results are in no particular order.
fn in_parallel<I: Copy + Sync, T: Send>(
    inputs: &[I],
    task: impl Fn(I) -> T + Copy + Send,
) -> Result<Vec<T>> {
    let workers = thread::available_parallelism().map_or(1, NonZero::get);
    thread::scope(|scope| {
        let threads: Vec<_> = (0..workers)
            .map(|part| inputs.iter().copied().skip(part).step_by(workers))
            .map(|inputs| scope.spawn(move || inputs.map(task).collect::<Vec<_>>()))
            .collect();
        let parts: Result<Vec<_>, _> = threads.into_iter().map(ScopedJoinHandle::join).collect();
        let parts = parts.map_err(|_| anyhow!("a thread panicked; its message is above"))?;
        Ok(parts.into_iter().flatten().collect())
    })
}

/// Returns the failure of a run, if it has one.
fn play((simulation, seed): Run) -> Option<(u64, String)> {
    let failure = match catch_unwind(|| (simulation.play)(seed)) {
        Ok(result) => result.err()?.to_string(),
        Err(_) => format!("seed {seed} panics (SEED={seed} shows it again)"),
    };
    Some((seed, format!("{}: {failure}", simulation.name)))
}
