//! Facts about the cluster: its objects, as the planner gets them, and the rights of this identity.

use crate::commands::manifest::rbac_options;
use crate::config::DaemonConfig;
use crate::dns;
use crate::k8s::cluster_id::ClusterIdTask;
use crate::k8s::node_sample::{absent_nodes, by_name, report_node_sample};
use crate::k8s::nodes::{NodeNeeds, NodeScope, watch_nodes};
use crate::k8s::unwatched_addresses::UnwatchedAddresses;
use crate::k8s::view::ViewState;
use crate::k8s::watch::{WatchOutputs, cluster_watches};
use crate::net::addresses::AddressMark;
use crate::net::link_monitor::{LinkMonitorMetrics, run_link_monitor};
use crate::standalone::report_peers_and_vips;
use announcer_core::dns::WantedNames;
use announcer_core::doctor::{ApiFacts, Permission, SegmentFacts};
use announcer_core::manifest::{RbacScope, rbac};
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::Planner;
use announcer_core::planner::state::Event;
use futures::FutureExt;
use futures::future::join_all;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use k8s_openapi::api::core::v1::Node;
use kube::api::PostParams;
use kube::{Api, Client};
use prometheus_client::registry::Registry;
use serde::Deserialize;
use shared::clock::Clock;
use shared::kube_client::{KubeConnection, explain};
use shared::resolver::SystemResolver;
use shared::tasks::{AbortOnDrop, send_if_changed};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use types::kubernetes::NodeName;
use types::state_machine::StateMachine;

/// Time limit for the API server, for DNS names and for the kernel's interfaces.
const READ_TIMEOUT: Duration = Duration::from_secs(4);
/// Capacity of the event queue; watchers wait while it is full.
const EVENT_QUEUE: usize = 1_024;
/// Limit of the unread Nodes that are looked up only because their hellos arrive.
const MAX_OTHER_SENDERS: usize = 16;
/// API group of MetalLB's custom resources.
const METALLB_GROUP: &str = "metallb.io";
/// Annotations in which network plugins write the address of a node.
const PLUGIN_ANNOTATIONS: [&str; 4] = [
    "projectcalico.org/IPv4Address",
    "projectcalico.org/IPv6Address",
    "flannel.alpha.coreos.com/public-ip",
    "flannel.alpha.coreos.com/public-ipv6",
];
/// Resources of which kube-vip uses only those in the configured namespace of Services.
const RESOURCES_OF_SERVICES: [&str; 3] = ["services", "services/status", "endpointslices"];

/// What was read of the cluster.
pub(super) struct ClusterFacts {
    pub(super) planner: Planner,
    /// The lists that are missing. The planner takes them for empty.
    pub(super) unread_lists: Vec<&'static str>,
    pub(super) has_unread_nodes: bool,
}

/// Starts the watches of `kube-vip manager` until all lists are complete. Without a `connection`, the peers are the nodes. If doctor
/// `has_status` of a running process, which tells the rest, only some Nodes are read.
pub(super) async fn read_cluster(
    daemon_config: &DaemonConfig,
    connection: Option<&KubeConnection>,
    has_status: bool,
) -> ClusterFacts {
    let (has_more_tx, has_more_rx) = watch::channel(false);
    let deadline = Instant::now() + READ_TIMEOUT;
    let clock = Clock::start();
    let (events_tx, mut events_rx) = mpsc::channel(EVENT_QUEUE);
    let (links_tx, mut links_rx) = mpsc::channel(EVENT_QUEUE);
    let links = run_link_monitor(
        AddressMark::for_instance(&daemon_config.hello.sender.instance),
        links_tx,
        watch::channel(Arc::default()).0,
        LinkMonitorMetrics::register(&mut Registry::default()),
    );
    let (config, mode) = (&daemon_config.planner, daemon_config.planner.dns_mode);
    let (names_tx, names_rx) = watch::channel(WantedNames::default());
    let service_names =
        dns::resolve_service_names(mode, names_rx, clock, SystemResolver, events_tx.clone());
    let mut tasks = vec![("link monitor", links.boxed()), ("Service names", service_names.boxed())];
    if let Some(connection) = connection {
        if let Some(control_plane) = &config.control_plane {
            let names = dns::resolve_control_plane(
                control_plane.addresses.clone(),
                config.into(),
                clock,
                SystemResolver,
                events_tx.clone(),
            );
            tasks.push(("control-plane names", names.boxed()));
        }
        let cluster_id =
            ClusterIdTask::read_only(connection.client.clone(), daemon_config.election.clone());
        let unwatched =
            UnwatchedAddresses::new(&connection.client, config, watch::channel(Arc::default()).1);
        let this_node = config.node.clone();
        let node_watch = if has_status {
            report_node_sample(this_node, unwatched, has_more_tx, events_tx.clone()).boxed()
        } else {
            let needs = NodeNeeds {
                lease_owner: Default::default(),
                scope: NodeScope::All,
                this_node,
                labels_rx: watch::channel(true).1,
            };
            watch_nodes(needs, unwatched, events_tx.clone()).boxed()
        };
        tasks.extend(cluster_watches(
            connection,
            daemon_config,
            node_watch,
            cluster_id,
            WatchOutputs { events_tx: events_tx.clone(), view: ViewState::default() },
        ));
    } else {
        let config_rx = watch::channel(Arc::new(daemon_config.clone())).1;
        tasks.push(("peers and VIPs", report_peers_and_vips(config_rx, clock, events_tx).boxed()));
    }
    let _tasks: Vec<_> =
        tasks.into_iter().map(|(name, task)| AbortOnDrop::spawn(name, task)).collect();
    let mut planner = Planner::new(config.clone());
    while !is_complete(&planner, daemon_config) {
        let event = tokio::select! {
            Some(event) = events_rx.recv() => event,
            Some(event) = links_rx.recv() => Event::Network(event),
            () = tokio::time::sleep_until(deadline) => break,
        };
        planner.handle_input(clock.now(), event);
        if planner.state().common.is_synced() {
            send_if_changed(&names_tx, planner.dns_names());
        }
    }
    let unread_lists = planner.state().common.pending_lists().collect();
    let empty_lists = [
        Event::Network(NetworkEvent::InterfacesSynced),
        Event::Cluster(ClusterEvent::ServicesSynced),
        Event::Cluster(ClusterEvent::EndpointSlicesForbidden),
        Event::Cluster(ClusterEvent::NodesForbidden),
        Event::Cluster(ClusterEvent::PoolsForbidden),
    ];
    for event in empty_lists {
        planner.handle_input(clock.now(), event);
    }
    let has_unread_nodes = *has_more_rx.borrow();
    ClusterFacts { planner, unread_lists, has_unread_nodes }
}

fn is_complete(planner: &Planner, daemon_config: &DaemonConfig) -> bool {
    let state = &planner.state().common;
    let has_control_plane =
        daemon_config.planner.control_plane.is_none() || state.control_plane.is_some();
    state.is_synced() && has_control_plane && planner.are_names_looked_up()
}

/// Returns the nodes that are heard on one of `segments`, and are not of this cluster. Of those that answer for no address, only some are looked up.
pub(super) async fn find_foreign_nodes(
    client: &Client,
    planner: &Planner,
    segments: impl Iterator<Item = &SegmentFacts>,
) -> BTreeSet<NodeName> {
    let (mut answering, mut others) = (BTreeSet::new(), BTreeSet::new());
    for segment in segments {
        for (sender, macs) in &segment.members {
            if planner.state().common.cluster.node(&sender.node).is_some() {
                continue;
            }
            if segment.answers.values().any(|answers| !answers.is_disjoint(macs)) {
                answering.insert(&sender.node);
            } else {
                others.insert(&sender.node);
            }
        }
    }
    answering.extend(others.into_iter().take(MAX_OTHER_SENDERS));
    timeout(READ_TIMEOUT, absent_nodes(client, answering)).await.unwrap_or_default()
}

/// Asks for each right that the manifest for these settings grants, and for other programs.
pub(super) async fn request_api_facts(daemon_config: &DaemonConfig, client: &Client) -> ApiFacts {
    let answer = timeout(READ_TIMEOUT, ask_api_server(daemon_config, client)).await;
    let answer = answer.unwrap_or_else(|_| Err(format!("no answer within {READ_TIMEOUT:?}")));
    answer.unwrap_or_else(|error| ApiFacts { error: Some(error), ..ApiFacts::default() })
}

async fn ask_api_server(daemon_config: &DaemonConfig, client: &Client) -> Result<ApiFacts, String> {
    let groups = client.list_api_groups().await.map_err(|error| explain(&error))?;
    let has_metallb = groups.groups.iter().any(|group| group.name == METALLB_GROUP);
    let reviews: Api<SelfSubjectAccessReview> = Api::all(client.clone());
    let needed = needed_permissions(daemon_config).into_iter();
    let answers =
        join_all(needed.map(|permission| permission_if_denied(&reviews, permission))).await;
    let denied: Vec<Option<Permission>> = answers.into_iter().collect::<Result<_, String>>()?;
    let node = read_node(client, &daemon_config.planner.node).await.unwrap_or_default();
    Ok(ApiFacts {
        error: None,
        denied: denied.into_iter().flatten().collect(),
        has_metallb,
        is_cordoned: node.spec.as_ref().and_then(|spec| spec.unschedulable).unwrap_or(false),
        node_addresses: node_addresses(node),
    })
}

/// Returns the Node `name`, if it can be read.
async fn read_node(client: &Client, name: &NodeName) -> Option<Node> {
    Api::<Node>::all(client.clone()).list(&by_name(name)).await.ok()?.items.pop()
}

/// Returns the addresses that the kubelet and network plugins use for `node`.
fn node_addresses(node: Node) -> BTreeMap<IpAddr, String> {
    let annotations = node.metadata.annotations.unwrap_or_default();
    let annotated = PLUGIN_ANNOTATIONS.iter().filter_map(|name| {
        Some((annotations.get(*name)?.split('/').next()?.parse().ok()?, (*name).to_owned()))
    });
    // Only the first of each family is used; a kubelet may list all that the host has.
    let addresses = node.status.and_then(|status| status.addresses).unwrap_or_default();
    let internal = addresses
        .iter()
        .filter(|address| address.type_ == "InternalIP")
        .flat_map(|address| address.address.parse::<IpAddr>());
    let first = [true, false]
        .into_iter()
        .filter_map(|is_ipv4| internal.clone().find(|ip| ip.is_ipv4() == is_ipv4));
    annotated.chain(first.map(|ip| (ip, "status.addresses".to_owned()))).collect()
}

/// An object of the RBAC manifest; only roles have rules.
#[derive(Debug, Deserialize)]
struct RbacObject {
    metadata: RbacMetadata,
    #[serde(default)]
    rules: Vec<RbacRule>,
}

#[derive(Debug, Deserialize)]
struct RbacMetadata {
    #[serde(default)]
    namespace: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct RbacRule {
    api_groups: Vec<String>,
    resources: Vec<String>,
    verbs: Vec<String>,
    #[serde(default)]
    resource_names: Vec<String>,
}

/// Returns the rights in the rules that `kube-vip manifest rbac` prints with the same settings.
pub(super) fn needed_permissions(daemon_config: &DaemonConfig) -> BTreeSet<Permission> {
    let mut options = rbac_options(daemon_config, RbacScope::Cluster);
    // Without tenants, only some pools need the right to read their ConfigMap, and their Services report when
    // it is missing.
    if daemon_config.planner.tenant_pools.is_none() {
        options.pools = None;
    }
    let manifest = rbac(daemon_config.lease_namespace.name(), &options);
    // By way of JSON values: each type that is read from YAML adds tens of kilobytes to the program.
    let values: Vec<serde_json::Value> = serde_saphyr::from_multiple(&manifest).unwrap_or_default();
    let objects = values.into_iter().filter_map(|value| serde_json::from_value(value).ok());
    let mut permissions = BTreeSet::new();
    for RbacObject { metadata, rules } in objects {
        for RbacRule { api_groups, resources, verbs, resource_names } in rules {
            // Only egress needs these, and the running process says when it lacks them.
            let is_needed =
                |resource: &String| !matches!(resource.as_str(), "pods" | "servicecidrs");
            for resource in resources.into_iter().filter(is_needed) {
                let is_of_services = RESOURCES_OF_SERVICES.contains(&resource.as_str());
                let of_services = daemon_config.services_namespace.as_ref();
                let namespace =
                    metadata.namespace.as_ref().or(of_services.filter(|_| is_of_services));
                permissions.extend(verbs.iter().map(|verb| Permission {
                    group: api_groups.concat(),
                    resource: resource.clone(),
                    verb: verb.clone(),
                    namespace: namespace.cloned(),
                    name: resource_names.first().cloned(),
                }));
            }
        }
    }
    permissions
}

/// Returns `permission` if this identity has neither it nor its substitute.
async fn permission_if_denied(
    reviews: &Api<SelfSubjectAccessReview>,
    permission: Permission,
) -> Result<Option<Permission>, String> {
    for sufficient in [permission.clone()].into_iter().chain(substitute(permission.clone())) {
        if !is_denied(reviews, &sufficient).await? {
            return Ok(None);
        }
    }
    Ok(Some(permission))
}

/// Returns the right in the roles of the original that kube-vip uses if it lacks `permission`.
fn substitute(permission: Permission) -> Option<Permission> {
    match permission.resource.as_str() {
        "endpointslices" => Some(Permission {
            group: String::new(),
            resource: "endpoints".to_owned(),
            ..permission
        }),
        "services/status" => Some(Permission { verb: "update".to_owned(), ..permission }),
        _ => None,
    }
}

async fn is_denied(
    reviews: &Api<SelfSubjectAccessReview>,
    permission: &Permission,
) -> Result<bool, String> {
    let (resource, subresource) = match permission.resource.split_once('/') {
        Some((resource, subresource)) => (resource.to_owned(), Some(subresource.to_owned())),
        None => (permission.resource.clone(), None),
    };
    let attributes = ResourceAttributes {
        group: Some(permission.group.clone()),
        resource: Some(resource),
        subresource,
        verb: Some(permission.verb.clone()),
        namespace: permission.namespace.clone(),
        name: permission.name.clone(),
        ..ResourceAttributes::default()
    };
    let spec = SelfSubjectAccessReviewSpec {
        resource_attributes: Some(attributes),
        ..SelfSubjectAccessReviewSpec::default()
    };
    let review = SelfSubjectAccessReview { spec, ..SelfSubjectAccessReview::default() };
    match reviews.create(&PostParams::default(), &review).await {
        Ok(answer) => Ok(answer.status.is_some_and(|status| !status.allowed)),
        // A ServiceAccount that may not create access reviews may still have the permission.
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(false),
        Err(error) => Err(explain(&error)),
    }
}
