//! Pods that do not get the address: an Event says why, and a strict Service has their connections dropped.

use crate::dhcp::fixture::{annotated, succeeds, warns};
use crate::egress::fixture::{EVENT, Scene, VIPS, annotation, node_ips};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::time::Duration;
use tests::cluster::SOON;
use tests::e2e_hosts::{NODES, ipv4, ipv6, with_addresses};
use tests::egress::{SERVER_IPS, Server, page};
use tests::process::output;

#[tokio::test]
async fn only_pods_on_the_owner_are_served_while_the_network_checks_source_addresses() -> Result<()>
{
    let mut scene = Scene::make().await?;
    let guard = scene.segment.guard_sources(&with_addresses(&NODES)?, &VIPS).await?;
    for node in ["n1", "n2"] {
        scene.segment.start_announcer(node, &[])?;
    }
    let mut pods = scene.add_pods(&NODES).await?;
    let service = scene.expose("mail", &VIPS, &[], &pods).await?;
    let (owner, _) = (scene.owner(&NODES).await?, pods.pop());
    let (served, others): (Vec<_>, Vec<_>) =
        pods.iter().cloned().partition(|pod| pod.node == owner);
    let other = others.first().context("no other pod")?;
    warns(&service, EVENT, &format!("for {} on {}: answers do not reach", other.name, other.node))
        .await?;
    warns(&service, EVENT, "for the pods 10.244.13.3 on n3; run kube-vip").await?;
    scene.connect(&served).await?;
    let mut earlier = scene.await_sources(other, node_ips(&other.node)?).await?;

    service.change(&annotated(&[("egress-strict", "true")])).await?;
    succeeds(
        &scene.segment,
        &other.node,
        "[ $(nft list ruleset | grep -A1 'chain translate_0' | grep -c drop) = 2 ]",
    )
    .await?;
    for (ip, flow) in SERVER_IPS.into_iter().zip(&mut earlier) {
        let opened = scene.server.try_open(other, ip, Duration::from_secs(1)).await;
        ensure!(opened.is_err(), "{opened:?}");
        let went_on = tokio::time::timeout(Duration::from_secs(1), flow.check()).await;
        ensure!(!matches!(went_on, Ok(Ok(()))), "{flow:?} goes on");
    }
    assert_eq!(page(&scene.segment, &other.node, "/egress").await?, "[]");
    Server::listen(&scene.segment, owner, 443)?.open(other, node_ips(owner)?[0]).await?;
    guard.mend();
    scene.await_covered(&pods).await
}

#[tokio::test]
async fn service_gets_neither_pods_of_other_namespaces_nor_those_of_an_older_one() -> Result<()> {
    let mut scene = Scene::make().await?;
    scene.segment.api.make_namespace("theirs").await?;
    scene.segment.start_announcers(&[])?;
    let pods = [scene.add_pod("default", "n1").await?, scene.add_pod("theirs", "n1").await?];
    let [own, foreign] = &pods;
    let older = scene.expose("mail", &VIPS, &[("egress-strict", "true")], &pods).await?;
    warns(&older, EVENT, "no egress for 10.244.11.2, fd44:0:0:b::2: no pod of this namespace")
        .await?;
    scene.await_sources(own, VIPS).await?;
    scene.await_sources(foreign, node_ips("n1")?).await?;
    let others = [ipv4(101), ipv6(101)];
    let younger = scene.expose("backup", &others, &[], std::slice::from_ref(own)).await?;
    warns(
        &younger,
        EVENT,
        "no egress for p1: they have the address of the older Service default/mail",
    )
    .await?;
    scene.connect(std::slice::from_ref(own)).await?;
    older.delete().await?;
    scene.await_sources(own, others).await.map(drop)
}

#[tokio::test]
async fn missing_rights_cost_only_egress_and_those_of_the_original_are_enough() -> Result<()> {
    let mut scene = Scene::make().await?;
    let role = ["clusterrole", "system:kube-vip-role"];
    let kubectl = |words: &[&str]| output(scene.segment.api.kubectl(words));
    let printed: serde_json::Value =
        serde_json::from_str(&kubectl(&[&["get", "-ojson"], &role[..]].concat()).await?)?;
    let mut rules = printed["rules"].as_array().context("no rules")?.clone();
    rules.retain(|rule| !["pods", "servicecidrs"].iter().any(|new| rule["resources"][0] == *new));
    let patch = |rules: &[serde_json::Value]| format!("--patch={}", json!({"rules": rules}));
    kubectl(&[&["patch"], &role[..], &[&patch(&rules)]].concat()).await?;
    scene.segment.start_announcers(&[])?;
    let pods = scene.add_pods(&["n2"]).await?;
    let service = scene.expose("mail", &VIPS, &[], &pods).await?;
    warns(&service, EVENT, "add list and watch for pods").await?;
    assert_eq!(service.addresses().await?, VIPS);

    rules.push(json!({"apiGroups": [""], "resources": ["pods"], "verbs": ["list"]}));
    output(scene.segment.api.kubectl(&[&["patch"], &role[..], &[&patch(&rules)]].concat())).await?;
    scene.await_covered(&pods).await?;
    warns(&service, "EgressNetworkUnknown", "to be 10.96.0.0/12; set egress_servicecidr").await?;
    let next = scene.add_pods(&["n2"]).await?;
    scene.select("mail", &next).await?;
    scene.await_covered(&next).await
}

#[tokio::test]
async fn edited_record_is_replaced_and_its_pods_are_covered_again() -> Result<()> {
    let (scene, service, pods) = Scene::start(&[]).await?;
    let twice = r#"{"198.18.0.100":{"n1":[8192],"n2":[8192],"nowhere":[4096]}}"#;
    for text in ["not json", "{}", twice] {
        service.change(&annotated(&[("egress-ports", text)])).await?;
        let is_whole = |record: &String| NODES.iter().all(|node| record.matches(node).count() == 2);
        service
            .becomes("a whole record", SOON, |service| {
                annotation(service, "egress-ports").filter(is_whole)
            })
            .await?;
        scene.await_covered(&pods).await?;
    }
    Ok(())
}
