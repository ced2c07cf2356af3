//! A Service with a pod on each of three nodes, for the parts that lose or update a node.

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{LimitRange, Node};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::{Api, ListParams, PostParams};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::service::TestService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::NODES;
use tests::lan::Lan;
use tests::lost_nodes::{await_pod_of_each_node, count_pods};

/// A kubelet that was cut off may take a minute to ask the API server again.
const RETURN_TIMEOUT: Duration = Duration::from_secs(120);
/// A kubelet renews its Lease every ten seconds.
const MAX_HEARTBEAT_AGE: SignedDuration = SignedDuration::from_secs(11);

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

    pub(crate) async fn apply(self, service: &TestService) -> Result<()> {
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

/// The nodes that have a ready endpoint of the Service `name`.
pub(crate) async fn ready_nodes(workspace: &Workspace, name: &str) -> Result<BTreeSet<String>> {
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
