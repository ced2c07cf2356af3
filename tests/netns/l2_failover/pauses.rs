//! The process of the owner, or its API server, falls silent while the kernel serves.

use super::health::{CONTROL_PLANE, await_healthy, await_owner};
use anyhow::{Result, ensure};
use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;
use tests::cluster::{LATER, SOON, wait};
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::api_uplink::Way;
use tests::lost_nodes::nft;
use tests::released;
use tests::segment::echo_clients::{EchoClients, connect, round_trip};
use tests::segment::{answering, carrying};
use tokio::io::AsyncReadExt;
use tokio::time::{sleep, timeout};

const VIPS: [IpAddr; 2] = [ipv4(100), ipv6(100)];

pub(super) fn ensure_no_takeover(segment: &mut BareSegment, node: &str) -> Result<()> {
    let log = segment.announcer(node)?.lines();
    ensure!(!log.iter().any(|line| line.contains("took over VIPs")), "{log:#?}");
    Ok(())
}

#[tokio::test]
async fn pause_of_the_owner_moves_nothing_also_beside_the_last_release() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(3).await?;
    let _web = segment.expose_with_echo("web", &VIPS, segment.nodes()).await?;
    segment.start_announcer("n1", &[])?;
    await_owner(&segment, VIPS[1], "n1").await?;
    segment.start_announcer("n2", &[])?;
    segment.program = Some(released::folder(released::last()).await?.join("kube-vip"));
    segment.start_announcer("n3", &[])?;
    let mut clients = EchoClients::default();
    clients.open(&segment, CLIENT, &VIPS, 10).await?;

    segment.announcer("n1")?.pause(clients.ensure_kept("the start of a pause")).await?;
    assert_eq!(Vec::from_iter(answering(&segment, VIPS[0]).await?), ["n1"]);
    clients.ensure_kept("a pause").await?;
    ensure_no_takeover(&mut segment, "n2")?;
    ensure_no_takeover(&mut segment, "n3")
}

/// Starts two healthy control planes, of which n1 is the owner.
async fn start_control_planes(segment: &mut BareSegment) -> Result<()> {
    let port = segment.api.address().port().to_string();
    let mut settings = vec![("port", port.as_str())];
    settings.extend(CONTROL_PLANE);
    for node in ["n1", "n2"] {
        segment.start_announcer(node, &settings)?;
        await_healthy(segment, node).await?;
        await_owner(segment, ipv4(200), "n1").await?;
    }
    Ok(())
}

#[tokio::test]
async fn control_plane_address_bears_a_pause_and_leaves_a_silent_server_with_resets() -> Result<()>
{
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    start_control_planes(&mut segment).await?;
    let mut to_vip = connect(&segment, CLIENT, ipv4(200)).await?;
    let mut to_node = connect(&segment, CLIENT, ipv4(11)).await?;

    segment.api_way("n1", Way::Silent).await?;
    sleep(Duration::from_secs(3)).await;
    segment.api_way("n1", Way::Open).await?;
    await_healthy(&segment, "n1").await?;
    round_trip(&mut to_vip).await?;
    ensure_no_takeover(&mut segment, "n2")?;

    segment.api_way("n1", Way::Silent).await?;
    // The client sends nothing, like one that watches.
    let end = timeout(SOON, to_vip.read_u8()).await?;
    assert_eq!(end.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
    await_owner(&segment, ipv4(200), "n2").await?;
    round_trip(&mut to_node).await?;
    Ok(())
}

/// Stops the process and the frames of n1 until n2 has `address`.
async fn pause_machine_until_replaced(segment: &mut BareSegment, address: IpAddr) -> Result<()> {
    segment.announcer("n1")?.signal("STOP").await?;
    let silence = segment.split(&["n1"]).await?;
    wait::answer("the address on n2", LATER, || async {
        ensure!(carrying(segment, address).await?.contains("n2"));
        Ok(())
    })
    .await?;
    silence.mend();
    segment.announcer("n1")?.signal("CONT").await?;
    await_owner(segment, address, "n2").await
}

/// Without a `release`, the successor has today's program.
async fn keep_idle_connection_through_a_pause(release: Option<&str>) -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    segment.expose_with_echo("web", &VIPS, segment.nodes()).await?;
    segment.translate_like_kube_proxy(&VIPS).await?;
    segment.start_announcer("n1", &[])?;
    await_owner(&segment, VIPS[0], "n1").await?;
    if let Some(version) = release {
        segment.program = Some(released::folder(version).await?.join("kube-vip"));
    }
    segment.start_announcer("n2", &[])?;
    let mut idle = connect(&segment, CLIENT, VIPS[0]).await?;

    pause_machine_until_replaced(&mut segment, VIPS[0]).await?;
    wait::answer("forwarding to n1", SOON, || async {
        ensure!(nft(&segment, "n2", "list ruleset").await?.contains("dup to 198.18.0.11"));
        Ok(())
    })
    .await?;
    timeout(SOON, round_trip(&mut idle)).await??;
    Ok(())
}

#[tokio::test]
async fn idle_connection_outlasts_a_paused_machine_also_beside_the_last_release() -> Result<()> {
    keep_idle_connection_through_a_pause(None).await?;
    keep_idle_connection_through_a_pause(Some(released::last())).await
}

#[tokio::test]
async fn control_plane_resets_its_clients_when_it_was_replaced_during_a_pause() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    start_control_planes(&mut segment).await?;
    let mut watch = connect(&segment, CLIENT, ipv4(200)).await?;
    pause_machine_until_replaced(&mut segment, ipv4(200)).await?;
    let end = timeout(SOON, watch.read_u8()).await?;
    assert_eq!(end.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
    Ok(())
}

#[tokio::test]
async fn pages_of_the_program_are_locked_once_they_are_used() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let _web = segment.expose_with_echo("web", &VIPS, segment.nodes()).await?;
    segment.start_announcer("n1", &[])?;
    await_owner(&segment, VIPS[0], "n1").await?;

    let pid = segment.announcer("n1")?.pid()?;
    let maps = std::fs::read_to_string(format!("/proc/{pid}/smaps"))?;
    // The vDSO is code, too, and cannot be locked. Now and then the kernel maps it below the program.
    let is_program = |line: &str| line.contains(" r-xp ") && !line.ends_with("[vdso]");
    let mut from_code = maps.lines().skip_while(|line| !is_program(line));
    let flags = from_code.find(|line| line.starts_with("VmFlags:")).unwrap_or_default();
    ensure!(flags.contains(" lo "), "the code is not locked: {flags}");
    Ok(())
}
