//! What the kernel of each node says about its addresses: whether one was ever taken away, for however short a time.

use crate::lan::Lan;
use crate::process::Running;
use crate::wait::{self, SOON};
use anyhow::{Context, Result};
use std::net::IpAddr;

/// Follows the addresses on the links of all nodes until this is dropped.
#[derive(Debug)]
pub struct AddressLog {
    nodes: Vec<Running>,
}

impl AddressLog {
    /// Starts to follow them.
    ///
    /// # Errors
    /// `ip` cannot be started.
    pub fn start(lan: &Lan) -> Result<Self> {
        let follow = |node: &String| {
            let mut command = lan.on(node, "ip");
            command.args(["-oneline", "monitor", "address"]);
            Running::start(command)
        };
        Ok(Self { nodes: lan.nodes().iter().map(follow).collect::<Result<_>>()? })
    }

    /// Waits until a node has been given `address`: from then on no removal is missed.
    ///
    /// # Errors
    /// None is in time.
    pub async fn placed(&self, address: IpAddr) -> Result<()> {
        wait::answer(&format!("{address} on a node"), SOON, || async {
            let mut lines = self.lines(address).into_iter();
            lines
                .find(|line| !line.starts_with("Deleted"))
                .context("no node was given it")
                .map(drop)
        })
        .await
    }

    /// What was said when `address` was taken from a node.
    #[must_use]
    pub fn removals(&self, address: IpAddr) -> Vec<String> {
        self.lines(address).into_iter().filter(|line| line.starts_with("Deleted")).collect()
    }

    fn lines(&self, address: IpAddr) -> Vec<String> {
        let of_address = format!(" {address}/");
        let lines = self.nodes.iter().flat_map(Running::lines);
        lines.filter(|line| line.contains(&of_address)).collect()
    }
}
