//! What an announcer does with the addresses that the process before it has left on its node.

use super::api_faults::await_owners;
use anyhow::{Context, Result, ensure};
use std::net::IpAddr;
use tests::cluster::service::TestService;
use tests::cluster::{LATER, SOON};
use tests::e2e_hosts::ipv4;
use tests::failover::client_probes::Watch;
use tests::l2_cluster::BareSegment;
use tests::segment::carrying;

const ADDRESS: IpAddr = ipv4(100);

/// Three announcers that agree on the owner of one Service.
async fn start() -> Result<(BareSegment, TestService, Watch)> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    segment.start_announcers(&[])?;
    let service = segment.expose("web", &[ADDRESS], segment.nodes()).await?;
    let watch = Watch::start(&segment, &[ADDRESS]).await?;
    segment.settled().await?;
    Ok((segment, service, watch))
}

#[tokio::test]
async fn leftovers_of_dead_process_are_removed_at_start() -> Result<()> {
    let (mut segment, service, watch) = start().await?;
    let owner = watch.owner().await?;
    segment.announcer(&owner)?.kill().await?;
    watch.next_owner(&owner, LATER).await?;
    // It comes back when the Service is gone, so only what it has left tells it of the address.
    service.delete().await?;
    ensure!(carrying(&segment, ADDRESS).await?.contains(&owner), "nothing was left to remove");
    segment.start_announcer(&owner, &[])?;
    // Not LATER: by then the lifetime of the address has run out, and the kernel removes it.
    let removed = tokio::time::timeout(SOON, await_owners(&segment, ADDRESS, 0)).await;
    removed.with_context(|| format!("{ADDRESS} is left:\n{}", segment.last_lines()))?.map(drop)
}

#[tokio::test]
async fn restart_leaves_addresses_to_kernel_and_takes_them_back() -> Result<()> {
    let (mut segment, _service, watch) = start().await?;
    let owner = watch.owner().await?;
    let process = segment.announcer(&owner)?;
    process.signal("TERM").await?;
    ensure!(process.ended(LATER).await?.success(), "{}", process.last_lines());
    assert_eq!(await_owners(&segment, ADDRESS, 1).await?, [owner.clone()].into());

    segment.start_announcer(&owner, &[])?;
    let takes_back = |line: &str| line.contains("kube-vip restarted on this node").then_some(());
    segment.announcer(&owner)?.line(0, takes_back, "that it takes the address back", LATER).await?;
    assert_eq!(await_owners(&segment, ADDRESS, 1).await?, [owner].into());
    Ok(())
}
