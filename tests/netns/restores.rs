//! Two clusters on one segment and at one router: a backup of production is restored into the second, or both get
//! the same manifest.

mod fixture;

use anyhow::{Context, Result, ensure};
use fixture::{BGP, PRODUCTION, TEST_NODE, TwoClusters, backup, restore};
use k8s_openapi::api::core::v1::Service;
use serde_json::json;
use std::net::IpAddr;
use tests::cluster::service::{NewService, TestService, allocated, reported};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::objects::NAMESPACE;
use tests::process::output;
use tests::segment::address_history::{AddressRecorder, only_holder};
use tests::segment::carrying;
use tests::segment::echo_clients::EchoClients;
use tests::wait::{self, LATER};
use types::annotations::{ALLOCATION, LOADBALANCER_IPS, PROBLEM, REFUSED_ADDRESSES};

fn annotation<'a>(service: &'a Service, name: &str) -> Option<&'a String> {
    service.metadata.annotations.as_ref()?.get(name)
}

/// Waits until `copy` has another address than `former` in its status, and a Warning that says so.
async fn await_replacement(copy: &TestService, former: IpAddr) -> Result<IpAddr> {
    let other = |now: &Service| reported(now).into_iter().find(|address| *address != former);
    let address = copy.becomes("another address", LATER, other).await?;
    let warning = copy.event("AddressReplaced", LATER).await?.message.unwrap_or_default();
    ensure!(warning.starts_with(&format!("{former} was replaced by {address}")), "{warning}");
    Ok(address)
}

#[tokio::test]
async fn copy_on_the_same_segment_never_has_the_address_of_production() -> Result<()> {
    let mut lab =
        TwoClusters::make("198.18.0.100-198.18.0.119", "198.18.0.150-198.18.0.169").await?;
    lab.start_production(&[])?;
    lab.start_test_cluster(&[]).await?;
    let (shop, shop_address) = lab.serve_in_production("shop").await?;
    let (idle, idle_address) = lab.serve_in_production("idle").await?;
    let recorder = AddressRecorder::start(&lab.segment, &[shop_address, idle_address]).await?;

    lab.add_test_pod("shop").await?;
    let shop_copy = restore(&lab.test, backup(&shop).await?).await?;
    let idle_copy = restore(&lab.test, backup(&idle).await?).await?;
    let own = await_replacement(&shop_copy, shop_address).await?;
    await_replacement(&idle_copy, idle_address).await?;
    let words = ["get", "events", "-A", "--field-selector", "reason=AddressReplaced"];
    let listed = output(lab.test.kubectl(&words)).await?;
    ensure!(listed.contains("service/shop") && listed.contains("service/idle"), "{listed}");

    lab.await_answers_by(own, &[TEST_NODE]).await?;
    lab.ensure_answers_by(shop_address, &PRODUCTION).await?;
    for history in recorder.finish().await? {
        ensure!(history.holders.iter().all(|nodes| !nodes.contains(TEST_NODE)), "{history:?}");
    }
    Ok(())
}

#[tokio::test]
async fn copy_at_the_same_router_gives_up_the_route_also_without_pods_or_a_free_address()
-> Result<()> {
    let mut lab = TwoClusters::make("192.0.2.100-192.0.2.119", "192.0.2.150-192.0.2.151").await?;
    lab.start_router().await?;
    lab.start_production(&BGP)?;
    lab.start_test_cluster(&BGP).await?;
    for (name, has_pods) in [("shop", true), ("idle", false)] {
        let (original, address) = lab.serve_in_production(name).await?;
        if has_pods {
            lab.add_test_pod(name).await?;
        }
        let copy = restore(&lab.test, backup(&original).await?).await?;
        let own = await_replacement(&copy, address).await?;
        if has_pods {
            lab.await_answers_by(own, &[TEST_NODE]).await?;
        }
        lab.await_no_route_to_test_node(address).await?;
        lab.ensure_answers_by(address, &PRODUCTION).await?;
    }

    let (original, address) = lab.serve_in_production("surplus").await?;
    lab.add_test_pod("surplus").await?;
    let copy = restore(&lab.test, backup(&original).await?).await?;
    let is_refused = |now: &Service| {
        annotation(now, REFUSED_ADDRESSES).filter(|_| reported(now).is_empty()).map(drop)
    };
    copy.becomes("the refusal of its address", LATER, is_refused).await?;
    copy.event("Exhausted", LATER).await?;
    lab.await_no_route_to_test_node(address).await?;
    lab.ensure_answers_by(address, &PRODUCTION).await?;

    lab.test.set_pools(&json!({"range-global": "192.0.2.150-192.0.2.152"})).await?;
    let own = await_replacement(&copy, address).await?;
    lab.await_answers_by(own, &[TEST_NODE]).await
}

#[tokio::test]
async fn recovery_keeps_a_routed_address_although_the_pools_come_last() -> Result<()> {
    let pool = "192.0.2.100-192.0.2.119";
    let mut lab = TwoClusters::make(pool, pool).await?;
    lab.start_router().await?;
    lab.start_test_cluster(&BGP).await?;
    lab.test.await_no_pools(None).await?;
    let copy = lab.restore_chosen("shop", "192.0.2.107").await?;
    lab.add_test_pod("shop").await?;
    let address = "192.0.2.107".parse()?;
    lab.await_answers_by(address, &[TEST_NODE]).await?;

    lab.test.await_pools(&json!({"range-global": pool}), None).await?;
    let has_no_remark = |now: &Service| {
        let conditions = now.status.as_ref()?.conditions.as_ref()?;
        conditions.iter().all(|it| it.type_ == "kube-vip.io/Ready").then(|| allocated(now))
    };
    ensure!(copy.becomes("no remark", LATER, has_no_remark).await? == [address]);
    lab.ensure_answers_by(address, &[TEST_NODE]).await
}

#[tokio::test]
async fn upgrade_renumbers_no_copy_that_has_its_address_in_the_status() -> Result<()> {
    let mut lab = TwoClusters::make("192.0.2.100-192.0.2.119", "192.0.2.150-192.0.2.169").await?;
    lab.start_router().await?;
    // What releases up to 0.7.0 have stored of a copy without pods: an open check, and a status
    // without the condition OutsidePools.
    lab.start_test_provider().await?;
    let address: IpAddr = "192.0.2.107".parse()?;
    let copy = lab.restore_chosen("idle", &address.to_string()).await?;
    let is_open =
        |now: &Service| annotation(now, ALLOCATION)?.contains("check=pending").then_some(());
    copy.becomes("an open check", LATER, is_open).await?;
    lab.stop_test_provider().await?;
    copy.change_status(&json!({"loadBalancer": {"ingress": [{"ip": address}]}})).await?;

    lab.start_test_cluster(&BGP).await?;
    lab.add_test_pod("idle").await?;
    let is_closed = |now: &Service| {
        (!annotation(now, ALLOCATION)?.contains("check=pending")).then(|| allocated(now))
    };
    ensure!(copy.becomes("the end of the check", LATER, is_closed).await? == [address]);
    lab.await_answers_by(address, &[TEST_NODE]).await
}

#[tokio::test]
async fn move_in_the_waiting_cluster_never_takes_the_address() -> Result<()> {
    let mut lab =
        TwoClusters::make("198.18.0.100-198.18.0.119", "198.18.0.150-198.18.0.169").await?;
    lab.start_production(&[])?;
    lab.start_test_cluster(&[]).await?;
    // Here the cluster with two nodes is the one that waits.
    let address = ipv4(50);
    lab.add_test_pod("shop").await?;
    let manifest = NewService::called("shop").annotated(LOADBALANCER_IPS, &address.to_string());
    lab.test.create(NAMESPACE, manifest).await?;
    lab.await_answers_by(address, &[TEST_NODE]).await?;
    let waiting =
        lab.segment.expose_with_echo("shop", &[address], &PRODUCTION.map(str::to_owned)).await?;
    waiting.becomes("a conflict", LATER, |now| annotation(now, PROBLEM).map(drop)).await?;
    // Both nodes have seen that condition when they serve a later Service.
    let (_, later) = lab.serve_in_production("later").await?;
    let recorder = AddressRecorder::start(&lab.segment, &[address]).await?;

    let owner = only_holder(&lab.segment, later).await?;
    lab.segment.set_cordoned(&owner, true).await?;
    let next = PRODUCTION.into_iter().find(|node| *node != owner).context("no other node")?;
    lab.await_answers_by(later, &[next]).await?;
    lab.ensure_answers_by(address, &[TEST_NODE]).await?;
    for history in recorder.finish().await? {
        ensure!(history.holders.iter().all(|nodes| nodes.iter().eq([TEST_NODE])), "{history:?}");
    }
    Ok(())
}

#[tokio::test]
async fn green_waits_for_a_fixed_address_through_a_move_in_blue_and_takes_it_when_blue_lets_go()
-> Result<()> {
    let mut lab =
        TwoClusters::make("198.18.0.100-198.18.0.119", "198.18.0.150-198.18.0.169").await?;
    lab.start_production(&[])?;
    lab.start_test_cluster(&[]).await?;
    let address = ipv4(50);
    let blue =
        lab.segment.expose_with_echo("shop", &[address], &PRODUCTION.map(str::to_owned)).await?;
    lab.await_answers_by(address, &PRODUCTION).await?;
    let recorder = AddressRecorder::start(&lab.segment, &[address]).await?;
    let mut clients = EchoClients::default();
    clients.open(&lab.segment, "client", &[address], 5).await?;

    lab.add_test_pod("shop").await?;
    let manifest = NewService::called("shop").annotated(LOADBALANCER_IPS, &address.to_string());
    let green = lab.test.create(NAMESPACE, manifest).await?;
    let problem = green.becomes("a conflict", LATER, |now| {
        annotation(now, PROBLEM).filter(|text| text.contains("another host answers")).cloned()
    });
    problem.await?;
    lab.ensure_answers_by(address, &PRODUCTION).await?;
    clients.ensure_kept("the start of green").await?;

    let owner = only_holder(&lab.segment, address).await?;
    lab.segment.set_cordoned(&owner, true).await?;
    let next = PRODUCTION.into_iter().find(|node| *node != owner).context("no other node")?;
    lab.await_answers_by(address, &[next]).await?;
    for history in recorder.finish().await? {
        ensure!(history.holders.iter().all(|nodes| !nodes.contains(TEST_NODE)), "{history:?}");
    }
    ensure!(blue.events("AddressConflict").await?.is_empty(), "blue was disturbed");

    blue.delete().await?;
    lab.await_answers_by(address, &[TEST_NODE]).await?;
    green.await_no_problem(LATER).await?;
    wait::answer("one holder", LATER, || async {
        let nodes = carrying(&lab.segment, address).await?;
        ensure!(nodes.iter().eq([TEST_NODE]), "{nodes:?} have it");
        Ok(())
    })
    .await
}
