use super::*;
use crate::commands::status;
use crate::election::ElectionReports;
use announcer_core::election::report::{ElectionReport, GroupReport, MemberReport};
use announcer_core::model::hello::{Epoch, GroupId, GroupName, Sender};
use announcer_core::model::interface::InterfaceName;
use announcer_core::model::interface_input::{
    DesiredState, InstalledByInterface, InstalledVips, InterfaceInput, InterfaceInputs,
    InterfaceState,
};
use announcer_core::model::vip_groups::{
    EligibleNodes, OwnedGroup, Ownership, OwnershipByInterface, TakeoverReason, VipGroup,
};
use prometheus_client::registry::Registry;
use shared::clock::Clock;
use shared::tasks;
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::{mpsc, oneshot};
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeHealthByRole, NodeName, Role, ServiceKey};
use types::node_status::problem::ServiceCause;
use types::node_status::{ServiceStatus, Status};
use types::state_machine::Time;

fn sender(node: &str) -> Sender {
    Sender { node: NodeName(node.to_owned()), instance: "svc".to_owned() }
}

fn interface() -> InterfaceName {
    InterfaceName("eth0".to_owned())
}

fn vip(number: u8) -> Vip {
    format!("192.0.2.{number}").parse().unwrap()
}

fn unowned_group(name: &str) -> GroupReport {
    GroupReport {
        name: GroupName(name.to_owned()),
        vips: BTreeSet::new(),
        role: Role::Services,
        routed: false,
        owner: None,
        ours: false,
        epoch: Epoch(0),
        since: None,
        reason: None,
        next_owner: None,
        next_health: None,
        no_successor: None,
    }
}

/// Reports of n1 at 200 s: it owns one group, knows two others, and receives hellos of n2 and, until recently, of n3.
fn reports() -> ElectionReports {
    let at = |seconds| Time::at(Duration::from_secs(seconds));
    let member = |node: &str, heard_at, owned, silent| MemberReport {
        loss_percent: 0,
        sender: sender(node),
        last_hello_at: heard_at,
        interval: Duration::from_millis(50),
        health: NodeHealthByRole::default(),
        owned_count: owned,
        silent,
    };
    let ours = GroupReport {
        vips: BTreeSet::from([vip(1), vip(2)]),
        owner: Some(sender("n1")),
        ours: true,
        epoch: Epoch(4),
        since: Some(at(8)),
        reason: Some(TakeoverReason::OwnerSilent(NodeName("n2".to_owned()))),
        next_owner: Some(sender("n2")),
        ..unowned_group("lease:kube-system/plndr-svcs-lock")
    };
    let theirs = GroupReport {
        vips: BTreeSet::from([vip(3)]),
        owner: Some(sender("n3")),
        epoch: Epoch(1),
        since: Some(at(199)),
        next_owner: Some(sender("n1")),
        ..unowned_group("vip:192.0.2.3")
    };
    let report = ElectionReport {
        forwarding: Default::default(),
        unfenced: false,
        bond_failover_time: Duration::ZERO,
        settled: true,
        health: NodeHealthByRole::services(NodeHealth::EXCLUDED),
        interval: Duration::from_millis(50),
        members: vec![
            member("n3", at(199), 1, true),
            member("n2", Time::at(Duration::from_millis(199_969)), 0, false),
        ],
        groups: vec![theirs, unowned_group("vip:192.0.2.4"), ours],
    };
    BTreeMap::from([(interface(), report)])
}

fn installed() -> InstalledByInterface {
    let here = InstalledVips { vips: BTreeSet::from([vip(1)]), ..InstalledVips::default() };
    InstalledByInterface::from([(interface(), here)])
}

fn services() -> ServiceReport {
    let keys = ["api", "web"].map(|name| ServiceKey::new("default", name));
    let announced = |service: &str| ServiceStatus {
        service: service.to_owned(),
        announced: true,
        cause: None,
        why: None,
        port_mappings: Vec::new(),
    };
    let why = "no endpoints: check its pods and its selector, or set the annotation \
               kube-vip.io/allow-reconcile-without-endpoints";
    let waiting = ServiceStatus {
        announced: false,
        cause: Some(ServiceCause::NoEndpoints),
        why: Some(why.to_owned()),
        ..announced("default/db")
    };
    ServiceReport {
        candidates: Vec::new(),
        dhcp_leases: Vec::new(),
        by_vip: BTreeMap::from([(vip(1), BTreeSet::from(keys))]),
        services: vec![announced("default/api"), waiting, announced("default/web")],
        ..ServiceReport::default()
    }
}

const PRINTED: &str = "\
ADDRESS     SERVICE                   INTERFACE   OWNER       SINCE       REASON             NEXT   GROUP                               NOTE
192.0.2.1   default/api,default/web   eth0        n1 (here)   3m12s ago   no hello from n2   n2     lease:kube-system/plndr-svcs-lock
192.0.2.2   -                         eth0        n1 (here)   3m12s ago   no hello from n2   n2     lease:kube-system/plndr-svcs-lock   not configured yet
192.0.2.3   -                         eth0        n3          1s ago      -                  n1     vip:192.0.2.3                       no hellos from owner
(none)      -                         eth0        (none)      -           -                  -      vip:192.0.2.4

SERVICE      NOT ANNOUNCED BECAUSE
default/db   no endpoints: check its pods and its selector, or set the annotation kube-vip.io/allow-reconcile-without-endpoints

NODE        INTERFACE   LAST HELLO   INTERVAL   HEALTH     GROUPS   NOTE
n1 (here)   eth0        -            50ms       excluded   1
n2          eth0        31ms ago     50ms       healthy    0
n3          eth0        1s ago       50ms       healthy    1        no hellos
";

#[test]
fn text_output_has_a_line_for_each_vip_and_each_node() {
    let context = announcer_core::status::StatusContext {
        installed_vips: installed()
            .into_iter()
            .map(|(interface, here)| (interface, here.vips))
            .collect(),
        services: services(),
        notes: Vec::new(),
    };
    let now = Time::at(Duration::from_secs(200));
    let status = node_status(&sender("n1"), now, &reports(), context);
    assert_eq!(status::render_status(&status), PRINTED);
    let docs_page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/cli.md");
    let docs_page = std::fs::read_to_string(docs_page).unwrap();
    let line = |line: &str| if line.is_empty() { "\n".to_owned() } else { format!("    {line}\n") };
    let shown: String = PRINTED.lines().map(line).collect();
    assert!(docs_page.contains(&shown), "docs/reference/cli.md shows something else");
}

#[test]
fn owner_on_another_segment_is_unknown() {
    let context = announcer_core::status::StatusContext {
        installed_vips: BTreeMap::new(),
        services: services(),
        notes: Vec::new(),
    };
    let now = Time::at(Duration::from_secs(200));
    let mut status = node_status(&sender("n1"), now, &reports(), context);
    status.groups[0].owner = None;
    for (candidate, is_unknown) in [("n1", false), ("n2", false), ("n9", true)] {
        status.candidates = vec![types::node_status::candidates::CandidatesStatus {
            addresses: BTreeSet::from([vip(1).ip()]),
            nodes: Some(vec![candidate.to_owned()]),
            ..Default::default()
        }];
        assert_eq!(status::render_status(&status).contains("(unknown)"), is_unknown, "{candidate}");
    }
}

#[test]
fn status_without_optional_parts_is_parsed() {
    let answer = r#"{"node": "n1", "instance": "svc", "interfaces": [], "groups": [], "members": [], "notes": []}"#;
    let status: Status = serde_json::from_str(answer).unwrap();
    assert_eq!(status::render_status(&status), "No VIPs.\n");
}

/// Answers every request by `answer`, and counts the requests.
fn answer_requests<R: Send + 'static>(
    answer: impl Fn(R) + Send + 'static,
) -> (mpsc::Sender<R>, watch::Receiver<u32>, tasks::AbortOnDrop<()>) {
    let (requests_tx, mut requests_rx) = mpsc::channel::<R>(8);
    let (count_tx, count_rx) = watch::channel(0);
    let answers = tasks::AbortOnDrop::spawn("test", async move {
        while let Some(request) = requests_rx.recv().await {
            count_tx.send_modify(|count| *count += 1);
            answer(request);
        }
    });
    (requests_tx, count_rx, answers)
}

fn hello_thread(request: ElectionRequest) {
    match request {
        ElectionRequest::Reports(reply_tx) => drop(reply_tx.send(reports())),
        ElectionRequest::UnownedGroups(reply_tx) => drop(reply_tx.send(BTreeMap::new())),
        ElectionRequest::VipsOfOtherNodes(..) => {}
    }
}

fn controller_loop(reply_tx: oneshot::Sender<ServiceReport>) {
    drop(reply_tx.send(services()));
}

fn collector(
    hello_requests_tx: mpsc::Sender<ElectionRequest>,
    services: mpsc::Sender<oneshot::Sender<ServiceReport>>,
) -> StatusCollector {
    let owned = OwnedGroup {
        name: GroupName("vip:192.0.2.9".to_owned()),
        epoch: Epoch(7),
        since: Time::START,
        owner_lost_at: None,
        reason: TakeoverReason::Unowned,
        vips: BTreeSet::from([vip(9)]),
        announce_generation: 0,
    };
    let id = GroupId::from(&owned.name);
    let candidacy = VipGroup {
        name: owned.name.clone(),
        vips: owned.vips.clone(),
        nodes: EligibleNodes::All,
        preferred_nodes: Arc::default(),
        services: BTreeSet::new(),
        role: Role::Services,
        routed: false,
    };
    let desired = DesiredState {
        groups: Arc::new(BTreeMap::from([(id, Arc::new(candidacy))])),
        ..DesiredState::default()
    };
    let facts = InterfaceInput {
        index: 2,
        forwarding: Default::default(),
        ip: None,
        state: InterfaceState::default(),
        desired,
    };
    let ownership =
        Ownership { groups: BTreeMap::from([(id, owned)]), settled: true, ..Ownership::default() };
    StatusCollector {
        sender: sender("n1"),
        clock: Clock::start(),
        hello_requests_tx,
        service_requests_tx: services,
        interfaces_rx: watch::channel(Arc::new(InterfaceInputs::from([(interface(), facts)]))).1,
        ownership_rx: watch::channel(Arc::new(OwnershipByInterface::from([(
            interface(),
            ownership,
        )])))
        .1,
        installed_rx: watch::channel(Arc::new(installed())).1,
        withheld_rx: watch::channel(BTreeMap::new()).1,
        routed_scope_rx: watch::channel(RoutedScope::default()).1,
        cache: tokio::sync::Mutex::default(),
        address_metrics: AddressMetrics::register(&mut Registry::default()),
        addresses_updated_at: tokio::sync::Mutex::default(),
        status_parts: Vec::new(),
    }
}

async fn status(collector: &StatusCollector) -> Status {
    serde_json::from_str(&collector.cached_status_json().await.unwrap()).unwrap()
}

#[tokio::test]
async fn status_combines_hello_thread_and_controller_loop() {
    let (hello_requests_tx, _, _thread) = answer_requests(hello_thread);
    let (services, _, _loop) = answer_requests(controller_loop);
    let status = status(&collector(hello_requests_tx, services)).await;
    assert_eq!((status.node.as_str(), status.notes.len()), ("n1", 0));
    let names: Vec<_> = status.groups.iter().map(|group| group.group.as_str()).collect();
    assert_eq!(names, ["lease:kube-system/plndr-svcs-lock", "vip:192.0.2.3", "vip:192.0.2.4"]);
    let first = &status.groups[0].addresses[0];
    assert_eq!(first.services, ["default/api", "default/web"]);
    assert!(first.here && !status.groups[0].addresses[1].here);
    assert!(status.groups[1].owner_silent, "no hellos from n3");
    assert_eq!(status.services, self::services().services);
}

#[tokio::test]
async fn status_is_cached_for_concurrent_requests() {
    let (hello_requests_tx, count_rx, _thread) = answer_requests(hello_thread);
    let (services, _, _loop) = answer_requests(controller_loop);
    let collector = collector(hello_requests_tx, services);
    let answers = futures::future::join_all((0..50).map(|_| collector.cached_status_json())).await;
    assert!(answers.iter().all(Result::is_ok));
    assert!(*count_rx.borrow() <= 2, "asked {} times", *count_rx.borrow());
}

#[tokio::test(start_paused = true)]
async fn status_falls_back_to_own_groups_after_a_timeout() {
    let (hello_requests_tx, _requests_rx) = mpsc::channel(1);
    let (services, _) = mpsc::channel(1);
    let status = status(&collector(hello_requests_tx, services)).await;
    assert_eq!(status.notes.len(), 2, "{:?}", status.notes);
    let group = &status.groups[0];
    assert_eq!((group.owner.as_deref(), group.ours, group.epoch), (Some("n1"), true, 7));
    assert_eq!(group.why.as_deref(), Some("was free"));
}

/// Returns the metrics of single addresses after an update.
async fn address_metrics(mut collector: StatusCollector) -> Vec<String> {
    let mut registry = Registry::default();
    collector.address_metrics = AddressMetrics::register(&mut registry);
    collector.update_address_metrics().await;
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
}

#[tokio::test]
async fn addresses_are_counted_with_their_services() {
    let (hello_requests_tx, _, _thread) = answer_requests(hello_thread);
    let by_vip = BTreeMap::from([(
        vip(9),
        ["api", "web"].map(|name| ServiceKey::new("default", name)).into(),
    )]);
    let answer = move |reply_tx: oneshot::Sender<ServiceReport>| {
        drop(reply_tx.send(ServiceReport { by_vip: by_vip.clone(), ..ServiceReport::default() }));
    };
    let (services, _, _loop) = answer_requests(answer);
    let lines = address_metrics(collector(hello_requests_tx, services)).await;
    let [api, web] = lines.as_slice() else { panic!("{lines:?}") };
    for (line, name) in [(api, "api"), (web, "web")] {
        let series = format!(
            r#"address_takeover_time_seconds{{address="192.0.2.9",interface="eth0",service_namespace="default",service_name="{name}"}} "#
        );
        assert!(line.starts_with(&series), "{line}");
    }
}

#[tokio::test]
async fn routed_addresses_of_services_are_listed_by_one_node_unless_they_are_withheld() {
    let control_plane =
        r#"address_routed_info{address="192.0.2.7",service_namespace="",service_name=""} 1.0"#;
    let web = r#"address_routed_info{address="192.0.2.20",service_namespace="default",service_name="web"} 1.0"#;
    let answer = |reply_tx: oneshot::Sender<ServiceReport>| {
        let routed = [20, 21].map(|number| types::node_status::RoutedAddressStatus {
            address: vip(number).ip(),
            services: Vec::new(),
            nodes: Vec::new(),
            node_count: 2,
        });
        let by_vip = [(vip(20), [ServiceKey::new("default", "web")].into())].into();
        let report = ServiceReport { by_vip, routed: routed.into(), ..ServiceReport::default() };
        drop(reply_tx.send(report));
    };
    for (lists_services, expected) in
        [(true, vec![control_plane, web]), (false, vec![control_plane])]
    {
        let (hello_requests_tx, _, _thread) = answer_requests(hello_thread);
        let (services, _, _loop) = answer_requests(answer);
        let mut collector = collector(hello_requests_tx, services);
        let scope = RoutedScope { lists_services, control_plane: [vip(7)].into() };
        collector.routed_scope_rx = watch::channel(scope).1;
        collector.withheld_rx = watch::channel([(vip(21), BTreeSet::new())].into()).1;
        let mut lines = address_metrics(collector).await;
        lines.retain(|line| line.starts_with("address_routed_info"));
        assert_eq!(lines, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn metrics_do_not_wait_for_a_stuck_thread() {
    let (hello_requests_tx, _requests_rx) = mpsc::channel(1);
    let (services, _) = mpsc::channel(1);
    let lines = address_metrics(collector(hello_requests_tx, services)).await;
    assert_eq!(lines.len(), 1, "what this node owns is known without them: {lines:?}");
}

fn heartbeat(clock: Clock) -> Heartbeat {
    Heartbeat::new(clock, STALL_TIMEOUT)
}

#[test]
fn liveness_fails_if_one_thread_is_stuck() {
    let names = ["hello thread", "VIP thread", "controller loop"];
    let well = names.map(|name| (name, Duration::from_secs(9)));
    assert_eq!(check_heartbeat_ages(well), Ok(()));
    for (number, name) in names.iter().enumerate() {
        let mut ages = well;
        ages[number].1 = Duration::from_secs(11);
        let why = check_heartbeat_ages(ages).unwrap_err();
        assert!(why.contains(name) && why.contains("11 s") && !why.contains(';'), "{why}");
    }
}

#[test]
fn heartbeat_without_a_beat_is_as_old_as_the_process() {
    let clock = Clock::start();
    let (active, idle) = (heartbeat(clock), heartbeat(clock));
    // The watchdog has microsecond resolution.
    while clock.now().since_start() < Duration::from_micros(1) {}
    active.beat();
    let younger = active.age();
    assert!(idle.age() > younger);
}

#[tokio::test]
async fn readiness_reports_what_is_missing() {
    let (not_ready_tx, not_ready_rx) = watch::channel(Some("a list is missing".to_owned()));
    let (hello_requests_tx, services) = (mpsc::channel(1).0, mpsc::channel(1).0);
    let answers = http_handlers(
        Vec::new(),
        not_ready_rx,
        collector(hello_requests_tx, services),
        BTreeMap::new(),
        Arc::new(|_| true),
    );
    assert_eq!((answers.ready)(), Err("a list is missing".to_owned()));
    not_ready_tx.send_replace(None);
    assert_eq!((answers.ready)(), Ok(()));
}
