//! Reads the current metadata of one object, without relying on a watch.

use crate::kube_client::{REQUEST_TIMEOUT, explain};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Api;
use kube::api::ListParams;
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use tokio::time::timeout;

/// Returns the metadata of the object `name`; `None` if it does not exist or cannot be read.
pub async fn read_metadata<K>(api: &Api<K>, name: &str) -> Option<ObjectMeta>
where
    K: Clone + DeserializeOwned + Debug,
{
    // The roles allow `list`, but not `get`.
    let selector = ListParams::default().fields(&format!("metadata.name={name}"));
    let error = match timeout(REQUEST_TIMEOUT, api.list_metadata(&selector)).await {
        Ok(Ok(list)) => return list.items.into_iter().next().map(|object| object.metadata),
        Ok(Err(error)) => explain(&error),
        Err(_) => "request timed out".to_owned(),
    };
    tracing::debug!(object = name, %error, "failed to read metadata");
    None
}
