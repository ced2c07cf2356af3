//! BFD (RFC 5880): detects within milliseconds that a BGP peer is unreachable. All sessions run on one thread, which
//! does nothing else.
//!
//! ```text
//!   BGP sessions ------ session requests -----> BfdSession per path <---- UDP ports 3784, 4784
//!         ^                                          |    |
//!         +------------- state of the path ----------+    +------------> UDP, each from its own port
//! ```

pub mod socket;

use crate::bfd::socket::{ReceivedPacket, RxSockets, TxSocket};
use crate::timer::OneShotTimer;
use announcer_core::bfd::packet::{BfdPacket, Discriminator, MULTIHOP_PORT, SINGLE_HOP_PORT, TTL};
use announcer_core::bfd::session::{BfdFsm, BfdInput, BfdOutput, PathState};
use anyhow::Context;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use shared::clock::Clock;
use shared::tasks::{ThreadEnd, spawn_thread};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::net::{SocketAddr, SocketAddrV6};
use std::num::NonZeroU32;
use std::time::Duration;
use tokio::sync::watch;
use types::bgp::peer_options::{Bfd, PeerDistance};
use types::state_machine::{StateMachine, Time};

/// Handle of the BFD thread. The thread ends when all clones and all path watches are dropped.
#[derive(Debug, Clone)]
pub struct BfdHandle {
    requests_tx: watch::Sender<SessionRequests>,
}

/// State of one path. Dropping it ends the BFD session, which tells the peer that it is administratively down.
#[derive(Debug)]
pub struct PathWatch {
    addresses: PathAddresses,
    path_rx: watch::Receiver<PathState>,
    requests_tx: watch::Sender<SessionRequests>,
}

/// The two addresses of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PathAddresses {
    /// Local address, with port 0.
    local: SocketAddr,
    /// Address of the peer, with the port on which both sides listen.
    remote: SocketAddr,
}

#[derive(Debug, Clone)]
struct SessionRequest {
    config: Bfd,
    /// Minimum TTL or hop limit of received packets.
    min_ttl: u8,
    path_tx: watch::Sender<PathState>,
}

type SessionRequests = BTreeMap<PathAddresses, SessionRequest>;

/// Starts the BFD thread. The receiver completes when the thread ends, or fails if the thread panics.
///
/// # Errors
/// The thread cannot be started.
pub fn start(clock: Clock, metrics: BfdMetrics) -> anyhow::Result<(BfdHandle, ThreadEnd<()>)> {
    let (requests_tx, requests_rx) = watch::channel(SessionRequests::new());
    let ended_rx = start_thread(clock, metrics, requests_rx)?;
    Ok((BfdHandle { requests_tx }, ended_rx))
}

/// Like [`start`], but the returned task starts the thread when the first path is watched, and ends with it.
pub(crate) fn start_on_demand(
    clock: Clock,
    metrics: BfdMetrics,
) -> (BfdHandle, impl Future<Output = anyhow::Result<()>> + Send) {
    let (requests_tx, requests_rx) = watch::channel(SessionRequests::new());
    (BfdHandle { requests_tx }, run_from_first_request(clock, metrics, requests_rx))
}

async fn run_from_first_request(
    clock: Clock,
    metrics: BfdMetrics,
    mut requests_rx: watch::Receiver<SessionRequests>,
) -> anyhow::Result<()> {
    if requests_rx.changed().await.is_err() {
        return Ok(());
    }
    // The thread has not seen this request yet.
    requests_rx.mark_changed();
    let ended_rx = start_thread(clock, metrics, requests_rx)?;
    ended_rx.await.context("its thread has panicked")
}

fn start_thread(
    clock: Clock,
    metrics: BfdMetrics,
    requests_rx: watch::Receiver<SessionRequests>,
) -> anyhow::Result<ThreadEnd<()>> {
    spawn_thread("bfd", move || BfdThread::new(clock, metrics).run(requests_rx))
        .context("cannot start the BFD thread")
}

impl BfdHandle {
    /// Starts a BFD session for the path between the two addresses of a connection; their ports do not matter. A second
    /// call for the same path replaces the first.
    #[must_use]
    pub fn watch(
        &self,
        local: SocketAddr,
        remote: SocketAddr,
        distance: PeerDistance,
        config: Bfd,
    ) -> PathWatch {
        let (port, min_ttl) = port_and_min_ttl(distance);
        let addresses =
            PathAddresses { local: with_port(local, 0), remote: with_port(remote, port) };
        let (path_tx, path_rx) = watch::channel(PathState::Unknown);
        let request = SessionRequest { config, min_ttl, path_tx };
        self.requests_tx.send_modify(|requests| drop(requests.insert(addresses, request)));
        PathWatch { addresses, path_rx, requests_tx: self.requests_tx.clone() }
    }
}

impl PathWatch {
    /// Waits for a change of the path and returns its state. Cancellation safe. A path that goes down and up again
    /// between two calls may go unnoticed.
    pub async fn changed(&mut self) -> PathState {
        if self.path_rx.changed().await.is_err() {
            // The thread has failed, which its starter learns from the receiver of `start`.
            std::future::pending::<()>().await;
        }
        *self.path_rx.borrow_and_update()
    }
}

impl Drop for PathWatch {
    fn drop(&mut self) {
        let is_ours =
            |request: &SessionRequest| request.path_tx.subscribe().same_channel(&self.path_rx);
        self.requests_tx.send_if_modified(|requests| {
            requests.get(&self.addresses).is_some_and(is_ours)
                && requests.remove(&self.addresses).is_some()
        });
    }
}

/// Returns the UDP port for peers at this distance, and the minimum of [`TTL`] that their packets must arrive with.
fn port_and_min_ttl(distance: PeerDistance) -> (u16, u8) {
    match distance {
        PeerDistance::Direct | PeerDistance::Multihop(..=1) | PeerDistance::TtlSecurity(..=1) => {
            (SINGLE_HOP_PORT, TTL)
        }
        PeerDistance::Multihop(_) => (MULTIHOP_PORT, 0),
        PeerDistance::TtlSecurity(hops) => {
            (MULTIHOP_PORT, TTL.saturating_sub(hops).saturating_add(1))
        }
    }
}

/// Returns `address` with another port, in a form that is equal for all sockets: IPv4-mapped addresses are unwrapped,
/// and only link-local ones keep their scope.
fn with_port(address: SocketAddr, port: u16) -> SocketAddr {
    match address {
        SocketAddr::V6(v6) if v6.ip().is_unicast_link_local() => {
            SocketAddrV6::new(*v6.ip(), port, 0, v6.scope_id()).into()
        }
        other => (other.ip().to_canonical(), port).into(),
    }
}

/// Maximum sleep without sessions.
const MAX_SLEEP: Duration = Duration::from_secs(3_600);
/// Delay from which a wake-up counts as late.
const LATE_THRESHOLD: Duration = Duration::from_millis(10);

/// The BFD thread: receives packets, takes session requests and runs timers. It does nothing else, because it must
/// never be late.
pub(crate) struct BfdThread {
    clock: Clock,
    metrics: BfdMetrics,
    rx_sockets: RxSockets,
    sessions: Vec<BfdSession>,
}

impl BfdThread {
    const fn new(clock: Clock, metrics: BfdMetrics) -> Self {
        Self { clock, metrics, rx_sockets: RxSockets::new(clock), sessions: Vec::new() }
    }

    /// Runs until all handles of the thread are dropped.
    async fn run(mut self, mut requests_rx: watch::Receiver<SessionRequests>) {
        let mut timer = match OneShotTimer::new(self.clock) {
            Ok(timer) => timer,
            Err(error) => {
                return tracing::error!(%error, "cannot create the BFD timer, BFD disabled");
            }
        };
        loop {
            let next_timeout = self.next_timeout();
            if let Err(error) = timer.set(next_timeout) {
                return tracing::error!(%error, "cannot set the BFD timer, BFD disabled");
            }
            tokio::select! {
                biased;
                changed = requests_rx.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    self.update_requests(&requests_rx.borrow_and_update());
                }
                () = self.rx_sockets.wait() => {}
                () = timer.expired() => {
                    if self.clock.now().since(next_timeout) > LATE_THRESHOLD {
                        self.metrics.late_wakeups.inc();
                    }
                }
            }
            self.process_packets_and_timeouts();
        }
    }

    /// Returns the time of the next timeout.
    fn next_timeout(&self) -> Time {
        let deadlines = self
            .sessions
            .iter()
            .filter_map(BfdSession::next_timeout)
            .chain(self.rx_sockets.next_timeout());
        deadlines.min().unwrap_or_else(|| self.clock.now() + MAX_SLEEP)
    }

    fn update_requests(&mut self, requests: &SessionRequests) {
        let now = self.clock.now();
        for session in &mut self.sessions {
            if !requests.get(session.addresses()).is_some_and(|request| session.matches(request)) {
                session.shut_down(now, &self.metrics);
            }
        }
        for (addresses, request) in requests {
            if !self.sessions.iter().any(|session| session.matches(request)) {
                // A closing session for the same path would confuse the peer.
                self.sessions.retain(|session| session.addresses() != addresses);
                let session = BfdSession::new(
                    *addresses,
                    request.clone(),
                    self.new_discriminator(),
                    random_seed(),
                );
                self.sessions.push(session);
            }
        }
    }

    /// Returns an unused discriminator.
    fn new_discriminator(&self) -> Discriminator {
        loop {
            let [.., a, b, c, d] = random_seed().to_be_bytes();
            let Some(new_discriminator) = NonZeroU32::new(u32::from_be_bytes([a, b, c, d])) else {
                continue;
            };
            if self.sessions.iter().all(|session| session.discriminator().0 != new_discriminator) {
                return Discriminator(new_discriminator);
            }
        }
    }

    /// Handles all received packets before the timeouts, so that no waiting packet counts as lost.
    fn process_packets_and_timeouts(&mut self) {
        let Self { clock, metrics, rx_sockets, sessions } = self;
        rx_sockets.sync_sockets(sessions.iter().map(|session| session.addresses().remote));
        rx_sockets.receive_all(|received| demultiplex(sessions, received, metrics));
        let now = clock.now();
        sessions.iter_mut().for_each(|session| session.handle_timeout(now, metrics));
        sessions.retain(|session| !session.is_closed());
    }
}

/// Passes a packet to its session (RFC 5880 section 6.3): by our discriminator, or by source address if the peer does
/// not know that yet.
fn demultiplex(sessions: &mut [BfdSession], received: ReceivedPacket, metrics: &BfdMetrics) {
    let ReceivedPacket { at, from, port, ttl, packet } = received;
    let session = packet.as_ref().ok().and_then(|packet| {
        sessions.iter_mut().find(|session| match packet.your_discriminator {
            Some(new_discriminator) => {
                session.discriminator() == new_discriminator
                    && session.addresses().remote.port() == port
            }
            None => session.addresses().remote == with_port(from, port),
        })
    });
    match (session.filter(|session| session.accepts_ttl(ttl)), packet) {
        (Some(session), Ok(packet)) => session.receive(at, packet, metrics),
        (_, packet) => {
            metrics.packets_dropped.inc();
            let error = packet.err().map(|error| error.to_string());
            tracing::debug!(%from, ttl = ttl, error, "dropped BFD packet");
        }
    }
}

fn random_seed() -> u64 {
    // The standard library seeds each `RandomState` from the random source of the system.
    RandomState::new().build_hasher().finish()
}

/// One BFD session: its state machine and its sending socket.
pub(crate) struct BfdSession {
    addresses: PathAddresses,
    request: SessionRequest,
    session: BfdFsm,
    tx_socket: Option<TxSocket>,
    /// Whether the last packet could not be sent; only the first failure is logged.
    send_failed: bool,
    seed: u64,
}

impl BfdSession {
    /// Creates a session, which starts to send with the first timeout.
    const fn new(
        addresses: PathAddresses,
        request: SessionRequest,
        discriminator: Discriminator,
        seed: u64,
    ) -> Self {
        let session = BfdFsm::new(request.config, discriminator, seed);
        Self { addresses, request, session, tx_socket: None, send_failed: false, seed }
    }

    /// Returns whether the session belongs to `request`.
    fn matches(&self, request: &SessionRequest) -> bool {
        self.request.path_tx.same_channel(&request.path_tx)
    }

    /// Returns the local discriminator.
    const fn discriminator(&self) -> Discriminator {
        self.session.my_discriminator()
    }

    const fn addresses(&self) -> &PathAddresses {
        &self.addresses
    }

    /// Returns whether packets with this TTL or hop limit are accepted (RFC 5881 section 5).
    const fn accepts_ttl(&self, ttl: u8) -> bool {
        ttl >= self.request.min_ttl
    }

    fn next_timeout(&self) -> Option<Time> {
        self.session.next_timeout()
    }

    /// Returns whether the session is closed and the peer has been informed.
    fn is_closed(&self) -> bool {
        self.session.is_closed()
    }

    fn receive(&mut self, at: Time, packet: BfdPacket, metrics: &BfdMetrics) {
        let outputs = self.session.handle_input(at, BfdInput::Received(packet));
        self.execute(outputs, metrics);
    }

    /// Runs the state machine if its timeout has expired.
    fn handle_timeout(&mut self, now: Time, metrics: &BfdMetrics) {
        if self.next_timeout().is_some_and(|at| at <= now) {
            let outputs = self.session.handle_timeout(now);
            self.execute(outputs, metrics);
        }
    }

    /// Closes the session as administratively down.
    fn shut_down(&mut self, now: Time, metrics: &BfdMetrics) {
        let outputs = self.session.handle_input(now, BfdInput::Shutdown);
        self.execute(outputs, metrics);
    }

    fn execute(&mut self, outputs: Vec<BfdOutput>, metrics: &BfdMetrics) {
        let peer = self.addresses.remote.ip();
        for output in outputs {
            match output {
                BfdOutput::Send(packet) => self.send(&packet),
                BfdOutput::PathChanged(path) => {
                    match path {
                        PathState::Up => tracing::info!(%peer, "BFD session up"),
                        PathState::Down(why) => {
                            metrics.sessions_lost.inc();
                            tracing::warn!(%peer, reason = %why, "BFD session down");
                        }
                        PathState::Unknown => tracing::info!(%peer, "BFD session not running"),
                    }
                    self.request.path_tx.send_replace(path);
                }
            }
        }
    }

    fn send(&mut self, packet: &BfdPacket) {
        let Self { addresses, tx_socket, seed, .. } = self;
        let opened = match tx_socket.take() {
            Some(tx_socket) => Ok(tx_socket),
            None => TxSocket::open(addresses.local, *seed),
        };
        let result =
            opened.and_then(|open| tx_socket.insert(open).send(addresses.remote, &packet.encode()));
        let had_failed = std::mem::replace(&mut self.send_failed, result.is_err());
        // A lost packet needs no retry: the next one follows before the detection time expires.
        if let Err(error) = result
            && !had_failed
        {
            tracing::warn!(peer = %self.addresses.remote.ip(), %error, "failed to send BFD packet");
        }
    }
}

/// Counters of the BFD thread.
#[derive(Debug, Clone)]
pub struct BfdMetrics {
    /// Sessions that went down.
    sessions_lost: Counter,
    /// Packets that belong to no session or are invalid.
    packets_dropped: Counter,
    /// Late wake-ups of the thread.
    late_wakeups: Counter,
}

impl BfdMetrics {
    /// Creates the metrics and registers them in `registry`.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let count = Counter::default;
        let metrics =
            Self { sessions_lost: count(), packets_dropped: count(), late_wakeups: count() };
        registry.register(
            "bfd_paths_lost",
            "BFD sessions that went down",
            metrics.sessions_lost.clone(),
        );
        registry.register(
            "bfd_packets_refused",
            "BFD packets dropped: malformed, TTL too low, or no matching session",
            metrics.packets_dropped.clone(),
        );
        registry.register(
            "bfd_late_wakeups",
            "Wake-ups of the BFD thread that were more than 10 ms late, for lack of CPU time",
            metrics.late_wakeups.clone(),
        );
        metrics
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directly_connected_peers_need_the_full_ttl() {
        for neighbor in
            [PeerDistance::Direct, PeerDistance::Multihop(1), PeerDistance::TtlSecurity(1)]
        {
            assert_eq!(port_and_min_ttl(neighbor), (3784, 255));
        }
        assert_eq!(port_and_min_ttl(PeerDistance::Multihop(5)), (4784, 0));
        assert_eq!(port_and_min_ttl(PeerDistance::TtlSecurity(5)), (4784, 251));
    }

    #[test]
    fn addresses_are_normalized_across_sockets() {
        let same = |one: &str, other: &str| {
            assert_eq!(with_port(one.parse().unwrap(), 1), with_port(other.parse().unwrap(), 1));
        };
        same("192.0.2.1:179", "[::ffff:192.0.2.1]:50000");
        same("[2001:db8::1%3]:179", "[2001:db8::1]:50000");
        assert_ne!(
            with_port("[fe80::1%3]:1".parse().unwrap(), 1),
            with_port("[fe80::1%4]:1".parse().unwrap(), 1)
        );
    }
}
