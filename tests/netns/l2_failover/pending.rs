//! A Service has its address in the status as soon as it has one, and none is pending or unreachable in silence.

use super::foreign_addresses::owner;
use anyhow::{Result, ensure};
use serde_json::json;
use std::time::{Duration, Instant};
use tests::cluster::LATER;
use tests::cluster::service::{NewService, reported};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::process::output;
use tests::segment::carrying;
use tests::wait;

#[tokio::test]
async fn status_is_set_without_pods_and_event_names_the_lack() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let nodes = segment.nodes().to_vec();
    nodes[..2].iter().try_for_each(|node| segment.start_announcer(node, &[]))?;
    let local = json!({"spec": {"externalTrafficPolicy": "Local"}});
    let annotated = |annotations| json!({"metadata": {"annotations": annotations}});
    let served = segment.expose_with("served", &[ipv4(99)], &nodes[1..2], &local).await?;
    served.address().await?;
    let since = Instant::now();
    let mistakes =
        annotated(json!({"kube-vip.io/leaseName": "No Name", "kube-vip.io/serviceVLAN": "eth0.7"}));
    let early = segment.create_service("early", &[ipv4(100)], &mistakes).await?;
    let early_local = segment.create_service("early-local", &[ipv4(101)], &local).await?;
    let elsewhere = segment.expose_with("elsewhere", &[ipv4(102)], &nodes[2..], &local).await?;
    let interface = annotated(json!({"kube-vip.io/serviceInterface": "eth7"}));
    let nowhere = segment.expose_with("nowhere", &[ipv4(103)], &nodes, &interface).await?;
    let class = json!({"spec": {"loadBalancerClass": "kube-vip.io/kube-vip-class"}});
    let with_class =
        segment.api.create(NAMESPACE, NewService::called("with-class").with(&class)).await?;
    let empty = segment.api.create(NAMESPACE, NewService::called("empty")).await?;
    for (service, host) in [(&early, 100), (&early_local, 101), (&elsewhere, 102), (&nowhere, 103)]
    {
        assert_eq!(service.addresses().await?, [ipv4(host)]);
        ensure!(carrying(&segment, ipv4(host)).await?.is_empty(), "{} is announced", service.name);
    }
    let expected = [
        (&early, "NoEndpoints", "check its pods"),
        (&early, "LeaseNameIgnored", "No Name"),
        (&early, "FeatureUnsupported", "serviceVLAN"),
        (&early_local, "NoEndpoints", "Local"),
        (&elsewhere, "NotAnnounced", nodes[2].as_str()),
        (&nowhere, "NotAnnounced", "eth7"),
        (&empty, "NoAddress", "kube-vip-cloud-provider"),
        (&with_class, "NoAddress", "KUBEVIP_ENABLE_LOADBALANCERCLASS"),
    ];
    for (service, reason, part) in expected {
        let message = service.event(reason, LATER).await?.message.unwrap_or_default();
        ensure!(message.contains(part), "{}: {message}", service.name);
        ensure!(since.elapsed() >= Duration::from_secs(10), "{reason} came early");
    }
    // Only one of the two nodes has found that, and the other goes by the condition.
    for node in &nodes[..2] {
        wait::answer("the Service in the second table of status", LATER, || async {
            let status = output(segment.subcommand(node, "status", &[])?).await?;
            let is_row = |line: &str| line.contains("/elsewhere ") && line.contains("no hellos");
            ensure!(status.lines().any(is_row), "{status}");
            Ok(())
        })
        .await?;
    }
    segment.set_endpoints("early", &nodes).await?;
    owner(&segment, ipv4(100), "").await?;
    for (service, reason, _) in expected {
        assert_eq!(service.events(reason).await?.len(), 1, "{}: {reason}", service.name);
    }
    assert_eq!(served.events("NotAnnounced").await?, []);
    assert_eq!(reported(&early.now().await?), [ipv4(100)]);
    Ok(())
}

#[tokio::test]
async fn foreign_address_never_appears_in_status() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let (nodes, taken) = (segment.nodes().to_vec(), ipv4(101));
    let on_client = |segment: &BareSegment, verb: &str| {
        let mut command = segment.on("client", "ip");
        command.args(["address", verb, &format!("{taken}/16"), "dev", "eth0"]);
        output(command)
    };
    on_client(&segment, "add").await?;
    segment.start_announcers(&[])?;
    let service = segment.create_service("taken", &[taken], &json!({})).await?;
    let message = service.event("NoAddress", LATER).await?.message.unwrap_or_default();
    ensure!(message.contains("another host answers for"), "{message}");
    assert!(reported(&service.now().await?).is_empty());
    on_client(&segment, "delete").await?;
    assert_eq!(service.addresses().await?, [taken]);
    on_client(&segment, "add").await?;
    segment.set_endpoints("taken", &nodes).await?;
    service.event("AddressConflict", LATER).await?;
    service.loses_its_addresses().await?;
    on_client(&segment, "delete").await?;
    assert_eq!(service.addresses().await?, [taken]);
    Ok(())
}
