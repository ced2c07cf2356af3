//! Layer 2 and routed Services on one interface, in a process of either mode.
//!
//! ```text
//!   n1 kube-vip ---+
//!   n2 kube-vip ---+--- router (FRR) --- far
//! ```

use super::fixture::{OURS, SOON, THEIRS};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr};
use tests::l2_cluster::BareSegment;
use tests::process::output;
use tests::routers::{Program, Router, neighbor, next_hops_in_kernel};
use tests::segment::echo_clients::EchoClients;
use tests::wait;

/// These two share a ring of kept connections.
const LAYER2: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 18, 0, 100));
const ROUTED: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 100));
/// A process that stalls for two seconds keeps its addresses.
const HELLOS: (&str, &str) = ("vip_hello_interval", "1s");

/// Waits until the nftables rules of `node` have `text`, and returns them.
async fn rules_with(segment: &BareSegment, node: &str, text: &str) -> Result<String> {
    wait::answer(&format!("{text} in the rules of {node}"), SOON, || async {
        let mut nft = segment.on(node, "nft");
        nft.args(["list", "ruleset"]);
        let rules = output(nft).await?;
        ensure!(rules.contains(text), "{rules}");
        Ok(rules)
    })
    .await
}

/// Returns the one node that has the layer 2 address.
async fn owner(segment: &BareSegment) -> Result<String> {
    let mut owners = Vec::new();
    for node in segment.nodes() {
        if segment.addresses(node).await?.contains(&LAYER2) {
            owners.push(node.clone());
        }
    }
    ensure!(owners.len() < 2, "{owners:?} have {LAYER2}");
    owners.pop().context("no node has the layer 2 address")
}

/// Waits until n1 has `vip` with a lifetime beyond the three seconds of a layer 2 address without a fence.
async fn await_long_lifetime(segment: &BareSegment, vip: IpAddr) -> Result<()> {
    wait::answer(&format!("a long lifetime of {vip}"), SOON, || async {
        let mut ip = segment.on("n1", "ip");
        ip.args(["-j", "address", "show", "dev", "eth0"]);
        let links: Value = serde_json::from_str(&output(ip).await?)?;
        let text = vip.to_string();
        let mut addresses = links[0]["addr_info"].as_array().into_iter().flatten();
        let address =
            addresses.find(|address| address["local"] == text).context("it is missing")?;
        ensure!(address["valid_life_time"].as_u64() > Some(3), "{address}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn arp_and_ecmp_services_keep_their_connections_on_one_interface() -> Result<()> {
    let mut segment = BareSegment::make(2).await?;
    let nodes = segment.nodes().to_vec();
    segment.add_beyond("far").await?;
    let mut hash_ports = segment.on("router", "sysctl");
    hash_ports.args(["-qw", "net.ipv4.fib_multipath_hash_policy=1"]);
    output(hash_ports).await?;
    let addresses = [11_u8, 12].map(|host| IpAddr::from([198, 18, 0, host]));
    let peers = addresses.map(|address| neighbor(PeerName::Address(address), THEIRS, OURS));
    let _router =
        Router::start(Program::Frr, |program| segment.on("router", program), &peers).await?;
    segment.translate_like_kube_proxy(&[LAYER2, ROUTED]).await?;
    let lan = segment.expose_with_echo("lan", &[LAYER2], &nodes).await?;
    segment.start_announcers(&[HELLOS])?;
    lan.addresses().await?;
    segment.settled().await?;
    let first_owner = wait::answer("one owner", SOON, || owner(&segment)).await?;
    let mut clients = EchoClients::default();
    clients.open(&segment, "far", &[LAYER2], 3).await?;

    let pools = json!({
        "pool-public": "{addresses: 192.0.2.0/24, announce: bgp}",
        "peer-router": format!("{{address: gateway, as: {THEIRS}, local-as: {OURS}}}"),
    });
    segment.api.set_pools(&pools).await?;
    segment.expose_with_echo("public", &[ROUTED], &nodes).await?;
    next_hops_in_kernel(|program| segment.on("router", program), ROUTED, 2, SOON).await?;
    for node in &nodes {
        let rules = rules_with(&segment, node, "dup to").await?;
        ensure!(rules.contains("@routed"), "{rules}");
    }
    clients.open(&segment, "far", &[ROUTED], 12).await?;
    clients.ensure_kept("the first routed address").await?;
    ensure!(owner(&segment).await? == first_owner, "the layer 2 address has moved");
    next_hops_in_kernel(|program| segment.on("router", program), LAYER2, 0, SOON).await?;

    segment.set_cordoned(&first_owner, true).await?;
    next_hops_in_kernel(|program| segment.on("router", program), ROUTED, 1, SOON).await?;
    wait::answer("the layer 2 address to move", SOON, || async {
        ensure!(owner(&segment).await? != first_owner, "it is still on {first_owner}");
        Ok(())
    })
    .await?;
    clients.ensure_kept("the cordon").await
}

#[tokio::test]
async fn layer2_pool_of_a_bgp_process_is_fenced_and_outlives_a_restart() -> Result<()> {
    let mut segment = BareSegment::make(1).await?;
    let nodes = segment.nodes().to_vec();
    let pools = json!({"pool-lan": "{addresses: 198.18.0.96/28, announce: layer2}"});
    segment.api.set_pools(&pools).await?;
    segment.expose_with_echo("lan", &[LAYER2], &nodes).await?;
    segment.expose_with_echo("public", &[ROUTED], &nodes).await?;
    // No BGP daemon runs on the router: the layer 2 address needs no session.
    let peers = format!("198.18.0.1:{THEIRS}");
    let own_as = OURS.to_string();
    let settings = [
        // The three hellos that announce a restart have to fit into the shutdown.
        ("vip_hello_interval", "450ms"),
        ("vip_arp", "false"),
        ("vip_leaderelection", "false"),
        // Then the fence is the only table of the family netdev.
        ("vip_keep_connections", "false"),
        ("bgp_enable", "true"),
        ("bgp_as", own_as.as_str()),
        ("bgp_peers", peers.as_str()),
        ("bgp_attach_ip_to_interface", "true"),
    ];
    segment.start_announcer("n1", &settings)?;
    await_long_lifetime(&segment, LAYER2).await?;
    await_long_lifetime(&segment, ROUTED).await?;
    let rules = rules_with(&segment, "n1", "update @live").await?;
    let fences = rules.split("table ").filter(|table| table.starts_with("netdev "));
    let fences: String = fences.collect();
    ensure!(fences.contains(&LAYER2.to_string()), "the layer 2 address is not fenced: {rules}");
    ensure!(!fences.contains(&ROUTED.to_string()), "the routed address is fenced: {rules}");
    let mut clients = EchoClients::default();
    clients.open(&segment, "client", &[LAYER2], 1).await?;

    segment.announcer("n1")?.signal("TERM").await?;
    segment.announcer("n1")?.ended(SOON).await?;
    let left = segment.addresses("n1").await?;
    ensure!(left.contains(&LAYER2) && !left.contains(&ROUTED), "n1 has {left:?}");
    segment.start_announcer("n1", &settings)?;
    rules_with(&segment, "n1", "update @live").await?;
    clients.ensure_kept("the restart").await
}
