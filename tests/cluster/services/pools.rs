//! Where addresses come from, and what happens when that changes.

use anyhow::Result;
use std::net::IpAddr;
use tests::cluster::events::count;
use tests::cluster::service::reported;
use tests::cluster::workspace::Workspace;
use tests::cluster::{CLOUD_PROVIDER_LEASE, Cluster, SOON, SYSTEM};
use tests::e2e_hosts::ipv4;
use tests::process::{kubectl, output};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pool_edit_serves_the_pending_service_first_and_moves_no_address() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::empty(&cluster, "pool-edit").await?;
    let pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.120/32").await?;
    let first = workspace.expose("first").await?;
    assert_eq!(first.addresses().await?, [ipv4(120)]);
    let second = workspace.expose("second").await?;
    second.event("Exhausted", SOON).await?;
    // The address of the first Service is in no pool from now on.
    pool.set(&cluster, "198.18.0.121/32").await?;
    // A provider that tried the second Service again only after a pause would give the new address to this one.
    workspace.expose("third").await?.event("Exhausted", SOON).await?;
    assert_eq!(second.addresses().await?, [ipv4(121)]);
    assert_eq!(
        first.addresses().await?,
        [ipv4(120)],
        "the edit moved a Service that had its address"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_pool_is_named_once_and_others_keep_working() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let broken = Workspace::empty(&cluster, "broken-pool").await?;
    let sound = Workspace::empty(&cluster, "sound-pool").await?;
    let key = format!("range-{}", broken.name);
    let pool = cluster.pool(&key, "198.18.0.124-198.18.0.125,198.18.0.130-198.18.0.127").await?;
    let _sound = cluster.pool(&format!("cidr-{}", sound.name), "198.18.0.126/31").await?;
    let service = broken.expose("web").await?;
    let event = service.event("PoolSyntax", SOON).await?;
    let message = event.message.clone().unwrap_or_default();
    for part in [key.as_str(), "198.18.0.130-198.18.0.127", "ends before it starts"] {
        assert!(message.contains(part), "{part} is missing in: {message}");
    }
    assert_eq!(event.type_.as_deref(), Some("Warning"));
    // Planned again and again meanwhile: for another Service, for another key, and as time passes.
    assert_eq!(sound.expose("web").await?.addresses().await?, [ipv4(126)]);
    drop(cluster.pool("cidr-nobody", "198.18.0.99/32").await?);
    workspace_is_served(&sound).await?;
    let said = lines_about(&key).await?;
    assert!(said >= 1, "the log does not name {key}");
    cluster.await_renewals(CLOUD_PROVIDER_LEASE, 3).await?;
    assert_eq!(lines_about(&key).await?, said, "the log goes on about {key} while nothing changes");
    let events = service.events("PoolSyntax").await?;
    assert_eq!(events.iter().map(count).sum::<i32>(), 1, "{events:?}");
    assert_eq!(reported(&service.now().await?), [] as [IpAddr; 0]);
    pool.set(&cluster, "198.18.0.124-198.18.0.125").await?;
    assert_eq!(service.addresses().await?, [ipv4(124)]);
    Ok(())
}

/// How many lines of the cloud provider's log name `key`.
async fn lines_about(key: &str) -> Result<usize> {
    let pods = "component=kube-vip-cloud-provider";
    let log = output(kubectl(&["-n", SYSTEM, "logs", "--selector", pods, "--tail=-1"])).await?;
    Ok(log.lines().filter(|line| line.contains(key)).count())
}

/// Everything that was written before has been taken in by the cloud provider: a Service made now has its address.
async fn workspace_is_served(workspace: &Workspace) -> Result<()> {
    workspace.expose("later").await?.allocated(SOON).await.map(drop)
}
