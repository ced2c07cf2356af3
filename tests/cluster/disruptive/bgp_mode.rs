//! docs/guides/bgp-flags.md and docs/guides/routing-table.md, typed as they stand: every node tells a router of the Service, and a client behind that
//! router is served by all; or every node leads to it in a table.
//!
//! ```text
//!   n1, n2, n3 kube-vip --- router (FRR) --- far
//! ```

use announcer_core::model::bgp_peer::{PeerConfig, PeerName};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;
use tests::cluster::service::NewService;
use tests::cluster::workspace::{GREETING, Workspace};
use tests::cluster::{Cluster, LATER, wait};
use tests::documents::commands;
use tests::e2e_hosts::{NODES, ipv4, number_of};
use tests::lan::JUDGE;
use tests::lan::remote_hosts::Beyond;
use tests::local::{binary, root};
use tests::process::{kubectl, output};
use tests::routers::{Program, Router, neighbor, next_hops_in_kernel};
use tokio::process::Command;
use types::annotations::LOADBALANCER_IPS;
use types::bgp::AsNumber;

/// The first router in the document, and the one here; nobody is the second.
const ROUTER: (&str, &str) = ("192.168.0.1", "198.18.0.1");
/// The client behind it.
const CLIENT: &str = "far";

/// Installs the announcers with the commands of `page`.
async fn set_up(page: &str) -> Result<()> {
    let program = binary("kube-vip")?;
    let folder = program.parent().context("a program in no folder")?;
    let path = format!("{}:{}", folder.display(), std::env::var("PATH")?);
    for command in commands(page)?.iter().filter(|command| command.text.contains("kubectl apply")) {
        let mut bash = Command::new("bash");
        bash.args(["-euo", "pipefail", "-c", &command.text.replace(ROUTER.0, ROUTER.1)]);
        bash.env("PATH", &path).current_dir(root());
        output(bash).await?;
    }
    Ok(())
}

/// The nodes, as the router in the document knows them.
fn neighbors() -> Result<Vec<PeerConfig>> {
    let of_node = |node: &&str| {
        let name = PeerName::Address(ipv4(number_of(node)?));
        Ok(neighbor(name, AsNumber(65_000), AsNumber(65_001)))
    };
    NODES.iter().map(of_node).collect()
}

/// The pods that answer `count` requests of the client.
async fn servers(cluster: &Cluster, address: IpAddr, count: usize) -> Result<BTreeSet<String>> {
    let mut servers = BTreeSet::new();
    for _ in 0..count {
        let mut command = cluster.bed.on(CLIENT, "curl");
        command.args([
            "--silent",
            "--show-error",
            "--max-time",
            "5",
            &format!("http://{address}/"),
        ]);
        let answer = output(command).await?;
        ensure!(answer.starts_with(GREETING), "{answer}");
        servers.insert(answer);
    }
    Ok(servers)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routed_client_is_served_by_every_node_with_an_endpoint() -> Result<()> {
    let cluster = Cluster::without_announcers().await?;
    let _client = Beyond::make(&cluster.bed, CLIENT, 1).await?;
    let mut spread = cluster.bed.on("router", "sysctl");
    spread.args(["-qw", "net.ipv4.fib_multipath_hash_policy=1"]);
    output(spread).await?;
    let router =
        Router::start(Program::Frr, |program| cluster.bed.on("router", program), &neighbors()?)
            .await?;
    let workspace = Workspace::empty(&cluster, "routed").await?;
    // kubeadm labels control planes as nodes that load balancers leave out, and the others can spare this one.
    workspace.start_backend_off("web", 4, NODES[0]).await?;
    // Of no node's subnet: nobody but the router knows the way.
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "203.0.113.7/32").await?;
    set_up("docs/guides/bgp-flags.md").await?;
    let local = json!({"spec": {"externalTrafficPolicy": "Local"}});
    let service = workspace.create(NewService::called("web").with(&local)).await?;
    let address = service.addresses_within(LATER).await?.first().copied().context("no address")?;
    let nodes = workspace.nodes_of("web").await?;
    ensure!(nodes.len() > 1, "all endpoints are on {nodes:?}");
    next_hops_in_kernel(|program| cluster.bed.on("router", program), address, nodes.len(), LATER)
        .await?;
    cluster.await_proxies().await?;
    // One pod answers for each connection; with enough of them, all do, which takes all nodes that have one.
    let pods = servers(&cluster, address, 60).await?;
    ensure!(pods.len() == 4, "{pods:?} on {nodes:?} have answered");
    let mut ping = cluster.bed.on(CLIENT, "busybox");
    ping.args(["ping", "-c", "1", "-W", "5", &address.to_string()]);
    output(ping).await?;
    let end = ["-n", &workspace.name, "scale", "deployment", "web", "--replicas=0"];
    output(kubectl(&end)).await?;
    wait::answer("no way without an endpoint", LATER, || async {
        let paths = router.paths(address.into()).await?;
        ensure!(paths.is_empty(), "the router has {paths:?}");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn routing_table_mode_installs_route_on_every_node() -> Result<()> {
    let cluster = Cluster::without_announcers().await?;
    let workspace = Workspace::with_backend(&cluster, "table").await?;
    let _pool = cluster.pool(&format!("cidr-{}", workspace.name), "203.0.113.8/32").await?;
    set_up("docs/guides/routing-table.md").await?;
    let service = workspace.expose("web").await?;
    let address = service.addresses_within(LATER).await?.first().copied().context("no address")?;
    let routes = |node: &'static str| {
        let mut command = cluster.bed.on(node, "ip");
        command.args(["route", "show", "table", "198"]);
        output(command)
    };
    let await_no_route = async |node: &'static str| {
        wait::answer(&format!("no route on {node}"), LATER, || async {
            // A table without a route is none.
            let left = routes(node).await.unwrap_or_default();
            ensure!(left.trim().is_empty(), "there is {left:?}");
            Ok(())
        })
        .await
    };
    let [control_plane, workers @ ..] = NODES;
    for node in workers {
        wait::answer(&format!("a route to {address} on {node}"), LATER, || async {
            let routes = routes(node).await?;
            let ours = format!("{address} dev eth0 proto 248");
            ensure!(routes.contains(&ours), "there is {routes:?}");
            Ok(())
        })
        .await?;
    }
    // kubeadm excludes it from load balancers.
    cluster.await_announcers().await?;
    await_no_route(control_plane).await?;
    service.delete().await?;
    for node in NODES {
        await_no_route(node).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn address_of_a_host_gets_no_route_until_the_host_has_given_it_up() -> Result<()> {
    let cluster = Cluster::without_announcers().await?;
    let router =
        Router::start(Program::Frr, |program| cluster.bed.on("router", program), &neighbors()?)
            .await?;
    let workspace = Workspace::with_backend(&cluster, "mistyped").await?;
    let taken = ipv4(231);
    set_up("docs/guides/bgp-flags.md").await?;
    // It goes by itself if the test fails.
    let host_address = format!("{taken}/24 dev eth0 valid_lft 300 preferred_lft 300");
    cluster.bed.ip(JUDGE, &format!("address add {host_address}\n")).await?;
    let mistyped = NewService::called("web").annotated(LOADBALANCER_IPS, &taken.to_string());
    let service = workspace.create(mistyped).await?;
    service.event("AddressConflict", LATER).await?;
    let paths = router.paths(taken.into()).await?;
    ensure!(paths.is_empty(), "the router has {paths:?}");

    cluster.bed.ip(JUDGE, &format!("address del {host_address}\n")).await?;
    ensure!(service.addresses_within(LATER).await? == [taken]);
    // kubeadm excludes the control plane from load balancers.
    let workers = NODES.len() - 1;
    next_hops_in_kernel(|program| cluster.bed.on("router", program), taken, workers, LATER).await
}
