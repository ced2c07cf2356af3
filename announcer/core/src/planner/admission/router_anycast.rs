//! The first address of an IPv6 subnet belongs to its routers (RFC 4291 section 2.6.1). They need not answer a
//! probe for it, and they forward nothing to it. So nodes report it as occupied without asking.

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::problems::{MissingAddress, ServiceWarning};
use crate::model::state::State;
use crate::planner::state::Inputs;
use std::collections::BTreeSet;
use types::address::{Family, Vip};
use types::kubernetes::Service;
use types::node_status::problem::{NodeProblem, ServiceCause};
use types::ready::occupied_cause;
use types::reason::Reason;

/// Returns those addresses of the `admitted` Services that have to be left to the routers.
pub(crate) fn occupied_vips(
    admitted: &[(&Service, Vec<Vip>)],
    inputs: &Inputs<'_>,
) -> BTreeSet<Vip> {
    let Inputs { state, config, .. } = inputs;
    let (mut occupied, mut in_status) = (BTreeSet::new(), BTreeSet::new());
    // Without the status, nothing shows that a Service has had the address for years.
    if !config.update_status {
        return occupied;
    }
    for (service, vips) in admitted {
        for vip in vips.iter().copied().filter(|vip| is_anycast(*vip, state, config)) {
            occupied.insert(vip);
            // Clients on the segment may reach it, so that Service keeps it, with all that share it.
            if service.has_in_status(vip) {
                in_status.insert(vip);
            }
        }
    }
    &occupied - &in_status
}

fn is_anycast(vip: Vip, state: &State, config: &Config) -> bool {
    if vip.family() != Family::V6 {
        return false;
    }
    let pool = state.cluster.pools.of(vip);
    let gateways = pool.into_iter().flat_map(|pool| pool.announcement.gateways.iter().copied());
    let own = state.network.other_addresses().iter().filter_map(|address| address.subnet());
    let mut subnets = own.chain(gateways).chain(state.cluster.subnets.containing(vip));
    // A /127 has no such address (RFC 6164).
    subnets.any(|subnet| subnet.prefix_len() < 127 && subnet.network() == vip.ip())
        && Announcement::resolve(config, pool, false).layer2
}

/// Returns the report about such an address, by which the cloud provider replaces it.
pub(crate) fn report(service: &Service, vip: Vip, state: &State) -> MissingAddress {
    let remedy = "it is the anycast address of the routers of its subnet, so use another address";
    let problem = NodeProblem::not_announced(
        occupied_cause(vip),
        state.cluster.pools.with_command(remedy, service),
    );
    let message = problem.to_string();
    MissingAddress {
        label: ServiceCause::AddressTaken,
        problem,
        warning: ServiceWarning::OfFeature { reason: Reason::AddressConflict, message },
        empties_status: true,
    }
}
