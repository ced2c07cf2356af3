//! Load balancers behind the firewall of their host.

use super::shell;
use crate::standalone::fixture::{BOTH, FRONT, Single};
use announcer_core::balancer::LoadBalancerStatus;
use anyhow::{Result, ensure};
use std::net::{SocketAddr, UdpSocket};
use tests::e2e_hosts::{authority, ipv6};
use tests::l2_cluster::netns_socket::on_host;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};

const WITH_LOCAL: &str =
    "backends: [{address: 198.18.0.11, port: 80}, {address: 198.18.0.12, port: 8002}]";

/// Runs ufw on `node`, with settings of its own, and without changing parameters of the kernel or loading modules.
async fn ufw(peers: &Peers, node: &str, arguments: &str) -> Result<String> {
    let own = peers.path(&format!("ufw-{node}"));
    let own = own.display();
    let script = format!(
        "[ -d {own} ] || {{ mkdir {own} && cp -a /etc/ufw {own}/ && sed '/^IPT_SYSCTL=/d; /^IPT_MODULES=/d' /etc/default/ufw >{own}/default; }}
         unshare --mount sh -ec 'mount --bind {own}/ufw /etc/ufw; mount --bind {own}/default /etc/default/ufw; mount -t tmpfs none /run
           ufw logging off; ufw {arguments}'"
    );
    shell(&peers.lan, node, &script).await
}

#[tokio::test]
async fn behind_ufw_the_configured_port_is_all_that_has_to_be_open() -> Result<()> {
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
        .status("n1", "the VIPs", |it| {
            it.claims.iter().any(|it| it.addresses.iter().filter(|it| it.here).count() == 2)
        })
        .await?;
    let inner = single.up(&[true, true]).await?.listeners;
    let lan = &single.peers.lan;
    for front in [FRONT, SocketAddr::new(ipv6(100), 80)] {
        let sessions = Session::open_many(lan, front, 2).await?;
        ensure!(sessions.iter().any(|it| it.backend == "b"), "{front} is not balanced");
    }
    let socket = on_host(lan, "client", || Ok(UdpSocket::bind("0.0.0.0:0")?))?;
    single
        .peers
        .status("n1", "a UDP flow", |it| {
            socket.send_to(b"?", FRONT).is_ok()
                && it.load_balancers.last().is_some_and(|it| it.connections == 1)
        })
        .await?;
    for it in inner {
        let connect = format!(
            "curl --silent --noproxy '*' --max-time 0.3 --write-out '%{{num_connects}}' {} || true",
            authority(it.ip(), it.port())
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
async fn an_owner_says_that_its_firewall_blocks_a_load_balancer_until_the_port_is_open()
-> Result<()> {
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
        let is_blocked =
            |it: &LoadBalancerStatus| it.problems.iter().any(|it| it.contains("ufw allow 80/tcp"));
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
        single.balancer("no problem", |it| it.problems.is_empty()).await?;
        let doctor = single.peers.doctor("n1").await?;
        ensure!(doctor.status.success(), "{doctor:?}");
    }
    Ok(())
}

#[tokio::test]
async fn doctor_names_the_ports_of_raft_peers_that_a_firewall_keeps_apart() -> Result<()> {
    let mut peers = Peers::make(2).await?;
    for node in ["n1", "n2"] {
        ufw(&peers, node, "--force enable").await?;
    }
    peers.start_all("")?;
    peers
        .status("n1", "an owner", |it| {
            it.claims.iter().any(|it| it.owner.is_some() && it.next.is_some())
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
        .status("n1", "a leader", |it| {
            it.raft.as_ref().is_some_and(|it| it.leader.is_some() && it.problems.is_empty())
        })
        .await?;
    let found = peers.doctor("n1").await?.stdout;
    ensure!(found.contains("the raft peers follow") && found.contains("\n0 failures"), "{found}");
    Ok(())
}
