//! Addresses of the API servers.
//!
//! A pod reaches the API servers through the Service `default/kubernetes`. When an API server stops, kube-proxy
//! removes it from that path, and may need twenty seconds to add it again after it has returned. A process with
//! host networking can connect to the servers directly instead: their addresses are in the EndpointSlice of
//! that Service, and the certificate is verified all the same. A control-plane node uses them when its own API
//! server is down.

use crate::kube_client::errors::{SilentConnection, explain};
use crate::kube_client::proxy::{Proxy, box_connector};
use crate::resolver::SystemResolver;
use crate::tasks::send_if_changed;
use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use hyper::body::Incoming;
use hyper::http::uri::Scheme;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper::{Request, Response, Uri};
use hyper_util::client::legacy::connect::{Connect, Connected, Connection, HttpConnector};
use hyper_util::rt::TokioExecutor;
use kube::client::{Body, ConfigExt};
use kube::config::Config;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep, timeout};
use tower::timeout::Timeout;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, Layer, Service, ServiceExt};

/// Addresses of the API servers as last seen, shared between clones.
#[derive(Debug, Clone, Default)]
pub struct ApiServers {
    addresses_tx: watch::Sender<Vec<SocketAddr>>,
    /// The server on this host, which this clone tries while no server is known.
    local: Option<LocalServerAddress>,
}

impl ApiServers {
    /// Replaces the addresses. An empty list is ignored: the last server to stop removes its own entry, and is
    /// expected back at its address.
    pub fn set(&self, servers: Vec<SocketAddr>) {
        if !servers.is_empty() {
            send_if_changed(&self.addresses_tx, servers);
        }
    }

    /// Returns a receiver of the addresses.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<Vec<SocketAddr>> {
        self.addresses_tx.subscribe()
    }

    /// Falls back to the server on this host while no server is known. Without kube-proxy the address of the Service
    /// `kubernetes` leads nowhere, and its endpoints could never be read.
    pub(super) fn with_local_fallback(self, local: Option<LocalServerAddress>) -> Self {
        Self { local, ..self }
    }

    /// All addresses to try: `first`, then the others.
    fn with_first(&self, first: SocketAddr) -> Vec<SocketAddr> {
        let addresses = self.addresses_tx.borrow();
        if addresses.is_empty()
            && let Some(local) = &self.local
        {
            return vec![first, local.get()];
        }
        std::iter::once(first)
            .chain(addresses.iter().copied().filter(|address| *address != first))
            .collect()
    }
}

/// Time limit for a connection when there is only one server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for a connection when there are other servers to try.
const ALTERNATIVE_CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// Time limit for a connection within this host.
const LOCAL_CONNECT_TIMEOUT: Duration = Duration::from_millis(300);
/// Time limit for the response head.
const RESPONSE_HEAD_TIMEOUT: Duration = Duration::from_secs(15);
/// Time until a connection with unacknowledged data or keepalives is closed (`TCP_USER_TIMEOUT`). Otherwise a
/// watch would outlive its server, or an unplugged cable, by minutes.
#[cfg(target_os = "linux")]
const TCP_USER_TIMEOUT: Duration = Duration::from_secs(4);
/// Idle time before the first TCP keepalive, and the interval between keepalives.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// Time without a byte in either direction until a connection is closed. The kernel of an API server that hangs still
/// acknowledges keepalives. Longer than the interval of bookmarks on a watch (60 s), and than an unused connection is kept
/// for another request (90 s).
const SILENCE_TIMEOUT: Duration = Duration::from_secs(100);
/// DNS name in the certificates of all API servers set up by kubeadm or k3s.
const COMMON_SERVER_NAME: &str = "kubernetes";

/// HTTP service with headers and credentials.
pub(super) type HttpService = BoxCloneSyncService<Request<Body>, Response<Incoming>, BoxError>;

/// Order in which servers are tried.
pub(super) enum ServerOrder {
    /// Only the server in the configuration.
    Configured,
    /// This address first, then the known servers; the certificate is verified for the server in the
    /// configuration.
    ClusterService(SocketAddr, ApiServers),
    /// The server on this host first, then the known servers, then the server in the configuration.
    LocalFirst(LocalServerAddress, ApiServers, LocalServerHealth),
    /// Only the server on this host.
    LocalOnly(LocalServerAddress),
}

impl ServerOrder {
    /// Describes the order for log messages.
    pub(super) fn describe(&self, config: &Config) -> String {
        let configured_url = match Proxy::from_config(config) {
            Some(proxy) => format!("{} through {}", base_url(&config.cluster_url), proxy.url()),
            None => base_url(&config.cluster_url),
        };
        match self {
            Self::Configured => configured_url,
            Self::ClusterService(first, _) => format!("{first}, then its endpoints"),
            Self::LocalFirst(local, ..) => {
                format!("{}, then other API servers, then {configured_url}", local.get())
            }
            Self::LocalOnly(local) => local.get().to_string(),
        }
    }
}

/// Builds the HTTP service for `config` that connects in the order of `server_order`.
///
/// Uses the layers of kube except for the connector. This one detects a dead server, tries several servers, and
/// never retries a request: a hidden retry could arrive after the decision behind it is outdated.
pub(super) fn build_http_service(
    mut config: Config,
    server_order: ServerOrder,
) -> Result<HttpService, kube::Error> {
    crate::tls::install_provider();
    let configured_url = base_url(&config.cluster_url);
    let proxy = Proxy::from_config(&config);
    let known_servers = |config: &Config, first, servers, health, time_limit| {
        let scheme = config.cluster_url.scheme().cloned().unwrap_or(Scheme::HTTPS);
        Ok::<_, kube::Error>(KnownServers {
            scheme,
            first,
            servers,
            health,
            connector: build_connector(config, time_limit, None)?,
        })
    };
    let connector = match server_order {
        ServerOrder::Configured => FailoverConnector {
            known_servers: None,
            configured: Some((
                configured_url,
                build_connector(&config, CONNECT_TIMEOUT, proxy.as_ref())?,
            )),
        },
        ServerOrder::ClusterService(first, servers) => {
            config.tls_server_name.get_or_insert_with(|| first.ip().to_string());
            FailoverConnector {
                known_servers: Some(known_servers(
                    &config,
                    FirstServer::Fixed(first),
                    servers,
                    None,
                    ALTERNATIVE_CONNECT_TIMEOUT,
                )?),
                configured: None,
            }
        }
        ServerOrder::LocalFirst(local, servers, health) => {
            let configured =
                Some((configured_url, build_connector(&config, CONNECT_TIMEOUT, proxy.as_ref())?));
            config.tls_server_name.get_or_insert_with(|| COMMON_SERVER_NAME.to_owned());
            FailoverConnector {
                known_servers: Some(known_servers(
                    &config,
                    FirstServer::Local(local),
                    servers,
                    Some(health),
                    ALTERNATIVE_CONNECT_TIMEOUT,
                )?),
                configured,
            }
        }
        ServerOrder::LocalOnly(local) => {
            config.tls_server_name.get_or_insert_with(|| COMMON_SERVER_NAME.to_owned());
            let servers = ApiServers::default();
            let known_servers = known_servers(
                &config,
                FirstServer::Local(local),
                servers,
                None,
                LOCAL_CONNECT_TIMEOUT,
            )?;
            FailoverConnector { known_servers: Some(known_servers), configured: None }
        }
    };
    add_layers(&config, connector)
}

/// Address of the API server on this host, shared between clones. It is on loopback until the
/// server is found at another address of this host.
#[derive(Debug, Clone)]
pub(super) struct LocalServerAddress(watch::Sender<SocketAddr>);

impl LocalServerAddress {
    pub(super) fn on_loopback(port: u16) -> Self {
        Self(watch::Sender::new(SocketAddr::from((Ipv4Addr::LOCALHOST, port))))
    }

    pub(super) fn get(&self) -> SocketAddr {
        *self.0.borrow()
    }

    pub(super) fn set_ip(&self, ip: IpAddr) {
        self.0.send_modify(|address| address.set_ip(ip));
    }
}

/// The server that is tried first.
#[derive(Clone)]
enum FirstServer {
    Fixed(SocketAddr),
    Local(LocalServerAddress),
}

/// Returns scheme, host and port of a URL, without credentials and path.
pub(super) fn base_url(url: &Uri) -> String {
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let scheme = url.scheme_str().unwrap_or("https");
    format!("{scheme}://{}{port}", url.host().unwrap_or_default())
}

fn add_layers<C>(config: &Config, connector: C) -> Result<HttpService, kube::Error>
where
    C: Connect + Clone + Send + Sync + 'static,
{
    let http = hyper_util::client::legacy::Client::builder(TokioExecutor::new())
        .retry_canceled_requests(false)
        .build(connector);
    // The response head arrives soon even for a watch.
    let http = config.base_uri_layer().layer(Timeout::new(http, RESPONSE_HEAD_TIMEOUT));
    let headers = config.extra_headers_layer()?;
    Ok(match config.auth_layer()? {
        Some(credentials) => HttpService::new(headers.layer(credentials.layer(http))),
        None => HttpService::new(headers.layer(http)),
    })
}

/// Builds a TLS connector for single addresses, with the client certificate in `config`. `time_limit` is the time limit for
/// TCP.
fn build_connector(
    config: &Config,
    time_limit: Duration,
    proxy: Option<&Proxy>,
) -> Result<
    impl Service<
        Uri,
        Response: Read + Write + Connection + Send + Unpin + 'static,
        Error = BoxError,
        Future: Send,
    > + Clone
    + Send
    + Sync
    + use<>,
    kube::Error,
> {
    let tcp = tcp_connector(time_limit);
    let tcp = match proxy {
        Some(proxy) => proxy.wrap(tcp, config)?,
        None => box_connector(tcp.map_err(BoxError::from)),
    };
    config.rustls_https_connector_with_connector(tcp)
}

fn tcp_connector(time_limit: Duration) -> HttpConnector<SystemResolver> {
    let mut tcp = HttpConnector::new_with_resolver(SystemResolver);
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(time_limit));
    tcp.set_keepalive(Some(KEEPALIVE_INTERVAL));
    tcp.set_keepalive_interval(Some(KEEPALIVE_INTERVAL));
    tcp.set_keepalive_retries(Some(3));
    #[cfg(target_os = "linux")]
    tcp.set_tcp_user_timeout(Some(TCP_USER_TIMEOUT));
    tcp
}

/// Time limit for one of several servers, including the TLS handshake: a hanging server still accepts
/// connections.
const PER_SERVER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Connects to an API server, whatever address the request names. `C` connects to a single address.
#[derive(Clone)]
pub(crate) struct FailoverConnector<C> {
    /// Servers to try first.
    known_servers: Option<KnownServers<C>>,
    /// URL and connector of the server to try last.
    configured: Option<(String, C)>,
}

/// API servers known by address that share a name in their certificates.
#[derive(Clone)]
pub(crate) struct KnownServers<C> {
    scheme: Scheme,
    /// Address to try first.
    first: FirstServer,
    /// Addresses to try after it.
    servers: ApiServers,
    /// Health of the first server, if it is monitored; while it is down, it is tried last.
    health: Option<LocalServerHealth>,
    connector: C,
}

/// One server to try.
struct ConnectTarget<C> {
    url: String,
    connector: C,
    /// Time limit for connecting.
    time_limit: Option<Duration>,
    /// Closes the connection when it completes.
    abort_on: BoxFuture<'static, ()>,
}

/// All servers failed.
#[derive(Debug, thiserror::Error)]
#[error("cannot connect to any API server: {}", .0.join("; "))]
pub(crate) struct AllServersFailed(Vec<String>);

impl<C: Clone> KnownServers<C> {
    /// All servers in order.
    fn targets(&self) -> Vec<ConnectTarget<C>> {
        let first = match &self.first {
            FirstServer::Fixed(address) => *address,
            FirstServer::Local(local) => local.get(),
        };
        let target = |address| ConnectTarget {
            url: format!("{}://{address}", self.scheme),
            connector: self.connector.clone(),
            time_limit: Some(PER_SERVER_TIMEOUT),
            abort_on: match &self.health {
                Some(health) if address == first => health.wait_until_down(),
                _ => pending().boxed(),
            },
        };
        self.servers.with_first(first).into_iter().map(target).collect()
    }
}

impl<C> Service<Uri> for FailoverConnector<C>
where
    C: Service<Uri, Error = BoxError> + Clone + Send + 'static,
    C::Response: Send,
    C::Future: Send,
{
    type Response = AbortableConnection<C::Response>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<AbortableConnection<C::Response>, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    /// Ignores the URL, which only separates the connection pools of different clusters.
    fn call(&mut self, _: Uri) -> Self::Future {
        let targets = self.clone();
        Box::pin(async move { targets.connect_first().await })
    }
}

impl<C> FailoverConnector<C>
where
    C: Service<Uri, Error = BoxError> + Clone + Send,
{
    /// All servers in the order of preference.
    fn ordered_targets(self) -> Vec<ConnectTarget<C>> {
        let mut targets =
            self.known_servers.as_ref().map(KnownServers::targets).unwrap_or_default();
        let configured = |(url, connector)| ConnectTarget {
            url,
            connector,
            time_limit: None,
            abort_on: pending().boxed(),
        };
        targets.extend(self.configured.map(configured));
        let health = self.known_servers.and_then(|known_servers| known_servers.health);
        if !targets.is_empty() && health.is_some_and(|health| !health.is_up()) {
            targets.rotate_left(1);
        }
        targets
    }

    /// Returns the first connection that succeeds, or the errors of all servers.
    async fn connect_first(self) -> Result<AbortableConnection<C::Response>, BoxError> {
        let mut failures = Vec::new();
        for target in self.ordered_targets() {
            let ConnectTarget { url, mut connector, time_limit, abort_on } = target;
            let connecting = connect_url(&mut connector, &url);
            let outcome = match time_limit {
                Some(time_limit) => timeout(time_limit, connecting)
                    .await
                    .unwrap_or_else(|_| Err("timed out".into())),
                None => connecting.await,
            };
            match outcome {
                Ok(connection) => {
                    return Ok(AbortableConnection::new(connection, abort_on));
                }
                Err(error) => failures.push(format!("{url}: {}", explain(&*error))),
            }
        }
        Err(AllServersFailed(failures).into())
    }
}

async fn connect_url<C>(connector: &mut C, url: &str) -> Result<C::Response, BoxError>
where
    C: Service<Uri, Error = BoxError>,
{
    let url = url.parse()?;
    connector.ready().await?.call(url).await
}

/// Health of the API server on this host, shared between clones. Initially up.
///
/// Health of the API server on this host, and connections that close when it goes down.
///
/// The kernel still acknowledges packets for a server process that hangs: connections to it would never close,
/// and a watch would receive nothing.
#[derive(Debug, Clone)]
pub(super) struct LocalServerHealth(Arc<watch::Sender<HealthReport>>);

#[derive(Debug, Clone, Copy)]
struct HealthReport {
    is_up: bool,
    times_down: u64,
}

impl Default for LocalServerHealth {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(HealthReport { is_up: true, times_down: 0 })))
    }
}

impl LocalServerHealth {
    /// Sets the result of the last health check.
    pub(super) fn set(&self, is_up: bool) {
        self.0.send_modify(|set| {
            set.is_up = is_up;
            set.times_down = set.times_down.wrapping_add(u64::from(!is_up));
        });
    }

    pub(super) fn is_up(&self) -> bool {
        self.0.borrow().is_up
    }

    /// Completes the next time the server is reported down.
    fn wait_until_down(&self) -> BoxFuture<'static, ()> {
        let mut report_rx = self.0.subscribe();
        let times_down_before = report_rx.borrow().times_down;
        async move {
            if report_rx.wait_for(|set| set.times_down != times_down_before).await.is_err() {
                std::future::pending().await
            }
        }
        .boxed()
    }
}

/// Connection that fails with an I/O error once `abort_on` completes, or after [`SILENCE_TIMEOUT`]. Detected on read,
/// because clients always have a read pending.
pub(crate) struct AbortableConnection<T> {
    connection: T,
    /// Completes when the connection is to be closed.
    abort_on: BoxFuture<'static, ()>,
    aborted: bool,
    silence: Pin<Box<Sleep>>,
}

impl<T> AbortableConnection<T> {
    fn new(connection: T, abort_on: BoxFuture<'static, ()>) -> Self {
        let silence = Box::pin(sleep(SILENCE_TIMEOUT));
        Self { connection, abort_on, aborted: false, silence }
    }

    fn reset_silence_timer(&mut self) {
        self.silence.as_mut().reset(Instant::now() + SILENCE_TIMEOUT);
    }
}

impl<T: Read + Unpin> Read for AbortableConnection<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        if self.aborted || self.abort_on.poll_unpin(context).is_ready() {
            self.aborted = true;
            let reason = "the API server on this host is down";
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, reason)));
        }
        let read = Pin::new(&mut self.connection).poll_read(context, buffer);
        if read.is_ready() {
            self.reset_silence_timer();
        } else if self.silence.poll_unpin(context).is_ready() {
            let reason = SilentConnection(SILENCE_TIMEOUT);
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, reason)));
        }
        read
    }
}

impl<T: Write + Unpin> Write for AbortableConnection<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.reset_silence_timer();
        Pin::new(&mut self.connection).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(context)
    }

    fn is_write_vectored(&self) -> bool {
        self.connection.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.reset_silence_timer();
        Pin::new(&mut self.connection).poll_write_vectored(context, slices)
    }
}

impl<T: Connection> Connection for AbortableConnection<T> {
    fn connected(&self) -> Connected {
        self.connection.connected()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kube_client::errors::is_silent_connection;
    use http_body_util::BodyExt;
    use hyper::client::conn::http1;
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn local_server_is_tried_while_no_server_is_known() {
        let servers =
            ApiServers::default().with_local_fallback(Some(LocalServerAddress::on_loopback(6443)));
        let service = address("10.96.0.1:443");
        assert_eq!(servers.with_first(service), [service, address("127.0.0.1:6443")]);
        servers.set(vec![address("198.18.0.11:6443")]);
        assert_eq!(servers.with_first(service), [service, address("198.18.0.11:6443")]);
    }

    #[test]
    fn known_servers_are_kept_and_tried_after_the_first() {
        let servers = ApiServers::default();
        servers.set(vec![address("198.18.0.11:6443"), address("198.18.0.12:6443")]);
        servers.set(Vec::new());
        let all = servers.with_first(address("10.96.0.1:443"));
        let seen = ["10.96.0.1:443", "198.18.0.11:6443", "198.18.0.12:6443"];
        assert_eq!(all, seen.map(address));
        let all = servers.with_first(address("198.18.0.12:6443"));
        assert_eq!(all, ["198.18.0.12:6443", "198.18.0.11:6443"].map(address), "no duplicates");
    }

    #[tokio::test(start_paused = true)]
    async fn connection_closes_after_silence_timeout() {
        let (client, mut server) = tokio::io::duplex(64);
        let connection = AbortableConnection::new(TokioIo::new(client), pending().boxed());
        let mut client = TokioIo::new(connection);
        let started = Instant::now();
        let bookmarks = async {
            for _ in 0..5 {
                sleep(Duration::from_secs(61)).await;
                server.write_all(b"bookmark").await.unwrap();
            }
        };
        let reading = async {
            let mut received = Vec::new();
            let error = client.read_to_end(&mut received).await.unwrap_err();
            (received.len(), error.kind())
        };
        let ((), ended) = tokio::join!(bookmarks, reading);
        assert_eq!(ended, ("bookmark".len() * 5, io::ErrorKind::TimedOut));
        assert_eq!(started.elapsed().as_secs(), 5 * 61 + SILENCE_TIMEOUT.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn silence_is_recognized_in_the_error_of_a_response_body() {
        let (client, mut server) = tokio::io::duplex(1024);
        let stream = AbortableConnection::new(TokioIo::new(client), pending().boxed());
        let (mut sender, connection) = http1::handshake::<_, String>(stream).await.unwrap();
        let answering = async {
            server.read_u8().await.unwrap();
            let head = b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n";
            server.write_all(head).await.unwrap();
        };
        let reading = async move {
            let response = sender.send_request(Request::new(String::new())).await.unwrap();
            response.into_body().collect().await.unwrap_err()
        };
        let (_, (), error) = tokio::join!(connection, answering, reading);
        assert!(is_silent_connection(&error), "{error:?}");
    }
}
