//! Port filter: at the address of a Service, new connections pass only to the ports of Services, and only from the clients that these
//! admit.
//!
//! | rule | applies | to packets from |
//! | --- | --- | --- |
//! | other ports are closed | on the node that has the address | every interface but `lo` |
//! | source ranges hold | on every node, because direct server return passes packets on before any filter | uplinks |
//! | the ping of a probe gets no reply | on a node that has attached a routed address before it is in a status | every interface but `lo` |

pub mod changes;
pub mod options;
pub mod planning;
pub mod table;

use crate::model::host_network::HostNetwork;
use crate::model::interface::{InterfaceName, InterfaceVip};
use crate::model::traffic_rules::{OpenPorts, RestrictedPortsByVip, TrafficRules};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{Protocol, ServicePort};

/// Port of DHCP clients (RFC 2131 section 4.1). It is open on every address, because a server may answer from any of its own.
pub(crate) const DHCP_CLIENT_PORT: ServicePort = ServicePort { protocol: Protocol::Udp, port: 68 };

/// What the table of this node contains.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FilterRules {
    /// The addresses whose other ports are closed, each with its open ones.
    pub open_ports: BTreeMap<Vip, Arc<BTreeSet<ServicePort>>>,
    /// The ports that admit only some clients.
    pub restricted_ports: RestrictedPortsByVip,
    /// The interfaces by which those clients arrive.
    pub uplinks: BTreeSet<InterfaceName>,
    /// The addresses that must not reply to the ping of a probe.
    pub unconfirmed: BTreeSet<Vip>,
}

impl FilterRules {
    /// Returns the rules of a node that has added `vips` for Services, or is about to. An address that has left the `plan` is about to be
    /// removed, and keeps the rules that it had `before`.
    #[must_use]
    pub fn new(vips: impl IntoIterator<Item = Vip>, plan: &TrafficRules, before: &Self) -> Self {
        let mut rules = Self {
            open_ports: BTreeMap::new(),
            restricted_ports: plan.restricted_ports.clone(),
            uplinks: plan.uplinks.clone(),
            unconfirmed: BTreeSet::new(),
        };
        for vip in vips {
            if plan.unconfirmed.contains(&vip) {
                rules.unconfirmed.insert(vip);
            }
            match plan.open_ports.get(&vip) {
                Some(OpenPorts::All) => {}
                Some(OpenPorts::Only(ports)) => {
                    rules.open_ports.insert(vip, Arc::clone(ports));
                }
                None => rules.keep(vip, before),
            }
        }
        rules
    }

    fn keep(&mut self, vip: Vip, before: &Self) {
        let Some(ports) = before.open_ports.get(&vip) else { return };
        self.open_ports.insert(vip, Arc::clone(ports));
        if let Some(restricted) = before.restricted_ports.get(&vip) {
            self.restricted_ports.entry(vip).or_insert_with(|| restricted.clone());
            self.uplinks.extend(before.uplinks.iter().cloned());
        }
    }

    /// Returns whether no table is needed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.open_ports.is_empty()
            && self.restricted_ports.is_empty()
            && self.unconfirmed.is_empty()
    }

    /// Returns whether some Service admits no client of a family that it has an address of.
    #[must_use]
    pub fn needs_resets(&self) -> bool {
        self.restricted_ports.values().flatten().any(|restricted| restricted.clients.is_empty())
    }
}

/// Returns the addresses that kube-vip has put on this node for Services, or is about to because they are `wanted`.
#[must_use]
pub fn added_vips(
    wanted: &BTreeSet<InterfaceVip>,
    control_plane: &BTreeSet<IpAddr>,
    network: &HostNetwork,
) -> BTreeSet<Vip> {
    let mut added: BTreeSet<_> = network.our_addresses().map(|address| address.ip).collect();
    let mut of_other_programs = BTreeSet::new();
    for address in network.other_addresses() {
        if !address.may_be_vip() {
            of_other_programs.insert((&address.interface, address.ip));
        } else if address.interface.0 == "lo" {
            // Those that are kept local for IPVS have no mark.
            added.insert(address.ip);
        }
    }
    for InterfaceVip { interface, vip } in wanted {
        if !of_other_programs.contains(&(interface, vip.ip())) {
            added.insert(vip.ip());
        }
    }
    added.difference(control_plane).filter_map(|ip| Vip::new(*ip).ok()).collect()
}

#[cfg(test)]
mod tests;
