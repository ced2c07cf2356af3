//! Reads from the workloads of both programs the settings that decide whether an address is
//! announced, and the nodes that kube-vip runs on.

use crate::commands::pools::{ListError, list_all_pages};
use crate::config::CONFIG_MAP_SETTINGS;
use ipam::state::Installation;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, Client};
use serde_json::Value;
use std::collections::BTreeSet;
use types::kubernetes::ObjectKey;
use types::settings::{Setting, parse_go_bool};

/// Returns what the workloads that use the ConfigMap `pools` say.
pub(super) async fn read(client: &Client, pools: &ObjectKey) -> Result<Installation, ListError> {
    let list = |api| list_all_pages(api, ListParams::default(), |it| Workload::new(it, pools));
    let beside_pools = |kind| Api::namespaced_with(client.clone(), &pools.namespace, &kind);
    let (daemon_sets, stateful_sets, deployments) = tokio::join!(
        list(Api::all_with(client.clone(), &ApiResource::erase::<DaemonSet>(&()))),
        list(beside_pools(ApiResource::erase::<StatefulSet>(&()))),
        list(beside_pools(ApiResource::erase::<Deployment>(&()))),
    );
    let mut workloads = of_administrator(daemon_sets?, pools);
    // The announcers have the same `tenant_isolation`, unless somebody has forgotten them.
    workloads.extend(stateful_sets.unwrap_or_default());
    workloads.extend(deployments.unwrap_or_default());
    let announcer_nodes = list_announcer_nodes(client, &workloads).await;
    Ok(Installation { announcer_nodes, ..settings_of(&workloads) })
}

/// Returns the DaemonSets beside the ConfigMap `pools`, or all if there is none. Any tenant can create
/// one that looks like kube-vip.
fn of_administrator(mut daemon_sets: Vec<Workload>, pools: &ObjectKey) -> Vec<Workload> {
    let is_beside_pools = |workload: &Workload| *workload.namespace == *pools.namespace;
    if daemon_sets.iter().any(is_beside_pools) {
        daemon_sets.retain(is_beside_pools);
    }
    daemon_sets
}

fn settings_of(workloads: &[Workload]) -> Installation {
    let announcers = workloads.iter().filter(|workload| workload.is_announcer);
    let bgp: Vec<Option<bool>> = announcers.map(|it| it.switch("bgp", "bgp_enable")).collect();
    let has_bgp = if bgp.contains(&Some(true)) {
        Some(true)
    } else if bgp.is_empty() || bgp.contains(&None) {
        None
    } else {
        Some(false)
    };
    let tenant_isolation = workloads.iter().any(|workload| {
        let flag = if workload.is_announcer { "tenantIsolation" } else { "tenant-isolation" };
        workload.switch(flag, "tenant_isolation") == Some(true)
    });
    Installation { tenant_isolation, has_bgp, announcer_nodes: None }
}

/// Returns the nodes with a pod of an announcer; `None` if there is none, or a list has failed.
async fn list_announcer_nodes(client: &Client, workloads: &[Workload]) -> Option<BTreeSet<String>> {
    let mut nodes = BTreeSet::new();
    for workload in workloads.iter().filter(|workload| workload.is_announcer) {
        let kind = ApiResource::erase::<Pod>(&());
        let pods: Api<DynamicObject> =
            Api::namespaced_with(client.clone(), &workload.namespace, &kind);
        let selected = ListParams::default().labels(&workload.pod_labels);
        let node_of =
            |pod: DynamicObject| Some(pod.data.pointer("/spec/nodeName")?.as_str()?.to_owned());
        nodes.extend(list_all_pages(pods, selected, node_of).await.ok()?);
    }
    if nodes.is_empty() { None } else { Some(nodes) }
}

/// A DaemonSet, StatefulSet or Deployment of one of the programs.
struct Workload {
    is_announcer: bool,
    namespace: String,
    /// The labels of its pods, as a selector.
    pod_labels: String,
    /// The container of the program.
    container: Value,
}

impl Workload {
    /// Returns `None` unless `object` runs a program that serves Services by the ConfigMap `pools`.
    fn new(object: DynamicObject, pools: &ObjectKey) -> Option<Self> {
        let template = object.data.pointer("/spec/template")?;
        let container = items(template.get("spec")?, "containers").find(|container| {
            is_named(container, "kube-vip-cloud-provider") || is_announcer(container)
        })?;
        let labels = object.data.pointer("/spec/selector/matchLabels")?.as_object()?;
        let pairs = labels.iter().filter_map(|(name, it)| Some(format!("{name}={}", it.as_str()?)));
        let workload = Self {
            is_announcer: is_announcer(container),
            namespace: object.metadata.namespace?,
            pod_labels: pairs.collect::<Vec<_>>().join(","),
            container: container.clone(),
        };
        let is_for_control_plane =
            workload.is_announcer && workload.switch("services", "svc_enable") == Some(false);
        let [namespace, name] = &CONFIG_MAP_SETTINGS;
        let uses_pools =
            workload.may_have(namespace, &pools.namespace) && workload.may_have(name, &pools.name);
        if uses_pools && !is_for_control_plane { Some(workload) } else { None }
    }

    /// Returns the value of the environment variable `name`, which is empty if it is not set.
    /// `None`: it may come from another object or from a file.
    fn variable(&self, name: &str) -> Option<&str> {
        let entry_of = |name| items(&self.container, "env").rfind(|it| text(it, "name") == name);
        if let Some(entry) = entry_of(name) {
            return entry.get("valueFrom").is_none().then(|| text(entry, "value"));
        }
        let has_other_source = self.container.get("envFrom").is_some()
            || entry_of("config_file").is_some()
            || words(&self.container).any(|word| word.starts_with("--config"));
        if has_other_source { None } else { Some("") }
    }

    fn may_have(&self, setting: &Setting, expected: &str) -> bool {
        match self.variable(setting.variable) {
            Some("") => setting.default == expected,
            Some(value) => value == expected,
            None => true,
        }
    }

    /// Returns whether a setting that is off by default is on; `None` if that is unknown.
    fn switch(&self, flag: &str, variable: &str) -> Option<bool> {
        let flag = format!("--{flag}");
        for word in words(&self.container).rev() {
            let (name, value) = word.split_once('=').unwrap_or((word, "true"));
            if name == flag {
                return parse_go_bool(value).ok();
            }
        }
        match self.variable(variable)? {
            "" => Some(false),
            value => parse_go_bool(value).ok(),
        }
    }
}

fn is_announcer(container: &Value) -> bool {
    is_named(container, "kube-vip") && words(container).any(|word| word == "manager")
}

fn is_named(container: &Value, program: &str) -> bool {
    text(container, "image").contains(program) || text(container, "name").contains(program)
}

/// Returns the command line of `container`.
fn words(container: &Value) -> impl DoubleEndedIterator<Item = &str> {
    items(container, "command").chain(items(container, "args")).filter_map(Value::as_str)
}

fn items<'a>(object: &'a Value, field: &str) -> std::slice::Iter<'a, Value> {
    object.get(field).and_then(Value::as_array).map_or(&[][..], Vec::as_slice).iter()
}

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object.get(field).and_then(Value::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn daemon_set_of_another_namespace_counts_only_without_one_beside_the_pools() {
        let counted = |namespaces: &[&str]| {
            let workload = |namespace: &&str| Workload {
                is_announcer: true,
                namespace: (*namespace).to_owned(),
                pod_labels: String::new(),
                container: Value::Null,
            };
            let pools = ObjectKey::new("kube-system", "kubevip");
            let workloads = of_administrator(namespaces.iter().map(workload).collect(), &pools);
            Vec::from_iter(workloads.into_iter().map(|workload| workload.namespace))
        };
        assert_eq!(counted(&["tenant", "kube-system"]), ["kube-system"]);
        assert_eq!(counted(&["kube-vip"]), ["kube-vip"]);
    }

    /// Returns `tenant_isolation` and `bgp_enable` of a cluster with this container.
    fn settings(image: &str, args: &[&str], env: &[(&str, &str)]) -> (bool, Option<bool>) {
        let env: Vec<_> = env.iter().map(|(name, it)| json!({"name": name, "value": it})).collect();
        let object = json!({
            "metadata": {"name": "it", "namespace": "kube-system"},
            "spec": {
                "selector": {"matchLabels": {"app": "it"}},
                "template": {"spec": {"containers": [{"image": image, "args": args, "env": env}]}},
            },
        });
        let pools = ObjectKey::new("kube-system", "kubevip");
        let workload = Workload::new(serde_json::from_value(object).unwrap(), &pools);
        let installation = settings_of(workload.as_slice());
        (installation.tenant_isolation, installation.has_bgp)
    }

    #[test]
    fn settings_are_read_from_flags_and_variables() {
        let on = [("svc_enable", "true"), ("tenant_isolation", "1"), ("bgp_enable", "true")];
        assert_eq!(settings("kube-vip:v1", &["manager"], &on), (true, Some(true)));
        let flags = ["manager", "--tenantIsolation=false", "--bgp=false"];
        assert_eq!(settings("kube-vip:v1", &flags, &on), (false, Some(false)));
        assert_eq!(settings("kube-vip:v1", &["manager", "--services"], &[]), (false, Some(false)));
        assert_eq!(settings("kube-vip:v1", &["manager", "--config=a.yaml"], &[]), (false, None));
        let provider = settings("kube-vip-cloud-provider:v1", &["--tenant-isolation"], &[]);
        assert_eq!(provider, (true, None));
    }

    #[test]
    fn workloads_that_do_not_use_the_pools_do_not_count() {
        let flags = ["manager", "--services", "--tenantIsolation"];
        assert_eq!(settings("other:v1", &flags, &[]), (false, None));
        assert_eq!(settings("kube-vip:v1", &flags, &[("KUBEVIP_CONFIG_MAP", "b")]), (false, None));
        assert_eq!(settings("kube-vip:v1", &["manager", "--tenantIsolation"], &[]), (false, None));
    }
}
