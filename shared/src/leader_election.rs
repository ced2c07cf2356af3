//! Runs [`types::leader_election::LeaseElection`] against coordination.k8s.io/v1 Leases.

use crate::clock;
use crate::clock::Clock;
use crate::kube_client::REQUEST_TIMEOUT;
use crate::kube_client::explain;
use crate::signals;
use futures::future::BoxFuture;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, PostParams};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use types::kubernetes::{ObjectKey, ResourceVersion};
use types::leader_election::{
    HolderUpdate, LeaseElection, LeaseInput, LeaseOutput, LeaseRecord, LeaseSettings,
};
use types::log_once::LogOnce;
use types::state_machine::{StateMachine, Time};

/// Leadership of this process, to be checked immediately before each write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Leadership {
    until: Option<Time>,
    term: u64,
    follows_clean_release: bool,
}

impl Leadership {
    /// Whether this process leads at `now`. Correct even after the process was suspended.
    #[must_use]
    pub fn leads(&self, now: Time) -> bool {
        self.until.is_some_and(|until| now < until)
    }

    /// Remaining time of the leadership after `now`, unless it is renewed.
    #[must_use]
    pub fn remaining(&self, now: Time) -> Duration {
        self.until.map_or(Duration::ZERO, |until| until.since(now))
    }

    /// Number of the current term; it grows each time leadership is acquired. A change shows that a term has
    /// ended unnoticed.
    #[must_use]
    pub const fn term(&self) -> u64 {
        self.term
    }

    /// Whether the previous leader released the Lease, or there was none. Otherwise, writes of the previous
    /// leader may still arrive.
    #[must_use]
    pub const fn follows_clean_release(&self) -> bool {
        self.follows_clean_release
    }

    /// Permanent leadership without an election, for a process configured as the only replica.
    #[must_use]
    pub const fn permanent() -> Self {
        Self { until: Some(Time::at(Duration::MAX)), term: 1, follows_clean_release: true }
    }

    /// Whether the process was leader when this value was published. For display only; use
    /// [`Leadership::leads`] for decisions.
    #[must_use]
    pub const fn was_leader(&self) -> bool {
        self.until.is_some()
    }
}

/// Leader election on one Lease. Run it as a task and read the result from the receiver returned by
/// [`LeaderElection::new`].
pub struct LeaderElection {
    client: LeaseClient,
    key: ObjectKey,
    builder: LeaseBuilder,
    clock: Clock,
    state_machine: LeaseElection,
    lease: Option<Lease>,
    leadership_tx: watch::Sender<Leadership>,
    may_depose: Box<dyn Fn(&str) -> bool + Send + Sync>,
    /// The other process that holds the Lease.
    other_holder: LogOnce<String>,
    access_tx: watch::Sender<Result<(), String>>,
}

impl LeaderElection {
    /// Creates an election on the Lease `key` and the receiver of its result.
    #[must_use]
    pub fn new(
        client: kube::Client,
        key: ObjectKey,
        settings: LeaseSettings,
        clock: Clock,
    ) -> (Self, watch::Receiver<Leadership>) {
        let (leadership_tx, leadership_rx) = watch::channel(Leadership::default());
        let election = Self {
            client: LeaseClient::new(client, &settings),
            key,
            builder: LeaseBuilder::from_settings(&settings),
            clock,
            state_machine: LeaseElection::new(settings),
            lease: None,
            leadership_tx,
            may_depose: Box::new(|_| false),
            other_holder: LogOnce::new(),
            access_tx: watch::Sender::new(Err("the API server has not answered yet".to_owned())),
        };
        (election, leadership_rx)
    }

    /// Takes the Lease from a holder for which `may_depose` returns `true`, although it renews it. Its last writes may
    /// still arrive, as after an expired Lease.
    #[must_use]
    pub fn with_may_depose(
        self,
        may_depose: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self { may_depose: Box::new(may_depose), ..self }
    }

    /// Returns a receiver of why this process cannot take part in the election. An outage of the API
    /// server after its first answer does not count, because no other process would do better.
    #[must_use]
    pub fn watch_access(&self) -> watch::Receiver<Result<(), String>> {
        self.access_tx.subscribe()
    }

    /// Takes part in the election until `shutdown_rx` is true, then releases the Lease if it is held.
    pub async fn run(mut self, mut shutdown_rx: watch::Receiver<bool>) {
        let mut resigning = false;
        let mut request: Option<BoxFuture<'static, LeaseResponse>> = None;
        let mut outputs = self.state_machine.handle_timeout(self.clock.now());
        loop {
            if outputs.contains(&LeaseOutput::Finish) {
                self.publish();
                return;
            }
            for output in outputs {
                if let Some(started) = self.execute(output) {
                    request = Some(started);
                }
            }
            self.publish();
            let next_timeout =
                self.state_machine.next_timeout().map(|time| self.clock.instant(time));
            outputs = tokio::select! {
                response = response_or_pending(&mut request) => {
                    request = None;
                    let input = self.store_response(response);
                    self.state_machine.handle_input(self.clock.now(), input)
                }
                () = clock::sleep_until(next_timeout) => self.state_machine.handle_timeout(self.clock.now()),
                () = signals::wait_for_shutdown(&mut shutdown_rx), if !resigning => {
                    resigning = true;
                    self.state_machine.handle_input(self.clock.now(), LeaseInput::ResignRequested)
                }
            };
        }
    }

    fn publish(&self) {
        let until = self.state_machine.leading_until();
        self.leadership_tx.send_if_modified(|current| {
            let changed = current.was_leader() != until.is_some();
            if changed && until.is_some() {
                current.term = current.term.wrapping_add(1);
                current.follows_clean_release = self.state_machine.follows_clean_release();
            }
            current.until = until;
            changed
        });
    }

    fn execute(&self, output: LeaseOutput) -> Option<BoxFuture<'static, LeaseResponse>> {
        let builder = self.builder.clone().with_duration(self.state_machine.lease_duration());
        match output {
            LeaseOutput::BecomeLeader => {
                tracing::info!(lease = %self.key, identity = %self.builder.name, "became leader")
            }
            LeaseOutput::StepDown => {
                tracing::info!(lease = %self.key, identity = %self.builder.name, "lost or released leadership")
            }
            LeaseOutput::Finish => {}
            LeaseOutput::Read => return Some(self.client.read(&self.key)),
            LeaseOutput::Create => {
                let lease = builder.new_lease(&self.key);
                return Some(self.client.create(&self.key, lease));
            }
            LeaseOutput::Replace { version, holder, transitions } => {
                let previous = self.lease.clone().unwrap_or_default();
                let lease = builder.updated_lease(previous, version, holder, transitions);
                return Some(self.client.replace(&self.key, lease));
            }
        }
        None
    }

    fn store_response(&mut self, response: LeaseResponse) -> LeaseInput {
        match &response {
            LeaseResponse::Read(_) | LeaseResponse::Written(_) => {
                drop(self.access_tx.send_replace(Ok(())))
            }
            LeaseResponse::Forbidden(error) => {
                drop(self.access_tx.send_replace(Err(error.clone())))
            }
            LeaseResponse::NotFound | LeaseResponse::Conflict | LeaseResponse::Failed(_) => {}
        }
        match response {
            LeaseResponse::Read(lease) => {
                let mut record = lease_record(&lease);
                let other = record.holder.clone().filter(|holder| *holder != self.builder.name);
                for holder in self.other_holder.update(other) {
                    tracing::info!(lease = %self.key, holder, "another process holds the Lease, waiting");
                }
                if record.holder.as_deref().is_some_and(&self.may_depose) {
                    // This holder may be deposed, so treat its Lease as expired as soon as it is read.
                    record.duration = Duration::from_nanos(1);
                }
                self.lease = Some(lease);
                LeaseInput::Read(record)
            }
            LeaseResponse::Written(lease) => {
                let version = lease_record(&lease).version;
                self.lease = Some(lease);
                LeaseInput::Written(version)
            }
            LeaseResponse::NotFound => {
                self.lease = None;
                LeaseInput::NotFound
            }
            LeaseResponse::Conflict => LeaseInput::Conflict,
            LeaseResponse::Forbidden(error) | LeaseResponse::Failed(error) => {
                tracing::warn!(lease = %self.key, %error, "failed to read or update Lease, retrying");
                LeaseInput::Failed
            }
        }
    }
}

async fn response_or_pending(
    request: &mut Option<BoxFuture<'static, LeaseResponse>>,
) -> LeaseResponse {
    match request {
        Some(request) => request.await,
        None => std::future::pending().await,
    }
}

/// Client for Leases. Its methods return requests in progress; dropping one stops waiting for the response.
///
/// Reads and writes Leases, always with a time limit.
#[derive(Clone)]
pub struct LeaseClient {
    client: kube::Client,
    /// Time limit while the API server is fast.
    shortest_limit: Duration,
    /// Time limit of the next read.
    read_limit_tx: watch::Sender<Duration>,
    /// The same for a write, which also waits for the disk of etcd.
    write_limit_tx: watch::Sender<Duration>,
}

/// Result of a request.
#[derive(Debug)]
pub enum LeaseResponse {
    /// The Lease as read.
    Read(Lease),
    /// The Lease does not exist.
    NotFound,
    /// The write succeeded; the Lease as written.
    Written(Lease),
    /// The write was rejected because the Lease has changed.
    Conflict,
    /// The RBAC role does not allow the request.
    Forbidden(String),
    /// No response, or an error that is not about the Lease.
    Failed(String),
}

impl LeaseResponse {
    fn from_error(error: &kube::Error) -> Self {
        match error {
            kube::Error::Api(status) if status.code == 403 => Self::Forbidden(explain(error)),
            error => Self::Failed(explain(error)),
        }
    }
}

impl LeaseClient {
    /// Creates a client whose time limit allows two attempts before the renew deadline, even if the first gets
    /// no response: the first is sent one retry period after the last successful write, the second right after
    /// the timeout. That helps only with a server that is known to be fast, so the first request waits like any other, and
    /// each later one at least twice as long as the last of its kind took.
    #[must_use]
    pub fn new(client: kube::Client, settings: &LeaseSettings) -> Self {
        let shortest_limit = settings.renew_deadline.saturating_sub(settings.retry_period) / 2;
        Self {
            client,
            shortest_limit,
            read_limit_tx: watch::Sender::new(REQUEST_TIMEOUT),
            write_limit_tx: watch::Sender::new(REQUEST_TIMEOUT),
        }
    }

    fn api(&self, key: &ObjectKey) -> Api<Lease> {
        Api::namespaced(self.client.clone(), &key.namespace)
    }

    async fn with_timeout(
        shortest_limit: Duration,
        limit_tx: watch::Sender<Duration>,
        request: impl Future<Output = LeaseResponse>,
    ) -> LeaseResponse {
        let limit = shortest_limit.max(*limit_tx.borrow());
        let sent_at = Instant::now();
        let response = tokio::time::timeout(limit, request).await;
        limit_tx.send_replace(REQUEST_TIMEOUT.min(sent_at.elapsed() * 2));
        response.unwrap_or_else(|_| LeaseResponse::Failed("request timed out".to_owned()))
    }

    /// Reads the Lease `key`.
    #[must_use]
    pub fn read(&self, key: &ObjectKey) -> BoxFuture<'static, LeaseResponse> {
        let (api, name) = (self.api(key), key.name.clone());
        Box::pin(Self::with_timeout(self.shortest_limit, self.read_limit_tx.clone(), async move {
            match api.get_opt(&name).await {
                Ok(Some(lease)) => LeaseResponse::Read(lease),
                Ok(None) => LeaseResponse::NotFound,
                Err(error) => LeaseResponse::from_error(&error),
            }
        }))
    }

    /// Creates `lease` as `key`.
    #[must_use]
    pub fn create(&self, key: &ObjectKey, lease: Lease) -> BoxFuture<'static, LeaseResponse> {
        let api = self.api(key);
        Box::pin(Self::with_timeout(self.shortest_limit, self.write_limit_tx.clone(), async move {
            match api.create(&PostParams::default(), &lease).await {
                Ok(lease) => LeaseResponse::Written(lease),
                Err(kube::Error::Api(status)) if status.code == 409 => LeaseResponse::Conflict,
                // 404 means that the namespace does not exist.
                Err(error) => LeaseResponse::from_error(&error),
            }
        }))
    }

    /// Replaces the Lease `key` by `lease` if its resourceVersion has not changed.
    #[must_use]
    pub fn replace(&self, key: &ObjectKey, lease: Lease) -> BoxFuture<'static, LeaseResponse> {
        let (api, name) = (self.api(key), key.name.clone());
        Box::pin(Self::with_timeout(self.shortest_limit, self.write_limit_tx.clone(), async move {
            match api.replace(&name, &PostParams::default(), &lease).await {
                Ok(lease) => LeaseResponse::Written(lease),
                Err(kube::Error::Api(status)) if status.code == 409 => LeaseResponse::Conflict,
                Err(kube::Error::Api(status)) if status.code == 404 => LeaseResponse::NotFound,
                Err(error) => LeaseResponse::from_error(&error),
            }
        }))
    }
}

/// Builds Lease objects for one participant.
#[derive(Debug, Clone)]
pub struct LeaseBuilder {
    /// Value of `holderIdentity`.
    pub name: String,
    duration: Duration,
}

impl LeaseBuilder {
    /// Uses identity and duration from `settings`.
    #[must_use]
    pub fn from_settings(settings: &LeaseSettings) -> Self {
        Self { name: settings.identity.clone(), duration: settings.duration }
    }

    /// Uses another duration.
    #[must_use]
    pub fn with_duration(self, duration: Duration) -> Self {
        Self { duration, ..self }
    }

    /// Returns a new Lease held by this process.
    #[must_use]
    pub fn new_lease(&self, key: &ObjectKey) -> Lease {
        let metadata = ObjectMeta { name: Some(key.name.to_string()), ..ObjectMeta::default() };
        Lease { metadata, spec: Some(self.spec(None, HolderUpdate::Acquired, 0)) }
    }

    /// Returns `previous` with a new holder and `version`. Metadata and fields of others are kept.
    #[must_use]
    pub fn updated_lease(
        &self,
        previous: Lease,
        version: ResourceVersion,
        holder: HolderUpdate,
        transitions: i32,
    ) -> Lease {
        let mut lease = previous;
        lease.metadata.resource_version = Some(version.0);
        lease.metadata.managed_fields = None;
        lease.spec = Some(self.spec(lease.spec.take(), holder, transitions));
        lease
    }

    fn spec(
        &self,
        previous: Option<LeaseSpec>,
        holder: HolderUpdate,
        transitions: i32,
    ) -> LeaseSpec {
        let now = MicroTime(Timestamp::now());
        let mut spec = previous.unwrap_or_default();
        spec.renew_time = Some(now.clone());
        spec.lease_transitions = Some(transitions);
        spec.lease_duration_seconds =
            Some(i32::try_from(self.duration.as_secs()).unwrap_or(i32::MAX));
        match holder {
            HolderUpdate::Acquired => {
                spec.acquire_time = Some(now);
                spec.holder_identity = Some(self.name.clone());
            }
            HolderUpdate::Renewed => spec.holder_identity = Some(self.name.clone()),
            HolderUpdate::Released => {
                // Like client-go, release with an empty holder and a duration of one second.
                spec.holder_identity = Some(String::new());
                spec.lease_duration_seconds = Some(1);
            }
        }
        spec
    }
}

/// Extracts what the election needs from a Lease.
#[must_use]
pub fn lease_record(lease: &Lease) -> LeaseRecord {
    let spec = lease.spec.as_ref();
    let seconds = spec.and_then(|spec| spec.lease_duration_seconds).unwrap_or_default();
    LeaseRecord {
        holder: spec
            .and_then(|spec| spec.holder_identity.clone())
            .filter(|holder| !holder.is_empty()),
        duration: Duration::from_secs(u64::try_from(seconds).unwrap_or_default()),
        version: ResourceVersion(lease.metadata.resource_version.clone().unwrap_or_default()),
        transitions: spec.and_then(|spec| spec.lease_transitions).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::mock_client;

    #[tokio::test(start_paused = true)]
    async fn slow_writes_pass_between_fast_reads() {
        let (client, mut server) = mock_client();
        let [duration, renew_deadline, retry_period] = [5, 3, 1].map(Duration::from_secs);
        let settings =
            LeaseSettings { identity: "n1".to_owned(), duration, renew_deadline, retry_period };
        let client = LeaseClient::new(client, &settings);
        let key = ObjectKey::new("kube-system", "lock");
        let mut respond_after = async |seconds| {
            let request = server.next_request().await;
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            request.respond(200, &serde_json::json!(Lease::default()));
        };
        for _ in 0..2 {
            tokio::join!(client.read(&key), respond_after(0));
            let (response, ()) =
                tokio::join!(client.replace(&key, Lease::default()), respond_after(4));
            assert!(matches!(response, LeaseResponse::Written(_)), "{response:?}");
        }
    }
}
