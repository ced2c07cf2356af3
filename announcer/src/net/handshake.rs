//! A TCP handshake that is never completed: it shows whether a server listens, and the server
//! sees no connection.

use announcer_core::model::handshake::Handshake;
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, SockRef, Socket, Type};
use std::io;
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// Sends a SYN to `target`, and returns what has answered within `timeout`.
pub(crate) async fn attempt(target: SocketAddr, timeout: Duration) -> Handshake {
    match tokio::time::timeout(timeout, connect(target)).await {
        Ok(Ok(result)) => result,
        Ok(Err(error)) => {
            tracing::debug!(%target, %error, "cannot try a TCP handshake");
            Handshake::Unanswered
        }
        Err(_) => Handshake::Unanswered,
    }
}

async fn connect(target: SocketAddr) -> io::Result<Handshake> {
    let socket = Socket::new(Domain::for_address(target), Type::STREAM.nonblocking(), None)?;
    // The kernel then delays the last ACK of the handshake, and sends a reset in its place when
    // the socket is closed. Some servers log or block clients that connect and say nothing.
    socket.set_tcp_quickack(false)?;
    socket.set_linger(Some(Duration::ZERO))?;
    if target.is_ipv4() {
        setsockopt(&socket, sockopt::Ipv4RecvErr, &true)?;
    } else {
        setsockopt(&socket, sockopt::Ipv6RecvErr, &true)?;
    }
    if let Err(error) = socket.connect(&target.into())
        && error.raw_os_error() != Some(libc::EINPROGRESS)
    {
        return Err(error);
    }
    let stream = TcpStream::from_std(socket.into())?;
    stream.writable().await?;
    let Some(error) = stream.take_error()? else { return Ok(Handshake::Accepted) };
    // The "port unreachable" of a filter gives the same error as a reset.
    if error.kind() == io::ErrorKind::ConnectionRefused && !has_icmp_error(&stream) {
        return Ok(Handshake::Refused);
    }
    Ok(Handshake::Unanswered)
}

fn has_icmp_error(stream: &TcpStream) -> bool {
    let mut buffer = [MaybeUninit::uninit(); 1];
    SockRef::from(stream).recv_with_flags(&mut buffer, libc::MSG_ERRQUEUE).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpListener;

    const TIMEOUT: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn listening_port_accepts_and_closed_port_refuses() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(attempt(listener.local_addr().unwrap(), TIMEOUT).await, Handshake::Accepted);
        // Bound, so that no other test gets the port.
        let closed = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
        closed.bind(&SocketAddr::from(([127, 0, 0, 1], 0)).into()).unwrap();
        let address = closed.local_addr().unwrap().as_socket().unwrap();
        assert_eq!(attempt(address, TIMEOUT).await, Handshake::Refused);
    }
}
