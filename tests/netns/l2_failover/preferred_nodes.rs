//! A preferred node takes its address back. That takes a real minute, so `make soak` runs it.

use anyhow::{Result, ensure};
use serde_json::json;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::segment::address_history::only_holder;
use tests::segment::echo_clients::EchoClients;

const VIPS: [IpAddr; 2] = [ipv4(100), ipv6(100)];
const POOL: &str =
    "addresses: 198.18.0.100/32, fd98:18::100/128\npreferred-nodes: [kubernetes.io/hostname=n1]";
const STABLE_TIME: Duration = Duration::from_secs(60);

async fn await_owner(segment: &BareSegment, node: &str, deadline: Duration) -> Result<()> {
    wait::answer(&format!("both addresses on {node}"), deadline, || async {
        for vip in VIPS {
            let holder = only_holder(segment, vip).await?;
            ensure!(holder == node, "{holder} has {vip}");
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn preferred_node_takes_its_address_back_after_a_minute_and_connections_stay() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    segment.api.set_pools(&json!({"pool-edge": POOL})).await?;
    segment.expose_with_echo("web", &VIPS, segment.nodes()).await?;
    segment.translate_like_kube_proxy(&VIPS).await?;
    segment.start_announcer("n1", &[])?;
    await_owner(&segment, "n1", LATER).await?;
    segment.start_announcer("n2", &[])?;
    segment.settled().await?;
    let mut clients = EchoClients::default();
    clients.open(&segment, CLIENT, &VIPS, 5).await?;

    segment.set_cordoned("n1", true).await?;
    await_owner(&segment, "n2", LATER).await?;
    clients.ensure_kept("the cordon of the preferred node").await?;
    clients.open(&segment, CLIENT, &VIPS, 5).await?;

    // Taken before the request, so that a slow machine only makes the time longer.
    let uncordoned_at = Instant::now();
    segment.set_cordoned("n1", false).await?;
    // A stall of either process may start the minute again.
    await_owner(&segment, "n1", STABLE_TIME * 3).await?;
    let waited = uncordoned_at.elapsed();
    ensure!(waited >= STABLE_TIME, "n1 has its addresses back after only {waited:?}");
    clients.open(&segment, CLIENT, &VIPS, 5).await?;
    clients.ensure_kept("the return to the preferred node").await
}
