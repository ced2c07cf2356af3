//! An address that is announced by a route answers ping, although no node has it.

use super::fixture::SOON;
use crate::dhcp::fixture::shell;
use announcer_core::ping_replies::{ADDRESS_SET, LIFETIME};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::net::IpAddr;
use tests::l2_cluster::api_uplink::Way;
use tests::lan::Lan;
use tests::lost_nodes::nft;
use tests::routed_segment::{FAR, ROUTER, RoutedSegment, VIP, VIPS, start_frr};
use tests::wait;

async fn ping(lan: &Lan, host: &str, address: IpAddr) -> Result<()> {
    let said = shell(lan, host, &format!("busybox ping -c 1 -W 1 {address} || true")).await?;
    ensure!(said.contains(&format!("bytes from {address}:")), "{said}");
    Ok(())
}

async fn await_replies(lan: &Lan, host: &str) -> Result<()> {
    for vip in VIPS {
        wait::answer(&format!("a reply of {vip} to {host}"), SOON, || ping(lan, host, vip)).await?;
    }
    Ok(())
}

#[tokio::test]
async fn only_the_addresses_of_services_in_an_aggregate_answer() -> Result<()> {
    let mut lab = RoutedSegment::make(1).await?;
    let (unused, deleted): (IpAddr, IpAddr) = ("192.0.2.99".parse()?, "192.0.2.8".parse()?);
    lab.segment.expose("web", &VIPS, lab.segment.nodes()).await?;
    let _router = start_frr(&lab.segment, "").await?;
    lab.segment.ip(ROUTER, &format!("route add {} via fd98:18::11\n", VIPS[1])).await?;
    lab.set("bgp_aggregate", "192.0.2.0/24");
    lab.start_all()?;
    let lan = &lab.segment;
    for host in [FAR, "n1"] {
        await_replies(lan, host).await?;
    }
    let on_node = lan.addresses("n1").await?;
    ensure!(VIPS.iter().all(|vip| !on_node.contains(vip)), "{on_node:?}");
    ensure!(ping(lan, FAR, unused).await.is_err(), "an unused address answers");

    let service = lan.expose("short", &[deleted], lan.nodes()).await?;
    wait::answer("a reply of the new address", SOON, || ping(lan, FAR, deleted)).await?;
    service.delete().await?;
    wait::answer("the silence of the deleted one", SOON, || async {
        ensure!(ping(lan, FAR, deleted).await.is_err(), "it answers");
        Ok(())
    })
    .await?;
    ping(lan, FAR, VIP).await?;

    // Firewalls save the ruleset and load it again, or flush it.
    let saved = nft(lan, "n1", "list ruleset").await?;
    nft(lan, "n1", &format!("flush ruleset\n{saved}")).await?;
    nft(lan, "n1", "flush ruleset").await?;
    await_replies(lan, FAR).await
}

#[tokio::test]
async fn ping_is_answered_after_a_failover_and_an_ended_process_leaves_no_table() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    lab.segment.expose("web", &[VIP], lab.segment.nodes()).await?;
    let _router = start_frr(&lab.segment, "").await?;
    lab.start_all()?;
    lab.await_next_hops(VIP, 2).await?;
    lab.segment.set_cordoned("n1", true).await?;
    lab.await_next_hops(VIP, 1).await?;
    lab.stop("n1").await?;
    wait::answer("a reply of n2", SOON, || ping(&lab.segment, FAR, VIP)).await?;
    let tables = nft(&lab.segment, "n1", "list tables").await?;
    ensure!(!tables.contains("kube-vip.ping"), "{tables}");
    Ok(())
}

#[tokio::test]
async fn process_without_the_api_server_renews_the_table_of_the_one_before() -> Result<()> {
    let mut lab = RoutedSegment::make(1).await?;
    lab.segment.expose("web", &[VIP], lab.segment.nodes()).await?;
    // It stands for a route that the router keeps during a graceful restart.
    lab.segment.ip(ROUTER, &format!("route add {VIP} via 198.18.0.11\n")).await?;
    lab.start("n1")?;
    wait::answer("a reply", SOON, || ping(&lab.segment, FAR, VIP)).await?;
    lab.segment.announcer("n1")?.kill().await?;

    // As if the process had been dead for a minute.
    let tables = nft(&lab.segment, "n1", "list tables ip").await?;
    let table = tables.split_whitespace().find(|word| word.starts_with("kube-vip.ping"));
    let set = format!("ip {} {ADDRESS_SET}", table.context("no table")?);
    let nearly_expired = LIFETIME.as_secs() / 3 - 1;
    let change =
        format!("flush set {set}\nadd element {set} {{ {VIP} timeout {nearly_expired}s }}");
    nft(&lab.segment, "n1", &change).await?;

    lab.segment.api_way("n1", Way::Refused).await?;
    lab.start("n1")?;
    wait::answer("the renewal", SOON, || async {
        let listed = shell(&lab.segment, "n1", &format!("nft --json list set {set}")).await?;
        let listed: Value = serde_json::from_str(&listed)?;
        let expires = listed["nftables"][1]["set"]["elem"][0]["elem"]["expires"].as_u64();
        ensure!(expires > Some(nearly_expired), "{listed}");
        Ok(())
    })
    .await?;
    ping(&lab.segment, FAR, VIP).await
}
