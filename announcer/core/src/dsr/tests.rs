//! Which nodes get a share, and what is said about the others: three nodes with one pod each, on a network without faults.

use super::*;
use crate::model::forwarding_advert::{NodeAddresses, VipBuckets};
use crate::model::interface::InterfaceName;
use crate::model::state::health::KubeProxyHealth::{Failing, Healthy, Unknown};
use types::kubernetes::{ServiceKey, TrafficPolicy};

const STEP: Duration = Duration::from_millis(50);

struct Segment {
    now: Time,
    /// n1, which is the owner, n2 and n3.
    nodes: Vec<Steering>,
    /// The nodes that have had a share on the owner at any time.
    ever_shared: BTreeSet<String>,
}

fn name(index: usize) -> NodeName {
    NodeName(format!("n{}", index + 1))
}

fn mac(index: usize) -> MacAddress {
    MacAddress::new([2, 0, 0, 0, 0, u8::try_from(index).unwrap()])
}

fn start_node(index: usize, policy: TrafficPolicy, kube_proxy: KubeProxyHealth) -> Steering {
    let number = u8::try_from(index + 1).unwrap();
    let vip: Vip = "192.0.2.100".parse().unwrap();
    let mut health_checks = Vec::new();
    if policy == TrafficPolicy::Local {
        health_checks.push(SocketAddr::from(([127, 0, 0, 1], 30_000)));
    }
    let service = Arc::new(DsrService {
        uid: String::new(),
        created: 0,
        interface: InterfaceName("eth0".to_owned()),
        vips: vec![vip],
        ports: Vec::new(),
        has_affinity: false,
        health_checks,
        endpoints: (0..3).map(|node| (name(node), 1)).collect(),
        owner: Some(name(0)),
    });
    let address = ServiceAddress { key: ServiceKey::new("shop", "web"), vip, service };
    let plan = InterfacePlan {
        own_addresses: NodeAddresses { v4: Some([192, 0, 2, number].into()), v6: None },
        kube_proxy,
        addresses: [(AddressId(1), address)].into(),
        ..InterfacePlan::default()
    };
    let options = SteeringOptions {
        node: name(index),
        boot: BootId(number.into()),
        interval: STEP,
        port: 2120,
        has_inherited_tables: false,
        is_process_new: true,
    };
    let ring = RingState {
        admitted: Arc::new(BTreeSet::from([vip])),
        installed: VipBuckets::ALL,
        ..RingState::default()
    };
    let mut node = Steering::new(Time::START, options, plan);
    node.handle_input(Time::START, Input::TablesInstalled(Ok(Arc::default())));
    node.handle_input(Time::START, Input::RingChanged(ring));
    node
}

impl Segment {
    fn start(policy: TrafficPolicy, proxies: [KubeProxyHealth; 3]) -> Self {
        let nodes = (0..3).map(|index| start_node(index, policy, proxies[index])).collect();
        let mut segment = Self { now: Time::START, nodes, ever_shared: BTreeSet::new() };
        segment.settle();
        segment
    }

    fn set_health(&mut self, index: usize, health: NodeHealth, kube_proxy: KubeProxyHealth) {
        let plan = InterfacePlan { health, kube_proxy, ..self.nodes[index].plan.clone() };
        self.nodes[index].handle_input(self.now, Input::PlanChanged(plan));
        self.settle();
    }

    /// Runs until problems are reported.
    fn settle(&mut self) {
        let start = self.now;
        for step in 1..=200_u32 {
            self.now = start + STEP * step;
            for index in 0..self.nodes.len() {
                let outputs = self.nodes[index].handle_timeout(self.now);
                self.carry_out(index, outputs);
            }
            let shares = self.shares();
            self.ever_shared.extend(shares);
        }
    }

    fn carry_out(&mut self, from: usize, outputs: Vec<Output>) {
        for output in outputs {
            let input = match output {
                Output::Send(message, route) => {
                    self.deliver(from, &message, route);
                    continue;
                }
                Output::AskKernel { ip, .. } => Input::NeighborReceived(ip),
                Output::CheckProxy(id, _) => Input::ProxyChecked(id, true),
            };
            self.nodes[from].handle_input(self.now, input);
        }
    }

    fn deliver(&mut self, from: usize, message: &Message, route: Route) {
        for to in 0..self.nodes.len() {
            let is_addressed = match route {
                Route::All => true,
                Route::To(receiver) | Route::Probe { mac: receiver, .. } => receiver == mac(to),
            };
            if is_addressed {
                let input = Input::MessageReceived(message.clone(), mac(from));
                let replies = self.nodes[to].handle_input(self.now, input);
                self.carry_out(to, replies);
            }
        }
    }

    fn shares(&self) -> Vec<String> {
        let Some(distribution) = &self.nodes[0].reports()[0].distribution else {
            return Vec::new();
        };
        distribution.shares.iter().map(|share| share.node.0.clone()).collect()
    }

    fn problems(&self, index: usize) -> Vec<(Problem, bool)> {
        self.nodes[index].reports()[0].problems.clone()
    }
}

#[test]
fn node_gets_no_share_before_its_kube_proxy_has_answered() {
    let mut segment = Segment::start(TrafficPolicy::Cluster, [Healthy, Healthy, Unknown]);
    assert_eq!(segment.shares(), ["n1", "n2"]);
    assert!(!segment.ever_shared.contains("n3"));
    let problem = Problem::ProxyUnhealthy("n3".to_owned());
    assert_eq!(segment.problems(0), [(problem.clone(), false)]);
    assert_eq!(segment.problems(2), [(problem, true)]);

    segment.set_health(2, NodeHealth::HEALTHY, Healthy);
    assert_eq!(segment.shares(), ["n1", "n2", "n3"]);
    assert!(segment.problems(0).is_empty());
}

#[test]
fn all_nodes_get_shares_while_no_kube_proxy_answers() {
    let mut segment = Segment::start(TrafficPolicy::Cluster, [Unknown; 3]);
    assert_eq!(segment.shares(), ["n1", "n2", "n3"]);
    segment.set_health(1, NodeHealth::HEALTHY, Healthy);
    assert_eq!(segment.shares(), ["n2"]);
}

#[test]
fn health_check_of_the_service_suffices_with_policy_local() {
    let segment = Segment::start(TrafficPolicy::Local, [Healthy, Healthy, Unknown]);
    assert_eq!(segment.shares(), ["n1", "n2", "n3"]);
}

#[test]
fn status_names_why_a_node_is_less_healthy() {
    for policy in [TrafficPolicy::Local, TrafficPolicy::Cluster] {
        let mut segment = Segment::start(policy, [Healthy; 3]);
        for (health, kube_proxy, problem) in [
            (NodeHealth::EXCLUDED, Healthy, Problem::Excluded("n3".to_owned())),
            (NodeHealth::FAILING, Healthy, Problem::NodeNotReady("n3".to_owned())),
            (NodeHealth::FAILING, Failing, Problem::ProxyUnhealthy("n3".to_owned())),
        ] {
            segment.set_health(2, health, kube_proxy);
            assert_eq!(segment.shares(), ["n1", "n2"]);
            assert_eq!(segment.problems(0), [(problem, false)]);
        }
    }
}

/// Lets `node` hear a DSR hello of the serving node `number`, which answers no probe.
fn hear_late_node(node: &mut Steering, now: Time, number: u8) {
    let hello = DsrHello {
        boot: BootId(number.into()),
        sequence: now.since_start().as_millis().try_into().unwrap(),
        interval: STEP,
        state: SenderState::Serving,
        addresses: NodeAddresses { v4: Some([192, 0, 3, number].into()), v6: None },
        offers: [AddressId(1)].into(),
        ..node.hello.clone()
    };
    let sender = NodeId::new(&name(number.into()));
    let message = Message { cluster: node.plan.cluster, node: sender, body: Body::Hello(hello) };
    node.handle_input(now, Input::MessageReceived(message, mac(number.into())));
}

/// Returns how many DSR hellos and probes a node sends in a second in which `others` nodes come back, one in each millisecond.
fn frames_while_nodes_come_back(others: u8) -> (usize, usize) {
    let mut node = start_node(0, TrafficPolicy::Cluster, Healthy);
    // As a former owner it sends DSR hellos often.
    let ring = RingState { has_former: true, ..node.ring.clone() };
    node.handle_input(Time::START, Input::RingChanged(ring));
    let (mut hellos, mut probes) = (0, 0);
    for millis in 0..1_000_u64 {
        let now = Time::at(Duration::from_millis(millis));
        for number in 1..=others {
            if millis >= number.into() && (millis - u64::from(number)) % 50 == 0 {
                hear_late_node(&mut node, now, number);
            }
        }
        for output in node.handle_timeout(now) {
            match output {
                Output::Send(Message { body: Body::Hello(_), .. }, _) => hellos += 1,
                Output::Send(Message { body: Body::Probe(_), .. }, _) => probes += 1,
                _ => {}
            }
        }
    }
    (hellos, probes)
}

#[test]
fn many_nodes_that_come_back_late_cause_no_more_frames_than_twice_a_few() {
    let (few_hellos, few_probes) = frames_while_nodes_come_back(11);
    assert!(few_hellos >= 20 && few_probes > 11, "{few_hellos} hellos, {few_probes} probes");
    for others in [30, 100, 200] {
        let (hellos, probes) = frames_while_nodes_come_back(others);
        assert!(hellos <= few_hellos * 2, "{hellos} hellos for {others}, {few_hellos} for a few");
        assert!(probes <= few_probes * 2, "{probes} probes for {others}, {few_probes} for a few");
    }
}
