//! Looks for another BGP speaker on this host ([`announcer_core::bgp::other_speaker`]): among its sockets before each connection, and in
//! its packets afterwards.

use crate::bgp::session_request::{self, SessionRequests};
use crate::bgp::socket::source_address;
use crate::net::tcp_sockets;
use announcer_core::bgp::other_speaker::{
    ANSWER_TIME, Accepted, YIELD_TIME, has_session, is_to_router,
};
use announcer_core::model::bgp_peer::PeerConfig;
use socket2::{Domain, Protocol, SockFilter, Socket, Type};
use std::io;
use std::net::SocketAddr;
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, sleep_until};

// Instructions of classic BPF.
const SET_INDEX: u16 = 0x01;
const SET_INDEX_TO_IPV4_HEADER_LENGTH: u16 = 0xb1;
const LOAD_HALF_AT_INDEX: u16 = 0x48;
const JUMP_IF_EQUAL: u16 = 0x15;
const RETURN: u16 = 0x06;
/// The longest headers of IPv4, TCP and BGP.
const CAPTURE_LENGTH: u8 = 139;
const IPV6_HEADER_LENGTH: u8 = 40;
// Offsets in the TCP header.
const SOURCE_PORT: u32 = 0;
const DESTINATION_PORT: u32 = 2;
/// Only a packet socket for all protocols gets what this host sends.
const ETH_P_ALL: u16 = 3;

#[derive(Debug, thiserror::Error)]
#[error("another program on this node peers with this router")]
struct OtherSpeakerError;

/// Returns whether `error` is from [`OtherSpeaker::ensure_absent`].
pub(super) fn is_cause_of(error: &io::Error) -> bool {
    matches!(error.get_ref(), Some(inner) if inner.is::<OtherSpeakerError>())
}

/// When another speaker was last seen with one router. Clones share that.
#[derive(Debug, Clone, Default)]
pub(super) struct OtherSpeaker {
    seen_at: watch::Sender<Option<Instant>>,
    /// This router gets the control-plane address from this process.
    has_control_plane: bool,
}

impl OtherSpeaker {
    pub(super) fn new(has_control_plane: bool) -> Self {
        Self { has_control_plane, ..Self::default() }
    }

    pub(super) fn note_seen(&self) {
        self.seen_at.send_replace(Some(Instant::now()));
    }

    /// Fails if the `router` is left to another speaker.
    pub(super) async fn ensure_absent(
        &self,
        config: &PeerConfig,
        mut router: SocketAddr,
    ) -> io::Result<()> {
        router.set_port(config.options.port);
        match self.has_other_session(config, router).await {
            Ok(true) => self.note_seen(),
            Ok(false) => {}
            Err(error) => {
                tracing::debug!(%router, %error, "cannot look for BGP sessions of other programs")
            }
        }
        if self.seen_at.borrow().is_some_and(|seen_at| seen_at.elapsed() < YIELD_TIME) {
            return Err(io::Error::other(OtherSpeakerError));
        }
        Ok(())
    }

    async fn has_other_session(&self, config: &PeerConfig, router: SocketAddr) -> io::Result<bool> {
        let source = source_address(config, router)?;
        if self.has_control_plane && session_request::send(source, router).await {
            // The other speaker was this node's kube-vip process for Services, which now gives up its
            // session. Forget that it was seen, so that this process connects at once.
            self.seen_at.send_replace(None);
            return Ok(false);
        }
        let search =
            move || tcp_sockets::of_other_processes(|socket| is_to_router(socket, source, router));
        let before = spawn_blocking(search).await??;
        if before.is_empty() {
            return Ok(false);
        }
        sleep(ANSWER_TIME).await;
        Ok(has_session(&before, &spawn_blocking(search).await??))
    }

    /// Moves `watch` to our new connection from `local` to `router`, before that has sent anything.
    pub(super) fn watch_beside(
        &self,
        watch: &mut Option<AttemptWatch>,
        local: SocketAddr,
        router: SocketAddr,
    ) {
        // Keep a running capture going: the router may have closed our last connection because another
        // program tried to connect, and the capture waits for that program's next attempt.
        let capture_until = watch
            .take()
            .map_or_else(Instant::now, |last| last.packets.capture_end_without(local.port()));
        let requests = if self.has_control_plane {
            SessionRequests::default()
        } else {
            SessionRequests::listen(local.ip(), router)
        };
        let packets = PacketWatch {
            local,
            router,
            capture_until,
            last_accepted: None,
            answers: None,
            capture: None,
        };
        *watch = Some(AttemptWatch { requests, packets });
    }
}

/// Finds a program that wants the session which this process has.
#[derive(Debug)]
pub(super) struct AttemptWatch {
    requests: SessionRequests,
    packets: PacketWatch,
}

/// Waits until another program tries to start a session; forever without a `watch`. Cancellation safe.
pub(super) async fn wait_for_attempt(watch: &mut Option<AttemptWatch>) {
    let Some(watch) = watch else { return std::future::pending().await };
    tokio::select! {
        () = watch.requests.next() => {}
        // Watching packets fails without `CAP_NET_RAW`. Only session requests are noticed then.
        Ok(()) = watch.packets.wait_for_message() => {}
    }
}

/// Finds another BGP speaker on this host that the router refuses, and that therefore has no lasting socket.
/// A packet capture slows down every packet of the host. So the capture starts only after the router has
/// answered a connection that is not ours, and finds the speaker's second attempt.
#[derive(Debug)]
struct PacketWatch {
    local: SocketAddr,
    router: SocketAddr,
    capture_until: Instant,
    /// The last other connection, and the value of `capture_until` before it.
    last_accepted: Option<(Accepted, Instant)>,
    /// A raw socket that receives the router's answers to other connections. Neither it nor `capture` is a
    /// UDP socket, but both are read like one.
    answers: Option<UdpSocket>,
    capture: Option<UdpSocket>,
}

impl PacketWatch {
    /// Our own next connection looks like that of another program until its `port` is known.
    fn capture_end_without(&self, port: u16) -> Instant {
        match self.last_accepted {
            Some((accepted, before)) if accepted.local_port == port => before,
            _ => self.capture_until,
        }
    }

    async fn wait_for_message(&mut self) -> io::Result<()> {
        let mut buffer = [0; CAPTURE_LENGTH as usize];
        let mut answer = buffer;
        loop {
            if self.answers.is_none() {
                self.answers = Some(self.open_answers()?);
            }
            if self.capture.is_none() && Instant::now() < self.capture_until {
                self.capture = Some(self.open_capture()?);
            }
            tokio::select! {
                biased;
                segment = self.receive(self.answers.as_ref(), 0, &mut answer) => {
                    if let Some(accepted) = Accepted::parse(segment) {
                        self.last_accepted = Some((accepted, self.capture_until));
                        self.capture_until = Instant::now() + YIELD_TIME;
                    }
                }
                segment = self.receive(self.capture.as_ref(), IPV6_HEADER_LENGTH, &mut buffer) => {
                    if self.last_accepted.is_some_and(|(accepted, _)| accepted.is_opened_by(segment)) {
                        return Ok(());
                    }
                }
                () = sleep_until(self.capture_until), if self.capture.is_some() => self.capture = None,
            }
        }
    }

    fn open_answers(&self) -> io::Result<UdpSocket> {
        let (mut local, mut router) = (self.local, self.router);
        let socket =
            Socket::new(Domain::for_address(router), Type::RAW.nonblocking(), Some(Protocol::TCP))?;
        local.set_port(0);
        router.set_port(0);
        socket.bind(&local.into())?;
        socket.connect(&router.into())?;
        // A raw socket gets no IPv6 header.
        self.filter(socket, 0, SOURCE_PORT, DESTINATION_PORT)
    }

    fn open_capture(&self) -> io::Result<UdpSocket> {
        let all = Protocol::from(i32::from(ETH_P_ALL.to_be()));
        let socket = Socket::new(Domain::PACKET, Type::DGRAM.nonblocking(), Some(all))?;
        self.filter(socket, IPV6_HEADER_LENGTH, DESTINATION_PORT, SOURCE_PORT)
    }

    /// Lets only segments pass that have the port of the router, and not that of our connection, at these offsets.
    fn filter(
        &self,
        socket: Socket,
        ipv6_header_length: u8,
        router_port_at: u32,
        local_port_at: u32,
    ) -> io::Result<UdpSocket> {
        let find_tcp_header = if self.local.is_ipv4() {
            SockFilter::new(SET_INDEX_TO_IPV4_HEADER_LENGTH, 0, 0, 0)
        } else {
            SockFilter::new(SET_INDEX, 0, 0, ipv6_header_length.into())
        };
        socket.attach_filter(&[
            find_tcp_header,
            SockFilter::new(LOAD_HALF_AT_INDEX, 0, 0, router_port_at),
            SockFilter::new(JUMP_IF_EQUAL, 0, 3, self.router.port().into()),
            SockFilter::new(LOAD_HALF_AT_INDEX, 0, 0, local_port_at),
            SockFilter::new(JUMP_IF_EQUAL, 1, 0, self.local.port().into()),
            SockFilter::new(RETURN, 0, 0, CAPTURE_LENGTH.into()),
            SockFilter::new(RETURN, 0, 0, 0),
        ])?;
        let socket = std::net::UdpSocket::from(socket);
        // Discard what the socket has queued before the filter was attached: it may be of any connection.
        while socket.recv(&mut [0]).is_ok() {}
        UdpSocket::from_std(socket)
    }

    /// Waits for a packet, and returns its TCP segment; forever without a `socket`.
    async fn receive<'a>(
        &self,
        socket: Option<&UdpSocket>,
        ipv6_header_length: u8,
        buffer: &'a mut [u8],
    ) -> &'a [u8] {
        let Some(socket) = socket else { return std::future::pending().await };
        // An error reports one ICMP message.
        let length = socket.recv(buffer).await.unwrap_or(0);
        let start = match buffer.first() {
            Some(first) if self.local.is_ipv4() => (first & 0x0f) * 4,
            _ => ipv6_header_length,
        };
        buffer.get(usize::from(start)..length).unwrap_or_default()
    }
}
