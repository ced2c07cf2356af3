//! Takes over the settings of the installed cloud provider, so that a command on another machine reads
//! the same ConfigMap and serves the same class.

use crate::commands::api::{Api, RequestError};
use crate::commands::installation::templates::Template;
use crate::commands::installation::{Installation, Search};
use crate::commands::pools::ClusterReadError;
use crate::commands::{Invocation, PROGRAM_NAME};
use crate::config::{
    CLUSTER_SETTINGS, CONFIG_MAP_SETTINGS, ClusterOptions, PROVIDER_CONFIG, PROVIDER_VARIABLES,
    cluster_options,
};
use shared::cli::print_stderr;
use shared::kube_client::{REQUEST_TIMEOUT, uses_service_account};
use types::settings::ParsedSettings;

impl Template {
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

/// Returns the provider that `options` mean, and the options with its settings. Of several, one
/// that serves `class` is preferred.
#[must_use]
pub fn choose<'a>(
    workloads: &'a [Template],
    options: &ClusterOptions,
    class: Option<&str>,
) -> Option<(&'a Template, ClusterOptions)> {
    let completed = workloads.iter().filter_map(|it| Some((it, it.complete(options)?)));
    completed.min_by_key(|(workload, completed)| {
        let serves_others = completed.class.as_deref() != class;
        (
            workload.is_lookalike,
            serves_others,
            workload.is_scaled_to_zero,
            completed.pools != options.pools,
        )
    })
}

/// Completes `options` from the provider of their cluster, and says which ConfigMap that reads.
/// They stay as they are if none is found. After an error the command need not wait a second time.
pub(super) async fn adopt_settings(
    options: &mut ClusterOptions,
    invocation: Invocation<'_>,
) -> Result<(), ClusterReadError> {
    if runs_in_provider_pod(options, invocation) {
        return Ok(());
    }
    let (_, installation) = discover(options, Search::Fast).await?;
    adopt_settings_of(&installation, options, invocation);
    Ok(())
}

/// Finds the installation. Fails if the API server does not answer.
pub(super) async fn discover(
    options: &ClusterOptions,
    search: Search,
) -> Result<(Api, Installation), ClusterReadError> {
    let mut api = Api::connect(&options.kubeconfigs, None).await?;
    api.timeout = REQUEST_TIMEOUT;
    let installation = Installation::discover(&api, search).await;
    match &installation.templates_error {
        Some(RequestError::Failed(why)) if installation.templates.is_empty() => {
            Err(ClusterReadError::NoResponse(why.clone()))
        }
        _ => Ok((api, installation)),
    }
}

/// In the provider's pod the settings are right as they are, and its role lists no workloads.
fn runs_in_provider_pod(options: &ClusterOptions, invocation: Invocation<'_>) -> bool {
    invocation.program == PROGRAM_NAME && uses_service_account(&options.kubeconfigs)
}

/// Like [`adopt_settings`], for a command that has found the installation already.
pub(super) fn adopt_settings_of(
    installation: &Installation,
    options: &mut ClusterOptions,
    invocation: Invocation<'_>,
) {
    if runs_in_provider_pod(options, invocation) {
        return;
    }
    let listed = installation.providers();
    let workloads = listed.as_deref().unwrap_or_default();
    if let Some((workload, completed)) = choose(workloads, options, options.class.as_deref()) {
        let pools = &completed.pools;
        print_stderr(&format!("using the ConfigMap {pools}, as the {workload} does"));
        *options = completed;
        return;
    }
    // The provider may also run outside the cluster, as a service of a host.
    let [_, name] = CONFIG_MAP_SETTINGS;
    if invocation.program != PROGRAM_NAME && !options.given_variables.contains_key(name.variable) {
        let why = listed.err().unwrap_or_else(|| "no cloud provider was found".to_owned());
        print_stderr(&format!("using the default ConfigMap {}: {why}", options.pools));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const NAME: &str = "KUBEVIP_CONFIG_MAP";
    const NAMESPACE: &str = "KUBEVIP_NAMESPACE";
    const CLASS: &str = "KUBEVIP_ENABLE_LOADBALANCERCLASS";

    fn provider(namespace: &str, env: &[(&str, &str)]) -> Template {
        let env: Vec<_> = env.iter().map(|(name, it)| json!({"name": name, "value": it})).collect();
        let containers = [json!({"image": "kube-vip-cloud-provider:v1", "env": env})];
        let object = json!({
            "metadata": {"name": "it", "namespace": namespace},
            "spec": {"template": {"spec": {"containers": containers}}},
        });
        Template::new("Deployment", &object).unwrap()
    }

    /// Returns the ConfigMap, and whether a class is served.
    fn chosen(workloads: &[Template], given: &[(&str, &str)]) -> Option<(String, bool)> {
        let given: Vec<_> = given.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect();
        let options = ClusterOptions::from_environment(&given);
        let providers =
            Installation::of_objects(Vec::new(), workloads.to_vec()).providers().unwrap();
        let (_, completed) = choose(&providers, &options, options.class.as_deref())?;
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
