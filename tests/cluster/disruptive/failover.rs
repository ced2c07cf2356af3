//! The owner of a Service's addresses is lost: both families move together, once, and stay there when it returns.

use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use tests::cluster::workspace::GREETING;
use tests::cluster::{ANNOUNCER_LEASE, Cluster, LATER, SOON};
use tests::failover::cable::{Cut, pull_until};
use tests::failover::e2e::ClusterScenario;
use tests::failover::process::kill;
use tests::failover::vip_owner::DaemonSetPods;
use tests::segment::capture::Capture;
use tests::segment::frame::Message;
use tests::segment::reachability::Reach;
use tests::segment::{answering, carrying, curl};

/// Checks that `owner` holds the Lease, and alone has and serves the addresses that the Service had at first.
pub(super) async fn ensure_sole_owner(scene: &ClusterScenario, owner: &str) -> Result<()> {
    let cluster = &scene.workspace.cluster;
    cluster.await_holder(ANNOUNCER_LEASE, |holder| holder == owner, LATER).await?;
    assert_eq!(scene.service.addresses().await?, scene.addresses);
    let expected = BTreeSet::from([owner.to_owned()]);
    for &address in &scene.addresses {
        assert_eq!(carrying(&cluster.bed, address).await?, expected, "{address}");
        if address.is_ipv4() {
            assert_eq!(answering(&cluster.bed, address).await?, expected, "{address}");
        }
        assert!(curl(&cluster.bed, address, 80).await?.starts_with(GREETING), "{address}");
    }
    Ok(())
}

/// Checks that the first announcement of each address came from `owner`, and replaces what neighbors know.
async fn ensure_announced_by(
    scene: &ClusterScenario,
    capture: &Capture,
    owner: &str,
) -> Result<()> {
    let mac = scene.workspace.cluster.bed.mac(owner).await?;
    for &address in &scene.addresses {
        let what = format!("an announcement of {address}");
        let frame = capture.first(|frame| frame.announces(address), &what, SOON).await?;
        assert_eq!(frame.mac(), mac, "{address} is announced by another node than {owner}");
        if let Message::Advertisement { overrides, .. } = frame.message {
            assert!(overrides, "the advertisement of {address} has no override flag");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cable_pull_moves_both_families_once() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let capture = Capture::start(&cluster.bed).await?;
    let scene =
        ClusterScenario::set(&cluster, "pulled", "198.18.0.142/32,fd98:18::1142/128").await?;
    let mut watch = scene.watch().await?;
    // Not earlier: an owner without addresses cannot be probed, so a short lack of CPU time moves its empty group.
    let owner = watch.owner().await?;
    ensure_announced_by(&scene, &capture, &owner).await?;
    drop(capture);
    ensure_sole_owner(&scene, &owner).await?;

    let while_cut_off = async |_| {
        cluster.next_owner(&owner).await?;
        for &address in &scene.addresses {
            Reach::start(&cluster.bed, address, 80)?.first_answer(LATER).await?;
        }
        Capture::start(&cluster.bed).await
    };
    let (pulled, capture) =
        pull_until(&mut DaemonSetPods(&cluster), &mut watch, Cut::Cable, while_cut_off).await?;
    ensure!(pulled.from != pulled.to && pulled.verdict.moves == 1, "{pulled:?}");
    ensure_sole_owner(&scene, &pulled.to).await?;

    let old_mac = cluster.bed.mac(&pulled.from).await?;
    for frame in capture.frames().iter().filter(|frame| frame.mac() == old_mac) {
        let announces = scene.addresses.iter().any(|address| frame.announces(*address));
        ensure!(!announces, "{} announced what {} has: {frame:?}", pulled.from, pulled.to);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_owner_stops_answering_and_does_not_take_addresses_back() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene =
        ClusterScenario::set(&cluster, "killed", "198.18.0.143/32,fd98:18::1143/128").await?;
    let mut watch = scene.watch().await?;
    let killed = kill(&mut DaemonSetPods(&cluster), &mut watch).await?;
    ensure!(killed.silent_after.is_some(), "{} answers for ever: {killed:?}", killed.from);
    ensure!(killed.verdict.moves == 1, "{killed:?}");
    // By now the kubelet has started another process in its place.
    let owner = watch.owner().await?;
    assert_ne!(owner, killed.from);
    ensure_sole_owner(&scene, &owner).await
}
