//! Watches one ConfigMap.

use crate::kube_client::REQUEST_TIMEOUT;
use crate::watch::{ObjectList, WatchUpdate, watch_objects};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::ListParams;
use kube::runtime::watcher;
use kube::{Api, Client};
use std::collections::BTreeMap;
use tokio::sync::mpsc;
use tokio::time::timeout;
use types::kubernetes::ObjectKey;

/// What is known of the ConfigMap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigMapUpdate {
    /// Its `data`; `None`: it does not exist.
    Data(Option<BTreeMap<String, String>>),
    /// RBAC denies the list. Sent for each attempt.
    Forbidden,
}

/// Reads the ConfigMap `key` once, with the rights of a watch, and logs nothing. `None`: the request has failed otherwise.
pub async fn read_config_map(client: Client, key: &ObjectKey) -> Option<ConfigMapUpdate> {
    let api: Api<ConfigMap> = Api::namespaced(client, &key.namespace);
    let selected = ListParams::default().fields(&format!("metadata.name={}", key.name));
    let mut list = ObjectList::new(api, selected);
    let answer = timeout(REQUEST_TIMEOUT, list.next()).await.ok()?;
    match answer {
        Ok(found) => {
            Some(ConfigMapUpdate::Data(found.map(|object| object.data.unwrap_or_default())))
        }
        Err(kube::Error::Api(status)) if status.code == 403 => Some(ConfigMapUpdate::Forbidden),
        Err(_) => None,
    }
}

/// Sends the event for each change of the ConfigMap `key`. Returns when the receiver is dropped.
pub async fn watch_config_map<E: Send>(
    client: Client,
    key: ObjectKey,
    to_event: impl Fn(ConfigMapUpdate) -> Option<E> + Send,
    events_tx: mpsc::Sender<E>,
) {
    let api: Api<ConfigMap> = Api::namespaced(client, &key.namespace);
    let selected = watcher::Config::default().fields(&format!("metadata.name={}", key.name));
    let mut exists = false;
    let to_event = move |update| {
        let data = match update {
            WatchUpdate::Applied(data) => Some(data),
            WatchUpdate::Synced if exists => return None,
            WatchUpdate::Deleted(_) | WatchUpdate::Synced => None,
            WatchUpdate::Forbidden => return to_event(ConfigMapUpdate::Forbidden),
        };
        exists = data.is_some();
        to_event(ConfigMapUpdate::Data(data))
    };
    let data = |object: ConfigMap| Some(object.data.unwrap_or_default());
    watch_objects(api, selected, data, to_event, events_tx).await;
}
