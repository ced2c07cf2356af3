//! Packet sockets: send and receive whole Ethernet frames on an interface (packet(7)).
//!
//! Frames are sent by a socket of type `SOCK_DGRAM`, for which the kernel builds the Ethernet header. With `SOCK_RAW` it
//! does not know where the network header begins on interfaces whose longest header is longer than 14 bytes: VLANs without
//! hardware offload, as in most virtual machines, and some drivers. nftables would then look for IP and ARP in the wrong
//! place, and the fence would never see a hello.
//!
//! ARP and NDP leave only through [`PacketSocket::send_neighbor`], which takes a permit of the
//! budget.
#![allow(
    unsafe_code,
    reason = "no safe crate builds the address of a packet socket, sets its options, reads the kernel's receive time, or waits for any descriptor"
)]

pub(crate) mod bpf;

use announcer_core::model::arp_budget::Permit;
use announcer_core::wire::ethernet::{self, EtherType};
use announcer_core::wire::ndp;
use socket2::{Domain, Protocol, SockAddr, SockAddrStorage, SockFilter, Socket, Type};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::time::Duration;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use types::address::{Family, MacAddress};

/// A socket that sends frames on one interface, and receives those that its filter accepts.
#[derive(Debug)]
pub struct PacketSocket {
    sender: Socket,
    /// Missing if the socket only sends.
    receiver: Option<Socket>,
    index: u32,
}

/// Error when a packet socket is opened.
#[derive(Debug, thiserror::Error)]
#[error("cannot open a packet socket for interface {index}{}", capability_hint(.source))]
pub struct OpenPacketSocketError {
    /// The kernel's interface index.
    pub index: u32,
    /// Error of the kernel.
    #[source]
    pub source: io::Error,
}

fn capability_hint(error: &io::Error) -> &'static str {
    if error.kind() == io::ErrorKind::PermissionDenied {
        "; the process needs CAP_NET_RAW"
    } else {
        ""
    }
}

/// Error when a frame is sent. All but [`SendFrameError::Refused`] are temporary: the caller sends again later.
#[derive(Debug, thiserror::Error)]
pub enum SendFrameError {
    /// The interface is down (ENETDOWN).
    #[error("interface {index} is down; retrying later")]
    InterfaceDown {
        /// The kernel's interface index.
        index: u32,
    },
    /// The frame was dropped on its way out, or the buffer of the socket is full (ENOBUFS, EAGAIN).
    #[error(
        "interface {index} dropped the frame: its queue is full, or a filter in tc or BPF drops it; retrying later"
    )]
    QueueFull {
        /// The kernel's interface index.
        index: u32,
    },
    /// The interface does not exist any more (ENXIO, ENODEV).
    #[error("interface {index} does not exist any more")]
    InterfaceGone {
        /// The kernel's interface index.
        index: u32,
    },
    /// Any other error.
    #[error("cannot send a frame of {length} bytes on interface {index}")]
    Refused {
        /// The kernel's interface index.
        index: u32,
        /// Length of the frame in bytes.
        length: usize,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
}

impl PacketSocket {
    /// Opens a socket that only sends, for the interface with the kernel's `index`.
    ///
    /// With protocol 0 and no binding the kernel never queues a frame on it, so it costs nothing on a busy interface.
    ///
    /// # Errors
    /// [`OpenPacketSocketError`], mostly because CAP_NET_RAW is missing.
    pub fn open(index: u32) -> Result<Self, OpenPacketSocketError> {
        let sender =
            open_socket(Type::DGRAM).map_err(|source| OpenPacketSocketError { index, source })?;
        Ok(Self { sender, receiver: None, index })
    }

    /// Opens a socket that also receives ARP replies, without their Ethernet header. The kernel shows it no other protocol.
    pub(crate) fn open_for_arp_replies(index: u32) -> Result<Self, OpenPacketSocketError> {
        let opened = Self::open(index)?;
        let set_up = || {
            opened.sender.attach_filter(&[
                SockFilter::new(bpf::LOAD_HALF, 0, 0, 6),
                SockFilter::new(bpf::JUMP_IF_EQUAL, 0, 1, libc::ARPOP_REPLY.into()),
                SockFilter::new(bpf::RETURN, 0, 0, bpf::SNAP_LEN),
                SockFilter::new(bpf::RETURN, 0, 0, 0),
            ])?;
            opened.sender.bind(&link_layer_address(index, EtherType::ARP, MacAddress::new([0; 6]))?)
        };
        set_up().map_err(|source| OpenPacketSocketError { index, source })?;
        Ok(opened)
    }

    /// Sends one Ethernet frame without blocking. Its source is the hardware address of the interface, whatever the frame
    /// says. ARP and NDP are refused.
    ///
    /// # Errors
    /// [`SendFrameError`]; the frame was not sent.
    pub fn send(&self, frame: &[u8]) -> Result<(), SendFrameError> {
        self.send_on(self.index, frame)
    }

    /// Like [`Self::send`], for one frame of ARP or NDP. It leaves on the interface of the
    /// `permit`.
    ///
    /// # Errors
    /// [`SendFrameError`]; the frame was not sent.
    pub fn send_neighbor(&self, frame: &[u8], permit: Permit) -> Result<(), SendFrameError> {
        self.transmit(permit.index(), frame, Some(permit))
    }

    /// Gives the frames that are sent this priority (`SO_PRIORITY`).
    pub(crate) fn with_priority(self, priority: u32) -> Result<Self, OpenPacketSocketError> {
        self.sender
            .set_priority(priority)
            .map_err(|source| OpenPacketSocketError { index: self.index, source })?;
        Ok(self)
    }

    /// Like [`Self::send`], on the interface with the kernel's `index`.
    pub(crate) fn send_on(&self, index: u32, frame: &[u8]) -> Result<(), SendFrameError> {
        self.transmit(index, frame, None)
    }

    fn transmit(
        &self,
        index: u32,
        frame: &[u8],
        permit: Option<Permit>,
    ) -> Result<(), SendFrameError> {
        let other_error = |source| SendFrameError::Refused { index, length: frame.len(), source };
        let (header, packet) = ethernet::Header::decode(frame)
            .map_err(|error| other_error(io::Error::other(error)))?;
        let budget_family = match header.ether_type {
            EtherType::ARP => Some(Family::V4),
            EtherType::IPV6 if ndp::is_ndp(packet) => Some(Family::V6),
            _ => None,
        };
        if budget_family != permit.map(|permit| permit.family()) {
            return Err(other_error(io::Error::other("the ARP budget has not permitted it")));
        }
        let address = link_layer_address(index, header.ether_type, header.destination)
            .map_err(other_error)?;
        // A frame is sent whole or not at all, so the returned length is not needed.
        let sent = self.sender.send_to(packet, &address).map(drop);
        sent.map_err(|error| match error.raw_os_error() {
            Some(libc::ENETDOWN) => SendFrameError::InterfaceDown { index },
            Some(libc::ENOBUFS | libc::EAGAIN) => SendFrameError::QueueFull { index },
            Some(libc::ENXIO | libc::ENODEV) => SendFrameError::InterfaceGone { index },
            _ => other_error(error),
        })
    }

    /// Replaces the filter of a socket that listens.
    pub(crate) fn set_filter(&self, filter: &[SockFilter]) -> io::Result<()> {
        self.readable_socket().attach_filter(filter)
    }

    /// The socket that receives, if there is one.
    fn readable_socket(&self) -> &Socket {
        self.receiver.as_ref().unwrap_or(&self.sender)
    }
}

impl AsFd for PacketSocket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.readable_socket().as_fd()
    }
}

impl AsRawFd for PacketSocket {
    fn as_raw_fd(&self) -> RawFd {
        self.readable_socket().as_raw_fd()
    }
}

/// Opens a packet socket that receives nothing until it is bound.
fn open_socket(kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::PACKET, kind, Some(Protocol::from(0)))?;
    socket.set_nonblocking(true)?;
    Ok(socket)
}

/// Builds the address of an interface, with the EtherType and the destination of a frame.
fn link_layer_address(
    index: u32,
    ether_type: ethernet::EtherType,
    destination: MacAddress,
) -> io::Result<SockAddr> {
    let number = i32::try_from(index).map_err(io::Error::other)?;
    let family = libc::sa_family_t::try_from(libc::AF_PACKET).map_err(io::Error::other)?;
    let length =
        libc::socklen_t::try_from(size_of::<libc::sockaddr_ll>()).map_err(io::Error::other)?;
    let mut storage = SockAddrStorage::zeroed();
    // SAFETY: `sockaddr_ll` is one of this platform's socket address types; all zeros is a valid value of it.
    let address = unsafe { storage.view_as::<libc::sockaddr_ll>() };
    address.sll_family = family;
    address.sll_protocol = ether_type.0.to_be();
    address.sll_ifindex = number;
    let octets = destination.octets();
    address.sll_halen = u8::try_from(octets.len()).map_err(io::Error::other)?;
    address.sll_addr.iter_mut().zip(octets).for_each(|(to, octet)| *to = octet);
    // SAFETY: the storage was filled as the `sockaddr_ll` that its family names, and the length is the size of that
    // type.
    Ok(unsafe { SockAddr::new(storage, length) })
}

/// `ETH_P_ALL`, which libc defines with another type.
const ETH_P_ALL: EtherType = EtherType(0x0003);
/// Receive buffer in bytes, enough for some thousand frames; more are dropped.
const RECEIVE_BUFFER: libc::c_int = 4 << 20;

/// A received frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReceivedFrame {
    /// Number of bytes in the buffer.
    pub length: usize,
    /// When the kernel received it, since 1970 by the wall clock.
    pub timestamp: Option<Duration>,
}

/// Error when a frame is received.
#[derive(Debug, thiserror::Error)]
pub enum ReceiveFrameError {
    /// The interface went down or was removed (ENETDOWN). Reported once; frames are received again when it is up.
    #[error("interface {index} is down or was removed")]
    InterfaceDown {
        /// The kernel's interface index.
        index: u32,
    },
    /// The socket has failed and cannot be used any more.
    #[error("cannot receive on interface {index}; reopening the socket")]
    Failed {
        /// The kernel's interface index.
        index: u32,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
}

impl PacketSocket {
    /// Opens a socket for the interface with the kernel's `index` that receives the frames which `filter` (a classic
    /// BPF program) accepts, also those to the multicast MAC addresses `groups`. The filter has to drop outgoing frames.
    ///
    /// # Errors
    /// [`OpenPacketSocketError`], mostly because CAP_NET_RAW is missing.
    pub fn listen(
        index: u32,
        filter: &[SockFilter],
        groups: &[MacAddress],
    ) -> Result<Self, OpenPacketSocketError> {
        let into_error = |source| OpenPacketSocketError { index, source };
        let receiver = open_socket(Type::RAW).map_err(into_error)?;
        let opened = Self { receiver: Some(receiver), ..Self::open(index)? };
        // Bound last, so that no frame is queued that has not passed the filter.
        let set_up = || {
            opened.readable_socket().attach_filter(filter)?;
            // Saves the kernel a copy of each sent packet since Linux 4.20; without it the filter drops them.
            drop(opened.set_option(libc::SOL_PACKET, libc::PACKET_IGNORE_OUTGOING, 1));
            opened.set_option(libc::SOL_SOCKET, libc::SO_TIMESTAMPNS, 1)?;
            groups.iter().try_for_each(|group| opened.join_group(*group))?;
            // Exceeding the system's limit requires CAP_NET_ADMIN.
            if opened.set_option(libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, RECEIVE_BUFFER).is_err() {
                opened.set_option(libc::SOL_SOCKET, libc::SO_RCVBUF, RECEIVE_BUFFER)?;
            }
            let all = link_layer_address(index, ETH_P_ALL, MacAddress::new([0; 6]))?;
            opened.readable_socket().bind(&all)
        };
        set_up().map_err(into_error)?;
        Ok(opened)
    }

    /// Registers the socket with the runtime of this task, for reading only: otherwise every sent frame would wake the
    /// task.
    ///
    /// # Errors
    /// The runtime cannot watch the socket.
    pub fn into_async_fd(self) -> io::Result<AsyncFd<Self>> {
        // SAFETY: this value owns its descriptor, never replaces it, and closes it on drop.
        unsafe { AsyncFd::register_with_interest(self, Interest::READABLE) }.map_err(Into::into)
    }

    /// Reads the next queued frame into `buffer`, cut to its size; `None` if none is queued.
    ///
    /// # Errors
    /// [`ReceiveFrameError`].
    pub fn receive(&self, buffer: &mut [u8]) -> Result<Option<ReceivedFrame>, ReceiveFrameError> {
        let index = self.index;
        match self.receive_message(buffer) {
            Ok(received) => Ok(Some(received)),
            Err(error) => match error.raw_os_error() {
                Some(libc::EAGAIN) => Ok(None),
                Some(libc::ENETDOWN) => Err(ReceiveFrameError::InterfaceDown { index }),
                _ => Err(ReceiveFrameError::Failed { index, source: error }),
            },
        }
    }

    fn receive_message(&self, buffer: &mut [u8]) -> io::Result<ReceivedFrame> {
        let mut iov = libc::iovec { iov_base: buffer.as_mut_ptr().cast(), iov_len: buffer.len() };
        let mut control = Control([0; CONTROL_LEN]);
        // SAFETY: all zeros is a valid value: no name, no parts, no control data.
        let mut message: libc::msghdr = unsafe { std::mem::zeroed() };
        message.msg_iov = &raw mut iov;
        message.msg_iovlen = 1;
        message.msg_control = control.0.as_mut_ptr().cast();
        message.msg_controllen = CONTROL_LEN;
        // SAFETY: the message points at `buffer` and `control`, which are as long as it says and outlive the call.
        let length = unsafe { libc::recvmsg(self.as_raw_fd(), &raw mut message, 0) };
        let length = usize::try_from(length).map_err(|_| io::Error::last_os_error())?;
        Ok(ReceivedFrame { length: length.min(buffer.len()), timestamp: timestamp(&message) })
    }

    /// Makes the interface receive frames to `group` while this socket is open.
    fn join_group(&self, group: MacAddress) -> io::Result<()> {
        let [a, b, c, d, e, f] = group.octets();
        let membership = libc::packet_mreq {
            mr_ifindex: libc::c_int::try_from(self.index).map_err(io::Error::other)?,
            mr_type: libc::c_ushort::try_from(libc::PACKET_MR_MULTICAST)
                .map_err(io::Error::other)?,
            mr_alen: 6,
            mr_address: [a, b, c, d, e, f, 0, 0],
        };
        self.set_option(libc::SOL_PACKET, libc::PACKET_ADD_MEMBERSHIP, membership)
    }

    fn set_option<T: Copy>(
        &self,
        level: libc::c_int,
        option: libc::c_int,
        value: T,
    ) -> io::Result<()> {
        let length = libc::socklen_t::try_from(size_of::<T>()).map_err(io::Error::other)?;
        // SAFETY: `value` is a plain value of the length that is given, and the kernel only reads it.
        let status = unsafe {
            libc::setsockopt(self.as_raw_fd(), level, option, (&raw const value).cast(), length)
        };
        if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    }
}

/// Size of the buffer for control data: the receive timestamp, and some space for other messages.
const CONTROL_LEN: usize = 128;

/// Control data has to be aligned like a `cmsghdr`.
#[repr(C, align(8))]
struct Control([u8; CONTROL_LEN]);

/// Returns the receive timestamp of a message.
fn timestamp(message: &libc::msghdr) -> Option<Duration> {
    // SAFETY: the kernel has filled the control data of `message`, which is still alive, and set its length; these
    // macros do not leave it.
    unsafe {
        let mut next = libc::CMSG_FIRSTHDR(message);
        while let Some(header) = next.as_ref() {
            if header.cmsg_level == libc::SOL_SOCKET && header.cmsg_type == libc::SCM_TIMESTAMPNS {
                let time = libc::CMSG_DATA(header).cast::<libc::timespec>().read_unaligned();
                let seconds = u64::try_from(time.tv_sec).ok()?;
                return Some(Duration::new(seconds, u32::try_from(time.tv_nsec).ok()?));
            }
            next = libc::CMSG_NXTHDR(message, header);
        }
    }
    None
}
