//! Runs the DHCP clients of this node ([`announcer_core::dhcp::leases`]), and gives them interfaces and sockets.
//!
//! It has a thread of its own: the kernel takes tens of milliseconds to take an interface down or to close a packet socket.

mod macvlans;
mod sockets;
pub(crate) mod status;
mod translation;

use crate::context::Context;
use crate::daemon::Daemon;
use crate::dhcp::macvlans::Macvlans;
use crate::dhcp::sockets::{Sockets, read_arp_table};
use crate::dhcp::translation::TranslationTables;
use announcer_core::dhcp::frames::{self, Outgoing};
use announcer_core::dhcp::leases::{Input, Leases, Output};
use announcer_core::dhcp::plan::{DhcpPlan, LeaseStatuses};
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::vip_groups::OwnershipByInterface;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use anyhow::Context as _;
use shared::clock::{Clock, sleep_until};
use shared::tasks::{send_if_changed, spawn_thread};
use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};
use types::address::MacAddress;
use types::state_machine::{StateMachine, Time};

/// Shortest time between two passes over all leases, so that a burst of frames costs one.
const MIN_PASS_INTERVAL: Duration = Duration::from_millis(20);

/// Removes all interfaces and tables when it is stopped. Nothing is released, and leased addresses stay reachable at the hardware
/// address of the node.
pub(crate) const TASK: &str = "dhcp";

pub(crate) fn start(context: &Context, daemon: &mut Daemon) -> anyhow::Result<()> {
    let (instance, attempts) =
        (context.config.hello.sender.instance.clone(), context.config.planner.dhcp.attempts);
    let (network_rx, conflicts_rx) = (context.network.subscribe(), context.conflicts.subscribe());
    let plan_rx = daemon.watch_plan_part(|plan, _| Arc::clone(&plan.features.dhcp));
    let ownership_rx = context.ownership.subscribe();
    let stop_rx = daemon.stop_signal(TASK);
    let (statuses_tx, statuses_rx) = watch::channel(LeaseStatuses::new());
    daemon.spawn(
        "DHCP leases",
        context.report_changes(statuses_rx, |statuses| {
            Event::Feature(FeatureEvent::Dhcp(statuses.clone()))
        }),
    );
    let (clock, budget) = (context.clock, context.arp_budget.clone());
    let mut leases = Leases::new(attempts, RandomState::new().hash_one(()));
    leases.share_budget(budget.clone());
    let run = move || async move {
        let driver = Driver {
            clock,
            leases,
            macvlans: Macvlans::open(&instance, network_rx)
                .await
                .context("cannot open a netlink socket")?,
            tables: TranslationTables::new(&instance, budget.clone()),
            budget,
            sockets: Sockets::default(),
            plan_rx,
            ownership_rx,
            statuses_tx,
        };
        driver.run(conflicts_rx, stop_rx).await;
        Ok(())
    };
    daemon.supervise(TASK, spawn_thread(TASK, run).context("cannot start the DHCP thread")?);
    Ok(())
}

/// Gives the leases their inputs, and applies their outputs.
struct Driver {
    clock: Clock,
    budget: ArpBudget,
    leases: Leases,
    macvlans: Macvlans,
    tables: TranslationTables,
    sockets: Sockets,
    plan_rx: watch::Receiver<Arc<DhcpPlan>>,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    statuses_tx: watch::Sender<LeaseStatuses>,
}

impl Driver {
    async fn run(
        mut self,
        mut conflicts_rx: broadcast::Receiver<(IpAddr, MacAddress)>,
        mut stop_rx: watch::Receiver<bool>,
    ) {
        loop {
            let timeouts = [
                self.leases.next_timeout(),
                self.macvlans.next_timeout(),
                self.tables.next_timeout(),
            ];
            let timeout = timeouts.into_iter().flatten().min().map(|time| self.clock.instant(time));
            let mut inputs = Vec::new();
            tokio::select! {
                biased;
                _ = stop_rx.changed() => break,
                Ok(()) = self.plan_rx.changed() => inputs.push(Input::Planned(Arc::clone(&self.plan_rx.borrow_and_update()))),
                conflict = conflicts_rx.recv() => match conflict {
                    Err(RecvError::Closed) => break,
                    found => inputs.extend(found.map(|(ip, mac)| Input::ConflictFound(ip, mac))),
                },
                () = self.sockets.wait_until_readable() => {}
                () = sleep_until(timeout) => {}
                () = sleep_until(self.tables.next_check()) => {}
            }
            let next_pass = tokio::time::sleep(MIN_PASS_INTERVAL);
            inputs.extend(self.sockets.receive());
            self.process_inputs(inputs).await;
            next_pass.await;
        }
        self.tables.shut_down(&self.leases, &mut self.sockets, self.clock).await;
        self.macvlans.delete_all().await;
    }

    async fn process_inputs(&mut self, inputs: Vec<Input>) {
        let now = self.clock.now();
        self.leases.set_unix_time(now, UNIX_EPOCH.elapsed().unwrap_or_default());
        let outputs =
            inputs.into_iter().flat_map(|input| self.leases.handle_input(now, input)).collect();
        self.send(now, outputs).await;
        let now = self.clock.now();
        let outputs = self.leases.handle_timeout(now);
        self.send(now, outputs).await;
        let statuses = self.leases.statuses();
        log_changes(&self.statuses_tx.borrow(), &statuses);
        send_if_changed(&self.statuses_tx, statuses);
        for (mac, result) in self.macvlans.sync(&self.leases, self.clock).await {
            let now = self.clock.now();
            let outputs = self.leases.handle_input(now, Input::InterfaceChanged(mac, result));
            if !outputs.is_empty() {
                self.send(now, outputs).await;
            }
        }
        self.tables.sync(self.macvlans.translations(&self.leases), self.clock.now());
        let ownership = Arc::clone(&self.ownership_rx.borrow());
        self.tables.announce_outdated(&ownership, &mut self.sockets, self.clock.now());
    }

    /// Executes `outputs`, which the leases have returned at `decided_at`.
    async fn send(&mut self, decided_at: Time, outputs: Vec<Output>) {
        self.sockets.sync(&self.leases);
        let mut outputs = VecDeque::from(outputs);
        while let Some(output) = outputs.pop_front() {
            let is_message = matches!(output, Output::Send(_, Outgoing::Message(_)));
            let input = match output {
                Output::ReadArpTable(parent) => {
                    Some(Input::ArpTableRead(parent.index, read_arp_table(&parent)))
                }
                Output::ProbeHost(parent, ip, permit) => {
                    let is_sent =
                        self.sockets.send_neighbor(&frames::probe(ip, parent.mac), permit);
                    if is_sent { None } else { Some(Input::ProbeNotSent(parent.index, ip)) }
                }
                Output::Send(mac, frame) => self.send_for_lease(mac, frame).await,
            };
            if let Some(input) = input {
                outputs.extend(self.leases.handle_input(self.clock.now(), input));
            }
            if !is_message {
                // The kernel may have taken long to set an interface up.
                self.budget.mark_sent(decided_at, self.clock.now());
            }
        }
    }

    /// Returns an input if a probe has not left. Any other frame that fails is like one that is
    /// lost.
    async fn send_for_lease(&mut self, mac: MacAddress, frame: Outgoing) -> Option<Input> {
        tracing::debug!(%mac, ?frame, "sending for DHCP lease");
        let lease = self.leases.all().get(&mac)?;
        let bytes = frame.encode(&lease.wanted().spec, lease.source_mac())?;
        let index = self.macvlans.ensure_sending_interface(lease.wanted()).await;
        match frame {
            Outgoing::Message(_) => self.sockets.send(index?, &bytes),
            Outgoing::Advertisement { permit, .. } => {
                self.sockets.send_neighbor(&bytes, permit.on_macvlan(index?));
            }
            Outgoing::Probe(ip, permit) => {
                let parent = permit.index();
                let is_sent = index.is_some_and(|index| {
                    self.sockets.send_neighbor(&bytes, permit.on_macvlan(index))
                });
                if !is_sent {
                    return Some(Input::ProbeNotSent(parent, ip));
                }
            }
        }
        None
    }
}

fn log_changes(before: &LeaseStatuses, after: &LeaseStatuses) {
    for (mac, status) in after.iter().filter(|(_, status)| status.is_writer) {
        let known = before.get(mac);
        for address in status
            .addresses
            .iter()
            .filter(|vip| known.is_some_and(|known| !known.addresses.contains(vip)))
        {
            tracing::info!(%mac, %address, "obtained DHCP lease");
        }
        if let Some(problem) = status
            .problem
            .as_ref()
            .filter(|_| known.is_none_or(|known| known.problem != status.problem))
        {
            tracing::warn!(%mac, %problem, "problem with DHCP lease");
        }
    }
}
