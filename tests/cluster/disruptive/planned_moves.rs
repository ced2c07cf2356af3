//! Nodes are cordoned, and the DaemonSet is rolled: connections outlive both.

use super::failover::ensure_sole_owner;
use anyhow::{Result, ensure};
use serde_json::json;
use tests::cluster::service::NewService;
use tests::cluster::{Cluster, SOON, wait};
use tests::e2e_hosts::{CLIENT, NODES};
use tests::failover::e2e::ClusterScenario;
use tests::failover::planned::{Cordoned, cordon, roll};
use tests::segment::carrying;
use tests::segment::echo_clients::EchoClients;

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
    let mut clients = EchoClients::default();
    clients.open(&cluster.bed, CLIENT, &addresses, 5).await?;
    let cordoned = cordon(&mut watch).await?;
    ensure!(cordoned.moves == 1, "{cordoned:?}");
    // Each address leaves each worker.
    for node in ["n2", "n3"] {
        cluster.settled().await?;
        let _cordoned = Cordoned::new(&cluster.bed, node).await?;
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
    let rolled = roll(&cluster, &mut watch).await?;
    ensure!(rolled.moves == 0, "{rolled:?}");
    clients.ensure_kept("a rollout").await?;
    ensure_sole_owner(&scene, &watch.owner().await?).await
}
