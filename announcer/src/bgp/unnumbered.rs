//! Finds the BGP peer on an interface with only link-local addresses (unnumbered BGP).
//!
//! Routers with unnumbered peers learn their neighbors from router advertisements and connect only to those. So this
//! node sends a router advertisement, too, with each attempt.

use announcer_core::wire::ndp::{
    ALL_NODES, ALL_ROUTERS, ECHO_REQUEST, ROUTER_ADVERTISEMENT, ROUTER_SOLICITATION, SenderKind,
    classify_sender,
};
use nix::net::if_::if_nametoindex;
use socket2::{Domain, Protocol, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddrV6};
use std::os::fd::OwnedFd;
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::time::timeout;

/// Maximum wait for a router advertisement. After that any host that has answered is used: not every BGP speaker
/// sends them.
const ROUTER_WAIT: Duration = Duration::from_secs(1);
/// Size of the receive buffer in bytes; the rest of a message is not needed.
const RX_BUFFER_SIZE: usize = 64;

/// Returns the link-local address of the neighbor on `interface`, and the interface index.
///
/// # Errors
/// The interface does not exist or is down, or no neighbor answers.
pub(super) async fn discover_link_local_peer(interface: &str) -> io::Result<(Ipv6Addr, u32)> {
    let with_context =
        |error: io::Error| io::Error::new(error.kind(), format!("interface {interface}: {error}"));
    let index = interface_index(interface).map_err(with_context)?;
    let socket = open_icmp_socket(interface, index).map_err(with_context)?;
    let found = solicit(&socket, index).await.map_err(with_context)?;
    Ok((found, index))
}

/// Returns the index of `interface`.
///
/// # Errors
/// The interface does not exist.
pub(super) fn interface_index(interface: &str) -> io::Result<u32> {
    Ok(if_nametoindex(interface)?)
}

/// Opens a raw ICMPv6 socket on one interface. It is wrapped as a UDP socket, which sends and receives in the same way.
fn open_icmp_socket(interface: &str, index: u32) -> io::Result<UdpSocket> {
    let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
    socket.bind_device(Some(interface.as_bytes()))?;
    socket.set_multicast_if_v6(index)?;
    // Receivers drop messages with a lower hop limit, which came through a router (RFC 4861 section 6.1).
    socket.set_multicast_hops_v6(255)?;
    socket.set_multicast_loop_v6(false)?;
    socket.set_nonblocking(true)?;
    UdpSocket::from_std(OwnedFd::from(socket).into())
}

async fn solicit(socket: &UdpSocket, index: u32) -> io::Result<Ipv6Addr> {
    let solicitations: [(&[u8], _); 3] = [
        (&ROUTER_ADVERTISEMENT, ALL_NODES),
        (&ROUTER_SOLICITATION, ALL_ROUTERS),
        (&ECHO_REQUEST, ALL_NODES),
    ];
    for (solicitation, to) in solicitations {
        socket.send_to(solicitation, SocketAddrV6::new(to, 0, 0, index)).await?;
    }
    let mut node = None;
    let router = async {
        loop {
            match receive(socket).await? {
                (SenderKind::Router, ip) => return io::Result::Ok(ip),
                (SenderKind::Node, ip) => node = node.or(Some(ip)),
            }
        }
    };
    match timeout(ROUTER_WAIT, router).await {
        Ok(router) => router,
        Err(_) => node.ok_or_else(|| io::Error::other("no neighbor answers")),
    }
}

/// Receives the next answer and its link-local source address.
async fn receive(socket: &UdpSocket) -> io::Result<(SenderKind, Ipv6Addr)> {
    let mut message = [0; RX_BUFFER_SIZE];
    loop {
        let (length, from) = socket.recv_from(&mut message).await?;
        let message = message.get(..length).unwrap_or_default();
        if let (Some(sender), IpAddr::V6(ip)) = (classify_sender(message), from.ip())
            && ip.is_unicast_link_local()
        {
            return Ok((sender, ip));
        }
    }
}
