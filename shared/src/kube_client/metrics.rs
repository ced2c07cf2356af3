//! Metrics of requests to the API server, by verb and status code.

use futures::future::BoxFuture;
use hyper::{Method, Request, Response, StatusCode, Uri};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use std::task::{Context, Poll};
use tower::{Layer, Service};

/// Verbs counted separately, named as in Kubernetes authorization.
const VERBS: [&str; 7] = ["get", "list", "watch", "create", "update", "patch", "delete"];
/// Value of the label `code` when there is no response.
const NO_RESPONSE: &str = "error";

/// Request counter, as a layer of the client. A watch is counted when it starts.
#[derive(Debug, Clone, Default)]
pub struct ApiRequestMetrics {
    requests: Family<RequestLabels, Counter>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    verb: &'static str,
    code: String,
}

impl ApiRequestMetrics {
    /// Creates the counter and registers it without a prefix.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        // Create the series at zero, so that the first failure shows as an increase.
        for verb in VERBS {
            let labels = RequestLabels { verb, code: NO_RESPONSE.to_owned() };
            drop(metrics.requests.get_or_create(&labels));
        }
        registry.register(
            "api_requests",
            "Requests to the API server, by verb and status code; code is error if there was no response",
            metrics.requests.clone(),
        );
        metrics
    }

    fn count(&self, verb: &'static str, code: String) {
        self.requests.get_or_create(&RequestLabels { verb, code }).inc();
    }
}

impl<S> Layer<S> for ApiRequestMetrics {
    type Service = CountedService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        CountedService { inner, requests: self.clone() }
    }
}

/// Service that counts its requests.
#[derive(Debug, Clone)]
pub struct CountedService<S> {
    inner: S,
    requests: ApiRequestMetrics,
}

impl<S, B, R> Service<Request<B>> for CountedService<S>
where
    S: Service<Request<B>, Response = Response<R>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let verb = verb(request.method(), request.uri());
        let mut in_flight = InFlightRequest { requests: self.requests.clone(), verb, code: None };
        let response = self.inner.call(request);
        Box::pin(async move {
            let response = response.await?;
            in_flight.set_status(response.status());
            Ok(response)
        })
    }
}

/// Request in progress. Counted on drop, so that cancelled requests are included.
struct InFlightRequest {
    requests: ApiRequestMetrics,
    verb: &'static str,
    code: Option<String>,
}

impl InFlightRequest {
    fn set_status(&mut self, status: StatusCode) {
        self.code = Some(status.as_str().to_owned());
    }
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        let code = self.code.take().unwrap_or_else(|| NO_RESPONSE.to_owned());
        self.requests.count(self.verb, code);
    }
}

/// Returns one of [`VERBS`], or `other`.
fn verb(method: &Method, uri: &Uri) -> &'static str {
    match *method {
        Method::GET if is_watch(uri) => "watch",
        Method::GET if is_single_object(uri.path()) => "get",
        Method::GET => "list",
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE => "delete",
        _ => "other",
    }
}

fn is_watch(uri: &Uri) -> bool {
    uri.query().is_some_and(|query| {
        query.split('&').any(|parameter| parameter == "watch=true" || parameter == "watch=1")
    })
}

/// Whether `path` names a single object: `/api/v1/nodes/n1`,
/// `/apis/GROUP/VERSION/namespaces/NAMESPACE/KIND/NAME`.
fn is_single_object(path: &str) -> bool {
    let mut parts = path.split('/').filter(|part| !part.is_empty());
    let group_segments = match parts.next() {
        Some("api") => 1,
        Some("apis") => 2,
        _ => return true,
    };
    let resource_segments: Vec<_> = parts.skip(group_segments).collect();
    !matches!(resource_segments.as_slice(), ["namespaces", _, _] | [_] | [])
}

#[cfg(test)]
mod tests;
