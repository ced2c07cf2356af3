//! A reboot of the owner without a drain. keepalived has another address of the same Service on
//! the same node, and gets its SIGTERM in the same moment.

use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::{ipv4, ipv6};
use tests::failover::cable::REST;
use tests::failover::reboot::Ingress;
use tests::keepalived::Keepalived;
use tests::segment::reachability::Reach;
use tests::segment::{carrying, curl};
use tests::stats::{percentile, written};

const REBOOTS: usize = 10;
/// The goal, in milliseconds.
const GOAL: f64 = 2_000.0;
const KEEPALIVED_ADDRESSES: [IpAddr; 2] = [ipv4(199), ipv6(199)];

pub(crate) async fn measure(cluster: &Cluster, report: &mut Report) -> Result<()> {
    let reboots = crate::runs(REBOOTS)?;
    let ingress = Ingress::create(cluster).await?;
    ingress.service.change(&json!({"spec": {"externalIPs": KEEPALIVED_ADDRESSES}})).await?;
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    for _ in 0..reboots {
        let [our_gap, their_gap] = reboot(cluster, &ingress).await?;
        println!("  ours {}, keepalived {}", written(our_gap), written(their_gap));
        ours.push(our_gap);
        theirs.push(their_gap);
    }
    let unit = Unit::Milliseconds;
    let figures = |gaps: &[Duration]| [100, 50].map(|percent| unit.of(percentile(gaps, percent)));
    let title = format!("The owner rebooted {reboots} times: an ingress does not answer");
    let mut table = Table::new(title, &["worst", "median"]);
    table.bounded_line("ours", unit, &figures(&ours), GOAL);
    table.line("keepalived, advert_int 0.1", unit, &figures(&theirs));
    report.add(table);
    Ok(())
}

/// Returns for how long our address and that of keepalived gave no page.
async fn reboot(cluster: &Cluster, ingress: &Ingress) -> Result<[Duration; 2]> {
    let workers = ingress.await_ready().await?;
    let [owner, standby] = workers;
    let mut keepalived = Keepalived::start(&cluster.bed, &workers, KEEPALIVED_ADDRESSES, "0.1")?;
    keepalived.await_all(LATER).await?;
    let address = *ingress.addresses.first().context("the Service has no address")?;
    let mut ours = Reach::start(&cluster.bed, address, 80)?;
    let mut theirs = Reach::start(&cluster.bed, KEEPALIVED_ADDRESSES[0], 80)?;
    ours.first_answer(LATER).await?;
    theirs.first_answer(LATER).await?;

    let (our_mark, their_mark) = (ours.mark(), theirs.mark());
    let (_shut_down, ()) =
        tokio::try_join!(cluster.bed.shut_down(owner), keepalived.leave(owner, LATER))?;
    // A handover may leave no gap at all, so only the move can be awaited.
    wait::answer("a page from the standby", LATER, || async {
        ensure!(carrying(&cluster.bed, address).await?.contains(standby));
        curl(&cluster.bed, address, 80).await
    })
    .await?;
    tokio::time::sleep(REST).await;
    Ok([ours.worst(our_mark), theirs.worst(their_mark)])
}
