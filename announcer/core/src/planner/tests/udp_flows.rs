//! Which UDP ports are planned, and which node receives their traffic.

use super::one_service::{Fixture, installed, owned};
use super::*;
use crate::udp_flows::planning::{UdpAddress, UdpAddresses};
use types::kubernetes::DsrRequest;

const VIP: &str = "192.0.2.100";

/// Returns a Service with TCP port 80 and UDP port 514.
fn syslog() -> Service {
    let ports = vec![ServicePort::tcp(80), ServicePort { protocol: Protocol::Udp, port: 514 }];
    Service { ports, ..service("syslog", VIP) }
}

/// Returns that Service after another node has written its status.
fn syslog_with_status() -> Service {
    let entry = Ingress { ip: VIP.parse().unwrap(), is_vip: true, ports: Vec::new() };
    Service { ingress: vec![entry], ..syslog() }
}

fn planned(fixture: &mut Fixture) -> UdpAddresses {
    let Planner { service_plan, state, config, .. } = &mut fixture.planner;
    UdpAddresses::clone(&next_plan(service_plan, state, config).features.udp_addresses)
}

fn expected(ports: &[u16], is_received_here: bool) -> UdpAddresses {
    let address = UdpAddress { ports: ports.iter().copied().collect(), is_received_here };
    [(VIP.parse().unwrap(), address)].into()
}

#[test]
fn udp_ports_are_planned_while_the_status_has_the_address() {
    let mut fixture = Fixture::new(config(), syslog());
    fixture.input([endpoint(&syslog()), owned(1, &[VIP]), installed(VIP)]);
    assert_eq!(planned(&mut fixture), UdpAddresses::new());
    fixture.run(1);
    assert_eq!(planned(&mut fixture), expected(&[514], true));
    fixture.edit(|web| web.ports.push(ServicePort { protocol: Protocol::Udp, port: 53 }));
    assert_eq!(planned(&mut fixture), expected(&[53, 514], true));
    fixture.edit(|web| web.ports.retain(|port| port.protocol == Protocol::Tcp));
    assert_eq!(planned(&mut fixture), UdpAddresses::new());
}

#[test]
fn standby_receives_traffic_only_by_direct_server_return_to_its_pod() {
    let mut fixture = Fixture::new(config(), syslog_with_status());
    fixture.input([endpoint(&syslog())]);
    assert_eq!(planned(&mut fixture), expected(&[514], false));
    fixture.edit(|web| web.options.dsr.request = DsrRequest::On);
    assert_eq!(planned(&mut fixture), expected(&[514], false));

    let Event::Cluster(ClusterEvent::EndpointSliceUpdated(mut slice)) = endpoint(&syslog()) else {
        panic!("no slice");
    };
    slice.ready_nodes = ["n1".to_owned()].into();
    slice.ready_counts = [1].into();
    fixture.input([Event::Cluster(ClusterEvent::EndpointSliceUpdated(slice))]);
    assert_eq!(planned(&mut fixture), expected(&[514], true));
}

#[test]
fn each_node_with_a_route_receives_traffic() {
    let mut fixture = Fixture::new(bgp::config_for_all_nodes(), syslog_with_status());
    fixture.input([endpoint(&syslog())]);
    assert_eq!(planned(&mut fixture), expected(&[514], true));
}
