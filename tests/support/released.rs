//! Released versions, to upgrade from.

use crate::cluster::LATER;
use crate::cluster::service::TestService;
use crate::local::root;
use crate::process::output;
use anyhow::{Context, Result};
use kube::ResourceExt;
use serde_json::Value;
use std::path::PathBuf;
use tokio::process::Command;
use types::annotations::{ALLOCATION, LOADBALANCER_IPS};

/// The last one. A test that needs an older one has that in its name, as `0_2_0`, and runs in `make soak`.
pub const LAST: &str = "0.7.0";

/// The folder with the programs and images of `version`.
///
/// # Errors
/// There is no such version, or it cannot be built.
pub async fn folder(version: &str) -> Result<PathBuf> {
    let mut script = Command::new(root().join("tests/released.sh"));
    script.arg(version);
    Ok(output(script).await?.trim().into())
}

/// Versions before 0.5.0 write no record of an allocation, and an upgrade adds it. Waits for that, and
/// completes the expected `annotations` of `service`, whose addresses are from a pool.
///
/// # Errors
/// No record is written in time.
pub async fn expect_record(service: &TestService, annotations: &mut Value) -> Result<()> {
    let annotations = annotations.as_object_mut().context("no annotations")?;
    let given =
        annotations.get(LOADBALANCER_IPS).and_then(Value::as_str).context("no addresses")?;
    let record = format!("addresses={given};from=pool");
    annotations.entry(ALLOCATION).or_insert(record.into());
    service.becomes("a record", LATER, |now| now.annotations().get(ALLOCATION).map(drop)).await
}
