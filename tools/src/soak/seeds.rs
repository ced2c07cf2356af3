//! Elections, providers that give addresses, and nodes on a segment, in modelled time, by the thousand, on all
//! processors. A seed that fails does not stop the others: all failures are listed at the end, and played first by the next run.

use crate::progress::{Progress, folder};
use anyhow::{Context, Result, anyhow, ensure};
use simulation::{Violation, allocation, cloud, election, segment};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::num::NonZero;
use std::panic::catch_unwind;
use std::path::PathBuf;
use std::thread;
use std::time::Instant;

/// What is played between two notes of the progress.
const PORTION: u64 = 2_000;

/// Plays one seed; returns how many terms there were in it.
type Simulation = fn(u64) -> Result<usize, Violation>;

const SIMULATIONS: [(&str, Simulation); 6] = [
    ("election", |seed| Ok(election::run(seed)?.terms)),
    ("segment", |seed| segment::run(seed, segment::Circumstances::USUAL).map(|_| 0)),
    ("restarts", |seed| segment::run(seed, segment::Circumstances::RESTARTS).map(|_| 0)),
    ("raft", |seed| segment::run(seed, segment::Circumstances::STANDALONE).map(|_| 0)),
    ("cloud", |seed| cloud::run(seed, cloud::Circumstances::USUAL).map(|_| 0)),
    ("allocation", |seed| Ok(allocation::run(seed, allocation::Circumstances::USUAL)?.terms)),
];

/// What came of some seeds.
#[derive(Debug, Default)]
struct Played {
    terms: usize,
    /// Each failure with its seed.
    failures: BTreeSet<(u64, String)>,
}

pub(crate) async fn play(count: u64) -> Result<Progress> {
    let mut progress = Progress::load("seeds", 0)?;
    let failed_before = if progress.done == 0 { Vec::new() } else { load_failed_seeds()? };
    let mut failures = play_all(failed_before).await?.failures;
    save_failures(&failures)?;
    while progress.done < count {
        let start = Instant::now();
        let first = progress.seed.saturating_add(progress.done);
        let last = first.saturating_add(PORTION.min(count - progress.done));
        let played = play_all((first..last).collect()).await?;
        for (_, failure) in &played.failures {
            println!("{failure}");
        }
        let summary =
            format!("seeds {first} to {}: {} runs failed", last - 1, played.failures.len());
        failures.extend(played.failures);
        // Before the progress, so that no interruption loses a failure.
        save_failures(&failures)?;
        progress.count("terms", u64::try_from(played.terms).context("terms")?);
        progress.save(last - first)?;
        progress.say(count, &summary, start);
    }
    let lines: Vec<_> = failures.into_iter().map(|(_, failure)| failure).collect();
    ensure!(lines.is_empty(), "{} runs failed:\n{}", lines.len(), lines.join("\n"));
    Ok(progress)
}

/// Plays all simulations with each of these seeds, on all processors.
async fn play_all(seeds: Vec<u64>) -> Result<Played> {
    let workers = thread::available_parallelism().map_or(1, NonZero::get);
    let parts: Vec<_> = tokio::task::spawn_blocking(move || {
        thread::scope(|scope| {
            let threads: Vec<_> = (0..workers)
                .map(|part| seeds.iter().copied().skip(part).step_by(workers))
                .map(|seeds| scope.spawn(move || play_in_turn(seeds)))
                .collect();
            threads.into_iter().map(thread::ScopedJoinHandle::join).collect()
        })
    })
    .await?;
    let mut all = Played::default();
    for part in parts {
        let part = part.map_err(|_| anyhow!("a thread panicked; its message is above"))?;
        all.terms = all.terms.saturating_add(part.terms);
        all.failures.extend(part.failures);
    }
    Ok(all)
}

fn play_in_turn(seeds: impl Iterator<Item = u64>) -> Played {
    let mut played = Played::default();
    for (seed, (name, simulation)) in seeds.flat_map(|seed| SIMULATIONS.map(|it| (seed, it))) {
        let failure = match catch_unwind(|| simulation(seed)) {
            Ok(Ok(terms)) => {
                played.terms = played.terms.saturating_add(terms);
                continue;
            }
            Ok(Err(violation)) => format!("{name}: {violation}"),
            Err(_) => format!("{name}: seed {seed} panics (SEED={seed} shows it again)"),
        };
        played.failures.insert((seed, failure));
    }
    played
}

/// The file with a line for each failure: its seed, a tab, and what went wrong.
fn failures_path() -> PathBuf {
    folder().join("seeds-violation.txt")
}

fn save_failures(failures: &BTreeSet<(u64, String)>) -> Result<()> {
    let lines =
        failures.iter().map(|(seed, text)| format!("{seed}\t{}\n", text.replace('\n', " ")));
    let path = failures_path();
    std::fs::create_dir_all(folder())
        .and_then(|()| std::fs::write(&path, lines.collect::<Vec<_>>().concat()))
        .with_context(|| format!("cannot write {}", path.display()))
}

fn load_failed_seeds() -> Result<Vec<u64>> {
    let path = failures_path();
    let text = match std::fs::read_to_string(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => read.with_context(|| format!("cannot read {}", path.display()))?,
    };
    let seeds = text.lines().map(|line| line.split('\t').next().unwrap_or_default().parse());
    let seeds: Result<BTreeSet<u64>, _> = seeds.collect();
    let seeds = seeds.with_context(|| format!("{} has a line without a seed", path.display()))?;
    Ok(seeds.into_iter().collect())
}
