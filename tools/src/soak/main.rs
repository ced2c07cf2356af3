//! `soak PART`: the parts of `make soak` that count rounds. What is done is kept in target/soak, so that a part goes on where it was
//! stopped: after a violation with the very seed or round that showed it.
//!
//! | part | variable | what is counted |
//! | --- | --- | --- |
//! | `providers` | STOPS (300) | stops of one of two cloud providers |
//! | `faults` | FAULTS (300) | faults on a segment alone |
//! | `kills` | KILLS (200) | rounds of kill -9 on the cluster |
//! | `cuts` | CUTS (100) | pulled cables on the cluster with the default hello, and as many with one of 10 ms |
//! | `metallb` | | nothing: it is one migration from MetalLB on the cluster |

#![allow(clippy::print_stdout, reason = "counts are printed on standard output")]

mod faults;
mod link_down;
mod metallb;
mod process_kill;
mod progress;
mod providers;

use anyhow::{Context, Result, bail};
use link_down::Hello;
use progress::folder;
use std::process::ExitCode;
use std::time::Instant;
use tests::cluster::Cluster;
use tests::process::{kubectl, run};
use tests::stats::written;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> ExitCode {
    // Whatever was begun is dropped then, and so put back in order.
    let played = tokio::select! {
        played = play() => played,
        interrupted = interrupted() => interrupted,
    };
    match played {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("\nthe soak stops: {error:#}");
            eprintln!("target/soak has what was done; this part goes on with this seed or round");
            ExitCode::FAILURE
        }
    }
}

/// Ends as an error when somebody has had enough.
async fn interrupted() -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        _ = terminate.recv() => bail!("a signal asked for it"),
        _ = interrupt.recv() => bail!("somebody pressed Ctrl-C"),
    }
}

async fn play() -> Result<()> {
    const RECOVERY: &str = "all well again after";
    const GAP: &str = "without an answer for";
    let start = Instant::now();
    let played = match std::env::args().nth(1).unwrap_or_default().as_str() {
        "providers" => vec![(providers::play(number("STOPS", 300)?).await?, RECOVERY)],
        "faults" => vec![(faults::play(number("FAULTS", 300)?).await?, GAP)],
        "kills" => {
            let kills = number("KILLS", 200)?;
            vec![(process_kill::play(&Cluster::ready().await?, kills).await?, RECOVERY)]
        }
        "cuts" => {
            let (cuts, cluster) = (number("CUTS", 100)?, Cluster::ready().await?);
            let usual = link_down::play(&cluster, Hello::Default, cuts).await?;
            vec![(usual, GAP), (link_down::play(&cluster, Hello::Fast, cuts).await?, GAP)]
        }
        "metallb" => {
            metallb::play().await?;
            Vec::new()
        }
        other => bail!("there is no part {other:?}"),
    };
    println!();
    for (progress, times) in played {
        let (kind, done, seed) = (&progress.kind, progress.done, progress.seed);
        println!("{kind}: {done} done, seed {seed}: {}", progress.told_with_times(times));
        // The next run begins anew.
        progress.forget()?;
    }
    println!("{} this time; no violation", written(start.elapsed()));
    Ok(())
}

fn number(name: &str, default: u64) -> Result<u64> {
    let Ok(text) = std::env::var(name) else { return Ok(default) };
    text.parse().with_context(|| format!("{name}={text} is not a number"))
}

/// Keeps what the cluster looks like after a violation, as long as it is there, and returns the violation.
async fn with_evidence(violation: anyhow::Error) -> anyhow::Error {
    let mut evidence = format!("{violation:#}\n");
    let label = "app.kubernetes.io/part-of=kube-vip";
    for arguments in [
        ["get", "services", "--all-namespaces", "--output=yaml"].as_slice(),
        &["-n", "kube-system", "get", "leases,pods", "--output=wide"],
        &["-n", "kube-system", "logs", "-l", label, "--prefix", "--tail=500"],
        &["-n", "kube-system", "logs", "-l", label, "--prefix", "--tail=500", "--previous"],
    ] {
        let said = match run(kubectl(arguments)).await {
            Ok(ended) => ended.stdout + &ended.stderr,
            Err(error) => format!("{error:#}"),
        };
        evidence += &format!("\n$ kubectl {}\n{said}", arguments.join(" "));
    }
    keep(&evidence);
    violation
}

/// Writes down what was seen at a violation.
fn keep(evidence: &str) {
    let part = std::env::args().nth(1).unwrap_or_default();
    let path = folder().join(format!("{part}-violation.txt"));
    match std::fs::create_dir_all(folder()).and_then(|()| std::fs::write(&path, evidence)) {
        Ok(()) => eprintln!("what was seen is in {}", path.display()),
        Err(error) => eprintln!("cannot write {}: {error}", path.display()),
    }
}
