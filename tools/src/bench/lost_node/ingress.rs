//! Traefik with its defaults behind the address, and a backend behind it, each with a pod on each of three nodes: the requests that
//! fail after a cable is pulled. Traefik connects to the addresses of the backend's pods, and does not try a second one.
//! It has had a peak of load before each loss, and keeps the connections of that.

use super::{COLUMNS, Lost, OUR_ADDRESS, await_rest, worst_and_median};
use super::{await_all_nodes_answering, percent};
use crate::pod_on_each_node::{Policy, await_endpoints};
use crate::report::{Report, Table, Unit, worst_and_median_of};
use anyhow::Result;
use serde_json::json;
use tests::cluster::Cluster;
use tests::cluster::workspace::Workspace;
use tests::e2e_hosts::NODES;
use tests::lan::Lan;
use tests::lost_nodes::await_controller_pod;
use tests::stats::written;
use tests::traefik::{BACKEND, CONTROLLER, await_pages, install, send_peak, send_requests};
use tokio::time::Instant;

const DEFAULT_CABLES: usize = 3;
/// Those of 20 seconds.
const MEASURED_REQUESTS: u32 = 400;
/// In seconds.
const LAST_FAILURE_GOAL: f64 = 10.0;

/// Worst and median of all cables.
struct Figures {
    share: [f64; 2],
    last_failure: [f64; 2],
}

/// Measures with `svc_avoid_lost_backends` and each policy, and then without it.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let cables = crate::runs(DEFAULT_CABLES)?;
    let workspace = Workspace::empty(&Cluster::connect().await?, "lost").await?;
    let controller = format!("{}/{CONTROLLER}", workspace.name);
    let cluster = Cluster::with_setting("svc_avoid_lost_backends", &controller).await?;
    let _pool =
        cluster.pool(&format!("cidr-{}", workspace.name), &format!("{OUR_ADDRESS}/32")).await?;
    let service = install(&workspace, &json!({})).await?;
    let mut shares =
        Table::new(format!("Failed or slow requests of 20 s; cables: {cables}"), &COLUMNS);
    let mut times = Table::new("The last of them begins after", &COLUMNS);
    for policy in [Policy::Cluster, Policy::Local] {
        let label = format!("{policy:?}: with svc_avoid_lost_backends");
        println!("\n{label}");
        policy.apply(&service).await?;
        let figures = measure_cables(&workspace, cables, true).await?;
        shares.line(&label, Unit::Percent, &figures.share);
        times.bounded_line(&label, Unit::Seconds, &figures.last_failure, LAST_FAILURE_GOAL);
    }

    Cluster::ready().await?;
    Policy::Cluster.apply(&service).await?;
    println!("\nwithout svc_avoid_lost_backends");
    let without = measure_cables(&workspace, cables, false).await?;
    shares.line("Cluster: without it", Unit::Percent, &without.share);
    times.line("Cluster: without it", Unit::Seconds, &without.last_failure);
    report.add(shares);
    report.add(times);
    Ok(())
}

async fn measure_cables(workspace: &Workspace, cables: usize, redirects: bool) -> Result<Figures> {
    let lan: &Lan = &workspace.cluster.bed;
    let (mut shares, mut last_failures) = (Vec::new(), Vec::new());
    for _ in 0..cables {
        await_endpoints(workspace, BACKEND).await?;
        await_rest(workspace, CONTROLLER).await?;
        if redirects {
            for node in NODES {
                await_controller_pod(lan, node).await?;
            }
        }
        await_all_nodes_answering(lan).await?;
        await_pages(lan, OUR_ADDRESS).await?;
        send_peak(lan, OUR_ADDRESS).await;
        let node = Lost::OtherNode.choose(lan, OUR_ADDRESS).await?;

        let _settled = lan.begin_fault().await?;
        let cut_at = Instant::now();
        let cable = lan.cut(node).await?;
        let failures = send_requests(lan, OUR_ADDRESS, cut_at, MEASURED_REQUESTS).await;
        cable.mend();
        let last_failure = failures.last().copied().unwrap_or_default();
        println!(
            "{node} is lost: {} of {MEASURED_REQUESTS} requests failed or were slow, the last began after {}",
            failures.len(),
            written(last_failure)
        );
        shares.push(percent(failures.len(), usize::try_from(MEASURED_REQUESTS)?)?);
        last_failures.push(last_failure);
    }
    Ok(Figures {
        share: worst_and_median_of(shares),
        last_failure: worst_and_median(&last_failures),
    })
}
