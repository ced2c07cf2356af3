//! The programs that are compared, and the manifests that they print for themselves.

pub(crate) mod announcers;
pub(crate) mod layer2;
pub(crate) mod metallb;

use anyhow::{Context, Result};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::Duration;
use tests::cluster::SOON;
use tests::lan::Lan;
use tests::lan::settled::LastingFault;
use tests::local::binary;
use tests::process::output;
use tests::speaker;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

/// Trials of each program and event. With more, `make bench` would take over an hour.
pub(crate) const DEFAULT_TRIALS: usize = 3;
/// The columns of a table that has a line for each program.
pub(crate) const COLUMNS: [&str; 2] = ["worst", "median"];

/// Environment variables.
pub(crate) type Settings = BTreeMap<String, String>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    This,
    Original,
    /// MetalLB's.
    Speaker,
}

impl Program {
    pub(crate) const ALL: [Self; 3] = [Self::This, Self::Original, Self::Speaker];

    /// Its name in the results. tools/memory-compared.sh uses the same.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::This => "this",
            Self::Original => "original",
            Self::Speaker => "speaker",
        }
    }

    pub(crate) async fn path(self) -> Result<PathBuf> {
        match self {
            Self::This => binary("kube-vip"),
            Self::Original => speaker::build("kube-vip").await,
            Self::Speaker => speaker::build("speaker").await,
        }
    }

    /// What `kube-vip manifest` prints for these arguments. The speaker has no such command.
    pub(crate) async fn manifest(self, arguments: &[&str]) -> Result<Value> {
        let mut command = Command::new(self.path().await?);
        // Both programs would copy settings from the environment.
        command.env_clear().arg("manifest").args(arguments);
        let printed = timeout(SOON, output(command)).await.context("no manifest in time")??;
        serde_saphyr::from_str(&printed).with_context(|| format!("{self} printed {printed:?}"))
    }

    /// The variables of its DaemonSet for Services with these `flags`. Those of the speaker all depend on the node.
    pub(crate) async fn settings(self, flags: &[&str]) -> Result<Settings> {
        if self == Self::Speaker {
            return Ok(Settings::new());
        }
        let arguments = [&["daemonset", "--inCluster", "--services"], flags].concat();
        let manifest = self.manifest(&arguments).await?;
        let variables = manifest.pointer("/spec/template/spec/containers/0/env");
        let variables = variables.and_then(Value::as_array).context("a manifest without env")?;
        let name_and_value = |variable: &Value| {
            let text = |key| variable.get(key)?.as_str().map(str::to_owned);
            text("name").zip(text("value"))
        };
        Ok(variables.iter().filter_map(name_and_value).collect())
    }

    /// The original has the command line of our program but not its status page, so [`Lan::settled`] would wait for it in vain.
    /// That wait is off until the result is dropped.
    pub(crate) async fn skip_settling(self, lan: &Lan) -> Result<Option<LastingFault>> {
        Ok(if self == Self::Original { Some(lan.begin_fault().await?) } else { None })
    }
}

impl fmt::Display for Program {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// Waits for a random part of `period`, so that a fault does not always come at the same point of a timer.
pub(crate) async fn wait_for_random_part(period: Duration) {
    let thousandths = u32::try_from(RandomState::new().hash_one(()) % 1000).unwrap_or_default();
    sleep(period * thousandths / 1000).await;
}
