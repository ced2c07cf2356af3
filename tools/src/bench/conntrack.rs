//! What a large conntrack table of other traffic costs the features that read it.

use crate::report::{Report, Table, Unit};
use anyhow::{Result, ensure};
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::time::{Duration, Instant};
use tests::e2e_hosts::ipv4;
use tests::failover::cable::{Cut, pull};
use tests::failover::client_probes::Watch;
use tests::failover::vip_owner::Announcers;
use tests::footprint::PodProcess;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::lan::netns_socket::on_host;
use tests::lost_nodes::nft;
use tests::stats::percentile;
use tests::wait::{self, LATER};

const VIP: IpAddr = ipv4(100);
const ENTRIES_BESIDE_EGRESS: u32 = 100_000;
const ENTRIES_BESIDE_FLUSH: u32 = 150_000;
const DEFAULT_CABLES: usize = 5;
/// Longer than two readings of conntrack after a change.
const SETTLING: Duration = Duration::from_secs(15);
/// Long enough for the next reading of an idle node.
const AT_REST: Duration = Duration::from_secs(180);
const FLOWS_PER_DESTINATION: u32 = 50_000;

pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    report.add(measure_egress().await?);
    report.add(measure_flush().await?);
    Ok(())
}

async fn measure_egress() -> Result<Table> {
    println!("an idle pod with egress, beside {ENTRIES_BESIDE_EGRESS} conntrack entries");
    let mut segment = BareSegment::make(1).await?;
    let pod = IpAddr::from([10, 244, 11, 2]);
    segment.create_pod_object(NAMESPACE, "idle", "n1", &[pod]).await?;
    let egress = json!({"metadata": {"annotations": {"kube-vip.io/egress": "true"}}});
    segment.expose_with("web", &[VIP], segment.nodes(), &egress).await?;
    segment.start_announcers(&[])?;
    wait::answer("the rule of the pod", LATER, || async {
        ensure!(nft(&segment, "n1", "list ruleset").await?.contains("snat"), "there is none");
        Ok(())
    })
    .await?;
    add_entries(&segment, "n1", ENTRIES_BESIDE_EGRESS).await?;
    tokio::time::sleep(SETTLING).await;
    let process = PodProcess::outside(segment.announcer("n1")?.pid()?);
    let (before, start) = (process.processor_time()?, Instant::now());
    tokio::time::sleep(AT_REST).await;
    let used = process.processor_time()?.saturating_sub(before);
    let percent = 100.0 * used.as_secs_f64() / start.elapsed().as_secs_f64();
    let title = format!("An idle pod with egress beside {ENTRIES_BESIDE_EGRESS} conntrack entries");
    let mut table = Table::new(title, &["of one core"]);
    table.bounded_line("kube-vip", Unit::Percent, &[percent], 1.5);
    Ok(table)
}

/// Only n2 has the entries, because all namespaces share one table of the kernel. So each second failover counts.
async fn measure_flush() -> Result<Table> {
    let cables = crate::runs(DEFAULT_CABLES)?;
    println!(
        "{cables} failovers with flush-conntrack, to a node with {ENTRIES_BESIDE_FLUSH} entries"
    );
    let mut segment = BareSegment::make(2).await?;
    let flush = json!({"metadata": {"annotations": {"kube-vip.io/flush-conntrack": "true"}}});
    segment.expose_with("web", &[VIP], segment.nodes(), &flush).await?;
    segment.start_announcers(&[])?;
    add_entries(&segment, "n2", ENTRIES_BESIDE_FLUSH).await?;
    let mut watch = Watch::start(&segment, &[VIP]).await?;
    let mut announcers = Announcers { segment: &mut segment, settings: Vec::new() };
    let mut gaps = Vec::new();
    for _ in 0..2 * cables {
        let failover = pull(&mut announcers, &mut watch, Cut::Cable).await?;
        if failover.to == "n2" {
            gaps.push(failover.verdict.gap());
        }
    }
    ensure!(gaps.len() == cables, "n2 took the address {} times", gaps.len());
    let title = format!("flush-conntrack beside {ENTRIES_BESIDE_FLUSH} entries: no answer");
    let mut table = Table::new(title, &["worst", "median"]);
    let figures = [100, 50].map(|percent| Unit::Milliseconds.of(percentile(&gaps, percent)));
    table.bounded_line("the owner's cable pulled", Unit::Milliseconds, &figures, 400.0);
    Ok(table)
}

/// Gives `node` the entries of `count` UDP flows on its loopback interface, for an hour.
async fn add_entries(segment: &BareSegment, node: &str, count: u32) -> Result<()> {
    // A rule that asks for the state turns tracking on.
    let tracking = "table inet tracking { chain sent { type filter hook output priority 0; ct state new accept; }; }";
    nft(segment, node, tracking).await?;
    let tracked: u32 = on_host(segment, node, || {
        std::fs::write("/proc/sys/net/netfilter/nf_conntrack_udp_timeout", "3600")?;
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        for flow in 0..count {
            let host = u8::try_from(2 + flow / FLOWS_PER_DESTINATION)?;
            let port = u16::try_from(10_000 + flow % FLOWS_PER_DESTINATION)?;
            socket.send_to(&[], (Ipv4Addr::new(127, 0, 0, host), port))?;
        }
        Ok(std::fs::read_to_string("/proc/sys/net/netfilter/nf_conntrack_count")?.trim().parse()?)
    })?;
    ensure!(tracked >= count, "{node} has only {tracked} entries; raise nf_conntrack_max");
    Ok(())
}
