//! Ten thousand prefixes, told to three routers and withdrawn again, by ours and by GoBGP's daemon.
//!
//! Ours has a Service for each. A node that is cordoned while another one stands better withdraws them all at once, and tells them
//! all again when it is uncordoned.

use super::{NODE, OURS, ROUTERS, THEIRS, announce, mrt, number_of_host, router};
use crate::report::{Table, Unit};
use announcer_core::model::bgp_peer::PeerName;
use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};
use tests::cluster::wait;
use tests::footprint::PodProcess;
use tests::l2_cluster::BareSegment;
use tests::routers::{Program, Router, neighbor};
use tests::scratch::ScratchFolder;
use tests::stats::written;
use types::address::Family;

/// How many.
const COUNT: u16 = 10_000;
/// Requests that are under way at a time.
const AT_ONCE: usize = 32;
/// Longest wait for all of them.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(120);
/// The command `gobgp` ends before its daemon has read all that it was sent (osrg/gobgp#3044): the last prefix is said so many times
/// more, and nothing is missed where those are lost.
const LAST_PREFIX_REPEATS: usize = 2_000;
/// What is asked for: seconds, and MiB.
const ASKED_TOLD: f64 = 2.0;
const ASKED_WITHDRAWN: f64 = 1.0;
const ASKED_MEMORY: f64 = 40.0;

/// What one speaker took for it.
struct Took {
    told: Duration,
    withdrawn: Duration,
    memory: u64,
}

pub(super) async fn measure() -> Result<Table> {
    let ours = ours().await?;
    let theirs = theirs().await?;
    let title = format!("{COUNT} prefixes, three routers");
    let mut table = Table::new(title, &["ours", "GoBGP"]);
    let unit = Unit::Seconds;
    let told = [&ours, &theirs].map(|result| unit.of(result.told));
    table.bounded_line("asked for -> all are in all tables", unit, &told, ASKED_TOLD);
    let withdrawn = [&ours, &theirs].map(|result| unit.of(result.withdrawn));
    table.bounded_line("first is withdrawn -> none is left", unit, &withdrawn, ASKED_WITHDRAWN);
    let memory = [&ours, &theirs].map(|result| crate::idle_footprint::mebibytes(result.memory));
    table.bounded_line("VmRSS afterwards", Unit::Mebibytes, &memory, ASKED_MEMORY);
    Ok(table)
}

/// The address of each.
fn address(number: u16) -> Ipv4Addr {
    let [high, low] = number.to_be_bytes();
    Ipv4Addr::new(10, 1, high, low)
}

async fn routers(segment: &BareSegment) -> Result<Vec<Router>> {
    try_join_all(ROUTERS.map(|host| router(segment, host, None))).await
}

/// Waits until every router has `count` prefixes.
async fn have(routers: &[Router], count: usize) -> Result<Instant> {
    let deadline = Instant::now() + CONVERGENCE_TIMEOUT;
    for router in routers {
        loop {
            let now = router.count(Family::V4).await?;
            if now == count {
                break;
            }
            ensure!(Instant::now() < deadline, "a router has {now} prefixes, not {count}");
        }
    }
    Ok(Instant::now())
}

/// Waits until they are withdrawn, and says how long that took from the first one on.
async fn lose_all(routers: &[Router]) -> Result<Duration> {
    let first = routers.first().context("no router")?;
    let deadline = Instant::now() + CONVERGENCE_TIMEOUT;
    let mut before = Instant::now();
    while first.count(Family::V4).await? == usize::from(COUNT) {
        before = Instant::now();
        ensure!(before < deadline, "nothing is withdrawn");
    }
    Ok(have(routers, 0).await?.duration_since(before))
}

async fn ours() -> Result<Took> {
    let mut segment = BareSegment::make(2 + ROUTERS.len()).await?;
    let start = Instant::now();
    let nodes = [NODE.to_owned()];
    // There are not as many node ports.
    let change = json!({"spec": {"allocateLoadBalancerNodePorts": false}});
    let expose = |number: u16| {
        let (segment, nodes, change) = (&segment, &nodes, &change);
        async move {
            let (name, vip) = (format!("web-{number}"), IpAddr::V4(address(number)));
            segment.expose_with(&name, &[vip], nodes, change).await.map(drop)
        }
    };
    stream::iter(0..COUNT)
        .map(expose)
        .buffer_unordered(AT_ONCE)
        .try_for_each(|()| async { Ok(()) })
        .await?;
    println!("  {COUNT} Services were created in {}", written(start.elapsed()));
    let routers = routers(&segment).await?;
    // It has a router of its own, where nobody is; what counts is that it could serve.
    announce(&mut segment, "n2", &["n9"], "")?;
    announce(&mut segment, NODE, &ROUTERS, "")?;
    have(&routers, COUNT.into()).await.with_context(|| segment.last_lines())?;
    segment.set_cordoned(NODE, true).await?;
    let withdrawn = lose_all(&routers).await?;
    let start = Instant::now();
    segment.set_cordoned(NODE, false).await?;
    let told = have(&routers, COUNT.into()).await.context("from ours")?.duration_since(start);
    let memory = PodProcess::outside(segment.announcer(NODE)?.pid()?).memory()?.resident;
    Ok(Took { told, withdrawn, memory })
}

async fn theirs() -> Result<Took> {
    let segment = BareSegment::make(2 + ROUTERS.len()).await?;
    let routers = routers(&segment).await?;
    let peer = |host: &&str| {
        let address = Ipv4Addr::new(198, 18, 0, number_of_host(host)?);
        Ok(neighbor(PeerName::Address(address.into()), OURS, THEIRS))
    };
    let peers = ROUTERS.iter().map(peer).collect::<Result<Vec<_>>>()?;
    let mut speaker =
        Router::start(Program::Gobgp, |program| segment.on(NODE, program), &peers).await?;
    let folder = ScratchFolder::new()?;
    let again = std::iter::repeat_n(COUNT - 1, LAST_PREFIX_REPEATS);
    let all: Vec<_> = (0..COUNT).chain(again).map(address).collect();
    let file = folder.join("table.mrt");
    std::fs::write(&file, mrt::table(&all, Ipv4Addr::new(198, 18, 0, 11))?)?;
    // The sessions stand: what is measured is the telling.
    wait::answer("all sessions of GoBGP", CONVERGENCE_TIMEOUT, || async {
        let sessions = speaker.gobgp(&["neighbor"]).await?;
        ensure!(sessions.matches("Establ").count() == ROUTERS.len(), "{sessions}");
        Ok(())
    })
    .await?;
    let start = Instant::now();
    speaker.gobgp(&["mrt", "inject", "global", &file.to_string_lossy()]).await?;
    let told = have(&routers, COUNT.into()).await.context("from GoBGP")?.duration_since(start);
    let memory = PodProcess::outside(speaker.process().pid()?).memory()?.resident;
    let (withdrawn, ended) =
        tokio::join!(lose_all(&routers), speaker.gobgp(&["global", "rib", "del", "all"]));
    ended?;
    Ok(Took { told, withdrawn: withdrawn?, memory })
}
