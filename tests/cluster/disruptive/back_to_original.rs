//! "Roll back" of the migration guide: the original kube-vip and its cloud provider take over what this version has set up.

use super::upstream_manifests::{Moved, announcer, cloud_provider};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{Cluster, LATER, host_program, merge, wait};
use tests::e2e_hosts::ipv4;
use tests::lan::Lan;
use tests::segment::{answering, carrying, curl};
use types::annotations::LOADBALANCER_IPS;

async fn original_workloads() -> Result<[Value; 2]> {
    let mut workloads = [announcer(""), cloud_provider("")];
    for (workload, name) in workloads.iter_mut().zip(["kube-vip", "kube-vip-cloud-provider"]) {
        let pod = workload.pointer_mut("/spec/template/spec").context("no pod")?;
        host_program::mount(pod, name).await?;
    }
    let [announcer, _] = &mut workloads;
    let container = announcer.pointer_mut("/spec/template/spec/containers/0").context("none")?;
    merge(container, &json!({"command": ["/kube-vip"]}));
    Ok(workloads)
}

async fn await_served(lan: &Lan, service: &TestService, address: IpAddr) -> Result<()> {
    wait::answer(&format!("{} on one node", service.name), LATER, || async {
        ensure!(service.addresses().await? == [address], "it has another address");
        let (answer, carry) = (answering(lan, address).await?, carrying(lan, address).await?);
        ensure!(answer.len() == 1 && answer == carry, "{answer:?} answer, {carry:?} have it");
        ensure!(curl(lan, address, 80).await?.starts_with(GREETING));
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_keep_their_addresses_on_the_way_back_and_forth() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let lan = &cluster.bed;
    let workspace = Workspace::with_backend(&cluster, "back").await?;
    let pool = "198.18.0.200-198.18.0.207";
    let _pool = cluster.pool(&format!("range-{}", workspace.name), pool).await?;
    let external = json!({"spec": {"externalIPs": [ipv4(206)]}});
    let mut services = Vec::new();
    for wanted in [
        NewService::called("from-pool"),
        NewService::called("fixed").annotated(LOADBALANCER_IPS, &ipv4(207).to_string()),
        NewService::called("external").with(&external),
    ] {
        let service = workspace.create(wanted).await?;
        let address = service.address().await?;
        services.push((service, address));
    }
    let deleted_later = workspace.expose("deleted-later").await?;
    let released = deleted_later.address().await?;

    let moved = Moved::to(original_workloads().await?).await?;
    let new = workspace.expose("new").await?;
    let address = new.addresses_within(LATER).await?.first().copied().context("no address")?;
    ensure!(address != released && services.iter().all(|(_, held)| *held != address));
    services.push((new, address));
    for (service, address) in &services {
        await_served(lan, service, *address).await?;
    }
    deleted_later.delete().await?;
    wait::answer("the removal of its address", LATER, || async {
        ensure!(carrying(lan, released).await?.is_empty(), "a node has it");
        Ok(())
    })
    .await?;

    drop(moved);
    cluster.await_cloud_provider().await?;
    cluster.await_announcers().await?;
    for (service, address) in &services {
        await_served(lan, service, *address).await?;
    }
    Ok(())
}
