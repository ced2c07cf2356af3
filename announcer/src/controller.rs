//! The controller: passes events to the planner, and each plan to the features. It reports what concerns all of them: the
//! statuses and warnings of Services, changes of ownership, and the problems of this node.

pub mod metrics;
mod ownership_reporter;
mod warning_reporter;

use crate::context::{Context, InterfaceEvent, Queues};
use crate::controller::metrics::ControllerMetrics;
use crate::controller::ownership_reporter::OwnershipReporter;
use crate::controller::warning_reporter::WarningReporter;
use crate::daemon::Daemon;
use crate::heartbeat::{Heartbeat, STALL_TIMEOUT};
use crate::k8s::service_status::StatusPatch;
use crate::timer::Ticker;
use announcer_core::election::ElectionEvent;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::hello::GroupId;
use announcer_core::model::host_network::{HostNetwork, NetworkEvent};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::{InstalledByInterface, InterfaceInputs};
use announcer_core::model::problems::NodeError;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::model::state::ownership::OwnershipEvent;
use announcer_core::model::vip_groups::{OwnershipByInterface, VipGroup};
use announcer_core::planner::interface_inputs::interface_inputs;
use announcer_core::planner::readiness::not_ready_reason;
use announcer_core::planner::state::Event;
use announcer_core::planner::writes::write_causes::edited_or_moved_service;
use announcer_core::planner::{Plan, Planner, VipHost};
use futures::future::OptionFuture;
use shared::clock::{Clock, sleep_until};
use shared::other_writers::service_reporter;
use shared::service_writer::{ServiceWriter, WriteResult};
use shared::tasks::send_if_changed;
use shared::work_queue::{PatchOutcome, PatchQueue};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{broadcast, oneshot, watch};
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeName, ServiceKey};
use types::log_once::LogOnce;
use types::state_machine::StateMachine;

/// Longest pause between two iterations, so that the liveness probe sees a running loop.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// The driver of the planner.
pub(crate) struct Controller {
    planner: Planner,
    node: NodeName,
    clock: Clock,
    queues: Queues,
    network_rx: watch::Receiver<Arc<HostNetwork>>,
    arp_budget: ArpBudget,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    interfaces_tx: watch::Sender<Arc<InterfaceInputs>>,
    control_plane_tx: watch::Sender<Option<BTreeSet<IpAddr>>>,
    not_ready_tx: watch::Sender<Option<String>>,
    conflicts_tx: broadcast::Sender<(IpAddr, MacAddress)>,
    /// `None` outside a cluster.
    status_patches: Option<PatchQueue<StatusPatch>>,
    ownership_reporter: OwnershipReporter,
    warning_reporter: WarningReporter,
    node_errors: LogOnce<NodeError>,
    pub(crate) heartbeat: Heartbeat,
    metrics: ControllerMetrics,
}

impl Controller {
    pub(crate) fn new(context: &Context, queues: Queues, daemon: &mut Daemon) -> Self {
        let (clock, config) = (context.clock, &context.config.planner);
        let heartbeat = Heartbeat::new(clock, STALL_TIMEOUT);
        daemon.endpoints.heartbeats.push(("controller loop", heartbeat.clone()));
        // Ownership is settled by the election, and every write carries the resourceVersion that it was decided on.
        let status_patches = context.cluster.as_ref().map(|cluster| {
            let writer = ServiceWriter::without_leadership(cluster.client.clone(), clock);
            let reporter = service_reporter(cluster.client.clone(), context.recorder.clone());
            PatchQueue::new(writer).with_undo_reporter(reporter)
        });
        Self {
            planner: Planner::new(config.clone())
                .with_first_route_delay(context.config.first_route_delay()),
            node: config.node.clone(),
            clock,
            queues,
            network_rx: context.network.subscribe(),
            arp_budget: context.arp_budget.clone(),
            ownership_rx: context.ownership.subscribe(),
            installed_rx: context.installed.subscribe(),
            interfaces_tx: context.interfaces.clone(),
            control_plane_tx: context.control_plane.clone(),
            not_ready_tx: context.not_ready.clone(),
            conflicts_tx: context.conflicts.clone(),
            status_patches,
            ownership_reporter: OwnershipReporter::new(
                config.node.clone(),
                clock,
                context.recorder.clone(),
            ),
            warning_reporter: WarningReporter::new(context.recorder.clone()),
            node_errors: LogOnce::new(),
            heartbeat,
            metrics: ControllerMetrics::register(daemon.registry()),
        }
    }

    /// Handles events and applies each plan, until a signal asks to shut down.
    ///
    /// # Errors
    /// A task has ended.
    pub(crate) async fn run(
        &mut self,
        daemon: &mut Daemon,
        mut stop_rx: oneshot::Receiver<Option<Event>>,
    ) -> anyhow::Result<()> {
        let mut ticks = Ticker::new(self.clock, HEARTBEAT_INTERVAL)?;
        loop {
            self.heartbeat.beat();
            let timeouts = [self.planner.next_timeout(), self.warning_reporter.next_timeout()];
            let next_timeout =
                timeouts.into_iter().flatten().min().map(|time| self.clock.instant(time));
            tokio::select! {
                Some(event) = self.queues.events_rx.recv() => self.handle_events(event),
                Ok(()) = self.network_rx.changed() => self.update_network(),
                Ok(()) = self.ownership_rx.changed() => self.update_ownership(),
                Ok(()) = self.installed_rx.changed() => self.update_installed(),
                Some(event) = self.queues.election_events_rx.recv() => self.report_election_event(&event),
                Some(outcome) = OptionFuture::from(self.status_patches.as_mut().map(PatchQueue::next)) => {
                    self.record_status_result(outcome);
                }
                Some(reply_tx) = self.queues.report_requests_rx.recv() => {
                    // The client may have disconnected.
                    let _ = reply_tx.send(self.planner.service_report());
                }
                () = self.ownership_reporter.flush_due() => {}
                () = ticks.tick() => self.update_undone_services(),
                () = sleep_until(next_timeout) => {}
                cause = &mut stop_rx => {
                    if let Ok(Some(event)) = cause {
                        self.handle_event(event);
                    }
                    return Ok(());
                }
                error = daemon.wait_for_failure() => return Err(error),
            }
            self.apply_due_plan(daemon);
            self.warning_reporter.report_due(self.clock.now());
        }
    }

    /// Applies the last plan, by which all VIPs are handed over.
    pub(crate) fn plan_shutdown(&mut self, daemon: &mut Daemon) {
        self.handle_event(Event::ShutdownRequested);
        self.apply_due_plan(daemon);
    }

    /// Logs all that the election has reported, before the process ends.
    pub(crate) fn flush_reports(&mut self) {
        while let Ok(event) = self.queues.election_events_rx.try_recv() {
            self.report_election_event(&event);
        }
        self.ownership_reporter.flush_all();
    }

    /// Handles `first` and all events queued behind it: a burst of a thousand Services costs one plan.
    fn handle_events(&mut self, first: Event) {
        let mut next = Some(first);
        while let Some(event) = next {
            tracing::debug!(?event, "event");
            self.handle_event(event);
            next = self.queues.events_rx.try_recv().ok();
        }
    }

    /// Passes `event` to the planner, whose plan is due afterwards.
    fn handle_event(&mut self, event: Event) {
        if let Event::Cluster(event) = &event
            && let Some(key) = edited_or_moved_service(event, &self.planner.state().common.cluster)
            && let Some(status_patches) = &mut self.status_patches
        {
            status_patches.forget_writes(key);
        }
        self.planner.handle_input(self.clock.now(), event);
    }

    fn update_undone_services(&mut self) {
        let Some(status_patches) = &mut self.status_patches else { return };
        let undone = status_patches.undone_services();
        if *undone != self.planner.state().common.cluster.undone_services {
            let event = ClusterEvent::UndoneServicesChanged(undone.clone());
            self.handle_event(Event::Cluster(event));
        }
    }

    fn update_network(&mut self) {
        let network = Arc::clone(&self.network_rx.borrow_and_update());
        // The ARP budget has to know a new interface before a plan makes any task send on it.
        self.arp_budget.set_links(network.links());
        self.handle_event(Event::Network(NetworkEvent::Replaced(network)));
    }

    fn update_ownership(&mut self) {
        let ownership = OwnershipByInterface::clone(&self.ownership_rx.borrow_and_update());
        self.handle_event(Event::Ownership(OwnershipEvent::OwnershipChanged(ownership)));
    }

    fn update_installed(&mut self) {
        let installed = Arc::clone(&self.installed_rx.borrow_and_update());
        let vips = installed.iter().flat_map(|(interface, installed)| {
            installed.vips.iter().map(|vip| (interface.clone(), *vip))
        });
        self.handle_event(Event::Ownership(OwnershipEvent::AnnouncedVipsChanged(vips.collect())));
    }

    fn apply_due_plan(&mut self, daemon: &mut Daemon) {
        for plan in self.planner.handle_timeout(self.clock.now()) {
            let state = self.planner.state();
            self.metrics.update(&state.common);
            send_if_changed(&self.not_ready_tx, not_ready_reason(&state.common, &plan));
            let interfaces = interface_inputs(&plan, state);
            // The election gets its part last: port rules have to be in place before a VIP is owned.
            daemon.send_plan_to_sinks(&plan, state);
            send_if_changed(&self.interfaces_tx, Arc::new(interfaces));
            if let Some(vips) = &state.common.control_plane {
                send_if_changed(
                    &self.control_plane_tx,
                    Some(vips.iter().map(|vip| vip.ip()).collect()),
                );
            }
            self.report_plan(plan);
        }
    }

    fn report_plan(&mut self, plan: Plan) {
        let patches: BTreeMap<_, _> = plan
            .writes
            .status_updates
            .into_iter()
            .map(|(key, update)| (key, StatusPatch(update)))
            .collect();
        self.warning_reporter.update(self.clock.now(), plan.writes.warnings, |service| {
            patches.contains_key(service)
        });
        if let Some(status_patches) = &mut self.status_patches {
            status_patches.replace_all(patches);
        }
        for node_error in self.node_errors.update(plan.report.node_errors) {
            tracing::error!(error = %node_error, "problem on this node");
            self.warning_reporter.report_node_error(&self.node, node_error);
        }
    }

    fn report_election_event(&mut self, event: &InterfaceEvent) {
        if let ElectionEvent::AddressConflict { ip, mac, is_confirmed } = event.event
            && let Ok(vip) = Vip::new(ip)
        {
            if is_confirmed {
                let _ = self.conflicts_tx.send((ip, mac));
                self.handle_event(Event::Ownership(OwnershipEvent::AddressConflictConfirmed(vip)));
            } else {
                self.handle_event(Event::Ownership(OwnershipEvent::AddressDisputed(vip)));
            }
        }
        let find_group = |interface: &_, id| vip_group(&self.interfaces_tx, interface, id);
        self.ownership_reporter.report(event, self.planner.state(), find_group);
    }

    fn service_uid(&self, key: &ServiceKey) -> String {
        let service = self.planner.state().common.cluster.service(key);
        service.map(|service| service.uid.clone()).unwrap_or_default()
    }

    fn record_status_result(&mut self, outcome: PatchOutcome<StatusPatch>) {
        let PatchOutcome { service, patch, result, has_failed_before } = outcome;
        match result {
            WriteResult::Written => {
                self.metrics.statuses.inc();
                tracing::debug!(%service, change = %patch, "updated Service status");
                self.ownership_reporter.log_status_update(&service);
                if let Some(VipHost { epoch, .. }) = patch.0.vip_host {
                    self.handle_event(Event::Cluster(ClusterEvent::VipHostWritten(service, epoch)));
                }
            }
            WriteResult::Conflict | WriteResult::NotFound | WriteResult::NotLeader => {
                tracing::debug!(%service, answer = ?result, "Service status not updated");
            }
            WriteResult::Rejected(error) | WriteResult::WebhookFailed(error) => {
                let uid = self.service_uid(&service);
                self.warning_reporter.report_rejection(service, uid, &error);
            }
            WriteResult::TimedOut => {
                self.ownership_reporter
                    .log_status_update_failure(&service, "request timed out".to_owned());
                // A single timeout is usual when an API server stops.
                if has_failed_before {
                    let uid = self.service_uid(&service);
                    self.warning_reporter.report_timeout(service, uid);
                }
            }
            WriteResult::Failed(error) => {
                self.ownership_reporter.log_status_update_failure(&service, error.to_string());
            }
        }
    }
}

/// Returns the VIP group `id` on `interface`, if this node is a candidate for it.
fn vip_group(
    interfaces: &watch::Sender<Arc<InterfaceInputs>>,
    interface: &InterfaceName,
    id: GroupId,
) -> Option<Arc<VipGroup>> {
    interfaces.borrow().get(interface)?.desired.groups.get(&id).cloned()
}
