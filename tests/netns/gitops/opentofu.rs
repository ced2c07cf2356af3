//! OpenTofu with examples/opentofu.

use super::fixture::{Lab, Tool, tool_path};
use anyhow::{Context, Result};
use tests::process::output;

struct OpenTofu<'a>(&'a Lab);

impl OpenTofu<'_> {
    async fn run(&self, words: &str) -> Result<()> {
        let words = format!("-chdir=examples/opentofu {words} -no-color");
        let mut command = self.0.command(&tool_path("tofu").await?, &words);
        command.env("KUBE_CONFIG_PATH", self.0.segment.api.admin());
        output(command).await.map(drop)
    }

    /// Installs the provider from its package, which has it in a folder with the name of its registry.
    async fn init(&self) -> Result<()> {
        let plugins = tool_path("tofu").await?.with_file_name("env/plugins");
        let registry = std::fs::read_dir(&plugins)?.next().context("no provider")??.file_name();
        let file = "examples/opentofu/main.tf";
        let text = std::fs::read_to_string(self.0.folder.join(file))?;
        self.0.write(
            file,
            &text.replace("hashicorp/", &format!("{}/hashicorp/", registry.display())),
        )?;
        self.run(&format!("init -plugin-dir={}", plugins.display())).await
    }
}

impl Tool for OpenTofu<'_> {
    async fn apply(&self, address: &str) -> Result<()> {
        self.run(&format!("apply -auto-approve -var address={address}")).await
    }

    async fn check_no_drift(&self, address: &str) -> Result<()> {
        self.run(&format!("plan -detailed-exitcode -var address={address}")).await
    }

    async fn prune(&self) -> Result<()> {
        self.run("destroy -auto-approve").await
    }
}

#[tokio::test]
async fn revert_takes_a_mistyped_address_back() -> Result<()> {
    let lab = Lab::with_programs().await?;
    let tofu = OpenTofu(&lab);
    tofu.init().await?;
    lab.check_tool(&tofu).await
}
