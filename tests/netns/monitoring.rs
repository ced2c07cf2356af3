//! manifests/monitoring/ in a real Prometheus that scrapes both programs: panels have data, and faults raise their alerts.
//! Needs root, the programs, `tests/bed/bed.sh build`, nftables and the Debian package frr.

#![expect(clippy::indexing_slicing, reason = "what a JSON value lacks is null")]

mod alerts;
mod dashboard;
mod files;
mod fixture;
mod prometheus;
mod promtool;
mod roles;
mod services;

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
        "Connections of Service default/late may fail: Exhausted",
        "Connections of Service default/taken may fail: AddressConflict",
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
        "ServiceUnreachable",
        "ServicesWaiting",
    ];
    let late = [
        "AddressWithoutOwner",
        "BgpSessionDown",
        "FenceMissing",
        "ServiceUnreachable",
        "ServicesWaiting",
    ];
    let firing: [(usize, &[&str]); 4] =
        [(29, &[]), (36, &["AddressFlapping"]), (42, &early), (55, &late)];
    timeline.check_firing(&firing).await
}

/// Waits until the reasons in the metric of problems are `reasons`, and the alerts about single Services are `alerts`.
async fn await_problems(monitored: &Monitored, reasons: &[&str], alerts: &[&str]) -> Result<()> {
    let prometheus = &monitored.prometheus;
    wait::answer(&format!("the problems {reasons:?}"), LATER, || async {
        let total = format!("kube_vip_cloud_provider_services_with_problem == {}", reasons.len());
        ensure!(!prometheus.query(&total).await?.is_empty(), "another total");
        let rows = prometheus.query("kube_vip_cloud_provider_service_problem").await?;
        ensure!(rows.iter().map(|row| &row["metric"]["reason"]).eq(reasons), "{rows:?}");
        let mut summaries = prometheus.alert_summaries().await?;
        summaries.retain(|summary| summary.starts_with("Connections of"));
        ensure!(summaries == alerts, "{summaries:?}");
        Ok(())
    })
    .await
    .with_context(|| monitored.last_lines())
}

#[tokio::test]
async fn service_alerts_while_no_node_announces_it_and_has_no_problem_once_harmless_events_are_over()
-> Result<()> {
    let mut monitored = Monitored::start().await?;
    let ingress = monitored.expose_by_bgp("ingress", "n2").await?;
    let addresses = format!("({}) == 2", files::panel_query("Addresses")?);
    wait::answer("an address with an owner, and one by BGP", LATER, || async {
        ensure!(!monitored.prometheus.query(&addresses).await?.is_empty(), "another number");
        Ok(())
    })
    .await
    .with_context(|| monitored.last_lines())?;
    monitored.move_the_address().await?;
    monitored.restart_announcers().await?;
    await_problems(&monitored, &[], &[]).await?;

    // Its only pod moves to the node without kube-vip.
    monitored.segment.set_endpoints("ingress", &["n3".to_owned()]).await?;
    let alert = "Connections of Service default/ingress may fail: NotAnnounced";
    await_problems(&monitored, &["NotAnnounced"], &[alert]).await?;
    monitored.segment.set_endpoints("ingress", &[]).await?;
    await_problems(&monitored, &["NoEndpoints"], &[]).await?;
    ingress.delete().await?;
    await_problems(&monitored, &[], &[]).await
}

#[tokio::test]
async fn promtool_accepts_the_rules() -> Result<()> {
    let rules = files::path("rules.yaml");
    let arguments = ["check", "rules", "--lint-fatal"].map(OsStr::new);
    promtool::run(&[arguments.as_slice(), &[rules.as_os_str()]].concat()).await
}
