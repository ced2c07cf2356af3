//! What the tests of clouds share.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use simulation::cloud::double::API_KEY;
use simulation::cloud::metal_double::{BASE_PATH, MetalDouble, PROJECT_ID};
use tests::cloud_api::CloudServer;
use tests::cluster::SOON;
use tests::lan::Lan;
use tests::lan::faults::{Fault, Frames};
use tests::local::ScratchFile;
use tests::process::Running;

/// Returns a `cloud-sa.json` for `server`, with the keys in `more`.
pub(crate) fn provider_config(
    server: &CloudServer<MetalDouble>,
    more: &Value,
) -> Result<ScratchFile> {
    let mut config = json!({"apiKey": API_KEY, "projectId": PROJECT_ID, "base-url": format!("{}{BASE_PATH}", server.origin)});
    config
        .as_object_mut()
        .into_iter()
        .for_each(|fields| fields.extend(more.as_object().cloned().unwrap_or_default()));
    ScratchFile::with(&config.to_string())
}

/// Drops all hellos, as the network of a cloud does.
pub(crate) async fn drop_hellos(lan: &Lan) -> Result<Fault> {
    lan.lose(100, Frames::Udp(2119)).await
}

/// Waits for a line with `text` in the log of `process`.
pub(crate) async fn logs(process: &mut Running, text: &str) -> Result<()> {
    process.line(0, |line| line.contains(text).then_some(()), text, SOON).await
}

pub(crate) fn check_key_is_not_logged(process: &Running) -> Result<()> {
    let line = process.lines().into_iter().find(|line| line.contains(API_KEY));
    ensure!(line.is_none(), "the key is in the log: {line:?}");
    Ok(())
}
