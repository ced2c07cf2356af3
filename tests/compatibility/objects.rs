//! Facts about Kubernetes objects and HTTP responses of the programs.

use crate::facts::Facts;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Event, Service};
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use tests::cluster::{LATER, wait};
use tests::process::output;
use tokio::process::Command;

pub(crate) const READY: &str = "kube-vip.io/Ready";

/// Who writes in the name of tests.
const TESTS: [&str; 3] = ["unknown", "tests", "kubectl-client-side-apply"];

/// Adds who has written `object`: server-side apply tells owners of fields apart by that.
fn add_managers(facts: &mut Facts, name: &str, object: &impl ResourceExt) {
    let managers = object.managed_fields().iter().filter_map(|entry| entry.manager.as_deref());
    let ours: BTreeSet<_> = managers.filter(|manager| !TESTS.contains(manager)).collect();
    ours.iter().for_each(|manager| facts.add(format!("{name} is written by {manager}")));
}

/// Adds what our programs write on a Service.
pub(crate) fn add_service(facts: &mut Facts, service: &Service) -> Result<()> {
    let name = format!("Service {}", service.name_any());
    let mut object = serde_json::to_value(service)?;
    // It is a sentence, and comes with a later write. conditions.rs waits for it.
    if let Some(annotations) = object["metadata"]["annotations"].as_object_mut() {
        annotations.remove("kube-vip.io/problem");
    }
    for part in ["annotations", "labels", "finalizers"] {
        facts.add_values(&format!("{name} {part}"), &object["metadata"][part]);
    }
    facts.add_values(&format!("{name} address"), &object["spec"]["loadBalancerIP"]);
    facts.add_values(&format!("{name} status"), &object["status"]["loadBalancer"]);
    add_managers(facts, &name, service);
    Ok(())
}

/// Adds the conditions in the status of a Service. Other nodes read what follows the last colon of a message.
pub(crate) fn add_conditions(facts: &mut Facts, name: &str, conditions: &Value) {
    for condition in conditions.as_array().into_iter().flatten() {
        let [kind, status, reason, message] = ["type", "status", "reason", "message"]
            .map(|field| condition[field].as_str().unwrap_or_default());
        // It changes with the state of the Service. conditions.rs waits for each of its values.
        if kind == READY {
            continue;
        }
        let value = message.rsplit(": ").next().unwrap_or_default();
        facts.add(format!("{name} condition {kind} is {status} for {reason}: {value}"));
    }
}

/// Adds the Leases `names`, wherever they are: what is annotated, and which fields are set.
pub(crate) async fn add_leases(facts: &mut Facts, client: &Client, names: &[&str]) -> Result<()> {
    let leases: Api<Lease> = Api::all(client.clone());
    for name in names {
        let all = leases.list(&ListParams::default()).await?;
        let lease = all.into_iter().find(|lease| lease.name_any() == *name);
        // The comparison names the facts that are missing then.
        let Some(lease) = lease else { continue };
        let named = format!("Lease {name}");
        for annotation in lease.annotations().keys() {
            facts.add(format!("{named} annotation {annotation}"));
        }
        let spec = serde_json::to_value(&lease.spec)?;
        for field in spec.as_object().context("no spec")?.keys() {
            facts.add(format!("{named} field {field}"));
        }
        facts.add_values(&format!("{named} lasts"), &spec["leaseDurationSeconds"]);
        add_managers(facts, &named, &lease);
    }
    Ok(())
}

/// Adds the reasons of all Events of our programs, and who reports them about what.
pub(crate) async fn add_events(facts: &mut Facts, client: &Client) -> Result<()> {
    let events: Api<Event> = Api::all(client.clone());
    for event in events.list(&ListParams::default()).await? {
        let component = event
            .reporting_component
            .filter(|name| !name.is_empty())
            .or(event.source.and_then(|source| source.component));
        if !component.as_deref().is_some_and(|name| name.starts_with("kube-vip")) {
            continue;
        }
        let fact = json!([event.type_, event.reason, event.involved_object.kind, component]);
        let words: Vec<_> =
            fact.as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        facts.add(format!("Event {}", words.join(" ")));
    }
    Ok(())
}

/// Waits until there is an Event for this reason.
pub(crate) async fn await_event(client: &Client, reason: &str) -> Result<()> {
    wait::answer(&format!("an Event {reason}"), LATER, || async {
        let mut seen = Facts::about("");
        add_events(&mut seen, client).await?;
        ensure!(seen.lines().any(|event| event.contains(reason)), "{seen:?}");
        Ok(())
    })
    .await
}

/// What is answered at `path` on loopback.
pub(crate) async fn page(port: u16, path: &str) -> Result<String> {
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--fail", "--noproxy", "*", "--max-time", "5"]);
    command.arg(format!("http://127.0.0.1:{port}{path}"));
    output(command).await
}
