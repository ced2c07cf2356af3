//! Peers outside the subnets of the node, without `multihop`.
//!
//! ```text
//!   n1 kube-vip ---+--- n2 BIRD, with the peer's address on its loopback
//!                  +--- router --- far BIRD
//! ```

use super::fixture::{NODE, OURS, SOON};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::l2_cluster::BareSegment;
use tests::process::{output, run};
use tests::routers::{Program, Router};
use tests::wait;

const FAR: &str = "198.19.1.2";
const LOOPBACK: &str = "203.0.113.1";

/// Starts BIRD at `address`, in the AS of the node. `distance` is `direct` or `multihop`.
async fn start_bird(
    segment: &BareSegment,
    host: &str,
    address: &str,
    distance: &str,
) -> Result<Router> {
    let config = format!(
        "router id {address};
         protocol bfd {{ interface \"*\" {{ interval 1 s; }}; multihop {{ interval 1 s; }}; }}
         protocol bgp {{
           local {address} as {OURS}; neighbor 198.18.0.11 as {OURS}; {distance}; passive; bfd on;
           ipv4 {{ import all; export none; }};
         }}"
    );
    Router::configured(Program::Bird, |program| segment.on(host, program), &config).await
}

async fn ip(segment: &BareSegment, host: &str, words: &str) -> Result<()> {
    let mut command = segment.on(host, "ip");
    command.args(words.split(' '));
    output(command).await.map(drop)
}

/// Waits until the line of `peer` in `kube-vip bgp` has all `parts`.
async fn bgp_shows(segment: &BareSegment, peer: &str, parts: &[&str]) -> Result<()> {
    let what = format!("{parts:?} for {peer}");
    let shown = wait::answer(&what, SOON, || async {
        let table = output(segment.subcommand(NODE, "bgp", &[])?).await?;
        let line = table.lines().find(|line| line.starts_with(peer)).unwrap_or_default();
        ensure!(parts.iter().all(|part| line.contains(part)), "{table}");
        Ok(())
    });
    shown.await.with_context(|| segment.last_lines())
}

async fn bfd_gauge_is(segment: &BareSegment, peer: &str, value: u8) -> Result<()> {
    let metrics = segment.metrics_of(NODE).await?;
    let series = format!("kube_vip_bfd_session_up{{peer=\"{peer}:179\"}} {value}");
    ensure!(metrics.contains(&series), "no {series} in {metrics}");
    Ok(())
}

#[tokio::test]
async fn ebgp_is_told_to_set_multihop_and_ibgp_finds_the_kind_of_bfd() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    segment.add_beyond("far").await?;
    ip(&segment, "n2", &format!("address add {LOOPBACK}/32 dev lo")).await?;
    ip(&segment, NODE, &format!("route add {LOOPBACK} via 198.18.0.12")).await?;
    let far = start_bird(&segment, "far", FAR, "multihop").await?;
    let neighbor = start_bird(&segment, "n2", LOOPBACK, "direct").await?;

    let external = format!("{{address: {FAR}, as: 65002, local-as: {OURS}}}");
    segment.api.set_pools(&json!({"peer-far": external})).await?;
    segment.start_announcer(NODE, &[])?;
    bgp_shows(&segment, FAR, &["set multihop: true"]).await?;

    let internal = |address: &str, more: &str| {
        format!("{{address: {address}, as: {OURS}, local-as: {OURS}, bfd: true, {more}}}")
    };
    // The router expects single-hop BFD of a neighbor.
    let mut data =
        json!({"peer-far": internal(FAR, ""), "peer-near": internal(LOOPBACK, "multihop: true")});
    segment.api.set_pools(&data).await?;
    far.bfd_is_up().await.with_context(|| segment.last_lines())?;
    bgp_shows(&segment, FAR, &["Established", "BFD is up"]).await?;
    bgp_shows(&segment, LOOPBACK, &["Established", "BFD is down"]).await?;
    bfd_gauge_is(&segment, FAR, 1).await?;
    bfd_gauge_is(&segment, LOOPBACK, 0).await?;
    let findings = run(segment.subcommand(NODE, "doctor", &[])?).await?.stdout;
    ensure!(findings.contains(&format!("BFD with the BGP peer {FAR} is up")), "{findings}");
    ensure!(findings.contains(&format!("BFD with the BGP peer {LOOPBACK} is down")), "{findings}");

    data["peer-near"] = json!(internal(LOOPBACK, ""));
    segment.api.set_pools(&data).await?;
    neighbor.bfd_is_up().await.with_context(|| segment.last_lines())?;
    bgp_shows(&segment, LOOPBACK, &["Established", "BFD is up"]).await?;

    ip(&segment, "far", "link set eth0 down").await?;
    let is_lost =
        |line: &str| (line.contains("BFD session down") && line.contains(FAR)).then_some(());
    segment.announcer(NODE)?.line(0, is_lost, "the loss of the path", SOON).await?;
    wait::answer("the gauge to fall", SOON, || bfd_gauge_is(&segment, FAR, 0)).await
}
