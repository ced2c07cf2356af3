//! Connections outlive lost owners, restarts, new nodes and edits; rules go with their cause.

use crate::dhcp::fixture::{annotated, shell, succeeds};
use crate::egress::fixture::{Scene, VIPS, annotation, node_ips};
use anyhow::{Result, ensure};
use serde_json::json;
use tests::cluster::SOON;
use tests::e2e_hosts::{NODES, ipv4, with_addresses};
use tests::egress::ensure_kept;
use tests::l2_cluster::api_uplink::Way;
use tests::released;

#[tokio::test]
async fn connections_of_other_nodes_outlive_the_owner() -> Result<()> {
    let (scene, _service, mut pods) = Scene::start(&[]).await?;
    let (owner, mut flows) = (scene.owner(&NODES).await?, scene.connect(&pods).await?);
    let cable = scene.segment.cut(owner).await?;
    let all = pods.clone();
    pods.retain(|pod| pod.node != owner);
    ensure_kept(flows.iter_mut().filter(|flow| flow.node != owner), "the loss of the owner")
        .await?;
    scene.connect(&pods).await?;
    cable.mend();
    scene.await_covered(&all).await
}

#[tokio::test]
async fn node_that_is_alone_has_all_ports_and_keeps_its_connections_when_another_comes()
-> Result<()> {
    let mut scene = Scene::make().await?;
    let others = scene.segment.guard_sources(&with_addresses(&NODES)?, &VIPS).await?;
    scene.segment.start_announcers(&[])?;
    let pods = scene.add_pods(&["n3", "n1"]).await?;
    let (first, second) = pods.split_at(1);
    let service = scene.expose("mail", &VIPS, &[], first).await?;
    scene.owner(&["n3"]).await?;
    scene.await_covered(first).await?;
    let mut flows = scene.connect(first).await?;
    ensure!(
        flows
            .iter()
            .all(|flow| flow.pod.local_addr().is_ok_and(|own| own.port() == flow.source.port()))
    );
    shell(&scene.segment, "n3", "nft list ruleset | grep -x '\\s*snat to 198.18.0.100'").await?;
    let named = |service: &_| {
        annotation(service, "active-endpoint").zip(annotation(service, "active-endpoint-ipv6"))
    };
    let named = service.becomes("its endpoints", SOON, named).await?;
    assert_eq!(named, ("10.244.13.1".to_owned(), "fd44:0:0:d::1".to_owned()));
    assert_eq!(annotation(&service.now().await?, "egress-ports"), None);

    others.mend();
    scene.select("mail", &pods).await?;
    scene.await_covered(second).await?;
    flows.extend(scene.connect(&pods).await?);
    scene.segment.set_cordoned("n3", true).await?;
    scene.owner(&["n1"]).await?;
    ensure_kept(&mut flows, "a move to the second node").await?;
    let record = annotation(&service.now().await?, "egress-ports");
    service
        .change(&json!({"metadata": {"annotations": {"kube-vip.io/egress-ports": null}}}))
        .await?;
    let again =
        service.becomes("its record", SOON, |service| annotation(service, "egress-ports")).await?;
    assert_eq!(Some(again), record);
    ensure_kept(&mut flows, "the record was removed").await?;

    scene.select("mail", second).await?;
    for pod in first {
        scene.await_sources(pod, node_ips("n3")?).await?;
    }
    succeeds(&scene.segment, "n3", "! conntrack -L --reply-dst 198.18.0.100 | grep .").await?;
    ensure_kept(flows.iter_mut().filter(|flow| flow.node == "n1"), "the first node has left")
        .await?;
    service.change(&annotated(&[("egress", "false")])).await?;
    for node in NODES {
        succeeds(&scene.segment, node, "! nft list tables | grep -e egress -e dsr").await?;
    }
    let names = ["egress-ports", "active-endpoint", "active-endpoint-ipv6"];
    let is_clean =
        |service: &_| names.iter().all(|name| annotation(service, name).is_none()).then_some(());
    service.becomes("no annotation of egress", SOON, is_clean).await
}

#[tokio::test]
async fn restarts_change_no_address_and_tables_of_a_dead_process_expire() -> Result<()> {
    let (mut scene, service, pods) = Scene::start(&[]).await?;
    let (owner, mut flows) = (scene.owner(&NODES).await?, scene.connect(&pods).await?);
    for (node, signal) in NODES.map(|node| (node, if node == owner { "TERM" } else { "KILL" })) {
        scene.segment.announcer(node)?.signal(signal).await?;
        scene.segment.announcer(node)?.ended(SOON).await?;
        let table = "nft -a list ruleset ip | grep 'table ip kube-vip.egress'";
        let inherited = shell(&scene.segment, node, table).await?;
        shell(
            &scene.segment,
            node,
            "nft list ruleset ip | grep -A4 'set pods_0' | grep 'timeout 1m30s'",
        )
        .await?;
        scene.connect(&pods).await?;
        scene.segment.start_announcer(node, &[])?;
        let replaced = async {
            while shell(&scene.segment, node, table).await?.contains(&inherited) {
                scene.connect(&pods).await?;
            }
            scene.connect(&pods).await
        };
        tokio::time::timeout(SOON, replaced).await??;
        ensure_kept(&mut flows, &format!("a restart on {node}")).await?;
    }
    scene.segment.announcer("n1")?.signal("KILL").await?;
    service.delete().await?;
    shell(
        &scene.segment,
        "n1",
        "nft add table ip kube_vip_v4 && nft add table ip kube_vip_other_v4",
    )
    .await?;
    scene.segment.start_announcer("n1", &[("egress_clean", "true")])?;
    for node in NODES {
        succeeds(&scene.segment, node, "! nft list tables | grep -e egress -e kube_vip_v4").await?;
    }
    shell(&scene.segment, "n1", "nft list table ip kube_vip_other_v4").await.map(drop)
}

#[tokio::test]
async fn node_that_is_alone_keeps_its_connections_when_a_node_without_pods_takes_over() -> Result<()>
{
    let mut scene = Scene::make().await?;
    scene.segment.start_announcers(&[])?;
    let mut pods = scene.add_pods(&["n3"]).await?;
    let service = scene.expose("mail", &VIPS, &[], &pods).await?;
    scene.await_covered(&pods).await?;
    let mut flows = scene.connect(&pods).await?;
    succeeds(
        &scene.segment,
        "n1",
        "nft list ruleset netdev | grep 'dport 0-4095.* to 198.18.0.13'",
    )
    .await?;
    // A cordoned node hands its addresses over when its process ends.
    scene.segment.set_cordoned("n3", true).await?;
    succeeds(&scene.segment, "n3", "curl --silent 127.0.0.1:2112/status | grep excluded").await?;
    scene.segment.announcer("n3")?.signal("TERM").await?;
    scene.segment.announcer("n3")?.ended(SOON).await?;
    let owner = scene.owner(&["n1", "n2"]).await?;
    flows.extend(scene.connect(&pods).await?);
    ensure_kept(&mut flows, "a move to a node without pods").await?;
    scene.segment.set_ready("n3", false).await?;
    scene.segment.start_announcer("n3", &[])?;
    service.becomes("a record", SOON, |service| annotation(service, "egress-ports")).await?;
    pods.extend(scene.add_pods(&[owner]).await?);
    scene.select("mail", &pods).await?;
    scene.await_covered(&pods).await?;
    ensure_kept(&mut flows, "a second node has come").await
}

#[tokio::test]
async fn wrong_udp_entry_is_deleted_without_a_change_and_inherited_tables_are_renewed() -> Result<()>
{
    let mut scene = Scene::make().await?;
    scene.segment.start_announcers(&[])?;
    let pods = scene.add_pods(&["n1", "n1"]).await?;
    let (covered, _) = pods.split_at(1);
    let _service = scene.expose("mail", &VIPS, &[], covered).await?;
    scene.await_covered(covered).await?;
    let ask = "busybox wget -Y off -qO- http://198.18.0.11:2112/egress";
    succeeds(&scene.segment, "p1", &format!("{ask} | grep '[0-9a-f]'")).await?;
    assert_eq!(shell(&scene.segment, "p2", ask).await?.trim(), "[]");

    let from_node = "conntrack -I -p udp -t 600 -s 10.244.11.1 -d 198.19.1.2 --sport 5060 --dport 5060 \
        -r 198.19.1.2 -q 198.18.0.11 --reply-port-src 5060 --reply-port-dst 5060";
    shell(&scene.segment, "n1", from_node).await?;
    succeeds(&scene.segment, "n1", "! conntrack -L -p udp --dport 5060 | grep dport").await?;

    scene.segment.announcer("n1")?.signal("KILL").await?;
    scene.segment.announcer("n1")?.ended(SOON).await?;
    scene.segment.api_way("n1", Way::Refused).await?;
    // As if the process had been dead for a minute.
    let mark = "nft list tables ip | grep egress | while read -r _ _ table; do
        nft flush set ip $table pods_0 && nft add element ip $table pods_0 '{ 10.244.11.99 timeout 29s }' && echo marked
        done | grep marked";
    shell(&scene.segment, "n1", mark).await?;
    scene.segment.start_announcer("n1", &[])?;
    let renewed = "nft list ruleset ip | grep '10.244.11.99 timeout 1m30s'";
    succeeds(&scene.segment, "n1", renewed).await.map(drop)
}

/// A node of 0.8.0 puts such a Service into another group while it hears a hello without the flag E.
#[tokio::test]
async fn address_is_on_the_node_of_its_pod_beside_the_last_release() -> Result<()> {
    let mut scene = Scene::make().await?;
    scene.segment.start_announcer("n1", &[])?;
    scene.segment.program = Some(released::folder(released::last()).await?.join("kube-vip"));
    for node in ["n2", "n3"] {
        scene.segment.start_announcer(node, &[])?;
    }
    scene.segment.expose("web", &[ipv4(101)], scene.segment.nodes()).await?.addresses().await?;
    // From now on the nodes hear each other.
    scene.segment.settled().await?;

    let pods = scene.add_pods(&["n3"]).await?;
    scene.expose("mail", &VIPS, &[], &pods).await?;
    scene.await_covered(&pods).await?;
    assert_eq!(scene.owner(&NODES).await?, "n3");
    scene.segment.settled().await
}

#[tokio::test]
async fn pause_of_any_process_changes_no_address() -> Result<()> {
    let (mut scene, _service, pods) = Scene::start(&[]).await?;
    let owner = scene.owner(&NODES).await?;
    let mut flows = scene.connect(&pods).await?;
    for node in NODES {
        let event = format!("a pause on {node}");
        let near_its_end = async {
            tokio::time::sleep(std::time::Duration::from_millis(2_500)).await;
            ensure_kept(&mut flows, &event).await
        };
        scene.segment.announcer(node)?.pause(near_its_end).await?;
        ensure_kept(&mut flows, &event).await?;
        scene.connect(&pods).await?;
    }
    assert_eq!(scene.owner(&NODES).await?, owner);
    Ok(())
}
