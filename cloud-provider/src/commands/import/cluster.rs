//! Reads the objects to import from the cluster. It reads no Secret.

use super::Source;
use crate::commands::pools::{ListError, list_all_pages, read_cluster};
use crate::config::ClusterOptions;
use ipam::metallb_import::Messages;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Node};
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams};
use kube::{Api, Client};
use serde::Serialize;
use serde_json::Value;
use shared::kube_client::connect;
use shared::kube_client::metrics::ApiRequestMetrics;

const GROUP: &str = "metallb.io";
const FRR_GROUP: &str = "frrk8s.metallb.io";
/// Kinds and their plurals.
const KINDS: [(&str, &str); 7] = [
    ("IPAddressPool", "ipaddresspools"),
    ("AddressPool", "addresspools"),
    ("L2Advertisement", "l2advertisements"),
    ("BGPAdvertisement", "bgpadvertisements"),
    ("BGPPeer", "bgppeers"),
    ("BFDProfile", "bfdprofiles"),
    ("Community", "communities"),
];
/// The newest first: an older one has fewer fields, and needs the conversion webhook of MetalLB's controller.
const VERSIONS: [&str; 3] = ["v1beta2", "v1beta1", "v1alpha1"];
/// Usual names of the legacy ConfigMap, and the one with additions for FRR. All ConfigMaps of a
/// cluster would be a large download.
const CONFIG_MAP_NAMES: [&str; 4] = ["config", "metallb", "metallb-config", "bgpextras"];

/// Fails unless all resources and Services can be read: with a part of them, the result would be wrong and look right.
pub(super) async fn read(
    options: &ClusterOptions,
    messages: &mut Messages,
) -> Result<Source, String> {
    let cluster = read_cluster(options, false, None).await.map_err(|error| error.to_string())?;
    if !cluster.is_complete {
        return Err(cluster.notes.join("; "));
    }
    for note in &cluster.notes {
        messages.warn(note);
    }
    let connection = connect(&options.kubeconfigs, &ApiRequestMetrics::default()).await;
    let client = connection.map_err(|error| error.to_string())?.client;

    let mut objects = Vec::new();
    for (kind, plural) in KINDS {
        objects.extend(list_resources(&client, GROUP, kind, plural).await?);
    }
    for name in CONFIG_MAP_NAMES {
        let config_maps: Api<ConfigMap> = Api::all(client.clone());
        let selected = ListParams::default().fields(&format!("metadata.name={name}"));
        match list_all_pages(config_maps, selected, to_json).await {
            Ok(found) => objects.extend(found),
            Err(error) => messages.warn(error.message(&format!("ConfigMaps named {name}"), "")),
        }
    }
    match list_resources(&client, FRR_GROUP, "FRRConfiguration", "frrconfigurations").await {
        Ok(found) => objects.extend(found),
        Err(error) => messages.warn(error),
    }
    let all = ListParams::default;
    let namespaces = list_all_pages(Api::<Namespace>::all(client.clone()), all(), to_json).await;
    let daemon_sets = list_all_pages(Api::<DaemonSet>::all(client.clone()), all(), to_json).await;
    let nodes = list_all_pages(Api::<Node>::all(client), all(), node_to_json).await;
    for (listed, subject, consequence) in [
        (namespaces, "the namespaces", ""),
        (daemon_sets, "the DaemonSets", ", so the nodes of the speakers are not carried over"),
        (nodes, "the Nodes", ", so their taints are not checked"),
    ] {
        match listed {
            Ok(found) => objects.extend(found),
            Err(error) => messages.warn(error.message(&subject, consequence)),
        }
    }
    Ok(Source { objects, snapshot: cluster.snapshot })
}

/// Returns no objects if this version of MetalLB does not have the kind.
async fn list_resources(
    client: &Client,
    group: &str,
    kind: &str,
    plural: &str,
) -> Result<Vec<Value>, String> {
    for version in VERSIONS {
        let versioned_kind = GroupVersionKind::gvk(group, version, kind);
        let resource = ApiResource::from_gvk_with_plural(&versioned_kind, plural);
        let api: Api<DynamicObject> = Api::all_with(client.clone(), &resource);
        match list_all_pages(api, ListParams::default(), to_json).await {
            Ok(objects) => return Ok(objects),
            Err(ListError::NotFound(_)) => {}
            Err(error) => return Err(error.message(&format!("{plural}.{group}"), "")),
        }
    }
    Ok(Vec::new())
}

fn to_json<K: Serialize>(object: K) -> Option<Value> {
    serde_json::to_value(object).ok()
}

/// Leaves out the largest parts, which the import does not read.
fn node_to_json(mut node: Node) -> Option<Value> {
    node.status = None;
    node.metadata.managed_fields = None;
    to_json(node)
}
