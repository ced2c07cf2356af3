//! From Kubernetes objects to rules, on n1.

mod checks;
mod pings;
mod proxy_model;
mod redirects;
mod rules;

use crate::lost_nodes::avoidance::{Avoidance, Avoided};
use crate::lost_nodes::checks::EndpointChecks;
use crate::lost_nodes::detector::{Suspects, Suspicion};
use crate::lost_nodes::planning::LostNodesPlan;
use crate::lost_nodes::redirects::PodAddresses;
use crate::model::config::Config;
use crate::model::handshake::Handshake;
use crate::model::state::cluster::ClusterEvent;
use crate::planner::Planner;
use crate::planner::state::Event;
use crate::planner::state::tests::generators::start;
use crate::planner::tests::{config, service};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;
use types::address::Family;
use types::kubernetes::{
    EndpointAddresses, EndpointSlice, Ingress, NodeName, ObjectKey, Protocol, Service, ServicePort,
};
use types::lost_nodes::{EndpointPort, PortName};
use types::state_machine::{StateMachine, Time};

const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));
const HTTP: ServicePort = ServicePort { protocol: Protocol::Tcp, port: 80 };
const DNS: ServicePort = ServicePort { protocol: Protocol::Udp, port: 53 };

fn name(number: u8) -> NodeName {
    NodeName(format!("n{number}"))
}

fn pod(node: u8, port: u16) -> SocketAddr {
    SocketAddr::from(([10, 244, node, 2], port))
}

fn web() -> Service {
    let mut web = service("web", "192.0.2.7");
    web.families = vec![Family::V4];
    web.ports = vec![HTTP, DNS];
    web.ingress = vec![Ingress { ip: VIP, is_vip: true, ports: web.ports.clone() }];
    web.options.lost_nodes.get_or_insert_default().port_names =
        [Some("http"), Some("dns")].map(PortName::new).into();
    web
}

/// Returns a slice of `web` with the pod on `node`, which has its own number for the port `http`.
fn slice(node: u8, is_ready: bool) -> EndpointSlice {
    let port = |text: &str, target| EndpointPort { name: PortName::new(Some(text)), target };
    let http = ServicePort { port: 8_000 + u16::from(node), ..HTTP };
    EndpointSlice {
        key: ObjectKey::new("shop", format!("web-{node}")),
        service: web().key,
        endpoint_count: 1,
        serving_nodes: [name(node).0].into(),
        ready_nodes: Box::default(),
        published_only_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: EndpointAddresses {
            entries: [(pod(node, 0).ip(), is_ready, 0)].into(),
            other_nodes: Box::default(),
            ports: [port("dns", DNS), port("other", HTTP), port("http", http)].into(),
            details: Box::default(),
        },
    }
}

/// The planner, the checks and the rules of n1, with a simulated clock.
struct Simulation {
    planner: Planner,
    plan: LostNodesPlan,
    suspects: Suspects,
    checks: EndpointChecks,
    avoidance: Avoidance,
    pods: PodAddresses,
    now: Time,
    /// What each address answers; one that is missing answers nothing.
    answers: BTreeMap<IpAddr, Handshake>,
    /// All handshakes so far.
    handshakes: Vec<SocketAddr>,
}

impl Simulation {
    fn new(config: Config) -> Self {
        let mut simulation = Self {
            planner: Planner::new(config),
            plan: LostNodesPlan::default(),
            suspects: Suspects::new(),
            checks: EndpointChecks::default(),
            avoidance: Avoidance::default(),
            pods: PodAddresses::default(),
            now: Time::START,
            answers: BTreeMap::new(),
            handshakes: Vec::new(),
        };
        start().into_iter().for_each(|event| simulation.apply(event));
        simulation
    }

    /// Returns one with `service`, and a pod that accepts on each of n1 to n3.
    fn with_pods(service: Service) -> Self {
        let mut simulation = Self::new(config());
        simulation.apply(Event::Cluster(ClusterEvent::ServiceUpdated(service)));
        for node in 1..=3 {
            simulation.update_slice(slice(node, true));
            simulation.answer(node, Handshake::Accepted);
        }
        simulation
    }

    /// Returns one in which n3 has just lost its power.
    fn after_loss(service: Service) -> Self {
        let mut simulation = Self::with_pods(service);
        simulation.lose(3);
        simulation
    }

    fn apply(&mut self, event: Event) {
        self.planner.handle_input(self.now, event);
        if let Some(plan) = self.planner.handle_timeout(self.now).pop() {
            self.plan = plan.features.lost_nodes;
        }
        self.checks.update(self.now, &self.plan, &self.suspects);
    }

    fn update_slice(&mut self, slice: EndpointSlice) {
        self.apply(Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice)));
    }

    fn suspect(&mut self, node: u8, suspicion: Suspicion) {
        self.suspects.insert(name(node), suspicion);
        let nodes = self.suspects.keys().cloned().collect();
        self.apply(Event::Cluster(ClusterEvent::SuspectNodesChanged(nodes)));
    }

    fn lose(&mut self, node: u8) {
        self.answer(node, Handshake::Unanswered);
        self.suspect(node, Suspicion::Silent { since: self.now });
    }

    fn answer(&mut self, node: u8, answer: Handshake) {
        self.answers.insert(pod(node, 0).ip(), answer);
    }

    fn avoided(&mut self) -> Avoided {
        self.avoidance.update(self.now, &self.plan, &self.checks, Some(&self.pods))
    }

    /// Lets time pass, and returns what is avoided after each 50 ms.
    fn run(&mut self, millis: u64) -> Vec<Avoided> {
        let mut history = Vec::new();
        for _ in 0..millis / 50 {
            let targets = self.checks.start_round(self.now, 3);
            self.handshakes.extend(&targets);
            self.now = self.now + Duration::from_millis(50);
            if !targets.is_empty() {
                let answer = |target: SocketAddr| {
                    (
                        target,
                        self.answers.get(&target.ip()).copied().unwrap_or(Handshake::Unanswered),
                    )
                };
                self.checks.finish_round(self.now, &targets.into_iter().map(answer).collect());
            }
            history.push(self.avoided());
        }
        history
    }

    /// Lets time pass, and returns the ports of the VIP that have a rule in the end.
    fn ports_after(&mut self, millis: u64) -> Vec<ServicePort> {
        self.run(millis);
        self.avoided().rules.keys().map(|(_, port)| *port).collect()
    }
}
