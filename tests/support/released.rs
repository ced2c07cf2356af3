//! Released versions, to upgrade from.

use crate::local::root;
use crate::process::output;
use anyhow::Result;
use std::path::PathBuf;
use std::time::Duration;
use tokio::process::Command;

/// The last one.
pub const LAST: &str = "0.3.0";
/// Versions that do not understand each other both answer for longer, and until somebody ends it.
pub const LONGEST_OVERLAP: Duration = Duration::from_secs(1);
/// Longer than any move takes; a lost address does not come back at all.
pub const LONGEST_GAP: Duration = Duration::from_secs(3);

/// The folder with the programs and images of `version`.
///
/// # Errors
/// There is no such version, or it cannot be built.
pub async fn folder(version: &str) -> Result<PathBuf> {
    let mut script = Command::new(root().join("tests/released.sh"));
    script.arg(version);
    Ok(output(script).await?.trim().into())
}
