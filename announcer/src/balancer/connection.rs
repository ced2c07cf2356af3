//! A client's TCP connection and the one to its backend.

use crate::balancer::listener::{KEEPALIVE, local_address};
use crate::balancer::pool::{Assignment, Ending};
use crate::balancer::relay::{Buffers, Endpoint, Progress, Relay};
use crate::net::send_queue::unacknowledged_bytes;
use announcer_core::balancer::ProxyProtocol;
use announcer_core::balancer::proxy_protocol::{ProxiedAddresses, header_v1, header_v2};
use nix::sys::epoll::EpollFlags;
use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{IpAddr, Shutdown, SocketAddr};
use std::time::Duration;
use types::state_machine::Time;

/// Time without progress after which a connection is reset whose backend has closed it, or of which one side has failed.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(30);
/// Age at which the socket to the backend gets keepalives. Most connections are gone by then, and save the system calls.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(1);

/// One of the two sockets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Backend,
}

/// What the worker has to do with a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    /// Wait for its next event.
    Wait,
    /// Run it again after the others.
    RunAgain,
    /// Connect to another backend.
    Retry,
    /// Close both sockets.
    Close,
    /// Reset both, so that nobody takes a broken stream for a complete one.
    Reset,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Nothing was passed on yet, so another backend can still be tried.
    Connecting {
        deadline: Time,
    },
    Established {
        has_keepalive: bool,
    },
    /// One side has failed. What it has sent before, such as an error page, waits in the kernel for the other side, and a reset
    /// would discard it.
    Failing {
        receiver: Side,
    },
}

/// The ACK of the first data on a socket. It is held back so that it can leave with the answer, which saves a packet. But a sender
/// with Nagle's algorithm waits for it before the second part of its message, so the worker sends it if no answer comes soon.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FirstAck {
    /// No data has come yet.
    NotDue,
    HeldBack,
    Sent,
}

impl FirstAck {
    /// Returns the state after data was read from the socket, or written to it.
    const fn after(self, has_read: bool, has_written: bool) -> Self {
        match self {
            Self::NotDue if has_read => Self::HeldBack,
            Self::HeldBack if has_written => Self::Sent,
            same => same,
        }
    }
}

/// A connection through the load balancer.
#[derive(Debug)]
pub(super) struct Connection {
    client: Endpoint,
    backend: Endpoint,
    to_backend: Relay,
    to_client: Relay,
    pub(super) assignment: Assignment,
    phase: Phase,
    client_ack: FirstAck,
    backend_ack: FirstAck,
    active_at: Time,
    /// Bytes in both send queues when a timeout was due last.
    queued: u32,
    /// It waits in the worker's queue of connections to run again.
    pub(super) is_queued: bool,
}

/// Begins to connect to the backend of `assignment`, or to another one where that fails at once.
pub(super) fn connect(assignment: &mut Assignment, now: Time) -> Option<Socket> {
    loop {
        match start_connecting(assignment.backend) {
            Ok(socket) => return Some(socket),
            Err(error) => tracing::debug!(backend = %assignment.backend, %error, "cannot connect"),
        }
        if !assignment.switch_to_next_backend(now) {
            return None;
        }
    }
}

fn start_connecting(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
    socket.set_tcp_nodelay(true)?;
    // The last ACK of the handshake leaves with the first data of the client, which has mostly arrived by then.
    socket.set_tcp_quickack(false)?;
    match socket.connect(&address.into()) {
        Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => Err(error),
        _ => Ok(socket),
    }
}

/// Returns whether `error` means that this host has no source port or file left, which says nothing about the backend.
pub(super) fn is_local_shortage(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EADDRNOTAVAIL | libc::EMFILE | libc::ENFILE))
}

/// Makes closing `socket` send a reset.
pub(super) fn reset_on_close(socket: &Socket) {
    // It fails for a socket that is closed already.
    let _ = socket.set_linger(Some(Duration::ZERO));
}

/// Returns the header of the PROXY protocol.
pub(super) fn proxy_header(version: ProxyProtocol, addresses: ProxiedAddresses) -> Vec<u8> {
    match version {
        ProxyProtocol::V1 => header_v1(addresses),
        ProxyProtocol::V2 => header_v2(addresses),
    }
}

impl Connection {
    pub(super) fn new(client: Endpoint, backend: Endpoint, assignment: Assignment) -> Self {
        let to_backend =
            assignment.settings.proxy_protocol.map_or_else(Relay::default, |version| {
                // Behind a redirect the socket has another port than the client has asked for.
                let port = assignment.pool.frontend.port;
                let asked =
                    local_address(&client.socket).map(|local| SocketAddr::new(local.ip(), port));
                Relay::with_header(proxy_header(
                    version,
                    asked.ok().map(|destination| (assignment.client, destination)),
                ))
            });
        let now = assignment.opened_at;
        Self {
            client,
            backend,
            to_backend,
            to_client: Relay::default(),
            phase: Phase::Connecting { deadline: now + assignment.settings.connect_timeout },
            assignment,
            client_ack: FirstAck::NotDue,
            backend_ack: FirstAck::NotDue,
            active_at: now,
            queued: 0,
            is_queued: false,
        }
    }

    pub(super) const fn endpoint(&mut self, side: Side) -> &mut Endpoint {
        match side {
            Side::Client => &mut self.client,
            Side::Backend => &mut self.backend,
        }
    }

    /// Goes on with the socket of the next attempt.
    pub(super) fn replace_backend(&mut self, now: Time, backend: Endpoint) {
        self.backend = backend;
        self.phase = Phase::Connecting { deadline: now + self.assignment.settings.connect_timeout };
    }

    /// Returns when the attempt to connect times out; `None` once it has succeeded.
    pub(super) const fn connect_deadline(&self) -> Option<Time> {
        match self.phase {
            Phase::Connecting { deadline } => Some(deadline),
            Phase::Established { .. } | Phase::Failing { .. } => None,
        }
    }

    /// Does what the readiness of both sockets allows.
    pub(super) fn run(&mut self, now: Time, buffers: &mut Buffers) -> Next {
        if let Phase::Failing { receiver } = self.phase {
            return self.reset_when_delivered(receiver);
        }
        if let Phase::Connecting { .. } = self.phase {
            if self.client.has_failed() {
                return Next::Reset;
            }
            if self.backend.has_failed() {
                return Next::Retry;
            }
            if !self.backend.ready.contains(EpollFlags::EPOLLOUT) {
                return Next::Wait;
            }
            self.phase = Phase::Established { has_keepalive: false };
            if self.to_backend.is_empty() && !self.client.ready.contains(EpollFlags::EPOLLIN) {
                // The backend may be the one that speaks first, and waits for that ACK.
                let _ = self.backend.socket.set_tcp_quickack(true);
            }
        }
        self.active_at = now;
        let Self { client, backend, to_backend, to_client, assignment, .. } = self;
        let splice = assignment.settings.splice;
        let before = [to_backend.progress, to_client.progress];
        let sent = to_backend.run(client, backend, buffers, splice);
        let received = to_client.run(backend, client, buffers, splice);
        assignment.count_bytes(sent, received);
        self.client_ack = self.client_ack.after(sent > 0, received > 0);
        self.backend_ack = self.backend_ack.after(received > 0, sent > 0);
        let after = [to_backend.progress, to_client.progress];
        let is_over =
            |sender: &Endpoint, its_data: Progress| sender.has_failed() && its_data.has_ended();
        if after == [Progress::Finished; 2] {
            return Next::Close;
        }
        let survivor = is_over(client, after[0]).then_some(Side::Backend);
        let survivor = survivor.or(is_over(backend, after[1]).then_some(Side::Client));
        for ((before, after), receiver) in before.into_iter().zip(after).zip([backend, client]) {
            if after == Progress::Finished && before != after {
                // A failure is reported by epoll, too.
                let _ = receiver.socket.shutdown(Shutdown::Write);
            }
        }
        if let Some(receiver) = survivor {
            self.phase = Phase::Failing { receiver };
            return self.reset_when_delivered(receiver);
        }
        if after.contains(&Progress::Yielded) { Next::RunAgain } else { Next::Wait }
    }

    /// Returns whether the first data of a side waits for its ACK.
    pub(super) fn holds_ack_back(&self) -> bool {
        [self.client_ack, self.backend_ack].contains(&FirstAck::HeldBack)
    }

    /// Sends the ACKs that are held back.
    pub(super) fn send_acks(&mut self) {
        for (ack, endpoint) in
            [(&mut self.client_ack, &self.client), (&mut self.backend_ack, &self.backend)]
        {
            if *ack == FirstAck::HeldBack {
                *ack = FirstAck::Sent;
                let _ = endpoint.socket.set_tcp_quickack(true);
            }
        }
    }

    fn reset_when_delivered(&mut self, receiver: Side) -> Next {
        let receiver = self.endpoint(receiver);
        let is_done = receiver.has_failed() || unacknowledged_bytes(&receiver.socket) == 0;
        if is_done { Next::Reset } else { Next::Wait }
    }

    /// Returns whether the kernel has delivered data since this was asked last. A slow reader causes an event only after hundreds
    /// of kilobytes.
    fn has_kernel_progressed(&mut self) -> bool {
        let queued = unacknowledged_bytes(&self.client.socket)
            .saturating_add(unacknowledged_bytes(&self.backend.socket));
        std::mem::replace(&mut self.queued, queued) != queued
    }

    /// Applies timeouts and drains.
    pub(super) fn check_timeouts(&mut self, now: Time) -> Next {
        match &mut self.phase {
            Phase::Connecting { .. } => return Next::Wait,
            Phase::Established { has_keepalive: has_keepalive @ false }
                if now.since(self.assignment.opened_at) >= KEEPALIVE_AFTER =>
            {
                *has_keepalive = true;
                let _ = self.backend.socket.set_tcp_keepalive(&KEEPALIVE);
            }
            Phase::Established { .. } => {}
            &mut Phase::Failing { receiver } => {
                if self.reset_when_delivered(receiver) == Next::Reset {
                    return Next::Reset;
                }
            }
        }
        let is_closing = self.to_client.progress.has_ended()
            || matches!(self.phase, Phase::Failing { .. })
            || self.client.has_failed()
            || self.backend.has_failed();
        let is_stuck = is_closing && now.since(self.active_at) >= CLOSING_TIMEOUT;
        if (is_stuck || self.assignment.is_idle(now, self.active_at))
            && self.has_kernel_progressed()
        {
            self.active_at = now;
        } else if is_stuck {
            // A client that reads the last data slowly still gets it from the kernel.
            return if self.to_client.progress == Progress::Finished {
                Next::Close
            } else {
                Next::Reset
            };
        }
        if self.assignment.is_idle(now, self.active_at) || self.assignment.is_drained(now) {
            self.assignment.ending.get_or_insert(Ending::Idle);
            let is_at_rest = self.to_backend.is_empty() && self.to_client.is_empty();
            return if is_at_rest { Next::Close } else { Next::Reset };
        }
        Next::Wait
    }

    /// Returns the address of this host that the client has connected to.
    pub(super) fn local_ip(&self) -> Option<IpAddr> {
        local_address(&self.client.socket).ok().map(|local| local.ip())
    }

    /// Lets the reset leave although this host has lost the address. Without it, a client that only waits would never learn
    /// that it has to connect again.
    pub(super) fn allow_foreign_source(&self) {
        // It needs CAP_NET_ADMIN, as a VIP does.
        let _ = self.client.socket.set_ip_transparent_v4(true);
    }

    /// Closes both sockets.
    pub(super) fn close(mut self, now: Time, reset: bool, buffers: &mut Buffers) {
        self.assignment.log_end(now, if reset { Ending::Reset } else { Ending::Closed });
        self.to_backend.discard(buffers);
        self.to_client.discard(buffers);
        if reset {
            reset_on_close(&self.client.socket);
            reset_on_close(&self.backend.socket);
        }
    }
}
