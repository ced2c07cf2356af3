//! Installation of the two programs from manifests/.
//!
//! Each test is a process of its own, so the cluster itself tells what is installed. A program that differs from what a test asks for
//! is removed and installed again. That is faster than a rollout, and no test has to undo its settings.

use super::programs::{ANNOUNCER, CLOUD_PROVIDER};
use super::{CLOUD_PROVIDER_LEASE, Cluster, LATER, SYSTEM, apply, wait};
use crate::local::{ScratchFile, root};
use crate::node_process::SLOW_HELLOS;
use anyhow::{Context, Result, ensure};
use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use kube::api::{Api, ApiResource, DeleteParams, DynamicObject, ListParams};
use serde_json::Value;
use std::fs::{self, File};
use std::path::Path;

/// Hello interval of tests that are not about failover.
pub const SLOW_HELLO_INTERVAL: &str = SLOW_HELLOS.1;
/// Annotation in which `kubectl apply` keeps what it was given.
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// The DaemonSet or StatefulSet of a program.
struct Workload<'a> {
    cluster: &'a Cluster,
    api: Api<DynamicObject>,
    name: &'static str,
}

impl<'a> Workload<'a> {
    fn announcer(cluster: &'a Cluster) -> Self {
        Self::new(cluster, &ApiResource::erase::<DaemonSet>(&()), ANNOUNCER)
    }

    fn cloud_provider(cluster: &'a Cluster) -> Self {
        Self::new(cluster, &ApiResource::erase::<StatefulSet>(&()), CLOUD_PROVIDER)
    }

    fn new(cluster: &'a Cluster, kind: &ApiResource, name: &'static str) -> Self {
        Self { cluster, api: Api::namespaced_with(cluster.client.clone(), SYSTEM, kind), name }
    }

    async fn install(&self, manifest: &str) -> Result<()> {
        if self.is_installed(manifest).await? {
            return Ok(());
        }
        self.remove().await?;
        apply(ScratchFile::with(manifest)?.path()).await
    }

    /// Whether it was created from the last object in `manifest`, and has not been changed since.
    async fn is_installed(&self, manifest: &str) -> Result<bool> {
        let Some(found) = self.api.get_opt(self.name).await? else { return Ok(false) };
        let Some(applied) = found.annotations().get(LAST_APPLIED) else { return Ok(false) };
        let applied: Value = serde_json::from_str(applied)?;
        let (_, wanted) = manifest.rsplit_once("\n---\n").context("a manifest without roles")?;
        let wanted: Value = serde_saphyr::from_str(wanted)?;
        Ok(found.metadata.generation == Some(1) && applied.get("spec") == wanted.get("spec"))
    }

    /// Deletes it if it is there, and waits until its pods have ended.
    async fn remove(&self) -> Result<()> {
        if self.api.get_opt(self.name).await?.is_some() {
            self.api.delete(self.name, &DeleteParams::background()).await?;
        }
        let selector =
            ListParams::default().labels(&format!("app.kubernetes.io/name={}", self.name));
        wait::answer(&format!("the end of {}", self.name), LATER, || async {
            let pods = self.cluster.pods().list_metadata(&selector).await?.items;
            ensure!(pods.is_empty(), "{} pods are left", pods.len());
            Ok(())
        })
        .await?;
        // A provider that had lost the API, or had only just taken over, has left its Lease to expire. The next would wait for that.
        let leases: Api<Lease> = Api::namespaced(self.cluster.client.clone(), SYSTEM);
        if self.name == CLOUD_PROVIDER && leases.get_opt(CLOUD_PROVIDER_LEASE).await?.is_some() {
            leases.delete(CLOUD_PROVIDER_LEASE, &DeleteParams::default()).await?;
        }
        Ok(())
    }
}

impl Cluster {
    /// The test cluster, with both programs as they are in manifests/ and all of their pods ready.
    ///
    /// # Errors
    /// There is no test cluster, or the programs do not come up.
    pub async fn ready() -> Result<Self> {
        Self::with_announcer(&manifest("announcer.yaml")?).await
    }

    /// The same with [`SLOW_HELLO_INTERVAL`]. Tests that run at the same time have to ask for the same installation.
    ///
    /// # Errors
    /// As there.
    pub async fn with_slow_hellos() -> Result<Self> {
        Self::with_setting("vip_hello_interval", SLOW_HELLO_INTERVAL).await
    }

    /// The same with one more variable in the environment of the announcers.
    ///
    /// # Errors
    /// As there.
    pub async fn with_setting(name: &str, value: &str) -> Result<Self> {
        Self::with_announcer(&announcer_manifest_with(name, value)?).await
    }

    /// The test cluster with the cloud provider alone, for a test that installs announcers itself.
    ///
    /// # Errors
    /// There is no test cluster, or pods do not start or end.
    pub async fn without_announcers() -> Result<Self> {
        let cluster = Self::connect().await?;
        let announcer = Workload::announcer(&cluster);
        tokio::try_join!(announcer.remove(), cluster.install_cloud_provider())?;
        Ok(cluster)
    }

    /// The test cluster with neither program, for a test that installs both itself.
    ///
    /// # Errors
    /// There is no test cluster, or pods do not end.
    pub async fn without_programs() -> Result<Self> {
        let cluster = Self::connect().await?;
        let announcer = Workload::announcer(&cluster);
        let cloud_provider = Workload::cloud_provider(&cluster);
        tokio::try_join!(announcer.remove(), cloud_provider.remove())?;
        Ok(cluster)
    }

    async fn with_announcer(manifest: &str) -> Result<Self> {
        let cluster = Self::connect().await?;
        let lock = lock_installation().await?;
        let announcer = Workload::announcer(&cluster);
        tokio::try_join!(announcer.install(manifest), cluster.install_cloud_provider())?;
        drop(lock);
        cluster.await_announcers().await?;
        cluster.owner_on_a_worker().await?;
        Ok(cluster)
    }

    async fn install_cloud_provider(&self) -> Result<()> {
        Workload::cloud_provider(self).install(&manifest("cloud-provider.yaml")?).await?;
        self.await_cloud_provider().await
    }
}

fn manifest(file: &str) -> Result<String> {
    let path = root().join("manifests").join(file);
    fs::read_to_string(&path).with_context(|| format!("cannot read {}", path.display()))
}

/// Waits until no other test installs on this cluster. Closing the file releases the lock.
async fn lock_installation() -> Result<File> {
    let state = std::env::var_os("BED_STATE").context("BED_STATE is not set")?;
    let file = File::create(Path::new(&state).join("install.lock"))?;
    Ok(tokio::task::spawn_blocking(move || file.lock().map(|()| file)).await??)
}

/// Returns the manifest of the announcers with one more variable in their environment.
///
/// # Errors
/// The shipped manifest cannot be read.
pub fn announcer_manifest_with(name: &str, value: &str) -> Result<String> {
    let shipped = manifest("announcer.yaml")?;
    let (head, tail) = shipped.split_once(" env:\n").context("announcer.yaml has no env")?;
    let variable = format!("{{name: {name}, value: {value:?}}}");
    Ok(format!("{head} env:\n        - {variable}\n{tail}"))
}
