//! Peers on bonds: `make soak PART=bonds` runs this in a virtual machine (tests/platforms/bonds.sh). Its clock ignores the load of the
//! host, so hellos have their default interval; slower ones would outlast the silence of a bond without any patience.

use anyhow::{Result, ensure};
use std::net::SocketAddr;
use std::time::Duration;
use tests::cluster::{SOON, wait};
use tests::e2e_hosts::CLIENT;
use tests::lan::uplink::{Uplink, cables};
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::segment::address_history::only_holder;
use tests::segment::address_log::AddressLog;
use tests::segment::echo_clients::{ECHO, EchoClients};
use types::node_status::Status;

/// `miimon` and `downdelay` of the bonds together.
const BOND_FAILOVER_MS: u64 = 300;
/// Longer than a takeover needs, and than an owner that hears nothing keeps its address.
const OBSERVED: Duration = Duration::from_secs(3);

async fn survives_one_cable_and_fails_over_without_both(uplink: Uplink) -> Result<()> {
    let mut peers = Peers::make(3).await?;
    peers.lan.set_uplinks(uplink).await?;
    peers.start_all("")?;
    let lan = &peers.lan;
    let nodes = lan.nodes().to_vec();
    let shows_patience = |status: &Status| {
        status.interfaces.iter().any(|interface| interface.bond_failover_ms >= BOND_FAILOVER_MS)
    };
    let mut backends = Vec::new();
    for node in &nodes {
        backends.push(serve(lan, node, ECHO, node).await?);
        peers.status(node, "the patience of the bond", shows_patience).await?;
    }
    lan.settled().await?;
    let owner = peers.recorded_owner().await?;
    let log = AddressLog::start(lan)?;
    let mut clients = EchoClients::default();
    clients.open(lan, CLIENT, &[VIP], 3).await?;

    // One of the two is in use when it is pulled, whichever the bond began with.
    let [first, second] = cables(&owner);
    for cable in [&first, &second] {
        let cut = lan.cut(cable).await?;
        tokio::time::sleep(OBSERVED).await;
        clients.ensure_kept(&format!("the loss of cable {cable}")).await?;
        cut.mend();
        lan.await_both_cables(&owner).await?;
        tokio::time::sleep(OBSERVED).await;
        clients.ensure_kept(&format!("the return of cable {cable}")).await?;
        ensure!(only_holder(lan, VIP).await? == owner, "cable {cable} has moved the address");
        ensure!(log.removals(VIP).is_empty(), "cable {cable}: {:?}", log.removals(VIP));
    }

    let _cuts = [lan.cut(&first).await?, lan.cut(&second).await?];
    let next = wait::answer("another owner", SOON, || async {
        let holder = only_holder(lan, VIP).await?;
        ensure!(holder != owner, "{owner} has the address");
        Ok(holder)
    })
    .await?;
    let session = Session::open(lan, SocketAddr::new(VIP, ECHO)).await?;
    ensure!(session.backend == next, "{} answers, not {next}", session.backend);
    tokio::time::sleep(OBSERVED).await;
    let removals = log.removals(VIP);
    ensure!(removals.len() == 1, "only {owner} should have lost the address: {removals:?}");
    let status = lan.status_of(&next).await?;
    let causes: Vec<_> = status.groups.iter().map(|group| group.cause.as_deref()).collect();
    ensure!(causes == [Some("silence")], "{next} took over by {causes:?}");

    for node in &nodes {
        let mut lines = peers.process(node)?.lines();
        lines.retain(|line| line.contains("address conflict") || line.contains("duplicate node"));
        ensure!(lines.is_empty(), "{node}: {lines:#?}");
    }
    Ok(())
}

#[tokio::test]
async fn active_backup_fails_over_only_without_both_cables() -> Result<()> {
    survives_one_cable_and_fails_over_without_both(Uplink::ActiveBackup).await
}

#[tokio::test]
async fn lacp_fails_over_only_without_both_cables() -> Result<()> {
    survives_one_cable_and_fails_over_without_both(Uplink::Lacp).await
}

#[tokio::test]
async fn balance_alb_fails_over_only_without_both_cables() -> Result<()> {
    survives_one_cable_and_fails_over_without_both(Uplink::BalanceAlb).await
}

#[tokio::test]
async fn vlan_on_a_bridge_fails_over_only_without_both_cables() -> Result<()> {
    survives_one_cable_and_fails_over_without_both(Uplink::VlanOnBridge).await
}
