//! What announcers of Services leave on Services, Nodes and Leases, and what they tell about them. On a segment with an API server.

use crate::facts::Facts;
use crate::host::{add_kernel, on, page, told};
use crate::objects::{add_events, add_leases, add_service, await_event};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Node;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use tests::cluster::service::{TestService, reported};
use tests::cluster::{ANNOUNCER_LEASE, LATER, wait};
use tests::e2e_hosts::{ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::process::output;
use types::dhcp::derived_mac;

/// Adds the labels of Nodes that are ours, once there is one for each of `services`.
async fn add_labels(
    facts: &mut Facts,
    segment: &BareSegment,
    services: &[&TestService],
) -> Result<()> {
    let nodes: Api<Node> = Api::all(segment.api.client.clone());
    let labels = wait::answer("a label for each Service", LATER, || async {
        let mut labels = BTreeMap::new();
        for node in segment.nodes() {
            labels.extend(nodes.get(node).await?.labels().clone());
        }
        labels.retain(|label, _| label.contains("kube-vip"));
        for service in services {
            let own = format!("/{}.default", service.name);
            ensure!(labels.keys().any(|label| label.ends_with(&own)), "{own}: {labels:?}");
        }
        Ok(labels)
    })
    .await?;
    for (label, value) in labels {
        facts.add(format!("Node label {label} = {value}"));
    }
    Ok(())
}

/// Services by the one annotation that they have, and by what comes of it.
fn annotated() -> [(&'static str, &'static str, &'static str, u8); 7] {
    [
        ("ignored", "kube-vip.io/ignore", "true", 101),
        ("grouped", "kube-vip.io/leaseName", "kube-system/own-lock", 102),
        ("alone", "kube-vip.io/forcePerServiceElection", "true", 103),
        ("elsewhere", "kube-vip.io/serviceInterface", "eth1", 104),
        ("without-endpoints", "kube-vip.io/allow-reconcile-without-endpoints", "true", 105),
        ("open", "kube-vip.io/ignore-service-security", "true", 106),
        ("flushed", "kube-vip.io/flush-conntrack", "true", 107),
    ]
}

async fn services(segment: &BareSegment) -> Result<Vec<TestService>> {
    let nodes = segment.nodes();
    let mut all = vec![segment.expose("web", &[ipv4(100), ipv6(100)], nodes).await?];
    for (name, annotation, value, number) in annotated() {
        let change = json!({"metadata": {"annotations": {annotation: value}}});
        let endpoints = if name == "without-endpoints" { &nodes[..0] } else { nodes };
        all.push(segment.expose_with(name, &[ipv4(number)], endpoints, &change).await?);
    }
    Ok(all)
}

/// What has an Event of its own: addresses that are none, that come by DHCP, that another Service has.
async fn odd_services(segment: &BareSegment) -> Result<()> {
    for (name, addresses) in
        [("misspelt", "198.18.0.300"), ("by-dhcp", "0.0.0.0"), ("second", "198.18.0.100")]
    {
        let change =
            json!({"metadata": {"annotations": {"kube-vip.io/loadbalancerIPs": addresses}}});
        segment.expose_with(name, &[ipv4(120)], segment.nodes(), &change).await?;
    }
    Ok(())
}

/// Returns the metrics of n2 once they list an address that it cannot take, because the client has it.
async fn metrics_with_unowned_address(segment: &BareSegment) -> Result<String> {
    let address = ipv4(121);
    on(segment, "client", "ip", &format!("address add {address}/32 dev eth0")).await?;
    segment.expose("in-conflict", &[address], segment.nodes()).await?;
    wait::answer("a series for the address without an owner", LATER, || async {
        let metrics = page(segment, "n2", "/metrics").await?;
        let mut unowned = metrics.lines().filter(|line| line.contains("address_unowned_info"));
        ensure!(unowned.any(|line| line.contains("in-conflict")), "{metrics}");
        Ok(metrics)
    })
    .await
}

/// Has every claim owned for some reason: which of them it is depends on who starts first.
fn without_causes(mut status: Value) -> Value {
    // 0.8.0 has the groups under a second name.
    for list in ["groups", "claims"] {
        for group in status.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten() {
            group["cause"] = json!("one of several");
        }
    }
    status
}

#[tokio::test]
async fn service_announcers_match_recording() -> Result<()> {
    let mut segment = BareSegment::make(2).await?;
    let cable = format!("link add eth1 type veth peer name eth1 netns {}", segment.namespace("n2"));
    on(&segment, "n1", "ip", &cable).await?;
    for node in segment.nodes() {
        on(&segment, node, "ip", "link set eth1 up").await?;
    }
    // Labels of Nodes need a right that manifests/announcer.yaml leaves out.
    let account = "--serviceaccount=kube-system:kube-vip";
    let all_rights =
        ["create", "clusterrolebinding", "all", "--clusterrole=cluster-admin", account];
    output(segment.api.kubectl(&all_rights)).await?;
    let all = services(&segment).await?;
    let settings = [("enable_node_labeling", "true"), ("enable_service_security", "true")];
    // n1 gets addresses first, so that its end moves some.
    segment.start_announcer("n1", &settings)?;
    all[0].addresses_within(LATER).await.with_context(|| segment.last_lines())?;
    segment.start_announcer("n2", &settings)?;
    let announced: Vec<_> = all.iter().filter(|service| service.name != "ignored").collect();
    for service in &announced {
        service.addresses_within(LATER).await.with_context(|| segment.last_lines())?;
    }
    odd_services(&segment).await?;
    let mut facts = Facts::about("services");
    let mut metrics = Facts::about("services-metrics");
    let mut kernel = Facts::about("services-kernel");
    for facts in [&mut facts, &mut metrics, &mut kernel] {
        segment.nodes().iter().for_each(|node| facts.replace(node, "<node>"));
    }
    for reason in ["AddressInvalid", "AwaitsDHCP", "AddressTaken"] {
        await_event(&segment.api.client, reason).await?;
    }
    segment.settled().await?;
    let leased = segment.api.services(NAMESPACE).get("by-dhcp").await?.uid().context("no UID")?;
    facts.replace(&derived_mac(&leased).to_string(), "<MAC address derived from the UID>");
    let cluster = told(&segment, "n1", "status").await?.to_string();
    let cluster = cluster.split("plndr-svcs-lock#").nth(1).and_then(|rest| rest.get(..8));
    let cluster = cluster.context("no group of all Services")?.to_owned();
    facts.replace(&cluster, "<cluster>");
    for node in segment.nodes() {
        facts.add_fields("status", &without_causes(told(&segment, node, "status").await?));
        facts.add_fields("bgp", &told(&segment, node, "bgp").await?);
        metrics.add_metrics(&page(&segment, node, "/metrics").await?);
    }
    for service in &all {
        add_service(&mut facts, &service.now().await?)?;
    }
    let ignored: BTreeSet<IpAddr> = reported(&all[1].now().await?).into_iter().collect();
    facts.add(format!("Service ignored has {ignored:?}"));
    add_labels(&mut facts, &segment, &announced).await?;
    add_leases(&mut facts, &segment.api.client, &[ANNOUNCER_LEASE, "own-lock"]).await?;
    // What it says of a takeover.
    segment.announcer("n1")?.kill().await?;
    wait::answer("everything at n2", LATER, || async {
        let status = told(&segment, "n2", "status").await?;
        let claims = status["groups"].as_array().context("no groups")?;
        let is_here = |address: &Value| address["here"] == true;
        let installed = |claim: &Value| {
            claim["addresses"].as_array().is_some_and(|addresses| addresses.iter().all(is_here))
        };
        ensure!(claims.iter().all(|claim| claim["ours"] == true && installed(claim)), "{claims:?}");
        // n1 counts as a member for a while after its end.
        ensure!(claims.iter().all(|claim| claim["noNext"] == "noNode"), "{claims:?}");
        Ok(())
    })
    .await?;
    facts.add_fields("status", &without_causes(told(&segment, "n2", "status").await?));
    add_kernel(&mut kernel, &segment, "n2").await?;
    await_event(&segment.api.client, "AddressMoved").await?;
    await_event(&segment.api.client, "NoAddress").await?;
    add_events(&mut facts, &segment.api.client).await?;
    metrics.add_metrics(&page(&segment, "n2", "/metrics").await?);
    metrics.add_metrics(&metrics_with_unowned_address(&segment).await?);
    facts.settle()?;
    metrics.settle()?;
    kernel.settle()
}
