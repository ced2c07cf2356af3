//! When the planned rules are in the kernel, and which conntrack entries they outdate.

use crate::lost_nodes::planning::{AffectedServices, PortRules};
use crate::wire::conntrack::ConntrackEntry;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;
use types::kubernetes::{NodeName, Protocol};
use types::state_machine::Time;

/// Time that kube-proxy gets to follow the last EndpointSlice. By default it changes its rules once a second at most.
const PROXY_SYNC_TIME: Duration = Duration::from_secs(2);

/// The nodes that are avoided.
#[derive(Debug, Default)]
pub struct Avoidance {
    nodes: BTreeSet<NodeName>,
    /// Set once all EndpointSlices have caught up.
    ends_at: Option<Time>,
}

impl Avoidance {
    /// Returns the rules that the kernel should have at `now`. They end together, so that the table is not replaced for each
    /// EndpointSlice that catches up.
    pub fn update(&mut self, now: Time, services: &AffectedServices) -> PortRules {
        let listed: BTreeSet<&NodeName> =
            services.values().flat_map(|service| &service.listed_nodes).collect();
        if !listed.is_empty() {
            self.nodes = listed.into_iter().cloned().collect();
            self.ends_at = None;
        } else if services.is_empty() || self.ends_at.is_some_and(|end| now >= end) {
            *self = Self::default();
        } else if !self.nodes.is_empty() && self.ends_at.is_none() {
            self.ends_at = Some(now + PROXY_SYNC_TIME);
        }
        if self.nodes.is_empty() {
            return PortRules::new();
        }
        services.values().flat_map(|service| service.ports.clone()).collect()
    }

    /// Returns the nodes that those rules avoid.
    #[must_use]
    pub const fn nodes(&self) -> &BTreeSet<NodeName> {
        &self.nodes
    }

    /// Returns when the rules change without a new plan.
    #[must_use]
    pub const fn next_timeout(&self) -> Option<Time> {
        self.ends_at
    }
}

/// Returns whether `entry` leads to a lost pod and should be deleted, so that the next packet of its client meets the `rules`.
#[must_use]
pub fn is_outdated(entry: &ConntrackEntry, rules: &PortRules) -> bool {
    let [_, vip, pod, _] = entry.addresses;
    let [_, vip_port, pod_port, _] = entry.ports;
    let Some(port) = entry.service_port(vip_port) else { return false };
    // An answered connection goes on if the node comes back, or was never lost.
    if port.protocol == Protocol::Tcp && (entry.is_open_tcp || entry.is_closed_tcp) {
        return false;
    }
    rules.get(&(vip, port)).is_some_and(|rule| rule.lost.contains(&SocketAddr::new(pod, pod_port)))
}
