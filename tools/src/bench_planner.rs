//! The planner alone: what one event costs among many Services, for `docs/development/benchmarks.md`.
//!
//! `planner SERVICES EVENTS` prints the microseconds of CPU time for an event of each kind, and how many plans it makes:
//! where all Services have one owner, each has its own, and all nodes announce them by BGP. For each Service of type
//! LoadBalancer there is one of type ClusterIP.

#![allow(clippy::print_stdout, reason = "figures are printed on standard output")]

use announcer_core::model::bgp_peer::UpdateSource;
use announcer_core::model::config::{
    Aggregates, BgpConfig, Config, OwnershipMode, PeerSource, RouterIdSource,
};
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::interface::{Interface, InterfaceName};
use announcer_core::model::state::cluster::ClusterEvent;
use announcer_core::planner::state::Event;
use announcer_core::planner::{Plan, Planner};
use anyhow::{Context, Result, bail, ensure};
use nix::time::{ClockId, clock_gettime};
use std::hint::black_box;
use std::net::Ipv4Addr;
use std::time::Duration;
use types::address::MacAddress;
use types::bgp::AsNumber;
use types::kubernetes::{
    EndpointSlice, FamilyPolicy, NodeName, ObjectKey, Protocol, ResourceVersion, Service,
    ServicePort, ServiceType, TrafficPolicy,
};
use types::state_machine::{StateMachine, Time};

const NODES: u32 = 1000;

fn main() -> Result<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [services, events] = arguments.as_slice() else { bail!("usage: planner SERVICES EVENTS") };
    let services: u32 = services.parse().context("SERVICES is a number")?;
    let events: u32 = events.parse().context("EVENTS is a number")?;
    let own = Config::new(NodeName("n0".to_owned()));
    measure("one owner", own.clone(), services, events)?;
    let per_service = Config { ownership_mode: OwnershipMode::PerService, ..own.clone() };
    measure("an owner for each Service", per_service, services, events)?;
    let ownership_mode = OwnershipMode::AllNodes;
    let by_bgp = Config { arp: false, bgp: Some(bgp()), ownership_mode, ..own };
    measure("all nodes announce by BGP", by_bgp, services, events)
}

fn bgp() -> BgpConfig {
    BgpConfig {
        local_as: AsNumber(65000),
        router_id: RouterIdSource::Auto,
        peers: PeerSource::Configured(Vec::new()),
        source: UpdateSource::default(),
        hold_time: Some(Duration::from_secs(30)),
        keepalive: Duration::from_secs(10),
        listen: false,
        aggregates: Aggregates::default(),
    }
}

fn measure(title: &str, config: Config, services: u32, events: u32) -> Result<()> {
    println!("{title}");
    let (mut planner, mut latest) = started_planner(config, services)?;
    let changed_port = |number: u32| {
        let mut service = service(number % services);
        service.version = ResourceVersion(format!("changed-{number}"));
        service.ports = vec![ServicePort { protocol: Protocol::Tcp, port: 81 }];
        Event::Cluster(ClusterEvent::ServiceUpdated(service))
    };
    type NewEvent<'a> = &'a dyn Fn(u32) -> Event;
    let kinds: [(&str, NewEvent<'_>); 5] = [
        ("EndpointSlice of a ClusterIP Service", &|number| {
            slice("inner", number % services, number)
        }),
        ("EndpointSlice of a load balancer, pod moved", &|number| {
            slice("web", number % services, number)
        }),
        ("Service listed again, unchanged", &|number| {
            Event::Cluster(ClusterEvent::ServiceUpdated(service(number % services)))
        }),
        ("EndpointSlice of a load balancer, no pod left", &|number| {
            Event::Cluster(ClusterEvent::EndpointSliceUpdated(EndpointSlice {
                endpoint_count: 0,
                serving_nodes: Box::default(),
                ready_nodes: Box::default(),
                published_only_nodes: Box::default(),
                ready_counts: Box::default(),
                addresses: Default::default(),
                ..endpoint_slice("web", number % services, number)
            }))
        }),
        ("Service with another port", &changed_port),
    ];
    for (name, new_event) in kinds {
        let (mut plans, mut spent) = (0_usize, Duration::ZERO);
        for number in 0..events {
            let event = new_event(number);
            let start = cpu_time()?;
            planner.handle_input(Time::START, event);
            // The controller compares each plan with the latest, which others still use.
            if let Some(plan) = planner.handle_timeout(Time::START).pop()
                && black_box(plan != latest)
            {
                latest = plan;
                plans += 1;
            }
            spent += cpu_time()? - start;
        }
        println!(
            "{:>10.1} µs {plans:>6} plans  {name}",
            spent.as_secs_f64() * 1e6 / f64::from(events)
        );
    }
    Ok(())
}

fn cpu_time() -> Result<Duration> {
    Ok(clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)?.into())
}

/// A planner on node 0 that knows everything and has made its first plan.
fn started_planner(config: Config, services: u32) -> Result<(Planner, Plan)> {
    let mut planner = Planner::new(config);
    let interface = Interface {
        name: InterfaceName("eth0".to_owned()),
        index: 2,
        mac: Some(MacAddress::new([2, 0, 0, 0, 0, 1])),
        carrier: true,
    };
    let objects = (0..services).flat_map(|number| {
        [
            Event::Cluster(ClusterEvent::ServiceUpdated(service(number))),
            slice("web", number, number),
            slice("inner", number, number),
        ]
    });
    let start = [
        Event::Network(NetworkEvent::DefaultInterfaceChanged(Some(interface.name.clone()))),
        Event::Network(NetworkEvent::InterfaceUpdated(interface)),
        Event::Cluster(ClusterEvent::ServicesSynced),
        Event::Cluster(ClusterEvent::EndpointSlicesSynced),
        Event::Cluster(ClusterEvent::NodesSynced),
        Event::Network(NetworkEvent::InterfacesSynced),
    ];
    for event in objects.chain(start) {
        planner.handle_input(Time::START, event);
    }
    let start = cpu_time()?;
    let plan = planner.handle_timeout(Time::START).pop().context("no plan")?;
    println!("{:>10.1} µs {:>6} plans  all Services", (cpu_time()? - start).as_secs_f64() * 1e6, 1);
    let vips = plan
        .election
        .vip_groups
        .values()
        .flat_map(|groups| groups.values())
        .map(|group| group.vips.len());
    let announced = vips.sum::<usize>() + plan.routing.routes.len();
    ensure!(announced == usize::try_from(services)?, "not every Service is announced");
    Ok((planner, plan))
}

fn slice(kind: &str, number: u32, node: u32) -> Event {
    Event::Cluster(ClusterEvent::EndpointSliceUpdated(endpoint_slice(kind, number, node)))
}

/// The slice of a Service with one pod.
fn endpoint_slice(kind: &str, number: u32, node: u32) -> EndpointSlice {
    let nodes = || Box::new([format!("n{}", node % NODES)]);
    EndpointSlice {
        key: ObjectKey::new("shop", format!("{kind}-{number:05}-x")),
        service: ObjectKey::new("shop", format!("{kind}-{number:05}")),
        endpoint_count: 1,
        serving_nodes: nodes(),
        ready_nodes: nodes(),
        published_only_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: Default::default(),
    }
}

fn service(number: u32) -> Service {
    let address = Ipv4Addr::from(0x0a00_0001_u32.saturating_add(number));
    Service {
        key: ObjectKey::new("shop", format!("web-{number:05}")),
        uid: format!("uid-{number}"),
        version: ResourceVersion(number.to_string()),
        kind: ServiceType::LoadBalancer,
        load_balancer_class: None,
        loadbalancer_ips: Some(address.to_string()),
        load_balancer_ip: None,
        interface: None,
        options: Default::default(),
        ignored: false,
        is_managed: true,
        has_fence: false,
        finalizers: Vec::new(),
        families: Vec::new(),
        family_policy: FamilyPolicy::SingleStack,
        traffic_policy: TrafficPolicy::Cluster,
        ports: vec![ServicePort { protocol: Protocol::Tcp, port: 80 }],
        ingress: Vec::new(),
        proxy_ingress: Box::default(),
        lacks_ip_mode: false,
        created: 0,
        conditions: None,
        exceeded_limit: None,
        deleting: false,
    }
}
