//! What announcers and clients see of lost nodes.

pub mod recovery;

use crate::lan::{Lan, netns_socket};
use crate::process::output;
use crate::segment::curl;
use crate::wait::{self, LATER};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::net::IpAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

/// Waits until `node` gets answers to its pings from all other nodes, and has no table for lost ones.
///
/// # Errors
/// It is not so in time.
pub async fn await_all_answering(lan: &Lan, node: &str) -> Result<()> {
    wait::answer(&format!("all nodes to answer the pings of {node}"), LATER, || async {
        let status = lan.status_of(node).await?.lost_nodes.context("no lostNodes")?;
        ensure!(
            status.answering.len() + 1 == lan.nodes().len() && status.avoided.is_empty(),
            "{status:?}"
        );
        let tables = nft(lan, node, "list tables").await?;
        ensure!(!tables.contains("kube-vip.lost"), "{tables}");
        Ok(())
    })
    .await
}

/// Waits until `node` avoids `lost`, and no other.
///
/// # Errors
/// It is not so in time.
pub async fn await_avoided(lan: &Lan, node: &str, lost: &str) -> Result<()> {
    wait::answer(&format!("{node} to avoid {lost}"), LATER, || async {
        let status = lan.status_of(node).await?.lost_nodes.context("no lostNodes")?;
        let avoided: Vec<&str> =
            status.avoided.iter().map(|avoided| avoided.node.as_str()).collect();
        ensure!(avoided == [lost], "{status:?}");
        Ok(())
    })
    .await
}

/// Waits until `node` is ready to redirect the connections of a pod of an ingress controller.
///
/// # Errors
/// It is not so in time.
pub async fn await_controller_pod(lan: &Lan, node: &str) -> Result<()> {
    wait::answer(&format!("{node} to know a pod of the controller"), LATER, || async {
        let status = lan.status_of(node).await?.lost_nodes.context("no lostNodes")?;
        let redirects = status.redirects.context("no redirects")?;
        ensure!(
            !redirects.controller_pods.is_empty() && redirects.problems.is_empty(),
            "{redirects:?}"
        );
        Ok(())
    })
    .await
}

/// Runs `script` with `nft` on `node`, and returns its output.
///
/// # Errors
/// nft refuses.
pub async fn nft(lan: &Lan, node: &str, script: &str) -> Result<String> {
    let mut command = lan.on(node, "nft");
    command.arg(script);
    output(command).await
}

/// Makes 30 connections, all of which have to work, and returns how many pods have answered.
///
/// # Errors
/// One fails.
pub async fn count_pods(lan: &Lan, address: IpAddr) -> Result<usize> {
    let mut pages = BTreeSet::new();
    for _ in 0..30 {
        pages.insert(curl(lan, address, 80).await?);
    }
    Ok(pages.len())
}

/// Waits until as many pods answer at `address` as there are nodes.
///
/// # Errors
/// It is not so in time.
pub async fn await_pod_of_each_node(lan: &Lan, address: IpAddr) -> Result<()> {
    wait::answer("a page from each pod", LATER, || async {
        let pods = count_pods(lan, address).await?;
        ensure!(pods == lan.nodes().len(), "{pods} answer at {address}");
        Ok(())
    })
    .await
}

/// Answers on each node as a kube-proxy in mode nftables with the mark 8, until the result is dropped.
///
/// # Errors
/// The port is in use.
pub fn mock_proxy_pages(lan: &Lan) -> Result<JoinSet<()>> {
    let mut servers = JoinSet::new();
    for node in lan.nodes() {
        let listener = netns_socket::listen(lan, node, "127.0.0.1:10249".parse()?)?;
        servers.spawn(serve_proxy_pages(listener));
    }
    Ok(servers)
}

async fn serve_proxy_pages(listener: TcpListener) {
    while let Ok((mut stream, _)) = listener.accept().await {
        let mut request = [0; 1_024];
        let Ok(1..) = stream.read(&mut request).await else { continue };
        let page = if request.starts_with(b"GET /proxyMode") {
            "nftables"
        } else {
            r#"{"kubeproxy.config.k8s.io": {"NFTables": {"MasqueradeBit": 3}}}"#
        };
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{page}", page.len());
        drop(stream.write_all(response.as_bytes()).await);
    }
}
