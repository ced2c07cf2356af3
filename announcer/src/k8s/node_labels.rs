//! Labels this Node with the VIPs that it announces: all changes in one request, at most one a second.

use announcer_core::planner::node_labels::LabelChanges;
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use shared::convert::NodeObject;
use shared::kube_client::{REQUEST_TIMEOUT, explain};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use types::backoff::Backoff;
use types::kubernetes::NodeName;

/// Pause after each request, so that a takeover of a thousand Services needs only a few.
const PATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Pauses while requests fail.
const PATCH_BACKOFF: Backoff = Backoff { first: PATCH_INTERVAL, max: Duration::from_secs(60) };

/// Patches the labels of `node` with the latest of `changes_rx`, until the sender is dropped.
pub async fn run_node_labeler(
    client: Client,
    node: NodeName,
    mut changes_rx: watch::Receiver<LabelChanges>,
) {
    let nodes: Api<NodeObject> = Api::all(client);
    let mut failures = 0_u32;
    loop {
        let latest = changes_rx.wait_for(|changes| !changes.is_empty()).await;
        let Ok(changes) = latest.map(|changes| changes.clone()) else { return };
        let patch = Patch::Merge(json!({"metadata": {"labels": changes}}));
        let parameters = PatchParams::default();
        let request = timeout(REQUEST_TIMEOUT, nodes.patch(&node.0, &parameters, &patch));
        let error = match request.await {
            Ok(Ok(_)) => None,
            Ok(Err(error)) => Some(explain(&error)),
            Err(_) => Some("request timed out".to_owned()),
        };
        let Some(error) = error else {
            failures = 0;
            sleep(PATCH_INTERVAL).await;
            // The changes stay the same until the watch reports the patched Node.
            let written = |now: &LabelChanges| *now != changes;
            if changes_rx.wait_for(written).await.is_err() {
                return;
            }
            continue;
        };
        if failures == 0 {
            tracing::warn!(%node, %error, "failed to update Node labels, retrying");
        }
        sleep(PATCH_BACKOFF.delay(failures)).await;
        failures = failures.saturating_add(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared::tasks::AbortOnDrop;
    use shared::testing::{MockApiServer, mock_client};

    fn changes(labels: &[(&str, Option<&str>)]) -> LabelChanges {
        labels.iter().map(|(key, value)| ((*key).to_owned(), value.map(str::to_owned))).collect()
    }

    fn start_labeler(
        first: LabelChanges,
    ) -> (watch::Sender<LabelChanges>, MockApiServer, AbortOnDrop<()>) {
        let (client, server) = mock_client();
        let (changes_tx, changes_rx) = watch::channel(first);
        let node = NodeName("n1".to_owned());
        (changes_tx, server, AbortOnDrop::spawn("test", run_node_labeler(client, node, changes_rx)))
    }

    fn accept(request: shared::testing::MockRequest) {
        request.respond(200, &json!({"metadata": {"name": "n1"}}));
    }

    #[tokio::test(start_paused = true)]
    async fn label_changes_go_in_one_patch_sent_once() {
        let first = changes(&[("a", Some("192.0.2.1")), ("b", None)]);
        let (changes_tx, mut server, mut task) = start_labeler(first);
        let request = server.next_request().await;
        assert_eq!(request.request_line(), "PATCH /api/v1/nodes/n1?");
        assert_eq!(request.body, json!({"metadata": {"labels": {"a": "192.0.2.1", "b": null}}}));
        accept(request);
        sleep(PATCH_BACKOFF.max * 2).await;
        assert!(server.try_next_request().is_none(), "what was written is written again");
        changes_tx.send_replace(changes(&[]));
        changes_tx.send_replace(changes(&[("c", Some("192.0.2.3"))]));
        accept(server.next_request().await);
        drop(changes_tx);
        task.join().await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn changes_within_a_second_are_one_patch() {
        let (changes_tx, mut server, _task) = start_labeler(changes(&[("a", None)]));
        accept(server.next_request().await);
        for value in ["1", "2", "3"] {
            changes_tx.send_replace(changes(&[("a", Some(value))]));
            tokio::task::yield_now().await;
        }
        let request = server.next_request().await;
        assert_eq!(request.body, json!({"metadata": {"labels": {"a": "3"}}}));
    }

    #[tokio::test(start_paused = true)]
    async fn failed_patch_is_retried_with_latest_changes() {
        let (changes_tx, mut server, _task) = start_labeler(changes(&[("a", Some("1"))]));
        server.next_request().await.respond_error(403);
        tokio::task::yield_now().await;
        changes_tx.send_replace(changes(&[("a", Some("2"))]));
        let request = server.next_request().await;
        assert_eq!(request.body, json!({"metadata": {"labels": {"a": "2"}}}));
    }
}
