//! Takes an API server back to the objects that it had at its start.

use anyhow::{Result, bail, ensure};
use futures::future::try_join_all;
use kube::api::{
    Api, ApiResource, DeleteParams, DynamicObject, ListParams, ObjectMeta, Patch, PatchParams,
};
use kube::discovery::verbs;
use kube::{Client, Discovery};
use serde_json::json;
use std::collections::BTreeMap;

/// API groups whose objects are without effect once they are deleted. Admission policies and custom resources act a while longer.
const DELETABLE_GROUPS: [&str; 6] =
    ["", "apps", "coordination.k8s.io", "discovery.k8s.io", "policy", "rbac.authorization.k8s.io"];
/// To delete more objects takes longer than to start another server.
const MAX_DELETIONS: usize = 400;
/// Lists until one finds nothing to delete: a write of a program that was killed may still be on its way.
const MAX_PASSES: usize = 4;

/// All objects of a server before any test has used it.
pub struct InitialObjects {
    resources: Vec<ApiResource>,
    by_uid: BTreeMap<String, Object>,
}

struct Object {
    resource: ApiResource,
    metadata: ObjectMeta,
}

impl InitialObjects {
    /// Lists the objects of every kind.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn read(client: &Client) -> Result<Self> {
        let discovery = Discovery::new(client.clone());
        // That group shows the Events of the core group once more.
        let discovery = discovery.exclude(&["events.k8s.io"]).run().await?;
        let resources: Vec<_> = discovery
            .groups()
            .flat_map(|group| group.recommended_resources())
            .filter(|(_, capabilities)| capabilities.supports_operation(verbs::DELETE))
            .map(|(resource, _)| resource)
            .collect();
        let by_uid = list(client, &resources).await?;
        Ok(Self { resources, by_uid })
    }

    /// Deletes all that was added since.
    ///
    /// # Errors
    /// That would not make the server as it was, because an initial object was changed, for example.
    pub async fn restore(&self, client: &Client) -> Result<()> {
        let mut objects = list(client, &self.resources).await?;
        for (uid, initial) in &self.by_uid {
            let is_unchanged = objects.get(uid).is_some_and(|object| {
                object.is_written_by_server()
                    || object.metadata.resource_version == initial.metadata.resource_version
            });
            ensure!(is_unchanged, "{} {} was changed", initial.resource.kind, initial.name());
        }
        let written_by_programs: Vec<_> = self
            .resources
            .iter()
            .filter(|resource| ["Event", "Lease"].contains(&resource.kind.as_str()))
            .cloned()
            .collect();
        for _ in 0..MAX_PASSES {
            objects.retain(|uid, object| {
                !self.by_uid.contains_key(uid) && !object.is_written_by_server()
            });
            if objects.is_empty() {
                return Ok(());
            }
            ensure!(objects.len() <= MAX_DELETIONS, "{} objects were added", objects.len());
            // Nothing can be changed in a namespace that is gone.
            let (namespaces, others): (Vec<_>, Vec<_>) =
                objects.values().partition(|object| object.is_namespace());
            for added in [others, namespaces] {
                try_join_all(added.iter().map(|object| object.delete(client))).await?;
            }
            objects = list(client, &written_by_programs).await?;
        }
        bail!("a program still writes to the API server")
    }
}

impl Object {
    fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    fn is_namespace(&self) -> bool {
        self.resource.kind == "Namespace"
    }

    /// The server renews its own Lease, and makes some of its objects only after it is ready.
    fn is_written_by_server(&self) -> bool {
        let writers = self.metadata.managed_fields.as_deref().unwrap_or_default();
        let is_server = |manager: &str| {
            manager == "kube-apiserver" || manager.starts_with("api-priority-and-fairness")
        };
        !writers.is_empty()
            && writers.iter().all(|writer| writer.manager.as_deref().is_some_and(is_server))
    }

    /// Deletes it at once; no controller would remove its finalizers.
    async fn delete(&self, client: &Client) -> Result<()> {
        let resource = &self.resource;
        let name = self.name();
        ensure!(
            DELETABLE_GROUPS.contains(&resource.group.as_str()),
            "a {} was added",
            resource.kind
        );
        let api: Api<DynamicObject> = match &self.metadata.namespace {
            Some(namespace) => Api::namespaced_with(client.clone(), namespace, resource),
            None => Api::all_with(client.clone(), resource),
        };
        let remaining = match api.delete(name, &DeleteParams::default().grace_period(0)).await {
            Ok(deleted) => deleted.left(),
            // The Endpoints of a Service go with it.
            Err(kube::Error::Api(status)) if status.code == 404 => None,
            Err(error) => return Err(error.into()),
        };
        let Some(remaining) = remaining else { return Ok(()) };
        if self.is_namespace() {
            let finalized = json!({"metadata": remaining.metadata, "spec": {"finalizers": []}});
            let request = hyper::Request::put(format!("/api/v1/namespaces/{name}/finalize"));
            client.request_text(request.body(serde_json::to_vec(&finalized)?)?).await?;
        }
        if remaining.metadata.finalizers.is_some() {
            let patch = Patch::Merge(json!({"metadata": {"finalizers": null}}));
            api.patch(name, &PatchParams::default(), &patch).await?;
        }
        Ok(())
    }
}

/// The objects of `resources`, by UID.
async fn list(client: &Client, resources: &[ApiResource]) -> Result<BTreeMap<String, Object>> {
    let lists = resources.iter().map(|resource| async {
        let api: Api<DynamicObject> = Api::all_with(client.clone(), resource);
        api.list_metadata(&ListParams::default()).await
    });
    let mut objects = BTreeMap::new();
    for (list, resource) in try_join_all(lists).await?.into_iter().zip(resources) {
        for item in list {
            let uid = item.metadata.uid.clone().unwrap_or_default();
            objects.insert(uid, Object { resource: resource.clone(), metadata: item.metadata });
        }
    }
    Ok(objects)
}
