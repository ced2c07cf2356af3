//! A node with one default route over two uplinks loses the first.
//!
//! ```text
//!   n1 kube-vip --- to-client --- client     the first next hop, which fails
//!               --- eth0 -------- router     the second, with BIRD
//! ```

use super::fixture::{NODE, OURS, SOON, THEIRS, VIPS, one, told};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::Api;
use tests::cluster::wait;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::process::output;
use tests::routers::{Program, Router, neighbor};

/// The address of a Service that is created after the fault.
const LATE_VIP: &str = "192.0.2.8";

async fn ip(segment: &BareSegment, host: &str, arguments: &str) -> Result<String> {
    let mut command = segment.on(host, "ip");
    command.args(arguments.split(' '));
    output(command).await
}

async fn segment_with_two_uplinks() -> Result<BareSegment> {
    let segment = BareSegment::with_slow_hellos(1).await?;
    segment.connect(NODE, "client").await?;
    ip(&segment, NODE, "address add 198.19.9.11/24 dev to-client").await?;
    let route = "route replace default nexthop via 198.19.9.1 nexthop via 198.18.0.1";
    ip(&segment, NODE, route).await?;
    segment.expose("web", &[VIPS[0].parse()?], segment.nodes()).await?;
    Ok(segment)
}

async fn second_router_has_all_routes(election: &str) -> Result<()> {
    let mut segment = segment_with_two_uplinks().await?;
    let node = neighbor(PeerName::Address("198.18.0.11".parse()?), THEIRS, OURS);
    let router =
        Router::start(Program::Bird, |program| segment.on("router", program), &[node]).await?;
    let (own, peers) = (OURS.to_string(), format!("198.18.0.1:{THEIRS}"));
    segment.start_announcers(&[
        ("vip_arp", "false"),
        ("vip_interface", "lo"),
        ("vip_leaderelection", election),
        ("bgp_enable", "true"),
        ("bgp_as", own.as_str()),
        ("bgp_peers", peers.as_str()),
    ])?;
    told(&router, VIPS[0], one).await?;

    ip(&segment, "client", "link set to-n1 down").await?;
    wait::answer("the election on the second uplink", SOON, || async {
        let interfaces = segment.status_of(NODE).await?.interfaces;
        let is_there = interfaces.iter().any(|status| status.interface == "eth0" && status.settled);
        ensure!(is_there, "{interfaces:?}");
        Ok(())
    })
    .await?;
    segment.expose("late", &[LATE_VIP.parse()?], segment.nodes()).await?;
    told(&router, LATE_VIP, one).await?;
    told(&router, VIPS[0], one).await?;
    let services: Api<Service> = Api::namespaced(segment.api.client.clone(), NAMESPACE);
    wait::answer("the status of the new Service", SOON, || async {
        let status = serde_json::to_value(services.get("late").await?.status)?;
        ensure!(status["loadBalancer"]["ingress"][0]["ip"] == LATE_VIP, "{status}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn second_uplink_is_enough_with_election() -> Result<()> {
    second_router_has_all_routes("true").await
}

#[tokio::test]
async fn second_uplink_is_enough_without_election() -> Result<()> {
    second_router_has_all_routes("false").await
}

async fn wait_for_table_route(segment: &BareSegment, interface: &str) -> Result<()> {
    let expected = format!("{} dev {interface}", VIPS[0]);
    wait::answer(&expected, SOON, || async {
        let routes = ip(segment, NODE, "route show table 198").await?;
        ensure!(routes.contains(&expected), "the table has {routes}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn table_routes_follow_the_live_uplink() -> Result<()> {
    let mut segment = segment_with_two_uplinks().await?;
    let settings = [("vip_arp", "false"), ("vip_interface", ""), ("vip_routingtable", "true")];
    segment.start_announcers(&settings)?;
    wait_for_table_route(&segment, "to-client").await?;
    ip(&segment, NODE, "link set to-client down").await?;
    wait_for_table_route(&segment, "eth0").await?;
    ip(&segment, NODE, "link set to-client up").await?;
    wait_for_table_route(&segment, "to-client").await
}
