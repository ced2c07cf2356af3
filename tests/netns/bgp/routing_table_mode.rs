//! docs/guides/routing-table.md: the routing table mode beside a daemon of the same host, which is told what the document says.
//!
//! ```text
//!   n1 kube-vip --- table 198 --- BIRD or FRR --- router (the other of the two)
//! ```

use super::fixture::{NODE, VIPS, none, one, told};
use announcer_core::model::bgp_peer::{PeerConfig, PeerName};
use anyhow::{Context, Result};
use std::net::IpAddr;
use tests::l2_cluster::BareSegment;
use tests::local::root;
use tests::routers::{Program, Router, neighbor};
use types::address::Family;
use types::bgp::AsNumber;

/// Addresses of the router in the document, and here.
const ROUTER: [(&str, &str); 2] = [("192.168.0.1", "198.18.0.1"), ("fd00::1", "fd98:18::1")];

/// What the document has in its block of `language`.
fn block(language: &str) -> Result<String> {
    let page = std::fs::read_to_string(root().join("docs/guides/routing-table.md"))?;
    let (_, rest) = page.split_once(&format!("```{language}\n")).context("no such block")?;
    let (block, _) = rest.split_once("```").context("the block has no end")?;
    Ok(ROUTER.iter().fold(block.to_owned(), |text, (there, here)| text.replace(there, here)))
}

/// The router as it is set up for the node in the document.
fn router(families: &[Family]) -> Vec<PeerConfig> {
    let peer = |(address, family): (&str, Family)| {
        let name = PeerName::Address(address.parse().ok()?);
        let families = [family].into();
        Some(PeerConfig { families, ..neighbor(name, AsNumber(65_000), AsNumber(65_001)) })
    };
    let all = [("198.18.0.11", Family::V4), ("fd98:18::11", Family::V6)];
    all.into_iter().filter(|(_, family)| families.contains(family)).filter_map(peer).collect()
}

/// A Service comes and goes; `daemon`, set up as the document says, tells the router of it.
async fn announced_beside(
    daemon: Program,
    language: &str,
    other: Program,
    families: &[Family],
) -> Result<()> {
    let mut segment = BareSegment::make(1).await?;
    let _daemon =
        Router::configured(daemon, |program| segment.on(NODE, program), &block(language)?).await?;
    let router =
        Router::start(other, |program| segment.on("router", program), &router(families)).await?;
    segment.start_announcer(NODE, &[("vip_arp", "false"), ("vip_routingtable", "true")])?;
    let vips: Vec<IpAddr> = VIPS.iter().filter_map(|vip| vip.parse().ok()).collect();
    let service = segment.expose("web", &vips, &[NODE.to_owned()]).await?;
    let heard: Vec<_> =
        VIPS.into_iter().filter(|vip| families.len() > 1 || !vip.contains(':')).collect();
    for vip in &heard {
        told(&router, vip, one).await.with_context(|| segment.last_lines())?;
    }
    service.delete().await?;
    for vip in &heard {
        told(&router, vip, none).await?;
    }
    Ok(())
}

#[tokio::test]
async fn bird_advertises_routes_from_the_table() -> Result<()> {
    announced_beside(Program::Bird, "bird", Program::Frr, &[Family::V4, Family::V6]).await
}

#[tokio::test]
async fn frr_advertises_routes_from_the_table() -> Result<()> {
    announced_beside(Program::Frr, "frr", Program::Bird, &[Family::V4]).await
}
