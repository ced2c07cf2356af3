//! Reads the objects that only egress needs: the Pods on this node, and the networks in Nodes and ServiceCIDRs.

use crate::egress::PlanReceiver;
use crate::k8s::partial_object::PartialObject;
use announcer_core::egress::networks::FoundNetworks;
use announcer_core::egress::plan::EgressPlan;
use announcer_core::egress::pods::{LocalPod, LocalPods};
use ipnet::IpNet;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::networking::v1::ServiceCIDR;
use kube::api::ListParams;
use kube::runtime::watcher;
use kube::{Api, Client, Resource};
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use shared::convert::object_key;
use shared::kube_client::REQUEST_TIMEOUT;
use shared::retry::RequestBackoff;
use shared::tasks::send_if_changed;
use shared::watch::{ObjectList, WatchUpdate, watch_objects};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use types::kubernetes::{NodeName, ObjectKey};

/// Interval of the lists of objects that cannot be watched, or not even listed.
const LIST_INTERVAL: Duration = Duration::from_secs(10);
/// Time after which a watch that was forbidden is tried again.
const WATCH_RETRY_DELAY: Duration = Duration::from_secs(600);

/// What the objects say.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Objects {
    /// `None` if the role does not allow listing them.
    pub(super) pods: Option<Arc<LocalPods>>,
    pub(super) networks: FoundNetworks,
}

/// The fields in use of `spec` and `status`, of all three kinds.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Fields {
    host_network: bool,
    phase: String,
    #[serde(rename = "podIPs")]
    pod_ips: Vec<Address>,
    addresses: Vec<Address>,
    #[serde(alias = "podCIDRs")]
    cidrs: Vec<String>,
    #[serde(alias = "initContainerStatuses")]
    init_containers: Vec<InitContainer>,
}

/// An init container, or its status.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct InitContainer {
    name: String,
    command: Vec<String>,
    args: Vec<String>,
    state: BTreeMap<String, IgnoredAny>,
}

impl InitContainer {
    /// Returns whether it looks like that of the guide.
    fn asks_for_egress(&self) -> bool {
        let mut words =
            self.command.iter().chain(&self.args).flat_map(|text| text.split([' ', '"', '\'']));
        words.any(|word| word.starts_with("http://") && word.ends_with("/egress"))
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Address {
    #[serde(alias = "address")]
    ip: String,
}

fn parse_addresses(list: &[Address]) -> Vec<IpAddr> {
    list.iter().flat_map(|address| address.ip.parse()).collect()
}

fn waits_for_egress(spec: &Fields, status: &Fields) -> bool {
    let Some(asking) = spec.init_containers.iter().find(|container| container.asks_for_egress())
    else {
        return false;
    };
    let mut statuses = status.init_containers.iter();
    status.phase == "Pending"
        && statuses.any(|one| one.name == asking.name && one.state.contains_key("running"))
}

fn convert_pod(pod: PartialObject<Pod, Fields>) -> Option<LocalPod> {
    // A pod that has ended keeps its addresses in its status, while others get them.
    let has_ended = matches!(pod.status.phase.as_str(), "Succeeded" | "Failed");
    let is_waiting = waits_for_egress(&pod.spec, &pod.status);
    let (name, uid) = (pod.metadata.name?, pod.metadata.uid?);
    let ips = parse_addresses(&pod.status.pod_ips);
    (!pod.spec.host_network && !has_ended).then_some(LocalPod { name, uid, ips, is_waiting })
}

fn convert_networks<K>(object: PartialObject<K, Fields>) -> Option<(Vec<IpNet>, Vec<IpAddr>)> {
    let networks = object.spec.cidrs.into_iter().flat_map(|text| text.parse());
    Some((networks.collect(), parse_addresses(&object.status.addresses)))
}

/// What is known of the objects of one kind.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Listed<T> {
    NotYet,
    /// The role does not allow it, or the cluster has no such kind.
    Unavailable,
    Known(BTreeMap<ObjectKey, T>),
}

impl<T: PartialEq> Listed<T> {
    fn apply(&mut self, update: WatchUpdate<(ObjectKey, T)>) -> bool {
        let Self::Known(all) = self else { return false };
        apply_update(all, update)
    }

    fn values(&self) -> impl Iterator<Item = &T> + Clone {
        let known = if let Self::Known(all) = self { Some(all) } else { None };
        known.into_iter().flat_map(BTreeMap::values)
    }
}

/// Reader of these objects.
pub(super) struct ObjectReader {
    pub(super) client: Client,
    pub(super) node: NodeName,
    /// That of all Services, if there is only one.
    pub(super) namespace: Option<String>,
}

impl ObjectReader {
    /// Reports the objects while the plan has a Service; never returns.
    pub(super) async fn run(
        self,
        mut plan_rx: PlanReceiver,
        objects_tx: watch::Sender<Option<Objects>>,
    ) {
        let has_services = |wanted| {
            move |plan: &Option<Arc<EgressPlan>>| {
                plan.as_ref().is_some_and(|plan| plan.services.is_empty() != wanted)
            }
        };
        while plan_rx.wait_for(has_services(true)).await.is_ok() {
            let reading = self.read(plan_rx.clone(), &objects_tx);
            tokio::select! {
                () = reading => {}
                _ = async { plan_rx.wait_for(has_services(false)).await.is_ok() } => {}
            }
            objects_tx.send_replace(None);
        }
        std::future::pending().await
    }

    async fn read(&self, mut plan_rx: PlanReceiver, objects_tx: &watch::Sender<Option<Objects>>) {
        let client = || self.client.clone();
        let (pods_tx, mut pods_rx) = watch::channel(Listed::NotYet);
        let (nodes_tx, mut nodes_rx) = watch::channel(Listed::NotYet);
        let (services_tx, mut services_rx) = watch::channel(Listed::NotYet);
        let (endpoints_tx, endpoints_rx) = watch::channel(BTreeSet::new());
        let pods = match &self.namespace {
            Some(namespace) => Api::namespaced(client(), namespace),
            None => Api::all(client()),
        };
        let on_node = Some(format!("spec.nodeName={}", self.node));
        let report = async {
            loop {
                tokio::select! {
                    _ = pods_rx.changed() => {}
                    _ = nodes_rx.changed() => {}
                    _ = services_rx.changed() => {}
                    Ok(()) = plan_rx.changed() => {
                        let plan = plan_rx.borrow().clone().unwrap_or_default();
                        let local = plan.services.values().flat_map(|service| &service.local);
                        send_if_changed(&endpoints_tx, local.copied().collect());
                        continue;
                    }
                }
                send_if_changed(
                    objects_tx,
                    join(&self.node, &pods_rx.borrow(), &nodes_rx.borrow(), &services_rx.borrow()),
                );
            }
        };
        tokio::join!(
            follow(pods, on_node, convert_pod, pods_tx, Some(endpoints_rx)),
            follow(Api::all(client()), None, convert_networks::<Node>, nodes_tx, None),
            follow(Api::all(client()), None, convert_networks::<ServiceCIDR>, services_tx, None),
            report,
        );
    }
}

type ListedNetworks = Listed<(Vec<IpNet>, Vec<IpAddr>)>;

fn join(
    node: &NodeName,
    pods: &Listed<LocalPod>,
    nodes: &ListedNetworks,
    services: &ListedNetworks,
) -> Option<Objects> {
    let networks =
        |all: &ListedNetworks| all.values().flat_map(|(networks, _)| networks).copied().collect();
    let pods = match pods {
        _ if *nodes == Listed::NotYet || *services == Listed::NotYet => return None,
        Listed::NotYet => return None,
        Listed::Unavailable => None,
        Listed::Known(all) => Some(Arc::new(all.clone())),
    };
    let mut own_pods = Vec::new();
    if let Listed::Known(all) = nodes
        && let Some((_, (cidrs, _))) = all.iter().find(|(key, _)| *key.name == *node.0)
    {
        own_pods.extend_from_slice(cidrs);
    }
    let addresses = nodes.values().flat_map(|(_, addresses)| addresses).copied().collect();
    let networks = FoundNetworks {
        pods: networks(nodes),
        own_pods,
        services: networks(services),
        nodes: addresses,
    };
    Some(Objects { pods, networks })
}

/// Keeps `listed_tx` up to date; never returns. The role of the original kube-vip allows listing Pods and not watching them: then they
/// are listed at intervals, and when `wanted_rx` has other addresses.
async fn follow<K, T>(
    api: Api<K>,
    field_selector: Option<String>,
    convert: fn(K) -> Option<T>,
    listed_tx: watch::Sender<Listed<T>>,
    mut wanted_rx: Option<watch::Receiver<BTreeSet<IpAddr>>>,
) where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
    T: PartialEq + Send,
{
    let (mut backoff, mut watch_at) = (RequestBackoff::new(), Instant::now());
    let params = ListParams { field_selector: field_selector.clone(), ..ListParams::default() };
    loop {
        match list(ObjectList::new(api.clone(), params.clone()), convert).await {
            Ok(all) => send_if_changed(&listed_tx, Listed::Known(all)),
            Err(Some(status)) if matches!(status.code, 403 | 404) => {
                // What is known stays: an API server that starts also refuses requests for a moment.
                if *listed_tx.borrow() == Listed::NotYet {
                    listed_tx.send_replace(Listed::Unavailable);
                }
                sleep(backoff.delay_after(None).min(LIST_INTERVAL)).await;
                watch_at = Instant::now();
                continue;
            }
            Err(status) => {
                sleep(backoff.delay_after(status.as_deref())).await;
                continue;
            }
        }
        backoff = RequestBackoff::new();
        if Instant::now() >= watch_at {
            let selector =
                watcher::Config { field_selector: field_selector.clone(), ..Default::default() };
            watch_until_forbidden(api.clone(), selector, convert, &listed_tx).await;
            watch_at = Instant::now() + WATCH_RETRY_DELAY;
            continue;
        }
        match &mut wanted_rx {
            Some(wanted_rx) => drop(timeout(LIST_INTERVAL, wanted_rx.changed()).await),
            None => sleep(LIST_INTERVAL).await,
        }
    }
}

/// Returns all objects, or the response of the API server if there was one.
async fn list<K: Resource + Clone + DeserializeOwned, T>(
    mut list: ObjectList<K>,
    convert: fn(K) -> Option<T>,
) -> Result<BTreeMap<ObjectKey, T>, Option<Box<kube::core::Status>>> {
    let mut all = BTreeMap::new();
    loop {
        match timeout(REQUEST_TIMEOUT, list.next()).await {
            Ok(Ok(Some(object))) => {
                all.extend(Some(object_key(object.meta())).zip(convert(object)))
            }
            Ok(Ok(None)) => return Ok(all),
            Ok(Err(kube::Error::Api(status))) => return Err(Some(status)),
            Ok(Err(_)) | Err(_) => return Err(None),
        }
    }
}

async fn watch_until_forbidden<K, T>(
    api: Api<K>,
    selector: watcher::Config,
    convert: fn(K) -> Option<T>,
    listed_tx: &watch::Sender<Listed<T>>,
) where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
    T: PartialEq + Send,
{
    let (updates_tx, mut updates_rx) = mpsc::channel(1);
    let with_key = |object: K| Some(object_key(object.meta())).zip(convert(object));
    let apply = async {
        // The watch lists again, and does not know what was deleted between the two lists.
        let mut first_list = Some(BTreeMap::new());
        while let Some(update) = updates_rx.recv().await {
            match (update, &mut first_list) {
                (WatchUpdate::Forbidden, _) => return,
                (WatchUpdate::Synced, list) => {
                    list.take()
                        .into_iter()
                        .for_each(|all| send_if_changed(listed_tx, Listed::Known(all)));
                }
                (update, Some(all)) => _ = apply_update(all, update),
                (update, None) => _ = listed_tx.send_if_modified(|listed| listed.apply(update)),
            }
        }
    };
    tokio::select! {
        () = watch_objects(api, selector, with_key, Some, updates_tx) => {}
        () = apply => {}
    }
}

/// Returns whether `all` has changed.
fn apply_update<T: PartialEq>(
    all: &mut BTreeMap<ObjectKey, T>,
    update: WatchUpdate<(ObjectKey, T)>,
) -> bool {
    match update {
        WatchUpdate::Applied((key, value)) if all.get(&key) != Some(&value) => {
            all.insert(key, value);
            true
        }
        WatchUpdate::Deleted(key) => all.remove(&key).is_some(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[test]
    fn pod_waits_while_the_init_container_of_the_guide_runs() {
        let guide = r#"until wget -qO- "http://$HOST_IP:2112/egress" | grep -qF "$POD_UID"; do sleep 1; done"#;
        for (script, state, waits) in [
            (guide, "running", true),
            (guide, "terminated", false),
            ("/bin/egress", "running", false),
        ] {
            let spec =
                json!({"initContainers": [{"name": "wait", "command": ["sh", "-c", script]}]});
            let status = json!({"phase": "Pending", "initContainerStatuses": [{"name": "wait", "state": {state: {}}}]});
            let spec: Fields = from_value(spec).unwrap();
            let status: Fields = from_value(status).unwrap();
            assert_eq!(waits_for_egress(&spec, &status), waits, "{script} {state}");
        }
    }
}
