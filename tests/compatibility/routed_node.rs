//! A node with BGP and an aggregate, from its start to `kubectl vip cleanup`.

use crate::facts::Facts;
use crate::host::{add_kernel, on, page, told};
use crate::objects::await_event;
use anyhow::{Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt};
use serde_json::json;
use tests::cluster::{LATER, SYSTEM, wait};
use tests::local::program;
use tests::process::{Ended, output, run};
use tests::routed_segment::{RoutedSegment, VIP, start_frr};
use types::address::Family;

async fn plugin(lab: &RoutedSegment, line: &str) -> Result<Ended> {
    let mut command = program("kubectl-vip")?;
    command.args(line.split(' ')).env("KUBECONFIG", lab.segment.api.admin());
    run(command).await
}

/// Adds what only the running process shows. n2 runs none, and there is no ConfigMap.
async fn add_running_node(facts: &mut Facts, lab: &RoutedSegment) -> Result<()> {
    let segment = &lab.segment;
    await_event(&segment.api.client, "TenantsNotIsolated").await?;
    let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), SYSTEM);
    let owners =
        wait::answer("the loop table, and the owner of the node's Lease", LATER, || async {
            ensure!(on(segment, "n1", "nft", "list tables").await?.contains("loops"));
            let lease = leases.get("plndr-svcs-lock-n1").await?;
            ensure!(!lease.owner_references().is_empty());
            Ok(lease.owner_references().to_vec())
        });
    for owner in owners.await? {
        facts.add(format!("the Lease of n1 belongs to {} {}", owner.kind, owner.name));
    }
    facts.add_fields("summary", &serde_json::from_str(&page(segment, "n1", "/summary").await?)?);
    facts.add_metrics_of("tenant", &page(segment, "n1", "/metrics").await?);
    let session = &told(segment, "n1", "bgp").await?["peers"][0];
    for (name, value) in session.as_object().into_iter().flatten() {
        if name.starts_with("hold") {
            facts.add(format!("session {name} = {value}"));
        }
    }
    add_kernel(facts, segment, "n1").await
}

async fn add_plugin(facts: &mut Facts, lab: &RoutedSegment) -> Result<()> {
    let data = json!({
        "pool-routed": "{addresses: 192.0.2.0/28, announce: bgp}",
        "peer-tor": "{address: 198.18.0.1, as: 65000, local-as: 65001}",
    });
    lab.segment.api.set_pools(&data).await?;
    for router in ["frr", "bird"] {
        let config = plugin(lab, &format!("router-config {router}")).await?.stdout;
        let statements = config
            .lines()
            .map(str::trim)
            .filter(|line| !line.is_empty() && !line.starts_with(['#', '!']));
        facts.extend(statements.map(|line| format!("router-config {router}: {line}")));
    }
    // The uninstall.sh of a release reads these lines, also from a later plugin.
    let planned = plugin(lab, "cleanup --dry-run").await?.stdout;
    let parsed = planned
        .lines()
        .filter(|line| line.starts_with("running: ") || line.starts_with("Service "));
    facts.extend(parsed.map(|line| format!("cleanup prints {line}")));
    let ended = plugin(lab, "cleanup --dry-run -o json").await?;
    facts.add(format!("cleanup ends with {}", ended.status));
    facts.add_fields("cleanup", &serde_json::from_str(&ended.stdout)?);
    Ok(())
}

#[tokio::test]
async fn summary_routes_and_cleanup_match_recording() -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    let local = json!({"spec": {"externalTrafficPolicy": "Local"}});
    let services = [
        lab.segment.expose_with("local", &[VIP], &["n1".to_owned()], &local).await?,
        lab.segment.expose("web", &["192.0.2.8".parse()?], lab.segment.nodes()).await?,
    ];
    let router = start_frr(&lab.segment, "").await?;
    lab.set("bgp_aggregate", "192.0.2.0/24");
    lab.set("tenant_isolation", "true");
    // The group of the Service with the policy Local is recorded in the Lease of its node.
    lab.set("vip_leaderelection", "true");
    lab.start("n1")?;
    lab.await_next_hops(VIP, 1).await?;
    for service in &services {
        service.addresses_within(LATER).await?;
    }
    let mut facts = Facts::about("routed-node");
    facts.add(format!("the router has {:?}", router.prefixes(Family::V4).await?));
    add_running_node(&mut facts, &lab).await?;
    lab.stop("n1").await?;
    let provider = [
        "-n",
        SYSTEM,
        "run",
        "provider",
        "--image=kube-vip-cloud-provider",
        "--labels=app.kubernetes.io/part-of=kube-vip",
    ];
    let mut create = lab.segment.api.kubectl(&provider);
    create.arg(r#"--overrides={"spec": {"serviceAccountName": "kube-vip"}}"#);
    output(create).await?;
    add_plugin(&mut facts, &lab).await?;
    facts.settle()
}
