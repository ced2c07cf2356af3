//! The tables of options, with flags, environment variables and file keys named exactly as in kube-vip.
//!
//! Each feature defines its options in the `options.rs` of its pure folder. General ones, and those whose types come
//! from `shared`, are defined in the files beside this one.

use crate::config::{control_plane, process, services};
use announcer_core::{
    balancer, bgp, cloud, dhcp, dns, dsr, egress, election, forwarding, health, leases, lost_nodes,
    pool_networks, port_filter, port_mapping, raft, vip,
};
use types::join_settings;
use types::settings::Setting;

/// The supported options. docs/reference/kube-vip.md is generated from them, in this order. A new list also needs a heading
/// in `commands/help.rs`.
pub const SETTINGS: &[Setting] = join_settings![
    process::SETTINGS,
    control_plane::SETTINGS,
    health::options::SETTINGS,
    dns::options::SETTINGS,
    dhcp::options::SETTINGS,
    vip::options::SETTINGS,
    election::options::SETTINGS,
    leases::options::SETTINGS,
    services::SETTINGS,
    port_filter::options::SETTINGS,
    port_mapping::options::SETTINGS,
    forwarding::options::SETTINGS,
    dsr::options::SETTINGS,
    pool_networks::options::SETTINGS,
    lost_nodes::options::SETTINGS,
    egress::options::SETTINGS,
    bgp::options::SETTINGS,
    cloud::options::SETTINGS,
    services::ROUTING_TABLE_SETTINGS,
];

/// Options of hosts outside a cluster, and of load balancers. Other than [`SETTINGS`], they have an effect in some
/// combinations only, and a warning says so in the others.
pub const STANDALONE_SETTINGS: &[Setting] =
    join_settings![raft::options::SETTINGS, balancer::options::SETTINGS];

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    #[test]
    fn option_names_are_unique() {
        let mut owners = BTreeMap::new();
        for setting in crate::config::all_options() {
            let names = [setting.flag, setting.variable].into_iter();
            let names = names.chain(setting.keys.iter().copied());
            for name in names.chain(setting.aliases.iter().copied()) {
                let name = name.to_lowercase();
                let owner = owners.entry(name.clone()).or_insert(setting.name());
                assert!(
                    name.is_empty() || *owner == setting.name(),
                    "{name}: {owner}, {setting:?}"
                );
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod examples;
