//! BFD between two kernels: with itself, with BIRD and with FRR, and what a broken path, a dead daemon and one that was
//! switched off look like.

use announcer::bfd::{self, BfdHandle, BfdMetrics, PathWatch};
use announcer_core::bfd::session::PathState;
use prometheus_client::registry::Registry;
use shared::clock::Clock;
use std::net::{SocketAddr, UdpSocket};
use std::num::NonZeroU8;
use std::process::Stdio;
use std::time::{Duration, Instant};
use tests::netns::{Capture, Namespace, Segment, WAIT_TIMEOUT};
use tests::process::{Running, output};
use tests::routers::start_frr;
use tests::scratch::ScratchFolder;
use tokio::process::Command;
use tokio::time::timeout;
use types::bgp::peer_options::{Bfd, PeerDistance};

/// A path breaks after half a second without a packet: a busy machine may keep a daemon waiting for shorter.
const FAST: Bfd = Bfd {
    transmit: Duration::from_millis(100),
    receive: Duration::from_millis(100),
    multiplier: NonZeroU8::new(5).unwrap(),
};
const NODE: &str = "192.0.2.1:0";
const PEER: &str = "192.0.2.2:0";
/// Longer than any hiccup of two programs that watch each other.
const WHILE: Duration = Duration::from_secs(5);

/// Two hosts with an address each.
fn segment() -> Segment {
    let segment = Segment::make();
    for (host, number) in [(&segment.node, 1), (&segment.peer, 2)] {
        host.ip(&format!("addr add 192.0.2.{number}/24 dev eth0"));
        host.ip(&format!("addr add 2001:db8::{number}/64 dev eth0"));
    }
    segment
}

fn detector(host: &Namespace) -> BfdHandle {
    let start = || async {
        let metrics = BfdMetrics::register(&mut Registry::default());
        bfd::start(Clock::start(), metrics).unwrap().0
    };
    host.start(start).finish()
}

fn watch(detector: &BfdHandle, from: &str, to: &str, distance: PeerDistance) -> PathWatch {
    detector.watch(from.parse().unwrap(), to.parse().unwrap(), distance, FAST)
}

async fn becomes(watched: &mut PathWatch) -> PathState {
    timeout(WAIT_TIMEOUT, watched.changed()).await.expect("the path becomes another")
}

/// Comes up, and stays so while nothing happens.
async fn comes_up_and_stays(watched: &mut PathWatch) {
    assert_eq!(becomes(watched).await, PathState::Up);
    let later = timeout(WHILE, watched.changed()).await;
    assert!(later.is_err(), "the path became {later:?} though nothing happened");
}

/// Waits until the path is broken, and tells how long that took.
async fn breaks(watched: &mut PathWatch, what: &str) {
    let begun = Instant::now();
    let path = becomes(watched).await;
    println!("{what}: noticed after {:?}", begun.elapsed());
    assert!(matches!(path, PathState::Down(_)), "{path:?}");
}

#[tokio::test]
async fn sessions_come_up_in_both_families_single_and_multihop() {
    let segment = segment();
    let (node, peer) = (detector(&segment.node), detector(&segment.peer));
    let scope =
        |host: &Namespace, number| format!("[fe80::ff:fe00:{number}%{}]:0", host.index("eth0"));
    let link_local = [&segment.node, &segment.peer].map(|host| [scope(host, 1), scope(host, 2)]);
    let [[own, other], [_, _]] = &link_local;
    let [_, [back, peers_own]] = &link_local;
    let paths = [
        (NODE, PEER, PEER, NODE, PeerDistance::Direct),
        (
            "[2001:db8::1]:0",
            "[2001:db8::2]:0",
            "[2001:db8::2]:0",
            "[2001:db8::1]:0",
            PeerDistance::Multihop(3),
        ),
        (own, other, peers_own, back, PeerDistance::Direct),
    ];
    let mut watched: Vec<_> = paths
        .into_iter()
        .flat_map(|(from, to, back_from, back_to, distance)| {
            [watch(&node, from, to, distance), watch(&peer, back_from, back_to, distance)]
        })
        .collect();
    for path in &mut watched {
        assert_eq!(becomes(path).await, PathState::Up);
    }
    segment.node.ip("link set eth0 down");
    for path in &mut watched {
        breaks(path, "a cable").await;
    }
}

#[tokio::test]
async fn removed_peer_is_notified_and_can_be_added_again() {
    let segment = segment();
    let (node, peer) = (detector(&segment.node), detector(&segment.peer));
    let mut theirs = watch(&peer, PEER, NODE, PeerDistance::Direct);
    for _ in 0..3 {
        let mut ours = watch(&node, NODE, PEER, PeerDistance::Direct);
        assert_eq!(
            (becomes(&mut ours).await, becomes(&mut theirs).await),
            (PathState::Up, PathState::Up)
        );
        drop(ours);
        assert_eq!(becomes(&mut theirs).await, PathState::Unknown);
    }
}

#[tokio::test]
async fn packets_use_one_high_source_port_and_maximum_ttl() {
    let segment = segment();
    let mut capture = Capture::start(&segment.peer, "eth0", "udp port 3784");
    let node = detector(&segment.node);
    let _watched = watch(&node, NODE, PEER, PeerDistance::Direct);
    let ports = [0, 1].map(|_| {
        let text = capture.expect().text;
        assert!(text.contains("ttl 255") && text.contains("tos 0xc0"), "{text}");
        let port = text.split("192.0.2.1.").nth(1).and_then(|rest| rest.split(' ').next());
        port.and_then(|port| port.parse::<u16>().ok()).unwrap_or_else(|| panic!("{text}"))
    });
    assert!(ports[0] >= 49152 && ports[0] == ports[1], "{ports:?}");
}

#[tokio::test]
async fn routed_packets_are_discarded() {
    let segment = segment();
    let node = detector(&segment.node);
    let mut watched = watch(&node, NODE, PEER, PeerDistance::Direct);
    // A peer that would come up at once, if its packets had all hops left.
    let peer = segment.peer.start(|| async {
        let socket = UdpSocket::bind("192.0.2.2:3784").unwrap();
        socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let mut heard = [0; 24];
        let node: SocketAddr = "192.0.2.1:3784".parse().unwrap();
        for hops in [254, 255] {
            socket.set_ttl(hops).unwrap();
            socket.recv(&mut heard).unwrap();
            let said = heard;
            // Its number becomes ours, and ours that of somebody else.
            heard[8..12].copy_from_slice(&said[4..8]);
            heard[4..8].copy_from_slice(&[0, 0, 0, 7]);
            heard[1] = 0x80;
            socket.send_to(&heard, node).unwrap();
            // What is new is said at once, so the next packet tells whether this one was heard.
            socket.recv(&mut heard).unwrap();
            assert_eq!(heard[1] >> 6 == 3, hops == 255, "{hops} hops left: {heard:?}");
        }
    });
    assert_eq!(becomes(&mut watched).await, PathState::Up);
    peer.finish();
}

/// A daemon in the peer's network, and its folder.
struct Router {
    daemon: Running,
    folder: ScratchFolder,
}

/// As root in here, so that it may write into its folder.
fn on(host: &Namespace, program: &str) -> Command {
    let mut command = Command::from(host.command(program));
    command.stdin(Stdio::null());
    command
}

fn bird(host: &Namespace) -> Router {
    let folder = ScratchFolder::new().unwrap();
    let config = "log stderr all; router id 192.0.2.2; protocol device {}
        protocol bfd watch { interface \"eth0\" { interval 100 ms; multiplier 5; }; neighbor 192.0.2.1 dev \"eth0\"; }";
    std::fs::write(folder.join("bird.conf"), config).unwrap();
    let mut command = on(host, "bird");
    command.arg("-f").arg("-c").arg(folder.join("bird.conf"));
    command.arg("-s").arg(folder.join("bird.ctl")).arg("-P").arg(folder.join("bird.pid"));
    let daemon = Running::start(command).expect("BIRD runs (Debian package bird2)");
    Router { daemon, folder }
}

#[tokio::test]
async fn session_with_bird_works_both_ways() {
    let segment = segment();
    let node = detector(&segment.node);
    let mut watched = watch(&node, NODE, PEER, PeerDistance::Direct);
    let mut bird = bird(&segment.peer);
    comes_up_and_stays(&mut watched).await;
    let mut command = on(&segment.peer, "birdc");
    command.arg("-s").arg(bird.folder.join("bird.ctl")).args(["show", "bfd", "sessions"]);
    let sessions = output(command).await.unwrap();
    assert!(sessions.contains("192.0.2.1") && sessions.contains("Up"), "{sessions}");
    bird.daemon.kill().await.unwrap();
    breaks(&mut watched, "a dead BIRD").await;
}

/// zebra knows the links, and bfdd watches.
fn frr(host: &Namespace) -> Router {
    let folder = ScratchFolder::new().unwrap();
    let config = "bfd\n peer 192.0.2.1 interface eth0\n  transmit-interval 100\n  receive-interval 100\n  detect-multiplier 5\n";
    let daemon = start_frr(|program| on(host, program), &folder, config, &["bfdd"]).unwrap();
    Router { daemon, folder }
}

#[tokio::test]
async fn session_with_frr_works_both_ways_and_can_be_shut_down() {
    let segment = segment();
    let node = detector(&segment.node);
    let mut watched = watch(&node, NODE, PEER, PeerDistance::Direct);
    let mut frr = frr(&segment.peer);
    comes_up_and_stays(&mut watched).await;
    let say = |lines: &[&str]| {
        let mut command = on(&segment.peer, "vtysh");
        command.arg("--vty_socket").arg(frr.folder.path());
        command.args(lines.iter().flat_map(|line| ["-c", line]));
        output(command)
    };
    let peers = say(&["show bfd peers json"]).await.unwrap();
    assert!(peers.contains(r#""status":"up""#), "{peers}");
    let peer = ["configure", "bfd", "peer 192.0.2.1 interface eth0"];
    say(&[&peer[..], &["shutdown"]].concat()).await.unwrap();
    assert_eq!(becomes(&mut watched).await, PathState::Unknown);
    say(&[&peer[..], &["no shutdown"]].concat()).await.unwrap();
    assert_eq!(becomes(&mut watched).await, PathState::Up);
    frr.daemon.kill().await.unwrap();
    breaks(&mut watched, "a dead FRR").await;
}
