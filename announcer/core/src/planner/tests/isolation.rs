//! Services that are added in one namespace, with any annotations, take nothing from those of another, or from the node.

use super::bgp::config_for_all_nodes;
use super::*;
use crate::dns::ResolvedNames;
use crate::model::config::OwnershipMode;
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress, Interface};
use crate::model::state::health::{HealthEvent, Need};
use crate::model::state::ownership::OwnershipEvent;
use crate::model::traffic_rules::OpenPorts;
use crate::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use crate::planner::features::FeatureEvent;
use crate::planner::readiness::not_ready_reason;
use crate::planner::state::tests::generators;
use proptest::collection::vec;
use proptest::sample::select;
use types::address::MacAddress;
use types::bgp::service_annotations::ServiceBgpAttributes;
use types::kubernetes::{Access, Ingress};

/// A node whose elections and kernel do at once what the plan asks for, and the API server.
struct Node {
    state: PlannerState,
    config: Config,
}

/// All that a served Service has.
#[derive(Debug, PartialEq)]
struct Served {
    /// Interface, group and the nodes that may own it.
    place: Option<(InterfaceName, GroupName, EligibleNodes)>,
    status: (Vec<Ingress>, Vec<Vip>),
    routes: Vec<Option<Arc<types::bgp::Attributes>>>,
    is_flushed: Vec<bool>,
    is_open: Vec<bool>,
}

impl Node {
    fn new(config: Config, names: ResolvedNames) -> Self {
        let interface = |name: &str, mac: Option<u8>, carrier| Interface {
            name: InterfaceName(name.to_owned()),
            index: 3,
            mac: mac.map(|last_octet| MacAddress::new([2, 0, 0, 0, 0, last_octet])),
            carrier,
        };
        let address = HostAddress {
            interface: InterfaceName("eth1".to_owned()),
            ip: "2001:db8::11".parse().unwrap(),
            prefix_len: 64,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        };
        let more = [
            interface("eth1", Some(2), true),
            interface("down", Some(3), false),
            interface("lo", None, true),
        ];
        let more = more.map(NetworkEvent::InterfaceUpdated).map(Event::Network).into_iter();
        let events = start().into_iter().chain(more).chain([
            Event::Network(NetworkEvent::AddressUpdated(address)),
            Event::Feature(FeatureEvent::ServiceNames(names)),
            Event::Health(HealthEvent::AccessChanged(Need::FirstSessions, Access::Confirmed)),
        ]);
        Self { state: state_after(events.collect()), config }
    }

    /// Creates or edits a Service, as a user can: without a status. `nodes` have its pods.
    fn apply(&mut self, service: Service, nodes: &[&str]) {
        let known = self.state.common.cluster.service(&service.key);
        let ingress = known.map(|service| service.ingress.clone()).unwrap_or_default();
        let conditions = known.and_then(|service| service.conditions.clone());
        let nodes: Box<[String]> = nodes.iter().map(ToString::to_string).collect();
        self.state.apply(Event::Cluster(ClusterEvent::EndpointSliceUpdated(EndpointSlice {
            key: service.key.clone(),
            service: service.key.clone(),
            endpoint_count: u32::try_from(nodes.len()).unwrap(),
            serving_nodes: nodes.clone(),
            ready_nodes: nodes,
            published_only_nodes: Box::default(),
            ready_counts: Box::default(),
            addresses: Default::default(),
        })));
        self.state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(Service {
            ingress,
            conditions,
            ..service
        })));
    }

    /// Follows one plan, and returns it.
    fn step(&mut self) -> Plan {
        let plan = plan(&self.state, &self.config);
        let (mut ownership, mut announced) = (BTreeMap::new(), BTreeSet::new());
        for (name, groups) in &plan.election.vip_groups {
            let has_carrier = self.state.common.network.interface(name).unwrap().carrier;
            let eligible = groups.iter().filter(|(_, group)| {
                has_carrier && group.nodes.health_of(&self.config.node).is_some()
            });
            let owned = |group: &VipGroup| OwnedGroup {
                name: group.name.clone(),
                epoch: Epoch(1),
                since: Time::START,
                owner_lost_at: None,
                reason: TakeoverReason::Unowned,
                vips: group.l2_vips().clone(),
                announce_generation: 0,
            };
            let groups: BTreeMap<_, _> = eligible.map(|(id, group)| (*id, owned(group))).collect();
            let vips = groups.values().flat_map(|group| &group.vips);
            announced.extend(
                vips.filter(|vip| vip.ip().is_ipv4() || self.state.common.network.has_ipv6(name))
                    .map(|vip| (name.clone(), *vip)),
            );
            ownership.insert(
                name.clone(),
                Ownership { groups, settled: has_carrier, ..Ownership::default() },
            );
        }
        self.state.apply(Event::Ownership(OwnershipEvent::OwnershipChanged(ownership)));
        self.state.apply(Event::Ownership(OwnershipEvent::AnnouncedVipsChanged(announced)));
        let free = plan.features.probes.keys().map(|vip| (*vip, false));
        self.state.apply(Event::Ownership(OwnershipEvent::AddressesProbed(free.collect())));
        for (key, update) in &plan.writes.status_updates {
            let mut service = self.state.common.cluster.service(key).unwrap().clone();
            apply_update(&mut service, update);
            self.state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(service)));
        }
        plan
    }

    fn settle(&mut self) -> Plan {
        let last = (0..8).map(|_| self.step()).last().unwrap();
        assert_eq!(last.writes.status_updates, BTreeMap::new(), "the status does not come to rest");
        last
    }

    /// Returns what the Services of namespace `shop` have that are in its status.
    fn served(&self, plan: &Plan) -> BTreeMap<ServiceKey, Served> {
        let report = report_of(&self.state, &self.config);
        let announced: Vec<_> = report
            .services
            .iter()
            .filter(|entry| !entry.is_refused())
            .map(|entry| &entry.service)
            .collect();
        let of_shop = self
            .state
            .common
            .cluster
            .services()
            .filter(|service| &*service.key.namespace == "shop" && !service.ingress.is_empty());
        let served = |service: &Service| {
            let mut all = plan
                .election
                .vip_groups
                .iter()
                .flat_map(|(name, groups)| groups.values().map(move |group| (name, group)));
            let group = all.find(|(_, group)| group.services.contains(&service.key));
            let vips = service.ingress.iter().map(|ingress| Vip::new(ingress.ip).unwrap());
            let vips = vips.filter(|_| announced.contains(&&service.key.to_string()));
            let rules = &plan.kernel.traffic_rules;
            Served {
                place: group
                    .map(|(name, group)| (name.clone(), group.name.clone(), group.nodes.clone())),
                status: (service.ingress.clone(), service.shared_addresses().to_vec()),
                routes: vips
                    .clone()
                    .map(|vip| plan.routing.routes.get(&vip.ip().into()).cloned())
                    .collect(),
                is_flushed: vips.clone().map(|vip| rules.flush_conntrack.contains(&vip)).collect(),
                is_open: vips
                    .map(|vip| rules.open_ports.get(&vip) == Some(&OpenPorts::All))
                    .collect(),
            }
        };
        of_shop.map(|service| (service.key.clone(), served(service))).collect()
    }
}

/// Generates a Service of `namespace` with one of three names, and the nodes of its pods.
fn any_service(namespace: &'static str) -> impl Strategy<Value = (Service, Vec<&'static str>)> {
    let interface =
        proptest::option::weighted(0.3, select(vec!["eth1", "eth7", "down", "lo", "auto", "a b"]));
    let lease = select(vec![
        "red",
        "shop/red",
        "kube-system/kube-scheduler",
        "kube-system/plndr-svcs-lock",
    ]);
    let med = proptest::option::weighted(
        0.3,
        Just(BTreeMap::from([("bgp.kube-vip.io/med".to_owned(), namespace.len().to_string())])),
    );
    let nodes = proptest::sample::subsequence(vec!["n1", "n2"], 0..=2);
    (generators::service(), interface, proptest::option::weighted(0.3, lease), med, nodes).prop_map(
        move |(mut service, interface, lease, med, nodes)| {
            service.key = ServiceKey::new(namespace, service.key.name.clone());
            service.interface = interface.map(str::to_owned);
            service.options.lease_name = lease.map(str::to_owned);
            service.options.bgp_attributes =
                med.and_then(|text| ServiceBgpAttributes::parse(&text)).map(Box::new);
            (service, nodes)
        },
    )
}

fn configs() -> Vec<Config> {
    let single = config();
    let alone = Config { ownership_mode: OwnershipMode::PerService, ..single.clone() };
    let by_subnet = Config { interface_by_subnet: true, ..single.clone() };
    vec![single, alone, by_subnet, config_for_all_nodes()]
}

proptest! {
    #![proptest_config(property_cases::slow(1_000))]

    #[test]
    fn tenant_services_take_nothing_from_others_or_node(
        config in select(configs()),
        names in generators::resolved_names(),
        of_shop in vec(any_service("shop"), 1..4),
        of_tenant in vec((any_service("a-tenant"), any::<bool>()), 1..6),
    ) {
        let mut node = Node::new(config, names);
        for (mut service, nodes) in of_shop {
            // With it, only the owner writes the status, which may be a node that does not exist here.
            service.options.vip_host = None;
            node.apply(service, &nodes);
        }
        let plan = node.settle();
        let before = node.served(&plan);
        prop_assert_eq!(not_ready_reason(&node.state.common, &plan), None);
        for ((service, nodes), settles) in of_tenant {
            node.apply(service, &nodes);
            for _ in 0..if settles { 4 } else { 1 } {
                let plan = node.step();
                let mut after = node.served(&plan);
                after.retain(|key, _| before.contains_key(key));
                prop_assert_eq!(&after, &before);
            }
        }
        let plan = node.settle();
        prop_assert_eq!(not_ready_reason(&node.state.common, &plan), None);
    }
}
