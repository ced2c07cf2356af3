//! MetalLB's speaker on each node of the cluster, with memberlist as in its default manifests.

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::json;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;
use tests::cluster::{Cluster, LATER, wait};
use tests::e2e_hosts::{NODES, with_addresses};
use tests::lan::Lan;
use tests::process::{Running, kubectl, output};
use tests::scratch::ScratchFolder;
use tests::speaker::{self, NAMESPACE};

/// A speaker repeats a failed join after a minute.
const JOIN_TIMEOUT: Duration = Duration::from_secs(90);

/// The speakers; they end with this value.
pub(super) struct Speakers {
    program: PathBuf,
    key_folder: ScratchFolder,
    running: Vec<Running>,
}

impl Speakers {
    /// Creates a pool with `address`, and the Pods from which the speakers read each other's addresses.
    pub(super) async fn prepare(cluster: &Cluster, address: IpAddr) -> Result<Self> {
        let program = speaker::prepare(kubectl, &format!("{address}/32")).await?;
        let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), NAMESPACE);
        let spec = pods.get("speaker").await?.spec;
        for (node, [ip, _]) in with_addresses(&NODES)? {
            let pod = json!({"metadata": {"name": node, "labels": {"component": "speaker"}}, "spec": spec});
            pods.create(&PostParams::default(), &serde_json::from_value(pod)?).await?;
            let status = Patch::Merge(json!({"status": {"podIP": ip, "podIPs": [{"ip": ip}]}}));
            pods.patch_status(node, &PatchParams::default(), &status).await?;
        }
        let key_folder = ScratchFolder::new()?;
        std::fs::write(key_folder.join("secretkey"), "members of this benchmark alone")?;
        Ok(Self { program, key_folder, running: Vec::new() })
    }

    /// Starts them anew, so that no earlier loss counts, and waits until each knows all.
    pub(super) async fn restart(&mut self, lan: &Lan) -> Result<()> {
        for mut running in std::mem::take(&mut self.running) {
            running.kill().await?;
        }
        let kubeconfig = PathBuf::from(std::env::var_os("KUBECONFIG").context("no KUBECONFIG")?);
        for (node, [ip, _]) in with_addresses(&NODES)? {
            // A speaker ends if it cannot reach the API server at its start, and this cable may just have come back.
            wait::answer("the API server", LATER, || async {
                let mut ask = lan.on(node, "kubectl");
                ask.args(["get", "--raw=/version", "--request-timeout=2s"]);
                output(ask).await
            })
            .await?;
            let mut command = speaker::command(lan, node, &self.program, &kubeconfig);
            command
                .env("METALLB_ML_BIND_ADDR", ip.to_string())
                .env("METALLB_ML_LABELS", "component=speaker")
                .env("METALLB_ML_SECRET_KEY_PATH", self.key_folder.path());
            self.running.push(Running::start(command)?);
        }
        for running in &mut self.running {
            for node in NODES {
                let name = format!(r#""node name":"{node}""#);
                let has_joined =
                    |line: &str| (line.contains("NodeJoin") && line.contains(&name)).then_some(());
                running.line(0, has_joined, "a speaker to join", JOIN_TIMEOUT).await?;
            }
        }
        Ok(())
    }

    /// Ends them, and removes their objects.
    pub(super) async fn remove(self) -> Result<()> {
        drop(self);
        speaker::remove(kubectl).await
    }
}
