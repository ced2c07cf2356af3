//! The condition `kube-vip.io/OutsidePools`, by which a restored Service loses the address of another cluster.

use super::bgp::config_for_all_nodes;
use super::one_service::{Fixture, installed, owned};
use super::*;
use crate::model::state::ownership::OwnershipEvent;
use types::kubernetes::Ingress;
use types::status_conditions::AddressFinding;

const FOREIGN: &str = "203.0.113.1";

fn pool(range: &str) -> Event {
    let data = BTreeMap::from([("range-global".to_owned(), range.to_owned())]);
    Event::Cluster(ClusterEvent::PoolsChanged(Some(data)))
}

fn copy(address: &str) -> Service {
    let mut copy = service("web", address);
    copy.options.allocation_record = Some(format!("addresses={address};from=pool").into());
    copy
}

/// Returns the node after it has written the status of `web`, in a cluster whose pool is 192.0.2.100.
fn served(config: Config, web: Service, has_pods: bool) -> Fixture {
    let vip = web.loadbalancer_ips.clone().unwrap();
    let mut fixture = Fixture::new(config, web);
    fixture.input([pool("192.0.2.100"), owned(1, &[&vip]), installed(&vip)]);
    fixture.input(has_pods.then(|| endpoint(&fixture.web)));
    fixture.run(1);
    assert_eq!(fixture.web.ingress.len(), 1);
    fixture
}

fn finding(fixture: &Fixture) -> Option<AddressFinding> {
    fixture.web.outside_pools().map(|outside| outside.finding)
}

#[test]
fn finding_comes_with_the_first_status_with_or_without_pods() {
    for has_pods in [true, false] {
        for (config, address, expected) in [
            (config_for_all_nodes(), FOREIGN, Some(AddressFinding::Routed)),
            (config(), FOREIGN, Some(AddressFinding::OutsideSubnets)),
            (config(), "192.0.2.1", None),
            (config_for_all_nodes(), "192.0.2.100", None),
        ] {
            let fixture = served(config, copy(address), has_pods);
            assert_eq!((fixture.writes, finding(&fixture)), (1, expected), "{address} {has_pods}");
        }
    }
}

#[test]
fn fixed_address_and_one_that_is_in_the_status_already_get_none() {
    let mut upgraded = copy(FOREIGN);
    upgraded.options.allocation_record =
        Some(format!("addresses={FOREIGN};from=pool;check=pending").into());
    upgraded.ingress = vec![Ingress { ip: FOREIGN.parse().unwrap(), is_vip: true, ports: vec![] }];
    for web in [service("web", FOREIGN), upgraded] {
        for config in [config(), config_for_all_nodes()] {
            let mut fixture = served(config, web.clone(), false);
            fixture.run(60);
            assert_eq!(finding(&fixture), None);
        }
    }
}

#[test]
fn finding_stays_until_a_pool_has_the_address_or_the_service_has_another() {
    let ends: [fn(&mut Fixture); 3] = [
        |fixture| fixture.input([pool(FOREIGN)]),
        |fixture| {
            fixture.edit(|web| web.loadbalancer_ips = Some("192.0.2.100".to_owned()));
            // It is in the subnet of the node, so the status waits for its probes.
            let results = [("192.0.2.100".parse().unwrap(), false)].into();
            fixture.input([Event::Ownership(OwnershipEvent::AddressesProbed(results))]);
        },
        |fixture| fixture.edit(|web| web.kind = ServiceType::Other),
    ];
    for (number, end) in ends.into_iter().enumerate() {
        let mut fixture = served(config_for_all_nodes(), copy(FOREIGN), true);
        fixture.run(60);
        assert_eq!(finding(&fixture), Some(AddressFinding::Routed));
        end(&mut fixture);
        fixture.run(60);
        assert_eq!(finding(&fixture), None, "end {number}");
    }
}

#[test]
fn node_without_pools_reports_only_what_the_provider_here_has_not_written() {
    for is_written_here in [true, false] {
        let mut web = copy(FOREIGN);
        web.options.by_provider.annotation = is_written_here;
        let mut fixture = Fixture::new(config_for_all_nodes(), web);
        fixture.input([owned(1, &[])]);
        fixture.run(1);
        assert_eq!(finding(&fixture).is_none(), is_written_here);
    }
}
