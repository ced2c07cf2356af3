//! The pods of both programs, however they were installed, and the settings that they run with.

use crate::commands::containers::ProgramContainer;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use types::kubernetes::ObjectKey;
use types::node_summary::NodeSummary;
use types::placement::settings::ServiceSettings;
use types::text::short_list;

/// An error of the settings has a heading, the fault, and a hint.
const MAX_LOG_LINES: usize = 3;

/// The fields of a Pod in use.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct PodObject {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    namespace: String,
    name: String,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
    owner_references: Vec<Owner>,
    creation_timestamp: Option<String>,
    deletion_timestamp: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Owner {
    kind: String,
    name: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    node_name: String,
    host_network: bool,
    service_account_name: String,
    containers: Vec<Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    phase: String,
    conditions: Vec<Condition>,
    container_statuses: Vec<ContainerStatus>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Condition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ContainerStatus {
    name: String,
    state: BTreeMap<String, StateDetail>,
    #[serde(rename = "lastState")]
    last_state: BTreeMap<String, StateDetail>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct StateDetail {
    reason: String,
    message: String,
}

/// A pod of either program.
#[derive(Debug, Clone)]
pub struct Pod {
    /// Namespace and name.
    pub key: ObjectKey,
    /// Empty until it is scheduled.
    pub node: String,
    /// The version of the program.
    pub version: String,
    /// Its condition `Ready`.
    pub is_ready: bool,
    /// Why its container does not run, and what to do.
    pub stopped: Option<String>,
    /// The container of the program.
    pub container: ProgramContainer,
    /// Where kube-vip answers the API server; `None` if it listens nowhere, or only on loopback.
    pub http_port: Option<u16>,
    pub(super) labels: BTreeMap<String, String>,
    /// Its [`Workload::name`].
    workload: String,
    service_account: String,
    created: String,
    pub(super) is_deleted: bool,
}

impl Pod {
    /// Returns `None` for a pod of another program, and for one that has ended.
    pub fn new(PodObject { metadata, spec, status }: PodObject) -> Option<Self> {
        let container = ProgramContainer::find(spec.containers)?;
        let has_ended = matches!(status.phase.as_str(), "Succeeded" | "Failed");
        // Any tenant can make a pod that looks like kube-vip, but not one in the node's network.
        let cannot_announce = container.is_announcer && !spec.host_network;
        if has_ended || cannot_announce {
            return None;
        }
        let is_ready =
            |condition: &Condition| condition.kind == "Ready" && condition.status == "True";
        Some(Self {
            version: version(&container, &metadata),
            is_ready: status.conditions.iter().any(is_ready),
            stopped: stop_reason(&status, &container),
            http_port: container.http_port(&metadata.annotations),
            workload: workload_name(&metadata, &spec.node_name),
            container,
            key: ObjectKey::new(metadata.namespace, metadata.name),
            node: spec.node_name,
            labels: metadata.labels,
            service_account: spec.service_account_name,
            created: metadata.creation_timestamp.unwrap_or_default(),
            is_deleted: metadata.deletion_timestamp.is_some(),
        })
    }

    /// Returns its node, or its own name while it has none.
    pub fn place(&self) -> &str {
        if self.node.is_empty() { &self.key.name } else { &self.node }
    }
}

/// The tag of the image, if that is a version: `kubectl set image` leaves the label as it was.
fn version(container: &ProgramContainer, metadata: &Metadata) -> String {
    let image = container.field("image").split('@').next().unwrap_or_default();
    let tag = image.rsplit_once(':').map(|(_, tag)| tag).filter(|tag| !tag.contains('/'));
    let number = tag.map(|tag| tag.trim_start_matches('v'));
    let number =
        number.filter(|text| text.starts_with(|c: char| c.is_ascii_digit()) && text.contains('.'));
    let label = metadata.labels.get("app.kubernetes.io/version").map(String::as_str);
    number.or(label).or(tag).unwrap_or("unknown").to_owned()
}

fn stop_reason(status: &Status, container: &ProgramContainer) -> Option<String> {
    let own =
        status.container_statuses.iter().find(|listed| listed.name == container.field("name"));
    let reason = match own.and_then(|own| own.state.first_key_value()) {
        Some((state, _)) if state == "running" => return None,
        Some((_, detail)) => detail.reason.as_str(),
        None if status.phase == "Running" => return None,
        None => "Pending",
    };
    let last_end =
        own.and_then(|own| own.state.get("terminated").or(own.last_state.get("terminated")));
    let remedy = match last_end {
        _ if reason.contains("Image") => format!(
            "the node lacks the image {}; run manifests/load-images.sh or make install for it, or check its registry",
            container.field("image")
        ),
        Some(end) if end.reason == "OOMKilled" => {
            "it ran out of memory; raise its limit".to_owned()
        }
        Some(end) if end.message.trim().is_empty() => {
            "kubectl logs shows why it has ended".to_owned()
        }
        Some(end) => {
            let lines: Vec<&str> = end.message.trim().lines().map(str::trim).collect();
            let last = lines.rchunks(MAX_LOG_LINES).next().unwrap_or_default().join(" ");
            format!("correct what the end of its log says: {last}")
        }
        None => "kubectl describe pod shows why".to_owned(),
    };
    Some(format!("the pod does not run ({reason}): {remedy}"))
}

fn workload_name(metadata: &Metadata, node: &str) -> String {
    let Metadata { namespace, name, .. } = metadata;
    let Some(owner) = metadata.owner_references.first() else {
        return format!("Pod {namespace}/{name}");
    };
    match owner.kind.as_str() {
        // The kubelet appends the name of its node.
        "Node" => {
            let name = name.strip_suffix(&format!("-{node}")).unwrap_or(name);
            format!("static pods {namespace}/{name}")
        }
        // A Deployment appends a hash.
        "ReplicaSet" => {
            let name = owner.name.rsplit_once('-').map_or(owner.name.as_str(), |parts| parts.0);
            format!("Deployment {namespace}/{name}")
        }
        kind => format!("{kind} {namespace}/{}", owner.name),
    }
}

/// The pods of one DaemonSet, Deployment or StatefulSet, or static pods with one name.
#[derive(Debug, Clone)]
pub struct Workload {
    /// Such as `DaemonSet kube-system/kube-vip-ds`.
    pub name: String,
    /// The namespace of its pods.
    pub namespace: String,
    /// By node; at least one.
    pub pods: Vec<Pod>,
    /// That of the newest pod.
    pub container: ProgramContainer,
    /// Its service account; `None` if it has a kubeconfig instead.
    pub account: Option<ObjectKey>,
    /// `None` for the cloud provider, and for an announcer of the control plane alone.
    pub services: Option<ServiceSettings>,
    /// The rights that its account needs and lacks.
    pub denied: Vec<Right>,
}

impl Workload {
    /// Groups `pods` by what has made them.
    pub(super) fn all(
        pods: impl IntoIterator<Item = Pod>,
        is_lost: impl Fn(&str) -> bool,
    ) -> Vec<Self> {
        let mut by_name: BTreeMap<String, Vec<Pod>> = BTreeMap::new();
        for pod in pods {
            if !pod.is_deleted || is_lost(&pod.node) {
                by_name.entry(pod.workload.clone()).or_default().push(pod);
            }
        }
        by_name.into_values().filter_map(Self::new).collect()
    }

    fn new(mut pods: Vec<Pod>) -> Option<Self> {
        pods.sort_by(|one, other| (&one.node, &one.key).cmp(&(&other.node, &other.key)));
        pods.dedup_by(|one, other| one.key == other.key);
        let newest = pods.iter().max_by_key(|pod| &pod.created)?;
        let container = newest.container.clone();
        let has_kubeconfig = container.mounts("/etc/kubernetes")
            || container.has_setting("k8sConfigPath", "k8s_config_file")
            || container.has_setting("kubeconfig", "KUBECONFIG");
        let account = ObjectKey::new(newest.key.namespace.clone(), &*newest.service_account);
        Some(Self {
            name: newest.workload.clone(),
            namespace: newest.key.namespace.to_string(),
            account: Some(account).filter(|account| !has_kubeconfig && !account.name.is_empty()),
            services: container.guess_service_settings(),
            container,
            denied: Vec::new(),
            pods,
        })
    }

    /// Replaces the guessed settings by those of the newest pod that has reported its own.
    pub fn use_reported_settings<'a>(
        &mut self,
        summary_of: impl Fn(&ObjectKey) -> Option<&'a NodeSummary>,
    ) {
        let reported =
            self.pods.iter().filter_map(|pod| Some((&pod.created, summary_of(&pod.key)?)));
        if let Some((_, summary)) = reported.max_by_key(|(created, _)| *created) {
            self.services.clone_from(&summary.services);
        }
    }

    /// Returns the control-plane addresses that it announces, as they are set.
    pub fn control_plane_address(&self) -> Option<&str> {
        let container = &self.container;
        let addresses = [("address", "address"), ("vip", "vip_address")].into_iter();
        let mut addresses = addresses.filter_map(|(flag, name)| container.setting(flag, name));
        let is_on = if container.has_setting("controlplane", "cp_enable") {
            container.switch("controlplane", "cp_enable") != Some(false)
        } else {
            container.is_announcer && self.services.is_none()
        };
        addresses.find(|address| !address.is_empty()).filter(|_| is_on)
    }

    /// Returns whether its settings enable BGP, or are unknown.
    pub fn may_use_bgp(&self) -> bool {
        self.container.switch("bgp", "bgp_enable") != Some(false)
    }

    /// Returns the rights without which it serves no Service. `pools` is the provider's ConfigMap.
    pub fn needed_rights(&self, pools: &ObjectKey) -> Vec<Right> {
        let right = |verb, resource, namespace: &str, name: &str| Right {
            verb,
            resource,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        if !self.container.is_announcer {
            let mut rights =
                ["list", "watch", "patch"].map(|verb| right(verb, "services", "", "")).to_vec();
            // Another provider may read another ConfigMap.
            let own = self.container.variable("KUBEVIP_CONFIG_MAP");
            if own.is_some_and(|own| *pools.name == *if own.is_empty() { "kubevip" } else { own }) {
                rights.push(right("list", "configmaps", &pools.namespace, &pools.name));
            }
            return rights;
        }
        let Some(settings) = self.services.as_ref().filter(|settings| !settings.is_guess) else {
            return Vec::new();
        };
        let namespace = &settings.namespace;
        let mut rights =
            ["list", "watch"].map(|verb| right(verb, "services", namespace, "")).to_vec();
        if !settings.leaves_status {
            rights.push(right("patch", "services/status", namespace, ""));
        }
        rights
    }

    /// Says which rights it lacks and what to do; `None` if it has all.
    pub fn denied_message(&self) -> Option<String> {
        let account = self.account.as_ref().filter(|_| !self.denied.is_empty())?;
        Some(format!(
            "the ServiceAccount {account} may not {}: apply the RBAC roles and bindings of the \
             manifest or the chart again",
            short_list(&self.denied)
        ))
    }
}

/// A right in the core API group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Right {
    /// Such as `list`.
    pub verb: &'static str,
    /// With its subresource, such as `services/status`.
    pub resource: &'static str,
    /// Empty: all.
    pub namespace: String,
    /// Empty: all.
    pub name: String,
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{} {} {}", self.verb, self.resource, self.name).trim_end())
    }
}
