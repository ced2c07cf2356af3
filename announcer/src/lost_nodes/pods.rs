//! Watches the addresses of all Pods, on a node that runs an ingress controller.

use crate::k8s::partial_object::PartialObject;
use announcer_core::lost_nodes::planning::LostNodesPlan;
use announcer_core::lost_nodes::redirects::{Pod, PodAddresses};
use announcer_core::lost_nodes::report::OffReason;
use k8s_openapi::api::core::v1 as core;
use kube::runtime::watcher;
use kube::{Api, Client};
use serde::Deserialize;
use shared::convert::object_key;
use shared::watch::{WatchUpdate, watch_and_report_gaps};
use tokio::sync::{mpsc, watch};
use types::kubernetes::{NodeName, ObjectKey};

/// What is known of the Pods.
#[derive(Debug, Default)]
pub(super) struct KnownPods {
    pub(super) addresses: PodAddresses,
    /// The first list is complete.
    pub(super) is_listed: bool,
    /// The role does not allow the list or the watch.
    pub(super) is_forbidden: bool,
    /// Whether all changes arrive.
    pub(super) is_open: watch::Sender<bool>,
}

impl KnownPods {
    /// Returns whether `update` is a change.
    fn apply(&mut self, update: WatchUpdate<(ObjectKey, Pod)>) -> bool {
        match update {
            WatchUpdate::Applied((key, pod)) => return self.addresses.update(key, Some(pod)),
            WatchUpdate::Deleted(key) => return self.addresses.update(key, None),
            WatchUpdate::Synced => self.is_listed = true,
            WatchUpdate::Forbidden => self.is_forbidden = true,
        }
        true
    }
}

/// The fields in use of `spec` and `status`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Fields {
    node_name: String,
    host_network: bool,
    phase: String,
    #[serde(rename = "podIPs")]
    pod_ips: Vec<PodIp>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct PodIp {
    ip: String,
}

fn convert_pod(pod: PartialObject<core::Pod, Fields>) -> Option<(ObjectKey, Pod)> {
    // A pod that has ended keeps its addresses in its status, while others get them.
    let has_ended = matches!(pod.status.phase.as_str(), "Succeeded" | "Failed");
    // The ports of a node's address belong to many programs.
    if has_ended || pod.spec.host_network {
        return None;
    }
    let ips = pod.status.pod_ips.iter().flat_map(|entry| entry.ip.parse()).collect();
    Some((object_key(&pod.metadata), Pod { node: NodeName(pod.spec.node_name), ips }))
}

/// The inputs and outputs of the task.
pub(super) struct PodWatch {
    pub(super) client: Client,
    /// That of all Services, if there is only one.
    pub(super) namespace: Option<String>,
    pub(super) pods_tx: watch::Sender<KnownPods>,
}

impl PodWatch {
    /// Begins when a controller first runs here while the feature is on; never returns.
    pub(super) async fn run(
        self,
        mut plan_rx: watch::Receiver<LostNodesPlan>,
        mut off_rx: watch::Receiver<Option<OffReason>>,
    ) {
        let has_controller = |plan: &LostNodesPlan| !plan.controllers.local_endpoints.is_empty();
        if plan_rx.wait_for(has_controller).await.is_ok()
            && off_rx.wait_for(Option::is_none).await.is_ok()
        {
            self.watch().await;
        }
        std::future::pending().await
    }

    async fn watch(self) {
        let api = match &self.namespace {
            Some(namespace) => Api::namespaced(self.client, namespace),
            None => Api::all(self.client),
        };
        let is_open_tx = self.pods_tx.borrow().is_open.clone();
        let (updates_tx, mut updates_rx) = mpsc::channel(1);
        let apply = async {
            while let Some(update) = updates_rx.recv().await {
                self.pods_tx.send_if_modified(|known| known.apply(update));
            }
        };
        let all = watcher::Config::default();
        tokio::join!(
            watch_and_report_gaps(api, all, convert_pod, Some, updates_tx, is_open_tx),
            apply
        );
    }
}
