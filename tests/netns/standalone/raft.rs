//! Who gets the VIP, and who belongs to the raft group.

use anyhow::{Result, ensure};
use std::time::Duration;
use tests::cluster::SOON;
use tests::e2e_hosts::ipv4;
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::VipOwner;
use tests::keepalived::Keepalived;
use tests::peers::{Peers, VIP, address_of};
use types::node_status::Status;

const ALL: [&str; 3] = ["n1", "n2", "n3"];
const REST: Duration = Duration::from_secs(3);

#[tokio::test]
async fn start_as_leader_is_a_preference_and_does_not_preempt() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    for node in ALL {
        peers
            .start(node, &format!("{}startAsLeader: {}\n", peers.peer_file(node), node == "n3"))?;
    }
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    ensure!(watch.owner().await? == "n3");
    peers.recorded(&ALL, "n3").await?;
    peers.kill("n3").await?;
    let next = watch.next_owner("n3", SOON).await?;
    peers.revive("n3").await?;
    peers.recorded(&ALL, &next).await?;
    ensure!(watch.steady(REST).await? == next);
    peers.logs("n1", &["in the clear"]).await
}

#[tokio::test]
async fn peers_that_all_start_as_leader_form_one_group() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    peers.start_all("startAsLeader: true\n")?;
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    peers.recorded(&ALL, &watch.steady(REST).await?).await
}

#[tokio::test]
async fn raft_record_decides_when_hellos_are_blocked() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    let _filter = peers.lan.lose(100, peers.hellos()).await?;
    peers.start_all("")?;
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    let owner = watch.steady(REST * 2).await?;
    peers.recorded(&ALL, &owner).await?;
    let mark = watch.mark();
    peers.kill(&owner).await?;
    watch.next_owner(&owner, SOON).await?;
    let next = watch.steady(REST * 2).await?;
    peers.recorded(&[&next], &next).await?;
    let verdict = watch.since(&mark);
    ensure!(verdict.moves == 1, "{}", verdict.told());
    Ok(())
}

#[tokio::test]
async fn peers_resolve_over_ipv6_and_peer_without_key_is_refused() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    let (key, vip) = (peers.path("key"), "fd98:18::100".parse()?);
    std::fs::write(&key, "a secret that all peers of this test share\n")?;
    let file = |peers: &Peers, node: &str| {
        let by_name = |text: String, number| {
            text.replace(&format!("198.18.0.1{number}'"), &format!("n{number}.example'"))
        };
        (1..=3).fold(peers.peer_file(node), by_name).replace(&VIP.to_string(), "'fd98:18::100'")
    };
    for node in ["n1", "n2"] {
        peers.start(node, &format!("{}helloKeyFile: {}\n", file(&peers, node), key.display()))?;
    }
    let owner = Watch::start(&peers.lan, &[vip]).await?.owner().await?;
    peers.recorded(&["n1", "n2"], &owner).await?;
    // A peer without the key never settles with the others.
    let _fault = peers.lan.begin_fault().await?;
    peers.start("n3", &file(&peers, "n3"))?;
    peers.logs("n3", &["problem with a raft peer", "helloKeyFile"]).await?;
    let is_outside = |status: &Status| {
        status.raft.as_ref().is_some_and(|raft| raft.leader.is_none() && !raft.encrypted)
    };
    peers.status("n3", "no leader", is_outside).await?;
    let watch = Watch::start(&peers.lan, &[vip]).await?;
    ensure!(watch.steady(REST).await? == owner);
    let shown = peers.command("n1", &["status"]).await?;
    ensure!(shown.contains("it has no key") && shown.contains("fd98:18::100"), "{shown}");
    let log = peers.process("n1")?.lines().join("\n");
    ensure!(!log.contains("in the clear,") && !log.contains("a secret"), "{log}");
    Ok(())
}

/// keepalived stands for kube-vip 0.x here: both answer for the VIP, and send no hellos.
#[tokio::test]
async fn foreign_vip_holder_is_named_and_replaced_when_it_stops() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    let mut other = Keepalived::start(&peers.lan, &["n3"], [VIP, "fd98:18::100".parse()?], "0.1")?;
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    peers.start("n1", &format!("{}startAsLeader: true\n", peers.peer_file("n1")))?;
    peers.logs("n1", &["address conflict", "kube-vip 0.x"]).await?;
    ensure!(watch.steady(REST).await? == "n3");
    other.leave("n3", SOON).await?;
    ensure!(watch.next_owner("n3", SOON).await? == "n1");
    Ok(())
}

#[tokio::test]
async fn groups_with_other_vips_may_have_the_same_ids() -> Result<()> {
    let mut peers = Peers::make(2).await?;
    let mut watches = Vec::new();
    for (node, vip) in [("n1", ipv4(100)), ("n2", ipv4(101))] {
        let own = address_of(node);
        peers.start(
            node,
            &format!("localPeer: {{id: server1, address: {own}}}\nsingleNode: true\nvip: {vip}\n"),
        )?;
        watches.push((node, Watch::start(&peers.lan, &[vip]).await?));
    }
    for (node, watch) in watches {
        ensure!(watch.steady(REST).await? == node);
    }
    ensure!(!peers.last_lines().contains("released VIPs"));
    Ok(())
}
