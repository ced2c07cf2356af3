//! Annotations of a Service about port mappings.

use crate::annotations::{FORWARD_UPNP, PORT_MAPPINGS, UPNP_ALLOW_OTHER_PORT, UPNP_LEASE_DURATION};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Annotations of a Service about port mappings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PortMappingOptions {
    /// Whether [`FORWARD_UPNP`] is `true`.
    pub requested: bool,
    /// Value of [`UPNP_LEASE_DURATION`], not parsed.
    pub lease: Option<String>,
    /// Whether [`UPNP_ALLOW_OTHER_PORT`] is `true`.
    pub allow_other_port: bool,
    /// Value of [`PORT_MAPPINGS`], not parsed; empty if it is missing.
    pub record: String,
}

impl PortMappingOptions {
    /// Reads the annotations; `None` if the Service neither requests nor has port mappings.
    #[must_use]
    pub fn parse(annotations: &BTreeMap<String, String>) -> Option<Self> {
        let is_true = |name| annotations.get(name).is_some_and(|value| value == "true");
        let record = annotations.get(PORT_MAPPINGS).cloned().unwrap_or_default();
        (is_true(FORWARD_UPNP) || !record.is_empty()).then(|| Self {
            requested: is_true(FORWARD_UPNP),
            lease: annotations.get(UPNP_LEASE_DURATION).filter(|text| !text.is_empty()).cloned(),
            allow_other_port: is_true(UPNP_ALLOW_OTHER_PORT),
            record,
        })
    }
}
