//! Load balancers behind the firewall of their host.

use super::shell;
use crate::standalone::fixture::{BOTH, FRONT, Single};
use anyhow::{Result, ensure};
use std::net::{SocketAddr, UdpSocket};
use tests::e2e_hosts::{authority, ipv6};
use tests::lan::netns_socket::on_host;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::process::output;
use types::node_status::features::LoadBalancerStatus;

const WITH_LOCAL: &str =
    "backends: [{address: 198.18.0.11, port: 80}, {address: 198.18.0.12, port: 8002}]";

/// Runs ufw on `node`, with settings of its own, and without changing parameters of the kernel or loading modules.
async fn ufw(peers: &Peers, node: &str, arguments: &str) -> Result<String> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/netns/platforms/ufw.sh");
    let mut command = peers.lan.on(node, script);
    command.arg(peers.path(&format!("ufw-{node}"))).args(arguments.split(' '));
    output(command).await
}

#[tokio::test]
async fn ufw_needs_only_the_configured_port_open() -> Result<()> {
    let mut single = Single::backends().await?;
    let _local = serve(&single.peers.lan, "n1", 80, "local").await?;
    ufw(&single.peers, "n1", "allow 80").await?;
    ufw(&single.peers, "n1", "--force enable").await?;
    let file = format!(
        "vip: {VIP},{}\ninterface: eth0\nsingleNode: true\nloadBalancers:\n- {{port: 80, {WITH_LOCAL}}}\n- {{port: 80, type: udp, {WITH_LOCAL}}}\n",
        ipv6(100)
    );
    single.peers.start("n1", &file)?;
    single
        .peers
        .status("n1", "the VIPs", |status| {
            status
                .groups
                .iter()
                .any(|group| group.addresses.iter().filter(|address| address.here).count() == 2)
        })
        .await?;
    let inner = single.up(&[true, true]).await?.listeners;
    let lan = &single.peers.lan;
    for front in [FRONT, SocketAddr::new(ipv6(100), 80)] {
        let sessions = Session::open_many(lan, front, 2).await?;
        ensure!(sessions.iter().any(|session| session.backend == "b"), "{front} is not balanced");
    }
    let socket = on_host(lan, "client", || Ok(UdpSocket::bind("0.0.0.0:0")?))?;
    single
        .peers
        .status("n1", "a UDP flow", |status| {
            socket.send_to(b"?", FRONT).is_ok()
                && status.load_balancers.last().is_some_and(|balancer| balancer.connections == 1)
        })
        .await?;
    for listener in inner {
        let connect = format!(
            "curl --silent --noproxy '*' --max-time 0.3 --write-out '%{{num_connects}}' {} || true",
            authority(listener.ip(), listener.port())
        );
        assert_eq!(
            shell(lan, "client", &connect).await?.trim(),
            "0",
            "the port of the listener is open, too"
        );
    }
    Ok(())
}

#[tokio::test]
async fn owner_reports_firewall_block_until_port_is_open() -> Result<()> {
    for (backends, local_port) in [(BOTH, 81), (WITH_LOCAL, 80)] {
        let mut single = Single::backends().await?;
        let _local = serve(&single.peers.lan, "n1", local_port, "local").await?;
        ufw(&single.peers, "n1", "--force enable").await?;
        single.start_balancer(backends).await?;
        single.up(&[true, true]).await?;
        let mut client = single.peers.lan.on("client", "sh");
        client.args([
            "-c",
            &format!("for i in $(seq 100); do curl -s --noproxy '*' --max-time 0.2 {VIP}; done"),
        ]);
        let client = tests::process::Running::start(client)?;
        let is_blocked = |balancer: &LoadBalancerStatus| {
            balancer.problems.iter().any(|problem| problem.contains("ufw allow 80/tcp"))
        };
        single.balancer("the firewall as a problem", is_blocked).await?;
        single.peers.logs("n1", &["the firewall of this host"]).await?;
        let doctor = single.peers.doctor("n1").await?;
        ensure!(
            !doctor.status.success() && doctor.stdout.contains("ufw allow 80/tcp"),
            "{doctor:?}"
        );
        drop(client);

        ufw(&single.peers, "n1", "allow 80/tcp").await?;
        single.open(1).await?;
        single.balancer("no problem", |balancer| balancer.problems.is_empty()).await?;
        let doctor = single.peers.doctor("n1").await?;
        ensure!(doctor.status.success(), "{doctor:?}");
    }
    Ok(())
}

#[tokio::test]
async fn doctor_names_blocked_raft_ports() -> Result<()> {
    let mut peers = Peers::make(2).await?;
    for node in ["n1", "n2"] {
        ufw(&peers, node, "--force enable").await?;
    }
    peers.start_all("")?;
    peers
        .status("n1", "an owner", |status| {
            status.groups.iter().any(|group| group.owner.is_some() && group.next.is_some())
        })
        .await?;
    let found = peers.doctor("n1").await?.stdout;
    ensure!(
        found.contains("firewalls: n1:198.18.0.11:10000") && found.contains("\n0 failures"),
        "{found}"
    );
    for node in ["n1", "n2"] {
        ufw(&peers, node, "allow 10000/tcp").await?;
    }
    peers
        .status("n1", "a leader", |status| {
            status
                .raft
                .as_ref()
                .is_some_and(|raft| raft.leader.is_some() && raft.problems.is_empty())
        })
        .await?;
    let found = peers.doctor("n1").await?.stdout;
    ensure!(found.contains("the raft peers follow") && found.contains("\n0 failures"), "{found}");
    Ok(())
}
