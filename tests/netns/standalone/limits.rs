//! Clients that flood, do not read or fall silent cost a bounded amount, and nobody else.

use crate::standalone::fixture::{BOTH, FRONT, Single};
use anyhow::{Result, ensure};
use std::time::Duration;
use tests::footprint::PodProcess;
use tests::lan::netns_socket::{connect, listen, on_host};
use tests::peers::backends::Session;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;

#[tokio::test]
async fn one_client_cannot_take_all_connections() -> Result<()> {
    let mut single = Single::start(&format!("maxConnections: 40, {BOTH}")).await?;
    let mut flood = Vec::new();
    for _ in 0..100 {
        flood.extend(Session::open(&single.peers.lan, FRONT).await);
    }
    assert_eq!(flood.len(), 20);
    Session::open_from(&single.peers.lan, "judge", FRONT).await?.echo().await?;
    let refused =
        r#"kube_vip_balancer_refused_connections_total{listener="80/tcp",reason="client_limit"}"#;
    assert_eq!(single.metric(refused).await?, 80.0);
    single.peers.logs("n1", &["refuses connections"]).await?;
    let lines = single.peers.process("n1")?.lines();
    assert_eq!(lines.iter().filter(|line| line.contains("refuses connections")).count(), 1);
    Ok(())
}

#[tokio::test]
async fn low_limit_of_open_files_is_raised() -> Result<()> {
    let mut single = Single::backends().await?;
    single.peers.wrapper = vec!["prlimit".into(), "--nofile=128:4096".into()];
    single.start_balancer(BOTH).await?;
    // Each takes two files.
    let mut sessions = Session::open_many(&single.peers.lan, FRONT, 100).await?;
    for session in &mut sessions {
        session.echo().await?;
    }
    Ok(())
}

#[tokio::test]
async fn stalled_clients_cost_one_buffer_each_and_delay_nobody() -> Result<()> {
    const STALLED: u32 = 200;
    let mut single = Single::start(BOTH).await?;
    let process = PodProcess::outside(single.peers.process("n1")?.pid()?);
    let before = process.memory()?.anonymous;
    let mut stalled = Vec::new();
    for _ in 0..STALLED {
        let mut stream = connect(&single.peers.lan, "client", FRONT).await?;
        stream.write_all(b"D").await?;
        stream.readable().await?;
        stalled.push(stream);
    }
    let mut session = Session::open(&single.peers.lan, FRONT).await?;
    for _ in 0..1_000 {
        session.echo().await?;
    }
    let grown = process.memory()?.anonymous.saturating_sub(before);
    ensure!(grown < u64::from(STALLED) * (32 << 10), "{grown} bytes for {STALLED} clients");
    drop(stalled);
    single.balancer("one connection", |balancer| balancer.connections == 1).await.map(drop)
}

#[tokio::test]
async fn idle_timeout_closes_only_idle_connections() -> Result<()> {
    let single = Single::start(&format!("idleTimeout: 2s, {BOTH}")).await?;
    let mut busy = Session::open(&single.peers.lan, FRONT).await?;
    let mut silent = Session::open(&single.peers.lan, FRONT).await?;
    let mut beat = tokio::time::interval(Duration::from_millis(50));
    let mut closed = std::pin::pin!(silent.closed());
    loop {
        tokio::select! {
            closed = &mut closed => break closed?,
            _ = beat.tick() => busy.echo().await?,
        }
    }
    busy.echo().await
}

/// A client that vanishes is noticed by keepalives, which the kernel sends.
#[tokio::test]
async fn both_sockets_of_a_connection_have_keepalives() -> Result<()> {
    let single = Single::start(&format!("healthCheck: {{interval: 1h}}, {BOTH}")).await?;
    let _sessions = single.open(1).await?;
    tests::cluster::wait::answer("two keepalive timers", tests::cluster::SOON, || async {
        let mut command = single.peers.lan.on("n1", "ss");
        command.args(["--tcp", "--options", "state", "established"]);
        let sockets = tests::process::output(command).await?;
        ensure!(sockets.matches("timer:(keepalive").count() == 2, "{sockets}");
        Ok(())
    })
    .await
}

#[tokio::test]
async fn slow_reader_is_not_idle_and_gets_all_data_of_failed_backend() -> Result<()> {
    const LENGTH: usize = 300_000;
    let mut single = Single::backends().await?;
    let backend = listen(&single.peers.lan, "n2", "198.18.0.12:8003".parse()?)?;
    let keys = "idleTimeout: 2s, healthCheck: {type: none}, backends: [{address: 198.18.0.12, port: 8003}]";
    single.start_balancer(keys).await?;
    let socket = on_host(&single.peers.lan, "client", || Ok(TcpSocket::new_v4()?))?;
    socket.set_recv_buffer_size(4_096)?;
    let mut client = socket.connect(FRONT).await?;
    let (mut server, _) = backend.accept().await?;
    server.write_all(&vec![b'x'; LENGTH]).await?;
    let received =
        r#"kube_vip_balancer_received_bytes_total{listener="80/tcp",backend="198.18.0.12:8003"}"#;
    let mut server = Some(server);
    let (mut total, mut pace) = (0, tokio::time::interval(Duration::from_millis(80)));
    while let length @ 1.. = client.read(&mut [0; 4_096]).await.unwrap_or(0) {
        total += length;
        pace.tick().await;
        if total > LENGTH * 2 / 3 && server.take().is_some() {
            assert_eq!(single.metric(received).await?, LENGTH as f64);
            // The closed backend answers this with a reset.
            client.write_all(b".").await?;
        }
    }
    assert_eq!(total, LENGTH);
    Ok(())
}

#[tokio::test]
async fn source_port_exhaustion_is_named_and_not_blamed_on_backend() -> Result<()> {
    let mut single = Single::start("backends: [{address: 198.18.0.12, port: 8001}]").await?;
    let mut narrow = single.peers.lan.on("n1", "sysctl");
    narrow.arg("net.ipv4.ip_local_port_range=40000 40019");
    tests::process::output(narrow).await?;
    let mut all = Vec::new();
    while let Ok(session) = Session::open(&single.peers.lan, FRONT).await {
        all.push(session);
    }
    single.peers.logs("n1", &["no source port"]).await?;
    single.up(&[true]).await.map(drop)
}
