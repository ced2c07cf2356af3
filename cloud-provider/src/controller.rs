//! The controller: runs for one term of leadership, until the Lease is lost or the program shuts down.
//!
//! A term starts with fresh, consistent lists from the API server, so that every address assigned by another leader
//! in the meantime is known before any is assigned here. Its end drops the watches, the state, and all writes in
//! flight.
//!
//! ```text
//!   watches --> Event --> IpamState --> changed entries of the plan --> patches, Kubernetes Events, metrics
//! ```

use crate::config::Config;
use crate::config_map_reporter::ConfigMapReporter;
use crate::metal::MetalDriver;
use crate::metrics::Metrics;
use crate::ready_pods::ReadyPodsWatch;
use crate::ready_writer::{ReadyEvent, ReadyWriter};
use crate::reserved_addresses::watch_reserved_addresses;
use crate::similar_config_map;
use futures::future::OptionFuture;
use ipam::reconcile::reconcile;
use ipam::report::service_problems::ServiceProblems;
use ipam::state::IpamState;
use ipam::state::event::Event;
use ipam::state::fencing::{LATE_WRITE_TIMEOUT, UNFENCED_READ_INTERVAL};
use ipam::state::plan::Plan;
use ipam::state::refusal::Refusal;
use ipam::state::service_write::{Edit, ServiceWrite};
use kube::runtime::watcher;
use kube::{Api, Client};
use serde_json::{Map, Value, json};
use shared::clock::{Clock, sleep_until};
use shared::cloud_client::CloudClient;
use shared::convert::service_without_managed_fields::ServiceObject;
use shared::events::{EventDeduplicator, EventRecorder, EventRequest, Severity, Subject};
use shared::leader_election::Leadership;
use shared::object_metadata::read_metadata;
use shared::other_writers::service_reporter;
use shared::service_writer::{ServicePart, ServiceWriter, WriteResult};
use shared::tasks::{self, AbortOnDrop};
use shared::watch::config_map::{ConfigMapUpdate, watch_config_map};
use shared::watch::{WatchUpdate, watch_objects};
use shared::work_queue::{PatchOutcome, PatchQueue, VersionedPatch};
use shared::{convert, signals};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use types::annotations::{
    ALLOCATED_FOR, ALLOCATED_FROM, ALLOCATION, ANNOUNCED_BY_POOL, CLEANUP_FINALIZER, FENCE,
    IMPLEMENTATION_LABEL, LOADBALANCER_IPS, REFUSED_ADDRESSES, SERVICE_INTERFACE,
};
use types::kubernetes::{ObjectKey, ResourceVersion, ServiceKey};
use types::ready::WARNING_REPEAT_INTERVAL;
use types::reason::Reason;
use types::renumbering::with_further_problem;
use types::state_machine::Time;
use types::undone_writes::WrittenFields;

/// Capacity of the event queue; the watches block while it is full. It is also the largest number of events that are
/// applied before the term checks whether it is over.
const EVENT_QUEUE_LEN: usize = 1024;
/// Most patches in the queue that have not been sent yet. Larger than the number in flight, so that sending never
/// pauses.
const MAX_UNSENT_PATCHES: usize = 64;
/// Longest wait at shutdown for the responses to patches that were sent.
const FINAL_RESPONSES_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause in the repetition of Warnings while many Events wait to be written.
const EVENT_QUEUE_DELAY: Duration = Duration::from_millis(500);

/// The parts of the program that a term uses.
pub struct TermContext {
    /// Client of the API server.
    pub client: Client,
    /// Client of Equinix Metal, if that is configured.
    pub cloud_client: Option<CloudClient>,
    /// Monotonic clock.
    pub clock: Clock,
    /// Emits Kubernetes Events.
    pub recorder: EventRecorder,
    /// The metrics.
    pub metrics: Metrics,
    /// Receives whether all addresses that may be in use have been listed.
    pub ready_tx: watch::Sender<bool>,
}

/// Assigns addresses until leadership is lost or the program shuts down.
///
/// At shutdown it waits up to `FINAL_RESPONSES_TIMEOUT` for the responses to patches that were sent, because the next
/// leader must see their results. Returns whether all writes are confirmed. If not, one may still arrive, and the
/// Lease must not be released: the next leader would assume that nothing is in flight.
pub async fn run_while_leader(
    context: &TermContext,
    config: &Config,
    mut leadership_rx: watch::Receiver<Leadership>,
    mut shutdown_rx: watch::Receiver<bool>,
) -> bool {
    let leadership = *leadership_rx.borrow();
    let this_term = leadership.term();
    let (events_tx, mut events_rx) = mpsc::channel(EVENT_QUEUE_LEN);
    // Weak, so that the queue still closes when the watches end.
    let weak_events_tx = events_tx.downgrade();
    let client = &context.client;
    let _reserved = AbortOnDrop::spawn(
        "reserved addresses",
        watch_reserved_addresses(
            client.clone(),
            config.control_plane_leases.clone(),
            events_tx.clone(),
        ),
    );
    let _services =
        AbortOnDrop::spawn("Service watch", watch_services(client.clone(), events_tx.clone()));
    let _pools = AbortOnDrop::spawn(
        "ConfigMap watch",
        watch_pools(client.clone(), &config.pools, events_tx),
    );
    let metal =
        config.metal.as_ref().zip(context.cloud_client.clone()).map(|(metal, cloud_client)| {
            MetalDriver::new(
                metal.reservations.clone(),
                cloud_client,
                client.clone(),
                context.clock,
                leadership_rx.clone(),
            )
        });
    let mut term = Term::new(context, config, leadership, &leadership_rx, metal, weak_events_tx);
    let is_over =
        |leadership: &Leadership| !leadership.was_leader() || leadership.term() != this_term;
    loop {
        let unfenced_read_at = term.next_unfenced_read().map(|time| context.clock.instant(time));
        // `biased`: a lost Lease ends the term at once, however many events are waiting.
        tokio::select! {
            biased;
            _ = leadership_rx.wait_for(is_over) => return false,
            () = signals::wait_for_shutdown(&mut shutdown_rx) => break,
            () = sleep_until(unfenced_read_at) => term.start_unfenced_read(),
            () = sleep_until(Some(context.clock.instant(term.repeat_at))) => term.repeat_warnings(),
            outcome = term.writes.next() => term.handle_response(&outcome),
            event = events_rx.recv() => {
                let Some(event) = event else { return false };
                term.handle_events(event, &mut events_rx);
            }
            event = term.ready.next() => term.handle_ready_event(event),
            Some(()) = OptionFuture::from(term.metal.as_mut().map(MetalDriver::process_next_event)) => term.plan_and_queue_patches(context.clock.now()),
        }
    }
    let responded = timeout(FINAL_RESPONSES_TIMEOUT, term.writes.finish()).await.unwrap_or(false);
    let all_confirmed = responded && term.ipam.is_fenced();
    if !all_confirmed {
        tracing::warn!(
            "an update of a Service may still be under way, so the Lease is not released; the next leader starts when it expires"
        );
    }
    all_confirmed
}

struct Term<'a> {
    context: &'a TermContext,
    ipam: IpamState,
    metal: Option<MetalDriver>,
    writes: PatchQueue<AddressPatch>,
    ready: ReadyWriter,
    ready_pods: ReadyPodsWatch,
    problems: ServiceProblems,
    events_tx: mpsc::WeakSender<Event>,
    service_events: EventDeduplicator,
    /// When to repeat Warnings, and the Services whose turn in the present round has not come yet.
    repeat_at: Time,
    unrepeated: BTreeSet<ServiceKey>,
    config_map_search: Option<AbortOnDrop<()>>,
    /// Whether the ConfigMap with the address pools does not exist, which is logged once.
    config_map_missing: bool,
    config_map_reporter: ConfigMapReporter,
    /// Services whose writes are not in the queue yet, with the time when the change that caused the write was
    /// received.
    unqueued: BTreeMap<ServiceKey, Time>,
    /// When to read the Services that are still not fenced.
    unfenced_read_at: Time,
    unfenced_reader: Option<AbortOnDrop<()>>,
}

impl<'a> Term<'a> {
    fn new(
        context: &'a TermContext,
        config: &Config,
        leadership: Leadership,
        leadership_rx: &watch::Receiver<Leadership>,
        metal: Option<MetalDriver>,
        events_tx: mpsc::WeakSender<Event>,
    ) -> Self {
        let (client, clock) = (&context.client, context.clock);
        let writer = || ServiceWriter::new(client.clone(), clock, leadership_rx.clone());
        let class = config.class.clone();
        let ipam = if leadership.follows_clean_release() {
            IpamState::new(class)
        } else {
            IpamState::after_unclean_handover(class)
        };
        let ipam = if metal.is_some() { ipam.with_cloud() } else { ipam };
        let undo_reporter = service_reporter(context.client.clone(), context.recorder.clone());
        Self {
            context,
            metal,
            ipam: ipam
                .awaiting_pools()
                .with_config_map(Some(config.pools.clone()))
                .with_tenant_isolation(config.tenant_isolation),
            config_map_missing: false,
            config_map_reporter: ConfigMapReporter::new(
                context.client.clone(),
                context.recorder.clone(),
            ),
            writes: PatchQueue::new(writer()).with_undo_reporter(undo_reporter),
            ready: ReadyWriter::new(client.clone(), clock, writer(), config),
            ready_pods: ReadyPodsWatch::default(),
            problems: ServiceProblems::default(),
            events_tx,
            repeat_at: clock.now() + WARNING_REPEAT_INTERVAL,
            unrepeated: BTreeSet::new(),
            config_map_search: None,
            service_events: EventDeduplicator::new(context.recorder.clone()),
            unqueued: BTreeMap::new(),
            unfenced_read_at: context.clock.now() + LATE_WRITE_TIMEOUT,
            unfenced_reader: None,
        }
    }

    fn next_unfenced_read(&self) -> Option<Time> {
        if self.ipam.is_fenced() { None } else { Some(self.unfenced_read_at) }
    }

    /// Starts to read the Services whose fencing updates keep failing, unless that is under way.
    fn start_unfenced_read(&mut self) {
        self.unfenced_read_at = self.context.clock.now() + UNFENCED_READ_INTERVAL;
        if self.unfenced_reader.as_ref().is_some_and(|reader| !reader.is_finished()) {
            return;
        }
        let Some(events_tx) = self.events_tx.upgrade() else { return };
        let keys = self.ipam.unfenced_services();
        let reader = read_unfenced(self.context.client.clone(), keys, events_tx);
        self.unfenced_reader = Some(AbortOnDrop::spawn("unfenced Services", reader));
    }

    /// Applies `first` and the events queued behind it, then plans once and publishes the changes.
    fn handle_events(&mut self, first: Event, events_rx: &mut mpsc::Receiver<Event>) {
        let now = self.context.clock.now();
        self.ipam.set_time(now);
        self.apply_event(first);
        for _ in 1..EVENT_QUEUE_LEN {
            let Ok(event) = events_rx.try_recv() else { break };
            self.apply_event(event);
        }
        tasks::send_if_changed(&self.context.ready_tx, self.ipam.is_synced());
        // A part of the list would end the alerts of the other Services.
        if self.ipam.is_synced() {
            self.context.metrics.problems.set(&self.problems);
        }
        self.plan_and_queue_patches(now);
    }

    /// Updates the plan and publishes the changes, which were caused by events received at `now`.
    fn plan_and_queue_patches(&mut self, now: Time) {
        self.ipam.set_time(now);
        reconcile(&mut self.ipam);
        if let Some(metal) = &mut self.metal {
            metal.advance(&mut self.ipam, &self.context.metrics);
        }
        let mut replanned = self.ipam.take_replanned();
        if self.ready.conditions.observe_nodes(&self.ipam, now) {
            replanned.extend(self.ipam.services().cloned());
        }
        for key in replanned {
            self.sync_service_warning_and_patch(key, now);
        }
        self.queue_patches();
        self.context.metrics.update_pools(&self.ipam);
        self.config_map_reporter.report_acceptance(&self.ipam);
        self.search_config_map_while_missing();
        let services = self.ipam.services_that_follow_pods();
        self.ready_pods.follow(services, &self.context.client, &self.events_tx);
    }

    fn search_config_map_while_missing(&mut self) {
        let Some(wanted) = self.ipam.config_map().filter(|_| self.ipam.lacks_config_map()) else {
            self.config_map_search = None;
            return;
        };
        if self.config_map_search.is_none() {
            let client = self.context.client.clone();
            let search = similar_config_map::search(client, wanted.clone(), self.events_tx.clone());
            self.config_map_search = Some(AbortOnDrop::spawn("similar ConfigMap", search));
        }
    }

    fn handle_ready_event(&mut self, event: ReadyEvent) {
        if let Some((key, error)) = event.rejected_addresses() {
            let uid = self.ipam.uid(key).unwrap_or_default();
            self.service_events.record_if_changed(key, Some(rejection_event(key, uid, error)));
        }
        for key in self.ready.handle(event, &self.ipam) {
            self.ready.update(&self.ipam, &key);
            // The Event about a write that is rejected stays the current one.
            if !self.ipam.current_plan().writes.contains_key(&key) {
                self.record_warning(&key, self.warning_event(&key));
            }
        }
    }

    /// Records the Warning of the Service `key` if it is new, and counts a refusal.
    fn record_warning(&mut self, key: &ServiceKey, event: Option<EventRequest>) {
        let is_warning = event.is_some();
        if self.service_events.record_if_changed(key, event)
            && is_warning
            && let Some(refusal) = self.ipam.current_plan().refusals.get(key)
        {
            self.context.metrics.count_refusal(refusal.reason);
        }
    }

    /// Records the Warnings that are still true again, no faster than Events are written.
    fn repeat_warnings(&mut self) {
        let now = self.context.clock.now();
        if self.unrepeated.is_empty() {
            self.config_map_reporter.repeat_warnings(&self.ipam);
            self.ipam.forget_occupied_addresses();
            self.plan_and_queue_patches(now);
            self.unrepeated = self.service_events.services().cloned().collect();
        }
        while self.context.recorder.has_room_for_warnings()
            && let Some(key) = self.unrepeated.pop_first()
        {
            // A write that is still rejected gets its Event again at the next attempt.
            self.service_events.record_if_changed(&key, None);
            self.service_events.record_if_changed(&key, self.warning_event(&key));
        }
        let pause =
            if self.unrepeated.is_empty() { WARNING_REPEAT_INTERVAL } else { EVENT_QUEUE_DELAY };
        self.repeat_at = now + pause;
    }

    /// Returns the Warning Event that the Service `key` should have.
    fn warning_event(&self, key: &ServiceKey) -> Option<EventRequest> {
        let uid = self.ipam.uid(key);
        if self.ready.conditions.holds_back_refusal(&self.ipam, key) {
            return None;
        }
        if let Some(warning) = AllocationWarning::of_service(self.ipam.current_plan(), key) {
            return Some(warning.warning_event(key, uid));
        }
        let problem = self.ready.conditions.warning(&self.ipam, key)?;
        Some(EventRequest {
            subject: Subject::Service { key: key.clone(), uid: uid?.to_owned() },
            severity: Severity::Warning,
            message: problem.text().to_owned(),
            reason: problem.known_reason()?,
        })
    }

    fn apply_event(&mut self, event: Event) {
        let changed_service = match &event {
            Event::PoolsChanged(data) => return self.apply_pools(data.clone()),
            Event::ServiceUpdated(service) => Some(service.key.clone()),
            Event::ServiceDeleted(key) => Some(key.clone()),
            _ => None,
        };
        self.ipam.apply(event);
        // Problems do not wait for the plan, which a new leader makes only after it has fenced.
        if let Some(key) = changed_service {
            self.problems.update(&self.ipam, &key);
        }
    }

    fn apply_pools(&mut self, data: Option<BTreeMap<String, String>>) {
        let is_missing = data.is_none();
        if is_missing && !self.config_map_missing && self.metal.is_none() {
            let config_map = self.ipam.config_map().map(tracing::field::display);
            // Only an info: Services with fixed addresses need no pool, and a Service that needs one gets a
            // Warning.
            tracing::info!(
                config_map,
                "the ConfigMap with the address pools does not exist: create it, or name another one with \
                     KUBEVIP_CONFIG_MAP and KUBEVIP_NAMESPACE"
            );
        }
        self.config_map_missing = is_missing;
        self.ipam.apply(Event::PoolsChanged(data.clone()));
        self.config_map_reporter.report_version(data, &self.ipam, &self.context.metrics);
    }

    /// Publishes the plan of one Service: its condition, its Warning Event, the refusal metric and its patch.
    fn sync_service_warning_and_patch(&mut self, key: ServiceKey, now: Time) {
        self.ready.update(&self.ipam, &key);
        let event = self.warning_event(&key);
        // Writing the condition that reports a rejected write creates a new version of the Service. That
        // version is no reason for another Event.
        let is_still_rejected = event.is_none() && self.ready.conditions.is_rejected(&key);
        if !is_still_rejected {
            self.record_warning(&key, event);
        }
        let Some(write) = self.ipam.current_plan().writes.get(&key) else {
            self.unqueued.remove(&key);
            self.writes.set(key, None);
            return;
        };
        match self.writes.pending(&key).map(|pending| pending.changed_at) {
            Some(changed_at) => {
                self.writes.set(key, Some(AddressPatch { write: write.clone(), changed_at }));
            }
            None => drop(self.unqueued.entry(key).or_insert(now)),
        }
    }

    /// Moves as many writes to the queue as can be sent soon. A plan may have ten thousand; they are not all copied
    /// at once.
    fn queue_patches(&mut self) {
        let writes = &self.ipam.current_plan().writes;
        while self.writes.unsent() < MAX_UNSENT_PATCHES
            && let Some((key, changed_at)) = self.unqueued.pop_first()
        {
            let write = writes.get(&key).cloned();
            self.writes.set(key, write.map(|write| AddressPatch { write, changed_at }));
        }
    }

    fn handle_response(&mut self, outcome: &PatchOutcome<AddressPatch>) {
        let PatchOutcome { service, patch: change, result: answer, has_failed_before } = outcome;
        let metrics = &self.context.metrics;
        match answer {
            WriteResult::Written if change.is_fencing_update() => {
                tracing::debug!(%service, %change, "updated Service");
            }
            WriteResult::Rejected(error) if change.is_fencing_update() => {
                let event = rejection_event(service, &change.write.uid, error);
                self.service_events.record_if_changed(service, Some(event));
                self.apply_event(Event::FencingRejected(service.clone()));
                self.plan_and_queue_patches(self.context.clock.now());
            }
            WriteResult::Written => {
                metrics.count_write(self.context.clock.now().since(change.changed_at));
                tracing::info!(%service, %change, "updated Service");
                if let Some(event) = change.replacement_event(service) {
                    self.context.recorder.record(event);
                }
                if let Some(event) = change.success_event(service) {
                    metrics.allocations.inc();
                    self.context.recorder.record(event);
                }
            }
            WriteResult::Conflict | WriteResult::NotFound | WriteResult::NotLeader => {
                tracing::debug!(%service, reason = ?answer, "Service not updated, it is decided again");
            }
            WriteResult::Rejected(error) | WriteResult::WebhookFailed(error) => {
                metrics.write_errors.inc();
                let event = rejection_event(service, &change.write.uid, error);
                self.ready.conditions.observe_rejection(service, event.reason, &event.message);
                self.ready.update(&self.ipam, service);
                self.service_events.record_if_changed(service, Some(event));
            }
            WriteResult::TimedOut => {
                metrics.write_errors.inc();
                tracing::warn!(%service, error = "request timed out", "failed to update Service, retrying");
                // A single timeout is usual when an API server stops.
                if *has_failed_before {
                    let event = shared::events::timeout_event(service, change.write.uid.clone());
                    self.service_events.record_if_changed(service, Some(event));
                }
            }
            WriteResult::Failed(error) => {
                metrics.write_errors.inc();
                tracing::warn!(%service, %error, "failed to update Service, retrying; if this goes on, check the API server and its admission webhooks");
            }
        }
        self.queue_patches();
    }
}

/// A planned write of a Service, as a patch for the API server.
#[derive(Debug, Clone)]
pub struct AddressPatch {
    /// The changes to write.
    pub write: Box<ServiceWrite>,
    /// When the change that caused the write was received.
    pub changed_at: Time,
}

/// Compares only what is written: a write that was planned again later is the same write.
impl PartialEq for AddressPatch {
    fn eq(&self, other: &Self) -> bool {
        self.write == other.write
    }
}

impl AddressPatch {
    /// Returns whether this is a fencing update, which only changes the resourceVersion of the Service.
    #[must_use]
    pub const fn is_fencing_update(&self) -> bool {
        matches!(self.write.fence, Edit::Set(_))
    }
}

impl VersionedPatch for AddressPatch {
    fn version(&self) -> &ResourceVersion {
        &self.write.version
    }

    fn part(&self) -> ServicePart {
        ServicePart::Object
    }

    fn written_fields(&self) -> WrittenFields {
        self.write.written_fields()
    }

    fn merge_patch(&self) -> Value {
        let write = &self.write;
        let mut metadata = Map::new();
        let annotations = [
            field_edit(LOADBALANCER_IPS, &write.annotation),
            field_edit(SERVICE_INTERFACE, &write.interface),
            field_edit(FENCE, &write.fence),
            field_edit(ALLOCATED_FROM, &write.allocated_from),
            field_edit(ALLOCATED_FOR, &write.allocated_for),
            field_edit(ALLOCATION, &write.record),
            field_edit(REFUSED_ADDRESSES, &write.refused_addresses),
            field_edit(ANNOUNCED_BY_POOL, &write.pool_mark),
        ];
        let annotations: Map<_, _> = annotations.into_iter().flatten().collect();
        if !annotations.is_empty() {
            metadata.insert("annotations".to_owned(), Value::Object(annotations));
        }
        insert_if_some(
            &mut metadata,
            "labels",
            single_field_object(field_edit(IMPLEMENTATION_LABEL, &write.label)),
        );
        insert_if_some(
            &mut metadata,
            "finalizers",
            write.finalizers.as_ref().map(|list| json!(list)),
        );
        // The API server rejects the patch if the uid differs: the Service was deleted and created again.
        metadata.insert("uid".to_owned(), json!(write.uid));
        let mut patch = Map::from_iter([("metadata".to_owned(), Value::Object(metadata))]);
        insert_if_some(
            &mut patch,
            "spec",
            single_field_object(field_edit("loadBalancerIP", &write.load_balancer_ip)),
        );
        Value::Object(patch)
    }
}

/// Describes the change, for the log.
impl Display for AddressPatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.write.annotation, &self.write.finalizers) {
            (Edit::Set(addresses), _) => write!(f, "assigned {addresses}"),
            (Edit::Remove, _) => f.write_str("removed address"),
            (Edit::Keep, None) if self.write.fence != Edit::Keep => f.write_str("fencing update"),
            (Edit::Keep, Some(list))
                if !list.iter().any(|finalizer| finalizer == CLEANUP_FINALIZER) =>
            {
                f.write_str("removed finalizer")
            }
            (Edit::Keep, None) if self.write.load_balancer_ip != Edit::Keep => {
                f.write_str("updated spec.loadBalancerIP")
            }
            (Edit::Keep, None)
                if self.write.allocated_from != Edit::Keep
                    || self.write.allocated_for != Edit::Keep =>
            {
                f.write_str("recorded pool and request")
            }
            (Edit::Keep, None) if self.write.refused_addresses != Edit::Keep => {
                f.write_str("updated refused addresses")
            }
            (Edit::Keep, None) if self.write.pool_mark != Edit::Keep => {
                write!(f, "updated {ANNOUNCED_BY_POOL}")
            }
            (Edit::Keep, None)
                if self.write.record != Edit::Keep && self.write.label == Edit::Keep =>
            {
                write!(f, "updated {ALLOCATION}")
            }
            (Edit::Keep, _) => f.write_str("added label and finalizer"),
        }
    }
}

fn insert_if_some(map: &mut Map<String, Value>, name: &str, value: Option<Value>) {
    if let Some(value) = value {
        map.insert(name.to_owned(), value);
    }
}

/// Returns `name` with its new value, `name` with `null` to remove it, or `None` if it does not change.
fn field_edit(name: &str, edit: &Edit<String>) -> Option<(String, Value)> {
    match edit {
        Edit::Keep => None,
        Edit::Set(value) => Some((name.to_owned(), json!(value))),
        Edit::Remove => Some((name.to_owned(), Value::Null)),
    }
}

/// Returns a JSON object with a single field.
fn single_field_object(field: Option<(String, Value)>) -> Option<Value> {
    Some(Value::Object(Map::from_iter([field?])))
}

impl AddressPatch {
    /// Returns the Warning after a write that has replaced an address.
    fn replacement_event(&self, service: &ServiceKey) -> Option<EventRequest> {
        let message = self.write.replacement_warning.clone()?;
        let reason = Reason::AddressReplaced;
        // `AddressAllocated` follows at once, and must not replace this Event in the queue.
        let subject = Subject::ServiceTopic {
            key: service.clone(),
            uid: self.write.uid.clone(),
            topic: reason.to_string(),
        };
        Some(EventRequest { subject, severity: Severity::Warning, reason, message })
    }

    /// Returns the Normal Event to emit after a successful write. `None` if the write adds no address to the Service.
    #[must_use]
    pub fn success_event(&self, service: &ServiceKey) -> Option<EventRequest> {
        let write = &self.write;
        let message = match (&write.annotation, &write.load_balancer_ip, &write.pool) {
            (Edit::Set(addresses), _, Some(pool)) => format!("assigned {addresses} from {pool}"),
            (Edit::Set(addresses), ..) | (_, Edit::Set(addresses), _) => {
                format!("assigned {addresses} as requested by the Service")
            }
            _ => return None,
        };
        Some(EventRequest {
            subject: Subject::Service { key: service.clone(), uid: write.uid.clone() },
            severity: Severity::Normal,
            reason: Reason::AddressAllocated,
            message,
        })
    }
}

/// Returns the Warning Event for a write that the API server does not accept, such as one that breaks an admission
/// rule.
fn rejection_event(service: &ServiceKey, uid: &str, error: &str) -> EventRequest {
    EventRequest {
        subject: Subject::Service { key: service.clone(), uid: uid.to_owned() },
        severity: Severity::Warning,
        reason: Reason::UpdateRejected,
        message: format!(
            "the API server rejected an update of Service {service}: {error}. Correct the Service, or the webhook, \
             policy or role that is named here; the update is tried again"
        ),
    }
}

/// A problem with a Service, reported by a Warning Event as long as it lasts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AllocationWarning {
    /// The Service gets no address.
    Refused(Refusal),
    /// The Service keeps an address that is not in its pool any more; with the message.
    OutsidePool(String),
    /// The Service has other addresses than one of its fields asks for; with the message.
    RequestNotMet(String),
    /// Its `spec.externalIPs` does harm; with the message.
    ExternalIpsUnsafe(String),
}

impl AllocationWarning {
    /// Returns the problem that `plan` has for the Service `key`.
    #[must_use]
    pub fn of_service(plan: &Plan, key: &ServiceKey) -> Option<Self> {
        if let Some(refusal) = plan.refusals.get(key) {
            let mut refusal = refusal.clone();
            if let Some(harm) = plan.unsafe_external_ips.get(key) {
                refusal.message = with_further_problem(&refusal.message, harm);
            }
            return Some(Self::Refused(refusal));
        }
        if let Some(message) = plan.unsafe_external_ips.get(key) {
            let mut message = message.clone();
            for further in
                [plan.outside_pool.get(key), plan.unmet_requests.get(key)].into_iter().flatten()
            {
                message = with_further_problem(&message, further);
            }
            return Some(Self::ExternalIpsUnsafe(message));
        }
        if let Some(message) = plan.outside_pool.get(key) {
            // This Warning lasts, and must not hide why a later edit has no effect.
            return Some(Self::OutsidePool(match plan.unmet_requests.get(key) {
                Some(unmet) => with_further_problem(message, unmet),
                None => message.clone(),
            }));
        }
        plan.unmet_requests.get(key).cloned().map(Self::RequestNotMet)
    }

    /// Returns the Warning Event for the Service `key` with this UID.
    #[must_use]
    pub fn warning_event(&self, key: &ServiceKey, uid: Option<&str>) -> EventRequest {
        let (reason, message) = match self {
            Self::Refused(refusal) => (refusal.reason, &refusal.message),
            Self::OutsidePool(text) => (Reason::OutsidePool, text),
            Self::RequestNotMet(text) => (Reason::RequestNotMet, text),
            Self::ExternalIpsUnsafe(text) => (Reason::ExternalIPsUnsafe, text),
        };
        let uid = uid.unwrap_or_default().to_owned();
        let key = key.clone();
        let subject = match self {
            // `AddressAllocated` follows at once, and must not replace this Event in the queue.
            Self::ExternalIpsUnsafe(_) | Self::RequestNotMet(_) => {
                Subject::ServiceTopic { key, uid, topic: reason.to_string() }
            }
            Self::Refused(_) | Self::OutsidePool(_) => Subject::Service { key, uid },
        };
        EventRequest { subject, severity: Severity::Warning, reason, message: message.clone() }
    }
}

/// Reports the current version of each Service in `keys`. The watch cannot prove that no late write has arrived: it may lag.
async fn read_unfenced(client: Client, keys: Vec<ServiceKey>, events_tx: mpsc::Sender<Event>) {
    for key in keys {
        let services: Api<ServiceObject> = Api::namespaced(client.clone(), &key.namespace);
        let Some(metadata) = read_metadata(&services, &key.name).await else { continue };
        let version = ResourceVersion(metadata.resource_version.unwrap_or_default());
        if events_tx.send(Event::FencingExpired(key, version)).await.is_err() {
            return;
        }
    }
}

/// Watches all Services, of any type: one that stops being a load balancer has to lose its address.
pub async fn watch_services(client: Client, events_tx: mpsc::Sender<Event>) {
    let api: Api<ServiceObject> = Api::all(client);
    let to_event = |watch_event| match watch_event {
        WatchUpdate::Applied(service) => Some(Event::ServiceUpdated(service)),
        WatchUpdate::Deleted(key) => Some(Event::ServiceDeleted(key)),
        WatchUpdate::Synced => Some(Event::ServicesSynced),
        WatchUpdate::Forbidden => None,
    };
    watch_objects(
        api,
        watcher::Config::default(),
        |object| Some(convert::convert_service(object)),
        to_event,
        events_tx,
    )
    .await;
}

/// Watches the ConfigMap `key`.
pub fn watch_pools(
    client: Client,
    key: &ObjectKey,
    events_tx: mpsc::Sender<Event>,
) -> impl Future<Output = ()> + use<> {
    let to_event = |update| match update {
        ConfigMapUpdate::Data(data) => Some(Event::PoolsChanged(data)),
        ConfigMapUpdate::Forbidden => Some(Event::PoolsForbidden),
    };
    watch_config_map(client, key.clone(), to_event, events_tx)
}

#[cfg(test)]
mod tests;
