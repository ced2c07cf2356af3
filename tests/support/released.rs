//! Released versions, to upgrade from.

use crate::local::root;
use crate::process::output;
use anyhow::Result;
use std::path::PathBuf;
use tokio::process::Command;

/// The last one. A test that needs an older one has that in its name, as `0_2_0`, and runs in `make soak`.
pub const LAST: &str = "0.5.0";

/// The folder with the programs and images of `version`.
///
/// # Errors
/// There is no such version, or it cannot be built.
pub async fn folder(version: &str) -> Result<PathBuf> {
    let mut script = Command::new(root().join("tests/released.sh"));
    script.arg(version);
    Ok(output(script).await?.trim().into())
}
