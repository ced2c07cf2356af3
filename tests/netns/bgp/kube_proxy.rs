//! A node becomes a next hop only when its kube-proxy has the rules. The test answers in the place of kube-proxy.

use super::fixture::{SOON, one};
use crate::dhcp::fixture::shell;
use anyhow::Result;
use serde_json::json;
use std::net::{Ipv4Addr, SocketAddr};
use tests::cluster::wait;
use tests::lan::netns_socket::listen;
use tests::routed_segment::{RoutedSegment, VIP, start_frr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;

pub(super) fn listen_on(lab: &RoutedSegment, node: &str, port: u16) -> Result<TcpListener> {
    listen(&lab.segment, node, SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)))
}

/// Answers `count` requests for `path`, and closes all other connections.
pub(super) async fn answer(
    listener: &TcpListener,
    count: usize,
    path: &str,
    status: u16,
    body: &str,
) -> Result<()> {
    let response = format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let mut answered = 0;
    while answered < count {
        let (mut stream, _) = listener.accept().await?;
        let mut request = [0; 1_024];
        if stream.read(&mut request).await.is_ok()
            && request.starts_with(format!("GET {path} ").as_bytes())
            && stream.write_all(response.as_bytes()).await.is_ok()
        {
            answered += 1;
        }
    }
    Ok(())
}

#[tokio::test]
async fn booted_node_waits_for_the_first_sync_of_kube_proxy() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    lab.segment.expose("web", &[VIP], lab.segment.nodes()).await?;
    let router = start_frr(&lab.segment, "").await?;
    let _running = listen_on(&lab, "n1", 10_256)?;
    lab.start_all()?;
    lab.await_log("n2", "wait for kube-proxy").await?;
    lab.await_log("n2", "BGP session established").await?;
    lab.await_next_hops(VIP, 1).await?;

    let metrics = listen_on(&lab, "n2", 10_249)?;
    let _started = listen_on(&lab, "n2", 10_256)?;
    let last_sync = |time| format!("kubeproxy_sync_proxy_rules_last_timestamp_seconds {time}\n");
    timeout(SOON, answer(&metrics, 3, "/metrics", 200, &last_sync("0"))).await??;
    one(&router.paths(VIP.into()).await?)?;
    timeout(SOON, answer(&metrics, 1, "/metrics", 200, &last_sync("1.7e+09"))).await??;
    lab.await_next_hops(VIP, 2).await
}

#[tokio::test]
async fn first_pod_on_a_further_node_waits_for_its_health_check_but_not_for_ever() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    let local = json!({"spec": {"externalTrafficPolicy": "Local", "healthCheckNodePort": 30_007}});
    lab.segment.expose_with("web", &[VIP], &["n1".to_owned()], &local).await?;
    let router = start_frr(&lab.segment, "").await?;
    let health = listen_on(&lab, "n2", 30_007)?;
    lab.start_all()?;
    lab.await_log("n2", "BGP session established").await?;
    lab.await_next_hops(VIP, 1).await?;
    lab.segment.settled().await?;

    lab.segment.set_endpoints("web", lab.segment.nodes()).await?;
    timeout(SOON, answer(&health, 5, "/healthz", 503, "")).await??;
    one(&router.paths(VIP.into()).await?)?;
    tokio::select! {
        result = lab.await_next_hops(VIP, 2) => result,
        result = answer(&health, usize::MAX, "/healthz", 503, "") => result,
    }
}

#[tokio::test]
async fn proxy_on_the_ipv6_loopback_is_found_and_its_removal_leaves_the_pod_ready() -> Result<()> {
    let mut lab = RoutedSegment::make(1).await?;
    let health = listen(&lab.segment, "n1", "[::1]:10256".parse()?)?;
    lab.start_all()?;
    let await_readiness = async |text: &str| {
        let curl = format!(
            "curl -s --noproxy '*' -w ' status %{{http_code}}' 127.0.0.1:2112/readyz | grep '{text}'"
        );
        wait::answer(text, SOON, || shell(&lab.segment, "n1", &curl)).await.map(drop)
    };
    tokio::select! {
        result = await_readiness("failed check of kube-proxy") => result?,
        result = answer(&health, usize::MAX, "/healthz", 503, "") => result?,
    }
    drop(health);
    await_readiness("status 200").await
}
