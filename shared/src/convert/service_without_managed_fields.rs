//! Parses Services without `managedFields`. They are a third of the response, and would be most of the memory needed
//! while a list is read; a few flags are all that is kept of them.

use crate::convert::managed_fields::{ManagedFieldsEntry, applied_fields, provider_fields};
use k8s_openapi::api::core::v1::{Service, ServiceSpec, ServiceStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kube::Resource;
use kube::core::NamespaceResourceScope;
use serde::{Deserialize, Deserializer};
use std::borrow::Cow;
use std::collections::BTreeMap;
use types::kubernetes::{AppliedFields, ProviderFields};

/// A Service without `managedFields`.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "ParsedService")]
pub struct ServiceObject {
    /// Object metadata without `managedFields`.
    pub metadata: ObjectMeta,
    /// What `managedFields` say about applied manifests.
    pub applied: AppliedFields,
    /// What they say about the cloud provider.
    pub by_provider: ProviderFields,
    /// `spec`.
    pub spec: Option<ServiceSpec>,
    /// `status`.
    pub status: Option<ServiceStatus>,
}

#[derive(Deserialize)]
struct ParsedService {
    #[serde(default)]
    metadata: UsedMetadata,
    spec: Option<ServiceSpec>,
    status: Option<ServiceStatus>,
}

impl From<ParsedService> for ServiceObject {
    fn from(ParsedService { metadata, spec, status }: ParsedService) -> Self {
        let entries = metadata.managed_fields.as_deref().unwrap_or_default();
        let applied = applied_fields(entries);
        let by_provider = provider_fields(entries);
        Self { metadata: metadata.into(), applied, by_provider, spec, status }
    }
}

impl Resource for ServiceObject {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        Service::kind(&())
    }

    fn group((): &()) -> Cow<'_, str> {
        Service::group(&())
    }

    fn version((): &()) -> Cow<'_, str> {
        Service::version(&())
    }

    fn plural((): &()) -> Cow<'_, str> {
        Service::plural(&())
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct UsedMetadata {
    namespace: Option<String>,
    name: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    annotations: Option<BTreeMap<String, String>>,
    labels: Option<BTreeMap<String, String>>,
    finalizers: Option<Vec<String>>,
    creation_timestamp: Option<Time>,
    deletion_timestamp: Option<Time>,
    managed_fields: Option<Vec<ManagedFieldsEntry>>,
}

pub(crate) fn without_managed_fields<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<ObjectMeta, D::Error> {
    UsedMetadata::deserialize(deserializer).map(ObjectMeta::from)
}

impl From<UsedMetadata> for ObjectMeta {
    fn from(used: UsedMetadata) -> Self {
        Self {
            namespace: used.namespace,
            name: used.name,
            uid: used.uid,
            resource_version: used.resource_version,
            annotations: used.annotations,
            labels: used.labels,
            finalizers: used.finalizers,
            creation_timestamp: used.creation_timestamp,
            deletion_timestamp: used.deletion_timestamp,
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_fields_of_our_manager_are_from_the_provider() {
        let spec = json!({"f:spec": {"f:loadBalancerIP": {}}});
        let annotation =
            json!({"f:metadata": {"f:annotations": {"f:kube-vip.io/loadbalancerIPs": {}}}});
        let entries = json!([
            {"manager": "kubectl-edit", "operation": "Update", "fieldsV1": spec},
            {"manager": "kube-vip", "operation": "Update", "fieldsV1": annotation},
        ]);
        let object: ServiceObject =
            serde_json::from_value(json!({"metadata": {"managedFields": entries}})).unwrap();
        assert_eq!(
            object.by_provider,
            ProviderFields { annotation: true, load_balancer_ip: false, record: false }
        );
    }

    #[test]
    fn only_applied_fields_are_kept_of_managed_fields() {
        let spec = json!({"f:spec": {".": {}, "f:loadBalancerIP": {}, "f:ports": {"k:{}": {}}}});
        let label = json!({"f:metadata": {"f:labels": {"f:implementation": {}}}});
        let entries = json!([
            {"operation": "Apply", "fieldsV1": spec}, {"operation": "Update", "fieldsV1": label}, {},
        ]);
        let object: ServiceObject = serde_json::from_value(json!({
            "metadata": {"name": "web", "managedFields": entries, "generation": 7},
        }))
        .unwrap();
        assert_eq!(object.meta().name.as_deref(), Some("web"));
        assert_eq!(object.meta().managed_fields, None);
        let expected =
            AppliedFields { service: true, load_balancer_ip: true, ..Default::default() };
        assert_eq!(object.applied, expected);
    }

    #[test]
    fn applied_label_does_not_make_the_service_applied() {
        let label = json!({"f:metadata": {"f:labels": {"f:team": {}}}});
        let spec = json!({"f:spec": {"f:ports": {}}});
        let entries = json!([
            {"operation": "Apply", "fieldsV1": label}, {"operation": "Update", "fieldsV1": spec},
        ]);
        let object: ServiceObject =
            serde_json::from_value(json!({"metadata": {"managedFields": entries}})).unwrap();
        assert!(!object.applied.service);
    }
}
