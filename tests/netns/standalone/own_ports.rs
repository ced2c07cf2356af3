//! What the clients of a VIP get from the ports of kube-vip itself.

use anyhow::{Result, ensure};
use std::net::{IpAddr, SocketAddr};
use tests::cluster::{SOON, wait};
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::lan::netns_socket::connect;
use tests::peers::{Peers, VIP, address_of};
use tests::process::output;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The HTTP status that the client gets for `path` at `address`.
async fn http_status(peers: &Peers, address: IpAddr, path: &str) -> Result<String> {
    let mut curl = peers.lan.on(CLIENT, "curl");
    curl.args(["-sS", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}"]);
    curl.arg(format!("http://{}{path}", SocketAddr::new(address, 2112)));
    Ok(output(curl).await?.trim().to_owned())
}

#[tokio::test]
async fn http_port_answers_only_the_probes_at_a_vip() -> Result<()> {
    let vips @ [plain, with_prefix, of_ipv6] = [VIP, ipv4(101), ipv6(100)];
    let entries = format!(
        "{{name: a, address: {plain}}}, {{name: b, address: '{with_prefix}/24,{of_ipv6}'}}"
    );
    let mut peers = Peers::with_slow_hellos(1).await?;
    peers.lan.await_link_local_addresses().await?;
    peers.start("n1", &format!("interface: eth0\nsingleNode: true\nvips: [{entries}]\n"))?;
    for vip in vips {
        wait::answer("readiness at the VIP", SOON, || async {
            ensure!(http_status(&peers, vip, "/readyz").await? == "200");
            Ok(())
        })
        .await?;
        ensure!(http_status(&peers, vip, "/livez").await? == "200");
    }
    for path in ["/", "/status", "/summary", "/metrics"] {
        for vip in vips {
            ensure!(http_status(&peers, vip, path).await? == "404", "{path} answers at {vip}");
        }
        for own in [address_of("n1"), ipv6(11)] {
            ensure!(http_status(&peers, own, path).await? == "200", "no {path} at {own}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn raft_port_of_a_named_peer_reads_nothing_at_the_vip() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    for node in ["n1", "n2"] {
        let by_name = peers.peer_file(node).replace("198.18.0.11", "n1.example");
        peers.start(node, &by_name.replace("198.18.0.12", "n2.example"))?;
    }
    let owner = peers.recorded_owner().await?;
    // The log names each sender that speaks another protocol, so it shows whose bytes were read.
    for (host, address) in [(CLIENT, VIP), ("router", address_of(&owner))] {
        let mut stream = connect(&peers.lan, host, SocketAddr::new(address, 10_000)).await?;
        // Both end with a reset or an end of file.
        let _ = stream.write_all(b"this is not the preamble of a raft peer").await;
        let _ = stream.read_to_end(&mut Vec::new()).await;
    }
    peers.logs(&owner, &["another protocol", "198.18.0.1"]).await?;
    let log = peers.process(&owner)?.lines().join("\n");
    ensure!(!log.contains(&ipv4(250).to_string()), "{log}");
    Ok(())
}
