mod bgp;
mod every_option;
mod routing_table;

use crate::config::*;
use announcer_core::model::config::{ControlPlaneAddress, DnsMode, OwnershipMode};
use announcer_core::model::interface::InterfaceName;
use types::address::Vip;
use types::kubernetes::ObjectKey;
use types::settings::ValueKind;

/// Parses `arguments` and `environment` on the host `Node-A`.
pub(crate) fn read(
    arguments: &[&str],
    environment: &[(&str, &str)],
) -> Result<DaemonConfig, ConfigErrors> {
    let arguments: Vec<_> = arguments.iter().map(ToString::to_string).collect();
    let environment = environment.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
    crate::config::parse_config(
        &arguments,
        &Environment {
            variables: environment,
            host_name: "Node-A".to_owned(),
            ..Environment::default()
        },
    )
}

/// Parses `arguments` with a configuration file called `name` that contains `text`.
pub(crate) fn with_file(
    name: &str,
    text: &str,
    arguments: &[&str],
) -> Result<DaemonConfig, ConfigErrors> {
    let file = ConfigFile { path: name.to_owned(), text: Ok(text.to_owned()) };
    let env = Environment { config_file: Some(file), ..Environment::default() };
    let env = Environment { host_name: "n1".to_owned(), ..env };
    let flag = format!("--config-file={name}");
    let arguments: Vec<_> = arguments.iter().map(ToString::to_string).chain([flag]).collect();
    crate::config::parse_config(&arguments, &env)
}

#[test]
fn one_lease_elects_for_services_or_the_control_plane() {
    let flags = |text: &str| read(&text.split(' ').collect::<Vec<_>>(), &[]);
    let lease = |text: &str| flags(text).unwrap().election.lease.name.to_string();
    let both = "--controlplane --address=192.0.2.40 --services --helloInterval=0";
    assert!(flags(both).unwrap_err().0[0].contains("run two"));
    assert_eq!(lease("--controlplane --address=192.0.2.40 --helloInterval=0"), "plndr-cp-lock");
    assert_eq!(lease("--services --helloInterval=0"), "plndr-svcs-lock");
    let same = "--controlplane --address=192.0.2.40 --services --servicesLeaseName=plndr-cp-lock";
    assert_eq!(lease(same), "plndr-cp-lock.services");
    let on_a_worker = "--services --servicesLeaseName=plndr-cp-lock";
    assert_eq!(lease(on_a_worker), "plndr-cp-lock", "without the control plane the name is free");
    assert_eq!(lease(&format!("{on_a_worker} --controlPlaneServiceNamespaces=a")), lease(same));
}

#[test]
fn control_plane_address_is_shared_by_equal_lease_names_or_named_namespaces() {
    let namespaces = |more: &str| {
        let text = format!("--controlplane --address=192.0.2.40 --services --port=7443 {more}");
        let config = read(&text.split_whitespace().collect::<Vec<_>>(), &[]).unwrap();
        let sharing = config.planner.control_plane_sharing?;
        assert!(sharing.used_ports.contains(&ServicePort::tcp(7443)));
        Some(Vec::from_iter(sharing.namespaces).join(" "))
    };
    let (same, named) =
        ("--servicesLeaseName=plndr-cp-lock", "--controlPlaneServiceNamespaces=b,a");
    assert_eq!(namespaces(""), None);
    assert_eq!(namespaces(same).as_deref(), Some(""), "all may ask");
    assert_eq!(namespaces(named).as_deref(), Some("a b"));
    assert_eq!(namespaces(&format!("{same} {named}")).as_deref(), Some("a b"));
    assert_eq!(namespaces(&format!("{same} --tenantIsolation")), None);
    assert_eq!(namespaces(&format!("{named} --tenantIsolation")).as_deref(), Some("a b"));
}

#[test]
fn newer_flags_of_the_original_are_taken() {
    let text = "--services --logFormat=JSON --logTimestampFormat=unix-ms --enablePprof \
                --pprofHTTPServer=:6060 --loseLeadershipTimeoutSeconds=5";
    let format = read(&text.split_whitespace().collect::<Vec<_>>(), &[]).unwrap().log_format;
    assert_eq!(format.is_json, Some(true));
    assert_eq!(format.timestamp, shared::log::TimestampFormat::UnixMilliseconds);
    assert!(read(&["--services", "--loseLeadershiptTimeoutSeconds=5"], &[]).is_ok());
    assert!(read(&["--services"], &[("vip_logformat", "xml")]).is_err());
}

#[test]
fn manifest_of_kube_vip_is_accepted() {
    let environment = [
        ("vip_arp", "true"),
        ("port", "6443"),
        ("vip_nodename", ""),
        ("vip_interface", "eth0"),
        ("dns_mode", "first"),
        ("svc_enable", "T"),
        ("svc_leasename", "plndr-svcs-lock"),
        ("vip_leaderelection", "true"),
        ("vip_leaseduration", "15"),
        ("vip_renewdeadline", "10"),
        ("vip_retryperiod", "2"),
        ("vip_address", ""),
        ("prometheus_server", ":2112"),
    ];
    let daemon_config = read(&[], &environment).unwrap();
    assert_eq!(daemon_config.planner.node, NodeName("node-a".to_owned()));
    assert_eq!(daemon_config.election.settings.duration, Duration::from_secs(15));
    assert_eq!(daemon_config.election.lease, ObjectKey::new("kube-system", "plndr-svcs-lock"));
    assert_eq!((daemon_config.planner.services, daemon_config.planner.control_plane), (true, None));
    assert_eq!(daemon_config.warnings, [""; 0]);
}

#[test]
fn all_errors_are_reported_at_once() {
    let environment =
        [("vip_arp", "maybe"), ("vip_leaseduration", "2"), ("prometheus_server", "x")];
    let error = read(&["--nope"], &environment).unwrap_err();
    for part in ["--nope", "maybe", "lease duration 2s", "nothing to do", "\"x\""] {
        assert!(error.to_string().contains(part), "{part} is missing in: {error}");
    }
}

#[test]
fn every_switch_must_be_a_boolean() {
    let switches = SETTINGS.iter().filter(|setting| setting.kind == ValueKind::Bool);
    for flag in switches.map(|setting| setting.flag) {
        let error = read(&[&format!("--{flag}=banana")], &[]).unwrap_err();
        let errors: Vec<_> = error.0.iter().filter(|message| message.contains("banana")).collect();
        let expected = format!("--{flag}: \"banana\" is neither true nor false");
        assert_eq!(errors, [&expected], "{error}");
    }
}

#[test]
fn without_hellos_vips_are_released_with_the_lease() {
    let warnings = |hellos| {
        let flags = ["--services", "--preserveVipOnLeadershipLoss", "--helloInterval", hellos];
        read(&flags, &[]).unwrap().warnings
    };
    assert_eq!(warnings("50ms"), [""; 0]);
    let found = warnings("0");
    assert!(found.len() == 1 && found[0].contains("releases its VIPs"), "{found:?}");
}

#[test]
fn served_classes_match_kube_vip() {
    let class = |environment: &[(&str, &str)]| {
        let class = read(&["--services"], environment).unwrap().planner.class;
        (class.name, class.accept_unset)
    };
    let named = |name: &str, unnamed| (name.to_owned(), unnamed);
    let ours = "kube-vip.io/kube-vip-class";
    let strict = ("lb_class_legacy_handling", "false");
    assert_eq!(class(&[]), named(ours, true));
    assert_eq!(class(&[("lb_class_only", "true")]), named(ours, false));
    assert_eq!(class(&[strict]), named(ours, false));
    assert_eq!(class(&[strict, ("lb_class_name", "x")]), named("x", false));
    assert_eq!(class(&[strict, ("lb_class_name", "")]), named("", true));
    let error = read(&["--services", "--lbClassOnly", "--lbClassName="], &[]).unwrap_err();
    assert!(error.to_string().contains("lb_class_name is empty"), "{error}");
}

#[test]
fn per_service_election_and_auto_interface_can_be_set() {
    let environment =
        [("svc_election", "true"), ("vip_servicesinterface", "auto"), ("vip_interface", "eth1")];
    let config = read(&["--services"], &environment).unwrap().planner;
    assert_eq!(config.ownership_mode, OwnershipMode::PerService);
    assert!(config.interface_by_subnet);
    assert_eq!(config.services_interface.unwrap().0, "eth1");
    let environment = [("vip_servicesinterface", "eth2"), ("vip_interface", "eth1")];
    let config = read(&["--services"], &environment).unwrap().planner;
    assert_eq!((config.ownership_mode, config.interface_by_subnet), (OwnershipMode::Single, false));
    assert_eq!(config.services_interface.unwrap().0, "eth2");
}

#[test]
fn invalid_interface_is_reported_once() {
    for flags in [&["--interface", "--arp"][..], &["--serviceInterface=eth0,eth1"]] {
        let error = read(&[flags, &["--services"]].concat(), &[]).unwrap_err();
        assert_eq!(error.0.len(), 1, "{error}");
        assert!(error.to_string().contains("is not the name of an interface"), "{error}");
    }
}

#[test]
fn short_arp_interval_warns_and_uses_the_default() {
    let daemon_config = read(&["--services"], &[("vip_arpRate", "100")]).unwrap();
    assert_eq!(daemon_config.arp_interval.duration, Duration::from_secs(3));
    let message = "vip_arpRate=100 is below the minimum of 500 ms, using 3000 ms";
    assert_eq!(daemon_config.warnings, [message]);
}

#[test]
fn hello_defaults_can_be_overridden() {
    let hello = read(&["--services"], &[]).unwrap().hello;
    assert_eq!(hello.interval, Some(Duration::from_millis(50)));
    assert_eq!((hello.port, hello.sender.instance.as_str()), (2119, "svc"));
    let environment = [
        ("vip_hello_interval", "0"),
        ("vip_hello_port", "2120"),
        ("vip_hello_key", "/run/key"),
        ("INSTANCE_NAME", "edge"),
    ];
    let daemon_config = read(&["--services", "--helloInterval=10ms"], &environment).unwrap();
    assert_eq!(daemon_config.hello.interval, Some(Duration::from_millis(10)));
    assert_eq!(
        (daemon_config.hello.port, daemon_config.hello.sender.instance.as_str()),
        (2120, "edge")
    );
    assert_eq!(daemon_config.hello_key, Some(PathBuf::from("/run/key")));
    for path in ["key", "/key"] {
        let error = read(&["--services", "--helloKeyFile", path], &[]).unwrap_err();
        assert!(error.to_string().contains("absolute path"), "{error}");
    }
}

#[test]
fn empty_flag_turns_the_http_server_off() {
    assert_eq!(read(&["--services", "--prometheusHTTPServer="], &[]).unwrap().http_address, None);
}

/// Static pod from the kube-vip documentation for `start`, without `cp_enable`.
const STATIC_POD: &[(&str, &str)] = &[
    ("vip_arp", "true"),
    ("vip_interface", "ens160"),
    ("vip_leaderelection", "true"),
    ("vip_address", "192.0.2.75"),
];

#[test]
fn kube_vips_static_pod_announces_the_control_plane() {
    let daemon_config = read(&[], STATIC_POD).unwrap();
    assert_eq!(
        (daemon_config.planner.services, daemon_config.hello.sender.instance.as_str()),
        (false, "cp")
    );
    let control_plane = daemon_config.planner.control_plane.unwrap();
    let vip = Vip::new("192.0.2.75".parse().unwrap()).unwrap();
    assert_eq!(control_plane.addresses, [ControlPlaneAddress::Vip(vip)]);
    assert_eq!(control_plane.interface, Some(InterfaceName("ens160".to_owned())));
    assert_eq!((control_plane.port, daemon_config.planner.dns_mode), (6443, DnsMode::First));
    assert_eq!(control_plane.lease, ObjectKey::new("kube-system", "plndr-cp-lock"));
    assert_eq!(daemon_config.warnings, ["vip_address is deprecated, use address"]);
}

#[test]
fn control_plane_options_are_applied() {
    let environment = [
        ("cp_enable", "true"),
        ("svc_enable", "true"),
        ("address", "api.example.com"),
        ("dns_mode", "dual"),
        ("port", "7443"),
        ("vip_leasename", "ns/lock"),
        ("vip_leaseannotations", r#"{"a": "b"}"#),
        ("kubernetes_addr", "https://127.0.0.1:7443"),
        ("vip_subnet", "32"),
    ];
    let daemon_config = read(&[], &environment).unwrap();
    let control_plane = daemon_config.planner.control_plane.unwrap();
    assert_eq!(control_plane.addresses, [ControlPlaneAddress::Dns("api.example.com".to_owned())]);
    assert_eq!((control_plane.port, daemon_config.planner.dns_mode), (7443, DnsMode::Dual));
    assert_eq!(control_plane.lease, ObjectKey::new("ns", "lock"));
    assert_eq!(control_plane.lease_annotations["a"], "b");
    assert_eq!(
        (daemon_config.planner.services, daemon_config.hello.sender.instance.as_str()),
        (true, "svc")
    );
    let reach = daemon_config.kubeconfig_search.server;
    assert_eq!(reach.local_port, Some(7443));
    assert_eq!(reach.address, Some("https://127.0.0.1:7443".parse().unwrap()));
    assert_eq!(daemon_config.warnings, [""; 0]);
}

#[test]
fn control_plane_and_address_need_each_other() {
    let error = read(&["--controlplane"], &[]).unwrap_err();
    assert!(error.to_string().contains("an address is required"), "{error}");
    let error = read(&["--controlplane=false"], STATIC_POD).unwrap_err();
    assert!(error.to_string().contains("nothing to do"), "{error}");
    let daemon_config = read(&["--services", "--address", "192.0.2.1"], &[]).unwrap();
    assert_eq!(daemon_config.planner.control_plane, None);
    assert_eq!(daemon_config.warnings, ["address has no effect because cp_enable is not true"]);
}

#[test]
fn subnet_of_a_vip_is_validated_and_has_no_effect_without_arp() {
    let bgp = ["--bgp", "--bgppeers=192.0.2.1:65000"];
    for mode in [&[][..], &bgp] {
        let read = |subnet: &str| {
            let address = ["--controlplane", "--address=192.0.2.1", "--vipSubnet", subnet];
            read(&[&address, mode].concat(), &[])
        };
        for subnet in ["24", "/24", "24,64", "32,64"] {
            let warnings = read(subnet).unwrap().warnings.join("\n");
            let is_ignored = warnings.contains("vip_subnet has no effect");
            assert_eq!(is_ignored, !mode.is_empty(), "{subnet}: {warnings}");
        }
        for subnet in ["0", "auto", "32", "/32", "128", "32,128", " 32, 128"] {
            assert_eq!(read(subnet).unwrap().warnings, [""; 0], "{subnet}");
        }
        for subnet in ["33x", "129", "-1", "32,"] {
            assert!(read(subnet).is_err(), "{subnet}");
        }
    }
}
