//! The ConfigMap with the pools: entries of one test, taken out again when it ends.

use super::{Cluster, SYSTEM};
use crate::process::put_back;
use anyhow::Result;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, DeleteParams, Patch, PatchParams, PostParams};
use serde_json::json;
use std::collections::BTreeMap;

/// Name of the ConfigMap.
pub const POOLS: &str = "kubevip";

/// One key of the ConfigMap; it goes when this is dropped.
#[derive(Debug)]
pub struct Pool {
    key: String,
}

/// The former data of the ConfigMap, which replaces what a test has made when this is dropped.
#[derive(Debug)]
pub struct FormerPools(Option<BTreeMap<String, String>>);

impl Cluster {
    /// Deletes the ConfigMap until the result is dropped, for a test that makes its own.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn without_pools(&self) -> Result<FormerPools> {
        let former = FormerPools(self.pools().await?);
        if former.0.is_some() {
            self.delete_pools().await?;
        }
        Ok(former)
    }

    /// Writes `value` under `key`, and makes the ConfigMap if there is none.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn pool(&self, key: &str, value: &str) -> Result<Pool> {
        let pool = Pool { key: key.to_owned() };
        pool.set(self, value).await?;
        Ok(pool)
    }

    /// The ConfigMap's data; `None` when there is no ConfigMap.
    ///
    /// # Errors
    /// The API server does not answer.
    pub async fn pools(&self) -> Result<Option<BTreeMap<String, String>>> {
        let found = self.config_maps().get_opt(POOLS).await?;
        Ok(found.map(|config_map| config_map.data.unwrap_or_default()))
    }

    /// Deletes the ConfigMap.
    ///
    /// # Errors
    /// There is none.
    pub async fn delete_pools(&self) -> Result<()> {
        self.config_maps().delete(POOLS, &DeleteParams::default()).await?;
        Ok(())
    }

    fn config_maps(&self) -> Api<ConfigMap> {
        Api::namespaced(self.client.clone(), SYSTEM)
    }
}

impl Pool {
    /// Gives it another value.
    ///
    /// # Errors
    /// The API server refuses.
    pub async fn set(&self, cluster: &Cluster, value: &str) -> Result<()> {
        if cluster.pools().await?.is_none() {
            let wanted = serde_json::from_value(json!({"metadata": {"name": POOLS}}))?;
            let made = cluster.config_maps().create(&PostParams::default(), &wanted).await;
            // Another test may have been faster.
            if !matches!(&made, Err(kube::Error::Api(refused)) if refused.is_already_exists()) {
                made?;
            }
        }
        let patch = Patch::Merge(json!({"data": {&self.key: value}}));
        cluster.config_maps().patch(POOLS, &PatchParams::default(), &patch).await?;
        Ok(())
    }
}

impl Drop for FormerPools {
    fn drop(&mut self) {
        put_back("kubectl", &["-n", SYSTEM, "delete", "configmap", POOLS, "--ignore-not-found"]);
        let Some(pools) = &self.0 else { return };
        let pools = pools.iter().map(|(key, value)| format!("--from-literal={key}={value}"));
        let pools: Vec<_> = pools.collect();
        let mut create = vec!["-n", SYSTEM, "create", "configmap", POOLS];
        create.extend(pools.iter().map(String::as_str));
        put_back("kubectl", &create);
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        let patch = json!({"data": {&self.key: null}}).to_string();
        put_back(
            "kubectl",
            &["-n", SYSTEM, "patch", "configmap", POOLS, "--type=merge", "--patch", &patch],
        );
    }
}
