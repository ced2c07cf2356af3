//! Affinity, the log of connections, the first ACK, and a file with a misspelt key.

use crate::standalone::fixture::{BOTH, FRONT, Single, file, shares};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use std::net::{SocketAddr, UdpSocket};
use tests::cluster::SOON;
use tests::lan::netns_socket::{connect, listen, on_host};
use tests::peers::address_of;
use tests::peers::backends::Session;
use tests::process::output;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

#[tokio::test]
async fn source_gives_a_client_one_backend_on_all_hosts_by_tcp_and_udp() -> Result<()> {
    let mut single = Single::backends().await?;
    let both = format!(
        "disableVIP: true\nloadBalancers:\n- {{port: 80, algorithm: source, {BOTH}}}\n- {{port: 80, type: udp, algorithm: source, {BOTH}}}\n"
    );
    for node in ["n1", "n2"] {
        single.peers.start(node, &both)?;
        for backend in [":8001", ":8002"] {
            single.peers.logs(node, &["backend is up", backend]).await?;
        }
        single.peers.logs(node, &["listens", "80/udp"]).await?;
    }
    let lan = &single.peers.lan;
    for client in ["client", "judge", "router"] {
        let mut used = BTreeSet::new();
        for node in ["n1", "n2"].repeat(3) {
            let front = SocketAddr::new(address_of(node), 80);
            used.insert(Session::open_from(lan, client, front).await?.backend);
            let socket = on_host(lan, client, || Ok(UdpSocket::bind("0.0.0.0:0")?))?;
            socket.set_read_timeout(Some(SOON))?;
            socket.send_to(b"?", front)?;
            let mut name = [0];
            socket.recv(&mut name)?;
            used.insert(String::from_utf8(name.to_vec())?);
        }
        ensure!(used.len() == 1, "{client} has reached {used:?}");
    }
    Ok(())
}

#[tokio::test]
async fn each_connection_is_logged_on_request_without_rate_limit() -> Result<()> {
    let mut single =
        Single::start(&format!("logConnections: true, maxConnections: 40, {BOTH}")).await?;
    let sessions = single.open(20).await?;
    ensure!(single.open(1).await.is_err(), "one client has more than half");
    single.peers.logs("n1", &["connection ended", r#"end="client_limit""#]).await?;
    let mut expected = Vec::new();
    for session in sessions {
        let port = if session.backend == "a" { 8001 } else { 8002 };
        expected
            .push(format!("client={} backend=198.18.0.12:{port}", session.stream.local_addr()?));
    }
    for addresses in expected {
        single.peers.logs("n1", &[&addresses, r#"sent=1 received=2 end="closed""#]).await?;
    }
    Ok(())
}

#[tokio::test]
async fn udp_log_has_one_line_for_refused_datagrams_and_one_for_a_stopped_flow() -> Result<()> {
    let keys = format!("type: udp, logConnections: true, maxConnectionsPerClient: 1, {BOTH}");
    let mut single = Single::start(&keys).await?;
    let open = || on_host(&single.peers.lan, "client", || Ok(UdpSocket::bind("0.0.0.0:0")?));
    let (served, refused) = (open()?, open()?);
    served.set_read_timeout(Some(SOON))?;
    // After three requests a flow does not make room for another.
    for _ in 0..3 {
        served.send_to(b"?", FRONT)?;
        served.recv(&mut [0])?;
    }
    for _ in 0..20 {
        refused.send_to(b"?", FRONT)?;
    }
    // This answer shows that the datagrams before it were handled.
    served.send_to(b"?", FRONT)?;
    served.recv(&mut [0])?;
    single.peers.process("n1")?.signal("TERM").await?;
    single.peers.logs("n1", &["80/udp", r#"sent=4 received=4 end="stopped""#]).await?;
    let lines = single.peers.process("n1")?.lines();
    assert_eq!(lines.iter().filter(|line| line.contains(r#"end="client_limit""#)).count(), 1);
    Ok(())
}

/// The kernel counts the ACKs that its timer of 40 ms has sent.
#[tokio::test]
async fn message_in_two_small_writes_waits_for_no_delayed_ack() -> Result<()> {
    const CONNECTIONS: u32 = 20;
    let mut single = Single::backends().await?;
    let backend = listen(&single.peers.lan, "n2", "198.18.0.12:8003".parse()?)?;
    single
        .start_balancer("healthCheck: off, backends: [{address: 198.18.0.12, port: 8003}]")
        .await?;
    let delayed_acks = async || -> Result<u32> {
        let mut nstat = single.peers.lan.on("n1", "nstat");
        nstat.args(["--ignore", "--noupdate", "--zeros", "TcpExtDelayedACKs"]);
        let text = output(nstat).await?;
        text.split_whitespace().find_map(|word| word.parse().ok()).ok_or(anyhow::anyhow!("{text}"))
    };
    let before = delayed_acks().await?;
    for number in 0..CONNECTIONS {
        let mut client = connect(&single.peers.lan, "client", FRONT).await?;
        client.set_nodelay(false)?;
        // Every second client begins only when the handshake with the backend is complete.
        let accept = || timeout(SOON, backend.accept());
        let early = if number % 2 == 0 { Some(accept().await??) } else { None };
        client.write_all(b"a").await?;
        client.write_all(b"b").await?;
        let (mut server, _) = match early {
            Some(accepted) => accepted,
            None => accept().await??,
        };
        timeout(SOON, server.read_exact(&mut [0; 2])).await??;
        server.write_all(b"c").await?;
        server.write_all(b"d").await?;
        timeout(SOON, client.read_exact(&mut [0; 2])).await??;
    }
    // A busy machine may let the timer come first now and then.
    let delayed = delayed_acks().await? - before;
    ensure!(delayed < CONNECTIONS / 4, "{delayed} delayed ACKs in {CONNECTIONS} connections");
    Ok(())
}

#[tokio::test]
async fn reload_with_a_new_unknown_key_changes_nothing_but_a_start_only_warns() -> Result<()> {
    let mut single = Single::start(&format!("colour: red, {BOTH}")).await?;
    single.peers.logs("n1", &["colour", "it has no effect"]).await?;
    single
        .peers
        .write("n1", &file(&format!("colour: red, {}", BOTH.replace("backends", "backend"))))?;
    single.peers.logs("n1", &["nothing was changed", "did you mean backends?"]).await?;
    assert_eq!(shares(&single.open(4).await?), [2, 2]);
    single
        .peers
        .write("n1", &file("colour: red, backends: [{address: 198.18.0.12, port: 8001}]"))?;
    single.up(&[true]).await.map(drop)
}
