//! Reads a bounded part of the Nodes, once. `kubectl vip doctor` runs `kube-vip doctor` on every node, so all of them together would
//! download the square of their number.

use crate::k8s::nodes::{AddressesByNode, node_addresses};
use crate::k8s::unwatched_addresses::UnwatchedAddresses;
use announcer_core::model::reserved_addresses::ReservedAddressEvent;
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use futures::{StreamExt, stream};
use kube::api::ListParams;
use kube::{Api, Client};
use shared::convert::{NodeObject, convert_node};
use shared::kube_client::explain;
use std::collections::BTreeSet;
use tokio::sync::{mpsc, watch};
use types::kubernetes::NodeName;

/// Nodes that are read beside the own one.
const SAMPLE_SIZE: u32 = 200;
/// Limit of the Nodes that are looked up by name: more than the addresses that doctor probes.
const MAX_LOOKUPS: usize = 256;
const LOOKUPS_AT_A_TIME: usize = 16;

/// Reports the first Nodes and `own` as if they were all, and the `unwatched` addresses. Sets `has_more_tx` if there are others.
pub(crate) async fn report_node_sample(
    own: NodeName,
    unwatched: UnwatchedAddresses,
    has_more_tx: watch::Sender<bool>,
    events_tx: mpsc::Sender<Event>,
) {
    let api = Api::all(unwatched.client.clone());
    let (sample, _) =
        tokio::join!(read_sample(&api, &own), unwatched.read_and_report(false, &events_tx));
    let events = match sample {
        Ok((nodes, has_more)) => {
            has_more_tx.send_replace(has_more);
            to_events(nodes)
        }
        Err(kube::Error::Api(status)) if status.code == 403 => vec![ClusterEvent::NodesForbidden],
        Err(error) => return tracing::debug!(error = explain(&error), "failed to list Nodes"),
    };
    for event in events {
        // The receiver is dropped when its time is over.
        let _ = events_tx.send(Event::Cluster(event)).await;
    }
}

/// Returns the Nodes, and whether the cluster has more.
async fn read_sample(
    api: &Api<NodeObject>,
    own: &NodeName,
) -> kube::Result<(Vec<NodeObject>, bool)> {
    let page = api.list(&ListParams::default().limit(SAMPLE_SIZE)).await?;
    let has_more = page.metadata.continue_.is_some_and(|token| !token.is_empty());
    let mut nodes = page.items;
    if has_more && !nodes.iter().any(|node| node.metadata.name.as_ref() == Some(&own.0)) {
        nodes.extend(api.list(&by_name(own)).await?.items);
    }
    Ok((nodes, has_more))
}

/// Returns those of `names` that are certainly no Nodes of the cluster.
pub(crate) async fn absent_nodes(
    client: &Client,
    names: BTreeSet<&NodeName>,
) -> BTreeSet<NodeName> {
    let api: Api<NodeObject> = Api::all(client.clone());
    let api = &api;
    let lookups = names.into_iter().take(MAX_LOOKUPS).map(|name| async move {
        let is_absent = api.list(&by_name(name)).await.is_ok_and(|list| list.items.is_empty());
        is_absent.then(|| name.clone())
    });
    let results: Vec<_> = stream::iter(lookups).buffer_unordered(LOOKUPS_AT_A_TIME).collect().await;
    results.into_iter().flatten().collect()
}

/// Selects one Node. The roles allow `list`, but not `get`.
pub(crate) fn by_name(name: &NodeName) -> ListParams {
    // A name from a hello may have any character.
    let escaped = name.0.replace('\\', r"\\").replace(',', r"\,").replace('=', r"\=");
    ListParams::default().fields(&format!("metadata.name={escaped}"))
}

fn to_events(nodes: Vec<NodeObject>) -> Vec<ClusterEvent> {
    let (mut events, mut addresses) = (Vec::new(), AddressesByNode::default());
    for node in nodes {
        addresses.0.insert(node.metadata.name.clone().unwrap_or_default(), node_addresses(&node));
        events.push(ClusterEvent::NodeUpdated(convert_node(node)));
    }
    events.extend([
        ClusterEvent::Reserved(ReservedAddressEvent::NodeAddressesChanged(addresses.all())),
        ClusterEvent::NodeLabelsOmitted(false),
        ClusterEvent::NodesSynced,
    ]);
    events
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};
    use shared::testing::mock_client;

    fn name(text: &str) -> NodeName {
        NodeName(text.to_owned())
    }

    fn list(names: &[&str], next_page: &str) -> Value {
        let items = Vec::from_iter(names.iter().map(|name| json!({"metadata": {"name": name}})));
        json!({"kind": "List", "apiVersion": "v1", "metadata": {"continue": next_page}, "items": items})
    }

    #[tokio::test]
    async fn of_many_nodes_only_the_first_page_and_the_own_one_are_read() {
        let (client, mut server) = mock_client();
        let (api, own) = (Api::all(client), name("n7"));
        let serve = async {
            let first = server.next_request().await;
            assert!(first.uri.contains("limit=200"), "{}", first.uri);
            first.respond(200, &list(&["n1", "n2"], "more"));
            let second = server.next_request().await;
            assert!(second.uri.contains("fieldSelector=metadata.name%3Dn7"), "{}", second.uri);
            second.respond(200, &list(&["n7"], ""));
        };
        let (sample, ()) = tokio::join!(read_sample(&api, &own), serve);
        let (nodes, has_more) = sample.unwrap();
        assert_eq!((nodes.len(), has_more), (3, true));
    }

    fn response_to(uri: &str) -> (u16, Value) {
        if uri.contains("absent") {
            (200, list(&[], ""))
        } else if uri.contains("present") {
            (200, list(&["present"], ""))
        } else {
            (403, json!({"kind": "Status", "code": 403}))
        }
    }

    #[tokio::test]
    async fn node_is_absent_only_if_the_api_server_says_so() {
        let (client, mut server) = mock_client();
        let names = ["absent", "present", "refused"].map(name);
        let serve = async {
            for _ in &names {
                let request = server.next_request().await;
                let (status, body) = response_to(&request.uri);
                request.respond(status, &body);
            }
        };
        let (absent, ()) = tokio::join!(absent_nodes(&client, names.iter().collect()), serve);
        assert_eq!(absent, [name("absent")].into());
    }

    #[test]
    fn name_cannot_add_to_the_selector() {
        let selector = by_name(&name(r"a,b=c\")).field_selector;
        assert_eq!(selector.as_deref(), Some(r"metadata.name=a\,b\=c\\"));
    }
}
