//! `kubectl vip cleanup`: removes what both programs have left in the cluster.

mod leftovers;
pub(crate) mod uninstall;

use crate::args::Args;
use crate::facts::HeldLease;
use crate::output::{Level, Report, Style, count, line};
use cloud_provider::commands::api::{Api, RequestError, all_objects, objects_in};
use cloud_provider::commands::installation::pods::Workload;
use cloud_provider::commands::installation::{Installation, Search};
use futures::{StreamExt, stream};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use leftovers::{Leftovers, is_lease_for_services};
use serde::Serialize;
use serde_json::{Value, json};
use shared::cli::print_stderr;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::process::ExitCode;
use std::time::Duration;
use types::kubernetes::ObjectKey;
use types::node_summary::NodeSummary;
use types::text::short_list;

/// A program that runs renews its Lease several times within this.
const LEASE_OBSERVATION_SECONDS: u32 = 12;
const CONCURRENT_WRITES: usize = 16;
/// Another controller may write a Service between our read and our write.
const ATTEMPTS: usize = 3;
/// What is outside the API server, so that this command cannot remove it.
const STAYS: [&str; 3] = [
    "addresses that are reserved at a cloud, which cost money until you give them back there",
    "port mappings in the router, until they expire or you delete them there",
    "empty nftables tables of kube-vip on the nodes, until a reboot",
];

/// The output.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Cleanup {
    dry_run: bool,
    /// The workloads that have to be removed first.
    running: Vec<String>,
    /// Each Service with the addresses that leave its status.
    services: BTreeMap<String, Vec<IpAddr>>,
    leases: Vec<String>,
    stays: &'static [&'static str],
    errors: Vec<String>,
}

/// A workload that writes to Services.
struct Running {
    name: String,
    may_have_control_plane: bool,
}

impl fmt::Display for Running {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        if self.may_have_control_plane {
            f.write_str(", which may also hold the control-plane address")?;
        }
        Ok(())
    }
}

pub(crate) async fn run(args: &Args<'_>, dry_run: bool) -> Result<ExitCode, String> {
    let api = args.connect().await?;
    let (_, running) = find_programs(&api).await?;
    Ok(clean(&api, &running, dry_run).await?.print(args))
}

/// Returns the installation, and its workloads that write to Services.
async fn find_programs(api: &Api) -> Result<(Installation, Vec<Running>), String> {
    let installation = Installation::discover(api, Search::Complete).await;
    if let Some(error) = &installation.pods_error {
        return Err(format!("cannot list the pods of kube-vip: {error}"));
    }
    // A deleted pod on a lost node must not block the removal.
    let running =
        running_workloads(api, installation.workloads(|_| false).unwrap_or_default()).await;
    Ok((installation, running))
}

async fn clean(api: &Api, running: &[Running], dry_run: bool) -> Result<Cleanup, String> {
    let running = running.iter().map(ToString::to_string).collect();
    let mut cleanup = Cleanup { dry_run, running, stays: &STAYS, ..Cleanup::default() };
    if !dry_run && !cleanup.running.is_empty() {
        return Err(format!(
            "nothing was changed, because this still runs: {}. Remove it first, with make uninstall or helm uninstall",
            cleanup.running.join("; ")
        ));
    }
    let leases = list_leases(api).await?;
    if !dry_run {
        ensure_not_renewed(api, &leases).await?;
    }

    let services: Vec<Value> = api
        .list_current(all_objects::<Service>(), "")
        .await
        .map_err(|error| format!("cannot list the Services: {error}"))?;
    let clean = async |found: Leftovers| {
        let result = if dry_run { Ok(()) } else { clean_service(api, &found.key).await };
        (found, result)
    };
    let mut results = stream::iter(services.iter().filter_map(Leftovers::of_service))
        .map(clean)
        .buffered(CONCURRENT_WRITES);
    while let Some((Leftovers { key, addresses, .. }, result)) = results.next().await {
        match result {
            Ok(()) | Err(RequestError::NotFound(_)) => {
                drop(cleanup.services.insert(key.to_string(), addresses))
            }
            Err(error) => cleanup.errors.push(format!("cannot clean the Service {key}: {error}")),
        }
    }
    for key in leases.keys() {
        let result = if dry_run {
            Ok(Value::Null)
        } else {
            api.delete(objects_in::<Lease>(&key.namespace), &key.name).await
        };
        match result {
            Ok(_) | Err(RequestError::NotFound(_)) => cleanup.leases.push(key.to_string()),
            Err(error) => cleanup.errors.push(format!("cannot delete the Lease {key}: {error}")),
        }
    }
    Ok(cleanup)
}

/// Returns the workloads that write to Services. One for the control plane alone may go on running.
async fn running_workloads(api: &Api, workloads: Vec<Workload>) -> Vec<Running> {
    let mut running = Vec::new();
    for workload in workloads {
        if !workload.container.is_announcer {
            running.push(Running { name: workload.name, may_have_control_plane: false });
            continue;
        }
        let mut summary: Option<NodeSummary> = None;
        if workload.services.as_ref().is_some_and(|settings| settings.is_guess)
            && let Some(pod) = workload.pods.iter().find(|pod| pod.is_ready)
            && let Some(port) = pod.http_port
        {
            summary = api.ask_pod(&pod.key, port, "summary").await.ok();
        }
        // In doubt the control-plane address must not go.
        let by_settings = workload.container.switch("controlplane", "cp_enable") != Some(false);
        let (services, may_have_control_plane) = match summary {
            Some(summary) => (summary.services, summary.control_plane),
            None => (workload.services, by_settings),
        };
        if services.is_some() {
            running.push(Running { name: workload.name, may_have_control_plane });
        }
    }
    running
}

async fn list_leases(api: &Api) -> Result<BTreeMap<ObjectKey, Lease>, String> {
    let all: Vec<Lease> = api
        .list_current(all_objects::<Lease>(), "")
        .await
        .map_err(|error| format!("cannot list the Leases: {error}"))?;
    let ours = all.into_iter().filter(is_lease_for_services);
    Ok(ours
        .map(|lease| {
            (ObjectKey::new(lease.namespace().unwrap_or_default(), lease.name_any()), lease)
        })
        .collect())
}

/// Finds a program that runs outside a pod, or in one that is still ending.
async fn ensure_not_renewed(api: &Api, leases: &BTreeMap<ObjectKey, Lease>) -> Result<(), String> {
    for second in 0..LEASE_OBSERVATION_SECONDS {
        if leases
            .values()
            .all(|lease| HeldLease::new(lease, Timestamp::now().as_second()).is_none())
        {
            break;
        }
        if second == 0 {
            print_stderr(&"Making sure that no program renews its Lease.");
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        for (key, lease) in list_leases(api).await? {
            if leases.get(&key) != Some(&lease)
                && let Some(HeldLease { holder, .. }) =
                    HeldLease::new(&lease, Timestamp::now().as_second())
            {
                return Err(format!(
                    "nothing was changed, because {holder} still runs and renews the Lease {key}: stop it first"
                ));
            }
        }
    }
    Ok(())
}

async fn clean_service(api: &Api, key: &ObjectKey) -> Result<(), RequestError> {
    for _ in 1..ATTEMPTS {
        match write_service(api, key).await {
            Err(RequestError::Refused(_)) => {}
            result => return result,
        }
    }
    write_service(api, key).await
}

/// The status comes last, because after an interruption it still shows that the Service was ours.
async fn write_service(api: &Api, key: &ObjectKey) -> Result<(), RequestError> {
    let services = || objects_in::<Service>(&key.namespace);
    // A merge patch replaces whole lists, so it must fail if others have changed them.
    let version = |object: &Value| json!(object.pointer("/metadata/resourceVersion"));
    let mut object: Value = api.get(services(), &key.name).await?;
    let Some(Leftovers { mut metadata, removes_spec_address, status, .. }) =
        Leftovers::of_service(&object)
    else {
        return Ok(());
    };
    if !metadata.is_empty() || removes_spec_address {
        metadata.insert("resourceVersion".to_owned(), version(&object));
        let spec = if removes_spec_address { json!({"loadBalancerIP": null}) } else { json!({}) };
        object =
            api.patch(services(), &key.name, &json!({"metadata": metadata, "spec": spec})).await?;
    }
    if !status.is_empty() {
        let patch = json!({"metadata": {"resourceVersion": version(&object)}, "status": status});
        api.patch_status(services(), &key.name, &patch).await?;
    }
    Ok(())
}

impl Report for Cleanup {
    fn text(&self, style: Style) -> String {
        let mut lines = Vec::from_iter(self.running.iter().map(|name| format!("running: {name}")));
        for (key, addresses) in &self.services {
            let addresses =
                if addresses.is_empty() { "no address".to_owned() } else { short_list(addresses) };
            lines.push(format!("Service {key}: {addresses}"));
        }
        lines.extend(self.leases.iter().map(|key| format!("Lease {key}")));
        lines.extend(
            self.stays.iter().map(|what| format!("Not removed, if there are any: {what}.")),
        );
        let (services, leases) =
            (count(self.services.len(), "Service"), count(self.leases.len(), "Lease"));
        lines.push(if self.dry_run {
            format!("Would clean {services}, and delete {leases}.")
        } else {
            format!("Cleaned {services}, and deleted {leases}.")
        });
        let errors = self.errors.iter().map(|error| style.row(Level::Fails, error));
        lines.iter().map(|text| line(text) + "\n").chain(errors).collect()
    }

    fn is_well(&self) -> bool {
        self.errors.is_empty()
    }

    fn notes(&self) -> &[String] {
        &[]
    }
}
