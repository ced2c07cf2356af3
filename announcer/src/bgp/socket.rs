//! TCP sockets of BGP connections, with TCP MD5, TTL limits and source address.

use crate::bgp::socket_options;
use announcer_core::model::bgp_peer::PeerConfig;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use std::io;
use std::net::{IpAddr, SocketAddr};
use tokio::net::{TcpSocket, TcpStream};
use types::bgp::peer_options::PeerDistance;

/// DSCP CS6 for network control (RFC 4594 section 3.1), as the value of the TOS byte.
const TOS_CS6: u32 = 48 << 2;
/// Maximum TTL and hop limit.
pub(super) const MAX_TTL: u8 = 255;

/// Connects to the peer of `config` at `remote`. There is no timeout here. With a password the attempt never fails at a
/// closed port, because the remote kernel cannot sign the RST.
///
/// # Errors
/// Errors of the kernel, with the option that they are about.
pub(super) async fn connect(config: &PeerConfig, remote: SocketAddr) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(remote), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;
    set_ttl_and_tos(&socket, config, remote.ip())?;
    if let Some(password) = &config.options.password {
        socket_options::set_tcp_md5(&socket, remote.ip(), Some(password))
            .map_err(error_context("TCP MD5 password"))?;
    }
    bind_source(&socket, config, remote)?;
    let stream = TcpSocket::from_std_stream(socket.into()).connect(remote).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Returns the address from which [`connect`] would reach `remote`. Nothing is sent.
pub(super) fn source_address(config: &PeerConfig, remote: SocketAddr) -> io::Result<IpAddr> {
    let socket = Socket::new(Domain::for_address(remote), Type::DGRAM, None)?;
    bind_source(&socket, config, remote)?;
    socket.connect(&remote.into())?;
    Ok(std::net::UdpSocket::from(socket).local_addr()?.ip())
}

fn bind_source(socket: &Socket, config: &PeerConfig, remote: SocketAddr) -> io::Result<()> {
    if remote.is_ipv6() {
        socket_options::prefer_public_source(socket).map_err(error_context("source address"))?;
    }
    if let Some(interface) = &config.update_source.interface {
        socket
            .bind_device(Some(interface.as_bytes()))
            .map_err(error_context(&format!("source interface {interface}")))?;
    }
    if let Some(address) = config.update_source.address {
        socket
            .bind(&SocketAddr::new(address, 0).into())
            .map_err(error_context(&format!("source address {address}")))?;
    }
    Ok(())
}

/// Sets the options of an incoming connection of the peer of `config`.
///
/// # Errors
/// The kernel rejects an option, which is not expected.
pub(super) fn configure_incoming(
    stream: &TcpStream,
    config: &PeerConfig,
    peer: IpAddr,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    set_ttl_and_tos(&SockRef::from(stream), config, peer)
}

/// Sets the TTL of sent packets, the minimum TTL of received ones, and the DSCP value.
fn set_ttl_and_tos(socket: &Socket, config: &PeerConfig, peer: IpAddr) -> io::Result<()> {
    let ttl = match config.options.distance {
        // Within an AS the peer may be behind other routers (RFC 4271 section 5.1.3).
        PeerDistance::Direct if config.is_internal() => MAX_TTL,
        PeerDistance::Direct => 1,
        PeerDistance::Multihop(hops) => hops.max(1),
        PeerDistance::TtlSecurity(hops) => {
            socket_options::set_min_ttl(
                socket,
                peer,
                MAX_TTL.saturating_sub(hops.saturating_sub(1)),
            )?;
            MAX_TTL
        }
    };
    set_ttl(socket, peer, ttl)?;
    match peer {
        IpAddr::V4(_) => socket.set_tos_v4(TOS_CS6),
        IpAddr::V6(_) => socket.set_tclass_v6(TOS_CS6),
    }
}

/// Sets the TTL or hop limit of sent packets; `peer` selects the address family.
pub(super) fn set_ttl(socket: &Socket, peer: IpAddr, hops: u8) -> io::Result<()> {
    match peer {
        IpAddr::V4(_) => socket.set_ttl_v4(hops.into()),
        IpAddr::V6(_) => socket.set_unicast_hops_v6(hops.into()),
    }
}

/// Returns a function that adds the option to an error of the kernel.
fn error_context(option: &str) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{option}: {error}"))
}
