//! Connections from an ingress controller on n1 to the pods of a Service without a load balancer.

use super::*;
use crate::lost_nodes::avoidance::EntryFate;
use crate::lost_nodes::redirects::{Pod, RedirectedAddresses};
use crate::lost_nodes::table::{PortRule, RuleKind};
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{Interface, InterfaceName};
use crate::planner::features::FeatureEvent;
use crate::wire::conntrack::ConntrackEntry;
use types::kubernetes::{Node, NodeHealth};

const CONTROLLER: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 244, 1, 9));
const PORT: ServicePort = ServicePort { port: 8_080, ..HTTP };

fn ip(node: u8) -> IpAddr {
    pod(node, 0).ip()
}

impl Simulation {
    /// Returns one with the controller, and with the Service `shop/app` on n1 to n3, of which the last is lost.
    fn with_controller() -> Self {
        let ingress_controllers = [ObjectKey::new("traefik", "traefik")].into();
        let mut simulation = Self::new(Config { ingress_controllers, ..config() });
        simulation.add_pod("traefik", 1, CONTROLLER);
        simulation.add_service("traefik/traefik", true, &[(1, CONTROLLER)]);
        for node in 1..=3 {
            simulation.add_pod("shop", node, ip(node));
        }
        simulation.add_service("shop/app", true, &[(1, ip(1)), (2, ip(2)), (3, ip(3))]);
        simulation.lose(3);
        simulation
    }

    fn add_pod(&mut self, namespace: &str, node: u8, ip: IpAddr) {
        let pod = Pod { node: name(node), ips: vec![ip] };
        self.pods.update(ObjectKey::new(namespace, ip.to_string()), Some(pod));
    }

    fn add_service(&mut self, key: &str, allows_redirects: bool, endpoints: &[(u8, IpAddr)]) {
        let (namespace, service) = key.split_once('/').unwrap();
        let key = ObjectKey::new(namespace, service);
        let mut slice = EndpointSlice { key: key.clone(), service: key.clone(), ..slice(1, true) };
        slice.serving_nodes = (1..=3).map(|node| name(node).0).collect();
        slice.addresses.ports = [EndpointPort { name: PortName::default(), target: PORT }].into();
        slice.addresses.entries =
            endpoints.iter().map(|(node, ip)| (*ip, true, u16::from(node - 1))).collect();
        self.update_slice(slice);
        self.apply(Event::Feature(FeatureEvent::Backend(key, allows_redirects)));
    }

    /// Returns each redirected address with the pods that take its place.
    fn redirects(&mut self) -> Vec<(IpAddr, Vec<IpAddr>)> {
        let targets = |rule: &PortRule| rule.live.iter().map(SocketAddr::ip).collect();
        self.avoided().rules.iter().map(|((ip, _), rule)| (*ip, targets(rule))).collect()
    }
}

#[test]
fn connection_of_the_controller_goes_to_the_other_pods_without_masquerading() {
    let expected = PortRule {
        kind: RuleKind::Redirect,
        live: [pod(1, 8_080), pod(2, 8_080)].into(),
        lost: [pod(3, 8_080)].into(),
        source_ranges: Some(vec![CONTROLLER.into()]),
    };
    assert_eq!(Simulation::with_controller().avoided().rules, [((ip(3), PORT), expected)].into());
}

#[test]
fn slices_of_another_tenant_neither_attract_nor_prevent_a_redirect() {
    let own: IpAddr = [10, 244, 2, 66].into();
    let without_service: IpAddr = [10, 244, 3, 7].into();
    let cluster_ip: IpAddr = [10, 96, 0, 7].into();
    for allows_redirects in [true, false] {
        let mut simulation = Simulation::with_controller();
        simulation.add_pod("evil", 2, own);
        simulation.add_pod("shop", 3, without_service);
        let claims = [(2, own), (3, ip(3)), (3, ip(2)), (3, without_service), (3, cluster_ip)];
        simulation.add_service("evil/app", allows_redirects, &claims);
        assert_eq!(simulation.redirects(), [(ip(3), vec![ip(1), ip(2)])]);
    }
}

#[test]
fn pod_in_several_services_is_replaced_only_by_one_that_is_in_all() {
    let mut simulation = Simulation::with_controller();
    simulation.add_service("shop/canary", true, &[(2, ip(2)), (3, ip(3))]);
    assert_eq!(simulation.redirects(), [(ip(3), vec![ip(2)])]);
    simulation.add_service("shop/single", true, &[(3, ip(3))]);
    assert_eq!(simulation.redirects(), []);
}

#[test]
fn pod_that_is_also_in_a_headless_or_sticky_service_is_left_alone() {
    let mut simulation = Simulation::with_controller();
    simulation.add_service("shop/members", false, &[(1, ip(1)), (2, ip(2)), (3, ip(3))]);
    assert_eq!(simulation.redirects(), []);
}

#[test]
fn controller_is_never_sent_to_itself() {
    let mut simulation = Simulation::with_controller();
    let [live, lost] = [2, 3].map(|node| IpAddr::from([10, 244, node, 9]));
    simulation.add_pod("traefik", 2, live);
    simulation.add_pod("traefik", 3, lost);
    simulation.add_service("traefik/traefik", true, &[(1, CONTROLLER), (2, live), (3, lost)]);
    assert!(simulation.redirects().contains(&(lost, vec![live])));
}

#[test]
fn address_that_a_pod_of_another_tenant_has_got_is_no_target() {
    let mut simulation = Simulation::with_controller();
    simulation.add_pod("evil", 2, ip(2));
    assert_eq!(simulation.redirects(), [(ip(3), vec![ip(1)])]);
}

#[test]
fn connections_that_an_earlier_process_has_redirected_end_alike() {
    let mut pods = Simulation::with_controller().pods;
    let (gone, cluster_ip) = (IpAddr::from([10, 244, 3, 7]), IpAddr::from([10, 96, 0, 7]));
    let mut redirected = RedirectedAddresses::default();
    for address in [ip(3), gone, cluster_ip] {
        redirected.inherit(address, ip(2), &pods);
    }
    assert!(redirected.take_reassigned(&pods).is_empty());
    pods.update(ObjectKey::new("bank", "new"), Some(Pod { node: name(3), ips: vec![ip(3), gone] }));
    assert_eq!(redirected.take_reassigned(&pods), [ip(3), gone].into());
}

#[test]
fn redirect_and_its_connections_end_when_another_pod_gets_the_address() {
    let mut simulation = Simulation::with_controller();
    let mut redirected = RedirectedAddresses::default();
    redirected.insert(simulation.redirects()[0].0, &simulation.pods);
    assert!(redirected.take_reassigned(&simulation.pods).is_empty());
    simulation.add_pod("bank", 3, ip(3));
    assert_eq!(simulation.redirects(), []);
    assert_eq!(redirected.take_reassigned(&simulation.pods), [ip(3)].into());
    assert!(redirected.take_reassigned(&simulation.pods).is_empty());
}

#[test]
fn redirect_ends_at_once_when_the_pod_is_back() {
    let mut simulation = Simulation::with_controller();
    assert_eq!(simulation.redirects().len(), 1);
    simulation.suspect(3, Suspicion::Recovered);
    assert_eq!(simulation.redirects(), []);
}

#[test]
fn missing_controller_and_cilium_are_reported() {
    let mut simulation = Simulation::with_controller();
    assert_eq!(simulation.plan.controllers.problems, []);
    simulation.add_service("traefik/traefik", true, &[]);
    assert!(
        simulation.plan.controllers.problems[0].cause.contains("traefik/traefik does not exist")
    );
    simulation.add_service("traefik/traefik", true, &[(1, CONTROLLER)]);
    let name = InterfaceName("cilium_host".to_owned());
    let interface = Interface { name, index: 9, mac: None, carrier: true };
    simulation.apply(Event::Network(NetworkEvent::InterfaceUpdated(interface)));
    assert!(simulation.plan.controllers.problems[0].cause.starts_with("Cilium"));
    assert_eq!(simulation.redirects(), []);
}

#[test]
fn kept_connections_of_the_controller_outlast_a_pause_and_end_after_a_loss() {
    let mut simulation = Simulation::with_controller();
    let (client, backend) = (SocketAddr::new(CONTROLLER, 40_000), pod(3, PORT.port));
    let connection = ConntrackEntry::sample(6, [client, backend, backend, client]);
    assert_eq!(simulation.run(3_500).pop().unwrap().judge(&connection), EntryFate::Waits);
    assert_eq!(simulation.run(1_600).pop().unwrap().judge(&connection), EntryFate::Deleted);
}

#[test]
fn redirect_lasts_beyond_90_seconds_only_while_the_node_is_not_ready() {
    for (health, redirects) in [(NodeHealth::HEALTHY, 0), (NodeHealth::FAILING, 1)] {
        let mut simulation = Simulation::with_controller();
        let node = Node {
            name: name(3),
            health,
            service_labels: BTreeMap::new(),
            exclusion: None,
            tunnel_addresses: Vec::new(),
            labels: Default::default(),
            addresses: Vec::new(),
        };
        simulation.apply(Event::Cluster(ClusterEvent::NodeUpdated(node)));
        simulation.run(100_000);
        simulation.checks.confirm_view(simulation.now);
        assert_eq!(simulation.redirects().len(), redirects);
    }
}
