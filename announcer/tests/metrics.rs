//! Checks the metrics table in docs/reference/metrics.md; `UPDATE=1` regenerates it.

use announcer::bgp::metrics::PeerMetrics;
use announcer::config::{self, Environment};
use announcer::metrics::AllMetrics;
use announcer_core::balancer::pool::Refusal;
use announcer_core::balancer::{Frontend, Protocol};
use announcer_core::election::address_ownership::{AddressOwnership, WantedAddress};
use announcer_core::model::bgp_peer::{
    NextHops, PeerConfig, PeerName, PeerOptions, RouterId, UpdateSource,
};
use announcer_core::model::interface::InterfaceName;
use prometheus_client::registry::Registry;
use shared::metrics_docs::metrics_markdown;
use std::net::Ipv4Addr;
use std::time::Duration;
use types::bgp::AsNumber;
use types::kubernetes::ServiceKey;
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
        hold_time: Duration::from_secs(30),
        keepalive: Duration::from_secs(10),
    }
}

#[test]
fn documentation_has_every_metric() {
    let env = Environment { host_name: "n1".to_owned(), ..Environment::default() };
    let daemon_config =
        config::parse_config(&["--arp".to_owned(), "--services".to_owned()], &env).unwrap();
    let mut registry = Registry::default();
    let mut all_metrics = AllMetrics::register(&mut registry, &daemon_config);
    all_metrics.lease_sync.count_acquisition(&daemon_config.election.lease);
    all_metrics.lease_sync.update([(&daemon_config.election.lease, true)].into_iter());
    let address = WantedAddress {
        vip: Ipv4Addr::new(192, 0, 2, 7).to_string().parse().unwrap(),
        interface: InterfaceName("eth0".to_owned()),
        services: [ServiceKey::new("default", "web")].into(),
    };
    all_metrics.addresses.set(AddressOwnership {
        owned: vec![(address.clone(), Time::START)],
        unowned: vec![address],
    });
    all_metrics.vips.fences.set(&InterfaceName("eth0".to_owned()), true);
    let _peer = PeerMetrics::new(&all_metrics.bgp, &peer());
    let frontend = Frontend { protocol: Protocol::Tcp, port: 8443 };
    all_metrics.balancer.set_accepting([(frontend, "API servers", true)]);
    all_metrics.balancer.refused(frontend, Refusal::ALL[0]).inc();
    let _backend = all_metrics.balancer.backend(frontend, ([192, 0, 2, 11], 6443).into());
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics.md");
    let text = std::fs::read_to_string(path).unwrap();
    let (begin, end) = ("<!-- announcer metrics: begin -->\n", "<!-- announcer metrics: end -->");
    let (before, rest) = text.split_once(begin).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    let expected = format!("{before}{begin}{}{end}{after}", metrics_markdown(&registry).unwrap());
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, &expected).unwrap();
    }
    assert!(
        std::fs::read_to_string(path).unwrap() == expected,
        "run UPDATE=1 cargo test -p announcer --test metrics"
    );
}
