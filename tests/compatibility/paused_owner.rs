//! The set of addresses for which a successor holds resets back, because their silent owner may only have paused.

use crate::facts::Facts;
use crate::host::on;
use anyhow::{Result, ensure};
use tests::cluster::{LATER, wait};
use tests::e2e_hosts::{CLIENT, ipv4};
use tests::l2_cluster::BareSegment;
use tests::process::Running;
use tests::segment::echo_clients::connect;

#[tokio::test]
async fn set_of_addresses_that_await_their_owner_matches_recording() -> Result<()> {
    let mut segment = BareSegment::with_slow_hellos(2).await?;
    let web = segment.expose_with_echo("web", &[ipv4(100)], segment.nodes()).await?;
    segment.translate_like_kube_proxy(&[ipv4(100)]).await?;
    segment.start_announcer("n1", &[])?;
    web.await_no_problem(LATER).await?;
    let _client =
        wait::answer("a connection", LATER, || connect(&segment, CLIENT, ipv4(100))).await?;
    segment.start_announcer("n2", &[])?;
    segment.settled().await?;

    // The set lasts about a second, which a poll may miss.
    let mut monitor = segment.instrument("n2", "stdbuf");
    monitor.args(["--output=L", "nft", "monitor"]);
    let mut monitor = Running::start(monitor)?;
    wait::answer("the monitor of nftables", LATER, || async {
        on(&segment, "n2", "nft", "add table ip marker; delete table ip marker").await?;
        ensure!(monitor.lines().iter().any(|line| line.contains("marker")));
        Ok(())
    })
    .await?;
    segment.announcer("n1")?.signal("STOP").await?;
    let _silence = segment.split(&["n1"]).await?;

    let element = |line: &str| {
        let (set, _) = line.split_once(" { 198.18.0.100")?;
        set.ends_with(" awaiting").then(|| set.trim().to_owned())
    };
    let mut facts = Facts::about("paused-owner");
    // Two tables take turns.
    facts.replace("forward.a", "forward.<a or b>");
    facts.replace("forward.b", "forward.<a or b>");
    facts.add(monitor.line(0, element, "an element of the set", LATER).await?);
    facts.settle()
}
