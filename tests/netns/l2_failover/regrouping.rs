//! Two nodes put an address into different groups, as during a rollout that sets `svc_election`.

use anyhow::{Result, ensure};
use std::net::IpAddr;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::segment::answering;

/// A process that stalls for two seconds does not count as lost.
const HELLOS: (&str, &str) = ("vip_hello_interval", "1100ms");
const GROUP_BY_ADDRESS: (&str, &str) = ("svc_election", "true");

async fn wait_for_only_owner(segment: &BareSegment, address: IpAddr, node: &str) -> Result<()> {
    wait::answer(&format!("{node} as the only owner of {address}"), LATER, || async {
        let nodes = answering(segment, address).await?;
        ensure!(nodes.len() == 1 && nodes.contains(node), "{nodes:?} answer");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn address_is_left_to_a_node_with_the_old_settings_until_that_is_lost() -> Result<()> {
    let mut segment = BareSegment::make(2).await?;
    let address = ipv4(100);
    segment.expose("web", &[address], segment.nodes()).await?;
    segment.start_announcer("n1", &[HELLOS])?;
    wait_for_only_owner(&segment, address, "n1").await?;

    segment.start_announcer("n2", &[HELLOS, GROUP_BY_ADDRESS])?;
    let changed = &*segment.announcer("n2")?;
    wait::answer("the warning of n2 that n1 keeps the address", LATER, || async {
        ensure!(changed.lines().iter().any(|line| line.contains("in another VIP group")));
        Ok(())
    })
    .await?;
    wait_for_only_owner(&segment, address, "n1").await?;

    segment.announcer("n1")?.kill().await?;
    // Until its fence closes, the kernel of n1 answers, and a new process there may keep the address (E35).
    wait_for_only_owner(&segment, address, "n2").await?;
    segment.start_announcer("n1", &[HELLOS, GROUP_BY_ADDRESS])?;
    segment.settled().await?;
    wait_for_only_owner(&segment, address, "n2").await
}
