//! The control plane's address where there is no API server: nothing of it waits for one.

use anyhow::{Context, Result, ensure};
use std::time::Duration;
use tests::e2e_hosts::{ipv4, ipv6};
use tests::failover::cable::{Cut, pull};
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::{Announcers, VipOwner};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::Way;

type Settings = [(&'static str, &'static str); 3];

const SETTINGS: Settings =
    [("cp_enable", "true"), ("svc_enable", "false"), ("address", "198.18.0.200,fd98:18::200")];
/// One process for Services, too.
const HYBRID: Settings =
    [("cp_enable", "true"), ("svc_enable", "true"), ("address", "198.18.0.200,fd98:18::200")];

/// How long nothing may change.
const REST: Duration = Duration::from_secs(3);

#[tokio::test]
async fn nodes_elect_and_fail_over_without_api_server() -> Result<()> {
    start_and_cut(&SETTINGS).await
}

#[tokio::test]
async fn nodes_with_services_enabled_elect_and_fail_over() -> Result<()> {
    start_and_cut(&HYBRID).await
}

async fn start_and_cut(settings: &Settings) -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    segment.api_way_of_all(Way::Refused).await?;
    segment.start_announcers(settings)?;
    let watch = Watch::start(&segment, &[ipv4(200), ipv6(200)]).await;
    let mut watch = watch.with_context(|| format!("they said:\n{}", segment.last_lines()))?;
    let first = watch.steady(REST).await?;
    let mut keeper = Announcers { segment: &mut segment, settings: settings.to_vec() };
    let pulled = pull(&mut keeper, &mut watch, Cut::Cable).await?;
    println!("{pulled:?}");
    ensure!(pulled.verdict.moves == 1, "{}", pulled.verdict.owners.join(" > "));
    let second = watch.steady(REST).await?;
    ensure!(second != first, "{first} took it back");
    Ok(())
}

#[tokio::test]
async fn all_nodes_restart_without_api_server() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    segment.start_announcers(&SETTINGS)?;
    let watch = Watch::start(&segment, &[ipv4(200), ipv6(200)]).await;
    let watch = watch.with_context(|| format!("they said:\n{}", segment.last_lines()))?;
    watch.steady(REST).await?;
    segment.api_way_of_all(Way::Silent).await?;
    let nodes = segment.nodes().to_vec();
    let mut keeper = Announcers { segment: &mut segment, settings: SETTINGS.to_vec() };
    for node in &nodes {
        keeper.kill(node).await?;
    }
    let mark = watch.mark();
    for node in &nodes {
        keeper.revive(node).await?;
    }
    watch.steady(REST).await?;
    let verdict = watch.since(&mark);
    println!("started again: {verdict:?}");
    ensure!(verdict.owners.len() <= 2, "{}", verdict.owners.join(" > "));
    Ok(())
}
