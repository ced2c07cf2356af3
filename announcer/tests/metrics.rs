//! Checks the metrics table in docs/reference/metrics.md; `UPDATE=1` regenerates it. Also checks
//! that series end with what they name.

use announcer::admin::address_metrics::AddressMetrics;
use announcer::admin::role_metrics;
use announcer::balancer::metrics::BalancerMetrics;
use announcer::bfd::BfdMetrics;
use announcer::bgp::metrics::{BgpMetrics, PeerMetrics};
use announcer::bgp::status::BfdStatus;
use announcer::cloud::CloudMetrics;
use announcer::config::{self, Environment};
use announcer::controller::metrics::ControllerMetrics;
use announcer::daemon::Daemon;
use announcer::dsr::tables::DsrMetrics;
use announcer::egress::metrics::EgressMetrics;
use announcer::election::metrics::HelloMetrics;
use announcer::forwarding::ForwardingMetrics;
use announcer::leases::LeaseMetrics;
use announcer::lost_nodes::metrics::LostNodeMetrics;
use announcer::net::link_monitor::LinkMonitorMetrics;
use announcer::port_filter::{self, report::PortFilterReport};
use announcer::raft::RaftMetrics;
use announcer::reload::ReloadMetrics;
use announcer::vip::manager::VipMetrics;
use announcer_core::balancer::pool::Refusal;
use announcer_core::balancer::{Frontend, Protocol};
use announcer_core::election::address_ownership::{AddressOwnership, WantedAddress};
use announcer_core::model::bgp_peer::{NextHops, PeerConfig, PeerName, RouterId, UpdateSource};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::state::State;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use shared::events::EventMetrics;
use shared::kube_client::metrics::ApiRequestMetrics;
use shared::metrics_docs::metrics_markdown;
use std::net::Ipv4Addr;
use std::time::Duration;
use types::bgp::AsNumber;
use types::bgp::peer_options::PeerOptions;
use types::kubernetes::{NodeName, ObjectKey, ServiceKey};
use types::node_status::features::{DroppedPackets, EgressAddressStatus, EgressStatus};
use types::placement::known_pools::KnownPools;
use types::state_machine::Time;

fn peer() -> PeerConfig {
    PeerConfig {
        name: PeerName::Address(Ipv4Addr::new(192, 0, 2, 1).into()),
        options: PeerOptions::default(),
        local_as: AsNumber(65_001),
        router_id: RouterId(Ipv4Addr::new(192, 0, 2, 11)),
        update_source: UpdateSource::default(),
        families: [].into(),
        next_hops: NextHops::default(),
        hold_time: Some(Duration::from_secs(30)),
        keepalive: Duration::from_secs(10),
        is_off_link: false,
    }
}

#[test]
fn documentation_has_every_metric() {
    let env = Environment { host_name: "n1".to_owned(), ..Environment::default() };
    let daemon_config =
        config::parse_config(&["--arp".to_owned(), "--services".to_owned()], &env).unwrap();
    let mut daemon = Daemon::new("n1");
    let dropped = DroppedPackets {
        address: [192, 0, 2, 7].into(),
        to_closed_ports: 1,
        outside_source_ranges: 0,
    };
    let report = PortFilterReport { error: None, dropped: vec![dropped] };
    port_filter::report::register(&mut daemon).send_replace(report);
    let registry = daemon.registry();
    role_metrics::register(registry, &daemon_config);
    let links = LinkMonitorMetrics::register(registry);
    let _ = ApiRequestMetrics::register(registry);
    let mut state = State::default();
    state.cluster.pools = KnownPools::from_data(&[("pool-lan".to_owned(), String::new())].into());
    ControllerMetrics::register(registry).update(&state);
    let addresses = AddressMetrics::register(registry);
    let vips = VipMetrics::register(registry, links);
    let _ = ForwardingMetrics::register(registry);
    DsrMetrics::register(registry).count_packets(&daemon_config.planner.node, 1);
    let (address, ports) = ([192, 0, 2, 1].into(), Some("all".to_owned()));
    let sources =
        vec![EgressAddressStatus { address, ports, port_count: 1, usage: 0.0, ranges: [].into() }];
    let service = EgressStatus {
        service: String::new(),
        pods: Vec::new(),
        addresses: sources,
        problems: Vec::new(),
    };
    EgressMetrics::register(registry).set(&[service]);
    LostNodeMetrics::register(registry).begin("n2");
    announcer::health::link_quality::register_metric(registry)
        .get_or_create(&[("from_node", "n2".to_owned())])
        .set(1);
    let _ = EventMetrics::register(registry);
    let _ = HelloMetrics::register(registry);
    let mut lease_sync = LeaseMetrics::register(registry, "n1");
    let bgp = BgpMetrics::register(registry);
    let _ = BfdMetrics::register(registry);
    let balancer = BalancerMetrics::register(registry);
    let _ = RaftMetrics::register(registry);
    let _ = CloudMetrics::register(registry);
    let _ = ReloadMetrics::register(registry);
    lease_sync.count_acquisition(&daemon_config.election.lease);
    lease_sync.update([(&daemon_config.election.lease, true)].into_iter());
    let address = WantedAddress {
        vip: Ipv4Addr::new(192, 0, 2, 7).to_string().parse().unwrap(),
        interface: InterfaceName("eth0".to_owned()),
        services: [ServiceKey::new("default", "web")].into(),
    };
    addresses.set_routed([(address.vip, address.services.clone())].into());
    addresses.set(AddressOwnership {
        owned: vec![(address.clone(), Time::START)],
        unowned: vec![address],
    });
    vips.fences.set(&InterfaceName("eth0".to_owned()), true);
    let peer_metrics = PeerMetrics::new(&bgp, &peer());
    peer_metrics.set_bfd(Some(BfdStatus::Up));
    let frontend = Frontend { protocol: Protocol::Tcp, port: 8443 };
    balancer.set_accepting([(frontend, "API servers", true)]);
    balancer.refused_counter(frontend, Refusal::ALL[0]).inc();
    let _backend = balancer.backend(frontend, ([192, 0, 2, 11], 6443).into());
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md");
    let text = std::fs::read_to_string(path).unwrap();
    let (begin, end) = ("<!-- announcer metrics: begin -->\n", "<!-- announcer metrics: end -->");
    let (before, rest) = text.split_once(begin).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    let expected = format!("{before}{begin}{}{end}{after}", metrics_markdown(registry).unwrap());
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, &expected).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == expected,
        "run UPDATE=1 cargo test -p announcer --test metrics"
    );
}

/// Returns the series that have `name` in a label.
fn series_of(registry: &Registry, name: &str) -> Vec<String> {
    let mut text = String::new();
    assert_eq!(encode(&mut text, registry), Ok(()));
    text.lines().filter(|line| line.contains(&format!("=\"{name}"))).map(str::to_owned).collect()
}

#[test]
fn node_without_a_share_loses_its_series() {
    let mut registry = Registry::default();
    let mut metrics = DsrMetrics::register(&mut registry);
    let [stays, goes] = ["stays", "goes"].map(|name| NodeName(name.to_owned()));
    metrics.count_packets(&stays, 7);
    metrics.count_packets(&goes, 1);
    metrics.retain_nodes(&[stays].into());
    assert_eq!(series_of(&registry, "goes"), [""; 0]);
    assert_eq!(series_of(&registry, "stays"), [r#"dsr_packets_total{to_node="stays"} 7"#]);
}

#[test]
fn lease_of_a_deleted_service_loses_its_series() {
    let mut registry = Registry::default();
    let mut metrics = LeaseMetrics::register(&mut registry, "n1");
    let [stays, goes] = ["stays", "goes"].map(|name| ObjectKey::new("default", name));
    metrics.count_acquisition(&stays);
    metrics.count_acquisition(&goes);
    metrics.update([(&stays, true), (&goes, true)].into_iter());
    metrics.update([(&stays, false)].into_iter());
    assert_eq!(series_of(&registry, "goes"), [""; 0]);
    assert_eq!(series_of(&registry, "stays").len(), 2);
}

#[test]
fn removed_bgp_peer_loses_its_series() {
    let mut registry = Registry::default();
    let metrics = PeerMetrics::new(&BgpMetrics::register(&mut registry), &peer());
    metrics.set_bfd(Some(BfdStatus::Down));
    assert!(!series_of(&registry, "192.0.2.1").is_empty());
    drop(metrics);
    assert_eq!(series_of(&registry, "192.0.2.1"), [""; 0]);
}

#[test]
fn process_has_a_series_for_each_of_its_roles() {
    let services = r#"role_info{role="services",class="kube-vip.io/kube-vip-class"} 1"#;
    let control_plane = r#"role_info{role="control_plane",class=""} 1"#;
    let cases: [(&str, &[&str]); 3] = [
        ("--arp --services", &[services]),
        ("--arp --controlplane --address=192.0.2.7", &[control_plane]),
        ("--arp --controlplane --address=192.0.2.7 --services", &[control_plane, services]),
    ];
    let env = Environment { host_name: "n1".to_owned(), ..Environment::default() };
    for (arguments, expected) in cases {
        let arguments: Vec<_> = arguments.split(' ').map(str::to_owned).collect();
        let mut registry = Registry::default();
        role_metrics::register(&mut registry, &config::parse_config(&arguments, &env).unwrap());
        let mut series = series_of(&registry, "");
        series.sort();
        assert_eq!(series, expected);
    }
}
