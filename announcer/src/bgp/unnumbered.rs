//! Finds the BGP peer on an interface with only link-local addresses (unnumbered BGP).
//!
//! Routers with unnumbered peers learn their neighbors from router advertisements and connect only to those. So this
//! node sends a router advertisement, too, with each attempt.

use announcer_core::model::arp_budget::{ArpBudget, Permit, Purpose};
use announcer_core::wire::ndp::{
    ALL_NODES, ALL_ROUTERS, ECHO_REQUEST, ROUTER_ADVERTISEMENT, ROUTER_SOLICITATION, SenderKind,
    classify_sender,
};
use nix::net::if_::if_nametoindex;
use shared::clock::Clock;
use socket2::{Domain, Protocol, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddrV6};
use std::os::fd::OwnedFd;
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::time::{sleep_until, timeout};
use types::address::Family;
use types::state_machine::Time;

/// Maximum wait for a router advertisement. After that any host that has answered is used: not every BGP speaker
/// sends them.
const ROUTER_WAIT: Duration = Duration::from_secs(1);
/// Size of the receive buffer in bytes; the rest of a message is not needed.
const RX_BUFFER_SIZE: usize = 64;

/// Returns the link-local address of the neighbor on `interface`, and the interface index.
///
/// # Errors
/// The interface does not exist or is down, or no neighbor answers.
pub(super) async fn discover_link_local_peer(
    interface: &str,
    budget: &ArpBudget,
    clock: Clock,
) -> io::Result<(Ipv6Addr, u32)> {
    let with_context =
        |error: io::Error| io::Error::new(error.kind(), format!("interface {interface}: {error}"));
    let index = interface_index(interface).map_err(with_context)?;
    let socket = open_icmp_socket(interface, index).map_err(with_context)?;
    solicit(&socket, index, budget, clock).await.map_err(with_context)?;
    let found = await_neighbor(&socket).await.map_err(with_context)?;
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

/// Asks routers and all other hosts to answer. A packet socket would have to choose the source
/// address itself.
async fn solicit(
    socket: &UdpSocket,
    index: u32,
    budget: &ArpBudget,
    clock: Clock,
) -> io::Result<()> {
    let budget = budget.on_interface(index);
    let ndp_messages: [(&[u8], _); 2] =
        [(&ROUTER_ADVERTISEMENT, ALL_NODES), (&ROUTER_SOLICITATION, ALL_ROUTERS)];
    for (message, to) in ndp_messages {
        let (permit, permitted_at) = await_permit(&budget, clock).await;
        socket.send_to(message, SocketAddrV6::new(to, 0, 0, permit.index())).await?;
        budget.mark_sent(permitted_at, clock.now());
    }
    socket.send_to(&ECHO_REQUEST, SocketAddrV6::new(ALL_NODES, 0, 0, index)).await?;
    Ok(())
}

/// The timeout of the connection attempt ends the wait.
async fn await_permit(budget: &ArpBudget, clock: Clock) -> (Permit, Time) {
    loop {
        let now = clock.now();
        match budget.take(now, Family::V6, Purpose::Check) {
            Ok(permit) => return (permit, now),
            Err(retry_at) => sleep_until(clock.instant(retry_at)).await,
        }
    }
}

async fn await_neighbor(socket: &UdpSocket) -> io::Result<Ipv6Addr> {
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
