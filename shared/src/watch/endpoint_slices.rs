//! Watches EndpointSlices, or Endpoints in their place while the role allows only those. The original
//! kube-vip read Endpoints before 1.0, and many of its roles have no more.
//!
//! Each change of the source begins with a list, so the objects of the other source count as deleted.

use super::stream::list_and_watch;
use super::{FORBIDDEN_RETRY_DELAY, WatchState, WatchUpdate, is_forbidden};
use crate::convert::endpoints::{slice_metadata, to_slices};
use crate::convert::object_key;
use crate::kube_client::REQUEST_TIMEOUT;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::Endpoints;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::ListParams;
use kube::runtime::watcher::{self, Config, Event};
use kube::{Api, Client, Resource};
use std::collections::HashMap;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use types::backoff::Backoff;
use types::kubernetes::ObjectKey;

/// Delays between the attempts to list slices while Endpoints are read.
const SLICES_RETRY: Backoff = Backoff { first: Duration::from_secs(2), max: FORBIDDEN_RETRY_DELAY };

type Item<K> = watcher::Result<Event<K>>;

/// A watch of EndpointSlices that has not started yet.
pub struct SliceWatch {
    client: Client,
    namespace: Option<String>,
    slices: Config,
    endpoints: Config,
    /// False while changes may be missed.
    pub is_open_tx: watch::Sender<bool>,
    /// Whether the last complete list was one of Endpoints.
    pub reads_endpoints_tx: watch::Sender<bool>,
}

impl SliceWatch {
    /// Selects objects of `namespace`, or of all. The kinds need a selector each, because only slices have
    /// the name of their Service in a label.
    #[must_use]
    pub fn new(
        client: Client,
        namespace: Option<String>,
        slices: Config,
        endpoints: Config,
    ) -> Self {
        Self {
            client,
            namespace,
            slices,
            endpoints,
            is_open_tx: watch::Sender::default(),
            reads_endpoints_tx: watch::Sender::default(),
        }
    }

    /// Selects the slices of the Service `default/kubernetes`.
    #[must_use]
    pub fn of_api_servers(client: Client) -> Self {
        let slices = Config::default().labels("kubernetes.io/service-name=kubernetes");
        let endpoints = Config::default().fields("metadata.name=kubernetes");
        Self::new(client, Some("default".to_owned()), slices, endpoints)
    }

    /// Runs like [`super::watch_objects`]. A forbidden list of slices is reported only if listing Endpoints
    /// is forbidden, too.
    pub async fn run<T: Send, E: Send, I: IntoIterator<Item = E>>(
        self,
        convert: impl Fn(EndpointSlice) -> Option<T> + Send,
        mut to_event: impl FnMut(WatchUpdate<T>) -> I + Send,
        events_tx: mpsc::Sender<E>,
    ) {
        let mut state = WatchState::new(convert, "EndpointSlice".to_owned());
        while !events_tx.is_closed() {
            state.forward(self.events(), &mut to_event, &events_tx).await;
        }
    }

    fn events(&self) -> BoxStream<'_, Item<EndpointSlice>> {
        let batches = stream::unfold(self.read_slices(), move |mut source| async move {
            let items = self.next_items(&mut source).await?;
            Some((stream::iter(items), source))
        });
        batches.flatten().boxed()
    }

    /// Returns what the next event of `source` means. Replaces the source if the role asks for that.
    async fn next_items(&self, source: &mut Source) -> Option<Vec<Item<EndpointSlice>>> {
        match source {
            Source::Slices(events) => match events.next().await? {
                Err(error) if is_forbidden_list(&error) => {
                    *source = self.read_endpoints(error);
                    Some(Vec::new())
                }
                item => {
                    if matches!(item, Ok(Event::InitDone)) {
                        self.report_source(false);
                    }
                    Some(vec![item])
                }
            },
            Source::Endpoints(fallback) => {
                let item = tokio::select! {
                    item = fallback.events.next() => item?,
                    () = &mut fallback.slices_allowed => {
                        *source = self.read_slices();
                        return Some(Vec::new());
                    }
                };
                match item {
                    // Listing Endpoints is forbidden. Either the RBAC role allows neither kind, or it was
                    // replaced by one that allows only slices, so try slices again.
                    Err(error) if is_forbidden_list(&error) => {
                        let error = fallback.slices_error.take().unwrap_or(error);
                        *source = self.read_slices();
                        Some(vec![Err(error)])
                    }
                    Err(error) => Some(vec![Err(error)]),
                    Ok(event) => {
                        if matches!(event, Event::InitDone) {
                            fallback.slices_error = None;
                            self.report_source(true);
                        }
                        Some(fallback.converter.convert(event).into_iter().map(Ok).collect())
                    }
                }
            }
        }
    }

    fn report_source(&self, reads_endpoints: bool) {
        if self.reads_endpoints_tx.send_replace(reads_endpoints) == reads_endpoints {
            return;
        }
        if reads_endpoints {
            tracing::info!(
                "reading Endpoints, because the role does not allow listing endpointslices"
            );
        } else {
            tracing::info!("reading EndpointSlices, which the role allows now");
        }
    }

    fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        match &self.namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        }
    }

    fn read_slices(&self) -> Source {
        Source::Slices(
            list_and_watch(self.api(), self.slices.clone(), self.is_open_tx.clone()).boxed(),
        )
    }

    fn read_endpoints(&self, slices_error: watcher::Error) -> Source {
        Source::Endpoints(Box::new(Fallback {
            events: list_and_watch(self.api(), self.endpoints.clone(), self.is_open_tx.clone())
                .boxed(),
            converter: EventConverter::default(),
            slices_allowed: wait_until_allowed(self.api()).boxed(),
            slices_error: Some(slices_error),
        }))
    }
}

enum Source {
    Slices(BoxStream<'static, Item<EndpointSlice>>),
    Endpoints(Box<Fallback>),
}

struct Fallback {
    events: BoxStream<'static, Item<Endpoints>>,
    converter: EventConverter,
    slices_allowed: BoxFuture<'static, ()>,
    /// The error from listing slices. It is reported if Endpoints cannot be listed either, because it names
    /// the permission to grant.
    slices_error: Option<watcher::Error>,
}

fn is_forbidden_list(error: &watcher::Error) -> bool {
    matches!(error, watcher::Error::InitialListFailed(_)) && is_forbidden(error)
}

/// Slices are preferred, because Endpoints lack the second address family and terminating pods.
async fn wait_until_allowed(api: Api<EndpointSlice>) {
    let params = ListParams::default().limit(1);
    // An API server that starts denies everything for a moment, so the first attempts come soon.
    for attempt in 0.. {
        sleep(SLICES_RETRY.delay(attempt)).await;
        if let Ok(Ok(_)) = timeout(REQUEST_TIMEOUT, api.list_metadata(&params)).await {
            return;
        }
    }
}

/// Turns the events of Endpoints into those of slices.
#[derive(Default)]
struct EventConverter {
    slice_counts: HashMap<ObjectKey, usize>,
}

impl EventConverter {
    fn convert(&mut self, event: Event<Endpoints>) -> Vec<Event<EndpointSlice>> {
        match event {
            Event::Init => {
                self.slice_counts.clear();
                vec![Event::Init]
            }
            Event::InitApply(object) => self.replace(&object, to_slices(&object), Event::InitApply),
            Event::InitDone => vec![Event::InitDone],
            Event::Apply(object) => self.replace(&object, to_slices(&object), Event::Apply),
            Event::Delete(object) => self.replace(&object, Vec::new(), Event::Apply),
        }
    }

    /// Returns the events that make `slices` all those of `object`.
    fn replace(
        &mut self,
        object: &Endpoints,
        slices: Vec<EndpointSlice>,
        apply: fn(EndpointSlice) -> Event<EndpointSlice>,
    ) -> Vec<Event<EndpointSlice>> {
        let key = object_key(&object.metadata);
        let count = slices.len();
        let count_before = self.slice_counts.remove(&key).unwrap_or_default();
        let mut events: Vec<_> = slices.into_iter().map(apply).collect();
        for index in count..count_before {
            let metadata = slice_metadata(&key, index);
            events.push(Event::Delete(EndpointSlice { metadata, ..EndpointSlice::default() }));
        }
        if count > 0 {
            self.slice_counts.insert(key, count);
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::ResourceExt;
    use serde_json::json;

    fn with_subsets(count: usize) -> Endpoints {
        let subsets = vec![json!({"addresses": [{"ip": "10.0.1.2"}]}); count];
        serde_json::from_value(json!({"metadata": {"name": "web"}, "subsets": subsets})).unwrap()
    }

    fn deleted(events: Vec<Event<EndpointSlice>>) -> Vec<String> {
        let names = events.into_iter().filter_map(|event| match event {
            Event::Delete(slice) => Some(slice.name_any()),
            _ => None,
        });
        names.collect()
    }

    #[test]
    fn slices_go_with_their_subset_or_their_object() {
        let mut converter = EventConverter::default();
        assert_eq!(converter.convert(Event::InitApply(with_subsets(3))).len(), 3);
        assert_eq!(deleted(converter.convert(Event::Apply(with_subsets(2)))), ["web/2"]);
        assert_eq!(deleted(converter.convert(Event::Delete(with_subsets(0)))), ["web/0", "web/1"]);
        assert!(converter.slice_counts.is_empty());
    }
}
