//! Failover and load balancers on the kernels of distributions.

use super::shell;
use crate::standalone::fixture::{FRONT, Single};
use anyhow::{Context, Result, ensure};
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::{SOON, wait};
use tests::e2e_hosts::{ipv4, ipv6};
use tests::failover::client_probes::Watch;
use tests::failover::planned::replace;
use tests::failover::process::pause;
use tests::failover::vip_owner::{Announcers, VipOwner};
use tests::kernels::{RHEL_8, RHEL_9, TALOS, UBUNTU_22, without};
use tests::l2_cluster::BareSegment;
use tests::peers::backends::{Session, serve};
use tests::peers::{Peers, VIP};
use tests::process::{Running, output, run};
use types::limits::MAX_ADDRESSES;
use types::node_status::Status;

const VIPS: [IpAddr; 2] = [ipv4(100), ipv6(100)];
const REST: Duration = Duration::from_secs(1);

/// Three peers with a VIP of each family.
pub(super) async fn peers_without(features: &str) -> Result<(Peers, Watch)> {
    let mut peers = Peers::make(3).await?;
    peers.wrapper = without(features)?;
    for node in peers.lan.nodes().to_vec() {
        let both = format!("vip: {VIP},{}", VIPS[1]);
        peers.start(&node, &peers.peer_file(&node).replace(&format!("vip: {VIP}"), &both))?;
    }
    let watch = Watch::start(&peers.lan, &VIPS).await?;
    let owner = watch.steady(REST).await?;
    peers.recorded(&["n1", "n2", "n3"], &owner).await?;
    Ok((peers, watch))
}

async fn has_vips(peers: &Peers, node: &str) -> Result<[bool; 2]> {
    let addresses = peers.lan.addresses(node).await?;
    Ok(VIPS.map(|vip| addresses.contains(&vip)))
}

async fn a_dead_owner_is_fenced_and_the_next_process_removes_its_addresses(
    kernel: &str,
) -> Result<()> {
    let (mut peers, mut watch) = peers_without(kernel).await?;
    let first = watch.owner().await?;
    peers
        .status(&first, "a fence", |status| {
            status.interfaces.iter().all(|interface| !interface.unfenced)
        })
        .await?;
    let mark = watch.mark();
    peers.kill(&first).await?;
    watch.another(&first, &mark, SOON).await?;
    let second = watch.steady(REST).await?;
    println!("{kernel}: killed: {}", watch.since(&mark).told());
    ensure!(has_vips(&peers, &first).await? == [true; 2], "they have expired, and were not fenced");

    // Its kernel asks for a neighbor in the name of the sender of the packet.
    for (vip, client) in VIPS.into_iter().zip([ipv4(250), ipv6(250)]) {
        let ping = format!(
            "ip neighbour flush dev eth0; busybox ping -c 1 -W 1 -I {vip} {client} || true"
        );
        shell(&peers.lan, &first, &ping).await?;
        let entry = shell(&peers.lan, "client", &format!("ip neighbour show {vip}")).await?;
        ensure!(
            !entry.contains(&peers.lan.mac(&first).await?),
            "it has taught the client: {entry}"
        );
    }

    let mark = watch.mark();
    peers.revive(&first).await?;
    wait::answer("the removal of what the killed process left", SOON, || async {
        (has_vips(&peers, &first).await? == [false; 2]).then_some(()).context("still there")
    })
    .await?;
    assert_eq!((watch.steady(REST).await?, watch.since(&mark).moves), (second, 0));
    let paused = pause(&mut peers, &mut watch, Duration::from_secs(6)).await?;
    ensure!(paused.moves == 1, "{}", paused.told());
    for node in peers.lan.nodes().to_vec() {
        peers.signal(&node, "TERM").await?;
        peers.process(&node)?.ended(SOON).await?;
        assert_eq!(shell(&peers.lan, &node, "nft list tables").await?, "");
    }
    Ok(())
}

#[tokio::test]
async fn rhel_8_fences_a_dead_owner_and_next_process_removes_its_addresses() -> Result<()> {
    a_dead_owner_is_fenced_and_the_next_process_removes_its_addresses(RHEL_8).await
}

#[tokio::test]
async fn rhel_9_fences_a_dead_owner() -> Result<()> {
    a_dead_owner_is_fenced_and_the_next_process_removes_its_addresses(RHEL_9).await
}

#[tokio::test]
async fn kernel_without_the_egress_hook_fences_a_dead_owner() -> Result<()> {
    a_dead_owner_is_fenced_and_the_next_process_removes_its_addresses(UBUNTU_22).await
}

async fn doctor(segment: &BareSegment, node: &str) -> Result<String> {
    Ok(run(segment.subcommand(node, "doctor", &[])?).await?.stdout)
}

async fn status(segment: &BareSegment, node: &str) -> Result<Status> {
    let mut command = segment.subcommand(node, "status", &[])?;
    command.args(["-o", "json"]);
    Ok(serde_json::from_str(&output(command).await?)?)
}

/// Checks that the log, `status` and `doctor` each name `cost` once.
async fn names_once(segment: &mut BareSegment, node: &str, cost: &str) -> Result<()> {
    let is_named = |line: &str| line.contains(cost).then_some(());
    segment.announcer(node)?.line(0, is_named, cost, SOON).await?;
    let notes = status(segment, node).await?.notes.join("\n");
    for text in [doctor(segment, node).await?, notes, segment.announcer(node)?.lines().join("\n")] {
        assert_eq!(text.matches(cost).count(), 1, "{cost}: {text}");
    }
    Ok(())
}

/// Restarts the owner of a Service on two nodes without `features`; returns how often the addresses have moved.
async fn restart(features: &str) -> Result<(BareSegment, usize)> {
    let mut segment = BareSegment::make(2).await?;
    segment.wrapper = without(features)?;
    segment.start_announcers(&[])?;
    segment.expose("web", &VIPS, segment.nodes()).await?;
    let mut watch = Watch::start(&segment, &VIPS).await?;
    let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
    let verdict = replace(&mut keeper, &mut watch).await?;
    println!("{}", verdict.told());
    let found = doctor(&segment, &watch.owner().await?).await?;
    ensure!(found.contains("\n0 failures"), "{found}");
    Ok((segment, verdict.moves))
}

#[tokio::test]
async fn restart_keeps_addresses_on_rhel_9() -> Result<()> {
    assert_eq!(restart(RHEL_9).await?.1, 0);
    Ok(())
}

#[tokio::test]
async fn restart_keeps_addresses_without_egress_hook() -> Result<()> {
    assert_eq!(restart(UBUNTU_22).await?.1, 0);
    Ok(())
}

#[tokio::test]
async fn restart_hands_addresses_over_on_rhel_8() -> Result<()> {
    let (mut segment, moves) = restart(RHEL_8).await?;
    assert_eq!(moves, 1);
    names_once(&mut segment, "n1", "addresses move to another node when kube-vip restarts").await
}

#[tokio::test]
async fn talos_reports_that_connections_are_not_kept() -> Result<()> {
    let mut segment = BareSegment::make(1).await?;
    segment.wrapper = without(TALOS)?;
    segment.start_announcers(&[])?;
    segment.expose("web", &VIPS, segment.nodes()).await?.address().await?;
    names_once(&mut segment, "n1", "open connections end when their address moves").await
}

#[tokio::test]
async fn many_addresses_are_renewed_in_time_without_nftables() -> Result<()> {
    let mut segment = BareSegment::make(1).await?;
    segment.wrapper = without("netfilter")?;
    segment.start_announcers(&[])?;
    let mut monitor = segment.on("n1", "ip");
    monitor.args(["-oneline", "-4", "monitor", "address"]);
    let monitor = Running::start(monitor)?;
    // Each new Service changes what the node owns, which interrupts a round of renewals.
    for number in 0..16 {
        let addresses: Vec<_> =
            (1..).take(MAX_ADDRESSES).map(|host| IpAddr::from([198, 19, number, host])).collect();
        segment.expose(&format!("s{number}"), &addresses, segment.nodes()).await?.address().await?;
    }
    let events_before = monitor.lines().len();
    // Each renewal is an event; these take twice the lifetime.
    wait::answer("six renewals of each", SOON * 2, || async {
        let events = monitor.lines().len() - events_before;
        (events >= 6 * 16 * MAX_ADDRESSES).then_some(()).context("fewer")
    })
    .await?;
    assert_eq!(monitor.lines().iter().filter(|line| line.starts_with("Deleted")).count(), 0);
    names_once(&mut segment, "n1", "there is no fence").await?;

    let announcer = segment.announcer("n1")?;
    announcer.signal("STOP").await?;
    // Of all: a renewal that the signal has interrupted brings its addresses back before they are missed.
    wait::answer("the expiry of all", SOON, || async {
        let deleted = monitor.lines().iter().filter(|line| line.starts_with("Deleted")).count();
        (deleted >= 16 * MAX_ADDRESSES).then_some(()).context("fewer")
    })
    .await?;
    announcer.signal("CONT").await?;
    announcer.line(0, |line| line.contains("VIPs expired").then_some(()), "a warning", SOON).await
}

#[tokio::test]
async fn load_balancer_shares_local_server_port_on_rhel_8_and_talos() -> Result<()> {
    for kernel in [RHEL_8, TALOS] {
        let mut single = Single::backends().await?;
        single.peers.wrapper = without(kernel)?;
        let _local = serve(&single.peers.lan, "n1", 80, "local").await?;
        single
            .start_balancer(
                "backends: [{address: 198.18.0.11, port: 80}, {address: 198.18.0.12, port: 8002}]",
            )
            .await?;
        single.up(&[true, true]).await?;
        // Longer than the rules match without being renewed. iptables reads all its rules anew after each transaction.
        let monitor = "timeout 5 nft monitor || true";
        let transactions =
            shell(&single.peers.lan, "n1", monitor).await?.matches("new generation").count();
        ensure!(transactions <= 1, "{transactions} transactions at rest");
        let sessions = Session::open_many(&single.peers.lan, FRONT, 2).await?;
        let mut names: Vec<_> = sessions.iter().map(|session| session.backend.as_str()).collect();
        names.sort_unstable();
        assert_eq!(names, ["b", "local"], "{kernel}");
    }
    Ok(())
}
