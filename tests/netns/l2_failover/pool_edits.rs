//! A pool shrinks, gets a typing error, and is deleted, while both programs restart.

use super::foreign_addresses::owner;
use super::observability::page;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::ResourceExt;
use serde_json::json;
use tests::cluster::service::NewService;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::local::cloud_provider;
use types::annotations::{VIP_HOST, WITHOUT_ENDPOINTS};

/// Only n2 may announce it, so an address that falls to the default settings is noticed.
async fn set_pool(segment: &BareSegment, addresses: &str, more: &str) -> Result<()> {
    let pool = format!("addresses: {addresses}\nnodes: [kubernetes.io/hostname=n2]\n{more}");
    segment.api.set_pools(&json!({"pool-lan": pool})).await
}

/// Waits until the page `path` of `node` has the status `code`, and contains `text`.
async fn await_page(
    segment: &BareSegment,
    node: &str,
    path: &str,
    code: &str,
    text: &str,
) -> Result<()> {
    wait::answer(&format!("{code} with {text:?} at {path} of {node}"), LATER, || async {
        let (status, body) = page(segment, node, path).await?;
        ensure!(status == code && body.contains(text), "{status}: {body}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn address_outlasts_its_range_and_monitoring_sees_each_loss() -> Result<()> {
    let (vip, shrunk) = (ipv4(100), "198.18.0.101");
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    set_pool(&segment, "198.18.0.100-198.18.0.101", "").await?;
    let provider = cloud_provider(segment.api.provider())?;
    segment.start_announcers(&[])?;
    let wanted = NewService::called("web").annotated(WITHOUT_ENDPOINTS, "true");
    let web = segment.api.create("default", wanted).await?;
    assert_eq!(web.addresses().await?, [vip]);

    // No process sees the edit happen.
    drop(provider);
    segment.announcer("n2")?.kill().await?;
    set_pool(&segment, shrunk, "").await?;
    let _provider = cloud_provider(segment.api.provider())?;
    segment.start_announcers(&[])?;
    web.event("OutsidePool", LATER).await?;
    await_page(&segment, "n2", "/metrics", "200", "\nkube_vip_announced_addresses 1\n").await?;
    assert_eq!(owner(&segment, vip, "").await?, "n2");

    set_pool(&segment, shrunk, "prority: 10").await?;
    let gauge = "kube_vip_invalid_config_keys{key=\"pool-lan\"} 1";
    await_page(&segment, "n2", "/metrics", "200", gauge).await?;
    segment.start_announcer("n1", &[])?;
    await_page(&segment, "n1", "/readyz", "503", "prority").await?;
    await_page(&segment, "n2", "/readyz", "200", "").await?;
    assert_eq!(owner(&segment, vip, "").await?, "n2");
    set_pool(&segment, shrunk, "priority: 10").await?;
    await_page(&segment, "n1", "/readyz", "200", "").await?;
    let (_, metrics) = page(&segment, "n1", "/metrics").await?;
    ensure!(!metrics.contains(gauge), "the corrected key still has a series");

    segment.api.set_pools(&json!({"range-global": "198.18.0.110"})).await?;
    let unowned = format!("kube_vip_address_unowned_info{{address=\"{vip}\"");
    await_page(&segment, "n1", "/metrics", "200", &unowned).await?;
    let names_no_node =
        |service: &Service| (!service.annotations().contains_key(VIP_HOST)).then_some(());
    web.becomes("no announcing node", LATER, names_no_node).await?;
    set_pool(&segment, shrunk, "").await?;
    assert_eq!(owner(&segment, vip, "").await?, "n2");
    Ok(())
}
