//! The text output, and the rights that are asked for.

use super::kubernetes::needed_permissions;
use super::*;
use crate::config::parse_config;
use announcer_core::doctor::{ApiFacts, Capabilities, ProcessState, Sysctls};
use announcer_core::model::config::{Config, ControlPlaneAddress, ControlPlaneConfig};
use announcer_core::model::hello::Sender;
use announcer_core::model::host_network::NetworkEvent;
use announcer_core::model::interface::{AddressOwner, HostAddress, Interface};
use announcer_core::planner::Planner;
use announcer_core::planner::state::Event;
use std::collections::BTreeSet;
use types::address::{MacAddress, Vip};
use types::kubernetes::{NodeName, ObjectKey};
use types::state_machine::{StateMachine, Time};

/// A control plane whose address another host has.
fn facts() -> Facts {
    let (node, vip): (_, Vip) = (NodeName("n1".to_owned()), "192.0.2.75".parse().unwrap());
    let eth0 = InterfaceName("eth0".to_owned());
    let control_plane = ControlPlaneConfig {
        interface: Some(eth0.clone()),
        addresses: vec![ControlPlaneAddress::Vip(vip)],
        port: 6443,
        lease: ObjectKey::new("kube-system", "plndr-cp-lock"),
        lease_annotations: BTreeMap::new(),
        leader_election: true,
        peer_vips: Vec::new(),
    };
    let config =
        Config { services: false, control_plane: Some(control_plane), ..Config::new(node.clone()) };
    let mut planner = Planner::new(config.clone());
    for event in [
        Event::Network(NetworkEvent::InterfaceUpdated(Interface {
            name: eth0.clone(),
            index: 2,
            mac: Some(MacAddress::new([2, 0, 0, 0, 0, 1])),
            carrier: true,
        })),
        Event::Network(NetworkEvent::AddressUpdated(HostAddress {
            interface: eth0.clone(),
            ip: "192.0.2.11".parse().unwrap(),
            prefix_len: 24,
            owner: AddressOwner::OtherProgram,
            is_temporary: false,
            is_permanent: false,
        })),
        Event::Network(NetworkEvent::DefaultInterfaceChanged(Some(eth0.clone()))),
        Event::Network(NetworkEvent::InterfacesSynced),
        Event::ControlPlaneAddressesResolved([vip].into()),
    ] {
        planner.handle_input(Time::START, event);
    }
    let other = MacAddress::new([0x52, 0x54, 0, 0x12, 0x34, 0x56]);
    let segment = SegmentFacts {
        probed: [vip].into(),
        answers: BTreeMap::from([(vip.ip(), BTreeSet::from([other]))]),
        ..SegmentFacts::default()
    };
    Facts {
        cloud: None,
        config,
        setting_warnings: Vec::new(),
        sender: Sender { node, instance: "cp".to_owned() },
        hellos: true,
        hello_port: 2119,
        planner,
        unread_lists: Vec::new(),
        has_unread_nodes: false,
        foreign_nodes: BTreeSet::new(),
        capabilities: Some(Capabilities { net_admin: true, net_raw: true }),
        sysctls: Sysctls([("ipv4/conf/eth0/arp_ignore".to_owned(), 0)].into()),
        missing_features: Some(Vec::new()),
        status: None,
        bgp_sessions: Vec::new(),
        process: ProcessState::NotRunning,
        api: Some(ApiFacts::default()),
        segments: BTreeMap::from([(eth0, segment)]),
        programs: BTreeSet::new(),
    }
}

#[test]
fn documented_output_is_current() {
    let printed = render(&diagnose(&facts()));
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/cli.md");
    let page = std::fs::read_to_string(page).unwrap();
    let line = |line: &str| if line.is_empty() { "\n".to_owned() } else { format!("    {line}\n") };
    let shown: String = printed.lines().map(line).collect();
    assert!(page.contains(&shown), "docs/reference/cli.md shows something else than\n{shown}");
}

fn permissions(flags: &[&str], variables: &[(&str, &str)]) -> Vec<String> {
    let flags: Vec<_> = flags.iter().map(ToString::to_string).collect();
    let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    let env = Environment {
        host_name: "n1".to_owned(),
        variables: variables.collect(),
        ..Environment::default()
    };
    let config = parse_config(&flags, &env).unwrap();
    needed_permissions(&config).iter().map(ToString::to_string).collect()
}

#[test]
fn checked_permissions_match_printed_rbac_rules() {
    let services = permissions(&["--services"], &[]);
    for expected in [
        "list services",
        "patch services/status",
        "watch endpointslices",
        "watch nodes",
        "create events",
        "update leases in kube-system",
    ] {
        assert!(
            services.iter().any(|permission| permission == expected),
            "{expected} in {services:?}"
        );
    }
    let control_plane = permissions(&["--controlplane", "--address=192.0.2.75"], &[]);
    assert!(
        !control_plane.iter().any(|permission| permission.contains("services")),
        "{control_plane:?}"
    );
    let of_one_namespace = permissions(&["--services"], &[("svc_namespace", "shop")]);
    assert!(of_one_namespace.contains(&"list services in shop".to_owned()), "{of_one_namespace:?}");
}

#[test]
fn doctor_accepts_daemon_options_and_its_own() {
    let env = Environment { host_name: "n1".to_owned(), ..Environment::default() };
    let parse =
        |words: &[&str]| parse(&words.iter().map(ToString::to_string).collect::<Vec<_>>(), &env);
    let Arguments { config, output, strict, .. } =
        parse(&["--services", "--strict", "-o", "json", "--interface=eth1"]);
    assert_eq!((output, strict), (OutputFormat::Json, true));
    assert_eq!(config.unwrap().planner.services_interface, Some(InterfaceName("eth1".to_owned())));
    let errors =
        parse(&["--services", "--nope", "--helloKeyFile=/nowhere/key"]).config.err().unwrap();
    assert_eq!(errors.0.len(), 2, "{errors}");
}
