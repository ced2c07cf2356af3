//! The files of docs/guides/from-haproxy.md before the servers that they are for. The load balancer runs on n1, those on n2 and n3.

use anyhow::{Context, Result, ensure};
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;
use tests::api_server::Bare;
use tests::cluster::{SOON, wait};
use tests::failover::client_probes::Watch;
use tests::lan::netns_socket::{connect, listen, on_host};
use tests::local::{program, root};
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP, address_of};
use tests::process::{Running, output, run};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use types::node_status::Status;
use types::node_status::features::BackendState::{self, Down, Up};

/// Returns the load balancers under this heading of the page, with the addresses of the segment.
fn load_balancers(heading: &str) -> Result<String> {
    let page = std::fs::read_to_string(root().join("docs/guides/from-haproxy.md"))?;
    let (_, section) = page.split_once(&format!("\n## {heading}\n")).context("no such heading")?;
    let file = section.split("```").find_map(|block| block.strip_prefix("yaml"));
    Ok(file.context("no file")?.replace("192.168.0.", "198.18.0."))
}

/// Starts n1 with a file that passes `--dry-run` without a warning, and waits for the VIP.
async fn start(peers: &mut Peers, load_balancers: &str) -> Result<()> {
    peers
        .start("n1", &format!("vip: {VIP}\ninterface: eth0\nsingleNode: true\n{load_balancers}"))?;
    let mut check = program("kube-vip")?;
    check.args(["start", "--dry-run", "-c"]).arg(peers.path("n1.yaml"));
    let checked = run(check).await?;
    ensure!(checked.status.success() && checked.stderr.is_empty(), "{checked:?}");
    wait::answer("the VIP", SOON, || async {
        peers.lan.addresses("n1").await?.contains(&VIP).then_some(()).context("not there")
    })
    .await
}

/// Returns whether the backends of the last load balancer are as `expected`, and it accepts connections if one is up.
fn has_states(status: &Status, expected: &[BackendState]) -> bool {
    status.load_balancers.last().is_some_and(|balancer| {
        balancer.backends.iter().map(|backend| &backend.state).eq(expected)
            && balancer.accepting == expected.contains(&Up)
    })
}

async fn states(peers: &Peers, expected: &[BackendState]) -> Result<()> {
    let what = format!("backends {expected:?}");
    peers.status("n1", &what, |status| has_states(status, expected)).await.map(drop)
}

/// Starts a server on `host`, and waits for a line with `ready`.
async fn server(peers: &Peers, host: &str, words: &str, ready: &str) -> Result<Running> {
    let mut command = peers.lan.on(host, "setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).args(words.split_whitespace());
    command.current_dir(peers.path(""));
    let mut server = Running::start(command)?;
    server.line(0, |line| line.contains(ready).then_some(()), ready, SOON).await?;
    Ok(server)
}

/// Passes each connection on to `target`, which is in the network of this process.
async fn forward(listener: TcpListener, target: SocketAddr) -> Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (mut near, _) = listener.accept().await?;
        let mut far = TcpStream::connect(target).await?;
        near.set_nodelay(true).and(far.set_nodelay(true))?;
        connections.spawn(async move { tokio::io::copy_bidirectional(&mut near, &mut far).await });
    }
}

#[tokio::test]
async fn k3s_file_serves_an_api_server_and_notices_when_it_hangs() -> Result<()> {
    let (mut peers, api) = tokio::try_join!(Peers::with_slow_hellos(3), Bare::start_own())?;
    let mut tasks = JoinSet::new();
    let listener = listen(&peers.lan, "n2", SocketAddr::new(address_of("n2"), 6443))?;
    tasks.spawn(forward(listener, api.address()));
    start(&mut peers, &load_balancers("k3s")?).await?;
    states(&peers, &[Up, Down]).await?;
    let mut curl = peers.lan.on("client", "curl");
    curl.args(["--silent", "--insecure", "--noproxy", "*", &format!("https://{VIP}:6443/version")]);
    ensure!(output(curl).await?.contains("gitVersion"));
    api.api_server()?.signal("STOP").await?;
    let noticed = states(&peers, &[Down, Down]).await;
    api.api_server()?.signal("CONT").await?;
    noticed?;
    states(&peers, &[Up, Down]).await
}

/// A double of Patroni's REST API on `node`: `OPTIONS /primary` has the status 200 on the primary, and 503 on a replica.
async fn patroni(
    listener: TcpListener,
    node: &str,
    primary_rx: watch::Receiver<&str>,
) -> Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        let mut lines = BufReader::new(stream).lines();
        let request = lines.next_line().await?.unwrap_or_default();
        while lines.next_line().await?.is_some_and(|header| !header.is_empty()) {}
        let is_primary = request == "OPTIONS /primary HTTP/1.1" && *primary_rx.borrow() == node;
        let status = if is_primary { "200 OK" } else { "503 Service Unavailable" };
        lines.get_mut().write_all(format!("HTTP/1.0 {status}\r\n\r\n").as_bytes()).await?;
    }
}

#[tokio::test]
async fn patroni_file_follows_the_primary_and_ends_sessions_before_there_is_a_new_one() -> Result<()>
{
    let (mut peers, mut tasks, mut databases) =
        (Peers::with_slow_hellos(3).await?, JoinSet::new(), Vec::new());
    let (primary_tx, primary_rx) = watch::channel("n2");
    for node in ["n2", "n3"] {
        databases.push(serve(&peers.lan, node, 5432, node).await?);
        let listener = listen(&peers.lan, node, SocketAddr::new(address_of(node), 8008))?;
        tasks.spawn(patroni(listener, node, primary_rx.clone()));
    }
    start(&mut peers, &load_balancers("Patroni")?).await?;
    states(&peers, &[Up, Down]).await?;
    let front = SocketAddr::new(VIP, 5000);
    let mut sessions = Session::open_many(&peers.lan, front, 4).await?;
    ensure!(sessions.iter().all(|session| session.backend == "n2"));
    primary_tx.send("nobody")?;
    for session in &mut sessions {
        session.closed().await?;
    }
    primary_tx.send("n3")?;
    states(&peers, &[Down, Up]).await?;
    assert_eq!(Session::open(&peers.lan, front).await?.backend, "n3");
    Ok(())
}

async fn redis_server(peers: &Peers, host: &str) -> Result<Running> {
    let words = "redis-server --protected-mode no --requirepass s3cret --enable-debug-command yes";
    server(peers, host, words, "Ready to accept").await
}

/// Returns the answer of Redis at `address` to `command`.
async fn redis(peers: &Peers, address: std::net::IpAddr, command: &str) -> Result<String> {
    let mut stream = connect(&peers.lan, "client", SocketAddr::new(address, 6379)).await?;
    stream.write_all(format!("AUTH s3cret\r\n{command}\r\nQUIT\r\n").as_bytes()).await?;
    let mut answers = String::new();
    timeout(SOON, stream.read_to_string(&mut answers)).await??;
    Ok(answers.lines().nth(1).context("no answer")?.to_owned())
}

#[tokio::test]
async fn redis_file_sends_writes_to_the_primary_and_keeps_its_password() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    let _servers = tokio::try_join!(redis_server(&peers, "n2"), redis_server(&peers, "n3"))?;
    start(&mut peers, &load_balancers("Redis")?).await?;
    for (primary, replica, expected) in [("n2", "n3", [Up, Down]), ("n3", "n2", [Down, Up])] {
        redis(&peers, address_of(primary), "REPLICAOF NO ONE").await?;
        redis(&peers, address_of(replica), &format!("REPLICAOF {} 6379", address_of(primary)))
            .await?;
        states(&peers, &expected).await?;
        for _ in 0..4 {
            assert_eq!(redis(&peers, VIP, "SET key value").await?, "+OK");
        }
    }
    peers.logs("n1", &["backend is down", "does not contain role:master"]).await?;
    ensure!(!peers.process("n1")?.lines().concat().contains("s3cret"));
    Ok(())
}

#[tokio::test]
async fn busy_redis_passes_the_default_check() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    let _server = redis_server(&peers, "n2").await?;
    start(
        &mut peers,
        "loadBalancers: [{port: 6379, backends: [{address: 198.18.0.12, port: 6379}]}]",
    )
    .await?;
    states(&peers, &[Up]).await?;
    assert_eq!(redis(&peers, VIP, "DEBUG SLEEP 2.5").await?, "+OK");
    ensure!(!peers.process("n1")?.lines().concat().contains("backend is down"));
    Ok(())
}

/// Starts MariaDB without any table; `@@server_id` tells which one it is.
async fn mariadb_server(peers: &Peers, host: &str, id: u8) -> Result<Running> {
    let folder = peers.path(host);
    std::fs::create_dir_all(&folder)?;
    let words = format!(
        "mariadbd --no-defaults --user=root --datadir={0} --socket={0}/socket --server-id={id} --skip-grant-tables \
         --skip-name-resolve --skip-ssl --skip-innodb --default-storage-engine=Aria --aria-pagecache-buffer-size=8M",
        folder.display()
    );
    server(peers, host, &words, "ready for connections").await
}

async fn sql(peers: &Peers, address: std::net::IpAddr, query: &str) -> Result<String> {
    let mut client = peers.lan.on("client", "mariadb");
    // Since MariaDB 11.4 a client without a password refuses the certificate that a server makes itself.
    client.args(["--no-defaults", "--skip-ssl"]);
    client.args(["--skip-column-names", "-h", &address.to_string(), "-e", query]);
    Ok(output(client).await?.trim().to_owned())
}

/// Returns how many connections to `host` were reset before their handshake was complete.
async fn half_open_resets(peers: &Peers, host: &str) -> Result<u32> {
    let mut nstat = peers.lan.on(host, "nstat");
    nstat.args(["--ignore", "--noupdate", "--zeros", "TcpExtEmbryonicRsts"]);
    let text = output(nstat).await?;
    text.split_whitespace().find_map(|word| word.parse().ok()).context(text)
}

#[tokio::test]
async fn mariadb_file_has_one_writer_and_its_checks_are_no_failed_logins() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    let (mut writer, _spare) =
        tokio::try_join!(mariadb_server(&peers, "n2", 2), mariadb_server(&peers, "n3", 3))?;
    start(&mut peers, &load_balancers("MariaDB and Galera")?).await?;
    states(&peers, &[Up, Up]).await?;
    for _ in 0..4 {
        assert_eq!(sql(&peers, VIP, "select @@server_id").await?, "2");
    }
    writer.kill().await?;
    states(&peers, &[Down, Up]).await?;
    assert_eq!(sql(&peers, VIP, "select @@server_id").await?, "3");
    wait::answer("five checks of the spare", SOON, || async {
        (half_open_resets(&peers, "n3").await? >= 5).then_some(()).context("fewer")
    })
    .await?;
    let aborted = sql(&peers, VIP, "show global status like 'Aborted_connects'").await?;
    assert_eq!(aborted, "Aborted_connects\t0");
    let (session, _writer) = tokio::join!(sql(&peers, VIP, "select sleep(15)"), async {
        let is_open = |status: &Status| status.load_balancers.iter().any(|lb| lb.connections > 0);
        peers.status("n1", "a session on the spare", is_open).await?;
        mariadb_server(&peers, "n2", 2).await
    });
    ensure!(format!("{session:?}").contains("Lost connection"), "{session:?}");
    assert_eq!(sql(&peers, VIP, "select @@server_id").await?, "2");
    Ok(())
}

/// Starts dnsmasq, which answers every query with the address of its host.
async fn dnsmasq(peers: &Peers, host: &str) -> Result<Running> {
    dnsmasq_on_port(peers, host, 53).await
}

async fn dnsmasq_on_port(peers: &Peers, host: &str, port: u16) -> Result<Running> {
    let words = format!(
        "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --port={port} --address=/test/{}",
        address_of(host)
    );
    server(peers, host, &words, "started").await
}

/// Asks the VIP from a new port, and returns the last byte of the address in the answer.
fn query(peers: &Peers, port: &mut u16, wait: Duration) -> Result<u8> {
    *port += 1;
    let local = (Ipv4Addr::UNSPECIFIED, *port);
    let socket = on_host(&peers.lan, "client", || Ok(UdpSocket::bind(local)?))?;
    socket.set_read_timeout(Some(wait))?;
    socket.send_to(b"\0\x01\x01\0\0\x01\0\0\0\0\0\0\x04test\0\0\x01\0\x01", (VIP, 53))?;
    let mut answer = [0; 512];
    let length = socket.recv(&mut answer)?;
    answer.into_iter().take(length).next_back().context("an empty answer")
}

#[tokio::test]
async fn dns_file_loses_no_query_to_a_dead_server_and_notices_a_hung_one() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    let (mut first, second) = tokio::try_join!(dnsmasq(&peers, "n2"), dnsmasq(&peers, "n3"))?;
    start(&mut peers, &load_balancers("DNS")?).await?;
    states(&peers, &[Up, Up]).await?;
    let mut port = 10_000;
    let mut answers = |peers: &Peers| -> Result<Vec<_>> {
        (0..10).map(|_| query(peers, &mut port, SOON)).collect()
    };
    assert_eq!(answers(&peers)?.into_iter().filter(|host| *host == 12).count(), 5);
    let mut dig = peers.lan.on("client", "dig");
    dig.args(["+tcp", "+short", &format!("@{VIP}"), "test"]);
    ensure!(output(dig).await?.starts_with("198.18.0.1"));
    first.kill().await?;
    assert_eq!(answers(&peers)?, [13; 10]);
    states(&peers, &[Down, Up]).await?;
    peers.logs("n1", &["backend is down", "53/udp", "198.18.0.12:53", "unreachable"]).await?;
    let _first = dnsmasq(&peers, "n2").await?;
    let port = std::cell::Cell::new(20_000);
    // Only queries tell the passive check anything, so each look at the status comes with one.
    let asked_until = async |expected: [BackendState; 2]| {
        let is_reached = |status: &Status| {
            let _ = query(&peers, &mut port.replace(port.get() + 1), Duration::from_millis(50));
            has_states(status, &expected)
        };
        peers.status("n1", &format!("backends {expected:?}"), is_reached).await
    };
    asked_until([Up, Up]).await?;
    second.signal("STOP").await?;
    asked_until([Up, Down]).await?;
    peers.logs("n1", &["backend is down", "198.18.0.13:53", "no answer"]).await
}

#[tokio::test]
async fn dns_file_moves_the_vip_from_a_peer_that_reaches_no_server() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    let mut servers = std::collections::BTreeMap::new();
    for node in ["n1", "n2"] {
        servers.insert(node, dnsmasq_on_port(&peers, node, 5353).await?);
    }
    // Each peer asks a server of its own.
    let file = load_balancers("DNS")?.replace("198.18.0.", "127.0.0.").replace("53}", "5353}");
    peers.start_all(&file)?;
    let watch = Watch::start(&peers.lan, &[VIP]).await?;
    let first = watch.steady(Duration::from_secs(1)).await?;
    servers.get_mut(first.as_str()).context("no such peer")?.kill().await?;
    // By the interval of the passive check, the owner would wait for 20 seconds.
    let second = watch.next_owner(&first, Duration::from_secs(15)).await?;
    let answer = query(&peers, &mut 10_000, SOON)?;
    assert_eq!(Ipv4Addr::new(198, 18, 0, answer), address_of(&second));
    Ok(())
}

#[tokio::test]
async fn resolver_with_a_new_port_for_each_query_is_not_cut_off() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    let _servers = tokio::try_join!(dnsmasq(&peers, "n2"), dnsmasq(&peers, "n3"))?;
    // Both get a limit, or the one for TCP takes nearly all open files.
    let file =
        load_balancers("DNS")?.replace("  type: udp\n", "  type: udp\n  maxConnections: 20\n");
    let file = file.replace("dns over tcp,", "dns over tcp, maxConnections: 20,");
    start(&mut peers, &file).await?;
    states(&peers, &[Up, Up]).await?;
    let mut port = 10_000;
    for _ in 0..200 {
        query(&peers, &mut port, SOON)?;
    }
    let has_its_share =
        |status: &Status| status.load_balancers.last().is_some_and(|lb| lb.connections == 10);
    peers.status("n1", "ten flows", has_its_share).await.map(drop)
}
