//! The pods of both programs, however they were installed, and the settings that they run with.

use cloud_provider::commands::containers::ProgramContainer;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use types::kubernetes::{ObjectKey, Service};
use types::text::short_list;

const DEFAULT_CLASS: &str = "kube-vip.io/kube-vip-class";
const DEFAULT_HTTP_PORT: u16 = 2112;
const SYSTEM_NAMESPACE: &str = "kube-system";

/// The fields of a Pod in use.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct PodObject {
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
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct StateDetail {
    reason: String,
}

/// A pod of either program.
#[derive(Debug, Clone)]
pub(crate) struct Pod {
    pub(crate) key: ObjectKey,
    /// Empty until it is scheduled.
    pub(crate) node: String,
    pub(crate) version: String,
    /// Its condition `Ready`.
    pub(crate) is_ready: bool,
    /// Why its container does not run, such as `CrashLoopBackOff`.
    pub(crate) stopped: Option<String>,
    pub(crate) container: ProgramContainer,
    /// Where kube-vip answers the API server; `None` if it listens nowhere, or only on loopback.
    pub(crate) http_port: Option<u16>,
    /// Its [`Workload::name`].
    workload: String,
    service_account: String,
    created: String,
}

impl Pod {
    /// Returns `None` for a pod of another program, and for one that has ended or is ending.
    pub(crate) fn new(PodObject { metadata, spec, status }: PodObject) -> Option<Self> {
        let container = ProgramContainer::find(spec.containers)?;
        let has_ended = matches!(status.phase.as_str(), "Succeeded" | "Failed");
        // Any tenant can make a pod that looks like kube-vip, but not one in the node's network.
        let cannot_announce = container.is_announcer && !spec.host_network;
        if has_ended || cannot_announce || metadata.deletion_timestamp.is_some() {
            return None;
        }
        let is_ready = |it: &Condition| it.kind == "Ready" && it.status == "True";
        Some(Self {
            version: version(&container, &metadata),
            is_ready: status.conditions.iter().any(is_ready),
            stopped: stop_reason(&status, container.field("name")),
            http_port: http_port(&container, &metadata),
            workload: workload_name(&metadata, &spec.node_name),
            container,
            key: ObjectKey::new(metadata.namespace, metadata.name),
            node: spec.node_name,
            service_account: spec.service_account_name,
            created: metadata.creation_timestamp.unwrap_or_default(),
        })
    }

    /// Returns its node, or its own name while it has none.
    pub(crate) fn place(&self) -> &str {
        if self.node.is_empty() { &self.key.name } else { &self.node }
    }
}

/// The tag of the image, if that is a version: `kubectl set image` leaves the label as it was.
fn version(container: &ProgramContainer, metadata: &Metadata) -> String {
    let image = container.field("image").split('@').next().unwrap_or_default();
    let tag = image.rsplit_once(':').map(|(_, tag)| tag).filter(|tag| !tag.contains('/'));
    let number = tag.map(|tag| tag.trim_start_matches('v'));
    let number =
        number.filter(|it| it.starts_with(|c: char| c.is_ascii_digit()) && it.contains('.'));
    let label = metadata.labels.get("app.kubernetes.io/version").map(String::as_str);
    number.or(label).or(tag).unwrap_or("unknown").to_owned()
}

fn stop_reason(status: &Status, container: &str) -> Option<String> {
    let own = status.container_statuses.iter().find(|it| it.name == container);
    let Some((state, detail)) = own.and_then(|own| own.state.first_key_value()) else {
        return (status.phase != "Running").then(|| "Pending".to_owned());
    };
    (state != "running").then(|| detail.reason.clone())
}

fn http_port(container: &ProgramContainer, metadata: &Metadata) -> Option<u16> {
    let (flag, variable) = ("prometheusHTTPServer", "prometheus_server");
    match container.setting(flag, variable) {
        // It is set in a file or in another object.
        None => {
            let annotated = metadata.annotations.get("prometheus.io/port");
            Some(annotated.and_then(|port| port.parse().ok()).unwrap_or(DEFAULT_HTTP_PORT))
        }
        // An empty flag turns the server off, an empty variable is no setting.
        Some("") => (!container.has_setting(flag, "")).then_some(DEFAULT_HTTP_PORT),
        Some(address) => {
            let (host, port) = address.rsplit_once(':')?;
            let is_loopback = matches!(host, "localhost" | "[::1]") || host.starts_with("127.");
            port.parse().ok().filter(|_| !is_loopback)
        }
    }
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
pub(crate) struct Workload {
    /// Such as `DaemonSet kube-system/kube-vip-ds`.
    pub(crate) name: String,
    pub(crate) namespace: String,
    /// By node; at least one.
    pub(crate) pods: Vec<Pod>,
    /// That of the newest pod.
    pub(crate) container: ProgramContainer,
    /// Its service account; `None` if it has a kubeconfig instead.
    pub(crate) account: Option<ObjectKey>,
    /// `None` for the cloud provider, and for an announcer of the control plane alone.
    pub(crate) services: Option<ServiceSettings>,
    /// The rights that its account needs and lacks.
    pub(crate) denied: Vec<Right>,
}

impl Workload {
    /// Groups `pods` by what has made them.
    pub(crate) fn all(pods: impl IntoIterator<Item = Pod>) -> Vec<Self> {
        let mut by_name: BTreeMap<String, Vec<Pod>> = BTreeMap::new();
        for pod in pods {
            by_name.entry(pod.workload.clone()).or_default().push(pod);
        }
        let mut all: Vec<Self> = by_name.into_values().filter_map(Self::new).collect();
        // A provider among those of the administrator makes any other a tenant's look-alike.
        let announcers = all.iter().filter(|workload| workload.container.is_announcer);
        let mut trusted: BTreeSet<String> = announcers.map(|it| it.namespace.clone()).collect();
        trusted.insert(SYSTEM_NAMESPACE.to_owned());
        if all.iter().any(|it| !it.container.is_announcer && trusted.contains(&it.namespace)) {
            all.retain(|workload| trusted.contains(&workload.namespace));
        }
        all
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
            services: ServiceSettings::new(&container),
            container,
            denied: Vec::new(),
            pods,
        })
    }

    /// Returns the control-plane addresses that it announces, as they are set.
    pub(crate) fn control_plane_address(&self) -> Option<&str> {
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

    pub(crate) fn may_use_bgp(&self) -> bool {
        self.container.switch("bgp", "bgp_enable") != Some(false)
    }

    /// Returns the rights without which it serves no Service. `pools` is the provider's ConfigMap.
    pub(crate) fn needed_rights(&self, pools: &ObjectKey) -> Vec<Right> {
        let right = |verb, resource, namespace: &str, name: &str| Right {
            verb,
            resource,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        };
        if !self.container.is_announcer {
            let mut rights =
                ["list", "watch", "patch"].map(|it| right(it, "services", "", "")).to_vec();
            // Another provider may read another ConfigMap.
            let own = self.container.variable("KUBEVIP_CONFIG_MAP");
            if own.is_some_and(|own| *pools.name == *if own.is_empty() { "kubevip" } else { own }) {
                rights.push(right("list", "configmaps", &pools.namespace, &pools.name));
            }
            return rights;
        }
        let Some(settings) = self.services.as_ref().filter(|it| it.is_known) else {
            return Vec::new();
        };
        let namespace = &settings.namespace;
        let mut rights = ["list", "watch"].map(|it| right(it, "services", namespace, "")).to_vec();
        if settings.writes_status {
            rights.push(right("patch", "services/status", namespace, ""));
        }
        rights
    }

    /// Says which rights it lacks and what to do; `None` if it has all.
    pub(crate) fn denied_message(&self) -> Option<String> {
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
pub(crate) struct Right {
    pub(crate) verb: &'static str,
    /// With its subresource, such as `services/status`.
    pub(crate) resource: &'static str,
    /// Empty: all.
    pub(crate) namespace: String,
    /// Empty: all.
    pub(crate) name: String,
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{} {} {}", self.verb, self.resource, self.name).trim_end())
    }
}

/// Which Services an announcer serves, and how.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting by itself")]
pub(crate) struct ServiceSettings {
    /// Whether all are in the pod itself. If not, the others are the defaults, and prove nothing.
    pub(crate) is_known: bool,
    /// Empty: none.
    pub(crate) class: String,
    pub(crate) serves_without_class: bool,
    /// Classes whose addresses it announces from the status.
    pub(crate) followed_classes: Vec<String>,
    /// Empty: all.
    pub(crate) namespace: String,
    pub(crate) writes_status: bool,
    pub(crate) bgp: bool,
    pub(crate) routing_table: bool,
}

impl Default for ServiceSettings {
    fn default() -> Self {
        Self {
            is_known: true,
            class: DEFAULT_CLASS.to_owned(),
            serves_without_class: true,
            followed_classes: Vec::new(),
            namespace: String::new(),
            writes_status: true,
            bgp: false,
            routing_table: false,
        }
    }
}

impl ServiceSettings {
    fn new(container: &ProgramContainer) -> Option<Self> {
        if !container.is_announcer || container.switch("services", "svc_enable") == Some(false) {
            return None;
        }
        let is_set =
            |flag, variable| container.setting(flag, variable).is_some_and(|it| !it.is_empty());
        let switch = |flag, variable, default| {
            let is_given = container.has_setting(flag, "") || is_set(flag, variable);
            container.switch(flag, variable).filter(|_| is_given).unwrap_or(default)
        };
        // Here an empty value means "none".
        let class = container.setting("lbClassName", "lb_class_name");
        let is_class_given = container.has_setting("lbClassName", "lb_class_name");
        let class_name = class.filter(|_| is_class_given).unwrap_or(DEFAULT_CLASS);
        let is_legacy = switch("lbClassNameLegacyHandling", "lb_class_legacy_handling", true);
        let namespace = container.variable("svc_namespace");
        let bgp = switch("bgp", "bgp_enable", false);
        let routing_table = switch("table", "vip_routingtable", false);
        let followed = container.setting("lbClassesFromStatus", "lb_classes_from_status");
        let followed = followed.unwrap_or_default().split(',').map(|name| name.trim().to_owned());
        Some(Self {
            followed_classes: followed.collect(),
            is_known: class.is_some() && namespace.is_some(),
            class: class_name.to_owned(),
            serves_without_class: !switch("lbClassOnly", "lb_class_only", false)
                && (is_legacy || class_name.is_empty()),
            namespace: namespace.unwrap_or_default().to_owned(),
            writes_status: !switch("disableServiceUpdates", "disable_service_updates", false),
            bgp,
            routing_table,
        })
    }

    pub(crate) fn serves_class(&self, class: Option<&str>) -> bool {
        !self.is_known || class.map_or(self.serves_without_class, |class| class == self.class)
    }

    pub(crate) fn follows(&self, service: &Service) -> bool {
        service.load_balancer_class.as_ref().is_some_and(|it| self.followed_classes.contains(it))
    }

    pub(crate) fn serves(&self, service: &Service) -> bool {
        (self.serves_class(service.load_balancer_class.as_deref()) || self.follows(service))
            && (self.namespace.is_empty() || *self.namespace == *service.key.namespace)
    }
}
