//! `nft list ruleset` is how people save their firewall. A file loads whole or not at all, so every table of ours has to load again.

use super::shell;
use crate::dhcp::fixture::{BOTH, expose, leased};
use crate::standalone::fixture::Single;
use anyhow::{Context, Result, ensure};
use std::time::Duration;
use tests::cluster::{SOON, wait};
use tests::dhcp_servers::DhcpServer;
use tests::failover::vip_owner::{Announcers, VipOwner};
use tests::kernels::{UBUNTU_22, without};
use tests::l2_cluster::BareSegment;
use tests::lan::Lan;
use tests::peers::backends::serve;

/// Waits until the ruleset of `node` has all `parts`, and returns it as a file for `nft -f`.
async fn save(lan: &Lan, node: &str, parts: &[&str]) -> Result<String> {
    wait::answer(&format!("a ruleset with {parts:?}"), SOON, || async {
        let ruleset = shell(lan, node, "nft list ruleset").await?;
        ensure!(parts.iter().all(|part| ruleset.contains(part)), "{ruleset}");
        Ok(format!("flush ruleset\n{ruleset}"))
    })
    .await
}

async fn load(lan: &Lan, node: &str, file: &str) -> Result<()> {
    shell(lan, node, &format!("nft -f - <<'END'\n{file}\nEND")).await.map(drop)
}

/// Returns the line with the handle of the fence's table. Each new table has another one.
async fn fence_handle(lan: &Lan, node: &str) -> Result<String> {
    shell(lan, node, "nft --handle list ruleset | grep '^table netdev kube-vip-cp/eth0 .* handle'")
        .await
}

#[tokio::test]
async fn saved_service_tables_load_with_and_without_egress_hook() -> Result<()> {
    for (kernel, part) in [("", "hook egress"), (UBUNTU_22, "table arp")] {
        let mut segment = BareSegment::with_slow_hellos(2).await?;
        let _server = DhcpServer::dnsmasq(&segment, 100..=120, "--no-ping").await?;
        for (node, number) in [("n1", 21), ("n2", 22)] {
            let second = format!(
                "ip link add eth1 type veth peer name far1; ip address add 198.18.0.{number}/24 dev eth1"
            );
            shell(&segment, node, &second).await?;
        }
        segment.wrapper = without(kernel)?;
        segment.start_announcers(&[])?;
        let service = expose(&segment, "web", BOTH, &[]).await?;
        leased(&service, 2).await?;
        let annotations = service.now().await?.metadata.annotations.unwrap_or_default();
        let first = annotations.get(types::annotations::VIP_HOST).context("no owner")?;
        let second = if first == "n1" { "n2" } else { "n1" };
        segment.set_cordoned(first, true).await?;
        let tables = [
            part,
            "other1",
            "kube-vip.ports.",
            "kube-vip.macs-",
            "ip kube-vip.forward.",
            "ip6 kube-vip.forward.",
        ];
        load(&segment, second, &save(&segment, second, &tables).await?).await?;

        // Less than the time after which tables are renewed anyway.
        shell(&segment, second, "nft flush ruleset").await?;
        tokio::time::timeout(Duration::from_secs(8), save(&segment, second, &tables)).await??;

        // The tables that a process leaves for its restart.
        segment.set_cordoned(first, false).await?;
        save(&segment, second, &["update @live"]).await?;
        let mut keeper = Announcers { segment: &mut segment, settings: Vec::new() };
        keeper.signal(second, "TERM").await?;
        load(&segment, second, &save(&segment, second, &["delete @live"]).await?).await?;
    }
    Ok(())
}

#[tokio::test]
async fn ruleset_of_previous_process_loads_and_is_replaced() -> Result<()> {
    let backends =
        "backends: [{address: 198.18.0.11, port: 80}, {address: 198.18.0.12, port: 8002}]";
    let mut single = Single::backends().await?;
    let _local = serve(&single.peers.lan, "n1", 80, "local").await?;
    single.start_balancer(backends).await?;
    let saved =
        save(&single.peers.lan, "n1", &["kube-vip.nat-", "kube-vip.counters-", "ours6"]).await?;
    let former_fence = fence_handle(&single.peers.lan, "n1").await?;
    single.start_balancer(backends).await?;
    // The address is there all the time, and the new process leaves an open fence alone until it is the owner.
    single.peers.logs("n1", &["took over VIPs"]).await?;
    wait::answer("the fence of the new process", SOON, || async {
        ensure!(fence_handle(&single.peers.lan, "n1").await? != former_fence, "it is the old one");
        Ok(())
    })
    .await?;
    let port = single.up(&[true, true]).await?.listeners.first().context("no listener")?.port();
    load(&single.peers.lan, "n1", &saved).await?;
    single.peers.logs("n1", &["reinstalling it", "fence"]).await?;
    save(&single.peers.lan, "n1", &[&format!("dnat to 198.18.0.100:{port}")]).await?;
    ensure!(single.open(2).await?.iter().any(|session| session.backend == "b"));
    shell(&single.peers.lan, "n1", "nft flush table ip kube-vip.nat-cp/all").await?;
    save(&single.peers.lan, "n1", &["dnat to"]).await?;
    Ok(())
}
