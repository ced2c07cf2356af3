//! Resets the connections that programs of this host have at the address of a Service, once another node has that address
//! ([`announcer_core::vip::resets`]).
//!
//! ```text
//!   an address leaves the host --> sockets that still have it --> does another node have it? --yes--> reset
//!                                                                   `--not yet: ask again
//! ```

use crate::context::Context;
use crate::daemon::Daemon;
use crate::election::{ElectionRequest, vips_of_other_nodes};
use crate::net::{conntrack, tcp_sockets};
use announcer_core::model::host_network::HostNetwork;
use announcer_core::vip::resets::{local_addresses, needed_address};
use announcer_core::wire::conntrack::AddressField;
use announcer_core::wire::conntrack_scan::ConntrackScan;
use announcer_core::wire::sock_diag::TcpSocket;
use shared::signals;
use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, watch};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use types::address::Vip;

/// Checks once more when it is stopped, for the addresses that the process has handed over.
pub(crate) const TASK: &str = "host connections";
/// Pause between two checks.
const PAUSE: Duration = Duration::from_millis(250);
/// Interval at which the sockets are listed again while they wait for another owner. Their programs may have closed them.
const LIST_INTERVAL: Duration = Duration::from_secs(30);
/// Time limit for the resets.
const RESET_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) fn start(
    context: &Context,
    daemon: &mut Daemon,
    election_tx: mpsc::Sender<ElectionRequest>,
) {
    if context.cluster.is_none() || !context.config.planner.services {
        return;
    }
    let watcher = Watcher {
        network_rx: context.network.subscribe(),
        attached_elsewhere_rx: daemon
            .watch_plan_part(|plan, _| Arc::clone(&plan.kernel.attached_elsewhere)),
        election_tx,
        local: None,
        stranded: BTreeSet::new(),
        listed_at: Instant::now(),
    };
    let stop_rx = daemon.stop_signal(TASK);
    daemon.spawn(TASK, watcher.run(stop_rx));
}

struct Watcher {
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    attached_elsewhere_rx: watch::Receiver<Arc<BTreeSet<Vip>>>,
    election_tx: mpsc::Sender<ElectionRequest>,
    /// The addresses of this host at the last check. The first check finds what a previous process has removed.
    local: Option<BTreeSet<IpAddr>>,
    /// Addresses that sockets have, and no interface.
    stranded: BTreeSet<Vip>,
    listed_at: Instant,
}

impl Watcher {
    async fn run(mut self, mut stop_rx: watch::Receiver<bool>) {
        loop {
            self.check(false).await;
            let next_check = async {
                sleep(PAUSE).await;
                if self.stranded.is_empty() {
                    return self.network_rx.changed().await;
                }
                Ok(())
            };
            tokio::select! {
                Ok(()) = next_check => {}
                () = signals::wait_for_shutdown(&mut stop_rx) => break,
            }
        }
        self.check(true).await;
    }

    async fn check(&mut self, has_removed_vips: bool) {
        let network = Arc::clone(&self.network_rx.borrow_and_update());
        if !network.is_synced() {
            return;
        }
        let local = local_addresses(&network, has_removed_vips);
        let has_lost_address = self.local.as_ref().is_none_or(|before| !before.is_subset(&local));
        let is_list_old = !self.stranded.is_empty() && self.listed_at.elapsed() >= LIST_INTERVAL;
        if has_lost_address || is_list_old {
            self.listed_at = Instant::now();
            let local = local.clone();
            self.stranded =
                spawn_blocking(move || stranded_addresses(&local)).await.unwrap_or_default();
        }
        self.stranded.retain(|vip| !local.contains(&vip.ip()));
        self.local = Some(local);
        if self.stranded.is_empty() {
            return;
        }
        let moved = self.moved_addresses().await;
        // An address may have come back meanwhile. The next check sees that.
        let has_network_changed = self.network_rx.has_changed().unwrap_or(false);
        if moved.is_empty() || (has_network_changed && !has_removed_vips) {
            return;
        }
        self.stranded.retain(|vip| !moved.contains(vip));
        let _ = spawn_blocking(move || reset(&moved)).await;
    }

    /// Returns the stranded addresses that another node has.
    async fn moved_addresses(&self) -> BTreeSet<Vip> {
        let mut moved = vips_of_other_nodes(&self.election_tx, self.stranded.clone()).await;
        moved.extend(self.stranded.intersection(&self.attached_elsewhere_rx.borrow()));
        moved
    }
}

fn address_of(socket: &TcpSocket) -> Option<Vip> {
    needed_address(socket.local.ip(), socket.remote.ip(), socket.is_transparent)
}

/// Returns the addresses that sockets need, and that are not `local`.
fn stranded_addresses(local: &BTreeSet<IpAddr>) -> BTreeSet<Vip> {
    let is_stranded = |vip: Vip| !local.contains(&vip.ip());
    match tcp_sockets::find(|socket| address_of(socket).is_some_and(is_stranded)) {
        Ok(sockets) => sockets.iter().filter_map(address_of).collect(),
        Err(error) => {
            tracing::debug!(%error, "cannot list the connections of this host");
            BTreeSet::new()
        }
    }
}

fn reset(addresses: &BTreeSet<Vip>) {
    match try_reset(addresses) {
        Ok(count) => {
            tracing::info!(
                count,
                ?addresses,
                "reset the connections of this host to VIPs that have moved"
            );
        }
        Err(error) => {
            tracing::warn!(%error, ?addresses, "cannot reset the connections of this host to VIPs that have moved, they hang until their timeout");
        }
    }
}

fn try_reset(addresses: &BTreeSet<Vip>) -> io::Result<usize> {
    let deadline = Instant::now() + RESET_TIMEOUT;
    let sockets =
        tcp_sockets::find(|socket| address_of(socket).is_some_and(|vip| addresses.contains(&vip)))?;
    let destroyed = tcp_sockets::destroy(&sockets, deadline);
    // Without the address no reset leaves the host. While conntrack knows a connection, the ring would end here, where nothing
    // answers. Without the entry, the next segment of the peer gets a reset.
    let ends: BTreeSet<_> = sockets.iter().map(|socket| (socket.local, socket.remote)).collect();
    let fields = [AddressField::ReplySource, AddressField::Source];
    let scan = ConntrackScan::of_addresses(addresses.iter().map(|vip| vip.ip()), &fields);
    let deleted = conntrack::delete_matching_entries(scan, deadline, |entry| {
        let (
            [from, to, reply_from, reply_to],
            [from_port, to_port, reply_from_port, reply_to_port],
        ) = (entry.addresses, entry.ports);
        // The packets of a socket have the first tuple if it has opened the connection, and otherwise the second.
        let original = (SocketAddr::new(from, from_port), SocketAddr::new(to, to_port));
        let reply = (
            SocketAddr::new(reply_from, reply_from_port),
            SocketAddr::new(reply_to, reply_to_port),
        );
        i32::from(entry.protocol) == libc::IPPROTO_TCP
            && (ends.contains(&original) || ends.contains(&reply))
    });
    deleted.and(destroyed)
}
