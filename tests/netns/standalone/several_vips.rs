//! The list `vips`: each entry has its own owner, interface and check.

use anyhow::{Context, Result, ensure};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tests::cluster::{SOON, wait};
use tests::e2e_hosts::ipv4;
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::VipOwner;
use tests::local::root;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::process::{Running, output};
use types::node_status::Status;

const BOTH: [&str; 2] = ["n1", "n2"];
/// An address of a subnet in which no peer has one.
const FAR: &str = "198.19.7.100";

/// Runs `line`, whose words are separated by spaces, on `host`.
async fn typed(peers: &Peers, host: &str, line: &str) -> Result<String> {
    let mut command = peers.lan.on(host, "env");
    command.args(line.split(' '));
    output(command).await
}

/// The file of `node` with `more` in the place of `vip`.
fn file(peers: &Peers, node: &str, more: &str) -> String {
    peers.peer_file(node).replace(&format!("vip: {VIP}\n"), "") + more
}

/// Waits until `node`, and not the other one, has `address`.
async fn is_on(peers: &Peers, address: IpAddr, node: &str) -> Result<()> {
    wait::answer(&format!("{address} on {node} alone"), SOON, || async {
        for peer in BOTH {
            let shown = typed(peers, peer, "ip -o address").await?;
            ensure!(shown.contains(&format!(" {address}/")) == (peer == node), "{peer}: {shown}");
        }
        Ok(())
    })
    .await
}

async fn answerer(peers: &Peers, host: &str, target: SocketAddr) -> Result<String> {
    let open = || Session::open_from(&peers.lan, host, target);
    Ok(wait::answer(&format!("an answer from {target}"), SOON, open).await?.backend)
}

#[tokio::test]
async fn each_vip_follows_its_own_check_and_returns_to_its_preferred_peer() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    let (web, flag, balanced) = (ipv4(100), ipv4(101), ipv4(102));
    let _backend = serve(&peers.lan, "router", 8002, "behind").await?;
    let server = serve(&peers.lan, "n1", 8001, "n1").await?;
    let _other_server = serve(&peers.lan, "n2", 8001, "n2").await?;
    let vips = |peers: &Peers, node: &str, third: &str| {
        let vips = format!(
            "vips:
- {{name: web, address: {web}, preferredPeer: n1, preemptDelay: 1s, healthCheck: {{port: 8001, interval: 200ms}}}}
- {{name: flag, address: {flag}, preferredPeer: n2, preemptDelay: 1s, healthCheck: {{command: [test, -e, {}], interval: 200ms}}}}
{third}",
            peers.path(node).display()
        );
        file(peers, node, &vips)
    };
    for node in BOTH {
        std::fs::write(peers.path(node), "")?;
        peers.start(node, &vips(&peers, node, ""))?;
    }
    is_on(&peers, web, "n1").await?;
    is_on(&peers, flag, "n2").await?;

    drop(server);
    std::fs::remove_file(peers.path("n2"))?;
    is_on(&peers, web, "n2").await?;
    is_on(&peers, flag, "n1").await?;
    let shown = peers.command("n2", &["status"]).await?;
    ensure!(shown.contains("web") && shown.contains("flag"), "{shown}");
    let has_note =
        |status: &Status| status.notes.iter().any(|note| note.contains("\"flag\" fails"));
    peers.status("n2", "a note on the failing check", has_note).await?;

    let _server = serve(&peers.lan, "n1", 8001, "n1").await?;
    is_on(&peers, web, "n1").await?;
    let mut session = Session::open(&peers.lan, SocketAddr::new(web, 8001)).await?;
    let third = format!(
        "- {{name: third, address: {balanced}}}
loadBalancers: [{{port: 80, vip: third, backends: [{{address: 198.18.0.1, port: 8002}}]}}]\n"
    );
    for node in BOTH {
        peers.write(node, &vips(&peers, node, &third))?;
    }
    assert_eq!(answerer(&peers, "client", SocketAddr::new(balanced, 80)).await?, "behind");
    ensure!(Session::open(&peers.lan, SocketAddr::new(web, 80)).await.is_err());
    is_on(&peers, flag, "n1").await?;
    session.echo().await
}

#[tokio::test]
async fn peer_whose_checks_have_begun_to_fail_gets_no_vip() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    let (checked, balanced) = (ipv4(100), ipv4(101));
    let mut servers = Vec::new();
    // n2 notices a fault much later than n1, as when a server answers it from a cache.
    for (node, fall) in [("n1", 2), ("n2", 100)] {
        servers.push(serve(&peers.lan, node, 8001, node).await?);
        let check = format!("interval: 200ms, fall: {fall}");
        let vips = format!(
            "vips:
- {{name: checked, address: {checked}, preferredPeer: n1, preemptDelay: 1s, healthCheck: {{port: 8001, {check}}}}}
- {{name: balanced, address: {balanced}, preferredPeer: n1, preemptDelay: 1s}}
loadBalancers: [{{port: 80, vip: balanced, healthCheck: {{{check}}}, backends: [{{address: 127.0.0.1, port: 8001}}]}}]\n"
        );
        peers.start(node, &file(&peers, node, &vips))?;
    }
    for vip in [checked, balanced] {
        is_on(&peers, vip, "n1").await?;
    }
    peers.logs("n2", &["backend is up"]).await?;
    peers.logs("n2", &["health check of the VIP succeeded"]).await?;
    let watch = Watch::start(&peers.lan, &[checked, balanced]).await?;

    drop(servers);
    peers.logs("n1", &["no backend is healthy"]).await?;
    // n1 offers both VIPs after 0.8 s.
    ensure!(watch.steady(Duration::from_secs(3)).await? == "n1");

    let _server = serve(&peers.lan, "n2", 8001, "n2").await?;
    for vip in [checked, balanced] {
        is_on(&peers, vip, "n2").await?;
    }
    Ok(())
}

/// Gives both peers the interface `to-client` on a second segment, on which only the client has an address.
async fn add_second_segment(peers: &Peers) -> Result<()> {
    typed(peers, "client", "ip link add br1 up type bridge").await?;
    typed(peers, "client", "ip address add 198.19.7.250/24 dev br1").await?;
    for node in BOTH {
        peers.lan.connect(node, "client").await?;
        typed(peers, "client", &format!("ip link set to-{node} master br1")).await?;
    }
    Ok(())
}

#[tokio::test]
async fn vip_on_second_interface_brings_the_route_to_its_subnet() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    add_second_segment(&peers).await?;
    let vips = format!(
        "vips:
- {{name: inner, address: {VIP}/24, preferredPeer: n2}}
- {{name: outer, address: {FAR}/24, interface: to-client, preferredPeer: n1}}\n"
    );
    let mut servers = Vec::new();
    for node in BOTH {
        servers.push(serve(&peers.lan, node, 8001, node).await?);
        peers.start(node, &file(&peers, node, &vips))?;
    }
    let outer = SocketAddr::new(FAR.parse()?, 8001);
    is_on(&peers, outer.ip(), "n1").await?;
    is_on(&peers, VIP, "n2").await?;
    assert_eq!(answerer(&peers, "client", outer).await?, "n1");
    peers.signal("n1", "TERM").await?;
    peers.process("n1")?.ended(SOON).await?;
    is_on(&peers, outer.ip(), "n2").await?;
    assert_eq!(answerer(&peers, "client", outer).await?, "n2");
    assert_eq!(typed(&peers, "n1", "ip route show proto 250").await?.trim(), "");
    let routes = typed(&peers, "n2", "ip route show proto 250").await?;
    ensure!(routes.lines().count() == 1 && routes.contains("198.19.7.0/24"), "{routes}");
    Ok(())
}

#[tokio::test]
async fn address_of_another_interface_and_failing_url_are_reported() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    add_second_segment(&peers).await?;
    typed(&peers, "n1", "ip address add 198.19.7.11/24 dev to-client").await?;
    let url = "controlPlaneHealthCheck: {address: 'http://127.0.0.1:8001/', periodSeconds: 1, failureThreshold: 1}";
    let vip = format!("vip: {VIP},{FAR}\n");
    peers.start("n1", &file(&peers, "n1", &format!("{vip}startAsLeader: true\n{url}\n")))?;
    peers.logs("n1", &[FAR, "belongs to the network of to-client"]).await?;
    is_on(&peers, VIP, "n1").await?;
    peers.start("n2", &file(&peers, "n2", &vip))?;
    is_on(&peers, VIP, "n2").await
}

/// Starts both peers with the file of the guide that begins with the comment `title`, in which `changes` are made.
fn start_from_guide(peers: &mut Peers, title: &str, changes: &[(&str, &str)]) -> Result<()> {
    let page = std::fs::read_to_string(root().join("docs/guides/standalone.md"))?;
    let start = format!("yaml\n# {title}\n");
    let file = page.split("```").find_map(|block| block.strip_prefix(&start)).context("no file")?;
    let file =
        changes.iter().fold(file.to_owned(), |file, change| file.replace(change.0, change.1));
    let (_, rest) = file.split_once('\n').context("no localPeer")?;
    let entries = rest.lines().filter(|line| line.starts_with("- {id:"));
    for (node, entry) in BOTH.into_iter().zip(entries) {
        peers.start(node, &format!("localPeer: {}\n{rest}", entry.trim_start_matches("- ")))?;
    }
    Ok(())
}

#[tokio::test]
async fn k3s_file_of_the_guide_balances_and_fails_over() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    for last in 50..=52 {
        typed(&peers, "router", &format!("ip address add 198.18.0.{last}/24 dev eth0")).await?;
    }
    let _servers = serve(&peers.lan, "router", 6443, "k3s").await?;
    let changes = [(".98", ".11"), (".99", ".12"), ("10.10.10.", "198.18.0."), ("eth1", "eth0")];
    start_from_guide(&mut peers, "k3s", &changes)?;
    let (watch, front) = (Watch::start(&peers.lan, &[VIP]).await?, SocketAddr::new(VIP, 6443));
    is_on(&peers, VIP, "n1").await?;
    assert_eq!(answerer(&peers, "client", front).await?, "k3s");
    let _cut = peers.lan.cut("n1").await?;
    watch.next_owner("n1", SOON).await?;
    assert_eq!(answerer(&peers, "client", front).await?, "k3s");
    Ok(())
}

/// Starts a DNS server on `node` that gives its own name as the text of pi.hole.
fn dnsmasq(peers: &Peers, node: &str) -> Result<Running> {
    let mut command = peers.lan.on(node, "dnsmasq");
    command.args(["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--interface=eth0"]);
    command.args(["--host-record=pi.hole,192.0.2.1", &format!("--txt-record=pi.hole,{node}")]);
    Running::start(command)
}

#[tokio::test]
async fn pi_hole_file_of_the_guide_follows_dnsmasq() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(2).await?;
    let (first, _second) = (dnsmasq(&peers, "n1")?, dnsmasq(&peers, "n2")?);
    start_from_guide(&mut peers, "Pi-hole", &[("192.168.1.", "198.18.0.")])?;
    let query = format!("dig +short +tries=1 +time=1 @{VIP} pi.hole TXT");
    let is_answered_by = async |node: &str| {
        wait::answer(&format!("an answer of {node}"), SOON + Duration::from_secs(5), || async {
            let answer = typed(&peers, "client", &query).await?;
            ensure!(answer.contains(node), "{answer}");
            Ok(())
        })
        .await
    };
    is_answered_by("n1").await?;
    drop(first);
    is_answered_by("n2").await?;
    let _first = dnsmasq(&peers, "n1")?;
    is_answered_by("n1").await
}
