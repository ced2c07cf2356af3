//! Sockets that receive BFD packets: one for each address family and port in use.

use crate::receive_time::RxClock;
use announcer_core::bfd::packet::{BfdPacket, DecodeBfdError, PACKET_LENGTH, SOURCE_PORTS, TTL};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sockopt};
use shared::clock::Clock;
use socket2::{Domain, Protocol, Socket, Type};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSliceMut};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::task::Poll;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::UdpSocket;
use types::state_machine::Time;

/// Delay before binding a port is retried.
const BIND_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of packets read at a time, so that a flood does not delay sending.
const MAX_BATCH: usize = 1_024;
/// Size of the receive buffer in bytes; larger than any BFD packet with authentication.
const RX_BUFFER_SIZE: usize = 128;

/// All receiving sockets.
pub(super) struct RxSockets {
    clock: Clock,
    open: BTreeMap<SocketAddr, RxSocket>,
    /// Time of the next attempt to bind missing ports.
    retry_at: Time,
    /// Ports that could not be bound; each is logged once.
    unbound: BTreeSet<SocketAddr>,
}

struct RxSocket {
    socket: UdpSocket,
    arrivals: RxClock,
}

/// A received packet.
pub(super) struct ReceivedPacket {
    /// Time of arrival.
    pub(super) at: Time,
    /// Source address.
    pub(super) from: SocketAddr,
    /// Local port.
    pub(super) port: u16,
    /// TTL or hop limit on arrival.
    pub(super) ttl: u8,
    /// The decoded packet.
    pub(super) packet: Result<BfdPacket, DecodeBfdError>,
}

impl RxSockets {
    pub(super) const fn new(clock: Clock) -> Self {
        Self { clock, open: BTreeMap::new(), retry_at: Time::START, unbound: BTreeSet::new() }
    }

    /// Opens and closes sockets so that packets of `peers` arrive; both sides of a session use the same port.
    pub(super) fn sync_sockets(&mut self, peers: impl Iterator<Item = SocketAddr>) {
        let needed: BTreeSet<_> =
            peers.map(|peer| (unspecified_ip(peer), peer.port()).into()).collect();
        self.open.retain(|address, _| needed.contains(address));
        self.unbound.retain(|address| needed.contains(address));
        let now = self.clock.now();
        for address in needed {
            let is_unbound = self.unbound.contains(&address);
            if self.open.contains_key(&address) || is_unbound && now < self.retry_at {
                continue;
            }
            match open_rx_socket(address) {
                Ok(socket) => {
                    let arrivals = RxClock::new(self.clock);
                    self.open.insert(address, RxSocket { socket, arrivals });
                    self.unbound.remove(&address);
                }
                Err(error) => {
                    self.retry_at = now + BIND_RETRY_DELAY;
                    if self.unbound.insert(address) {
                        tracing::error!(
                            %address,
                            %error,
                            "cannot bind BFD port, retrying; BFD is off until then (another BFD daemon on this host?)"
                        );
                    }
                }
            }
        }
    }

    /// Returns when [`RxSockets::sync_sockets`] has to be called again.
    pub(super) fn next_timeout(&self) -> Option<Time> {
        (!self.unbound.is_empty()).then_some(self.retry_at)
    }

    /// Waits until a socket is readable.
    pub(super) async fn wait(&self) {
        std::future::poll_fn(|context| {
            // All sockets must be polled, so that each of them can wake this task.
            let mut is_readable = false;
            for rx_socket in self.open.values() {
                is_readable |= rx_socket.socket.poll_recv_ready(context).is_ready();
            }
            if is_readable { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    /// Passes all waiting packets to `handle`.
    pub(super) fn receive_all(&mut self, mut handle: impl FnMut(ReceivedPacket)) {
        self.open.retain(|address, rx_socket| {
            match rx_socket.receive_all(address.port(), &mut handle) {
                Ok(()) => true,
                Err(error) => {
                    tracing::warn!(%address, %error, "BFD socket failed, reopening");
                    false
                }
            }
        });
    }
}

impl RxSocket {
    fn receive_all(
        &mut self,
        port: u16,
        handle: &mut impl FnMut(ReceivedPacket),
    ) -> io::Result<()> {
        self.arrivals.begin_batch();
        for _ in 0..MAX_BATCH {
            let mut buffer = [0; RX_BUFFER_SIZE];
            let read = || receive_datagram(&self.socket, &mut buffer);
            let datagram = match self.socket.try_io(Interest::READABLE, read) {
                Ok(datagram) => datagram,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.arrivals.end_batch();
                    return Ok(());
                }
                Err(error) => return Err(error),
            };
            let at = self.arrivals.rx_time(datagram.timestamp);
            let DatagramInfo { from: Some(from), ttl, length, .. } = datagram else { continue };
            let packet = BfdPacket::decode(buffer.get(..length).unwrap_or_default());
            handle(ReceivedPacket { at, from, port, ttl, packet });
        }
        Ok(())
    }
}

/// Metadata of a datagram.
struct DatagramInfo {
    from: Option<SocketAddr>,
    length: usize,
    ttl: u8,
    /// Receive timestamp of the kernel, as Unix time.
    timestamp: Option<Duration>,
}

fn receive_datagram(socket: &UdpSocket, buffer: &mut [u8]) -> io::Result<DatagramInfo> {
    let mut parts = [IoSliceMut::new(buffer)];
    let mut control = nix::cmsg_space!(libc::timespec, libc::c_int);
    let flags = MsgFlags::MSG_DONTWAIT;
    let message =
        recvmsg::<SockaddrStorage>(socket.as_raw_fd(), &mut parts, Some(&mut control), flags)?;
    let (mut ttl, mut timestamp) = (0, None);
    for control_message in message.cmsgs()? {
        match control_message {
            ControlMessageOwned::ScmTimestampns(time) => timestamp = Some(time.into()),
            ControlMessageOwned::Ipv4Ttl(left) | ControlMessageOwned::Ipv6HopLimit(left) => {
                ttl = u8::try_from(left).unwrap_or_default();
            }
            _ => {}
        }
    }
    let from = message.address.and_then(|from| {
        let v4 = from.as_sockaddr_in().map(|address| SocketAddr::from(*address));
        v4.or_else(|| from.as_sockaddr_in6().map(|address| SocketAddr::from(*address)))
    });
    Ok(DatagramInfo { from, length: message.bytes, ttl, timestamp })
}

/// Returns the unspecified address of the family of `peer`.
fn unspecified_ip(peer: SocketAddr) -> std::net::IpAddr {
    if peer.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() }
}

fn open_rx_socket(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    nix::sys::socket::setsockopt(&socket, sockopt::ReceiveTimestampns, &true)?;
    if address.is_ipv4() {
        nix::sys::socket::setsockopt(&socket, sockopt::Ipv4RecvTtl, &true)?;
    } else {
        socket.set_only_v6(true)?;
        nix::sys::socket::setsockopt(&socket, sockopt::Ipv6RecvHopLimit, &true)?;
    }
    socket.bind(&address.into())?;
    UdpSocket::from_std(socket.into())
}

/// Maximum number of source ports to try.
const MAX_PORT_ATTEMPTS: u16 = 64;
/// DSCP CS6, which routers prioritize as they do routing protocols (RFC 4594 section 3.2), as the value of the TOS
/// byte.
const TOS_CS6: u32 = 0xc0;

/// Sends from one address and one port of [`SOURCE_PORTS`], with a TTL of [`TTL`] (RFC 5881 sections 4 and 5).
#[derive(Debug)]
pub(super) struct TxSocket(Socket);

impl TxSocket {
    /// Binds a socket to `local`; `seed` selects the port at which the search for a free one starts.
    pub(super) fn open(local: SocketAddr, seed: u64) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(local), Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_nonblocking(true)?;
        if local.is_ipv4() {
            socket.set_ttl_v4(TTL.into())?;
            socket.set_tos_v4(TOS_CS6)?;
        } else {
            socket.set_unicast_hops_v6(TTL.into())?;
            socket.set_tclass_v6(TOS_CS6)?;
        }
        let first_port = SOURCE_PORTS.start() | u16::try_from(seed & 0x3fff).unwrap_or_default();
        let mut last_error = None;
        for port in (0..MAX_PORT_ATTEMPTS)
            .map(|step| first_port.checked_add(step).unwrap_or(*SOURCE_PORTS.start() + step))
        {
            let mut from = local;
            from.set_port(port);
            match socket.bind(&from.into()) {
                Ok(()) => return Ok(Self(socket)),
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => last_error = Some(error),
                Err(error) => return Err(error),
            }
        }
        Err(last_error.unwrap_or_else(|| io::ErrorKind::AddrInUse.into()))
    }

    /// Sends one packet; never waits.
    pub(super) fn send(&self, remote: SocketAddr, packet: &[u8; PACKET_LENGTH]) -> io::Result<()> {
        // A datagram is sent completely or not at all, so the number of bytes is not needed.
        self.0.send_to(packet, &remote.into()).map(drop)
    }
}
