//! The machine of the owner stands still, as for a snapshot or a live migration: its process stops, and no frame passes.

use super::{keepalived, keepalived_addresses};
use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use serde_json::json;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tests::cluster::SOON;
use tests::e2e_hosts::CLIENT;
use tests::failover::cable::REST;
use tests::failover::client_probes::Watch;
use tests::failover::e2e::ClusterScenario;
use tests::failover::vip_owner::{DaemonSetPods, VipOwner};
use tests::segment::echo_clients::{EchoClients, connect, round_trip};
use tokio::time::{sleep, timeout};

const PAUSES: [Duration; 3] =
    [Duration::from_millis(300), Duration::from_secs(1), Duration::from_secs(2)];
/// Idle connections in each run, and as many busy ones.
const CONNECTIONS: usize = 20;

/// What clients saw of one pause.
struct Outcome {
    idle_ended: usize,
    busy_ended: usize,
    gap: Duration,
}

#[expect(clippy::cast_precision_loss, reason = "counts are far below 2^52")]
pub(super) async fn measure(scene: &ClusterScenario, report: &mut Report) -> Result<()> {
    let cluster = &scene.workspace.cluster;
    let runs = crate::runs(3)?;
    let ours = *scene.addresses.first().context("no address")?;
    let [theirs, _] = keepalived_addresses();
    scene.service.change(&json!({"spec": {"externalIPs": [theirs]}})).await?;

    let mut ended = Table::new(
        format!("A paused owner: connections that end, of {}", CONNECTIONS * runs),
        &["idle", "busy"],
    );
    let mut gaps = Table::new("A paused owner: nothing answers", &["worst"]);
    for pause in PAUSES {
        for advert_int in [None, Some("1"), Some("0.1")] {
            let mut outcomes = Vec::new();
            for _ in 0..runs {
                outcomes.push(if let Some(advert_int) = advert_int {
                    let (mut keeper, watch) = keepalived(cluster, advert_int).await?;
                    pause_owner(&mut keeper, watch, theirs, pause).await?
                } else {
                    pause_owner(&mut DaemonSetPods(cluster), scene.watch().await?, ours, pause)
                        .await?
                });
            }
            let who = advert_int
                .map_or("ours".to_owned(), |time| format!("keepalived, advert_int {time}"));
            let idle: usize = outcomes.iter().map(|outcome| outcome.idle_ended).sum();
            let busy: usize = outcomes.iter().map(|outcome| outcome.busy_ended).sum();
            let gap = outcomes.iter().map(|outcome| outcome.gap).max().unwrap_or_default();
            ended.line(format!("{pause:?}: {who}"), Unit::Count, &[idle as f64, busy as f64]);
            gaps.line(
                format!("{pause:?}: {who}"),
                Unit::Milliseconds,
                &[Unit::Milliseconds.of(gap)],
            );
        }
    }
    report.add(ended);
    report.add(gaps);
    report.add(time_to_reset(scene, ours).await?);
    Ok(())
}

async fn pause_owner(
    keeper: &mut impl VipOwner,
    watch: Watch,
    address: IpAddr,
    pause: Duration,
) -> Result<Outcome> {
    let lan = keeper.lan().clone();
    let owner = watch.steady(REST).await?;
    let mut busy = EchoClients::default();
    busy.open(&lan, CLIENT, &[address], CONNECTIONS).await?;
    let mut idle = Vec::new();
    for _ in 0..CONNECTIONS {
        idle.push(connect(&lan, CLIENT, address).await?);
    }
    let mark = watch.mark();
    let silence = lan.split(&[&owner]).await?;
    let end = sleep(pause);
    keeper.signal(&owner, "STOP").await?;
    end.await;
    silence.mend();
    keeper.signal(&owner, "CONT").await?;
    keeper.settled().await?;
    watch.steady(REST).await?;

    let mut idle_ended = 0;
    for stream in &mut idle {
        idle_ended += usize::from(timeout(SOON, round_trip(stream)).await?.is_err());
    }
    Ok(Outcome {
        idle_ended,
        busy_ended: busy.report().await?.broken,
        gap: watch.since(&mark).gap(),
    })
}

/// The price of waiting for a paused owner: the clients of a dead one learn later that their connections have ended.
async fn time_to_reset(scene: &ClusterScenario, address: IpAddr) -> Result<Table> {
    let lan = &scene.workspace.cluster.bed;
    let owner = scene.watch().await?.steady(REST).await?;
    let mut busy = EchoClients::default();
    busy.open(lan, CLIENT, &[address], CONNECTIONS).await?;
    let _cut = lan.cut(&owner).await?;
    let cut_at = Instant::now();
    busy.await_resets("a pulled cable").await?;
    let mut table = Table::new("A dead owner: all busy clients have their reset", &["after"]);
    table.bounded_line(
        "ours",
        Unit::Milliseconds,
        &[Unit::Milliseconds.of(cut_at.elapsed())],
        2_000.0,
    );
    Ok(table)
}
