//! A cluster that kubeadm has made through raft peers and their load balancers: docs/guides/standalone.md. Runs inside the test cluster that
//! `BED_CONTROL_PLANES=3 BED_PEERS=1` makes.

use anyhow::{Result, ensure};
use tests::cluster::{LATER, wait};
use tests::control_planes::ControlPlanes;
use tests::control_planes::load_balancers::{balances, healthy, status};
use tests::control_planes::writer::Writer;
use tests::e2e_hosts::VIPS;
use tests::failover::client_probes::Watch;
use tests::process::{kubectl, output};
use tests::stats::now;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_bootstrapped_cluster_survives_loss_of_owner() -> Result<()> {
    let control_planes = ControlPlanes::ready().await?;
    let bed = &control_planes.cluster.bed;
    let made_with =
        output(kubectl(&["-n", "kube-system", "get", "cm", "kubeadm-config", "-o", "yaml"]))
            .await?;
    ensure!(made_with.contains("controlPlaneEndpoint: vip.mycluster.local:8443"), "{made_with}");
    balances(&control_planes, 8443).await?;

    let watch = Watch::start(bed, &VIPS[..1]).await?;
    let (owner, writer) = (watch.owner().await?, Writer::start()?);
    for node in control_planes.members().await? {
        let recorded = status(&node).await?.raft.and_then(|raft| raft.recorded_owner);
        ensure!(
            recorded.as_ref() == Some(&owner),
            "{node} has {recorded:?} on record, not {owner}"
        );
    }
    let edit =
        "sed -i 's/^  bindToVip: false/&\\n  maxConnections: 777/' /etc/kube-vip/config.yaml";
    bed.script(&["exec", "n2", "sh", "-c", edit]).await?;
    wait::answer("the edited file in the pod of n2", LATER, || async {
        ensure!(healthy("n2", 3).await?.max_connections == 777);
        Ok(())
    })
    .await?;
    let _cable = bed.cut(&owner).await?;
    let cut = now();
    watch.next_owner(&owner, LATER).await?;
    writer.first_after(cut, LATER).await.map(drop)
}
