//! With election a router is led to one node, and to the other one when that goes.
//!
//! ```text
//!   n1 kube-vip ---+
//!   n2 kube-vip ---+--- router (BIRD)
//! ```

use super::fixture::{OURS, SOON, THEIRS, VIPS, one, told};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tests::l2_cluster::BareSegment;
use tests::routers::{Path, Program, Router, neighbor};

const NODES: [(&str, &str); 2] = [("n1", "198.18.0.11"), ("n2", "198.18.0.12")];

/// Longer than a process takes to tell what it serves after its start: six seconds at most, once it has all lists.
const CERTAIN: Duration = Duration::from_secs(8);

/// The node that the one path of `paths` leads to.
fn node(paths: &[Path]) -> Result<&'static str> {
    let hops = one(paths)?.next_hops;
    let led = |(_, address): &&(&str, &str)| {
        address.parse::<IpAddr>().is_ok_and(|address| hops.contains(&address))
    };
    let (node, _) = NODES.iter().find(led).with_context(|| format!("it leads to {hops:?}"))?;
    Ok(node)
}

async fn moves_with(election: &str) -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(NODES.len()).await?;
    let vip: IpAddr = VIPS[0].parse()?;
    segment.expose("web", &[vip], &NODES.map(|(node, _)| node.to_owned())).await?;
    let addresses = NODES.iter().filter_map(|(_, address)| address.parse().ok());
    let peers = addresses.map(|address| neighbor(PeerName::Address(address), THEIRS, OURS));
    let peers: Vec<_> = peers.collect();
    let router =
        Router::start(Program::Bird, |program| segment.on("router", program), &peers).await?;
    let (own, peers) = (OURS.to_string(), format!("198.18.0.1:{THEIRS}"));
    let settings = [
        ("vip_arp", "false"),
        (election, "true"),
        ("bgp_enable", "true"),
        ("bgp_as", own.as_str()),
        ("bgp_peers", peers.as_str()),
    ];
    segment.start_announcers(&settings)?;
    // An owner that has not heard the other node yet would leave its route to the router.
    told(&router, VIPS[0], node).await?;
    segment.settled().await?;
    let first = told(&router, VIPS[0], node).await?;
    segment.announcer(first)?.signal("TERM").await?;
    segment.announcer(first)?.ended(SOON).await?;
    let other = |paths: &[Path]| {
        let led_to = node(paths)?;
        ensure!(led_to != first, "it still leads to {first}");
        Ok(led_to)
    };
    let second = told(&router, VIPS[0], other).await.with_context(|| segment.last_lines())?;
    // Who comes back takes nothing away from who serves.
    segment.start_announcer(first, &settings)?;
    let stands = |line: &str| line.contains("session established").then_some(());
    segment.announcer(first)?.line(0, stands, "its session", SOON).await?;
    let end = Instant::now() + CERTAIN;
    while Instant::now() < end {
        let paths = router.paths(vip.into()).await?;
        ensure!(node(&paths)? == second, "{first} has taken it back");
    }
    Ok(())
}

#[tokio::test]
async fn routes_point_to_owner_of_all_services() -> Result<()> {
    moves_with("vip_leaderelection").await
}

#[tokio::test]
async fn routes_point_to_owner_of_each_service() -> Result<()> {
    moves_with("svc_election").await
}
