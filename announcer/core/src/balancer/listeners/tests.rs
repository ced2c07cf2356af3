use super::*;
use crate::balancer::Protocol;

const VIP: &str = "192.0.2.100";

fn ip(text: &str) -> IpAddr {
    text.parse().unwrap()
}

fn balancer(port: u16, backends: &[(&str, u16)]) -> LoadBalancerConfig {
    let backend = |(host, port): &(&str, u16)| BackendConfig {
        host: host.parse().unwrap(),
        port: *port,
        weight: 1,
    };
    let backends = Backends::Configured(backends.iter().map(backend).collect());
    LoadBalancerConfig::new("lb".to_owned(), Frontend { protocol: Protocol::Tcp, port }, backends)
}

fn around() -> Surroundings {
    Surroundings {
        vips: [ip(VIP)].into(),
        local_addresses: [ip("192.0.2.1")].into(),
        peers: ["192.0.2.1", "192.0.2.2", "cp-3"].map(|it| it.parse().unwrap()).to_vec(),
        resolved: [
            ("cp-1".to_owned(), [ip("127.0.1.1")].into()),
            ("cp-3".to_owned(), [ip("192.0.2.3")].into()),
            ("web".to_owned(), [ip("192.0.2.50"), ip("2001:db8::50")].into()),
        ]
        .into(),
        ..Surroundings::default()
    }
}

fn plan(config: LoadBalancerConfig, around: &Surroundings) -> ListenerPlan {
    plan_listeners(&[config], around).remove(0)
}

fn backends(plan: &ListenerPlan) -> Vec<String> {
    plan.backends.keys().map(ToString::to_string).collect()
}

#[test]
fn a_port_that_no_backend_here_uses_is_bound() {
    let all = plan(balancer(8443, &[("192.0.2.1", 6443)]), &around());
    assert_eq!(all.bindings, [Binding::AllAddresses].into());
    let config = LoadBalancerConfig { bind_to_vip: true, ..balancer(80, &[("web", 80)]) };
    let on_vip = plan(config, &around());
    assert_eq!(on_vip.bindings, [Binding::Vip(ip(VIP))].into());
    assert_eq!(backends(&on_vip), ["192.0.2.50:80", "[2001:db8::50]:80"]);
}

#[test]
fn a_port_that_a_backend_here_may_use_is_never_bound() {
    for host in ["192.0.2.1", "cp-1", "192.0.2.2", "192.0.2.3", "unknown"] {
        let plan = plan(balancer(6443, &[(host, 6443)]), &around());
        assert_eq!(plan.bindings, [Binding::Redirected(ip(VIP))].into(), "{host}");
        assert!(!plan.falls_back_to_local_server, "{host}");
    }
}

#[test]
fn a_name_that_does_not_resolve_takes_no_listener_away() {
    let config = balancer(80, &[("unknown", 80)]);
    let listening = Surroundings { bound: [config.frontend].into(), ..around() };
    for around in [listening, Surroundings { vips: BTreeSet::new(), ..around() }] {
        assert_eq!(plan(config.clone(), &around).bindings, [Binding::AllAddresses].into());
    }
}

#[test]
fn backends_of_other_load_balancers_and_other_programs_keep_their_ports() {
    let configs = [balancer(80, &[("web", 80)]), balancer(81, &[("127.0.0.1", 80)])];
    let redirected = BTreeSet::from([Binding::Redirected(ip(VIP))]);
    assert_eq!(plan_listeners(&configs, &around())[0].bindings, redirected);
    let around = Surroundings { ports_in_use: [configs[0].frontend].into(), ..around() };
    assert_eq!(plan(configs[0].clone(), &around).bindings, redirected);
}

#[test]
fn a_backend_that_leads_back_is_left_out() {
    let plan = plan(balancer(6443, &[(VIP, 6443), (VIP, 7000), ("192.0.2.101", 6443)]), &around());
    assert_eq!(backends(&plan), ["192.0.2.100:7000", "192.0.2.101:6443"]);
    assert_eq!(plan.problems, [ListenerProblem::Loop(SocketAddr::new(ip(VIP), 6443))].into());
}

#[test]
fn without_a_vip_a_reserved_port_is_a_problem() {
    let around = Surroundings { vips: BTreeSet::new(), ..around() };
    let plan = plan(balancer(6443, &[("192.0.2.1", 6443)]), &around);
    assert_eq!((plan.bindings, plan.problems), ([].into(), [ListenerProblem::NoVip].into()));
}

#[test]
fn api_servers_are_the_local_one_until_others_are_known() {
    let config = LoadBalancerConfig::for_api_servers(6443, 6443);
    let mut around = around();
    for servers in [vec![], vec![SocketAddr::new(ip(VIP), 6443)]] {
        around.api_servers = servers;
        assert_eq!(backends(&plan(config.clone(), &around)), ["127.0.0.1:6443"]);
    }
    around.api_servers = vec!["198.51.100.2:6443".parse().unwrap()];
    let plan = plan(config, &around);
    assert_eq!(backends(&plan), ["198.51.100.2:6443"]);
    assert_eq!(plan.bindings, [Binding::Redirected(ip(VIP))].into());
}
