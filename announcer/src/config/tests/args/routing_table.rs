//! Routing table options, as kube-vip's manifests set them.

use super::*;
use announcer_core::model::config::{RouteType, RoutingTable};

const TABLE: RoutingTable =
    RoutingTable { id: 198, protocol: 248, route_type: RouteType::UNICAST, clean_up: true };

#[test]
fn kube_vips_manifest_keeps_routes_from_every_node() {
    let environment = [
        ("vip_arp", "false"),
        ("vip_routingtable", "true"),
        ("vip_interface", "lo"),
        ("cp_enable", "true"),
        ("svc_enable", "true"),
        ("address", "192.168.0.40"),
    ];
    let config = read(&[], &environment).unwrap().planner;
    assert_eq!(
        (config.arp, config.routing_table, config.ownership_mode),
        (false, Some(TABLE), OwnershipMode::AllNodes)
    );
    let flags =
        ["--table", "--services", "--tableID=1000", "--tableType=6", "--routingProtocol=99"];
    let config = read(&flags, &[("vip_cleanroutingtable", "false")]).unwrap().planner;
    let table =
        RoutingTable { id: 1000, protocol: 99, route_type: RouteType::BLACKHOLE, clean_up: false };
    assert_eq!((config.arp, config.routing_table), (false, Some(table)));
}

#[test]
fn instances_have_their_own_unused_route_protocols() {
    let of = |instance: &str| {
        let flags = ["--table", "--services", &format!("--instanceName={instance}")];
        read(&flags, &[]).unwrap().planner.routing_table.unwrap().protocol
    };
    let alone = read(&["--table", "--controlplane", "--address=192.0.2.40"], &[]).unwrap();
    assert_eq!((of("svc"), alone.planner.routing_table.unwrap().protocol), (248, 249));
    for name in ["blue", "green", "a", "b", "c"] {
        assert!((200..248).contains(&of(name)), "{name}: {}", of(name));
    }
}

#[test]
fn reserved_tables_and_protocols_are_errors() {
    let wrong = ["--table", "--services", "--tableID=0", "--tableType=3", "--routingProtocol=4"];
    let errors = read(&wrong, &[]).unwrap_err().0;
    for name in ["--tableID", "--tableType", "--routingProtocol"] {
        assert!(errors.iter().any(|fault| fault.starts_with(name)), "{name}: {errors:?}");
    }
}
