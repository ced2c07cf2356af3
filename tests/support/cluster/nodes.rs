//! kube-proxy and the kubelet of each node: whether they follow the cluster.

use super::{Cluster, wait};
use crate::e2e_hosts::NODES;
use crate::process::{output, put_back};
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, DeleteParams, PostParams};
use serde_json::json;
use std::time::Duration;

/// Longest wait after a node was cut off or the API server was away: client-go pauses for up to a minute before it asks again.
const RETURN: Duration = Duration::from_secs(90);

/// A pod on each node that does nothing; they go with this value.
struct MarkerPods(String);

impl Drop for MarkerPods {
    fn drop(&mut self) {
        put_back("kubectl", &["-n", "default", "delete", "daemonset", &self.0, "--wait=false"]);
    }
}

impl Cluster {
    /// Starts kube-proxy anew on every node, after the API server was away: it would not follow the cluster again for up to
    /// a minute. Its rules stay meanwhile.
    ///
    /// # Errors
    /// It does not run somewhere, or does not follow in time.
    pub async fn restart_proxies(&self) -> Result<()> {
        for node in NODES {
            self.bed.kill(node, "kube-proxy", "TERM").await?;
        }
        self.await_proxies().await
    }

    /// The same for kubelets, too: for the end of a test in which the API server was away. The next one would wait for its pods.
    ///
    /// # Errors
    /// As there.
    pub async fn restart_node_agents(&self) -> Result<()> {
        for node in NODES {
            self.bed.kill(node, "kubelet", "TERM").await?;
        }
        self.restart_proxies().await?;
        self.await_kubelets().await
    }

    /// Waits until kube-proxy on every node knows of a Service that is made now. After a node or the API server was away it takes its
    /// time; until then new Services are not served there.
    ///
    /// # Errors
    /// One does not in time.
    pub async fn await_proxies(&self) -> Result<()> {
        let services: Api<Service> = Api::namespaced(self.client.clone(), "default");
        let wanted =
            json!({"metadata": {"generateName": "known-"}, "spec": {"ports": [{"port": 80}]}});
        let made =
            services.create(&PostParams::default(), &serde_json::from_value(wanted)?).await?;
        let marker = made.metadata.name.context("a Service without a name")?;
        let address = made.spec.and_then(|spec| spec.cluster_ip).context("no address")?;
        for node in NODES {
            let what = format!("kube-proxy on {node} to know of {marker}");
            wait::answer(&what, RETURN, || async {
                let mut command = self.bed.on(node, "nft");
                command.args(["list", "table", "ip", "kube-proxy"]);
                let rules = output(command).await?;
                ensure!(
                    rules.split_whitespace().any(|word| word == address),
                    "it has no rule for {address}"
                );
                Ok(())
            })
            .await?;
        }
        services.delete(&marker, &DeleteParams::default()).await?;
        Ok(())
    }

    /// Waits until every node starts a pod that is made now.
    async fn await_kubelets(&self) -> Result<()> {
        let sets: Api<DaemonSet> = Api::namespaced(self.client.clone(), "default");
        let labels = json!({"app": "kubelet-marker"});
        let wanted = json!({
            "metadata": {"generateName": "kubelets-"},
            "spec": {
                "selector": {"matchLabels": labels},
                "template": {
                    "metadata": {"labels": labels},
                    "spec": {
                        "terminationGracePeriodSeconds": 0,
                        "containers": [{
                            "name": "marker",
                            "image": "docker.io/library/busybox:bed",
                            "imagePullPolicy": "IfNotPresent",
                            "command": ["/bin/sleep", "3600"],
                        }],
                    },
                },
            },
        });
        let made = sets.create(&PostParams::default(), &serde_json::from_value(wanted)?).await?;
        let markers = MarkerPods(made.metadata.name.context("a DaemonSet without a name")?);
        let nodes = i32::try_from(NODES.len())?;
        let ready =
            |set: Option<&DaemonSet>| (set?.status.as_ref()?.number_ready == nodes).then_some(());
        wait::object(sets, &markers.0, "a new pod on every node", RETURN, ready).await
    }
}
