//! A peer that misbehaves costs its own session, and nobody else's.

use super::fixture::{NODE, OURS, SOON, THEIRS, VIPS, one, told};
use announcer_core::bgp::message::KEEPALIVE;
use announcer_core::bgp::open::Open;
use announcer_core::model::bgp_peer::RouterId;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tests::l2_cluster::BareSegment;
use tests::lan::netns_socket::listen;
use tests::local::binary;
use tests::process::output;
use tests::routers::{Program, Router};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use types::address::Family;

/// Where the bad one is, and where the good one is.
const BAD: &str = "198.18.0.12";
const GOOD: &str = "198.18.0.13";
/// Octets of a flood: a hundred times what is ever buffered.
const FLOOD: usize = 32 << 20;

/// What a peer does in place of speaking BGP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProtocolViolation {
    /// It says something else.
    Garbage,
    /// It says that a message is longer than any may be.
    Oversize,
    /// It says half an OPEN, and falls silent.
    Half,
    /// It agrees, and then tells routes without end that make no sense.
    Flood,
    /// It agrees, and breaks the connection inside a message.
    Reset,
    /// It agrees, and falls silent.
    Silent,
}

const ALL: [ProtocolViolation; 6] = [
    ProtocolViolation::Garbage,
    ProtocolViolation::Oversize,
    ProtocolViolation::Half,
    ProtocolViolation::Flood,
    ProtocolViolation::Reset,
    ProtocolViolation::Silent,
];

/// An OPEN as a decent peer says it.
fn open() -> Vec<u8> {
    let open = Open {
        asn: THEIRS,
        hold_time: Duration::from_secs(3),
        router_id: RouterId(Ipv4Addr::new(10, 0, 0, 2)),
        families: [Family::V4].into(),
        capabilities: [].into(),
        roles: [].into(),
        graceful_restart: None,
    };
    open.encode()
}

/// Does it on `stream`; the connection is closed afterwards.
async fn misbehave(stream: &mut TcpStream, mischief: ProtocolViolation) -> Result<()> {
    let open = open();
    match mischief {
        ProtocolViolation::Garbage => {
            stream.write_all(b"GET / HTTP/1.1\r\nHost: 198.18.0.12\r\n\r\n").await?
        }
        ProtocolViolation::Oversize => {
            stream.write_all(&[[0xff; 16].as_slice(), &[0xff, 0xff, 2]].concat()).await?;
        }
        ProtocolViolation::Half => {
            stream.write_all(open.get(..20).context("an OPEN is longer")?).await?
        }
        ProtocolViolation::Flood | ProtocolViolation::Reset | ProtocolViolation::Silent => {
            stream.write_all(&[open.as_slice(), &KEEPALIVE].concat()).await?;
        }
    }
    match mischief {
        ProtocolViolation::Flood => {
            // Withdraws 10.0.0.0/8, over and over.
            let update = [[0xff; 16].as_slice(), &[0, 25, 2, 0, 2, 8, 10, 0, 0]].concat();
            let portion = update.repeat(1_000);
            for _ in 0..FLOOD / portion.len() {
                stream.write_all(&portion).await?;
            }
        }
        ProtocolViolation::Reset => {
            stream.write_all(&[0xff; 10]).await?;
            socket2::SockRef::from(&*stream).set_linger(Some(Duration::ZERO))?;
            return Ok(());
        }
        ProtocolViolation::Garbage
        | ProtocolViolation::Oversize
        | ProtocolViolation::Half
        | ProtocolViolation::Silent => {}
    }
    // Until the other side has had enough.
    let mut heard = Vec::new();
    drop(timeout(SOON, stream.read_to_end(&mut heard)).await);
    Ok(())
}

/// What `kube-vip bgp` says of `peer`.
async fn status(segment: &BareSegment, peer: &str) -> Result<Value> {
    let program = binary("kube-vip")?;
    let mut command = segment.on(NODE, &program.to_string_lossy());
    command.args(["bgp", "-o", "json"]);
    let answer: Value = serde_json::from_str(&output(command).await?)?;
    let peers = answer["peers"].as_array().context("no peers")?;
    peers.iter().find(|entry| entry["peer"] == peer).cloned().with_context(|| format!("no {peer}"))
}

#[tokio::test]
async fn malformed_peer_loses_only_its_own_session() -> Result<()> {
    let mut segment = BareSegment::make(3).await?;
    let vips: Vec<IpAddr> = VIPS.iter().filter_map(|vip| vip.parse().ok()).collect();
    segment.expose("web", &vips, &[NODE.to_owned()]).await?;
    let listener = listen(&segment, "n2", "0.0.0.0:179".parse()?)?;
    let terms = super::fixture::Terms::by(super::fixture::By::V4);
    let router =
        Router::start(Program::Bird, |program| segment.on("n3", program), &[terms.theirs]).await?;
    let peers = json!([{"address": BAD, "as": THEIRS.0}, {"address": GOOD, "as": THEIRS.0}]);
    let (own, peers) = (OURS.to_string(), peers.to_string());
    let settings = [
        ("vip_arp", "false"),
        ("vip_leaderelection", "false"),
        ("bgp_enable", "true"),
        ("bgp_as", own.as_str()),
        ("bgp_peers", peers.as_str()),
        // What is asked for is said all the same.
        ("vip_loglevel", "4"),
    ];
    segment.start_announcer(NODE, &settings)?;
    told(&router, VIPS[0], one).await?;
    for mischief in ALL {
        // It is given another chance each time.
        let (mut stream, _) = timeout(SOON, listener.accept()).await??;
        misbehave(&mut stream, mischief).await?;
        drop(stream);
        let good = status(&segment, GOOD).await?;
        ensure!(good["state"] == "Established", "{mischief:?}: {good}");
        ensure!(good["established"] == 1, "{mischief:?} has cost another session: {good}");
        one(&router.paths(VIPS[0].parse::<IpAddr>()?.into()).await?)?;
        ensure!(
            !status(&segment, BAD).await?["lastError"].is_null(),
            "{mischief:?} was not noticed"
        );
    }
    counted(&segment).await?;
    let announcer = segment.announcer(NODE)?;
    announcer.signal("USR1").await?;
    let route = |line: &str| (line.starts_with(VIPS[0]) && line.contains(GOOD)).then_some(());
    announcer.line(0, route, "what was told to whom", SOON).await
}

/// Looks at what is counted of the two peers.
async fn counted(segment: &BareSegment) -> Result<()> {
    let mut command = segment.on(NODE, "curl");
    command.args(["--silent", "--show-error", "--fail", "http://127.0.0.1:2112/metrics"]);
    let page = output(command).await?;
    let (good, bad) = (format!("peer=\"{GOOD}:179\""), format!("peer=\"{BAD}:179\""));
    for line in [
        format!("manager_bgp_session_info{{state=\"SESSION_STATE_ESTABLISHED\",{good}}} 1"),
        format!("bgp_sessions_established_total{{{good}}} 1"),
        format!("bgp_prefixes_advertised{{{good}}} 2"),
        format!("bgp_session_last_error_info{{error=\"hold timer expired\",{bad}}} 1"),
    ] {
        ensure!(page.contains(&format!("\nkube_vip_{line}\n")), "no {line} in:\n{page}");
    }
    Ok(())
}
