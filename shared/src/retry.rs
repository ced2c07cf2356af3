//! Delays between requests while the API server fails, and what it says about them (`Retry-After`).

use futures::future::BoxFuture;
use http_body_util::{BodyExt, Either, Full, Limited};
use hyper::body::{Body, Bytes};
use hyper::header::RETRY_AFTER;
use hyper::{HeaderMap, Request, Response};
use kube::core::Status;
use kube::core::response::StatusDetails;
use std::hash::{BuildHasher, RandomState};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;
use tower::{BoxError, Layer, Service};
use types::backoff::Backoff;

/// Delays at first: an API server that returns after a short outage is noticed at once.
const QUICK_BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(100), max: Duration::from_millis(800) };
/// How long an outage is short: about as long as an API server needs to restart.
const SHORT_OUTAGE: Duration = Duration::from_secs(20);
/// Delays afterwards, and from the start if the API server is overloaded, with full jitter: a thousand nodes must not
/// keep it from recovering.
const SLOW_BACKOFF: Backoff =
    Backoff { first: Duration::from_secs(1), max: Duration::from_secs(20) };
/// Longest `Retry-After` that is obeyed. API servers send one to a few seconds.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(120);
/// Longest error message of a response with `Retry-After`.
const MAX_ERROR_BODY_LEN: usize = 64 * 1024;

/// Failures in a row, from which the delay before the next request follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RequestBackoff {
    failing_since: Option<Instant>,
    quick_retries: u32,
    slow_retries: u32,
}

impl RequestBackoff {
    /// Creates the state before the first failure.
    #[must_use]
    pub const fn new() -> Self {
        Self { failing_since: None, quick_retries: 0, slow_retries: 0 }
    }

    /// Returns the delay after a failure. `error` is the response, if there is one.
    pub fn delay_after(&mut self, error: Option<&Status>) -> Duration {
        self.delay_at(Instant::now(), error, random())
    }

    fn delay_at(&mut self, now: Instant, error: Option<&Status>, random: u16) -> Duration {
        let since = *self.failing_since.get_or_insert(now);
        if !error.is_some_and(is_overloaded) && now.duration_since(since) < SHORT_OUTAGE {
            let delay = QUICK_BACKOFF.delay(self.quick_retries);
            self.quick_retries = self.quick_retries.saturating_add(1);
            return delay;
        }
        let delay = SLOW_BACKOFF.delay_with_full_jitter(self.slow_retries, random);
        self.slow_retries = self.slow_retries.saturating_add(1);
        error.and_then(retry_after).unwrap_or_default() + delay
    }
}

/// Returns a random number for [`Backoff::delay_with_full_jitter`].
#[must_use]
pub fn random() -> u16 {
    // The standard library seeds each of these from the random number generator of the system.
    let [a, b, ..] = RandomState::new().hash_one(()).to_le_bytes();
    u16::from_le_bytes([a, b])
}

/// Returns `true` if the API server asks for fewer requests.
#[must_use]
pub fn is_overloaded(error: &Status) -> bool {
    error.code == 429 || retry_after(error).is_some()
}

/// Returns how long the API server asks to wait before the next request.
#[must_use]
pub fn retry_after(error: &Status) -> Option<Duration> {
    let seconds = error.details.as_ref()?.retry_after_seconds;
    (seconds > 0).then(|| Duration::from_secs(seconds.into()).min(MAX_RETRY_AFTER))
}

/// Layer of the client that copies the header `Retry-After` into the [`Status`] of the error, where the API server does
/// not: errors of the client have no headers.
#[derive(Debug, Clone, Copy, Default)]
pub struct RetryAfterLayer;

impl<S> Layer<S> for RetryAfterLayer {
    type Service = RetryAfterService<S>;

    fn layer(&self, inner: S) -> Self::Service {
        RetryAfterService { inner }
    }
}

/// Service of [`RetryAfterLayer`].
#[derive(Debug, Clone)]
pub struct RetryAfterService<S> {
    inner: S,
}

impl<S, Q, B> Service<Request<Q>> for RetryAfterService<S>
where
    S: Service<Request<Q>, Response = Response<B>>,
    S::Future: Send + 'static,
    S::Error: Into<BoxError>,
    B: Body<Data = Bytes> + Send + 'static,
    B::Error: Into<BoxError>,
{
    type Response = Response<Either<Full<Bytes>, B>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Q>) -> Self::Future {
        let response = self.inner.call(request);
        Box::pin(async move {
            let response = response.await.map_err(Into::into)?;
            let is_error =
                response.status().is_client_error() || response.status().is_server_error();
            let Some(seconds) = retry_after_header(response.headers()).filter(|_| is_error) else {
                return Ok(response.map(Either::Right));
            };
            let (parts, body) = response.into_parts();
            let text = Limited::new(body, MAX_ERROR_BODY_LEN).collect().await?.to_bytes();
            let status = with_retry_after(&text, parts.status.as_u16(), seconds);
            let body = Full::from(serde_json::to_vec(&status)?);
            Ok(Response::from_parts(parts, Either::Left(body)))
        })
    }
}

/// Returns the header in seconds. API servers never send a date.
fn retry_after_header(headers: &HeaderMap) -> Option<u32> {
    headers.get(RETRY_AFTER)?.to_str().ok()?.trim().parse().ok()
}

/// Returns the error in `body`, which may be plain text, with `retryAfterSeconds`.
fn with_retry_after(body: &[u8], code: u16, seconds: u32) -> Status {
    let mut status: Status = serde_json::from_slice(body).unwrap_or_else(|_| {
        let text = String::from_utf8_lossy(body);
        Status::failure(text.trim(), "").with_code(code)
    });
    let no_details = || StatusDetails {
        name: String::new(),
        group: String::new(),
        kind: String::new(),
        uid: String::new(),
        causes: Vec::new(),
        retry_after_seconds: 0,
    };
    status.details.get_or_insert_with(no_details).retry_after_seconds = seconds;
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn error(code: u16) -> Status {
        Status::failure("refused", "").with_code(code)
    }

    /// Delays in milliseconds of an API server that always fails with `status`.
    fn delays(status: Option<&Status>, random: u16, length: Duration) -> Vec<u128> {
        let mut backoff = RequestBackoff::default();
        let start = Instant::now();
        let (mut at, mut delays) = (start, Vec::new());
        while at.duration_since(start) < length {
            let delay = backoff.delay_at(at, status, random);
            delays.push(delay.as_millis());
            at += delay.max(Duration::from_millis(1));
        }
        delays
    }

    #[test]
    fn retries_are_frequent_at_first_and_rare_later() {
        for status in [None, Some(&error(500)), Some(&error(503))] {
            let delays = delays(status, u16::MAX, Duration::from_mins(5));
            assert_eq!(delays[..5], [100, 200, 400, 800, 800]);
            let quick = delays.iter().take_while(|delay| **delay <= 800).count();
            assert!((25..30).contains(&quick), "{quick} quick retries");
            assert_eq!(delays[quick..quick + 6], [999, 1999, 3999, 7999, 15_999, 19_999]);
            assert_eq!(delays.last(), Some(&19_999));
        }
    }

    #[test]
    fn overloaded_server_gets_backoff_from_first_retry() {
        let delays = delays(Some(&error(429)), u16::MAX, Duration::from_mins(2));
        assert_eq!(delays[..6], [999, 1999, 3999, 7999, 15_999, 19_999]);
    }

    #[test]
    fn retry_waits_for_retry_after() {
        let text = b"Too many requests, please try again later.\n";
        let status = with_retry_after(text, 429, 7);
        assert_eq!(status.message, "Too many requests, please try again later.");
        assert!(
            delays(Some(&status), 0, Duration::from_mins(5)).iter().all(|delay| *delay == 7000)
        );
        let long = with_retry_after(text, 503, u32::MAX);
        assert_eq!(retry_after(&long), Some(MAX_RETRY_AFTER));
    }

    #[test]
    fn server_error_is_preserved() {
        let body = json!({
            "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": 503,
            "reason": "ServiceUnavailable", "message": "starting", "details": {"kind": "nodes"},
        });
        let status = with_retry_after(body.to_string().as_bytes(), 503, 5);
        assert_eq!((status.message.as_str(), status.code), ("starting", 503));
        assert_eq!(status.reason, "ServiceUnavailable");
        assert_eq!(
            status.details.map(|details| (details.kind, details.retry_after_seconds)),
            Some(("nodes".to_owned(), 5))
        );
        for odd in [&b"[1]"[..], b"\xff", b"", b"null", b"{}"] {
            assert_eq!(retry_after(&with_retry_after(odd, 429, 1)), Some(Duration::from_secs(1)));
        }
    }
}
