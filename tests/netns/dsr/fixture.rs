//! Three nodes with servers that say where they are, and a Service in front of them.

use crate::dhcp::fixture::{shell, succeeds};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use tests::cluster::service::{ECHO, TestService};
use tests::cluster::{SOON, merge, wait};
use tests::dsr::{self, Connection, NAMED_ECHO, count};
use tests::e2e_hosts::{CLIENT, NODES, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::lan::netns_socket;
use tokio::io::AsyncWriteExt;
use tokio::task::JoinSet;
use tokio::time::timeout;

pub(super) const VIPS: [IpAddr; 2] = [ipv4(100), ipv6(100)];
pub(super) const EVENT: &str = "DSRUnavailable";
/// Among the lowest node ports, which the API server keeps for fixed requests. It may give any other to a port of the same Service.
const HEALTH_CHECK_PORT: u16 = 30_010;
/// Connections after which each of three nodes has had one, in all but one of ten million runs.
const ENOUGH: usize = 100;

pub(super) struct Scene {
    pub(super) segment: BareSegment,
    _servers: JoinSet<Result<()>>,
}

/// Returns what makes a Service one with direct server return and policy Local, with `change` merged into it.
pub(super) fn spec(change: &Value) -> Value {
    let ports = [(ECHO, "TCP"), (NAMED_ECHO, "TCP"), (NAMED_ECHO, "UDP")];
    let ports = ports.map(|(port, protocol)| json!({"name": format!("{}{port}", protocol.to_lowercase()), "port": port, "protocol": protocol}));
    let mut service = json!({
        "metadata": {"annotations": {"kube-vip.io/dsr": "true"}},
        "spec": {"externalTrafficPolicy": "Local", "healthCheckNodePort": HEALTH_CHECK_PORT, "ports": ports},
    });
    merge(&mut service, change);
    service
}

pub(super) fn names(nodes: &[&str]) -> Vec<String> {
    nodes.iter().map(|node| (*node).to_owned()).collect()
}

impl Scene {
    /// The nodes and their servers, without announcers and Services.
    pub(super) async fn make() -> Result<Self> {
        let (segment, mut servers) =
            (BareSegment::with_slow_hellos(NODES.len()).await?, JoinSet::new());
        for (node, number) in NODES.into_iter().zip(11..) {
            let everywhere = SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), NAMED_ECHO);
            servers.spawn(serve_tcp(netns_socket::listen(&segment, node, everywhere)?, node));
            for own in [ipv4(number), ipv6(number.into())] {
                servers.spawn(serve_udp(bind(&segment, node, own, NAMED_ECHO)?, node));
            }
            let rules = format!(
                "table inet proxy {{
                   chain services {{ type nat hook prerouting priority dstnat
                     ip daddr 198.18.0.100-198.18.0.150 th dport {{ 7, 8 }} meta l4proto {{ tcp, udp }} dnat ip to 198.18.0.{number}
                     ip6 daddr fd98:18::100/120 th dport {{ 7, 8 }} meta l4proto {{ tcp, udp }} dnat ip6 to fd98:18::{number}
                   }}
                   chain health {{ type nat hook output priority -100; }}
                 }}"
            );
            shell(
                &segment,
                node,
                &format!("sysctl -qw net.ipv4.conf.all.rp_filter=1 && nft '{rules}'"),
            )
            .await?;
        }
        let scene = Self { segment, _servers: servers };
        for node in NODES {
            scene.set_proxy_ready(node, true).await?;
        }
        Ok(scene)
    }

    /// The same with announcers, and the Service `web` with an endpoint on each node.
    pub(super) async fn start(settings: &[(&str, &str)]) -> Result<(Self, TestService)> {
        let mut scene = Self::make().await?;
        scene.segment.start_announcers(settings)?;
        let service = scene.expose(&VIPS).await?;
        scene.await_shares(&NODES, &NODES).await?;
        Ok((scene, service))
    }

    pub(super) async fn expose(&self, addresses: &[IpAddr]) -> Result<TestService> {
        self.segment.expose_with("web", addresses, &names(&NODES), &spec(&json!({}))).await
    }

    /// Has the health check on `node` pass, by leading it to the web server of the node.
    pub(super) async fn set_proxy_ready(&self, node: &str, is_ready: bool) -> Result<()> {
        let line = match is_ready {
            true => format!(
                "nft add rule inet proxy health tcp dport {HEALTH_CHECK_PORT} redirect to :80"
            ),
            false => "nft flush chain inet proxy health".to_owned(),
        };
        shell(&self.segment, node, &line).await.map(drop)
    }

    /// Waits until the kernel of each of `nodes` divides the connections of `web` among `expected`.
    pub(super) async fn await_shares(&self, nodes: &[&str], expected: &[&str]) -> Result<()> {
        for node in nodes {
            let shares = dsr::await_shares(&self.segment, node, "default/web", expected).await;
            let families = shares.with_context(|| self.segment.last_lines())?.len();
            let hops = families * expected.iter().filter(|other| *other != node).count();
            // A bridge has a second rule for each in the tables of the families.
            succeeds(
                &self.segment,
                node,
                &format!("[ $(nft list ruleset netdev | grep -c 'fwd ip') = {hops} ]"),
            )
            .await?;
        }
        Ok(())
    }

    pub(super) async fn owner(&self, among: &[&'static str]) -> Result<&'static str> {
        wait::answer("an owner", SOON, || async {
            for node in among {
                if self.segment.addresses(node).await?.contains(&VIPS[0]) {
                    return Ok(*node);
                }
            }
            anyhow::bail!("none of {among:?}")
        })
        .await
    }

    /// Opens connections to each of `addresses`, and checks that they reach exactly the `expected` nodes.
    pub(super) async fn connect(
        &self,
        addresses: &[IpAddr],
        expected: &[&str],
    ) -> Result<Vec<Connection>> {
        let mut all = Vec::new();
        for address in addresses {
            let new =
                dsr::open(&self.segment, CLIENT, (*address, NAMED_ECHO).into(), ENOUGH).await?;
            let counts = count(new.iter().map(|connection| &connection.node));
            ensure!(
                counts.keys().eq(expected),
                "{address}: {counts:?}\n{}",
                self.segment.last_lines()
            );
            all.extend(new);
        }
        Ok(all)
    }

    /// Checks that UDP flows to `address` reach all nodes, and that a fragmented datagram goes where the small one before it went.
    pub(super) async fn ensure_datagrams_reach_all(&self, address: IpAddr) -> Result<()> {
        let mut nodes = BTreeSet::new();
        for _ in 0..ENOUGH {
            let own = if address.is_ipv4() { ipv4(250) } else { ipv6(250) };
            let socket = bind(&self.segment, CLIENT, own, 0)?;
            socket.connect((address, NAMED_ECHO)).await?;
            let mut answers = BTreeSet::new();
            for length in [1, 4_000] {
                let mut answer = [0; 16];
                socket.send(&vec![0; length]).await?;
                let received = timeout(SOON, socket.recv(&mut answer)).await;
                let end = received.with_context(|| format!("{length} bytes to {address}"))??;
                let answer = String::from_utf8_lossy(answer.get(..end).unwrap_or_default());
                answers.insert(
                    answer
                        .strip_suffix(&format!(" {length}"))
                        .context("another length")?
                        .to_owned(),
                );
            }
            ensure!(answers.len() == 1, "one flow has reached {answers:?}");
            nodes.extend(answers);
        }
        ensure!(nodes.iter().eq(NODES), "{address}: {nodes:?}");
        Ok(())
    }
}

fn bind(segment: &BareSegment, host: &str, ip: IpAddr, port: u16) -> Result<tokio::net::UdpSocket> {
    let socket = netns_socket::on_host(segment, host, || Ok(UdpSocket::bind((ip, port))?))?;
    socket.set_nonblocking(true)?;
    Ok(tokio::net::UdpSocket::from_std(socket)?)
}

async fn serve_tcp(listener: tokio::net::TcpListener, node: &'static str) -> Result<()> {
    let mut connections = JoinSet::new();
    loop {
        let (mut stream, client) = listener.accept().await?;
        connections.spawn(async move {
            stream.write_all(format!("{node} {}\n", client.ip().to_canonical()).as_bytes()).await?;
            let (mut read, mut write) = stream.split();
            tokio::io::copy(&mut read, &mut write).await
        });
    }
}

async fn serve_udp(socket: tokio::net::UdpSocket, node: &'static str) -> Result<()> {
    let mut datagram = vec![0; 8_192];
    loop {
        let (length, client) = socket.recv_from(&mut datagram).await?;
        socket.send_to(format!("{node} {length}").as_bytes(), client).await?;
    }
}
