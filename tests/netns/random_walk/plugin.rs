//! Holds `kubectl vip check` and `status` against what the network shows.

use super::cluster::Cluster;
use super::config::Mode;
use super::pod_tunnel::pod_address;
use super::promises::{Violations, traffic};
use super::snapshot::{SeenService, Snapshot};
use super::steps::Step;
use crate::random_walk::network::RouterName;
use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::{Value, from_value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use tests::e2e_hosts::NODES;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::{ScratchFile, program};
use tests::process::{output, run};
use tests::wait::{self, LATER};

/// What has happened since the promises last held.
#[derive(Default)]
pub(super) struct Forecast {
    /// The findings of `check` that say that Services will not be announced.
    warnings: String,
    /// The Services and applications that were edited, which `check` cannot foresee.
    edited: BTreeSet<String>,
    has_edited_nodes: bool,
}

impl Forecast {
    pub(super) fn note(&mut self, step: &Step) {
        match step {
            Step::Create(name, _)
            | Step::Edit(name, _)
            | Step::Replace(name)
            | Step::Delete(name) => {
                self.edited.insert(name.clone());
            }
            Step::Pods(app, _) => {
                self.edited.insert((*app).to_owned());
            }
            Step::Node(..) => self.has_edited_nodes = true,
            _ => {}
        }
    }

    /// Returns the Services that have gone dark by edits of the ConfigMap, and that `check` has not named.
    pub(super) fn misses(&self, before: &Snapshot, after: &Snapshot) -> Violations {
        let mut found = Violations::new();
        let is_edited = |service: &SeenService| {
            self.edited.contains(&service.name) || self.edited.contains(service.manifest.app)
        };
        for service in before.served() {
            let Some(now) = after.service(&service.name) else { continue };
            let mut kept =
                service.addresses.iter().filter(|address| now.addresses.contains(address));
            let Some(address) =
                kept.find(|ip| is_announced(before, **ip) && !is_announced(after, **ip))
            else {
                continue;
            };
            let mut holders = before
                .services
                .iter()
                .chain(&after.services)
                .filter(|other| other.addresses.contains(address));
            if self.warnings.contains(&format!("/{} ", service.name)) {
                println!("check has foretold that {address} goes dark");
            } else if !self.has_edited_nodes && !holders.any(is_edited) {
                found.insert(
                    format!("check for {}", service.name),
                    format!("{address} went dark; it said: {}", self.warnings),
                );
            }
        }
        found
    }
}

fn is_announced(snapshot: &Snapshot, address: IpAddr) -> bool {
    !snapshot.owners(address).is_empty()
        || RouterName::ALL.into_iter().any(|router| !snapshot.routed_to(router, address).is_empty())
}

/// Creates the Pods by which the plugin finds kube-vip.
pub(super) async fn register_announcers(cluster: &Cluster) -> Result<()> {
    let pods: Api<Pod> = Api::namespaced(cluster.segment.api.client.clone(), "kube-system");
    for node in NODES {
        let args = ["manager", "--services"];
        let pod = json!({
            "metadata": {"name": node, "labels": {"app.kubernetes.io/part-of": "kube-vip"}},
            "spec": {
                "nodeName": node, "hostNetwork": true, "serviceAccountName": "kube-vip",
                "containers": [{"name": "kube-vip", "image": "kube-vip", "args": args}],
            },
        });
        pods.create(&PostParams::default(), &from_value(pod)?).await?;
        let status = json!({"status": {"phase": "Running", "podIP": pod_address(node)?, "conditions": [{"type": "Ready", "status": "True"}]}});
        pods.patch_status(node, &PatchParams::default(), &Patch::Merge(status)).await?;
    }
    Ok(())
}

/// Waits until each node answers the API server, so that the plugin does not fall back to guessing.
pub(super) async fn await_summaries(cluster: &Cluster) -> Result<()> {
    for node in NODES {
        let path = format!("/api/v1/namespaces/kube-system/pods/{node}:2112/proxy/summary");
        wait::answer(&path, LATER, || {
            output(cluster.segment.api.kubectl(&["get", "--raw", &path]))
        })
        .await?;
    }
    Ok(())
}

async fn ask(cluster: &Cluster, words: &[&str]) -> Result<Value> {
    let mut command = program("kubectl-vip")?;
    command.args(words).arg("--output=json").env("KUBECONFIG", cluster.segment.api.admin());
    let ended = run(command).await?;
    serde_json::from_str(&ended.stdout).context(ended.stderr)
}

/// Gives the ConfigMap this `data`, whatever `check` says of it.
pub(super) async fn check_and_write(cluster: &mut Cluster, data: &Value) -> Result<()> {
    let metadata = json!({"name": "kubevip", "namespace": "kube-system"});
    let object =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    let file = ScratchFile::with(&object.to_string())?;
    let answer = ask(cluster, &["check", "-f", &file.path().to_string_lossy()]).await?;
    let findings = answer
        .get("findings")
        .and_then(Value::as_array)
        .context("no findings")?
        .iter()
        .map(Value::to_string);
    cluster
        .forecast
        .warnings
        .extend(findings.filter(|finding| finding.contains("will not be announced")));
    cluster.segment.api.set_pools(data).await
}

/// Finds Services that `status` calls broken while the client gets answers, or well while no client can.
pub(super) async fn compare_status(
    cluster: &Cluster,
    snapshot: &Snapshot,
    found: &mut Violations,
) -> Result<()> {
    let status = ask(cluster, &["status", "-n", NAMESPACE]).await?;
    // The promises about traffic show that the client gets answers at these.
    let answering = traffic::reachable(snapshot);
    for row in status.get("services").and_then(Value::as_array).context("no Services")? {
        let Some(service) = snapshot.service(row["name"].as_str().unwrap_or_default()) else {
            continue;
        };
        let answers_at = |address: &IpAddr| {
            answering.iter().any(|(other, at)| other.name == service.name && at == address)
        };
        let is_answering =
            !service.addresses.is_empty() && service.addresses.iter().all(answers_at);
        // The client is behind only one of the routers, and outside the DMZ.
        let may_answer_others = snapshot.is_served(service)
            && service.addresses.iter().all(|address| is_announced(snapshot, *address))
            && !snapshot.objects.endpoints_of(service.manifest.app).serving().is_empty();
        let is_left_to_others = snapshot.rules(service).mode() == Mode::None;
        if (row["level"] == "fails" && is_answering)
            || (row["level"] == "ok" && !may_answer_others && !is_left_to_others)
        {
            found.insert(
                format!("verdict on {}", service.name),
                format!("status says {row}; the client gets answers: {is_answering}"),
            );
        }
    }
    Ok(())
}
