mod config_map;
mod fixture;
mod ready;

use crate::config;
use crate::controller::tests::term::fixture::{TermFixture, service, service_with_address};
use crate::controller::*;
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use shared::events::EventMetrics;
use shared::testing::mock_client;
use std::collections::BTreeSet;

fn pool(addresses: &str) -> Value {
    json!({"range-global": addresses})
}

/// Returns reason and message of an Event.
fn reason_and_message(event: &Value) -> (&str, &str) {
    (event["reason"].as_str().unwrap(), event["message"].as_str().unwrap())
}

#[tokio::test(start_paused = true)]
async fn address_is_assigned_by_one_write_counted_and_reported() {
    let mut fixture = TermFixture::start(vec![service("web", 7)], pool("10.0.0.1-10.0.0.2"));
    let write = fixture.request().await;
    assert_eq!(write.request_line(), "PATCH /api/v1/namespaces/shop/services/web");
    assert_eq!(write.body["metadata"]["annotations"]["kube-vip.io/loadbalancerIPs"], "10.0.0.1");
    assert_eq!(fixture.metric("allocations_total"), Some(0.0));
    write.accept();
    let event = fixture.request().await;
    assert_eq!(event.request_line(), "POST /api/v1/namespaces/shop/events?");
    assert_eq!(
        reason_and_message(&event.body),
        ("AddressAllocated", "assigned 10.0.0.1 from range-global")
    );
    assert_eq!(
        (&event.body["type"], &event.body["involvedObject"]["uid"]),
        (&json!("Normal"), &json!("uid-web"))
    );
    event.accept();
    assert_eq!(fixture.metric("allocations_total"), Some(1.0));
    assert_eq!(fixture.metric("writes_total"), Some(1.0));
    assert_eq!(fixture.metric("seconds_to_write_count"), Some(1.0));
    assert_eq!(fixture.metric("api_requests_total{verb=\"patch\",code=\"200\"}"), Some(1.0));
    assert!(fixture.collect_requests().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn write_is_counted_even_if_watch_precedes_response() {
    let mut fixture = TermFixture::start(vec![service("web", 7)], pool("10.0.0.1"));
    let write = fixture.request().await;
    fixture.send_service(&service_with_address("web", 8, "10.0.0.1")).await;
    assert!(fixture.collect_requests().await.is_empty());
    write.accept();
    assert_eq!(reason_and_message(&fixture.request().await.body).0, "AddressAllocated");
    assert_eq!(fixture.metric("seconds_to_write_count"), Some(1.0));
    assert_eq!(fixture.metric("allocations_total"), Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn writes_that_keep_failing_do_not_delay_others() {
    let bad = (0..2 * MAX_UNSENT_PATCHES).map(|number| service(&format!("bad-{number}"), 7));
    let good = (0..2 * MAX_UNSENT_PATCHES).map(|number| service(&format!("good-{number}"), 7));
    let mut fixture =
        TermFixture::start(bad.chain(good).collect(), json!({"cidr-global": "10.0.0.0/16"}));
    let mut written = 0;
    while written < 2 * MAX_UNSENT_PATCHES {
        let request = fixture.request().await;
        if request.uri.contains("/bad-") {
            request.respond_error(500);
        } else {
            written += usize::from(request.method == "PATCH");
            request.accept();
        }
    }
    assert!(fixture.metric("write_errors_total") >= Some(128.0));
}

#[tokio::test(start_paused = true)]
async fn refusal_is_reported_once_and_ends_with_its_cause() {
    let mut fixture = TermFixture::start(vec![service("web", 7)], json!(null));
    let event = fixture.request().await;
    assert_eq!(
        (reason_and_message(&event.body).0, &event.body["type"]),
        ("NoPool", &json!("Warning"))
    );
    event.accept();
    fixture.send_service(&service("web", 8)).await;
    assert!(fixture.collect_requests().await.is_empty(), "told again");
    assert_eq!(fixture.metric("refusals_total{reason=\"NoPool\"}"), Some(1.0));
    assert_eq!(fixture.metric("waiting{reason=\"NoPool\"}"), Some(1.0));
    fixture.change_pools(&json!({"range-global": "nonsense"})).await;
    let mut subjects = BTreeMap::new();
    for _ in 0..2 {
        let event = fixture.request().await;
        let reason = reason_and_message(&event.body).0.to_owned();
        subjects.insert(reason, event.body["involvedObject"]["uid"].clone());
        event.accept();
    }
    assert_eq!(json!(subjects), json!({"InvalidPool": "uid-kubevip", "PoolSyntax": "uid-web"}));
    assert_eq!(fixture.metric("refusals_total{reason=\"PoolSyntax\"}"), Some(1.0));
    assert_eq!(fixture.metric("waiting{reason=\"NoPool\"}"), Some(0.0));
    fixture.change_pools(&pool("10.0.0.1")).await;
    assert_eq!(fixture.accept(1).await, ["PATCH /api/v1/namespaces/shop/services/web"]);
    assert_eq!(fixture.metric("waiting{reason=\"PoolSyntax\"}"), Some(0.0));
}

#[tokio::test(start_paused = true)]
async fn address_kept_outside_its_pool_gets_a_warning() {
    let mut fixture = TermFixture::start(
        vec![service_with_address("web", 7, "10.0.0.9")],
        pool("10.0.0.1-10.0.0.9"),
    );
    assert!(fixture.collect_requests().await.is_empty());
    fixture.change_pools(&pool("10.0.0.1-10.0.0.8")).await;
    let event = fixture.request().await;
    assert_eq!(
        (reason_and_message(&event.body).0, &event.body["type"]),
        ("OutsidePool", &json!("Warning"))
    );
    assert!(reason_and_message(&event.body).1.contains("10.0.0.9"), "{}", event.body);
    event.accept();
    assert!(fixture.collect_requests().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn write_without_new_address_emits_no_event() {
    let mut unlabelled = service_with_address("label", 7, "10.0.0.1");
    unlabelled["metadata"]["labels"] = json!({});
    let mut leaving = service_with_address("type", 8, "10.0.0.2");
    leaving["spec"]["type"] = json!("ClusterIP");
    let mut asks = service("asks", 9);
    asks["spec"]["loadBalancerIP"] = json!("10.0.0.3");
    let mut fixture =
        TermFixture::start(vec![unlabelled, leaving, asks], pool("10.0.0.1-10.0.0.9"));
    let mut writes = fixture.accept(3).await;
    writes.sort();
    assert_eq!(writes.len(), 3);
    let messages = fixture.collect_requests().await;
    let messages: Vec<_> = messages.iter().map(|event| reason_and_message(&event.body).1).collect();
    assert_eq!(messages, ["assigned 10.0.0.3 as requested by the Service"]);
    assert_eq!(fixture.metric("writes_total"), Some(3.0));
    assert_eq!(fixture.metric("allocations_total"), Some(1.0));
}

#[tokio::test(start_paused = true)]
async fn many_services_get_exactly_one_write_each() {
    const COUNT: usize = EVENT_QUEUE_LEN + 500;
    let services = (0..COUNT).map(|number| service(&format!("web-{number}"), 7)).collect();
    let mut fixture = TermFixture::start(services, json!({"cidr-global": "10.0.0.0/16"}));
    let mut written = BTreeSet::new();
    while written.len() < COUNT {
        let request = fixture.request().await;
        assert!(request.method == "POST" || written.insert(request.uri.clone()), "twice");
        request.accept();
    }
    for event in fixture.collect_requests().await {
        assert_eq!(event.method, "POST");
        event.accept();
    }
    assert_eq!(fixture.metric("allocations_total"), Some(1524.0));
    while !fixture.collect_requests().await.is_empty() {}
    tokio::time::sleep(Duration::from_secs(50)).await;
    assert!(fixture.collect_requests().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn pool_metrics_are_exported_by_family_during_a_term() {
    let pools = json!({"cidr-global": "10.0.0.0/29,fd00::/64", "range-shop": "10.9.0.1-10.9.0.4"});
    let mut fixture = TermFixture::start(vec![service_with_address("web", 7, "10.9.0.2")], pools);
    fixture.collect_requests().await;
    let shop = |gauge: &str| format!("pool_{gauge}{{pool=\"range-shop\",family=\"IPv4\"}}");
    let values = ["size", "used", "reserved", "free"].map(|gauge| fixture.metric(&shop(gauge)));
    assert_eq!(values, [Some(4.0), Some(1.0), Some(0.0), Some(3.0)]);
    let ipv6_free = fixture.metric("pool_free{pool=\"cidr-global\",family=\"IPv6\"}").unwrap();
    assert_eq!(ipv6_free, 2.0_f64.powi(64));
    fixture.change_pools(&json!({"cidr-global": "10.0.0.0/29"})).await;
    fixture.collect_requests().await;
    assert_eq!(fixture.metric(&shop("size")), None);
}

#[tokio::test(start_paused = true)]
async fn leader_is_ready_once_all_used_addresses_are_listed() {
    let mut fixture = TermFixture::start(Vec::new(), json!(null));
    assert!(!*fixture.ready_rx.borrow());
    let mut ready_rx = fixture.ready_rx.clone();
    tokio::select! {
        ready = ready_rx.wait_for(|ready| *ready) => drop(ready.unwrap()),
        request = fixture.request() => panic!("{} is not expected", request.request_line()),
    }
}

#[tokio::test(start_paused = true)]
async fn lost_lease_ends_term_and_all_writes() {
    let services = (0..100).map(|number| service(&format!("web-{number}"), 7)).collect();
    let mut fixture = TermFixture::start(services, json!({"cidr-global": "10.0.0.0/16"}));
    let pending_request = fixture.request().await;
    fixture.leadership_tx.send_replace(Leadership::default());
    fixture.term.join().await.unwrap();
    drop(pending_request);
    // Fifteen more were in flight with the first.
    assert!(fixture.collect_requests().await.len() <= 15);
    assert!(fixture.collect_requests().await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn shutdown_waits_for_the_responses_to_writes_in_flight() {
    let mut fixture = TermFixture::start(vec![service("web", 7)], pool("10.0.0.1"));
    let write = fixture.request().await;
    fixture.shutdown_tx.send_replace(true);
    assert!(timeout(Duration::from_secs(1), fixture.term.join()).await.is_err());
    write.accept();
    fixture.term.join().await.unwrap();
}

#[tokio::test]
async fn event_batch_is_limited_to_queue_capacity() {
    let (client, _server) = mock_client();
    let (recorder, _event_writer) =
        EventRecorder::new(client.clone(), "ccm", "n1", EventMetrics::default());
    let (ready_tx, _ready_rx) = watch::channel(false);
    let metrics = Metrics::register(&mut Registry::default());
    let context = TermContext {
        client: client.clone(),
        cloud_client: None,
        clock: Clock::start(),
        recorder,
        metrics,
        ready_tx,
    };
    let (_, leadership_rx) = watch::channel(Leadership::permanent());
    let (events_tx, _) = mpsc::channel(1);
    let config = config::read(&[], &[], "me").unwrap();
    let mut term = Term::new(
        &context,
        &config,
        Leadership::permanent(),
        &leadership_rx,
        None,
        events_tx.downgrade(),
    );
    let (events_tx, mut events_rx) = mpsc::channel(3 * EVENT_QUEUE_LEN);
    for _ in 0..2 * EVENT_QUEUE_LEN {
        events_tx.try_send(Event::ServiceDeleted(ServiceKey::new("shop", "web"))).unwrap();
    }
    let first = events_rx.recv().await.unwrap();
    term.handle_events(first, &mut events_rx);
    assert_eq!(events_rx.len(), EVENT_QUEUE_LEN);
}

#[tokio::test(start_paused = true)]
async fn dead_webhook_is_named_in_an_event() {
    let mut fixture = TermFixture::start(vec![service("web", 7)], pool("10.0.0.1"));
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": 500,
        "reason": "InternalError",
        "message": "Internal error occurred: failed calling webhook \"policy.example.com\"",
    });
    fixture.request().await.respond(500, &status);
    let event = fixture.request().await;
    let (reason, message) = reason_and_message(&event.body);
    assert_eq!(reason, "UpdateRejected");
    assert!(message.contains("policy.example.com"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn hanging_webhook_gives_an_event_after_the_second_timeout() {
    let mut fixture = TermFixture::start(vec![service("web", 7)], pool("10.0.0.1"));
    let unanswered = [fixture.request().await, fixture.request().await];
    assert!(unanswered.iter().all(|request| request.method == "PATCH"));
    let event = fixture.request().await;
    let (reason, message) = reason_and_message(&event.body);
    assert_eq!(reason, "UpdateTimedOut");
    assert!(message.contains("shop/web") && message.contains("webhook"), "{message}");
}
