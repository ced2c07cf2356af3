//! The pool that each Service in the files of `check` would get, and why.

use ipam::report::explain::explain_choices;
use ipam::report::snapshot::Snapshot;
use ipam::state::event::Event;
use serde::Serialize;
use serde_json::Value;
use shared::cli::format_table;
use shared::convert::convert_service;
use shared::convert::service_without_managed_fields::ServiceObject;
use std::collections::BTreeMap;
use types::address::Family;
use types::kubernetes::{FamilyPolicy, ObjectKey, Service};

/// What a Service would get. The JSON form is documented in docs/reference/json.md.
#[derive(Debug, Serialize)]
pub(super) struct ServiceChoice {
    namespace: String,
    name: String,
    pool: Option<String>,
    addresses: Vec<String>,
    why: String,
}

/// Returns the choice for each of `manifests`. A manifest that cannot be read adds a message to `notes`.
pub(super) fn choose_pools(
    data: &BTreeMap<String, String>,
    manifests: &[Value],
    snapshot: Option<&Snapshot>,
    notes: &mut Vec<String>,
) -> Vec<ServiceChoice> {
    if manifests.is_empty() {
        return Vec::new();
    }
    let snapshot = snapshot.cloned().unwrap_or_default();
    let family = default_family(&snapshot);
    let mut services = Vec::new();
    for manifest in manifests {
        match read_service(manifest, family) {
            Ok(service) => services.push(service),
            Err(error) => {
                let name = manifest.pointer("/metadata/name").and_then(Value::as_str);
                notes.push(format!("Service {:?} not checked: {error}", name.unwrap_or_default()));
            }
        }
    }
    let mut choices = Vec::new();
    for choice in explain_choices(data, &services, snapshot) {
        choices.push(ServiceChoice {
            namespace: choice.service.namespace.to_string(),
            name: choice.service.name.to_string(),
            pool: choice.pool,
            addresses: choice.addresses.iter().map(ToString::to_string).collect(),
            why: choice.reason,
        });
    }
    choices
}

/// Returns the family that the API server gives a Service that names none. It is that of its own Service.
fn default_family(snapshot: &Snapshot) -> Family {
    let own = ObjectKey::new("default", "kubernetes");
    for event in &snapshot.events {
        if let Event::ServiceUpdated(service) = event
            && service.key == own
            && let Some(family) = service.families.first()
        {
            return *family;
        }
    }
    Family::V4
}

/// Reads a manifest, with the defaults that kubectl and the API server would add.
pub(crate) fn read_service(manifest: &Value, family: Family) -> Result<Service, serde_json::Error> {
    let mut object: ServiceObject = serde_json::from_value(manifest.clone())?;
    if object.metadata.namespace.is_none() {
        object.metadata.namespace = Some("default".to_owned());
    }
    let mut service = convert_service(object);
    if service.families.is_empty() && service.family_policy == FamilyPolicy::SingleStack {
        service.families.push(family);
    }
    Ok(service)
}

pub(super) fn service_table(choices: &[ServiceChoice]) -> String {
    let rows: Vec<_> = choices.iter().map(service_row).collect();
    format_table(["SERVICE", "POOL", "ADDRESSES", "WHY"], &rows)
}

fn service_row(choice: &ServiceChoice) -> [String; 4] {
    let addresses =
        if choice.addresses.is_empty() { "(none)".to_owned() } else { choice.addresses.join(",") };
    [
        format!("{}/{}", choice.namespace, choice.name),
        choice.pool.clone().unwrap_or_else(|| "(none)".to_owned()),
        addresses,
        choice.why.clone(),
    ]
}
