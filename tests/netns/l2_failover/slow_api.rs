//! Processes that start while the API server is slow, or does not answer at all.

use super::api_faults::await_owners;
use super::health::{CONTROL_PLANE, await_owner};
use crate::dhcp::fixture::shell;
use anyhow::{Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use kube::{Api, ResourceExt};
use serde_json::json;
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::service::NewService;
use tests::cluster::{LATER, SOON, wait};
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::Way;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::binary;
use tests::process::Running;
use tests::segment::echo_clients::connect;
use tests::segment::{curl, forget};
use tokio::time::{Instant, sleep, timeout};

/// Longer than the fence that a process leaves open, the lifetime of its addresses, and that of its port filter.
const OUTAGE: Duration = Duration::from_secs(70);

async fn ensure_answers(segment: &BareSegment, address: IpAddr, node: &str) -> Result<()> {
    forget(segment, address).await?;
    let page = curl(segment, address, 80).await?;
    ensure!(page.contains(node), "{page} answers for {address}");
    Ok(())
}

/// Starts both programs behind a slow way to the API server, and waits until a new Service has an address that answers.
async fn start_slowly(settings: &[(&str, &str)]) -> Result<BareSegment> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    segment.api.set_pools(&json!({"range-global": "198.18.0.100-198.18.0.100"})).await?;
    segment.api_way_of_all(Way::SLOW).await?;
    let mut command = segment.on("n1", "setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(binary("kube-vip-cloud-provider")?);
    command.arg("--OutSideCluster").env("KUBECONFIG", segment.api.provider());
    let _provider = Running::start(command)?;
    let port = segment.api.address().port().to_string();
    segment.start_announcers(&[settings, &[("port", &port)]].concat())?;
    let service = segment.api.create(NAMESPACE, NewService::called("web")).await?;
    segment.create_endpoints("web", segment.nodes()).await?;
    assert_eq!(service.addresses_within(LATER * 2).await?, [ipv4(100)]);
    await_owners(&segment, ipv4(100), 1).await?;
    Ok(segment)
}

#[tokio::test]
async fn slow_cluster_announces_services_and_the_control_plane_and_writes_its_leases() -> Result<()>
{
    let settings =
        [&CONTROL_PLANE[..], &[("svc_enable", "true"), ("svc_election", "true")]].concat();
    let segment = start_slowly(&settings).await?;
    await_owners(&segment, ipv4(200), 1).await?;
    let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), "kube-system");
    let nodes: Api<Node> = Api::all(segment.api.client.clone());
    for owner in await_owners(&segment, ipv4(100), 1).await? {
        wait::answer("a Lease that goes with its Node", LATER, || async {
            let lease = leases.get(&format!("plndr-svcs-lock-{owner}")).await?;
            let uids =
                Vec::from_iter(lease.owner_references().iter().map(|node| Some(node.uid.clone())));
            ensure!(uids == [nodes.get(&owner).await?.uid()], "{lease:?}");
            Ok(())
        })
        .await?;
    }
    assert_eq!(leases.get("plndr-svcs-lock").await?.owner_references(), []);
    Ok(())
}

#[tokio::test]
async fn slow_cluster_without_hellos_keeps_one_leader() -> Result<()> {
    let mut segment = start_slowly(&[("vip_hello_interval", "0")]).await?;
    for owner in await_owners(&segment, ipv4(100), 1).await? {
        let announcer = segment.announcer(&owner)?;
        let before = announcer.lines().len();
        // Three renew deadlines.
        sleep(Duration::from_secs(9)).await;
        let log = announcer.lines().split_off(before);
        ensure!(!log.iter().any(|line| line.contains("leadership")), "{log:#?}");
    }
    Ok(())
}

#[tokio::test]
async fn restart_without_the_api_keeps_each_address_until_another_node_announces_it() -> Result<()>
{
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let local = [ipv4(101), ipv6(101)];
    let policy = json!({"spec": {"externalTrafficPolicy": "Local", "ports": [{"port": 80}]}});
    let _web = segment.expose("web", &[ipv4(100)], segment.nodes()).await?;
    let service = segment.expose_with("local", &local, &["n1".to_owned()], &policy).await?;
    segment.start_announcer("n1", &[])?;
    for address in [ipv4(100), local[0], local[1]] {
        await_owner(&segment, address, "n1").await?;
    }
    segment.start_announcer("n2", &[])?;
    segment.api_way("n1", Way::Silent).await?;
    for _ in 0..2 {
        segment.announcer("n1")?.signal("TERM").await?;
        segment.announcer("n1")?.ended(SOON).await?;
        segment.start_announcer("n1", &[])?;
        await_kept(&mut segment).await?;
    }
    let end = Instant::now() + OUTAGE;
    while Instant::now() < end {
        for address in local {
            ensure_answers(&segment, address, "n1").await?;
        }
        sleep(Duration::from_secs(2)).await;
    }
    await_owner(&segment, ipv4(100), "n2").await?;
    let closed_port = timeout(Duration::from_secs(1), connect(&segment, CLIENT, local[0])).await;
    ensure!(!matches!(closed_port, Ok(Ok(_))), "the port filter has expired");

    service.delete().await?;
    segment.api_way("n1", Way::Open).await?;
    await_owners(&segment, local[0], 0).await.map(drop)
}

async fn await_kept(segment: &mut BareSegment) -> Result<()> {
    let text = "keeping the VIPs of the previous process";
    segment.announcer("n1")?.line(0, |line| line.contains(text).then_some(()), text, LATER).await?;
    await_fence(segment, "nft list chain netdev kube-vip-svc/eth0 egress | grep update").await?;
    await_fence(segment, "nft list set netdev kube-vip-svc/eth0 live | grep elements").await
}

async fn await_fence(segment: &BareSegment, check: &str) -> Result<()> {
    wait::answer(check, SOON, || shell(segment, "n1", check)).await.map(drop)
}

#[tokio::test]
async fn address_behind_a_closed_fence_answers_again_without_the_api() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let _web = segment.expose("web", &[ipv4(100)], segment.nodes()).await?;
    segment.start_announcer("n1", &[])?;
    await_owner(&segment, ipv4(100), "n1").await?;
    segment.api_way("n1", Way::Refused).await?;
    segment.announcer("n1")?.kill().await?;
    await_fence(&segment, "! nft list set netdev kube-vip-svc/eth0 live | grep elements").await?;
    segment.start_announcer("n1", &[])?;
    await_kept(&mut segment).await?;
    ensure_answers(&segment, ipv4(100), "n1").await?;

    segment.api_way("n1", Way::Open).await?;
    let text = "took over VIPs";
    segment.announcer("n1")?.line(0, |line| line.contains(text).then_some(()), text, LATER).await?;
    ensure_answers(&segment, ipv4(100), "n1").await
}
