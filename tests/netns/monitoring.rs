//! manifests/monitoring/ in a real Prometheus that scrapes both programs: panels have data, and faults raise their alerts.
//! Needs root, the programs, `tests/bed/bed.sh build`, nftables and the Debian package frr.

#![expect(clippy::indexing_slicing, reason = "what a JSON value lacks is null")]

mod alerts;
mod files;
mod fixture;
mod prometheus;
mod promtool;

use anyhow::{Context, Result, ensure};
use fixture::Monitored;
use promtool::Timeline;
use std::ffi::OsStr;
use tests::cluster::wait;
use tests::cluster::{LATER, SOON};

/// Moves of an address that count as flapping, and one more than is needed for the alert.
const MOVES: usize = 6;

/// Whether the lab runs the feature that a panel shows; `alerts` checks the other panels.
fn is_panel_of_lab(title: &str) -> bool {
    !["Load balancers:", "Raft:", "Egress:"].iter().any(|feature| title.starts_with(feature))
}

#[tokio::test]
async fn panels_have_data_and_faults_raise_alerts() -> Result<()> {
    let mut monitored = Monitored::start().await?;
    let mut queries = files::panel_queries("10s")?;
    queries.retain(|(title, _)| is_panel_of_lab(title));
    for (panel, query) in queries {
        wait::answer(&format!("data of the panel {panel:?}"), LATER, || async {
            let rows = monitored.prometheus.query(&query).await?;
            ensure!(!rows.is_empty(), "no rows for {query}");
            Ok(())
        })
        .await
        .with_context(|| monitored.last_lines())?;
    }
    wait::answer("no alert", SOON, || async {
        let alerts = monitored.prometheus.alert_summaries().await?;
        ensure!(alerts.is_empty(), "{alerts:?}");
        Ok(())
    })
    .await?;

    let mut timeline = Timeline::default();
    timeline.add(30, monitored.scrape().await?);
    for _ in 0..MOVES {
        monitored.move_the_address().await?;
        timeline.add(1, monitored.scrape().await?);
    }
    monitored.break_everything().await?;
    let expected = [
        "No node owns 198.18.0.250 of Service default/taken",
        "198.18.0.100 of Service default/web was taken over 6 times in 15 minutes",
        "Node n2 has no fence on eth0",
        "Node n1 has no BGP session with 198.18.0.13:179",
        "Node n2 has no BGP session with 198.18.0.13:179",
        "Pool pool-lan has 0 free IPv4 addresses left",
        "Services that are refused an address (Exhausted): 1",
    ];
    wait::answer("an alert for each fault", SOON, || async {
        let mut alerts = monitored.prometheus.alert_summaries().await?;
        alerts.sort();
        let mut expected = expected;
        expected.sort_unstable();
        ensure!(alerts == expected, "{alerts:#?}");
        Ok(())
    })
    .await
    .with_context(|| monitored.last_lines())?;
    timeline.add(20, monitored.scrape().await?);

    // The same metrics, spread over an hour: nothing fires while all is well, and each alert waits as long as it should.
    let early = [
        "AddressFlapping",
        "AddressWithoutOwner",
        "BgpSessionDown",
        "FenceMissing",
        "ServicesWaiting",
    ];
    let late = [
        "AddressWithoutOwner",
        "BgpSessionDown",
        "FenceMissing",
        "PoolNearlyFull",
        "ServicesWaiting",
    ];
    let firing: [(usize, &[&str]); 4] =
        [(29, &[]), (36, &["AddressFlapping"]), (42, &early), (55, &late)];
    timeline.check_firing(&firing).await
}

#[tokio::test]
async fn promtool_accepts_the_rules() -> Result<()> {
    let rules = files::path("rules.yaml");
    let arguments = ["check", "rules", "--lint-fatal"].map(OsStr::new);
    promtool::run(&[arguments.as_slice(), &[rules.as_os_str()]].concat()).await
}
