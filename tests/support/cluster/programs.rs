//! The two programs in the cluster: their pods, whether these are ready, and which announcer leads.

use super::{ANNOUNCER_LEASE, Cluster, LATER, SYSTEM, wait};
use crate::e2e_hosts::NODES;
use anyhow::{Context, Result};
use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};

/// The DaemonSet of the announcer of Services.
pub const ANNOUNCER: &str = "kube-vip-ds";
/// The StatefulSet of the cloud provider.
pub const CLOUD_PROVIDER: &str = "kube-vip-cloud-provider";
/// What is installed, in manifests/.
pub const MANIFESTS: [&str; 2] = ["cloud-provider.yaml", "announcer.yaml"];

impl Cluster {
    /// Waits until the cloud provider's pods are ready.
    ///
    /// # Errors
    /// It is not in time.
    pub async fn await_cloud_provider(&self) -> Result<()> {
        let sets: Api<StatefulSet> = Api::namespaced(self.client.clone(), SYSTEM);
        let ready = |set: Option<&StatefulSet>| {
            let set = set?;
            let status = set.status.as_ref()?;
            let current = status.observed_generation == set.metadata.generation;
            let replicas = set.spec.as_ref()?.replicas;
            let rolled = status.updated_replicas == replicas
                || status.current_revision == status.update_revision;
            (current && rolled && status.ready_replicas == replicas).then_some(())
        };
        wait::object(sets, CLOUD_PROVIDER, "the ready cloud provider", LATER, ready).await
    }

    /// Waits until an announcer of the current template is ready on every node, and one of them leads.
    ///
    /// # Errors
    /// They are not in time.
    pub async fn await_announcers(&self) -> Result<()> {
        let sets: Api<DaemonSet> = Api::namespaced(self.client.clone(), SYSTEM);
        let wanted = i32::try_from(NODES.len())?;
        let ready = |set: Option<&DaemonSet>| {
            let set = set?;
            let status = set.status.as_ref()?;
            let current = status.observed_generation == set.metadata.generation;
            // With `OnDelete` a test keeps pods of two templates on purpose.
            let strategy = set.spec.as_ref()?.update_strategy.as_ref()?.type_.as_deref();
            let rolled =
                strategy == Some("OnDelete") || status.updated_number_scheduled == Some(wanted);
            (current && rolled && status.number_ready == wanted).then_some(())
        };
        wait::object(sets, ANNOUNCER, "three ready announcers", LATER, ready).await?;
        self.owner().await.map(drop)
    }

    /// The node that announces; waits until there is one.
    ///
    /// # Errors
    /// There is none in time.
    pub async fn owner(&self) -> Result<String> {
        self.await_holder(ANNOUNCER_LEASE, |holder| NODES.contains(&holder), LATER).await
    }

    /// Waits until a node other than `node` announces.
    ///
    /// # Errors
    /// None does in time.
    pub async fn next_owner(&self, node: &str) -> Result<String> {
        self.await_holder(
            ANNOUNCER_LEASE,
            |holder| NODES.contains(&holder) && holder != node,
            LATER,
        )
        .await
    }

    /// Waits until a worker announces, and returns it. kubeadm excludes the control plane from load balancers: if its announcer
    /// is the first to start, it takes the addresses and hands them over a moment later.
    ///
    /// # Errors
    /// No worker takes them.
    pub async fn owner_on_a_worker(&self) -> Result<String> {
        self.next_owner(NODES[0]).await
    }

    /// The announcer's pod on `node`.
    ///
    /// # Errors
    /// There is none.
    pub async fn announcer_pod(&self, node: &str) -> Result<Pod> {
        let found = self
            .pods()
            .list(&ListParams::default().fields(&format!("spec.nodeName={node}")))
            .await?;
        let ours =
            |pod: &Pod| pod.metadata.deletion_timestamp.is_none() && is_owned_by(pod, ANNOUNCER);
        found
            .items
            .into_iter()
            .find(ours)
            .with_context(|| format!("there is no announcer on {node}"))
    }

    /// Pods in kube-system.
    #[must_use]
    pub fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.client.clone(), SYSTEM)
    }
}

fn is_owned_by(pod: &Pod, name: &str) -> bool {
    let owners = pod.metadata.owner_references.as_deref().unwrap_or_default();
    owners.iter().any(|owner| owner.name == name)
}
