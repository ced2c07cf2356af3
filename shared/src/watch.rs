//! Kubernetes watches as streams of updates. Objects deleted while the watch was interrupted are reported as
//! deleted.

pub mod config_map;
pub mod endpoint_slices;
mod list;
mod stream;

pub use list::ObjectList;

use crate::kube_client::explain;
use crate::log::StartupGrace;
use crate::retry::RequestBackoff;
use futures::{Stream, StreamExt, pin_mut};
use kube::core::Status;
use kube::runtime::watcher;
use kube::runtime::watcher::Event;
use kube::{Api, Resource};
use serde::de::DeserializeOwned;
use std::collections::HashSet;
use std::fmt::Debug;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use types::backoff::Backoff;
use types::kubernetes::ObjectKey;

/// Delay while RBAC denies the list, after the first [`FAST_FORBIDDEN_RETRIES`] attempts: roles change rarely.
const FORBIDDEN_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Number of denied lists with the usual delay. An API server that has just started denies everything for some
/// seconds, until it has loaded the roles.
const FAST_FORBIDDEN_RETRIES: u32 = 16;

/// Time limits for the next page of a list: longer after each timeout, because an API server under load may need it.
const LIST_PAGE_TIMEOUT: Backoff =
    Backoff { first: Duration::from_secs(10), max: Duration::from_secs(60) };

/// Update from a watch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WatchUpdate<T> {
    /// The object exists in this state.
    Applied(T),
    /// The object was deleted, or the selector does not match it any more.
    Deleted(ObjectKey),
    /// The initial list is complete. Sent again after each new list.
    Synced,
    /// RBAC denies the list. Sent for each attempt.
    Forbidden,
}

/// Watches the objects selected by `config`. `convert` converts an object; `None` counts as deleted. `to_event`
/// converts each update to any number of events. Events are sent to `events_tx`, waiting while it is
/// full. Returns when the receiver is dropped.
pub async fn watch_objects<K, T, E, I>(
    api: Api<K>,
    config: watcher::Config,
    convert: impl Fn(K) -> Option<T> + Send,
    to_event: impl FnMut(WatchUpdate<T>) -> I + Send,
    events_tx: mpsc::Sender<E>,
) where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Send,
    E: Send,
    I: IntoIterator<Item = E>,
{
    let is_open_tx = watch::Sender::default();
    watch_and_report_gaps(api, config, convert, to_event, events_tx, is_open_tx).await;
}

/// Like [`watch_objects`]. `is_open_tx` is false while changes may be missed: from an error until the watch is open again.
pub async fn watch_and_report_gaps<K, T, E, I>(
    api: Api<K>,
    config: watcher::Config,
    convert: impl Fn(K) -> Option<T> + Send,
    mut to_event: impl FnMut(WatchUpdate<T>) -> I + Send,
    events_tx: mpsc::Sender<E>,
    is_open_tx: watch::Sender<bool>,
) where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
    T: Send,
    E: Send,
    I: IntoIterator<Item = E>,
{
    let mut state = WatchState::new(convert, K::kind(&()).into_owned());
    while !events_tx.is_closed() {
        let stream = stream::list_and_watch(api.clone(), config.clone(), is_open_tx.clone());
        pin_mut!(stream);
        state.forward(stream, &mut to_event, &events_tx).await;
    }
}

struct WatchState<S> {
    kind: String,
    backoff: WatchBackoff,
    /// Lists in a row that timed out.
    list_timeouts: u32,
    convert: S,
    known: HashSet<ObjectKey>,
    listed: HashSet<ObjectKey>,
}

impl<S> WatchState<S> {
    fn new(convert: S, kind: String) -> Self {
        Self {
            kind,
            backoff: WatchBackoff { startup: StartupGrace::start(), ..WatchBackoff::default() },
            list_timeouts: 0,
            convert,
            known: HashSet::new(),
            listed: HashSet::new(),
        }
    }

    /// Forwards events until the receiver is dropped, the stream ends, or a list times out: an API server may
    /// accept a request and never respond.
    async fn forward<K, T, E, I: IntoIterator<Item = E>>(
        &mut self,
        mut stream: impl Stream<Item = watcher::Result<Event<K>>> + Unpin,
        mut to_event: impl FnMut(WatchUpdate<T>) -> I,
        events_tx: &mpsc::Sender<E>,
    ) where
        K: Resource<DynamicType = ()>,
        S: Fn(K) -> Option<T>,
    {
        let mut listing = true;
        loop {
            let next = if listing {
                let limit = LIST_PAGE_TIMEOUT.delay(self.list_timeouts);
                let Ok(next) = timeout(limit, stream.next()).await else {
                    self.list_timeouts = self.list_timeouts.saturating_add(1);
                    tracing::warn!(kind = self.kind, ?limit, "list timed out, listing again");
                    tokio::time::sleep(self.backoff.delay_after_timeout()).await;
                    return;
                };
                next
            } else {
                stream.next().await
            };
            let updates = match next {
                None => return,
                Some(Ok(event)) => {
                    listing = matches!(event, Event::Init | Event::InitApply(_));
                    if !listing {
                        self.backoff = WatchBackoff::default();
                        self.list_timeouts = 0;
                    }
                    self.handle_event(event)
                }
                Some(Err(error)) => {
                    tokio::time::sleep(self.backoff.delay_after(&self.kind, &error)).await;
                    if is_forbidden(&error) { vec![WatchUpdate::Forbidden] } else { Vec::new() }
                }
            };
            let events: Vec<E> = updates.into_iter().flat_map(&mut to_event).collect();
            for event in events {
                if events_tx.send(event).await.is_err() {
                    return;
                }
            }
        }
    }

    fn handle_event<K, T>(&mut self, event: Event<K>) -> Vec<WatchUpdate<T>>
    where
        K: Resource<DynamicType = ()>,
        S: Fn(K) -> Option<T>,
    {
        match event {
            Event::Init => {
                self.listed.clear();
                Vec::new()
            }
            Event::InitApply(object) => {
                self.listed.insert(crate::convert::object_key(object.meta()));
                self.apply(object)
            }
            Event::InitDone => {
                let deleted: Vec<_> = self.known.difference(&self.listed).cloned().collect();
                self.known = std::mem::take(&mut self.listed);
                deleted.into_iter().map(WatchUpdate::Deleted).chain([WatchUpdate::Synced]).collect()
            }
            Event::Apply(object) => self.apply(object),
            Event::Delete(object) => {
                let key = crate::convert::object_key(object.meta());
                self.known.remove(&key);
                vec![WatchUpdate::Deleted(key)]
            }
        }
    }

    fn apply<K, T>(&mut self, object: K) -> Vec<WatchUpdate<T>>
    where
        K: Resource<DynamicType = ()>,
        S: Fn(K) -> Option<T>,
    {
        let key = crate::convert::object_key(object.meta());
        match (self.convert)(object) {
            Some(converted) => {
                self.known.insert(key);
                vec![WatchUpdate::Applied(converted)]
            }
            None => vec![WatchUpdate::Deleted(key)],
        }
    }
}

/// Response of the API server in `error`.
fn api_error_status(error: &watcher::Error) -> Option<&Status> {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(kube::Error::Api(status))
        | WatchStartFailed(kube::Error::Api(status))
        | WatchFailed(kube::Error::Api(status))
        | WatchError(status) => Some(status),
        _ => None,
    }
}

/// Whether RBAC denies the watch.
fn is_forbidden(error: &watcher::Error) -> bool {
    !matches!(error, watcher::Error::WatchError(_))
        && api_error_status(error).is_some_and(|status| status.code == 403)
}

/// Consecutive failures, of which only the first is a warning.
///
/// The backoff of kube restarts with each list, so that it never grows while lists fail.
#[derive(Debug, Default)]
struct WatchBackoff {
    count: u32,
    requests: RequestBackoff,
    startup: StartupGrace,
    has_warned: bool,
}

impl WatchBackoff {
    fn delay_after(&mut self, kind: &str, error: &watcher::Error) -> Duration {
        let delay = match self.count {
            FAST_FORBIDDEN_RETRIES.. if is_forbidden(error) => FORBIDDEN_RETRY_DELAY,
            _ => self.requests.delay_after(api_error_status(error)),
        };
        match error {
            watcher::Error::WatchError(status) if status.code == 410 => {
                tracing::debug!(kind, "watch expired, listing again");
            }
            // An API server that answers with an error is not one that has yet to start.
            error
                if api_error_status(error).is_none()
                    && self.startup.covers(&kind, &explain(error)) => {}
            error if !self.has_warned => {
                self.has_warned = true;
                tracing::warn!(kind, error = %explain(error), "watch failed, retrying")
            }
            error => tracing::debug!(kind, error = %explain(error), "watch still failing"),
        }
        self.count = self.count.saturating_add(1);
        delay
    }

    fn delay_after_timeout(&mut self) -> Duration {
        self.has_warned = true;
        self.count = self.count.saturating_add(1);
        self.requests.delay_after(None)
    }
}

#[cfg(test)]
mod tests;
