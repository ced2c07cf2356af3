//! The ConfigMap with the pools is deleted: every Service of the cluster loses its pool.

use anyhow::Result;
use k8s_openapi::api::core::v1::Service;
use std::collections::BTreeMap;
use tests::cluster::pools::Pool;
use tests::cluster::workspace::Workspace;
use tests::cluster::{ANNOUNCER_LEASE, Cluster, SOON};
use tests::e2e_hosts::ipv4;
use tests::segment::address_log::AddressLog;
use tests::segment::reachability::Reach;

/// Puts the pools back that were there before.
async fn restore(cluster: &Cluster, pools: BTreeMap<String, String>) -> Result<Vec<Pool>> {
    let mut kept = Vec::new();
    for (key, value) in pools {
        kept.push(cluster.pool(&key, &value).await?);
    }
    Ok(kept)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn config_map_deletion_keeps_allocated_addresses() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::with_backend(&cluster, "no-config-map").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.128/31").await?;
    let log = AddressLog::start(&cluster.bed)?;
    let service = workspace.expose("web").await?;
    let given = service.address().await?;
    log.placed(given).await?;
    let before = service.now().await?;
    let pools = cluster.pools().await?.unwrap_or_default();
    cluster.delete_pools().await?;
    // The deletion has arrived where it matters: a new Service is told that there is no pool.
    let waiting = workspace.expose("waiting").await?;
    waiting.event("NoPool", SOON).await?;
    cluster.await_renewals(ANNOUNCER_LEASE, 2).await?;
    let after = service.now().await?;
    assert_eq!(written(&after), written(&before));
    assert_eq!(log.removals(given), [] as [String; 0]);
    Reach::start(&cluster.bed, given, 80)?.first_answer(SOON).await?;
    let _restored = restore(&cluster, pools).await?;
    assert_eq!(waiting.addresses().await?, [ipv4(129)]);
    assert_eq!(written(&service.now().await?), written(&before));
    Ok(())
}

/// Everything about a Service that anybody wrote, but for the record of who did.
fn written(service: &Service) -> serde_json::Value {
    let mut service = service.clone();
    service.metadata.managed_fields = None;
    serde_json::to_value(service).unwrap_or_default()
}
