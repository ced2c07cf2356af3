//! Labels this Node with the VIPs that it announces: all changes in one request, at most one a second.

use announcer_core::planner::LabelChanges;
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use shared::clock::Clock;
use shared::convert::NodeObject;
use shared::events::EventRecorder;
use shared::kube_client::{REQUEST_TIMEOUT, explain};
use shared::other_writers::report_node_labels;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use types::backoff::Backoff;
use types::kubernetes::NodeName;
use types::undone_writes::{UndoneWrites, WrittenFields};

/// Pause after each request, so that a takeover of a thousand Services needs only a few.
const PATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Pauses while requests fail.
const PATCH_BACKOFF: Backoff = Backoff { first: PATCH_INTERVAL, max: Duration::from_secs(60) };

/// Patches the labels of `node` with the latest of `changes_rx`, until the sender is dropped.
pub async fn run_node_labeler(
    client: Client,
    recorder: EventRecorder,
    node: NodeName,
    mut changes_rx: watch::Receiver<LabelChanges>,
) {
    let nodes: Api<NodeObject> = Api::all(client.clone());
    let clock = Clock::start();
    let mut undone = UndoneWrites::<NodeName>::default();
    let mut failures = 0_u32;
    loop {
        let latest = changes_rx.wait_for(|changes| !changes.is_empty()).await;
        let Ok(changes) = latest.map(|changes| changes.clone()) else { return };
        let fields = written_fields(&changes);
        if let Some(delay) = undone.delay(&node, &fields, clock.now()) {
            if undone.take_report(&node) {
                report_node_labels(client.clone(), &recorder, node.clone()).await;
            }
            // Other changes, as after a failover, end the wait.
            if let Ok(Err(_)) = timeout(delay, changes_rx.changed()).await {
                return;
            }
            continue;
        }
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
            undone.record(&node, fields, clock.now());
            sleep(PATCH_INTERVAL).await;
            // The changes stay the same until the watch reports the patched Node. If another program has undone them, they
            // are the same again by now.
            if changes_rx.changed().await.is_err() {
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

fn written_fields(changes: &LabelChanges) -> WrittenFields {
    let mut fields = WrittenFields::default();
    for (label, value) in changes {
        fields.insert(label, value);
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;
    use shared::events::EventMetrics;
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
        let recorder = EventRecorder::without_writer(EventMetrics::default());
        let labeler = run_node_labeler(client, recorder, node, changes_rx);
        (changes_tx, server, AbortOnDrop::spawn("test", labeler))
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

    #[tokio::test(start_paused = true)]
    async fn undone_label_is_written_again_ever_more_slowly() {
        let label = changes(&[("a", Some("1"))]);
        let (changes_tx, mut server, _task) = start_labeler(label.clone());
        let start = tokio::time::Instant::now();
        let mut seconds = Vec::new();
        for round in 0..12 {
            accept(server.next_request().await);
            seconds.push(start.elapsed().as_secs());
            changes_tx.send_replace(label.clone());
            if round == 5 {
                let read_of_managers = server.next_request().await;
                assert_eq!(read_of_managers.method, "GET");
                read_of_managers.respond_error(403);
            }
        }
        assert_eq!(seconds, [0, 1, 2, 3, 4, 5, 9, 17, 33, 65, 125, 185]);
    }
}
