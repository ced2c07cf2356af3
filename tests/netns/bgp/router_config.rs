//! What `kubectl vip router-config` prints is all that a router needs.

use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::net::IpAddr;
use tests::local::{ScratchFile, program};
use tests::process::output;
use tests::routed_segment::{FAR, ROUTER, RoutedSegment, VIP};
use tests::routers::{Program, Router};
use tests::scratch::ScratchFolder;
use tests::segment::echo_clients::EchoClients;
use tokio::process::Command;
use types::pools::PASSWORD_DIRECTORY;

const USUAL: &str = "{address: gateway, as: 65000, local-as: 65001, bfd: true, password-file: tor}";
const INTERNAL: &str = "{address: 'fd98:18::1', as: 65001, local-as: 65001, ttl-security: 1}";
const MULTIHOP: &str =
    "{address: 198.18.0.1, as: 65000, local-as: 65001, multihop: true, role: customer}";

/// Returns the `bird.conf` of Debian's package without its protocols device and kernel.
fn debian_bird_conf_as_in_the_guide() -> Result<String> {
    // The package is installed, or tests/setup.sh has unpacked it beside a folder of the PATH.
    let folders = std::env::var_os("PATH").context("no PATH")?;
    let unpacked = std::env::split_paths(&folders).map(|folder| folder.join("../servers"));
    let mut files = unpacked.chain(["/".into()]).map(|root| root.join("usr/share/bird2/bird.conf"));
    let mut text = std::fs::read_to_string(
        files.find(|file| file.exists()).context("no bird.conf of Debian")?,
    )?;
    for protocol in ["\nprotocol device {", "\nprotocol kernel {"] {
        while let Some((before, rest)) = text.split_once(protocol) {
            text = format!("{before}{}", rest.split_once("\n}").context("no end")?.1);
        }
    }
    // A test must not write to the log of its machine.
    Ok(text.replace("log syslog all;", ""))
}

async fn ensure_clients_are_served(kind: Program, peer: &str) -> Result<()> {
    let mut lab = RoutedSegment::make(2).await?;
    let secret = ScratchFolder::new()?;
    std::fs::write(secret.join("tor"), "s3cret")?;
    lab.segment.link_into_etc(&secret, PASSWORD_DIRECTORY)?;
    let pool = "{addresses: [192.0.2.1-192.0.2.9, '2001:db8::/120'], announce: bgp}";
    let mut data = json!({"pool-routed": pool, "peer-tor": peer});
    lab.segment.api.set_pools(&data).await?;

    let mut plugin = program("kubectl-vip")?;
    plugin.args(["router-config", &kind.to_string(), "--kubeconfig"]).arg(lab.segment.api.admin());
    let mut config = output(plugin).await?.replace("REPLACE-WITH-THE-PASSWORD", "s3cret");
    if kind == Program::Bird {
        config = debian_bird_conf_as_in_the_guide()? + &config;
    }
    if kind == Program::Frr {
        // Its daemons skip what they do not understand.
        let file = ScratchFile::with(&config)?;
        let mut check = Command::new("vtysh");
        check.args(["--dryrun", "--inputfile"]).arg(file.path());
        output(check).await?;
    }
    let router =
        Router::configured(kind, |program| lab.segment.on(ROUTER, program), &config).await?;

    let vips = [VIP, "2001:db8::7".parse()?];
    let filtered: IpAddr = "192.0.2.10".parse()?;
    data["pool-later"] = json!("{addresses: 192.0.2.10/32, announce: bgp}");
    lab.segment.api.set_pools(&data).await?;
    lab.segment.expose("filtered", &[filtered], lab.segment.nodes()).await?;
    lab.segment.expose("web", &vips, lab.segment.nodes()).await?;
    lab.segment.translate_like_kube_proxy(&vips).await?;
    lab.segment.start_announcers(&[])?;
    for vip in vips {
        lab.await_next_hops(vip, 2).await.with_context(|| config.clone())?;
    }
    EchoClients::default().open(&lab.segment, FAR, &vips, 20).await?;
    ensure!(router.paths(filtered.into()).await?.is_empty(), "the filter passes {filtered}");
    if peer.contains("bfd") {
        router.bfd_is_up().await?;
    }
    Ok(())
}

#[tokio::test]
async fn frr_serves_both_families_with_bfd_and_a_password() -> Result<()> {
    ensure_clients_are_served(Program::Frr, USUAL).await
}

#[tokio::test]
async fn frr_serves_both_families_by_ibgp_over_ipv6() -> Result<()> {
    ensure_clients_are_served(Program::Frr, INTERNAL).await
}

#[tokio::test]
async fn frr_serves_both_families_with_multihop_and_a_role() -> Result<()> {
    ensure_clients_are_served(Program::Frr, MULTIHOP).await
}

#[tokio::test]
async fn bird_serves_both_families_with_bfd_and_a_password() -> Result<()> {
    ensure_clients_are_served(Program::Bird, USUAL).await
}

#[tokio::test]
async fn bird_serves_both_families_by_ibgp_over_ipv6() -> Result<()> {
    ensure_clients_are_served(Program::Bird, INTERNAL).await
}

#[tokio::test]
async fn bird_serves_both_families_with_multihop_and_a_role() -> Result<()> {
    ensure_clients_are_served(Program::Bird, MULTIHOP).await
}
