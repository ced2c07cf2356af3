//! The conditions that both programs write into the status of a Service, and read from each other.

use crate::facts::{Facts, files, read_json, recording, write};
use crate::host::on;
use crate::objects::{READY, add_conditions, add_leases};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node, Service};
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use tests::cluster::service::{NewService, TestService};
use tests::cluster::{LATER, SYSTEM, wait};
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::cloud_provider;
use types::status_conditions::StatusConditions;

const CONTROL_PLANE_LEASE: &str = "plndr-cp-lock";
/// The beginnings by which a released version decides on a message of [`READY`]. The rest of it is for people.
const PARSED_BEGINNINGS: [&str; 3] =
    ["cloud provider: ", "it has no address: ", "another host answers for 198.18.0.121: "];

pub(crate) fn conditions_of(service: &Service) -> Value {
    json!(service.status.as_ref().and_then(|status| status.conditions.as_ref()))
}

/// Returns `service` as soon as it has a condition for each of `reasons`.
pub(crate) async fn await_reasons(service: &TestService, reasons: &[&str]) -> Result<Service> {
    let with_all = |now: &Service| {
        let conditions = now.status.as_ref()?.conditions.as_ref()?;
        for reason in reasons {
            conditions.iter().find(|condition| condition.reason == *reason)?;
        }
        Some(now.clone())
    };
    service.becomes(&format!("conditions for {reasons:?}"), LATER, with_all).await
}

/// Adds all that programs read in `conditions`.
pub(crate) fn add_parsed_parts(facts: &mut Facts, name: &str, conditions: &Value) {
    add_conditions(facts, name, conditions);
    for condition in conditions.as_array().into_iter().flatten() {
        if condition["type"] != READY {
            continue;
        }
        let [status, reason, message] = ["status", "reason", "message"]
            .map(|field| condition[field].as_str().unwrap_or_default());
        let beginning = PARSED_BEGINNINGS.into_iter().find(|text| message.starts_with(text));
        let beginning = beginning.unwrap_or_default();
        facts.add(format!("{name} condition {READY} is {status} for {reason}: {beginning:?}"));
    }
}

/// Returns a Service for each condition that a node writes. No cloud provider runs yet.
async fn reported_by_node(segment: &mut BareSegment) -> Result<Vec<Service>> {
    let settings = [
        ("cp_enable", "true"),
        ("address", "198.18.0.200"),
        ("svc_control_plane_namespaces", NAMESPACE),
    ];
    on(segment, CLIENT, "ip", "address add 198.18.0.121/32 dev eth0").await?;
    segment.start_announcer("n1", &settings)?;
    let wanted: [(&str, u8, &[&str]); 4] = [
        ("announced", 100, &["Announced"]),
        ("in-pool", 113, &["Announced", "AnnouncedByPool"]),
        ("left-to-others", 130, &["Allocated"]),
        ("on-control-plane", 200, &["Announced", "Shared"]),
    ];
    let pending = segment.api.create(NAMESPACE, NewService::called("pending")).await?;
    let occupied = segment.expose("occupied", &[ipv4(121)], &[]).await?;
    let mut services = Vec::new();
    for (name, number, reasons) in wanted {
        let service = segment.expose(name, &[ipv4(number)], segment.nodes()).await?;
        services.push(await_reasons(&service, reasons).await?);
    }
    services.push(await_reasons(&occupied, &["NoAddress"]).await?);
    services.push(await_reasons(&pending, &["NoAddress"]).await?);
    Ok(services)
}

/// Returns a Service for each condition that the cloud provider writes.
async fn reported_by_provider(segment: &BareSegment) -> Result<Vec<Service>> {
    let provider = cloud_provider(segment.api.provider())?;
    let wanted: [(&str, &[&str]); 2] =
        [("on-nodes", &["OnNodes", "PoolOfNodes"]), ("same-port", &["StaticConflict"])];
    let mut services = Vec::new();
    for (name, reasons) in wanted {
        let service = NewService::called(name).annotated("kube-vip.io/pool", "hosts");
        let service = segment.api.create(NAMESPACE, service).await?;
        let reported = await_reasons(&service, reasons).await;
        services.push(reported.with_context(|| provider.last_lines())?);
    }
    Ok(services)
}

/// Returns a Service whose address a kubelet has taken for that of its Node.
async fn chosen_by_kubelet(segment: &BareSegment) -> Result<Service> {
    let address = ipv4(101);
    let service = segment.expose("chosen-by-kubelet", &[address], segment.nodes()).await?;
    await_reasons(&service, &["Announced"]).await?;
    let status = json!({"status": {"addresses": [{"type": "InternalIP", "address": address}]}});
    let nodes: Api<Node> = Api::all(segment.api.client.clone());
    nodes.patch_status("n1", &PatchParams::default(), &Patch::Merge(status)).await?;
    await_reasons(&service, &["Announced", "ChosenByKubelet"]).await
}

/// Adds the ports by which other processes decide whether a Service may have the control-plane address.
async fn add_control_plane_ports(facts: &mut Facts, segment: &BareSegment) -> Result<()> {
    let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), SYSTEM);
    let ports_of = |lease: Option<&Lease>| lease?.annotations().get("kube-vip.io/ports").cloned();
    let ports = wait::object(leases, CONTROL_PLANE_LEASE, "its ports", LATER, ports_of).await?;
    for port in ports.split(',') {
        facts.add(format!("Lease {CONTROL_PLANE_LEASE} has the port {port}"));
    }
    add_leases(facts, &segment.api.client, &[CONTROL_PLANE_LEASE]).await
}

#[tokio::test]
async fn written_conditions_match_recording() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let pools = json!({
        "pool-lan": "{addresses: 198.18.0.112/29, announce: layer2}",
        "pool-cni": "{addresses: 198.18.0.130, announce: none}",
        "pool-hosts": "{addresses: nodes, kube-proxy-mode: nftables, auto-assign: false}",
    });
    segment.api.set_pools(&pools).await?;
    let mut services = reported_by_node(&mut segment).await?;
    services.extend(reported_by_provider(&segment).await?);
    services.push(chosen_by_kubelet(&segment).await?);

    let mut facts = Facts::about("conditions");
    let mut stored = BTreeMap::new();
    for service in &services {
        let name = format!("Service {}", service.name_any());
        add_parsed_parts(&mut facts, &name, &conditions_of(service));
        facts.add_values(&format!("{name} status"), &json!(service.status)["loadBalancer"]);
        if let Some(problem) = service.annotations().get("kube-vip.io/problem") {
            let (reason, _) = problem.split_once(':').context("a problem without a reason")?;
            facts.add(format!("{name} has the problem {reason}"));
        }
        stored.insert(service.name_any(), conditions_of(service));
    }
    add_control_plane_ports(&mut facts, &segment).await?;
    if recording() {
        write("conditions.json", &serde_json::to_string_pretty(&stored)?)?;
    }
    facts.settle()
}

#[test]
fn recorded_conditions_are_understood_and_written_back_alike() -> Result<()> {
    if recording() {
        return Ok(());
    }
    for (file, path) in [files("conditions.json")?, files("subnet-conditions.json")?].concat() {
        let stored: BTreeMap<String, Vec<Value>> = serde_json::from_value(read_json(&path)?)?;
        for (name, list) in stored {
            let parsed = StatusConditions::parse(list.clone()).context("no condition")?;
            ensure!(parsed.others.is_empty(), "{file}: not understood: {:?}", parsed.others);
            let mut before = Facts::about("");
            let mut after = Facts::about("");
            add_parsed_parts(&mut before, &name, &json!(list));
            add_parsed_parts(&mut after, &name, &parsed.to_json("2000-01-01T00:00:00Z"));
            ensure!(before.lines().eq(after.lines()), "{file}: {before:?} became {after:?}");

            let ready = parsed.ready.context("no condition Ready")?;
            let is_from_provider = name == "on-nodes" || name == "same-port";
            assert_eq!(ready.is_from_provider(), is_from_provider, "{file}: {name}");
            assert_eq!(ready.only_lacks_address(), name == "pending", "{file}: {name}");
            let is_occupied = ready.occupied_address().is_some_and(|vip| vip.ip() == ipv4(121));
            assert_eq!(is_occupied, name == "occupied", "{file}: {name}");
        }
    }
    Ok(())
}
