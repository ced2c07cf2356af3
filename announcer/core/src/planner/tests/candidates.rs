//! Preferred nodes, the report of candidates, and when subnets are exchanged.

use super::report_of;
use super::{config, endpoint, service, state_after};
use crate::model::config::{Config, OwnershipMode, RouteType, RoutingTable};
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress, InterfaceName};
use crate::model::neighbors::{remote_nodes, unheard_neighbors};
use crate::model::reserved_addresses::{NodeAddressKind, ReservedAddressEvent};
use crate::model::state::cluster::ClusterEvent;
use crate::model::subnets::{KnownSubnets, NodeSubnets};
use crate::model::vip_groups::EligibleNodes;
use crate::planner::service_plan::ServicePlan;
use crate::planner::state::tests::generators::start;
use crate::planner::state::{Event, PlannerState};
use crate::planner::{next_plan, plan};
use crate::subnets::planning::{SubnetPlan, plan_subnets};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::kubernetes::{Ingress, Node, NodeHealth, NodeName};
use types::labels::Labels;

fn apply(state: &mut PlannerState, event: ClusterEvent) {
    state.apply(Event::Cluster(event));
}

/// Nodes n1 to n3 in the racks a to c, and in one subnet.
fn three_racks() -> PlannerState {
    let mut state = state_after(start());
    for (number, rack) in [(1, "a"), (2, "b"), (3, "c")] {
        let node = Node {
            name: NodeName(format!("n{number}")),
            health: NodeHealth::HEALTHY,
            service_labels: BTreeMap::new(),
            exclusion: None,
            tunnel_addresses: Vec::new(),
            labels: Labels::new([("rack", rack)]),
            addresses: vec![format!("192.0.2.{number}").parse().unwrap()],
        };
        apply(&mut state, ClusterEvent::NodeUpdated(node));
    }
    state.apply(Event::Network(NetworkEvent::AddressUpdated(HostAddress {
        interface: InterfaceName("eth0".to_owned()),
        ip: "192.0.2.1".parse().unwrap(),
        prefix_len: 24,
        owner: AddressOwner::OtherProgram,
        is_temporary: false,
        is_permanent: false,
    })));
    state
}

#[test]
fn group_and_report_have_the_preferred_candidates() {
    let mut state = three_racks();
    let pool =
        "{addresses: 192.0.2.8/29, nodes: [rack=b, rack=c], preferred-nodes: [rack=a, rack=b]}";
    let data = BTreeMap::from([("pool-edge".to_owned(), pool.to_owned())]);
    apply(&mut state, ClusterEvent::PoolsChanged(Some(data)));
    let web = service("web", "192.0.2.10");
    state.apply(endpoint(&web));
    apply(&mut state, ClusterEvent::ServiceUpdated(web));

    let plan = plan(&state, &config());
    let mut groups = plan.election.vip_groups.values().flat_map(|groups| groups.values());
    let group = groups.find(|group| !group.vips.is_empty()).unwrap();
    assert_eq!(*group.preferred_nodes, BTreeSet::from([NodeName("n2".to_owned())]));

    let report = report_of(&state, &config()).candidates;
    assert_eq!(report[0].pool.as_deref(), Some("edge"));
    assert_eq!(report[0].nodes_text(), "n2, n3 (preferred: n2)");
    assert_eq!(report[0].lacked_by("n1"), Some("the labels for the pool edge (rack=b or rack=c)"));
}

#[test]
fn subnets_are_exchanged_with_a_node_in_another_subnet() {
    let mut state = three_racks();
    for (ip, kind, is_off) in [
        ("192.0.2.2", NodeAddressKind::Primary, true),
        ("2001:db8::2", NodeAddressKind::Primary, true),
        ("198.51.100.2", NodeAddressKind::Additional, true),
        ("198.51.100.2", NodeAddressKind::Primary, false),
    ] {
        let addresses = BTreeMap::from([((ip.parse().unwrap(), NodeName("n2".to_owned())), kind)]);
        apply(
            &mut state,
            ClusterEvent::Reserved(ReservedAddressEvent::NodeAddressesChanged(addresses)),
        );
        assert_eq!(
            plan_subnets(&BTreeMap::new(), &state.common, &config()) == SubnetPlan::Off,
            is_off,
            "{ip}"
        );
    }
}

#[test]
fn routed_modes_exchange_subnets_only_to_probe_in_several_subnets() {
    let mut state = three_racks();
    let table =
        RoutingTable { id: 198, protocol: 248, route_type: RouteType::UNICAST, clean_up: false };
    let routed = Config { arp: false, routing_table: Some(table), ..config() };
    for (ip, config, expected) in [
        ("192.0.2.2", routed.clone(), None),
        ("198.51.100.2", routed.clone(), Some(true)),
        ("198.51.100.2", Config { update_status: false, ..routed.clone() }, None),
        ("198.51.100.2", Config { arp: true, ..routed }, Some(false)),
    ] {
        let n2 = (ip.parse().unwrap(), NodeName("n2".to_owned()));
        let addresses = BTreeMap::from([(n2, NodeAddressKind::Primary)]);
        apply(
            &mut state,
            ClusterEvent::Reserved(ReservedAddressEvent::NodeAddressesChanged(addresses)),
        );
        let is_for_probes = match plan_subnets(&BTreeMap::new(), &state.common, &config) {
            SubnetPlan::Exchange(own) => Some(own.is_for_probes),
            SubnetPlan::Off | SubnetPlan::Undecided => None,
        };
        assert_eq!(is_for_probes, expected, "{ip}");
    }
}

#[test]
fn subnet_of_the_node_keeps_its_prober_when_the_election_runs_on_another_interface() {
    let mut state = three_racks();
    let n2 = ("198.51.100.2".parse().unwrap(), NodeName("n2".to_owned()));
    let addresses = BTreeMap::from([(n2, NodeAddressKind::Primary)]);
    let changed = ReservedAddressEvent::NodeAddressesChanged(addresses);
    apply(&mut state, ClusterEvent::Reserved(changed));
    let table =
        RoutingTable { id: 198, protocol: 248, route_type: RouteType::UNICAST, clean_up: false };
    let routed = Config { arp: false, routing_table: Some(table), ..config() };
    let plan = plan_subnets(&BTreeMap::new(), &state.common, &routed);
    let SubnetPlan::Exchange(own) = plan else { panic!("{plan:?}") };
    assert_eq!(own.in_use, ["192.0.2.0/24".parse().unwrap()].into());
}

#[test]
fn services_wait_for_the_first_answer_about_subnets() {
    let mut state = three_racks();
    apply(&mut state, ClusterEvent::SubnetsAwaited);
    assert!(plan(&state, &config()).incomplete);
    assert_eq!(plan_subnets(&BTreeMap::new(), &state.common, &config()), SubnetPlan::Off);
    apply(&mut state, ClusterEvent::SubnetsChanged(KnownSubnets::default()));
    assert!(!plan(&state, &config()).incomplete);
}

#[test]
fn groups_that_are_added_one_by_one_share_their_candidates() {
    let config = Config { ownership_mode: OwnershipMode::PerService, ..config() };
    let mut state = three_racks();
    let pool = "{addresses: 192.0.2.8/29, nodes: [rack=b, rack=c]}";
    let data = BTreeMap::from([("pool-edge".to_owned(), pool.to_owned())]);
    apply(&mut state, ClusterEvent::PoolsChanged(Some(data)));
    let mut service_plan = ServicePlan::default();
    let mut latest = next_plan(&mut service_plan, &state, &config);
    for added in [service("a", "192.0.2.10"), service("b", "192.0.2.11")] {
        service_plan.mark_affected(state.apply(endpoint(&added)));
        service_plan
            .mark_affected(state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(added))));
        latest = next_plan(&mut service_plan, &state, &config);
    }
    let mut maps = Vec::new();
    for group in latest.election.vip_groups.values().flat_map(|groups| groups.values()) {
        if let EligibleNodes::Only(nodes) = &group.nodes {
            maps.push(nodes);
        }
    }
    assert_eq!(maps.len(), 2);
    assert!(Arc::ptr_eq(maps[0], maps[1]));
}

#[test]
fn address_outside_the_subnet_of_the_nodes_starts_the_exchange() {
    for (address, expected) in
        [("192.0.2.10", None), ("198.51.100.10", Some(false)), ("203.0.113.10", Some(true))]
    {
        let mut state = three_racks();
        state.apply(Event::Network(NetworkEvent::AddressUpdated(HostAddress {
            interface: InterfaceName("eth0".to_owned()),
            ip: "198.51.100.1".parse().unwrap(),
            prefix_len: 24,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        })));
        let web = service("web", address);
        state.apply(endpoint(&web));
        apply(&mut state, ClusterEvent::ServiceUpdated(web));
        let groups = plan(&state, &config()).election.vip_groups;
        let waits_for_others = match plan_subnets(&groups, &state.common, &config()) {
            SubnetPlan::Exchange(own) => Some(own.waits_for_others),
            SubnetPlan::Off | SubnetPlan::Undecided => None,
        };
        assert_eq!(waits_for_others, expected, "{address}");
    }
}

/// Has each node publish these subnets, which are written as `INTERFACE=SUBNET`. Its interface for Services is `eth0`.
fn publish(state: &mut PlannerState, by_node: &[(&str, &[&str])]) {
    let name = |text: &str| InterfaceName(text.to_owned());
    let mut published = BTreeMap::new();
    let mut live = BTreeSet::new();
    for (node, texts) in by_node {
        let mut subnets = NodeSubnets { default: Some(name("eth0")), subnets: Vec::new() };
        for text in *texts {
            let (interface, subnet) = text.split_once('=').unwrap();
            subnets.subnets.push((name(interface), subnet.parse().unwrap()));
            live.insert(subnet.parse().unwrap());
        }
        published.insert(NodeName((*node).to_owned()), Arc::new(subnets));
    }
    apply(state, ClusterEvent::SubnetsChanged(KnownSubnets::new(published, live)));
}

#[test]
fn exchange_goes_on_when_it_leaves_this_node_no_interface_for_a_service() {
    let mut state = three_racks();
    let pool = "{addresses: [192.0.2.8/29, '2001:db8::10/124'], interface: auto}";
    let data = BTreeMap::from([("pool-edge".to_owned(), pool.to_owned())]);
    apply(&mut state, ClusterEvent::PoolsChanged(Some(data)));
    let mut web = service("web", "192.0.2.10,2001:db8::10");
    let entry =
        |ip: &str| Ingress { ip: ip.parse().unwrap(), is_vip: true, ports: web.ports.clone() };
    web.ingress = ["192.0.2.10", "2001:db8::10"].map(entry).into();
    state.apply(endpoint(&web));
    apply(&mut state, ClusterEvent::ServiceUpdated(web));
    let exchanges = |state: &PlannerState| {
        let groups = plan(state, &config()).election.vip_groups;
        matches!(plan_subnets(&groups, &state.common, &config()), SubnetPlan::Exchange(_))
    };
    assert!(exchanges(&state));

    publish(
        &mut state,
        &[("n1", &["eth0=192.0.2.0/24"]), ("n2", &["eth0=192.0.2.0/24", "eth0=2001:db8::/64"])],
    );
    assert!(exchanges(&state));
}

/// Like [`three_racks`], with the addresses of the Nodes in no subnet of this host.
fn three_nodes_on_a_tunnel() -> PlannerState {
    let mut state = three_racks();
    let nodes: Vec<Node> = state.common.cluster.nodes().cloned().collect();
    for (number, mut node) in (1..).zip(nodes) {
        node.addresses = vec![[100, 64, 0, number].into()];
        apply(&mut state, ClusterEvent::NodeUpdated(node));
    }
    state
}

#[test]
fn nodes_on_a_tunnel_exchange_subnets_without_any_service() {
    let mut state = three_nodes_on_a_tunnel();
    let subnet_plan = plan_subnets(&BTreeMap::new(), &state.common, &config());
    assert!(matches!(subnet_plan, SubnetPlan::Exchange(own) if !own.waits_for_others));

    let in_cloud = Config { routed_by_cloud: true, ..config() };
    assert_eq!(plan_subnets(&BTreeMap::new(), &state.common, &in_cloud), SubnetPlan::Off);
    for name in ["n2", "n3"] {
        apply(&mut state, ClusterEvent::NodeDeleted(NodeName(name.to_owned())));
    }
    assert_eq!(plan_subnets(&BTreeMap::new(), &state.common, &config()), SubnetPlan::Off);
}

#[test]
fn hellos_are_not_missed_from_a_node_whose_subnets_differ() {
    const HOME: &str = "eth0=192.0.2.0/24";
    const DOCKER: &str = "docker0=172.17.0.0/16";
    let mut state = three_nodes_on_a_tunnel();
    let cases: [(&[&str], &[&str], bool); 9] = [
        (&[HOME], &[HOME], false),
        (&[HOME], &["eth0=192.0.0.0/16"], false),
        (&[HOME], &["eth0=192.0.2.128/25"], false),
        (&[HOME, "eth0=2001:db8:a::/64"], &[HOME, "eth0=2001:db8:b::/64"], false),
        (&[HOME], &["eth0=203.0.113.0/24", "eth1=192.0.2.0/24"], false),
        (&[DOCKER], &[DOCKER], false),
        (&[HOME, DOCKER], &["eth0=203.0.113.0/24", DOCKER], true),
        (&[HOME], &[], true),
        (&[], &["eth0=203.0.113.0/24"], true),
    ];
    for (own, of_n2, is_remote) in cases {
        publish(&mut state, &[("n1", own), ("n2", of_n2)]);
        let unheard = unheard_neighbors(&state.common, &config());
        assert_eq!(unheard.contains("n2"), !is_remote, "{own:?} and {of_n2:?}");
        assert!(unheard.contains("n3"), "n3 has published nothing, and may be anywhere");
        let remote = remote_nodes(&state.common, &config()).remove("eth0").unwrap_or_default();
        assert_eq!(remote.contains("n2"), is_remote, "{own:?} and {of_n2:?}");
    }
}
