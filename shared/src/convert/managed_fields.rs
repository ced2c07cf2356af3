//! Reads from `metadata.managedFields` which of the fields that the programs write are in an applied
//! manifest, and which are from the cloud provider. All else is skipped without being stored.

use serde::Deserialize;
use serde::de::IgnoredAny;
use types::annotations::FIELD_MANAGER;
use types::kubernetes::{AppliedFields, ProviderFields};

/// The fields of one manager.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ManagedFieldsEntry {
    manager: Option<String>,
    operation: Option<String>,
    #[serde(rename = "fieldsV1")]
    fields: Option<Fields>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    #[serde(rename = "f:metadata")]
    metadata: MetadataFields,
    #[serde(rename = "f:spec")]
    spec: SpecFields,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct MetadataFields {
    #[serde(rename = "f:annotations")]
    annotations: AnnotationFields,
    #[serde(rename = "f:labels")]
    labels: LabelFields,
}

#[derive(Default, Deserialize)]
struct AnnotationFields {
    #[serde(rename = "f:kube-vip.io/loadbalancerIPs")]
    loadbalancer_ips: Option<IgnoredAny>,
    #[serde(rename = "f:kube-vip.io/serviceInterface")]
    interface: Option<IgnoredAny>,
    #[serde(rename = "f:kube-vip.io/hwaddr")]
    hwaddr: Option<IgnoredAny>,
    #[serde(rename = "f:kube-vip.io/requestedIP")]
    requested_ip: Option<IgnoredAny>,
    #[serde(rename = "f:kube-vip.io/allocation")]
    record: Option<IgnoredAny>,
    /// Its manager has applied a manifest on the client side.
    #[serde(rename = "f:kubectl.kubernetes.io/last-applied-configuration")]
    last_applied: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
struct LabelFields {
    #[serde(rename = "f:implementation")]
    implementation: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
struct SpecFields {
    #[serde(rename = "f:loadBalancerIP")]
    load_balancer_ip: Option<IgnoredAny>,
    #[serde(rename = "f:ports")]
    ports: Option<IgnoredAny>,
}

/// Returns the fields of the managers that apply manifests, on the server side or on the client side.
pub(super) fn applied_fields(entries: &[ManagedFieldsEntry]) -> AppliedFields {
    let mut applied = AppliedFields::default();
    for entry in entries {
        let Some(Fields { metadata, spec }) = &entry.fields else { continue };
        let annotations = &metadata.annotations;
        let is_server_side = entry.operation.as_deref() == Some("Apply");
        // A controller may apply a label to a Service that Helm 3 manages. Every manifest has ports.
        applied.service |= is_server_side && spec.ports.is_some();
        if is_server_side || annotations.last_applied.is_some() {
            applied.annotation |= annotations.loadbalancer_ips.is_some();
            applied.interface |= annotations.interface.is_some();
            applied.hwaddr |= annotations.hwaddr.is_some();
            applied.record |= annotations.record.is_some();
            applied.requested_ip |= annotations.requested_ip.is_some();
            applied.label |= metadata.labels.implementation.is_some();
            applied.load_balancer_ip |= spec.load_balancer_ip.is_some();
        }
    }
    applied
}

/// Returns the fields of our own manager. It loses a field when another one changes the value.
pub(super) fn provider_fields(entries: &[ManagedFieldsEntry]) -> ProviderFields {
    let mut written = ProviderFields::default();
    for entry in entries.iter().filter(|entry| entry.manager.as_deref() == Some(FIELD_MANAGER)) {
        let Some(Fields { metadata, spec }) = &entry.fields else { continue };
        written.annotation |= metadata.annotations.loadbalancer_ips.is_some();
        written.record |= metadata.annotations.record.is_some();
        written.load_balancer_ip |= spec.load_balancer_ip.is_some();
    }
    written
}
