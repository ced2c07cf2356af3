//! The DaemonSets, StatefulSets and Deployments of both programs. They tell the settings while no pod runs.

use crate::commands::containers::ProgramContainer;
use crate::commands::installation::pods::Pod;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;

/// An object with a pod template that runs one of the programs.
#[derive(Debug, Clone)]
pub struct Template {
    /// Its kind, such as `Deployment`.
    pub kind: &'static str,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The container of the program.
    pub container: ProgramContainer,
    pub(crate) is_scaled_to_zero: bool,
    /// The administrator has the same program in another namespace, so this may be a tenant's.
    pub(crate) is_lookalike: bool,
    selector: BTreeMap<String, String>,
}

impl Template {
    /// Returns `None` for an object of another program.
    pub(crate) fn new(kind: &'static str, object: &Value) -> Option<Self> {
        let selector = object.pointer("/spec/selector/matchLabels").cloned().unwrap_or_default();
        Some(Self {
            kind,
            container: ProgramContainer::of_workload(object)?,
            namespace: object.pointer("/metadata/namespace")?.as_str()?.to_owned(),
            name: object.pointer("/metadata/name")?.as_str()?.to_owned(),
            is_scaled_to_zero: object.pointer("/spec/replicas") == Some(&Value::from(0)),
            is_lookalike: false,
            selector: serde_json::from_value(selector).unwrap_or_default(),
        })
    }

    /// Returns the label selector for its pods.
    pub(super) fn selector(&self) -> String {
        Vec::from_iter(self.selector.iter().map(|(name, value)| format!("{name}={value}")))
            .join(",")
    }

    pub(super) fn selects(&self, pod: &Pod) -> bool {
        *pod.key.namespace == *self.namespace
            && self.selector.iter().all(|(name, value)| pod.labels.get(name) == Some(value))
    }
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}
