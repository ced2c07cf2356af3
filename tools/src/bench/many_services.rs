//! Thousands of Services on an API server without a cluster: how they are created and changed, and when all is reported.

pub(crate) mod speaker;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tests::audit::{AuditEntry, entries};
use tests::cluster::{LATER, wait};
use tests::l2_cluster::BareSegment;
use tests::lan::Lan;
use tests::process::output;
use tokio::time::{MissedTickBehavior, interval};

/// Requests that are under way at a time.
pub(crate) const AT_ONCE: usize = 32;
/// The ServiceAccount whose requests are counted.
pub(crate) const ACCOUNT: &str = "kube-vip";
/// EndpointSlices that change each second.
const SLICE_CHANGES: u32 = 50;
/// Longest wait for the announcers to have written all statuses.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(900);

/// Moves of pods, counted across all measurements: a write that changes nothing is sent to no watch.
pub(crate) static MOVES: AtomicU32 = AtomicU32::new(0);

/// Creates `count` Services, each with a pod on one of so many `nodes`.
pub(crate) async fn create_services(segment: &BareSegment, count: u32, nodes: u32) -> Result<()> {
    add_subnet(segment, segment.nodes(), Ipv4Addr::new(10, 201, 0, 1), 15).await?;
    let services = stream::iter(0..count).map(|number| async move {
        let without_node_ports = json!({"spec": {"allocateLoadBalancerNodePorts": false}});
        segment
            .create_service(&service_name(number), &[address(number)], &without_node_ports)
            .await?;
        segment.create_endpoints(&service_name(number), &[node_name(number % nodes + 1)]).await
    });
    all(services.buffer_unordered(AT_ONCE)).await
}

/// Gives `nodes` the addresses from `first` on, in a subnet of many Services. Otherwise each of these would get the Warning
/// `OutsideSubnets`, and a measurement would be one of Events.
pub(crate) async fn add_subnet(
    lan: &Lan,
    nodes: &[impl AsRef<str>],
    first: Ipv4Addr,
    prefix_len: u8,
) -> Result<()> {
    for (node, bits) in nodes.iter().zip(first.to_bits()..=u32::MAX) {
        let address = format!("{}/{prefix_len}", Ipv4Addr::from_bits(bits));
        let mut ip = lan.on(node.as_ref(), "ip");
        ip.args(["address", "replace", &address, "dev", "eth0"]);
        output(ip).await?;
    }
    Ok(())
}

/// Moves the pods of those Services to the next node, one after the other, until it is dropped.
pub(crate) async fn move_pods(segment: &BareSegment, count: u32, nodes: u32) -> Result<()> {
    repeat(Duration::from_secs(1) / SLICE_CHANGES, |_| async move {
        let turn = MOVES.fetch_add(1, Ordering::Relaxed);
        let node = node_name((turn + turn / count + 1) % nodes + 1);
        segment.set_endpoints(&service_name(turn % count), &[node]).await
    })
    .await
}

pub(crate) async fn all(results: impl stream::Stream<Item = Result<()>>) -> Result<()> {
    results.try_for_each(|()| async { Ok(()) }).await
}

pub(crate) fn node_name(number: u32) -> String {
    format!("n{number}")
}

/// Returns the address of a Service.
pub(crate) fn address(number: u32) -> IpAddr {
    Ipv4Addr::from(0x0ac8_0001 + number).into()
}

fn service_name(number: u32) -> String {
    format!("web-{number}")
}

/// Begins `request` at each interval; some are under way together.
pub(crate) async fn repeat<F: Future<Output = Result<()>>>(
    period: Duration,
    request: impl Fn(u32) -> F,
) -> Result<()> {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let turns = stream::unfold((ticks, 0_u32), |(mut ticks, turn)| async move {
        ticks.tick().await;
        Some((turn, (ticks, turn.wrapping_add(1))))
    });
    all(turns.map(request).buffer_unordered(AT_ONCE)).await
}

/// Waits until `owner` has the addresses of `count` Services. It reports nothing before that, so [`settle`] alone may return too early.
pub(crate) async fn await_addresses(segment: &BareSegment, owner: &str, count: u32) -> Result<()> {
    wait::answer("all addresses on the owner", LATER * 2, || async {
        let installed = segment.addresses(owner).await?;
        let has_all = installed.len() > count as usize && installed.contains(&address(0));
        ensure!(has_all, "{} are", installed.len());
        Ok(())
    })
    .await
    .with_context(|| segment.last_lines())
}

/// What is written about each Service at the start; the last one is MetalLB's.
const REPORTS: [&str; 3] = ["services", "events", "servicel2statuses"];

/// Waits until everything is reported that a start leads to. `renews_leases` says whether requests go on after that: there
/// are none yet where a process has not begun.
pub(crate) async fn settle(segment: &BareSegment, renews_leases: bool) -> Result<()> {
    wait::answer("the last report about a Service", SETTLE_TIMEOUT, || async {
        let before = entries(&segment.api.audit_log())?.len();
        tokio::time::sleep(Duration::from_secs(5)).await;
        let new = entries(&segment.api.audit_log())?.split_off(before);
        let ours: Vec<_> = new.iter().filter(|entry| entry.is_from(ACCOUNT)).collect();
        ensure!(!renews_leases || !ours.is_empty(), "nothing is asked for yet");
        // Lists come in parts.
        let is_of_start = |entry: &&AuditEntry| {
            entry.lists() || REPORTS.iter().any(|resource| entry.writes(resource))
        };
        ensure!(!ours.iter().any(is_of_start), "objects are still listed, or reports written");
        Ok(())
    })
    .await
}
