//! FORMAT: what kube-vip answers at `/summary`. Unlike `/status` it does not list all
//! Services, so `check` and the plugin can ask many nodes.

use crate::placement::settings::ServiceSettings;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The settings in effect on a node, and what only that node knows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeSummary {
    /// `None` if it announces no Services.
    pub services: Option<ServiceSettings>,
    /// Whether it is a candidate for the control-plane address.
    pub control_plane: bool,
    /// The VIPs on its interfaces.
    pub addresses: BTreeSet<IpAddr>,
    /// The other Nodes on its segment, while it hears the hellos of none.
    pub unheard_neighbors: BTreeSet<String>,
    /// The UDP port of hellos.
    pub hello_port: u16,
    /// Faults of its settings, each with the remedy.
    pub warnings: Vec<String>,
}
