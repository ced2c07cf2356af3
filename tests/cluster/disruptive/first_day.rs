//! The mistakes of a first day, in turn. For each, `kubectl describe service` and `kubectl vip explain` name the true cause without
//! any Event, and both are clean after the repair.

use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Result, ensure};
use serde_json::json;
use std::time::Duration;
use tests::cluster::install::{SLOW_HELLO_INTERVAL, announcer_manifest_with};
use tests::cluster::service::{NewService, TestService};
use tests::cluster::workspace::Workspace;
use tests::cluster::{Cluster, LATER, SYSTEM, apply, wait};
use tests::e2e_hosts::{NODES, ipv4, number_of};
use tests::local::{ScratchFile, binary};
use tests::process::{Ended, kubectl, output, put_back, run};
use tests::routers::{Program, Router, neighbor};
use tokio::process::Command;
use types::annotations::{LOADBALANCER_IPS, POOL, PROBLEM};
use types::bgp::AsNumber;

/// Our writes wait up to a minute after another program has undone them, and are trusted after half a minute more.
const UNDONE_DEADLINE: Duration = Duration::from_secs(120);

/// Runs kubectl with the words of `line`.
async fn type_in(line: &str) -> Result<String> {
    output(kubectl(&line.split(' ').collect::<Vec<_>>())).await
}

/// Returns what `kubectl describe` prints above the Events, on one line. The API server deletes those after an hour.
async fn describe(service: &TestService) -> Result<String> {
    let text =
        type_in(&format!("-n {} describe service {}", service.namespace, service.name)).await?;
    let head = text.split("\nEvents:").next().unwrap_or_default();
    Ok(head.split_whitespace().collect::<Vec<_>>().join(" "))
}

async fn explain(service: &TestService) -> Result<Ended> {
    type_in(&format!("-n {} delete events --all --wait=false", service.namespace)).await?;
    let mut command = Command::new(binary("kubectl-vip")?);
    command.args(["explain", "-n", &service.namespace, &service.name]);
    run(command).await
}

async fn await_explanation(service: &TestService, cause: &str) -> Result<()> {
    wait::answer(&format!("{cause:?} in explain"), LATER, || async {
        let Ended { status, stdout, stderr } = explain(service).await?;
        let text = stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(status.code() == Some(1) && text.contains(cause), "{status}: {stdout}{stderr}");
        Ok(())
    })
    .await
}

async fn await_cause(service: &TestService, cause: &str) -> Result<()> {
    wait::answer(&format!("{cause:?} in describe"), LATER, || async {
        let text = describe(service).await?;
        ensure!(text.split_once(PROBLEM).is_some_and(|(_, rest)| rest.contains(cause)), "{text}");
        Ok(())
    })
    .await?;
    await_explanation(service, cause).await
}

async fn await_repair(service: &TestService) -> Result<()> {
    let (namespace, name) = (&service.namespace, &service.name);
    type_in(&format!(
        "-n {namespace} wait --for=condition=kube-vip.io/Ready --timeout=50s service/{name}"
    ))
    .await?;
    wait::answer(&format!("a clean {name}"), UNDONE_DEADLINE, || async {
        let text = describe(service).await?;
        ensure!(!text.contains(PROBLEM), "{text}");
        let Ended { status, stdout, stderr } = explain(service).await?;
        ensure!(status.success(), "{status}: {stdout}{stderr}");
        Ok(())
    })
    .await
}

async fn annotate(service: &TestService, name: &str, value: Option<&str>) -> Result<()> {
    service.change(&json!({"metadata": {"annotations": {name: value}}})).await
}

/// A ConfigMap with pools in the namespace `default`; it goes when this is dropped.
struct MisplacedConfigMap;

impl MisplacedConfigMap {
    async fn create() -> Result<Self> {
        type_in("-n default create configmap kubevip --from-literal=range-global=198.18.0.180")
            .await?;
        Ok(Self)
    }
}

impl Drop for MisplacedConfigMap {
    fn drop(&mut self) {
        put_back("kubectl", &["-n", "default", "delete", "configmap", "kubevip"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_mistake_is_named_on_the_service_and_by_explain_until_it_is_repaired() -> Result<()> {
    let cluster = Cluster::with_slow_hellos().await?;
    let _former = cluster.without_pools().await?;
    let workspace = Workspace::with_backend(&cluster, "first-day").await?;

    let web = workspace.expose("web").await?;
    await_cause(&web, "does not exist").await?;
    let misplaced = MisplacedConfigMap::create().await?;
    await_cause(&web, "default/kubevip").await?;
    drop(misplaced);
    let misspelt = cluster.pool("range-gobal", "198.18.0.180").await?;
    await_cause(&web, "range-gobal").await?;
    drop(misspelt);
    let pool = cluster.pool("range-global", "198.18.0.180").await?;
    await_repair(&web).await?;

    let second = workspace.create(NewService::called("second")).await?;
    await_cause(&second, "Exhausted").await?;
    pool.set(&cluster, "198.18.0.180-198.18.0.189").await?;
    await_repair(&second).await?;

    mistakes_in_a_service(&workspace, &second).await?;
    second_load_balancer(&web).await?;
    wrong_as_number(&cluster, &workspace).await?;
    mistakes_in_the_installation(&workspace).await?;
    await_repair(&web).await
}

async fn mistakes_in_a_service(workspace: &Workspace, service: &TestService) -> Result<()> {
    let pooled = workspace.create(NewService::called("pooled").annotated(POOL, "public")).await?;
    await_cause(&pooled, "UnknownPool").await?;
    annotate(&pooled, POOL, None).await?;
    await_repair(&pooled).await?;

    service.change(&json!({"spec": {"selector": {"app": "wep"}}})).await?;
    await_cause(service, "no endpoints").await?;
    service.change(&json!({"spec": {"selector": {"app": "web"}}})).await?;
    await_repair(service).await?;

    for (address, cause) in [("198.18.0.1", "another host answers"), ("192.168.0.200", "no subnet")]
    {
        annotate(service, LOADBALANCER_IPS, Some(address)).await?;
        await_cause(service, cause).await?;
        annotate(service, LOADBALANCER_IPS, Some("198.18.0.189")).await?;
        await_repair(service).await?;
    }

    let misspelt = "kube-vip.io/loadBalancerIPs";
    annotate(service, misspelt, Some("198.18.0.188")).await?;
    await_cause(service, &format!("did you mean {LOADBALANCER_IPS}")).await?;
    annotate(service, misspelt, None).await?;
    await_repair(service).await?;

    // We may not write to a Service of another class, and its class cannot be changed.
    let class = json!({"spec": {"loadBalancerClass": "kube-vip.io/wrong"}});
    let classed = workspace.create(NewService::called("classed").with(&class)).await?;
    await_explanation(&classed, "kube-vip.io/wrong").await?;
    classed.delete().await?;
    await_repair(&workspace.create(NewService::called("classed")).await?).await
}

/// It writes its own address as long as it runs. The repair is checked at the end of the test, because it takes time to be believed.
async fn second_load_balancer(service: &TestService) -> Result<()> {
    let status = json!({"loadBalancer": {"ingress": [{"ip": "198.18.0.179"}]}});
    let overwrite = async {
        loop {
            service.change_status(&status).await?;
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    tokio::select! {
        result = overwrite => result,
        result = await_cause(service, "second load balancer") => result,
    }
}

async fn wrong_as_number(cluster: &Cluster, workspace: &Workspace) -> Result<()> {
    let mut neighbors = Vec::new();
    for node in NODES {
        let name = PeerName::Address(ipv4(number_of(node)?));
        neighbors.push(neighbor(name, AsNumber(65_000), AsNumber(65_001)));
    }
    let _router =
        Router::start(Program::Frr, |program| cluster.bed.on("router", program), &neighbors)
            .await?;
    let peer_with = |number: u32| format!("{{address: 198.18.0.1, as: {number}, local-as: 65001}}");
    let peer = cluster.pool("peer-router", &peer_with(65_009)).await?;
    let _pool = cluster
        .pool("pool-routed", "{addresses: 203.0.113.7/32, announce: bgp, auto-assign: false}")
        .await?;
    let routed = workspace.create(NewService::called("routed").annotated(POOL, "routed")).await?;
    await_cause(&routed, "the AS number of the peer").await?;
    peer.set(cluster, &peer_with(65_000)).await?;
    await_repair(&routed).await?;
    routed.delete().await
}

async fn mistakes_in_the_installation(workspace: &Workspace) -> Result<()> {
    Cluster::without_announcers().await?;
    apply(ScratchFile::with(&announcer_manifest_with("vip_interface", "ens192")?)?.path()).await?;
    let service = workspace.create(NewService::called("no-interface")).await?;
    await_cause(&service, "ens192").await?;
    Cluster::with_slow_hellos().await?;
    await_repair(&service).await?;

    Cluster::without_announcers().await?;
    let manifest = announcer_manifest_with("vip_hello_interval", SLOW_HELLO_INTERVAL)?;
    let without_roles = manifest.replace("  resources: [services]\n", "  resources: [servces]\n");
    apply(ScratchFile::with(&without_roles)?.path()).await?;
    let service = workspace.create(NewService::called("no-roles")).await?;
    await_cause(&service, "role").await?;
    Cluster::without_announcers().await?;
    Cluster::with_slow_hellos().await?;
    await_repair(&service).await?;

    type_in(&format!(
        "-n {SYSTEM} delete statefulset kube-vip-cloud-provider --cascade=foreground"
    ))
    .await?;
    let service = workspace.create(NewService::called("no-provider")).await?;
    await_cause(&service, "kube-vip-cloud-provider").await?;
    Cluster::with_slow_hellos().await?;
    await_repair(&service).await
}
