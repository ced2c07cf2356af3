//! Addresses that several nodes announce by routes. They have no owner that would list them in its metrics.

use announcer_core::bgp::routes::covering_prefixes;
use announcer_core::model::config::Config;
use announcer_core::model::hello::GroupId;
use announcer_core::model::state::State;
use announcer_core::planner::Plan;
use announcer_core::planner::WithheldVips;
use announcer_core::status::ServiceReport;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{Role, ServiceKey};

/// Addresses with their Services; none for the control plane.
pub type RoutedAddresses = BTreeMap<Vip, BTreeSet<ServiceKey>>;

/// Which of them this node lists.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct RoutedScope {
    /// It owns the default group, and lists those of all Services. A series on each node would be too many.
    pub(super) lists_services: bool,
    /// The control-plane addresses that it announces by BGP without an election.
    pub(super) control_plane: BTreeSet<Vip>,
}

impl RoutedScope {
    pub(super) fn of_plan(plan: &Plan, state: &State, config: &Config) -> Self {
        let default_group = plan.election.candidate_for.get(&Role::Services).map(GroupId::from);
        let mut ownerships = state.ownership.by_interface.values();
        let lists_services = default_group
            .is_some_and(|id| ownerships.any(|ownership| ownership.groups.contains_key(&id)));
        let mut control_plane = BTreeSet::new();
        if config.control_plane.as_ref().is_some_and(|settings| !settings.leader_election) {
            let has_route = |vip: &Vip| {
                covering_prefixes(vip.ip().into())
                    .any(|prefix| plan.routing.routes.contains_key(&prefix))
            };
            control_plane.extend(state.control_plane.iter().flatten().copied().filter(has_route));
        }
        Self { lists_services, control_plane }
    }

    /// Returns the addresses to list. No node announces those that are `withheld`.
    pub(super) fn addresses(
        &self,
        services: &ServiceReport,
        withheld: &WithheldVips,
    ) -> RoutedAddresses {
        let mut addresses: RoutedAddresses =
            self.control_plane.iter().map(|vip| (*vip, BTreeSet::new())).collect();
        if self.lists_services {
            let routed = services.routed.iter().filter_map(|routed| Vip::new(routed.address).ok());
            for vip in routed.filter(|vip| !withheld.contains_key(vip)) {
                addresses.insert(vip, services.by_vip.get(&vip).cloned().unwrap_or_default());
            }
        }
        addresses
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Environment, parse_config};
    use announcer_core::bgp::routes::Routes;
    use std::sync::Arc;

    #[test]
    fn control_plane_address_is_listed_while_it_has_a_route_and_no_election() {
        let env = Environment { host_name: "n1".to_owned(), ..Environment::default() };
        let arguments = ["--arp", "--controlplane", "--address=192.0.2.7"].map(str::to_owned);
        let mut config = parse_config(&arguments, &env).unwrap().planner;
        let vip: Vip = "192.0.2.7".parse().unwrap();
        let state = State { control_plane: Some([vip].into()), ..State::default() };
        for (prefix, has_election, is_listed) in [
            ("192.0.2.7/32", false, true),
            ("192.0.2.0/24", false, true),
            ("192.0.2.8/32", false, false),
            ("192.0.2.7/32", true, false),
        ] {
            config.control_plane.as_mut().unwrap().leader_election = has_election;
            let routes = Routes::from([(prefix.parse().unwrap(), Arc::default())]);
            let mut plan = Plan::default();
            plan.routing.routes = Arc::new(routes);
            let scope = RoutedScope::of_plan(&plan, &state, &config);
            assert_eq!(scope.control_plane.contains(&vip), is_listed, "{prefix} {has_election}");
            assert!(!scope.lists_services);
        }
    }
}
