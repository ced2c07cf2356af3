//! Watches for changes of the cluster and of this node, and sends them as events.

use crate::config::DaemonConfig;
use crate::k8s::cluster_id;
use crate::k8s::cluster_id::ClusterIdTask;
use crate::k8s::nodes::{NodeScope, watch_nodes};
use announcer_core::node_bgp_peers::{NodePeers, read};
use announcer_core::state::Event;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::runtime::watcher;
use kube::{Api, Client};
use shared::convert;
use shared::convert::NodeObject;
use shared::convert::service_without_managed_fields::ServiceObject;
use shared::kube_client::connector::ApiServers;
use shared::tasks::AbortOnDrop;
use shared::watch::{WatchUpdate, watch_objects};
use tokio::sync::mpsc;
use types::kubernetes::NodeName;

// Watches Services, EndpointSlices and Nodes.

/// Starts the watches that the controller needs. Services and EndpointSlices are those of the configured namespace, or
/// of all. If only the control plane is announced, the watch is just for the addresses of the API servers.
#[must_use]
pub fn watch_cluster(
    client: &Client,
    options: &DaemonConfig,
    nodes: NodeScope,
    servers: Option<ApiServers>,
    cluster_id: ClusterIdTask,
    events_tx: &mpsc::Sender<Event>,
) -> Vec<AbortOnDrop<()>> {
    let namespace = options.services_namespace.clone();
    let (client, events_tx) = (|| client.clone(), || events_tx.clone());
    if !options.config.services {
        let api_server_watch =
            servers.map(|servers| watch_api_server_endpoints(client(), servers, events_tx()));
        return api_server_watch.map(AbortOnDrop::spawn).into_iter().collect();
    }
    vec![
        AbortOnDrop::spawn(watch_services(client(), namespace.clone(), cluster_id, events_tx())),
        AbortOnDrop::spawn(watch_endpoint_slices(client(), namespace, servers, events_tx())),
        AbortOnDrop::spawn(watch_nodes(client(), nodes, events_tx())),
    ]
}

/// Watches Services of type LoadBalancer, in `namespace` or in all, once the cluster is identified. The API server
/// filters them; one that changes its type is reported as deleted, and so released.
async fn watch_services(
    client: Client,
    namespace: Option<String>,
    cluster_id: ClusterIdTask,
    events_tx: mpsc::Sender<Event>,
) {
    let state_rx = cluster_id.state();
    let load_balancer_services = async {
        cluster_id::wait_until_known(state_rx).await;
        watch_load_balancer_services(client, namespace, events_tx.clone()).await;
    };
    tokio::join!(cluster_id.run(events_tx.clone()), load_balancer_services);
}

async fn watch_load_balancer_services(
    client: Client,
    namespace: Option<String>,
    events_tx: mpsc::Sender<Event>,
) {
    let api: Api<ServiceObject> = match &namespace {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    };
    let selector = watcher::Config::default().fields("spec.type=LoadBalancer");
    let to_event = |observed| match observed {
        WatchUpdate::Applied(service) => Some(Event::ServiceUpdated(service)),
        WatchUpdate::Deleted(key) => Some(Event::ServiceDeleted(key)),
        WatchUpdate::Synced => Some(Event::ServicesSynced),
        WatchUpdate::Forbidden => None,
    };
    watch_objects(
        api,
        selector,
        |object| Some(convert::convert_service(object)),
        to_event,
        events_tx,
    )
    .await;
}

/// Watches EndpointSlices of Services that have a cluster IP, in `namespace` or in all. Those of the Service
/// `default/kubernetes` also update the API server addresses in `servers`.
async fn watch_endpoint_slices(
    client: Client,
    namespace: Option<String>,
    servers: Option<ApiServers>,
    events_tx: mpsc::Sender<Event>,
) {
    let unwatched_servers =
        servers.clone().filter(|_| namespace.as_deref().is_some_and(|it| it != "default"));
    let api_server_endpoints = async {
        if let Some(servers) = unwatched_servers {
            watch_api_server_endpoints(client.clone(), servers, events_tx.clone()).await;
        }
    };
    let api: Api<EndpointSlice> = match &namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    // A headless Service cannot be of type LoadBalancer.
    let selector = watcher::Config::default()
        .labels("kubernetes.io/service-name,!service.kubernetes.io/headless");
    let to_event = |observed| match observed {
        WatchUpdate::Applied(slice) => Some(Event::EndpointSliceUpdated(slice)),
        WatchUpdate::Deleted(key) => Some(Event::EndpointSliceDeleted(key)),
        WatchUpdate::Synced => Some(Event::EndpointSlicesSynced),
        WatchUpdate::Forbidden => Some(Event::EndpointSlicesForbidden),
    };
    let trim = move |object| {
        if let (Some(servers), Some(own)) = (&servers, convert::api_server_addresses(&object)) {
            servers.set(own);
        }
        convert::convert_endpoint_slice(object)
    };
    tokio::join!(
        watch_objects(api, selector, trim, to_event, events_tx.clone()),
        api_server_endpoints
    );
}

/// Watches the EndpointSlices of the Service `default/kubernetes`, if the main watch does not cover its namespace.
async fn watch_api_server_endpoints(
    client: Client,
    servers: ApiServers,
    events_tx: mpsc::Sender<Event>,
) {
    let api: Api<EndpointSlice> = Api::namespaced(client, "default");
    let selector = watcher::Config::default().labels("kubernetes.io/service-name=kubernetes");
    let trim = move |object| {
        if let Some(own) = convert::api_server_addresses(&object) {
            servers.set(own);
        }
        convert::convert_endpoint_slice(object)
    };
    watch_objects(api, selector, trim, |_| None, events_tx).await;
}

// Watches the annotations of this Node that configure BGP peers.

/// Sends the BGP peers in those annotations of `node` whose names begin with `prefix` to `events_tx`, whenever the Node
/// changes.
pub async fn watch_bgp_peers(
    client: Client,
    node: NodeName,
    prefix: String,
    events_tx: mpsc::Sender<Event>,
) {
    let api: Api<NodeObject> = Api::all(client);
    let selector = watcher::Config::default().fields(&format!("metadata.name={node}"));
    let parse =
        |object: NodeObject| Some(read(&prefix, &object.metadata.annotations.unwrap_or_default()));
    watch_objects(api, selector, parse, |observed| bgp_peers_event(observed, &node), events_tx)
        .await;
}

fn bgp_peers_event(
    observed: WatchUpdate<Result<NodePeers, String>>,
    node: &NodeName,
) -> Option<Event> {
    match observed {
        WatchUpdate::Applied(Ok(annotated)) => Some(Event::NodePeersRead(annotated)),
        WatchUpdate::Applied(Err(reason)) => Some(Event::NodePeersUnavailable(reason)),
        WatchUpdate::Deleted(_) => {
            Some(Event::NodePeersUnavailable(format!("there is no Node {node}")))
        }
        WatchUpdate::Forbidden => Some(Event::NodePeersUnavailable(
            "the role does not allow listing and watching nodes".to_owned(),
        )),
        WatchUpdate::Synced => None,
    }
}

#[cfg(test)]
mod tests;
