//! Ports that have a carrier and pass nothing for a while, as under spanning tree.

use super::fixture::{await_router_entries, next_owner, set_router_entries, settled_owner};
use anyhow::{Result, ensure};
use std::time::Duration;
use tests::cluster::{SOON, wait};
use tests::e2e_hosts::ipv4;
use tests::lan::JUDGE;
use tests::lan::uplink::Uplink;
use tests::peers::{Peers, VIP};
use tests::process::{Running, output};
use tests::segment::address_history::only_holder;
use tests::segment::capture::Capture;
use tests::segment::frame::{Frame, Message};
use tests::stats::now;

#[tokio::test]
async fn guest_on_the_bridge_of_a_blocked_standby_is_no_witness() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    peers.lan.set_uplinks(Uplink::Bridge).await?;
    peers.start_all("")?;
    let owner = settled_owner(&peers.lan, &[VIP]).await?;
    let standby = if owner == "n1" { "n2" } else { "n1" };
    peers.recorded(&[standby], &owner).await?;
    let lines_before = peers.process(&owner)?.lines().len();

    // The judge becomes the guest, and asks for the gateway once a second.
    let lan = &peers.lan;
    lan.ip("lan", &format!("link set p-{JUDGE} netns {}\n", lan.namespace(standby))).await?;
    lan.ip(standby, &format!("link set p-{JUDGE} master eth0 up\n")).await?;
    let guest = lan.mac(JUDGE).await?;
    let capture = Capture::on(lan, standby).await?;
    let mut arping = lan.on(JUDGE, "arping");
    arping.args(["-b", "-w", "180", "-I", "eth0", "198.18.0.1"]);
    let _asking = Running::start(arping)?;

    let blocked = lan.detach(standby).await?;
    ensure!(next_owner(lan, &[VIP], &owner).await? == standby);
    // A witness would make the takeover a regular one after a second.
    let end = now() + Duration::from_secs(3);
    let is_late_request = |frame: &Frame| frame.mac() == guest && frame.at > end;
    capture.first(is_late_request, "requests of the guest", SOON).await?;
    blocked.mend();

    let holder = wait::answer("one owner", SOON, || only_holder(lan, VIP)).await?;
    ensure!(holder == owner, "{owner} has yielded to {holder}");
    lan.settled().await?;
    let log = peers.process(&owner)?.lines().split_off(lines_before);
    ensure!(!log.iter().any(|line| line.contains("released VIPs")), "{log:#?}");
    Ok(())
}

#[tokio::test]
async fn router_that_ignores_gratuitous_arp_is_asked_until_it_answers() -> Result<()> {
    let mut peers = Peers::with_slow_hellos(3).await?;
    peers.start_all("")?;
    let lan = &peers.lan;
    let mut sysctl = lan.on("router", "sysctl");
    sysctl.args(["-qw", "net.ipv4.conf.eth0.drop_gratuitous_arp=1"]);
    output(sysctl).await?;
    let first = settled_owner(lan, &[VIP]).await?;
    set_router_entries(lan, &[VIP], &first).await?;
    let capture = Capture::at_switch(lan).await?;

    let blocked = lan.deafen("router").await?;
    let _cut = lan.cut(&first).await?;
    let second = next_owner(lan, &[VIP], &first).await?;
    let mac = lan.mac(&second).await?;
    let asks_router = |frame: &Frame| {
        let is_for_router =
            matches!(frame.message, Message::Arp { target, .. } if target == ipv4(1));
        is_for_router && frame.speaks_for(VIP).as_ref() == Some(&mac)
    };
    let missed = capture.first(asks_router, "a request to the router", SOON).await?;
    let end = missed.at + Duration::from_millis(700);
    capture.first(|frame| asks_router(frame) && frame.at > end, "a later request", SOON).await?;
    await_router_entries(lan, &[VIP], &first).await?;
    blocked.mend();
    await_router_entries(lan, &[VIP], &second).await
}
