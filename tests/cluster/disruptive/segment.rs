//! The segment decides who owns a Service's addresses: both families move together, once for each fault, and the API server is
//! not asked.

use anyhow::{Result, ensure};
use serde_json::json;
use std::time::Duration;
use tests::cluster::service::NewService;
use tests::cluster::{Cluster, SOON, wait};
use tests::e2e_hosts::{CLIENT, NODES};
use tests::failover::Verdict;
use tests::failover::cable::{Cut, pull};
use tests::failover::e2e::ClusterScenario;
use tests::failover::outage::{cable_without_api_server, without_api_server};
use tests::failover::planned::{Cordoned, cordon, roll};
use tests::failover::process::kill;
use tests::failover::vip_owner::DaemonSetPods;
use tests::segment::carrying;
use tests::segment::echo_clients::{EchoClients, connect};

/// How long the API server is away: longer than a Lease lasts.
const AWAY: Duration = Duration::from_secs(10);

fn moves(what: &str, verdict: &Verdict, expected: usize) -> Result<()> {
    ensure!(verdict.moves == expected, "{what}: not {expected} moves: {verdict:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cable_pull_moves_both_families_once() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene =
        ClusterScenario::set(&cluster, "pulled", "198.18.0.142/32,fd98:18::1142/128").await?;
    let mut watch = scene.watch().await?;
    for cut in [Cut::Cable, Cut::Uplink] {
        let pulled = pull(&mut DaemonSetPods(&cluster), &mut watch, cut).await?;
        ensure!(pulled.from != pulled.to, "{} took its own place", pulled.from);
        moves(&format!("{cut:?}"), &pulled.verdict, 1)?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_owner_without_restart_stops_answering() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene =
        ClusterScenario::set(&cluster, "killed", "198.18.0.143/32,fd98:18::1143/128").await?;
    let mut watch = scene.watch().await?;
    let killed = kill(&mut DaemonSetPods(&cluster), &mut watch).await?;
    ensure!(killed.silent_after.is_some(), "{} answers for ever: {killed:?}", killed.from);
    moves("killed", &killed.verdict, 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cordon_moves_vip_once_and_breaks_no_connection() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene =
        ClusterScenario::set(&cluster, "cordoned", "198.18.0.144/31,fd98:18::1144/127").await?;
    scene.workspace.start_backend_off("local", 4, NODES[0]).await?;
    let local = json!({"spec": {
        "externalTrafficPolicy": "Local", "ipFamilyPolicy": "RequireDualStack", "selector": {"app": "local"},
    }});
    let local =
        scene.workspace.create(NewService::called("local").with_echo().with(&local)).await?;
    let addresses = [scene.addresses.clone(), local.addresses().await?].concat();
    let mut watch = scene.watch().await?;
    for address in &addresses {
        wait::answer("the rules of kube-proxy", SOON, || connect(&cluster.bed, CLIENT, *address))
            .await?;
    }
    let mut clients = EchoClients::default();
    clients.open(&cluster.bed, CLIENT, &addresses, 5).await?;
    moves("cordoned", &cordon(&mut watch).await?, 1)?;
    // Each address leaves each worker.
    for node in ["n2", "n3"] {
        let _cordoned = Cordoned::new(node).await?;
        wait::answer(&format!("no address on {node}"), SOON, || async {
            for address in &addresses {
                ensure!(
                    !carrying(&cluster.bed, *address).await?.contains(node),
                    "it has {address}"
                );
            }
            Ok(())
        })
        .await?;
        clients.ensure_kept(&format!("a cordon of {node}")).await?;
        clients.open(&cluster.bed, CLIENT, &addresses, 5).await?;
    }
    moves("rolled", &roll(&cluster, &mut watch).await?, 0)?;
    clients.ensure_kept("a rollout").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn addresses_move_only_on_cable_pull_during_api_outage() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let scene =
        ClusterScenario::set(&cluster, "alone", "198.18.0.145/32,fd98:18::1145/128").await?;
    let mut watch = scene.watch().await?;
    let mut pods = DaemonSetPods(&cluster);
    let away = without_api_server(&cluster, &mut pods, &mut watch, AWAY).await?;
    moves("API server away", &away, 0)?;
    let cut = cable_without_api_server(&cluster, &mut pods, &mut watch, AWAY).await?;
    moves("and the owner cut off", &cut, 1)?;
    cluster.restart_node_agents().await
}
