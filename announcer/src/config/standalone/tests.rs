use super::*;
use crate::config::tests::args::{read, with_file};
use crate::config::{ConfigFile, DaemonConfig, parse_config};
use announcer_core::balancer::{Algorithm, Backends, CheckKind, Protocol, ProxyProtocol};
use std::time::Duration;

/// A file with keys as the documentation of the original kube-vip 0.1 spells them.
const CAMEL_CASE: &str = "\
localPeer: {id: b, address: 192.0.2.12, port: 10000}
remotePeers:
- {id: a, address: 192.0.2.11, port: 10000}
- {id: c, address: '2001:db8::13', port: 10001}
vip: 192.0.2.40
gratuitousARP: true
singleNode: false
startAsLeader: true
interface: eth1
loadBalancers:
- name: API servers
  type: tcp
  port: 8443
  bindToVip: true
  backends:
  - {address: 192.0.2.11, port: 6443}
  - {address: cp2.example.org, port: 6443}
";

/// A single node with one load balancer, whose further keys follow.
const SINGLE: &str = "vip: 192.0.2.40\nsingleNode: true\nloadBalancers:\n- port: 80\n  backends: [{address: web, port: 81}]\n";

fn parse(text: &str) -> DaemonConfig {
    with_file("config.yaml", text, &[]).unwrap()
}

fn errors(text: &str) -> Vec<String> {
    with_file("config.yaml", text, &[]).unwrap_err().0
}

#[track_caller]
fn assert_mentions(messages: &[String], parts: &[&str]) {
    for part in parts {
        assert!(
            messages.iter().any(|message| message.contains(part)),
            "{part} is missing in {messages:#?}"
        );
    }
}

#[test]
fn first_format_gives_peers_vip_and_load_balancers() {
    let parsed = parse(CAMEL_CASE);
    let standalone = parsed.mode.standalone().unwrap();
    let peers: Vec<_> = standalone.peers().map(ToString::to_string).collect();
    assert_eq!(peers, ["b:192.0.2.12:10000", "a:192.0.2.11:10000", "c:[2001:db8::13]:10001"]);
    assert!(standalone.start_as_leader && standalone.announces);
    assert_eq!(parsed.planner.node.0, "b");
    assert_eq!(parsed.planner.control_plane.unwrap().addresses, standalone.addresses);
    let [balancer] = parsed.load_balancers.as_slice() else { panic!() };
    assert_eq!((balancer.name.as_str(), balancer.frontend.port), ("API servers", 8443));
    assert!(balancer.bind_to_vip && balancer.idle_timeout.is_none());
    let Backends::Configured(backends) = &balancer.backends else { panic!() };
    let backends: Vec<_> =
        backends.iter().map(|backend| backend.host.with_port(backend.port)).collect();
    assert_eq!(backends, ["192.0.2.11:6443", "cp2.example.org:6443"]);
    assert_eq!(parsed.warnings.len(), 1, "{:?}", parsed.warnings);
    assert_mentions(&parsed.warnings, &["in the clear"]);
}

#[test]
fn case_line_endings_and_bom_change_nothing() {
    let expected = parse(CAMEL_CASE);
    let keys = ["localPeer", "remotePeers", "loadBalancers", "bindToVip", "address", "backends"];
    let spell = |change: fn(&str) -> String| {
        keys.iter().fold(CAMEL_CASE.to_owned(), |text, key| text.replace(key, &change(key)))
    };
    let saved_on_windows = format!("\u{feff}{}", CAMEL_CASE.replace('\n', "\r\n"));
    for text in [spell(str::to_lowercase), spell(str::to_uppercase), saved_on_windows] {
        let parsed = parse(&text);
        assert_eq!(parsed.mode.standalone(), expected.mode.standalone(), "{text}");
        assert_eq!(parsed.load_balancers, expected.load_balancers, "{text}");
    }
}

#[test]
fn variables_are_equivalent_to_a_file() {
    let variables = [
        ("vip_localpeer", "b:192.0.2.12:10000"),
        ("vip_peers", "a:192.0.2.11:10000, c:[2001:db8::13]:10001"),
        ("vip_address", "192.0.2.40"),
        ("vip_startleader", "true"),
        ("lb_name", "API servers"),
        ("lb_port", "8443"),
        ("lb_bindtovip", "true"),
        ("lb_backends", "192.0.2.11:6443,cp2.example.org:6443"),
    ];
    let (parsed, expected) = (read(&[], &variables).unwrap(), parse(CAMEL_CASE));
    assert_eq!(parsed.mode.standalone(), expected.mode.standalone());
    assert_eq!(parsed.load_balancers, expected.load_balancers);
    assert_mentions(&parsed.warnings, &["octal"]);
}

#[test]
fn all_faults_of_a_file_are_named_at_once() {
    let text = "\
localPeer: {id: a, address: 192.0.2.11}
remotePeers: [{id: A, address: 192.0.2.12}, {id: c}]
vip: 192.0.2.400
loadBalancers:
- {port: 70000, backends: [{address: '192.0.2.11:6443', port: 6443}]}
- {port: 53, type: udp, proxyProtocol: v2, algorithm: random, backends: [{address: a, port: 53}]}
- {port: 53, type: udp, backends: [{address: a, port: 53}]}
";
    let parts = [
        "two peers have the id a",
        "remotePeers[1].address",
        "192.0.2.400",
        "70000",
        "belongs in the key port",
        "only for the type tcp",
        "random",
        "two of them have the port",
    ];
    assert_mentions(&errors(text), &parts);
    assert_mentions(&errors("remotePeers: [{id: a, address: b}]"), &["localPeer", "vip_address"]);
    let unset_variables = "vip: 192.0.2.40\nlocalPeer: {id: a, address: h}\nremotePeers: [{id: , address: , port: 10000}]";
    assert_mentions(&errors(unset_variables), &["remotePeers[0].id", "remotePeers[0].address"]);
}

#[test]
fn ignored_keys_are_named_in_warnings() {
    let parsed =
        parse(&format!("{SINGLE}  type: http\n  backendPort: 1\n  colour: red\nsize: 3\n"));
    assert_eq!(parsed.load_balancers[0].frontend.protocol, Protocol::Tcp);
    assert_mentions(&parsed.warnings, &["served as tcp", "backendPort", "colour", "size"]);
}

#[test]
fn every_key_of_a_load_balancer_is_applied() {
    let keys = "  algorithm: round-robin\n  connectTimeout: 1s\n  retries: 5\n  idleTimeout: 1h\n  slowStart: 30s\n  drainTime: 2m\n  \
                proxyProtocol: v2\n  maxConnections: 7\n  maxConnectionsPerClient: 3\n  splice: false\n  \
                healthCheck: {type: https, port: 9, path: /x, expectStatus: any, interval: 3s, timeout: 4s, rise: 5, fall: 6}\n";
    let parsed = parse(&format!("{SINGLE}{keys}"));
    assert_eq!(parsed.warnings, [""; 0]);
    let (it, seconds) = (&parsed.load_balancers[0], Duration::from_secs);
    assert_eq!((it.algorithm, it.retries, it.splice), (Algorithm::RoundRobin, 5, false));
    assert_eq!((it.connect_timeout, it.slow_start), (seconds(1), seconds(30)));
    assert_eq!((it.idle_timeout, it.drain_time), (Some(seconds(3600)), Some(seconds(120))));
    assert_eq!(it.proxy_protocol, Some(ProxyProtocol::V2));
    assert_eq!((it.max_connections, it.max_connections_per_client), (7, Some(3)));
    let check = &it.health_check;
    assert_eq!((check.kind, check.port, check.path.as_str()), (CheckKind::Https, Some(9), "/x"));
    assert_eq!((check.interval, check.timeout), (seconds(3), seconds(4)));
    assert_eq!((check.rise, check.fall), (5, 6));
}

#[test]
fn own_entry_is_no_remote_peer_and_two_peers_warn() {
    let text = "vip: 192.0.2.40\nlocalPeer: {id: a, address: h1}\nremotePeers: [{id: a, address: h1}, {id: b, address: h2}]";
    let parsed = parse(text);
    assert_eq!(parsed.mode.standalone().unwrap().raft().unwrap().remote.len(), 1);
    assert_mentions(&parsed.warnings, &["witness"]);
}

#[test]
fn zero_means_unset_unless_it_turns_something_off() {
    let parsed = parse(&format!(
        "{SINGLE}port: 0\nleaseDuration: 0\nprometheusHTTPServer: ''\nkeepConnections: false\n"
    ));
    assert_eq!((parsed.http_address, parsed.planner.keep_connections), (None, false));
}

#[test]
fn single_node_alone_counts_only_for_start() {
    let is_standalone = |file_of_start| {
        let text = Ok("vip: 192.0.2.40\nsingleNode: true\n".to_owned());
        let config_file = Some(ConfigFile { path: "f.yaml".to_owned(), text });
        let host_name = "n1".to_owned();
        let env = Environment { config_file, file_of_start, host_name, ..Environment::default() };
        parse_config(&["--config-file=f.yaml".to_owned()], &env)
            .unwrap()
            .mode
            .standalone()
            .is_some()
    };
    assert!(is_standalone(true) && !is_standalone(false));
}

#[test]
fn start_takes_the_file_by_c_or_config() {
    for (given, expected, names_file) in [
        ("-c f.yaml", "--config-file f.yaml", true),
        ("--arp --config=f.yaml", "--arp --config-file=f.yaml", true),
        ("-c/f.yaml", "--config-file=/f.yaml", true),
        ("--config-file f.yaml", "--config-file f.yaml", false),
    ] {
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(start_arguments(&words(given)), (words(expected), names_file));
    }
}

#[test]
fn local_peer_in_a_cluster_manifest_is_ignored() {
    let local_peer = ("vip_localpeer", "n1:192.0.2.11:10000");
    let services = [local_peer, ("svc_enable", "true"), ("vip_arp", "true")];
    assert!(read(&[], &services).unwrap().mode.standalone().is_none());
    let alone = [local_peer, ("vip_address", "192.0.2.40"), ("vip_arp", "true")];
    assert!(
        read(&[], &alone).unwrap().mode.standalone().is_some(),
        "users of 0.2.0 still have such a file"
    );
    let variables =
        services.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let start = crate::config::Environment { variables, is_start: true, ..Default::default() };
    assert_mentions(&parse_config(&[], &start).unwrap_err().0, &["Services need a cluster"]);
}
