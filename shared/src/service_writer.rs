//! Writes Services. Every write checks leadership right before it is sent and carries the resourceVersion on
//! which the decision was based, so that the API server rejects decisions about an outdated Service.

use crate::clock::Clock;
use crate::kube_client::{REQUEST_TIMEOUT, explain};
use crate::leader_election::Leadership;
use crate::retry::{RequestBackoff, is_overloaded};
use kube::Client;
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use types::kubernetes::{ResourceVersion, ServiceKey};

/// Part of a Service to write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServicePart {
    /// Metadata and spec.
    Object,
    /// The status subresource.
    Status,
}

impl ServicePart {
    const fn suffix(self) -> &'static str {
        match self {
            Self::Object => "",
            Self::Status => "/status",
        }
    }
}

/// Result of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteResult {
    /// Accepted by the API server.
    Written,
    /// The Service has changed since the decision; the watch will deliver the new version.
    Conflict,
    /// The Service does not exist any more.
    NotFound,
    /// This process is not the leader; nothing was sent.
    NotLeader,
    /// Rejected by validation, admission or RBAC, with the message.
    Rejected(String),
    /// The API server could not call an admission webhook, with the message. The write has not taken effect.
    WebhookFailed(String),
    /// No response within the time limit. The write may have taken effect.
    TimedOut,
    /// A broken connection, or an error that may be temporary, with the message. The write may have taken effect.
    Failed(String),
}

/// Writes Services while this process is the leader.
pub struct ServiceWriter {
    client: Client,
    clock: Clock,
    leadership_rx: watch::Receiver<Leadership>,
    /// Set when the role allows `update` but not `patch`, as the roles of kube-vip do.
    use_update: AtomicBool,
    /// Set when the role allowed `patch` on a Service, or on its status.
    can_patch_object: AtomicBool,
    can_patch_status: AtomicBool,
    overload: Mutex<Overload>,
}

/// What an overloaded API server has asked for.
#[derive(Debug, Default)]
struct Overload {
    paused_until: Option<Instant>,
    backoff: RequestBackoff,
}

impl ServiceWriter {
    /// Creates a writer that checks `leadership_rx` before each request.
    #[must_use]
    pub const fn new(
        client: Client,
        clock: Clock,
        leadership_rx: watch::Receiver<Leadership>,
    ) -> Self {
        Self {
            client,
            clock,
            leadership_rx,
            use_update: AtomicBool::new(false),
            can_patch_object: AtomicBool::new(false),
            can_patch_status: AtomicBool::new(false),
            overload: Mutex::new(Overload { paused_until: None, backoff: RequestBackoff::new() }),
        }
    }

    /// Creates a writer that needs no leadership, for values that every writer computes alike.
    #[must_use]
    pub fn without_leadership(client: Client, clock: Clock) -> Self {
        let (_, leadership_rx) = watch::channel(Leadership::permanent());
        Self::new(client, clock, leadership_rx)
    }

    /// Applies the JSON merge patch `change` (RFC 7396) to `part` of the Service if it still has `version`. If
    /// the role does not allow `patch`, reads the object, merges locally, and updates it with all fields
    /// preserved.
    pub async fn patch(
        &self,
        key: &ServiceKey,
        version: &ResourceVersion,
        part: ServicePart,
        mut change: Value,
    ) -> WriteResult {
        apply_merge_patch(&mut change, &json!({"metadata": {"resourceVersion": version.0}}));
        // As text, a patch with thousands of ports needs a twentieth of the memory while it waits for the response.
        let text = change.to_string();
        drop(change);
        let write = self.patch_or_update(key, version, part, &text);
        match tokio::time::timeout(self.time_limit(), write).await {
            Ok(Ok(result)) => {
                if result == WriteResult::Written {
                    *self.overload.lock().unwrap_or_else(PoisonError::into_inner) =
                        Overload::default();
                }
                result
            }
            Ok(Err(error)) => {
                self.pause_if_overloaded(&error);
                result_from_error(error)
            }
            Err(_) => WriteResult::TimedOut,
        }
    }

    pub(crate) const fn clock(&self) -> Clock {
        self.clock
    }

    /// Returns the time until which an overloaded API server should get no writes.
    #[must_use]
    pub fn paused_until(&self) -> Option<Instant> {
        self.overload.lock().unwrap_or_else(PoisonError::into_inner).paused_until
    }

    fn pause_if_overloaded(&self, error: &kube::Error) {
        let kube::Error::Api(status) = error else { return };
        let mut overload = self.overload.lock().unwrap_or_else(PoisonError::into_inner);
        // Several concurrent requests may fail for the same overload. Only the first one starts a pause.
        let is_paused = overload.paused_until.is_some_and(|until| Instant::now() < until);
        if is_overloaded(status) && !is_webhook_denial(error) && !is_paused {
            overload.paused_until =
                Some(Instant::now() + overload.backoff.delay_after(Some(status)));
        }
    }

    /// Time limit for a write. Not longer than the remaining leadership, so that the API server processes it
    /// before another process can lead.
    fn time_limit(&self) -> Duration {
        let remaining = self.leadership_rx.borrow().remaining(self.clock.now());
        remaining.min(REQUEST_TIMEOUT)
    }

    async fn patch_or_update(
        &self,
        key: &ServiceKey,
        version: &ResourceVersion,
        part: ServicePart,
        change: &str,
    ) -> Result<WriteResult, kube::Error> {
        if self.use_update.load(Ordering::Relaxed) {
            match self.read_and_update(key, version, part, change).await {
                // The role may have been replaced by ours, which allows only `patch`.
                Err(kube::Error::Api(status)) if status.code == 403 => {
                    self.use_update.store(false, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        let can_patch = match part {
            ServicePart::Object => &self.can_patch_object,
            ServicePart::Status => &self.can_patch_status,
        };
        let patch_error = match self.send("PATCH", key, part, change.into()).await {
            // A role that allowed `patch` before still does: an admission rule rejects this object, or an API server
            // that has just started does not know the roles yet.
            Err(kube::Error::Api(status))
                if status.code == 403 && !can_patch.load(Ordering::Relaxed) =>
            {
                kube::Error::Api(status)
            }
            result => {
                can_patch.fetch_or(matches!(result, Ok(WriteResult::Written)), Ordering::Relaxed);
                return result;
            }
        };
        // Either the role does not allow `patch`, or one of the above: `update` tells which.
        match self.read_and_update(key, version, part, change).await {
            Ok(WriteResult::Written) => {
                self.use_update.store(true, Ordering::Relaxed);
                tracing::info!("role does not allow patch on services, using update instead");
                Ok(WriteResult::Written)
            }
            Err(kube::Error::Api(status)) if status.code == 403 => Err(patch_error),
            result => result,
        }
    }

    async fn read_and_update(
        &self,
        key: &ServiceKey,
        version: &ResourceVersion,
        part: ServicePart,
        change: &str,
    ) -> Result<WriteResult, kube::Error> {
        let request = build_request("GET", &service_path(key, ServicePart::Object), Vec::new())?;
        if !self.leads() {
            return Ok(WriteResult::NotLeader);
        }
        let mut object: Value = self.client.request(request).await?;
        if object.pointer("/metadata/resourceVersion").and_then(Value::as_str) != Some(&version.0) {
            return Ok(WriteResult::Conflict);
        }
        apply_merge_patch(
            &mut object,
            &serde_json::from_str(change).map_err(kube::Error::SerdeError)?,
        );
        let body = object.to_string().into_bytes();
        drop(object);
        self.send("PUT", key, part, body).await
    }

    async fn send(
        &self,
        method: &str,
        key: &ServiceKey,
        part: ServicePart,
        body: Vec<u8>,
    ) -> Result<WriteResult, kube::Error> {
        let request = build_request(method, &service_path(key, part), body)?;
        if !self.leads() {
            return Ok(WriteResult::NotLeader);
        }
        // The watch delivers the new version. The response is read only so that the connection can be used again.
        let response = self.client.request_stream(request).await?;
        let read = futures::io::copy_buf(response, &mut futures::io::sink()).await;
        read.map_err(kube::Error::ReadEvents)?;
        Ok(WriteResult::Written)
    }

    fn leads(&self) -> bool {
        self.leadership_rx.borrow().leads(self.clock.now())
    }
}

fn service_path(key: &ServiceKey, part: ServicePart) -> String {
    format!("/api/v1/namespaces/{}/services/{}{}", key.namespace, key.name, part.suffix())
}

fn build_request(
    method: &str,
    service_path: &str,
    body: Vec<u8>,
) -> Result<hyper::Request<Vec<u8>>, kube::Error> {
    let content_type =
        if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    let builder = hyper::Request::builder()
        .method(method)
        .uri(service_path)
        .header("content-type", content_type);
    builder.body(body).map_err(kube::Error::HttpError)
}

fn result_from_error(error: kube::Error) -> WriteResult {
    if is_webhook_denial(&error) {
        return WriteResult::Rejected(explain(&error));
    }
    if is_webhook_failure(&error) {
        return WriteResult::WebhookFailed(explain(&error));
    }
    match error {
        kube::Error::Api(status) if status.code == 409 => WriteResult::Conflict,
        kube::Error::Api(status) if status.code == 404 => WriteResult::NotFound,
        error @ kube::Error::Api(_) if is_final_rejection(&error) => {
            WriteResult::Rejected(explain(&error))
        }
        error => WriteResult::Failed(explain(&error)),
    }
}

/// Whether an admission webhook has denied the request. A webhook chooses the status code itself, so the code says nothing
/// about the API server or about other Services.
fn is_webhook_denial(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    status.message.starts_with("admission webhook ")
        && status.message.contains("denied the request")
}

/// Whether the API server could not call an admission webhook. Only the message tells this from other internal errors.
fn is_webhook_failure(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    status.code == 500 && status.message.contains("failed calling webhook")
}

/// Whether the API server has rejected the request for good: 400, 403, 422.
fn is_final_rejection(error: &kube::Error) -> bool {
    matches!(error, kube::Error::Api(status) if matches!(status.code, 400 | 403 | 422))
}

/// JSON merge patch (RFC 7396 section 2): objects are merged, `null` removes, other values replace.
fn apply_merge_patch(target: &mut Value, change: &Value) {
    let Value::Object(change) = change else {
        *target = change.clone();
        return;
    };
    if !target.is_object() {
        *target = json!({});
    }
    let Value::Object(target) = target else { return };
    for (name, value) in change {
        if value.is_null() {
            target.remove(name);
        } else {
            apply_merge_patch(target.entry(name.clone()).or_insert(Value::Null), value);
        }
    }
}

#[cfg(test)]
mod tests;
