//! Finds the nodes with ready pods of the few Services whose status lists only those nodes. A pod that
//! drains counts for as long as it passes its readiness probe.

use ipam::state::event::Event;
use ipam::state::node_state::ReadyPods;
use kube::Client;
use kube::runtime::watcher;
use shared::convert::convert_endpoint_slice;
use shared::tasks::AbortOnDrop;
use shared::watch::WatchUpdate;
use shared::watch::endpoint_slices::SliceWatch;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::mpsc;
use types::kubernetes::{self, ObjectKey, ServiceKey};

/// The watch of EndpointSlices, which runs only while there are such Services.
#[derive(Default)]
pub(crate) struct ReadyPodsWatch {
    services: BTreeSet<ServiceKey>,
    task: Option<AbortOnDrop<()>>,
}

impl ReadyPodsWatch {
    /// Watches the slices of `services` from now on. Their names select them, so that no other
    /// change of endpoints in the cluster costs anything.
    pub(crate) fn follow(
        &mut self,
        services: BTreeSet<ServiceKey>,
        client: &Client,
        events_tx: &mpsc::WeakSender<Event>,
    ) {
        if services == self.services {
            return;
        }
        self.services.clone_from(&services);
        self.task = events_tx.upgrade().map(|events_tx| {
            AbortOnDrop::spawn("EndpointSlice watch", watch(client.clone(), services, events_tx))
        });
    }
}

async fn watch(client: Client, services: BTreeSet<ServiceKey>, events_tx: mpsc::Sender<Event>) {
    if services.is_empty() {
        // Clear the known pods: they would be outdated if a Service is watched again later. Sending fails
        // only when the leader's term has ended.
        let _ = events_tx.send(Event::ReadyPodsChanged(Some(BTreeMap::new()))).await;
        return;
    }
    let names: BTreeSet<&str> = services.iter().map(|key| &*key.name).collect();
    let selector = format!("kubernetes.io/service-name in ({})", Vec::from_iter(names).join(","));
    let mut slices = BTreeMap::new();
    let mut is_synced = false;
    let to_event = |update: WatchUpdate<kubernetes::EndpointSlice>| {
        match update {
            WatchUpdate::Applied(slice) if services.contains(&slice.service) => {
                slices.insert(slice.key.clone(), slice);
            }
            WatchUpdate::Applied(kubernetes::EndpointSlice { key, .. })
            | WatchUpdate::Deleted(key) => {
                slices.remove(&key)?;
            }
            WatchUpdate::Synced => is_synced = true,
            // An API server that starts also refuses for a moment.
            WatchUpdate::Forbidden => return (!is_synced).then_some(Event::ReadyPodsChanged(None)),
        }
        is_synced.then(|| Event::ReadyPodsChanged(ready_pods(&services, &slices)))
    };
    let selected = watcher::Config::default().labels(&selector);
    // No selector finds Endpoints by several names.
    let watch = SliceWatch::new(client, None, selected, watcher::Config::default());
    watch.run(convert_endpoint_slice, to_event, events_tx).await;
}

fn ready_pods(
    services: &BTreeSet<ServiceKey>,
    slices: &BTreeMap<ObjectKey, kubernetes::EndpointSlice>,
) -> ReadyPods {
    let mut nodes: BTreeMap<_, BTreeSet<String>> =
        services.iter().map(|key| (key.clone(), BTreeSet::new())).collect();
    for slice in slices.values() {
        nodes.entry(slice.service.clone()).or_default().extend(slice.serving_nodes.iter().cloned());
    }
    Some(nodes)
}
