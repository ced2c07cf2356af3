//! HTTP client for the APIs of clouds: sends a [`Request`] once, with its secrets, and returns the [`Reply`].
//!
//! It never repeats a request. After an ambiguous failure only the caller can find out whether the API has executed it.

pub mod secrets;

use crate::cloud_client::secrets::Secrets;
use crate::resolver::SystemResolver;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use reqwest::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue};
use reqwest::redirect::{Action, Attempt, Policy};
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use types::cloud_request::{HeaderPart, Method, Reply, Request, Response};

/// Limit of the bytes of a response. Parsed, it takes about ten times as much memory.
const MAX_BODY_SIZE: usize = 4 << 20;
/// Limit of the redirects of one request.
const MAX_REDIRECTS: usize = 3;
/// Time limit of a connection attempt, with the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for which an unused connection is kept. NAT gateways forget idle connections without notice.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Counter of requests to the API of a cloud.
#[derive(Debug, Clone, Default)]
pub struct CloudRequestMetrics {
    requests: Family<RequestLabels, Counter>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    request: String,
    code: String,
}

impl CloudRequestMetrics {
    /// Creates the counter and registers it without a prefix.
    #[must_use]
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        registry.register(
            "cloud_requests",
            "Requests to the API of a cloud, by name and status code; code is error if there was no response",
            metrics.requests.clone(),
        );
        metrics
    }
}

/// The client; clones share their connections.
#[derive(Debug, Clone)]
pub struct CloudClient {
    client: reqwest::Client,
    secrets: Arc<Secrets>,
    metrics: CloudRequestMetrics,
    logged_deprecation: Arc<AtomicBool>,
}

impl CloudClient {
    /// Creates a client that trusts the certificate authorities of the system, or those in `SSL_CERT_FILE`.
    ///
    /// # Errors
    /// No certificate authority can be loaded.
    pub fn new(secrets: Secrets, metrics: CloudRequestMetrics) -> Result<Self, String> {
        crate::tls::install_provider();
        // The servers of unit tests are on loopback, whatever proxy the environment names.
        let builder = if cfg!(test) {
            reqwest::Client::builder().no_proxy()
        } else {
            reqwest::Client::builder()
        };
        let client = builder
            .user_agent(concat!("kube-vip/", env!("CARGO_PKG_VERSION")))
            .redirect(Policy::custom(follow_within_origin))
            .dns_resolver(SystemResolver)
            .referer(false)
            .retry(reqwest::retry::never())
            .connect_timeout(CONNECT_TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .build()
            .map_err(|error| {
                format!("cannot create the client of the cloud API: {}", root_cause(&error))
            })?;
        Ok(Self { client, secrets: Arc::new(secrets), metrics, logged_deprecation: Arc::default() })
    }

    /// Sends `request`. The reply contains none of the secrets of the request.
    pub async fn send(&self, request: &Request) -> Reply {
        let reply = match self.build(request) {
            Ok((built, secrets)) => self.exchange(built, request, &secrets).await,
            Err(reason) => Reply::NotSent(reason),
        };
        let code = match &reply {
            Reply::Response(response) => response.status.to_string(),
            Reply::NotSent(_) | Reply::Lost(_) => "error".to_owned(),
        };
        self.metrics
            .requests
            .get_or_create(&RequestLabels { request: request.name.clone(), code })
            .inc();
        reply
    }

    /// Returns the HTTP request, and the secrets in its headers.
    fn build(&self, request: &Request) -> Result<(reqwest::Request, Vec<String>), String> {
        let method = request.method.name().parse().map_err(|error| format!("{error}"))?;
        let url = request.url.parse().map_err(|error| format!("invalid URL: {error}"))?;
        let mut built = reqwest::Request::new(method, url);
        *built.timeout_mut() = Some(request.timeout);
        let json = HeaderValue::from_static("application/json");
        if let Some(body) = &request.body {
            *built.body_mut() = Some(body.clone().into());
            built.headers_mut().insert(CONTENT_TYPE, json.clone());
        } else if matches!(request.method, Method::Post | Method::Put | Method::Patch) {
            // RFC 9110 section 8.6; some servers answer 411 without it.
            built.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
        }
        built.headers_mut().insert(ACCEPT, json);
        let mut secrets = Vec::new();
        for (name, parts) in &request.headers {
            let mut text = String::new();
            for part in parts {
                match part {
                    HeaderPart::Text(literal) => text.push_str(literal),
                    HeaderPart::Secret(name) => {
                        let secret = self.secrets.read(name)?;
                        text.push_str(&secret);
                        secrets.push(secret);
                    }
                }
            }
            let invalid = || format!("the header {name} has a character that HTTP does not allow");
            let mut value = HeaderValue::from_str(&text).map_err(|_| invalid())?;
            value.set_sensitive(true);
            built
                .headers_mut()
                .insert(HeaderName::from_bytes(name.as_bytes()).map_err(|_| invalid())?, value);
        }
        Ok((built, secrets))
    }

    async fn exchange(
        &self,
        built: reqwest::Request,
        request: &Request,
        secrets: &[String],
    ) -> Reply {
        let host = built.url().authority().to_owned();
        let lost = |error: reqwest::Error| {
            Reply::Lost(if error.is_timeout() {
                format!("no response from {host} within {:?}", request.timeout)
            } else {
                format!("no complete response from {host}: {}", root_cause(&error))
            })
        };
        let mut response = match self.client.execute(built).await {
            Ok(response) => response,
            Err(error) if error.is_connect() => {
                return Reply::NotSent(format!("cannot connect to {host}: {}", root_cause(&error)));
            }
            Err(error) => return lost(error),
        };
        let status = response.status().as_u16();
        self.log_headers(request, status, response.headers());
        let retry_after = retry_after(response.headers(), SystemTime::now());
        let mut body = Vec::new();
        loop {
            match response.chunk().await {
                Ok(Some(chunk)) if body.len() + chunk.len() > MAX_BODY_SIZE => {
                    return Reply::Lost(format!("the response of {host} is larger than 4 MiB"));
                }
                Ok(Some(chunk)) => body.extend_from_slice(&chunk),
                Ok(None) => break,
                Err(error) => return lost(error),
            }
        }
        let mut body = String::from_utf8_lossy(&body).into_owned();
        if status >= 300 {
            // Error texts go into logs and Events, and some APIs quote a key that they reject.
            // Normalize JSON escapes, so that an escaped key is found, too.
            body = serde_json::from_str(&body)
                .map_or(body, |json: serde_json::Value| json.to_string());
            body = secrets.iter().fold(body, |body, secret| body.replace(secret, "(hidden)"));
        }
        Reply::Response(Response { status, body, retry_after })
    }

    fn log_headers(&self, request: &Request, status: u16, headers: &HeaderMap) {
        let (name, request_id) = (&request.name, header(headers, "x-request-id"));
        if status >= 500 {
            // The support of a cloud asks for this ID.
            tracing::info!(request = name, status, request_id, "cloud API reports a server error");
        } else {
            tracing::debug!(
                request = name,
                url = request.url,
                status,
                request_id,
                "cloud API responded"
            );
        }
        let (deprecation, sunset) = (header(headers, "deprecation"), header(headers, "sunset"));
        if deprecation.or(sunset).is_some()
            && !self.logged_deprecation.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                request = name,
                deprecation,
                sunset,
                "cloud API marks this request as deprecated"
            );
        }
    }
}

/// Follows a redirect only to the same scheme, host and port, because it is sent with the secrets again.
fn follow_within_origin(attempt: Attempt<'_>) -> Action {
    let is_same =
        attempt.previous().first().is_some_and(|first| first.origin() == attempt.url().origin());
    if !is_same {
        attempt.stop()
    } else if attempt.previous().len() > MAX_REDIRECTS {
        attempt.error("too many redirects")
    } else {
        attempt.follow()
    }
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// Returns the pause that `Retry-After` (seconds or a date) asks for, otherwise `X-RateLimit-Reset` (Unix time).
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    // Times in the headers are by the server's clock, which may differ from that of this host.
    let now = header(headers, "date")
        .and_then(|date| httpdate::parse_http_date(date).ok())
        .unwrap_or(now);
    let until = |time: SystemTime| time.duration_since(now).unwrap_or_default();
    let seconds = |text: &str| text.parse().ok().map(Duration::from_secs);
    let asked = header(headers, "retry-after")
        .and_then(|text| seconds(text).or_else(|| httpdate::parse_http_date(text).ok().map(until)));
    let reset =
        || UNIX_EPOCH.checked_add(seconds(header(headers, "x-ratelimit-reset")?)?).map(until);
    asked.or_else(reset)
}

/// Returns the innermost error; the outer ones only name layers of the client.
fn root_cause(error: &(dyn Error + 'static)) -> String {
    std::iter::successors(Some(error), |error| (*error).source())
        .last()
        .unwrap_or(error)
        .to_string()
}

#[cfg(test)]
mod tests;
