//! The thread that keeps what is owned, told how traffic is to be treated: ports are shut before an address is there and
//! until it is gone, and connections are forgotten when it is taken.

mod address_order;

use crate::kernel::arp_replies::{OURS, PEER_MAC, Questions, VIPS, nft};
use crate::kernel::fence::{ENDLESS, NONE, all};
use announcer::fence::PreviousFences;
use announcer::heartbeat::Heartbeat;
use announcer::net::link_monitor::LinkMonitorMetrics;
use announcer::port_filter::report::PortFilterReport;
use announcer::vip::manager::{
    self, LatestPortRules, VipManagerConfig, VipManagerInputs, VipManagerOutputs, VipMetrics,
};
use announcer_core::fence::scope::Layer2Plan;
use announcer_core::fence::table::HelloMatch;
use announcer_core::model::arp_budget::ArpBudget;
use announcer_core::model::config::ArpInterval;
use announcer_core::model::hello::{Epoch, GroupId, GroupName};
use announcer_core::model::interface::{InterfaceName, InterfaceVip};
use announcer_core::model::interface_input::InstalledByInterface;
use announcer_core::model::traffic_rules::{OpenPorts, TrafficRules};
use announcer_core::model::vip_groups::{
    OwnedGroup, Ownership, OwnershipByInterface, ShutdownProgress, TakeoverReason,
};
use announcer_core::wire::arp::ArpMessage;
use prometheus_client::registry::Registry;
use shared::clock::Clock;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use tests::netns::{Capture, Segment, WAIT_TIMEOUT, eventually};
use tokio::sync::{oneshot, watch};
use types::address::{MacAddress, Vip};
use types::kubernetes::{Protocol, ServicePort};
use types::state_machine::Time;

const TABLE: &str = "table inet kube-vip.ports.";

/// The thread in a node's namespace, and what it is told.
struct Fixture {
    ownership_tx: watch::Sender<Arc<OwnershipByInterface>>,
    routed_vips_tx: watch::Sender<Arc<BTreeSet<InterfaceVip>>>,
    port_rules_tx: watch::Sender<LatestPortRules>,
    control_plane_tx: watch::Sender<Option<BTreeSet<IpAddr>>>,
    shutdown_tx: watch::Sender<bool>,
    installed_rx: watch::Receiver<Arc<InstalledByInterface>>,
    port_filter_rx: watch::Receiver<PortFilterReport>,
    ended_rx: oneshot::Receiver<anyhow::Result<()>>,
    registry: Registry,
    segment: Segment,
}

impl Fixture {
    fn start(segment: Segment) -> Self {
        Self::start_with_settings(segment, |_| {})
    }

    fn start_with(
        segment: Segment,
        own_hello: Option<HelloMatch>,
        fence_timeout: Duration,
    ) -> Self {
        Self::start_with_settings(segment, |settings| {
            settings.own_hello = own_hello;
            settings.fence_time_rx = watch::channel(fence_timeout).1;
        })
    }

    fn start_with_settings(segment: Segment, change: impl FnOnce(&mut VipManagerConfig)) -> Self {
        // One beat is enough for a test.
        let election_heartbeat = Heartbeat::new(Clock::start(), Duration::from_secs(600));
        eventually("the clock has moved on", || {
            election_heartbeat.beat();
            election_heartbeat.is_fresh().then_some(())
        });
        let previous = previous_fences(&segment);
        let mut settings = VipManagerConfig {
            instance: "svc".to_owned(),
            arp: true,
            loopback_is_global: false,
            own_hello: None,
            dsr_port: 2120,
            tables_wait: manager::TABLES_WAIT,
            lease_duration: Duration::from_secs(600),
            fence_time_rx: watch::channel(Duration::from_millis(500)).1,
            previous,
            announce_interval: Some(ArpInterval {
                duration: Duration::from_secs(3),
                is_configured: false,
            }),
            arp_budget: ArpBudget::default(),
            heartbeat: Heartbeat::new(Clock::start(), Duration::from_secs(600)),
            election_heartbeat,
        };
        change(&mut settings);
        let mut registry = Registry::default();
        let links = LinkMonitorMetrics::register(&mut registry);
        let metrics = VipMetrics::register(&mut registry, links);
        let (ownership_tx, ownership_rx) = watch::channel(Arc::default());
        let (routed_vips_tx, routed_vips_rx) = watch::channel(Arc::default());
        let (port_rules_tx, port_rules_rx) = watch::channel(None);
        let (control_plane_tx, control_plane_rx) = watch::channel(None);
        let (shutdown_tx, shutdown_rx) = watch::channel(false);
        let (installed_tx, installed_rx) = watch::channel(Arc::default());
        let inputs = VipManagerInputs {
            still_routed_rx: watch::Sender::default().subscribe(),
            ownership_rx,
            routed_vips_rx,
            layer2_rx: watch::channel(Layer2Plan::default()).1,
            port_rules_rx,
            inherited_rx: watch::channel(Default::default()).1,
            control_plane_rx,
            forwarding: None,
            shutdown_rx,
        };
        let network_tx = watch::Sender::new(Arc::default());
        let (port_filter_tx, port_filter_rx) = watch::channel(PortFilterReport::default());
        let outputs = VipManagerOutputs { installed_tx, network_tx, port_filter_tx };
        let started = segment
            .node
            .start(move || async move { manager::start(settings, metrics, inputs, outputs) })
            .finish();
        let ended_rx = started.unwrap();
        Self {
            ownership_tx,
            routed_vips_tx,
            port_rules_tx,
            control_plane_tx,
            shutdown_tx,
            installed_rx,
            port_filter_rx,
            ended_rx,
            registry,
            segment,
        }
    }

    fn own(&self, vips: &[&str]) {
        self.own_in(vips, Ownership { settled: true, ..Ownership::default() });
    }

    /// Owns these addresses, and everything else is as in `state`.
    fn own_in(&self, vips: &[&str], state: Ownership) {
        let name = GroupName("lease:kube-system/plndr-svcs-lock".to_owned());
        let owned = OwnedGroup {
            name: name.clone(),
            epoch: Epoch(1),
            since: Time::at(Duration::ZERO),
            reason: TakeoverReason::Unowned,
            vips: vips.iter().map(|text| vip(text)).collect(),
            announce_generation: 0,
            owner_lost_at: None,
        };
        let claims = BTreeMap::from([(GroupId::from(&name), owned)]);
        let here = Ownership { groups: claims, ..state };
        let link = InterfaceName("eth0".to_owned());
        self.ownership_tx.send_replace(Arc::new(BTreeMap::from([(link, here)])));
    }

    fn set_port_rules(&self, traffic: TrafficRules) {
        self.port_rules_tx.send_replace(Some(Arc::new(traffic)));
    }

    /// Waits until exactly these addresses are placed.
    fn until_installed(&mut self, vips: &[&str]) {
        let vips: BTreeSet<Vip> = vips.iter().map(|text| vip(text)).collect();
        eventually("addresses are placed", || {
            let placed = self.installed_rx.borrow_and_update();
            (placed.values().flat_map(|group| &group.vips).copied().collect::<BTreeSet<_>>()
                == vips)
                .then_some(())
        });
    }

    /// Waits until `nft` shows this in the guard's table.
    fn until_listed(&self, texts: &[&str]) {
        eventually("the guard is as it is to be", || {
            let all = nft(&self.segment.node, "list ruleset");
            texts.iter().all(|text| all.contains(text)).then_some(())
        });
    }

    fn port_filters(&self) -> String {
        nft(&self.segment.node, "list ruleset")
    }

    /// Its senders go: it ends as if it had been killed, and takes nothing with it.
    fn crash(self) -> Segment {
        let Self {
            segment,
            ended_rx,
            ownership_tx,
            routed_vips_tx,
            port_rules_tx,
            shutdown_tx,
            installed_rx,
            ..
        } = self;
        drop((ownership_tx, routed_vips_tx, port_rules_tx, shutdown_tx, installed_rx));
        let _ = ended_rx.blocking_recv();
        segment
    }

    fn leave(self) -> Segment {
        self.shutdown_tx.send_replace(true);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let ended = async { tokio::time::timeout(WAIT_TIMEOUT, self.ended_rx).await };
        runtime.block_on(ended).expect("it ends").expect("in order").unwrap();
        self.segment
    }
}

/// What the next process finds.
fn previous_fences(segment: &Segment) -> PreviousFences {
    segment
        .node
        .start(|| async { PreviousFences::read("svc", types::state_machine::Time::START) })
        .finish()
}

fn vip(text: &str) -> Vip {
    Vip::new(text.parse::<IpAddr>().unwrap()).unwrap()
}

fn only(port: u16) -> OpenPorts {
    OpenPorts::Only(Arc::new([ServicePort { protocol: Protocol::Tcp, port }].into()))
}

fn open<const N: usize>(ports: [(&str, OpenPorts); N]) -> TrafficRules {
    let ports = ports.into_iter().map(|(text, ports)| (vip(text), ports)).collect();
    TrafficRules { open_ports: ports, ..TrafficRules::default() }
}

#[test]
fn port_filter_follows_owned_vips_and_their_ports() {
    // With a long wait for the tables, the order shows also on a busy machine.
    let mut fixture = Fixture::start_with_settings(Segment::make(), |settings| {
        settings.tables_wait = Duration::from_secs(600);
    });
    let ports = || [("192.0.2.7", only(80)), ("fd00::7", only(53)), ("192.0.2.8", only(90))];
    let flush_conntrack = [vip("fd00::7")].into();
    fixture.set_port_rules(TrafficRules { flush_conntrack, ..open(ports()) });
    fixture.own(&["192.0.2.7", "fd00::7"]);
    fixture.until_installed(&["192.0.2.7", "fd00::7"]);
    let listed = fixture.port_filters();
    for text in [TABLE, "192.0.2.7 . tcp . 80", "fd00::7 . tcp . 53"] {
        assert!(listed.contains(text), "it stands as soon as the address is placed: {listed}");
    }
    assert!(!listed.contains("192.0.2.8"), "another node has it: {listed}");

    fixture.set_port_rules(open([("192.0.2.7", only(81)), ("fd00::7", OpenPorts::All)]));
    fixture.until_listed(&["192.0.2.7 . tcp . 81"]);
    let listed = fixture.port_filters();
    assert!(!listed.contains("tcp . 80") && !listed.contains("fd00::7"), "{listed}");

    fixture.own(&["fd00::7"]);
    fixture.until_installed(&["fd00::7"]);
    eventually("the last guarded address is gone", || {
        fixture.port_filters().is_empty().then_some(())
    });
}

#[test]
fn addresses_are_added_while_the_port_filter_is_stuck() {
    let mut fixture = Fixture::start(Segment::make());
    let port_filter_rx = fixture.port_filter_rx.clone();
    // The nftables thread stops at its next report of the filter, and stays there until this is dropped.
    let read_lock = port_filter_rx.borrow();
    let mut port = 1000;
    eventually("an address is added before its filter", || {
        port += 1;
        fixture.set_port_rules(open([("192.0.2.8", only(port))]));
        for vips in [[].as_slice(), &["192.0.2.8"]] {
            fixture.own(vips);
            fixture.until_installed(vips);
        }
        (!fixture.port_filters().contains(&format!("tcp . {port}"))).then_some(())
    });

    let ports = open([("192.0.2.7", only(80)), ("192.0.2.8", only(90))]);
    fixture.set_port_rules(TrafficRules { flush_conntrack: [vip("192.0.2.7")].into(), ..ports });
    fixture.own(&["192.0.2.7", "192.0.2.8"]);
    fixture.until_installed(&["192.0.2.7", "192.0.2.8"]);
    drop(read_lock);
    fixture.until_listed(&["192.0.2.7 . tcp . 80", "192.0.2.8 . tcp . 90"]);
}

#[test]
fn routed_vips_are_installed_while_planned_and_not_announced() {
    let mut fixture = Fixture::start(Segment::make());
    let shown = |fixture: &Fixture, link: &str| {
        let arguments = ["address", "show", "dev", link];
        let ran = fixture.segment.node.command("ip").args(arguments).output().unwrap();
        String::from_utf8(ran.stdout).unwrap()
    };
    let place = |(link, text): (&str, &str)| InterfaceVip {
        interface: InterfaceName(link.into()),
        vip: vip(text),
    };
    let both = [("lo", "192.0.2.40"), ("eth0", "192.0.2.10")].map(place);
    fixture.routed_vips_tx.send_replace(Arc::new(both.into()));
    eventually("both are there", || {
        let there = shown(&fixture, "lo").contains("192.0.2.40/32 metric 2119248 scope host");
        (there && shown(&fixture, "eth0").contains("192.0.2.10/32")).then_some(())
    });
    fixture.until_installed(&[]);
    fixture.routed_vips_tx.send_replace(Arc::new([place(("eth0", "192.0.2.10"))].into()));
    eventually("one has gone", || (!shown(&fixture, "lo").contains("192.0.2.40")).then_some(()));
    assert!(shown(&fixture, "eth0").contains("192.0.2.10/32"));
    let segment = fixture.leave();
    let ran = segment.node.command("ip").args(["address", "show"]).output().unwrap();
    let left = String::from_utf8(ran.stdout).unwrap();
    assert!(!left.contains("192.0.2.10"), "{left}");
}

#[test]
fn fence_that_never_opens_is_replaced_by_short_lifetimes() {
    let mut fixture = Fixture::start_with(Segment::make(), Some(OURS), Duration::from_millis(500));
    fixture.own(&["192.0.2.7"]);
    fixture.until_installed(&["192.0.2.7"]);
    assert!(fixture.port_filters().contains("kube-vip-svc/eth0"));
    eventually("nobody sends hellos here", || {
        let link = InterfaceName("eth0".to_owned());
        fixture.installed_rx.borrow_and_update().get(&link)?.groups.unfenced.then_some(())
    });
    assert_eq!(fixture.port_filters(), "");
    eventually("the lifetime is short", || {
        let shown = fixture.segment.node.addresses("eth0");
        let vip = shown.iter().find(|address| address["local"] == "192.0.2.7")?;
        (vip["valid_life_time"].as_u64()? <= 3).then_some(())
    });
}

#[test]
fn expiry_is_counted_while_the_election_catches_up_after_a_pause() {
    let heartbeat = Heartbeat::new(Clock::start(), Duration::from_secs(1));
    let fixture = Fixture::start_with_settings(Segment::make(), |settings| {
        settings.own_hello = Some(OURS);
        settings.election_heartbeat = heartbeat.clone();
    });
    fixture.own(&["192.0.2.7"]);
    eventually("the lifetime is short", || {
        heartbeat.beat();
        let shown = fixture.segment.node.addresses("eth0");
        let vip = shown.iter().find(|address| address["local"] == "192.0.2.7")?;
        (vip["valid_life_time"].as_u64()? <= 3).then_some(())
    });
    // Without the heartbeat, nothing is renewed.
    fixture.own_in(&["192.0.2.7"], Ownership::default());
    eventually("the expiry is counted", || {
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &fixture.registry).ok()?;
        let count = text.lines().find_map(|line| line.strip_prefix("addresses_expired_total "))?;
        (count != "0").then_some(())
    });
}

/// Returns the seconds that are left of the first VIP, and of its entry in the fence.
fn seconds_left(segment: &Segment) -> Option<(u64, u64)> {
    let shown = segment.node.addresses("eth0");
    let address = shown.iter().find(|address| address["local"] == "10.9.0.1")?;
    let listed = nft(&segment.node, "--json list ruleset");
    let listed: serde_json::Value = serde_json::from_str(&listed).ok()?;
    let set = listed["nftables"].as_array()?.iter().find(|item| item["set"]["name"] == "ours4")?;
    let entries = set["set"]["elem"].as_array()?;
    let entry = entries.iter().find(|entry| entry["elem"]["val"] == "10.9.0.1")?;
    Some((address["valid_life_time"].as_u64()?, entry["elem"]["expires"].as_u64()?))
}

#[test]
fn fence_outlasts_long_lifetimes_of_many_addresses_also_when_few_remain() {
    let mut fixture = Fixture::start_with(Segment::make(), Some(OURS), ENDLESS);
    let texts = Vec::from_iter((0..1_500).map(|n| format!("10.9.{}.{}", n / 250, n % 250 + 1)));
    let many = Vec::from_iter(texts.iter().map(String::as_str));
    let is_covered = |segment: &Segment, when: &str| {
        let (address, entry) = eventually(when, || seconds_left(segment).filter(|left| left.0 > 3));
        assert!(
            address > 150 && entry > address,
            "{when}: {address} s behind an entry of {entry} s"
        );
    };
    fixture.own(&many);
    fixture.until_installed(&many);
    is_covered(&fixture.segment, "with all addresses");
    fixture.own(&many[..1]);
    fixture.until_installed(&many[..1]);
    nft(&fixture.segment.node, "flush ruleset");
    is_covered(&fixture.segment, "in a new fence for one");
    let shutdown = ShutdownProgress::LeftToKernel;
    fixture.own_in(&many[..1], Ownership { settled: true, shutdown, ..Ownership::default() });
    let segment = fixture.leave();
    is_covered(&segment, "after the process");
    // The next one replaces the fence, and dies before it has renewed the address.
    nft(&segment.node, "flush set netdev kube-vip-svc/eth0 live");
    let next = Fixture::start_with(segment, Some(OURS), ENDLESS);
    next.until_listed(&["update @live"]);
    is_covered(&next.crash(), "after the next process");
}

#[test]
fn each_of_many_addresses_is_announced_before_any_is_again() {
    let segment = Segment::make();
    let mut capture = Capture::start(&segment.peer, "eth0", "arp");
    let fixture = Fixture::start(segment);
    let texts = Vec::from_iter((0..600).map(|n| format!("10.9.{}.{}", n / 250, n % 250 + 1)));
    fixture.own(&Vec::from_iter(texts.iter().map(String::as_str)));
    let first = BTreeSet::from_iter(texts.iter().map(|_| capture.expect().text));
    let is_announced = |ip| first.iter().any(|text| text.contains(&format!("tell {ip},")));
    assert_eq!(texts.iter().find(|ip| !is_announced(*ip)), None);
}

#[test]
fn addresses_that_cannot_be_added_hold_back_no_announcement() {
    let segment = Segment::make();
    let without_ipv6 = ["-w", "net.ipv6.conf.eth0.disable_ipv6=1"];
    assert!(segment.node.command("sysctl").args(without_ipv6).output().unwrap().status.success());
    let mut capture = Capture::start(&segment.peer, "eth0", "arp");
    let fixture = Fixture::start(segment);
    let (done_tx, done_rx) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        let fixture = &fixture;
        scope.spawn(move || {
            for number in 1.. {
                fixture.own(&["192.0.2.7", &format!("fd00::{number}")]);
                if done_rx.recv_timeout(Duration::from_millis(400))
                    != Err(RecvTimeoutError::Timeout)
                {
                    return;
                }
            }
        });
        // The requests and replies of three rounds.
        for _ in 0..6 {
            assert!(capture.expect().text.contains("192.0.2.7"));
        }
        drop(done_tx);
    });
}

#[test]
fn address_of_a_service_is_opened_when_the_control_plane_gets_it() {
    let mut fixture = Fixture::start(Segment::make());
    fixture.set_port_rules(open([("192.0.2.7", only(80))]));
    fixture.own(&["192.0.2.7"]);
    fixture.until_installed(&["192.0.2.7"]);
    fixture.until_listed(&["192.0.2.7 . tcp . 80"]);
    fixture.control_plane_tx.send_replace(Some([vip("192.0.2.7").ip()].into()));
    fixture.set_port_rules(open([]));
    eventually("the filter is gone", || fixture.port_filters().is_empty().then_some(()));
}

#[test]
fn deleted_port_filter_is_reinstalled() {
    let mut fixture = Fixture::start(Segment::make());
    fixture.set_port_rules(open([("192.0.2.7", only(80))]));
    fixture.own(&["192.0.2.7"]);
    fixture.until_installed(&["192.0.2.7"]);
    nft(&fixture.segment.node, "flush ruleset");
    fixture.until_listed(&[TABLE, "192.0.2.7 . tcp . 80"]);
}

#[test]
fn stale_port_filter_stays_until_rules_are_known() {
    let mut fixture = Fixture::start(Segment::make());
    let ports = || open([("192.0.2.7", only(80))]);
    fixture.set_port_rules(ports());
    fixture.own(&["192.0.2.7"]);
    fixture.until_installed(&["192.0.2.7"]);
    fixture.until_listed(&["192.0.2.7 . tcp . 80"]);
    let segment = fixture.crash();
    nft(&segment.node, "add table netdev kube-vip.ports-svc/eth9");

    let mut fixture = Fixture::start(segment);
    fixture.own(&["192.0.2.7", "192.0.2.9"]);
    fixture.until_installed(&["192.0.2.7", "192.0.2.9"]);
    assert!(fixture.port_filters().contains("192.0.2.7 . tcp . 80"), "nothing is known yet");
    fixture.set_port_rules(open([("192.0.2.7", only(81))]));
    fixture.until_listed(&["192.0.2.7 . tcp . 81"]);
    eventually("what was left on another link is gone", || {
        (!fixture.port_filters().contains("eth9")).then_some(())
    });
}

#[test]
fn departing_vip_stays_filtered_and_shutdown_cleans_up() {
    let segment = Segment::make();
    nft(&segment.node, "add table netdev somebodys");
    let before = nft(&segment.node, "list ruleset");
    let mut fixture = Fixture::start(segment);
    fixture.set_port_rules(open([("192.0.2.7", only(80)), ("192.0.2.8", only(80))]));
    fixture.own(&["192.0.2.7", "192.0.2.8"]);
    fixture.until_installed(&["192.0.2.7", "192.0.2.8"]);
    fixture.until_listed(&["192.0.2.7 . tcp . 80"]);
    // The Service is gone, and nobody has said yet that its address is not owned any more.
    fixture.set_port_rules(open([("192.0.2.8", only(90))]));
    fixture.until_listed(&["192.0.2.8 . tcp . 90", "192.0.2.7 . tcp . 80"]);
    let segment = fixture.leave();
    assert_eq!(nft(&segment.node, "list ruleset"), before);
}

#[test]
fn early_shutdown_removes_stale_vips() {
    let mut fixture = Fixture::start(Segment::make());
    fixture.own(&["192.0.2.7", "fd00::7"]);
    fixture.until_installed(&["192.0.2.7", "fd00::7"]);
    let segment = fixture.crash();
    let shown = |segment: &Segment| {
        let ran = segment.node.command("ip").args(["address", "show"]).output().unwrap();
        String::from_utf8(ran.stdout).unwrap()
    };
    assert!(shown(&segment).contains("192.0.2.7"), "it was left");

    let segment = Fixture::start(segment).leave();
    let left = shown(&segment);
    assert!(!left.contains("192.0.2.7") && !left.contains("fd00::7"), "{left}");
}

#[test]
fn conntrack_is_flushed_only_on_takeover() {
    let segment = Segment::make();
    let track = |segment: &Segment, to: &str, port: u16| {
        let mut command = segment.node.command("conntrack");
        let what =
            format!("-I -p udp --timeout 600 --dport 53 -s 192.0.2.99 -d {to} --sport {port}");
        let ran = command.args(what.split_whitespace()).output().expect("ip netns exec runs");
        assert!(ran.status.success(), "conntrack (Debian package conntrack): {ran:?}");
    };
    let tracked = |segment: &Segment| {
        let ran = segment.node.command("conntrack").arg("-L").output().unwrap();
        let listed = String::from_utf8(ran.stdout).unwrap();
        ["dst=192.0.2.7", "dst=192.0.2.8"].map(|text| listed.contains(text))
    };
    track(&segment, "192.0.2.7", 1);
    track(&segment, "192.0.2.8", 2);
    let mut fixture = Fixture::start(segment);
    let forgotten = BTreeSet::from([vip("192.0.2.7")]);
    fixture.set_port_rules(TrafficRules { flush_conntrack: forgotten, ..TrafficRules::default() });
    fixture.own(&["192.0.2.7", "192.0.2.8"]);
    fixture.until_installed(&["192.0.2.7", "192.0.2.8"]);
    assert_eq!(tracked(&fixture.segment), [false, true]);
    track(&fixture.segment, "192.0.2.7", 3);
    fixture.own(&["192.0.2.7"]);
    fixture.until_installed(&["192.0.2.7"]);
    assert_eq!(tracked(&fixture.segment), [true, true], "it was here already");
}

const BOTH: [&str; 2] = ["192.0.2.7", "fd00::7"];

/// A node whose process was asked to end, and restarts.
fn segment_during_restart() -> Segment {
    let mut fixture = Fixture::start_with(Segment::make(), Some(OURS), ENDLESS);
    fixture.set_port_rules(open([("192.0.2.7", only(80))]));
    fixture.own(&BOTH);
    fixture.until_installed(&BOTH);
    fixture.until_listed(&["192.0.2.7 . tcp . 80"]);
    let shutdown = ShutdownProgress::LeftToKernel;
    let restarting = Ownership { settled: true, shutdown, ..Ownership::default() };
    fixture.own_in(&BOTH, restarting);
    fixture.leave()
}

#[test]
fn kernel_answers_during_restart_until_another_host_takes_vip() {
    let mut questions = Questions::ask_about(segment_during_restart());
    assert_eq!(questions.answered(), all());
    let listed = questions.nft("list ruleset");
    assert!(listed.contains("192.0.2.7 . tcp . 80"), "no port is open meanwhile: {listed}");
    assert!(listed.contains("192.0.2.7 timeout 1m5s"), "both tables end by themselves: {listed}");
    let IpAddr::V4(vip) = VIPS[0] else { unreachable!("the first one is IPv4") };
    let announcement = ArpMessage::gratuitous_request(vip, PEER_MAC);
    questions.send_from_peer(&announcement.frame(MacAddress::BROADCAST));
    assert_eq!(questions.answered(), NONE);
    assert_eq!(previous_fences(&questions.segment).left_to_kernel, BTreeMap::new());
}

#[test]
fn next_process_adopts_addresses_without_gap() {
    let segment = segment_during_restart();
    let left: BTreeSet<Vip> = BOTH.into_iter().map(vip).collect();
    let link = InterfaceName("eth0".to_owned());
    assert_eq!(previous_fences(&segment).left_to_kernel, BTreeMap::from([(link, left)]));
    let mut fixture = Fixture::start_with(segment, Some(OURS), ENDLESS);
    fixture.own_in(&[], Ownership::default());
    fixture.until_installed(&[]);
    assert!(!fixture.port_filters().contains("update @live"), "nothing is decided yet");
    fixture.own(&BOTH);
    fixture.until_installed(&BOTH);
    fixture.until_listed(&["update @live"]);
    // Nobody sends hellos here: it is open from the start.
    let mut questions = Questions::ask_about(fixture.crash());
    assert_eq!(questions.answered(), all());
}

#[test]
fn shutdown_before_adoption_removes_inherited_vips_and_fence() {
    let fixture = Fixture::start_with(segment_during_restart(), Some(OURS), ENDLESS);
    let segment = fixture.leave();
    assert_eq!(nft(&segment.node, "list ruleset"), "");
    assert!(!segment.node.addresses("eth0").iter().any(|address| address["local"] == "192.0.2.7"));
}
