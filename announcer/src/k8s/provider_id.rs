//! Reads `spec.providerID` of this Node. A cloud controller may set it after the start; it never changes afterwards.

use kube::api::ListParams;
use kube::{Api, Client};
use shared::convert::NodeObject;
use shared::kube_client::{REQUEST_TIMEOUT, explain};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use types::backoff::Backoff;
use types::kubernetes::NodeName;
use types::log_once::LogOnce;

/// Pauses between two attempts.
const BACKOFF: Backoff = Backoff { first: Duration::from_secs(1), max: Duration::from_secs(30) };

/// Asks until the Node has an ID, and sends it. The task never ends.
pub async fn read_provider_id(
    client: Client,
    node: NodeName,
    provider_id_tx: watch::Sender<Option<String>>,
) {
    let api: Api<NodeObject> = Api::all(client);
    // The RBAC role allows `list` on Nodes, but not `get`.
    let own = ListParams::default().fields(&format!("metadata.name={node}"));
    let mut errors = LogOnce::new();
    for attempt in 0.. {
        match timeout(REQUEST_TIMEOUT, api.list(&own)).await {
            Ok(Ok(nodes)) => {
                if let Some(id) = nodes.items.iter().find_map(NodeObject::provider_id) {
                    provider_id_tx.send_replace(Some(id.to_owned()));
                    break;
                }
            }
            Ok(Err(error)) => {
                for error in errors.update([explain(&error)]) {
                    tracing::warn!(error, "cannot read spec.providerID of this Node, retrying");
                }
            }
            Err(_) => {}
        }
        sleep(BACKOFF.delay(attempt)).await;
    }
    std::future::pending().await
}
