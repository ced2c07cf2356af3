//! `kubectl apply -k` with examples/kustomize, and with our manifests in another namespace.

use super::fixture::{Lab, Tool};
use anyhow::{Result, ensure};
use std::path::Path;
use tests::local::binary;
use tests::process::{Running, output};
use tests::wait::{self, LATER};

struct Kustomize<'a>(&'a Lab);

impl Tool for Kustomize<'_> {
    async fn apply(&self, address: &str) -> Result<()> {
        self.0.set_address_in_kustomization(address)?;
        self.0.kubectl("apply -k examples/kustomize").await.map(drop)
    }

    async fn check_no_drift(&self, _: &str) -> Result<()> {
        self.0.kubectl("diff -k examples/kustomize").await.map(drop)
    }

    async fn prune(&self) -> Result<()> {
        self.0.kubectl("delete -k examples/kustomize").await.map(drop)
    }
}

#[tokio::test]
async fn revert_takes_a_mistyped_address_back() -> Result<()> {
    let lab = Lab::with_programs().await?;
    lab.check_tool(&Kustomize(&lab)).await
}

#[tokio::test]
async fn provider_without_a_role_for_its_lease_is_not_ready_and_says_why() -> Result<()> {
    let lab = Lab::empty().await?;
    lab.kubectl("-n kube-system delete role kube-vip-cloud-controller").await?;
    let mut command = lab.command(&binary("kube-vip-cloud-provider")?, "--OutSideCluster");
    command.env("KUBECONFIG", lab.segment.api.provider());
    let _provider = Running::start(command)?;
    let says = async |status: &str, text: &str| {
        let words = "--silent --noproxy * --write-out %{http_code} http://127.0.0.1:10258/readyz";
        let answer = output(lab.command(Path::new("curl"), words)).await?;
        ensure!(answer.contains(text) && answer.ends_with(status), "{answer}");
        Ok(())
    };
    wait::answer("the cause", LATER, || says("503", "forbidden")).await?;
    lab.write("kustomization.yaml", "namespace: kube-system\nresources: [manifests]\n")?;
    lab.kubectl("apply -k .").await?;
    wait::answer("readiness", LATER, || says("200", "")).await
}
