//! The scenario of [`tests::network_scenario`], on whichever test cluster is up. `make soak` plays it on several.

use anyhow::Result;
use serde_json::json;
use tests::cluster::Cluster;
use tests::cluster::workspace::Workspace;
use tests::egress::process_in;
use tests::network_scenario::{BACKEND_PORT, NetworkScenario};
use tests::peers::backends::serve_beside;
use tests::process::{kubectl, output};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn services_answer_move_and_lease_addresses() -> Result<()> {
    let cluster = Cluster::ready().await?;
    let workspace = Workspace::empty(&cluster, "networks").await?;
    // The owner is another node, so packets cross the network of pods.
    workspace.start_backend_with("web", 1, &json!({"nodeName": "n1"})).await?;
    let pod =
        output(kubectl(&["-n", &workspace.name, "get", "pods", "-o=jsonpath={..metadata.name}"]))
            .await?;
    let _backend = serve_beside(&process_in(pod.trim())?, BACKEND_PORT).await?;
    NetworkScenario {
        lan: &cluster.bed,
        client: cluster.client.clone(),
        namespace: &workspace.name,
        keeps_connections: std::env::var("BED_PROXY")? != "none",
    }
    .play()
    .await
}
