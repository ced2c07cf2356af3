//! The port filter of whole processes, with default settings: what clients reach at the address of a Service.

mod kernels;
mod lifecycle;
mod with_kube_proxy;

use anyhow::{Result, bail};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tests::e2e_hosts::{CLIENT, ipv4, ipv6};
use tests::lan::Lan;
use tests::peers::backends::Session;
use tests::wait::{self, LATER};
use tokio::time::timeout;

const VIPS: [IpAddr; 2] = [ipv4(100), ipv6(100)];
/// Where the tests start a program of the node, which listens on all its addresses.
const SSH: u16 = 22;
/// How long nothing may answer until a connection counts as dropped.
const SILENCE: Duration = Duration::from_millis(500);

/// Waits until `backend` answers the connections of `host` to `target`.
async fn await_answer(lan: &Lan, host: &str, target: SocketAddr, backend: &str) -> Result<()> {
    wait::answer(&format!("{backend} at {target} for {host}"), LATER, || async {
        let session = timeout(SILENCE * 2, Session::open_from(lan, host, target)).await??;
        anyhow::ensure!(session.backend == backend, "{} answers", session.backend);
        Ok(())
    })
    .await
}

/// Fails unless a connection of `host` to `target` gets no answer at all, not even a reset.
async fn ensure_dropped(lan: &Lan, host: &str, target: SocketAddr) -> Result<()> {
    match timeout(SILENCE, Session::open_from(lan, host, target)).await {
        Err(_) => Ok(()),
        Ok(Ok(session)) => bail!("{} answers {host} at {target}", session.backend),
        Ok(Err(error)) => bail!("{host} gets an error from {target}: {error:#}"),
    }
}

/// Waits until the client's connections to `target` are dropped.
async fn await_dropped(lan: &Lan, target: SocketAddr) -> Result<()> {
    wait::answer(&format!("silence at {target}"), LATER, || ensure_dropped(lan, CLIENT, target))
        .await
}
