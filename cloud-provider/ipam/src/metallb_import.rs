//! Turns the configuration of MetalLB into our ConfigMap, and tells what would be different afterwards.
//!
//! ```text
//!  objects --> Resources --> peers --> advertisements --> pools --> data --> effect on Services
//! ```
//!
//! The value of a password is never read, so neither the ConfigMap nor a message can have it.

mod advertisements;
mod announcement;
mod fields;
mod messages;
mod peers;
mod pools;
mod resources;
mod selectors;
mod services;
mod yaml;

use crate::check_config_map::{Severity, validate};
use crate::state::Snapshot;
use resources::Resources;
use serde_json::Value;
use std::collections::BTreeMap;

pub use messages::Messages;
pub use yaml::config_map_manifest;

/// What is imported.
#[derive(Debug)]
pub struct Input<'a> {
    /// Kubernetes objects of any kind. Those of MetalLB and Namespaces are used.
    pub objects: &'a [Value],
    /// The namespace of MetalLB; `None`: the one that has the pools.
    pub namespace: Option<&'a str>,
    /// Parses the YAML documents inside a legacy ConfigMap. Its error must not quote them.
    pub parse_yaml: fn(&str) -> Result<Vec<Value>, String>,
}

/// Returns the `data` of the ConfigMap, and adds what it cannot say and what it means for the Services of `snapshot` to
/// `messages`. Returns `None` if they have an error: a part of the pools would give Services other addresses.
pub fn import(
    input: &Input<'_>,
    snapshot: Snapshot,
    messages: &mut Messages,
) -> Option<BTreeMap<String, String>> {
    let resources = Resources::collect(input, messages);
    if messages.has_error() {
        return None;
    }
    let mut data = peers::convert(&resources, messages);
    let advertisements = advertisements::read(&resources, &data, messages);
    data.extend(pools::convert(&resources, &advertisements, messages));
    if messages.has_error() {
        return None;
    }
    for finding in validate(&data, None) {
        match finding.rule.severity() {
            Severity::Error => messages.error(finding.to_string()),
            Severity::Warning => messages.warn(finding.to_string()),
        }
    }
    if messages.has_error() {
        return None;
    }
    services::report_changes(&data, snapshot, messages);
    Some(data)
}
