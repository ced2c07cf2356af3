//! A default Service with a pod on each of three nodes: the time from a pulled cable until all new connections work.

pub(crate) mod at_rest;
mod speakers;

use crate::bulk_create::{BulkServices, COUNT, Room};
use crate::report::{Report, Table, Unit};
use anyhow::{Result, bail, ensure};
use serde_json::json;
use speakers::Speakers;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::pools::Pool;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::{NODES, ipv4};
use tests::lan::Lan;
use tests::lost_nodes::recovery::{PROOF_TIME, pull_cable};
use tests::lost_nodes::{await_all_answering, await_pod_of_each_node};
use tests::segment::answering;
use tests::stats::{percentile, written};

const OUR_ADDRESS: IpAddr = ipv4(147);
const THEIR_ADDRESS: IpAddr = ipv4(148);
const DEFAULT_CABLES: usize = 10;
/// MetalLB gets one cable for so many of ours, because each takes about a minute.
const CABLES_PER_METALLB_CABLE: usize = 10;
/// Longer than Kubernetes needs to notice the loss, so that the end of the rules is measured, too.
const LONG_PROOF_TIME: Duration = Duration::from_secs(70);
const COLUMNS: [&str; 2] = ["worst", "median"];

/// Whose cable is pulled. It is never that of n1, which runs the API server.
#[derive(Clone, Copy)]
enum Lost {
    Owner,
    OtherNode,
}

impl Lost {
    const fn label(self) -> &'static str {
        match self {
            Self::Owner => "the owner is lost",
            Self::OtherNode => "another node is lost",
        }
    }

    async fn node(self, lan: &Lan, address: IpAddr) -> Result<&'static str> {
        let owners: Vec<String> = answering(lan, address).await?.into_iter().collect();
        let [owner] = owners.as_slice() else { bail!("{owners:?} answer for {address}") };
        match (self, owner.as_str()) {
            (Self::Owner, "n2") | (Self::OtherNode, "n3") => Ok("n2"),
            (Self::Owner, "n3") | (Self::OtherNode, "n2") => Ok("n3"),
            _ => bail!("{owner} answers for {address}"),
        }
    }
}

/// Measures one Service, with kube-vip and then with MetalLB.
pub(crate) async fn measure(cluster: &Cluster, report: &mut Report) -> Result<()> {
    let cables = crate::runs(DEFAULT_CABLES)?;
    let (workspace, _pool) = expose(cluster).await?;
    let mut table =
        Table::new(format!("All new connections work after; cables: {cables}"), &COLUMNS);
    for (lost, goal) in [(Lost::Owner, 0.4), (Lost::OtherNode, 1.0)] {
        let values = measure_ours(&cluster.bed, lost, cables, PROOF_TIME).await?;
        table.bounded_line(lost.label(), Unit::Seconds, &values, goal);
    }
    let values = measure_ours(&cluster.bed, Lost::OtherNode, 1, LONG_PROOF_TIME).await?;
    table.bounded_line("  once more, until Kubernetes has noticed it", Unit::Seconds, &values, 1.0);
    report.add(table);
    await_pod_of_each_node(&cluster.bed, OUR_ADDRESS).await?;
    drop(workspace);
    report.add(measure_metallb(cables.div_ceil(CABLES_PER_METALLB_CABLE)).await?);
    Ok(())
}

/// Measures one Service while many others have a pod on each node, too. The rules of all take effect together.
pub(crate) async fn measure_many(cluster: &Cluster, report: &mut Report) -> Result<()> {
    let cables = crate::runs(DEFAULT_CABLES)?;
    let _service = expose(cluster).await?;
    let others = BulkServices::gather_in(start_pods(cluster).await?, Room::Before).await?;
    cluster.await_proxies().await?;
    let title = format!("{COUNT} Services: all connections work after; cables: {cables}");
    let mut table = Table::new(title, &COLUMNS);
    for lost in [Lost::Owner, Lost::OtherNode] {
        let values = measure_ours(&cluster.bed, lost, cables, PROOF_TIME).await?;
        table.bounded_line(lost.label(), Unit::Seconds, &values, 2.0);
    }
    report.add(table);
    others.disperse().await
}

async fn start_pods(cluster: &Cluster) -> Result<Workspace> {
    let workspace = Workspace::empty(cluster, "lost").await?;
    // A node that has just come back may still have its taint.
    workspace
        .start_backend_with("web", 3, &json!({"tolerations": [{"operator": "Exists"}]}))
        .await?;
    let nodes = workspace.nodes_of("web").await?;
    ensure!(nodes.len() == NODES.len(), "only {nodes:?} have a pod");
    Ok(workspace)
}

async fn expose(cluster: &Cluster) -> Result<(Workspace, Pool)> {
    let workspace = start_pods(cluster).await?;
    let pool =
        cluster.pool(&format!("cidr-{}", workspace.name), &format!("{OUR_ADDRESS}/32")).await?;
    workspace.expose("web").await?.addresses_within(LATER).await?;
    Ok((workspace, pool))
}

async fn measure_ours(
    lan: &Lan,
    lost: Lost,
    cables: usize,
    proof_time: Duration,
) -> Result<[f64; 2]> {
    let mut times = Vec::new();
    for _ in 0..cables {
        for node in NODES {
            await_all_answering(lan, node).await?;
        }
        lan.settled().await?;
        times.push(measure_cable(lan, lost, OUR_ADDRESS, proof_time).await?);
    }
    Ok(worst_and_median(&times))
}

async fn measure_metallb(cables: usize) -> Result<Table> {
    println!("\nMetalLB's speaker in the place of kube-vip");
    let cluster = Cluster::without_programs().await?;
    let workspace = start_pods(&cluster).await?;
    let status = json!({"loadBalancer": {"ingress": [{"ip": THEIR_ADDRESS}]}});
    workspace.expose("web").await?.change_status(&status).await?;
    let mut speakers = Speakers::prepare(&cluster, THEIR_ADDRESS).await?;
    let title = format!("MetalLB: all new connections work after; cables: {cables}");
    let mut table = Table::new(title, &COLUMNS);
    for lost in [Lost::Owner, Lost::OtherNode] {
        let mut times = Vec::new();
        for _ in 0..cables {
            speakers.restart(&cluster.bed).await?;
            times.push(measure_cable(&cluster.bed, lost, THEIR_ADDRESS, PROOF_TIME).await?);
        }
        table.line(lost.label(), Unit::Seconds, &worst_and_median(&times));
    }
    speakers.remove().await?;
    Ok(table)
}

async fn measure_cable(
    lan: &Lan,
    lost: Lost,
    address: IpAddr,
    proof_time: Duration,
) -> Result<Duration> {
    await_pod_of_each_node(lan, address).await?;
    let node = wait::answer("one owner on a worker", LATER, || lost.node(lan, address)).await?;
    // The waits above end with a ping, so every cut would come at the same point between two pings.
    tokio::time::sleep(Duration::from_millis(RandomState::new().hash_one(node) % 500)).await;
    let (recovery, cable) = pull_cable(lan, node, address, proof_time).await?;
    cable.mend();
    println!(
        "{} ({node}): {} connections failed in {}",
        lost.label(),
        recovery.failed,
        written(recovery.after)
    );
    Ok(recovery.after)
}

fn worst_and_median(times: &[Duration]) -> [f64; 2] {
    [100, 50].map(|percent| Unit::Seconds.of(percentile(times, percent)))
}
