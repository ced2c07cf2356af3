//! What the avoidance of lost nodes costs while none is lost. A mock answers for kube-proxy.

use crate::idle_footprint::mebibytes;
use crate::many_services::{create_services, settle};
use crate::report::{Report, Table, Unit};
use anyhow::Result;
use std::time::{Duration, Instant};
use tests::e2e_hosts::ipv4;
use tests::footprint::PodProcess;
use tests::l2_cluster::BareSegment;
use tests::lost_nodes::{await_all_answering, mock_proxy_pages};

const OFF: [(&str, &str); 1] = [("svc_avoid_lost_nodes", "false")];
/// Longer than the announcements of a new address are repeated.
const REPEATS: Duration = Duration::from_secs(12);
/// The kernel counts processor time in steps of 10 ms, which is 0.03 % of this.
const AT_REST: Duration = Duration::from_secs(30);
/// The announcer returns free memory to the kernel twice a minute. Until then it holds what its start has needed for a moment.
const MEMORY_RETURNED: Duration = Duration::from_secs(35);
const SERVICES: u32 = 10_000;

pub(crate) async fn measure_processor(report: &mut Report) -> Result<()> {
    let mut table =
        Table::new("Lost nodes: an announcer at rest, of one core", &["added", "on", "off"]);
    for nodes in [3, 50] {
        let off = mean_percent(nodes, false).await?;
        let on = mean_percent(nodes, true).await?;
        table.bounded_line(
            format!("mean of {nodes} nodes"),
            Unit::Percent,
            &[on - off, on, off],
            0.2,
        );
    }
    report.add(table);
    Ok(())
}

async fn mean_percent(nodes: u8, is_on: bool) -> Result<f64> {
    println!("{nodes} announcers with svc_avoid_lost_nodes={is_on}");
    let mut segment = BareSegment::make(usize::from(nodes)).await?;
    let _proxies = mock_proxy_pages(&segment)?;
    let settings: &[(&str, &str)] = if is_on { &[] } else { &OFF };
    segment.start_announcers(settings)?;
    segment.settled().await?;
    let names = segment.nodes().to_vec();
    segment.expose("web", &[ipv4(100)], &names).await?.addresses().await?;
    tokio::time::sleep(REPEATS).await;
    let mut processes = Vec::new();
    for node in &names {
        if is_on {
            await_all_answering(&segment, node).await?;
        }
        processes.push(PodProcess::outside(segment.announcer(node)?.pid()?));
    }
    let before = processor_time(&processes)?;
    let start = Instant::now();
    tokio::time::sleep(AT_REST).await;
    let used = processor_time(&processes)?.saturating_sub(before);
    Ok(100.0 * used.as_secs_f64() / start.elapsed().as_secs_f64() / f64::from(nodes))
}

fn processor_time(processes: &[PodProcess]) -> Result<Duration> {
    processes.iter().map(PodProcess::processor_time).sum()
}

/// The ports of EndpointSlices are kept even if it is off. The part `addresses` shows their cost, beside the last release.
pub(crate) async fn measure_memory(report: &mut Report) -> Result<()> {
    println!("{SERVICES} Services on an API server without a cluster");
    let mut segment = BareSegment::make(3).await?;
    let _proxies = mock_proxy_pages(&segment)?;
    create_services(&segment, SERVICES, 3).await?;
    // The first process writes all statuses, so it is not compared.
    segment.start_announcer("n1", &OFF)?;
    settle(&segment, true).await?;
    let off = memory_after_restart(&mut segment, &OFF).await?;
    let on = memory_after_restart(&mut segment, &[]).await?;
    // Only now, because the status page takes memory.
    await_all_answering(&segment, "n1").await?;
    let mut table = Table::new(format!("Lost nodes: memory with {SERVICES} Services"), &["VmRSS"]);
    table.line("on", Unit::Mebibytes, &[on]);
    table.line("off", Unit::Mebibytes, &[off]);
    table.bounded_line("added", Unit::Percent, &[100.0 * (on - off) / off], 15.0);
    report.add(table);
    Ok(())
}

async fn memory_after_restart(segment: &mut BareSegment, settings: &[(&str, &str)]) -> Result<f64> {
    segment.announcer("n1")?.kill().await?;
    segment.start_announcer("n1", settings)?;
    settle(segment, true).await?;
    tokio::time::sleep(REPEATS + MEMORY_RETURNED).await;
    let process = PodProcess::outside(segment.announcer("n1")?.pid()?);
    Ok(mebibytes(process.memory()?.resident))
}
