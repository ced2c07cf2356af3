//! Addresses that another host has taken while this node announces them. The owner keeps them, asks
//! whether that host is still there, and warns for as long as it is.

use crate::model::eligible_service::EligibleService;
use crate::model::problems::ServiceWarning;
use crate::model::state::State;
use crate::model::state::ownership::{AnswerChecks, WantedProbe, WantedProbes};
use crate::planner::state::Inputs;
use types::address::Vip;
use types::kubernetes::Service;
use types::ready::Ready;
use types::reason::Reason;

/// Returns the addresses of `eligible` that this node announces and has to probe.
fn suspected_vips<'a>(
    eligible: &'a EligibleService<'_>,
    state: &'a State,
) -> impl Iterator<Item = Vip> {
    let ownership = &state.ownership;
    eligible.vips().filter(move |vip| {
        (ownership.is_disputed(*vip) || is_reported(eligible.service))
            && eligible
                .group
                .as_ref()
                .is_some_and(|(interface, _)| ownership.is_announced(interface, *vip))
    })
}

/// The condition carries the conflict over a restart, after which the host may send nothing.
fn is_reported(service: &Service) -> bool {
    matches!(service.ready(), Some(Ready::WithWarning(problem)) if problem.is(Reason::AddressConflict))
}

pub(crate) fn wanted_probes(eligible: &EligibleService<'_>, inputs: &Inputs<'_>) -> WantedProbes {
    let Inputs { state, resolver, .. } = inputs;
    let with_interface = |vip| {
        let interface = resolver.interface(&eligible.placement.group.0).ok()?.clone();
        Some((vip, WantedProbe { interface, checks: AnswerChecks::default() }))
    };
    suspected_vips(eligible, state).filter_map(with_interface).collect()
}

pub(crate) fn warning(eligible: &EligibleService<'_>, state: &State) -> Option<ServiceWarning> {
    let with_result = |result| {
        suspected_vips(eligible, state).find(|vip| state.ownership.probe_result(*vip) == result)
    };
    // After a restart the warning stays until the first probes have ended.
    let unprobed = with_result(None).filter(|_| is_reported(eligible.service));
    let vip = with_result(Some(true)).or(unprobed)?;
    // Not the sentence of `occupied_message`, for which the cloud provider may choose another address.
    let message = format!(
        "{vip} is also used by another host, which gets some or all clients: remove it from that host and from the range of the DHCP server; \"kubectl vip doctor\" shows its MAC address"
    );
    Some(ServiceWarning::OfFeature { reason: Reason::AddressConflict, message })
}
