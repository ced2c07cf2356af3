//! Peers that annotations of the Node name, as Equinix Metal writes them: waited for, and followed without a new start.

use super::fixture::{NODE, OURS, THEIRS, VIPS, none, one, told};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result};
use serde_json::json;
use std::net::IpAddr;
use tests::l2_cluster::BareSegment;
use tests::routers::{Program, Router, neighbor};

#[tokio::test]
async fn annotated_peers_are_awaited_and_updated() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    segment.expose("web", &[VIPS[0].parse()?], &[NODE.to_owned()]).await?;
    let node: IpAddr = "198.18.0.11".parse()?;
    let mut routers = Vec::new();
    for host in ["n2", "n3"] {
        let peer = neighbor(PeerName::Address(node), THEIRS, OURS);
        routers.push(
            Router::start(Program::Bird, |program| segment.on(host, program), &[peer]).await?,
        );
    }
    let [first, second] = &routers[..] else { anyhow::bail!("two routers were started") };
    let settings =
        [("vip_arp", "false"), ("bgp_enable", "true"), ("annotation", "metal.equinix.com")];
    segment.start_announcer(NODE, &settings)?;
    let waits = |line: &str| line.contains("waiting for BGP peers").then_some(());
    segment.announcer(NODE)?.line(0, waits, "that it waits", super::fixture::SOON).await?;
    let named = |peer: &str| {
        let all = [
            ("metal.equinix.com/node-asn", OURS.to_string()),
            ("metal.equinix.com/peer-asn", THEIRS.to_string()),
            ("metal.equinix.com/peer-ip", peer.to_owned()),
            ("metal.equinix.com/src-ip", node.to_string()),
        ];
        let all: serde_json::Map<_, _> =
            all.into_iter().map(|(name, value)| (name.to_owned(), json!(value))).collect();
        json!({"metadata": {"annotations": all}})
    };
    segment.change_node(NODE, &named("198.18.0.12")).await?;
    told(first, VIPS[0], one).await.with_context(|| segment.last_lines())?;
    segment.change_node(NODE, &named("198.18.0.13")).await?;
    told(second, VIPS[0], one).await.with_context(|| segment.last_lines())?;
    told(first, VIPS[0], none).await
}
