//! Keeps VIPs local on their former owner where kube-proxy runs in mode ipvs.
//!
//! IPVS sees only packets to local addresses. kube-proxy puts a VIP on `kube-ipvs0` unless the node has it already, and looks again
//! when a Service changes, or after an hour. Until then a former owner would route the packets of its connections back to the owner.
//! So it gets the VIP on `lo`, without our mark: the address is not owned, and expires by itself.

use crate::forwarding::{RENEW_INTERVAL, RulesByInterface, TABLE_LIFETIME};
use crate::net::addresses::AddressClient;
use crate::net::strict_arp::has_ipvs_with_strict_arp;
use announcer_core::model::host_network::HostNetwork;
use announcer_core::model::interface::{InterfaceAddress, InterfaceName};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use types::address::Vip;
use types::log_once::LogOnce;

/// Limit of the time for which the removal of VIPs waits for this.
const NETLINK_TIMEOUT: Duration = Duration::from_secs(1);

/// The VIPs on `lo`.
#[derive(Debug)]
pub(crate) struct LoopbackVips {
    client: AddressClient,
    renew_at: BTreeMap<Vip, Instant>,
    logged_errors: LogOnce<String>,
}

impl LoopbackVips {
    pub(crate) fn new(client: &AddressClient) -> Self {
        let client = client.without_mark().with_host_scope_on_loopback();
        Self { client, renew_at: BTreeMap::new(), logged_errors: LogOnce::new() }
    }

    /// Adds or renews the VIPs that this node has offered or given away, or has a share of. Call it before they leave their interface.
    pub(crate) async fn sync(
        &mut self,
        rules_rx: &watch::Receiver<RulesByInterface>,
        network: &HostNetwork,
    ) {
        let now = Instant::now();
        self.renew_at.retain(|_, renew_at| now < *renew_at);
        let by_interface = rules_rx.borrow().clone();
        let mut due: Vec<Vip> = Vec::new();
        for (interface, rules) in &by_interface {
            let former = rules.former.keys().chain(&rules.steered_here).copied();
            let mut in_layer2 = former.filter(|vip| !rules.reach.is_routed(*vip)).peekable();
            // Without strictARP the node would answer for an address on `lo`.
            if in_layer2.peek().is_some() && has_ipvs_with_strict_arp(interface, network) {
                due.extend(in_layer2.filter(|vip| !self.renew_at.contains_key(vip)));
            }
        }
        if due.is_empty() {
            return;
        }
        self.renew_at.extend(due.iter().map(|vip| (*vip, now + RENEW_INTERVAL)));
        let on_loopback = |vip: &Vip| InterfaceAddress {
            interface: InterfaceName("lo".to_owned()),
            index: 1,
            ip: vip.ip(),
            prefix_len: if vip.ip().is_ipv4() { 32 } else { 128 },
        };
        let addresses: Vec<_> = due.iter().map(on_loopback).collect();
        let error =
            match timeout(NETLINK_TIMEOUT, self.client.renew(&addresses, TABLE_LIFETIME)).await {
                Ok(errors) => errors.first().map(ToString::to_string),
                Err(elapsed) => Some(elapsed.to_string()),
            };
        for error in self.logged_errors.update(error) {
            tracing::warn!(%error, "cannot keep VIPs local for IPVS, connections may end when their VIP moves");
        }
    }
}
