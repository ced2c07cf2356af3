//! `bench PART FILE`: measures one part of the benchmark, prints its tables, and writes them to FILE as JSON.
//! `bench readme-table FOLDER` prints the table of the README from such files.
//!
//! tools/bench.sh lists the parts, and provides what each needs. `RUNS` sets the repetitions of some.

#![allow(clippy::print_stdout, reason = "tables are printed on standard output")]

mod allocator;
mod applications;
mod balancer;
mod bgp;
mod bgp_clients;
mod bulk_create;
mod cloud;
mod compared;
mod conntrack;
mod control_plane;
mod dhcp;
mod dsr;
mod egress;
mod idle_footprint;
mod large_cluster;
mod lost_node;
mod many_addresses;
mod many_owners;
mod many_services;
mod members;
mod named_pools;
mod new_connections;
mod packets;
mod peers;
mod plugin;
mod pod_on_each_node;
mod pool_edit;
mod pool_failover;
mod readme_table;
mod reboot;
mod report;
mod scale;
mod segment;
mod service_latency;
mod switches;
mod updates;

use anyhow::{Context, Result, bail, ensure};
use bulk_create::{BulkServices, Room};
use report::Report;
use std::num::NonZeroUsize;
use std::path::Path;
use std::process::ExitCode;
use tests::cluster::Cluster;
use tests::control_planes::ControlPlanes;

#[tokio::main]
async fn main() -> ExitCode {
    match run().await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("the benchmark ends here: {error:#}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<()> {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [part, file] = arguments.as_slice() else {
        bail!("usage: bench PART FILE, or bench readme-table FOLDER")
    };
    if part == "readme-table" {
        return readme_table::print(Path::new(file)).await;
    }
    let mut report = Report::default();
    let measured = measure(part, &mut report).await;
    // The tables before a failure are kept, too.
    let saved = report.save(Path::new(file));
    measured.and(saved)
}

async fn measure(part: &str, report: &mut Report) -> Result<()> {
    match part {
        "allocator" => allocation(report).await,
        "applications" => applications::measure(report).await,
        "large-cluster" => large_cluster::measure(report).await,
        "plugin" => plugin::measure(report).await,
        "addresses" => many_addresses::measure(report).await,
        "processor" => many_addresses::measure_steady(report).await,
        "bgp" => bgp::measure(report).await,
        "bgp-clients" => bgp_clients::measure(report).await,
        "bgp-compared" => bgp_clients::measure_losses(report).await,
        "update-compared" => updates::measure(report).await,
        "dhcp" => dhcp::measure(report).await,
        "balancer" => balancer::measure(report).await,
        "peers" => peers::measure(report).await,
        "members" => members::measure(report).await,
        "many-owners" => many_owners::measure(report).await,
        "switches" => switches::measure(report).await,
        switches::GUEST_PART => switches::measure_in_guest().await,
        "cloud" => cloud::measure(report).await,
        "named-pools" => named_pools::measure(report).await,
        "port-filter" => new_connections::measure_port_filter(report).await,
        "masquerade" => new_connections::measure_masquerade(report).await,
        "packets" => packets::measure(report).await,
        "conntrack" => conntrack::measure(report).await,
        "pool-edit" => pool_edit::measure(report).await,
        "pool-failover" => pool_failover::measure(report).await,
        "services" => services(&Cluster::ready().await?, report).await,
        "lost-node" => lost_node::measure(&Cluster::ready().await?, report).await,
        "lost-compared" => lost_node::compared::measure(report).await,
        "lost-ingress" => lost_node::ingress::measure(report).await,
        "lost-reboot" => lost_node::reboot::measure(report).await,
        "lost-many" => lost_node::measure_many(&Cluster::ready().await?, report).await,
        "lost-processor" => lost_node::at_rest::measure_processor(report).await,
        "lost-memory" => lost_node::at_rest::measure_memory(report).await,
        "reboot" => reboot::measure(&Cluster::ready().await?, report).await,
        "dsr" => dsr::measure(&Cluster::ready().await?, report).await,
        "egress" => egress::measure(&Cluster::ready().await?, report).await,
        "cables" | "planned" | "connections" | "faults" | "pauses" => {
            segment::measure(&Cluster::ready().await?, part, report).await
        }
        "cp-at-rest" | "cp-start" | "cp-cables" | "cp-compared" | "cp-api-servers"
        | "cp-rolling" => {
            control_plane::measure(&ControlPlanes::ready().await?, part, report).await
        }
        _ => bail!("there is no part {part:?}; `make bench PART=list` names them"),
    }
}

/// The number of repetitions in the variable `RUNS`, or else `default`.
fn runs(default: usize) -> Result<usize> {
    let text = std::env::var("RUNS").unwrap_or_default();
    if text.is_empty() {
        return Ok(default);
    }
    let runs: NonZeroUsize =
        text.parse().with_context(|| format!("RUNS={text} is no positive number"))?;
    Ok(runs.get())
}

/// The allocator alone, and the cloud provider with many Services.
async fn allocation(report: &mut Report) -> Result<()> {
    report.add(allocator::times()?);
    report.add(allocator::instructions()?);
    for table in scale::measure().await? {
        report.add(table);
    }
    Ok(())
}

/// Services of the cluster: one by one, and many.
async fn services(cluster: &Cluster, report: &mut Report) -> Result<()> {
    let count = runs(50)?;
    ensure!(count <= service_latency::MOST, "RUNS is {} at most", service_latency::MOST);
    report.add(service_latency::measure(cluster, count).await?);
    let waiting = BulkServices::gather(cluster, Room::After).await?;
    report.add(waiting.speed());
    waiting.disperse().await?;
    // While many Services stand, what they cost is measured, too.
    let crowd = BulkServices::gather(cluster, Room::Before).await?;
    report.add(crowd.speed());
    report.add(crowd.writes());
    report.add(idle_footprint::memory(cluster).await?);
    report.add(idle_footprint::at_rest(cluster).await?);
    crowd.disperse().await
}
