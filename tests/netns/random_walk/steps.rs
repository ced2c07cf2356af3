//! What an administrator, a user or a fault does to the cluster.

use super::cluster::{Cluster, Process, Version};
use super::config::{Peer, Pool};
use super::harmless::Harmless;
use super::network::RouterName;
use super::objects::{Endpoints, Families, FixedAddress, Manifest, Node, merge_patch, slice_name};
use crate::random_walk::plugin::check_and_write;
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use serde::Serialize;
use serde_json::{Value, from_value, json};
use std::time::Duration;
use tests::cluster::merge;
use tests::l2_cluster::api_uplink::Way;
use tests::l2_cluster::objects::NAMESPACE;
use tokio::time::sleep;
use types::address::Family;
use types::annotations::LOADBALANCER_IPS;

/// The keys of the labels that steps give to Nodes.
const NODE_LABELS: [&str; 2] = ["rack", "fast"];
/// What a reload of the host's firewall does to kube-vip.
pub(super) const DELETE_TABLES: &str = "nft list tables | grep kube-vip | while read -r table; do
    nft delete $table || true
  done";

#[derive(Debug, Clone, Serialize)]
pub(super) enum Step {
    Create(String, Manifest),
    Edit(String, Edit),
    /// `kubectl replace` with the same manifest.
    Replace(String),
    Delete(String),
    Pods(&'static str, Endpoints),
    Node(&'static str, Node),
    /// Like every edit of the ConfigMap, it also undoes a typing error or a deletion.
    GlobalRange(&'static str),
    Pool(String, Option<Pool>),
    RenamePool(String, String),
    Peer(RouterName, Option<Peer>),
    /// In the value of this key.
    Typo(String, Typo),
    DeleteConfigMap,
    RestoreConfigMap,
    NodeReady(&'static str, bool),
    /// With this signal.
    Stop(Process, &'static str),
    Start(Process, Version),
    Restart(Process, Version),
    /// A restart that waits for the readiness probe, as a DaemonSet does.
    RollOut(&'static str),
    Freeze(Process),
    Thaw(Process),
    /// The cable of a node, or `dmz-NODE`.
    Cut(String),
    /// The same, but the node keeps its carrier.
    Detach(String),
    Mend(String),
    DeleteTables(&'static str),
    ApiSilent(Vec<&'static str>),
    ApiRefused(Vec<&'static str>),
    ApiSlow(Vec<&'static str>),
    ApiOpen(Vec<&'static str>),
    /// For so many seconds.
    FreezeApiServer(u64),
    RestartApiServer,
    /// Lets the faults last for so many seconds.
    Wait(u64),
    Harmless(Harmless),
}

#[derive(Debug, Clone, Serialize)]
pub(super) enum Edit {
    LoadBalancer(bool),
    Local(bool),
    /// With the new value of the annotation, if the user has written that.
    Families(Families, Option<FixedAddress>),
    Port(u16),
    App(&'static str),
    /// Writes only the field that it names. `None` removes both.
    Fixed(Option<FixedAddress>),
    Label(&'static str, &'static str),
    Annotation(&'static str, Option<String>),
}

#[derive(Debug, Clone, Copy, Serialize)]
pub(super) enum Typo {
    UnknownField,
    Syntax,
    Address,
}

impl Step {
    pub(super) const fn is_fault(&self) -> bool {
        matches!(
            self,
            Self::Typo(..)
                | Self::DeleteConfigMap
                | Self::NodeReady(_, false)
                | Self::Stop(..)
                | Self::Restart(..)
                | Self::RollOut(_)
                | Self::Freeze(_)
                | Self::Cut(_)
                | Self::Detach(_)
                | Self::DeleteTables(_)
                | Self::ApiSilent(_)
                | Self::ApiRefused(_)
                | Self::ApiSlow(_)
                | Self::FreezeApiServer(_)
                | Self::RestartApiServer
        )
    }

    pub(super) async fn apply(self, cluster: &mut Cluster) -> Result<()> {
        let config = &mut cluster.objects.config;
        match self {
            Self::Create(name, manifest) => create(cluster, &name, manifest, &json!({})).await,
            Self::Edit(name, change) => edit(cluster, &name, change).await,
            Self::Replace(name) => replace(cluster, &name).await,
            Self::Delete(name) => delete(cluster, &name).await,
            Self::Pods(app, endpoints) => set_pods(cluster, app, endpoints).await,
            Self::Node(name, node) => set_node(cluster, name, node).await,
            Self::GlobalRange(range) => {
                config.global = range;
                write_config(cluster).await
            }
            Self::Pool(name, pool) => {
                config.pools.remove(&name);
                config.pools.extend(pool.map(|pool| (name, pool)));
                write_config(cluster).await
            }
            Self::RenamePool(old, new) => {
                let pool = config.pools.remove(&old).context("no such pool")?;
                config.pools.insert(new, pool);
                write_config(cluster).await
            }
            Self::Peer(router, peer) => {
                config.peers.remove(&router);
                config.peers.extend(peer.map(|peer| (router, peer)));
                write_config(cluster).await
            }
            Self::Typo(key, typo) => write_typo(cluster, &key, typo).await,
            Self::DeleteConfigMap => cluster.segment.api.set_pools(&Value::Null).await,
            Self::RestoreConfigMap => write_config(cluster).await,
            Self::NodeReady(node, is_ready) => cluster.segment.set_ready(node, is_ready).await,
            Self::Stop(process, signal) => cluster.stop_process(process, signal).await,
            Self::Start(process, version) => cluster.start_process(process, version).await,
            Self::Restart(process, version) => restart(cluster, process, version).await,
            Self::RollOut(node) => {
                restart(cluster, Process::Announcer(node), Version::Today).await?;
                cluster.await_ready(node).await
            }
            Self::Freeze(process) => cluster.running(process)?.signal("STOP").await,
            Self::Thaw(process) => cluster.running(process)?.signal("CONT").await,
            Self::Cut(cable) => {
                let fault = cluster.segment.cut(&cable).await?;
                cluster.cable_faults.insert(cable, fault);
                Ok(())
            }
            Self::Detach(cable) => {
                let fault = cluster.segment.detach(&cable).await?;
                cluster.cable_faults.insert(cable, fault);
                Ok(())
            }
            Self::Mend(cable) => {
                cluster.cable_faults.remove(&cable).context("the cable has no fault")?.mend();
                Ok(())
            }
            Self::DeleteTables(node) => {
                crate::dhcp::fixture::shell(&cluster.segment, node, DELETE_TABLES).await.map(drop)
            }
            Self::ApiSilent(nodes) => set_api_way(cluster, &nodes, Way::Silent).await,
            Self::ApiRefused(nodes) => set_api_way(cluster, &nodes, Way::Refused).await,
            Self::ApiSlow(nodes) => set_api_way(cluster, &nodes, Way::SLOW).await,
            Self::ApiOpen(nodes) => set_api_way(cluster, &nodes, Way::Open).await,
            Self::FreezeApiServer(seconds) => {
                let server = cluster.segment.api.api_server()?;
                server.signal("STOP").await?;
                sleep(Duration::from_secs(seconds)).await;
                server.signal("CONT").await
            }
            Self::RestartApiServer => cluster.segment.api.restart().await,
            Self::Harmless(event) => event.apply(cluster).await,
            Self::Wait(seconds) => {
                sleep(Duration::from_secs(seconds)).await;
                Ok(())
            }
        }
    }
}

/// Creates a Service, with `more` merged into its manifest.
pub(super) async fn create(
    cluster: &mut Cluster,
    name: &str,
    manifest: Manifest,
    more: &Value,
) -> Result<()> {
    let mut service = manifest.to_json(name);
    merge(&mut service, more);
    services(cluster).create(&PostParams::default(), &from_value(service)?).await?;
    cluster.objects.services.insert(name.to_owned(), manifest);
    write_slices(cluster, name).await
}

async fn edit(cluster: &mut Cluster, name: &str, change: Edit) -> Result<()> {
    let api = services(cluster);
    let manifest = cluster.objects.services.get_mut(name).context("no such Service")?;
    let before = Manifest { fixed: None, ..manifest.clone() };
    let mut patch = json!({});
    match change {
        Edit::LoadBalancer(is_on) => manifest.is_load_balancer = is_on,
        Edit::Local(is_on) => manifest.is_local = is_on,
        Edit::Families(families, fixed) => {
            manifest.families = families;
            if let Some(fixed) = fixed {
                patch = fixed.to_json();
                manifest.fixed = Some(fixed);
            }
            // The API server wants the second cluster IP to go with its family.
            if matches!(families, Families::Single(_)) {
                let first = api.get(name).await?.spec.and_then(|spec| spec.cluster_ip);
                merge(&mut patch, &json!({"spec": {"clusterIPs": [first]}}));
            }
        }
        Edit::Port(port) => manifest.port = port,
        Edit::App(app) => manifest.app = app,
        Edit::Fixed(fixed) => {
            let neither = json!({
                "metadata": {"annotations": {LOADBALANCER_IPS: null}},
                "spec": {"loadBalancerIP": null},
            });
            patch = fixed.as_ref().map_or(neither, FixedAddress::to_json);
            // An annotation that the Service has already is no edit, and would not undo one of the spec.
            let present = api
                .get(name)
                .await?
                .metadata
                .annotations
                .unwrap_or_default()
                .remove(LOADBALANCER_IPS);
            if patch.pointer("/metadata/annotations") == Some(&json!({LOADBALANCER_IPS: present})) {
                merge(&mut patch, &json!({"spec": {"loadBalancerIP": null}}));
            }
            manifest.fixed = fixed;
        }
        Edit::Label(key, value) => drop(manifest.labels.insert(key, value)),
        Edit::Annotation(key, Some(value)) => drop(manifest.annotations.insert(key, value)),
        Edit::Annotation(key, None) => drop(manifest.annotations.remove(key)),
    }
    let after = Manifest { fixed: None, ..manifest.clone() };
    merge(&mut patch, &merge_patch(&before.to_json(name), &after.to_json(name)));
    api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await?;
    if (before.app, before.families) != (after.app, after.families) {
        write_slices(cluster, name).await?;
    }
    Ok(())
}

async fn replace(cluster: &Cluster, name: &str) -> Result<()> {
    let api = services(cluster);
    let manifest = cluster.objects.services.get(name).context("no such Service")?;
    let mut service: Service = from_value(manifest.to_json(name))?;
    loop {
        service.metadata.resource_version = api.get(name).await?.metadata.resource_version;
        match api.replace(name, &PostParams::default(), &service).await {
            // A program has written in between.
            Err(kube::Error::Api(status)) if status.code == 409 => {}
            result => return Ok(result.map(drop)?),
        }
    }
}

async fn delete(cluster: &mut Cluster, name: &str) -> Result<()> {
    cluster.objects.services.remove(name);
    services(cluster).delete(name, &DeleteParams::default()).await?;
    write_slices(cluster, name).await
}

async fn set_pods(cluster: &mut Cluster, app: &'static str, endpoints: Endpoints) -> Result<()> {
    cluster.objects.endpoints.insert(app, endpoints);
    for (name, manifest) in &cluster.objects.services {
        if manifest.app == app {
            write_slices(cluster, name).await?;
        }
    }
    Ok(())
}

/// Does the work of the EndpointSlice controller for one Service, which may be gone.
async fn write_slices(cluster: &Cluster, name: &str) -> Result<()> {
    let slices: Api<EndpointSlice> = Api::namespaced(cluster.segment.api.client.clone(), NAMESPACE);
    let manifest = cluster.objects.services.get(name);
    for family in [Family::V4, Family::V6] {
        let slice = slice_name(name, family);
        if let Some(manifest) = manifest.filter(|it| it.families.list().contains(&family)) {
            let endpoints = cluster.objects.endpoints_of(manifest.app);
            let patch = Patch::Apply(endpoints.to_json(name, manifest.app, family)?);
            slices.patch(&slice, &PatchParams::apply("tests").force(), &patch).await?;
        } else if slices.get_opt(&slice).await?.is_some() {
            slices.delete(&slice, &DeleteParams::default()).await?;
        }
    }
    Ok(())
}

async fn set_node(cluster: &mut Cluster, name: &'static str, node: Node) -> Result<()> {
    let labels = NODE_LABELS.iter().map(|key| (*key, json!(node.labels.get(key))));
    let patch = json!({
        "metadata": {"labels": labels.collect::<Value>()},
        "spec": {"unschedulable": node.is_cordoned},
    });
    cluster.objects.nodes.insert(name, node);
    cluster.segment.change_node(name, &patch).await
}

async fn write_config(cluster: &mut Cluster) -> Result<()> {
    let data = json!(cluster.objects.config.data());
    check_and_write(cluster, &data).await
}

async fn write_typo(cluster: &mut Cluster, key: &str, typo: Typo) -> Result<()> {
    let mut data = cluster.objects.config.data();
    let text = data.get_mut(key).context("no such key")?;
    *text = match typo {
        Typo::UnknownField => text.replacen('{', "{\"prority\":10,", 1),
        Typo::Syntax => text.replacen('}', "", 1),
        Typo::Address => text.replacen('.', ",", 1),
    };
    check_and_write(cluster, &json!(data)).await
}

async fn restart(cluster: &mut Cluster, process: Process, version: Version) -> Result<()> {
    cluster.stop_process(process, "TERM").await?;
    cluster.start_process(process, version).await
}

async fn set_api_way(cluster: &Cluster, nodes: &[&str], way: Way) -> Result<()> {
    for node in nodes {
        cluster.segment.api_way(node, way).await?;
    }
    Ok(())
}

fn services(cluster: &Cluster) -> Api<Service> {
    cluster.segment.api.services(NAMESPACE)
}
