//! Watches for changes of the cluster and of this node, and sends them as events.

use crate::config::DaemonConfig;
use crate::k8s::cluster_id::{self, ClusterIdTask};
use crate::k8s::pools::{SeenServices, watch_pools};
use crate::k8s::view::ViewState;
use announcer_core::bgp::node_peers::read;
use announcer_core::model::bgp_peer::NodePeers;
use announcer_core::model::external_ports::ExternalPorts;
use announcer_core::model::reserved_addresses::ReservedAddressEvent;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::features::FeatureEvent;
use announcer_core::planner::state::Event;
use futures::FutureExt;
use futures::future::BoxFuture;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::runtime::watcher;
use kube::{Api, Client, ResourceExt};
use shared::convert::lost_nodes::{HEADLESS_LABEL, allows_redirects};
use shared::convert::service_without_managed_fields::ServiceObject;
use shared::convert::{self, NodeObject};
use shared::kube_client::KubeConnection;
use shared::kube_client::connector::ApiServers;
use shared::watch::endpoint_slices::SliceWatch;
use shared::watch::{WatchUpdate, watch_and_report_gaps, watch_objects};
use std::net::{IpAddr, SocketAddr};
use tokio::sync::{mpsc, watch};
use types::kubernetes::{NodeName, Service};
use types::labels::Labels;

/// Where the watches report.
#[derive(Debug, Clone)]
pub struct WatchOutputs {
    /// To the planner.
    pub events_tx: mpsc::Sender<Event>,
    /// How current Services and EndpointSlices are.
    pub view: ViewState,
}

/// What is read of Services and their EndpointSlices.
#[derive(Debug, Clone)]
struct ServiceScope {
    /// `None`: all.
    namespace: Option<String>,
    /// Only the selectors of pools read labels. Without tenants or followed classes they would cost memory on every node for nothing.
    needs_labels: bool,
    /// Ingress controllers are named, so Services of all types count.
    needs_backends: bool,
}

/// What is kept of a Service of any type.
struct WatchedService {
    service: Service,
    cluster_ips: Box<[IpAddr]>,
    allows_redirects: bool,
}

/// Returns the watches that the controller needs, with their names. Services and EndpointSlices are those of the configured
/// namespace, or of all. If only the control plane is announced, the watch is just for the addresses of the API servers.
#[must_use]
pub fn cluster_watches(
    connection: &KubeConnection,
    config: &DaemonConfig,
    node_watch: BoxFuture<'static, ()>,
    cluster_id: ClusterIdTask,
    outputs: WatchOutputs,
) -> Vec<(&'static str, BoxFuture<'static, ()>)> {
    let servers = connection.servers.clone();
    let (client, events_tx) = (|| connection.client.clone(), || outputs.events_tx.clone());
    if !config.planner.services {
        let watch =
            |servers| watch_api_server_endpoints(client(), Some(servers), events_tx()).boxed();
        return servers.map(|servers| ("API server watch", watch(servers))).into_iter().collect();
    }
    let checks_pools =
        config.planner.tenant_pools.is_some() || !config.planner.followed_classes.is_empty();
    let (seen_tx, seen_rx) = watch::channel(SeenServices::default());
    let scope = ServiceScope {
        namespace: config.services_namespace.clone(),
        needs_labels: checks_pools,
        needs_backends: !config.planner.ingress_controllers.is_empty(),
    };
    let services = watch_services(client(), scope.clone(), seen_tx, cluster_id, outputs.clone());
    let slices = watch_endpoint_slices(client(), scope, servers, outputs.clone());
    let mut watches = vec![
        ("Service watch", services.boxed()),
        ("EndpointSlice watch", slices.boxed()),
        ("Node watch", node_watch),
    ];
    let key = config.planner.pools_config_map.clone();
    let pools = watch_pools(client(), key, checks_pools, seen_rx, events_tx());
    watches.push(("ConfigMap watch", pools.boxed()));
    watches
}

/// Watches the Services of `scope`, once the cluster is identified. Of those of another type than LoadBalancer little counts.
async fn watch_services(
    client: Client,
    scope: ServiceScope,
    seen_tx: watch::Sender<SeenServices>,
    cluster_id: ClusterIdTask,
    outputs: WatchOutputs,
) {
    let state_rx = cluster_id.subscribe();
    let identify = cluster_id.run(outputs.events_tx.clone());
    let load_balancer_services = async {
        cluster_id::wait_until_known(state_rx).await;
        watch_load_balancer_services(client, scope, seen_tx, outputs).await;
    };
    tokio::join!(identify, load_balancer_services);
}

async fn watch_load_balancer_services(
    client: Client,
    scope: ServiceScope,
    seen_tx: watch::Sender<SeenServices>,
    outputs: WatchOutputs,
) {
    let WatchOutputs { events_tx, view } = outputs;
    let api: Api<ServiceObject> = match &scope.namespace {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    };
    let to_events = |observed: WatchUpdate<WatchedService>| {
        view.confirm();
        let mut external_ports = ExternalPorts::default();
        let (key, ips, allows_redirects, event) = match observed {
            WatchUpdate::Applied(WatchedService { service, cluster_ips, allows_redirects }) => {
                if service.pool_mark().is_some() {
                    seen_tx.send_modify(|seen| seen.has_mark = true);
                }
                external_ports = ExternalPorts::of(&service, !cluster_ips.is_empty());
                let key = service.key.clone();
                (key, cluster_ips, allows_redirects, ClusterEvent::for_service(service))
            }
            WatchUpdate::Deleted(key) => {
                (key.clone(), Box::default(), false, ClusterEvent::ServiceDeleted(key))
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
        let reserved = ReservedAddressEvent::ClusterIpsChanged(key.clone(), ips);
        let mut events = vec![
            Event::Cluster(ClusterEvent::Reserved(reserved)),
            Event::Cluster(ClusterEvent::ExternalPortsChanged(key.clone(), external_ports)),
            Event::Cluster(event),
        ];
        if scope.needs_backends {
            events.push(Event::Feature(FeatureEvent::Backend(key, allows_redirects)));
        }
        events
    };
    let trim = |object| {
        let cluster_ips = convert::cluster_ips(&object);
        let allows_redirects = allows_redirects(&object);
        let mut service = convert::convert_service(object);
        if !scope.needs_labels {
            service.options.labels = Labels::default();
        }
        Some(WatchedService { service, cluster_ips, allows_redirects })
    };
    let is_open_tx = view.services_open.clone();
    watch_and_report_gaps(api, watcher::Config::default(), trim, to_events, events_tx, is_open_tx)
        .await;
}

/// Watches the EndpointSlices of `scope`. Those of the Service `default/kubernetes` also update the API server addresses in
/// `servers`.
async fn watch_endpoint_slices(
    client: Client,
    scope: ServiceScope,
    servers: Option<ApiServers>,
    outputs: WatchOutputs,
) {
    let WatchOutputs { events_tx, view } = outputs;
    let api_server_endpoints = async {
        if scope.namespace.as_deref().is_some_and(|namespace| namespace != "default") {
            watch_api_server_endpoints(client.clone(), servers.clone(), events_tx.clone()).await;
        }
    };
    // A headless Service cannot be of type LoadBalancer, but it keeps its pods from being redirected.
    let mut slices = watcher::Config::default().labels("kubernetes.io/service-name");
    let mut endpoints = watcher::Config::default();
    if !scope.needs_backends {
        slices = slices.labels(&format!("kubernetes.io/service-name,!{HEADLESS_LABEL}"));
        endpoints = endpoints.labels(&format!("!{HEADLESS_LABEL}"));
    }
    let mut watch = SliceWatch::new(client.clone(), scope.namespace.clone(), slices, endpoints);
    watch.is_open_tx = view.slices_open.clone();
    let reads_endpoints_rx = watch.reads_endpoints_tx.subscribe();
    let to_events = |observed| {
        view.confirm();
        let (event, addresses) = match observed {
            WatchUpdate::Applied((slice, addresses)) => {
                (ClusterEvent::EndpointSliceUpdated(slice), addresses)
            }
            WatchUpdate::Deleted(key) => (ClusterEvent::EndpointSliceDeleted(key), None),
            WatchUpdate::Synced if *reads_endpoints_rx.borrow() => {
                (ClusterEvent::EndpointsSynced, None)
            }
            WatchUpdate::Synced => (ClusterEvent::EndpointSlicesSynced, None),
            WatchUpdate::Forbidden => (ClusterEvent::EndpointSlicesForbidden, None),
        };
        [Event::Cluster(event)].into_iter().chain(report_api_servers(addresses, servers.as_ref()))
    };
    let trim = |object: EndpointSlice| {
        let addresses = convert::api_server_addresses(&object);
        let is_headless = object.labels().contains_key(HEADLESS_LABEL);
        let mut slice = convert::convert_endpoint_slice(object)?;
        // kube-proxy ignores headless slices, so they must not count for a load balancer. File the slice
        // under a name that no Service can have.
        if is_headless {
            slice.service.name = format!("{} (headless)", slice.service.name).into();
        }
        Some((slice, addresses))
    };
    tokio::join!(watch.run(trim, to_events, events_tx.clone()), api_server_endpoints);
}

/// Watches the EndpointSlices of the Service `default/kubernetes`, if the main watch does not cover its namespace.
async fn watch_api_server_endpoints(
    client: Client,
    servers: Option<ApiServers>,
    events_tx: mpsc::Sender<Event>,
) {
    let to_event = |observed| match observed {
        WatchUpdate::Applied(addresses) => report_api_servers(Some(addresses), servers.as_ref()),
        _ => None,
    };
    let watch = SliceWatch::of_api_servers(client);
    watch.run(|object| convert::api_server_addresses(&object), to_event, events_tx).await;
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
