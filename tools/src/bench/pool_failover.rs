//! Failover of an address in a pool that selects its nodes, beside one in no named pool. Both run at the same time, each with three
//! announcers on a segment of its own.

use crate::report::{Report, Table, Unit};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::e2e_hosts::ipv4;
use tests::failover::Verdict;
use tests::failover::cable::{Cut, pull};
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::Announcers;
use tests::l2_cluster::BareSegment;
use tests::stats::percentile;

const VIP: IpAddr = ipv4(100);
const RANGE: &str = "198.18.0.100-198.18.0.110";
/// Rounds of each fault. One rests for four seconds.
const ROUNDS: usize = 7;

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\nin a pool and outside one, {ROUNDS} rounds of each fault");
    // The pool selects all nodes, so that both addresses have three candidates.
    let pool = format!("addresses: {RANGE}\nannounce: layer2\nnodes: [kubernetes.io/os=linux]");
    let mut pooled = start(&json!({"pool-edge": pool})).await?;
    let mut plain = start(&json!({"range-global": RANGE})).await?;
    let mut table =
        Table::new("Failover in a pool: no answer, and two answer", &["worst", "median", "two"]);
    for (fault, cut) in [("cable pulled", Cut::Cable), ("uplink lost", Cut::Uplink)] {
        let (inside, outside) =
            tokio::try_join!(fail_over(&mut pooled, cut), fail_over(&mut plain, cut))?;
        table.line(format!("{fault}, in a pool"), Unit::Milliseconds, &figures(&inside));
        table.line(format!("{fault}, outside a pool"), Unit::Milliseconds, &figures(&outside));
    }
    // An announcer that has not read the pool would give equal figures.
    let groups = pooled.status_of("n1").await?.groups;
    let is_pooled = groups.iter().any(|group| group.group.contains("@pool:edge"));
    ensure!(is_pooled, "n1 has no VIP group of the pool");
    report.add(table);
    Ok(())
}

async fn start(pools: &Value) -> Result<BareSegment> {
    let mut segment = BareSegment::make(3).await?;
    segment.api.set_pools(pools).await?;
    segment.expose("web", &[VIP], segment.nodes()).await?;
    segment.start_announcers(&[])?;
    Ok(segment)
}

async fn fail_over(segment: &mut BareSegment, cut: Cut) -> Result<Vec<Verdict>> {
    let mut watch = Watch::start(segment, &[VIP]).await?;
    let mut announcers = Announcers { segment, settings: Vec::new() };
    let mut verdicts = Vec::new();
    for _ in 0..ROUNDS {
        verdicts.push(pull(&mut announcers, &mut watch, cut).await?.verdict);
    }
    Ok(verdicts)
}

fn figures(verdicts: &[Verdict]) -> [f64; 3] {
    let gaps: Vec<_> = verdicts.iter().map(Verdict::gap).collect();
    let overlap = verdicts.iter().map(|verdict| verdict.overlap).max().unwrap_or_default();
    [percentile(&gaps, 100), percentile(&gaps, 50), overlap].map(|time| Unit::Milliseconds.of(time))
}
