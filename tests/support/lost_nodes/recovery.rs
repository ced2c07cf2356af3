//! Measures for how long new connections fail after a cable is pulled.

use crate::e2e_hosts::CLIENT;
use crate::lan::faults::Fault;
use crate::lan::{Lan, netns_socket};
use anyhow::{Result, bail};
use futures::{StreamExt, stream};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// 200 connections. If a third of them still went to a lost pod, they would not all work by chance.
pub const PROOF_TIME: Duration = Duration::from_secs(2);
const CONNECTION_INTERVAL: Duration = Duration::from_millis(10);
/// Less than a second, so that a connection fails if it needs a second SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);
/// More than begin within that time, so that none waits for another.
const MAX_PENDING: usize = 128;
/// Three minutes.
const MAX_CONNECTIONS: u32 = 18_000;

/// What the client saw.
#[derive(Debug, Clone, Copy, Default)]
pub struct Recovery {
    /// Time from the cut to the first connection from which on all have worked.
    pub after: Duration,
    /// Connections that failed until then.
    pub failed: u32,
}

/// Pulls the cable of `node`, and opens 100 connections a second to port 80 of `address` until all have worked for `proof_time`.
/// The cable stays out until the fault is dropped.
///
/// # Errors
/// The nodes do not settle before, or connections go on failing.
pub async fn pull_cable(
    lan: &Lan,
    node: &str,
    address: IpAddr,
    proof_time: Duration,
) -> Result<(Recovery, Fault)> {
    // Otherwise the cut would wait for the nodes to settle, and that would be measured, too.
    let _settled = lan.begin_fault().await?;
    let cut_at = Instant::now();
    let cable = lan.cut(node).await?;
    let target = SocketAddr::new(address, 80);
    let mut attempts = stream::iter(0..MAX_CONNECTIONS)
        .map(|number| connect_at(lan, target, cut_at + CONNECTION_INTERVAL * number))
        .buffered(MAX_PENDING);
    let mut recovery = Recovery::default();
    while let Some((began_at, has_worked)) = attempts.next().await {
        let since_cut = began_at.duration_since(cut_at);
        if !has_worked {
            recovery.after = since_cut + CONNECTION_INTERVAL;
            recovery.failed += 1;
        } else if since_cut >= recovery.after + proof_time {
            return Ok((recovery, cable));
        }
    }
    bail!("connections to {address} still fail {:?} after the loss of {node}", recovery.after)
}

/// Returns when the attempt really began, and whether it has worked.
async fn connect_at(lan: &Lan, target: SocketAddr, due: Instant) -> (Instant, bool) {
    sleep_until(due).await;
    let began_at = Instant::now();
    let connected = timeout(CONNECT_TIMEOUT, netns_socket::connect(lan, CLIENT, target)).await;
    (began_at, matches!(connected, Ok(Ok(_))))
}
