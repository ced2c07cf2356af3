//! Generated histories of one node. Unlike bare events they get far: elections, the kernel and the API server can do what
//! the last plan asks for, and other nodes and the cloud provider write conditions.

use super::bgp::config_for_all_nodes;
use super::one_service::eth0;
use super::ready::session;
use super::*;
use crate::cloud::Assignment;
use crate::cloud::planning::CloudState;
use crate::dhcp::plan::{LeaseProblem, LeaseStatus};
use crate::dhcp::record::DhcpLeaseRecord;
use crate::model::config::{ControlPlaneSharing, OwnershipMode};
use crate::model::interface::{AddressOwner, HostAddress};
use crate::model::reserved_addresses::{ControlPlaneRecord, ReservedAddressEvent};
use crate::model::state::ownership::OwnershipEvent;
use crate::model::subnets::{KnownSubnets, NodeSubnets, Probers};
use crate::model::vip_groups::{OwnedGroup, Ownership, TakeoverReason};
use crate::planner::features::FeatureEvent;
use crate::planner::state::tests::{generators, slice};
use proptest::collection::vec;
use proptest::sample::{select, subsequence};
use types::kubernetes::{Node, NodeHealth};
use types::ready::{Problem, Ready, occupied_message};

const NAMES: [&str; 3] = ["a", "b", "c"];
const ADDRESSES: [&str; 9] = [
    "192.0.2.1",
    "192.0.2.2",
    "192.0.2.1,2001:db8::1",
    "192.0.2.2,2001:db8::",
    "192.0.2.1,198.51.100.1",
    "198.51.100.1",
    "203.0.113.1",
    "192.0.2.11",
    "0.0.0.0",
];
const VIPS: [&str; 4] = ["192.0.2.1", "192.0.2.2", "198.51.100.1", "2001:db8::1"];
const POOLS: [&str; 8] = [
    "{addresses: 192.0.2.1-192.0.2.2}",
    "{addresses: 192.0.2.1-192.0.2.2, announce: none}",
    "{addresses: 192.0.2.1-192.0.2.2, announce: bgp}",
    "{addresses: 192.0.2.1, announce: bgp, peers: tor}",
    "{addresses: 192.0.2.1-192.0.2.2, interface: eth1}",
    "{addresses: 192.0.2.1-192.0.2.2, interface: eth0}",
    "{addresses: 192.0.2.1-192.0.2.2, nodes: rack=1}",
    "{addresses: 198.51.100.1, announce: layer2}",
];

#[derive(Debug, Clone)]
enum Step {
    Event(Box<Event>),
    /// A user creates or edits a Service, which keeps its status.
    Edit(Box<Service>),
    /// Another node or the cloud provider writes the condition.
    Condition(&'static str, Ready),
    /// This node owns and announces those of its groups whose position is a set bit, and the API server takes its writes.
    FollowPlan(u8),
    /// The probes of the plan end, with or without an answer.
    Probe(bool),
    DhcpFails,
    Wait(u64),
}

#[derive(Debug, Clone)]
pub(crate) struct History {
    config: Config,
    may_read_endpoints: bool,
    steps: Vec<Step>,
}

impl History {
    /// Plays it, and calls `check` with each plan.
    pub(crate) fn play(&self, mut check: impl FnMut(&Planner, &Plan)) {
        let mut planner = Planner::new(self.config.clone());
        let (mut now, mut plan) = (Time::START, Plan::default());
        let first = [Step::Wait(0)];
        let mut listed = start();
        if !self.may_read_endpoints {
            listed.retain(|event| *event != Event::Cluster(ClusterEvent::EndpointSlicesSynced));
            listed.push(Event::Cluster(ClusterEvent::EndpointSlicesForbidden));
        }
        for event in listed.into_iter().chain([address("192.0.2.11", 24, false)]) {
            planner.handle_input(now, event);
        }
        for step in first.iter().chain(&self.steps) {
            for event in step.events(&planner, &plan) {
                planner.handle_input(now, event);
            }
            let end =
                now + Duration::from_secs(if let Step::Wait(wait) = step { *wait } else { 1 });
            while let Some(timeout) = planner.next_timeout().filter(|at| *at <= end) {
                now = now.max(timeout);
                plan = planner.handle_timeout(now).pop().unwrap();
                check(&planner, &plan);
            }
            now = end;
        }
    }
}

impl Step {
    fn events(&self, planner: &Planner, plan: &Plan) -> Vec<Event> {
        let cluster = &planner.state().common.cluster;
        match self {
            Self::Event(event) => vec![Event::clone(event)],
            Self::Edit(edited) => {
                let mut service = Service::clone(edited);
                if let Some(known) = cluster.service(&service.key) {
                    service.ingress.clone_from(&known.ingress);
                    service.conditions.clone_from(&known.conditions);
                    service.options.vip_host.clone_from(&known.options.vip_host);
                }
                vec![updated(service)]
            }
            Self::Condition(name, ready) => {
                let Some(mut service) = cluster.service(&key(name)).cloned() else {
                    return Vec::new();
                };
                service.conditions.get_or_insert_default().set_ready(Some(ready.clone()));
                vec![updated(service)]
            }
            Self::FollowPlan(groups) => {
                let writes = plan.writes.status_updates.iter().filter_map(|(key, update)| {
                    let mut service = cluster.service(key)?.clone();
                    apply_update(&mut service, update);
                    Some(updated(service))
                });
                writes.chain(own_groups(plan, *groups, planner.state())).collect()
            }
            Self::Probe(answers) => {
                let results = plan.features.probes.keys().map(|vip| (*vip, *answers));
                vec![Event::Ownership(OwnershipEvent::AddressesProbed(results.collect()))]
            }
            Self::DhcpFails => {
                let statuses = plan.features.dhcp.leases.values().map(|lease| {
                    let status = LeaseStatus {
                        addresses: Vec::new(),
                        record: DhcpLeaseRecord::empty(&lease.spec).into(),
                        is_writer: true,
                        problem: Some(LeaseProblem::Waiting("no server answers".to_owned())),
                    };
                    (lease.spec.mac, status)
                });
                vec![Event::Feature(FeatureEvent::Dhcp(statuses.collect()))]
            }
            Self::Wait(_) => Vec::new(),
        }
    }
}

fn own_groups(plan: &Plan, chosen: u8, state: &PlannerState) -> [Event; 2] {
    let common = &state.common;
    let (mut ownership, mut announced) = (BTreeMap::new(), BTreeSet::new());
    for (interface, groups) in &plan.election.vip_groups {
        let mut owned = BTreeMap::new();
        for ((id, group), _) in groups.iter().zip(0..8).filter(|(_, bit)| chosen >> bit & 1 == 1) {
            let mut vips = group.l2_vips().clone();
            vips.retain(|vip| !common.ownership.has_conflict(*vip));
            let usable =
                vips.iter().filter(|vip| vip.ip().is_ipv4() || common.network.has_ipv6(interface));
            announced.extend(usable.map(|vip| (interface.clone(), *vip)));
            let group = OwnedGroup {
                name: group.name.clone(),
                epoch: Epoch(1),
                since: Time::START,
                owner_lost_at: None,
                reason: TakeoverReason::Unowned,
                vips,
                announce_generation: 0,
            };
            owned.insert(*id, group);
        }
        let owned = Ownership { groups: owned, settled: true, ..Ownership::default() };
        ownership.insert(interface.clone(), owned);
    }
    [OwnershipEvent::OwnershipChanged(ownership), OwnershipEvent::AnnouncedVipsChanged(announced)]
        .map(Event::Ownership)
}

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("shop", name)
}

fn node(name: &str) -> NodeName {
    NodeName(name.to_owned())
}

fn updated(service: Service) -> Event {
    Event::Cluster(ClusterEvent::ServiceUpdated(service))
}

fn address(ip: &str, prefix_len: u8, is_deprecated: bool) -> Event {
    Event::Network(NetworkEvent::AddressUpdated(HostAddress {
        interface: eth0(),
        ip: ip.parse().unwrap(),
        prefix_len,
        owner: AddressOwner::OtherProgram,
        is_temporary: is_deprecated,
        is_permanent: false,
    }))
}

/// Generates a history that begins with three Services and their pods.
pub(crate) fn histories() -> impl Strategy<Value = History> {
    let first = NAMES.map(|name| (edit(name), pods(name).prop_map(|it| Step::Event(it.into()))));
    let parts = (configs(), proptest::bool::weighted(0.95), first, vec(step(), 0..40));
    parts.prop_map(|(config, may_read_endpoints, first, steps)| {
        let first = first.into_iter().flat_map(<[Step; 2]>::from);
        History { config, may_read_endpoints, steps: first.chain(steps).collect() }
    })
}

fn configs() -> impl Strategy<Value = Config> {
    let routed = config_for_all_nodes();
    let modes = select(vec![
        config(),
        Config { ownership_mode: OwnershipMode::PerService, ..config() },
        Config { interface_by_subnet: true, port_mapping: true, ..config() },
        Config { arp: false, routed_by_cloud: true, ..config() },
        Config { ownership_mode: OwnershipMode::PerService, ..routed.clone() },
        routed.clone(),
        routed,
    ]);
    let usually = || proptest::bool::weighted(0.9);
    (modes, usually(), usually(), usually()).prop_map(|(config, hellos, update_status, is_own)| {
        let sharing = ControlPlaneSharing { namespaces: [].into(), used_ports: [].into() };
        Config {
            hellos,
            update_status,
            control_plane_sharing: Some(sharing),
            followed_classes: BTreeSet::from_iter((!is_own).then(|| "theirs".to_owned())),
            ..config
        }
    })
}

fn step() -> impl Strategy<Value = Step> {
    let name = || select(NAMES.to_vec());
    let event = prop_oneof![
        5 => generators::event(),
        2 => name().prop_flat_map(pods),
        4 => cluster_event().prop_map(Event::Cluster),
        4 => host_event(),
    ];
    prop_oneof![
        15 => event.prop_map(|event| Step::Event(event.into())),
        2 => name().prop_flat_map(edit),
        2 => (name(), condition()).prop_map(|(name, ready)| Step::Condition(name, ready)),
        7 => Just(Step::FollowPlan(u8::MAX)),
        2 => any::<u8>().prop_map(Step::FollowPlan),
        3 => any::<bool>().prop_map(Step::Probe),
        1 => Just(Step::DhcpFails),
        2 => select(vec![5, 11, 700]).prop_map(Step::Wait),
    ]
}

fn edit(name: &'static str) -> impl Strategy<Value = Step> {
    let rare = || proptest::bool::weighted(0.15);
    let parts = (select(ADDRESSES.to_vec()), any::<bool>(), rare(), rare(), rare(), rare());
    parts.prop_map(move |(addresses, is_local, has_typo, has_lease, has_interface, is_port_80)| {
        let mut service = service(name, addresses);
        let own_port = name.bytes().map(u16::from).sum();
        service.ports = vec![ServicePort::tcp(if is_port_80 { 80 } else { own_port })];
        if is_local {
            service.traffic_policy = TrafficPolicy::Local;
        }
        service.options.misspelt_annotation = has_typo.then(|| "unknown annotation".into());
        service.options.lease_name = has_lease.then(|| "red".to_owned());
        service.interface = has_interface.then(|| "eth1".to_owned());
        Step::Edit(service.into())
    })
}

fn pods(name: &'static str) -> impl Strategy<Value = Event> {
    let nodes = prop_oneof![1 => Just(Vec::new()), 6 => subsequence(vec!["n1", "n2", "n3"], 1..3)];
    nodes.prop_map(move |nodes| slice(name, name, &nodes))
}

fn condition() -> impl Strategy<Value = Ready> {
    let problem = |reason, message: &str| Box::new(Problem::new(reason, message));
    let occupied =
        |vip: &str| problem(Reason::AddressConflict, &occupied_message(vip.parse().unwrap()));
    select(vec![
        Ready::Announced,
        Ready::WithWarning(problem(Reason::AddressConflict, "another host has it, too")),
        Ready::NotAnnounced(occupied(VIPS[0])),
        Ready::NotAnnounced(occupied(VIPS[2])),
        Ready::NotAnnounced(problem(Reason::NotAnnounced, "no node takes it")),
        Ready::NotAnnounced(problem(Reason::NoEndpoints, "no endpoints")),
        Ready::from_provider(Reason::NoAnnouncer, "no node has announced it"),
    ])
}

fn cluster_event() -> impl Strategy<Value = ClusterEvent> {
    let pools = select(POOLS.to_vec()).prop_map(|pool| {
        ClusterEvent::PoolsChanged(Some([("pool-a".to_owned(), pool.to_owned())].into()))
    });
    let record =
        ControlPlaneRecord { owner: Some(node("n2")), ports: [ServicePort::tcp(6443)].into() };
    let other_node = Node {
        name: node("n2"),
        health: NodeHealth::HEALTHY,
        service_labels: BTreeMap::new(),
        exclusion: None,
        tunnel_addresses: Vec::new(),
        labels: Default::default(),
        addresses: vec!["192.0.2.12".parse().unwrap()],
    };
    let others = select(vec![
        ClusterEvent::HeardNodesChanged([(node("n2"), [eth0()].into())].into()),
        ClusterEvent::NodeUpdated(other_node),
        ClusterEvent::UndoneServicesChanged([key("a")].into()),
        ClusterEvent::Reserved(ReservedAddressEvent::ControlPlaneLeaseRead(
            [VIPS[1].parse().unwrap()].into(),
        )),
        ClusterEvent::PoolsChanged(None),
        ClusterEvent::Reserved(ReservedAddressEvent::ControlPlaneRecordRead(record)),
    ]);
    prop_oneof![2 => pools, 2 => subnets(), 3 => others]
}

/// Generates two racks, of which this node is in the first.
fn subnets() -> impl Strategy<Value = ClusterEvent> {
    (select(vec!["n1", "n2"]), any::<bool>()).prop_map(|(prober, knows_probers)| {
        let [here, there] = ["192.0.2.0/24", "198.51.100.0/24"].map(|text| text.parse().unwrap());
        let nodes = [("n1", here), ("n2", here), ("n3", there)].map(|(name, subnet)| {
            let subnets = NodeSubnets { default: Some(eth0()), subnets: vec![(eth0(), subnet)] };
            (node(name), Arc::new(subnets))
        });
        let probers = Probers::BySubnet([(here, node(prober)), (there, node("n3"))].into());
        let probers = if knows_probers { probers } else { Probers::Unknown };
        let known = KnownSubnets::new(nodes.into(), [here, there].into());
        ClusterEvent::SubnetsChanged(known.with_probers(probers))
    })
}

fn host_event() -> impl Strategy<Value = Event> {
    let vip = || select(VIPS.to_vec()).prop_map(|text| text.parse::<Vip>().unwrap());
    let cloud = any::<bool>().prop_map(|is_assigned| {
        let problem = (!is_assigned).then(|| "refused".to_owned());
        let assignments = VIPS.map(|vip| {
            (vip.parse().unwrap(), Assignment { is_assigned, problem: problem.clone() })
        });
        FeatureEvent::Cloud(CloudState { assignments: assignments.into(), ..CloudState::default() })
    });
    prop_oneof![
        vip().prop_map(OwnershipEvent::AddressConflictConfirmed).prop_map(Event::Ownership),
        vip().prop_map(OwnershipEvent::AddressDisputed).prop_map(Event::Ownership),
        select(vec![None, Some("refused")]).prop_map(session),
        cloud.prop_map(Event::Feature),
        any::<bool>().prop_map(|is_deprecated| address("2001:db8::11", 64, is_deprecated)),
    ]
}
