//! HAProxy (Debian package haproxy): a reader of the PROXY protocol, and the peer of the benchmark.

use crate::cluster::SOON;
use crate::lan::Lan;
use crate::local::ScratchFile;
use crate::process::Running;
use anyhow::{Context, Result};

/// Starts it on `host` with this configuration, and waits until it listens.
///
/// # Errors
/// It is not installed, or refuses the configuration.
pub async fn start(lan: &Lan, host: &str, configuration: &str) -> Result<Running> {
    let file = ScratchFile::with(configuration)?;
    let mut command = lan.on(host, "setpriv");
    command.args(["--pdeathsig", "KILL", "--", "haproxy", "-db", "-f"]).arg(file.path());
    let running = Running::start(command)?;
    let owner = format!("pid={},", running.pid()?);
    let listens = crate::cluster::wait::answer("HAProxy to listen", SOON, || async {
        let mut command = lan.on(host, "ss");
        command.args(["--listening", "--tcp", "--processes"]);
        anyhow::ensure!(crate::process::output(command).await?.contains(&owner), "no socket");
        Ok(())
    });
    listens.await.with_context(|| format!("Debian package haproxy: {}", running.last_lines()))?;
    Ok(running)
}
