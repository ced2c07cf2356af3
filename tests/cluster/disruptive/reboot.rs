//! The processes of an owner end: all of them, as in a reboot, or those that an upgrade replaces.

use anyhow::{Result, ensure};
use tests::cluster::{Cluster, SOON, wait};
use tests::e2e_hosts::CLIENT;
use tests::failover::reboot::Ingress;
use tests::segment::address_history::only_holder;
use tests::segment::echo_clients::EchoClients;
use tests::segment::{carrying, curl};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ingress_stays_in_an_upgrade_and_leaves_a_node_that_reboots() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let ingress = Ingress::create(&cluster).await?;
    let [owner, standby] = ingress.await_ready().await?;

    let mut clients = EchoClients::default();
    clients.open(&cluster.bed, CLIENT, &ingress.addresses, 5).await?;
    let announcer = cluster.announcer_pod(owner).await?;
    tokio::try_join!(
        cluster.delete_pod(&announcer),
        cluster.bed.kill(owner, "kube-proxy", "TERM")
    )?;
    ensure!(ingress.await_ready().await? == [owner, standby], "the upgrade has moved the address");
    clients.ensure_kept("an upgrade of kube-vip and kube-proxy").await?;
    drop(clients);

    let shut_down = cluster.bed.shut_down(owner).await?;
    // SOON is over before the kernel of the owner stops answering.
    wait::answer(&format!("the ingress on {standby}"), SOON, || async {
        for &address in &ingress.addresses {
            ensure!(carrying(&cluster.bed, address).await?.contains(standby), "it lacks {address}");
            curl(&cluster.bed, address, 80).await?;
        }
        Ok(())
    })
    .await?;

    drop(shut_down);
    ingress.await_ready().await?;
    for &address in &ingress.addresses {
        assert_eq!(only_holder(&cluster.bed, address).await?, standby, "{address}");
    }
    Ok(())
}
