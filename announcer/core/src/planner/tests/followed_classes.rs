//! Services of other controllers whose addresses are announced from their status.

use super::one_service::{Fixture, installed, owned};
use super::*;
use types::kubernetes::Ingress;

const CLASS: &str = "gateway.nginx.org/nginx-gateway-controller";

fn following() -> Config {
    Config { followed_classes: [CLASS.to_owned()].into(), ..config() }
}

fn gateway(status: &str) -> Service {
    Service {
        load_balancer_class: Some(CLASS.to_owned()),
        loadbalancer_ips: None,
        is_managed: false,
        ingress: vec![Ingress { ip: status.parse().unwrap(), is_vip: true, ports: Vec::new() }],
        ..service("gateway", "")
    }
}

fn pools(keys: &[(&str, &str)]) -> Event {
    let data = keys.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Event::Cluster(ClusterEvent::PoolsChanged(Some(data.collect())))
}

fn started(config: Config, web: Service) -> Fixture {
    let mut fixture = Fixture::new(config, web);
    let keys = [("range-global", "192.0.2.1-192.0.2.9"), ("range-lab", "192.0.2.20-192.0.2.29")];
    fixture.input([pools(&keys), endpoint(&fixture.web.clone()), owned(1, &["192.0.2.1"])]);
    fixture
}

/// Returns the addresses that the planner puts into groups after `event`.
fn announced_after(fixture: &mut Fixture, event: Event) -> Vec<String> {
    fixture.seconds += 1;
    let plan = plan_after(&mut fixture.planner, fixture.seconds, [event]);
    groups(&plan).flat_map(|group| &group.vips).map(ToString::to_string).collect()
}

#[test]
fn address_of_the_status_is_announced_and_nothing_is_written() {
    let asks_for_other = Some("192.0.2.2".to_owned());
    let web = Service { loadbalancer_ips: asks_for_other, ..gateway("192.0.2.1") };
    let mut fixture = started(following(), web);
    assert_eq!(announced_after(&mut fixture, installed("192.0.2.1")), ["192.0.2.1"]);
    assert_eq!(fixture.run(60), 0);
    assert_eq!(announced_after(&mut fixture, pools(&[])), [""; 0]);
    assert_eq!(fixture.run(60), 0);
}

#[test]
fn address_needs_the_setting_and_a_pool_that_admits_the_service() {
    for (config, status) in
        [(config(), "192.0.2.1"), (following(), "192.0.2.254"), (following(), "192.0.2.20")]
    {
        let mut fixture = started(config, gateway(status));
        assert_eq!(announced_after(&mut fixture, unrelated()), [""; 0], "{status}");
        assert_eq!(fixture.run(60), 0);
    }
}

#[test]
fn status_of_another_controller_takes_nothing_from_a_holder() {
    let ports = vec![ServicePort::tcp(80)];
    let holder = Service { ports: ports.clone(), created: 9, ..service("web", "192.0.2.1") };
    let mut fixture = started(following(), holder);
    fixture.input([installed("192.0.2.1")]);
    fixture.run(1);
    let older = Service { ports, ..gateway("192.0.2.1") };
    fixture.input([endpoint(&older), Event::Cluster(ClusterEvent::for_service(older))]);
    assert_eq!((fixture.run(60), fixture.condition()), (0, Some((true, ""))));
    fixture.edit(|holder| holder.ports.push(ServicePort::tcp(443)));
    assert_eq!((fixture.run(60), fixture.condition()), (1, Some((true, ""))));
}
