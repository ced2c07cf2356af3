//! The address of a Service in a subnet that some nodes lack, or all.

use super::summary::await_summary;
use crate::dhcp::fixture::shell;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::{LATER, SOON, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::process::{output, run};
use tests::segment::carrying;
use tests::segment::reachability::Reach;
use types::annotations::SERVICE_INTERFACE;

#[tokio::test]
async fn vip_subnet_gives_the_owner_a_route_to_its_clients() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let mut command = segment.on("client", "ip");
    command.args(["address", "add", "198.19.7.250/24", "dev", "eth0"]);
    output(command).await?;
    segment.start_announcers(&[("vip_subnet", "24,64")])?;
    let vips = ["198.19.7.100".parse()?, "fd98:19:7::100".parse()?];
    segment.expose("web", &vips, segment.nodes()).await?;
    Reach::ping(&segment, vips[0])?.first_answer(SOON).await?;
    wait::answer("routes that end with their VIPs", SOON, || async {
        let mut command = segment.on("n1", "ip");
        command.args(["-6", "route", "show", "fd98:19:7::/64"]);
        let route = output(command).await?;
        ensure!(route.contains("dev eth0") && route.contains("expires"), "{route}");
        let mut command = segment.on("n1", "ip");
        command.args(["route", "show", "198.19.7.0/24"]);
        let route = output(command).await?;
        ensure!(route.contains("src 198.19.7.100"), "{route}");
        Ok(())
    })
    .await
}

/// Moves n2 and n3 to a segment of their own with the subnet 198.19.7.0/24. The client is their gateway.
async fn add_second_segment(segment: &BareSegment) -> Result<()> {
    shell(segment, "lan", "ip link add br1 up type bridge").await?;
    for (host, number) in [("client", 1), ("n2", 12), ("n3", 13)] {
        shell(segment, "lan", &format!("ip link set p-{host} master br1")).await?;
        shell(segment, host, "ip address flush dev eth0 scope global").await?;
        shell(segment, host, &format!("ip address add 198.19.7.{number}/24 dev eth0")).await?;
    }
    let nodes: Api<Node> = Api::all(segment.api.client.clone());
    for (node, ip) in [("n2", "198.19.7.12"), ("n3", "198.19.7.13")] {
        shell(segment, node, "ip -6 route flush exact ::/0").await?;
        shell(segment, node, "ip route replace default via 198.19.7.1").await?;
        let status = json!({"status": {"addresses": [{"type": "InternalIP", "address": ip}]}});
        nodes.patch_status(node, &PatchParams::default(), &Patch::Merge(status)).await?;
    }
    Ok(())
}

/// Waits until `vip` is on one of `nodes` and nowhere else, and returns that node.
async fn only_owner(segment: &BareSegment, vip: IpAddr, nodes: &[&str]) -> Result<String> {
    wait::answer(&format!("{vip} on one of {nodes:?}"), LATER, || async {
        let owners = carrying(segment, vip).await?;
        let owner = owners.first().context("no node has it")?;
        ensure!(owners.len() == 1 && nodes.contains(&owner.as_str()), "{owners:?} have it");
        Ok(owner.clone())
    })
    .await
}

/// Waits until all nodes have n1 as the candidate for the first subnet, and n2 and n3 for the second.
async fn await_candidates_by_segment(segment: &BareSegment) -> Result<()> {
    for node in segment.nodes() {
        wait::answer(&format!("the candidates on {node}"), LATER, || async {
            let entries = segment.status_of(node).await?.candidates;
            let candidates: Vec<_> = entries.into_iter().filter_map(|entry| entry.nodes).collect();
            ensure!(candidates == [vec!["n1"], vec!["n2", "n3"]], "{candidates:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn each_address_stays_on_the_nodes_of_its_subnet() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    add_second_segment(&segment).await?;
    let first_vip = ipv4(100);
    let second_vip: IpAddr = "198.19.7.100".parse()?;
    segment.expose("first", &[first_vip], segment.nodes()).await?;
    segment.expose("second", &[second_vip], segment.nodes()).await?;
    segment.start_announcers(&[])?;
    await_candidates_by_segment(&segment).await?;
    only_owner(&segment, first_vip, &["n1"]).await?;
    let owner = only_owner(&segment, second_vip, &["n2", "n3"]).await?;

    // `set_cordoned` would wait for all nodes to hear each other.
    for node in ["n1", owner.as_str()] {
        segment.change_node(node, &json!({"spec": {"unschedulable": true}})).await?;
    }
    let neighbor = if owner == "n2" { "n3" } else { "n2" };
    only_owner(&segment, second_vip, &[neighbor]).await?;
    only_owner(&segment, first_vip, &["n1"]).await?;
    Ok(())
}

/// Returns whether `doctor` on n1 misses hellos.
async fn doctor_misses_hellos(segment: &BareSegment) -> Result<bool> {
    let findings = run(segment.subcommand("n1", "doctor", &[])?).await?.stdout;
    ensure!(findings.contains("eth0"), "{findings}");
    Ok(findings.contains("no hello of another node"))
}

#[tokio::test]
async fn hellos_of_remote_nodes_are_not_missed_where_node_addresses_are_on_a_tunnel() -> Result<()>
{
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    add_second_segment(&segment).await?;
    let nodes: Api<Node> = Api::all(segment.api.client.clone());
    for (node, number) in segment.nodes().iter().zip(1..) {
        let ip = format!("100.64.0.{number}");
        shell(&segment, node, &format!("ip address add {ip}/32 dev lo")).await?;
        let status = json!({"status": {"addresses": [{"type": "InternalIP", "address": ip}]}});
        nodes.patch_status(node, &PatchParams::default(), &Patch::Merge(status)).await?;
    }
    segment.start_announcers(&[])?;
    wait::answer("n1 to know where the others are", LATER, || async {
        let remote = segment.status_of("n1").await?.remote_nodes;
        ensure!(remote.get("eth0").is_some_and(|nodes| nodes.len() == 2), "{remote:?}");
        Ok(())
    })
    .await?;
    await_summary(&segment, |summary| summary.unheard_neighbors.is_empty()).await?;
    ensure!(!doctor_misses_hellos(&segment).await?);

    // Now n2 seems to be on the segment of n1, and its hellos do not arrive.
    shell(&segment, "n2", "ip address add 198.18.0.12/24 dev eth0").await?;
    await_summary(&segment, |summary| summary.unheard_neighbors.iter().eq(["n2"])).await?;
    ensure!(doctor_misses_hellos(&segment).await?);
    Ok(())
}

/// Connects `eth1` of all nodes, as to a DMZ.
pub(super) async fn add_common_network(segment: &BareSegment) -> Result<()> {
    shell(segment, "lan", "ip link add br2 up type bridge").await?;
    for node in segment.nodes() {
        let namespace = segment.namespace(node);
        let port = format!("ip link add dmz-{node} up master br2 type veth");
        shell(segment, "lan", &format!("{port} peer name eth1 netns {namespace}")).await?;
        shell(segment, node, "ip link set eth1 up").await?;
    }
    Ok(())
}

/// Waits until each node hears as many others on `eth1` as `counts` says.
async fn await_heard_on_eth1(segment: &BareSegment, counts: [usize; 3]) -> Result<()> {
    for (node, count) in segment.nodes().iter().zip(counts) {
        wait::answer(&format!("{node} to hear {count} nodes on eth1"), LATER, || async {
            let mut members = segment.status_of(node).await?.members;
            members.retain(|member| member.interface == "eth1" && !member.silent);
            ensure!(members.len() == count, "{members:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn silence_on_another_network_opens_no_subnet_to_other_nodes() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    add_second_segment(&segment).await?;
    add_common_network(&segment).await?;
    let first_vip = ipv4(100);
    let second_vip: IpAddr = "198.19.7.100".parse()?;
    segment.expose("first", &[first_vip], segment.nodes()).await?;
    segment.expose("second", &[second_vip], segment.nodes()).await?;
    let on_eth1 = json!({"metadata": {"annotations": {SERVICE_INTERFACE: "eth1"}}});
    segment.expose_with("dmz", &["203.0.113.100".parse()?], segment.nodes(), &on_eth1).await?;
    segment.start_announcers(&[])?;
    await_heard_on_eth1(&segment, [2, 2, 2]).await?;
    await_candidates_by_segment(&segment).await?;

    shell(&segment, "lan", "ip link set dmz-n1 nomaster").await?;
    await_heard_on_eth1(&segment, [0, 1, 1]).await?;
    await_candidates_by_segment(&segment).await?;
    only_owner(&segment, first_vip, &["n1"]).await?;
    only_owner(&segment, second_vip, &["n2", "n3"]).await.map(drop)
}
