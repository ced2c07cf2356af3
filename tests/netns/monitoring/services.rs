//! The alerts about single Services, evaluated by promtool.

use super::files;
use super::promtool::{Scrape, Timeline, samples};
use anyhow::Result;
use types::reason::{Impact, Reason};

const FIRING: &str = r#"group by (reason, severity) (ALERTS{alertstate="firing"})"#;
const UNREACHABLE: &[&str] = &["ServiceUnreachable"];

/// An announcer, and the `leaders` with a Service for each of the `reasons`.
fn scrape(leaders: &[&str], reasons: &[&str]) -> Scrape {
    let mut lines = vec![
        "kube_vip_cloud_provider_leader 1".to_owned(),
        format!("kube_vip_cloud_provider_services_with_problem {}", reasons.len()),
    ];
    for (number, reason) in reasons.iter().enumerate() {
        let labels =
            format!(r#"service_namespace="shop",service_name="web{number}",reason="{reason}""#);
        lines.push(format!("kube_vip_cloud_provider_service_problem{{{labels}}} 1"));
    }
    let mut all = samples(r#"kube_vip_build_info{node="n1",version="1"} 1"#, "n1");
    for leader in leaders {
        all.extend(samples(&lines.join("\n"), leader));
    }
    all
}

#[tokio::test]
async fn every_reason_alerts_as_its_impact_says() -> Result<()> {
    let mut reasons = vec!["OfALaterVersion"];
    let mut alerts = vec![r#"{reason="OfALaterVersion",severity="warning"}"#.to_owned()];
    for reason in Reason::ALL {
        reasons.push(reason.as_str());
        let severity = match Impact::of(*reason) {
            Impact::ClientsFail => "warning",
            Impact::ClientsMayFail => "info",
            Impact::Harmless => continue,
        };
        alerts.push(format!(r#"{{reason="{reason}",severity="{severity}"}}"#));
    }
    let mut timeline = Timeline::default();
    timeline.add(10, scrape(&["a"], &reasons));
    timeline.check_series(FIRING, 4, &[]).await?;
    timeline.check_series(FIRING, 5, &alerts).await?;

    let warnings = alerts.iter().filter(|alert| alert.contains("warning")).count();
    timeline.check_values(&[(files::panel_query("Services that fail")?, warnings)], 5).await
}

#[test]
fn guide_names_each_reason_that_is_no_warning() -> Result<()> {
    let guide = files::guide()?;
    for reason in Reason::ALL.iter().filter(|reason| Impact::of(**reason) != Impact::ClientsFail) {
        assert!(guide.contains(&format!("`{reason}`")), "the guide lacks {reason}");
    }
    Ok(())
}

#[tokio::test]
async fn problem_that_passes_and_service_without_pods_stay_quiet() -> Result<()> {
    let mut timeline = Timeline::default();
    for reason in ["NotAnnounced", "NoAnnouncer", "NotAnnounced"] {
        timeline.add(4, scrape(&["a"], &[reason]));
        timeline.add(1, scrape(&["a"], &[]));
    }
    timeline.add(30, scrape(&["a"], &["NoEndpoints"]));
    timeline.check_series(r#"count_over_time(ALERTS{alertstate="firing"}[1h])"#, 44, &[]).await
}

#[tokio::test]
async fn change_of_the_leader_neither_resets_nor_doubles_the_alert() -> Result<()> {
    let mut timeline = Timeline::default();
    for (minutes, leaders) in [(6, &["a"][..]), (2, &[]), (1, &["b"]), (1, &["a", "b"])] {
        timeline.add(minutes, scrape(leaders, &["NotAnnounced", "OutsideSubnets"]));
    }
    timeline.add(2, scrape(&["a"], &[]));
    let firing = r#"count(ALERTS{alertstate="firing"})"#.to_owned();
    for minute in 5..10 {
        timeline.check_values(&[(firing.clone(), 2)], minute).await?;
    }
    timeline.check_firing(&[(10, &[])]).await
}

#[tokio::test]
async fn alert_ends_if_no_leader_comes_back() -> Result<()> {
    let mut timeline = Timeline::default();
    timeline.add(6, scrape(&["a"], &["NotAnnounced"]));
    timeline.add(10, scrape(&[], &[]));
    timeline.check_firing(&[(7, UNREACHABLE), (11, &["CloudProviderWithoutLeader"])]).await
}
