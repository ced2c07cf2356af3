//! The first address of the nodes' IPv6 subnet.

use super::bgp::config_for_all_nodes;
use super::one_service::{Fixture, eth0, installed, owned};
use super::*;
use crate::model::interface::{AddressOwner, HostAddress};
use types::kubernetes::Ingress;

const ANYCAST: &str = "2001:db8::";

/// Returns the node in 2001:db8::/64 after it has written all it has to say of `web`.
fn served(config: Config, web: Service) -> Fixture {
    let address = HostAddress {
        interface: eth0(),
        ip: "2001:db8::11".parse().unwrap(),
        prefix_len: 64,
        owner: AddressOwner::OtherProgram,
        is_temporary: false,
        is_permanent: false,
    };
    let first = web.loadbalancer_ips.as_deref().unwrap().split(',').next().unwrap().to_owned();
    let mut fixture = Fixture::new(config, web);
    fixture.input([Event::Network(NetworkEvent::AddressUpdated(address))]);
    fixture.input([endpoint(&fixture.web.clone()), owned(1, &[&first]), installed(&first)]);
    fixture.run(1);
    fixture
}

fn status(fixture: &Fixture) -> Vec<String> {
    fixture.web.ingress.iter().map(|entry| entry.ip.to_string()).collect()
}

#[test]
fn it_is_reported_as_occupied_at_once_and_the_other_family_works() {
    for (addresses, expected) in [(ANYCAST, &[][..]), ("192.0.2.1,2001:db8::", &["192.0.2.1"])] {
        let fixture = served(config(), service("web", addresses));
        assert_eq!(fixture.web.ready().unwrap().occupied_address(), ANYCAST.parse().ok());
        assert_eq!(status(&fixture), expected);
    }
}

#[test]
fn it_is_served_if_it_is_in_the_status_or_routed_and_so_is_the_first_address_of_another_subnet() {
    let mut older = service("web", ANYCAST);
    older.ingress = vec![Ingress { ip: ANYCAST.parse().unwrap(), is_vip: true, ports: vec![] }];
    for (config, web) in [
        (config(), older),
        (config_for_all_nodes(), service("web", ANYCAST)),
        (config(), service("web", "2001:db8:1::")),
        (config(), service("web", "2001:db8::100")),
    ] {
        let fixture = served(config, web.clone());
        assert_eq!(status(&fixture), [web.loadbalancer_ips.unwrap()]);
        assert_eq!(fixture.web.ready().and_then(|ready| ready.occupied_address()), None);
    }
}
