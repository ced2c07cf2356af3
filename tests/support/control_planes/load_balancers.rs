//! The load balancers of the static pods, in front of the API servers.

use super::api_servers::Breakage;
use super::{ControlPlanes, LONG};
use crate::cluster::{LATER, wait};
use crate::e2e_hosts::{VIPS, number_of};
use crate::failover::client_probes::Watch;
use crate::process::{kubectl, output, run};
use anyhow::{Context, Result, ensure};
use tokio::process::Command;
use types::node_status::Status;
use types::node_status::features::{BackendState, LoadBalancerStatus};

/// The status of kube-vip on `node`.
///
/// # Errors
/// It does not answer.
pub async fn status(node: &str) -> Result<Status> {
    let mut curl = Command::new("curl");
    // The first manifests set no port.
    let url = format!("http://198.18.0.{}:{{2113,2112}}/status", number_of(node)?);
    curl.args(["--silent", "--max-time", "2", &url]);
    Ok(serde_json::from_str(&run(curl).await?.stdout)?)
}

/// Waits until the load balancer of `node` has so many healthy backends.
///
/// # Errors
/// It is not so in time.
pub async fn healthy(node: &str, count: usize) -> Result<LoadBalancerStatus> {
    wait::answer(&format!("{count} healthy API servers on {node}"), LONG, || async {
        let balancer = status(node).await?.load_balancers.pop().context("no load balancer")?;
        let up =
            balancer.backends.iter().filter(|backend| backend.state == BackendState::Up).count();
        ensure!(up == count && balancer.accepting, "{balancer:?}");
        Ok(balancer)
    })
    .await
}

/// Checks that connections to `port` of the VIP reach every API server, and the others while that of the owner hangs.
///
/// # Errors
/// It is not so in time.
pub async fn balances(control_planes: &ControlPlanes, port: u16) -> Result<()> {
    let bed = &control_planes.cluster.bed;
    let watch = Watch::start(bed, &VIPS[..1]).await?;
    let owner = watch.steady(std::time::Duration::from_secs(2)).await?;
    healthy(&owner, 3).await?;
    let mut open = Vec::new();
    wait::answer("a connection to each API server", LATER, || {
        open.push(std::net::TcpStream::connect((VIPS[0], port)));
        async {
            let balancer = healthy(&owner, 3).await?;
            ensure!(
                balancer.backends.iter().all(|backend| backend.connections > 0),
                "{balancer:?}"
            );
            Ok(())
        }
    })
    .await?;
    drop(open);
    let paused = control_planes.break_api_server(&owner, Breakage::Paused).await?;
    healthy(&owner, 2).await?;
    // Without raft the address leaves the hanging server, and that move resets a request that is under way.
    if status(&owner).await?.raft.is_none() {
        watch.next_owner(&owner, LATER).await?;
    }
    healthy(&watch.owner().await?, 2).await?;
    for _ in 0..6 {
        let request = kubectl(&["get", "--raw", "/readyz/ping", "--request-timeout=5s"]);
        if let Err(error) = output(request).await {
            // The logs go with the pods when the test ends.
            return Err(error.context(format!("{owner} was the owner: {:?}", status(&owner).await)));
        }
    }
    drop(paused);
    healthy(&watch.owner().await?, 3).await.map(drop)
}
