//! `lb_enable`: connections to the VIP reach all API servers.

use crate::control_plane::pod_and_daemonset::as_at_first;
use anyhow::{Result, ensure};
use futures::future::try_join_all;
use tests::cluster::install::SLOW_HELLO_INTERVAL;
use tests::cluster::wait;
use tests::control_planes::load_balancers::{balances, healthy, status};
use tests::control_planes::{ControlPlanes, LONG, PORT};
use tests::e2e_hosts::VIPS;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lb_enable_finds_all_api_servers_and_serves_their_own_port() -> Result<()> {
    let control_planes = ControlPlanes::ready().await?;
    let members = control_planes.members().await?;
    let at_first = as_at_first(&members);
    let flags = format!(
        "--interface eth0 --address {} --controlplane --arp --enableLoadBalancer --helloInterval {SLOW_HELLO_INTERVAL}",
        VIPS[0]
    );
    let flags: Vec<_> = flags.split(' ').collect();
    try_join_all(members.iter().map(|node| control_planes.replace_pod(node, &flags))).await?;
    for node in &members {
        ensure!(healthy(node, 3).await?.redirected, "{node} has bound the port of its API server");
    }
    balances(&control_planes, PORT).await?;
    drop(at_first);
    for node in &members {
        wait::answer(&format!("{node} without a load balancer"), LONG, || async {
            ensure!(status(node).await?.load_balancers.is_empty());
            Ok(())
        })
        .await?;
    }
    control_planes.settled().await
}
