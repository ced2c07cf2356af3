//! The most ARP frames that a node sends in any second.

use super::fixture::{
    MEMBERS, await_router_entries, next_owner, set_router_entries, settled_owner,
};
use crate::dhcp::fixture::{IPV4, expose, leased, record};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::{LATER, SOON};
use tests::dhcp_servers::DhcpServer;
use tests::e2e_hosts::{ipv4, number_of};
use tests::l2_cluster::BareSegment;
use tests::peers::VIP;
use tests::process::run;
use tests::segment::arp_counter::{ArpCounter, SentFrames, busiest_second};
use tests::segment::frame::{ArpOperation, Frame, Message};

/// ARP inspection shuts a port at more than 15 by default.
const QUIET: usize = 14;
/// The cap that the manual recommends for it.
const CAP: usize = 12;
const WITH_CAP: &[(&str, &str)] = &[("vip_arp_max_rate", "12")];
/// Longer than the announcements of a move are repeated.
const REPEATS: Duration = Duration::from_secs(12);
/// Long enough for the others to miss a process that restarts.
const DOWNTIME: Duration = Duration::from_secs(3);

/// Starts the members with `count` Services, and returns the addresses of these.
async fn start(
    segment: &mut BareSegment,
    count: u8,
    settings: &[(&str, &str)],
) -> Result<Vec<IpAddr>> {
    let addresses: Vec<_> = (100..100 + count).map(ipv4).collect();
    for (number, address) in addresses.iter().enumerate() {
        segment.expose(&format!("web{number}"), &[*address], &MEMBERS.map(str::to_owned)).await?;
    }
    for node in MEMBERS {
        segment.start_announcer(node, settings)?;
    }
    Ok(addresses)
}

async fn restart(segment: &mut BareSegment, node: &str, settings: &[(&str, &str)]) -> Result<()> {
    let announcer = segment.announcer(node)?;
    announcer.signal("TERM").await?;
    announcer.ended(SOON).await?;
    tokio::time::sleep(DOWNTIME).await;
    segment.start_announcer(node, settings)?;
    segment.settled().await
}

/// Checks each node against its `limit`.
fn ensure_within(sent: &SentFrames, event: &str, limit: impl Fn(&str) -> usize) -> Result<()> {
    for (node, frames) in sent {
        let second = busiest_second(frames);
        let count = second.len();
        ensure!(count <= limit(node), "{event}: {node} sent {count} in a second: {second:?}");
    }
    Ok(())
}

/// How many frames `node` has sent until it had named all `addresses` as its own.
fn frames_until_announced(sent: &SentFrames, node: &str, addresses: &[IpAddr]) -> Result<usize> {
    let frames = sent.get(node).context("no such node")?;
    let mut count = 0;
    for address in addresses {
        let first = frames.iter().position(|frame| frame.speaks_for(*address).is_some());
        let first = first.with_context(|| format!("{node} has not announced {address}"))?;
        count = usize::max(count, first + 1);
    }
    Ok(count)
}

async fn one_address_passes_inspection(node_count: usize) -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(node_count).await?;
    let mut counter = ArpCounter::start(&segment).await?;
    let addresses = start(&mut segment, 1, &[]).await?;
    let owner = settled_owner(&segment, &addresses).await?;
    restart(&mut segment, &owner, &[]).await?;
    ensure_within(&counter.listen(DOWNTIME).await?, "start and restart", |_| QUIET)?;

    let first = settled_owner(&segment, &addresses).await?;
    segment.set_cordoned(&first, true).await?;
    let second = next_owner(&segment, &addresses, &first).await?;
    let sent = counter.listen(REPEATS).await?;
    frames_until_announced(&sent, &second, &addresses)?;
    ensure_within(&sent, "cordon", |_| QUIET)?;

    let _cut = segment.cut(&second).await?;
    let third = next_owner(&segment, &addresses, &second).await?;
    let sent = counter.listen(REPEATS).await?;
    frames_until_announced(&sent, &third, &addresses)?;
    ensure_within(&sent, "pulled cable", |_| QUIET)
}

#[tokio::test]
async fn one_address_passes_inspection_with_3_nodes() -> Result<()> {
    one_address_passes_inspection(3).await
}

#[tokio::test]
async fn one_address_passes_inspection_with_23_nodes() -> Result<()> {
    one_address_passes_inspection(23).await
}

#[tokio::test]
async fn standby_passes_inspection_with_an_election_for_each_service() -> Result<()> {
    let settings = [("svc_election", "true")];
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    // So that it stays a standby for all Services.
    segment.set_cordoned("n3", true).await?;
    let addresses = start(&mut segment, 20, &settings).await?;
    let owner = settled_owner(&segment, &[VIP]).await?;
    let mut counter = ArpCounter::start(&segment).await?;
    restart(&mut segment, &owner, &settings).await?;
    let _cut = segment.cut(&owner).await?;
    let next = next_owner(&segment, &addresses, &owner).await?;
    let mut sent = counter.listen(REPEATS).await?;
    frames_until_announced(&sent, &next, &[VIP])?;
    sent.retain(|node, _| node == "n3");
    ensure_within(&sent, "restart and pulled cable", |_| QUIET)
}

#[tokio::test]
async fn hundred_addresses_rest_and_move_within_the_budget() -> Result<()> {
    const AT_REST: usize = 10;
    const MOVING: usize = 220;
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let addresses = start(&mut segment, 100, &[]).await?;
    let first = settled_owner(&segment, &addresses).await?;
    tokio::time::sleep(REPEATS).await;
    let mut counter = ArpCounter::start(&segment).await?;
    ensure_within(&counter.listen(REPEATS).await?, "at rest", |_| AT_REST)?;

    segment.set_cordoned(&first, true).await?;
    let second = next_owner(&segment, &addresses, &first).await?;
    let sent = counter.listen(REPEATS).await?;
    frames_until_announced(&sent, &second, &addresses)?;
    // The kernel of the former owner answers probes until it has released the addresses.
    let limit = |node: &str| if node == first || node == second { MOVING } else { QUIET };
    ensure_within(&sent, "cordon", limit)?;

    let _cut = segment.cut(&second).await?;
    let third = next_owner(&segment, &addresses, &second).await?;
    let sent = counter.listen(REPEATS).await?;
    frames_until_announced(&sent, &third, &addresses)?;
    ensure_within(&sent, "pulled cable", |node| if node == third { MOVING } else { QUIET })
}

#[tokio::test]
async fn hundred_addresses_reach_the_router_under_a_cap() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let mut counter = ArpCounter::start(&segment).await?;
    let addresses = start(&mut segment, 100, WITH_CAP).await?;
    let first = settled_owner(&segment, &addresses).await?;
    ensure_within(&counter.listen(REPEATS).await?, "start", |_| CAP)?;

    set_router_entries(&segment, &addresses, &first).await?;
    let _cut = segment.cut(&first).await?;
    let second = next_owner(&segment, &addresses, &first).await?;
    await_router_entries(&segment, &addresses, &second).await?;
    let sent = counter.listen(REPEATS).await?;
    let needed = frames_until_announced(&sent, &second, &addresses)?;
    ensure!(needed <= 15 * CAP, "it took {needed} frames, more than the cap allows in 15 s");
    ensure_within(&sent, "pulled cable", |_| CAP)
}

/// Returns the probes for `address` that any node has sent.
fn probes_for(sent: &SentFrames, address: IpAddr) -> impl Iterator<Item = &Frame> {
    sent.values().flatten().filter(move |frame| {
        matches!(frame.message, Message::Arp { sender, target, .. } if sender.is_unspecified() && target == address)
    })
}

#[tokio::test]
async fn services_without_pods_get_all_their_probes_under_a_cap() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let running = start(&mut segment, 1, WITH_CAP).await?;
    settled_owner(&segment, &running).await?;
    let mut counter = ArpCounter::start(&segment).await?;
    let addresses: Vec<_> = (110..120).map(ipv4).collect();
    let mut services = Vec::new();
    for (number, address) in addresses.iter().enumerate() {
        services
            .push(segment.create_service(&format!("new{number}"), &[*address], &json!({})).await?);
    }
    for service in &services {
        service.addresses_within(LATER).await?;
    }
    let sent = counter.listen(Duration::ZERO).await?;
    for address in addresses {
        let count = probes_for(&sent, address).count();
        ensure!(count >= 3, "{address} is in a status after {count} probes");
    }
    ensure_within(&sent, "ten new Services", |_| CAP)
}

#[tokio::test]
async fn dhcp_leases_begin_and_outlast_a_shutdown_under_a_cap() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let _server = DhcpServer::dnsmasq(&segment, 150..=170, "--no-ping").await?;
    let running = start(&mut segment, 1, WITH_CAP).await?;
    let owner = settled_owner(&segment, &running).await?;
    let mut counter = ArpCounter::start(&segment).await?;
    let mut services =
        vec![expose(&segment, "preset", IPV4, &[("hwaddr", "02:00:00:00:77:01")]).await?];
    for number in 0..5 {
        services.push(expose(&segment, &format!("leased{number}"), IPV4, &[]).await?);
    }
    let (mut addresses, mut macs) = (Vec::new(), Vec::new());
    for service in &services {
        addresses.extend(leased(service, 1).await?);
        let mac = record(service).await?.mac.to_string();
        counter.add_mac(&owner, mac.clone());
        macs.push(mac);
    }
    ensure!(settled_owner(&segment, &addresses).await? == owner);
    let announcer = segment.announcer(&owner)?;
    announcer.signal("TERM").await?;
    announcer.ended(SOON).await?;

    let mut sent = counter.listen(Duration::ZERO).await?;
    let node_ip = ipv4(number_of(&owner)?);
    let node_mac = segment.mac(&owner).await?;
    for (address, mac) in addresses.into_iter().zip(macs) {
        let count = probes_for(&sent, address).filter(|frame| frame.mac() == mac).count();
        ensure!(count >= 3, "the offer of {address} got {count} probes");
        let last = sent.values().flatten().rev().find_map(|frame| frame.speaks_for(address));
        ensure!(last.as_ref() == Some(&node_mac), "{address} was left at {last:?}");
        let is_forwarding = |frame: &Frame| {
            let Message::Arp { sender, target, .. } = frame.message else { return false };
            sender == node_ip && target == address
        };
        ensure!(!sent.values().flatten().any(is_forwarding), "the kernel has asked for {address}");
    }
    // The router asks for each address it has leased, and no budget covers the kernel's replies.
    for frames in sent.values_mut() {
        frames.retain(|frame| {
            let is_reply =
                matches!(frame.message, Message::Arp { operation: ArpOperation::Reply, .. });
            !is_reply || frame.destination == [0xff; 6]
        });
    }
    ensure_within(&sent, "six leases", |_| CAP)
}

#[tokio::test]
async fn doctor_leaves_half_of_a_cap_to_the_announcer() -> Result<()> {
    let segment = BareSegment::with_slow_hellos(3).await?;
    for number in 100..110 {
        segment.expose(&format!("web{number}"), &[ipv4(number)], segment.nodes()).await?;
    }
    let mut counter = ArpCounter::start(&segment).await?;
    let report = run(segment.subcommand("n1", "doctor", WITH_CAP)?).await?.stdout;
    let mut sent = counter.listen(Duration::ZERO).await?;
    ensure!(probes_for(&sent, ipv4(100)).count() == 3, "{report}\n{sent:?}");
    // The kernel asks for the API server by itself.
    for frames in sent.values_mut() {
        frames.retain(
            |frame| matches!(frame.message, Message::Arp { sender, .. } if sender.is_unspecified()),
        );
    }
    ensure_within(&sent, "doctor", |_| CAP / 2)
}
