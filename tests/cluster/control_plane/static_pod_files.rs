//! What the static pod can read of /etc/kubernetes.

use anyhow::{Context, Result, ensure};
use std::fs;
use std::os::unix::fs::MetadataExt;
use tests::control_planes::ControlPlanes;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pod_sees_a_renewed_kubeconfig_and_no_key_of_the_cluster() -> Result<()> {
    let control_planes = ControlPlanes::ready().await?;
    // Not always n1: another test resets the owner of the VIP, and joins a new node in its place.
    let node = control_planes.members().await?.pop().context("no control plane")?;
    let manifest = control_planes.manifest(&node)?;
    let on_host = manifest.ancestors().nth(2).context("no folder")?;
    let in_pod = control_planes.process(&node, "kube-vip")?.root().join("etc/kubernetes");
    ensure!(on_host.join("pki/ca.key").exists());
    for hidden in ["pki", "tmp"] {
        assert_eq!(fs::read_dir(in_pod.join(hidden))?.count(), 0, "{hidden}");
    }

    // A mount of the file alone would keep showing the old one.
    let (kubeconfig, renewed) = (on_host.join("admin.conf"), on_host.join("admin.conf.new"));
    fs::copy(&kubeconfig, &renewed)?;
    fs::rename(&renewed, &kubeconfig)?;
    assert_eq!(fs::metadata(in_pod.join("admin.conf"))?.ino(), fs::metadata(kubeconfig)?.ino());
    Ok(())
}
