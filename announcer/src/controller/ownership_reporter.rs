//! Reports ownership changes and conflicts: batched log lines, and Events on the Services concerned.

use crate::context::InterfaceEvent;
use announcer_core::election::{ElectionEvent, ReleaseReason};
use announcer_core::model::hello::GroupId;
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::vip_groups::{TakeoverReason, VipGroup};
use announcer_core::planner::state::PlannerState;
use announcer_core::vip::log_batch::{LogBatcher, LogItem, LogLine};
use shared::clock::{self, Clock};
use shared::events::{EventRecorder, EventRequest, Severity, Subject};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeName, Service, ServiceKey};
use types::reason::Reason;
use types::state_machine::StateMachine;

/// Shortest time between two Events about the same address conflict.
const CONFLICT_EVENT_INTERVAL: Duration = Duration::from_secs(60);
/// Address conflicts that are remembered.
const MAX_CONFLICTS: usize = 1_024;

/// Reports what happens in the election, and the results of status updates.
pub(crate) struct OwnershipReporter {
    node: NodeName,
    clock: Clock,
    recorder: EventRecorder,
    conflicts: BTreeMap<IpAddr, Instant>,
    log_batcher: LogBatcher<LogKind>,
}

/// Log items of the same kind are merged into one line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum LogKind {
    NameConflict(InterfaceName, MacAddress),
    AddressConflict(InterfaceName, MacAddress),
    AddressInOtherGroup(InterfaceName, MacAddress),
    ControlPlaneConflict(InterfaceName, MacAddress),
    TakenOver(InterfaceName, TakeoverReason),
    Released(InterfaceName, ReleaseReason),
    SplitSegment(InterfaceName),
    HelloIntervalRaised(InterfaceName, Duration),
    StatusUpdated,
    StatusUpdateFailed(String),
}

impl OwnershipReporter {
    pub(crate) fn new(node: NodeName, clock: Clock, recorder: EventRecorder) -> Self {
        Self {
            node,
            clock,
            recorder,
            conflicts: BTreeMap::new(),
            log_batcher: LogBatcher::default(),
        }
    }

    /// Reports one event of the election. `find_group` returns the VIP group that it is about.
    pub(crate) fn report(
        &mut self,
        InterfaceEvent { interface, event }: &InterfaceEvent,
        state: &PlannerState,
        find_group: impl Fn(&InterfaceName, GroupId) -> Option<Arc<VipGroup>>,
    ) {
        let group = |group_id: &GroupId| find_group(interface, *group_id);
        let interface = interface.clone();
        match event {
            ElectionEvent::TakenOver { group_id, reason, owner_silence: after } => {
                let Some(group) = group(group_id) else { return };
                self.add_group_to_log_batch(
                    LogKind::TakenOver(interface, reason.clone()),
                    &group,
                    *after,
                );
                self.report_moves(&group, reason, state);
            }
            ElectionEvent::Released { group_id, reason } => {
                let Some(group) = group(group_id) else { return };
                self.add_group_to_log_batch(
                    LogKind::Released(interface, reason.clone()),
                    &group,
                    Duration::ZERO,
                );
            }
            ElectionEvent::NetworkSplit(group_id) => {
                let Some(group) = group(group_id) else { return };
                // With nodes in several subnets the default group has an owner in each, and usually no address.
                if group.vips.is_empty() {
                    return;
                }
                self.add_group_to_log_batch(
                    LogKind::SplitSegment(interface),
                    &group,
                    Duration::ZERO,
                );
            }
            ElectionEvent::AddressConflict { ip, mac, is_confirmed } => {
                self.report_conflict(interface, *ip, *mac, *is_confirmed, state)
            }
            ElectionEvent::AddressInOtherGroup { ip, mac } => {
                self.add_to_log_batch(LogKind::AddressInOtherGroup(interface, *mac), ip);
            }
            ElectionEvent::DuplicateNodeName(mac) => {
                self.add_to_log_batch(LogKind::NameConflict(interface, *mac), mac)
            }
            ElectionEvent::HelloIntervalRaised(interval) => {
                self.add_to_log_batch(
                    LogKind::HelloIntervalRaised(interface.clone(), *interval),
                    &interface,
                );
            }
            ElectionEvent::HellosLost(_) => {}
        }
    }

    /// The status of `service` was updated.
    pub(crate) fn log_status_update(&mut self, service: &ServiceKey) {
        self.add_to_log_batch(LogKind::StatusUpdated, service);
    }

    /// The status of `service` could not be updated; this is retried.
    pub(crate) fn log_status_update_failure(&mut self, service: &ServiceKey, error: String) {
        self.add_to_log_batch(LogKind::StatusUpdateFailed(error), service);
    }

    /// Waits until the next batch is due, and logs it.
    pub(crate) async fn flush_due(&mut self) {
        let deadline = self.log_batcher.next_timeout().map(|time| self.clock.instant(time));
        clock::sleep_until(deadline).await;
        for line in self.log_batcher.handle_timeout(self.clock.now()) {
            log_line(&self.node, &line);
        }
    }

    /// Logs everything that is still batched, before the process ends.
    pub(crate) fn flush_all(&mut self) {
        for line in self.log_batcher.drain() {
            log_line(&self.node, &line);
        }
    }

    fn add_group_to_log_batch(&mut self, kind: LogKind, group: &VipGroup, after: Duration) {
        let (name, addresses) = (group.name.to_string(), group.vips.len());
        self.log_batcher
            .handle_input(self.clock.now(), LogItem { kind, name, addresses, duration: after });
    }

    fn add_to_log_batch(&mut self, kind: LogKind, name: &impl ToString) {
        let item = LogItem { kind, name: name.to_string(), addresses: 0, duration: Duration::ZERO };
        self.log_batcher.handle_input(self.clock.now(), item);
    }

    fn report_moves(&self, group: &VipGroup, reason: &TakeoverReason, state: &PlannerState) {
        for service in group.services.iter().filter_map(|key| state.common.cluster.service(key)) {
            let addresses: Vec<String> =
                state.vips_of(service).iter().map(Vip::to_string).collect();
            let recorded_owner = service.options.vip_host.as_deref();
            if addresses.is_empty() || !reason.is_move_to(&self.node, recorded_owner) {
                continue;
            }
            self.recorder.record(EventRequest {
                subject: subject(service, "owner"),
                severity: Severity::Normal,
                reason: Reason::AddressMoved,
                message: format!(
                    "{} moved to node {}: {}",
                    addresses.join(", "),
                    self.node,
                    reason
                ),
            });
        }
    }

    fn report_conflict(
        &mut self,
        interface: InterfaceName,
        ip: IpAddr,
        mac: MacAddress,
        is_confirmed: bool,
        state: &PlannerState,
    ) {
        let now = Instant::now();
        self.conflicts
            .retain(|_, logged_at| now.duration_since(*logged_at) < CONFLICT_EVENT_INTERVAL);
        if self.conflicts.contains_key(&ip) || self.conflicts.len() >= MAX_CONFLICTS {
            return;
        }
        self.conflicts.insert(ip, now);
        let control_plane = state.common.control_plane.iter().flatten();
        let is_control_plane = control_plane.into_iter().any(|vip| vip.ip() == ip);
        let kind =
            if is_control_plane { LogKind::ControlPlaneConflict } else { LogKind::AddressConflict };
        self.add_to_log_batch(kind(interface, mac), &ip);
        let has_address =
            |service: &&Service| state.vips_of(service).iter().any(|vip| vip.ip() == ip);
        for service in state.common.cluster.services().filter(has_address) {
            let mut message = format!(
                "{ip} is in use by {mac}, which is not a node of this cluster: give the Service another address, or \
                 remove it from that host"
            );
            // An address that this node goes on announcing would come back from the status.
            if is_confirmed {
                message = state.common.cluster.pools.with_command(&message, service);
            }
            self.recorder.record(EventRequest {
                subject: subject(service, &ip.to_string()),
                severity: Severity::Warning,
                reason: Reason::AddressConflict,
                message,
            });
        }
    }
}

fn subject(service: &Service, topic: &str) -> Subject {
    Subject::ServiceTopic {
        key: service.key.clone(),
        uid: service.uid.clone(),
        topic: topic.to_owned(),
    }
}

fn log_line(node: &NodeName, line: &LogLine<LogKind>) {
    let LogLine { kind, count, addresses, duration: after, names } = line;
    match kind {
        LogKind::NameConflict(interface, mac) => {
            tracing::error!(
                %interface, %mac, %node,
                "duplicate node name on the network, not taking over VIPs; give each node its own name (vip_nodename)"
            );
        }
        LogKind::AddressConflict(interface, mac) => {
            tracing::error!(
                %interface, %mac, addresses = %names,
                "address conflict: a host outside this cluster uses addresses of Services; remove \
                 them from the host with this MAC address, or give the Services other addresses"
            );
        }
        LogKind::AddressInOtherGroup(interface, mac) => {
            tracing::warn!(
                %interface, %mac, addresses = %names,
                "the node with this MAC address has these addresses in another VIP group, and keeps \
                 them for now; unless a rollout is in progress, check that all nodes have the same \
                 version and settings, and reach the API server, and that no other load balancer runs there"
            );
        }
        LogKind::ControlPlaneConflict(interface, mac) => {
            tracing::error!(
                %interface, %mac, addresses = %names,
                "address conflict: a host that sends no hellos answers for the VIP; remove the VIP \
                 from the host with this MAC address, which may run the original kube-vip 0.x or \
                 keepalived"
            );
        }
        LogKind::TakenOver(interface, reason) => {
            let owner_silence = after.map(|time| tracing::field::display(format!("{time:.1?}")));
            tracing::info!(
                %interface, groups = %names, count, addresses, owner_silence, reason = %reason,
                "took over VIPs"
            );
        }
        LogKind::Released(interface, reason) => {
            tracing::info!(
                %interface, groups = %names, count, addresses, reason = %reason,
                "released VIPs"
            );
        }
        LogKind::SplitSegment(interface) => {
            tracing::warn!(
                %interface, groups = %names, count,
                "VIPs have two owners: the holder of their Lease is alive, but its hellos do not \
                 arrive on this interface; check that the nodes are in one layer 2 network, and \
                 run kube-vip doctor"
            );
        }
        LogKind::HelloIntervalRaised(interface, interval) => {
            tracing::warn!(
                %interface, hello_interval = ?interval,
                "hello interval increased because of the number of nodes"
            );
        }
        LogKind::StatusUpdated => {
            tracing::info!(services = %names, count, "updated status of Services");
        }
        LogKind::StatusUpdateFailed(error) => {
            tracing::warn!(services = %names, count, %error, "failed to update Service status, retrying");
        }
    }
}
