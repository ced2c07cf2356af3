//! Packet socket for hellos, ARP and NDP on one interface; frames come with the time at which the kernel received them.

use crate::kernel_features;
use crate::net::packet_socket::bpf::{
    ARP_REQUEST, COPY_TO_X, FRAGMENT_MASK, ICMP, ICMPV6, JUMP_IF_ANY_BIT, JUMP_IF_EQUAL,
    JUMP_IF_EQUAL_TO_X, JUMP_IF_GREATER, LOAD_HALF, LOAD_OCTET, LOAD_WORD, NEIGHBOR_ADVERTISEMENT,
    NEIGHBOR_SOLICITATION, PACKET_HOST, PACKET_MULTICAST, PACKET_TYPE, RETURN, SNAP_LEN, UDP,
    VLAN_ID_MASK, VLAN_TAG, VLAN_TAG_PRESENT,
};
use crate::net::packet_socket::{
    OpenPacketSocketError, PacketSocket, ReceiveFrameError, SendFrameError,
};
use crate::receive_time::RxClock;
use announcer_core::election::frame::headers::{HELLO_TTL, MULTICAST_GROUP, MULTICAST_MAC};
use announcer_core::fence::table::keepalive_frame;
use announcer_core::kernel_features::KernelFeature;
use announcer_core::model::arp_budget::Permit;
use announcer_core::model::hello::BootId;
use announcer_core::wire::echo::ECHO_TAG;
use announcer_core::wire::ethernet::EtherType;
use shared::clock::Clock;
use socket2::SockFilter;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use types::state_machine::Time;

/// Frames that are read at a time; a flood must not keep this node from sending hellos.
const MAX_FRAMES_PER_READ: usize = 4_096;

/// Kernel index of `lo`, in every network namespace.
const LOOPBACK_INDEX: u32 = 1;

/// A socket for one interface.
#[derive(Debug)]
pub(super) struct HelloSocket {
    socket: PacketSocket,
    index: u32,
    buffer: Vec<u8>,
    rx_clock: RxClock,
    port: u16,
    drops_requests: bool,
}

/// It is readable while a frame or an error is queued.
impl AsFd for HelloSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl AsRawFd for HelloSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.socket.as_raw_fd()
    }
}

impl HelloSocket {
    /// Opens a socket that receives hellos to `port`, ARP and NDP on the interface with the kernel's `index`.
    pub(super) fn open(index: u32, port: u16, clock: Clock) -> Result<Self, OpenPacketSocketError> {
        let socket = PacketSocket::listen(index, &bpf_program(port), &[MULTICAST_MAC])?;
        let buffer = vec![0; SNAP_LEN as usize];
        let rx_clock = RxClock::new(clock);
        Ok(Self { socket, index, buffer, rx_clock, port, drops_requests: false })
    }

    /// Sets whether the kernel drops the ordinary requests that other hosts send to all.
    pub(super) fn drop_requests(&mut self, drops_requests: bool) -> io::Result<()> {
        if drops_requests != self.drops_requests {
            let mut program = if drops_requests { Vec::from(request_filter()) } else { Vec::new() };
            program.extend(bpf_program(self.port));
            self.socket.set_filter(&program)?;
            self.drops_requests = drops_requests;
        }
        Ok(())
    }

    /// Passes each queued frame to `on_frame`, with its receive time. Returns whether the queue is empty.
    pub(super) fn receive_queued(
        &mut self,
        mut on_frame: impl FnMut(Time, &[u8]),
    ) -> Result<bool, ReceiveFrameError> {
        self.rx_clock.begin_batch();
        for _ in 0..MAX_FRAMES_PER_READ {
            let received = match self.socket.receive(&mut self.buffer) {
                Ok(Some(received)) => received,
                Ok(None) => {
                    self.rx_clock.end_batch();
                    return Ok(true);
                }
                // Reported once; frames from before the interface went down may still be queued.
                Err(ReceiveFrameError::InterfaceDown { .. }) => continue,
                Err(error) => return Err(error),
            };
            let received_at = self.rx_clock.rx_time(received.timestamp);
            on_frame(received_at, self.buffer.get(..received.length).unwrap_or_default());
        }
        Ok(false)
    }

    /// Opens the fence of the interface on a kernel that cannot see hellos leave.
    pub(super) fn keep_fence_open(&self, boot: BootId) -> Result<(), SendFrameError> {
        if !kernel_features::is_known_missing(KernelFeature::EgressHook) {
            return Ok(());
        }
        self.socket.send_on(LOOPBACK_INDEX, &keepalive_frame(boot, self.index))
    }

    /// Sends one Ethernet frame without blocking.
    pub(super) fn send(&self, frame: &[u8]) -> Result<(), SendFrameError> {
        self.socket.send(frame)
    }

    /// The same for ARP and NDP.
    pub(super) fn send_neighbor(&self, frame: &[u8], permit: Permit) -> Result<(), SendFrameError> {
        self.socket.send_neighbor(frame, permit)
    }
}

/// Returns instructions that drop ARP requests and neighbor solicitations to all hosts, except for probes and announcements.
fn request_filter() -> [SockFilter; 19] {
    // The last instruction drops the frame; a jump beyond it leads to the program for hellos.
    let instruction = SockFilter::new;
    [
        instruction(LOAD_WORD, 0, 0, PACKET_TYPE),
        instruction(JUMP_IF_EQUAL, 17, 0, PACKET_HOST),
        instruction(LOAD_HALF, 0, 0, 12),
        instruction(JUMP_IF_EQUAL, 8, 0, EtherType::IPV6.0.into()),
        instruction(JUMP_IF_EQUAL, 0, 14, EtherType::ARP.0.into()),
        // ARP: a request whose sender is neither 0.0.0.0 nor its target.
        instruction(LOAD_HALF, 0, 0, 20),
        instruction(JUMP_IF_EQUAL, 0, 12, ARP_REQUEST),
        instruction(LOAD_WORD, 0, 0, 28),
        instruction(JUMP_IF_EQUAL, 10, 0, 0),
        instruction(COPY_TO_X, 0, 0, 0),
        instruction(LOAD_WORD, 0, 0, 38),
        instruction(JUMP_IF_EQUAL_TO_X, 7, 6, 0),
        // IPv6: a solicitation with a source address.
        instruction(LOAD_OCTET, 0, 0, 20),
        instruction(JUMP_IF_EQUAL, 0, 5, ICMPV6),
        instruction(LOAD_OCTET, 0, 0, 54),
        instruction(JUMP_IF_EQUAL, 0, 3, NEIGHBOR_SOLICITATION),
        instruction(LOAD_WORD, 0, 0, 22),
        instruction(JUMP_IF_EQUAL, 1, 0, 0),
        instruction(RETURN, 0, 0, 0),
    ]
}

/// Returns the program for hellos to `port`.
///
/// Socket filter that lets only hellos, ARP, neighbor solicitations and advertisements, and replies to our pings pass, so that a
/// busy interface does not cost this thread any time.
///
/// A classic BPF program (<https://docs.kernel.org/networking/filter.html>). It drops frames to other hosts and
/// outgoing frames, and also those of a VLAN: they are received on the interface of the VLAN.
fn bpf_program(port: u16) -> [SockFilter; 32] {
    // A jump counts the instructions to skip; the last instruction drops the frame.
    let instruction = SockFilter::new;
    [
        instruction(LOAD_WORD, 0, 0, PACKET_TYPE),
        instruction(JUMP_IF_GREATER, 29, 0, PACKET_MULTICAST),
        instruction(LOAD_WORD, 0, 0, VLAN_TAG_PRESENT),
        instruction(JUMP_IF_EQUAL, 2, 0, 0),
        instruction(LOAD_WORD, 0, 0, VLAN_TAG),
        instruction(JUMP_IF_ANY_BIT, 25, 0, VLAN_ID_MASK),
        instruction(LOAD_HALF, 0, 0, 12),
        instruction(JUMP_IF_EQUAL, 22, 0, EtherType::ARP.0.into()),
        instruction(JUMP_IF_EQUAL, 14, 0, EtherType::IPV6.0.into()),
        instruction(JUMP_IF_EQUAL, 0, 21, EtherType::IPV4.0.into()),
        // IPv4: ICMP with the tag of our pings, behind a header without options.
        instruction(LOAD_OCTET, 0, 0, 23),
        instruction(JUMP_IF_EQUAL, 0, 2, ICMP),
        instruction(LOAD_WORD, 0, 0, 38),
        instruction(JUMP_IF_EQUAL, 16, 17, u32::from_be_bytes(ECHO_TAG)),
        // UDP: multicast group or the TTL of hellos, no fragment, the port.
        instruction(JUMP_IF_EQUAL, 0, 16, UDP),
        instruction(LOAD_WORD, 0, 0, 30),
        instruction(JUMP_IF_EQUAL, 2, 0, MULTICAST_GROUP.to_bits()),
        instruction(LOAD_OCTET, 0, 0, 22),
        instruction(JUMP_IF_EQUAL, 0, 12, HELLO_TTL.into()),
        instruction(LOAD_HALF, 0, 0, 20),
        instruction(JUMP_IF_ANY_BIT, 10, 0, FRAGMENT_MASK),
        instruction(LOAD_HALF, 0, 0, 36),
        instruction(JUMP_IF_EQUAL, 7, 8, port.into()),
        // IPv6: ICMPv6 directly behind the header, and the two message types or the tag.
        instruction(LOAD_OCTET, 0, 0, 20),
        instruction(JUMP_IF_EQUAL, 0, 6, ICMPV6),
        instruction(LOAD_OCTET, 0, 0, 54),
        instruction(JUMP_IF_EQUAL, 3, 0, NEIGHBOR_SOLICITATION),
        instruction(JUMP_IF_EQUAL, 2, 0, NEIGHBOR_ADVERTISEMENT),
        instruction(LOAD_WORD, 0, 0, 58),
        instruction(JUMP_IF_EQUAL, 0, 1, u32::from_be_bytes(ECHO_TAG)),
        instruction(RETURN, 0, 0, SNAP_LEN),
        instruction(RETURN, 0, 0, 0),
    ]
}
