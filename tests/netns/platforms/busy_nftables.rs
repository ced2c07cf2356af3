//! A host on which nftables does not answer, as while a module loads or another program commits many rules.

use super::older_kernels::peers_without;
use super::shell;
use anyhow::{Context, Result, ensure};
use std::time::Duration;
use tests::cluster::{SOON, wait};
use tests::failover::vip_owner::VipOwner;
use tests::peers::{Peers, VIP};
use tests::scratch::ScratchFolder;

/// Seconds for which the VIP stays on `node`.
async fn lifetime(peers: &Peers, node: &str) -> Result<u64> {
    let shown = shell(&peers.lan, node, &format!("ip address show to {VIP}")).await?;
    let seconds = shown.split("valid_lft ").nth(1).and_then(|rest| rest.split_once("sec"));
    Ok(seconds.with_context(|| format!("{node} lacks it"))?.0.parse()?)
}

#[tokio::test]
async fn vip_has_short_lifetime_until_fenced() -> Result<()> {
    let folder = ScratchFolder::new()?;
    let stall = folder.join("stall");
    let (mut peers, watch) = peers_without(&stall.to_string_lossy()).await?;
    let first = watch.owner().await?;
    std::fs::write(&stall, "")?;
    let mark = watch.mark();
    peers.kill(&first).await?;
    watch.another(&first, &mark, SOON).await?;
    let second = watch.steady(Duration::from_secs(1)).await?;
    peers
        .status(&second, "no fence", |status| {
            status.interfaces.iter().all(|interface| interface.unfenced)
        })
        .await?;
    let mark = watch.mark();
    // Twice its lifetime.
    assert_eq!(watch.steady(Duration::from_secs(6)).await?, second);
    ensure!(lifetime(&peers, &second).await? <= 3);

    std::fs::remove_file(&stall)?;
    peers
        .status(&second, "the fence", |status| {
            status.interfaces.iter().all(|interface| !interface.unfenced)
        })
        .await?;
    wait::answer("a long lifetime", SOON, || async {
        (lifetime(&peers, &second).await? > 30).then_some(()).context("it is short")
    })
    .await?;
    assert_eq!(watch.since(&mark).moves, 0);
    let log = peers.process(&second)?.lines().join("\n");
    ensure!(!log.contains("expired"), "{log}");
    Ok(())
}
