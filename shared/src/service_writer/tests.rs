use super::*;
use crate::testing::{MockApiServer, MockRequest, mock_client};
use std::time::Duration;
use tokio::time::timeout;

#[test]
fn merge_patch_matches_rfc_examples() {
    let mut target = json!({"a": "b", "c": {"d": "e", "f": "g"}, "list": [1]});
    apply_merge_patch(
        &mut target,
        &json!({"a": "z", "c": {"f": null}, "list": [2, 3], "new": {"x": {"y": 1}}}),
    );
    assert_eq!(target, json!({"a": "z", "c": {"d": "e"}, "list": [2, 3], "new": {"x": {"y": 1}}}));
}

/// A Service with fields that this program does not know.
const STORED: &str = r#"{
    "kind": "Service", "apiVersion": "v1",
    "metadata": {
        "name": "web", "namespace": "shop", "uid": "u", "resourceVersion": "7",
        "annotations": {"colour": "green", "text": "tab\tquote\"ü\u0001", "": "no name"},
        "managedFields": [{"manager": "kubectl", "fieldsV1": {"f:spec": {"k:{\"port\":80}": {".": {}}}}}]
    },
    "spec": {
        "type": "LoadBalancer", "fieldOfTomorrow": {"deep": [[], {}, null, [1, 1.5, -2, 18446744073709551615]]},
        "ports": [{"port": 80, "targetPort": "http", "appProtocol": "kubernetes.io/h2c"}], "nothing": null
    },
    "status": {"loadBalancer": {"ingress": [{"hostname": "web.example"}]}, "conditions": []}
}"#;

fn key() -> ServiceKey {
    ServiceKey::new("shop", "web")
}

fn writer(leadership_rx: watch::Receiver<Leadership>) -> (ServiceWriter, MockApiServer) {
    let (client, server) = mock_client();
    (ServiceWriter::new(client, Clock::start(), leadership_rx), server)
}

fn leader_writer() -> (ServiceWriter, MockApiServer) {
    writer(watch::channel(Leadership::permanent()).1)
}

fn version_7() -> ResourceVersion {
    ResourceVersion("7".to_owned())
}

fn red_annotation() -> Value {
    json!({"metadata": {"annotations": {"colour": "red"}}})
}

/// Writes `part` while the server handles the requests with `responses`; returns the result and the request
/// lines.
async fn patch_with_responses<const N: usize>(
    writer: &ServiceWriter,
    server: &mut MockApiServer,
    part: ServicePart,
    change: Value,
    responses: [fn(MockRequest); N],
) -> (WriteResult, Vec<String>) {
    let mut lines = Vec::new();
    let (key, version) = (key(), version_7());
    let write = writer.patch(&key, &version, part, change);
    let serve = async {
        for answer in responses {
            let request = server.next_request().await;
            lines.push(request.request_line());
            answer(request);
        }
    };
    let (answer, ()) = tokio::join!(write, serve);
    assert!(server.try_next_request().is_none(), "more was asked than {lines:?}");
    (answer, lines)
}

fn respond_with_stored(request: MockRequest) {
    request.respond_raw(200, STORED.to_owned());
}

fn respond_403(request: MockRequest) {
    request.respond_error(403);
}

#[tokio::test(start_paused = true)]
async fn forbidden_patch_falls_back_to_put_keeping_unknown_fields() {
    let (writer, mut server) = leader_writer();
    let update = |request: MockRequest| {
        let mut expected: Value = serde_json::from_str(STORED).unwrap();
        expected["metadata"]["annotations"]["colour"] = json!("red");
        assert_eq!(request.body, expected);
        request.accept();
    };
    let (answer, lines) = patch_with_responses(
        &writer,
        &mut server,
        ServicePart::Object,
        red_annotation(),
        [respond_403, respond_with_stored, update],
    )
    .await;
    assert_eq!(answer, WriteResult::Written);
    assert_eq!(
        lines,
        [
            "PATCH /api/v1/namespaces/shop/services/web",
            "GET /api/v1/namespaces/shop/services/web",
            "PUT /api/v1/namespaces/shop/services/web",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn forbidden_patch_is_remembered_and_status_is_put() {
    let (writer, mut server) = leader_writer();
    let refused = [respond_403, respond_with_stored, MockRequest::accept];
    patch_with_responses(&writer, &mut server, ServicePart::Object, red_annotation(), refused)
        .await;
    let status = json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}});
    let update = |request: MockRequest| {
        assert_eq!(request.body["status"]["loadBalancer"]["ingress"], json!([{"ip": "192.0.2.1"}]));
        assert_eq!(request.body["status"]["conditions"], json!([]));
        assert_eq!(request.body["metadata"]["resourceVersion"], "7");
        request.accept();
    };
    let (answer, lines) = patch_with_responses(
        &writer,
        &mut server,
        ServicePart::Status,
        status,
        [respond_with_stored, update],
    )
    .await;
    assert_eq!(answer, WriteResult::Written);
    assert_eq!(
        lines,
        [
            "GET /api/v1/namespaces/shop/services/web",
            "PUT /api/v1/namespaces/shop/services/web/status"
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn patch_is_used_again_when_the_role_stops_allowing_put() {
    let (writer, mut server) = leader_writer();
    let old_role = [respond_403, respond_with_stored, MockRequest::accept];
    patch_with_responses(&writer, &mut server, ServicePart::Object, red_annotation(), old_role)
        .await;
    let new_role = [respond_403, MockRequest::accept];
    let (answer, lines) =
        patch_with_responses(&writer, &mut server, ServicePart::Object, red_annotation(), new_role)
            .await;
    assert_eq!(answer, WriteResult::Written);
    assert_eq!(lines[1], "PATCH /api/v1/namespaces/shop/services/web");
}

#[tokio::test(start_paused = true)]
async fn patch_allowed_once_never_falls_back_to_put() {
    let (writer, mut server) = leader_writer();
    let (answer, _) = patch_with_responses(
        &writer,
        &mut server,
        ServicePart::Status,
        red_annotation(),
        [MockRequest::accept],
    )
    .await;
    assert_eq!(answer, WriteResult::Written);
    // An API server that has just started denies what the role grants.
    let (answer, _) = patch_with_responses(
        &writer,
        &mut server,
        ServicePart::Status,
        red_annotation(),
        [respond_403],
    )
    .await;
    assert!(matches!(answer, WriteResult::Rejected(_)), "{answer:?}");
    let update = [respond_403, respond_with_stored, MockRequest::accept];
    let (answer, _) =
        patch_with_responses(&writer, &mut server, ServicePart::Object, red_annotation(), update)
            .await;
    assert_eq!(answer, WriteResult::Written, "a role may allow patch on the status only");
}

#[tokio::test(start_paused = true)]
async fn service_with_changed_version_is_not_put() {
    let (writer, mut server) = leader_writer();
    let newer = |request: MockRequest| {
        request.respond(200, &json!({"metadata": {"resourceVersion": "8"}}));
    };
    let (answer, _) = patch_with_responses(
        &writer,
        &mut server,
        ServicePart::Object,
        red_annotation(),
        [respond_403, newer],
    )
    .await;
    assert_eq!(answer, WriteResult::Conflict);
}

#[tokio::test(start_paused = true)]
async fn forbidden_patch_and_put_fail_with_reason() {
    let (writer, mut server) = leader_writer();
    let responses = [respond_403, respond_with_stored, respond_403];
    let (answer, _) = patch_with_responses(
        &writer,
        &mut server,
        ServicePart::Object,
        red_annotation(),
        responses,
    )
    .await;
    let WriteResult::Rejected(message) = answer else { panic!("{answer:?}") };
    assert!(message.contains("refused with 403"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn non_leader_does_not_read_for_put_fallback() {
    let (leadership_tx, leadership_rx) = watch::channel(Leadership::permanent());
    let (writer, mut server) = writer(leadership_rx);
    let refused = [respond_403, respond_with_stored, MockRequest::accept];
    patch_with_responses(&writer, &mut server, ServicePart::Object, red_annotation(), refused)
        .await;
    leadership_tx.send_replace(Leadership::default());
    let (key, version) = (key(), version_7());
    let write = writer.patch(&key, &version, ServicePart::Object, red_annotation());
    let answer = timeout(Duration::from_secs(1), write).await;
    assert_eq!(answer.ok(), Some(WriteResult::NotLeader));
    assert!(server.try_next_request().is_none(), "something was sent");
}

#[tokio::test(start_paused = true)]
async fn leadership_lost_after_read_stops_put() {
    let (leadership_tx, leadership_rx) = watch::channel(Leadership::permanent());
    let (writer, mut server) = writer(leadership_rx);
    let (key, version) = (key(), version_7());
    let write = writer.patch(&key, &version, ServicePart::Object, red_annotation());
    let serve = async {
        respond_403(server.next_request().await);
        let read = server.next_request().await;
        leadership_tx.send_replace(Leadership::default());
        respond_with_stored(read);
    };
    let (answer, ()) = tokio::join!(write, serve);
    assert_eq!(answer, WriteResult::NotLeader);
    assert!(server.try_next_request().is_none(), "something was sent");
}
