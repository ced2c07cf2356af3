//! Reads the manifest that a client-side apply keeps in an annotation of its Service.

use k8s_openapi::api::core::v1::ServiceSpec;
use serde::Deserialize;
use std::collections::BTreeMap;
use types::annotations::LOADBALANCER_IPS;
use types::kubernetes::AppliedFields;

const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Manifest {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Default, Deserialize)]
struct Metadata {
    annotations: Option<Annotations>,
}

#[derive(Default, Deserialize)]
struct Annotations {
    #[serde(rename = "kube-vip.io/loadbalancerIPs")]
    addresses: Option<String>,
    #[serde(rename = "kube-vip.io/allocation")]
    record: Option<String>,
}

#[derive(Default, Deserialize)]
struct Spec {
    #[serde(rename = "loadBalancerIP")]
    address: Option<String>,
}

/// Adds to `applied` what only that manifest shows.
pub(super) fn add_last_applied(
    applied: &mut AppliedFields,
    annotations: &BTreeMap<String, String>,
    spec: &ServiceSpec,
) {
    let Some(text) = annotations.get(LAST_APPLIED) else { return };
    let Ok(manifest) = serde_json::from_str::<Manifest>(text) else { return };
    // If the manifest still has a field that the Service lacks, another tool has removed it.
    applied.service |= manifest.spec.address.is_none() || spec.load_balancer_ip.is_some();
    let Annotations { addresses, record } = manifest.metadata.annotations.unwrap_or_default();
    applied.record |= record.is_some();
    applied.same_annotation =
        addresses.is_some() && addresses.as_ref() == annotations.get(LOADBALANCER_IPS);
    applied.same_load_balancer_ip =
        manifest.spec.address.is_some() && manifest.spec.address == spec.load_balancer_ip;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_counts_as_applied_unless_another_tool_has_removed_its_spec_address() {
        let with_address = r#"{"spec": {"loadBalancerIP": "192.0.2.7"}}"#;
        for (manifest, address, expected) in [
            (with_address, Some("192.0.2.7"), true),
            (r#"{"spec": {}}"#, None, true),
            (with_address, None, false),
            ("damaged", None, false),
        ] {
            let annotations = BTreeMap::from([(LAST_APPLIED.to_owned(), manifest.to_owned())]);
            let spec =
                ServiceSpec { load_balancer_ip: address.map(str::to_owned), ..Default::default() };
            let mut applied = AppliedFields::default();
            add_last_applied(&mut applied, &annotations, &spec);
            assert_eq!(applied.service, expected, "{manifest} {address:?}");
        }
    }
}
