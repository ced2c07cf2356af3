//! VLAN interfaces on a kernel that has them: `make soak PART=vlans` runs this in a virtual machine (tests/platforms/bonds.sh).

use announcer::pool_networks::PoolNetworks;
use announcer_core::model::interface::InterfaceName;
use announcer_core::pool_networks::plan::{
    GatewayNetwork, NetworkPlan, NetworkProblems, VlanSource,
};
use std::net::{SocketAddr, TcpListener, TcpStream};
use tests::netns::{Segment, WAIT_TIMEOUT};

/// Applies `plan` as a process of `instance` does that has just started.
fn start_with(segment: &Segment, instance: &'static str, plan: &NetworkPlan) -> NetworkProblems {
    let plan = plan.clone();
    let apply = move || async move { PoolNetworks::find(instance, 0x1070).sync(&plan).unwrap() };
    segment.node.start(apply).finish()
}

fn plan_with(vlans: &[&str]) -> NetworkPlan {
    let vlans = vlans.iter().map(|vlan| (vlan.parse().unwrap(), VlanSource::Pool)).collect();
    NetworkPlan { vlans, knows_all_pools: true, ..NetworkPlan::default() }
}

fn vlan_names(segment: &Segment) -> Vec<String> {
    let links = segment.node.ip_json("link show type vlan");
    let mut names: Vec<_> = links.iter().filter_map(|link| link["ifname"].as_str()).collect();
    names.sort_unstable();
    names.into_iter().map(str::to_owned).collect()
}

/// Connects to a VIP on VLAN 200 from an address that the node reaches only by the gateway there.
fn assert_answers_by_gateway(segment: &Segment) {
    segment.node.ip("address add 203.0.113.100/32 dev eth0.200");
    let listen = || async { TcpListener::bind("203.0.113.100:0").unwrap() };
    let listener = segment.node.start(listen).finish();
    let target: SocketAddr = listener.local_addr().unwrap();
    let connect = move || async move { TcpStream::connect_timeout(&target, WAIT_TIMEOUT).unwrap() };
    let _stream = segment.peer.start(connect).finish();
    assert_eq!(listener.accept().unwrap().1.ip().to_string(), "198.51.100.7");
}

#[test]
fn vlan_outlives_a_restart_and_goes_with_its_pool() {
    let segment = Segment::make();
    segment.node.sysctl("net/ipv4/conf/all/rp_filter", "1");
    segment.node.ip_batch(
        "address add 192.0.2.11/24 dev eth0\n\
         route add default via 192.0.2.1\n\
         link add link eth0 name eth0.300 type vlan id 300\n\
         link add link eth0 name storage type vlan id 400",
    );
    segment.peer.ip_batch(
        "link add link eth0 name dmz type vlan id 200\n\
         link set dmz up\n\
         address add 203.0.113.1/24 dev dmz\n\
         address add 198.51.100.7/32 dev dmz\n\
         route add 203.0.113.100 dev dmz src 198.51.100.7",
    );
    let mut plan = plan_with(&["eth0.200", "eth0.300"]);
    let interface = InterfaceName("eth0.200".to_owned());
    plan.without_ipv4.insert(interface.clone());
    let network = GatewayNetwork {
        interface,
        gateways: ["203.0.113.1/24".parse().unwrap()].into(),
        carries_node_traffic: false,
    };
    plan.gateways.insert(network, vec!["203.0.113.96/28".parse().unwrap()]);
    assert_eq!(start_with(&segment, "svc", &plan), NetworkProblems::default());
    let index = segment.node.index("eth0.200");

    // A restart, a process that does not know the pools, and another instance.
    assert_eq!(start_with(&segment, "svc", &plan), NetworkProblems::default());
    start_with(&segment, "svc", &NetworkPlan::default());
    start_with(&segment, "edge", &plan_with(&[]));
    assert_eq!(segment.node.index("eth0.200"), index);
    assert_answers_by_gateway(&segment);

    segment.node.ip("link delete eth0.200");
    assert_eq!(start_with(&segment, "svc", &plan), NetworkProblems::default());
    assert_answers_by_gateway(&segment);

    let problems = start_with(&segment, "svc", &plan_with(&["eth0.400"])).messages;
    assert!(problems.values().any(|problem| problem.contains("another name")), "{problems:?}");
    assert_eq!(vlan_names(&segment), ["eth0.200", "eth0.300", "storage"], "it still has a VIP");
    segment.node.ip("address delete 203.0.113.100/32 dev eth0.200");
    start_with(&segment, "svc", &plan_with(&[]));
    assert_eq!(vlan_names(&segment), ["eth0.300", "storage"]);
    assert!(!segment.node.ip("rule show").contains("fwmark"));
}
