//! Resets the connections that this node will lose because it shuts down ([`announcer_core::shutdown_resets`]).

use crate::context::Context;
use crate::daemon::Daemon;
use crate::election::{ElectionRequest, vips_of_other_nodes};
use crate::net::conntrack::Conntrack;
use crate::net::nftables::{NftablesTable, remove_stale_tables};
use announcer_core::shutdown_resets::{
    ACK_INTERVAL, ACKS_PER_SECOND, Connection, MAX_ACKED_CONNECTIONS, MAX_CONNECTIONS,
    ShutdownResets, start_time, table,
};
use announcer_core::wire::conntrack::AddressField;
use announcer_core::wire::conntrack_scan::ConntrackScan;
use announcer_core::wire::nftables::{TableKind, TableName};
use announcer_core::wire::tcp::out_of_window_ack;
use shared::signals;
use shared::tasks::{ThreadEnd, spawn_thread};
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Timeout, timeout_at};
use types::address::Family;

/// Time after the signal by which all of it has to end. The kubelet kills the process after 10 s.
const TIMEOUT: Duration = Duration::from_secs(9);
/// Time limit for one reading of conntrack.
const SCAN_TIMEOUT: Duration = Duration::from_millis(1_500);
/// ACKs that are sent without a pause.
const ACKS_PER_BURST: u32 = 50;

/// The resets of this process, until it ends.
pub(crate) struct PendingResets {
    planned_rx: watch::Receiver<ShutdownResets>,
    election_tx: mpsc::Sender<ElectionRequest>,
    /// Ends with the time of the signal.
    signal: JoinHandle<Instant>,
}

/// `signal_rx` becomes true at SIGTERM.
pub(crate) fn start(
    context: &Context,
    daemon: &mut Daemon,
    election_tx: mpsc::Sender<ElectionRequest>,
    mut signal_rx: watch::Receiver<bool>,
) -> PendingResets {
    if context.cluster.is_some() && context.config.planner.services {
        let instance = context.config.hello.sender.instance.clone();
        spawn_blocking(move || remove_previous_tables(&instance));
    }
    let signal = tokio::spawn(async move {
        signals::wait_for_shutdown(&mut signal_rx).await;
        Instant::now()
    });
    let planned_rx = daemon.watch_plan_part(|plan, _| plan.features.shutdown_resets.clone());
    PendingResets { planned_rx, election_tx, signal }
}

/// Removes the tables of a process whose node has not shut down after all.
fn remove_previous_tables(instance: &str) {
    if let Err(error) = remove_stale_tables(TableKind::ShutdownResets, instance, &[]) {
        tracing::debug!(%error, "failed to remove the reset tables of a previous process");
    }
}

impl PendingResets {
    /// Starts the resets, if there are any. Call it when addresses and routes are handed over, and while the election runs.
    /// `is_shutdown_certain` gets the time of the signal.
    pub(crate) async fn begin<F: Future<Output = bool> + Send + 'static>(
        self,
        context: &Context,
        handover_began_at: Instant,
        is_shutdown_certain: impl FnOnce(Instant) -> F,
    ) -> Option<Timeout<ThreadEnd<()>>> {
        let mut resets = self.planned_rx.borrow().clone();
        if resets.addresses.is_empty() {
            return None;
        }
        let vips = resets.addresses.keys().copied().collect();
        let of_other_nodes = vips_of_other_nodes(&self.election_tx, vips).await;
        resets.remove_unserved(&context.ownership.borrow(), &of_other_nodes);
        let signal_at = self.signal.await.ok()?;
        let handover_began = handover_began_at.saturating_duration_since(signal_at);
        let resetter = Resetter {
            resets,
            start_at: signal_at + start_time(handover_began, signal_at.elapsed()),
            instance: context.config.hello.sender.instance.clone(),
            gateway_mark_mask: context.config.planner.gateway_mark_mask,
        };
        let is_certain = is_shutdown_certain(signal_at);
        let run = move || async move {
            resetter.run(is_certain).await.unwrap_or_else(|error| log_failure(&error));
        };
        let ended = spawn_thread("resets", run).inspect_err(log_failure).ok()?;
        Some(timeout_at((signal_at + TIMEOUT).into(), ended))
    }
}

fn log_failure(error: &io::Error) {
    tracing::warn!(%error, "cannot reset all connections for the shutdown of this node, clients that only listen wait for their keepalive");
}

/// Runs on a thread of its own, because each of its steps waits for the kernel.
struct Resetter {
    resets: ShutdownResets,
    start_at: Instant,
    instance: String,
    gateway_mark_mask: u32,
}

impl Resetter {
    async fn run(&self, is_shutdown_certain: impl Future<Output = bool>) -> io::Result<()> {
        let mut connections = BTreeSet::new();
        if self.find_connections(&mut connections) && connections.is_empty() {
            return Ok(());
        }
        sleep_until(self.start_at);
        if !is_shutdown_certain.await {
            tracing::info!(
                "the kubelet goes on and the Node is ready, keeping the connections through this node"
            );
            return Ok(());
        }
        self.find_connections(&mut connections);
        self.install_tables(&connections)?;
        tracing::info!(
            count = connections.len(),
            "node shuts down, resetting connections to the pods of other nodes"
        );
        if connections.len() > MAX_ACKED_CONNECTIONS {
            tracing::warn!(
                limit = MAX_ACKED_CONNECTIONS,
                "too many connections for the shutdown of this node, some idle clients wait for their keepalive"
            );
            connections = connections.into_iter().take(MAX_ACKED_CONNECTIONS).collect();
        }
        let repeat_at = Instant::now() + ACK_INTERVAL;
        self.send_acks(&connections)?;
        sleep_until(repeat_at);
        // Where the kernel closes the entry with its reset, this spares a client that has connected again from the same port.
        let mut still_open = connections.clone();
        self.find_connections(&mut still_open);
        connections.retain(|connection| still_open.contains(connection));
        self.send_acks(&connections)
    }

    /// Brings `connections` up to date. Returns whether the scan was complete; otherwise it only adds what it has found.
    fn find_connections(&self, connections: &mut BTreeSet<Connection>) -> bool {
        let mut found = BTreeSet::new();
        let vips = self.resets.addresses.keys().map(|vip| vip.ip());
        let scan = ConntrackScan::of_addresses(vips, &[AddressField::Destination]);
        let scanned = Conntrack::default().read(scan, Instant::now() + SCAN_TIMEOUT, |entry| {
            if found.len() < MAX_CONNECTIONS {
                found.extend(self.resets.connection_to_end(&entry));
            }
        });
        if let Err(error) = &scanned {
            log_failure(error);
            found.extend(connections.iter().take(MAX_CONNECTIONS - found.len()));
        }
        *connections = found;
        scanned.is_ok()
    }

    fn install_tables(&self, connections: &BTreeSet<Connection>) -> io::Result<()> {
        let name = TableName::new(TableKind::ShutdownResets, &self.instance, "all")
            .map_err(io::Error::other)?;
        for (family, connections) in by_family(connections) {
            let batches =
                table::install_batches(name.table(), family, &self.resets.uplinks, &connections);
            let installed = NftablesTable::create(family.into(), name.clone(), batches)?;
            if let Err(error) = installed.change(&table::prerouting_batch(name.table(), family)) {
                let error = io::Error::from(error);
                tracing::debug!(%error, "the kernel cannot reset before NAT, clients behind a bridge may get no reset");
            }
        }
        Ok(())
    }

    fn send_acks(&self, connections: &BTreeSet<Connection>) -> io::Result<()> {
        for (family, connections) in by_family(connections) {
            let domain = if family == Family::V4 { Domain::IPV4 } else { Domain::IPV6 };
            // With this protocol, the packet brings its own IP header.
            let socket = Socket::new(domain, Type::RAW, Some(Protocol::from(libc::IPPROTO_RAW)))?;
            socket.set_write_timeout(Some(Duration::from_millis(1)))?;
            for burst in connections.chunks(ACKS_PER_BURST as usize) {
                let next_at =
                    Instant::now() + Duration::from_secs(1) * ACKS_PER_BURST / ACKS_PER_SECOND;
                burst.iter().for_each(|connection| self.send_ack(&socket, connection));
                sleep_until(next_at);
            }
        }
        Ok(())
    }

    fn send_ack(&self, socket: &Socket, connection: &Connection) {
        let Some(packet) = out_of_window_ack(connection.service, connection.client) else { return };
        let to = SockAddr::from(SocketAddr::new(connection.client.ip(), 0));
        // The ACK is not tracked, so nothing else sends it to the gateway of its pool.
        let marked = socket.set_mark(connection.mark & self.gateway_mark_mask);
        // The table refuses an ACK to a client on this node, and a route may be gone.
        if let Err(error) = marked.and_then(|()| socket.send_to(&packet, &to)) {
            tracing::debug!(client = %connection.client, %error, "sent no ACK");
        }
    }
}

/// Returns the families that have connections, each with them.
fn by_family(
    connections: &BTreeSet<Connection>,
) -> impl Iterator<Item = (Family, Vec<Connection>)> {
    let (ipv4, ipv6): (Vec<_>, Vec<_>) =
        connections.iter().partition(|connection| connection.client.is_ipv4());
    [(Family::V4, ipv4), (Family::V6, ipv6)].into_iter().filter(|(_, found)| !found.is_empty())
}

fn sleep_until(time: Instant) {
    sleep(time.saturating_duration_since(Instant::now()));
}
