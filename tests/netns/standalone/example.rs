//! examples/standalone.yaml, with the addresses of the segment.

use anyhow::{Result, ensure};
use std::net::SocketAddr;
use tests::cluster::{SOON, wait};
use tests::failover::client_probes::Watch;
use tests::local::root;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::process::output;

#[tokio::test]
async fn standalone_example_serves_before_and_after_a_failover() -> Result<()> {
    let mut peers = Peers::make(3).await?;
    for address in ["198.18.0.21/24", "198.18.0.22/24"] {
        let mut ip = peers.lan.on("router", "ip");
        ip.args(["address", "add", address, "dev", "eth0"]);
        output(ip).await?;
    }
    let _servers = serve(&peers.lan, "router", 8080, "web").await?;
    let file = std::fs::read_to_string(root().join("examples/standalone.yaml"))?;
    let key = peers.path("key");
    std::fs::write(&key, "0123456789abcdef0123456789abcdef")?;
    let file = file.replace("/etc/kube-vip/key", &key.to_string_lossy());
    for number in 1..=3 {
        let local = format!("localPeer: {{id: lb{number}, address: 192.168.0.1{number}}}");
        let file = file.replace("localPeer: {id: lb1, address: 192.168.0.11}", &local);
        peers.start(&format!("n{number}"), &file.replace("192.168.0.", "198.18.0."))?;
    }
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    let open = || Session::open(&peers.lan, SocketAddr::new(VIP, 80));
    assert_eq!(wait::answer("an answer", SOON, open).await?.backend, "web");
    let owner = watch.next_owner("", SOON).await?;
    wait::answer("doctor without a warning", SOON, || async {
        let report = peers.doctor("n1").await?.stdout;
        ensure!(report.ends_with("\n0 failures, 0 warnings\n"), "{report}");
        Ok(())
    })
    .await?;
    let _cut = peers.lan.cut(&owner).await?;
    watch.next_owner(&owner, SOON).await?;
    assert_eq!(wait::answer("an answer of the next owner", SOON, open).await?.backend, "web");
    Ok(())
}
