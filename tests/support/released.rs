//! Released versions, to upgrade from.

use crate::local::root;
use crate::process::output;
use anyhow::Result;
use std::path::PathBuf;
use tokio::process::Command;

/// Returns all versions, the oldest first.
pub fn versions() -> impl Iterator<Item = &'static str> {
    include_str!("../releases.txt").lines().filter_map(|line| line.split(' ').next())
}

/// Returns the last version. It is the only one that has to run beside today's programs.
#[must_use]
pub fn last() -> &'static str {
    versions().last().unwrap_or_default()
}

/// Returns the version whose programs a test stops before it starts today's: that in `UPGRADE_FROM`, or the last one.
#[must_use]
pub fn version_to_replace() -> String {
    std::env::var("UPGRADE_FROM").unwrap_or_else(|_| last().to_owned())
}

/// Returns the folder with the manifests and recordings of the last version.
#[must_use]
pub fn recording() -> PathBuf {
    root().join("tests/compatibility").join(last())
}

/// The folder with the programs and images of `version`.
///
/// # Errors
/// There is no such version, or it cannot be built.
pub async fn folder(version: &str) -> Result<PathBuf> {
    let mut script = Command::new(root().join("tests/released.sh"));
    script.arg(version);
    Ok(output(script).await?.trim().into())
}
