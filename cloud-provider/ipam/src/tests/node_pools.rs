//! Pools with `addresses: nodes`.

use super::cluster::{IpamFixture, dual_stack, pools_seen, port, reason, service};
use crate::report::check_config_map::validate;
use crate::report::findings::Rule;
use crate::report::ready_condition::ReadyConditions;
use crate::report::snapshot::Snapshot;
use crate::state::event::Event;
use crate::state::free_addresses::Reserver;
use crate::state::node_state::NodeInfo;
use crate::state::plan::Plan;
use crate::tests::cluster::allocation;
use std::collections::BTreeMap;
use types::annotations::CLEANUP_FINALIZER;
use types::kubernetes::{Ingress, Service, ServiceKey, ServiceType, TrafficPolicy};
use types::labels::Labels;
use types::limits::MAX_LISTED_NODES;
use types::ready::Ready;
use types::reason::Reason;

const POOL: (&str, &str) = ("pool-hosts", "{addresses: nodes, kube-proxy-mode: nftables}");

/// A provider, and a cluster with the nodes n1 to n3, of which the first two have the label `edge`.
struct Fixture {
    provider: IpamFixture,
    nodes: BTreeMap<String, NodeInfo>,
    status_writes: usize,
}

impl Fixture {
    fn new(pools: &[(&str, &str)]) -> Self {
        let provider = IpamFixture::with_pools(pools);
        let mut fixture = Self { provider, nodes: BTreeMap::new(), status_writes: 0 };
        for number in 1..=3 {
            fixture.add_node(number);
        }
        fixture.provider.ipam.apply(Event::NodesSynced);
        fixture
    }

    fn add_node(&mut self, number: usize) {
        let labels = Labels::new([("edge", if number < 3 { "yes" } else { "no" })]);
        let addresses = [format!("10.9.0.{number}"), format!("fd09::{number}")];
        let addresses = addresses.map(|text| text.parse().unwrap()).into();
        self.nodes.insert(format!("n{number}"), NodeInfo { labels, is_ready: true, addresses });
        self.edit_node(&format!("n{number}"), |_| {});
    }

    fn edit_node(&mut self, name: &str, edit: impl FnOnce(&mut NodeInfo)) {
        let node = self.nodes.get_mut(name).unwrap();
        edit(node);
        for event in node_events(name, node) {
            self.provider.ipam.apply(event);
        }
    }

    fn set_pods(&mut self, key: &ServiceKey, nodes: &[&str]) {
        let nodes = nodes.iter().map(|name| (*name).to_owned()).collect();
        self.provider.ipam.apply(Event::ReadyPodsChanged(Some([(key.clone(), nodes)].into())));
    }

    /// Makes all writes, also those of statuses.
    fn settle(&mut self) -> Plan {
        for _ in 0..100 {
            let plan = self.provider.settle();
            let conditions = ReadyConditions::default();
            let mut keys = self.provider.cluster.services.keys();
            let next = keys.find_map(|key| {
                conditions.write(&self.provider.ipam, key).map(|write| (key.clone(), write))
            });
            let Some((key, write)) = next else { return plan };
            self.status_writes += 1;
            self.provider.edit(&key, |service| {
                service.conditions = Some(Box::new(write.conditions));
                if write.ingress.is_some() {
                    service.ingress.clear();
                }
            });
        }
        panic!("it never settles");
    }

    fn serve(&mut self, service: Service) -> ServiceKey {
        let key = self.provider.store(service);
        self.settle();
        key
    }

    fn status(&mut self, key: &ServiceKey) -> String {
        self.settle();
        let entries = self.provider.service(key).node_pool().into_iter().flat_map(|it| &it.ingress);
        entries.map(|entry| entry.ip.to_string()).collect::<Vec<_>>().join(",")
    }

    fn problem(&self, key: &ServiceKey) -> Option<&str> {
        Some(&self.provider.service(key).ready()?.problem()?.reason)
    }

    /// Returns what `check` says by `rule` of these `pools`.
    fn check(&self, pools: &[(&str, &str)], rule: Rule) -> Vec<String> {
        let nodes = self.nodes.iter().flat_map(|(name, node)| node_events(name, node));
        let events = self
            .provider
            .cluster
            .services
            .values()
            .cloned()
            .map(Event::ServiceUpdated)
            .chain(nodes)
            .collect();
        let data =
            pools.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let findings =
            validate(&data, Some(Snapshot { events, ..Snapshot::default() })).into_iter();
        findings.filter(|finding| finding.rule == rule).map(|finding| finding.message).collect()
    }

    fn restart(&mut self, pools: &[(&str, &str)]) {
        self.provider.restart(pools);
        self.settle();
        for name in self.nodes.clone().keys() {
            self.edit_node(name, |_| {});
            self.settle();
        }
        self.provider.ipam.apply(Event::NodesSynced);
    }
}

fn node_events(name: &str, node: &NodeInfo) -> [Event; 2] {
    [
        Event::ReservedAddressesChanged(
            Reserver::Node(name.to_owned()),
            node.addresses.iter().copied().collect(),
        ),
        Event::NodeChanged(name.to_owned(), Some(node.clone())),
    ]
}

/// Returns a Service as ServiceLB of k3s leaves it, with the address of the node with this `number`.
fn from_servicelb(service: Service, number: u8) -> Service {
    let entry = Ingress { ip: [10, 9, 0, number].into(), is_vip: true, ports: Vec::new() };
    Service { ingress: vec![entry], finalizers: vec![CLEANUP_FINALIZER.to_owned()], ..service }
}

fn on_port(name: &str, number: u16) -> Service {
    Service { ports: vec![port(number)], ..service("shop", name) }
}

#[test]
fn status_has_one_address_of_each_selected_node_for_each_family() {
    let pool = "{addresses: nodes, kube-proxy-mode: none, nodes: edge=yes}";
    let mut fixture = Fixture::new(&[("pool-hosts", pool)]);
    fixture.edit_node("n2", |node| node.addresses.insert(0, "203.0.113.2".parse().unwrap()));
    let web = fixture.serve(on_port("web", 80));
    assert_eq!(fixture.status(&web), "10.9.0.1,203.0.113.2");
    assert_eq!(fixture.provider.service(&web).ready(), Some(&Ready::OnNodes));
    assert_eq!(fixture.provider.addresses(&web), "", "no announcer may take these for VIPs");
    let both = fixture.serve(dual_stack(on_port("both", 443)));
    assert_eq!(fixture.status(&both), "10.9.0.1,203.0.113.2,fd09::1,fd09::2");
    assert_eq!(fixture.status_writes, 2);
}

#[test]
fn status_follows_ready_nodes_but_stays_if_none_is_ready() {
    let mut fixture = Fixture::new(&[POOL]);
    let web = fixture.serve(on_port("web", 80));
    fixture.edit_node("n1", |node| node.is_ready = false);
    assert_eq!(fixture.status(&web), "10.9.0.2,10.9.0.3");
    fixture.edit_node("n2", |node| node.is_ready = false);
    fixture.edit_node("n3", |node| node.is_ready = false);
    assert_eq!(fixture.status(&web), "10.9.0.2,10.9.0.3");
    fixture.edit_node("n1", |node| node.is_ready = true);
    assert_eq!(fixture.status(&web), "10.9.0.1");
}

#[test]
fn policy_local_lists_only_nodes_with_a_ready_pod() {
    let mut fixture = Fixture::new(&[POOL]);
    let web = fixture.serve(Service { traffic_policy: TrafficPolicy::Local, ..on_port("web", 80) });
    assert_eq!(fixture.provider.ipam.services_that_follow_pods(), [web.clone()].into());
    fixture.set_pods(&web, &["n2"]);
    assert_eq!(fixture.status(&web), "10.9.0.2");
    fixture.set_pods(&web, &[]);
    assert_eq!(
        (fixture.status(&web).as_str(), fixture.problem(&web)),
        ("10.9.0.2", Some("NoEndpoints"))
    );
    let other = fixture.provider.store(on_port("other", 80));
    assert_eq!(reason(&fixture.settle(), &other), Some(Reason::StaticConflict));
}

#[test]
fn pods_outside_the_pool_are_not_reported_as_missing_pods() {
    let mut fixture = Fixture::new(&[POOL]);
    let web = fixture.serve(Service { traffic_policy: TrafficPolicy::Local, ..on_port("web", 80) });
    fixture.set_pods(&web, &["n2"]);
    assert_eq!(fixture.status(&web), "10.9.0.2");
    fixture.set_pods(&web, &["node-of-no-pool"]);
    assert_eq!(
        (fixture.status(&web).as_str(), fixture.problem(&web)),
        ("10.9.0.2", Some("NoNodes"))
    );
    fixture.set_pods(&web, &["n3"]);
    assert_eq!((fixture.status(&web).as_str(), fixture.problem(&web)), ("10.9.0.3", None));
}

#[test]
fn new_nodes_displace_none_from_a_full_list() {
    let mut fixture = Fixture::new(&[POOL]);
    (30..60).for_each(|number| fixture.add_node(number));
    let web = fixture.serve(on_port("web", 80));
    let listed = fixture.status(&web);
    assert_eq!(listed.split(',').count(), MAX_LISTED_NODES);
    fixture.add_node(10);
    assert_eq!(fixture.status(&web), listed);
}

#[test]
fn port_has_to_be_allowed_and_free() {
    let mut fixture = Fixture::new(&[POOL]);
    let web = fixture.serve(on_port("web", 80));
    for (number, expected) in [
        (22, "port 22/TCP is for SSH"),
        (8080, "does not allow port 8080/TCP, only 80, 443"),
        (80, "port 80/TCP of the nodes is used by Service shop/web"),
    ] {
        let key = fixture.provider.store(on_port(&format!("on-{number}"), number));
        let refusal = fixture.settle().refusals[&key].to_string();
        assert!(refusal.contains(expected), "{refusal}");
        assert_eq!(fixture.status(&key), "");
    }
    let waiting = ServiceKey::new("shop", "on-80");
    fixture.restart(&[POOL]);
    assert_eq!(fixture.status(&waiting), "", "its name sorts before that of the holder");
    fixture.provider.edit(&web, |web| web.kind = ServiceType::Other);
    assert_eq!(fixture.status(&web), "");
    assert_eq!(fixture.status(&waiting), "10.9.0.1,10.9.0.2,10.9.0.3");
}

/// kube-proxy would take the connections to that port of every node.
#[test]
fn edit_to_a_forbidden_port_empties_the_status_also_while_the_pool_is_invalid() {
    for pool in [POOL.1, "{addresses: nodes, kube-proxy-mode: nftablse}"] {
        let mut fixture = Fixture::new(&[POOL]);
        let web = fixture.serve(on_port("web", 80));
        fixture.provider.ipam.apply(pools_seen(&[(POOL.0, pool)]));
        fixture.settle();
        fixture.provider.edit(&web, |web| web.ports.push(port(22)));
        assert_eq!(fixture.status(&web), "");
        assert!(fixture.problem(&web).is_some());
    }
}

#[test]
fn restart_and_typing_errors_leave_the_status_alone() {
    let mut fixture = Fixture::new(&[POOL]);
    let web = fixture.serve(on_port("web", 80));
    let listed = fixture.status(&web);
    let range = ("range-global", "10.0.0.1-10.0.0.9");
    for pools in [&[POOL, range][..], &[(POOL.0, "addresses: nodes"), range], &[range], &[]] {
        fixture.restart(pools);
        assert_eq!(fixture.status(&web), listed, "{pools:?}");
        assert_eq!(fixture.provider.addresses(&web), "");
    }
    assert_eq!(fixture.status_writes, 1);
}

#[test]
fn edit_of_the_pool_is_reported_and_takes_no_address_away() {
    let mut fixture = Fixture::new(&[POOL]);
    let web = fixture.serve(on_port("web", 443));
    let listed = fixture.status(&web);
    let with = |field| format!("{{addresses: nodes, kube-proxy-mode: none, {field}}}");
    fixture.provider.ipam.apply(pools_seen(&[(POOL.0, &with("ports: [80, 433]"))]));
    assert_eq!(reason(&fixture.settle(), &web), Some(Reason::NotAllowed));
    assert_eq!(fixture.status(&web), listed);
    fixture.provider.ipam.apply(pools_seen(&[(POOL.0, &with("nodes: edge=ys"))]));
    assert_eq!((fixture.status(&web), fixture.problem(&web)), (listed, Some("NoNodes")));
}

#[test]
fn wrong_port_does_not_move_the_service_to_another_pool() {
    let pools = [POOL, ("range-global", "10.0.0.1-10.0.0.9")];
    let mut fixture = Fixture::new(&pools);
    let web = fixture.serve(on_port("web", 80));
    let listed = fixture.status(&web);
    fixture.provider.edit(&web, |web| web.ports.push(port(8080)));
    assert_eq!((fixture.status(&web).as_str(), fixture.problem(&web)), ("", Some("NotAllowed")));
    fixture.restart(&pools);
    let other = fixture.serve(on_port("other", 80));
    assert_eq!(
        (fixture.provider.addresses(&web), fixture.provider.addresses(&other)),
        ("", "10.0.0.1")
    );
    fixture.provider.edit(&web, |web| web.ports.truncate(1));
    assert_eq!((fixture.status(&web), fixture.problem(&web)), (listed, None));
}

#[test]
fn port_of_the_api_server_is_refused_whatever_it_is() {
    let mut fixture = Fixture::new(&[POOL]);
    let web = fixture.serve(on_port("web", 443));
    let servers = Reserver::ApiServers("kubernetes".to_owned());
    fixture.provider.ipam.apply(Event::ControlPlanePortsChanged(servers, [port(443)].into()));
    assert_eq!((fixture.status(&web).as_str(), fixture.problem(&web)), ("", Some("NotAllowed")));
}

#[test]
fn node_is_listed_if_it_is_the_endpoint_of_kubeadm_but_not_by_a_vip() {
    let mut fixture = Fixture::new(&[POOL]);
    fixture.edit_node("n2", |node| node.addresses.insert(0, "10.9.0.75".parse().unwrap()));
    for (reserver, address) in
        [(Reserver::ControlPlaneEndpoint, "10.9.0.1"), (Reserver::ControlPlaneVip, "10.9.0.75")]
    {
        let addresses = [address.parse().unwrap()].into();
        fixture.provider.ipam.apply(Event::ReservedAddressesChanged(reserver, addresses));
    }
    let web = fixture.serve(on_port("web", 80));
    assert_eq!(fixture.status(&web), "10.9.0.1,10.9.0.2,10.9.0.3");
}

#[test]
fn service_that_is_ignored_or_asks_for_the_control_plane_address_is_left_to_others() {
    let edits: [fn(&mut Service); 2] =
        [|web| web.ignored = true, |web| web.loadbalancer_ips = Some("10.9.0.75".to_owned())];
    for edit in edits {
        let mut fixture = Fixture::new(&[POOL]);
        let vips = ["10.9.0.75".parse().unwrap()].into();
        fixture
            .provider
            .ipam
            .apply(Event::ReservedAddressesChanged(Reserver::ControlPlaneVip, vips));
        let web = fixture.serve(on_port("web", 80));
        fixture.provider.edit(&web, edit);
        fixture.settle();
        let service = fixture.provider.service(&web);
        assert_eq!((service.node_pool(), service.ready()), (None, None));
    }
}

#[test]
fn service_that_works_on_the_nodes_keeps_them_and_its_ports() {
    // The other pool comes first by its name, and has the address of the node.
    let mut fixture = Fixture::new(&[POOL, ("pool-a", "addresses: 10.9.0.1-10.9.0.9")]);
    let mut pending = on_port("a-pending", 80);
    allocation(&mut pending).pool = Some("hosts".to_owned());
    let pending = fixture.provider.store(pending);
    let traefik =
        fixture.serve(from_servicelb(Service { created: 9, ..on_port("traefik", 80) }, 1));
    assert_eq!(fixture.status(&traefik), "10.9.0.1,10.9.0.2,10.9.0.3");
    assert_eq!(fixture.problem(&pending), Some("StaticConflict"));
}

#[test]
fn refused_service_holds_its_ports_while_it_works_on_the_nodes() {
    let mut fixture = Fixture::new(&[POOL]);
    let istio = Service { ports: vec![port(80), port(15021)], ..service("shop", "istio") };
    let istio = fixture.serve(from_servicelb(istio, 1));
    let pending = fixture.serve(on_port("pending", 80));
    assert_eq!(fixture.status(&pending), "");
    fixture.provider.edit(&istio, |service| service.deleting = true);
    assert_ne!(fixture.status(&pending), "");
}

#[test]
fn check_names_each_service_of_servicelb_that_would_be_refused_or_moved() {
    let mut fixture = Fixture::new(&[]);
    let asking = |name, address: &str| Service {
        load_balancer_ip: Some(address.to_owned()),
        ..on_port(name, 8080)
    };
    let local = Service { traffic_policy: TrafficPolicy::Local, ..on_port("local", 443) };
    for service in [
        on_port("traefik", 80),
        local,
        on_port("mqtt", 1883),
        asking("node-ip", "10.9.0.1"),
        asking("other-ip", "192.0.2.7"),
    ] {
        fixture.provider.store(from_servicelb(service, 1));
    }
    fixture.provider.store(from_servicelb(Service { created: 9, ..on_port("lbpool", 80) }, 3));
    fixture.provider.store(on_port("a-pending", 80));
    for (pools, without_port) in [
        (&[POOL][..], "would be refused"),
        (&[POOL, ("range-global", "10.0.0.1-10.0.0.9")], "would move to 10.0.0."),
    ] {
        let expected = [
            ("lbpool", without_port),
            ("mqtt", without_port),
            ("node-ip", "would be refused"),
            ("other-ip", "would move to 192.0.2.7"),
        ];
        let found = fixture.check(pools, Rule::AddressNotKept);
        assert_eq!(found.len(), expected.len(), "{found:#?}");
        for (message, (name, outcome)) in found.iter().zip(expected) {
            assert!(
                message.starts_with(&format!("shop/{name} ")) && message.contains(outcome),
                "{message}"
            );
        }
    }
}

#[test]
fn selector_that_check_names_mends_a_mixed_or_long_list() {
    for is_mixed in [true, false] {
        let mut fixture = Fixture::new(&[]);
        assert_eq!(fixture.check(&[POOL], Rule::NodeAddresses), [""; 0]);
        if is_mixed {
            fixture
                .edit_node("n2", |node| node.addresses.insert(0, "203.0.113.2".parse().unwrap()));
        } else {
            (4..=9).for_each(|number| fixture.add_node(number));
        }
        for (name, node) in &mut fixture.nodes {
            node.labels = Labels::of_node([("kubernetes.io/hostname", name.as_str())]);
        }
        let message = fixture.check(&[POOL], Rule::NodeAddresses).concat();
        assert!(message.contains(if is_mixed { "in (n2)" } else { "18 addresses" }), "{message}");
        let mended = format!(
            "addresses: nodes\nkube-proxy-mode: none\n{}",
            &message[message.find("nodes: [").unwrap()..]
        );
        for rule in [Rule::NodeAddresses, Rule::PoolSyntax] {
            assert_eq!(fixture.check(&[("pool-hosts", &mended)], rule), [""; 0]);
        }
    }
}

#[test]
fn no_annotation_keeps_the_addresses_for_a_port_that_is_not_allowed() {
    let annotations: [fn(&mut Service); 6] = [
        |service| service.ignored = true,
        |service| service.options.is_cloud_control_plane = true,
        |service| service.exceeded_limit = Some("too long".into()),
        |service| service.loadbalancer_ips = Some("10.0.0.300".to_owned()),
        |service| service.loadbalancer_ips = Some("web.example.com".to_owned()),
        |service| allocation(service).pool = Some("unknown".to_owned()),
    ];
    for annotate in annotations {
        let mut fixture = Fixture::new(&[POOL]);
        let web = fixture.serve(on_port("web", 80));
        fixture.provider.edit(&web, annotate);
        fixture.settle();
        fixture.provider.edit(&web, |service| service.ports.push(port(2222)));
        assert_eq!(fixture.status(&web), "");
    }
}

#[test]
fn service_gets_the_nodes_again_after_a_cleanup_unless_it_may_not_or_asks_for_another_pool() {
    let lan = ("pool-lan", "{addresses: 10.0.0.1-10.0.0.9, priority: 1}");
    let closed = (POOL.0, "{addresses: nodes, kube-proxy-mode: nftables, namespaces: [other]}");
    for (pools, request, is_on_nodes) in [
        (&[POOL, lan][..], None, true),
        // The other Service comes first by name, and has no other pool.
        (&[POOL], None, true),
        (&[closed, lan], None, false),
        (&[POOL, lan], Some("lan"), false),
    ] {
        let mut fixture = Fixture::new(pools);
        let mut traefik = service("shop", "traefik");
        allocation(&mut traefik).allocated_from = Some("hosts".to_owned());
        allocation(&mut traefik).pool = request.map(str::to_owned);
        fixture.provider.store(service("shop", "a-pending"));
        let key = fixture.provider.store(traefik);
        fixture.settle();
        assert_eq!(fixture.provider.service(&key).node_pool().is_some(), is_on_nodes, "{pools:?}");
        assert_eq!(fixture.provider.addresses(&key).is_empty(), is_on_nodes, "{pools:?}");
    }
}
