//! Keeps Leases that record the owner of each VIP group, and reads those of other nodes for the election.
//!
//! ```text
//!   interfaces, ownership ---> LeaseSync (state machine) ---> requests, one at a time for each Lease
//!                                ^    ^    |
//!          watch on Leases ------+    |    +----------------> view for the election, metrics
//!          responses -----------------+
//! ```

use crate::context::Context;
use crate::daemon::Daemon;
use crate::k8s::cluster_id::{ClusterIdState, restore_cluster_id_annotation};
use crate::k8s::lease_owner::LeaseOwner;
use announcer_core::leases::view::{NodeGroups, is_watched};
use announcer_core::leases::{
    Input, LeaseAnnotations, LeaseSnapshot, LeaseSync, LeaseWatchEvent, Output, WatchScope,
};
use announcer_core::model::config::ElectionConfig;
use announcer_core::model::heard_members::HeardMembers;
use announcer_core::model::interface_input::InterfaceInputs;
use announcer_core::model::recorded_owners::RecordedOwners;
use announcer_core::model::vip_groups::{
    Ownership, OwnershipByInterface, ShutdownProgress, VipGroups,
};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use k8s_openapi::api::coordination::v1::Lease;
use kube::runtime::watcher;
use kube::{Api, Client};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use shared::clock::{self, Clock};
use shared::leader_election::{LeaseBuilder, LeaseClient, LeaseResponse, lease_record};
use shared::log::StartupGrace;
use shared::tasks::AbortOnDrop;
use shared::watch::{WatchUpdate, watch_objects};
use shared::{convert, signals};
use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use tokio::sync::{mpsc, watch, watch as latest};
use types::annotations::{CONTROL_PLANE_ADDRESS, CONTROL_PLANE_PORTS, EPOCH, OWNED, RENEWED};
use types::kubernetes::{ObjectKey, format_port_list};
use types::leader_election::HolderUpdate;
use types::state_machine::StateMachine;

/// What the Leases say about owners; `None` until all relevant ones were read once.
pub type LeaseView = Option<Arc<RecordedOwners>>;

/// A pending request, and its Lease.
type LeaseRequest = BoxFuture<'static, (ObjectKey, LeaseResponse)>;

/// Options of the Lease sync.
pub struct LeaseSyncConfig {
    /// Names of the Leases, our identity, and durations.
    pub election: ElectionConfig,
    /// Annotations for the Lease of the control plane (`vip_leaseannotations`).
    pub control_plane_annotations: BTreeMap<String, String>,
}

/// Inputs of the Lease sync.
pub struct LeaseSyncInputs {
    /// The VIP groups that this node is a candidate for.
    pub interfaces_rx: latest::Receiver<Arc<InterfaceInputs>>,
    /// The VIP groups that it owns.
    pub ownership_rx: latest::Receiver<Arc<OwnershipByInterface>>,
    /// What is heard of other members.
    pub heard_rx: latest::Receiver<Arc<HeardMembers>>,
    /// Identity of the cluster, which is noted on the Lease for Services.
    pub cluster_id_rx: latest::Receiver<ClusterIdState>,
    /// For [`Input::EtcdLost`].
    pub etcd_lost_rx: latest::Receiver<Option<ObjectKey>>,
    /// Owner of the Lease of this node.
    pub lease_owner: LeaseOwner,
    /// Becomes true when all VIPs are handed over.
    pub shutdown_rx: latest::Receiver<bool>,
}

/// Releases the Leases when it is stopped, or extends them for a restart.
pub(crate) const TASK: &str = "Leases";

/// Starts the task that records owners in Leases, in a cluster with hellos.
pub(crate) fn start(context: &Context, daemon: &mut Daemon) {
    let metrics = LeaseMetrics::register(&mut daemon.endpoints.registry, &daemon.node_label);
    let config = &context.config.planner;
    let Some(cluster) = context.cluster.as_ref().filter(|_| config.hellos) else { return };
    let control_plane_lease = config.control_plane.as_ref().map(|it| it.lease.clone());
    let inputs = LeaseSyncInputs {
        etcd_lost_rx: daemon.watch_plan_part(move |plan, _| {
            control_plane_lease.clone().filter(|_| plan.lacks_etcd())
        }),
        interfaces_rx: context.interfaces.subscribe(),
        ownership_rx: context.ownership.subscribe(),
        heard_rx: context.heard.subscribe(),
        cluster_id_rx: context.cluster_id.subscribe(),
        lease_owner: context.lease_owner.clone(),
        shutdown_rx: daemon.stop_signal(TASK),
    };
    let configured = config.control_plane.as_ref().map(|it| it.lease_annotations.clone());
    let mut annotations = configured.unwrap_or_default();
    // The process that announces Services may have other settings.
    annotations
        .insert(CONTROL_PLANE_PORTS.to_owned(), format_port_list(&context.config.used_ports()));
    let settings = LeaseSyncConfig {
        election: context.config.election.clone(),
        control_plane_annotations: annotations,
    };
    let (client, records_tx) = (cluster.client.clone(), context.records.clone());
    daemon
        .spawn(TASK, run_lease_sync(client, settings, context.clock, metrics, inputs, records_tx));
}

/// Writes what is owned to Leases, and publishes what the Leases say on `view_tx`. All Leases of nodes are in the
/// namespace of the Lease in the election options. Releases its Leases and returns when shutdown is requested.
pub async fn run_lease_sync(
    client: kube::Client,
    config: LeaseSyncConfig,
    clock: Clock,
    metrics: LeaseMetrics,
    inputs: LeaseSyncInputs,
    view_tx: latest::Sender<LeaseView>,
) {
    let LeaseSyncConfig { election, control_plane_annotations } = config;
    let task = LeaseSyncTask {
        lease_client: LeaseClient::new(client.clone(), &election.settings),
        client,
        lease: election.lease.clone(),
        lease_writer: LeaseBuilder::from_settings(&election.settings),
        control_plane_annotations,
        clock,
        state_machine: LeaseSync::new(election),
        leases: BTreeMap::new(),
        requests: FuturesUnordered::new(),
        watch: None,
        cluster_id_rx: inputs.cluster_id_rx.clone(),
        lease_owner: inputs.lease_owner.clone(),
        view_tx,
        metrics,
        failing: BTreeSet::new(),
        startup: StartupGrace::start(),
    };
    task.run(inputs).await;
}

struct LeaseSyncTask {
    client: kube::Client,
    /// The Lease for Services.
    lease: ObjectKey,
    lease_client: LeaseClient,
    lease_writer: LeaseBuilder,
    control_plane_annotations: BTreeMap<String, String>,
    clock: Clock,
    state_machine: LeaseSync,
    /// The Leases that this node writes, as they were last read: fields set by others are kept.
    leases: BTreeMap<ObjectKey, Lease>,
    requests: FuturesUnordered<LeaseRequest>,
    watch: Option<LeaseWatchTask>,
    lease_owner: LeaseOwner,
    cluster_id_rx: latest::Receiver<ClusterIdState>,
    view_tx: latest::Sender<LeaseView>,
    metrics: LeaseMetrics,
    /// Leases whose last request failed.
    failing: BTreeSet<ObjectKey>,
    startup: StartupGrace,
}

impl LeaseSyncTask {
    async fn run(mut self, inputs: LeaseSyncInputs) {
        let mut groups = GroupsReceiver::new(inputs.interfaces_rx, inputs.ownership_rx);
        let mut heard_rx = inputs.heard_rx;
        heard_rx.mark_changed();
        let mut etcd_lost_rx = inputs.etcd_lost_rx;
        let mut shutdown_rx = inputs.shutdown_rx;
        let mut shutting_down = false;
        let mut outputs = self.state_machine.handle_timeout(self.clock.now());
        loop {
            self.queue_requests(outputs);
            self.publish();
            if self.state_machine.is_finished() {
                return;
            }
            let deadline = self.state_machine.next_timeout().map(|time| self.clock.instant(time));
            let input = tokio::select! {
                Some((lease, response)) = self.requests.next() => Some(self.handle_response(lease, response)),
                watched = next_watch_event(&mut self.watch) => Some(Input::WatchEvent(watched)),
                groups = groups.next() => Some(Input::NodeGroups(groups)),
                Ok(()) = heard_rx.changed() => {
                    Some(Input::HeardMembers(Arc::clone(&heard_rx.borrow_and_update())))
                }
                Ok(()) = etcd_lost_rx.changed() => Some(Input::EtcdLost(etcd_lost_rx.borrow_and_update().clone())),
                () = clock::sleep_until(deadline) => None,
                () = signals::wait_for_shutdown(&mut shutdown_rx), if !shutting_down => {
                    shutting_down = true;
                    Some(if groups.are_left_to_kernel() { Input::RestartRequested } else { Input::ShutdownRequested })
                }
            };
            let now = self.clock.now();
            outputs = match input {
                Some(input) => self.state_machine.handle_input(now, input),
                None => self.state_machine.handle_timeout(now),
            };
        }
    }

    fn publish(&mut self) {
        let scope = self.state_machine.watch_scope();
        if scope != self.watch.as_ref().map_or(WatchScope::Nothing, |watch| watch.scope) {
            self.watch = match scope {
                WatchScope::Nothing => None,
                scope => {
                    Some(LeaseWatchTask::start(self.client.clone(), self.lease.clone(), scope))
                }
            };
        }
        self.metrics.update(self.state_machine.tracked_leases());
        self.view_tx.send_if_modified(|published| {
            let view = self.state_machine.recorded_owners();
            let same = match (&published, view) {
                (Some(published), Some(view)) => Arc::ptr_eq(published, view),
                (published, view) => published.is_none() && view.is_none(),
            };
            *published = view.cloned();
            !same
        });
    }

    fn queue_requests(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            let (key, request) = match output {
                Output::Read(key) => {
                    let request = self.lease_client.read(&key);
                    (key, request)
                }
                Output::Create { lease: key, duration, annotations: note } => {
                    self.metrics.count_acquisition(&key);
                    let lease_writer = self.lease_writer.clone().with_duration(duration);
                    let lease = lease_writer.new_lease(&key);
                    let lease = self.annotated(&key, lease, note);
                    let request = self.lease_client.create(&key, lease);
                    (key, request)
                }
                Output::Replace {
                    lease: key,
                    version,
                    holder,
                    duration,
                    transitions,
                    annotations: note,
                } => {
                    if holder == HolderUpdate::Acquired {
                        self.metrics.count_acquisition(&key);
                    }
                    let before = self.leases.get(&key).cloned().unwrap_or_default();
                    let lease_writer = self.lease_writer.clone().with_duration(duration);
                    let lease = lease_writer.updated_lease(before, version, holder, transitions);
                    let lease = self.annotated(&key, lease, note);
                    let request = self.lease_client.replace(&key, lease);
                    (key, request)
                }
            };
            self.requests.push(Box::pin(async move { (key, request.await) }));
        }
    }

    fn annotated(&self, key: &ObjectKey, lease: Lease, note: LeaseAnnotations) -> Lease {
        let is_of_this_node = matches!(note, LeaseAnnotations::Owned(_));
        let mut lease = with_annotations(lease, note, &self.control_plane_annotations);
        if is_of_this_node {
            self.lease_owner.add_to(&mut lease);
        }
        if *key == self.lease {
            restore_cluster_id_annotation(&mut lease, &self.cluster_id_rx.borrow());
        }
        lease
    }

    fn handle_response(&mut self, key: ObjectKey, response: LeaseResponse) -> Input {
        match &response {
            LeaseResponse::Forbidden(error) if self.failing.insert(key.clone()) => tracing::warn!(
                lease = %key, %error,
                "access to Lease denied, VIP ownership is not affected: allow get, create and update on leases in its \
                 namespace"
            ),
            LeaseResponse::Failed(error) if self.startup.covers(&key, error) => {}
            LeaseResponse::Failed(error) if self.failing.insert(key.clone()) => {
                tracing::warn!(lease = %key, %error, "failed to update Lease, VIP ownership is not affected");
            }
            LeaseResponse::Forbidden(_) | LeaseResponse::Failed(_) => {}
            _ => {
                self.startup.end();
                if self.failing.remove(&key) {
                    tracing::info!(lease = %key, "updating Lease works again");
                }
            }
        }
        match response {
            LeaseResponse::Read(lease) => {
                let snapshot = snapshot(&lease);
                self.leases.insert(key.clone(), lease);
                Input::Read(key, Some(snapshot))
            }
            LeaseResponse::Written(lease) => {
                let snapshot = snapshot(&lease);
                self.leases.insert(key.clone(), lease);
                Input::Written(key, snapshot)
            }
            LeaseResponse::NotFound => {
                self.leases.remove(&key);
                Input::Read(key, None)
            }
            LeaseResponse::Conflict => Input::Conflict(key),
            LeaseResponse::Forbidden(_) => {
                self.lease_owner.on_forbidden();
                Input::Denied(key)
            }
            LeaseResponse::Failed(_) => Input::Failed(key),
        }
    }
}

async fn next_watch_event(watch: &mut Option<LeaseWatchTask>) -> LeaseWatchEvent {
    match watch {
        Some(watch) => watch.next().await,
        None => std::future::pending().await,
    }
}

/// Receives the groups of this node whenever they change.
pub(crate) struct GroupsReceiver {
    interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
    ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    last: Option<Arc<NodeGroups>>,
    first: bool,
}

impl GroupsReceiver {
    const fn new(
        interfaces_rx: watch::Receiver<Arc<InterfaceInputs>>,
        ownership_rx: watch::Receiver<Arc<OwnershipByInterface>>,
    ) -> Self {
        Self { interfaces_rx, ownership_rx, last: None, first: true }
    }

    fn are_left_to_kernel(&self) -> bool {
        self.ownership_rx
            .borrow()
            .values()
            .any(|owned| owned.shutdown == ShutdownProgress::LeftToKernel)
    }

    /// Returns the groups, at first and whenever they have changed. Waits forever once a sender is dropped. An empty
    /// set is not returned at first: until there is a group, the Services may not have been read.
    async fn next(&mut self) -> Arc<NodeGroups> {
        loop {
            if !std::mem::take(&mut self.first) {
                let changed = tokio::select! {
                    changed = self.interfaces_rx.changed() => changed,
                    changed = self.ownership_rx.changed() => changed,
                };
                if changed.is_err() {
                    return pending().await;
                }
            }
            let interfaces = Arc::clone(&self.interfaces_rx.borrow_and_update());
            let ownership = Arc::clone(&self.ownership_rx.borrow_and_update());
            let groups = merge_groups(&interfaces, &ownership);
            let last = self.last.as_deref();
            let is_new = last.map_or(*groups != NodeGroups::default(), |last| *last != *groups);
            if is_new {
                self.last = Some(Arc::clone(&groups));
                return groups;
            }
        }
    }
}

fn merge_groups(interfaces: &InterfaceInputs, ownership: &OwnershipByInterface) -> Arc<NodeGroups> {
    let (no_groups, no_ownership) = (VipGroups::new(), Ownership::default());
    let known = interfaces.iter().map(|(interface, input)| {
        (&*input.desired.groups, ownership.get(interface).unwrap_or(&no_ownership))
    });
    // The hello thread may not have noticed yet that an interface is gone.
    let gone = ownership.iter().filter(|(interface, _)| !interfaces.contains_key(*interface));
    let gone = gone.map(|(_, ownership)| (&no_groups, ownership));
    Arc::new(NodeGroups::from_interfaces(known.chain(gone)))
}

/// Extracts the relevant fields of a Lease.
fn snapshot(lease: &Lease) -> LeaseSnapshot {
    let annotations = lease.metadata.annotations.as_ref();
    let text = |key: &str| annotations.and_then(|annotations| annotations.get(key)).cloned();
    let (renewed, renewed_annotation) = (renew_time(lease), text(RENEWED));
    LeaseSnapshot {
        record: lease_record(lease),
        epoch: text(EPOCH),
        owned: text(OWNED),
        address: text(CONTROL_PLANE_ADDRESS),
        sends_hellos: renewed_annotation.is_some() && renewed_annotation == renewed,
    }
}

/// Adds the annotation `note` to `lease`, and a mark that a node with hellos wrote it. The Lease of the control plane
/// also gets the annotations `configured`.
fn with_annotations(
    mut lease: Lease,
    note: LeaseAnnotations,
    configured: &BTreeMap<String, String>,
) -> Lease {
    let renewed = renew_time(&lease).unwrap_or_default();
    let annotations = lease.metadata.annotations.get_or_insert_default();
    let (key, text) = match note {
        LeaseAnnotations::Epoch(epoch) => (EPOCH, epoch.to_string()),
        LeaseAnnotations::ControlPlane { epoch, address } => {
            // Ours come last, so that configured annotations cannot replace them.
            annotations.extend(configured.clone());
            annotations.insert(CONTROL_PLANE_ADDRESS.to_owned(), address);
            (EPOCH, epoch.to_string())
        }
        LeaseAnnotations::Owned(text) => (OWNED, text),
    };
    annotations.insert(key.to_owned(), text);
    annotations.insert(RENEWED.to_owned(), renewed);
    lease
}

/// Returns `renewTime` as the API server writes it: in microseconds, which is the precision that it stores.
fn renew_time(lease: &Lease) -> Option<String> {
    let time = lease.spec.as_ref()?.renew_time.as_ref()?;
    Some(time.0.strftime("%Y-%m-%dT%H:%M:%S%.6fZ").to_string())
}

/// Metrics of the Leases, with the names that kube-vip uses.
#[derive(Debug, Clone)]
pub struct LeaseMetrics {
    node: String,
    leaders: Family<LeaderLabels, Gauge>,
    transitions: Family<LeaseLabels, Counter>,
    last_owned: BTreeMap<ObjectKey, bool>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LeaderLabels {
    node: String,
    lease_namespace: String,
    lease_name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct LeaseLabels {
    lease_namespace: String,
    lease_name: String,
}

impl LeaseMetrics {
    /// Creates and registers the metrics, without the prefix of the program.
    #[must_use]
    pub fn register(registry: &mut Registry, node: &str) -> Self {
        let metrics = Self {
            node: node.to_owned(),
            leaders: Family::default(),
            transitions: Family::default(),
            last_owned: BTreeMap::new(),
        };
        registry.register(
            "is_leader",
            "1 while this node owns the VIPs of the Lease",
            metrics.leaders.clone(),
        );
        registry.register(
            "leader_election_transitions",
            "Times that this node acquired a Lease that it did not hold before",
            metrics.transitions.clone(),
        );
        metrics
    }

    /// Updates the gauges; `leases` has each Lease, and whether this node owns what it records.
    /// Other Leases lose their series: each Service may have one of its own.
    pub fn update<'a>(&mut self, leases: impl Iterator<Item = (&'a ObjectKey, bool)>) {
        let leases: BTreeMap<ObjectKey, bool> =
            leases.map(|(key, owned)| (key.clone(), owned)).collect();
        for gone in self.last_owned.keys().filter(|key| !leases.contains_key(key)) {
            self.leaders.remove(&self.leader_labels(gone));
            self.transitions.remove(&lease_labels(gone));
        }
        for (key, owned) in &leases {
            if self.last_owned.get(key) != Some(owned) {
                self.leaders.get_or_create(&self.leader_labels(key)).set(i64::from(*owned));
            }
        }
        self.last_owned = leases;
    }

    /// Counts that this node acquires a Lease.
    pub fn count_acquisition(&self, key: &ObjectKey) {
        self.transitions.get_or_create(&lease_labels(key)).inc();
    }

    fn leader_labels(&self, key: &ObjectKey) -> LeaderLabels {
        LeaderLabels {
            node: self.node.clone(),
            lease_namespace: key.namespace.to_string(),
            lease_name: key.name.to_string(),
        }
    }
}

fn lease_labels(key: &ObjectKey) -> LeaseLabels {
    LeaseLabels { lease_namespace: key.namespace.to_string(), lease_name: key.name.to_string() }
}

/// Capacity of the event queue; the watch waits while it is full.
const LEASE_EVENT_QUEUE: usize = 256;

/// A running watch; dropping it stops the watch.
///
/// One watch on the Leases of other nodes and, while there may be any, those by which legacy kube-vip nodes elect owners of
/// Services.
pub(crate) struct LeaseWatchTask {
    scope: WatchScope,
    events_rx: mpsc::Receiver<LeaseWatchEvent>,
    task: AbortOnDrop<()>,
}

impl LeaseWatchTask {
    /// Starts the watch; `lease` is the Lease for Services.
    fn start(client: Client, lease: ObjectKey, scope: WatchScope) -> Self {
        let (events_tx, events_rx) = mpsc::channel(LEASE_EVENT_QUEUE);
        let watch = watch_leases(client, lease, scope, events_tx);
        Self { scope, events_rx, task: AbortOnDrop::spawn("Lease watch", watch) }
    }

    /// Waits for the next event.
    async fn next(&mut self) -> LeaseWatchEvent {
        match self.events_rx.recv().await {
            Some(event) => event,
            None => {
                // The task ends only after the receiver is dropped.
                drop(self.task.join().await);
                std::future::pending().await
            }
        }
    }
}

/// Leases in the namespace of most installations that are renewed every two seconds.
const OTHER_CONTROLLERS: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];

async fn watch_leases(
    client: Client,
    lease: ObjectKey,
    scope: WatchScope,
    events_tx: mpsc::Sender<LeaseWatchEvent>,
) {
    let (api, excluded): (Api<Lease>, _) = if scope == WatchScope::AllNamespaces {
        // Leave out the Leases of kubelets, each of which is renewed every ten seconds.
        (Api::all(client), "metadata.namespace!=kube-node-lease".to_owned())
    } else {
        // A selector by label would miss the Leases of the original kube-vip and of our releases, which have none.
        let names = OTHER_CONTROLLERS.into_iter().chain([&*lease.name]);
        let names: Vec<_> = names.map(|name| format!("metadata.name!={name}")).collect();
        (Api::namespaced(client, &lease.namespace), names.join(","))
    };
    let selector = watcher::Config::default().fields(&excluded);
    let to_snapshot = |object: Lease| {
        let key = convert::object_key(&object.metadata);
        is_watched(&key, &lease).then(|| (key, snapshot(&object)))
    };
    let to_event = |observed| {
        Some(match observed {
            WatchUpdate::Applied((key, snapshot)) => LeaseWatchEvent::Updated(key, snapshot),
            WatchUpdate::Deleted(key) => LeaseWatchEvent::Deleted(key),
            WatchUpdate::Synced => LeaseWatchEvent::Synced,
            WatchUpdate::Forbidden => LeaseWatchEvent::Forbidden,
        })
    };
    watch_objects(api, selector, to_snapshot, to_event, events_tx).await;
}

#[cfg(test)]
mod tests {
    use super::*;
    use announcer_core::model::hello::Epoch;
    use k8s_openapi::api::coordination::v1::LeaseSpec;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
    use k8s_openapi::jiff::Timestamp;
    use serde_json::{Value, json};

    /// Configured annotations, one of which has a reserved name.
    fn configured() -> BTreeMap<String, String> {
        let pairs = [("example.com/rack", "7"), (EPOCH, "99"), (CONTROL_PLANE_ADDRESS, "x")];
        pairs.map(|(key, text)| (key.to_owned(), text.to_owned())).into()
    }

    fn written() -> Lease {
        let renew_time = Some(MicroTime(Timestamp::now()));
        let holder_identity = Some("n1".to_owned());
        let spec = LeaseSpec { renew_time, holder_identity, ..LeaseSpec::default() };
        let lease = Lease { spec: Some(spec), ..Lease::default() };
        with_annotations(lease, LeaseAnnotations::Epoch(Epoch(7)), &configured())
    }

    /// The Lease as the API server returns it, after `change`.
    fn read_back(change: impl FnOnce(&mut Value)) -> LeaseSnapshot {
        let mut object = serde_json::to_value(written()).unwrap();
        change(&mut object);
        snapshot(&serde_json::from_value(object).unwrap())
    }

    #[test]
    fn own_lease_is_recognized() {
        let snapshot = read_back(|_| {});
        assert!(snapshot.sends_hellos);
        assert_eq!(snapshot.epoch.as_deref(), Some("7"));
        assert_eq!(snapshot.record.holder.as_deref(), Some("n1"));
    }

    #[test]
    fn only_control_plane_lease_has_address_and_annotations() {
        let address = "192.0.2.40,2001:db8::40";
        let note = LeaseAnnotations::ControlPlane { epoch: Epoch(8), address: address.to_owned() };
        let lease = with_annotations(written(), note, &configured());
        let snapshot = snapshot(&lease);
        assert_eq!(
            (snapshot.epoch.as_deref(), snapshot.address.as_deref()),
            (Some("8"), Some(address))
        );
        assert!(snapshot.sends_hellos);
        let annotations = lease.metadata.annotations.unwrap();
        assert_eq!(annotations.get("example.com/rack").map(String::as_str), Some("7"));
        let other = written().metadata.annotations.unwrap();
        assert_eq!(other.keys().collect::<Vec<_>>(), [EPOCH, RENEWED]);
    }

    #[test]
    fn lease_renewed_without_our_annotations_means_no_hellos() {
        let renewed = |object: &mut Value| {
            object["spec"]["renewTime"] = json!("2026-05-01T10:00:00.000000Z");
        };
        assert!(!read_back(renewed).sends_hellos);
        let never = |object: &mut Value| {
            object["metadata"] = json!({});
            object["spec"]["renewTime"] = Value::Null;
        };
        assert!(!read_back(never).sends_hellos);
    }
}
