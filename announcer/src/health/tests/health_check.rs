use crate::health::*;
use shared::testing::FakeHttpServer;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

#[tokio::test]
async fn each_change_of_the_result_is_reported() {
    let healthy = Arc::new(AtomicBool::new(true));
    let is_healthy = Arc::clone(&healthy);
    let server = FakeHttpServer::start(move |_| {
        Some(if is_healthy.load(Ordering::SeqCst) { 200 } else { 503 })
    })
    .await;
    let options = ControlPlaneHealthCheck {
        url: format!("http://{}/healthz", server.address).parse().unwrap(),
        ca_file: None,
        period: Duration::from_millis(10),
        timeout: Duration::from_secs(60),
        threshold: 2,
    };
    let health_client = options.url.build_client(None).unwrap();
    let (events_tx, mut events_rx) = mpsc::channel(1);
    let following = tokio::spawn(run_control_plane_check(options, health_client, events_tx));
    assert_eq!(
        events_rx.recv().await,
        Some(Event::Health(HealthEvent::ControlPlaneHealthChecked(false))),
        "at first"
    );
    assert_eq!(
        events_rx.recv().await,
        Some(Event::Health(HealthEvent::ControlPlaneHealthChecked(true)))
    );
    healthy.store(false, Ordering::SeqCst);
    let reason = "status 503 Service Unavailable".to_owned();
    assert_eq!(
        events_rx.recv().await,
        Some(Event::Health(HealthEvent::ReasonChanged(Need::HealthUrl, reason)))
    );
    assert_eq!(
        events_rx.recv().await,
        Some(Event::Health(HealthEvent::ControlPlaneHealthChecked(false)))
    );
    drop(events_rx);
    following.await.unwrap();
}
