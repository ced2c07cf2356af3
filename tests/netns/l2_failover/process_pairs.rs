//! Two announcers on each node, told apart by the class of their Services alone, as people have them for public and private
//! addresses.

use crate::l2_failover::observability::status;
use anyhow::{Result, bail, ensure};
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::segment::answering;

const CLASSES: [(&str, &str); 2] =
    [("public", "example.com/public"), ("private", "example.com/private")];

/// Waits until one node answers for `address`, and it is not `lost`.
async fn owner(segment: &BareSegment, address: IpAddr, lost: &str) -> Result<String> {
    wait::answer(&format!("an owner of {address}"), LATER, || async {
        let nodes: Vec<_> = answering(segment, address).await?.into_iter().collect();
        match nodes.as_slice() {
            [node] if node != lost => Ok(node.clone()),
            _ => bail!("{nodes:?} answer; they said:\n{}", segment.last_lines()),
        }
    })
    .await
}

/// Starts both announcers on `node`; which of them is the first differs from node to node.
fn start_both(segment: &mut BareSegment, number: usize, node: &str) -> Result<()> {
    let mut classes = CLASSES;
    classes.rotate_left(number % 2);
    for (name, class) in classes {
        let page = if name == "public" { ":2112" } else { ":2114" };
        let settings = [
            ("instance_name", ""),
            ("lb_class_name", class),
            ("lb_class_only", "true"),
            ("prometheus_server", page),
        ];
        segment.start_announcer(&format!("{node}/{name}"), &settings)?;
    }
    Ok(())
}

#[tokio::test]
async fn two_classes_run_separate_announcers_per_node() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    let nodes = segment.nodes().to_vec();
    let addresses = [ipv4(100), ipv4(101)];
    for ((name, class), address) in CLASSES.into_iter().zip(addresses) {
        let spec = json!({"spec": {"loadBalancerClass": class}});
        segment.expose_with(name, &[address], &nodes, &spec).await?;
    }
    for (number, node) in nodes.iter().enumerate() {
        start_both(&mut segment, number, node)?;
    }
    let lost = owner(&segment, addresses[0], "").await?;
    owner(&segment, addresses[1], "").await?;
    for (name, _) in CLASSES {
        segment.announcer(&format!("{lost}/{name}"))?.kill().await?;
    }
    let next =
        [owner(&segment, addresses[0], &lost).await?, owner(&segment, addresses[1], &lost).await?];
    // They come back in any order, and take nothing.
    start_both(&mut segment, 1, &lost)?;
    wait::answer(&format!("announcers on {lost} that hear the others"), LATER, || async {
        let heard = status(&segment, &lost).await?.members.len();
        ensure!(heard == 4, "it hears {heard}");
        Ok(())
    })
    .await?;
    for (address, node) in addresses.into_iter().zip(next) {
        ensure!(owner(&segment, address, &lost).await? == node, "{address} has moved");
    }
    Ok(())
}
