//! Services that have addresses, and that the pools keep this node from announcing. They are in no
//! election, so monitoring and readiness have to learn of them here.

use crate::model::problems::{NodeError, NotAnnouncedReason};
use crate::planner::placement::ClassifiedServices;
use crate::planner::plan::WithheldVips;
use crate::planner::problems::ownerless::has_no_candidate;
use crate::planner::state::Inputs;
use std::collections::BTreeMap;
use types::address::Vip;
use types::kubernetes::ServiceKey;

/// Limit of the Services in a plan; the metric lists no more.
const MAX_LISTED: usize = 100;

/// One such Service.
#[derive(Debug)]
pub(crate) struct Withheld {
    vips: Vec<Vip>,
    /// Set if a node that was started earlier may still announce them.
    error: Option<NodeError>,
}

/// Returns the withheld ones of the `classified` Services.
pub(crate) fn find(
    classified: &ClassifiedServices<'_>,
    inputs: &Inputs<'_>,
) -> BTreeMap<ServiceKey, Withheld> {
    let Inputs { all, state, config, .. } = inputs;
    let mut withheld = BTreeMap::new();
    for (service, reason) in &classified.not_announced {
        let error = match reason {
            NotAnnouncedReason::PoolUnknown(_) => {
                state.cluster.pools.lost_by_restart(service, &config.pools_config_map)
            }
            NotAnnouncedReason::PoolsUnreadable(config_map) if !service.ingress.is_empty() => {
                Some(format!("let kube-vip list and watch the ConfigMap {config_map}"))
            }
            // The cloud provider has accepted the Service once. Other requests for what a
            // namespace may not have are no outage.
            NotAnnouncedReason::NotAllowed(_) if service.is_managed => None,
            _ => continue,
        };
        let error = error.map(NodeError::AddressesWithheld);
        withheld.insert(service.key.clone(), Withheld { vips: all.vips_of(service), error });
    }
    // Addresses with an owner stay in their election, which knows that it has no candidate.
    for eligible in classified.announced.iter().filter(|eligible| eligible.is_ecmp()) {
        if has_no_candidate(eligible, |_| false, inputs) {
            let vips = eligible.vips().collect();
            withheld.insert(eligible.service.key.clone(), Withheld { vips, error: None });
        }
    }
    withheld
}

/// Returns the addresses of the first of the `withheld` Services.
pub(crate) fn first_vips(withheld: &BTreeMap<ServiceKey, Withheld>) -> WithheldVips {
    let mut by_vip = WithheldVips::new();
    for (key, service) in withheld.iter().take(MAX_LISTED) {
        for vip in &service.vips {
            by_vip.entry(*vip).or_default().insert(key.clone());
        }
    }
    by_vip
}

/// Returns why this node is not ready because of `withheld` Services; one cause is enough.
pub(crate) fn node_error(withheld: &BTreeMap<ServiceKey, Withheld>) -> Option<NodeError> {
    withheld.values().find_map(|service| service.error.clone())
}
