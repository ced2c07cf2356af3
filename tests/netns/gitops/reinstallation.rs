//! `kubectl vip cleanup`, and a new installation with the same pools.

use super::fixture::Lab;
use anyhow::{Context, Result};
use serde_json::json;
use tests::cluster::service::NewService;
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::binary;
use tests::process::output;
use tests::wait::LATER;
use types::annotations::LOADBALANCER_IPS;

async fn stop_and_clean_up(lab: &mut Lab) -> Result<()> {
    lab.provider.take().context("no provider")?.kill().await?;
    let announcer = lab.segment.announcer("n1")?;
    announcer.signal("TERM").await?;
    announcer.ended(LATER).await?;
    output(lab.command(&binary("kubectl-vip")?, "cleanup")).await?;
    Ok(())
}

#[tokio::test]
async fn service_keeps_its_address_beside_older_ones_that_were_refused() -> Result<()> {
    let mut lab = Lab::with_programs().await?;
    let address = ipv4(50);
    let fixed = json!({"spec": {"loadBalancerIP": address}});
    for (name, port, request) in
        [("asks", 80, &json!({})), ("shares", 81, &fixed), ("web", 80, &fixed)]
    {
        lab.segment.create_endpoints(name, lab.segment.nodes()).await?;
        lab.segment
            .api
            .create(NAMESPACE, NewService::called(name).port(port).with(request))
            .await?;
        lab.await_address(name, |_| true).await?;
    }
    for (name, edit) in [
        ("asks", json!({"metadata": {"annotations": {LOADBALANCER_IPS: address}}})),
        ("shares", json!({"spec": {"ports": [{"port": 80}]}})),
    ] {
        let service = lab.service(name).await?;
        service.change(&edit).await?;
        service.loses_its_addresses().await?;
        lab.kubectl(&format!("wait --for condition=kube-vip.io/Ready=False service/{name}"))
            .await?;
    }

    stop_and_clean_up(&mut lab).await?;
    assert_eq!(lab.json("get service asks").await?["spec"]["loadBalancerIP"], json!(null));
    assert_eq!(lab.json("get service web").await?["spec"]["loadBalancerIP"], json!(address));

    lab.start_programs()?;
    lab.await_answer("web", address).await?;
    // The provider agrees with the nodes: it gives its finalizer only to a Service that it accepts.
    lab.service("web")
        .await?
        .becomes("the finalizer", LATER, |it| it.metadata.finalizers.clone())
        .await
        .map(drop)
}

#[tokio::test]
async fn ingress_gets_the_addresses_of_the_nodes_again_beside_a_preferred_pool() -> Result<()> {
    let mut lab = Lab::empty().await?;
    let mut pools = json!({"pool-hosts": "{addresses: nodes, kube-proxy-mode: iptables}"});
    lab.segment.api.set_pools(&pools).await?;
    lab.start_programs()?;
    let ingress = lab.segment.api.create(NAMESPACE, NewService::called("traefik")).await?;
    assert_eq!(ingress.addresses_within(LATER).await?, [ipv4(11)]);
    pools["pool-lan"] = json!("{addresses: 198.18.0.200-198.18.0.249, priority: 1}");
    lab.segment.api.set_pools(&pools).await?;

    stop_and_clean_up(&mut lab).await?;
    ingress.loses_its_addresses().await?;
    lab.start_programs()?;
    assert_eq!(ingress.addresses_within(LATER).await?, [ipv4(11)]);
    Ok(())
}
