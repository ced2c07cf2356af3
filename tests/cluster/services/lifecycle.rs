//! Services that go, change, and share.

use anyhow::Result;
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;
use tests::cluster::service::{NewService, allocated, reported};
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{Cluster, SOON, wait};
use tests::segment::address_log::AddressLog;
use tests::segment::reachability::Reach;
use tests::segment::{answering, carrying, curl};

/// Waits until no node has `address` any more, and sees that none answers.
async fn await_withdrawal(cluster: &Cluster, address: IpAddr) -> Result<()> {
    wait::answer(&format!("the withdrawal of {address}"), SOON, || async {
        let nodes = carrying(&cluster.bed, address).await?;
        anyhow::ensure!(nodes.is_empty(), "{nodes:?} have it");
        Ok(())
    })
    .await?;
    assert_eq!(answering(&cluster.bed, address).await?, BTreeSet::new());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn type_change_and_deletion_withdraw_the_address_and_free_it() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::with_backend(&cluster, "type-change").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.133/32").await?;
    let service = workspace.expose("web").await?;
    let address = service.address().await?;
    Reach::start(&cluster.bed, address, 80)?.first_answer(SOON).await?;
    service.change(&json!({"spec": {"type": "ClusterIP"}})).await?;
    let given_back =
        |service: &_| (allocated(service).is_empty() && reported(service).is_empty()).then_some(());
    service.becomes("neither annotation nor status", SOON, given_back).await?;
    await_withdrawal(&cluster, address).await?;
    let finalizers = service.now().await?.metadata.finalizers.unwrap_or_default();
    assert_eq!(finalizers, [] as [String; 0], "a Service of another type must not be held back");
    // The address is free indeed: another Service takes it, and gives it back.
    let other = workspace.expose("other").await?;
    assert_eq!(other.addresses().await?, [address]);
    Reach::start(&cluster.bed, address, 80)?.first_answer(SOON).await?;
    other.delete().await?;
    await_withdrawal(&cluster, address).await?;
    service.change(&json!({"spec": {"type": "LoadBalancer"}})).await?;
    assert_eq!(service.addresses().await?, [address]);
    Reach::start(&cluster.bed, address, 80)?.first_answer(SOON).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_services_share_an_address_on_different_ports() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::with_backend(&cluster, "shared").await?;
    let wanted = |name: &str| {
        NewService::called(name).annotated("kube-vip.io/loadbalancerIPs", "198.18.0.134")
    };
    let address: IpAddr = "198.18.0.134".parse()?;
    let log = AddressLog::start(&cluster.bed)?;
    let plain = workspace.create(wanted("plain")).await?;
    let other = workspace.create(wanted("other").port(8081)).await?;
    assert_eq!(plain.addresses().await?, [address]);
    assert_eq!(other.addresses().await?, [address]);
    log.placed(address).await?;
    for port in [80, 8081] {
        Reach::start(&cluster.bed, address, port)?.first_answer(SOON).await?;
        assert!(curl(&cluster.bed, address, port).await?.starts_with(GREETING), "port {port}");
    }
    // The one that stays keeps the address when the other goes.
    plain.delete().await?;
    cluster.await_renewals(tests::cluster::ANNOUNCER_LEASE, 2).await?;
    assert_eq!(log.removals(address), [] as [String; 0]);
    Reach::start(&cluster.bed, address, 8081)?.first_answer(SOON).await?;
    assert_eq!(answering(&cluster.bed, address).await?.len(), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn port_conflict_on_shared_address_is_refused_with_event() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::with_backend(&cluster, "conflict").await?;
    let wanted = |name: &str| {
        NewService::called(name).annotated("kube-vip.io/loadbalancerIPs", "198.18.0.135")
    };
    let first = workspace.create(wanted("first")).await?;
    let address = first.address().await?;
    let second = workspace.create(wanted("second")).await?;
    let event = second.event("StaticConflict", SOON).await?;
    assert!(event.message.unwrap_or_default().contains(&address.to_string()));
    assert_eq!(first.addresses().await?, [address]);
    Ok(())
}
