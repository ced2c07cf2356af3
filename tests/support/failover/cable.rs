//! The owner's cable is pulled.

use super::Verdict;
use super::client_probes::Watch;
use super::vip_owner::VipOwner;
use crate::cluster::LATER;
use crate::stats::now;
use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use std::time::Duration;

/// Nothing may move for so long before the next scenario.
pub const REST: Duration = Duration::from_secs(2);

/// How a cable comes off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cut {
    /// At the host: it sees that its carrier is gone.
    Cable,
    /// Behind the switch: the host still has a carrier, and nothing passes. As when its power fails, for all others.
    Uplink,
}

/// One pulled cable.
#[derive(Debug)]
pub struct Failover {
    /// Whose it was.
    pub from: String,
    /// Who answers now.
    pub to: String,
    /// What clients saw, until all was at rest with the cable plugged in again.
    pub verdict: Verdict,
}

/// Pulls the owner's cable, waits until another node answers, and plugs it in again.
///
/// # Errors
/// Nobody answers in its place, or it comes to no rest.
pub async fn pull(keeper: &mut impl VipOwner, watch: &mut Watch, cut: Cut) -> Result<Failover> {
    Ok(pull_until(keeper, watch, cut, async |_| Ok(())).await?.0)
}

/// The same, and fails unless the next owner took over because hellos stopped. One that waited for the Lease or the raft record to expire
/// names the cause `lapsed`.
///
/// # Errors
/// Those of [`pull`], too.
pub async fn pull_noticed_by_hellos(
    keeper: &mut impl VipOwner,
    watch: &mut Watch,
    cut: Cut,
) -> Result<Failover> {
    let lan = keeper.lan().clone();
    let read_statuses =
        async |_| try_join_all(lan.nodes().iter().map(|node| lan.status_of(node))).await;
    let (failover, statuses) = pull_until(keeper, watch, cut, read_statuses).await?;
    let status = statuses.iter().find(|status| status.node == failover.to).context("no status")?;
    let causes: Vec<_> = status.groups.iter().map(|group| group.cause.as_deref()).collect();
    ensure!(causes == [Some("silence")], "{} took over by {causes:?}", failover.to);
    Ok(failover)
}

/// The same as [`pull`], and the cable stays out until `meanwhile` ends, which is told when it was pulled.
///
/// # Errors
/// Those of `meanwhile`, too.
pub async fn pull_until<T>(
    keeper: &mut impl VipOwner,
    watch: &mut Watch,
    cut: Cut,
    meanwhile: impl AsyncFnOnce(Duration) -> Result<T>,
) -> Result<(Failover, T)> {
    let from = watch.steady(REST).await?;
    // Before the time starts, because it waits until the nodes have settled.
    let settled = keeper.lan().begin_fault().await?;
    let mark = watch.mark();
    let fault = match cut {
        Cut::Cable => keeper.lan().cut(&from).await?,
        Cut::Uplink => keeper.lan().detach(&from).await?,
    };
    drop(settled);
    watch.back_after(&mark, now(), LATER).await.with_context(|| format!("{from} was cut off"))?;
    let to = watch.next_owner(&from, LATER).await?;
    let seen = meanwhile(mark.at).await?;
    fault.mend();
    keeper.settled().await?;
    watch.steady(REST).await?;
    Ok((Failover { from, to, verdict: watch.since(&mark) }, seen))
}
