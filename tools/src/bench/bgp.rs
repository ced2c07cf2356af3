//! BGP: how fast routers hear of a Service, of ten thousand, and of a node that is gone. GoBGP's daemon does the same beside.
//!
//! ```text
//!   n1 kube-vip or gobgpd ---+--- n3, n4, n5 BIRD
//!   n2 kube-vip -------------+
//! ```

mod many;
mod mrt;

use crate::report::{Report, Table, Unit};
use announcer_core::model::bgp_peer::{PeerConfig, PeerName};
use anyhow::{Context, Result, bail, ensure};
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr};
use std::num::NonZeroU8;
use std::time::{Duration, Instant};
use tests::cluster::LATER;
use tests::e2e_hosts::{ipv4, number_of};
use tests::l2_cluster::BareSegment;
use tests::routers::{Program, Router, neighbor};
use tests::stats::percentile;
use types::bgp::AsNumber;
use types::bgp::peer_options::{Bfd, PeerOptions};

const NODE: &str = "n1";
const ROUTERS: [&str; 3] = ["n3", "n4", "n5"];
const OURS: AsNumber = AsNumber(65_001);
const THEIRS: AsNumber = AsNumber(65_002);
/// Services that are timed one by one, and nodes that are cut off.
const SERVICES: u8 = 50;
const CUTS: usize = 10;
/// Announcers that are stopped on purpose.
const STOPS: usize = 5;
/// What is asked for, in milliseconds.
const ASKED_SERVICE: f64 = 50.0;
const ASKED_GONE: f64 = 200.0;
/// Packets of BFD, and how many may be missed.
const PACE: Duration = Duration::from_millis(50);
const MISSED: u8 = 3;

/// All of it.
pub(crate) async fn measure(report: &mut Report) -> Result<()> {
    println!("\nBGP with three routers, on a segment without a cluster");
    report.add(single().await?);
    report.add(gone().await?);
    report.add(stopped().await?);
    report.add(many::measure().await?);
    Ok(())
}

/// Starts a router on `host` that speaks with the node.
async fn router(segment: &BareSegment, host: &str, bfd: Option<Bfd>) -> Result<Router> {
    let node = neighbor(PeerName::Address(ipv4(number_of(NODE)?)), THEIRS, OURS);
    let router_id =
        announcer_core::model::bgp_peer::RouterId(Ipv4Addr::new(10, 0, 0, number_of_host(host)?));
    let options = PeerOptions { bfd, ..node.options.clone() };
    let node = PeerConfig { options, router_id, ..node };
    Router::start(Program::Bird, |program| segment.on(host, program), &[node]).await
}

/// As on the test cluster, where there are fewer nodes.
fn number_of_host(host: &str) -> Result<u8> {
    let number = host.strip_prefix('n').and_then(|number| number.parse::<u8>().ok());
    number.map(|number| 10 + number).with_context(|| format!("{host} is no node"))
}

/// Starts the announcer on `node`, which speaks with `routers`; `more` is said of each, as `bgp_peers` has it.
fn announce(segment: &mut BareSegment, node: &str, routers: &[&str], more: &str) -> Result<()> {
    let peers = routers.iter().map(|host| {
        Ok(format!(
            "{}:{THEIRS}{more}",
            IpAddr::V4(Ipv4Addr::new(198, 18, 0, number_of_host(host)?))
        ))
    });
    let peers = peers.collect::<Result<Vec<_>>>()?.join(",");
    let own = OURS.to_string();
    segment.start_announcer(node, &bgp_settings(&own, &peers))
}

fn bgp_settings<'a>(own_as: &'a str, peers: &'a str) -> Vec<(&'static str, &'a str)> {
    vec![
        ("vip_arp", "false"),
        ("vip_leaderelection", "false"),
        ("bgp_enable", "true"),
        ("bgp_as", own_as),
        ("bgp_peers", peers),
    ]
}

/// Waits until `router` has a way to `vip`, or has none, and says when that was: it is asked over and over.
async fn moment(router: &Router, vip: IpAddr, there: bool) -> Result<Instant> {
    let deadline = Instant::now() + LATER;
    loop {
        let paths = router.paths(vip.into()).await?;
        if paths.is_empty() != there {
            return Ok(Instant::now());
        }
        if Instant::now() > deadline {
            bail!("the router still has {paths:?} for {vip}");
        }
    }
}

/// From the request that creates a Service to the route in the router's table.
async fn single() -> Result<Table> {
    let mut segment = BareSegment::make(5).await?;
    let router = router(&segment, "n3", None).await?;
    announce(&mut segment, NODE, &["n3"], "")?;
    let address = |number: u8| IpAddr::V4(Ipv4Addr::new(203, 0, 113, number));
    let nodes = [NODE.to_owned()];
    segment.expose("first", &[address(0)], &nodes).await?;
    moment(&router, address(0), true).await.with_context(|| segment.last_lines())?;
    let mut times = Vec::new();
    for number in 1..=SERVICES {
        // The endpoints are there first: nothing else is to be waited for.
        let name = format!("web-{number}");
        segment.set_endpoints(&name, &nodes).await?;
        let start = Instant::now();
        let (vips, plain) = ([address(number)], json!({}));
        let (service, there) = tokio::join!(
            segment.create_service(&name, &vips, &plain),
            moment(&router, address(number), true)
        );
        service?;
        times.push(there?.duration_since(start));
    }
    let mut table = Table::new(format!("{SERVICES} Services, one by one"), &["median", "p99"]);
    let unit = Unit::Milliseconds;
    let values = [percentile(&times, 50), percentile(&times, 99)].map(|time| unit.of(time));
    table.bounded_line("created -> route in the router's table", unit, &values, ASKED_SERVICE);
    Ok(table)
}

/// From SIGTERM to the moment at which the router has no route to the node any more.
async fn stopped() -> Result<Table> {
    let mut segment = BareSegment::make(3).await?;
    let router = router(&segment, "n3", None).await?;
    let vip = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1));
    segment.expose("web", &[vip], &[NODE.to_owned()]).await?;
    let own = OURS.to_string();
    let peer = format!("198.18.0.{}:{THEIRS}", number_of_host("n3")?);
    let mut settings = bgp_settings(&own, &peer);
    // No other node serves the Service, so its route would stay otherwise.
    settings.push(("bgp_graceful_restart_time", "0"));
    let mut times = Vec::new();
    for _ in 0..STOPS {
        segment.start_announcer(NODE, &settings)?;
        moment(&router, vip, true).await.with_context(|| segment.last_lines())?;
        let _fault = segment.begin_fault().await?;
        let start = Instant::now();
        segment.announcer(NODE)?.signal("TERM").await?;
        times.push(moment(&router, vip, false).await?.duration_since(start));
        segment.announcer(NODE)?.ended(LATER).await?;
    }
    let mut table = Table::new(format!("{STOPS} times kube-vip is stopped"), &["worst", "median"]);
    let unit = Unit::Milliseconds;
    let values = [100, 50].map(|percent| unit.of(percentile(&times, percent)));
    table.line("SIGTERM -> the route is withdrawn", unit, &values);
    Ok(table)
}

/// From the moment at which a node cannot be reached to that at which the router has no way there any more.
async fn gone() -> Result<Table> {
    let mut segment = BareSegment::make(5).await?;
    let multiplier = NonZeroU8::new(MISSED).context("no multiplier")?;
    let router =
        router(&segment, "n3", Some(Bfd { transmit: PACE, receive: PACE, multiplier })).await?;
    let vip = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 1));
    segment.expose("web", &[vip], &[NODE.to_owned()]).await?;
    let pace = PACE.as_millis();
    announce(&mut segment, NODE, &["n3"], &format!(":::::true;{pace};{pace};{MISSED}"))?;
    let mut times = Vec::new();
    for _ in 0..CUTS {
        moment(&router, vip, true).await.with_context(|| segment.last_lines())?;
        router.bfd_is_up().await?;
        // Before the time starts, because it waits until the nodes have settled.
        let _fault = segment.begin_fault().await?;
        let start = Instant::now();
        let cut = segment.detach(NODE).await?;
        times.push(moment(&router, vip, false).await?.duration_since(start));
        cut.mend();
    }
    ensure!(times.len() == CUTS, "only {} cuts", times.len());
    let title = format!("{CUTS} times a node is cut off, BFD at {pace} ms x {MISSED}");
    let mut table = Table::new(title, &["worst", "median"]);
    let unit = Unit::Milliseconds;
    let values = [percentile(&times, 100), percentile(&times, 50)].map(|time| unit.of(time));
    table.bounded_line("gone -> the router has no way there any more", unit, &values, ASKED_GONE);
    Ok(table)
}
