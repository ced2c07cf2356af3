//! Packet socket for the messages of direct server return, and for the answers of other kernels. It passes host firewalls, and can send
//! with any source address.

use crate::net::packet_socket::bpf::{
    ICMPV6, JUMP_IF_ANY_BIT, JUMP_IF_EQUAL, JUMP_IF_GREATER, LOAD_HALF, LOAD_OCTET, LOAD_WORD,
    NEIGHBOR_ADVERTISEMENT, PACKET_MULTICAST, PACKET_TYPE, RETURN, SNAP_LEN, UDP, VLAN_ID_MASK,
    VLAN_TAG, VLAN_TAG_PRESENT,
};
use crate::net::packet_socket::{PacketSocket, ReceiveFrameError};
use announcer_core::dsr::message::{Key, Message};
use announcer_core::dsr::{Input, Output, Route};
use announcer_core::election::frame::headers::{MULTICAST_GROUP, MULTICAST_MAC};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::InterfaceInput;
use announcer_core::wire::arp::ArpMessage;
use announcer_core::wire::dsr;
use announcer_core::wire::ethernet::{EtherType, Header};
use announcer_core::wire::ndp::{self, NdpMessage};
use announcer_core::wire::udp;
use socket2::SockFilter;
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::task::{Context, Poll, ready};
use tokio::io::unix::AsyncFd;
use types::address::MacAddress;
use types::log_once::LogOnce;

/// Frames that are read at a time; a flood must not keep this node from sending.
const MAX_FRAMES_PER_READ: usize = 1_024;
const ARP_REPLY: u32 = 2;

/// The socket of one interface. After a failure it is opened again when it is next used.
pub(super) struct DsrSocket {
    interface: InterfaceName,
    port: u16,
    key: Option<Key>,
    index: u32,
    mac: Option<MacAddress>,
    ip: Ipv4Addr,
    socket: Option<AsyncFd<PacketSocket>>,
    /// The last read stopped before the queue was empty.
    has_more: bool,
    logged_errors: LogOnce<String>,
}

impl DsrSocket {
    pub(super) fn new(interface: InterfaceName, port: u16, key: Option<Key>) -> Self {
        let (ip, logged_errors) = (Ipv4Addr::UNSPECIFIED, LogOnce::new());
        Self {
            interface,
            port,
            key,
            index: 0,
            mac: None,
            ip,
            socket: None,
            has_more: false,
            logged_errors,
        }
    }

    pub(super) fn set_interface(&mut self, input: &InterfaceInput) {
        (self.mac, self.ip) = (input.state.mac, input.ip.unwrap_or(Ipv4Addr::UNSPECIFIED));
        if std::mem::replace(&mut self.index, input.index) != input.index {
            self.close();
        }
    }

    /// Ready when a frame or an error is queued.
    pub(super) fn poll_readable(&self, context: &mut Context<'_>) -> Poll<()> {
        let Some(socket) = &self.socket else { return Poll::Pending };
        if !self.has_more
            && let Ok(mut guard) = ready!(socket.poll_read_ready(context))
        {
            // Before the socket is read, so that frames which arrive meanwhile are reported again.
            guard.clear_ready();
        }
        Poll::Ready(())
    }

    /// Returns what the queued frames say.
    pub(super) fn receive(&mut self) -> Vec<Input> {
        self.open();
        let (mut buffer, mut inputs) = ([0; SNAP_LEN as usize], Vec::new());
        self.has_more = false;
        for _ in 0..MAX_FRAMES_PER_READ {
            match self.socket.as_ref().map(|socket| socket.get_ref().receive(&mut buffer)) {
                Some(Ok(Some(frame))) => {
                    inputs.extend(self.decode(buffer.get(..frame.length).unwrap_or_default()));
                }
                Some(Err(ReceiveFrameError::InterfaceDown { .. })) => {}
                Some(Err(ReceiveFrameError::Failed { .. })) => self.close(),
                Some(Ok(None)) | None => return inputs,
            }
        }
        self.has_more = true;
        inputs
    }

    /// Sends the frame of `output`. A failure is like a loss on the way.
    pub(super) fn send(&self, output: Output) {
        let (Some(socket), Some(frame)) = (&self.socket, self.encode(&output)) else { return };
        let sent = match output {
            Output::AskKernel { permit, .. } => socket.get_ref().send_neighbor(&frame, permit),
            _ => socket.get_ref().send(&frame),
        };
        if let Err(error) = sent {
            tracing::debug!(interface = %self.interface, %error, "failed to send DSR message");
        }
    }

    fn open(&mut self) {
        if self.socket.is_some() {
            return;
        }
        let opened = PacketSocket::listen(self.index, &bpf_program(self.port), &[MULTICAST_MAC]);
        let opened = opened.map_err(io::Error::other).and_then(PacketSocket::into_async_fd);
        for error in self.logged_errors.update(opened.as_ref().err().map(ToString::to_string)) {
            tracing::error!(interface = %self.interface, %error, "cannot open packet socket for direct server return, retrying");
        }
        self.socket = opened.ok();
    }

    /// The kernel takes tens of milliseconds for it, which other interfaces must not wait for.
    fn close(&mut self) {
        if let Some(socket) = self.socket.take().map(AsyncFd::into_inner) {
            tokio::task::spawn_blocking(|| drop(socket));
        }
    }

    fn encode(&self, output: &Output) -> Option<Vec<u8>> {
        let source = self.mac?;
        let (message, route) = match output {
            Output::Send(message, route) => (message, *route),
            Output::AskKernel { ip: IpAddr::V4(ip), mac, .. } => {
                return Some(ArpMessage::probe(*ip, source).frame(*mac).to_vec());
            }
            Output::AskKernel { ip: IpAddr::V6(ip), mac, .. } => {
                return Some(ndp::probe(*ip, source, Some(*mac)));
            }
            Output::CheckProxy(..) => return None,
        };
        let (destination, from, to) = match route {
            Route::All => (MULTICAST_MAC, self.ip.into(), MULTICAST_GROUP.into()),
            Route::To(mac) => (mac, self.ip.into(), MULTICAST_GROUP.into()),
            Route::Probe { mac, source, destination } => (mac, source, destination),
        };
        let payload = message.encode(self.key.as_ref());
        let (ether_type, packet) =
            udp::encode((from, self.port).into(), (to, self.port).into(), dsr::TTL, &payload)?;
        Some([Header { destination, source, ether_type }.encode().as_slice(), &packet].concat())
    }

    fn decode(&self, frame: &[u8]) -> Option<Input> {
        let (Header { source, ether_type, .. }, packet) = Header::decode(frame).ok()?;
        if let Some(payload) = udp::payload(ether_type, packet, self.port) {
            // The election has logged a key that differs.
            let message = Message::decode(payload, self.key.as_ref()).ok()?;
            return Some(Input::MessageReceived(message, source));
        }
        if ether_type == EtherType::ARP {
            return Some(Input::NeighborReceived(
                ArpMessage::decode(packet).ok()?.sender_ip.into(),
            ));
        }
        match NdpMessage::decode(packet).ok()? {
            NdpMessage::Advertisement(answer) => {
                Some(Input::NeighborReceived(answer.target.into()))
            }
            NdpMessage::Solicitation(_) => None,
        }
    }
}

impl Drop for DsrSocket {
    fn drop(&mut self) {
        self.close();
    }
}

/// Returns a classic BPF program that lets datagrams to `port` with the TTL of messages pass, ARP replies and neighbor advertisements;
/// not those for other hosts or of a VLAN.
fn bpf_program(port: u16) -> [SockFilter; 27] {
    // A jump counts the instructions to skip; the last instruction drops the frame, the one before it accepts.
    let instruction = SockFilter::new;
    [
        instruction(LOAD_WORD, 0, 0, PACKET_TYPE),
        instruction(JUMP_IF_GREATER, 24, 0, PACKET_MULTICAST),
        instruction(LOAD_WORD, 0, 0, VLAN_TAG_PRESENT),
        instruction(JUMP_IF_EQUAL, 2, 0, 0),
        instruction(LOAD_WORD, 0, 0, VLAN_TAG),
        instruction(JUMP_IF_ANY_BIT, 20, 0, VLAN_ID_MASK),
        instruction(LOAD_HALF, 0, 0, 12),
        instruction(JUMP_IF_EQUAL, 0, 4, EtherType::IPV4.0.into()),
        // IPv4: TTL and protocol, and the port behind a header without options.
        instruction(LOAD_HALF, 0, 0, 22),
        instruction(JUMP_IF_EQUAL, 0, 16, u32::from(dsr::TTL) << 8 | UDP),
        instruction(LOAD_HALF, 0, 0, 36),
        instruction(JUMP_IF_EQUAL, 13, 14, port.into()),
        instruction(JUMP_IF_EQUAL, 0, 2, EtherType::ARP.0.into()),
        instruction(LOAD_HALF, 0, 0, 20),
        instruction(JUMP_IF_EQUAL, 10, 11, ARP_REPLY),
        instruction(JUMP_IF_EQUAL, 0, 10, EtherType::IPV6.0.into()),
        // IPv6: hop limit, next header, and the port or the type.
        instruction(LOAD_OCTET, 0, 0, 21),
        instruction(JUMP_IF_EQUAL, 0, 8, dsr::TTL.into()),
        instruction(LOAD_OCTET, 0, 0, 20),
        instruction(JUMP_IF_EQUAL, 0, 2, UDP),
        instruction(LOAD_HALF, 0, 0, 56),
        instruction(JUMP_IF_EQUAL, 3, 4, port.into()),
        instruction(JUMP_IF_EQUAL, 0, 3, ICMPV6),
        instruction(LOAD_OCTET, 0, 0, 54),
        instruction(JUMP_IF_EQUAL, 0, 1, NEIGHBOR_ADVERTISEMENT),
        instruction(RETURN, 0, 0, SNAP_LEN),
        instruction(RETURN, 0, 0, 0),
    ]
}
