//! Traefik with its defaults behind the address, and a backend behind it, each with a pod on each of three nodes: the requests that
//! fail after a cable is pulled. Traefik connects to the addresses of the backend's pods, and does not try a second one.

use super::{COLUMNS, Lost, OUR_ADDRESS, Policy, await_endpoints, await_rest, worst_and_median};
use super::{await_all_nodes_answering, percent, worst_and_median_share};
use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, apply_object, wait};
use tests::e2e_hosts::{CLIENT, NODES};
use tests::lan::{Lan, netns_socket};
use tests::lost_nodes::await_controller_pod;
use tests::speaker;
use tests::stats::written;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep_until, timeout};

const DEFAULT_CABLES: usize = 3;
const CONTROLLER: &str = "traefik";
const BACKEND: &str = "web";
const REQUEST_INTERVAL: Duration = Duration::from_millis(50);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Those of 20 seconds.
const MEASURED_REQUESTS: u32 = 400;
/// Enough that each pod of Traefik keeps a connection to each pod of the backend when the cable is pulled.
const WARM_UP_REQUESTS: u32 = 40;
/// In per cent.
const SHARE_GOAL: f64 = 3.0;
/// In seconds.
const LAST_FAILURE_GOAL: f64 = 1.5;

/// Worst and median of all cables.
struct Figures {
    share: [f64; 2],
    last_failure: [f64; 2],
}

/// Measures with `svc_avoid_lost_backends` and each policy, and then without it.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    let cables = crate::runs(DEFAULT_CABLES)?;
    let workspace = Workspace::empty(&Cluster::connect().await?, "lost").await?;
    let controller = format!("{}/{CONTROLLER}", workspace.name);
    let cluster = Cluster::with_setting("svc_avoid_lost_backends", &controller).await?;
    let _pool =
        cluster.pool(&format!("cidr-{}", workspace.name), &format!("{OUR_ADDRESS}/32")).await?;
    let service = install(&workspace).await?;
    let mut shares =
        Table::new(format!("Failed or slow requests of 20 s; cables: {cables}"), &COLUMNS);
    let mut times = Table::new("The last of them begins after", &COLUMNS);
    for policy in [Policy::Cluster, Policy::Local] {
        let label = format!("{policy:?}: with svc_avoid_lost_backends");
        println!("\n{label}");
        policy.apply(&service).await?;
        let figures = measure_cables(&workspace, cables, true).await?;
        shares.bounded_line(&label, Unit::Percent, &figures.share, SHARE_GOAL);
        times.bounded_line(&label, Unit::Seconds, &figures.last_failure, LAST_FAILURE_GOAL);
    }

    Cluster::ready().await?;
    Policy::Cluster.apply(&service).await?;
    println!("\nwithout svc_avoid_lost_backends");
    let without = measure_cables(&workspace, cables, false).await?;
    shares.line("Cluster: without it", Unit::Percent, &without.share);
    times.line("Cluster: without it", Unit::Seconds, &without.last_failure);
    report.add(shares);
    report.add(times);
    Ok(())
}

async fn measure_cables(workspace: &Workspace, cables: usize, redirects: bool) -> Result<Figures> {
    let lan: &Lan = &workspace.cluster.bed;
    let (mut shares, mut last_failures) = (Vec::new(), Vec::new());
    for _ in 0..cables {
        restart_pods(workspace).await?;
        if redirects {
            for node in NODES {
                await_controller_pod(lan, node).await?;
            }
        }
        await_all_nodes_answering(lan).await?;
        await_pages(lan).await?;
        let node = Lost::OtherNode.choose(lan, OUR_ADDRESS).await?;

        let _settled = lan.begin_fault().await?;
        let cut_at = Instant::now();
        let cable = lan.cut(node).await?;
        let failures = send_requests(lan, cut_at, MEASURED_REQUESTS).await;
        cable.mend();
        let last_failure = failures.last().copied().unwrap_or_default();
        println!(
            "{node} is lost: {} of {MEASURED_REQUESTS} requests failed or were slow, the last began after {}",
            failures.len(),
            written(last_failure)
        );
        shares.push(percent(failures.len(), usize::try_from(MEASURED_REQUESTS)?)?);
        last_failures.push(last_failure);
    }
    Ok(Figures {
        share: worst_and_median_share(shares),
        last_failure: worst_and_median(&last_failures),
    })
}

/// Ends the connections that Traefik keeps from the last loss. Those that were redirected still lead to another node, and would hide
/// the next loss. Those that it began for failed requests stand idle, and each would cost a request.
async fn restart_pods(workspace: &Workspace) -> Result<()> {
    let bed = &workspace.cluster.bed;
    for node in NODES {
        bed.kill(node, "traefik", "KILL").await?;
    }
    await_pages(bed).await?;
    await_endpoints(workspace, BACKEND).await?;
    await_rest(workspace, CONTROLLER).await
}

async fn await_pages(lan: &Lan) -> Result<()> {
    wait::answer("pages through Traefik", LATER, || async {
        let failures = send_requests(lan, Instant::now(), WARM_UP_REQUESTS).await;
        ensure!(failures.is_empty(), "{} requests fail", failures.len());
        Ok(())
    })
    .await
}

/// Sends `count` requests from `start` on. Returns how long after it those began that failed or were slow.
async fn send_requests(lan: &Lan, start: Instant, count: u32) -> Vec<Duration> {
    let requests = (0..count).map(|number| async move {
        sleep_until(start + REQUEST_INTERVAL * number).await;
        let began = start.elapsed();
        let has_worked = matches!(timeout(REQUEST_TIMEOUT, request(lan)).await, Ok(Ok(())));
        (!has_worked).then_some(began)
    });
    join_all(requests).await.into_iter().flatten().collect()
}

async fn request(lan: &Lan) -> Result<()> {
    let mut stream = netns_socket::connect(lan, CLIENT, SocketAddr::new(OUR_ADDRESS, 80)).await?;
    stream
        .write_all(b"GET /ping HTTP/1.1\r\nHost: web.example\r\nConnection: close\r\n\r\n")
        .await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    ensure!(response.starts_with("HTTP/1.1 200"), "{response}");
    Ok(())
}

/// Starts Traefik and the backend, and returns Traefik's Service.
async fn install(workspace: &Workspace) -> Result<TestService> {
    // The nodes see this folder of the machine.
    let state = PathBuf::from(std::env::var_os("BED_STATE").context("BED_STATE is not set")?);
    let program = state.join("traefik");
    if !program.exists() {
        std::fs::copy(speaker::build("traefik").await?, &program)?;
    }
    apply_object(&objects(&workspace.name)).await?;
    // The backend is a Traefik, too, that only serves its page /ping: unlike busybox, it keeps connections alive.
    let backend = pod(&program, "--ping.entrypoint=web");
    let controller = pod(&program, "--providers.kubernetesingress");
    tokio::try_join!(
        workspace.start_backend_with(BACKEND, 3, &backend),
        workspace.start_backend_with(CONTROLLER, 3, &controller),
    )?;
    workspace
        .create(NewService::called(BACKEND).with(&json!({"spec": {"type": "ClusterIP"}})))
        .await?;
    let selector = json!({"spec": {"selector": {"app": CONTROLLER}}});
    let service = workspace.create(NewService::called(CONTROLLER).with(&selector)).await?;
    service.addresses_within(LATER).await?;
    Ok(service)
}

fn pod(program: &Path, argument: &str) -> Value {
    json!({
        "serviceAccountName": CONTROLLER,
        "automountServiceAccountToken": true,
        "tolerations": [{"operator": "Exists"}],
        "volumes": [
            {"name": "program", "hostPath": {"path": program, "type": "File"}},
            // It needs the loader of the machine, which is in one of these.
            {"name": "lib", "hostPath": {"path": "/lib"}},
            {"name": "lib64", "hostPath": {"path": "/lib64", "type": "DirectoryOrCreate"}},
        ],
        "containers": [{
            "name": "traefik",
            "image": "docker.io/library/busybox:bed",
            "imagePullPolicy": "IfNotPresent",
            "command": ["/traefik", "--global.checknewversion=false", "--entrypoints.web.address=:8080", argument],
            "volumeMounts": [
                {"name": "program", "mountPath": "/traefik", "readOnly": true},
                {"name": "lib", "mountPath": "/lib", "readOnly": true},
                {"name": "lib64", "mountPath": "/lib64", "readOnly": true},
            ],
        }],
    })
}

/// Traefik's rights, and an Ingress that leads all requests to the backend.
fn objects(namespace: &str) -> Value {
    let rbac = "rbac.authorization.k8s.io";
    let read = |group: &str, resources: &[&str]| json!({"apiGroups": [group], "resources": resources, "verbs": ["get", "list", "watch"]});
    json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": CONTROLLER, "namespace": namespace}},
        {"apiVersion": format!("{rbac}/v1"), "kind": "ClusterRole", "metadata": {"name": CONTROLLER}, "rules": [
            read("", &["services", "secrets", "configmaps", "nodes", "namespaces"]),
            read("discovery.k8s.io", &["endpointslices"]),
            read("networking.k8s.io", &["ingresses", "ingressclasses"]),
        ]},
        {"apiVersion": format!("{rbac}/v1"), "kind": "ClusterRoleBinding", "metadata": {"name": CONTROLLER},
            "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": CONTROLLER},
            "subjects": [{"kind": "ServiceAccount", "name": CONTROLLER, "namespace": namespace}]},
        {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": BACKEND, "namespace": namespace},
            "spec": {"rules": [{"http": {"paths": [{
                "path": "/",
                "pathType": "Prefix",
                "backend": {"service": {"name": BACKEND, "port": {"number": 80}}},
            }]}}]}},
    ]})
}
