//! Many announcers on one segment, with an election for each Service: what their hellos cost, and whether failover stays fast.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use std::time::{Duration, Instant};
use tests::e2e_hosts::ipv4;
use tests::failover::cable::{Cut, pull};
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::Announcers;
use tests::footprint::PodProcess;
use tests::l2_cluster::BareSegment;
use tests::stats::percentile;

const MEMBERS: u8 = 50;
const SERVICES: u8 = 60;
const FIRST_ADDRESS: u8 = 100;
const SETTINGS: [(&str, &str); 1] = [("svc_election", "true")];
/// Longer than the announcements of a new address are repeated.
const REPEATS: Duration = Duration::from_secs(12);
const AT_REST: Duration = Duration::from_secs(20);
const CUTS: usize = 10;
const GOAL_PERCENT: f64 = 1.5;
const GOAL_MILLISECONDS: f64 = 300.0;

/// The counters of one announcer.
struct Sample {
    at: Instant,
    processor_time: Duration,
    hellos: f64,
}

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\n{MEMBERS} announcers and {SERVICES} Services, with svc_election");
    let mut segment = BareSegment::make(usize::from(MEMBERS)).await?;
    segment.start_announcers(&SETTINGS)?;
    // Otherwise the first nodes would take all addresses.
    segment.settled().await?;
    let mut services = Vec::new();
    for number in FIRST_ADDRESS..FIRST_ADDRESS + SERVICES {
        let name = format!("web{number}");
        services.push(segment.expose(&name, &[ipv4(number)], segment.nodes()).await?);
    }
    for service in &services {
        service.addresses().await?;
    }
    segment.settled().await?;
    tokio::time::sleep(REPEATS).await;
    report.add(at_rest(&mut segment).await?);
    report.add(failover(&mut segment).await?);
    Ok(())
}

async fn samples(segment: &mut BareSegment) -> Result<Vec<Sample>> {
    let nodes = segment.nodes().to_vec();
    let mut samples = Vec::new();
    for node in &nodes {
        let metrics = segment.metrics_of(node).await?;
        let hellos =
            metrics.lines().find_map(|line| line.strip_prefix("kube_vip_hellos_sent_total "));
        let process = PodProcess::outside(segment.announcer(node)?.pid()?);
        samples.push(Sample {
            at: Instant::now(),
            processor_time: process.processor_time()?,
            hellos: hellos.with_context(|| format!("{node} counts no hellos"))?.parse()?,
        });
    }
    Ok(samples)
}

async fn at_rest(segment: &mut BareSegment) -> Result<Table> {
    let before = samples(segment).await?;
    tokio::time::sleep(AT_REST).await;
    let after = samples(segment).await?;
    let mut percents = Vec::new();
    let mut hellos = 0.0;
    for (before, after) in before.iter().zip(&after) {
        let seconds = after.at.duration_since(before.at).as_secs_f64();
        let used = after.processor_time.saturating_sub(before.processor_time);
        percents.push(100.0 * used.as_secs_f64() / seconds);
        hellos += (after.hellos - before.hellos) / seconds;
    }
    let most = percents.iter().copied().fold(0.0, f64::max);
    let mean = percents.iter().sum::<f64>() / f64::from(MEMBERS);
    let mut table = Table::new(format!("{MEMBERS} announcers at rest"), &["measured"]);
    table.bounded_line("of one core: the mean", Unit::Percent, &[mean], GOAL_PERCENT);
    table.bounded_line("  the busiest announcer", Unit::Percent, &[most], GOAL_PERCENT);
    table.line("hellos of all together", Unit::WholePerSecond, &[hellos]);
    Ok(table)
}

async fn failover(segment: &mut BareSegment) -> Result<Table> {
    let mut watch = Watch::start(segment, &[ipv4(FIRST_ADDRESS)]).await?;
    let mut announcers = Announcers { segment, settings: SETTINGS.to_vec() };
    let mut gaps = Vec::new();
    for _ in 0..CUTS {
        gaps.push(pull(&mut announcers, &mut watch, Cut::Cable).await?.verdict.gap());
    }
    let unit = Unit::Milliseconds;
    let values = [100, 50].map(|percent| unit.of(percentile(&gaps, percent)));
    let title = format!("{MEMBERS} announcers: an owner's cable pulled, {CUTS} times");
    let mut table = Table::new(title, &["worst", "median"]);
    table.bounded_line("no answer", unit, &values, GOAL_MILLISECONDS);
    Ok(table)
}
