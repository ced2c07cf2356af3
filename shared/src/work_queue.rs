//! Queue of Service patches with retries.
//!
//! The caller sets the desired patch of each Service whenever it changes. A patch is sent until the API server
//! accepts it or the caller removes it. The watch delivers the result, and the caller sets the next patch.
//! Patches that another program keeps undoing are delayed ([`types::undone_writes`]).

use crate::clock;
use crate::retry::random;
use crate::service_writer::{ServicePart, ServiceWriter, WriteResult};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use types::backoff::Backoff;
use types::kubernetes::{ResourceVersion, ServiceKey};
use types::undone_writes::{UndoneWrites, WrittenFields};

/// Maximum number of concurrent requests: enough to hide the latency of the API server without overloading it.
const MAX_CONCURRENT_WRITES: usize = 16;
/// Of these, the requests that were sent before and not accepted: Services whose writes are refused slowly must not hold
/// up the others.
const MAX_CONCURRENT_RETRIES: usize = 12;
/// Delays after failures, for [`QUICK_RETRIES`]: about as long as an API server needs to restart.
const WRITE_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(100), max: Duration::from_secs(2) };
/// Number of retries with short delays.
const QUICK_RETRIES: u32 = 13;
/// Delays after more failures, with full jitter.
const OUTAGE_BACKOFF: Backoff =
    Backoff { first: Duration::from_secs(4), max: Duration::from_secs(30) };
/// Delays after rejections: admission rules and roles change rarely, except while an API server starts.
const REJECTED_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(100), max: Duration::from_mins(5) };
/// Delay after a conflict while the watch has not delivered a newer Service.
const CONFLICT_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Patch of a Service.
pub trait VersionedPatch: Clone + PartialEq + Send + 'static {
    /// The resourceVersion on which the decision was based.
    fn version(&self) -> &ResourceVersion;
    /// The part of the Service to write.
    fn part(&self) -> ServicePart;
    /// JSON merge patch without the resourceVersion.
    fn merge_patch(&self) -> Value;
    /// The fields and values by which a repeat of this patch is recognised.
    fn written_fields(&self) -> WrittenFields;
}

/// Starts the report about a Service on which this merge patch keeps being undone.
pub type UndoReporter = Box<dyn Fn(ServiceKey, &Value) -> BoxFuture<'static, ()> + Send + Sync>;

/// Result of one write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PatchOutcome<C> {
    /// The Service.
    pub service: ServiceKey,
    /// The patch that was sent.
    pub patch: C,
    /// Response of the API server.
    pub result: WriteResult,
    /// Whether an earlier write of this Service was still unconfirmed when this one was sent.
    pub has_failed_before: bool,
}

/// Desired patches and their progress. All operations take O(log n).
pub struct PatchQueue<C> {
    writer: Arc<ServiceWriter>,
    queue: RetryQueue<ServiceKey, C>,
    in_flight: FuturesUnordered<BoxFuture<'static, PatchOutcome<C>>>,
    /// Services with an unconfirmed write, which may still take effect.
    unconfirmed: BTreeSet<ServiceKey>,
    undone: UndoneWrites<ServiceKey>,
    /// Services whose patch has had to wait for that reason.
    undone_services: BTreeSet<ServiceKey>,
    undo_reporter: Option<UndoReporter>,
    undo_reports: FuturesUnordered<BoxFuture<'static, ()>>,
}

impl<C: VersionedPatch> PatchQueue<C> {
    /// Creates an empty queue.
    #[must_use]
    pub fn new(writer: ServiceWriter) -> Self {
        Self {
            writer: Arc::new(writer),
            queue: RetryQueue::new(),
            in_flight: FuturesUnordered::new(),
            unconfirmed: BTreeSet::new(),
            undone: UndoneWrites::default(),
            undone_services: BTreeSet::new(),
            undo_reporter: None,
            undo_reports: FuturesUnordered::new(),
        }
    }

    /// Reports the Services on which patches keep being undone.
    #[must_use]
    pub fn with_undo_reporter(mut self, reporter: UndoReporter) -> Self {
        self.undo_reporter = Some(reporter);
        self
    }

    /// Forgets what was written to the Service `key`, so that the next patch does not count as a repeat.
    pub fn forget_writes(&mut self, key: &ServiceKey) {
        self.undone.forget(key);
    }

    /// Returns the Services on which another program keeps undoing the patches.
    pub fn undone_services(&mut self) -> &BTreeSet<ServiceKey> {
        let now = self.writer.clock().now();
        self.undone_services.retain(|key| self.undone.is_undone(key, now));
        &self.undone_services
    }

    /// Sets the desired patch of the Service `key`; `None` removes it.
    pub fn set(&mut self, key: ServiceKey, patch: Option<C>) {
        self.queue.set(key, patch, Instant::now());
    }

    /// Replaces all desired patches. Takes O(n) in the size of the set.
    pub fn replace_all(&mut self, patches: BTreeMap<ServiceKey, C>) {
        let removed = self.queue.keys().filter(|key| !patches.contains_key(*key));
        for key in removed.cloned().collect::<Vec<_>>() {
            self.set(key, None);
        }
        for (key, patch) in patches {
            self.set(key, Some(patch));
        }
    }

    /// Removes all desired patches and waits for the responses to requests in progress. Returns whether the
    /// result of every write is known; if not, one may still take effect later.
    pub async fn finish(&mut self) -> bool {
        self.replace_all(BTreeMap::new());
        while let Some(outcome) = self.in_flight.next().await {
            self.handle_outcome(&outcome);
        }
        self.unconfirmed.is_empty()
    }

    /// The desired patch of the Service `key` that is not accepted yet.
    #[must_use]
    pub fn pending(&self, key: &ServiceKey) -> Option<&C> {
        self.queue.pending(key)
    }

    /// Number of desired patches that were never sent.
    #[must_use]
    pub fn unsent(&self) -> usize {
        self.queue.unsent()
    }

    /// Waits for the next response; never completes while nothing is desired. Cancel-safe.
    pub async fn next(&mut self) -> PatchOutcome<C> {
        loop {
            let next_due = self.send_due(Instant::now());
            let next_cleanup = self.forget_expired_writes();
            tokio::select! {
                Some(outcome) = self.in_flight.next() => {
                    self.handle_outcome(&outcome);
                    return outcome;
                }
                Some(()) = self.undo_reports.next() => {}
                () = clock::sleep_until(next_due) => {}
                () = clock::sleep_until(next_cleanup) => {}
            }
        }
    }

    /// Returns the time at which to call again. After a burst of writes, there may be no further one for weeks.
    fn forget_expired_writes(&mut self) -> Option<Instant> {
        let clock = self.writer.clock();
        self.undone.forget_expired(clock.now());
        self.undone.next_cleanup().map(|time| clock.instant(time))
    }

    /// Sends due patches up to the limit. Returns the time at which to call again.
    fn send_due(&mut self, now: Instant) -> Option<Instant> {
        if let Some(resume_at) = self.writer.paused_until().filter(|until| now < *until) {
            return Some(resume_at);
        }
        while self.in_flight.len() < MAX_CONCURRENT_WRITES {
            let Some((service, patch)) = self.queue.start_next(now) else {
                return self.queue.next_due();
            };
            let fields = patch.written_fields();
            if let Some(delay) = self.undone.delay(&service, &fields, self.writer.clock().now()) {
                if self.undone.take_report(&service)
                    && let Some(reporter) = &self.undo_reporter
                {
                    self.undone_services.insert(service.clone());
                    self.undo_reports.push(reporter(service.clone(), &patch.merge_patch()));
                }
                // It waits among the retries, where it holds up no new patch.
                self.queue
                    .handle_response(&service, &patch, now, |_| RetryDecision::RetryAfter(delay));
                continue;
            }
            let writer = Arc::clone(&self.writer);
            let has_failed_before = self.unconfirmed.contains(&service);
            self.in_flight.push(Box::pin(async move {
                let result = writer
                    .patch(&service, patch.version(), patch.part(), patch.merge_patch())
                    .await;
                PatchOutcome { service, patch, result, has_failed_before }
            }));
        }
        None
    }

    fn handle_outcome(&mut self, outcome: &PatchOutcome<C>) {
        if outcome.result == WriteResult::Written {
            let now = self.writer.clock().now();
            self.undone.record(&outcome.service, outcome.patch.written_fields(), now);
        }
        match outcome.result {
            // The Service has another resourceVersion now, so no earlier write can take effect.
            WriteResult::Written | WriteResult::Conflict | WriteResult::NotFound => {
                self.unconfirmed.remove(&outcome.service);
            }
            WriteResult::TimedOut | WriteResult::Failed(_) => {
                self.unconfirmed.insert(outcome.service.clone());
            }
            WriteResult::Rejected(_) | WriteResult::WebhookFailed(_) | WriteResult::NotLeader => {}
        }
        let decide = |failures: u32| match &outcome.result {
            WriteResult::Written => RetryDecision::Done,
            // Usually the watch will deliver a newer Service, which replaces this patch. If the conflict had
            // another cause, a retry is harmless, because the patch carries its resourceVersion.
            WriteResult::Conflict | WriteResult::NotFound => {
                RetryDecision::RetryAfter(CONFLICT_RETRY_DELAY)
            }
            result => RetryDecision::RetryAfter(retry_delay(result, failures, random())),
        };
        self.queue.handle_response(&outcome.service, &outcome.patch, Instant::now(), decide);
    }
}

/// Returns the delay before the next attempt of a write that has failed `failures` times before.
fn retry_delay(result: &WriteResult, failures: u32, random: u16) -> Duration {
    match (result, failures.checked_sub(QUICK_RETRIES)) {
        (WriteResult::Rejected(_), _) => REJECTED_BACKOFF.delay(failures),
        (
            WriteResult::TimedOut | WriteResult::Failed(_) | WriteResult::WebhookFailed(_),
            Some(failures),
        ) => OUTAGE_BACKOFF.delay_with_full_jitter(failures, random),
        _ => WRITE_BACKOFF.delay(failures),
    }
}

/// Desired changes and the state of each.
///
/// Order of writes: at most one in progress per key, and a delay after each failure.
///
/// ```text
///             set                start_next            response: accepted
///   (nothing) --> Due at a time -----------> InProgress -----------------> Done
///                      ^                         |
///                      +-------------------------+ response: failed, or another change is desired now
/// ```
///
/// All operations take O(log n).
#[derive(Debug)]
pub(crate) struct RetryQueue<K, C> {
    entries: BTreeMap<K, QueueEntry<C>>,
    /// Number of earlier failures of each change in progress.
    in_progress: BTreeMap<K, u32>,
    /// Changes that were never sent. They come first.
    unsent: DueQueue<K>,
    retries: DueQueue<K>,
}

#[derive(Debug)]
struct QueueEntry<C> {
    change: C,
    state: EntryState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EntryState {
    /// Queued, with the number of failures so far.
    Due(DueKey, u32),
    /// This change, or an older one with the same key, is in progress.
    InProgress,
    /// Accepted.
    Done,
}

/// What to do after a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryDecision {
    /// Nothing; the change is complete.
    Done,
    /// Retry after this delay.
    RetryAfter(Duration),
}

impl<K: Ord + Clone, C: Clone + PartialEq> RetryQueue<K, C> {
    /// Creates an empty queue.
    const fn new() -> Self {
        Self {
            entries: BTreeMap::new(),
            in_progress: BTreeMap::new(),
            unsent: DueQueue::new(),
            retries: DueQueue::new(),
        }
    }

    /// Sets the desired change of `key`; `None` removes it. Setting the same change again has no effect.
    fn set(&mut self, key: K, change: Option<C>, now: Instant) {
        let previous = self.entries.get(&key);
        if previous.map(|entry| &entry.change) == change.as_ref() {
            return;
        }
        let previous = self.entries.remove(&key);
        if let Some(QueueEntry { state: EntryState::Due(due_key, failures), .. }) = previous {
            self.queue_for(failures).remove(due_key);
        }
        let Some(change) = change else { return };
        let state = if self.in_progress.contains_key(&key) {
            EntryState::InProgress
        } else {
            EntryState::Due(self.unsent.insert(now, key.clone()), 0)
        };
        self.entries.insert(key, QueueEntry { change, state });
    }

    /// Keys with a desired change.
    fn keys(&self) -> impl Iterator<Item = &K> {
        self.entries.keys()
    }

    const fn queue_for(&mut self, failures: u32) -> &mut DueQueue<K> {
        if failures == 0 { &mut self.unsent } else { &mut self.retries }
    }

    fn may_retry(&self) -> bool {
        let retries = self.in_progress.values().filter(|failures| **failures > 0);
        retries.count() < MAX_CONCURRENT_RETRIES
    }

    /// Returns the next due change and marks it as in progress.
    fn start_next(&mut self, now: Instant) -> Option<(K, C)> {
        let key = match self.unsent.pop_due(now) {
            None if self.may_retry() => self.retries.pop_due(now)?,
            unsent => unsent?,
        };
        let entry = self.entries.get_mut(&key)?;
        let EntryState::Due(_, failures) =
            std::mem::replace(&mut entry.state, EntryState::InProgress)
        else {
            return None;
        };
        self.in_progress.insert(key.clone(), failures);
        Some((key, entry.change.clone()))
    }

    /// Time at which the next change is due. Retries over the limit wait for a response.
    fn next_due(&self) -> Option<Instant> {
        let retries = self.retries.next_due().filter(|_| self.may_retry());
        self.unsent.next_due().into_iter().chain(retries).min()
    }

    /// Handles the response to `change`. `decide` receives the number of earlier failures.
    fn handle_response(
        &mut self,
        key: &K,
        change: &C,
        now: Instant,
        decide: impl FnOnce(u32) -> RetryDecision,
    ) {
        let failures = self.in_progress.remove(key).unwrap_or_default();
        let Some(entry) = self.entries.get_mut(key) else { return };
        let (delay, failures) = if entry.change != *change {
            (Duration::ZERO, 0)
        } else {
            match decide(failures) {
                RetryDecision::RetryAfter(delay) => (delay, failures.saturating_add(1)),
                RetryDecision::Done => {
                    entry.state = EntryState::Done;
                    return;
                }
            }
        };
        let queue = if failures == 0 { &mut self.unsent } else { &mut self.retries };
        entry.state = EntryState::Due(queue.insert(now + delay, key.clone()), failures);
    }

    /// The desired change of `key` that is not accepted yet.
    fn pending(&self, key: &K) -> Option<&C> {
        let entry = self.entries.get(key).filter(|entry| entry.state != EntryState::Done)?;
        Some(&entry.change)
    }

    /// Number of desired changes that were never sent.
    fn unsent(&self) -> usize {
        self.unsent.len()
    }
}

/// Key of an item in a [`DueQueue`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DueKey {
    due: Instant,
    arrival: u64,
}

/// Queue of items that are due at a given time. All operations take O(log n).
#[derive(Debug)]
pub(crate) struct DueQueue<T> {
    items: BTreeMap<DueKey, T>,
    next_arrival: u64,
}

impl<T> DueQueue<T> {
    /// Creates an empty queue.
    pub(crate) const fn new() -> Self {
        Self { items: BTreeMap::new(), next_arrival: 0 }
    }

    /// Adds `item`, due at `due`.
    pub(crate) fn insert(&mut self, due: Instant, item: T) -> DueKey {
        let key = DueKey { due, arrival: self.next_arrival };
        self.next_arrival = self.next_arrival.wrapping_add(1);
        self.items.insert(key, item);
        key
    }

    /// Removes the item with this key.
    pub(crate) fn remove(&mut self, key: DueKey) -> Option<T> {
        self.items.remove(&key)
    }

    /// Removes the first item that is due at `now`.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<T> {
        let first = self.items.first_entry()?;
        (first.key().due <= now).then(|| first.remove())
    }

    /// Time at which the first item is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.items.first_key_value().map(|(key, _)| key.due)
    }

    /// Number of items, due or not.
    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }
}

#[cfg(test)]
mod tests;
