//! The controller: passes events to the planner, and each part of a plan to the feature that applies it.

use crate::balancer::BalancerHandle;
use crate::bgp::{Advertisements, SpeakerHandle};
use crate::cloud::CloudHandle;
use crate::dhcp::DhcpHandle;
use crate::election::OwnershipEvent;
use crate::election::reporter::OwnershipReporter;
use crate::heartbeat::Heartbeat;
use crate::k8s::service_status::StatusPatch;
use crate::metrics::ControllerMetrics;
use crate::routing_table::RouteSyncHandle;
use crate::service_warnings::WarningReporter;
use crate::vip::manager::LatestPortRules;
use announcer_core::election::ElectionEvent;
use announcer_core::model::forwarding_advert::NodeAddresses;
use announcer_core::model::hello::{CandidateGroups, GroupId};
use announcer_core::model::interface::{AddressOwner, InterfaceName, InterfaceVip};
use announcer_core::model::interface_input::{
    DesiredState, ForwardingPlan, InstalledByInterface, InterfaceInput, InterfaceInputs,
    InterfaceState,
};
use announcer_core::model::problems::NodeError;
use announcer_core::model::vip_groups::{
    Ownership, OwnershipByInterface, ShutdownProgress, VipGroup,
};
use announcer_core::planner::node::LabelChanges;
use announcer_core::planner::readiness::not_ready_reason;
use announcer_core::planner::state::{ClusterState, Event};
use announcer_core::planner::unannounced::WantedProbes;
use announcer_core::planner::{Plan, Planner, VipHost};
use announcer_core::port_mapping::plan::PlannedMappings;
use announcer_core::status::ServiceReport;
use anyhow::Context;
use futures::future::OptionFuture;
use shared::clock::{Clock, sleep_until};
use shared::service_writer::WriteResult;
use shared::signals;
use shared::tasks::{AbortOnDrop, join_any, send_if_changed};
use shared::work_queue::{PatchOutcome, PatchQueue};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{MissedTickBehavior, interval, timeout};
use types::address::Vip;
use types::kubernetes::Role;
use types::log_once::LogOnce;
use types::state_machine::{StateMachine, Time};

/// Longest pause between two iterations, so that the liveness probe sees a running loop.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which the owner of the control-plane address goes on after a signal. If its API server is being stopped, too,
/// probes show that meanwhile, and the address is handed over instead of being left to the kernel.
const CONTROL_PLANE_SHUTDOWN_DELAY: Duration = Duration::from_secs(1);
/// Timeout of each shutdown step: handover of VIPs, removal of routes, end of BGP sessions, removal of addresses.
const SHUTDOWN_STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for the release of the Leases at shutdown.
const LEASE_RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Inputs of the controller.
pub(crate) struct ControllerInputs {
    pub(crate) events_rx: mpsc::Receiver<Event>,
    pub(crate) ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    pub(crate) installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    pub(crate) ownership_events_rx: mpsc::Receiver<OwnershipEvent>,
    pub(crate) shutdown_rx: watch::Receiver<bool>,
    /// Requests for `kube-vip status`.
    pub(crate) status_requests_rx: mpsc::Receiver<oneshot::Sender<ServiceReport>>,
}

/// Tasks and threads that run as long as the program does.
pub(crate) struct ControllerTasks {
    pub(crate) background: Vec<AbortOnDrop<()>>,
    /// Resolves when the ownership election ends.
    pub(crate) election_ended: oneshot::Receiver<()>,
    /// Resolves when the VIP thread ends; `vip_shutdown_tx` asks it to.
    pub(crate) vip_thread: oneshot::Receiver<anyhow::Result<()>>,
    pub(crate) vip_shutdown_tx: watch::Sender<bool>,
    /// The Lease sync; `lease_shutdown_tx` asks it to release the Leases and end.
    pub(crate) lease_sync: AbortOnDrop<()>,
    pub(crate) lease_shutdown_tx: watch::Sender<bool>,
    /// The BGP speaker, if BGP is enabled.
    pub(crate) bgp_speaker: Option<SpeakerHandle>,
    /// The load balancer, if there is one or a reload may add one.
    pub(crate) balancer: Option<BalancerHandle>,
    /// The task that has a cloud move addresses, if there is an API or a notify command.
    pub(crate) cloud: Option<CloudHandle>,
}

/// The driver of the planner.
pub(crate) struct Controller {
    pub(crate) planner: Planner,
    pub(crate) clock: Clock,
    pub(crate) sinks: PlanSinks,
    pub(crate) ownership_reporter: OwnershipReporter,
    /// Why this node is not ready; `None` when it is.
    pub(crate) not_ready_tx: watch::Sender<Option<String>>,
    pub(crate) heartbeat: Heartbeat,
    pub(crate) metrics: ControllerMetrics,
    /// The control-plane address is never left to the kernel.
    pub(crate) hands_over_at_shutdown: bool,
}

impl Controller {
    /// Handles events and applies each plan, until a signal asks to shut down.
    ///
    /// # Errors
    /// A required task has ended.
    pub(crate) async fn run(
        &mut self,
        mut inputs: ControllerInputs,
        mut tasks: ControllerTasks,
    ) -> anyhow::Result<()> {
        let mut ticks = interval(HEARTBEAT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut shutdown_at = None;
        loop {
            self.heartbeat.beat();
            let timeouts =
                [self.planner.next_timeout(), self.sinks.service_warnings.next_timeout()];
            let next_timeout =
                timeouts.into_iter().flatten().min().map(|time| self.clock.instant(time));
            tokio::select! {
                event = inputs.events_rx.recv() => {
                    self.handle_events(event.context("all watchers stopped")?, &mut inputs.events_rx);
                }
                changed = inputs.ownership_rx.changed() => {
                    changed.context("ownership election stopped")?;
                    self.update_ownership(&mut inputs.ownership_rx);
                }
                changed = inputs.installed_rx.changed() => {
                    changed.context("VIP thread stopped")?;
                    self.update_installed(&mut inputs.installed_rx);
                }
                Some(event) = inputs.ownership_events_rx.recv() => {
                    self.report_ownership_event(&event);
                }
                Some(outcome) = OptionFuture::from(self.sinks.status_patches.as_mut().map(PatchQueue::next)) => {
                    self.record_status_result(outcome);
                }
                Some(reply) = inputs.status_requests_rx.recv() => {
                    // The client may have disconnected.
                    let _ = reply.send(self.planner.service_report());
                }
                () = self.ownership_reporter.flush_due() => {}
                _ = ticks.tick() => {}
                () = sleep_until(next_timeout) => {}
                () = signals::wait_for_shutdown(&mut inputs.shutdown_rx), if shutdown_at.is_none() => {
                    shutdown_at = Some(self.clock.instant(self.clock.now() + self.shutdown_delay()));
                }
                () = sleep_until(shutdown_at) => break,
                task_index = join_any(&mut tasks.background) => {
                    anyhow::bail!("background task {task_index} stopped")
                }
                ended = &mut tasks.election_ended => return ended.context("ownership election failed"),
                ended = &mut tasks.vip_thread => {
                    return ended.context("VIP thread failed")?
                }
                ended = self.sinks.routes.ended() => return ended,
                ended = self.sinks.dhcp.ended() => return ended,
                Some(ended) = OptionFuture::from(tasks.balancer.as_mut().map(BalancerHandle::ended)) => return ended,
                Some(()) = OptionFuture::from(tasks.cloud.as_mut().map(CloudHandle::ended)) => anyhow::bail!("cloud task stopped"),
                ended = tasks.lease_sync.join() => return ended.context("Lease sync failed"),
                () = bgp_speaker_stopped(&mut tasks.bgp_speaker) => anyhow::bail!("BGP speaker stopped"),
            }
            self.apply_due_plan();
            self.sinks.service_warnings.report_due(self.clock.now());
        }
        self.shut_down(inputs, tasks).await;
        Ok(())
    }

    fn shutdown_delay(&self) -> Duration {
        let mut owned = self.planner.state().ownership().iter().flat_map(|(link, it)| {
            it.groups.keys().filter_map(|id| self.sinks.vip_group(link, *id))
        });
        let has_address = owned.any(|group| group.role == Role::ControlPlane && !group.routed);
        let may_stay = has_address && !self.hands_over_at_shutdown;
        if may_stay { CONTROL_PLANE_SHUTDOWN_DELAY } else { Duration::ZERO }
    }

    /// Handles `first` and all events queued behind it: a burst of a thousand Services costs one plan.
    fn handle_events(&mut self, first: Event, events_rx: &mut mpsc::Receiver<Event>) {
        let mut next = Some(first);
        while let Some(event) = next {
            tracing::debug!(?event, "event");
            self.handle_event(event);
            next = events_rx.try_recv().ok();
        }
    }

    /// Passes `event` to the planner, whose plan is due afterwards.
    fn handle_event(&mut self, event: Event) {
        self.planner.handle_input(self.clock.now(), event);
    }

    fn update_ownership(&mut self, ownership_rx: &mut watch::Receiver<Arc<OwnershipByInterface>>) {
        let ownership = OwnershipByInterface::clone(&ownership_rx.borrow_and_update());
        self.handle_event(Event::OwnershipChanged(ownership));
    }

    fn update_installed(&mut self, installed_rx: &mut watch::Receiver<Arc<InstalledByInterface>>) {
        let installed = Arc::clone(&installed_rx.borrow_and_update());
        let vips = installed.iter().flat_map(|(link, on_interface)| {
            on_interface.vips.iter().map(|vip| (link.clone(), *vip))
        });
        self.handle_event(Event::AnnouncedVipsChanged(vips.collect()));
    }

    /// Applies the plan, if one is due.
    fn apply_due_plan(&mut self) {
        for plan in self.planner.handle_timeout(self.clock.now()) {
            let cluster = self.planner.state();
            self.metrics.update(cluster);
            let reason = not_ready_reason(cluster, &plan);
            send_if_changed(&self.not_ready_tx, reason);
            self.sinks.apply(self.clock.now(), plan, cluster);
        }
    }

    /// Gives up all VIPs, and waits for the notify command. The Leases do not wait for that, so that a successor starts at once.
    async fn shut_down(&mut self, inputs: ControllerInputs, mut tasks: ControllerTasks) {
        let cloud = tasks.cloud.take();
        self.release_vips(inputs, tasks).await;
        if let Some(mut cloud) = cloud
            && timeout(SHUTDOWN_STEP_TIMEOUT, cloud.shut_down()).await.is_err()
        {
            tracing::warn!("notify command has not ended in time for the shutdown, killing it");
        }
    }

    /// Hands over all VIPs, waits until none of our addresses and routes are left in the kernel, and releases the
    /// Leases.
    async fn release_vips(&mut self, mut inputs: ControllerInputs, mut tasks: ControllerTasks) {
        // First, while this node may still announce: leased addresses go back to its own hardware address.
        if !matches!(timeout(SHUTDOWN_STEP_TIMEOUT, self.sinks.dhcp.shut_down()).await, Ok(Ok(())))
        {
            tracing::warn!("failed to delete the interfaces of DHCP leases, the next process does");
        }
        self.handle_event(Event::ShutdownRequested);
        self.apply_due_plan();
        let is_finished = |link: &Ownership| link.shutdown != ShutdownProgress::Unfinished;
        let released = inputs.ownership_rx.wait_for(|links| links.values().all(is_finished));
        let handed_over =
            timeout(SHUTDOWN_STEP_TIMEOUT, released).await.is_ok_and(|released| released.is_ok());
        if !handed_over {
            tracing::warn!("VIP handover timed out, other nodes take over after missed hellos");
        }
        while let Ok(event) = inputs.ownership_events_rx.try_recv() {
            self.report_ownership_event(&event);
        }
        self.ownership_reporter.flush_all();
        self.heartbeat.beat();
        match timeout(SHUTDOWN_STEP_TIMEOUT, self.sinks.routes.withdraw_all()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(
                error = format!("{error:#}"),
                "failed to remove routes, some are left in the routing table"
            ),
            Err(_) => {
                tracing::warn!("removing routes timed out, some are left in the routing table")
            }
        }
        if let Some(bgp_speaker) = tasks.bgp_speaker
            && timeout(SHUTDOWN_STEP_TIMEOUT, bgp_speaker.shut_down()).await.is_err()
        {
            tracing::warn!(
                "closing BGP sessions timed out, routers drop the routes after the hold time"
            );
        }
        self.heartbeat.beat();
        if let Some(mut balancer) = tasks.balancer
            && timeout(SHUTDOWN_STEP_TIMEOUT, balancer.shut_down()).await.is_err()
        {
            tracing::warn!("resetting the connections of the load balancer timed out");
        }
        tasks.vip_shutdown_tx.send_replace(true);
        if timeout(SHUTDOWN_STEP_TIMEOUT, &mut tasks.vip_thread).await.is_err() {
            tracing::warn!("VIPs still configured, the kernel removes them within 60 s");
            // A node that relies on the Lease would take over while this one still answers.
            return;
        }
        let is_left = |link: &Ownership| link.shutdown == ShutdownProgress::LeftToKernel;
        if inputs.ownership_rx.borrow().values().any(is_left) {
            // The Leases go on naming this node: its kernel answers, and the next process renews them.
            return;
        }
        self.heartbeat.beat();
        tasks.lease_shutdown_tx.send_replace(true);
        if timeout(LEASE_RELEASE_TIMEOUT, tasks.lease_sync.join()).await.is_err() {
            tracing::warn!(
                "releasing the Leases timed out, nodes that rely on them take over when they expire"
            );
        }
    }

    fn report_ownership_event(&mut self, event: &OwnershipEvent) {
        if let ElectionEvent::AddressConflict { ip, mac, is_confirmed: true } = event.event {
            self.sinks.dhcp.report_conflict(ip, mac);
            if let Ok(vip) = Vip::new(ip) {
                self.handle_event(Event::AddressConflictConfirmed(vip));
            }
        }
        let find_group = |link: &_, group_id| self.sinks.vip_group(link, group_id);
        self.ownership_reporter.report(event, self.planner.state(), find_group);
    }

    fn record_status_result(&mut self, outcome: PatchOutcome<StatusPatch>) {
        let PatchOutcome { service, patch, result } = outcome;
        match result {
            WriteResult::Written => {
                self.metrics.statuses.inc();
                tracing::debug!(%service, change = %patch, "updated Service status");
                self.ownership_reporter.status_updated(&service);
                if let Some(VipHost { epoch, .. }) = patch.0.vip_host {
                    self.handle_event(Event::VipHostWritten(service, epoch));
                }
            }
            WriteResult::Conflict | WriteResult::NotFound | WriteResult::NotLeader => {
                tracing::debug!(%service, answer = ?result, "Service status not updated");
            }
            WriteResult::Rejected(error) => {
                let uid = self.planner.state().service(&service).map(|known| known.uid.clone());
                self.sinks.service_warnings.report_rejection(
                    service,
                    uid.unwrap_or_default(),
                    &error,
                );
            }
            WriteResult::Failed(error) => {
                self.ownership_reporter.status_update_failed(&service, error.to_string());
            }
        }
    }
}

/// Waits until the BGP speaker ends; forever without BGP.
async fn bgp_speaker_stopped(bgp_speaker: &mut Option<SpeakerHandle>) {
    match bgp_speaker {
        Some(bgp_speaker) => bgp_speaker.ended().await,
        None => std::future::pending().await,
    }
}

// Applies a plan: each sink gets its whole set and computes its own difference.
//
// ```text
//   plan -> VIP groups (hello thread) -> ownership -> addresses, announcements (VIP thread)
//        -> routes in a routing table (own task)
//        -> Service statuses, Node labels, Service warnings, node errors (this module)
// ```

/// The sinks of a plan.
pub struct PlanSinks {
    /// Interfaces, each with the VIP groups that this node is a candidate for.
    pub interfaces_tx: watch::Sender<Arc<InterfaceInputs>>,
    /// VIPs to install without announcing them, because routers send traffic for them here.
    pub routed_vips_tx: watch::Sender<Arc<BTreeSet<InterfaceVip>>>,
    /// Routes for a routing daemon on this node.
    pub routes: RouteSyncHandle,
    /// BGP peers and the routes to advertise to them.
    pub advertisements_tx: watch::Sender<Arc<Advertisements>>,
    /// Port rules of the VIPs.
    pub port_rules_tx: watch::Sender<LatestPortRules>,
    /// DNS names of Services to resolve.
    pub dns_names_tx: watch::Sender<Vec<String>>,
    /// Addresses to probe before they go into a status.
    pub probes_tx: watch::Sender<WantedProbes>,
    /// Ports that routers are to forward.
    pub port_mappings_tx: watch::Sender<Arc<PlannedMappings>>,
    /// DHCP leases.
    pub dhcp: DhcpHandle,
    /// Status updates of Services; `None` outside a cluster.
    pub status_patches: Option<PatchQueue<StatusPatch>>,
    /// The control-plane addresses, for the load balancer; `None` until they are known.
    pub balancer_vips_tx: watch::Sender<Option<BTreeSet<IpAddr>>>,
    /// Labels of this Node.
    pub labels_tx: watch::Sender<LabelChanges>,
    /// Events on Services.
    pub service_warnings: WarningReporter,
    /// Errors of this node.
    pub node_errors: LogOnce<NodeError>,
}

impl PlanSinks {
    /// Returns the VIP group `group_id` on the interface `link`, if this node is a candidate for it.
    #[must_use]
    pub fn vip_group(&self, link: &InterfaceName, group_id: GroupId) -> Option<Arc<VipGroup>> {
        self.interfaces_tx.borrow().get(link)?.desired.groups.get(&group_id).cloned()
    }

    /// Passes each part of `plan` to its sink.
    pub fn apply(&mut self, now: Time, plan: Plan, cluster: &ClusterState) {
        let interface_inputs = interface_inputs(&plan, cluster);
        // Port rules first: they have to be in place before a VIP is owned.
        if cluster.is_synced() {
            send_if_changed(&self.port_rules_tx, Some(plan.traffic_rules));
        }
        send_if_changed(&self.interfaces_tx, Arc::new(interface_inputs));
        send_if_changed(&self.routed_vips_tx, Arc::new(plan.routed_vips));
        self.routes.set_routes(&plan.table_routes, plan.withdraw_stale_routes, cluster);
        let advertisements =
            Advertisements::new(plan.peers, plan.routes, plan.withdraw_stale_routes);
        send_if_changed(&self.advertisements_tx, Arc::new(advertisements));
        send_if_changed(&self.dns_names_tx, plan.dns_names);
        send_if_changed(&self.probes_tx, plan.probes);
        send_if_changed(&self.port_mappings_tx, plan.port_mappings);
        self.dhcp.set_plan(plan.dhcp);
        let patches = plan.status_updates.into_iter().map(|(key, it)| (key, StatusPatch(it)));
        let patches: BTreeMap<_, _> = patches.collect();
        self.service_warnings.update(now, plan.warnings, |service| patches.contains_key(service));
        if let Some(status_patches) = &mut self.status_patches {
            status_patches.replace_all(patches);
        }
        if let Some(vips) = cluster.control_plane_addresses() {
            send_if_changed(
                &self.balancer_vips_tx,
                Some(vips.iter().map(|vip| vip.ip()).collect()),
            );
        }
        send_if_changed(&self.labels_tx, plan.label_changes);
        for node_error in self.node_errors.update(plan.node_errors) {
            tracing::error!(error = %node_error, "problem on this node");
        }
    }
}

/// The input of the hello thread for each interface that carries VIPs.
fn interface_inputs(plan: &Plan, cluster: &ClusterState) -> InterfaceInputs {
    let links = plan.vip_groups.iter().filter_map(|(name, groups)| {
        let link = cluster.interface(name)?;
        let state = InterfaceState {
            carrier: link.carrier && link.mac.is_some(),
            mac: link.mac,
            gateways: cluster.gateways(name),
            nodes: cluster.nodes_on_link(name),
            leased: cluster.leased_vips(),
        };
        let wanted = DesiredState {
            groups: Arc::clone(groups),
            incomplete: plan.incomplete,
            health: plan.health,
            unhealthy_nodes: plan.unhealthy_nodes.clone(),
            candidate_groups: candidate_groups(plan),
            is_single_node: plan.is_only_node,
            shutting_down: cluster.shutting_down(),
        };
        let ip = source_ipv4(cluster, name);
        let forwarding = ForwardingPlan {
            interface_index: link.index,
            addresses: NodeAddresses { v4: ip, v6: next_hop_ipv6(cluster, name) },
            default_group: wanted.candidate_groups.services.filter(|_| !plan.incomplete),
            groups: Arc::clone(groups),
            traffic_rules: Arc::clone(&plan.traffic_rules),
        };
        Some((
            name.clone(),
            InterfaceInput { index: link.index, ip, state, desired: wanted, forwarding },
        ))
    });
    links.collect()
}

/// The groups that this process is a candidate for, as sent in hellos.
fn candidate_groups(plan: &Plan) -> CandidateGroups {
    let of = |role| plan.candidate_for.get(&role).map(GroupId::from);
    CandidateGroups { services: of(Role::Services), control_plane: of(Role::ControlPlane) }
}

/// An address of this node on `link`, used as source address of hellos. A host prefix may be a virtual address of another
/// program, which moves: fabrics that learn addresses from packets would see it on two nodes.
fn source_ipv4(cluster: &ClusterState, link: &InterfaceName) -> Option<Ipv4Addr> {
    let host_addresses = cluster
        .addresses()
        .iter()
        .filter(|it| it.interface == *link && it.owner != AddressOwner::ThisProgram);
    let ipv4 = host_addresses.filter_map(|it| match it.ip {
        IpAddr::V4(ip) => Some((it.is_host_prefix(), ip)),
        IpAddr::V6(_) => None,
    });
    ipv4.min().map(|(_, ip)| ip)
}

/// An address by which neighbors on `link` reach this node. The link-local one is preferred: it needs no common subnet.
fn next_hop_ipv6(cluster: &ClusterState, link: &InterfaceName) -> Option<Ipv6Addr> {
    let stable = cluster
        .addresses()
        .iter()
        .filter(|it| !it.is_host_prefix() && !it.is_temporary && it.interface == *link);
    let ipv6 = stable.filter_map(|it| if let IpAddr::V6(ip) = it.ip { Some(ip) } else { None });
    ipv6.min_by_key(|ip| !ip.is_unicast_link_local())
}
