//! A standby that was cut off comes back, and the owner keeps the address.

use anyhow::{Result, ensure};
use std::time::Duration;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::HELLO_PORT;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::Way;
use tests::lan::faults::Frames;

async fn standby_is_cut_off_and_returns(segment: &mut BareSegment) -> Result<()> {
    let vip = ipv4(200);
    segment.start_announcers(&[
        ("cp_enable", "true"),
        ("svc_enable", "false"),
        ("address", "198.18.0.200"),
    ])?;
    let watch = Watch::start(segment, &[vip]).await?;
    // By then every node has read the Lease.
    let owner = watch.steady(Duration::from_secs(3)).await?;
    let standby = if owner == "n1" { "n2" } else { "n1" };
    let lines_before = segment.announcer(&owner)?.lines().len();
    let has_vip = async |wanted: bool| {
        wait::answer(&format!("the VIP on {standby}: {wanted}"), LATER, || async {
            ensure!(segment.addresses(standby).await?.contains(&vip) == wanted);
            Ok(())
        })
        .await
    };
    let cut = segment.detach(standby).await?;
    segment.api_way(standby, Way::Silent).await?;
    has_vip(true).await?;
    cut.mend();
    segment.api_way(standby, Way::Open).await?;
    has_vip(false).await?;
    ensure!(watch.steady(Duration::from_secs(2)).await? == owner);
    let log = segment.announcer(&owner)?.lines().split_off(lines_before);
    ensure!(!log.iter().any(|line| line.contains("released VIPs")), "{log:#?}");
    Ok(())
}

#[tokio::test]
async fn returning_standby_takes_nothing() -> Result<()> {
    standby_is_cut_off_and_returns(&mut BareSegment::make(3).await?).await
}

#[tokio::test]
async fn returning_standby_takes_nothing_without_hellos() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    let _filter = segment.lose(100, Frames::Udp(HELLO_PORT)).await?;
    standby_is_cut_off_and_returns(&mut segment).await
}
