//! What a client behind a router with ECMP sees when a node is lost, boots or is updated. The router is FRR, and each of three nodes has
//! a pod and kube-proxy.

mod sessions;

use crate::compared::announcers::{Announcers, delete_tables};
use crate::compared::{self, Program, wait_for_random_part};
use crate::lost_node::reboot::start_pods;
use crate::lost_node::restart_agents;
use crate::pod_on_each_node::await_endpoints;
use crate::report::{Report, Table, Unit, worst_and_median_of};
use crate::updates::{OPEN_CONNECTIONS, count_ended};
use anyhow::{Result, ensure};
use futures::StreamExt;
use serde_json::json;
use sessions::{POOL, Session};
use std::net::{IpAddr, Ipv4Addr};
use std::pin::pin;
use std::time::Duration;
use tests::cluster::service::NewService;
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::{Bed, NODES};
use tests::lan::remote_hosts::Beyond;
use tests::lan::settled::LastingFault;
use tests::lost_nodes::recovery::{CONNECTION_INTERVAL, PROOF_TIME, connect_steadily};
use tests::process::{kubectl, output};
use tests::routed_segment::{FAR, ROUTER, RoutedSegment, VIP, spread_connections, start_frr};
use tests::routers::next_hops_in_kernel;
use tests::segment::echo_clients::EchoClients;
use tests::stats::written;
use tokio::time::{Instant, sleep};
use types::annotations::LOADBALANCER_IPS;

pub(crate) const LOSS_TITLE: &str = "BGP, a node is lost: all connections work after";

const LOCAL: IpAddr = address(1);
const CLUSTER: IpAddr = address(2);
/// Of a Service with the policy Local that selects pods by a label of its own.
const GROWING: IpAddr = address(3);
const ECHO: IpAddr = address(4);
/// Longer than MetalLB's default hold time.
const ROUTE_TIMEOUT: Duration = Duration::from_secs(120);
const PROXY_DELAY: Duration = Duration::from_secs(8);
/// A third of that hold time, and a multiple of the other programs' times between two keepalives.
const KEEPALIVE_PERIOD: Duration = Duration::from_secs(30);

const fn address(number: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, number))
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Loss(Session),
    Boot,
    FirstPod,
    Reboot,
}

/// The last makes Kubernetes notice, and takes longest to be undone.
const EVENTS: [(&str, Event); 5] = [
    ("a node boots, and kube-proxy is 8 s late", Event::Boot),
    ("policy Local: the first pod on a further node", Event::FirstPod),
    ("a reboot without a drain", Event::Reboot),
    ("a node is lost; hold time 3 s", Event::Loss(Session::ShortHoldTime)),
    ("a node is lost; default settings", Event::Loss(Session::Default)),
];

/// Measures each event once.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let (workspace, _client, _without_settling) = prepare().await?;
    expose(&workspace, "cluster", CLUSTER, "Cluster", "app").await?;
    expose(&workspace, "growing", GROWING, "Local", "growing").await?;
    label_pod(&workspace, "n1", "growing=web").await?;

    let columns = Program::ALL.map(Program::name);
    let mut table = Table::new("BGP: time from the first failed connection to the last", &columns);
    let with_bfd = measure_event(&workspace, Program::This, Event::Loss(Session::Bfd)).await?;
    table.line("a node is lost; BFD", Unit::Seconds, &[with_bfd]);
    for (label, event) in EVENTS {
        let mut times = Vec::new();
        for program in Program::ALL {
            times.push(measure_event(&workspace, program, event).await?);
        }
        table.line(label, Unit::Seconds, &times);
    }
    report.add(table);

    let mut table = Table::new(
        format!("BGP: connections that an update ends, of {OPEN_CONNECTIONS}"),
        &columns,
    );
    table.line("two racks", Unit::Count, &update_in_two_racks(&workspace).await?);
    table.line("control plane", Unit::Count, &[update_control_plane().await?]);
    report.add(table);
    Ok(())
}

/// Measures the loss of a node with default settings several times.
pub(crate) async fn measure_losses(report: &mut Report) -> Result<()> {
    let trials = crate::runs(compared::DEFAULT_TRIALS)?;
    let (workspace, _client, _without_settling) = prepare().await?;
    let mut table = Table::new(LOSS_TITLE, &compared::COLUMNS);
    for program in Program::ALL {
        let mut times = Vec::new();
        for _ in 0..trials {
            times.push(measure_event(&workspace, program, Event::Loss(Session::Default)).await?);
        }
        table.line(program.name(), Unit::Seconds, &worst_and_median_of(times));
    }
    report.add(table);
    Ok(())
}

/// Makes the client, the pods and the Service with the address [`LOCAL`].
async fn prepare() -> Result<(Workspace, Beyond, LastingFault)> {
    let cluster = Cluster::without_programs().await?;
    let bed = &cluster.bed;
    let client = Beyond::make(bed, FAR, 1).await?;
    let without_settling = bed.begin_fault().await?;
    spread_connections(bed).await?;
    let without_exclusion = "node.kubernetes.io/exclude-from-external-load-balancers-";
    output(kubectl(&["label", "node", "n1", without_exclusion])).await?;
    sessions::prepare(&cluster).await?;
    let workspace = start_pods(&cluster).await?;
    expose(&workspace, "web", LOCAL, "Local", "app").await?;
    Ok((workspace, client, without_settling))
}

/// Creates a Service for the pods whose `label` is `web`, or the name of the Service with the echo port.
async fn expose(
    workspace: &Workspace,
    name: &str,
    address: IpAddr,
    policy: &str,
    label: &str,
) -> Result<()> {
    let backend = if address == ECHO { name } else { "web" };
    let spec = json!({"spec": {"externalTrafficPolicy": policy, "selector": {"app": backend, label: backend}}});
    let wanted =
        NewService::called(name).with_echo().annotated(LOADBALANCER_IPS, &address.to_string());
    let service = workspace.create(wanted.with(&spec)).await?;
    service.change_status(&json!({"loadBalancer": {"ingress": [{"ip": address}]}})).await
}

async fn label_pod(workspace: &Workspace, node: &str, label: &str) -> Result<()> {
    let on_node = format!("--field-selector=spec.nodeName={node}");
    output(kubectl(&["--namespace", &workspace.name, "label", "pods", &on_node, label]))
        .await
        .map(drop)
}

async fn await_next_hops(bed: &Bed, address: IpAddr, count: usize) -> Result<()> {
    next_hops_in_kernel(|program| bed.on(ROUTER, program), address, count, ROUTE_TIMEOUT).await
}

/// A router that was killed has left its routes.
async fn flush_routes(bed: &Bed) -> Result<()> {
    bed.ip(ROUTER, "nexthop flush\n").await.map(drop)
}

/// Returns the seconds from the first connection to `address` that fails during `event` to the last.
async fn failures_during(
    bed: &Bed,
    address: IpAddr,
    event: impl Future<Output = Result<()>>,
) -> Result<f64> {
    let mut event = pin!(async {
        event.await?;
        sleep(PROOF_TIME).await;
        anyhow::Ok(())
    });
    let mut attempts = connect_steadily(bed, FAR, address, Instant::now());
    let mut failures = Vec::new();
    loop {
        tokio::select! {
            ended = &mut event => break ended?,
            Some(attempt) = attempts.next() => if !attempt.has_worked { failures.push(attempt.began_at) },
        }
    }
    let span = failures.first().zip(failures.last());
    Ok(span.map_or(0.0, |(first, last)| (*last - *first + CONNECTION_INTERVAL).as_secs_f64()))
}

async fn measure_event(workspace: &Workspace, program: Program, event: Event) -> Result<f64> {
    let bed = &workspace.cluster.bed;
    let session = if let Event::Loss(session) = event { session } else { Session::Default };
    await_endpoints(workspace, "web").await?;
    flush_routes(bed).await?;
    let router =
        start_frr(bed, if session == Session::Bfd { " neighbor nodes bfd 3 300 300" } else { "" })
            .await?;
    let mut announcers = sessions::start(&workspace.cluster, program, session).await?;
    wait::answer("all connections to work", LATER, || async {
        await_next_hops(bed, LOCAL, NODES.len()).await?;
        ensure!(failures_during(bed, LOCAL, async { Ok(()) }).await? == 0.0, "some fail");
        await_next_hops(bed, LOCAL, NODES.len()).await
    })
    .await?;
    if session == Session::Bfd {
        router.bfd_is_up().await?;
    }
    let seconds = match event {
        Event::Loss(_) => lose_node(bed, session).await?,
        Event::Boot => boot(bed, &mut announcers).await?,
        Event::FirstPod => add_pods(workspace).await?,
        Event::Reboot => reboot(bed, &mut announcers).await?,
    };
    announcers.ensure_running(Some("n3"))?;
    println!("{program}, {event:?}: {seconds:.2} s");
    announcers.remove(POOL).await?;
    Ok(seconds)
}

/// Also prints when the route was gone. Linux may skip a next hop earlier, while that does not answer ARP.
async fn lose_node(bed: &Bed, session: Session) -> Result<f64> {
    let has_default_hold_time = session == Session::Default;
    if has_default_hold_time {
        wait_for_random_part(KEEPALIVE_PERIOD).await;
    }
    let cable = bed.cut("n3").await?;
    let cut_at = Instant::now();
    let seconds = failures_during(bed, LOCAL, async {
        await_next_hops(bed, LOCAL, 2).await?;
        println!("the router has removed the route after {}", written(cut_at.elapsed()));
        Ok(())
    })
    .await?;
    cable.mend();
    if has_default_hold_time {
        restart_agents(bed, "n3").await?;
    }
    Ok(seconds)
}

async fn boot(bed: &Bed, announcers: &mut Announcers<'_>) -> Result<f64> {
    // The node starts kube-proxy when this file is there.
    const KUBECONFIG: &str = "/etc/kubernetes/kube-proxy.conf";
    const ASIDE: &str = "/etc/kubernetes/kube-proxy.aside";
    bed.script(&["exec", "n3", "mv", KUBECONFIG, ASIDE]).await?;
    bed.script(&["kill", "n3", "kube-proxy"]).await?;
    announcers.stop("n3").await?;
    await_next_hops(bed, CLUSTER, 2).await?;
    delete_tables(bed, "n3", "kube-").await?;
    failures_during(bed, CLUSTER, async {
        announcers.start("n3").await?;
        sleep(PROXY_DELAY).await;
        bed.script(&["exec", "n3", "mv", ASIDE, KUBECONFIG]).await?;
        sleep(PROOF_TIME).await;
        await_next_hops(bed, CLUSTER, 3).await
    })
    .await
}

/// Adds two pods soon after each other. kube-proxy then waits with its second sync.
async fn add_pods(workspace: &Workspace) -> Result<f64> {
    let bed = &workspace.cluster.bed;
    await_next_hops(bed, GROWING, 1).await?;
    let seconds = failures_during(bed, GROWING, async {
        label_pod(workspace, "n2", "growing=web").await?;
        label_pod(workspace, "n3", "growing=web").await?;
        await_next_hops(bed, GROWING, 3).await
    })
    .await?;
    label_pod(workspace, "n2", "growing-").await?;
    label_pod(workspace, "n3", "growing-").await?;
    Ok(seconds)
}

async fn reboot(bed: &Bed, announcers: &mut Announcers<'_>) -> Result<f64> {
    let mut shut_down = None;
    let seconds = failures_during(bed, LOCAL, async {
        shut_down = Some(bed.shut_down("n3").await?);
        announcers.stop("n3").await?;
        await_next_hops(bed, LOCAL, 2).await
    })
    .await?;
    drop(shut_down);
    announcers.start("n3").await?;
    Ok(seconds)
}

/// n3 is behind a second router.
async fn update_in_two_racks(workspace: &Workspace) -> Result<Vec<f64>> {
    let bed = &workspace.cluster.bed;
    await_endpoints(workspace, "web").await?;
    workspace
        .start_backend_with("echo", 3, &json!({"tolerations": [{"operator": "Exists"}]}))
        .await?;
    expose(workspace, "echo", ECHO, "Local", "app").await?;
    bed.script(&["racks", "up"]).await?;
    bed.ip("router-b", &format!("route add {ECHO} via 198.18.1.13\n")).await?;
    let mut counts = Vec::new();
    for program in Program::ALL {
        flush_routes(bed).await?;
        let _router =
            start_frr(bed, " neighbor nodes ebgp-multihop\n neighbor 198.18.1.13 peer-group nodes")
                .await?;
        let mut announcers =
            sessions::start(&workspace.cluster, program, Session::Multihop).await?;
        await_next_hops(bed, ECHO, NODES.len()).await?;
        let mut clients = EchoClients::default();
        clients.open(bed, FAR, &[ECHO], OPEN_CONNECTIONS).await?;
        for node in NODES {
            announcers.update(node).await?;
            sleep(PROOF_TIME * 2).await;
            await_next_hops(bed, ECHO, NODES.len()).await?;
        }
        counts.push(count_ended(&clients).await?);
        announcers.remove(POOL).await?;
    }
    bed.script(&["racks", "down"]).await?;
    Ok(counts)
}

/// On three hosts that each have a relay to one API server.
async fn update_control_plane() -> Result<f64> {
    let mut lab = RoutedSegment::make(NODES.len()).await?;
    lab.set_control_plane();
    let _router = start_frr(&lab.segment, "").await?;
    lab.start_all()?;
    lab.await_next_hops(VIP, NODES.len()).await?;
    let mut clients = EchoClients::default();
    clients.open(&lab.segment, FAR, &[VIP], OPEN_CONNECTIONS).await?;
    for node in NODES {
        lab.update(node).await?;
    }
    count_ended(&clients).await
}
