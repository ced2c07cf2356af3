//! A control plane whose address is leased by DHCP, and known by its name alone.

use anyhow::{Context, Result, ensure};
use tests::control_planes::ControlPlanes;
use tests::dhcp_servers::{DOMAIN, DhcpServer, resolve};
use tests::segment::carrying;

/// Makes a second cluster, on the node that is in none.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kubeadm_init_works_with_name_published_by_dhcp() -> Result<()> {
    let control_planes = ControlPlanes::ready().await?;
    let bed = &control_planes.cluster.bed;
    let node = control_planes.others().await?.pop().context("every node is a control plane")?;
    let _server = DhcpServer::dnsmasq(bed, 200..=210, "--no-ping").await?;
    let name = format!("api.{DOMAIN}");
    let manifest = format!(
        "manifest {node} --interface eth0 --address {name} --ddns --controlplane --arp --leaderElection"
    );
    bed.script(&manifest.split(' ').collect::<Vec<_>>()).await?;
    bed.script(&["init", &node, &name]).await?;
    let info = bed
        .script(&[
            "exec",
            &node,
            "kubectl",
            "--kubeconfig=/etc/kubernetes/admin.conf",
            "cluster-info",
        ])
        .await?;
    ensure!(info.contains(&name), "{info}");
    let address = resolve(bed, "api").await?.pop().context("the name has no address")?;
    assert_eq!(carrying(bed, address).await?, [node.clone()].into());
    bed.script(&["reset", &node]).await.map(drop)
}
