//! Addresses that go into the status of a Service although no node announces them. No owner has probed them, and kube-proxy
//! would take the traffic for a host that has one. So the node that writes the status probes them first.

use crate::model::eligible_service::EligibleService;
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::state::State;
use crate::model::state::ownership::WantedProbes;
use crate::planner::features::Features;
use crate::planner::service_eligibility::ClassifiedServices;
use crate::planner::state::PlannerState;
use std::collections::BTreeSet;
use types::address::Vip;

/// Decides which addresses need a probe.
pub(super) struct ProbeRule<'a> {
    /// Addresses that are in the status of a Service that may have them.
    reported: BTreeSet<Vip>,
    resolver: &'a InterfaceResolver<'a>,
    state: &'a State,
    features: &'a Features,
}

impl<'a> ProbeRule<'a> {
    pub(super) fn new(
        classified: &ClassifiedServices<'_>,
        resolver: &'a InterfaceResolver<'a>,
        all: &'a PlannerState,
    ) -> Self {
        let PlannerState { common: state, features } = all;
        let admitted = classified.announced.iter().chain(&classified.without_endpoints);
        let reported = admitted.flat_map(|eligible| {
            eligible.vips().filter(|vip| eligible.service.has_in_status(*vip))
        });
        Self { reported: reported.collect(), resolver, state, features }
    }

    /// Returns the addresses of `eligible` that need a probe.
    pub(super) fn wanted_probes(&self, eligible: &EligibleService<'_>) -> WantedProbes {
        if !eligible.announcement().layer2 {
            return WantedProbes::new();
        }
        let new = eligible.vips().filter(|vip| !self.reported.contains(vip));
        let is_leased = |vip: &Vip| self.features.is_leased(&eligible.service.key, *vip);
        let probe = |vip| {
            let interface =
                self.resolver.interface_of_subnet(vip).filter(|interface| interface.carrier)?;
            (!self.state.ownership.is_announced(&interface.name, vip))
                .then(|| (vip, interface.clone()))
        };
        new.filter(|vip| !is_leased(vip)).filter_map(probe).collect()
    }

    /// Returns an address of `eligible` for which another host answers.
    pub(super) fn address_in_use(&self, eligible: &EligibleService<'_>) -> Option<Vip> {
        self.wanted_probes(eligible)
            .into_keys()
            .find(|vip| self.state.ownership.probe_result(*vip) == Some(true))
    }
}
