//! Announcers against an API server that fails on purpose, and what they ask of one that does not.

use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tests::api_proxy::ApiProxy;
use tests::api_proxy::request::ApiRequest;
use tests::api_proxy::rules::{Fault, Rule};
use tests::cluster::{ANNOUNCER_LEASE, LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::failover::client_probes::Watch;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::{ApiUplink, Way};
use tests::local::ScratchFile;
use tests::segment::{answering, carrying, curl};

/// As long as a Lease lasts.
const DELAY: Duration = Duration::from_secs(5);

/// An announcer on every node, all behind one proxy.
struct ProxiedSegment {
    segment: BareSegment,
    proxy: ApiProxy,
    _uplinks: Vec<ApiUplink>,
    _kubeconfig: ScratchFile,
}

impl ProxiedSegment {
    async fn start(nodes: usize) -> Result<Self> {
        let mut segment = BareSegment::with_slow_hellos(nodes).await?;
        let proxy =
            ApiProxy::start_on(segment.api.client.clone(), Ipv4Addr::LOCALHOST.into()).await?;
        let open = |node: &String| ApiUplink::open(&segment, node, proxy.address());
        let uplinks = segment.nodes().iter().map(open).collect::<Result<_>>()?;
        let kubeconfig = proxy.kubeconfig()?;
        segment.start_announcers(&[("KUBECONFIG", &kubeconfig.path().to_string_lossy())])?;
        Ok(Self { segment, proxy, _uplinks: uplinks, _kubeconfig: kubeconfig })
    }
}

/// Waits until `count` nodes have `address`, checks that just these answer for it, and returns them.
pub(super) async fn await_owners(
    segment: &BareSegment,
    address: IpAddr,
    count: usize,
) -> Result<BTreeSet<String>> {
    let nodes = wait::answer(&format!("{count} nodes with {address}"), LATER, || async {
        let nodes = carrying(segment, address).await?;
        ensure!(nodes.len() == count, "{nodes:?} have it; they said:\n{}", segment.last_lines());
        Ok(nodes)
    })
    .await?;
    assert_eq!(answering(segment, address).await?, nodes, "{}", segment.last_lines());
    Ok(nodes)
}

/// A Service gets its address reported and answered for while requests that are `wanted` meet each fault in turn.
async fn survives(wanted: fn(&ApiRequest) -> bool) -> Result<()> {
    let ProxiedSegment { segment, proxy, .. } = &ProxiedSegment::start(3).await?;
    let address = ipv4(100);
    for (fault, times) in [
        (Fault::Answer(409), 2),
        (Fault::Answer(410), 2),
        (Fault::RetryAfter(1), 2),
        (Fault::Answer(500), 3),
        (Fault::DelayRequest(DELAY), 1),
        (Fault::DelayAnswer(DELAY), 1),
        (Fault::DropAnswer, 1),
    ] {
        let what = format!("{times} × {fault:?}");
        let said = || format!("{what}; the announcers said:\n{}", segment.last_lines());
        let mut hits = proxy.add(Rule::new(fault, wanted).times(times));
        proxy.cut_connections();
        let during = segment.expose("web", &[address], segment.nodes()).await?;
        assert_eq!(during.addresses_within(LATER).await.with_context(said)?, [address]);
        await_owners(segment, address, 1).await.context(what.clone())?;
        curl(segment, address, 80).await.with_context(said)?;
        hits.reach(times, &what, LATER).await?;
        during.delete().await?;
        let after = segment.expose("web", &[address], segment.nodes()).await?;
        assert_eq!(after.addresses_within(LATER).await.with_context(said)?, [address]);
        proxy.clear();
        after.delete().await?;
    }
    Ok(())
}

#[tokio::test]
async fn status_write_faults_lose_and_duplicate_nothing() -> Result<()> {
    survives(|request| request.writes_service() && request.subresource == "status").await
}

#[tokio::test]
async fn renewal_faults_lose_and_duplicate_nothing() -> Result<()> {
    survives(|request| request.resource == "leases" && request.verb == "update").await
}

#[tokio::test]
async fn watch_faults_lose_and_duplicate_nothing() -> Result<()> {
    survives(|request| matches!(request.verb.as_str(), "list" | "watch")).await
}

#[tokio::test]
async fn address_without_hellos_leaves_and_returns_with_the_api_server() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    segment.start_announcers(&[("vip_hello_interval", "0")])?;
    let address = ipv4(100);
    let service = segment.expose("web", &[address], segment.nodes()).await?;
    service.addresses_within(LATER).await?;
    let watch = Watch::start(&segment, &[address]).await?;
    let mark = watch.mark();

    segment.api_way_of_all(Way::Refused).await?;
    await_owners(&segment, address, 0).await?;
    segment.api_way_of_all(Way::Open).await?;
    await_owners(&segment, address, 1).await?;

    curl(&segment, address, 80).await?;
    let verdict = watch.since(&mark);
    ensure!(verdict.overlap.is_zero(), "two nodes answered: {verdict:?}");
    assert_eq!(service.addresses().await?, [address]);
    Ok(())
}

#[tokio::test]
async fn announcer_uses_one_watch_per_kind_and_one_lease() -> Result<()> {
    let ProxiedSegment { segment, proxy, .. } = &ProxiedSegment::start(1).await?;
    for number in 100..106 {
        let service =
            segment.expose(&format!("web-{number}"), &[ipv4(number)], segment.nodes()).await?;
        service.addresses_within(LATER).await.with_context(|| segment.last_lines())?;
    }
    for kind in ["services", "endpointslices"] {
        let watches = proxy.count(|request| request.resource == kind && request.verb == "watch");
        assert_eq!(watches, 1, "watches on {kind}");
    }
    let mut requests = proxy.requests();
    requests.retain(|request| request.resource == "leases" && !request.name.is_empty());
    // That of the control plane is read for its addresses, which no Service gets.
    requests.retain(|request| request.name != "plndr-cp-lock" || request.verb != "get");
    let leases: BTreeSet<_> = requests.iter().map(|request| request.name.as_str()).collect();
    assert_eq!(leases, BTreeSet::from([ANNOUNCER_LEASE]));
    Ok(())
}
