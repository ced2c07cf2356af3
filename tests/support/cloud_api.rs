//! The double of a cloud's API behind HTTP or HTTPS: records every call, and lets a test spoil the next one of a kind.

use crate::lan::Lan;
use crate::lan::netns_socket;
use crate::local::root;
use crate::peers::{Peers, VIP_V4};
use anyhow::{Context, Result, ensure};
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use simulation::cloud::double::{API_KEY, Call, Double, Fault};
use simulation::cloud::other_doubles::{Cloud, CloudDouble};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use types::cloud_request::Response;

/// Address of the host `router` of a segment, on which its double listens.
pub const ROUTER: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);
/// The name in the certificate of the double.
const TLS_NAME: &str = "kubernetes";

/// Returns the ready file of `cloud` with `origin` for that of the cloud.
///
/// # Errors
/// It cannot be read, or its URL is not the one that would be replaced.
pub fn ready_file(cloud: Cloud, origin: &str) -> Result<String> {
    let path = root().join(format!("manifests/cloud-api/{}.yaml", name_and_origin(cloud).0));
    with_origin(&std::fs::read_to_string(path)?, cloud, origin)
}

/// Returns the cloud API file `text` with `origin` for that of `cloud`.
///
/// # Errors
/// Its URL is not the one that would be replaced.
pub fn with_origin(text: &str, cloud: Cloud, origin: &str) -> Result<String> {
    let (name, real_origin) = name_and_origin(cloud);
    ensure!(text.contains(&format!("\nurl: {real_origin}")), "{name}.yaml has another URL");
    Ok(text.replace(real_origin, origin))
}

const fn name_and_origin(cloud: Cloud) -> (&'static str, &'static str) {
    match cloud {
        Cloud::Hetzner => ("hetzner", "https://api.hetzner.cloud"),
        Cloud::DigitalOcean => ("digitalocean", "https://api.digitalocean.com"),
        Cloud::Vultr => ("vultr", "https://api.vultr.com"),
        Cloud::Latitude => ("latitude", "https://api.latitude.sh"),
    }
}

/// Serves a double of `cloud` by TLS, with `other_addresses` and the VIP of `peers`. Returns it with the line for the file of a peer.
///
/// # Errors
/// The server cannot be started, or a file cannot be written.
pub fn serve_for_peers(
    peers: &mut Peers,
    cloud: Cloud,
    other_addresses: impl IntoIterator<Item = Ipv4Addr>,
) -> Result<(CloudServer<CloudDouble>, String)> {
    let addresses = other_addresses.into_iter().chain([VIP_V4]);
    let double = CloudDouble::new(cloud, &["n10", "n1", "n2", "n3"], addresses);
    let server = CloudServer::with_tls(&peers.lan, double)?;
    std::fs::write(peers.path("api.yaml"), ready_file(cloud, &server.origin)?)?;
    std::fs::write(peers.path("token"), format!("{API_KEY}\n"))?;
    peers.set_hosts(&format!("{ROUTER} {TLS_NAME}\n"))?;
    let authorities = root().join("shared/testdata/ca.pem").to_string_lossy().into_owned();
    peers.variables = vec![("SSL_CERT_FILE".to_owned(), authorities)];
    Ok((server, format!("cloudAPIFile: {}\n", peers.path("api.yaml").display())))
}

/// A double, and what it was asked.
#[derive(Debug)]
pub struct State<D> {
    /// The double.
    pub double: D,
    /// All calls, with the time of their arrival.
    pub calls: Vec<(Instant, Call)>,
    /// Faults for the next calls with these methods.
    faults: Vec<(&'static str, Fault)>,
    /// Calls with this text in their target never arrive.
    lost_target: Option<String>,
}

impl<D> State<D> {
    /// Method and last path segment of all calls but `GET`, such as `POST ips`. That of a `DELETE` is an ID, and left out.
    #[must_use]
    pub fn writes(&self) -> Vec<String> {
        let describe = |call: &Call| match call.method.as_str() {
            "GET" => None,
            "DELETE" => Some("DELETE".to_owned()),
            method => Some(format!("{method} {}", call.path().last()?)),
        };
        self.calls.iter().filter_map(|(_, call)| describe(call)).collect()
    }
}

impl<D: Double> State<D> {
    /// Returns the response to `call`, if it gets one.
    fn handle(&mut self, arrived_at: Instant, call: Call) -> Option<Response> {
        if self.lost_target.as_ref().is_some_and(|text| call.target.contains(text)) {
            return None;
        }
        let position = self.faults.iter().position(|(method, _)| *method == call.method);
        let response = match position.map(|index| self.faults.remove(index).1) {
            Some(fault) => fault.apply(&mut self.double, &call),
            None => Some(self.double.handle(&call)),
        };
        self.calls.push((arrived_at, call));
        response
    }
}

/// A running server; it ends with this value.
#[derive(Debug)]
pub struct CloudServer<D> {
    /// Scheme, host and port.
    pub origin: String,
    state: Arc<Mutex<State<D>>>,
    calls_rx: watch::Receiver<()>,
    task: JoinHandle<()>,
}

impl<D: Double> CloudServer<D> {
    /// Serves `double` on the loopback interface of this process.
    ///
    /// # Errors
    /// There is no free port.
    pub async fn on_loopback(double: D) -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        Ok(Self::start(format!("http://{}", listener.local_addr()?), listener, double, None))
    }

    /// Serves `double` on the router of `lan`.
    ///
    /// # Errors
    /// There is no free port.
    pub fn on_router(lan: &Lan, double: D) -> Result<Self> {
        let listener = netns_socket::listen(lan, "router", SocketAddr::new(ROUTER.into(), 0))?;
        Ok(Self::start(format!("http://{}", listener.local_addr()?), listener, double, None))
    }

    /// The same with TLS. Clients have to resolve [`TLS_NAME`] to [`ROUTER`], and to trust the authority of the tests.
    fn with_tls(lan: &Lan, double: D) -> Result<Self> {
        drop(rustls::crypto::ring::default_provider().install_default());
        let certificate = CertificateDer::from_pem_file(root().join("shared/testdata/server.pem"))?;
        let key = PrivateKeyDer::from_pem_file(root().join("shared/testdata/server-key.pem"))?;
        let config = rustls::ServerConfig::builder()
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)?;
        let listener = netns_socket::listen(lan, "router", SocketAddr::new(ROUTER.into(), 0))?;
        let origin = format!("https://{TLS_NAME}:{}", listener.local_addr()?.port());
        Ok(Self::start(origin, listener, double, Some(Arc::new(config).into())))
    }

    fn start(origin: String, listener: TcpListener, double: D, tls: Option<TlsAcceptor>) -> Self {
        let state = State { double, calls: Vec::new(), faults: Vec::new(), lost_target: None };
        let state = Arc::new(Mutex::new(state));
        let (calls_tx, calls_rx) = watch::channel(());
        let handler = Arc::new(Handler { state: Arc::clone(&state), calls_tx });
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (handler, tls) = (Arc::clone(&handler), tls.clone());
                drop(stream.set_nodelay(true));
                connections.spawn(async move {
                    match tls {
                        Some(tls) => handler.serve(tls.accept(stream).await.ok()?).await,
                        None => handler.serve(stream).await,
                    }
                });
                while connections.try_join_next().is_some() {}
            }
        });
        Self { origin, state, calls_rx, task }
    }

    /// The double and its calls. Requests wait until the guard is dropped.
    pub fn state(&self) -> MutexGuard<'_, State<D>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Gives the next call with `method` this fault. A call without a response stays open until its client gives up.
    pub fn spoil_next(&self, method: &'static str, fault: Fault) {
        self.state().faults.push((method, fault));
    }

    /// Loses all later calls that have `text` in their target: they are neither executed nor recorded, and get no response.
    pub fn lose_calls_to(&self, text: String) {
        self.state().lost_target = Some(text);
    }

    /// Waits until `found` makes something of the state.
    ///
    /// # Errors
    /// It does not within `deadline`.
    pub async fn until<T>(
        &self,
        what: &str,
        deadline: Duration,
        found: impl Fn(&State<D>) -> Option<T>,
    ) -> Result<T> {
        let mut calls_rx = self.calls_rx.clone();
        let search = async {
            loop {
                let result = found(&self.state());
                if result.is_some() || calls_rx.changed().await.is_err() {
                    return result;
                }
            }
        };
        let result = tokio::time::timeout(deadline, search).await.ok().flatten();
        result.with_context(|| {
            format!("waited {deadline:?} in vain for {what}; writes: {:?}", self.state().writes())
        })
    }

    /// Waits until `address` is assigned to a server other than `former`, and returns its name.
    ///
    /// # Errors
    /// It is not within `deadline`.
    pub async fn assigned(
        &self,
        address: Ipv4Addr,
        former: &str,
        deadline: Duration,
    ) -> Result<String> {
        let what = format!("{address} on another server than {former:?}");
        self.until(&what, deadline, |state| {
            state.double.server_of(address).filter(|server| server != former)
        })
        .await
    }
}

impl<D> Drop for CloudServer<D> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Handler<D> {
    state: Arc<Mutex<State<D>>>,
    calls_tx: watch::Sender<()>,
}

impl<D: Double> Handler<D> {
    async fn serve(&self, stream: impl AsyncRead + AsyncWrite + Unpin) -> Option<()> {
        let service = service_fn(|request| self.respond(request));
        http1::Builder::new().serve_connection(TokioIo::new(stream), service).await.ok()
    }

    async fn respond(
        &self,
        request: hyper::Request<Incoming>,
    ) -> Result<hyper::Response<Full<Bytes>>> {
        let (arrived_at, (head, body)) = (Instant::now(), request.into_parts());
        let header = |(name, value): (_, &hyper::header::HeaderValue)| {
            (format!("{name}"), String::from_utf8_lossy(value.as_bytes()).into_owned())
        };
        let call = Call {
            method: head.method.to_string(),
            target: head.uri.to_string(),
            headers: head.headers.iter().map(header).collect(),
            body: serde_json::from_slice(&body.collect().await?.to_bytes()).unwrap_or_default(),
        };
        let response =
            self.state.lock().unwrap_or_else(PoisonError::into_inner).handle(arrived_at, call);
        self.calls_tx.send_replace(());
        let Some(response) = response else { return std::future::pending().await };
        let mut builder = hyper::Response::builder()
            .status(response.status)
            .header("content-type", "application/json");
        if let Some(pause) = response.retry_after {
            builder = builder.header("retry-after", pause.as_secs());
        }
        Ok(builder.body(Full::from(response.body))?)
    }
}
