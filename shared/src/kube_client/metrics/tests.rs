use super::*;
use crate::testing::mock_client_with_metrics;
use k8s_openapi::api::core::v1::{Node, Service};
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, WatchParams};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;

fn request_count(requests: &ApiRequestMetrics, verb: &'static str, code: &str) -> u64 {
    let labels = RequestLabels { verb, code: code.to_owned() };
    requests.requests.get(&labels).map_or(0, |count| count.get())
}

/// Runs `ask` against a server that responds with `code`.
async fn request_once<T>(
    requests: &ApiRequestMetrics,
    code: u16,
    ask: impl AsyncFnOnce(kube::Client) -> T,
) {
    let (client, mut server) = mock_client_with_metrics(requests);
    tokio::join!(ask(client), async { server.next_request().await.respond(code, &Value::Null) });
}

#[tokio::test(start_paused = true)]
async fn verbs_are_distinguished() {
    let requests = ApiRequestMetrics::default();
    let all = |client| Api::<Service>::all(client);
    let shop = |client| Api::<Service>::namespaced(client, "shop");
    let created: Service = serde_json::from_value(json!({"metadata": {"name": "web"}})).unwrap();
    let list = ListParams::default();
    request_once(&requests, 200, async |client| all(client).list(&list).await).await;
    request_once(&requests, 200, async |client| shop(client).list(&list).await).await;
    request_once(&requests, 410, async |client| {
        all(client).watch(&WatchParams::default(), "7").await.map(drop)
    })
    .await;
    request_once(&requests, 404, async |client| shop(client).get("web").await).await;
    request_once(&requests, 200, async |client| Api::<Node>::all(client).get("n1").await).await;
    request_once(&requests, 201, async |client| {
        shop(client).create(&PostParams::default(), &created).await
    })
    .await;
    request_once(&requests, 409, async |client| {
        shop(client).replace("web", &PostParams::default(), &created).await
    })
    .await;
    let patch = Patch::Merge(json!({}));
    request_once(&requests, 200, async |client| {
        shop(client).patch_status("web", &PatchParams::default(), &patch).await
    })
    .await;
    request_once(&requests, 200, async |client| {
        shop(client).delete("web", &DeleteParams::default()).await
    })
    .await;
    let expected = [
        ("list", "200", 2),
        ("watch", "410", 1),
        ("get", "404", 1),
        ("get", "200", 1),
        ("create", "201", 1),
        ("update", "409", 1),
        ("patch", "200", 1),
        ("delete", "200", 1),
        ("list", "404", 0),
    ];
    for (verb, code, count) in expected {
        assert_eq!(request_count(&requests, verb, code), count, "{verb} {code}");
    }
}

#[tokio::test(start_paused = true)]
async fn failed_or_cancelled_request_counts_as_unanswered() {
    let requests = ApiRequestMetrics::default();
    let (client, mut server) = mock_client_with_metrics(&requests);
    let nodes = Api::<Node>::all(client);
    let (broken, ()) = tokio::join!(nodes.get("n1"), async { drop(server.next_request().await) });
    assert!(broken.is_err());
    assert_eq!(request_count(&requests, "get", NO_RESPONSE), 1);
    assert!(timeout(Duration::from_secs(1), nodes.get("n1")).await.is_err());
    assert_eq!(request_count(&requests, "get", NO_RESPONSE), 2);
}
