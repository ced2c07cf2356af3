use super::*;
use crate::tasks::AbortOnDrop;

/// Starts an admin server with these handlers and returns its address.
async fn serve_all(handlers: Handlers) -> (SocketAddr, AbortOnDrop<()>) {
    serve_on_free_port(Some(Arc::default()), handlers).await
}

async fn serve_on_free_port(
    registry: Option<Arc<Registry>>,
    handlers: Handlers,
) -> (SocketAddr, AbortOnDrop<()>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    (address, AbortOnDrop::spawn("test", serve_on(listener, registry, handlers)))
}

fn healthy() -> Handlers {
    Handlers::with_readiness(|| Ok(()))
}

fn error_response(answer: Result<String, HttpGetError>) -> (StatusCode, String) {
    match answer {
        Err(HttpGetError::ErrorStatus { status, message: why, .. }) => (status, why),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn status_is_computed_on_request() {
    let status: StatusHandler = Arc::new(|_| Box::pin(async { Ok("{}".to_owned()) }));
    let (address, _server) =
        serve_all(Handlers { status_handlers: [("/status", status)].into(), ..healthy() }).await;
    assert_eq!(http_get(address, "/status").await.unwrap(), "{}");
}

#[tokio::test]
async fn metrics_are_updated_before_they_are_sent() {
    let count = prometheus_client::metrics::gauge::Gauge::<i64>::default();
    let mut registry = Registry::default();
    registry.register("scrapes", "Scrapes", count.clone());
    let metrics_update: MetricsUpdate = Arc::new(move || {
        count.inc();
        Box::pin(async {})
    });
    let handlers = Handlers { metrics_update: Some(metrics_update), ..healthy() };
    let (address, _server) = serve_on_free_port(Some(Arc::new(registry)), handlers).await;
    for number in 1..3 {
        let metrics = http_get(address, "/metrics").await.unwrap();
        assert!(metrics.contains(&format!("\nscrapes {number}\n")), "{metrics}");
    }
}

#[tokio::test]
async fn status_error_is_returned_as_text() {
    let status: StatusHandler = Arc::new(|_| Box::pin(async { Err("asleep".to_owned()) }));
    let (address, _server) =
        serve_all(Handlers { status_handlers: [("/status", status)].into(), ..healthy() }).await;
    let (status, why) = error_response(http_get(address, "/status").await);
    assert_eq!((status, why.as_str()), (StatusCode::SERVICE_UNAVAILABLE, "asleep"));
}

#[tokio::test]
async fn status_page_is_absent_without_handler() {
    let (address, _server) = serve_all(healthy()).await;
    assert_eq!(error_response(http_get(address, "/status").await).0, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn probe_server_serves_only_probes() {
    let status: StatusHandler = Arc::new(|_| Box::pin(async { Ok("{}".to_owned()) }));
    let (address, _server) = serve_on_free_port(
        None,
        Handlers { status_handlers: [("/status", status)].into(), ..healthy() },
    )
    .await;
    for path in ["/healthz", "/livez", "/readyz"] {
        assert_eq!(http_get(address, path).await.unwrap(), "ok\n");
    }
    for path in ["/", "/metrics", "/status"] {
        assert_eq!(
            error_response(http_get(address, path).await).0,
            StatusCode::NOT_FOUND,
            "{path}"
        );
    }
}

#[tokio::test]
async fn probes_fail_with_the_reason() {
    let live: HealthHandler = Arc::new(|| Err("stuck".to_owned()));
    let (address, _server) = serve_all(Handlers { live, ..healthy() }).await;
    assert_eq!(http_get(address, "/readyz").await.unwrap(), "ok\n");
    for path in ["/livez", "/healthz"] {
        let (status, why) = error_response(http_get(address, path).await);
        assert_eq!((status, why.as_str()), (StatusCode::SERVICE_UNAVAILABLE, "stuck"));
    }
}

#[tokio::test]
async fn unspecified_address_means_this_host() {
    let (address, _server) = serve_all(healthy()).await;
    let everywhere = SocketAddr::new(std::net::Ipv6Addr::UNSPECIFIED.into(), address.port());
    assert_eq!(http_get(everywhere, "/livez").await.unwrap(), "ok\n");
}

#[tokio::test]
async fn connection_error_names_the_address() {
    // It does not listen, and keeps other tests from the port.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    let error = http_get(address, "/status").await.unwrap_err();
    assert!(matches!(error, HttpGetError::ConnectFailed { .. }), "{error:?}");
    assert!(error.to_string().contains(&address.to_string()), "{error}");
}

#[tokio::test]
async fn foreign_server_is_not_taken_for_the_program() {
    use tokio::io::AsyncWriteExt;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    let _other = AbortOnDrop::spawn("test", async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        stream.write_all(b"SSH-2.0-OpenSSH_9.2\r\n").await.unwrap();
    });
    let error = http_get(address, "/status").await.unwrap_err();
    assert!(matches!(error, HttpGetError::InvalidResponse { .. }), "{error:?}");
}

#[tokio::test]
async fn idle_clients_never_fail_a_probe() {
    let (address, _server) = serve_all(healthy()).await;
    let mut idle = Vec::new();
    for _ in 0..10 * MAX_CONNECTIONS {
        idle.push(TcpStream::connect(address).await.unwrap());
    }
    assert_eq!(http_get(address, "/livez").await.unwrap(), "ok\n");
}

#[test]
fn eviction_closes_oldest_of_busiest_client_and_kubelet_last() {
    let client = |host, is_local| Client { ip: IpAddr::from([192, 0, 2, host]), is_local };
    let (kubelet, scraper, flood) = (client(1, true), client(2, false), client(3, false));
    assert_eq!(index_to_close(&[kubelet, scraper, flood, flood]), 2);
    assert_eq!(index_to_close(&[kubelet, scraper, flood]), 1);
}
