//! Conditions and repeated Warnings, at the rate at which a term writes them.

use super::fixture::{TermFixture, service, service_with_address};
use serde_json::json;
use shared::testing::MockRequest;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Accepts all requests for `duration`. Returns the seconds at which each object has got an Event.
async fn event_times(fixture: &mut TermFixture, duration: Duration) -> BTreeMap<String, Vec<u64>> {
    let (start, mut times) = (Instant::now(), BTreeMap::<_, Vec<_>>::new());
    while let Ok(event) = timeout_at(start + duration, fixture.request()).await {
        let name = event.body["involvedObject"]["name"].as_str().unwrap().to_owned();
        times.entry(name).or_default().push(start.elapsed().as_secs());
        event.accept();
    }
    times
}

#[tokio::test(start_paused = true)]
async fn refusal_is_written_to_the_status_and_to_the_annotation() {
    let mut fixture = TermFixture::start(vec![service("web", 7)], json!(null));
    event_times(&mut fixture, Duration::from_secs(5)).await;
    let [patch] = &fixture.status_patches[..] else { panic!("{:?}", fixture.status_patches) };
    let condition = &patch["status"]["conditions"][0];
    assert_eq!(
        [&condition["type"], &condition["status"], &condition["reason"]],
        ["kube-vip.io/Ready", "False", "NoPool"]
    );
    let annotation = patch["metadata"]["annotations"]["kube-vip.io/problem"].as_str().unwrap();
    assert!(annotation.starts_with("NoPool: there is no address pool"), "{annotation}");
    assert_eq!(patch["metadata"]["resourceVersion"], "7");
}

#[tokio::test(start_paused = true)]
async fn every_warning_is_repeated_within_the_hour_also_beyond_the_queue_of_events() {
    let services = (0..1_500).map(|number| service(&format!("web-{number}"), 7)).collect();
    let mut fixture = TermFixture::start(services, json!({"rnage-global": "10.0.0.1"}));
    event_times(&mut fixture, Duration::from_secs(10)).await;
    assert!(fixture.status_patches.len() <= 501, "{} in 10 s", fixture.status_patches.len());
    event_times(&mut fixture, Duration::from_secs(90)).await;
    assert_eq!(fixture.status_patches.len(), 1_500);

    let times = event_times(&mut fixture, Duration::from_secs(3_000)).await;
    assert_eq!(times.len(), 1_501, "all Services and the ConfigMap");
    assert!(times.values().all(|times| times.len() == 1));
    let seconds = || times.values().flatten();
    assert!(seconds().max().unwrap() - seconds().min().unwrap() >= 29, "50 a second");
    assert_eq!(fixture.metric("refusals_total{reason=\"NoPool\"}"), Some(1_500.0));
}

#[tokio::test(start_paused = true)]
async fn older_role_gets_one_attempt_in_five_minutes_and_the_events_all_the_same() {
    let services = (0..20).map(|number| service(&format!("web-{number}"), 7)).collect();
    let mut fixture = TermFixture::start(services, json!(null));
    fixture.forbids_status = true;
    assert_eq!(event_times(&mut fixture, Duration::from_secs(290)).await.len(), 20);
    assert_eq!(fixture.status_patches.len(), 1);
    fixture.forbids_status = false;
    event_times(&mut fixture, Duration::from_secs(20)).await;
    assert_eq!(fixture.status_patches.len(), 21);
}

#[tokio::test(start_paused = true)]
async fn problem_that_a_node_reports_is_exported_once_all_is_listed_and_until_it_ends() {
    let with_condition = |version, status: &str, reason: &str| {
        let mut web = service_with_address("web", version, "10.0.0.1");
        web["status"] = json!({
            "loadBalancer": {"ingress": [{"ip": "10.0.0.1"}]},
            "conditions": [{
                "type": "kube-vip.io/Ready", "status": status, "reason": reason,
                "message": "why", "lastTransitionTime": "2026-01-01T00:00:00Z",
            }],
        });
        web
    };
    let web =
        r#"service_problem{service_namespace="shop",service_name="web",reason="NotAnnounced"}"#;
    let services = vec![with_condition(7, "False", "NotAnnounced")];
    let mut fixture = TermFixture::start(services, json!({"range-global": "10.0.0.1-10.0.0.9"}));
    assert_eq!(fixture.metric("services_with_problem"), None);
    fixture.collect_requests().await.into_iter().for_each(MockRequest::accept);
    assert_eq!([fixture.metric(web), fixture.metric("services_with_problem")], [Some(1.0); 2]);

    fixture.send_service(&with_condition(2_000, "True", "Announced")).await;
    fixture.collect_requests().await;
    assert_eq!([fixture.metric(web), fixture.metric("services_with_problem")], [None, Some(0.0)]);
}
