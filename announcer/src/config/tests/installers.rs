use crate::config::tests::args::read;
use crate::config::{Environment, ParsedConfig, all_options};

#[test]
fn misspelt_variable_is_named_beside_the_error_that_it_causes() {
    let variables = [("svc_enable", "true"), ("bgp_enable", "true"), ("bgp_peer", "192.0.2.1")];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let env = Environment { variables, host_name: "n1".to_owned(), ..Environment::default() };
    let parsed = ParsedConfig::parse(&all_options(), &[], &env);
    assert!(parsed.daemon_config.is_err());
    assert_eq!(parsed.warnings, ["unknown variable bgp_peer"]);
}

#[test]
fn disabled_features_pass_and_misspelt_variables_warn() {
    let misspelt = [
        "vip_apr",
        "enable_node_labelling",
        "disable_service_update",
        "dns_moed",
        "egress_cleen",
        "health_check_prot",
        "prometheus_sever",
    ];
    let foreign = ["HOME", "_", "http_proxy", "KUBERNETES_PORT", "VIP_PORT", "LB_SERVICE_HOST"];
    let all = misspelt.iter().chain(&foreign).map(|name| (*name, "true"));
    let environment: Vec<_> = all.chain([("vip_wireguard", "false")]).collect();
    let daemon_config = read(&["--services"], &environment).unwrap();
    let expected = misspelt.map(|name| format!("unknown variable {name}"));
    assert_eq!(daemon_config.warnings, expected);
}

#[test]
fn helm_chart_and_installer_manifests_are_accepted() {
    let chart = [("vip_arp", "true"), ("lb_enable", "true"), ("lb_port", "6443")];
    let services = [("cp_enable", "false"), ("svc_enable", "true")];
    let read_with = |others: &[_]| read(&[], &[&chart[..], others].concat()).unwrap().warnings;
    let without_effect = "options without effect: enableLoadBalancer, lbPort";
    assert_eq!(read_with(&services), [without_effect]);
    let control_plane = [("cp_enable", "true"), ("address", "192.0.2.60")];
    assert_eq!(read_with(&control_plane), [""; 0]);
    let balancers = read(&[], &[&chart[..], &control_plane].concat()).unwrap().load_balancers;
    assert_eq!(balancers.iter().map(|balancer| balancer.frontend.port).collect::<Vec<_>>(), [6443]);
}

/// Variables that installers write for the control-plane address.
const INSTALLERS: [(&str, &[(&str, &str)]); 3] = [
    (
        "Kubespray with ARP",
        &[
            ("vip_arp", "true"),
            ("port", "6443"),
            ("vip_nodename", "n1"),
            ("vip_interface", "eth0"),
            ("vip_subnet", "32"),
            ("dns_mode", "first"),
            ("cp_enable", "true"),
            ("cp_namespace", "kube-system"),
            ("vip_ddns", "false"),
            ("cp_detect", "false"),
            ("vip_leaderelection", "true"),
            ("vip_leasename", "plndr-cp-lock"),
            ("vip_leaseduration", "5"),
            ("vip_renewdeadline", "3"),
            ("vip_retryperiod", "1"),
            ("lb_fwdmethod", "local"),
        ],
    ),
    (
        "Kubespray with BGP",
        &[
            ("vip_arp", "false"),
            ("port", "6443"),
            ("vip_nodename", "n1"),
            ("cp_enable", "true"),
            ("cp_namespace", "kube-system"),
            ("vip_ddns", "false"),
            ("bgp_enable", "true"),
            ("bgp_routerid", "192.0.2.2"),
            ("bgp_as", "65000"),
            ("bgp_peeraddress", ""),
            ("bgp_peerpass", ""),
            ("bgp_peeras", "65000"),
            ("bgp_peers", "192.0.2.10:65000::false,192.0.2.11:65000::false"),
        ],
    ),
    (
        "Cluster API on vSphere",
        &[
            ("vip_arp", "true"),
            ("port", "6443"),
            ("vip_interface", ""),
            ("vip_cidr", "32"),
            ("cp_enable", "true"),
            ("cp_namespace", "kube-system"),
            ("vip_ddns", "false"),
            ("svc_enable", "true"),
            ("svc_leasename", "plndr-svcs-lock"),
            ("svc_election", "true"),
            ("vip_leaderelection", "true"),
            ("vip_leasename", "plndr-cp-lock"),
            ("vip_leaseduration", "15"),
            ("vip_renewdeadline", "10"),
            ("vip_retryperiod", "2"),
            ("prometheus_server", ":2112"),
        ],
    ),
];

#[test]
fn variables_of_installers_announce_the_control_plane() {
    for (installer, variables) in INSTALLERS {
        let variables = [variables, &[("address", "192.0.2.60")]].concat();
        let daemon_config =
            read(&[], &variables).unwrap_or_else(|errors| panic!("{installer}: {errors}"));
        assert!(daemon_config.planner.control_plane.is_some(), "{installer}");
        let unknown = daemon_config.warnings.iter().find(|warning| warning.contains("unknown"));
        assert_eq!(unknown, None, "{installer}");
    }
}

#[test]
fn unsupported_mode_is_not_replaced_by_arp() {
    let wireguard = [("vip_wireguard", "true"), ("svc_enable", "true")];
    let alone = read(&[], &wireguard).unwrap();
    assert_eq!(
        (alone.planner.arp, alone.planner.unsupported_mode),
        (false, Some(announcer_core::model::config::UnusableMode::Unsupported("WireGuard")))
    );
    assert!(
        alone.warnings.iter().any(|warning| warning.contains("WireGuard")),
        "{:?}",
        alone.warnings
    );
    let beside_arp = read(&["--arp"], &wireguard).unwrap();
    assert_eq!((beside_arp.planner.arp, beside_arp.planner.unsupported_mode), (true, None));
    let control_plane = ["--controlplane", "--address=192.0.2.1", "--wireguard"];
    assert_eq!(read(&control_plane, &[]).unwrap().planner.control_plane, None);
}
