//! Each fault alone, on a node that is healthy otherwise.

use super::*;
use crate::dhcp::plan::{ClientSpec, DhcpPlan, WantedLease};
use crate::dhcp::record::{DhcpLeaseRecord, RecordedAddress};
use crate::dsr::report::Problem;
use crate::model::config::{Config, ControlPlaneAddress, ControlPlaneConfig};
use crate::model::host_network::NetworkEvent;
use crate::model::interface::{AddressOwner, HostAddress, Interface};
use crate::model::state::cluster::ClusterEvent;
use crate::planner::state::Event;
use crate::planner::state::tests::generators::start;
use crate::planner::tests::{config, endpoint, service};
use crate::status::{StatusContext, node_status};
use types::address::Family;
use types::kubernetes::{
    DsrRequest, Ingress, Node, NodeHealth, NodeName, ObjectKey, Protocol, ServicePort,
};
use types::labels::Labels;
use types::node_status::features::DsrStatus;
use types::state_machine::{StateMachine, Time};

mod routes;

const VIP: &str = "192.0.2.7";
const VIP6: &str = "2001:db8::7";

fn eth0() -> InterfaceName {
    InterfaceName("eth0".to_owned())
}

fn sender(node: &str) -> Sender {
    Sender { node: NodeName(node.to_owned()), instance: "svc".to_owned() }
}

fn mac(number: u8) -> MacAddress {
    MacAddress::new([2, 0, 0, 0, 0, number])
}

fn address(interface: &str, ip: &str, prefix_len: u8) -> Event {
    Event::Network(NetworkEvent::AddressUpdated(HostAddress {
        interface: InterfaceName(interface.to_owned()),
        ip: ip.parse().unwrap(),
        prefix_len,
        owner: AddressOwner::OtherProgram,
        is_temporary: false,
        is_permanent: false,
    }))
}

fn default_routes(families: &[Family]) -> Event {
    Event::Network(NetworkEvent::DefaultRoutesChanged(families.iter().copied().collect()))
}

fn node(name: &str, health: NodeHealth) -> Event {
    let name = NodeName(name.to_owned());
    Event::Cluster(ClusterEvent::NodeUpdated(Node {
        name,
        health,
        service_labels: BTreeMap::new(),
        exclusion: None,
        tunnel_addresses: Vec::new(),
        labels: Labels::default(),
        addresses: Vec::new(),
    }))
}

/// n1 and n2 of one cluster, with a Service whose addresses n2 has.
fn healthy() -> Facts {
    let web = service("web", &format!("{VIP},{VIP6}"));
    let sysctls = [
        ("ipv4/conf/all/arp_ignore", 0),
        ("ipv4/conf/eth0/arp_ignore", 0),
        ("ipv4/conf/all/rp_filter", 0),
        ("ipv4/conf/eth0/rp_filter", 1),
        ("ipv4/conf/eth0/forwarding", 1),
        ("ipv6/conf/all/forwarding", 1),
        ("ipv6/conf/eth0/disable_ipv6", 0),
    ];
    let vips: BTreeSet<Vip> = [VIP, VIP6].map(|vip| vip.parse().unwrap()).into();
    let segment = SegmentFacts {
        members: BTreeMap::from([(sender("n2"), BTreeSet::from([mac(2)]))]),
        answers: vips.iter().map(|vip| (vip.ip(), BTreeSet::from([mac(2)]))).collect(),
        probed: vips,
        ..SegmentFacts::default()
    };
    let facts = Facts {
        config: config(),
        setting_warnings: Vec::new(),
        sender: sender("n1"),
        hellos: true,
        hello_port: 2119,
        planner: Planner::new(config()),
        unread_lists: Vec::new(),
        has_unread_nodes: false,
        foreign_nodes: BTreeSet::new(),
        capabilities: Some(Capabilities { net_admin: true, net_raw: true }),
        sysctls: Sysctls(sysctls.map(|(name, value)| (name.to_owned(), value)).into()),
        missing_features: Some(Vec::new()),
        status: None,
        bgp_sessions: Vec::new(),
        process: ProcessState::Ready,
        api: Some(ApiFacts::default()),
        segments: BTreeMap::from([(eth0(), segment)]),
        programs: BTreeSet::new(),
        cloud: None,
    };
    let objects = [
        address("eth0", "192.0.2.1", 24),
        address("eth0", "2001:db8::1", 64),
        default_routes(&[Family::V4, Family::V6]),
        node("n1", NodeHealth::HEALTHY),
        node("n2", NodeHealth::HEALTHY),
        endpoint(&web),
        Event::Cluster(ClusterEvent::ServiceUpdated(web)),
    ];
    facts.after(start().into_iter().chain(objects))
}

impl Facts {
    fn after(mut self, events: impl IntoIterator<Item = Event>) -> Self {
        for event in events {
            self.planner.handle_input(Time::START, event);
        }
        self
    }

    fn with_sysctl(mut self, name: &str, value: i64) -> Self {
        self.sysctls.0.insert(name.to_owned(), value);
        self
    }

    fn api(&mut self) -> &mut ApiFacts {
        self.api.as_mut().unwrap()
    }

    fn segment(&mut self) -> &mut SegmentFacts {
        self.segments.get_mut(&eth0()).unwrap()
    }

    /// Everything that is not as it should be: level, check and message.
    fn problems(&self) -> Vec<(Level, &'static str, String)> {
        let findings = diagnose(self).into_iter().filter(|finding| finding.level != Level::Ok);
        let checked = findings.inspect(|finding| {
            assert!(!finding.effect.is_empty() && !finding.remedy.is_empty(), "{finding:?}");
        });
        checked.map(|finding| (finding.level, finding.check, finding.message)).collect()
    }

    /// The only problem; `parts` are in its message.
    #[track_caller]
    fn assert_only_problem(&self, level: Level, check: &str, parts: &[&str]) {
        let problems = self.problems();
        let [(found_level, found_check, message)] = problems.as_slice() else {
            panic!("{problems:#?}")
        };
        assert_eq!((*found_level, *found_check), (level, check), "{message}");
        parts.iter().for_each(|part| assert!(message.contains(part), "{part}: {message}"));
    }
}

#[test]
fn healthy_node_lists_checks_without_problems() {
    let facts = healthy();
    assert_eq!(facts.problems(), []);
    let checks: BTreeSet<_> = diagnose(&facts).into_iter().map(|finding| finding.check).collect();
    for check in ["interface", "owner", "hellos", "permissions", "forwarding", "nftables", "node"] {
        assert!(checks.contains(check), "{check} in {checks:?}");
    }
}

#[test]
fn unusable_interfaces_are_reported() {
    let interface = |carrier| Interface { name: eth0(), index: 2, mac: Some(mac(1)), carrier };
    let mut down =
        healthy().after([Event::Network(NetworkEvent::InterfaceUpdated(interface(false)))]);
    down.segments.clear();
    down.assert_only_problem(Level::Fails, "interface", &["eth0", "no carrier"]);
    let mut missing = healthy();
    missing.config =
        Config { services_interface: Some(InterfaceName("eth9".to_owned())), ..config() };
    missing.segments.clear();
    missing.assert_only_problem(Level::Fails, "interface", &["eth9 not found"]);
}

#[test]
fn address_needs_a_subnet_or_a_router() {
    let gone = |event| match event {
        Event::Network(NetworkEvent::AddressUpdated(address)) => {
            Event::Network(NetworkEvent::AddressRemoved(address))
        }
        event => event,
    };
    let no_ipv6 = healthy().after([gone(address("eth0", "2001:db8::1", 64))]);
    no_ipv6.assert_only_problem(Level::Fails, "subnet", &["eth0 has no IPv6 address"]);
    let elsewhere = [gone(address("eth0", "192.0.2.1", 24)), address("eth0", "198.51.100.1", 24)];
    let outside = healthy().after(elsewhere).after([address("eth1", "192.0.2.1", 24)]);
    outside.assert_only_problem(Level::Warning, "subnet", &["no subnet of eth0", VIP]);
    let findings = diagnose(&outside);
    assert!(
        findings.iter().any(|finding| finding.remedy.contains("eth1 has that subnet")),
        "{findings:#?}"
    );
}

#[test]
fn harmful_sysctls_are_reported() {
    for (name, value, level, check) in [
        ("ipv4/conf/all/arp_ignore", 2, Level::Fails, "arpIgnore"),
        ("ipv4/conf/eth0/arp_ignore", 8, Level::Fails, "arpIgnore"),
        ("ipv4/conf/eth0/forwarding", 0, Level::Fails, "forwarding"),
        ("ipv6/conf/all/forwarding", 0, Level::Fails, "forwarding"),
        ("ipv6/conf/eth0/disable_ipv6", 1, Level::Fails, "ipv6"),
    ] {
        healthy().with_sysctl(name, value).assert_only_problem(level, check, &[]);
    }
    // Strict filtering matters only where the default route uses another interface.
    let other_default = Event::Network(NetworkEvent::DefaultInterfaceChanged(Some(InterfaceName(
        "eth1".to_owned(),
    ))));
    let mut behind = healthy().after([other_default]);
    behind.config.services_interface = Some(eth0());
    behind.assert_only_problem(Level::Warning, "rpFilter", &["eth0"]);
    behind.with_sysctl("ipv4/conf/all/rp_filter", 2).assert_no_problem();
}

impl Facts {
    #[track_caller]
    fn assert_no_problem(&self) {
        assert_eq!(self.problems(), []);
    }

    /// The remedy of the only problem.
    #[track_caller]
    fn only_remedy(&self) -> String {
        assert_eq!(self.problems().len(), 1, "{:#?}", self.problems());
        diagnose(self).remove(0).remedy
    }
}

#[test]
fn kube_proxy_in_mode_ipvs_needs_strict_arp() {
    let name = InterfaceName("kube-ipvs0".to_owned());
    let ipvs = Interface { name, index: 9, mac: Some(mac(9)), carrier: false };
    let with_ipvs = || {
        healthy().after([
            Event::Network(NetworkEvent::InterfaceUpdated(ipvs.clone())),
            address("kube-ipvs0", VIP, 32),
        ])
    };
    with_ipvs().assert_only_problem(Level::Fails, "strictARP", &["arp_ignore is 0"]);
    let ignoring = || with_ipvs().with_sysctl("ipv4/conf/all/arp_ignore", 1);
    let announce = "ipv4/conf/all/arp_announce";
    ignoring().with_sysctl(announce, 0).assert_only_problem(
        Level::Warning,
        "strictARP",
        &["arp_announce"],
    );
    ignoring().with_sysctl(announce, 2).assert_no_problem();
}

#[test]
fn missing_capabilities_are_reported() {
    let status =
        |set: &str| Capabilities::parse(&format!("Name:\tx\nCapEff:\t{set}\nSeccomp:\t2\n"));
    assert_eq!(status("0000000000003000"), Some(Capabilities { net_admin: true, net_raw: true }));
    assert_eq!(status("0000000000001000"), Some(Capabilities { net_admin: true, net_raw: false }));
    assert_eq!(status("nonsense"), None);
    let mut facts = healthy();
    facts.capabilities = status("0");
    facts.assert_only_problem(Level::Fails, "capabilities", &["NET_ADMIN, NET_RAW"]);
}

#[test]
fn missing_kernel_feature_warns_only_without_substitute() {
    let lacking = |missing_features| Facts { missing_features, ..healthy() };
    lacking(Some(vec![KernelFeature::Fence])).assert_only_problem(
        Level::Warning,
        "nftables",
        &["nf_tables"],
    );
    lacking(Some(vec![KernelFeature::Duplication])).assert_only_problem(
        Level::Warning,
        "nftables",
        &["nft_dup_ipv4"],
    );
    lacking(None).assert_only_problem(Level::Warning, "nftables", &["in time"]);
    let without_egress = lacking(Some(vec![KernelFeature::EgressHook]));
    assert_eq!(without_egress.problems(), []);
    assert!(
        diagnose(&without_egress).iter().any(|finding| finding.message.contains("egress hook"))
    );
}

#[test]
fn vip_used_as_node_address_is_reported() {
    let mut facts = healthy();
    let annotation = "projectcalico.org/IPv6Address";
    facts.api().node_addresses.insert("2001:db8::1".parse().unwrap(), annotation.to_owned());
    assert_eq!(facts.problems(), []);
    facts.api().node_addresses.insert(VIP6.parse().unwrap(), annotation.to_owned());
    facts.assert_only_problem(Level::Fails, "nodeAddress", &[VIP6, annotation]);
}

fn interface(name: &str) -> Event {
    interface_with_mac(name, mac(9))
}

fn interface_with_mac(name: &str, mac: MacAddress) -> Event {
    let name = InterfaceName(name.to_owned());
    Event::Network(NetworkEvent::InterfaceUpdated(Interface {
        name,
        index: 9,
        mac: Some(mac),
        carrier: true,
    }))
}

/// Returns the checks that find a problem about other programs, after `events` on a node with a Service that has `address`.
fn checks_of_other_programs(address: &str, events: Vec<Event>) -> Vec<&'static str> {
    let mut other = service("other", address);
    other.uid = "01234567-89ab".to_owned();
    let facts = healthy()
        .after([endpoint(&other), Event::Cluster(ClusterEvent::ServiceUpdated(other))])
        .after(events);
    let plan = plan(facts.planner.state(), &facts.config);
    other_programs::findings(&facts, &plan).into_iter().map(|finding| finding.check).collect()
}

#[test]
fn dhcp_lease_with_tc_plugin_or_network_manager_is_reported() {
    assert_eq!(checks_of_other_programs("0.0.0.0", Vec::new()), [""; 0]);
    for name in ["cilium_host", "bpfin.cali"] {
        assert_eq!(checks_of_other_programs("0.0.0.0", vec![interface(name)]), ["networkPlugin"]);
        assert_eq!(checks_of_other_programs("10.0.0.8", vec![interface(name)]), [""; 0]);
    }
    let of_lease = types::dhcp::derived_mac("01234567-89ab");
    for name in ["vip-01234567", &crate::dhcp::services::spare_macvlan(of_lease)] {
        let managed = |mac| vec![interface_with_mac(name, mac), address(name, "fe80::1", 64)];
        assert_eq!(checks_of_other_programs("0.0.0.0", managed(of_lease)), ["networkManager"]);
        assert_eq!(checks_of_other_programs("0.0.0.0", managed(mac(9))), [""; 0]);
    }
}

#[test]
fn address_answered_by_foreign_host_is_reported() {
    let vip = VIP.parse().unwrap();
    let answered_by = |mac: MacAddress| {
        let mut facts = healthy();
        facts.segment().answers.insert(vip, BTreeSet::from([mac]));
        facts
    };
    answered_by(mac(7)).assert_only_problem(Level::Fails, "conflict", &[VIP, "02:00:00:00:00:07"]);
    let vrrp = MacAddress::new([0, 0, 0x5e, 0, 1, 51]);
    answered_by(vrrp).assert_only_problem(Level::Fails, "conflict", &["VRRP group 51"]);
    // A node of another cluster sends hellos, too, and is as foreign.
    let mut facts = answered_by(mac(8));
    facts.segment().members.insert(sender("other"), BTreeSet::from([mac(8)]));
    facts.assert_only_problem(Level::Fails, "conflict", &["other (02:00:00:00:00:08)"]);
    // Without hellos the hardware addresses of nodes are not known.
    let mut facts = answered_by(mac(7));
    facts.hellos = false;
    facts.assert_no_problem();
}

#[test]
fn unknown_mac_beside_the_owners_may_be_its_second_interface() {
    let names_second_interface = |vip: &str, macs: &[u8], hellos: bool| {
        let mut facts = healthy().after([node("n3", NodeHealth::HEALTHY)]);
        facts.hellos = hellos;
        facts.segment().members.insert(sender("n3"), BTreeSet::from([mac(3)]));
        facts
            .segment()
            .answers
            .insert(vip.parse().unwrap(), macs.iter().copied().map(mac).collect());
        // It may as well be another host, so the check fails either way.
        facts.assert_only_problem(Level::Fails, "conflict", &[vip]);
        let remedy = facts.only_remedy();
        assert!(remedy.contains("remove the addresses"), "{remedy}");
        remedy.contains("second interface") && remedy.contains("arp_ignore=1")
    };
    assert!(names_second_interface(VIP, &[2, 7], true));
    assert!(names_second_interface(VIP, &[7, 8], false));
    assert!(!names_second_interface(VIP, &[7], true), "the owner does not answer");
    assert!(!names_second_interface(VIP, &[7, 8], true), "the owner does not answer");
    assert!(!names_second_interface(VIP, &[2, 3], true), "two nodes answer");
    assert!(!names_second_interface(VIP6, &[2, 7], true), "arp_ignore has no effect on NDP");
}

#[test]
fn address_answered_by_several_nodes_or_none_is_reported() {
    let vip = VIP.parse().unwrap();
    let mut facts = healthy();
    facts.segment().members.insert(sender("n2"), BTreeSet::from([mac(2), mac(3)]));
    facts.segment().answers.insert(vip, BTreeSet::from([mac(2), mac(3)]));
    // Two cards of one node.
    facts.assert_no_problem();
    let mut facts = healthy().after([node("n3", NodeHealth::HEALTHY)]);
    facts.segment().members.insert(sender("n3"), BTreeSet::from([mac(3)]));
    facts.segment().answers.insert(vip, BTreeSet::from([mac(2), mac(3)]));
    facts.assert_only_problem(
        Level::Fails,
        "conflict",
        &["n2 (02:00:00:00:00:02) and n3 (02:00:00:00:00:03)"],
    );
    let mut facts = healthy();
    facts.segment().answers.remove(&vip);
    facts.assert_only_problem(Level::Fails, "owner", &["no host answers", VIP]);
    // This node has it: its own kernel does not answer its own question.
    let Event::Network(NetworkEvent::AddressUpdated(ours)) = address("eth0", VIP, 32) else {
        panic!("not an address")
    };
    let ours = Event::Network(NetworkEvent::AddressUpdated(HostAddress {
        owner: AddressOwner::ThisProgram,
        ..ours
    }));
    facts.after([ours]).assert_no_problem();
    let new = healthy().after([address("eth0", VIP, 32)]);
    new.assert_only_problem(Level::Warning, "service", &[VIP, "another program"]);
    let mut web = service("web", &format!("{VIP},{VIP6}"));
    web.ingress = vec![Ingress { ip: vip, is_vip: true, ports: web.ports.clone() }];
    let left = new.after([Event::Cluster(ClusterEvent::ServiceUpdated(web))]);
    let checks: Vec<_> = left.problems().into_iter().map(|(_, check, _)| check).collect();
    assert_eq!(checks, ["address", "conflict"], "this host and n2 answer");
}

#[test]
fn unanswered_address_is_accepted_before_first_start() {
    let mut facts = healthy();
    facts.process = ProcessState::NotRunning;
    facts.segment().members.clear();
    facts.segment().answers.clear();
    let checks: Vec<_> =
        facts.problems().into_iter().map(|(level, check, _)| (level, check)).collect();
    assert_eq!(checks, [(Level::Warning, "process"), (Level::Warning, "hellos")]);
}

#[test]
fn missing_or_rejected_hellos_are_reported() {
    let mut facts = healthy();
    let segment = facts.segment();
    (segment.members, segment.answers) = (BTreeMap::new(), BTreeMap::new());
    segment.probed.clear();
    facts.assert_only_problem(Level::Warning, "hellos", &["no hello of another node", "n2"]);
    facts.hello_port = 3000;
    let findings = diagnose(&facts);
    assert!(findings.iter().any(|finding| finding.remedy.contains("port 3000")), "{findings:?}");
    let mut facts = healthy();
    facts.segment().refused.insert(mac(5), "bad signature".to_owned());
    facts.assert_only_problem(Level::Fails, "hellos", &["02:00:00:00:00:05", "bad signature"]);
    let mut facts = healthy();
    facts.segment().members.insert(sender("n1"), BTreeSet::from([mac(6)]));
    facts.assert_only_problem(Level::Fails, "nodeName", &["02:00:00:00:00:06", "n1/svc"]);
}

#[test]
fn cluster_and_rbac_problems_are_reported() {
    let mut facts = healthy();
    facts.api().error = Some("connection refused".to_owned());
    facts.assert_only_problem(Level::Fails, "apiServer", &["connection refused"]);
    let permission = |resource: &str| Permission {
        name: None,
        group: String::new(),
        resource: resource.to_owned(),
        verb: "patch".to_owned(),
        namespace: None,
    };
    let mut facts = healthy();
    facts.api().denied = BTreeSet::from([permission("events")]);
    facts.assert_only_problem(Level::Warning, "permissions", &["patch events"]);
    facts.api().denied.insert(permission("services/status"));
    facts.assert_only_problem(Level::Fails, "permissions", &["patch services/status"]);
    let mut facts = healthy();
    facts.config.node = NodeName("typo".to_owned());
    facts.sender = sender("typo");
    facts.assert_only_problem(Level::Fails, "node", &["no Node typo"]);
    let mut cordoned = healthy().after([node("n1", NodeHealth::EXCLUDED)]);
    cordoned.api().is_cordoned = true;
    cordoned.assert_only_problem(Level::Warning, "node", &["cordoned"]);
    let waiting =
        healthy().after([Event::Cluster(ClusterEvent::ServiceUpdated(service("db", "192.0.2.9")))]);
    waiting.assert_only_problem(Level::Warning, "service", &["shop/db", "no endpoints"]);
}

#[test]
fn other_processes_and_programs_are_reported() {
    for (process, part) in [
        (
            ProcessState::NotReady("no default route\nand more".to_owned()),
            "no default route; and more",
        ),
        (ProcessState::Silent("no response".to_owned()), "does not answer"),
        (
            ProcessState::Other("another program".to_owned(), "127.0.0.1:2112".parse().unwrap()),
            "another program answers at the metrics address 127.0.0.1:2112",
        ),
    ] {
        let facts = Facts { process, ..healthy() };
        facts.assert_only_problem(Level::Fails, "process", &[part]);
    }
    let programs = BTreeSet::from(["keepalived".to_owned()]);
    Facts { programs, ..healthy() }.assert_only_problem(
        Level::Warning,
        "otherProgram",
        &["keepalived"],
    );
    let mut facts = healthy();
    facts.api().has_metallb = true;
    facts.assert_only_problem(Level::Warning, "otherProgram", &["MetalLB"]);
    facts.config.class.accept_unset = false;
    let found = facts.problems();
    assert!(!found.iter().any(|(_, check, _)| *check == "otherProgram"), "{found:?}");
}

#[test]
fn cloud_problems_are_named_with_their_addresses() {
    let with = |cloud| Facts { cloud: Some(cloud), ..healthy() };
    let seen = |result| CloudFacts {
        addresses: [(VIP.parse().unwrap(), result)].into(),
        ..CloudFacts::default()
    };
    assert_eq!(with(seen(Ok(Observation::Assigned))).problems(), []);
    with(seen(Err("no item".to_owned()))).assert_only_problem(
        Level::Fails,
        "cloud",
        &[VIP, "no item"],
    );
    let elsewhere = seen(Ok(Observation::Impossible("ams".to_owned())));
    with(elsewhere).assert_only_problem(Level::Warning, "cloud", &[VIP, "ams"]);
    let rejected = CloudFacts { error: Some("status 401".to_owned()), ..CloudFacts::default() };
    with(rejected).assert_only_problem(Level::Fails, "cloud", &["status 401"]);
}

#[test]
fn missing_hellos_are_no_problem_in_a_cloud_and_turning_them_off_is() {
    let mut facts = Facts { cloud: Some(CloudFacts::default()), ..healthy() };
    (facts.config.arp, facts.config.routed_by_cloud) = (false, true);
    facts.segment().members.clear();
    assert_eq!(facts.problems(), []);
    facts.hellos = false;
    facts.assert_only_problem(Level::Warning, "cloud", &["helloInterval is 0"]);
}

#[test]
fn failed_look_has_the_remedy_of_its_status_and_an_unasked_cloud_is_not_called_fine() {
    let only_finding = |cloud| {
        let mut findings = diagnose(&Facts { cloud: Some(cloud), ..healthy() });
        findings.retain(|finding| finding.check == "cloud");
        assert_eq!(findings.len(), 1, "{findings:?}");
        findings.remove(0)
    };
    for (status, remedy) in [(401, "API key"), (403, "API key"), (503, "try again")] {
        let failed_look = Some(Failure { status: Some(status), ..Failure::from(String::new()) });
        let finding = only_finding(CloudFacts { failed_look, ..CloudFacts::default() });
        assert!(finding.level == Level::Fails && finding.remedy.contains(remedy), "{finding:?}");
    }
    assert!(only_finding(CloudFacts::default()).message.contains("not checked"));
}

#[test]
fn udp_service_with_dsr_is_warned_about() {
    for (protocol, request, is_warned) in [
        (Protocol::Udp, DsrRequest::On, true),
        (Protocol::Udp, DsrRequest::Off, false),
        (Protocol::Tcp, DsrRequest::On, false),
    ] {
        let mut web = service("web", VIP);
        web.ports = [ServicePort { protocol, port: 5060 }].into();
        web.options.dsr.request = request;
        let mut facts = healthy().after([Event::Cluster(ClusterEvent::ServiceUpdated(web))]);
        facts.config.arp = true;
        facts.config.hellos = true;
        facts.config.keep_connections = true;
        let findings = dsr::findings(&facts);
        let names_udp = findings.iter().any(|finding| finding.message.contains("UDP ports of"));
        assert_eq!(names_udp, is_warned, "{findings:?}");
    }
}

#[test]
fn bfd_that_is_down_is_a_warning() {
    let session = |is_up| BgpSessionFacts {
        peer: "192.0.2.254".to_owned(),
        is_bfd_up: Some(is_up),
        ..BgpSessionFacts::default()
    };
    let with = |is_up| Facts { bgp_sessions: vec![session(is_up)], ..healthy() };
    with(false).assert_only_problem(Level::Warning, "bfd", &["192.0.2.254 is down"]);
    assert_eq!(with(true).problems(), []);
    assert!(diagnose(&with(true)).iter().any(|finding| finding.check == "bfd"));
}

#[test]
fn label_that_excludes_from_load_balancers_is_no_problem() {
    healthy().after([node("n1", NodeHealth::EXCLUDED)]).assert_no_problem();
}

fn node_at(name: &str, ip: &str, labels: &[(&str, &str)]) -> Event {
    Event::Cluster(ClusterEvent::NodeUpdated(Node {
        name: NodeName(name.to_owned()),
        health: NodeHealth::HEALTHY,
        service_labels: BTreeMap::new(),
        exclusion: None,
        tunnel_addresses: Vec::new(),
        labels: Labels::new(labels.iter().copied()),
        addresses: vec![ip.parse().unwrap()],
    }))
}

fn pool(fields: &str) -> Event {
    let text = format!("{{addresses: [{VIP}/32, '{VIP6}/128'], {fields}}}");
    Event::Cluster(ClusterEvent::PoolsChanged(Some([("pool-lan".to_owned(), text)].into())))
}

/// Returns `facts` with nobody else on the segment.
fn alone(mut facts: Facts) -> Facts {
    *facts.segment() = SegmentFacts::default();
    facts
}

#[test]
fn hellos_are_not_expected_from_another_subnet() {
    let with_n2_at =
        |ip| alone(healthy().after([node_at("n1", "192.0.2.1", &[]), node_at("n2", ip, &[])]));
    with_n2_at("198.51.100.2").assert_no_problem();
    with_n2_at("192.0.2.2").assert_only_problem(Level::Warning, "hellos", &["n2"]);
}

#[test]
fn hellos_are_expected_only_from_candidates_of_the_same_addresses() {
    let with_n2_in = |rack| {
        alone(healthy().after([
            node_at("n1", "192.0.2.1", &[("rack", "a")]),
            node_at("n2", "192.0.2.2", &[("rack", rack)]),
            pool("nodes: [rack=a]"),
        ]))
    };
    with_n2_in("b").assert_no_problem();
    with_n2_in("a").assert_only_problem(Level::Warning, "hellos", &["n2"]);
}

#[test]
fn control_plane_expects_no_hellos_from_workers() {
    let role = [("node-role.kubernetes.io/control-plane", "")];
    let with_n2 = |labels: &[_]| {
        let nodes = [node_at("n1", "192.0.2.1", &role), node_at("n2", "192.0.2.2", labels)];
        let mut facts = alone(healthy().after(nodes));
        let vip: Vip = "192.0.2.75".parse().unwrap();
        facts.config.control_plane = Some(ControlPlaneConfig {
            interface: Some(eth0()),
            addresses: vec![ControlPlaneAddress::Vip(vip)],
            port: 6443,
            lease: ObjectKey::new("kube-system", "plndr-cp-lock"),
            lease_annotations: BTreeMap::new(),
            leader_election: true,
            peer_vips: Vec::new(),
        });
        facts.after([Event::ControlPlaneAddressesResolved([vip].into())])
    };
    with_n2(&[]).assert_no_problem();
    with_n2(&role).assert_only_problem(Level::Warning, "hellos", &["n2"]);
}

#[test]
fn node_needs_nothing_for_addresses_of_other_nodes() {
    let with_n1_in = |rack| {
        healthy().with_sysctl("ipv6/conf/eth0/disable_ipv6", 1).after([
            node_at("n1", "192.0.2.1", &[("rack", rack)]),
            node_at("n2", "192.0.2.2", &[("rack", "a")]),
            pool("nodes: [rack=a]"),
        ])
    };
    with_n1_in("b").assert_no_problem();
    with_n1_in("a").assert_only_problem(Level::Fails, "ipv6", &["eth0"]);
}

#[test]
fn strict_rp_filter_is_no_problem_behind_the_gateway_of_a_pool() {
    let eth1 = InterfaceName("eth1".to_owned());
    let other_default = Event::Network(NetworkEvent::DefaultInterfaceChanged(Some(eth1)));
    let mut facts = healthy().after([other_default, pool("gateway: 192.0.2.254/24")]);
    facts.config.services_interface = Some(eth0());
    facts.assert_no_problem();
}

#[test]
fn mac_address_of_a_dhcp_lease_is_foreign_only_for_other_addresses() {
    let leased: Vip = "192.0.2.120".parse().unwrap();
    let spec = ClientSpec::new("uid", "vip-01234567".to_owned(), [Family::V4].into());
    let of_lease = spec.mac;
    let mut record = DhcpLeaseRecord::empty(&spec);
    record.addresses.insert(Family::V4, Box::new(RecordedAddress::ended(leased)));
    let lease = WantedLease {
        spec: ClientSpec { record: Some(record.into()), ..spec }.into(),
        parent: Err(String::new()),
        is_holder: false,
        announced: Vec::new(),
    };
    let db = service("db", "192.0.2.120");
    let mut facts =
        healthy().after([endpoint(&db), Event::Cluster(ClusterEvent::ServiceUpdated(db))]);
    let mut plan = plan(facts.planner.state(), &facts.config);
    plan.features.dhcp =
        DhcpPlan { leases: [(of_lease, lease)].into(), ..DhcpPlan::default() }.into();
    facts.segment().probed.insert(leased);
    let mut conflicts_after = |ip: IpAddr, macs: &[MacAddress]| {
        facts.segment().answers.insert(ip, macs.iter().copied().collect());
        let findings = segment::findings(&facts, &plan, &[]);
        findings.iter().filter(|finding| finding.check == "conflict").count()
    };
    assert_eq!(conflicts_after(leased.ip(), &[of_lease]), 0);
    assert_eq!(conflicts_after(leased.ip(), &[of_lease, mac(2)]), 0);
    assert_eq!(conflicts_after(VIP.parse().unwrap(), &[of_lease]), 1);
    assert_eq!(conflicts_after(leased.ip(), &[of_lease, mac(7)]), 2);
}

#[test]
fn excluded_node_without_a_share_of_dsr_is_no_problem() {
    let with = |problem: Problem| {
        let mut status =
            node_status(&sender("n1"), Time::START, &BTreeMap::new(), StatusContext::default());
        status.dsr.push(DsrStatus {
            service: "shop/web".to_owned(),
            address: VIP.parse().unwrap(),
            shares: Vec::new(),
            problems: vec![problem.to_string()],
        });
        status.add_problems([problem.describe().about(&"shop/web")]);
        Facts { status: Some(status), ..healthy() }
    };
    with(Problem::Excluded("n2".to_owned())).assert_no_problem();
    with(Problem::NodeNotReady("n2".to_owned())).assert_only_problem(
        Level::Warning,
        "dsr",
        &["n2"],
    );
}

#[test]
fn in_a_large_cluster_an_unread_node_is_foreign_only_if_it_was_looked_up() {
    let mut facts = Facts { has_unread_nodes: true, ..healthy() };
    facts.segment().answers.insert(VIP.parse().unwrap(), BTreeSet::from([mac(8)]));
    facts.segment().members.insert(sender("n999"), BTreeSet::from([mac(8)]));
    facts.assert_no_problem();
    facts.foreign_nodes.insert(NodeName("n999".to_owned()));
    facts.assert_only_problem(Level::Fails, "conflict", &["n999 (02:00:00:00:00:08)"]);
}

#[test]
fn in_a_large_cluster_the_running_process_says_which_services_are_refused() {
    let services = serde_json::json!([
        {"service": "shop/web", "announced": false, "cause": "addressTaken", "why": "it is of the Node n999"},
        {"service": "shop/other", "announced": false, "cause": "class", "why": "it has another class"},
    ]);
    let facts = with_status(serde_json::json!({"services": services}));
    let facts = Facts { has_unread_nodes: true, ..facts };
    facts.assert_only_problem(Level::Warning, "service", &["shop/web (it is of the Node n999)"]);
}

fn with_status(fields: serde_json::Value) -> Facts {
    let mut status = serde_json::json!({"node": "n1", "instance": "svc", "interfaces": [], "groups": [], "members": [], "notes": []});
    status
        .as_object_mut()
        .unwrap()
        .extend(serde_json::from_value::<BTreeMap<_, _>>(fields).unwrap());
    Facts { status: serde_json::from_value(status).unwrap(), ..healthy() }
}

#[test]
fn setting_for_controllers_without_effect_is_a_warning() {
    let problem = serde_json::json!({"kind": "lostBackends", "cause": "Cilium takes the packets", "remedy": "give it retries"});
    for (off, cause) in [(None, "Cilium takes the packets"), (Some("no proxy"), "no proxy")] {
        let facts = with_status(
            serde_json::json!({"lostNodes": {"off": off, "redirects": {}}, "problems": [problem]}),
        );
        facts.assert_only_problem(Level::Warning, "lostBackends", &[cause]);
    }
}

#[test]
fn finding_depends_on_the_kind_of_a_problem_and_not_on_its_words() {
    for (kind, level, check) in
        [("cloudAssignment", Level::Fails, "cloud"), ("ofLaterVersion", Level::Warning, "process")]
    {
        let problem =
            serde_json::json!({"kind": kind, "cause": "other words", "remedy": "mend it"});
        let facts =
            with_status(serde_json::json!({"problems": [problem], "notes": ["BGP peer tor: up"]}));
        facts.assert_only_problem(level, check, &["other words"]);
    }
}

#[test]
fn refused_address_has_its_own_remedy() {
    let mistaken = service("mistaken", "192.0.2.255");
    let events = [endpoint(&mistaken), Event::Cluster(ClusterEvent::ServiceUpdated(mistaken))];
    let facts = healthy().after(events);
    facts.assert_only_problem(Level::Warning, "service", &["the broadcast address"]);
    assert_eq!(diagnose(&facts)[0].remedy, "keep it out of the pools, and use another address");
}

#[test]
fn fault_of_an_address_has_that_address_as_a_value() {
    let vip: IpAddr = VIP.parse().unwrap();
    for (answers, check) in
        [(vec![], "owner"), (vec![mac(9)], "conflict"), (vec![mac(2), mac(9)], "conflict")]
    {
        let mut facts = healthy();
        facts.segment().answers.insert(vip, answers.into_iter().collect());
        let worst = diagnose(&facts).remove(0);
        assert_eq!((worst.check, worst.addresses), (check, vec![vip]));
    }
}
