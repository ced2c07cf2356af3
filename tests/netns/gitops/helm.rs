//! Helm 4 installs both charts, and examples/helm.

use super::fixture::{Lab, POOL, Tool};
use anyhow::{Result, ensure};

struct Helm<'a>(&'a Lab);

impl Tool for Helm<'_> {
    async fn apply(&self, address: &str) -> Result<()> {
        let words = format!(
            "upgrade --install web examples/helm --force-conflicts --set address={address}"
        );
        self.0.helm(&words).await.map(drop)
    }

    async fn revert(&self) -> Result<()> {
        self.0.helm("rollback web 1 --wait").await.map(drop)
    }

    async fn check_no_drift(&self, _: &str) -> Result<()> {
        let before = self.0.json("get service web").await?;
        // Without --force-conflicts, Helm fails if the provider has changed one of its fields.
        self.0.helm("upgrade web examples/helm --reuse-values").await?;
        let after = self.0.json("get service web").await?;
        for field in ["/spec", "/metadata/labels", "/metadata/annotations/kube-vip.io~1allocation"]
        {
            assert_eq!(before.pointer(field), after.pointer(field));
        }
        Ok(())
    }

    async fn prune(&self) -> Result<()> {
        self.0.helm("uninstall web --wait").await.map(drop)
    }
}

#[tokio::test]
async fn rollback_takes_a_mistyped_address_back() -> Result<()> {
    let mut lab = Lab::for_charts().await?;
    let pool = format!("--set cm.data.range-global={POOL}");
    for (chart, values) in [("kube-vip-cloud-provider", pool.as_str()), ("kube-vip", "")] {
        let notes = lab
            .helm(&format!("install -n kube-system {chart} manifests/charts/{chart} {values}"))
            .await?;
        ensure!(notes.contains("kubectl vip cleanup"), "{notes}");
    }
    lab.start_programs_of_charts().await?;
    lab.check_tool(&Helm(&lab)).await
}
