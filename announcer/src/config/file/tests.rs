use super::*;
use crate::config::tests::args::with_file;
use crate::config::{self, DaemonConfig, Environment};
use announcer_core::model::config::{ControlPlaneAddress, DnsMode};
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::ObjectKey;

#[test]
fn list_may_follow_many_lines_of_comments() {
    let text = format!("vips:\n{}  - 192.0.2.1\n", "  # a line\n".repeat(2_000));
    assert_eq!(parse_object(&text), Ok(serde_json::json!({"vips": ["192.0.2.1"]})));
}

#[test]
fn every_option_in_a_configuration_file_is_applied() {
    let yaml = "\
enableARP: true
enableControlPlane: true
address: [192.0.2.1, '2001:db8::1']
Port: 7443
dnsDualStackMode: dual
leaseNodeName: Node-B
enableServices: true
leaseAnnotations: {team: net}
arpBroadcastRate: 1000
prometheusHTTPServer: ':9000'
leaseDuration: 15
renewDeadline: 10
namespace: own
cp_detect:
";
    let json = r#"{"enablearp": true, "EnableControlPlane": true, "Address": "192.0.2.1,2001:db8::1",
        "Port": 7443, "DNSMode": "dual", "NodeName": "Node-B", "EnableServices": true,
        "LeaseAnnotations": {"team": "net"}, "ArpBroadcastRate": 1000, "PrometheusHTTPServer": ":9000",
        "LeaseDuration": 15, "RenewDeadline": 10, "Namespace": "own"}"#;
    let saved_on_windows = format!("\u{feff}{}", json.replace('\n', "\r\n").replace("    ", "\t"));
    for (name, text) in
        [("f.yaml", yaml), ("f.conf", yaml), ("f.json", json), ("f", &saved_on_windows)]
    {
        let daemon_config = with_file(name, text, &[]).unwrap();
        let control_plane = daemon_config.planner.control_plane.unwrap();
        assert_eq!((control_plane.addresses.len(), control_plane.port), (2, 7443), "{name}");
        assert_eq!(daemon_config.planner.dns_mode, DnsMode::Dual, "{name}");
        assert_eq!(control_plane.lease, ObjectKey::new("own", "plndr-cp-lock"), "{name}");
        assert_eq!(control_plane.lease_annotations["team"], "net", "{name}");
        assert!(daemon_config.planner.services, "{name}");
        assert_eq!(daemon_config.planner.node.0, "node-b", "{name}");
        assert_eq!(daemon_config.arp_interval.duration, Duration::from_secs(1), "{name}");
        assert_eq!(daemon_config.http_address.map(|address| address.port()), Some(9000), "{name}");
        assert_eq!(daemon_config.election.settings.duration, Duration::from_secs(15), "{name}");
        assert_eq!(daemon_config.warnings, [""; 0], "{name}");
    }
}

#[test]
fn flags_override_variables_and_both_override_the_file() {
    let port = |daemon_config: DaemonConfig| daemon_config.planner.control_plane.unwrap().port;
    let yaml = "address: 192.0.2.1\nport: 7001\n";
    assert_eq!(port(with_file("f.yaml", yaml, &[]).unwrap()), 7001);
    assert_eq!(port(with_file("f.yaml", yaml, &["--port=7003"]).unwrap()), 7003);
    let file = ConfigFile { path: "f.yaml".to_owned(), text: Ok(yaml.to_owned()) };
    let variable = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let env = Environment {
        variables: vec![variable("config_file", "f.yaml"), variable("port", "7002")],
        config_file: Some(file),
        host_name: "n1".to_owned(),
        ..Environment::default()
    };
    assert_eq!(port(config::parse_config(&[], &env).unwrap()), 7002);
}

#[test]
fn invalid_configuration_file_is_an_error() {
    let errors = |name: &str, text: &str| with_file(name, text, &["--services"]).unwrap_err().0;
    let yaml = "svcenable: true\nport: {a: b}\n";
    let found = errors("f.yaml", yaml);
    for part in ["svcenable in f.yaml", "port in f.yaml"] {
        assert!(found.iter().any(|fault| fault.contains(part)), "{part}: {found:?}");
    }
    for (name, text) in [
        ("f.yaml", "- a"),
        ("f.yaml", "a: ["),
        ("f.json", "{"),
        ("f.yaml", "port: 1\nport: 2"),
        ("f.json", r#"{"port": 1, "Port": 2}"#),
        ("f.json", r#"{"port": 1, "port": 2}"#),
        ("f.yaml", "leaseAnnotations: {team: a, team: b}"),
    ] {
        assert!(errors(name, text)[0].contains(name), "{name} {text}: {:?}", errors(name, text));
    }
    assert!(with_file("f.yaml", "", &["--services"]).is_ok());
}

#[test]
fn last_of_two_equal_keys_in_a_nested_json_object_counts() {
    let json = r#"{"address": "192.0.2.1", "leaseAnnotations": {"team": "a", "team": "b"}}"#;
    let control_plane = with_file("f.json", json, &[]).unwrap().planner.control_plane.unwrap();
    assert_eq!(control_plane.lease_annotations["team"], "b");
}

#[test]
fn unreadable_file_is_the_only_error() {
    let flags = ["--config-file=/nowhere/f.yaml".to_owned()];
    let missing = ConfigFile::load(&flags, &[]).unwrap();
    let env = Environment { config_file: Some(missing), ..Environment::default() };
    let error = config::parse_config(&flags, &env).unwrap_err();
    assert_eq!(error.0.len(), 1, "{error}");
    assert!(error.0[0].contains("/nowhere/f.yaml: No such file"), "{error}");
    assert_eq!(with_file("f.yaml", "port: [", &["--controlplane"]).unwrap_err().0.len(), 1);
}

/// Keys of kube-vip's configuration file, from its code, its documentation and older versions.
const KEYS: &str = "logging enableARP enableBGP bgpAttachIPToInterface enableWireguard enableRoutingTable enableControlPlane
    detectControlPlane kubernetesAddr enableServices enableServicesElection enableNodeLabeling loadBalancerClassOnly lbClassOnly
    loadBalancerClassName lbClassName loadBalancerClassLegacyHandling lbClassNameLegacyHandling enableServiceSecurity
    arpBroadcastRate preserveVIPOnLeadershipLoss loseLeadership loseLeadershipTimeoutSeconds annotations leaderElectionType
    enableLeaderElection leaseName leaseDuration renewDeadline retryPeriod addPeersAsBackends vip vipSubnet address port namespace
    instanceName serviceNamespace ddns nodeName leaseNodeName singleNode startAsLeader interface servicesInterface
    allowInterfaceNotUp enableLoadBalancer loadBalancerPort lbPort loadBalancerForwardingMethod lbForwardingMethod routingTableID
    routingTableType routingProtocol cleanRoutingTable skipDAD bgpPeers prometheusHTTPServer egressPodCidr egressServiceCidr
    enableInternalSNAT egressWithNftables servicesLeaseName k8sConfigFile dnsMode dnsDualStackMode isDualStack requireDualStack
    dhcpMode dhcpDualStackMode disableServiceUpdates enableEndpoints mirrorDestInterface iptablesBackend
    backendHealthCheckInterval loInterfaceGlobalScope healthCheckPort enableUPNP egressClean configFile dhcpBackoffAttempts
    debounceTime perServiceElectionOnDemand vipCidr enableMetal metalAPIKey metalProject metalProjectID providerConfig
    enableEndpointSlices gratuitousARP";
/// Keys whose values are objects.
const NESTED: &str = "leaseAnnotations etcd bgpConfig bgpPeerConfig controlPlaneHealthCheck loadBalancers localPeer remotePeers";

#[test]
fn every_key_of_kube_vip_is_known_and_may_be_empty() {
    let plain = KEYS.split_whitespace().map(|key| format!("{key}: ''"));
    let nested = NESTED.split_whitespace().map(|key| format!("{key}: {{}}"));
    for text in plain.chain(nested) {
        let daemon_config = with_file("f.yaml", &text, &["--services"]);
        assert!(daemon_config.is_ok(), "{text}: {daemon_config:?}");
    }
}

#[test]
fn unsupported_feature_in_a_file_is_a_warning() {
    let text = "etcd: {endpoints: '192.0.2.1:2379'}";
    let warnings = with_file("f.yaml", text, &["--services"]).unwrap().warnings;
    assert!(warnings.iter().any(|warning| warning.contains("election by etcd")), "{warnings:?}");
}

#[test]
fn address_has_an_old_and_a_new_name() {
    let text = "vip: 192.0.2.1\naddress: 192.0.2.2\n";
    let daemon_config = with_file("f.yaml", text, &[]).unwrap();
    let vip = Vip::new("192.0.2.2".parse().unwrap()).unwrap();
    assert_eq!(
        daemon_config.planner.control_plane.unwrap().addresses,
        [ControlPlaneAddress::Vip(vip)]
    );
    assert_eq!(daemon_config.warnings, ["vip in f.yaml is deprecated, use address"]);
}

#[test]
fn copy_artifacts_in_a_file_are_reported() {
    for (text, cause) in [
        ("port: 1\nvip:\u{a0}192.0.2.1\narp: true\n", "line 2 has a no-break space"),
        ("```yaml\nport: 1\n```\n", "line 1 is a Markdown code fence"),
    ] {
        let error = with_file("f.yaml", text, &[]).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}
