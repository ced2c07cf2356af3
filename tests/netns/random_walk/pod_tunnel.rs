//! The API server's way to the pods of kube-vip. It has no route to the nodes, so it gets a proxy for
//! HTTP CONNECT, as with Konnectivity.

use anyhow::{Context, Result};
use serde_json::json;
use shared::tasks::AbortOnDrop;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use tests::api_server::Bare;
use tests::e2e_hosts::{NODES, ipv4, number_of};
use tests::l2_cluster::BareSegment;
use tests::lan::netns_socket::connect_in;
use tests::scratch::ScratchFolder;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};

/// Returns a segment whose API server reaches each node at its [`pod_address`] while the task runs.
pub(super) async fn segment_with_tunnel() -> Result<(BareSegment, AbortOnDrop<()>)> {
    let folder = ScratchFolder::new()?;
    let listener = UnixListener::bind(folder.join("socket"))?;
    let connection = json!({"proxyProtocol": "HTTPConnect", "transport": {"uds": {"udsName": folder.join("socket")}}});
    let config = json!({
        "apiVersion": "apiserver.k8s.io/v1beta1", "kind": "EgressSelectorConfiguration",
        "egressSelections": [{"name": "cluster", "connection": connection}],
    });
    std::fs::write(folder.join("egress.json"), config.to_string())?;
    let flag = format!("--egress-selector-config-file={}", folder.join("egress.json").display());
    let segment = BareSegment::make_around(Bare::start_with_flag(&flag), NODES.len()).await?;
    let mut namespaces = BTreeMap::new();
    for node in NODES {
        namespaces.insert(pod_address(node)?, segment.path(node));
    }
    let task = AbortOnDrop::spawn("tunnel", async move {
        let _folder = folder;
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(forward(stream, namespaces.clone()));
        }
    });
    Ok((segment, task))
}

pub(super) fn pod_address(node: &str) -> Result<IpAddr> {
    Ok(ipv4(number_of(node)?))
}

async fn forward(stream: UnixStream, namespaces: BTreeMap<IpAddr, String>) -> Result<()> {
    let mut lines = BufReader::new(stream).lines();
    let request = lines.next_line().await?.context("no request")?;
    while lines.next_line().await?.is_some_and(|header| !header.is_empty()) {}
    let target: SocketAddr = request.split(' ').nth(1).context("no target")?.parse()?;
    let namespace = namespaces.get(&target.ip()).context("no such node")?;
    let mut pod = connect_in(namespace, ([127, 0, 0, 1], target.port()).into()).await?;
    let mut client = lines.into_inner();
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    tokio::io::copy_bidirectional(&mut client, &mut pod).await?;
    Ok(())
}
