//! Finds the cloud provider that is installed in a cluster, so that a command on another machine
//! reads the same ConfigMap and serves the same class.

use crate::commands::containers::ProgramContainer;
use crate::commands::pools::{ClusterReadError, ListError, list_all_pages};
use crate::commands::{Invocation, PROGRAM_NAME};
use crate::config::{
    CLUSTER_SETTINGS, CONFIG_MAP_SETTINGS, ClusterOptions, PROVIDER_CONFIG, PROVIDER_VARIABLES,
    cluster_options,
};
use futures::future::join_all;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, Client};
use serde_json::Value;
use shared::cli::print_stderr;
use shared::kube_client::metrics::ApiRequestMetrics;
use shared::kube_client::{connect, uses_service_account};
use types::settings::ParsedSettings;

/// The label of all objects of the manifests and the charts, since the first release.
pub const PART_OF_KUBE_VIP: &str = "app.kubernetes.io/part-of=kube-vip";
const SYSTEM_NAMESPACE: &str = "kube-system";

/// A StatefulSet or Deployment of the cloud provider.
#[derive(Debug, Clone)]
pub struct ProviderWorkload {
    /// Its kind, such as `Deployment`.
    pub kind: String,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Whether it asks for no pod.
    pub is_scaled_to_zero: bool,
    /// The container of the program.
    pub container: ProgramContainer,
}

impl ProviderWorkload {
    fn new(kind: &str, object: DynamicObject) -> Option<Self> {
        let container = ProgramContainer::of_workload(&object.data)?;
        if container.is_announcer {
            return None;
        }
        Some(Self {
            kind: kind.to_owned(),
            namespace: object.metadata.namespace?,
            name: object.metadata.name?,
            is_scaled_to_zero: object.data.pointer("/spec/replicas") == Some(&Value::from(0)),
            container,
        })
    }

    /// Returns `options` with the settings of this provider for all that the user has not set.
    /// `None`: the user has named another ConfigMap.
    fn complete(&self, options: &ClusterOptions) -> Option<ClusterOptions> {
        let mut environment = Vec::new();
        for setting in PROVIDER_VARIABLES {
            let own = self.container.variable(setting.variable).unwrap_or_default();
            let given = options.given_variables.get(setting.variable);
            let in_effect = if own.is_empty() { setting.default } else { own };
            if CONFIG_MAP_SETTINGS.contains(&setting) && given.is_some_and(|it| it != in_effect) {
                return None;
            }
            let value = given.map_or(own, String::as_str);
            environment.push((setting.variable.to_owned(), value.to_owned()));
        }
        let mut parsed = ParsedSettings::parse(&CLUSTER_SETTINGS, &[], &environment);
        let has_cloud = self.container.has_setting(PROVIDER_CONFIG.flag, PROVIDER_CONFIG.variable);
        Some(ClusterOptions {
            has_cloud: options.has_cloud || has_cloud,
            kubeconfigs: options.kubeconfigs.clone(),
            ..cluster_options(&mut parsed)
        })
    }
}

/// Lists the providers with our label, and those in `kube-system` without it, which is where the
/// manifest of the original puts one.
///
/// # Errors
/// The message of the first list that has failed, if no provider was found.
pub async fn list(client: &Client) -> Result<Vec<ProviderWorkload>, String> {
    list_workloads(client).await.map_err(unread_message)
}

fn unread_message(error: ListError) -> String {
    error.message(&"the workload of the cloud provider", "")
}

async fn list_workloads(client: &Client) -> Result<Vec<ProviderWorkload>, ListError> {
    let kinds = [ApiResource::erase::<StatefulSet>(&()), ApiResource::erase::<Deployment>(&())];
    let lists = kinds.iter().flat_map(|resource| {
        let labelled = ListParams::default().labels(PART_OF_KUBE_VIP);
        let in_system = Api::namespaced_with(client.clone(), SYSTEM_NAMESPACE, resource);
        [(Api::all_with(client.clone(), resource), labelled), (in_system, ListParams::default())]
            .map(|(api, selected)| {
                list_all_pages(api, selected, |it| ProviderWorkload::new(&resource.kind, it))
            })
    });
    let mut found = Vec::new();
    let mut first_error: Option<ListError> = None;
    for listed in join_all(lists).await {
        match listed {
            Ok(workloads) => found.extend(workloads),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    match first_error {
        Some(error) if found.is_empty() => Err(error),
        _ => Ok(found),
    }
}

/// Returns the provider that `options` mean, and the options with its settings. Of several, one
/// that serves `class` is preferred.
#[must_use]
pub fn choose<'a>(
    workloads: &'a [ProviderWorkload],
    options: &ClusterOptions,
    class: Option<&str>,
) -> Option<(&'a ProviderWorkload, ClusterOptions)> {
    let completed = workloads.iter().filter_map(|it| Some((it, it.complete(options)?)));
    completed.min_by_key(|(workload, completed)| {
        // Any tenant can create a workload that looks like ours, but not in kube-system.
        let is_elsewhere = workload.namespace != SYSTEM_NAMESPACE;
        let serves_others = completed.class.as_deref() != class;
        (is_elsewhere, serves_others, workload.is_scaled_to_zero, completed.pools != options.pools)
    })
}

/// Completes `options` from the provider of their cluster, and says which ConfigMap that reads.
/// They stay as they are if none is found. After an error the command need not wait a second time.
pub(super) async fn adopt_settings(
    options: &mut ClusterOptions,
    invocation: Invocation<'_>,
) -> Result<(), ClusterReadError> {
    // In the provider's pod the settings are right as they are, and its role lists no workloads.
    let is_provider = invocation.program == PROGRAM_NAME;
    if is_provider && uses_service_account(&options.kubeconfigs) {
        return Ok(());
    }
    let connection = connect(&options.kubeconfigs, &ApiRequestMetrics::default()).await?;
    let listed = match list_workloads(&connection.client).await {
        Err(ListError::NoResponse(why)) => return Err(ClusterReadError::NoResponse(why)),
        other => other.map_err(unread_message),
    };
    let workloads = listed.as_deref().unwrap_or_default();
    if let Some((workload, completed)) = choose(workloads, options, options.class.as_deref()) {
        let ProviderWorkload { kind, namespace, name, .. } = workload;
        let pools = &completed.pools;
        print_stderr(&format!(
            "using the ConfigMap {pools}, as the {kind} {namespace}/{name} does"
        ));
        *options = completed;
        return Ok(());
    }
    // The provider may also run outside the cluster, as a service of a host.
    let [_, name] = CONFIG_MAP_SETTINGS;
    if !is_provider && !options.given_variables.contains_key(name.variable) {
        let why = listed.err().unwrap_or_else(|| "no cloud provider was found".to_owned());
        print_stderr(&format!("using the default ConfigMap {}: {why}", options.pools));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const NAME: &str = "KUBEVIP_CONFIG_MAP";
    const NAMESPACE: &str = "KUBEVIP_NAMESPACE";
    const CLASS: &str = "KUBEVIP_ENABLE_LOADBALANCERCLASS";

    fn provider(namespace: &str, env: &[(&str, &str)]) -> ProviderWorkload {
        let env: Vec<_> = env.iter().map(|(name, it)| json!({"name": name, "value": it})).collect();
        let containers = [json!({"image": "kube-vip-cloud-provider:v1", "env": env})];
        let object = json!({
            "metadata": {"name": "it", "namespace": namespace},
            "spec": {"template": {"spec": {"containers": containers}}},
        });
        ProviderWorkload::new("Deployment", serde_json::from_value(object).unwrap()).unwrap()
    }

    /// Returns the ConfigMap, and whether a class is served.
    fn chosen(workloads: &[ProviderWorkload], given: &[(&str, &str)]) -> Option<(String, bool)> {
        let given: Vec<_> = given.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect();
        let options = ClusterOptions::from_environment(&given);
        let (_, completed) = choose(workloads, &options, options.class.as_deref())?;
        Some((completed.pools.to_string(), completed.class.is_some()))
    }

    #[test]
    fn settings_of_the_provider_apply_unless_the_user_has_set_them() {
        let helm = [provider("lb", &[(NAMESPACE, "lb"), (NAME, "chart"), (CLASS, "true")])];
        assert_eq!(chosen(&helm, &[]), Some(("lb/chart".to_owned(), true)));
        assert_eq!(chosen(&helm, &[(NAMESPACE, "lb")]), Some(("lb/chart".to_owned(), true)));
        assert_eq!(chosen(&helm, &[(CLASS, "false")]), Some(("lb/chart".to_owned(), false)));
        assert_eq!(chosen(&helm, &[(NAME, "kubevip")]), None);
        assert_eq!(chosen(&helm, &[(NAMESPACE, "kube-system")]), None);
    }

    #[test]
    fn provider_in_kube_system_with_the_class_of_the_user_is_preferred() {
        let all = [
            provider("tenant", &[(NAME, "forged")]),
            provider("kube-system", &[(NAME, "with-class"), (CLASS, "true")]),
            provider("kube-system", &[(NAME, "plain")]),
        ];
        assert_eq!(chosen(&all, &[]), Some(("kube-system/plain".to_owned(), false)));
        let with_class = Some(("kube-system/with-class".to_owned(), true));
        assert_eq!(chosen(&all, &[(CLASS, "true")]), with_class);
    }
}
