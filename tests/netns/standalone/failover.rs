//! The scenarios of the cluster mode, with raft peers: one owner before, one after, and one move at most.

use anyhow::{Result, ensure};
use std::net::SocketAddr;
use std::time::Duration;
use tests::cluster::SOON;
use tests::failover::Verdict;
use tests::failover::cable::{Cut, pull, pull_noticed_by_hellos};
use tests::failover::client_probes::Watch;
use tests::failover::partition::{Loss, lose};
use tests::failover::planned::replace;
use tests::failover::process::{kill, pause};
use tests::failover::vip_owner::VipOwner;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};

/// Longer than a record lasts.
const FAULT: Duration = Duration::from_secs(6);

async fn stage(count: usize, more: &str) -> Result<(Peers, Watch)> {
    let mut peers = Peers::make(count).await?;
    peers.start_all(more)?;
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    peers.recorded(&["n1"], &watch.owner().await?).await?;
    Ok((peers, watch))
}

fn moved(what: &str, verdict: &Verdict, moves: std::ops::RangeInclusive<usize>) -> Result<()> {
    println!("{what}: {}", verdict.told());
    ensure!(moves.contains(&verdict.moves), "{what}: {}", verdict.told());
    Ok(())
}

#[tokio::test]
async fn cut_off_owner_is_replaced_by_one_peer_without_failback() -> Result<()> {
    let (mut peers, mut watch) = stage(3, "").await?;
    for cut in [Cut::Cable, Cut::Uplink] {
        let pulled = pull(&mut peers, &mut watch, cut).await?;
        moved(&format!("{cut:?}"), &pulled.verdict, 1..=1)?;
        peers.recorded(&["n1", "n2", "n3"], &pulled.to).await?;
    }
    Ok(())
}

#[tokio::test]
async fn killed_paused_or_stopped_owner_is_replaced_by_one_peer() -> Result<()> {
    let (mut peers, mut watch) = stage(3, "").await?;
    let killed = kill(&mut peers, &mut watch).await?;
    moved("killed", &killed.verdict, 1..=1)?;
    ensure!(killed.silent_after.is_some(), "its kernel goes on answering: {killed:?}");
    moved("paused", &pause(&mut peers, &mut watch, FAULT).await?, 1..=1)?;
    moved("stopped", &replace(&mut peers, &mut watch).await?, 1..=1)?;
    peers.recorded(&["n1", "n2", "n3"], &watch.owner().await?).await
}

#[tokio::test]
async fn lost_frames_leave_one_owner() -> Result<()> {
    let (mut peers, mut watch) = stage(3, "").await?;
    for loss in [Loss::OwnerWithClients, Loss::OwnerDeaf, Loss::Frames(20)] {
        moved(&format!("{loss:?}"), &lose(&mut peers, &mut watch, loss, FAULT).await?, 0..=1)?;
    }
    Ok(())
}

#[tokio::test]
async fn two_peer_failover_uses_gateway_as_witness() -> Result<()> {
    let (mut peers, mut watch) = stage(2, "").await?;
    let pulled = pull_noticed_by_hellos(&mut peers, &mut watch, Cut::Uplink).await?;
    moved("two peers", &pulled.verdict, 1..=1)?;
    peers.logs("n1", &["witness"]).await
}

#[tokio::test]
async fn last_peer_serves_without_quorum_and_connections_follow_vip() -> Result<()> {
    let balancer = "loadBalancers: [{port: 80, backends: [{address: 198.18.0.1, port: 8001}]}]\n";
    let mut peers = Peers::make(3).await?;
    let _backend = serve(&peers.lan, "router", 8001, "a").await?;
    peers.start_all(balancer)?;
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    let front = SocketAddr::new(VIP, 80);
    let mut owner = watch.owner().await?;
    peers.recorded(&["n1", "n2", "n3"], &owner).await?;
    for signal in ["TERM", "KILL"] {
        let mut session = Session::open(&peers.lan, front).await?;
        peers.signal(&owner, signal).await?;
        owner = watch.next_owner(&owner, SOON).await?;
        if signal == "TERM" {
            // At shutdown the load balancer resets idle connections, so that their clients reconnect to the new owner.
            session.closed().await?;
        }
    }
    let is_alone = |status: &types::node_status::Status| {
        status.raft.as_ref().is_some_and(|raft| raft.leader.is_none())
    };
    peers.status(&owner, "a raft group without leader", is_alone).await?;
    ensure!(watch.steady(FAULT).await? == owner);
    Session::open(&peers.lan, front).await?.echo().await
}
