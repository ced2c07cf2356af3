use crate::clock::Clock;
use crate::events::{EventMetrics, EventRecorder};
use crate::leader_election::Leadership;
use crate::other_writers::service_reporter;
use crate::tasks::AbortOnDrop;
use crate::testing::{MockApiServer, MockRequest, mock_client};
use crate::work_queue::*;
use serde_json::json;
use tokio::sync::watch;
use tokio::time::timeout;

/// Longer than all delays and timeouts of the queue.
const ONE_HOUR: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, PartialEq)]
struct Paint {
    version: ResourceVersion,
    colour: &'static str,
}

impl VersionedPatch for Paint {
    fn version(&self) -> &ResourceVersion {
        &self.version
    }

    fn part(&self) -> ServicePart {
        ServicePart::Object
    }

    fn merge_patch(&self) -> Value {
        json!({"metadata": {"annotations": {"colour": self.colour}}})
    }

    fn written_fields(&self) -> WrittenFields {
        let mut fields = WrittenFields::default();
        fields.insert("colour", self.colour);
        fields
    }
}

fn paint(version: &str, colour: &'static str) -> Paint {
    Paint { version: ResourceVersion(version.to_owned()), colour }
}

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("shop", name)
}

fn single_patch(change: Paint) -> BTreeMap<ServiceKey, Paint> {
    BTreeMap::from([(key("web"), change)])
}

fn queue_with_leadership(leadership: Leadership) -> (PatchQueue<Paint>, MockApiServer) {
    let (client, server) = mock_client();
    let (_, leadership_rx) = watch::channel(leadership);
    (PatchQueue::new(ServiceWriter::new(client, Clock::start(), leadership_rx)), server)
}

fn leader_queue() -> (PatchQueue<Paint>, MockApiServer) {
    queue_with_leadership(Leadership::permanent())
}

/// Returns the next outcome while the server handles one request with `respond`.
async fn next_outcome(
    queue: &mut PatchQueue<Paint>,
    server: &mut MockApiServer,
    respond: impl FnOnce(MockRequest),
) -> PatchOutcome<Paint> {
    let (outcome, ()) = tokio::join!(queue.next(), async { respond(server.next_request().await) });
    outcome
}

/// Asserts that nothing is sent for an hour.
async fn assert_idle(queue: &mut PatchQueue<Paint>, server: &mut MockApiServer) {
    assert_eq!(timeout(ONE_HOUR, queue.next()).await.ok(), None);
    assert!(server.try_next_request().is_none(), "something was sent");
}

/// Requests that wait for a response.
fn waiting_requests(server: &mut MockApiServer) -> Vec<MockRequest> {
    std::iter::from_fn(|| server.try_next_request()).collect()
}

#[tokio::test(start_paused = true)]
async fn change_is_one_request_with_its_resource_version() {
    let (mut queue, mut server) = leader_queue();
    queue.replace_all(single_patch(paint("7", "red")));
    let outcome = next_outcome(&mut queue, &mut server, |request| {
        assert_eq!(request.request_line(), "PATCH /api/v1/namespaces/shop/services/web");
        let expected =
            json!({"metadata": {"resourceVersion": "7", "annotations": {"colour": "red"}}});
        assert_eq!(request.body, expected);
        request.accept();
    })
    .await;
    assert_eq!((outcome.service, outcome.result), (key("web"), WriteResult::Written));
    assert_eq!(queue.pending(&key("web")), None);
    queue.replace_all(single_patch(paint("7", "red")));
    assert_idle(&mut queue, &mut server).await;
}

#[tokio::test(start_paused = true)]
async fn failure_is_retried_with_same_version_and_backoff() {
    let (mut queue, mut server) = leader_queue();
    queue.replace_all(single_patch(paint("7", "red")));
    let mut last = Instant::now();
    for pause in [0, 100, 200, 400, 800, 1600, 2000, 2000] {
        let outcome = next_outcome(&mut queue, &mut server, |request| {
            assert_eq!(request.body["metadata"]["resourceVersion"], "7");
            assert_eq!(last.elapsed().as_millis() / 10, pause / 10);
            last = Instant::now();
            request.respond_error(500);
        })
        .await;
        assert!(matches!(outcome.result, WriteResult::Failed(_)), "{outcome:?}");
        assert!(queue.pending(&key("web")).is_some());
    }
    let outcome = next_outcome(&mut queue, &mut server, MockRequest::accept).await;
    assert_eq!(outcome.result, WriteResult::Written);
    assert_idle(&mut queue, &mut server).await;
}

#[tokio::test(start_paused = true)]
async fn broken_connection_and_silent_server_are_failures() {
    let (mut queue, mut server) = leader_queue();
    queue.replace_all(single_patch(paint("7", "red")));
    let broken = next_outcome(&mut queue, &mut server, drop).await;
    assert!(matches!(broken.result, WriteResult::Failed(_)), "{broken:?}");
    let mut unanswered = None;
    let timed_out =
        next_outcome(&mut queue, &mut server, |request| unanswered = Some(request)).await;
    assert_eq!(timed_out.result, WriteResult::TimedOut);
    assert!(!broken.has_failed_before && timed_out.has_failed_before);
    drop(unanswered);
    let outcome = next_outcome(&mut queue, &mut server, MockRequest::accept).await;
    assert_eq!(outcome.result, WriteResult::Written);
}

#[tokio::test(start_paused = true)]
async fn conflict_is_retried_after_a_delay() {
    let (mut queue, mut server) = leader_queue();
    queue.replace_all(single_patch(paint("7", "red")));
    for code in [409, 409, 404] {
        let start = Instant::now();
        let outcome =
            next_outcome(&mut queue, &mut server, |request| request.respond_error(code)).await;
        assert!(matches!(outcome.result, WriteResult::Conflict | WriteResult::NotFound));
        assert!(queue.pending(&key("web")).is_some());
        assert!(start.elapsed() <= CONFLICT_RETRY_DELAY);
    }
    let start = Instant::now();
    let outcome = next_outcome(&mut queue, &mut server, MockRequest::accept).await;
    assert_eq!((outcome.result, start.elapsed()), (WriteResult::Written, CONFLICT_RETRY_DELAY));
}

#[tokio::test(start_paused = true)]
async fn conflicting_write_is_replaced_at_once_by_newer_one() {
    let (mut queue, mut server) = leader_queue();
    queue.replace_all(single_patch(paint("7", "red")));
    next_outcome(&mut queue, &mut server, |request| request.respond_error(409)).await;
    let start = Instant::now();
    queue.replace_all(single_patch(paint("8", "red")));
    let outcome = next_outcome(&mut queue, &mut server, |request| {
        assert_eq!(request.body["metadata"]["resourceVersion"], "8");
        request.accept();
    })
    .await;
    assert_eq!((outcome.result, start.elapsed()), (WriteResult::Written, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn writes_wait_for_leadership() {
    let (client, mut server) = mock_client();
    let (leadership_tx, leadership_rx) = watch::channel(Leadership::default());
    let mut queue = PatchQueue::new(ServiceWriter::new(client, Clock::start(), leadership_rx));
    queue.replace_all(single_patch(paint("7", "red")));
    for _ in 0..10 {
        assert_eq!(queue.next().await.result, WriteResult::NotLeader);
        assert!(server.try_next_request().is_none(), "something was sent");
    }
    leadership_tx.send_replace(Leadership::permanent());
    let outcome = next_outcome(&mut queue, &mut server, MockRequest::accept).await;
    assert_eq!(outcome.result, WriteResult::Written);
}

#[tokio::test(start_paused = true)]
async fn requests_are_limited_to_sixteen_and_reach_every_service() {
    let (mut queue, mut server) = leader_queue();
    let names: Vec<_> = (0..40).map(|number| format!("web-{number}")).collect();
    queue.replace_all(names.iter().map(|name| (key(name), paint("7", "red"))).collect());
    let mut waiting = Vec::new();
    let mut served = Vec::new();
    while served.len() < names.len() {
        let short = Duration::from_millis(1);
        let premature = timeout(short, queue.next()).await;
        assert_eq!(premature.ok(), None, "an outcome without an answer");
        waiting.extend(waiting_requests(&mut server));
        assert_eq!(waiting.len(), (names.len() - served.len()).min(16));
        waiting.pop().unwrap().accept();
        served.push(queue.next().await.service);
    }
    served.sort();
    let mut expected: Vec<_> = names.iter().map(|name| key(name)).collect();
    expected.sort();
    assert_eq!(served, expected);
}

#[tokio::test(start_paused = true)]
async fn withdrawn_change_is_not_retried() {
    let (mut queue, mut server) = leader_queue();
    queue.replace_all(single_patch(paint("7", "red")));
    next_outcome(&mut queue, &mut server, |request| request.respond_error(500)).await;
    queue.replace_all(BTreeMap::new());
    assert_eq!(queue.pending(&key("web")), None);
    assert_idle(&mut queue, &mut server).await;
}

#[tokio::test(start_paused = true)]
async fn change_withdrawn_in_flight_is_not_retried() {
    let (mut queue, mut server) = leader_queue();
    queue.replace_all(single_patch(paint("7", "red")));
    let outcome = next_outcome(&mut queue, &mut server, MockRequest::accept).await;
    assert_eq!(outcome.result, WriteResult::Written);
    queue.replace_all(single_patch(paint("8", "red")));
    assert_eq!(timeout(Duration::from_millis(1), queue.next()).await.ok(), None);
    let in_progress = server.next_request().await;
    queue.replace_all(BTreeMap::new());
    in_progress.respond_error(500);
    let outcome = queue.next().await;
    assert!(matches!(outcome.result, WriteResult::Failed(_)), "{outcome:?}");
    assert_idle(&mut queue, &mut server).await;
}

#[tokio::test(start_paused = true)]
async fn newer_change_waits_for_response_to_older_one() {
    let (mut queue, mut server) = leader_queue();
    queue.replace_all(single_patch(paint("7", "red")));
    assert_eq!(timeout(Duration::from_millis(1), queue.next()).await.ok(), None);
    let older = server.next_request().await;
    queue.replace_all(single_patch(paint("8", "blue")));
    assert_eq!(timeout(Duration::from_millis(1), queue.next()).await.ok(), None);
    assert!(server.try_next_request().is_none(), "two requests for one Service");
    older.accept();
    assert_eq!(queue.next().await.result, WriteResult::Written);
    assert!(queue.pending(&key("web")).is_some());
    let outcome = next_outcome(&mut queue, &mut server, |request| {
        assert_eq!(request.body["metadata"]["annotations"]["colour"], "blue");
        request.accept();
    })
    .await;
    assert_eq!(outcome.result, WriteResult::Written);
    assert_eq!(queue.pending(&key("web")), None);
}

#[tokio::test(start_paused = true)]
async fn failing_service_does_not_block_others() {
    let (mut queue, mut server) = leader_queue();
    let patches = [("a", paint("1", "red")), ("b", paint("2", "red"))];
    queue.replace_all(patches.map(|(name, change)| (key(name), change)).into());
    let mut outcomes = Vec::new();
    for _ in 0..2 {
        let outcome = next_outcome(&mut queue, &mut server, |request| {
            if request.uri.ends_with("/a") { request.respond_error(503) } else { request.accept() }
        });
        outcomes.push(outcome.await);
    }
    let written: Vec<_> =
        outcomes.iter().filter(|outcome| outcome.result == WriteResult::Written).collect();
    assert_eq!(written.iter().map(|outcome| &outcome.service).collect::<Vec<_>>(), [&key("b")]);
    assert!(queue.pending(&key("a")).is_some());
}

#[tokio::test(start_paused = true)]
async fn rejected_write_is_retried_rarely_until_service_changes() {
    for code in [400, 403, 422] {
        let (mut queue, mut server) = leader_queue();
        // A role that allows the writes: with another one, each attempt takes several requests.
        queue.replace_all(single_patch(paint("6", "blue")));
        next_outcome(&mut queue, &mut server, MockRequest::accept).await;
        for version in ["7", "8"] {
            queue.replace_all(single_patch(paint(version, "red")));
            let mut last = Instant::now();
            let mut pauses = Vec::new();
            let mut refuse = |request: MockRequest| {
                pauses.push(last.elapsed().as_millis() / 100);
                last = Instant::now();
                request.respond_error(code);
            };
            for _ in 0..15 {
                let outcome = next_outcome(&mut queue, &mut server, &mut refuse).await;
                assert!(matches!(outcome.result, WriteResult::Rejected(_)));
            }
            let expected = [0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 3000, 3000];
            assert_eq!(pauses, expected, "{code}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn slowly_rejected_services_do_not_block_new_one() {
    let (mut queue, mut server) = leader_queue();
    let names: Vec<_> = (0..40).map(|number| format!("refused-{number}")).collect();
    let mut patches: BTreeMap<_, _> =
        names.iter().map(|name| (key(name), paint("7", "red"))).collect();
    queue.replace_all(patches.clone());
    for _ in &names {
        next_outcome(&mut queue, &mut server, |request| request.respond_error(422)).await;
    }
    // All are tried again, and none is answered.
    assert_eq!(timeout(Duration::from_secs(1), queue.next()).await.ok(), None);
    let unanswered = waiting_requests(&mut server);
    assert!(unanswered.len() >= 8, "{}", unanswered.len());
    patches.insert(key("web"), paint("7", "red"));
    queue.replace_all(patches);
    let outcome = next_outcome(&mut queue, &mut server, |request| {
        assert!(request.uri.ends_with("/web"), "{}", request.uri);
        request.accept();
    });
    assert_eq!(outcome.await.result, WriteResult::Written);
}

#[tokio::test(start_paused = true)]
async fn overloaded_server_gets_no_write_before_retry_after() {
    let (mut queue, mut server) = leader_queue();
    let names = ["a", "b", "c"];
    queue.replace_all(names.map(|name| (key(name), paint("7", "red"))).into());
    next_outcome(&mut queue, &mut server, |request| request.respond_overloaded(7)).await;
    waiting_requests(&mut server).into_iter().for_each(|request| request.respond_overloaded(7));
    for _ in 1..names.len() {
        assert!(matches!(queue.next().await.result, WriteResult::Failed(_)));
    }
    assert_eq!(timeout(Duration::from_millis(6900), queue.next()).await.ok(), None);
    assert!(server.try_next_request().is_none(), "asked before it was allowed");
    for _ in names {
        let outcome = next_outcome(&mut queue, &mut server, MockRequest::accept).await;
        assert_eq!(outcome.result, WriteResult::Written);
    }
}

#[test]
fn unreachable_server_is_retried_rarely() {
    let failed = WriteResult::Failed(String::new());
    let delays: Vec<_> = (0..20).map(|count| retry_delay(&failed, count, u16::MAX)).collect();
    let quick: Duration = delays[..13].iter().sum();
    assert!((15..25).contains(&quick.as_secs()), "{quick:?}");
    let later: Vec<_> = delays[13..].iter().map(|delay| delay.as_secs_f64().round()).collect();
    assert_eq!(later, [4.0, 8.0, 16.0, 30.0, 30.0, 30.0, 30.0]);
}

/// Writes the same colour to the Service `web` so many times, each time to a new version.
async fn repaint(queue: &mut PatchQueue<Paint>, server: &mut MockApiServer, times: u32) {
    for version in 0..times {
        queue.set(key("web"), Some(paint(&version.to_string(), "red")));
        next_outcome(queue, server, MockRequest::accept).await;
    }
}

#[tokio::test(start_paused = true)]
async fn undone_patch_waits_a_minute_and_holds_up_no_other() {
    let (mut queue, mut server) = leader_queue();
    repaint(&mut queue, &mut server, 12).await;
    let start = Instant::now();
    queue.set(key("web"), Some(paint("20", "red")));
    queue.set(key("other"), Some(paint("21", "red")));
    for (name, seconds) in [("other", 0), ("web", 60)] {
        let outcome = next_outcome(&mut queue, &mut server, MockRequest::accept).await;
        assert_eq!((outcome.service, start.elapsed().as_secs()), (key(name), seconds));
        assert_eq!(queue.unsent(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn last_writes_are_forgotten_although_no_other_follows() {
    let (mut queue, mut server) = leader_queue();
    repaint(&mut queue, &mut server, 1).await;
    assert!(queue.undone.next_cleanup().is_some());

    assert!(timeout(Duration::from_secs(61), queue.next()).await.is_err());

    assert_eq!(queue.undone.next_cleanup(), None);
}

#[tokio::test(start_paused = true)]
async fn undone_patch_gets_an_event_with_the_other_field_managers() {
    let (client, mut reports) = mock_client();
    let (recorder, event_writer) =
        EventRecorder::new(client.clone(), "test", "n1", EventMetrics::default());
    let _event_writer = AbortOnDrop::spawn("test", event_writer);
    let (queue, mut server) = leader_queue();
    let mut queue = queue.with_undo_reporter(service_reporter(client, recorder));
    repaint(&mut queue, &mut server, 6).await;
    // The managers are read before this is written, while the operator still has the field.
    queue.set(key("web"), Some(paint("6", "red")));
    let _queue = AbortOnDrop::spawn("test", async move { queue.next().await });
    let managers = json!([
        {"manager": "operator", "time": "2025-01-02T00:00:00Z"},
        {"manager": "helm", "time": "2025-01-01T00:00:00Z"},
        {"manager": "kube-vip", "time": "2025-01-03T00:00:00Z"},
    ]);
    let list = json!({
        "apiVersion": "meta.k8s.io/v1", "kind": "PartialObjectMetadataList", "metadata": {},
        "items": [{"metadata": {"name": "web", "uid": "u1", "managedFields": managers}}],
    });
    reports.next_request().await.respond(200, &list);
    let event = reports.next_request().await;
    assert_eq!(event.body["reason"], "UpdateUndone");
    assert_eq!(event.body["involvedObject"]["uid"], "u1");
    let message = event.body["message"].as_str().unwrap();
    assert!(message.contains("latest first: operator, helm."), "{message}");
    assert!(message.ends_with("annotation colour"), "{message}");
}

fn respond_with_message(request: MockRequest, code: u16, message: &str) {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "code": code,
        "reason": "Refused", "message": message,
    });
    request.respond(code, &status);
}

#[tokio::test(start_paused = true)]
async fn dead_webhook_leaves_no_write_unconfirmed() {
    let dead_webhook = "Internal error occurred: failed calling webhook \"policy.example.com\"";
    for (message, is_confirmed) in [(dead_webhook, true), ("etcdserver: request timed out", false)]
    {
        let (mut queue, mut server) = leader_queue();
        queue.replace_all(single_patch(paint("7", "red")));
        next_outcome(&mut queue, &mut server, |request| {
            respond_with_message(request, 500, message)
        })
        .await;
        assert_eq!(queue.finish().await, is_confirmed, "{message}");
    }
}

#[tokio::test(start_paused = true)]
async fn webhook_denial_with_any_code_pauses_no_other_write() {
    let message = "admission webhook \"policy.example.com\" denied the request: no";
    for code in [409, 429, 500] {
        let (mut queue, mut server) = leader_queue();
        queue.replace_all(single_patch(paint("7", "red")));
        let outcome = next_outcome(&mut queue, &mut server, |request| {
            respond_with_message(request, code, message)
        })
        .await;
        assert!(matches!(outcome.result, WriteResult::Rejected(_)), "{outcome:?}");
        assert_eq!(queue.writer.paused_until(), None);
    }
}
