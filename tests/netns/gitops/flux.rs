//! The apply engine of Flux with the folder that examples/flux.yaml names. Its controllers do not run.

use super::fixture::{Lab, Tool, tool_path};
use anyhow::{Context, Result};
use serde_json::Value;
use std::path::Path;
use tests::process::output;

struct Flux<'a>(&'a Lab);

impl Flux<'_> {
    async fn run(&self, verb: &str) -> Result<String> {
        let example = std::fs::read_to_string(self.0.folder.join("examples/flux.yaml"))?;
        let objects: Vec<Value> = serde_saphyr::from_multiple(&example)?;
        let path = objects.iter().find_map(|it| it["spec"]["path"].as_str()).context("no path")?;
        self.0.kubectl(&format!("kustomize {path} --output built.yaml")).await?;
        let mut command = self.0.command(Path::new("sh"), "-c");
        command.arg(r#""$0" "$1" <built.yaml"#).arg(tool_path("flux-apply").await?).arg(verb);
        output(command).await
    }
}

impl Tool for Flux<'_> {
    async fn apply(&self, address: &str) -> Result<()> {
        self.0.set_address_in_kustomization(address)?;
        self.run("apply").await.map(drop)
    }

    async fn check_no_drift(&self, _: &str) -> Result<()> {
        assert_eq!(self.run("apply").await?.trim(), "Service/default/web unchanged");
        Ok(())
    }

    async fn prune(&self) -> Result<()> {
        self.run("prune").await.map(drop)
    }
}

#[tokio::test]
async fn revert_takes_a_mistyped_address_back() -> Result<()> {
    let lab = Lab::with_programs().await?;
    lab.check_tool(&Flux(&lab)).await
}
