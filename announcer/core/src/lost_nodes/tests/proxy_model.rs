//! The rule of this feature as a property, against a model of kube-proxy's choice. The labs compare samples with the real one.

use super::*;
use proptest::prelude::*;
use types::kubernetes::{Node, NodeHealth};
use types::labels::Labels;
use types::lost_nodes::{EndpointDetails, HintName};

#[derive(Debug, Clone)]
struct ModelEndpoint {
    ip: IpAddr,
    node: u8,
    is_serving: bool,
    is_terminating: bool,
    for_zones: Vec<&'static str>,
    for_nodes: Vec<&'static str>,
}

impl ModelEndpoint {
    const fn is_ready(&self) -> bool {
        self.is_serving && !self.is_terminating
    }

    fn slice(&self) -> EndpointSlice {
        let mut slice = slice(self.node, true);
        let hashes = |names: &[&str]| names.iter().copied().map(HintName::new).collect();
        slice.key = ObjectKey::new("shop", self.ip.to_string());
        slice.addresses.entries = [(self.ip, self.is_ready(), 0)].into();
        slice.addresses.details = [EndpointDetails {
            is_draining: self.is_serving && self.is_terminating,
            for_zones: hashes(&self.for_zones),
            for_nodes: hashes(&self.for_nodes),
        }]
        .into();
        slice
    }
}

/// Returns what kube-proxy of n1 chooses: it first settles on one kind of hints, and then filters.
fn proxy_choice(endpoints: &[ModelEndpoint], zone: &str) -> BTreeSet<IpAddr> {
    let ready = || endpoints.iter().filter(|one| one.is_ready());
    let is_by_node = ready().all(|one| !one.for_nodes.is_empty())
        && ready().any(|one| one.for_nodes.contains(&"n1"));
    let is_by_zone = ready().all(|one| !one.for_zones.is_empty())
        && ready().any(|one| one.for_zones.contains(&zone));
    let is_near = |one: &&ModelEndpoint| match (is_by_node, is_by_zone) {
        (true, _) => one.for_nodes.contains(&"n1"),
        (false, true) => one.for_zones.contains(&zone),
        (false, false) => true,
    };
    let chosen: BTreeSet<IpAddr> = ready().filter(is_near).map(|one| one.ip).collect();
    if !chosen.is_empty() {
        return chosen;
    }
    endpoints.iter().filter(|one| one.is_serving && one.is_terminating).map(|one| one.ip).collect()
}

fn endpoints() -> impl Strategy<Value = Vec<ModelEndpoint>> {
    let hints = |names: [&'static str; 2]| prop_oneof![1 => Just(Vec::new()), 8 => proptest::sample::subsequence(names.to_vec(), 1..=2)];
    let conditions = (prop::bool::weighted(0.8), prop::bool::weighted(0.3));
    let endpoint = (1..=4_u8, conditions, hints(["a", "b"]), hints(["n1", "n2"]));
    (proptest::collection::vec(endpoint, 1..7), any::<bool>()).prop_map(|(all, has_node_hints)| {
        let mut endpoints = Vec::new();
        for (host, (node, (is_serving, is_terminating), for_zones, for_nodes)) in (2..).zip(all) {
            let ip = [10, 244, node, host].into();
            let for_nodes = if has_node_hints { for_nodes } else { Vec::new() };
            endpoints.push(ModelEndpoint {
                ip,
                node,
                is_serving,
                is_terminating,
                for_zones,
                for_nodes,
            });
        }
        endpoints
    })
}

proptest! {
    #![proptest_config(property_cases::slow(2_000))]

    #[test]
    fn table_chooses_as_kube_proxy_will_and_only_where_it_chooses_a_lost_endpoint(
        endpoints in endpoints(),
        zone in proptest::sample::select(vec!["", "a", "b", "c"]),
        lost_nodes in proptest::collection::btree_set(2..=4_u8, 1..=2),
    ) {
        let mut simulation = Simulation::new(config());
        let label = ("topology.kubernetes.io/zone", zone);
        simulation.apply(Event::Cluster(ClusterEvent::NodeUpdated(Node {
            name: name(1),
            health: NodeHealth::HEALTHY,
            service_labels: BTreeMap::new(), exclusion: None, tunnel_addresses: Vec::new(),
            labels: Labels::new([label].into_iter().filter(|_| !zone.is_empty())),
            addresses: Vec::new(),
        })));
        simulation.apply(Event::Cluster(ClusterEvent::ServiceUpdated(web())));
        endpoints.iter().for_each(|one| simulation.update_slice(one.slice()));
        lost_nodes.iter().for_each(|node| simulation.lose(*node));

        // The node controller marks the pods of a lost node as not ready, which ends their serving.
        let mut once_known = endpoints.clone();
        for endpoint in &mut once_known {
            endpoint.is_serving &= !lost_nodes.contains(&endpoint.node);
        }
        let (before, after) = (proxy_choice(&endpoints, zone), proxy_choice(&once_known, zone));
        let chooses_lost =
            endpoints.iter().any(|one| lost_nodes.contains(&one.node) && before.contains(&one.ip));
        let rules = simulation.avoided().rules;
        for port in [HTTP, DNS] {
            let ours = rules.get(&(VIP, port)).map(|rule| rule.live.iter().map(SocketAddr::ip).collect());
            if chooses_lost && !after.is_empty() {
                prop_assert_eq!(ours, Some(after.clone()));
            } else {
                prop_assert_eq!(ours, None::<BTreeSet<IpAddr>>);
            }
        }
    }
}
