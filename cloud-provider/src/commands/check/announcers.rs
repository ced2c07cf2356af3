//! Reads the settings that decide whether an address is announced, and the nodes that kube-vip runs on.

use crate::commands::api::Api;
use crate::commands::containers::ProgramContainer;
use crate::commands::installation::Installation;
use crate::commands::installation::pods::{Pod, Workload};
use crate::commands::pools::{ListError, list_all_pages};
use crate::config::CONFIG_MAP_SETTINGS;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use ipam::report::snapshot;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Client;
use kube::api::ListParams;
use shared::convert::convert_endpoint_slice;
use std::collections::{BTreeMap, BTreeSet};
use types::kubernetes::{ObjectKey, ServiceKey};
use types::node_summary::NodeSummary;

/// The pods of a workload have the same settings, but some may be down.
const MAX_ASKED_PODS: usize = 3;
const CONCURRENT_WORKLOADS: usize = 8;

/// Returns what the programs that use the ConfigMap `pools` say.
pub(super) async fn read(
    api: &Api,
    installation: &Installation,
    pools: &ObjectKey,
) -> snapshot::Installation {
    // A node that is down or in a rollout will run kube-vip again.
    let mut workloads = installation.workloads(|_| true).unwrap_or_default();
    futures::stream::iter(workloads.iter_mut().filter(|workload| workload.services.is_some()))
        .for_each_concurrent(CONCURRENT_WORKLOADS, async |workload| {
            if let Some(summary) = ask_any(api, &workload.pods).await {
                workload.services = summary.services;
            }
        })
        .await;
    settings_of(installation, &workloads, pools)
}

fn settings_of(
    installation: &Installation,
    workloads: &[Workload],
    pools: &ObjectKey,
) -> snapshot::Installation {
    let running = workloads.iter().map(|it| (&it.container, it.services.clone(), &it.pods[..]));
    let stopped = installation
        .templates_without_pods()
        .map(|it| (&it.container, it.container.guess_service_settings(), &[][..]));
    let mut found = snapshot::Installation::default();
    for (container, settings, pods) in running.chain(stopped) {
        if !container.is_announcer && may_read(container, pools) {
            found.tenant_isolation |=
                container.switch("tenant-isolation", "tenant_isolation") == Some(true);
        }
        let Some(settings) = settings else { continue };
        if settings.is_guess || settings.config_map == pools.to_string() {
            found.tenant_isolation |= settings.tenant_isolation;
            found.announcers.push(settings);
            for pod in pods.iter().filter(|pod| !pod.node.is_empty()) {
                found.announcer_nodes.get_or_insert_default().insert(pod.node.clone());
            }
        }
    }
    found
}

/// Returns whether the container of a cloud provider may read the ConfigMap `pools`.
fn may_read(container: &ProgramContainer, pools: &ObjectKey) -> bool {
    let mut settings = CONFIG_MAP_SETTINGS.iter().zip([&*pools.namespace, &*pools.name]);
    settings.all(|(setting, expected)| match container.variable(setting.variable) {
        Some("") => setting.default == expected,
        Some(value) => value == expected,
        None => true,
    })
}

/// Returns the first answer of some `pods`; `None` if they are too old, or cannot be reached.
async fn ask_any(api: &Api, pods: &[Pod]) -> Option<NodeSummary> {
    let ask = async |pod: &Pod| api.ask_pod(&pod.key, pod.http_port?, "summary").await.ok();
    let answers: FuturesUnordered<_> = pods.iter().take(MAX_ASKED_PODS).map(ask).collect();
    answers.filter_map(std::future::ready).next().await
}

/// Returns the nodes with a serving pod of each Service that has one.
pub(super) async fn read_nodes_with_pods(
    client: &Client,
) -> Result<BTreeMap<ServiceKey, BTreeSet<String>>, ListError> {
    let api: kube::Api<EndpointSlice> = kube::Api::all(client.clone());
    let mut nodes: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for slice in list_all_pages(api, ListParams::default(), convert_endpoint_slice).await? {
        nodes.entry(slice.service).or_default().extend(slice.serving_nodes);
    }
    Ok(nodes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::installation::templates::Template;
    use serde_json::json;

    #[test]
    fn daemon_set_of_another_namespace_counts_only_without_one_in_kube_system() {
        let counted = |namespaces: &[&str]| {
            let spec = json!({"template": {"spec": {"containers": [{"name": "kube-vip", "args": ["manager"]}]}}});
            let templates = namespaces.iter().filter_map(|namespace| {
                Template::new(
                    "DaemonSet",
                    &json!({"metadata": {"name": "it", "namespace": namespace}, "spec": spec}),
                )
            });
            let installation = Installation::of_objects(Vec::new(), templates.collect());
            Vec::from_iter(installation.templates_without_pods().map(|it| it.namespace.clone()))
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
        let templates = Vec::from_iter(Template::new("DaemonSet", &object));
        let installation =
            settings_of(&Installation::of_objects(Vec::new(), templates), &[], &pools);
        (installation.tenant_isolation, installation.modes().map(|modes| modes.bgp))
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
