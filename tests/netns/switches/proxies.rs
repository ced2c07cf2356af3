//! Switches and routers that answer ARP in the place of a host.

use super::fixture::{MEMBERS, next_owner, settled_owner};
use anyhow::{Result, ensure};
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::LATER;
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::lan::faults::{ArpProxy, Fault};
use tests::lan::{JUDGE, Lan};
use tests::peers::{Peers, VIP};
use tests::process::{output, run};
use tests::segment::address_log::AddressLog;
use tests::segment::{carrying, echo_clients};

/// The address of a live host outside the cluster.
const TAKEN: IpAddr = ipv4(101);
/// Longer than an answer can take an address from its new owner.
const LATE_ANSWERS: Duration = Duration::from_secs(4);

/// Starts the proxy, and checks that a probe of `node` gets its answer.
async fn start_proxy(
    lan: &Lan,
    proxy: ArpProxy,
    node: &str,
    address: IpAddr,
    mac: &str,
) -> Result<Fault> {
    let fault = lan.answer_arp(proxy, node, address, mac).await?;
    let mut arping = lan.on(node, "arping");
    arping.args(["-D", "-w", "10", "-I", "eth0", &address.to_string()]);
    let printed = run(arping).await?.stdout.to_lowercase();
    ensure!(printed.contains(mac), "the proxy does not answer: {printed}");
    Ok(fault)
}

async fn fails_over_while_the_switch_answers(lan: &Lan) -> Result<()> {
    let first = settled_owner(lan, &[VIP]).await?;
    let mac = lan.mac(&first).await?;
    let standbys = MEMBERS.into_iter().filter(|node| *node != first);
    let mut proxies = Vec::new();
    for node in standbys {
        proxies.push(start_proxy(lan, ArpProxy::Switch, node, VIP, &mac).await?);
    }
    let log = AddressLog::start(lan)?;
    let _cut = lan.cut(&first).await?;
    let second = next_owner(lan, &[VIP], &first).await?;
    tokio::time::sleep(LATE_ANSWERS).await;

    let status = lan.status_of(&second).await?;
    let causes: Vec<_> = status.groups.iter().map(|group| group.cause.as_deref()).collect();
    ensure!(causes == [Some("silence")], "{second} took over by {causes:?}");
    let holders = carrying(lan, VIP).await?;
    ensure!(holders.len() == 1 && holders.contains(&second), "{holders:?} have the address");
    let removals = log.removals(VIP);
    ensure!(removals.len() <= 1, "not only {first} has lost the address: {removals:?}");
    Ok(())
}

#[tokio::test]
async fn service_fails_over_while_the_switch_answers_for_the_lost_owner() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    segment.expose_with_echo("web", &[VIP], segment.nodes()).await?;
    segment.start_announcers(&[])?;
    fails_over_while_the_switch_answers(&segment).await
}

#[tokio::test]
async fn peers_fail_over_while_the_switch_answers_for_the_lost_owner() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    peers.start_all("")?;
    fails_over_while_the_switch_answers(&peers.lan).await
}

async fn only_the_free_address_is_installed(segment: &mut BareSegment) -> Result<()> {
    let log = AddressLog::start(segment)?;
    let free = segment.expose_with_echo("free", &[VIP], segment.nodes()).await?;
    let taken = segment.expose_with_echo("taken", &[TAKEN], segment.nodes()).await?;
    segment.start_announcers(&[])?;
    taken.event("AddressConflict", LATER).await?;
    log.placed(VIP).await?;
    tokio::time::sleep(LATE_ANSWERS).await;

    echo_clients::connect(segment, CLIENT, VIP).await?;
    ensure!(free.events("AddressConflict").await?.is_empty(), "the proxy counts as a host");
    ensure!(log.removals(VIP).is_empty(), "{VIP} was taken off again");
    ensure!(carrying(segment, TAKEN).await?.is_empty(), "{TAKEN} is installed");
    ensure!(log.removals(TAKEN).is_empty(), "{TAKEN} was installed for a while");
    Ok(())
}

#[tokio::test]
async fn proxy_arp_router_blocks_only_the_address_of_a_live_host() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.add_pod("foreign", "router", [TAKEN, ipv6(101)]).await?;
    let mut sysctl = segment.on("router", "sysctl");
    sysctl.args(["-qw", "net.ipv4.ip_forward=1"]);
    output(sysctl).await?;
    let router = segment.mac("router").await?;
    let _free = start_proxy(&segment, ArpProxy::Router, "n1", VIP, &router).await?;
    let _taken = start_proxy(&segment, ArpProxy::Router, "n1", TAKEN, &router).await?;
    only_the_free_address_is_installed(&mut segment).await
}

#[tokio::test]
async fn answering_switch_blocks_only_the_address_of_a_live_host() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    segment.ip(JUDGE, &format!("address add {TAKEN}/24 dev eth0\n")).await?;
    let gone = "02:00:00:00:09:99";
    let live = segment.mac(JUDGE).await?;
    let _free = start_proxy(&segment, ArpProxy::Switch, "n1", VIP, gone).await?;
    let _taken = start_proxy(&segment, ArpProxy::Switch, "n1", TAKEN, &live).await?;
    only_the_free_address_is_installed(&mut segment).await
}
