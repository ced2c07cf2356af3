//! A dual-stack Service with the policy Local, while only n1 still has the prefix of its IPv6 address.

use super::health::await_owner;
use crate::dhcp::fixture::shell;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Service;
use serde_json::json;
use std::net::{IpAddr, Ipv6Addr};
use std::path::PathBuf;
use tests::cluster::service::{TestService, echo_ports};
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::released;
use tests::segment::address_history::AddressRecorder;
use tests::segment::echo_clients::EchoClients;
use types::ready::READY;

/// Exposes a Service whose two addresses end with `number`, with pods on `nodes`.
async fn expose_local(
    segment: &BareSegment,
    name: &str,
    number: u8,
    nodes: &[&str],
) -> Result<TestService> {
    let in_old_prefix = Ipv6Addr::new(0x2001, 0xdb8, 0xa, 0, 0, 0, 0, number.into());
    let mut local = json!({"spec": {"externalTrafficPolicy": "Local"}});
    tests::cluster::merge(&mut local, &echo_ports(80));
    segment.expose_with(name, &[ipv4(number), in_old_prefix.into()], &names(nodes), &local).await
}

fn names(nodes: &[&str]) -> Vec<String> {
    nodes.iter().map(ToString::to_string).collect()
}

async fn segment_with_old_prefix(count: usize) -> Result<BareSegment> {
    let segment = BareSegment::with_slow_hellos(count).await?;
    shell(&segment, "n1", "ip address add 2001:db8:a::11/64 dev eth0 nodad").await?;
    Ok(segment)
}

/// Waits until all nodes take n1 for the only candidate of `address`, and so know each other's subnets.
async fn await_n1_as_candidate(segment: &BareSegment, address: IpAddr) -> Result<()> {
    for node in segment.nodes() {
        wait::answer(&format!("the candidates on {node}"), LATER, || async {
            let entries = segment.status_of(node).await?.candidates;
            let entry = entries.iter().find(|entry| entry.addresses.contains(&address));
            ensure!(entry.context("no entry")?.nodes == Some(names(&["n1"])), "{entries:?}");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

/// Waits until `node` has `address`, and opens ten connections to it.
async fn connect_to(segment: &BareSegment, address: IpAddr, node: &str) -> Result<EchoClients> {
    await_owner(segment, address, node).await?;
    segment.settled().await?;
    let mut clients = EchoClients::default();
    clients.open(segment, CLIENT, &[address], 10).await?;
    clients.ensure_kept(&format!("the move to {node}")).await?;
    Ok(clients)
}

/// Waits until the condition of `service` is true with `reason`, and returns its message.
async fn await_true_condition(service: &TestService, reason: &str) -> Result<String> {
    let message = |now: &Service| {
        let mut conditions = now.status.as_ref()?.conditions.iter().flatten();
        let ready = conditions.find(|condition| condition.type_ == READY)?;
        (ready.status == "True" && ready.reason == reason).then(|| ready.message.clone())
    };
    service.becomes(reason, LATER, message).await
}

#[tokio::test]
async fn ipv4_address_follows_its_pod_to_a_node_without_the_prefix() -> Result<()> {
    let mut segment = segment_with_old_prefix(2).await?;
    let address = ipv4(100);
    let web = expose_local(&segment, "web", 100, &["n1", "n2"]).await?;
    segment.start_announcers(&[])?;
    await_n1_as_candidate(&segment, address).await?;
    connect_to(&segment, address, "n1").await?;

    segment.set_endpoints("web", &names(&["n2"])).await?;
    connect_to(&segment, address, "n2").await?;
    let message = await_true_condition(&web, "OwnerLacksSubnet").await?;
    ensure!(message.contains("2001:db8:a::64 is announced by node n2"), "{message}");
    web.event("OwnerLacksSubnet", LATER).await?;

    segment.set_endpoints("web", &names(&["n1", "n2"])).await?;
    connect_to(&segment, address, "n1").await?;
    await_true_condition(&web, "Announced").await.map(drop)
}

/// Replaces the process on `node` by `program`, as a rollout does.
async fn replace(segment: &mut BareSegment, node: &str, program: Option<PathBuf>) -> Result<()> {
    let process = segment.announcer(node)?;
    process.signal("TERM").await?;
    ensure!(process.ended(LATER).await?.success(), "{}", process.last_lines());
    segment.program = program;
    segment.start_announcer(node, &[])?;
    await_n1_as_candidate(segment, ipv4(100)).await?;
    segment.settled().await
}

#[tokio::test]
async fn rollout_moves_nothing_and_leaves_one_owner_beside_the_last_release() -> Result<()> {
    let mut segment = segment_with_old_prefix(3).await?;
    let old = released::folder(released::last()).await?.join("kube-vip");
    let (healthy, other) = (ipv4(100), ipv4(101));
    expose_local(&segment, "healthy", 100, &["n1", "n2", "n3"]).await?;
    segment.program = Some(old.clone());
    segment.start_announcers(&[])?;
    await_n1_as_candidate(&segment, healthy).await?;
    let healthy_clients = connect_to(&segment, healthy, "n1").await?;
    let of_healthy = AddressRecorder::start(&segment, &[healthy]).await?;

    // A node without the prefix takes the address of a Service whose pods are not on n1, and both versions leave it there.
    replace(&mut segment, "n2", None).await?;
    expose_local(&segment, "without-prefix", 101, &["n2", "n3"]).await?;
    let other_clients = connect_to(&segment, other, "n2").await?;
    let of_other = AddressRecorder::start(&segment, &[other]).await?;
    replace(&mut segment, "n1", None).await?;
    replace(&mut segment, "n3", None).await?;
    replace(&mut segment, "n2", None).await?;
    replace(&mut segment, "n1", Some(old)).await?;

    for recorder in [of_healthy, of_other] {
        for history in recorder.finish().await? {
            history.ensure_served(0)?;
        }
    }
    healthy_clients.ensure_kept("the rollout").await?;
    other_clients.ensure_kept("the rollout").await
}
