//! The filter follows its address to another node, and from one release to the other.

use super::{SSH, VIPS, await_answer, await_dropped, ensure_dropped};
use crate::l2_failover::health::await_owner;
use anyhow::{Result, ensure};
use serde_json::json;
use tests::e2e_hosts::CLIENT;
use tests::l2_cluster::BareSegment;
use tests::lost_nodes::nft;
use tests::peers::backends::serve;
use tests::released;
use tests::wait::{self, LATER};

const PORT: u16 = 90;

/// Waits until the port filters of `node` are tables of these `families`.
async fn await_filters(segment: &BareSegment, node: &str, families: &[&str]) -> Result<()> {
    wait::answer(&format!("port filters {families:?} on {node}"), LATER, || async {
        let tables = nft(segment, node, "list tables").await?;
        let filters = tables.lines().filter(|table| table.contains("kube-vip.ports"));
        let found = Vec::from_iter(filters.filter_map(|table| table.split(' ').nth(1)));
        ensure!(found == families, "{tables}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn filter_moves_with_the_address() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let mut servers = Vec::new();
    for node in ["n1", "n2"] {
        servers.push(serve(&segment, node, SSH, "sshd").await?);
        servers.push(serve(&segment, node, PORT, node).await?);
    }
    let ports = json!({"spec": {"ports": [{"port": PORT}]}});
    segment.expose_with("web", &VIPS, segment.nodes(), &ports).await?;
    segment.start_announcer("n1", &[])?;
    await_owner(&segment, VIPS[1], "n1").await?;
    segment.start_announcer("n2", &[])?;
    await_filters(&segment, "n1", &["inet"]).await?;

    segment.set_cordoned("n1", true).await?;
    await_filters(&segment, "n2", &["inet"]).await?;
    for vip in VIPS {
        await_answer(&segment, CLIENT, (vip, PORT).into(), "n2").await?;
        ensure_dropped(&segment, CLIENT, (vip, SSH).into()).await?;
    }
    await_filters(&segment, "n1", &[]).await
}

#[tokio::test]
async fn filter_replaces_that_of_the_last_release() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let _sshd = serve(&segment, "n1", SSH, "sshd").await?;
    let _web = serve(&segment, "n1", PORT, "web").await?;
    let service = segment.expose("web", &VIPS, segment.nodes()).await?;
    segment.program = Some(released::folder(released::last()).await?.join("kube-vip"));
    segment.start_announcer("n1", &[("enable_service_security", "true")])?;
    await_owner(&segment, VIPS[1], "n1").await?;
    await_filters(&segment, "n1", &["netdev"]).await?;

    // The filter of a killed process of that release never expires, and would keep the new port closed.
    segment.announcer("n1")?.kill().await?;
    service.change(&json!({"spec": {"ports": [{"port": PORT}]}})).await?;
    segment.program = None;
    segment.start_announcer("n1", &[])?;
    await_filters(&segment, "n1", &["inet"]).await?;
    for vip in VIPS {
        await_answer(&segment, CLIENT, (vip, PORT).into(), "web").await?;
        await_dropped(&segment, (vip, SSH).into()).await?;
    }
    Ok(())
}
