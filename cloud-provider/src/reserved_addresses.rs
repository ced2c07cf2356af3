//! Watches the addresses of nodes and of the control plane, which must not be assigned to Services.
//!
//! ```text
//!   nodes, EndpointSlices of default/kubernetes, plndr-cp-lock ----+--> Observation --> ReservedAddresses --> Event
//!   kubeadm-config --> Endpoint --> DNS lookup if it is a name ----+
//! ```

use futures::future::join_all;
use ipam::state::event::Event;
use ipam::state::free_addresses::Reserver;
use ipam::state::node_state::NodeInfo;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::runtime::watcher;
use kube::{Api, Client};
use shared::clock;
use shared::convert::reserved_addresses::{self, ControlPlaneEndpoint};
use shared::convert::{self, NodeObject};
use shared::resolver::{self, Resolve, SystemResolver};
use shared::watch::endpoint_slices::SliceWatch;
use shared::watch::{WatchUpdate, watch_objects};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use types::address::Vip;
use types::kubernetes::{NodeHealth, ObjectKey, ServicePort};
use types::log_once::LogOnce;

/// Capacity of the queue of observations; the watches block while it is full.
const OBSERVATION_QUEUE_LEN: usize = 64;

/// Label selector of the EndpointSlices in `default` with the addresses of the API servers.
pub(crate) const API_SERVERS_SELECTOR: &str = "kubernetes.io/service-name=kubernetes";
/// Field selector of kubeadm's ConfigMap in `kube-system`.
pub(crate) const KUBEADM_CONFIG_SELECTOR: &str = "metadata.name=kubeadm-config";

/// Watches all sources of reserved addresses. Sends [`Event::ReservedAddressesChanged`] for every change, and
/// [`Event::ReservedAddressesSynced`] once, when all sources that can be read have been listed. Ends when the receiver is
/// dropped.
pub async fn watch_reserved_addresses(
    client: Client,
    control_plane_leases: Vec<ObjectKey>,
    events_tx: mpsc::Sender<Event>,
) {
    let (observations_tx, observations_rx) = mpsc::channel(OBSERVATION_QUEUE_LEN);
    tokio::join!(
        watch_nodes(client.clone(), observations_tx.clone()),
        watch_api_servers(client.clone(), observations_tx.clone()),
        watch_control_plane_endpoint(client.clone(), observations_tx.clone()),
        watch_control_plane_vips(client, &control_plane_leases, observations_tx),
        forward_changes(observations_rx, events_tx),
    );
}

async fn watch_nodes(client: Client, observations_tx: mpsc::Sender<Observation>) {
    let api: Api<NodeObject> = Api::all(client);
    let mut reported = BTreeMap::new();
    let to_observations = |update: WatchUpdate<(String, NodeInfo)>| {
        let (name, node) = match update {
            WatchUpdate::Applied((name, node)) => (name, Some(node)),
            WatchUpdate::Deleted(key) => (key.name.to_string(), None),
            WatchUpdate::Synced => {
                return vec![Observation::NodesListed, Observation::Listed(Source::Nodes)];
            }
            WatchUpdate::Forbidden => return vec![Observation::Forbidden(Source::Nodes)],
        };
        // Each kubelet updates its Node every few minutes.
        let before = match &node {
            Some(node) => reported.insert(name.clone(), node.clone()),
            None => reported.remove(&name),
        };
        if before == node {
            return Vec::new();
        }
        let addresses = node.iter().flat_map(|node| node.addresses.iter().copied()).collect();
        let reserved =
            Observation::Addresses(Source::Nodes, Reserver::Node(name.clone()), addresses);
        vec![reserved, Observation::Node(name, node)]
    };
    let extract = |object| Some(node_info(object));
    watch_objects(api, watcher::Config::default(), extract, to_observations, observations_tx).await;
}

/// Returns the name of a Node, and what pools need of it.
pub(crate) fn node_info(object: NodeObject) -> (String, NodeInfo) {
    let listed = object.addresses("ExternalIP").chain(object.addresses("InternalIP"));
    let addresses = listed.flat_map(Vip::new).collect();
    let node = convert::convert_node(object);
    let is_ready = node.health != NodeHealth::FAILING;
    (node.name.0, NodeInfo { labels: node.labels, is_ready, addresses })
}

async fn watch_api_servers(client: Client, observations_tx: mpsc::Sender<Observation>) {
    let source = Source::ApiServers;
    let to_observations = |update: WatchUpdate<((Reserver, _), _)>| match update {
        WatchUpdate::Applied(((reserver, addresses), ports)) => vec![
            Observation::Ports(source, reserver.clone(), ports),
            Observation::Addresses(source, reserver, addresses),
        ],
        WatchUpdate::Deleted(key) => {
            let reserver = Reserver::ApiServers(key.name.to_string());
            vec![Observation::Addresses(source, reserver, BTreeSet::new())]
        }
        WatchUpdate::Synced => vec![Observation::Listed(source)],
        WatchUpdate::Forbidden => vec![Observation::Forbidden(source)],
    };
    let extract = |object: EndpointSlice| {
        let servers = convert::api_server_addresses(&object)?;
        let ports = servers.iter().map(|server| ServicePort::tcp(server.port())).collect();
        Some((api_server_addresses(object)?, ports))
    };
    SliceWatch::of_api_servers(client).run(extract, to_observations, observations_tx).await;
}

/// The addresses and the ports on a Lease of the control plane.
type LeaseRecord = (BTreeSet<Vip>, BTreeSet<ServicePort>);

/// Watches each of `leases`, and reports them as one source.
async fn watch_control_plane_vips(
    client: Client,
    leases: &[ObjectKey],
    observations_tx: mpsc::Sender<Observation>,
) {
    let (updates_tx, updates_rx) = mpsc::channel(1);
    let mut watches = Vec::new();
    for (index, key) in leases.iter().enumerate() {
        let api: Api<Lease> = Api::namespaced(client.clone(), &key.namespace);
        let selected = watcher::Config::default().fields(&format!("metadata.name={}", key.name));
        let extract = |object: Lease| {
            Some((
                reserved_addresses::control_plane_vips(&object),
                reserved_addresses::control_plane_ports(&object),
            ))
        };
        let to_event = move |update| Some((index, update));
        watches.push(watch_objects(api, selected, extract, to_event, updates_tx.clone()));
    }
    tokio::join!(join_all(watches), merge_leases(leases.len(), updates_rx, observations_tx));
}

/// Joins the updates of `count` Leases, each with its index. They count as listed when the last one is, or may not be read.
async fn merge_leases(
    count: usize,
    mut updates_rx: mpsc::Receiver<(usize, WatchUpdate<LeaseRecord>)>,
    observations_tx: mpsc::Sender<Observation>,
) {
    let source = Source::ControlPlaneVip;
    let (mut by_lease, mut listed) = (BTreeMap::new(), BTreeMap::new());
    while let Some((index, update)) = updates_rx.recv().await {
        let observation = match update {
            WatchUpdate::Synced | WatchUpdate::Forbidden => {
                listed.insert(index, update == WatchUpdate::Synced);
                match listed.values().all(|is_readable| *is_readable) {
                    _ if listed.len() < count => continue,
                    true => Observation::Listed(source),
                    false => Observation::Forbidden(source),
                }
            }
            update => {
                match update {
                    WatchUpdate::Applied(record) => by_lease.insert(index, record),
                    _ => by_lease.remove(&index),
                };
                let ports = by_lease.values().flat_map(|(_, ports)| ports).copied().collect();
                let ports = Observation::Ports(source, Reserver::ControlPlaneVip, ports);
                // If the receiver is gone, the next send ends the loop.
                let _ = observations_tx.send(ports).await;
                let all = by_lease.values().flat_map(|(vips, _)| vips).copied().collect();
                Observation::Addresses(source, Reserver::ControlPlaneVip, all)
            }
        };
        if observations_tx.send(observation).await.is_err() {
            return;
        }
    }
}

async fn watch_control_plane_endpoint(client: Client, observations_tx: mpsc::Sender<Observation>) {
    let api: Api<ConfigMap> = Api::namespaced(client, "kube-system");
    let selected = watcher::Config::default().fields(KUBEADM_CONFIG_SELECTOR);
    let extract = |object| Some(reserved_addresses::control_plane_endpoint(&object));
    let (watch_events_tx, watch_events_rx) = mpsc::channel(1);
    tokio::join!(
        watch_objects(api, selected, extract, Some, watch_events_tx),
        watch_endpoint_addresses(watch_events_rx, observations_tx, SystemResolver)
    );
}

/// Returns the API servers of an EndpointSlice and their addresses. `None`: the slice belongs to another Service.
pub(crate) fn api_server_addresses(object: EndpointSlice) -> Option<(Reserver, BTreeSet<Vip>)> {
    let servers = convert::api_server_addresses(&object)?;
    let addresses = servers.iter().filter_map(|server| Vip::new(server.ip()).ok()).collect();
    Some((Reserver::ApiServers(convert::object_key(&object.metadata).name.to_string()), addresses))
}

/// Pause before a failed DNS lookup is repeated.
const DNS_RETRY_DELAY: Duration = Duration::from_secs(30);

/// Sends the addresses of the endpoint whenever the ConfigMap changes. After an error, such as a name that cannot be
/// resolved, the previous addresses stay reserved.
///
/// The addresses of kubeadm's `controlPlaneEndpoint`. A host name is resolved once, with retries until that succeeds.
async fn watch_endpoint_addresses(
    mut watch_events_rx: mpsc::Receiver<WatchUpdate<ControlPlaneEndpoint>>,
    observations_tx: mpsc::Sender<Observation>,
    resolver: impl Resolve,
) {
    let mut logged_errors = LogOnce::new();
    let mut unresolved = None;
    loop {
        let watch_event = match &unresolved {
            None => watch_events_rx.recv().await,
            Some(name) => match timeout(DNS_RETRY_DELAY, watch_events_rx.recv()).await {
                Ok(watch_event) => watch_event,
                Err(_) => {
                    Some(WatchUpdate::Applied(ControlPlaneEndpoint::Host(String::clone(name))))
                }
            },
        };
        let observation = match watch_event {
            None => return,
            Some(WatchUpdate::Synced) => Some(Observation::Listed(Source::ControlPlaneEndpoint)),
            Some(WatchUpdate::Forbidden) => {
                Some(Observation::Forbidden(Source::ControlPlaneEndpoint))
            }
            Some(WatchUpdate::Deleted(_)) => {
                unresolved = None;
                Some(endpoint_observation(BTreeSet::new()))
            }
            Some(WatchUpdate::Applied(endpoint)) => {
                let found = endpoint_addresses(&endpoint, &resolver).await;
                unresolved = match endpoint {
                    ControlPlaneEndpoint::Host(name) if found.is_err() => Some(name),
                    _ => None,
                };
                for error in logged_errors.update(found.as_ref().err().cloned()) {
                    tracing::warn!(
                        %error,
                        "the address of controlPlaneEndpoint in the ConfigMap kube-system/kubeadm-config is unknown, so a Service \
                         could get it: keep it out of the pools"
                    );
                }
                found.ok().map(endpoint_observation)
            }
        };
        if let Some(observation) = observation
            && observations_tx.send(observation).await.is_err()
        {
            return;
        }
    }
}

fn endpoint_observation(endpoint_addresses: BTreeSet<Vip>) -> Observation {
    Observation::Addresses(
        Source::ControlPlaneEndpoint,
        Reserver::ControlPlaneEndpoint,
        endpoint_addresses,
    )
}

/// Returns the addresses of `endpoint`, or the error message.
pub(crate) async fn endpoint_addresses(
    endpoint: &ControlPlaneEndpoint,
    resolver: &impl Resolve,
) -> Result<BTreeSet<Vip>, String> {
    match endpoint {
        ControlPlaneEndpoint::Unset => Ok(BTreeSet::new()),
        ControlPlaneEndpoint::Address(vip) => Ok(BTreeSet::from([*vip])),
        ControlPlaneEndpoint::Invalid(error) => {
            Err(format!("invalid ClusterConfiguration in kube-system/kubeadm-config: {error}"))
        }
        ControlPlaneEndpoint::Host(name) => {
            let answer =
                resolver::resolve_with_timeout(resolver, name, resolver::LOOKUP_TIMEOUT).await;
            let found = answer.map_err(|error| {
                format!("failed to resolve controlPlaneEndpoint {name}: {error}")
            })?;
            Ok(found.into_iter().filter_map(|address| Vip::new(address).ok()).collect())
        }
    }
}

/// How long to wait for a source that sends nothing, after another source has sent something.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(10);

/// A source of addresses of nodes or of the control plane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Nodes,
    ApiServers,
    ControlPlaneEndpoint,
    ControlPlaneVip,
}

impl Source {
    const ALL: [Self; 4] =
        [Self::Nodes, Self::ApiServers, Self::ControlPlaneEndpoint, Self::ControlPlaneVip];

    /// Returns the RBAC permission that this source needs.
    const fn required_permission(self) -> &'static str {
        match self {
            Self::Nodes => "list and watch of nodes, in a ClusterRole",
            Self::ApiServers => {
                "list and watch of endpointslices (discovery.k8s.io), in a Role in default"
            }
            Self::ControlPlaneEndpoint => {
                "list and watch of configmaps with resourceNames [kubeadm-config], in a Role in kube-system"
            }
            Self::ControlPlaneVip => {
                "list and watch of leases (coordination.k8s.io) with resourceNames [plndr-cp-lock], in a Role in kube-system; or of those in KUBEVIP_CONTROL_PLANE_LEASES"
            }
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nodes => "the nodes",
            Self::ApiServers => "the EndpointSlices of default/kubernetes",
            Self::ControlPlaneEndpoint => "the ConfigMap kube-system/kubeadm-config",
            Self::ControlPlaneVip => "the Lease of the control plane",
        })
    }
}

/// An update from one source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Observation {
    /// All addresses that this owner has now.
    Addresses(Source, Reserver, BTreeSet<Vip>),
    /// The ports that it uses on the control planes.
    Ports(Source, Reserver, BTreeSet<ServicePort>),
    /// All objects of the source have been listed.
    Listed(Source),
    /// RBAC does not allow reading the source.
    Forbidden(Source),
    /// A Node has changed or was deleted, for the pools that give Services the addresses of nodes.
    Node(String, Option<NodeInfo>),
    /// All of these were reported.
    NodesListed,
}

impl Observation {
    const fn source(&self) -> Source {
        match self {
            Self::Addresses(source, ..)
            | Self::Ports(source, ..)
            | Self::Listed(source)
            | Self::Forbidden(source) => *source,
            Self::Node(..) | Self::NodesListed => Source::Nodes,
        }
    }
}

/// The reserved addresses of all sources.
struct ReservedAddresses {
    by_owner: BTreeMap<Reserver, BTreeSet<Vip>>,
    ports_by_owner: BTreeMap<Reserver, BTreeSet<ServicePort>>,
    pending_sources: BTreeSet<Source>,
    forbidden: BTreeSet<Source>,
}

impl ReservedAddresses {
    fn new() -> Self {
        Self {
            by_owner: BTreeMap::new(),
            ports_by_owner: BTreeMap::new(),
            pending_sources: Source::ALL.into(),
            forbidden: BTreeSet::new(),
        }
    }

    /// Applies an update and returns the change, if any. Most updates change nothing: a Lease is renewed every
    /// second, the status of a node every few minutes.
    fn apply(&mut self, observation: Observation) -> Option<Event> {
        match observation {
            Observation::Addresses(_, reserver, addresses) => {
                self.set_addresses(reserver, addresses)
            }
            // An API server that restarts is not listed for a while, and needs its port afterwards.
            Observation::Ports(_, _, ports) if ports.is_empty() => None,
            Observation::Ports(_, reserver, ports) => {
                let before = self.ports_by_owner.insert(reserver.clone(), ports.clone());
                (before.as_ref() != Some(&ports))
                    .then_some(Event::ControlPlanePortsChanged(reserver, ports))
            }
            Observation::Node(name, node) => Some(Event::NodeChanged(name, node)),
            Observation::NodesListed => Some(Event::NodesSynced),
            Observation::Listed(source) => self.mark_listed(source),
            Observation::Forbidden(source) => {
                if self.forbidden.insert(source) {
                    tracing::warn!(
                        %source,
                        missing = source.required_permission(),
                        "no permission to read addresses of nodes or the control plane, so a Service could get one of them: add \
                         the missing permission to the role, or keep them out of the pools"
                    );
                }
                self.mark_listed(source)
            }
        }
    }

    fn set_addresses(&mut self, reserver: Reserver, addresses: BTreeSet<Vip>) -> Option<Event> {
        let before = if addresses.is_empty() {
            self.by_owner.remove(&reserver).unwrap_or_default()
        } else {
            self.by_owner.insert(reserver.clone(), addresses.clone()).unwrap_or_default()
        };
        (before != addresses).then_some(Event::ReservedAddressesChanged(reserver, addresses))
    }

    fn mark_listed(&mut self, source: Source) -> Option<Event> {
        let last = self.pending_sources.remove(&source) && self.pending_sources.is_empty();
        last.then_some(Event::ReservedAddressesSynced)
    }

    /// Stops waiting for the sources that have sent nothing so far.
    fn stop_waiting(&mut self) -> Option<Event> {
        let pending_sources = std::mem::take(&mut self.pending_sources);
        for source in &pending_sources {
            tracing::warn!(
                %source,
                "timed out reading addresses of nodes or the control plane, so a Service could get one of them until they \
                 are read: keep them out of the pools"
            );
        }
        (!pending_sources.is_empty()).then_some(Event::ReservedAddressesSynced)
    }
}

/// Forwards changes, and [`Event::ReservedAddressesSynced`] once, when all sources have been listed.
///
/// Sources that send nothing are waited for until [`SOURCE_TIMEOUT`] after the last update of a source that is still being
/// listed. As long as no source sends anything, the API server is unreachable and nothing can be assigned anyway.
async fn forward_changes(
    mut observations_rx: mpsc::Receiver<Observation>,
    events_tx: mpsc::Sender<Event>,
) {
    let mut reserved = ReservedAddresses::new();
    let mut deadline = None;
    loop {
        let event = tokio::select! {
            observation = observations_rx.recv() => {
                let Some(observation) = observation else { return };
                if deadline.is_none() || reserved.pending_sources.contains(&observation.source()) {
                    deadline = Some(Instant::now() + SOURCE_TIMEOUT);
                }
                reserved.apply(observation)
            }
            () = clock::sleep_until(deadline), if !reserved.pending_sources.is_empty() => reserved.stop_waiting(),
        };
        if let Some(event) = event
            && events_tx.send(event).await.is_err()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests;
