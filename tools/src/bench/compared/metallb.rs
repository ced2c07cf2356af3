//! The objects that MetalLB's speakers read.

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::json;
use tests::cluster::Cluster;
use tests::e2e_hosts::{NODES, with_addresses};
use tests::process::kubectl;
use tests::speaker::{self, NAMESPACE};

/// Selects the Pods of the speakers.
pub(super) const SELECTOR: &str = "component=speaker";

/// Creates a layer 2 pool with `addresses`, and the Pods from which the speakers read each other's addresses.
pub(crate) async fn prepare(cluster: &Cluster, addresses: &str) -> Result<()> {
    speaker::prepare(kubectl, addresses).await?;
    let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), NAMESPACE);
    let spec = pods.get("speaker").await?.spec;
    for (node, [ip, _]) in with_addresses(&NODES)? {
        let pod =
            json!({"metadata": {"name": node, "labels": {"component": "speaker"}}, "spec": spec});
        pods.create(&PostParams::default(), &serde_json::from_value(pod)?).await?;
        let status = Patch::Merge(json!({"status": {"podIP": ip, "podIPs": [{"ip": ip}]}}));
        pods.patch_status(node, &PatchParams::default(), &status).await?;
    }
    Ok(())
}
