//! A default Service with a pod on each of three nodes: the time from a pulled cable until all new connections work.

pub(crate) mod at_rest;
pub(crate) mod compared;
pub(crate) mod ingress;
pub(crate) mod reboot;

use crate::bulk_create::{BulkServices, COUNT, Room};
use crate::compared::wait_for_random_part;
use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{LimitRange, Node};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{Api, ListParams, PostParams};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::pools::Pool;
use tests::cluster::service::TestService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::{Bed, NODES, ipv4};
use tests::lan::Lan;
use tests::lost_nodes::recovery::{PROOF_TIME, pull_cable};
use tests::lost_nodes::{await_all_answering, await_pod_of_each_node, count_pods};
use tests::segment::answering;
use tests::stats::{percentile, written};

const OUR_ADDRESS: IpAddr = ipv4(147);
const DEFAULT_CABLES: usize = 10;
/// Longer than Kubernetes needs to notice the loss, so that the end of the rules is measured, too.
const LONG_PROOF_TIME: Duration = Duration::from_secs(70);
/// A kubelet that was cut off may take a minute to ask the API server again.
const RETURN_TIMEOUT: Duration = Duration::from_secs(120);
/// A kubelet renews its Lease every ten seconds.
const MAX_HEARTBEAT_AGE: SignedDuration = SignedDuration::from_secs(11);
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

/// The `externalTrafficPolicy` of the Service.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Policy {
    Cluster,
    Local,
}

impl Policy {
    /// The part of a Service that sets it.
    pub(crate) fn change(self) -> Value {
        json!({"spec": {"externalTrafficPolicy": format!("{self:?}")}})
    }

    async fn apply(self, service: &TestService) -> Result<()> {
        service.change(&self.change()).await
    }

    /// Waits until the pods answer at `address` that get connections with this policy.
    pub(crate) async fn await_pods(self, lan: &Lan, address: IpAddr) -> Result<()> {
        if matches!(self, Self::Cluster) {
            return await_pod_of_each_node(lan, address).await;
        }
        wait::answer("pages from the owner's pod alone", LATER, || async {
            let pods = count_pods(lan, address).await?;
            ensure!(pods == 1, "{pods} answer at {address}");
            Ok(())
        })
        .await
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

pub(crate) async fn start_pods(cluster: &Cluster) -> Result<Workspace> {
    let workspace = Workspace::empty(cluster, "lost").await?;
    request_processor_time(&workspace).await?;
    // A node that has just come back may still have its taint.
    workspace
        .start_backend_with("web", 3, &json!({"tolerations": [{"operator": "Exists"}]}))
        .await?;
    let nodes = workspace.nodes_of("web").await?;
    ensure!(nodes.len() == NODES.len(), "only {nodes:?} have a pod");
    Ok(workspace)
}

/// Gives each new pod a request. Without one, the pod beside a busy API server accepts no connections for a second or two, and its
/// full queue would count as a failure of the address.
async fn request_processor_time(workspace: &Workspace) -> Result<()> {
    let limits = json!([{"type": "Container", "defaultRequest": {"cpu": "250m"}}]);
    let range = json!({"metadata": {"name": "requests"}, "spec": {"limits": limits}});
    let ranges: Api<LimitRange> =
        Api::namespaced(workspace.cluster.client.clone(), &workspace.name);
    ranges.create(&PostParams::default(), &serde_json::from_value(range)?).await?;
    Ok(())
}

async fn expose(cluster: &Cluster) -> Result<(TestService, Workspace, Pool)> {
    let workspace = start_pods(cluster).await?;
    let pool =
        cluster.pool(&format!("cidr-{}", workspace.name), &format!("{OUR_ADDRESS}/32")).await?;
    let service = workspace.expose("web").await?;
    service.addresses_within(LATER).await?;
    Ok((service, workspace, pool))
}

/// The nodes that have a ready endpoint of the Service `name`.
async fn ready_nodes(workspace: &Workspace, name: &str) -> Result<BTreeSet<String>> {
    let slices: Api<EndpointSlice> =
        Api::namespaced(workspace.cluster.client.clone(), &workspace.name);
    let selector = ListParams::default().labels(&format!("kubernetes.io/service-name={name}"));
    let endpoints = slices.list(&selector).await?.into_iter().flat_map(|slice| slice.endpoints);
    Ok(endpoints
        .filter(|endpoint| endpoint.conditions.as_ref().is_some_and(|is| is.ready == Some(true)))
        .filter_map(|endpoint| endpoint.node_name)
        .collect())
}

/// Waits until Kubernetes has forgotten earlier losses. An old heartbeat would make it notice the next one sooner. And it would never
/// give up the pods of a node that is lost again before its Node was ready.
async fn await_ready_nodes(cluster: &Cluster) -> Result<()> {
    let leases: Api<Lease> = Api::namespaced(cluster.client.clone(), "kube-node-lease");
    let nodes: Api<Node> = Api::all(cluster.client.clone());
    wait::answer("ready Nodes with recent heartbeats", RETURN_TIMEOUT, || async {
        for node in NODES {
            let renewed = leases.get(node).await?.spec.and_then(|spec| spec.renew_time);
            let age = Timestamp::now().duration_since(renewed.context("no renewal")?.0);
            ensure!(age < MAX_HEARTBEAT_AGE, "that of {node} is {age:#} old");
            let taints = nodes.get(node).await?.spec.and_then(|spec| spec.taints);
            ensure!(taints.as_ref().is_none_or(Vec::is_empty), "{node} has {taints:?}");
        }
        Ok(())
    })
    .await
}

/// Waits until the Nodes are ready, the Service `name` has a ready endpoint on each, and every kube-proxy knows of it.
pub(crate) async fn await_endpoints(workspace: &Workspace, name: &str) -> Result<()> {
    await_ready_nodes(&workspace.cluster).await?;
    wait::answer(&format!("an endpoint of {name} on each node"), RETURN_TIMEOUT, || async {
        let nodes = ready_nodes(workspace, name).await?;
        ensure!(nodes.len() == NODES.len(), "only {nodes:?} have one");
        Ok(())
    })
    .await?;
    workspace.cluster.await_proxies().await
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
