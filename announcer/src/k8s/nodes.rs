//! Watches Nodes. Each kubelet updates its Node every few minutes, with up to 15 kB. If every node watched all others,
//! this would load the API servers with the square of their number, so a large cluster is watched in part.

use crate::k8s::lease_owner::LeaseOwner;
use crate::k8s::unwatched_addresses::UnwatchedAddresses;
use announcer_core::model::config::{Config, OwnershipMode};
use announcer_core::model::reserved_addresses::{
    NodeAddressKind, NodeAddresses, ReservedAddressEvent,
};
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use kube::api::ListParams;
use kube::core::PartialObjectMeta;
use kube::runtime::watcher;
use kube::{Api, Client};
use shared::convert::{self, NodeObject};
use shared::kube_client::REQUEST_TIMEOUT;
use shared::retry::RequestBackoff;
use shared::watch::{WatchUpdate, watch_objects};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use types::kubernetes::{Node, NodeHealth, NodeName};
use types::labels::Labels;

/// Largest number of Nodes that are all watched, although hellos tell their health: their addresses are never announced, and
/// prove that the link works.
const MAX_WATCHED: u32 = 100;

/// Which Nodes are watched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeScope {
    /// All of them.
    All,
    /// In a cluster of more than 100 Nodes, that of this host.
    OwnOfMany(NodeName),
}

impl NodeScope {
    /// Returns the Nodes that the planner needs. Hellos tell the health of the others, unless some of them are on other
    /// segments; with `AllNodes`, `kube-vip status` lists them. Other controllers may write the address of any Node into a status.
    #[must_use]
    pub fn for_config(config: &Config) -> Self {
        if config.arp && config.update_status && config.ownership_mode != OwnershipMode::AllNodes {
            Self::OwnOfMany(config.node.clone())
        } else {
            Self::All
        }
    }
}

/// What the planner needs to know of Nodes.
pub struct NodeNeeds {
    /// The Nodes that are watched until labels are needed.
    pub scope: NodeScope,
    /// The Node whose labels are always needed.
    pub this_node: NodeName,
    /// Is told of that Node.
    pub lease_owner: LeaseOwner,
    /// Whether the planner needs other Nodes, as for a pool that selects some. From then on all Nodes are watched, with their labels.
    pub labels_rx: watch::Receiver<bool>,
}

/// What a watch does for the Node of this host.
#[derive(Clone, Copy)]
struct OwnNode<'a> {
    name: &'a NodeName,
    lease_owner: &'a LeaseOwner,
    /// The labels of all other Nodes are dropped.
    has_only_its_labels: bool,
}

/// The Nodes as the planner knows them.
type ReportedNodes = BTreeMap<NodeName, Node>;

/// Reports Nodes, their addresses and their changes as events. Nothing is announced before the Nodes are complete, so the
/// `unwatched` addresses are read first.
pub async fn watch_nodes(
    needs: NodeNeeds,
    unwatched: UnwatchedAddresses,
    events_tx: mpsc::Sender<Event>,
) {
    let NodeNeeds { scope, this_node, lease_owner, mut labels_rx } = needs;
    let own = OwnNode { name: &this_node, lease_owner: &lease_owner, has_only_its_labels: true };
    let mut reported = ReportedNodes::new();
    let labels_needed = async move {
        let is_closed = labels_rx.wait_for(|is_needed| *is_needed).await.is_err();
        if is_closed {
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        () = labels_needed => {}
        () = watch_scope(scope, own, unwatched.clone(), &mut reported, events_tx.clone()) => return,
    }
    watch_scope(
        NodeScope::All,
        OwnNode { has_only_its_labels: false, ..own },
        unwatched,
        &mut reported,
        events_tx,
    )
    .await;
}

/// Watches the Nodes of `scope`.
async fn watch_scope(
    scope: NodeScope,
    own_node: OwnNode<'_>,
    unwatched: UnwatchedAddresses,
    reported: &mut ReportedNodes,
    events_tx: mpsc::Sender<Event>,
) {
    let (client, mut selector) = (unwatched.client.clone(), watcher::Config::default());
    // The watch before this one may have ended with an event unsent, so all Nodes are reported again.
    let former = std::mem::take(reported).into_keys().collect();
    if let NodeScope::OwnOfMany(own) = scope
        && let Some(name) = other_node_if_many(&client, &own, &events_tx).await
    {
        // Report one other Node. Otherwise this node would think that it is alone in the cluster, and would
        // not wait for neighbors.
        let other = Node {
            name,
            health: NodeHealth::HEALTHY,
            service_labels: BTreeMap::new(),
            exclusion: None,
            tunnel_addresses: Vec::new(),
            labels: Labels::default(),
            addresses: Vec::new(),
        };
        reported.insert(other.name.clone(), other.clone());
        // The receiver is dropped at shutdown.
        let _ = events_tx.send(Event::Cluster(ClusterEvent::NodeUpdated(other))).await;
        selector = selector.fields(&format!("metadata.name={own}"));
    }
    let is_partial = selector.field_selector.is_some();
    let has_worked = unwatched.read_and_report(is_partial, &events_tx).await;
    tokio::select! {
        () = watch_selected(client, selector, own_node, former, reported, events_tx.clone()) => {}
        () = unwatched.reread_on_new_addresses(is_partial, has_worked, &events_tx) => {}
    }
}

/// Returns the name of another Node than `own` if there are more than [`MAX_WATCHED`]. Waits until the API server answers.
async fn other_node_if_many(
    client: &Client,
    own: &NodeName,
    events_tx: &mpsc::Sender<Event>,
) -> Option<NodeName> {
    let nodes: Api<PartialObjectMeta<NodeObject>> = Api::all(client.clone());
    let first_page = ListParams::default().limit(MAX_WATCHED);
    let mut backoff = RequestBackoff::new();
    while !events_tx.is_closed() {
        let error = match timeout(REQUEST_TIMEOUT, nodes.list(&first_page)).await {
            Ok(Ok(page)) => {
                page.metadata.continue_.filter(|token| !token.is_empty())?;
                let mut names = page.items.into_iter().filter_map(|node| node.metadata.name);
                return names.find(|name| *name != own.0).map(NodeName);
            }
            Ok(Err(kube::Error::Api(status))) => Some(status),
            Ok(Err(_)) | Err(_) => None,
        };
        if error.as_ref().is_some_and(|status| status.code == 403) {
            let _ = events_tx.send(Event::Cluster(ClusterEvent::NodesForbidden)).await;
        }
        sleep(backoff.delay_after(error.as_deref())).await;
    }
    None
}

/// Watches the Nodes of `selector`. Those of a `former` watch that it does not list were deleted in between.
async fn watch_selected(
    client: Client,
    selector: watcher::Config,
    own_node: OwnNode<'_>,
    mut former: BTreeSet<NodeName>,
    reported: &mut ReportedNodes,
    events_tx: mpsc::Sender<Event>,
) {
    let api: Api<NodeObject> = Api::all(client);
    let mut by_node = AddressesByNode::default();
    let (has_all, mut is_synced) = (selector.field_selector.is_none(), false);
    let to_event = move |observed: WatchUpdate<(Node, NodeAddresses)>| {
        let mut before_synced = Vec::new();
        if matches!(observed, WatchUpdate::Synced) && !is_synced {
            former.retain(|name| !reported.contains_key(name));
            before_synced.extend(former.iter().cloned().map(ClusterEvent::NodeDeleted));
            before_synced.push(ClusterEvent::NodeLabelsOmitted(own_node.has_only_its_labels));
        }
        let (event, has_other_addresses) = match observed {
            WatchUpdate::Applied((node, addresses)) => {
                let before = by_node.0.insert(node.name.0.clone(), addresses.clone());
                (
                    record_if_changed(node, reported)
                        .map(ClusterEvent::NodeUpdated)
                        .map(Event::Cluster),
                    before != Some(addresses),
                )
            }
            WatchUpdate::Deleted(key) => {
                let name = NodeName(key.name.to_string());
                reported.remove(&name);
                (
                    Some(Event::Cluster(ClusterEvent::NodeDeleted(name))),
                    by_node.0.remove(&*key.name).is_some(),
                )
            }
            WatchUpdate::Synced => (
                Some(Event::Cluster(ClusterEvent::NodesSynced)),
                !std::mem::replace(&mut is_synced, true),
            ),
            WatchUpdate::Forbidden => (Some(Event::Cluster(ClusterEvent::NodesForbidden)), false),
        };
        let addresses = (has_all && is_synced && has_other_addresses).then(|| {
            Event::Cluster(ClusterEvent::Reserved(ReservedAddressEvent::NodeAddressesChanged(
                by_node.all(),
            )))
        });
        addresses.into_iter().chain(before_synced.into_iter().map(Event::Cluster)).chain(event)
    };
    let trim = |object| {
        let addresses = node_addresses(&object);
        if object.metadata.name.as_ref() == Some(&own_node.name.0) {
            own_node.lease_owner.set_node(&object.metadata);
        }
        let mut node = convert::convert_node(object);
        if own_node.has_only_its_labels && *own_node.name != node.name {
            node.labels = Labels::default();
        }
        Some((node, addresses))
    };
    watch_objects(api, selector, trim, to_event, events_tx).await;
}

/// Addresses by the name of their Node.
#[derive(Default)]
pub(super) struct AddressesByNode(pub(super) BTreeMap<String, NodeAddresses>);

impl AddressesByNode {
    pub(super) fn all(&self) -> NodeAddresses {
        self.0.values().flatten().map(|(listed, kind)| (listed.clone(), *kind)).collect()
    }
}

pub(super) fn node_addresses(node: &NodeObject) -> NodeAddresses {
    let all = node.addresses("InternalIP").chain(node.addresses("ExternalIP"));
    let mut families = BTreeSet::new();
    let primary = node.addresses("InternalIP").filter(|ip| families.insert(ip.is_ipv4()));
    let name = NodeName(node.metadata.name.clone().unwrap_or_default());
    all.map(|ip| ((ip, name.clone()), NodeAddressKind::Additional))
        .chain(primary.map(|ip| ((ip, name.clone()), NodeAddressKind::Primary)))
        .collect()
}

/// Returns `node` if it differs from what was reported last.
fn record_if_changed(node: Node, reported: &mut BTreeMap<NodeName, Node>) -> Option<Node> {
    let known = reported.insert(node.name.clone(), node.clone());
    (known.as_ref() != Some(&node)).then_some(node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use shared::tasks::AbortOnDrop;
    use shared::testing::{MockApiServer, mock_client};

    fn name(text: &str) -> NodeName {
        NodeName(text.to_owned())
    }

    fn node(name: &str, health: NodeHealth) -> Node {
        let (service_labels, addresses) = (BTreeMap::new(), Vec::new());
        Node {
            exclusion: None,
            tunnel_addresses: Vec::new(),
            name: NodeName(name.to_owned()),
            health,
            service_labels,
            labels: Labels::default(),
            addresses,
        }
    }

    #[test]
    fn unchanged_node_is_not_reported_again() {
        let mut reported = BTreeMap::new();
        for (health, expected) in [
            (NodeHealth::HEALTHY, true),
            (NodeHealth::HEALTHY, false),
            (NodeHealth::EXCLUDED, true),
            (NodeHealth::HEALTHY, true),
        ] {
            let changed = record_if_changed(node("n1", health), &mut reported);
            assert_eq!(changed, expected.then(|| node("n1", health)));
        }
    }

    #[test]
    fn all_nodes_are_watched_if_their_health_matters() {
        let own = Config::new(name("n1"));
        let without_hellos = Config { arp: false, ..own.clone() };
        let all_announce = Config { ownership_mode: OwnershipMode::AllNodes, ..own.clone() };
        assert_eq!(NodeScope::for_config(&own), NodeScope::OwnOfMany(name("n1")));
        assert_eq!(NodeScope::for_config(&without_hellos), NodeScope::All);
        assert_eq!(NodeScope::for_config(&all_announce), NodeScope::All);
    }

    fn list(names: &[&str], next_page: &str) -> Value {
        let items: Vec<_> = names.iter().map(|name| json!({"metadata": {"name": name}})).collect();
        let metadata = json!({"resourceVersion": "1", "continue": next_page});
        json!({"kind": "List", "apiVersion": "v1", "metadata": metadata, "items": items})
    }

    fn watch() -> (MockApiServer, mpsc::Receiver<Event>, AbortOnDrop<()>) {
        watch_with(watch::channel(false).1)
    }

    fn watch_with(
        labels_rx: watch::Receiver<bool>,
    ) -> (MockApiServer, mpsc::Receiver<Event>, AbortOnDrop<()>) {
        let (client, server) = mock_client();
        let (events_tx, events_rx) = mpsc::channel(16);
        let scope = NodeScope::OwnOfMany(name("n1"));
        let installed_rx = watch::channel(Default::default()).1;
        let unwatched = UnwatchedAddresses { client, control_plane_lease: None, installed_rx };
        let needs = NodeNeeds {
            scope,
            this_node: name("n1"),
            lease_owner: LeaseOwner::default(),
            labels_rx,
        };
        let task = AbortOnDrop::spawn("test", watch_nodes(needs, unwatched, events_tx));
        (server, events_rx, task)
    }

    #[tokio::test(start_paused = true)]
    async fn large_cluster_has_one_node_watched() {
        let (mut server, mut events_rx, _task) = watch();
        server.next_request().await.respond(200, &list(&["n1", "n2"], "more"));
        assert_eq!(
            events_rx.recv().await,
            Some(Event::Cluster(ClusterEvent::NodeUpdated(node("n2", NodeHealth::HEALTHY))))
        );
        let status = json!({"addresses": [
            {"type": "InternalIP", "address": "192.0.2.1"},
            {"type": "InternalIP", "address": "192.0.2.2"},
            {"type": "InternalIP", "address": "2001:db8::1"},
            {"type": "ExternalIP", "address": "198.51.100.1"},
        ]});
        let mut all = list(&["n1", "n2"], "");
        all["items"][1]["status"] = status;
        server.next_request().await.respond(200, &all);
        let (primary, additional) = (NodeAddressKind::Primary, NodeAddressKind::Additional);
        let expected = [
            ("192.0.2.1", primary),
            ("192.0.2.2", additional),
            ("2001:db8::1", primary),
            ("198.51.100.1", additional),
        ];
        let expected = expected.map(|(ip, kind)| ((ip.parse().unwrap(), name("n2")), kind)).into();
        assert_eq!(
            events_rx.recv().await,
            Some(Event::Cluster(ClusterEvent::Reserved(
                ReservedAddressEvent::NodeAddressesChanged(expected)
            )))
        );
        let request = server.next_request().await;
        assert!(request.uri.contains("fieldSelector=metadata.name%3Dn1"), "{}", request.uri);
    }

    #[tokio::test(start_paused = true)]
    async fn small_cluster_has_all_nodes_watched() {
        let (mut server, mut events_rx, _task) = watch();
        server.next_request().await.respond(200, &list(&["n1", "n2"], ""));
        let request = server.next_request().await;
        assert!(!request.uri.contains("fieldSelector"), "{}", request.uri);
        request.respond(200, &list(&["n1", "n2"], ""));
        for name in ["n1", "n2"] {
            let expected =
                Event::Cluster(ClusterEvent::NodeUpdated(node(name, NodeHealth::HEALTHY)));
            assert_eq!(events_rx.recv().await, Some(expected));
        }
        assert_eq!(
            events_rx.recv().await,
            Some(Event::Cluster(ClusterEvent::Reserved(
                ReservedAddressEvent::NodeAddressesChanged(NodeAddresses::new())
            )))
        );
        assert_eq!(
            events_until_synced(&mut events_rx).await,
            [ClusterEvent::NodeLabelsOmitted(true)]
        );
    }

    async fn events_until_synced(events_rx: &mut mpsc::Receiver<Event>) -> Vec<ClusterEvent> {
        let mut events = Vec::new();
        loop {
            match events_rx.recv().await {
                Some(Event::Cluster(ClusterEvent::NodesSynced)) => return events,
                Some(Event::Cluster(event)) => events.push(event),
                other => panic!("unexpected {other:?}"),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn selectors_have_all_nodes_of_a_large_cluster_watched() {
        let (labels_tx, labels_rx) = watch::channel(false);
        let (mut server, mut events_rx, _task) = watch_with(labels_rx);
        server.next_request().await.respond(200, &list(&["n1", "n2"], "more"));
        server.next_request().await.respond(200, &list(&["n1", "n2"], ""));
        let _list_of_own_node = server.next_request().await;
        labels_tx.send_replace(true);
        let request = server.next_request().await;
        assert!(!request.uri.contains("fieldSelector"), "{}", request.uri);
        let mut all = list(&["n1", "n3"], "");
        all["items"][1]["metadata"]["labels"] = json!({"rack": "a"});
        request.respond(200, &all);
        let events = events_until_synced(&mut events_rx).await;
        let n3 = Node { labels: Labels::new([("rack", "a")]), ..node("n3", NodeHealth::HEALTHY) };
        assert!(events.contains(&ClusterEvent::NodeUpdated(n3)));
        assert!(events.ends_with(&[
            ClusterEvent::NodeDeleted(name("n2")),
            ClusterEvent::NodeLabelsOmitted(false)
        ]));
    }

    #[tokio::test(start_paused = true)]
    async fn forbidden_nodes_do_not_block_startup() {
        let (mut server, mut events_rx, _task) = watch();
        server.next_request().await.respond_error(403);
        assert_eq!(events_rx.recv().await, Some(Event::Cluster(ClusterEvent::NodesForbidden)));
    }
}
