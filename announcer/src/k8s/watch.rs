//! Watches for changes of the cluster and of this node, and sends them as events.

use crate::config::DaemonConfig;
use crate::k8s::cluster_id::{self, ClusterIdTask};
use crate::k8s::nodes::{NodeNeeds, watch_nodes};
use crate::k8s::pools::{SeenServices, watch_pools};
use crate::k8s::unwatched_addresses::UnwatchedAddresses;
use announcer_core::bgp::node_peers::read;
use announcer_core::model::bgp_peer::NodePeers;
use announcer_core::model::reserved_addresses::ReservedAddressEvent;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use futures::FutureExt;
use futures::future::BoxFuture;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::runtime::watcher;
use kube::{Api, Client};
use shared::convert::service_without_managed_fields::ServiceObject;
use shared::convert::{self, NodeObject};
use shared::kube_client::KubeConnection;
use shared::kube_client::connector::ApiServers;
use shared::watch::{WatchUpdate, watch_objects};
use std::net::{IpAddr, SocketAddr};
use tokio::sync::{mpsc, watch};
use types::kubernetes::{NodeName, Service};
use types::labels::Labels;

/// Returns the watches that the controller needs, with their names. Services and EndpointSlices are those of the configured
/// namespace, or of all. If only the control plane is announced, the watch is just for the addresses of the API servers.
#[must_use]
pub fn cluster_watches(
    connection: &KubeConnection,
    config: &DaemonConfig,
    nodes: NodeNeeds,
    unwatched: UnwatchedAddresses,
    cluster_id: ClusterIdTask,
    events_tx: &mpsc::Sender<Event>,
) -> Vec<(&'static str, BoxFuture<'static, ()>)> {
    let (namespace, servers) = (config.services_namespace.clone(), connection.servers.clone());
    let (client, events_tx) = (|| connection.client.clone(), || events_tx.clone());
    if !config.planner.services {
        let watch =
            |servers| watch_api_server_endpoints(client(), Some(servers), events_tx()).boxed();
        return servers.map(|servers| ("API server watch", watch(servers))).into_iter().collect();
    }
    let isolates_tenants = config.planner.tenant_pools.is_some();
    let (seen_tx, seen_rx) = watch::channel(SeenServices::default());
    let mut watches = vec![
        (
            "Service watch",
            watch_services(
                client(),
                namespace.clone(),
                isolates_tenants,
                seen_tx,
                cluster_id,
                events_tx(),
            )
            .boxed(),
        ),
        (
            "EndpointSlice watch",
            watch_endpoint_slices(client(), namespace, servers, events_tx()).boxed(),
        ),
        ("Node watch", watch_nodes(nodes, unwatched, events_tx()).boxed()),
    ];
    let key = config.planner.pools_config_map.clone();
    let pools = watch_pools(client(), key, isolates_tenants, seen_rx, events_tx());
    watches.push(("ConfigMap watch", pools.boxed()));
    watches
}

/// Watches Services, in `namespace` or in all, once the cluster is identified. Of those of another type than LoadBalancer only
/// the cluster IPs count.
async fn watch_services(
    client: Client,
    namespace: Option<String>,
    needs_labels: bool,
    seen_tx: watch::Sender<SeenServices>,
    cluster_id: ClusterIdTask,
    events_tx: mpsc::Sender<Event>,
) {
    let state_rx = cluster_id.subscribe();
    let load_balancer_services = async {
        cluster_id::wait_until_known(state_rx).await;
        watch_load_balancer_services(client, namespace, needs_labels, seen_tx, events_tx.clone())
            .await;
    };
    tokio::join!(cluster_id.run(events_tx.clone()), load_balancer_services);
}

async fn watch_load_balancer_services(
    client: Client,
    namespace: Option<String>,
    needs_labels: bool,
    seen_tx: watch::Sender<SeenServices>,
    events_tx: mpsc::Sender<Event>,
) {
    let api: Api<ServiceObject> = match &namespace {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    };
    let to_events = |observed: WatchUpdate<(Service, Box<[IpAddr]>)>| {
        let (key, ips, event) = match observed {
            WatchUpdate::Applied((service, ips)) => {
                if service.pool_mark().is_some() {
                    seen_tx.send_modify(|seen| seen.has_mark = true);
                }
                (service.key.clone(), ips, Event::Cluster(ClusterEvent::for_service(service)))
            }
            WatchUpdate::Deleted(key) => {
                (key.clone(), Box::default(), Event::Cluster(ClusterEvent::ServiceDeleted(key)))
            }
            WatchUpdate::Synced => {
                seen_tx.send_modify(|seen| seen.is_listed = true);
                return vec![
                    Event::Cluster(ClusterEvent::PoolsRequested),
                    Event::Cluster(ClusterEvent::ServicesSynced),
                ];
            }
            WatchUpdate::Forbidden => return Vec::new(),
        };
        vec![
            Event::Cluster(ClusterEvent::Reserved(ReservedAddressEvent::ClusterIpsChanged(
                key, ips,
            ))),
            event,
        ]
    };
    let trim = move |object| {
        let ips = convert::cluster_ips(&object);
        let mut service = convert::convert_service(object);
        // Only the selectors of pools read labels. Without tenants they would cost memory on every node for nothing.
        if !needs_labels {
            service.options.labels = Labels::default();
        }
        Some((service, ips))
    };
    watch_objects(api, watcher::Config::default(), trim, to_events, events_tx).await;
}

/// Watches EndpointSlices of Services that have a cluster IP, in `namespace` or in all. Those of the Service
/// `default/kubernetes` also update the API server addresses in `servers`.
async fn watch_endpoint_slices(
    client: Client,
    namespace: Option<String>,
    servers: Option<ApiServers>,
    events_tx: mpsc::Sender<Event>,
) {
    let api_server_endpoints = async {
        if namespace.as_deref().is_some_and(|namespace| namespace != "default") {
            watch_api_server_endpoints(client.clone(), servers.clone(), events_tx.clone()).await;
        }
    };
    let api: Api<EndpointSlice> = match &namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    // A headless Service cannot be of type LoadBalancer.
    let selector = watcher::Config::default()
        .labels("kubernetes.io/service-name,!service.kubernetes.io/headless");
    let to_events = |observed| match observed {
        WatchUpdate::Applied((slice, addresses)) => [
            Some(Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice))),
            report_api_servers(addresses, servers.as_ref()),
        ],
        WatchUpdate::Deleted(key) => {
            [Some(Event::Cluster(ClusterEvent::EndpointSliceDeleted(key))), None]
        }
        WatchUpdate::Synced => [Some(Event::Cluster(ClusterEvent::EndpointSlicesSynced)), None],
        WatchUpdate::Forbidden => {
            [Some(Event::Cluster(ClusterEvent::EndpointSlicesForbidden)), None]
        }
    };
    let trim = |object| {
        let addresses = convert::api_server_addresses(&object);
        Some((convert::convert_endpoint_slice(object)?, addresses))
    };
    tokio::join!(
        watch_objects(
            api,
            selector,
            trim,
            |change| to_events(change).into_iter().flatten(),
            events_tx.clone()
        ),
        api_server_endpoints
    );
}

/// Watches the EndpointSlices of the Service `default/kubernetes`, if the main watch does not cover its namespace.
async fn watch_api_server_endpoints(
    client: Client,
    servers: Option<ApiServers>,
    events_tx: mpsc::Sender<Event>,
) {
    let api: Api<EndpointSlice> = Api::namespaced(client, "default");
    let selector = watcher::Config::default().labels("kubernetes.io/service-name=kubernetes");
    let to_event = |observed| match observed {
        WatchUpdate::Applied(addresses) => report_api_servers(Some(addresses), servers.as_ref()),
        _ => None,
    };
    watch_objects(
        api,
        selector,
        |object| convert::api_server_addresses(&object),
        to_event,
        events_tx,
    )
    .await;
}

/// Tells the client the addresses of the API servers, and returns the event for the planner.
fn report_api_servers(
    addresses: Option<Vec<SocketAddr>>,
    servers: Option<&ApiServers>,
) -> Option<Event> {
    let addresses = addresses?;
    let event =
        Event::Cluster(ClusterEvent::Reserved(ReservedAddressEvent::ApiServerAddressesChanged(
            addresses.iter().map(SocketAddr::ip).collect(),
        )));
    servers.into_iter().for_each(|servers| servers.set(addresses.clone()));
    Some(event)
}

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
    let peers = match observed {
        WatchUpdate::Applied(peers) => peers,
        WatchUpdate::Deleted(_) => Err(format!("there is no Node {node}")),
        WatchUpdate::Forbidden => {
            Err("the role does not allow listing and watching nodes".to_owned())
        }
        WatchUpdate::Synced => return None,
    };
    Some(Event::Feature(FeatureEvent::BgpPeers(peers)))
}

#[cfg(test)]
mod tests;
