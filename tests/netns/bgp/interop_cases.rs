//! Interoperability cases of the announcer and BGP routers.

use super::fixture::{By, NODE, OURS, RouterFixture, SOON, Terms, VIPS, none, one, told};
use anyhow::{Result, ensure};
use futures::future::{LocalBoxFuture, try_join_all};
use serde_json::json;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::num::NonZeroU8;
use std::time::Duration;
use tests::process::Running;
use tests::routers::{Path, Program, Router};
use types::bgp::AsNumber;
use types::bgp::community::{Community, ExtendedCommunity, LargeCommunity};
use types::bgp::peer_options::{Bfd, BgpRole, PeerDistance};

/// One line of the table.
pub(crate) struct Row {
    pub(crate) about: &'static str,
    /// Who does not know it, and why nobody can change that here.
    pub(crate) lacks: Option<(Program, &'static str)>,
    /// Tries it with these routers at once.
    pub(crate) run:
        for<'a> fn(&'a mut RouterFixture, &'a [Program]) -> LocalBoxFuture<'a, Result<()>>,
}

/// A row that every router knows.
macro_rules! row {
    ($about:literal, $run:ident) => {
        row!($about, $run, None)
    };
    ($about:literal, $run:ident, $lacks:expr) => {
        Row { about: $about, lacks: $lacks, run: |stage, programs| Box::pin($run(stage, programs)) }
    };
}

pub(crate) const ROWS: [Row; 15] = [
    row!("IPv4 and IPv6 routes, session over IPv4", over_v4),
    row!("IPv4 and IPv6 routes, session over IPv6", over_v6),
    row!("unnumbered: by interface, IPv4 with an IPv6 next hop (RFC 8950)", by_interface),
    row!("password (TCP MD5, RFC 2385)", signed),
    row!("several hops away, a router between", behind_a_router),
    row!("TTL security (GTSM, RFC 5082)", secured),
    row!("AS numbers of four octets (RFC 6793)", four_octets),
    row!(
        "strict BGP roles, with the router as provider (RFC 9234)",
        insistent,
        Some((Program::Gobgp, "knows no roles"))
    ),
    row!("communities of all lengths, MED, a longer path", with_attributes),
    row!("the router begins the session", begun_by_the_router),
    row!("a crash and a new start: no route is missed (RFC 4724)", crashed),
    row!("SIGTERM and a new start: the only route to a Service stays", updated),
    row!("SIGTERM: graceful shutdown (RFC 8326), then the routes are withdrawn", left),
    row!("a password that is not the router's: no session, and the log says why", refused),
    row!(
        "BFD: gone before the hold time is over (RFC 5880)",
        cut_off,
        Some((Program::Gobgp, "speaks no BFD"))
    ),
];

/// Speaks on these terms until every router has what `wanted` makes something of, for each address of the Service.
async fn agreed(
    stage: &mut RouterFixture,
    terms: &Terms,
    programs: &[Program],
    wanted: impl Fn(&Path, &str) -> Result<()>,
) -> Result<Vec<Router>> {
    let routers = stage.speak(terms, programs).await?;
    let wanted = &wanted;
    let each = routers.iter().flat_map(|router| VIPS.map(|vip| (router, vip)));
    let each = each.map(|(router, vip)| told(router, vip, move |paths| wanted(&one(paths)?, vip)));
    match try_join_all(each).await {
        Ok(_) => Ok(routers),
        Err(error) => Err(error.context(stage.segment.last_lines())),
    }
}

/// Packets go to `hop`.
fn leads_to(path: &Path, hop: &str) -> Result<()> {
    ensure!(path.next_hops.contains(&hop.parse::<IpAddr>()?), "{:?}, not {hop}", path.next_hops);
    Ok(())
}

/// Packets go to the node, and our AS is all there is between.
fn plain(path: &Path, vip: &str) -> Result<()> {
    ensure!(path.as_path == [OURS], "the path is {:?}", path.as_path);
    leads_to(path, if vip.contains(':') { "fd98:18::11" } else { "198.18.0.11" })
}

async fn over_v4(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    agreed(stage, &Terms::by(By::V4), programs, plain).await.map(drop)
}

async fn over_v6(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    agreed(stage, &Terms::by(By::V6), programs, plain).await.map(drop)
}

async fn by_interface(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let link_local = |path: &Path, _: &str| {
        let hops = path.next_hops.iter().filter(|hop| !hop.is_unspecified());
        let found = hops.copied().all(|hop| match hop {
            IpAddr::V6(hop) => hop.is_unicast_link_local(),
            IpAddr::V4(_) => false,
        });
        ensure!(found, "next hops {:?}", path.next_hops);
        Ok(())
    };
    agreed(stage, &Terms::by(By::Link), programs, link_local).await.map(drop)
}

async fn signed(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let mut terms = Terms::by(By::V4);
    terms.ours = json!({"password": "a-secret"});
    terms.theirs.options.password = Some("a-secret".to_owned().into());
    agreed(stage, &terms, programs, plain).await.map(drop)
}

async fn behind_a_router(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let mut terms = Terms::by(By::Router);
    terms.ours = json!({"multihop": true});
    terms.theirs.options.distance = PeerDistance::Multihop(5);
    agreed(stage, &terms, programs, plain).await.map(drop)
}

async fn secured(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let mut terms = Terms::by(By::V4);
    terms.ours = json!({"ttl_security": 1});
    terms.theirs.options.distance = PeerDistance::TtlSecurity(1);
    agreed(stage, &terms, programs, plain).await.map(drop)
}

async fn four_octets(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let long = AsNumber(4_200_000_001);
    let mut terms = Terms::by(By::V4);
    terms.settings.push(("bgp_as", "4200000001"));
    terms.theirs.options.peer_as = Some(long);
    let from_there = |path: &Path, _: &str| {
        ensure!(path.as_path == [long], "the path is {:?}", path.as_path);
        Ok(())
    };
    agreed(stage, &terms, programs, from_there).await.map(drop)
}

async fn insistent(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let mut terms = Terms::by(By::V4);
    terms.ours = json!({"role": "customer"});
    terms.theirs.options.role = Some(BgpRole::PROVIDER);
    agreed(stage, &terms, programs, plain).await.map(drop)
}

async fn with_attributes(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let mut terms = Terms::by(By::V4);
    terms.ours = json!({
        "communities": "65000:100 no-export 4200000001:1:2 rt:65000:100", "med": 10, "prepend": 2,
    });
    let all = |path: &Path, _: &str| {
        ensure!(path.as_path == [OURS; 3], "the path is {:?}", path.as_path);
        ensure!(path.med == Some(10), "the MED is {:?}", path.med);
        let communities = BTreeSet::from(["65000:100".parse()?, Community::NO_EXPORT]);
        ensure!(path.communities == communities, "{:?}", path.communities);
        let large = BTreeSet::from(["4200000001:1:2".parse::<LargeCommunity>()?]);
        ensure!(path.large_communities == large, "{:?}", path.large_communities);
        let extended = BTreeSet::from(["rt:65000:100".parse::<ExtendedCommunity>()?]);
        ensure!(path.extended_communities == extended, "{:?}", path.extended_communities);
        Ok(())
    };
    agreed(stage, &terms, programs, all).await.map(drop)
}

async fn begun_by_the_router(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let mut terms = Terms::by(By::V4);
    terms.settings.push(("bgp_listen", "true"));
    // Nobody listens there: only they can begin.
    terms.ours = json!({"port": 1_790, "password": "a-secret"});
    terms.theirs.options.password = Some("a-secret".to_owned().into());
    agreed(stage, &terms, programs, plain).await.map(drop)
}

async fn crashed(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let terms = Terms::by(By::V4);
    let routers = agreed(stage, &terms, programs, plain).await?;
    stage.segment.announcer(NODE)?.kill().await?;
    restart(stage, &terms, programs, &routers).await
}

async fn updated(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let terms = Terms::by(By::V4);
    let routers = agreed(stage, &terms, programs, plain).await?;
    stage.segment.announcer(NODE)?.signal("TERM").await?;
    stage.segment.announcer(NODE)?.ended(SOON).await?;
    restart(stage, &terms, programs, &routers).await
}

/// Starts the next process, and checks that `routers` have the route until all its sessions are established.
async fn restart(
    stage: &mut RouterFixture,
    terms: &Terms,
    programs: &[Program],
    routers: &[Router],
) -> Result<()> {
    for router in routers {
        one(&router.paths(VIPS[0].parse::<IpAddr>()?.into()).await?)?;
    }
    stage.start_announcer(terms, programs)?;
    let announcer = stage.segment.announcer(NODE)?;
    let back = async {
        for program in programs {
            await_session(announcer, &terms.name(*program)).await?;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        back = back => back,
        missed = miss(routers) => missed,
    }
}

/// Looks at the tables of `routers` until one of them lacks the Service.
async fn miss(routers: &[Router]) -> Result<()> {
    loop {
        for router in routers {
            one(&router.paths(VIPS[0].parse::<IpAddr>()?.into()).await?)?;
        }
    }
}

/// Waits until the announcer says that the session with `peer` stands.
async fn await_session(announcer: &mut Running, peer: &str) -> Result<()> {
    let peer_field = format!("peer={peer} ");
    let stands = |line: &str| {
        (line.contains("BGP session established") && line.contains(&peer_field)).then_some(())
    };
    announcer.line(0, stands, &format!("a session with {peer}"), SOON).await
}

async fn left(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let mut terms = Terms::by(By::V4);
    // No other node serves the Service, so its routes would stay otherwise.
    terms.settings.push(("bgp_graceful_restart_time", "0"));
    let routers = agreed(stage, &terms, programs, plain).await?;
    stage.segment.announcer(NODE)?.signal("TERM").await?;
    let going = |paths: &[Path]| {
        let about_to_go = one(paths)?.communities.contains(&Community::GRACEFUL_SHUTDOWN);
        ensure!(about_to_go, "nothing was said");
        Ok(())
    };
    try_join_all(routers.iter().map(|router| told(router, VIPS[0], going))).await?;
    try_join_all(routers.iter().map(|router| told(router, VIPS[0], none))).await?;
    stage.segment.announcer(NODE)?.ended(SOON).await.map(drop)
}

async fn refused(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let mut terms = Terms::by(By::V4);
    terms.ours = json!({"password": "a-secret"});
    terms.theirs.options.password = Some("another-one".to_owned().into());
    let routers = stage.speak(&terms, programs).await?;
    for router in &routers {
        let name = terms.name(router.program());
        let why =
            |line: &str| (line.contains(&name) && line.contains("password mismatch")).then_some(());
        stage.segment.announcer(NODE)?.line(0, why, "why there is no session", SOON).await?;
        none(&router.paths(VIPS[0].parse::<IpAddr>()?.into()).await?)?;
    }
    Ok(())
}

async fn cut_off(stage: &mut RouterFixture, programs: &[Program]) -> Result<()> {
    let pace = Duration::from_millis(100);
    let mut terms = Terms::by(By::V4);
    terms.ours = json!({
        "bfd_enabled": true, "bfd_receive_interval": 100, "bfd_transmit_interval": 100, "bfd_detect_multiplier": 3,
    });
    terms.theirs.options.bfd =
        Some(Bfd { transmit: pace, receive: pace, multiplier: NonZeroU8::MIN.saturating_add(2) });
    // A session without BFD would last for longer than anybody waits here.
    terms.theirs.hold_time = Some(SOON * 3);
    terms.settings.push(("bgp_hold_time", "60"));
    let routers = agreed(stage, &terms, programs, plain).await?;
    for router in &routers {
        router.bfd_is_up().await?;
    }
    let fault = stage.segment.detach(NODE).await?;
    try_join_all(routers.iter().map(|router| told(router, VIPS[0], none))).await?;
    fault.mend();
    Ok(())
}
