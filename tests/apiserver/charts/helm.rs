//! Helm, as tools/program.sh provides it.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::path::{Path, PathBuf};
use tests::api_server::Bare;
use tests::cluster::SYSTEM;
use tests::local::{ScratchFile, root};
use tests::process::{Ended, output, run};
use tests::scratch::ScratchFolder;
use tokio::process::Command;

/// Helm with folders of its own for what it keeps.
pub(super) struct Helm {
    program: PathBuf,
    home: ScratchFolder,
}

impl Helm {
    /// Builds it where that was not done before.
    pub(super) async fn built() -> Result<Self> {
        let mut build = Command::new(root().join("tools/program.sh"));
        build.arg("helm");
        Ok(Self { program: output(build).await?.trim().into(), home: ScratchFolder::new()? })
    }

    /// The folder of the program.
    pub(super) fn folder(&self) -> &Path {
        self.program.parent().unwrap_or(&self.program)
    }

    /// Has `command` and what it starts keep everything in the folders of this.
    pub(super) fn at_home(&self, command: &mut Command) {
        for (variable, folder) in [
            ("HELM_CACHE_HOME", "cache"),
            ("HELM_CONFIG_HOME", "config"),
            ("HELM_DATA_HOME", "data"),
            ("KUBECACHEDIR", "kubectl"),
        ] {
            command.env(variable, self.home.join(folder));
        }
    }

    async fn run(&self, words: &[&str]) -> Result<Ended> {
        let mut command = Command::new(&self.program);
        command.args(words).args(["--namespace", SYSTEM]).current_dir(root());
        self.at_home(&mut command);
        run(command).await
    }

    /// The objects of the release `name` of `chart` with `values`, or why there are none.
    pub(super) async fn render(
        &self,
        name: &str,
        chart: &str,
        values: &Value,
    ) -> Result<Result<Vec<Value>, String>> {
        let file = ScratchFile::with(&values.to_string())?;
        let file = file.path().to_string_lossy();
        let ended = self.run(&["template", name, &folder(chart), "--values", &file]).await?;
        if !ended.status.success() {
            return Ok(Err(ended.stderr));
        }
        let objects: Vec<Option<Value>> = serde_saphyr::from_multiple(&ended.stdout)
            .with_context(|| format!("{chart} with {values} is no YAML:\n{}", ended.stdout))?;
        Ok(Ok(objects.into_iter().flatten().collect()))
    }

    /// Runs Helm with every right on `bare`; returns what it prints.
    pub(super) async fn on(&self, bare: &Bare, words: &[&str]) -> Result<String> {
        let kubeconfig = bare.admin().to_string_lossy();
        let ended = self.run(&[words, &["--kubeconfig", &kubeconfig]].concat()).await?;
        ensure!(ended.status.success(), "helm {}: {}", words.join(" "), ended.stderr);
        Ok(ended.stdout)
    }
}

/// Where `chart` is.
pub(super) fn folder(chart: &str) -> String {
    format!("manifests/charts/{chart}")
}
