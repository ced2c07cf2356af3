//! A default Service with a pod on each of three nodes: the time from a pulled cable until all new connections work.

pub(crate) mod at_rest;
pub(crate) mod compared;
pub(crate) mod ingress;
pub(crate) mod reboot;

use crate::bulk_create::{BulkServices, COUNT, Room};
use crate::compared::wait_for_random_part;
use crate::pod_on_each_node::{Policy, await_endpoints, start_pods};
use crate::report::{Report, Table, Unit};
use anyhow::{Result, bail, ensure};
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::pools::Pool;
use tests::cluster::service::TestService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::{Bed, NODES, ipv4};
use tests::lan::Lan;
use tests::lost_nodes::recovery::{PROOF_TIME, pull_cable};
use tests::lost_nodes::{await_all_answering, await_pod_of_each_node};
use tests::segment::answering;
use tests::stats::{percentile, written};

const OUR_ADDRESS: IpAddr = ipv4(147);
const DEFAULT_CABLES: usize = 10;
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

    /// Waits until one worker answers for `address`, and returns the node to be lost.
    async fn choose(self, lan: &Lan, address: IpAddr) -> Result<&'static str> {
        let node = wait::answer("one owner on a worker", LATER, || self.node(lan, address)).await?;
        // The waits before a cut end with a ping, so every cut would come at the same point between two pings.
        wait_for_random_part(Duration::from_millis(500)).await;
        Ok(node)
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

/// Measures one Service with each policy.
pub(crate) async fn measure(cluster: &Cluster, report: &mut Report) -> Result<()> {
    let cables = crate::runs(DEFAULT_CABLES)?;
    let lan: &Lan = &cluster.bed;
    let (service, _workspace, _pool) = expose(cluster).await?;
    let mut table =
        Table::new(format!("All new connections work after; cables: {cables}"), &COLUMNS);
    for policy in [Policy::Local, Policy::Cluster] {
        policy.apply(&service).await?;
        for (lost, goal) in [(Lost::Owner, 0.4), (Lost::OtherNode, 1.0)] {
            let values = measure_ours(lan, policy, lost, cables, PROOF_TIME).await?;
            table.bounded_line(
                format!("{policy:?}: {}", lost.label()),
                Unit::Seconds,
                &values,
                goal,
            );
        }
    }
    let values = measure_ours(lan, Policy::Cluster, Lost::OtherNode, 1, LONG_PROOF_TIME).await?;
    table.bounded_line("  once more, until Kubernetes has noticed it", Unit::Seconds, &values, 1.0);
    report.add(table);
    await_pod_of_each_node(lan, OUR_ADDRESS).await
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
        let values = measure_ours(&cluster.bed, Policy::Cluster, lost, cables, PROOF_TIME).await?;
        table.bounded_line(lost.label(), Unit::Seconds, &values, 2.0);
    }
    report.add(table);
    others.disperse().await
}

async fn expose(cluster: &Cluster) -> Result<(TestService, Workspace, Pool)> {
    let workspace = start_pods(cluster).await?;
    let pool =
        cluster.pool(&format!("cidr-{}", workspace.name), &format!("{OUR_ADDRESS}/32")).await?;
    let service = workspace.expose("web").await?;
    service.addresses_within(LATER).await?;
    Ok((service, workspace, pool))
}

/// Restarts the kubelet and kube-proxy of a node that was away. They would wait for up to a minute before they ask the API server again.
pub(crate) async fn restart_agents(bed: &Bed, node: &str) -> Result<()> {
    for agent in ["kubelet", "kube-proxy"] {
        bed.kill(node, agent, "TERM").await?;
    }
    Ok(())
}

/// Waits for [`await_endpoints`], and until the announcers run.
async fn await_rest(workspace: &Workspace, name: &str) -> Result<()> {
    await_endpoints(workspace, name).await?;
    workspace.cluster.await_announcers().await
}

async fn await_all_nodes_answering(lan: &Lan) -> Result<()> {
    for node in NODES {
        await_all_answering(lan, node).await?;
    }
    Ok(())
}

async fn measure_ours(
    lan: &Lan,
    policy: Policy,
    lost: Lost,
    cables: usize,
    proof_time: Duration,
) -> Result<[f64; 2]> {
    let mut times = Vec::new();
    for _ in 0..cables {
        // With the policy Local no rules are needed, and so no pings are sent.
        if matches!(policy, Policy::Cluster) {
            await_all_nodes_answering(lan).await?;
        }
        lan.settled().await?;
        policy.await_pods(lan, OUR_ADDRESS).await?;
        let node = lost.choose(lan, OUR_ADDRESS).await?;
        let (recovery, cable) = pull_cable(lan, node, OUR_ADDRESS, proof_time).await?;
        cable.mend();
        println!(
            "{policy:?}: {} ({node}): {} connections failed in {}",
            lost.label(),
            recovery.failed,
            written(recovery.after)
        );
        times.push(recovery.after);
    }
    Ok(worst_and_median(&times))
}

fn worst_and_median(times: &[Duration]) -> [f64; 2] {
    [100, 50].map(|percent| Unit::Seconds.of(percentile(times, percent)))
}

fn percent(part: usize, whole: usize) -> Result<f64> {
    ensure!(whole > 0, "nothing was counted");
    Ok(100.0 * f64::from(u32::try_from(part)?) / f64::from(u32::try_from(whole)?))
}
