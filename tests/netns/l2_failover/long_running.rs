//! What happens to a process in years without a restart: etcd is restored, the log cannot be written, strangers connect.

use super::foreign_addresses::owner;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::fs::File;
use std::io::Write;
use std::net::IpAddr;
use std::process::Stdio;
use std::time::Duration;
use tests::api_server::Bare;
use tests::cluster::service::NewService;
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::ipv4;
use tests::l2_cluster::BareSegment;
use tests::l2_cluster::objects::NAMESPACE;
use tests::local::cloud_provider;
use tests::process::output;
use tests::segment::carrying;

/// Returns the page at `path` of the announcer, as the client gets it from `address`.
async fn page(segment: &BareSegment, address: IpAddr, path: &str) -> Result<String> {
    let mut command = segment.on("client", "curl");
    command.args([
        "--silent",
        "--noproxy",
        "*",
        "--max-time",
        "5",
        &format!("http://{address}:2112{path}"),
    ]);
    output(command).await
}

#[tokio::test]
async fn both_programs_recover_from_etcd_restore() -> Result<()> {
    let mut segment = BareSegment::make_around(Bare::start_own(), 1).await?;
    let nodes = segment.nodes().to_vec();
    segment.api.set_pools(&json!({"range-global": "198.18.0.120-198.18.0.129"})).await?;
    segment.expose("restored", &[ipv4(100)], &nodes).await?;
    segment.api.back_up().await?;
    segment.api.services(NAMESPACE).delete("restored", &Default::default()).await?;
    let lost = segment.expose("lost", &[ipv4(120)], &nodes).await?;
    // The restored cluster must not reach this version by itself.
    for number in 0..200 {
        lost.change(&json!({"metadata": {"labels": {"number": number.to_string()}}})).await?;
    }
    let _provider = cloud_provider(segment.api.provider())?;
    segment.start_announcers(&[])?;
    segment.api.create(NAMESPACE, NewService::called("lost-too")).await?.address().await?;
    owner(&segment, ipv4(120), "").await?;

    segment.api.restore().await?;
    let follow = async {
        owner(&segment, ipv4(100), "").await?;
        let new = segment.api.create(NAMESPACE, NewService::called("new")).await?;
        assert_eq!(
            new.addresses().await?,
            [ipv4(120)],
            "the address of a Service that is gone is free"
        );
        wait::answer("no node with the lost address", LATER, || async {
            carrying(&segment, ipv4(120)).await?.is_empty().then_some(()).context("it is announced")
        })
        .await
    };
    tokio::time::timeout(Duration::from_secs(30), follow)
        .await
        .with_context(|| segment.last_lines())?
}

#[tokio::test]
async fn full_closed_or_blocked_log_only_drops_lines() -> Result<()> {
    let segment = BareSegment::with_slow_hellos(1).await?;
    let nodes = segment.nodes().to_vec();
    let (_unread, mut blocked) = std::io::pipe()?;
    blocked.write_all(&[b'x'; 65_536])?;
    let logs: [(&str, Stdio); 3] = [
        ("full", File::create("/dev/full")?.into()),
        ("closed", std::io::pipe()?.1.into()),
        ("blocked", blocked.into()),
    ];
    for ((name, log), host) in logs.into_iter().zip(100..) {
        let mut command = segment.announcer_command(&nodes[0], &[])?;
        let mut process = command.stderr(log).kill_on_drop(true).spawn()?;
        segment.expose(name, &[ipv4(host)], &nodes).await?.address().await.context(name)?;
        let metrics = page(&segment, ipv4(11), "/metrics").await?;
        let dropped =
            metrics.lines().find_map(|line| line.strip_prefix("kube_vip_log_lines_dropped_total "));
        // Lines for a blocked log wait in the queue as long as there is room.
        assert_eq!(dropped.context("no metric")? == "0", name == "blocked", "{name}");
        let mut kill = tokio::process::Command::new("kill");
        kill.arg(process.id().context("it has ended")?.to_string());
        output(kill).await?;
        let status = tokio::time::timeout(LATER, process.wait()).await.context(name)??;
        ensure!(status.success(), "{name}: {status}");
    }
    Ok(())
}

#[tokio::test]
async fn service_clients_cannot_reach_status_or_metrics() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(1).await?;
    let nodes = segment.nodes().to_vec();
    segment.start_announcers(&[])?;
    // Otherwise the port filter closes the port.
    let open =
        json!({"metadata": {"annotations": {"kube-vip.io/ignore-service-security": "true"}}});
    segment.expose_with("web", &[ipv4(100)], &nodes, &open).await?.address().await?;
    for (path, part) in [("/status", "default/web"), ("/metrics", "kube_vip_build")] {
        ensure!(
            page(&segment, ipv4(11), path).await?.contains(part),
            "{path} on the node's address"
        );
        assert_eq!(page(&segment, ipv4(100), path).await?, "not found\n", "{path}");
    }
    Ok(())
}
