//! The node of the cloud provider's leader is cut off: the replica on another node gives addresses.

use anyhow::{Context, Result, bail};
use std::time::Instant;
use tests::cluster::workspace::Workspace;
use tests::cluster::{CLOUD_PROVIDER_LEASE, Cluster, LATER};
use tests::e2e_hosts::{NODES, ipv4};
use tests::stats::written;

/// Makes a replica on a worker the leader, because a test that cuts off the control plane cuts off the API server.
/// Returns the name in the Lease, and the node.
async fn leader_on_a_worker(cluster: &Cluster) -> Result<(String, String)> {
    let [control_plane, ..] = NODES;
    for _ in 0..10 {
        let holder = cluster.await_holder(CLOUD_PROVIDER_LEASE, |_| true, LATER).await?;
        let (name, _) = holder.split_once('_').context("the holder is POD_ID")?;
        let pod = cluster.pods().get(name).await?;
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.clone());
        let node = node.with_context(|| format!("{name} has no node"))?;
        if node != control_plane {
            return Ok((holder, node));
        }
        cluster.delete_pod(&pod).await?;
        cluster.await_holder(CLOUD_PROVIDER_LEASE, |next| next != holder, LATER).await?;
    }
    bail!("the leader was on {control_plane} ten times")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn allocation_resumes_after_loss_of_leader_node() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::empty(&cluster, "lost-leader").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.139/32").await?;
    let (leader, node) = leader_on_a_worker(&cluster).await?;
    let cable = cluster.cut(&node).await?;
    let cut_at = Instant::now();
    let service = workspace.expose("web").await?;
    assert_eq!(service.allocated(LATER).await?, [ipv4(139)]);
    println!(
        "{leader} was lost with {node}; an address was given after {}",
        written(cut_at.elapsed())
    );
    let next = cluster.await_holder(CLOUD_PROVIDER_LEASE, |_| true, LATER).await?;
    assert_ne!(next, leader);
    cable.mend();
    cluster.settled().await
}
