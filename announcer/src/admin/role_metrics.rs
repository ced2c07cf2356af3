//! The metric of what this process is for. By it an alert notices that all processes for Services are lost while those for the
//! control plane run, whichever ports and nodes they have.

use crate::config::DaemonConfig;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// Registers the metric, which never changes.
pub fn register(registry: &mut Registry, config: &DaemonConfig) {
    let family = Family::<[(&'static str, String); 2], Gauge>::default();
    for (role, class) in roles(config) {
        // The encoder escapes nothing, and the class is any text of the settings.
        let class = class.replace(['"', '\\', '\n'], "_");
        family.get_or_create(&[("role", role.to_owned()), ("class", class)]).set(1);
    }
    registry.register(
        "role_info",
        "1 for each role of this process: services, with its class; control_plane; standalone",
        family,
    );
}

/// Returns each role with its class. The class tells two installations for Services apart.
fn roles(config: &DaemonConfig) -> Vec<(&'static str, &str)> {
    if config.mode.standalone().is_some() {
        return vec![("standalone", "")];
    }
    let mut roles = Vec::new();
    if config.planner.services {
        roles.push(("services", config.planner.class.name.as_str()));
    }
    if config.planner.control_plane.is_some() {
        roles.push(("control_plane", ""));
    }
    roles
}
