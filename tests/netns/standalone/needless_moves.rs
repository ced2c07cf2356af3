//! The VIP moves only if that helps.

use anyhow::{Result, ensure};
use std::net::SocketAddr;
use std::time::Duration;
use tests::api_server::Bare;
use tests::cluster::{LATER, wait};
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::VipOwner;
use tests::l2_cluster::api_uplink::ApiUplink;
use tests::lan::netns_socket::connect;
use tests::peers::{Peers, VIP};
use types::node_status::Status;

const ALL: [&str; 3] = ["n1", "n2", "n3"];

async fn all_accept(peers: &Peers, accepting: bool) -> Result<()> {
    let is_so = |status: &Status| {
        status.load_balancers.first().is_some_and(|balancer| balancer.accepting == accepting)
    };
    for node in ALL {
        peers.status(node, &format!("accepting: {accepting}"), is_so).await?;
    }
    Ok(())
}

#[tokio::test]
async fn api_server_with_paused_etcd_moves_nothing() -> Result<()> {
    let (api, mut peers) = (Bare::start_own().await?, Peers::make(3).await?);
    let (ip, port) = (api.address().ip(), api.address().port());
    let _uplinks = ALL
        .map(|node| ApiUplink::open(&peers.lan, node, api.address()))
        .into_iter()
        .collect::<Result<Vec<_>>>()?;
    let balancer = format!(
        "loadBalancers: [{{port: 8443, healthCheck: {{type: https, path: /readyz}}, backends: [{{address: '{ip}', port: {port}}}]}}]\n"
    );
    for node in ALL {
        peers.start(node, &(peers.peer_file(node) + &balancer))?;
        // The checks of the peers are out of step, as on real hosts.
        tokio::time::sleep(Duration::from_millis(170)).await;
    }
    all_accept(&peers, true).await?;
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    watch.steady(Duration::from_secs(1)).await?;
    let mark = watch.mark();
    let stream = connect(&peers.lan, "client", SocketAddr::new(VIP, 8443)).await?;
    for _ in 0..2 {
        api.etcd()?.signal("STOP").await?;
        let stalled = all_accept(&peers, false).await;
        api.etcd()?.signal("CONT").await?;
        stalled?;
        all_accept(&peers, true).await?;
    }
    watch.steady(Duration::from_secs(1)).await?;
    let verdict = watch.since(&mark);
    ensure!(verdict.moves == 0, "{}", verdict.told());
    ensure!(stream.take_error()?.is_none(), "the connection was reset");
    Ok(())
}

async fn standby_is_cut_off_and_returns(peers: &mut Peers) -> Result<()> {
    peers.start_all("")?;
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    let owner = peers.recorded_owner().await?;
    peers.recorded(&ALL, &owner).await?;
    let standby = if owner == "n1" { "n2" } else { "n1" };
    let lines_before = peers.process(&owner)?.lines().len();
    let has_vip = async |wanted: bool| {
        wait::answer(&format!("the VIP on {standby}: {wanted}"), LATER, || async {
            ensure!(peers.lan.addresses(standby).await?.contains(&VIP) == wanted);
            Ok(())
        })
        .await
    };
    let cut = peers.lan.detach(standby).await?;
    has_vip(true).await?;
    cut.mend();
    has_vip(false).await?;
    peers.recorded(&ALL, &owner).await?;
    ensure!(watch.steady(Duration::from_secs(1)).await? == owner);
    let log = peers.process(&owner)?.lines().split_off(lines_before);
    ensure!(!log.iter().any(|line| line.contains("released VIPs")), "{log:#?}");
    Ok(())
}

#[tokio::test]
async fn returning_standby_takes_nothing() -> Result<()> {
    standby_is_cut_off_and_returns(&mut Peers::make(3).await?).await
}

#[tokio::test]
async fn returning_standby_takes_nothing_without_hellos() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    let _filter = peers.lan.lose(100, peers.hellos()).await?;
    standby_is_cut_off_and_returns(&mut peers).await
}
