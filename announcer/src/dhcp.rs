//! Runs the DHCP clients of this node ([`announcer_core::dhcp::leases`]), and gives them interfaces and sockets.
//!
//! It has a thread of its own: the kernel takes tens of milliseconds to take an interface down or to close a packet socket.

mod macvlans;
mod sockets;
pub(crate) mod status;
mod translation;

use crate::dhcp::macvlans::Macvlans;
use crate::dhcp::sockets::Sockets;
use crate::dhcp::translation::TranslationTables;
use announcer_core::dhcp::leases::{Input, Leases, Output};
use announcer_core::dhcp::plan::{DhcpPlan, LeaseStatuses};
use announcer_core::model::host_network::HostNetwork;
use announcer_core::planner::state::Event;
use anyhow::Context;
use shared::clock::{Clock, sleep_until};
use shared::tasks::{AbortOnDrop, send_if_changed};
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::{mpsc, oneshot, watch};
use types::address::MacAddress;
use types::state_machine::StateMachine;

/// Conflicts that wait for the thread; more are dropped.
const CONFLICT_QUEUE: usize = 256;
/// Shortest time between two passes over all leases, so that a burst of frames costs one.
const MIN_PASS_INTERVAL: Duration = Duration::from_millis(20);

/// Handle of the thread.
#[derive(Debug)]
pub struct DhcpHandle {
    plan_tx: watch::Sender<Arc<DhcpPlan>>,
    conflicts_tx: mpsc::Sender<(IpAddr, MacAddress)>,
    shutdown_tx: Option<oneshot::Sender<()>>,
    ended_rx: oneshot::Receiver<anyhow::Result<()>>,
    _forwarder: AbortOnDrop<()>,
}

impl DhcpHandle {
    /// Starts the thread. `attempts` is `dhcp_backoff_attempts`.
    pub(crate) fn start(
        instance: String,
        attempts: u32,
        network_rx: watch::Receiver<Arc<HostNetwork>>,
        events_tx: mpsc::Sender<Event>,
    ) -> anyhow::Result<Self> {
        let (plan_tx, plan_rx) = watch::channel(Arc::default());
        let (statuses_tx, statuses_rx) = watch::channel(LeaseStatuses::new());
        let (conflicts_tx, conflicts_rx) = mpsc::channel(CONFLICT_QUEUE);
        let ((shutdown_tx, shutdown_rx), (ended_tx, ended_rx)) =
            (oneshot::channel(), oneshot::channel());
        let run = async move {
            let driver = Driver {
                clock: Clock::start(),
                leases: Leases::new(attempts, RandomState::new().hash_one(())),
                macvlans: Macvlans::open(&instance, network_rx)
                    .await
                    .context("cannot open a netlink socket")?,
                tables: TranslationTables::new(instance),
                sockets: Sockets::default(),
                plan_rx,
                statuses_tx,
            };
            driver.run(conflicts_rx, shutdown_rx).await;
            Ok(())
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let thread = std::thread::Builder::new().name("dhcp".to_owned());
        runtime
            .and_then(|it| thread.spawn(move || drop(ended_tx.send(it.block_on(run)))))
            .context("cannot start the DHCP thread")?;
        let _forwarder = AbortOnDrop::spawn(forward_statuses(statuses_rx, events_tx));
        Ok(Self { plan_tx, conflicts_tx, shutdown_tx: Some(shutdown_tx), ended_rx, _forwarder })
    }

    pub(crate) fn set_plan(&self, plan: Arc<DhcpPlan>) {
        send_if_changed(&self.plan_tx, plan);
    }

    /// Tells that the host `mac` keeps answering for `ip`; a lease of it is declined.
    pub(crate) fn report_conflict(&self, ip: IpAddr, mac: MacAddress) {
        let _ = self.conflicts_tx.try_send((ip, mac));
    }

    /// Waits until the thread has ended.
    pub(crate) async fn ended(&mut self) -> anyhow::Result<()> {
        (&mut self.ended_rx).await.context("DHCP thread failed")?
    }

    /// Removes all interfaces and tables. Nothing is released, and leased addresses stay reachable at the hardware address of the node.
    pub(crate) async fn shut_down(&mut self) -> anyhow::Result<()> {
        self.shutdown_tx = None;
        self.ended().await
    }
}

/// Passes the latest statuses to the planner, so that the thread never waits for it.
async fn forward_statuses(
    mut statuses_rx: watch::Receiver<LeaseStatuses>,
    events_tx: mpsc::Sender<Event>,
) {
    while statuses_rx.changed().await.is_ok() {
        let statuses = statuses_rx.borrow_and_update().clone();
        if events_tx.send(Event::DhcpLeasesChanged(statuses)).await.is_err() {
            return;
        }
    }
}

/// Gives the leases their inputs, and applies their outputs.
struct Driver {
    clock: Clock,
    leases: Leases,
    macvlans: Macvlans,
    tables: TranslationTables,
    sockets: Sockets,
    plan_rx: watch::Receiver<Arc<DhcpPlan>>,
    statuses_tx: watch::Sender<LeaseStatuses>,
}

impl Driver {
    async fn run(
        mut self,
        mut conflicts_rx: mpsc::Receiver<(IpAddr, MacAddress)>,
        mut shutdown_rx: oneshot::Receiver<()>,
    ) {
        loop {
            let timeouts = [
                self.leases.next_timeout(),
                self.macvlans.next_timeout(),
                self.tables.next_timeout(),
            ];
            let timeout = timeouts.into_iter().flatten().min().map(|it| self.clock.instant(it));
            let mut inputs = Vec::new();
            tokio::select! {
                biased;
                _ = &mut shutdown_rx => break,
                Ok(()) = self.plan_rx.changed() => inputs.push(Input::Planned(Arc::clone(&self.plan_rx.borrow_and_update()))),
                Some((ip, mac)) = conflicts_rx.recv() => inputs.push(Input::ConflictFound(ip, mac)),
                () = self.sockets.readable() => {}
                () = sleep_until(timeout) => {}
            }
            let next_pass = tokio::time::sleep(MIN_PASS_INTERVAL);
            inputs.extend(self.sockets.receive());
            self.pass(inputs).await;
            next_pass.await;
        }
        self.tables.shut_down(&self.leases, self.clock.now()).await;
        self.macvlans.delete_all().await;
    }

    async fn pass(&mut self, inputs: Vec<Input>) {
        let now = self.clock.now();
        self.leases.set_unix_time(now, UNIX_EPOCH.elapsed().unwrap_or_default());
        let outputs = inputs.into_iter().flat_map(|it| self.leases.handle_input(now, it)).collect();
        self.send(outputs).await;
        let outputs = self.leases.handle_timeout(self.clock.now());
        self.send(outputs).await;
        let statuses = self.leases.statuses();
        log_changes(&self.statuses_tx.borrow(), &statuses);
        send_if_changed(&self.statuses_tx, statuses);
        for (mac, result) in self.macvlans.sync(&self.leases, self.clock).await {
            self.leases.handle_input(self.clock.now(), Input::InterfaceChanged(mac, result));
        }
        self.tables.sync(self.macvlans.translations(&self.leases), self.clock.now());
    }

    async fn send(&mut self, outputs: Vec<Output>) {
        self.sockets.sync(&self.leases);
        for output in outputs {
            match output {
                Output::ProbeHosts(parent) => {
                    self.sockets.probe_hosts(&parent, &self.plan_rx.borrow().hosts)
                }
                Output::Send(mac, frame) => {
                    tracing::debug!(%mac, ?frame, "sending for DHCP lease");
                    if let Some(lease) = self.leases.all().get(&mac)
                        && let Some(frame) = frame.encode(&lease.wanted().spec, lease.source_mac())
                        && let Some(index) = self.macvlans.sending_interface(lease.wanted()).await
                    {
                        self.sockets.send(index, &frame);
                    }
                }
            }
        }
    }
}

fn log_changes(before: &LeaseStatuses, after: &LeaseStatuses) {
    for (mac, status) in after.iter().filter(|(_, it)| it.is_writer) {
        let known = before.get(mac);
        for address in status
            .addresses
            .iter()
            .filter(|vip| known.is_some_and(|it| !it.addresses.contains(vip)))
        {
            tracing::info!(%mac, %address, "obtained DHCP lease");
        }
        if let Some(problem) =
            status.problem.as_ref().filter(|_| known.is_none_or(|it| it.problem != status.problem))
        {
            tracing::warn!(%mac, %problem, "problem with DHCP lease");
        }
    }
}
