//! Names of VIP groups in case files.

use announcer_core::model::config::Config;
use announcer_core::model::hello::GroupName;
use announcer_core::planner::placement::control_plane::group_name;

/// Returns the name of a group as case files have it.
pub(crate) fn readable(name: &GroupName, config: &Config) -> String {
    let name = name.0.as_str();
    if let Some(place) = name.strip_prefix(&format!("lease:{}", config.services_lease)) {
        return format!("default{place}");
    }
    if name.starts_with("control-plane:") {
        return "controlPlane".to_owned();
    }
    let known = name.strip_prefix("lease:").or_else(|| name.strip_prefix("vip:"));
    known.unwrap_or(name).to_owned()
}

/// Returns the group that case files call `name`.
pub(crate) fn parse(name: &str, config: &Config) -> GroupName {
    if let Some(control_plane) = config.control_plane.as_ref().filter(|_| name == "controlPlane") {
        return group_name(control_plane);
    }
    GroupName(match name.strip_prefix("default") {
        Some(place) => format!("lease:{}{place}", config.services_lease),
        None if name.starts_with("dns:") => name.to_owned(),
        None if name.contains('/') => format!("lease:{name}"),
        None => format!("vip:{name}"),
    })
}
