//! Events that only look like a fault. No client may notice one (docs/development/harmless-events.md).

use super::cluster::{Cluster, Process};
use super::network::RouterName;
use super::steps::DELETE_TABLES;
use crate::dhcp::fixture::shell;
use anyhow::Result;
use serde::Serialize;
use std::time::Duration;
use tests::e2e_hosts::NODES;
use tokio::time::sleep;

const AS_NOBODY: &str = "setpriv --reuid 65534 --regid 65534 --clear-groups";
const PAUSE: Duration = Duration::from_secs(2);
/// Longer than a loss takes to be reported, and than the routers keep the routes of a node without a session.
const LOSS_TIME: Duration = Duration::from_secs(40);

#[derive(Debug, Clone, Copy, Serialize)]
pub(super) enum Harmless {
    /// On all nodes, a user holds a silent connection to the router's port for a second. curl is not harmless here:
    /// BIRD takes it for an error of the node, and drops its routes. A lab with FRR has that check.
    CheckRouterPort,
    /// A user connects to the ports of kube-vip and kube-proxy on this node, and sends no HTTP.
    ScanPorts(&'static str),
    /// A backup stalls this process.
    Pause(Process),
    /// It stalls kube-proxy on all nodes.
    PauseProxies,
    ReloadFirewall(&'static str),
    /// The link to this node drops every fifth hello of each other node, and nothing of any client.
    LoseHellos(&'static str),
}

impl Harmless {
    /// Returns one of each. The last one lasts until the consequences of the others would show.
    pub(super) fn all(mut pick_node: impl FnMut() -> &'static str) -> [Self; 7] {
        [
            Self::ScanPorts(pick_node()),
            Self::Pause(Process::Announcer(pick_node())),
            Self::Pause(Process::Router(RouterName::Main)),
            Self::PauseProxies,
            Self::ReloadFirewall(pick_node()),
            Self::CheckRouterPort,
            Self::LoseHellos(pick_node()),
        ]
    }

    pub(super) async fn apply(self, cluster: &mut Cluster) -> Result<()> {
        match self {
            Self::CheckRouterPort => {
                let router = RouterName::Main.address();
                let telnet = format!("bash -c 'exec 3</dev/tcp/{router}/179 && sleep 1'");
                for node in NODES {
                    shell(&cluster.segment, node, &format!("{AS_NOBODY} {telnet}")).await?;
                }
            }
            Self::ScanPorts(node) => {
                let scan =
                    "for port in 2112 10249 10256; do echo scan >/dev/tcp/127.0.0.1/$port; done";
                shell(&cluster.segment, node, &format!("{AS_NOBODY} bash -ec '{scan}'")).await?;
            }
            Self::Pause(process) => {
                cluster.running(process)?.signal("STOP").await?;
                sleep(PAUSE).await;
                cluster.running(process)?.signal("CONT").await?;
            }
            Self::PauseProxies => {
                cluster.signal_proxies("STOP").await?;
                sleep(PAUSE).await;
                cluster.signal_proxies("CONT").await?;
            }
            Self::ReloadFirewall(node) => drop(shell(&cluster.segment, node, DELETE_TABLES).await?),
            Self::LoseHellos(node) => {
                let hellos = "meta pkttype multicast meta l4proto udp";
                let rules = NODES.map(|from| {
                    format!("iifname p-{from} oifname p-{node} {hellos} numgen inc mod 5 0 drop\n")
                });
                let fault = cluster.segment.drop_frames(&rules.concat()).await?;
                sleep(LOSS_TIME).await;
                fault.mend();
            }
        }
        Ok(())
    }
}
