//! Machines join, leave and are updated in a cluster whose nodes have the exclude label, as the control planes of kubeadm do.

use super::health::await_owner;
use super::pauses::ensure_no_takeover;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DeleteParams};
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::segment::carrying;
use tests::segment::echo_clients::EchoClients;
use types::annotations::EXCLUDE_NODE_LABEL;

const VIP: IpAddr = ipv4(100);
const VIP6: IpAddr = ipv6(100);

async fn await_health(segment: &BareSegment, node: &str, expected: &str) -> Result<()> {
    wait::answer(&format!("the health {expected} on {node}"), LATER, || async {
        let status = segment.status_of(node).await?;
        let health = &status.interfaces.first().context("no interface")?.health;
        ensure!(health == expected, "{health}");
        Ok(())
    })
    .await?;
    segment.settled().await
}

#[tokio::test]
async fn services_stay_off_machines_that_join_or_leave() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let nodes: Api<Node> = Api::all(segment.api.client.clone());
    let label = json!({"metadata": {"labels": {EXCLUDE_NODE_LABEL: ""}}});
    segment.expose_with_echo("web", &[VIP], segment.nodes()).await?;
    segment.translate_like_kube_proxy(&[VIP]).await?;
    segment.change_node("n2", &label).await?;
    nodes.delete("n3", &DeleteParams::default()).await?;
    segment.start_announcer("n1", &[])?;
    await_owner(&segment, VIP, "n1").await?;
    segment.start_announcer("n2", &[])?;
    segment.start_announcer("n3", &[])?;
    await_health(&segment, "n2", "excluded").await?;
    await_health(&segment, "n3", "failing").await?;
    let mut clients = EchoClients::default();
    clients.open(&segment, CLIENT, &[VIP], 5).await?;

    segment.set_cordoned("n1", true).await?;
    await_health(&segment, "n1", "excluded").await?;
    clients.ensure_kept("the cordon of a worker").await?;
    ensure_no_takeover(&mut segment, "n2")?;

    segment.change_node("n1", &label).await?;
    await_owner(&segment, VIP, "n2").await?;
    nodes.delete("n1", &DeleteParams::default()).await?;
    await_health(&segment, "n1", "failing").await?;
    await_owner(&segment, VIP, "n2").await?;
    clients.ensure_kept("the removal of a control plane").await?;
    ensure_no_takeover(&mut segment, "n3")
}

#[tokio::test]
async fn update_of_excluded_nodes_moves_nothing() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let label = json!({"metadata": {"labels": {EXCLUDE_NODE_LABEL: ""}}});
    segment.expose_with_echo("web", &[VIP, VIP6], segment.nodes()).await?;
    for node in ["n1", "n2"] {
        segment.change_node(node, &label).await?;
        segment.start_announcer(node, &[])?;
        await_owner(&segment, VIP6, "n1").await?;
        await_health(&segment, node, "excluded").await?;
    }

    for node in ["n2", "n1"] {
        let process = segment.announcer(node)?;
        process.signal("TERM").await?;
        ensure!(process.ended(LATER).await?.success(), "{}", process.last_lines());
        for vip in [VIP, VIP6] {
            let nodes = carrying(&segment, vip).await?;
            ensure!(nodes.iter().eq(["n1"]), "{nodes:?} have {vip} while {node} has no process");
        }
        segment.start_announcer(node, &[])?;
        await_health(&segment, node, "excluded").await?;
        ensure_no_takeover(&mut segment, "n2")?;
    }
    Ok(())
}

#[tokio::test]
async fn node_with_a_wrong_name_is_healthy() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.expose_with_echo("web", &[VIP], segment.nodes()).await?;
    segment.start_announcer("n1", &[("vip_nodename", "n1.example.com")])?;
    await_owner(&segment, VIP, "n1").await?;
    await_health(&segment, "n1", "healthy").await
}
