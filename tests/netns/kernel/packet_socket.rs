//! What a packet socket that listens gets from the kernel, and what it leaves as it was.

use crate::kernel::arp_replies::{NODE_MAC, PEER_MAC, permit, socket};
use announcer::net::packet_socket::{
    PacketSocket, ReceiveFrameError, ReceivedFrame, SendFrameError,
};
use announcer_core::election::frame::headers::MULTICAST_MAC;
use announcer_core::wire::arp::ArpMessage;
use announcer_core::wire::ndp::unsolicited_advertisement;
use socket2::SockFilter;
use std::net::Ipv4Addr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tests::netns::{Namespace, Segment, eventually};
use types::address::{Family, MacAddress};

const VIP: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 7);

/// ARP, whole (BPF: the EtherType at octet 12).
fn arp_only() -> [SockFilter; 4] {
    [
        SockFilter::new(0x28, 0, 0, 12),
        SockFilter::new(0x15, 0, 1, 0x0806),
        SockFilter::new(0x06, 0, 0, 0xffff),
        SockFilter::new(0x06, 0, 0, 0),
    ]
}

fn listen(namespace: &Namespace, groups: &'static [MacAddress]) -> PacketSocket {
    let index = namespace.index("eth0");
    let opening =
        namespace.start(move || async move { PacketSocket::listen(index, &arp_only(), groups) });
    opening.finish().unwrap()
}

/// The next frame and what came with it.
fn next(socket: &PacketSocket) -> (Vec<u8>, ReceivedFrame) {
    let mut buffer = [0; 2_048];
    let arrival = eventually("a frame comes", || socket.receive(&mut buffer).unwrap());
    (buffer[..arrival.length].to_vec(), arrival)
}

fn announcement(mac: MacAddress) -> Vec<u8> {
    ArpMessage::gratuitous_request(VIP, mac).frame(MacAddress::BROADCAST).to_vec()
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap()
}

#[test]
fn frame_is_timestamped_on_arrival() {
    let segment = Segment::make();
    let listening = listen(&segment.node, &[]);
    let peer = socket(&segment.peer, "eth0");
    let before = now();
    peer.send(&announcement(PEER_MAC)).unwrap();
    let after = now();
    let (frame, arrival) = next(&listening);
    assert_eq!(frame, announcement(PEER_MAC));
    let stamp = arrival.timestamp.expect("the kernel stamps it");
    assert!(before <= stamp && stamp <= after, "{before:?} <= {stamp:?} <= {after:?}");
}

#[test]
fn own_frames_are_not_received() {
    let segment = Segment::make();
    let listening = listen(&segment.node, &[]);
    let (node, peer) = (socket(&segment.node, "eth0"), socket(&segment.peer, "eth0"));
    let permit = permit(segment.node.index("eth0"), Family::V4);
    listening.send_neighbor(&announcement(NODE_MAC), permit).unwrap();
    node.send(&announcement(NODE_MAC)).unwrap();
    peer.send(&announcement(PEER_MAC)).unwrap();
    assert_eq!(next(&listening).0, announcement(PEER_MAC));
    assert_eq!(listening.receive(&mut [0; 2_048]).unwrap(), None);
}

#[test]
fn arp_and_ndp_leave_only_with_a_permit_of_their_interface_and_family() {
    let segment = Segment::make();
    let (node, peer) = (listen(&segment.node, &[]), listen(&segment.peer, &[]));
    let index = segment.node.index("eth0");
    let arp = ArpMessage::probe(VIP, NODE_MAC).frame(MacAddress::BROADCAST).to_vec();
    let ndp = unsolicited_advertisement("fd00::7".parse().unwrap(), NODE_MAC).to_vec();
    for (frame, family, other) in [(arp, Family::V4, Family::V6), (ndp, Family::V6, Family::V4)] {
        node.send(&frame).unwrap_err();
        node.send_neighbor(&frame, permit(index, other)).unwrap_err();
        // As from a state machine that was never given the budget of its interface.
        node.send_neighbor(&frame, permit(0, family)).unwrap_err();
    }
    node.send_neighbor(&announcement(NODE_MAC), permit(index, Family::V4)).unwrap();
    assert_eq!(next(&peer).0, announcement(NODE_MAC));
}

#[test]
fn oversized_frame_is_truncated() {
    let segment = Segment::make();
    let listening = listen(&segment.node, &[]);
    let peer = socket(&segment.peer, "eth0");
    peer.send(&announcement(PEER_MAC)).unwrap();
    let mut buffer = [0; 20];
    let arrival = eventually("a frame comes", || listening.receive(&mut buffer).unwrap());
    assert_eq!((arrival.length, &buffer[..]), (20, &announcement(PEER_MAC)[..20]));
}

#[test]
fn link_down_is_reported_once_and_reception_resumes() {
    let segment = Segment::make();
    let listening = listen(&segment.node, &[]);
    let peer = socket(&segment.peer, "eth0");
    for _ in 0..2 {
        segment.node.ip("link set eth0 down");
        let told = listening.receive(&mut [0; 64]).unwrap_err();
        assert!(matches!(told, ReceiveFrameError::InterfaceDown { .. }), "{told}");
        assert_eq!(listening.receive(&mut [0; 64]).unwrap(), None, "told once");
        segment.node.ip("link set eth0 up");
        eventually("frames come again", || {
            // Nothing passes until both ends have carrier.
            let _ = peer.send(&announcement(PEER_MAC));
            listening.receive(&mut [0; 64]).unwrap()
        });
        while listening.receive(&mut [0; 64]).unwrap().is_some() {}
    }
}

#[test]
fn deleted_link_is_reported_once_and_fails_sends() {
    let segment = Segment::make();
    let listening = listen(&segment.node, &[MULTICAST_MAC]);
    let permit = permit(segment.node.index("eth0"), Family::V4);
    segment.node.ip("link delete eth0");
    let told = listening.receive(&mut [0; 64]).unwrap_err();
    assert!(matches!(told, ReceiveFrameError::InterfaceDown { .. }), "{told}");
    assert_eq!(listening.receive(&mut [0; 64]).unwrap(), None);
    let refused = listening.send_neighbor(&announcement(NODE_MAC), permit).unwrap_err();
    assert!(matches!(refused, SendFrameError::InterfaceGone { .. }), "{refused}");
}

#[test]
fn closing_socket_leaves_only_its_own_multicast_group() {
    let segment = Segment::make();
    let igmp = || {
        let mut command = segment.node.command("cat");
        let shown = command.arg("/proc/net/igmp").output().expect("ip netns exec runs");
        String::from_utf8(shown.stdout).unwrap()
    };
    let joined = || segment.node.ip("maddr show dev eth0").contains("01:00:5e:00:00:be");
    let before = igmp();
    let listening = listen(&segment.node, &[MULTICAST_MAC]);
    assert!(joined(), "the link takes frames to the group");
    assert_eq!(igmp(), before);
    drop(listening);
    // A child process of another test may have a copy of the socket until its exec.
    eventually("the link to leave the group", || (!joined()).then_some(()));
}
