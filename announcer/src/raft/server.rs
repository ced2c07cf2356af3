//! Accepts connections of other peers, and tells what else connects.

use crate::raft::member::Member;
use crate::raft::wire::{self, PREAMBLE, Stream};
use announcer_core::raft::Peer;
use shared::http_admin::AddressFilter;
use shared::tasks::AbortOnDrop;
use socket2::{Domain, Socket, Type};
use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use types::address::Host;

/// Limit of connections. One more replaces the oldest of the address that has the most, so a flood does not lock peers out.
const MAX_CONNECTIONS: usize = 64;
/// Time in which a new connection has to show that it is a peer's.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after which an unused connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Wait after a failure to listen or to accept.
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// First byte of a TLS handshake (RFC 8446 section 5.1).
const TLS_HANDSHAKE: u8 = 22;

/// Answers peers until it is dropped.
pub(super) async fn serve(member: Arc<Member>, is_vip: AddressFilter) {
    let local = &member.config.local;
    let listener = loop {
        match listen(local) {
            Ok(listener) => break listener,
            Err(error) => {
                let problem = format!("cannot listen on port {}: {error}", local.port);
                member.problems.report(&local.id.0, &problem);
                sleep(RETRY_DELAY).await;
            }
        }
    };
    member.problems.clear(&local.id.0);
    let mut connections: VecDeque<(IpAddr, AbortOnDrop<()>)> = VecDeque::new();
    loop {
        let Ok((stream, from)) = listener.accept().await else {
            sleep(RETRY_DELAY).await;
            continue;
        };
        // With a name it listens on all addresses. Peers never connect to a VIP, and its clients must not reach the record.
        if matches!(local.host, Host::Name(_))
            && stream.local_addr().is_ok_and(|own| is_vip(own.ip().to_canonical()))
        {
            continue;
        }
        connections.retain(|(_, task)| !task.is_finished());
        if connections.len() >= MAX_CONNECTIONS {
            let count = |ip: &IpAddr| connections.iter().filter(|(other, _)| other == ip).count();
            let oldest = connections.iter().enumerate().rev().max_by_key(|(_, (ip, _))| count(ip));
            connections.remove(oldest.map_or(0, |(index, _)| index));
        }
        let ip = from.ip().to_canonical();
        connections.push_back((
            ip,
            AbortOnDrop::spawn(
                "raft connection",
                serve_connection(Arc::clone(&member), stream, ip),
            ),
        ));
    }
}

/// Listens on the address of `local`. For a name it listens on all addresses: Debian resolves the own name to 127.0.1.1.
fn listen(local: &Peer) -> io::Result<TcpListener> {
    let listen_on = |ip: IpAddr| {
        let address = SocketAddr::new(ip, local.port);
        let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
        socket.set_reuse_address(true)?;
        if ip.is_ipv6() {
            socket.set_only_v6(false)?;
        }
        socket.bind(&address.into())?;
        socket.listen(128)?;
        TcpListener::from_std(socket.into())
    };
    match local.host {
        Host::Address(ip) => listen_on(ip),
        Host::Name(_) => listen_on(Ipv6Addr::UNSPECIFIED.into())
            .or_else(|_| listen_on(Ipv4Addr::UNSPECIFIED.into())),
    }
}

async fn serve_connection(member: Arc<Member>, stream: TcpStream, from: IpAddr) {
    let result: io::Result<()> = async {
        let mut stream = timeout(HANDSHAKE_TIMEOUT, accept(&member, stream)).await??;
        loop {
            let envelope = timeout(IDLE_TIMEOUT, wire::receive(&mut stream)).await??;
            let response = member.answer(envelope).await;
            timeout(IDLE_TIMEOUT, wire::send(&mut stream, &response)).await??;
        }
    }
    .await;
    if let Some(error) = result.err().filter(|error| error.kind() == io::ErrorKind::InvalidData) {
        member.problems.report(&from.to_string(), &error.to_string());
    }
}

/// Returns the stream behind TLS and the preamble.
async fn accept(member: &Member, tcp: TcpStream) -> io::Result<Stream> {
    let refuse = |why: &str| io::Error::new(io::ErrorKind::InvalidData, why);
    tcp.set_nodelay(true)?;
    let mut start = [u8::MAX; 2];
    if tcp.peek(&mut start).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let mut stream: Stream = match (start, &member.encryption) {
        // The raft library of kube-vip 0.x sends the type of a request, and a map in MessagePack.
        ([0..=4, 0x80..=0x8f], _) => {
            return Err(refuse(
                "it runs the original kube-vip 0.x, which elects an owner of the VIP by itself; \
                 stop it, or replace it by this version",
            ));
        }
        ([TLS_HANDSHAKE, _], Some(encryption)) => {
            let accepted = encryption.acceptor.accept(tcp).await;
            Box::new(
                accepted.map_err(|_| refuse("refused: its key is not the one in helloKeyFile"))?,
            )
        }
        ([TLS_HANDSHAKE, _], None) => {
            return Err(refuse("refused: it has a key, and this host has no helloKeyFile"));
        }
        (_, Some(_)) => {
            return Err(refuse("refused: it has no key; set helloKeyFile on that peer"));
        }
        (_, None) => Box::new(tcp),
    };
    let mut preamble = [0; PREAMBLE.len()];
    stream.read_exact(&mut preamble).await?;
    if preamble == *PREAMBLE {
        Ok(stream)
    } else {
        Err(refuse("refused: it speaks another protocol"))
    }
}
