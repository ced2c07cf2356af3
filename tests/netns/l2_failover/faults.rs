//! Our announcers: one owner before, one after, and at most one move for each fault.

use anyhow::{Context, Result, ensure};
use std::time::Duration;
use tests::cluster::service::ECHO;
use tests::e2e_hosts::{ipv4, ipv6};
use tests::failover::Verdict;
use tests::failover::cable::{Cut, pull, pull_noticed_by_hellos};
use tests::failover::client_probes::Watch;
use tests::failover::partition::{Loss, lose};
use tests::failover::planned::replace;
use tests::failover::process::{crash, kill, pause};
use tests::failover::vip_owner::{Announcers, VipOwner};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::Way;
use tests::segment::address_history::AddressRecorder;

/// How long a fault lasts that ends by itself.
const FAULT: Duration = Duration::from_secs(10);

/// Three nodes with an announcer each, and a dual-stack Service on them.
async fn stage() -> Result<(BareSegment, Watch)> {
    stage_of(3).await
}

async fn stage_of(nodes: usize) -> Result<(BareSegment, Watch)> {
    stage_on(BareSegment::make(nodes).await?).await
}

async fn stage_on(mut segment: BareSegment) -> Result<(BareSegment, Watch)> {
    segment.start_announcers(&[])?;
    let addresses = [ipv4(100), ipv6(100)];
    segment.expose_with_echo("web", &addresses, segment.nodes()).await?;
    let watch = Watch::start(&segment, &addresses).await;
    let watch = watch.with_context(|| format!("they said:\n{}", segment.last_lines()))?;
    Ok((segment, watch))
}

fn at_most_one_move(what: &str, verdict: &Verdict) -> Result<()> {
    println!("{what}: {verdict:?}");
    ensure!(verdict.moves <= 1, "{what}: {}", verdict.owners.join(" > "));
    Ok(())
}

#[tokio::test]
async fn cut_off_owner_is_replaced_by_one_node_without_failback() -> Result<()> {
    let (mut segment, mut watch) = stage().await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    for cut in [Cut::Cable, Cut::Uplink] {
        let pulled = pull(&mut keeper, &mut watch, cut).await?;
        ensure!(pulled.from != pulled.to, "{} took its own place", pulled.from);
        at_most_one_move(&format!("{cut:?}"), &pulled.verdict)?;
    }
    Ok(())
}

/// Without a router, the clients that ask for the address are the witnesses.
#[tokio::test]
async fn two_node_failover_does_not_wait_for_lease() -> Result<()> {
    let (mut segment, mut watch) = stage_of(2).await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    let _without_router = keeper.lan().detach("router").await?;
    let pulled = pull_noticed_by_hellos(&mut keeper, &mut watch, Cut::Uplink).await?;
    at_most_one_move("two nodes", &pulled.verdict)
}

#[tokio::test]
async fn killed_owner_is_replaced_by_one_node() -> Result<()> {
    let (mut segment, mut watch) = stage().await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    let killed = kill(&mut keeper, &mut watch).await?;
    at_most_one_move(&format!("{killed:?}"), &killed.verdict)
}

#[tokio::test]
async fn quickly_restarted_owner_loses_connections_only_if_vip_moves() -> Result<()> {
    let (mut segment, mut watch) = stage().await?;
    watch.visit(80, ECHO).await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    let verdict = crash(&mut keeper, &mut watch).await?;
    at_most_one_move("started again", &verdict)?;
    // Whether it is back before the fence closes is a matter of time; what follows from that is not.
    let kept = verdict.moves == 0;
    ensure!(!kept || verdict.all_visits().broken == 0, "{verdict:?}");
    Ok(())
}

#[tokio::test]
async fn single_node_restart_breaks_no_connection() -> Result<()> {
    let (mut segment, mut watch) = stage_of(1).await?;
    watch.visit(80, ECHO).await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    let verdict = crash(&mut keeper, &mut watch).await?;
    ensure!(verdict.moves == 0, "{:?}", verdict.owners);
    ensure!(verdict.all_visits().broken == 0, "{verdict:?}");
    Ok(())
}

#[tokio::test]
async fn paused_owner_resumes_without_overlap() -> Result<()> {
    let (mut segment, mut watch) = stage().await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    at_most_one_move("stopped", &pause(&mut keeper, &mut watch, FAULT).await?)
}

#[tokio::test]
async fn frame_loss_leaves_one_owner_and_at_most_one_move() -> Result<()> {
    let (mut segment, mut watch) = stage().await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    for loss in [
        Loss::OwnerAlone,
        Loss::OwnerWithClients,
        Loss::OwnerMute,
        Loss::OwnerDeaf,
        Loss::Hellos(20),
        Loss::Frames(20),
    ] {
        let verdict = lose(&mut keeper, &mut watch, loss, FAULT).await?;
        at_most_one_move(&format!("{loss:?}"), &verdict)?;
    }
    Ok(())
}

#[tokio::test]
async fn restarting_owner_keeps_its_addresses() -> Result<()> {
    let (mut segment, mut watch) = stage().await?;
    watch.visit(80, ECHO).await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    for round in 0..3 {
        let verdict = replace(&mut keeper, &mut watch).await?;
        println!("round {round}: {}", verdict.told());
        ensure!(verdict.moves == 0, "round {round}: it moved: {verdict:?}");
    }
    Ok(())
}

#[tokio::test]
async fn address_stays_without_api_server() -> Result<()> {
    let (segment, watch) = stage_on(BareSegment::with_slow_hellos(3).await?).await?;
    let owner = watch.steady(Duration::from_secs(1)).await?;
    // The recorder has to be the only one that probes the addresses.
    drop(watch);
    let recorder = AddressRecorder::start(&segment, &[ipv4(100), ipv6(100)]).await?;
    segment.api_way_of_all(Way::Silent).await?;
    tokio::time::sleep(FAULT).await;
    segment.api_way_of_all(Way::Open).await?;
    // The return of the API server must not move the addresses either.
    tokio::time::sleep(Duration::from_secs(2)).await;
    segment.settled().await?;
    for history in recorder.finish().await? {
        history.ensure_served(0)?;
        ensure!(history.holders == [[owner.clone()].into()], "{owner} lost it: {history:?}");
    }
    Ok(())
}
