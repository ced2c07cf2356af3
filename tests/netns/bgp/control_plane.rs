//! The control plane's address on `lo`, told to a router as long as the health check of that node says so.

use super::fixture::{NODE, OURS, THEIRS, VIPS, none, one, told};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tests::cluster::wait;
use tests::l2_cluster::BareSegment;
use tests::lan::netns_socket::listen;
use tests::routed_segment::{RoutedSegment, VIP, start_frr};
use tests::routers::{Program, Router, neighbor};
use tests::segment::carrying;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test]
async fn vip_is_advertised_while_control_plane_is_healthy() -> Result<()> {
    let mut segment = BareSegment::make(2).await?;
    let serves = Arc::new(AtomicBool::new(true));
    let listener = listen(&segment, NODE, "127.0.0.1:8081".parse()?)?;
    let says = Arc::clone(&serves);
    let health = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let status = if says.load(Ordering::SeqCst) { "200 OK" } else { "503 Unavailable" };
            let answer =
                format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            drop(stream.read(&mut [0; 1024]).await);
            drop(stream.write_all(answer.as_bytes()).await);
        }
    });
    let peer = neighbor(PeerName::Address("198.18.0.11".parse()?), THEIRS, OURS);
    let router = Router::start(Program::Frr, |program| segment.on("n2", program), &[peer]).await?;
    let (own, peers) = (OURS.to_string(), format!("198.18.0.12:{THEIRS}"));
    let settings = [
        ("vip_arp", "false"),
        ("svc_enable", "false"),
        ("cp_enable", "true"),
        ("address", VIPS[0]),
        ("vip_interface", "lo"),
        ("bgp_enable", "true"),
        ("bgp_as", own.as_str()),
        ("bgp_peers", peers.as_str()),
        ("control_plane_health_check_address", "http://127.0.0.1:8081/"),
        ("control_plane_health_check_period_seconds", "1"),
        ("control_plane_health_check_failure_threshold", "1"),
    ];
    segment.start_announcer(NODE, &settings)?;
    let vip = VIPS[0].parse()?;
    told(&router, VIPS[0], one).await.with_context(|| segment.last_lines())?;
    assert!(carrying(&segment, vip).await?.contains(NODE), "lo has the address");
    serves.store(false, Ordering::SeqCst);
    told(&router, VIPS[0], none).await?;
    wait::answer("lo without the address", super::fixture::SOON, || async {
        // So that the node itself reaches another one.
        anyhow::ensure!(carrying(&segment, vip).await?.is_empty(), "it is still there");
        Ok(())
    })
    .await?;
    serves.store(true, Ordering::SeqCst);
    told(&router, VIPS[0], one).await?;
    health.abort();
    Ok(())
}

#[tokio::test]
async fn election_can_be_limited_to_the_control_plane_as_in_the_original() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    let service = "192.0.2.8".parse()?;
    let web = lab.segment.expose("web", &[service], lab.segment.nodes()).await?;
    let _router = start_frr(&lab.segment, "").await?;
    lab.set_control_plane();
    lab.set("svc_enable", "true");
    lab.set("vip_leaderelection", "true");
    lab.start_all()?;
    lab.await_log("n1", "set svc_leaderelection=false").await?;
    lab.await_next_hops(service, 1).await?;

    // A signal waits until each elected address has an owner. Between the restarts only one node takes it for elected.
    let _without_settling = lab.segment.begin_fault().await?;
    lab.set("svc_leaderelection", "false");
    for node in ["n1", "n2"] {
        lab.stop(node).await?;
        lab.start(node)?;
    }
    lab.await_next_hops(service, 2).await?;
    lab.await_next_hops(VIP, 1).await?;
    web.addresses().await.map(drop)
}
