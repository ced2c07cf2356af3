//! The same cables with MetalLB's speaker in the place of kube-vip.

use super::speakers::Speakers;
use super::{COLUMNS, Lost, Policy, await_endpoints, ready_nodes, start_pods, worst_and_median};
use crate::report::{Report, Table, Unit};
use anyhow::Result;
use serde_json::json;
use std::net::IpAddr;
use std::pin::pin;
use std::time::Duration;
use tests::cluster::Cluster;
use tests::cluster::workspace::Workspace;
use tests::e2e_hosts::ipv4;
use tests::lost_nodes::recovery::{PROOF_TIME, pull_cable};
use tests::stats::written;
use tokio::time::{Instant, sleep};

const ADDRESS: IpAddr = ipv4(148);
/// With the policy Cluster, each takes about a minute.
const DEFAULT_CABLES: usize = 5;
const SLICE_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Measures one Service with each policy.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let cables = crate::runs(DEFAULT_CABLES)?;
    let cluster = Cluster::without_programs().await?;
    let workspace = start_pods(&cluster).await?;
    let service = workspace.expose("web").await?;
    service.change_status(&json!({"loadBalancer": {"ingress": [{"ip": ADDRESS}]}})).await?;
    let mut speakers = Speakers::prepare(&cluster, ADDRESS).await?;
    let title = format!("MetalLB: all new connections work after; cables: {cables}");
    let mut table = Table::new(title, &COLUMNS);
    for policy in [Policy::Cluster, Policy::Local] {
        policy.apply(&service).await?;
        for lost in [Lost::Owner, Lost::OtherNode] {
            let mut times = Vec::new();
            for _ in 0..cables {
                await_endpoints(&workspace, "web").await?;
                speakers.restart(&cluster.bed).await?;
                times.push(measure_cable(&workspace, policy, lost).await?);
            }
            let label = format!("{policy:?}: {}", lost.label());
            table.line(label, Unit::Seconds, &worst_and_median(&times));
        }
    }
    report.add(table);
    speakers.remove().await
}

/// Also prints when the address answered again and when Kubernetes gave the pod up, which tells whose time it is.
async fn measure_cable(workspace: &Workspace, policy: Policy, lost: Lost) -> Result<Duration> {
    let lan = &workspace.cluster.bed;
    policy.await_pods(lan, ADDRESS).await?;
    let node = lost.choose(lan, ADDRESS).await?;
    let mut pulled = pin!(pull_cable(lan, node, ADDRESS, PROOF_TIME));
    let (removed_at, (recovery, cable)) = tokio::select! {
        removed_at = await_removal(workspace, node) => (Some(removed_at?), pulled.await?),
        recovered = &mut pulled => (None, recovered?),
    };
    cable.mend();
    let removal = removed_at.map(|removed_at| removed_at.duration_since(recovery.cut_at));
    let [first_answer, removal] =
        [recovery.first_answer, removal].map(|time| time.map_or_else(|| "-".to_owned(), written));
    println!(
        "{policy:?}: {} ({node}): {} connections failed in {}; first answer: {first_answer}; EndpointSlice changed: {removal}",
        lost.label(),
        recovery.failed,
        written(recovery.after)
    );
    Ok(recovery.after)
}

/// Returns when the endpoint on `node` ceased to be ready.
async fn await_removal(workspace: &Workspace, node: &str) -> Result<Instant> {
    while ready_nodes(workspace, "web").await?.contains(node) {
        sleep(SLICE_POLL_INTERVAL).await;
    }
    Ok(Instant::now())
}
