//! Egress of real pods, beside kube-proxy and the masquerading of the network plugin.

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde_json::json;
use tests::cluster::service::NewService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, merge};
use tests::e2e_hosts::{NODES, node_of};
use tests::egress::{SERVER, SERVER_IPS, Server, WAIT_SCRIPT, ensure_kept, waiting_pod};
use tests::lan::remote_hosts::Beyond;
use tests::local::root;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pods_that_wait_as_in_the_guide_never_connect_from_their_node() -> Result<()> {
    ensure!(std::fs::read_to_string(root().join("docs/guides/egress.md"))?.contains(WAIT_SCRIPT));
    let cluster = Cluster::with_slow_hellos().await?;
    let workspace = Workspace::empty(&cluster, "egress").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "198.18.0.227/32").await?;
    let _host = Beyond::make(&cluster.bed, SERVER, 1).await?;
    let server = Server::listen(&cluster.bed, SERVER, 443)?;
    let wanted = NewService::called("mail")
        .annotated("kube-vip.io/egress", "true")
        .with(&json!({"spec": {"selector": {"egress": "mail"}, "externalTrafficPolicy": "Local"}}));
    let service = workspace.create(wanted).await?;
    service.change(&json!({"spec": {"selector": {"app": null}}})).await?;
    let start = async |node| {
        let mut pod = json!({"metadata": {"labels": {"egress": "mail"}}, "spec": waiting_pod()});
        merge(&mut pod, &json!({"spec": {"nodeName": node}}));
        workspace.start_backend_from(&format!("mail-{node}"), 1, &pod).await?;
        workspace.pod_networks(&format!("mail-{node}")).await
    };
    let (pods, ()) =
        tokio::try_join!(try_join_all(NODES.map(start)), workspace.start_backend("other", 1))?;
    let (address, mut flows) = (service.address().await?, Vec::new());
    for pod in pods.iter().flatten() {
        flows.push(server.open(pod, SERVER_IPS[0]).await?);
    }
    assert_eq!(Vec::from_iter(flows.iter().map(|flow| flow.source.ip())), [address; 3]);
    for other in workspace.pod_networks("other").await? {
        let source = server.open(&other, SERVER_IPS[0]).await?.source;
        assert_eq!(node_of(source.ip()), Some(other.node.as_str()));
    }
    ensure_kept(&mut flows, "their start").await
}
