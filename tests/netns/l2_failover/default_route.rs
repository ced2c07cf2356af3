//! Nodes without `vip_interface` lose the default route by which they have found their interface.

use anyhow::{Result, ensure};
use tests::cluster::SOON;
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::process::output;
use tests::segment::reachability::Reach;

/// The owner and the epoch of each group, as n1 knows them.
async fn owners(segment: &BareSegment) -> Result<Vec<(Option<String>, u64)>> {
    segment.settled().await?;
    let groups = segment.status_of("n1").await?.groups;
    Ok(groups.into_iter().map(|group| (group.owner, group.epoch)).collect())
}

#[tokio::test]
async fn missing_default_route_moves_no_address() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    segment.start_announcers(&[("vip_interface", "")])?;
    segment.expose("web", &[ipv4(100)], segment.nodes()).await?;
    Reach::ping(&segment, ipv4(100))?.first_answer(SOON).await?;
    let before = owners(&segment).await?;
    for node in segment.nodes() {
        for family in ["-4", "-6"] {
            let mut command = segment.on(node, "ip");
            command.args([family, "route", "delete", "default"]);
            output(command).await?;
        }
    }
    // Its answer shows that a plan was made without the routes.
    segment.expose("late", &[ipv4(101)], segment.nodes()).await?;
    Reach::ping(&segment, ipv4(101))?.first_answer(SOON).await?;
    Reach::ping(&segment, ipv4(100))?.first_answer(SOON).await?;
    let after = owners(&segment).await?;
    ensure!(after == before, "{before:?} became {after:?}");
    Ok(())
}
