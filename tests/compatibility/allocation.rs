//! What the cloud provider leaves on an API server: annotations, labels, finalizers, Events, its Lease; what `pools` and `check` print
//! about it, and metrics.

use crate::facts::Facts;
use crate::objects::{add_events, add_leases, add_service, await_event, page};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::net::TcpListener;
use tests::api_server::Bare;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::{CLOUD_PROVIDER_LEASE, SOON, wait};
use tests::local::{ScratchFile, program};
use tests::process::{Running, run};

/// A Service, where it is, what is special about it, and the Event about it that says why it has no address.
type Refused = (&'static str, &'static str, Value, &'static str);

fn refused() -> [Refused; 8] {
    let both = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
    let v6 = json!({"spec": {"ipFamilies": ["IPv6"], "ipFamilyPolicy": "SingleStack"}});
    let requesting = |address: &str| json!({"metadata": {"annotations": {"kube-vip.io/loadbalancerIPs": address}}});
    [
        ("nowhere", "a", json!({}), "NoPool"),
        ("odd", "b", json!({}), "PoolSyntax"),
        ("empty", "c", json!({}), "PoolEmpty"),
        ("four", "d", v6, "FamilyUnavailable"),
        ("four", "e", both, "DualStackPoolMissing"),
        ("full", "f", json!({}), "Exhausted"),
        ("shop", "g", requesting("198.51.100.8"), "StaticConflict"),
        ("shop", "h", requesting("198.51.100.300"), "StaticInvalid"),
    ]
}

const POOLS: [(&str, &str); 7] = [
    ("cidr-shop", "198.51.100.8/30,2001:db8:51::8/126"),
    ("interface-shop", "eth1"),
    ("cidr-odd", "198.51.100.8/33"),
    ("cidr-empty", ""),
    ("cidr-four", "198.51.100.16/30"),
    ("cidr-full", "198.51.100.20/32"),
    ("range-full", "198.51.100.21"),
];

/// A port of loopback that nobody has at the moment.
fn free_port() -> Result<u16> {
    Ok(TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

fn start(bare: &Bare, port: u16) -> Result<Running> {
    let mut command = program("kube-vip-cloud-provider")?;
    command
        .env("KUBECONFIG", bare.provider())
        .args(["--OutSideCluster", "--bind-address=127.0.0.1"]);
    command.arg(format!("--secure-port={port}"));
    Running::start(command)
}

/// What `words` print about the cluster, as JSON.
async fn asked(bare: &Bare, words: &[&str]) -> Result<Value> {
    let mut command = program("kube-vip-cloud-provider")?;
    command.args(words).args(["-o", "json"]).env("KUBECONFIG", bare.admin());
    let ended = run(command).await?;
    serde_json::from_str(&ended.stdout).with_context(|| format!("{words:?}: {}", ended.stderr))
}

async fn service(bare: &Bare, namespace: &str, name: &str, change: &Value) -> Result<TestService> {
    bare.make_namespace(namespace).await?;
    bare.create(namespace, NewService::called(name).with(change)).await
}

#[tokio::test]
async fn provider_writes_match_recording() -> Result<()> {
    let bare = Bare::start().await?;
    let pools: Value = POOLS.iter().map(|(key, value)| ((*key).to_owned(), json!(value))).collect();
    bare.set_pools(&pools).await?;
    let port = free_port()?;
    let provider = start(&bare, port)?;
    let mut facts = Facts::about("allocation");
    let both = json!({"spec": {"ipFamilyPolicy": "RequireDualStack"}});
    let mut given = Vec::new();
    for (namespace, name, change) in
        [("shop", "web", &json!({})), ("shop", "both", &both), ("full", "only", &json!({}))]
    {
        let service = service(&bare, namespace, name, change).await?;
        service.allocated(SOON).await.with_context(|| provider.last_lines())?;
        given.push(service);
    }
    let mut waiting = Vec::new();
    for (namespace, name, change, reason) in refused() {
        let service = service(&bare, namespace, name, &change).await?;
        service.event(reason, SOON).await.with_context(|| provider.last_lines())?;
        waiting.push(service);
    }
    for service in &given {
        add_service(&mut facts, &service.now().await?)?;
    }
    add_leases(&mut facts, &bare.client, &[CLOUD_PROVIDER_LEASE]).await?;
    let mut json = Facts::about("allocation-json");
    json.add_fields("pools", &asked(&bare, &["pools"]).await?);
    let smaller = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "kubevip", "namespace": "kube-system"},
        "data": {"cidr-shop": "198.51.100.9/32", "cidr-shpo": "198.51.100.64/28", "cidr-full": "198.51.100.20/32"},
    });
    let file = ScratchFile::with(&smaller.to_string())?;
    json.replace(&file.path().to_string_lossy(), "<file>");
    json.add_fields(
        "check",
        &asked(&bare, &["check", "-f", &file.path().to_string_lossy()]).await?,
    );
    // A pool that shrinks takes nothing away, and says so.
    bare.set_pools(&smaller["data"]).await?;
    given[0].event("OutsidePool", SOON).await.with_context(|| provider.last_lines())?;
    // Warnings are written before other Events.
    await_event(&bare.client, "PoolsAccepted").await?;
    add_events(&mut facts, &bare.client).await?;
    let mut metrics = Facts::about("allocation-metrics");
    let text = wait::answer("metrics", SOON, || page(port, "/metrics")).await?;
    metrics.add_metrics(&text);
    for path in ["/livez", "/readyz", "/healthz", "/metrics", "/"] {
        page(port, path).await.with_context(|| path.to_owned())?;
        metrics.add(format!("page {path}"));
    }
    facts.settle()?;
    json.settle()?;
    metrics.settle()
}
