//! Writes the conditions that [`ipam::ready_condition`] decides on, at a limited rate, and reads the Lease for Services.

use crate::config::Config;
use ipam::report::ready_condition::{
    LEASE_READ_INTERVAL, ReadyConditions, ReadyWrite, SERVICES_LEASE,
};
use ipam::state::IpamState;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::jiff::Timestamp;
use kube::{Api, Client};
use serde_json::{Map, Value, json};
use shared::clock::{Clock, sleep_until};
use shared::convert::ingress_json;
use shared::object_metadata::read_metadata;
use shared::service_writer::{ServicePart, ServiceWriter, WriteResult};
use shared::tasks::AbortOnDrop;
use shared::work_queue::{PatchOutcome, PatchQueue, VersionedPatch};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::mpsc;
use types::annotations::PROBLEM;
use types::kubernetes::{ResourceVersion, ServiceKey};
use types::state_machine::Time;
use types::undone_writes::WrittenFields;

/// Time between two writes. A full pool may concern thousands of Services, and addresses must not wait for them.
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
/// Pause after the role has not allowed a write. The manual allows a smaller role than ours, which may be replaced at any time.
const FORBIDDEN_PAUSE: Duration = Duration::from_secs(300);

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ReadyPatch(ReadyWrite);

impl VersionedPatch for ReadyPatch {
    fn version(&self) -> &ResourceVersion {
        &self.0.version
    }

    fn part(&self) -> ServicePart {
        ServicePart::Status
    }

    fn merge_patch(&self) -> Value {
        let conditions = &self.0.conditions;
        let now = Timestamp::now().strftime("%FT%TZ").to_string();
        let mut status = Map::from_iter([("conditions".to_owned(), conditions.to_json(&now))]);
        if let Some(ingress) = &self.0.ingress {
            let entries: Vec<_> = ingress.iter().map(ingress_json).collect();
            status.insert("loadBalancer".to_owned(), json!({"ingress": entries}));
        }
        json!({
            "metadata": {"annotations": {PROBLEM: conditions.problem_annotation()}},
            "status": status,
        })
    }

    fn written_fields(&self) -> WrittenFields {
        let mut fields = WrittenFields::default();
        fields.insert("conditions", &self.0.conditions.ready);
        if let Some(ingress) = &self.0.ingress {
            fields.insert("ingress", format!("{ingress:?}"));
        }
        fields
    }
}

/// What [`ReadyWriter::next`] has waited for.
pub(crate) enum ReadyEvent {
    Response(Box<PatchOutcome<ReadyPatch>>),
    LeaseRead(Option<String>),
    Timeout,
}

impl ReadyEvent {
    /// Returns the Service and the error if the API server has rejected the addresses of nodes.
    pub(crate) fn rejected_addresses(&self) -> Option<(&ServiceKey, &str)> {
        let Self::Response(outcome) = self else { return None };
        outcome.patch.0.ingress.as_ref()?;
        match &outcome.result {
            WriteResult::Rejected(error) | WriteResult::WebhookFailed(error) => {
                Some((&outcome.service, error))
            }
            _ => None,
        }
    }
}

/// The conditions of one term.
pub(crate) struct ReadyWriter {
    pub(crate) conditions: ReadyConditions,
    clock: Clock,
    patches: PatchQueue<ReadyPatch>,
    /// Services whose write waits for its turn.
    unqueued: BTreeSet<ServiceKey>,
    next_write_at: Time,
    has_logged_forbidden: bool,
    lease_rx: mpsc::Receiver<Option<String>>,
    _lease_reader: AbortOnDrop<()>,
}

impl ReadyWriter {
    pub(crate) fn new(
        client: Client,
        clock: Clock,
        writer: ServiceWriter,
        config: &Config,
    ) -> Self {
        let (lease_tx, lease_rx) = mpsc::channel(1);
        // The Lease for Services is beside that of the control plane. With a class, it may be that of another installation.
        let beside = config.control_plane_leases.iter().filter(|_| config.class.is_none());
        let namespaces = beside.map(|key| key.namespace.to_string()).collect();
        Self {
            conditions: ReadyConditions::default(),
            clock,
            patches: PatchQueue::new(writer),
            unqueued: BTreeSet::new(),
            next_write_at: Time::START,
            has_logged_forbidden: false,
            lease_rx,
            _lease_reader: AbortOnDrop::spawn(
                "Lease for Services",
                read_lease(client, namespaces, lease_tx),
            ),
        }
    }

    /// Takes note of a Service that was planned again, or deleted.
    pub(crate) fn update(&mut self, ipam: &IpamState, key: &ServiceKey) {
        self.conditions.update(ipam, key, self.clock.now());
        let write = self.conditions.write(ipam, key);
        // Addresses do not wait: a port that is taken back may be that of SSH.
        let may_wait = write.as_ref().is_some_and(|write| write.ingress.is_none());
        if may_wait && self.patches.pending(key).is_none() {
            self.unqueued.insert(key.clone());
            return;
        }
        self.unqueued.remove(key);
        self.patches.set(key.clone(), write.map(ReadyPatch));
    }

    /// Waits for something to pass to [`Self::handle`]. Cancel-safe.
    pub(crate) async fn next(&mut self) -> ReadyEvent {
        let write_at = self.unqueued.first().map(|_| self.next_write_at);
        let timeout = write_at.into_iter().chain(self.conditions.next_timeout()).min();
        tokio::select! {
            outcome = self.patches.next() => ReadyEvent::Response(Box::new(outcome)),
            Some(version) = self.lease_rx.recv() => ReadyEvent::LeaseRead(version),
            () = sleep_until(timeout.map(|time| self.clock.instant(time))) => ReadyEvent::Timeout,
        }
    }

    /// Returns the Services whose Warning and condition may have changed.
    pub(crate) fn handle(&mut self, event: ReadyEvent, ipam: &IpamState) -> Vec<ServiceKey> {
        let now = self.clock.now();
        match event {
            ReadyEvent::Response(outcome) => self.handle_response(&outcome),
            ReadyEvent::LeaseRead(version) => {
                if self.conditions.observe_lease(version) {
                    return ipam.services().cloned().collect();
                }
            }
            ReadyEvent::Timeout => {
                if now >= self.next_write_at
                    && let Some(key) = self.unqueued.pop_first()
                {
                    self.next_write_at = now + WRITE_INTERVAL;
                    let write = self.conditions.write(ipam, &key);
                    self.patches.set(key, write.map(ReadyPatch));
                }
            }
        }
        std::iter::from_fn(|| self.conditions.pop_overdue(now)).collect()
    }

    fn handle_response(&mut self, outcome: &PatchOutcome<ReadyPatch>) {
        let PatchOutcome { service, result, .. } = outcome;
        tracing::debug!(%service, ?result, "update of the condition");
        // The API server words a missing right like this, and no refusal of an admission rule.
        let is_forbidden = matches!(result, WriteResult::Rejected(error) if error.contains("cannot patch resource"));
        // The queue tries addresses again, and the controller reports why they are rejected.
        if !is_forbidden || outcome.patch.0.ingress.is_some() {
            return;
        }
        if !std::mem::replace(&mut self.has_logged_forbidden, true) {
            tracing::info!(
                "role does not allow patch on services/status, so problems of Services are reported only as Events"
            );
        }
        self.next_write_at = self.clock.now() + FORBIDDEN_PAUSE;
        self.patches.set(service.clone(), None);
        self.unqueued.insert(service.clone());
    }
}

/// Sends the versions of the Lease for Services in `namespaces`, for ever. A watch would wake this process each second.
async fn read_lease(
    client: Client,
    namespaces: BTreeSet<String>,
    lease_tx: mpsc::Sender<Option<String>>,
) {
    let mut pause = LEASE_READ_INTERVAL;
    loop {
        tokio::time::sleep(pause).await;
        let mut versions = BTreeMap::new();
        for namespace in &namespaces {
            let leases: Api<Lease> = Api::namespaced(client.clone(), namespace);
            if let Some(metadata) = read_metadata(&leases, SERVICES_LEASE).await {
                versions.insert(namespace, metadata.resource_version);
            }
        }
        // It may have another name, or the role may not allow reading it.
        pause = if versions.is_empty() { 3 * LEASE_READ_INTERVAL } else { LEASE_READ_INTERVAL };
        let version = (!versions.is_empty()).then(|| format!("{versions:?}"));
        if lease_tx.send(version).await.is_err() {
            return;
        }
    }
}
