use super::*;
use shared::testing::FakeHttpServer;

#[tokio::test]
async fn health_check_tells_an_error_from_silence_at_any_address() {
    let server = FakeHttpServer::start(|_| Some(200)).await;
    let port = server.address.port();
    let proxy = KubeProxy::default();
    // Nothing listens on the first.
    proxy.addresses.send_replace(vec![[127, 0, 0, 2].into(), server.address.ip()]);
    assert_eq!(proxy.check_health(port).await.0, Answer::Good);
    server.set_behaviour(|_| Some(503));
    assert_eq!(proxy.check_health(port).await.0, Answer::Bad);
    server.set_behaviour(|_| None);
    assert_eq!(proxy.check_health(port).await.0, Answer::Missing, "it hangs");
    server.stop().await;
    assert_eq!(proxy.check_health(port).await.0, Answer::Missing, "it is dead");
}
