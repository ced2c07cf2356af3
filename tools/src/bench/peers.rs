//! Three raft peers outside a cluster: the faults of the cluster mode.

use crate::report::{Report, Table, Unit};
use anyhow::Result;
use std::time::Duration;
use tests::failover::Verdict;
use tests::failover::cable::{Cut, pull};
use tests::failover::client_probes::Watch;
use tests::failover::planned::replace;
use tests::failover::process::{kill, pause};
use tests::peers::{Peers, VIP};
use tests::stats::percentile;

/// Rounds of each fault.
const ROUNDS: usize = 5;
/// No gap may be as long, in milliseconds.
const LONGEST_GAP: f64 = 200.0;

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\nthree raft peers, {ROUNDS} rounds of each fault");
    let mut peers = Peers::make(3).await?;
    peers.start_all("")?;
    let mut watch = Watch::start(&peers.lan, &[VIP]).await?;
    let mut seen: [(&str, Vec<Verdict>); 5] = [
        "cable pulled",
        "uplink lost",
        "process killed",
        "process paused for 6 s",
        "process stopped",
    ]
    .map(|fault| (fault, Vec::new()));
    for _ in 0..ROUNDS {
        let verdicts = [
            pull(&mut peers, &mut watch, Cut::Cable).await?.verdict,
            pull(&mut peers, &mut watch, Cut::Uplink).await?.verdict,
            kill(&mut peers, &mut watch).await?.verdict,
            pause(&mut peers, &mut watch, Duration::from_secs(6)).await?,
            replace(&mut peers, &mut watch).await?,
        ];
        seen.iter_mut().zip(verdicts).for_each(|((_, all), verdict)| all.push(verdict));
    }
    let unit = Unit::Milliseconds;
    let mut table =
        Table::new("Raft peers: no answer, and two answer", &["worst", "median", "two"]);
    for (what, verdicts) in seen {
        let gaps: Vec<_> = verdicts.iter().map(Verdict::gap).collect();
        let overlap = verdicts.iter().map(|verdict| verdict.overlap).max().unwrap_or_default();
        let values =
            [percentile(&gaps, 100), percentile(&gaps, 50), overlap].map(|time| unit.of(time));
        table.bounded_line(what, unit, &values, LONGEST_GAP);
    }
    report.add(table);
    Ok(())
}
