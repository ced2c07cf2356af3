use crate::health::*;
use shared::kube_client::metrics::ApiRequestMetrics;
use shared::kube_client::{
    KubeClientOptions, KubeConnection, ServerOverrides, connect_lazily, explain,
};
use shared::tasks::AbortOnDrop;
use shared::testing::{FakeHttpServer, kubeconfig};
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::timeout;

/// A timeout that is never reached in a passing test.
const API_SERVER_TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A fake API server that is probed, and the resulting events.
struct ApiServerFixture {
    server: FakeHttpServer,
    events_rx: mpsc::Receiver<Event>,
    file: PathBuf,
    client: kube::Client,
    _probe: AbortOnDrop<()>,
}

impl ApiServerFixture {
    /// Starts with a healthy server.
    async fn healthy(name: &str) -> Self {
        let server = FakeHttpServer::start(|_| Some(200)).await;
        let file = std::env::temp_dir().join(format!("kube-vip-{}-{name}", std::process::id()));
        std::fs::write(&file, kubeconfig("http://192.0.2.1:6443", "token")).unwrap();
        let reach = ServerOverrides { local_port: Some(server.address.port()), address: None };
        let kubeconfigs =
            KubeClientOptions { explicit: Some(file.clone()), server: reach, ..Default::default() };
        let KubeConnection { client, local, .. } =
            connect_lazily(&kubeconfigs, &ApiRequestMetrics::default());
        let local = local.unwrap();
        let (events_tx, events_rx) = mpsc::channel(8);
        let _probe =
            AbortOnDrop::spawn("test", run_api_server_probe(local, Clock::start(), events_tx));
        let mut fixture = Self { server, events_rx, file, client, _probe };
        fixture.wait_for_health(true).await;
        fixture
    }

    /// Returns the health in the next event.
    async fn next_health(&mut self) -> ServerHealth {
        loop {
            let event =
                timeout(API_SERVER_TEST_TIMEOUT, self.events_rx.recv()).await.expect("no event");
            match event.expect("the probe has ended") {
                Event::Health(HealthEvent::ServerHealthChanged(serving)) => return serving,
                Event::Health(HealthEvent::ReasonChanged(..)) => {}
                other => panic!("{other:?}"),
            }
        }
    }

    /// Reads events until the server is healthy, or not, as `is_healthy` says.
    async fn wait_for_health(&mut self, is_healthy: bool) {
        while self.next_health().await.is_serving() != is_healthy {}
    }

    /// Returns whether all events since then say that the server is healthy, or that it is not, as `is_healthy` says. There
    /// may be some: on a busy machine responses are slow, which is reported too.
    fn is_unchanged(&mut self, is_healthy: bool) -> bool {
        std::iter::from_fn(|| self.events_rx.try_recv().ok())
            .filter(|event| !matches!(event, Event::Health(HealthEvent::ReasonChanged(..))))
            .all(|event| matches!(event, Event::Health(HealthEvent::ServerHealthChanged(health)) if health.is_serving() == is_healthy))
    }
}

impl Drop for ApiServerFixture {
    fn drop(&mut self) {
        drop(std::fs::remove_file(&self.file));
    }
}

#[tokio::test]
async fn healthy_server_is_probed_on_one_connection() {
    let mut fixture = ApiServerFixture::healthy("kept").await;
    for _ in 0..5 {
        let probe = fixture.server.next_request().await;
        assert_eq!((probe.connection, probe.token.as_str()), (1, "token"));
        assert_eq!(probe.uri, "/readyz?exclude=etcd&exclude=etcd-readiness");
    }
    assert!(fixture.is_unchanged(true));
}

#[tokio::test]
async fn hanging_server_is_unhealthy_until_it_responds() {
    let mut fixture = ApiServerFixture::healthy("hangs").await;
    fixture.server.set_behaviour(|_| None);
    fixture.wait_for_health(false).await;
    fixture.server.take_requests();
    for _ in 0..2 {
        fixture.server.next_request().await;
    }
    fixture.server.set_behaviour(|_| Some(200));
    fixture.wait_for_health(true).await;
}

#[tokio::test]
async fn dead_server_is_unhealthy_until_replaced() {
    let mut fixture = ApiServerFixture::healthy("dies").await;
    let address = fixture.server.address;
    let other_server = FakeHttpServer::start(|_| Some(200)).await;
    std::mem::replace(&mut fixture.server, other_server).stop().await;
    fixture.wait_for_health(false).await;
    fixture.server = FakeHttpServer::start_at(address, |_| Some(500)).await;
    for _ in 0..2 {
        fixture.server.next_request().await;
    }
    assert!(fixture.is_unchanged(false), "it is not ready");
    fixture.server.set_behaviour(|_| Some(200));
    fixture.wait_for_health(true).await;
}

#[tokio::test]
async fn unready_server_is_unhealthy_but_denied_access_is_not() {
    let mut fixture = ApiServerFixture::healthy("refuses").await;
    fixture.server.set_behaviour(|_| Some(401));
    fixture.server.take_requests();
    for _ in 0..5 {
        fixture.server.next_request().await;
    }
    assert!(fixture.is_unchanged(true));
    fixture.server.set_behaviour(|_| Some(500));
    fixture.wait_for_health(false).await;
}

#[tokio::test]
async fn process_suspension_is_not_a_probe_timeout() {
    let mut fixture = ApiServerFixture::healthy("stalls").await;
    for _ in 0..3 {
        fixture.server.take_requests();
        fixture.server.set_behaviour(|_| None);
        fixture.server.next_request().await;
        // Blocks the whole runtime, as if the process was suspended. The response is still unread afterwards.
        std::thread::sleep(2 * UNRESPONSIVE_AFTER);
        fixture.server.set_behaviour(|_| Some(200));
        // The next probe is only sent after the response to this one was read.
        fixture.server.next_request().await;
    }
    assert!(fixture.is_unchanged(true));
}

#[tokio::test]
async fn requests_to_hanging_server_fail_once_it_is_unhealthy() {
    let mut fixture = ApiServerFixture::healthy("breaks").await;
    fixture.server.set_behaviour(|_| None);
    let error = fixture.client.apiserver_version().await.unwrap_err();
    let message = explain(&error);
    assert!(message.contains("the API server on this host is down"), "{message}");
    fixture.wait_for_health(false).await;
}
