//! What an announcer costs in a cluster of 1,000 nodes and 10,000 Services: an API server alone, on which the objects of all
//! nodes are renewed as kubelets do, and announcers in network namespaces. MetalLB's speaker takes their place at the end.

use crate::idle_footprint::mebibytes;
use crate::many_services::speaker::Speaker;
use crate::many_services::{
    ACCOUNT, AT_ONCE, all, await_addresses, create_services, move_pods, node_name, repeat, settle,
};
use crate::report::{Report, Table, Unit};
use anyhow::{Context, Result};
use futures::{StreamExt, stream};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::{Value, json};
use std::time::Duration;
use tests::api_server::Bare;
use tests::audit::{AuditEntry, entries};
use tests::footprint::PodProcess;
use tests::l2_cluster::BareSegment;

pub(crate) const NODES: u32 = 1_000;
pub(crate) const SERVICES: u32 = 10_000;
/// Numbers of announcers that are measured.
const ANNOUNCERS: [usize; 2] = [1, 20];
/// How often a kubelet renews its Lease, and the status of its Node.
const LEASE_INTERVAL: Duration = Duration::from_secs(10);
const STATUS_INTERVAL: Duration = Duration::from_secs(300);
/// Images in the status of a Node, as many as kubelets report at most: some 10 kB.
const IMAGES: u32 = 50;
/// The time that is measured: each watch begins anew in it.
const MEASURED: Duration = Duration::from_secs(90);
const KUBELET_NAMESPACE: &str = "kube-node-lease";

/// Measures each number of announcers, and then MetalLB's speaker.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\n{NODES} nodes and {SERVICES} Services on an API server without a cluster");
    let most = ANNOUNCERS.iter().copied().max().unwrap_or_default();
    let mut segment = BareSegment::make(most).await?;
    create_objects(&segment, u32::try_from(most)?).await?;
    let title = format!("An announcer beside {NODES} nodes, {SERVICES} Services");
    let mut table = Table::new(title, &["average", "highest"]);
    for count in ANNOUNCERS {
        let nodes: Vec<_> = segment.nodes().iter().take(count).cloned().collect();
        for node in &nodes {
            // Where one is started again, another node takes over, and is written to all Services.
            if segment.announcer(node).is_err() {
                segment.start_announcer(node, &[])?;
            }
        }
        // The first has started alone, and so owns all.
        await_addresses(&segment, &node_name(1), SERVICES).await?;
        settle(&segment, true).await.with_context(|| segment.last_lines())?;
        let mut processes = Vec::new();
        for node in nodes {
            let process = PodProcess::outside(segment.announcer(&node)?.pid()?);
            processes.push((node, process));
        }
        add_under_load(&segment, &format!("{count} running"), &processes, &mut table).await?;
    }
    report.add(table);
    let nodes = segment.nodes().to_vec();
    for node in &nodes {
        segment.announcer(node)?.kill().await?;
    }
    let node = nodes.into_iter().next().context("there is no node")?;
    let speaker = Speaker::start(&segment, &node, SERVICES).await?;
    settle(&segment, false).await?;
    let process = (node, PodProcess::outside(speaker.pid()?));
    let mut table = Table::new("MetalLB's speaker with the same objects", &["average", "highest"]);
    add_under_load(&segment, "1 running", &[process], &mut table).await?;
    report.add(table);
    Ok(())
}

/// Measures `processes` while the objects of the cluster change.
async fn add_under_load(
    segment: &BareSegment,
    title: &str,
    processes: &[(String, PodProcess)],
    table: &mut Table,
) -> Result<()> {
    // The load ends with the measurement.
    tokio::select! {
        ended = change_objects(segment) => ended,
        measured = add_figures(segment, title, processes, table) => measured,
    }
}

async fn create_objects(segment: &BareSegment, existing_nodes: u32) -> Result<()> {
    let nodes =
        stream::iter(existing_nodes + 1..=NODES).map(|number| create_node(&segment.api, number));
    all(nodes.buffer_unordered(AT_ONCE)).await?;
    all(stream::iter(1..=NODES).map(|node| renew_lease(segment, node)).buffer_unordered(AT_ONCE))
        .await?;
    create_services(segment, SERVICES, NODES).await
}

pub(crate) async fn create_node(api: &Bare, number: u32) -> Result<()> {
    let nodes: Api<Node> = Api::all(api.client.clone());
    let node = serde_json::from_value(json!({"metadata": {"name": node_name(number)}}))?;
    nodes.create(&PostParams::default(), &node).await?;
    update_status(api, number).await
}

/// Writes the status of a Node, with a new heartbeat.
async fn update_status(api: &Bare, number: u32) -> Result<()> {
    let nodes: Api<Node> = Api::all(api.client.clone());
    let image = |image: u32| {
        let name = format!("registry.example.com/team-{number}/program-{image}");
        json!({"names": [format!("{name}@sha256:{image:064x}"), format!("{name}:v1.{image}")], "sizeBytes": 1_000_000})
    };
    let status = json!({"status": {
        "conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady", "lastHeartbeatTime": timestamp()?}],
        "images": (0..IMAGES).map(image).collect::<Vec<_>>(),
    }});
    nodes.patch_status(&node_name(number), &PatchParams::default(), &Patch::Merge(status)).await?;
    Ok(())
}

async fn renew_lease(segment: &BareSegment, number: u32) -> Result<()> {
    let leases: Api<Lease> = Api::namespaced(segment.api.client.clone(), KUBELET_NAMESPACE);
    let name = node_name(number);
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": name},
        "spec": {"holderIdentity": name, "leaseDurationSeconds": 40, "renewTime": timestamp()?},
    });
    leases.patch(&name, &PatchParams::apply("tests").force(), &Patch::Apply(&lease)).await?;
    Ok(())
}

/// The time in the format of a Lease, which is one of those for other objects, too.
fn timestamp() -> Result<Value> {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
    use k8s_openapi::jiff::Timestamp;
    Ok(serde_json::to_value(MicroTime(Timestamp::now()))?)
}

/// Renews the objects of all nodes and moves pods, until it is dropped.
async fn change_objects(segment: &BareSegment) -> Result<()> {
    let renew = repeat(LEASE_INTERVAL / NODES, |turn| renew_lease(segment, turn % NODES + 1));
    let update =
        repeat(STATUS_INTERVAL / NODES, |turn| update_status(&segment.api, turn % NODES + 1));
    tokio::try_join!(renew, update, move_pods(segment, SERVICES, NODES)).map(|_| ())
}

/// What an announcer has taken since it was started.
struct Usage {
    processor_time: Duration,
    memory: u64,
    /// Bytes that the API server has sent to it.
    received: u64,
}

fn usage(segment: &BareSegment, processes: &[(String, PodProcess)]) -> Result<Vec<Usage>> {
    let of = |(node, process): &(String, PodProcess)| {
        Ok(Usage {
            processor_time: process.processor_time()?,
            memory: process.memory()?.resident,
            received: segment.received_from_api(node)?,
        })
    };
    processes.iter().map(of).collect()
}

/// Adds what each of these announcers takes within [`MEASURED`].
async fn add_figures(
    segment: &BareSegment,
    title: &str,
    processes: &[(String, PodProcess)],
    table: &mut Table,
) -> Result<()> {
    let (before, asked_before) =
        (usage(segment, processes)?, entries(&segment.api.audit_log())?.len());
    // What steady changes cost is measured over a time: there is no event to await.
    tokio::time::sleep(MEASURED).await;
    let after = usage(segment, processes)?;
    let asked = entries(&segment.api.audit_log())?.split_off(asked_before);
    let is_counted = |entry: &&AuditEntry| entry.is_from(ACCOUNT) && !entry.writes("leases");
    let asked = u32::try_from(asked.iter().filter(is_counted).count())?;
    let count = u32::try_from(processes.len())?;
    let seconds = MEASURED.as_secs_f64();
    let mut line = |what: &str, unit, values: Vec<f64>| {
        let highest = values.iter().copied().fold(0.0, f64::max);
        let average = values.iter().sum::<f64>() / f64::from(count);
        table.line(format!("{title}: {what}"), unit, &[average, highest]);
    };
    let pairs = || before.iter().zip(&after);
    let share = |(before, after): (&Usage, &Usage)| {
        after.processor_time.saturating_sub(before.processor_time).as_secs_f64() / seconds * 100.0
    };
    line("processor time, of one core", Unit::Percent, pairs().map(share).collect());
    let rate = |(before, after): (&Usage, &Usage)| {
        mebibytes(after.received.saturating_sub(before.received)) * 1024.0 / seconds
    };
    line("from the API server", Unit::KibibytesPerSecond, pairs().map(rate).collect());
    let memory = after.iter().map(|usage| mebibytes(usage.memory));
    line("resident memory", Unit::Mebibytes, memory.collect());
    let requests = f64::from(asked) / seconds;
    table.line(
        format!("{title}: API requests but for renewals, of each and of all"),
        Unit::PerSecond,
        &[requests / f64::from(count), requests],
    );
    Ok(())
}
