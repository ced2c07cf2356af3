//! Requests to the API server, and through it to pods. Each has a limit of time and size.
#![expect(clippy::missing_errors_doc, reason = "RequestError explains the errors of all requests")]

use http_body_util::{BodyExt, Limited};
use hyper::StatusCode;
use hyper::body::Bytes;
use k8s_openapi::api::core::v1;
use kube::api::{DeleteParams, GetParams, ListParams, Patch, PatchParams, PostParams};
use kube::client::Body;
use kube::{Client, Resource};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use shared::kube_client::metrics::ApiRequestMetrics;
use shared::kube_client::{ConnectError, KubeClientOptions, connect, explain};
use std::time::Duration;
use types::kubernetes::ObjectKey;

/// Time limit for a whole answer of the API server, which may be a list of some ten megabytes.
const API_TIMEOUT: Duration = Duration::from_secs(30);
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
const FIELD_MANAGER: &str = "kubectl-vip";
const MAX_LIST_LEN: usize = 1 << 30;
/// A node that knows 10,000 Services answers with a tenth of this.
const MAX_NODE_ANSWER_LEN: usize = 64 << 20;

type BuiltRequest = Result<hyper::Request<Vec<u8>>, kube::core::request::Error>;

/// The objects of one kind, in a namespace or in all.
pub type Objects = kube::core::Request;

/// Returns the objects of kind `K` in all namespaces.
#[must_use]
pub fn all_objects<K: Resource<DynamicType = ()>>() -> Objects {
    Objects::new(K::url_path(&(), None))
}

/// Returns the objects of kind `K` in `namespace`.
#[must_use]
pub fn objects_in<K: Resource<DynamicType = ()>>(namespace: &str) -> Objects {
    Objects::new(K::url_path(&(), Some(namespace)))
}

/// Why a request has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    /// The message of the API server names the right that is missing.
    #[error("{0}")]
    Forbidden(String),
    /// The object or its resource does not exist.
    #[error("{0}")]
    NotFound(String),
    /// Any other refusal: the request has had no effect.
    #[error("{0}")]
    Refused(String),
    /// The request may have had an effect.
    #[error("{0}")]
    Failed(String),
}

/// A connection to the cluster of the kubeconfig.
pub struct Api {
    /// The client, for requests with limits of their own.
    pub client: Client,
    /// Time limit for an answer of the API server.
    pub timeout: Duration,
    node_timeout: Duration,
}

#[derive(Deserialize)]
struct List<T> {
    items: Option<Vec<T>>,
}

impl Api {
    /// Loads the credentials. Nothing is sent yet.
    pub async fn connect(
        kubeconfigs: &KubeClientOptions,
        timeout: Option<Duration>,
    ) -> Result<Self, ConnectError> {
        Ok(Self {
            client: connect(kubeconfigs, &ApiRequestMetrics::default()).await?.client,
            timeout: timeout.unwrap_or(API_TIMEOUT),
            node_timeout: timeout.unwrap_or(NODE_TIMEOUT),
        })
    }

    /// Reads one object.
    pub async fn get<T: Parsed>(&self, objects: Objects, name: &str) -> Result<T, RequestError> {
        // Some names are from the settings of pods, and kube puts them into the URL as they are.
        if name.contains(['/', '?', '%'])
            || objects.url_path.contains(['?', '%'])
            || objects.url_path.contains("..")
        {
            return Err(RequestError::NotFound(format!(
                "{name:?} or its namespace is not a valid name"
            )));
        }
        self.request(objects.get(name, &GetParams::default())).await
    }

    /// Lists the objects that match the label `selector`. They come from the cache of the API server and
    /// in one piece: pages would come one after the other, and before Kubernetes 1.33 each from etcd.
    pub async fn list<T: Parsed>(
        &self,
        objects: Objects,
        selector: &str,
    ) -> Result<Vec<T>, RequestError> {
        let list: List<T> =
            self.request(objects.list(&ListParams::default().labels(selector).match_any())).await?;
        Ok(list.items.unwrap_or_default())
    }

    /// The same, but never older than the last write, for a command that changes the cluster.
    pub async fn list_current<T: Parsed>(
        &self,
        objects: Objects,
        selector: &str,
    ) -> Result<Vec<T>, RequestError> {
        let list: List<T> =
            self.request(objects.list(&ListParams::default().labels(selector))).await?;
        Ok(list.items.unwrap_or_default())
    }

    /// Lists all objects without their content.
    pub async fn list_metadata<T: Parsed>(&self, objects: Objects) -> Result<Vec<T>, RequestError> {
        let list: List<T> =
            self.request(objects.list_metadata(&ListParams::default().match_any())).await?;
        Ok(list.items.unwrap_or_default())
    }

    /// Creates `object`.
    pub async fn create(&self, objects: Objects, object: &Value) -> Result<Value, RequestError> {
        self.request(objects.create(&PostParams::default(), object.to_string().into_bytes())).await
    }

    /// Sends a merge patch.
    pub async fn patch(
        &self,
        objects: Objects,
        name: &str,
        patch: &Value,
    ) -> Result<Value, RequestError> {
        self.request(objects.patch(name, &PatchParams::apply(FIELD_MANAGER), &Patch::Merge(patch)))
            .await
    }

    /// Sends a merge patch for the status.
    pub async fn patch_status(
        &self,
        objects: Objects,
        name: &str,
        patch: &Value,
    ) -> Result<Value, RequestError> {
        self.request(objects.patch_subresource(
            "status",
            name,
            &PatchParams::apply(FIELD_MANAGER),
            &Patch::Merge(patch),
        ))
        .await
    }

    /// Deletes one object.
    pub async fn delete(&self, objects: Objects, name: &str) -> Result<Value, RequestError> {
        self.request(objects.delete(name, &DeleteParams::default())).await
    }

    /// Asks the HTTP server of `pod` for a `page` of JSON.
    pub async fn ask_pod<T: Parsed>(
        &self,
        pod: &ObjectKey,
        port: u16,
        page: &str,
    ) -> Result<T, RequestError> {
        match self.ask_pod_for_text(pod, port, page).await? {
            Ok(body) => parse(body).await,
            Err(reason) => Err(RequestError::Failed(reason)),
        }
    }

    /// The same for any page. The inner error is the pod's own answer, such as why it is not ready.
    pub async fn ask_pod_for_text(
        &self,
        pod: &ObjectKey,
        port: u16,
        page: &str,
    ) -> Result<Result<Bytes, String>, RequestError> {
        let request = objects_in::<v1::Pod>(&pod.namespace)
            .get_subresource(&format!("proxy/{page}"), &format!("{}:{port}", pod.name));
        let (status, body) = self.send(request, self.node_timeout, MAX_NODE_ANSWER_LEN).await?;
        if status.is_success() {
            return Ok(Ok(body));
        }
        // The API server's own errors are JSON.
        if status == StatusCode::SERVICE_UNAVAILABLE && !body.starts_with(b"{") {
            return Ok(Err(String::from_utf8_lossy(&body).trim().to_owned()));
        }
        Err(error_of(status, &body))
    }

    async fn request<T: Parsed>(&self, request: BuiltRequest) -> Result<T, RequestError> {
        let (status, body) = self.send(request, self.timeout, MAX_LIST_LEN).await?;
        if !status.is_success() {
            return Err(error_of(status, &body));
        }
        parse(body).await
    }

    async fn send(
        &self,
        request: BuiltRequest,
        time_limit: Duration,
        max_len: usize,
    ) -> Result<(StatusCode, Bytes), RequestError> {
        let exchange = async {
            let request = request.map_err(|error| error.to_string())?.map(Body::from);
            let response = self.client.send(request).await.map_err(|error| explain(&error))?;
            let status = response.status();
            let body = Limited::new(response.into_body(), max_len).collect().await;
            Ok((status, body.map_err(|error| explain(&*error))?.to_bytes()))
        };
        let answer = tokio::time::timeout(time_limit, exchange).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("no response within {time_limit:?}")));
        answer.map_err(RequestError::Failed)
    }
}

/// What an answer can be parsed into.
pub trait Parsed: DeserializeOwned + Send + 'static {}

impl<T: DeserializeOwned + Send + 'static> Parsed for T {}

/// Parses on another thread, so that large lists are parsed side by side, and no time limit of
/// another request passes meanwhile.
async fn parse<T: Parsed>(body: Bytes) -> Result<T, RequestError> {
    let parsed = tokio::task::spawn_blocking(move || serde_json::from_slice(&body)).await;
    let parsed = parsed.map_err(|error| RequestError::Failed(error.to_string()))?;
    parsed.map_err(|error| RequestError::Failed(format!("unexpected answer: {error}")))
}

fn error_of(status: StatusCode, body: &[u8]) -> RequestError {
    let object: Value = serde_json::from_slice(body).unwrap_or_default();
    let message = object.get("message").and_then(Value::as_str);
    let message = message.map_or_else(|| status.to_string(), str::to_owned);
    match status {
        StatusCode::FORBIDDEN => RequestError::Forbidden(message),
        StatusCode::NOT_FOUND => RequestError::NotFound(message),
        _ if status.is_client_error() => RequestError::Refused(message),
        _ => RequestError::Failed(message),
    }
}
