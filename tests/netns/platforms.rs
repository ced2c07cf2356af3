//! What differs between hosts and clusters: kernels, firewalls, network managers, and the version and datastore of Kubernetes.

#![allow(clippy::print_stdout, reason = "tests print measured outages, shown with --nocapture")]

mod busy_nftables;
mod firewalls;
mod flushed_ruleset;
mod kine;
mod network_managers;
mod older_kernels;
mod oldest_kubernetes;
mod saved_rulesets;
mod systemd;

use anyhow::Result;
use tests::lan::Lan;
use tests::process::output;

/// Returns what the command `line` prints on `host`.
async fn shell(lan: &Lan, host: &str, line: &str) -> Result<String> {
    let mut command = lan.on(host, "bash");
    command.args(["-euo", "pipefail", "-c", line]);
    output(command).await
}
