//! The API server is killed, and stays away for longer than a Lease lasts. The segment decides who owns addresses meanwhile.

use super::failover::ensure_sole_owner;
use anyhow::{Context, Result, ensure};
use std::time::Duration;
use tests::cluster::workspace::GREETING;
use tests::cluster::{Cluster, LATER};
use tests::failover::e2e::ClusterScenario;
use tests::segment::address_log::AddressLog;
use tests::segment::{curl, forget};

/// Longer than the Lease's duration (5 s), so also longer than the renew deadline (3 s).
const OUTAGE: Duration = Duration::from_secs(8);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_move_only_on_cable_pull_and_allocation_resumes() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let log = AddressLog::start(&cluster.bed)?;
    cluster.owner_on_a_worker().await?;
    let scene =
        ClusterScenario::set(&cluster, "outage", "198.18.0.140/31,fd98:18::1140/128").await?;
    let watch = scene.watch().await?;
    let owner = watch.owner().await?;
    let mark = watch.mark();

    let stopped = cluster.stop_api_server().await?;
    watch.steady(OUTAGE).await?;
    let verdict = watch.since(&mark);
    ensure!(verdict.moves == 0 && verdict.overlap.is_zero(), "without API server: {verdict:?}");
    for &address in &scene.addresses {
        log.placed(address).await?;
        assert_eq!(log.removals(address), [] as [String; 0]);
        // kube-proxy would serve a client that remembers the owner even without the address.
        forget(&cluster.bed, address).await?;
        assert!(curl(&cluster.bed, address, 80).await?.starts_with(GREETING), "{address}");
    }

    // Only the segment can be asked whether it is settled now.
    let cable = cluster.bed.cut(&owner).await?;
    let next = watch.next_owner(&owner, LATER).await?;
    cable.mend();
    watch.steady(Duration::from_secs(1)).await?;
    let mended = watch.mark();

    tokio::task::spawn_blocking(move || stopped.start()).await.context("the API server")?;
    cluster.restart_node_agents().await?;
    let other = scene.workspace.expose("other").await?.addresses_within(LATER).await?;
    ensure!(
        other.iter().all(|address| !scene.addresses.contains(address)),
        "{other:?} is given twice"
    );
    cluster.settled().await?;
    ensure_sole_owner(&scene, &next).await?;
    assert_eq!(watch.since(&mark).owners, [owner, next]);
    let verdict = watch.since(&mended);
    ensure!(verdict.overlap.is_zero(), "after the outage: {verdict:?}");
    Ok(())
}
