//! Admin HTTP server: `/livez`, `/readyz`, `/healthz`, `/metrics`, status as JSON, and an HTML index.

use crate::tasks::AbortOnDrop;
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Empty, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::error::Error;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

/// Time limit for a client to send the request head.
const REQUEST_HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before another attempt to bind a port that is in use.
const BIND_RETRY_DELAY: Duration = Duration::from_secs(5);
/// EAFNOSUPPORT on Linux.
const EAFNOSUPPORT: i32 = 97;
/// Maximum number of concurrent connections; one more closes another.
const MAX_CONNECTIONS: usize = 32;
const METRICS_CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const INDEX_HTML: &str = "<!doctype html><title>kube-vip</title><h1>kube-vip</h1><ul><li><a href=\"/metrics\">metrics</a>\
    <li><a href=\"/livez\">livez</a><li><a href=\"/readyz\">readyz</a></ul>\n";

/// Health check that runs on each request. The error is the text of the response.
pub type HealthHandler = Arc<dyn Fn() -> Result<(), String> + Send + Sync>;

/// Returns status as JSON, or why it is unavailable. Implementations must limit the time this takes.
///
/// Its argument is the address of the client, unless that is on this host.
pub type StatusHandler =
    Arc<dyn Fn(Option<IpAddr>) -> BoxFuture<'static, Result<String, String>> + Send + Sync>;

/// Brings metrics up to date that are collected only when they are asked for. Implementations must limit the time this takes.
pub type MetricsUpdate = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// Decides by the address of this host that a client has connected to.
pub type AddressFilter = Arc<dyn Fn(IpAddr) -> bool + Send + Sync>;

/// Handlers of the admin server.
#[derive(Clone)]
pub struct Handlers {
    /// Liveness check (`/livez`, `/healthz`); the kubelet restarts the container when it fails.
    pub live: HealthHandler,
    /// Readiness check (`/readyz`): initial lists are complete and the process does its work.
    pub ready: HealthHandler,
    /// Status providers by path, such as `/status`; may be empty.
    pub status_handlers: BTreeMap<&'static str, StatusHandler>,
    /// Runs before each answer to `/metrics`.
    pub metrics_update: Option<MetricsUpdate>,
    /// Where a server that listens on all addresses answers more than health checks, beside loopback.
    pub is_own_address: AddressFilter,
}

impl Handlers {
    /// Handlers of a process that is always live, with this readiness check.
    #[must_use]
    pub fn with_readiness(ready: impl Fn() -> Result<(), String> + Send + Sync + 'static) -> Self {
        Self {
            live: Arc::new(|| Ok(())),
            ready: Arc::new(ready),
            status_handlers: BTreeMap::new(),
            metrics_update: None,
            is_own_address: Arc::new(|_| true),
        }
    }
}

/// Serves all pages on `address`; never returns. A port in use is logged as a warning and retried until it is
/// free, because the process can do its work without this server.
pub async fn serve(address: SocketAddr, registry: Arc<Registry>, handlers: Handlers) {
    serve_on(bind_with_retry(address).await, Some(registry), handlers).await;
}

/// Serves only the health checks on `address`; metrics and status stay on the address of [`serve`].
pub async fn serve_probes(address: SocketAddr, handlers: Handlers) {
    serve_on(bind_with_retry(address).await, None, handlers).await;
}

/// Serves health checks only when `registry` is `None`.
async fn serve_on(listener: TcpListener, registry: Option<Arc<Registry>>, handlers: Handlers) {
    let is_bound = listener.local_addr().is_ok_and(|local| !local.ip().is_unspecified());
    let mut connections: Vec<(Client, AbortOnDrop<()>)> = Vec::new();
    loop {
        let Ok((stream, peer)) = listener.accept().await else {
            // Most likely out of file descriptors: wait until other connections close.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let Ok(local) = stream.local_addr().map(|local| local.ip().to_canonical()) else {
            continue;
        };
        connections.retain(|(_, task)| !task.is_finished());
        if connections.len() >= MAX_CONNECTIONS {
            let clients: Vec<Client> = connections.iter().map(|(client, _)| *client).collect();
            connections.remove(index_to_close(&clients));
        }
        let shows_all = is_bound || local.is_loopback() || (handlers.is_own_address)(local);
        let ip = peer.ip().to_canonical();
        let client = Client { ip, is_local: ip == local || ip.is_loopback() };
        let task = serve_connection(
            stream,
            client,
            registry.clone().filter(|_| shows_all),
            handlers.clone(),
        );
        connections.push((client, AbortOnDrop::spawn("HTTP connection", task)));
        // A request that has arrived is answered before a flood of connections can close this one.
        tokio::task::yield_now().await;
    }
}

/// The other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Client {
    ip: IpAddr,
    /// It is on this host, like the kubelet.
    is_local: bool,
}

/// Returns which of the connections, oldest first, makes room for a new one: the oldest of the client that has most.
fn index_to_close(clients: &[Client]) -> usize {
    let count = |client: &Client| clients.iter().filter(|other| *other == client).count();
    let ranked = clients
        .iter()
        .enumerate()
        .min_by_key(|(_, client)| (std::cmp::Reverse(count(client)), client.is_local));
    ranked.map_or(0, |(index, _)| index)
}

async fn serve_connection(
    stream: TcpStream,
    client: Client,
    registry: Option<Arc<Registry>>,
    handlers: Handlers,
) {
    let service = service_fn(move |request: Request<Incoming>| {
        let (registry, handlers) = (registry.clone(), handlers.clone());
        async move {
            Ok::<_, Infallible>(
                respond(request.uri().path(), client, registry.as_deref(), &handlers).await,
            )
        }
    });
    let mut builder = hyper::server::conn::http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(REQUEST_HEAD_TIMEOUT).max_headers(64);
    if let Err(error) = builder.serve_connection(TokioIo::new(stream), service).await {
        tracing::debug!(%error, "admin connection ended");
    }
}

async fn bind_with_retry(address: SocketAddr) -> TcpListener {
    let mut logged = false;
    loop {
        let error = match bind(address).await {
            Ok(listener) => return listener,
            Err(error) => error,
        };
        if !std::mem::replace(&mut logged, true) {
            tracing::warn!(%address, %error, "cannot bind address for metrics and probes, retrying");
        }
        tokio::time::sleep(BIND_RETRY_DELAY).await;
    }
}

/// Binds `address`. As in Go, `[::]` accepts both address families; on a host without IPv6 it falls back to
/// IPv4.
async fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    let any_ipv4 = SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port());
    match TcpListener::bind(address).await {
        Err(error)
            if error.raw_os_error() == Some(EAFNOSUPPORT) && address.ip().is_unspecified() =>
        {
            TcpListener::bind(any_ipv4).await
        }
        bound => bound,
    }
}

/// Builds the response for `path`. Request bodies are never read, so that a client cannot occupy a connection
/// with one.
async fn respond(
    path: &str,
    client: Client,
    registry: Option<&Registry>,
    handlers: &Handlers,
) -> Response<Full<Bytes>> {
    let remote = if client.is_local { None } else { Some(client.ip) };
    match (path, registry, handlers.status_handlers.get(path)) {
        ("/", Some(_), _) => {
            build_response(StatusCode::OK, "text/html; charset=utf-8", INDEX_HTML.to_owned())
        }
        ("/livez" | "/healthz", ..) => health_response((handlers.live)()),
        ("/readyz", ..) => health_response((handlers.ready)()),
        (_, Some(_), Some(handler)) => match handler(remote).await {
            Ok(json) => build_response(StatusCode::OK, "application/json", json),
            Err(reason) => {
                build_response(StatusCode::SERVICE_UNAVAILABLE, "text/plain", format!("{reason}\n"))
            }
        },
        ("/metrics", Some(registry), _) => {
            if let Some(update) = &handlers.metrics_update {
                update().await;
            }
            let mut text = String::new();
            match prometheus_client::encoding::text::encode(&mut text, registry) {
                Ok(()) => build_response(StatusCode::OK, METRICS_CONTENT_TYPE, text),
                Err(error) => build_response(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    "text/plain",
                    error.to_string(),
                ),
            }
        }
        _ => build_response(StatusCode::NOT_FOUND, "text/plain", "not found\n".to_owned()),
    }
}

/// Status 200, or 503 with the reason.
fn health_response(result: Result<(), String>) -> Response<Full<Bytes>> {
    match result {
        Ok(()) => build_response(StatusCode::OK, "text/plain", "ok\n".to_owned()),
        Err(reason) => {
            build_response(StatusCode::SERVICE_UNAVAILABLE, "text/plain", format!("{reason}\n"))
        }
    }
}

fn build_response(
    status: StatusCode,
    content_type: &'static str,
    body: String,
) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert("content-type", hyper::header::HeaderValue::from_static(content_type));
    response
}

/// Time limit for the complete response.
const HTTP_GET_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum response length in bytes; 1,000 VIPs need about one percent of it.
const MAX_RESPONSE_LEN: usize = 64 << 20;

/// Error of a request to the admin server.
#[derive(Debug, thiserror::Error)]
pub enum HttpGetError {
    /// The TCP connection failed.
    #[error(
        "cannot connect to {address}: is the process running on this host, with this metrics address?"
    )]
    ConnectFailed {
        /// Address of the admin server.
        address: SocketAddr,
        /// Error of the kernel.
        #[source]
        source: io::Error,
    },
    /// No complete response within the time limit.
    #[error("no response from {address} within {HTTP_GET_TIMEOUT:?}, see the log of that process")]
    TimedOut {
        /// Address of the admin server.
        address: SocketAddr,
    },
    /// The response is not valid HTTP, too long, or not UTF-8.
    #[error("invalid response from {address}, is another program using this port? {source}")]
    InvalidResponse {
        /// Address of the admin server.
        address: SocketAddr,
        /// Cause of the failure.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// The response has an error status.
    #[error("{address} returned {status}: {message}")]
    ErrorStatus {
        /// Address of the admin server.
        address: SocketAddr,
        /// HTTP status.
        status: StatusCode,
        /// Body of the response.
        message: String,
    },
}

/// Returns the body of `GET path` from the admin server on `address`. An unspecified address stands for this
/// host.
///
/// # Errors
/// [`HttpGetError`] when there is no successful response within three seconds.
pub async fn http_get(address: SocketAddr, path: &str) -> Result<String, HttpGetError> {
    let address = match address.ip().is_unspecified() {
        // A process that listens on all addresses listens on loopback, too.
        true => SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), address.port()),
        false => address,
    };
    let result = timeout(HTTP_GET_TIMEOUT, request(address, path)).await;
    result.unwrap_or(Err(HttpGetError::TimedOut { address }))
}

async fn request(address: SocketAddr, path: &str) -> Result<String, HttpGetError> {
    let stream = TcpStream::connect(address)
        .await
        .map_err(|source| HttpGetError::ConnectFailed { address, source })?;
    let (status, body) = send_request(stream, address, path)
        .await
        .map_err(|source| HttpGetError::InvalidResponse { address, source })?;
    if status.is_success() {
        return Ok(body);
    }
    Err(HttpGetError::ErrorStatus { address, status, message: body.trim_end().to_owned() })
}

async fn send_request(
    stream: TcpStream,
    address: SocketAddr,
    path: &str,
) -> Result<(StatusCode, String), Box<dyn Error + Send + Sync>> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let request =
        Request::get(path).header("host", address.to_string()).body(Empty::<Bytes>::new())?;
    let exchange = async {
        let response = sender.send_request(request).await?;
        let status = response.status();
        let body = Limited::new(response.into_body(), MAX_RESPONSE_LEN).collect().await?.to_bytes();
        Ok((status, String::from_utf8(body.to_vec())?))
    };
    // Poll the connection only until the response is complete.
    tokio::pin!(exchange, connection);
    tokio::select! {
        biased;
        result = &mut exchange => result,
        closed = &mut connection => {
            closed?;
            exchange.await
        }
    }
}

#[cfg(test)]
mod tests;
