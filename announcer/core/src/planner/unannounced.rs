//! Addresses that go into the status of a Service although no node announces them. No owner has probed them, and kube-proxy
//! would take the traffic for a host that has one. So the node that writes the status probes them first.

use crate::model::config::Config;
use crate::model::interface::Interface;
use crate::planner::groups::InterfaceResolver;
use crate::planner::service_eligibility::{ClassifiedServices, EligibleService};
use crate::planner::state::ClusterState;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;

/// Addresses to probe by ARP or NDP, with the interface of their subnet.
pub type WantedProbes = BTreeMap<Vip, Interface>;
/// For those of them that were probed: whether a host answers.
pub type ProbeResults = BTreeMap<Vip, bool>;

/// Decides which addresses need a probe.
pub(super) struct ProbeRule<'a> {
    /// Addresses that are in the status of a Service that may have them.
    reported: BTreeSet<Vip>,
    resolver: &'a InterfaceResolver<'a>,
    state: &'a ClusterState,
    uses_arp: bool,
}

impl<'a> ProbeRule<'a> {
    pub(super) fn new(
        classified: &ClassifiedServices<'_>,
        resolver: &'a InterfaceResolver<'a>,
        (state, config): (&'a ClusterState, &Config),
    ) -> Self {
        let admitted = classified.announced.iter().chain(&classified.without_endpoints);
        let reported =
            admitted.flat_map(|it| it.vips().filter(|vip| it.service.has_in_status(*vip)));
        Self { reported: reported.collect(), resolver, state, uses_arp: config.arp }
    }

    /// Returns the addresses of `eligible` that need a probe.
    pub(super) fn probes(&self, eligible: &EligibleService<'_>) -> WantedProbes {
        let new = eligible.vips().filter(|vip| self.uses_arp && !self.reported.contains(vip));
        // A DHCP client has probed its own.
        let is_leased = |vip: &Vip| {
            self.state.dhcp().address(&eligible.service.key, vip.family()) == Some(*vip)
        };
        let probe = |vip| {
            let interface = self.resolver.interface_of_subnet(vip).filter(|it| it.carrier)?;
            (!self.state.is_announced(&interface.name, vip)).then(|| (vip, interface.clone()))
        };
        new.filter(|vip| !is_leased(vip)).filter_map(probe).collect()
    }

    /// Returns an address of `eligible` for which another host answers.
    pub(super) fn address_in_use(&self, eligible: &EligibleService<'_>) -> Option<Vip> {
        self.probes(eligible).into_keys().find(|vip| self.state.probe_result(*vip) == Some(true))
    }
}
