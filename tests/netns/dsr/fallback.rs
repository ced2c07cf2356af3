//! Where the network or a node cannot do it, connections work all the same, and an Event says why.

use crate::dhcp::fixture::{succeeds, warns};
use crate::dsr::fixture::{EVENT, Scene, VIPS};
use anyhow::{Result, ensure};
use serde_json::json;
use tests::dsr::ensure_kept;
use tests::e2e_hosts::{NODES, with_addresses};
use tests::kernels::{TALOS, without};
use tests::process::run;
use tests::released;

#[tokio::test]
async fn owner_serves_alone_while_the_network_checks_source_addresses() -> Result<()> {
    let mut scene = Scene::make().await?;
    let guard = scene.segment.guard_sources(&with_addresses(&NODES)?, &VIPS).await?;
    scene.segment.start_announcers(&[])?;
    let service = scene.expose(&VIPS).await?;
    warns(&service, EVENT, "the network drops the packets that").await?;
    let owner = scene.owner(&NODES).await?;
    scene.connect(&VIPS, &[owner]).await?;
    let doctor = run(scene.segment.subcommand(owner, "doctor", &[])?).await?.stdout;
    ensure!(
        doctor.contains("remedy: let nodes send packets with the source addresses of clients"),
        "{doctor}"
    );
    guard.mend();
    scene.await_shares(&NODES, &NODES).await?;
    scene.connect(&VIPS, &NODES).await?;

    let others: Vec<_> = NODES.into_iter().filter(|node| *node != owner).collect();
    let _guard = scene.segment.guard_sources(&with_addresses(&others)?, &[]).await?;
    scene.await_shares(&[owner], &[owner]).await?;
    scene.connect(&VIPS, &[owner]).await?;
    warns(&service, EVENT, "the network drops its packets from 198.18.0.100").await
}

#[tokio::test]
async fn node_whose_kernel_lacks_a_feature_gets_no_share() -> Result<()> {
    let mut scene = Scene::make().await?;
    scene.segment.set_cordoned("n3", true).await?;
    for node in NODES {
        scene.segment.wrapper = if node == "n3" { without(TALOS)? } else { Vec::new() };
        scene.segment.start_announcer(node, &[])?;
    }
    let service = scene.expose(&VIPS).await?;
    scene.owner(&["n1", "n2"]).await?;
    scene.segment.set_cordoned("n3", false).await?;
    warns(
        &service,
        EVENT,
        "no direct server return on n3: cannot install the nftables tables (the kernel lacks",
    )
    .await?;
    scene.await_shares(&["n1", "n2"], &["n1", "n2"]).await?;
    scene.connect(&VIPS, &["n1", "n2"]).await.map(drop)
}

#[tokio::test]
async fn owner_without_the_setting_serves_alone_and_keeps_the_connections_of_others() -> Result<()>
{
    let mut scene = Scene::make().await?;
    scene.segment.set_cordoned("n3", true).await?;
    let service = scene.expose(&VIPS).await?;
    service.change(&json!({"metadata": {"annotations": {"kube-vip.io/dsr": null}}})).await?;
    for (node, has_dsr) in [("n1", "true"), ("n2", "true"), ("n3", "false")] {
        scene.segment.start_announcer(node, &[("svc_dsr", has_dsr)])?;
    }
    warns(&service, EVENT, "no DSR traffic for n3: no DSR hellos arrive").await?;
    scene.await_shares(&["n1", "n2"], &["n1", "n2"]).await?;
    let mut connections = scene.connect(&VIPS, &["n1", "n2"]).await?;
    for (node, is_cordoned) in [("n3", false), ("n1", true), ("n2", true)] {
        scene.segment.set_cordoned(node, is_cordoned).await?;
    }
    succeeds(
        &scene.segment,
        "n3",
        "ip address | grep 198.18.0.100/ && ip address | grep fd98:18::100/",
    )
    .await?;
    ensure_kept(&mut connections, "a move to a node without DSR").await?;
    scene.connect(&VIPS, &["n3"]).await.map(drop)
}

#[tokio::test]
async fn node_of_the_last_release_needs_no_fallback() -> Result<()> {
    let mut scene = Scene::make().await?;
    for node in ["n1", "n2"] {
        scene.segment.start_announcer(node, &[])?;
    }
    scene.segment.program = Some(released::folder(released::last()).await?.join("kube-vip"));
    scene.segment.start_announcer("n3", &[])?;
    scene.expose(&VIPS).await?;
    scene.await_shares(&NODES, &NODES).await?;
    scene.connect(&VIPS, &NODES).await.map(drop)
}
