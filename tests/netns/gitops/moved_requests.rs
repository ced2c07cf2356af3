//! A fixed address moves from the spec to the annotation, or to another Service.

use super::fixture::Lab;
use super::random_edits::{Way, send};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::net::IpAddr;
use tests::e2e_hosts::ipv4;
use tests::wait::LATER;
use types::annotations::LOADBALANCER_IPS;

fn manifest(name: &str, annotation: Option<IpAddr>, spec: Option<IpAddr>) -> Value {
    let mut service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
        "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
    });
    if let Some(address) = annotation {
        service["metadata"]["annotations"] = json!({LOADBALANCER_IPS: address});
    }
    if let Some(address) = spec {
        service["spec"]["loadBalancerIP"] = json!(address);
    }
    service
}

#[tokio::test]
async fn helm_on_the_client_side_moves_a_request_to_the_annotation_and_loses_no_address()
-> Result<()> {
    let lab = Lab::with_programs().await?;
    // Nodes cannot know that a second subnet on their segment works.
    let fixed = [("second-subnet", "198.51.100.5".parse()?), ("shop", ipv4(210))];
    for (name, _) in fixed {
        lab.segment.create_endpoints(name, lab.segment.nodes()).await?;
    }
    let by_spec = fixed.map(|(name, address)| manifest(name, None, Some(address)));
    send(&lab, Way::HelmClientSide, &by_spec).await?;
    lab.service("second-subnet").await?.event("OutsideSubnets", LATER).await?;
    lab.await_answer("shop", ipv4(210)).await?;

    let mut manifests = fixed.map(|(name, address)| manifest(name, Some(address), None)).to_vec();
    send(&lab, Way::HelmClientSide, &manifests).await?;
    manifests.push(manifest("canary", Some(ipv4(210)), None));
    send(&lab, Way::HelmClientSide, &manifests).await?;
    lab.service("canary").await?.event("StaticConflict", LATER).await?;
    for (name, address) in fixed {
        let service = lab.service(name).await?;
        ensure!(service.allocated(LATER).await? == [address], "{name} was renumbered");
        ensure!(service.addresses().await? == [address], "{name} has lost its status");
    }
    Ok(())
}

#[tokio::test]
async fn one_commit_moves_a_fixed_address_to_another_service_by_either_kind_of_apply() -> Result<()>
{
    let lab = Lab::with_programs().await?;
    for (way, number) in [(Way::ServerSide, 50), (Way::ClientSide, 51)] {
        let (old, new, address) = (format!("old-{number}"), format!("new-{number}"), ipv4(number));
        for name in [&old, &new] {
            lab.segment.create_endpoints(name, lab.segment.nodes()).await?;
        }
        send(&lab, way, &[manifest(&old, None, Some(address))]).await?;
        lab.await_answer(&old, address).await?;
        send(&lab, way, &[manifest(&new, None, Some(address)), manifest(&old, None, None)]).await?;
        lab.await_answer(&new, address).await?;
        lab.await_address(&old, |found| found != address).await?;
    }
    Ok(())
}
