//! The only writes of a drill: a cordon, and its end.

use cloud_provider::commands::api::{Api, RequestError, all_objects};
use k8s_openapi::api::core::v1;
use serde_json::{Value, json};
use std::time::Duration;

/// The kubelet may write its Node between our read and our write.
const CORDON_ATTEMPTS: usize = 3;
/// The drill may just have moved the address by which the API server is reached.
const UNCORDON_ATTEMPTS: usize = 5;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) enum Failure {
    /// The Node is as it was.
    Unchanged(String),
    /// The request may have had its effect.
    Uncertain(String),
}

/// Cordons `node`, unless somebody else has: that cordon must not be undone afterwards.
pub(super) async fn cordon(api: &Api, node: &str) -> Result<(), Failure> {
    let mut refusal = String::new();
    for _ in 0..CORDON_ATTEMPTS {
        let object: Value = api
            .get(all_objects::<v1::Node>(), node)
            .await
            .map_err(|error| Failure::Unchanged(error.to_string()))?;
        if object.pointer("/spec/unschedulable") == Some(&Value::Bool(true)) {
            return Err(Failure::Unchanged("it is cordoned already".to_owned()));
        }
        let version = object.pointer("/metadata/resourceVersion");
        let patch =
            json!({"metadata": {"resourceVersion": version}, "spec": {"unschedulable": true}});
        match api.patch(all_objects::<v1::Node>(), node, &patch).await {
            Ok(_) => return Ok(()),
            Err(RequestError::Refused(why)) => refusal = why,
            Err(RequestError::Failed(why)) => return Err(Failure::Uncertain(why)),
            Err(error) => return Err(Failure::Unchanged(error.to_string())),
        }
    }
    Err(Failure::Unchanged(refusal))
}

pub(super) async fn uncordon(api: &Api, node: &str) -> Result<(), RequestError> {
    let patch = json!({"spec": {"unschedulable": null}});
    for _ in 1..UNCORDON_ATTEMPTS {
        if api.patch(all_objects::<v1::Node>(), node, &patch).await.is_ok() {
            return Ok(());
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    api.patch(all_objects::<v1::Node>(), node, &patch).await.map(drop)
}
