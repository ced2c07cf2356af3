use crate::health::*;
use shared::tasks::AbortOnDrop;
use shared::testing::FakeHttpServer;
use tokio::sync::mpsc::error::TryRecvError;

/// A timeout that is never reached in a passing test.
const KUBE_PROXY_TEST_TIMEOUT: Duration = Duration::from_secs(60);
const TEST_PROBE_INTERVAL: Duration = Duration::from_millis(5);

/// A fake kube-proxy that is probed, and the resulting events.
struct KubeProxyFixture {
    server: FakeHttpServer,
    events_rx: mpsc::Receiver<Event>,
    _probe: AbortOnDrop<()>,
}

impl KubeProxyFixture {
    async fn with_status(status: u16) -> Self {
        let server = FakeHttpServer::start(move |_| Some(status)).await;
        let (events_tx, events_rx) = mpsc::channel(8);
        let _probe = AbortOnDrop::spawn(
            "test",
            run_kube_proxy_probe(server.address, TEST_PROBE_INTERVAL, events_tx),
        );
        Self { server, events_rx, _probe }
    }

    /// Waits for `times` more probes; the results of all but the last have been processed then.
    async fn wait_for_probes(&mut self, times: usize) {
        self.server.take_requests();
        for _ in 0..times {
            assert_eq!(self.server.next_request().await.uri, "/healthz");
        }
    }

    /// Returns the health in the next event.
    async fn next_health(&mut self) -> bool {
        loop {
            let event =
                timeout(KUBE_PROXY_TEST_TIMEOUT, self.events_rx.recv()).await.expect("no event");
            match event.expect("the probe has ended") {
                Event::Health(HealthEvent::KubeProxyHealthChanged(is_healthy)) => {
                    return is_healthy;
                }
                Event::Health(HealthEvent::ReasonChanged(..)) => {}
                other => panic!("{other:?}"),
            }
        }
    }
}

#[tokio::test]
async fn unhealthy_proxy_is_reported_until_it_recovers() {
    let mut fixture = KubeProxyFixture::with_status(200).await;
    assert!(fixture.next_health().await);
    fixture.server.set_behaviour(|_| Some(503));
    assert!(!fixture.next_health().await);
    fixture.server.set_behaviour(|_| Some(200));
    assert!(fixture.next_health().await);
    fixture.wait_for_probes(10).await;
    assert_eq!(fixture.events_rx.try_recv(), Err(TryRecvError::Empty));
}

#[tokio::test]
async fn hanging_or_dead_proxy_is_unhealthy() {
    let mut fixture = KubeProxyFixture::with_status(200).await;
    assert!(fixture.next_health().await);
    fixture.server.set_behaviour(|_| None);
    assert!(!fixture.next_health().await, "it hangs");
    fixture.server.set_behaviour(|_| Some(200));
    assert!(fixture.next_health().await);
    let other_server = FakeHttpServer::start(|_| Some(200)).await;
    std::mem::replace(&mut fixture.server, other_server).stop().await;
    assert!(!fixture.next_health().await, "it is dead");
}

#[tokio::test]
async fn proxy_that_was_never_healthy_is_reported() {
    let mut fixture = KubeProxyFixture::with_status(503).await;
    assert!(!fixture.next_health().await);
    fixture.server.set_behaviour(|_| Some(200));
    assert!(fixture.next_health().await);
}
