//! What announcers say and install about lost nodes.

use crate::lan::Lan;
use crate::process::output;
use crate::wait::{self, LATER};
use anyhow::{Context, Result, ensure};

/// Waits until `node` gets answers to its pings from all other nodes, and has no table for lost ones.
///
/// # Errors
/// It is not so in time.
pub async fn await_all_answering(lan: &Lan, node: &str) -> Result<()> {
    wait::answer(&format!("all nodes to answer the pings of {node}"), LATER, || async {
        let status = lan.status_of(node).await?.lost_nodes.context("no lostNodes")?;
        ensure!(
            status.answering.len() + 1 == lan.nodes().len() && status.avoided.is_empty(),
            "{status:?}"
        );
        let tables = nft(lan, node, "list tables").await?;
        ensure!(!tables.contains("kube-vip.lost"), "{tables}");
        Ok(())
    })
    .await
}

/// Waits until `node` avoids `lost`, and no other.
///
/// # Errors
/// It is not so in time.
pub async fn await_avoided(lan: &Lan, node: &str, lost: &str) -> Result<()> {
    wait::answer(&format!("{node} to avoid {lost}"), LATER, || async {
        let status = lan.status_of(node).await?.lost_nodes.context("no lostNodes")?;
        let avoided: Vec<&str> =
            status.avoided.iter().map(|avoided| avoided.node.as_str()).collect();
        ensure!(avoided == [lost], "{status:?}");
        Ok(())
    })
    .await
}

/// Runs `script` with `nft` on `node`, and returns its output.
///
/// # Errors
/// nft refuses.
pub async fn nft(lan: &Lan, node: &str, script: &str) -> Result<String> {
    let mut command = lan.on(node, "nft");
    command.arg(script);
    output(command).await
}
