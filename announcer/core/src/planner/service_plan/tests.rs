use crate::model::config::{Aggregates, BgpConfig, Config, OwnershipMode, RouteType, RoutingTable};
use crate::planner::state::tests::generators::{event, events};
use crate::planner::tests::bgp::config_for_all_nodes;
use crate::planner::tests::config;
use crate::planner::tests::control_plane::control_plane_config;
use crate::planner::tests::histories::histories;
use crate::planner::{Planner, next_plan, plan};
use proptest::prelude::*;
use types::state_machine::{StateMachine, Time};

/// Configurations that use each part of the plan.
fn configs() -> [Config; 6] {
    let with_rules = Config { label_node: true, port_mapping: true, ..config() };
    let alone = Config { ownership_mode: OwnershipMode::PerService, ..with_rules.clone() };
    let by_subnet = Config { interface_by_subnet: true, ..with_rules.clone() };
    let all_nodes = config_for_all_nodes();
    let aggregates = ["192.0.2.0/24", "192.0.2.0/31"].map(|prefix| prefix.parse().unwrap());
    let aggregates = Aggregates(aggregates.into());
    let bgp = all_nodes.bgp.clone().map(|bgp| BgpConfig { aggregates, ..bgp });
    let table = RoutingTable { id: 198, protocol: 248, route_type: RouteType(1), clean_up: false };
    let elected_routes = Config {
        bgp,
        bgp_attach_vips: true,
        routing_table: Some(table),
        control_plane: control_plane_config().control_plane,
        ownership_mode: OwnershipMode::PerService,
        ..all_nodes.clone()
    };
    let in_cloud = Config { arp: false, routed_by_cloud: true, ..config() };
    [with_rules, alone, by_subnet, all_nodes, elected_routes, in_cloud]
}

proptest! {
    #![proptest_config(property_cases::slow(400))]

    #[test]
    fn incremental_plan_equals_plan_from_scratch(
        before in events(),
        after in proptest::collection::vec((event(), any::<bool>()), 0..60),
    ) {
        for config in configs() {
            let mut planner = Planner::new(config);
            for event in &before {
                planner.handle_input(Time::START, event.clone());
            }
            for (event, is_planned) in &after {
                planner.handle_input(Time::START, event.clone());
                if *is_planned {
                    let Planner { service_plan, state, config, .. } = &mut planner;
                    let next = next_plan(service_plan, state, config);
                    prop_assert_eq!(next, plan(state, config), "after {:?}", event);
                }
            }
        }
    }

    #[test]
    fn kept_warnings_and_groups_are_those_from_scratch(history in histories()) {
        history.play(|planner, kept| {
            let new = plan(&planner.state, &planner.config);
            assert_eq!(kept.writes.warnings, new.writes.warnings);
            assert_eq!(kept.election, new.election);
        });
    }
}
