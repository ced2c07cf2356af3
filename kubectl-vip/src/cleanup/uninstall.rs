//! `kubectl vip uninstall`: removes the objects of manifests/, and cleans the Services. Each step can be repeated.

use super::{Running, clean, find_programs};
use crate::args::Args;
use crate::output::{Report, line};
use cloud_provider::commands::api::{Api, Objects, RequestError, all_objects, objects_in};
use cloud_provider::commands::installation::{Installation, SYSTEM_NAMESPACE};
use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, Role, RoleBinding};
use serde_json::Value;
use shared::cli::print_stdout;
use std::io::IsTerminal;
use std::process::ExitCode;
use std::time::{Duration, Instant};
use types::text::short_list;

const ANNOUNCER: &str = "kube-vip-ds";
const PROVIDER: &str = "kube-vip-cloud-provider";
const ANNOUNCER_WORKLOAD: &str = "DaemonSet kube-system/kube-vip-ds";
const PROVIDER_WORKLOAD: &str = "StatefulSet kube-system/kube-vip-cloud-provider";
const ANNOUNCER_ACCOUNT: &str = "kube-vip";
const PROVIDER_ACCOUNT: &str = "kube-vip-cloud-controller";
const OWNER: &str = "/metadata/ownerReferences/0/name";
/// A pod on a node that is down never ends.
const PODS_TIMEOUT: Duration = Duration::from_secs(45);

pub(crate) async fn run(args: &Args<'_>, is_confirmed: bool) -> Result<ExitCode, String> {
    let api = args.connect().await?;
    let (installation, running) = find_programs(&api).await?;
    if let Some(error) = &installation.templates_error {
        return Err(format!(
            "nothing was changed, because the workloads cannot be listed: {error}"
        ));
    }
    let others = running.iter().filter(|workload| !is_removed_here(workload));
    let others = Vec::from_iter(others.map(ToString::to_string));
    if !others.is_empty() {
        return Err(format!(
            "nothing was changed, because this command does not remove {}. docs/guides/uninstall.md says what to do first",
            others.join("; ")
        ));
    }
    let mut workloads = vec![(objects_in::<StatefulSet>(SYSTEM_NAMESPACE), PROVIDER)];
    match may_hold_control_plane(&installation, &running) {
        Some(true) => {
            say("The DaemonSet kube-vip-ds stays, because it may hold the control-plane address.")
        }
        Some(false) => workloads.push((objects_in::<DaemonSet>(SYSTEM_NAMESPACE), ANNOUNCER)),
        None => {}
    }
    if let Some(context) = &args.kubeconfigs.context {
        say(&format!("Context: {context}"));
    }
    let mut affected = clean(&api, &running, true).await?.services;
    affected.retain(|_, addresses| !addresses.is_empty());
    say("These Services will become unreachable from outside the cluster:");
    for (service, addresses) in &affected {
        say(&format!("- {service}: {}", short_list(addresses)));
    }
    if affected.is_empty() {
        say("- none");
    }
    if !is_confirmed {
        confirm()?;
    }

    let again =
        |error: String| format!("{error}; the removal is not complete, so run this command again");
    stop_programs(&api, workloads).await.map_err(|error| again(error.to_string()))?;
    delete_accounts(&api).await.map_err(|error| again(error.to_string()))?;
    let (_, running) = find_programs(&api).await.map_err(again)?;
    let status = clean(&api, &running, false).await.map_err(again)?.print(args);
    say("The ConfigMap kubevip stays. The nodes drop the addresses within two minutes.");
    Ok(status)
}

/// Returns whether `workload` is one of manifests/, and the control-plane address does not depend on it.
fn is_removed_here(workload: &Running) -> bool {
    let is_of_manifests = [ANNOUNCER_WORKLOAD, PROVIDER_WORKLOAD].contains(&&*workload.name);
    is_of_manifests && !workload.may_have_control_plane
}

/// The original prints its DaemonSet for the control plane with the name of ours for Services. `None`
/// if there is no such DaemonSet.
fn may_hold_control_plane(installation: &Installation, running: &[Running]) -> Option<bool> {
    let template = installation.templates.iter().find(|it| it.to_string() == ANNOUNCER_WORKLOAD)?;
    let serves_only_services = running
        .iter()
        .any(|workload| workload.name == ANNOUNCER_WORKLOAD && !workload.may_have_control_plane);
    Some(
        !serves_only_services
            && template.container.switch("controlplane", "cp_enable") != Some(false),
    )
}

fn confirm() -> Result<(), String> {
    if !std::io::stdin().is_terminal() {
        return Err("nothing was changed: without a terminal, confirm with --yes".to_owned());
    }
    say("Uninstall kube-vip and its cloud provider? [y/N]");
    let answer = std::io::stdin().lines().next().and_then(Result::ok).unwrap_or_default();
    if matches!(answer.trim().to_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err("nothing was changed".to_owned())
}

/// Deletes the workloads, and waits for their pods. These need their roles to release their Leases.
async fn stop_programs(api: &Api, workloads: Vec<(Objects, &str)>) -> Result<(), RequestError> {
    for (objects, name) in &workloads {
        delete(api, objects.clone(), name).await?;
    }
    let started_at = Instant::now();
    while started_at.elapsed() < PODS_TIMEOUT {
        let pods: Vec<Value> = api.list_metadata(objects_in::<Pod>(SYSTEM_NAMESPACE)).await?;
        if !pods.iter().any(|pod| workloads.iter().any(|(_, name)| text(pod, OWNER) == *name)) {
            break;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

async fn delete_accounts(api: &Api) -> Result<(), RequestError> {
    delete_account(api, PROVIDER_ACCOUNT, &[PROVIDER_ACCOUNT]).await?;
    let users = users_of_announcer_account(api).await?;
    if !users.is_empty() {
        say(&format!("The ServiceAccount kube-vip and its roles stay, for {}.", short_list(users)));
        return Ok(());
    }
    delete_account(api, ANNOUNCER_ACCOUNT, &["kube-vip-leases", "kube-vip-pools"]).await
}

/// Returns the DaemonSets and pods for the control plane that use the account `kube-vip`.
async fn users_of_announcer_account(api: &Api) -> Result<Vec<String>, RequestError> {
    let mut objects: Vec<Value> =
        api.list_current(objects_in::<DaemonSet>(SYSTEM_NAMESPACE), "").await?;
    objects.extend(api.list_current::<Value>(objects_in::<Pod>(SYSTEM_NAMESPACE), "").await?);
    let mut users = Vec::new();
    for object in &objects {
        let name = text(object, "/metadata/name");
        let pod = object.pointer("/spec/template").unwrap_or(object);
        let has_account = text(pod, "/spec/serviceAccountName") == ANNOUNCER_ACCOUNT;
        // The DaemonSet of k3s.sh has an account of its own, and uses this one once "kube-vip manifest" has printed it again.
        if matches!(name, ANNOUNCER | "kube-vip-cp-ds")
            || (has_account && text(object, OWNER) != ANNOUNCER)
        {
            users.push(name.to_owned());
        }
    }
    Ok(users)
}

/// Deletes a ServiceAccount with its ClusterRole, and the `roles` in its namespace.
async fn delete_account(api: &Api, account: &str, roles: &[&str]) -> Result<(), RequestError> {
    for name in roles {
        delete(api, objects_in::<RoleBinding>(SYSTEM_NAMESPACE), name).await?;
        delete(api, objects_in::<Role>(SYSTEM_NAMESPACE), name).await?;
    }
    delete(api, all_objects::<ClusterRoleBinding>(), &format!("system:{account}-binding")).await?;
    delete(api, all_objects::<ClusterRole>(), &format!("system:{account}-role")).await?;
    delete(api, objects_in::<ServiceAccount>(SYSTEM_NAMESPACE), account).await
}

async fn delete(api: &Api, objects: Objects, name: &str) -> Result<(), RequestError> {
    let resource = objects.url_path.rsplit('/').next().unwrap_or_default().to_owned();
    match api.delete(objects, name).await {
        Ok(_) => say(&format!("{resource}/{name} deleted")),
        Err(RequestError::NotFound(_)) => {}
        Err(error) => return Err(error),
    }
    Ok(())
}

fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// A closed output must not stop the removal halfway.
fn say(message: &str) {
    let _status = print_stdout(&(line(message) + "\n"));
}
