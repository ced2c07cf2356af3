//! Finds both programs in a cluster, however they were installed. All commands use [`Installation::discover`].

pub mod pods;
pub mod templates;

use crate::commands::api::{Api, RequestError, all_objects, objects_in};
use futures::future::join_all;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use k8s_openapi::api::core::v1;
use pods::{Pod, PodObject, Workload};
use serde_json::Value;
use std::collections::BTreeSet;
use templates::Template;

/// Where the manifests put both programs, also those of the original.
pub const SYSTEM_NAMESPACE: &str = "kube-system";
/// The label of all objects of the manifests and the charts, since the first release.
const PART_OF_KUBE_VIP: &str = "app.kubernetes.io/part-of=kube-vip";
/// The labels of the original's charts.
const NAMED_KUBE_VIP: &str =
    "app.kubernetes.io/name in (kube-vip,kube-vip-ds,kube-vip-cloud-provider)";
/// Pods that no controller has made, which static pods are.
const STATIC_PODS: &str = "!controller-revision-hash,!pod-template-hash";
/// Most workloads for whose pods a request of their own is made.
const MAX_UNLABELLED_WORKLOADS: usize = 8;

/// How pods without our label are searched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Search {
    /// From the cache of the API server. `kube-system` may have thousands of pods, so all of them are
    /// read only if a program is missing.
    Fast,
    /// Everywhere that the original may be, and never older than the last write.
    Complete,
}

/// What was found of both programs.
#[derive(Debug, Default)]
pub struct Installation {
    pods: Vec<Pod>,
    /// Their DaemonSets, StatefulSets and Deployments.
    pub templates: Vec<Template>,
    /// Why some pods could not be listed.
    pub pods_error: Option<RequestError>,
    /// Why some templates could not be listed.
    pub templates_error: Option<RequestError>,
}

impl Installation {
    /// Reads the cluster. A list that fails leaves its error, and the others are still used.
    pub async fn discover(api: &Api, search: Search) -> Self {
        let in_system = Some(SYSTEM_NAMESPACE);
        let pod_lists: &[_] = match search {
            Search::Fast => &[(None, PART_OF_KUBE_VIP), (in_system, STATIC_PODS)],
            Search::Complete => {
                &[(None, PART_OF_KUBE_VIP), (None, NAMED_KUBE_VIP), (in_system, "")]
            }
        };
        let mut found = Self::default();
        let (templates, ()) =
            tokio::join!(list_templates(api), found.add_pods(api, search, pod_lists));
        (found.templates, found.templates_error) = templates;
        // The user must not wait twice for an API server that does not answer.
        if !matches!(found.pods_error, Some(RequestError::Failed(_))) {
            let without_pods = found.templates_without_pods().take(MAX_UNLABELLED_WORKLOADS);
            let selectors =
                Vec::from_iter(without_pods.map(|it| (it.namespace.clone(), it.selector())));
            let mut lists = Vec::from_iter(
                selectors.iter().map(|(namespace, labels)| (Some(&**namespace), &**labels)),
            );
            let programs =
                BTreeSet::from_iter(found.pods.iter().map(|pod| pod.container.is_announcer));
            if search == Search::Fast && programs.len() < 2 {
                lists.push((in_system, ""));
            }
            found.add_pods(api, search, &lists).await;
        }
        found.without_lookalikes()
    }

    /// Returns the installation that consists of these objects.
    #[must_use]
    pub fn of_objects(pods: Vec<Pod>, templates: Vec<Template>) -> Self {
        Self { pods, templates, ..Self::default() }.without_lookalikes()
    }

    /// Returns the pods by what has made them. A deleted pod counts only if its node `is_lost`: there it
    /// stays, and is not replaced.
    ///
    /// # Errors
    /// No pod was found, and they may be in a namespace that could not be read.
    pub fn workloads(&self, is_lost: impl Fn(&str) -> bool) -> Result<Vec<Workload>, RequestError> {
        match &self.pods_error {
            Some(error) if self.pods.is_empty() => Err(error.clone()),
            _ => Ok(Workload::all(self.pods.clone(), is_lost)),
        }
    }

    /// Returns the error of a list that may have had kube-vip, if no other list has it.
    pub(crate) fn error_that_may_hide_announcers(&self) -> Option<&RequestError> {
        let has_pod = self.pods.iter().any(|pod| pod.container.is_announcer);
        if has_pod || self.templates.iter().any(|template| template.container.is_announcer) {
            return None;
        }
        self.pods_error.as_ref().or(self.templates_error.as_ref())
    }

    /// Returns the templates of the cloud provider.
    ///
    /// # Errors
    /// None was found, and a list has failed.
    pub fn providers(&self) -> Result<Vec<Template>, String> {
        let found =
            Vec::from_iter(self.templates.iter().filter(|it| !it.container.is_announcer).cloned());
        match &self.templates_error {
            Some(error) if found.is_empty() => {
                Err(format!("cannot read the workload of the cloud provider: {error}"))
            }
            _ => Ok(found),
        }
    }

    pub(crate) fn templates_without_pods(&self) -> impl Iterator<Item = &Template> {
        self.templates
            .iter()
            .filter(|it| !it.is_lookalike && !self.pods.iter().any(|pod| it.selects(pod)))
    }

    /// Adds the pods of `lists`, each with a namespace and a label selector.
    async fn add_pods(&mut self, api: &Api, search: Search, lists: &[(Option<&str>, &str)]) {
        let requests = lists.iter().map(async |(namespace, labels)| {
            let pods = namespace.map_or_else(all_objects::<v1::Pod>, objects_in::<v1::Pod>);
            match search {
                Search::Fast => api.list::<PodObject>(pods, labels).await,
                Search::Complete => api.list_current(pods, labels).await,
            }
        });
        for listed in join_all(requests).await {
            match listed {
                Ok(pods) => self.pods.extend(pods.into_iter().filter_map(Pod::new)),
                Err(error) => self.pods_error = self.pods_error.take().or(Some(error)),
            }
        }
    }

    /// Any tenant can create objects that look like ours, but not in `kube-system`, and no pod in the
    /// network of a node. So a program in such a namespace takes precedence over the same one elsewhere.
    fn without_lookalikes(mut self) -> Self {
        let announcers = self.pods.iter().filter(|pod| pod.container.is_announcer);
        let mut trusted = BTreeSet::from_iter(announcers.map(|pod| pod.key.namespace.to_string()));
        trusted.insert(SYSTEM_NAMESPACE.to_owned());
        // A deleted pod can stay for ever on a lost node, long after its program was installed elsewhere.
        let running = self.pods.iter().filter(|pod| !pod.is_deleted);
        let in_trusted = running.filter(|pod| trusted.contains(&*pod.key.namespace));
        let mut programs = BTreeSet::from_iter(in_trusted.map(|pod| pod.container.is_announcer));
        // Only a running program hides a running one.
        self.pods.retain(|pod| {
            trusted.contains(&*pod.key.namespace) || !programs.contains(&pod.container.is_announcer)
        });
        let in_trusted = self.templates.iter().filter(|it| trusted.contains(&it.namespace));
        programs.extend(in_trusted.map(|it| it.container.is_announcer));
        // Templates are only marked, not dropped: the user may name the ConfigMap of a second provider.
        for template in &mut self.templates {
            template.is_lookalike = !trusted.contains(&template.namespace)
                && programs.contains(&template.container.is_announcer);
        }
        self
    }
}

/// Returns the templates, and the first error. A cluster has few DaemonSets, so those need no label.
async fn list_templates(api: &Api) -> (Vec<Template>, Option<RequestError>) {
    let lists = [
        ("StatefulSet", all_objects::<StatefulSet>(), PART_OF_KUBE_VIP),
        ("StatefulSet", objects_in::<StatefulSet>(SYSTEM_NAMESPACE), ""),
        ("Deployment", all_objects::<Deployment>(), PART_OF_KUBE_VIP),
        ("Deployment", objects_in::<Deployment>(SYSTEM_NAMESPACE), ""),
        ("DaemonSet", all_objects::<DaemonSet>(), ""),
    ];
    let requests = lists.map(async |(kind, objects, labels)| {
        (kind, api.list_current::<Value>(objects, labels).await)
    });
    let (mut templates, mut first_error) = (Vec::new(), None);
    for (kind, listed) in join_all(requests).await {
        match listed {
            Ok(objects) => {
                templates.extend(objects.iter().filter_map(|it| Template::new(kind, it)))
            }
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    let mut names = BTreeSet::new();
    templates.retain(|template| names.insert(template.to_string()));
    (templates, first_error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    fn provider_pod(metadata: &Value) -> Pod {
        let containers = [json!({"name": "it", "image": "kube-vip-cloud-provider:v1"})];
        let object = json!({"metadata": metadata, "spec": {"containers": containers}});
        Pod::new(from_value(object).unwrap()).unwrap()
    }

    #[test]
    fn only_a_pod_that_is_not_deleted_hides_one_of_another_namespace() {
        for (deleted_at, expected) in [(None, "kube-system"), (Some("2026-01-01T00:00:00Z"), "lb")]
        {
            let pods = vec![
                provider_pod(
                    &json!({"namespace": "kube-system", "name": "a", "deletionTimestamp": deleted_at}),
                ),
                provider_pod(&json!({"namespace": "lb", "name": "b"})),
            ];
            let workloads =
                Installation::of_objects(pods, Vec::new()).workloads(|_| false).unwrap();
            let pods = workloads.iter().flat_map(|workload| &workload.pods);
            assert_eq!(Vec::from_iter(pods.map(|pod| &*pod.key.namespace)), [expected]);
        }
    }

    #[test]
    fn pod_of_the_provider_does_not_hide_a_list_that_has_failed() {
        let pods = vec![provider_pod(&json!({"namespace": "kube-system", "name": "a"}))];
        let mut installation = Installation::of_objects(pods, Vec::new());
        assert!(installation.error_that_may_hide_announcers().is_none());
        installation.pods_error = Some(RequestError::Failed("timed out".to_owned()));
        assert!(installation.error_that_may_hide_announcers().is_some());
    }
}
