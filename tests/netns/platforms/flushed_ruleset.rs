//! A firewall that is reloaded runs `nft flush ruleset`. Every table of ours has to come back, with all its rules.

use super::shell;
use crate::dhcp::fixture::{IPV4, annotated, expose, leased};
use crate::lost_nodes::fixture::{Lab, addresses_of, ready};
use crate::pool_networks::{CLIENT_SETUP, POOL, VIPS};
use crate::standalone::fixture::Single;
use announcer_core::port_filter::table::TABLE_SUFFIX;
use announcer_core::wire::nftables::{TableKind, TableName};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::collections::BTreeSet;
use std::process::Stdio;
use std::time::{Duration, Instant};
use strum::VariantArray;
use tests::cluster::merge;
use tests::dhcp_servers::DhcpServer;
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lan::Lan;
use tests::lost_nodes::await_all_answering;
use tests::peers::backends::serve;
use tests::routed_segment::{RoutedSegment, VIP, start_frr};
use tests::wait::{self, LATER};
use tokio::io::AsyncWriteExt;

const LIMIT: Duration = Duration::from_secs(2);
/// A renewal may mend one flush in time, but not several in a row.
const FLUSHES: usize = 3;
/// After so long, the next attempt with growing pauses would be more than the limit away.
const REFUSAL_TIME: Duration = Duration::from_secs(9);
/// Prints the tables of kube-vip, with their chains and rules. Sets are left out, because their elements count down.
const SHOW: &str = r"nft --stateless --terse list ruleset |
    awk '/^table/ { is_ours = /kube-vip/; table = $0 } is_ours && !/^\t\t(elements|\t)/ { print table, $0 }'";

/// The two tables of a pair stand for each other.
fn without_turn(text: &str) -> String {
    text.replace(".b-", ".a-")
}

fn prefix(kind: TableKind) -> Result<String> {
    let name = TableName::new(kind, "INSTANCE", "all")?;
    Ok(without_turn(name.table()).replace("INSTANCE/all", ""))
}

/// Returns the lines of our tables on n1, in whichever order those were installed.
async fn rules(lan: &Lan) -> Result<BTreeSet<String>> {
    Ok(without_turn(&shell(lan, "n1", SHOW).await?).lines().map(str::to_owned).collect())
}

/// Waits until n1 has tables of all `kinds`, and returns their lines.
async fn await_tables(lan: &Lan, kinds: &[TableKind]) -> Result<BTreeSet<String>> {
    wait::answer("all tables", LATER, || async {
        let (first, second) = (rules(lan).await?, rules(lan).await?);
        ensure!(first == second, "they still change");
        for kind in kinds {
            let prefix = prefix(*kind)?;
            ensure!(first.iter().any(|line| line.contains(&prefix)), "there is no {prefix}");
        }
        Ok(first)
    })
    .await
}

/// Fails unless n1 has all the lines of `before` again within the limit.
async fn ensure_back_in_time(lan: &Lan, before: &BTreeSet<String>) -> Result<()> {
    let started_at = Instant::now();
    loop {
        // Taken first, so that a slow nft fails nothing.
        let is_late = started_at.elapsed() > LIMIT;
        let missing = Vec::from_iter(before.difference(&rules(lan).await?).cloned());
        if missing.is_empty() {
            return Ok(());
        }
        ensure!(!is_late, "still missing after {LIMIT:?}: {missing:#?}");
        tokio::time::sleep(LIMIT / 20).await;
    }
}

/// Waits until n1 has tables of all `kinds`, and flushes them several times.
async fn flush_and_await_tables(lan: &Lan, kinds: &[TableKind]) -> Result<()> {
    let before = await_tables(lan, kinds).await?;
    for _ in 0..FLUSHES {
        shell(lan, "n1", "nft flush ruleset").await?;
        ensure_back_in_time(lan, &before).await?;
    }
    Ok(())
}

/// Gives n1 a Service for each feature of layer 2 that has a table, and a node that is lost.
async fn flush_tables_of_layer2(kinds: &[TableKind]) -> Result<()> {
    let lab = Lab::start(&["a1", "a2", "a3"], &[]).await?;
    lab.segment.connect("n1", "client").await?;
    let segment = &lab.segment;
    shell(segment, "client", CLIENT_SETUP).await?;
    let _dhcp = DhcpServer::dnsmasq(segment, 150..=160, "--no-ping").await?;
    segment.api.set_pools(&json!({"pool-dmz": POOL})).await?;
    segment.create_pod_object(NAMESPACE, "a1", "n1", &addresses_of("a1")?).await?;
    let mut dsr = annotated(&[("dsr", "true")]);
    merge(&mut dsr, &json!({"spec": {"externalTrafficPolicy": "Local"}}));
    for (name, address, change, pods) in [
        ("web", ipv4(100), json!({}), &["a1", "a2", "a3"][..]),
        ("dsr", ipv4(101), dsr, &["a1"]),
        ("egress", ipv4(102), annotated(&[("egress", "true")]), &["a1"]),
        ("dmz", VIPS[0].parse()?, json!({}), &["a1"]),
    ] {
        lab.set_endpoints(NAMESPACE, name, &ready(pods)).await?;
        segment.create_service(name, &[address], &change).await?;
    }
    leased(&expose(segment, "leased", IPV4, &[]).await?, 1).await?;
    await_all_answering(segment, "n1").await?;
    let _loss = segment.detach("n3").await?;
    flush_and_await_tables(segment, kinds).await
}

/// Has n1 and another node announce an address by BGP.
async fn flush_tables_of_routes(kinds: &[TableKind]) -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    lab.segment.expose("web", &[VIP], lab.segment.nodes()).await?;
    let _router = start_frr(&lab.segment, "").await?;
    lab.set("vip_keep_connections", "true");
    lab.start_all()?;
    lab.await_next_hops(VIP, 2).await?;
    flush_and_await_tables(&lab.segment, kinds).await
}

/// Gives n1 a load balancer on the port of a local server.
async fn flush_tables_of_load_balancer(kinds: &[TableKind]) -> Result<()> {
    let mut single = Single::backends().await?;
    let _local = serve(&single.peers.lan, "n1", 80, "local").await?;
    single.start_balancer("backends: [{address: 198.18.0.11, port: 80}]").await?;
    single.peers.logs("n1", &["took over VIPs"]).await?;
    flush_and_await_tables(&single.peers.lan, kinds).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_table_is_back_within_two_seconds() -> Result<()> {
    let of_routes = [
        TableKind::ForwardingA,
        TableKind::ForwardingB,
        TableKind::PingA,
        TableKind::PingB,
        TableKind::LoopFilter,
    ];
    let of_balancer = [TableKind::Redirect, TableKind::ConnectionCounters];
    // No running process keeps these: one is of a shutdown, and the other of 0.8.0.
    let not_kept = [TableKind::ShutdownResets, TableKind::InterfaceFilter];
    let mut of_layer2 = TableKind::VARIANTS.to_vec();
    let others = [&of_routes[..], &of_balancer, &not_kept].concat();
    of_layer2.retain(|kind| !others.contains(kind));
    flush_tables_of_layer2(&of_layer2).await?;
    flush_tables_of_routes(&of_routes).await?;
    flush_tables_of_load_balancer(&of_balancer).await
}

#[tokio::test]
async fn refused_port_filter_is_back_as_soon_as_the_kernel_takes_it() -> Result<()> {
    let kinds = [TableKind::PortFilterA, TableKind::PortFilterB];
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.expose("web", &[ipv4(100)], segment.nodes()).await?;
    segment.start_announcer("n1", &[])?;
    let before = await_tables(&segment, &kinds).await?;

    // The kernel refuses every change of a table that another process owns, and removes it when that process ends.
    let mut script = "flush ruleset".to_owned();
    for kind in kinds {
        let name = TableName::new(kind, "svc", TABLE_SUFFIX)?;
        script.extend(["; add table inet ", name.table(), " { flags owner; }"]);
    }
    script.push('\n');
    let mut command = segment.on("n1", "nft");
    command.arg("--interactive").stdin(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true);
    let mut owner = command.spawn().context("nft (Debian package nftables)")?;
    owner.stdin.as_mut().context("no input")?.write_all(script.as_bytes()).await?;
    let is_warning =
        |line: &str| line.contains("closed ports of addresses may be open").then_some(());
    segment.announcer("n1")?.line(0, is_warning, "the refusal", LATER).await?;
    tokio::time::sleep(REFUSAL_TIME).await;
    ensure!(!before.is_subset(&rules(&segment).await?), "the kernel has refused nothing");

    owner.kill().await?;
    ensure_back_in_time(&segment, &before).await
}
