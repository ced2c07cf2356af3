//! Mock API server: each request waits until the test responds to it.
#![allow(clippy::expect_used, clippy::unwrap_used, reason = "an unexpected state fails the test")]

use crate::kube_client::metrics::ApiRequestMetrics;
use crate::retry::RetryAfterLayer;
use crate::tasks::AbortOnDrop;
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{AUTHORIZATION, RETRY_AFTER};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tower::Layer;

/// Time limit for the next request, longer than all delays and timeouts of the programs.
const MOCK_REQUEST_TIMEOUT: Duration = Duration::from_secs(3600);

/// Server side of a client created by [`mock_client`].
pub struct MockApiServer {
    requests_rx: mpsc::UnboundedReceiver<MockRequest>,
}

/// Request that waits for a response. Dropping it breaks the connection.
pub struct MockRequest {
    /// HTTP method.
    pub method: String,
    /// Path and query.
    pub uri: String,
    /// Request body, or null.
    pub body: Value,
    response_tx: oneshot::Sender<Response<Full<Bytes>>>,
}

/// Creates a client and its mock server.
#[must_use]
pub fn mock_client() -> (Client, MockApiServer) {
    mock_client_with_metrics(&ApiRequestMetrics::default())
}

/// Like [`mock_client`], with all requests counted in `requests`.
#[must_use]
pub fn mock_client_with_metrics(requests: &ApiRequestMetrics) -> (Client, MockApiServer) {
    let (requests_tx, requests_rx) = mpsc::unbounded_channel();
    let service = tower::service_fn(move |incoming: Request<Body>| {
        let requests_tx = requests_tx.clone();
        async move {
            let (response_tx, response_rx) = oneshot::channel();
            let request = read_request(incoming, response_tx).await?;
            requests_tx.send(request).map_err(io::Error::other)?;
            response_rx.await.map_err(io::Error::other)
        }
    });
    let service = requests.layer(RetryAfterLayer.layer(service));
    (Client::new(service, "default"), MockApiServer { requests_rx })
}

async fn read_request(
    incoming: Request<Body>,
    response_tx: oneshot::Sender<Response<Full<Bytes>>>,
) -> io::Result<MockRequest> {
    let (parts, body) = incoming.into_parts();
    let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
    let body = if body.is_empty() { Value::Null } else { serde_json::from_slice(&body)? };
    Ok(MockRequest {
        method: parts.method.to_string(),
        uri: parts.uri.to_string(),
        body,
        response_tx,
    })
}

impl MockApiServer {
    /// Waits for the next request. Panics when none arrives within an hour of the test's paused clock.
    pub async fn next_request(&mut self) -> MockRequest {
        let received = timeout(MOCK_REQUEST_TIMEOUT, self.requests_rx.recv()).await;
        received.expect("no request has arrived").expect("the client is gone")
    }

    /// The next request if one has arrived.
    pub fn try_next_request(&mut self) -> Option<MockRequest> {
        self.requests_rx.try_recv().ok()
    }
}

impl MockRequest {
    /// Responds with `body`; ignored if the client does not wait any more.
    pub fn respond(self, status: u16, body: &Value) {
        self.respond_raw(status, body.to_string());
    }

    /// Responds with `body` as it is.
    pub fn respond_raw(self, status: u16, body: String) {
        let response = Response::builder().status(status).body(Full::from(body)).unwrap();
        drop(self.response_tx.send(response));
    }

    /// Accepts the write.
    pub fn accept(self) {
        self.respond(200, &json!({"kind": "Service", "apiVersion": "v1"}));
    }

    /// Responds with an error in the format of the API server.
    pub fn respond_error(self, code: u16) {
        let status = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": code,
            "reason": "Refused", "message": format!("refused with {code}"),
        });
        self.respond(code, &status);
    }

    /// Responds as an overloaded API server: 429, `Retry-After` and plain text.
    pub fn respond_overloaded(self, retry_after_seconds: u32) {
        let response = Response::builder().status(429).header(RETRY_AFTER, retry_after_seconds);
        let body = Full::from("Too many requests, please try again later.\n");
        drop(self.response_tx.send(response.body(body).unwrap()));
    }

    /// Method and path, such as `PATCH /api/v1/...`.
    #[must_use]
    pub fn request_line(&self) -> String {
        format!("{} {}", self.method, self.uri)
    }
}

/// Time limit for the next request, longer than all delays and timeouts of the programs.
const FAKE_REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Received request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceivedRequest {
    /// Number of the connection, starting with 1.
    pub connection: usize,
    /// Path and query.
    pub uri: String,
    /// Bearer token, or an empty string.
    pub token: String,
}

/// Returns the status for a request; `None` delays the response until the behaviour changes.
pub type Behaviour = Arc<dyn Fn(&ReceivedRequest) -> Option<u16> + Send + Sync>;

/// The server. It stops shortly after it is dropped.
///
/// Fake API server on a local port that can succeed, fail, hang, stop and return.
pub struct FakeHttpServer {
    /// Listening address.
    pub address: SocketAddr,
    behaviour_tx: watch::Sender<Behaviour>,
    requests_rx: mpsc::UnboundedReceiver<ReceivedRequest>,
    listener_task: AbortOnDrop<()>,
}

impl FakeHttpServer {
    /// Starts a server on a free port.
    pub async fn start(
        behaviour: impl Fn(&ReceivedRequest) -> Option<u16> + Send + Sync + 'static,
    ) -> Self {
        Self::start_at(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), behaviour).await
    }

    /// Starts a server on `address`, for example to replace one that was stopped.
    pub async fn start_at(
        address: SocketAddr,
        behaviour: impl Fn(&ReceivedRequest) -> Option<u16> + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let (behaviour_tx, behaviour_rx) = watch::channel(Arc::new(behaviour) as Behaviour);
        let (requests_tx, requests_rx) = mpsc::unbounded_channel();
        let address = listener.local_addr().unwrap();
        let listener_task =
            AbortOnDrop::spawn("test", accept_connections(listener, behaviour_rx, requests_tx));
        Self { address, behaviour_tx, requests_rx, listener_task }
    }

    /// Changes the behaviour, also for requests that wait already.
    pub fn set_behaviour(
        &self,
        behaviour: impl Fn(&ReceivedRequest) -> Option<u16> + Send + Sync + 'static,
    ) {
        self.behaviour_tx.send_replace(Arc::new(behaviour));
    }

    /// Stops the server: closes its port and all connections.
    pub async fn stop(mut self) {
        self.listener_task.abort_and_wait().await;
    }

    /// Waits for the next request.
    pub async fn next_request(&mut self) -> ReceivedRequest {
        let request = timeout(FAKE_REQUEST_TIMEOUT, self.requests_rx.recv()).await;
        request.expect("no request has arrived").expect("the server is dead")
    }

    /// All requests received since the last call.
    pub fn take_requests(&mut self) -> Vec<ReceivedRequest> {
        std::iter::from_fn(|| self.requests_rx.try_recv().ok()).collect()
    }
}

async fn accept_connections(
    listener: TcpListener,
    behaviour_rx: watch::Receiver<Behaviour>,
    requests_tx: mpsc::UnboundedSender<ReceivedRequest>,
) {
    // Dropped with the server, which closes the connections.
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.unwrap();
        let number = connections.len() + 1;
        connections.spawn(serve_connection(
            stream,
            number,
            behaviour_rx.clone(),
            requests_tx.clone(),
        ));
    }
}

async fn serve_connection(
    stream: TcpStream,
    connection: usize,
    behaviour_rx: watch::Receiver<Behaviour>,
    requests_tx: mpsc::UnboundedSender<ReceivedRequest>,
) {
    let service = service_fn(|request: Request<Incoming>| {
        let (mut behaviour_rx, requests_tx) = (behaviour_rx.clone(), requests_tx.clone());
        async move {
            let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
            let token = header.unwrap_or_default().trim_start_matches("Bearer ").to_owned();
            let received = ReceivedRequest { connection, uri: request.uri().to_string(), token };
            // The test may have dropped the server handle.
            let _ = requests_tx.send(received.clone());
            let behaviour = behaviour_rx.wait_for(|behaviour| behaviour(&received).is_some()).await;
            let status = behaviour.ok().and_then(|behaviour| behaviour(&received)).unwrap_or(500);
            let body = format!("{{\"kind\":\"Status\",\"code\":{status}}}");
            let response = Response::builder().status(status).body(Full::<Bytes>::from(body));
            Ok::<_, Infallible>(response.unwrap())
        }
    });
    // Clients close connections at any time.
    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

/// Returns a kubeconfig with the server `url` and the token `token`.
#[must_use]
pub fn kubeconfig(url: &str, token: &str) -> String {
    format!(
        "apiVersion: v1\n\
         kind: Config\n\
         clusters: [{{name: c, cluster: {{server: \"{url}\"}}}}]\n\
         users: [{{name: u, user: {{token: \"{token}\"}}}}]\n\
         contexts: [{{name: x, context: {{cluster: c, user: u}}}}]\n\
         current-context: x\n"
    )
}
