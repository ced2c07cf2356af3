//! Reservations at Equinix Metal: the conversation with its API, which meets the needs of Services.

pub(crate) mod audit;
pub mod listing;
pub mod reservations;

use crate::state::IpamState;
use crate::state::cloud_needs::{Answer, requests_nothing};
use crate::state::known_service::KnownService;
use types::address::Vip;
use types::kubernetes::{ServiceKey, ServiceType};

/// Records the answer to the open need of a Service, which is then reconciled again.
pub(crate) fn set_answer(ipam: &mut IpamState, key: &ServiceKey, answer: Answer) {
    let Some(cloud) = &mut ipam.cloud else { return };
    let Some((_, known)) =
        cloud.needs.get_mut(key).filter(|(_, known)| known.as_ref() != Some(&answer))
    else {
        return;
    };
    let is_met = !matches!(answer, Answer::Failed(_));
    *known = Some(answer);
    if is_met {
        cloud.open.remove(key);
    }
    if ipam.services.contains_key(key) {
        ipam.to_reconcile.insert(key.clone());
    } else if is_met {
        cloud.needs.remove(key);
    }
}

/// Returns whether a node, the control plane, or a Service that is not being deleted has `vip`.
pub(crate) fn stays_in_use(ipam: &IpamState, vip: Vip) -> bool {
    ipam.in_use.reserver(vip).is_some()
        || ipam.in_use.holders(vip).any(|holder| !is_deleting(ipam, holder))
}

pub(crate) fn is_deleting(ipam: &IpamState, key: &ServiceKey) -> bool {
    ipam.services.get(key).is_some_and(|known| known.service.deleting)
}

/// Returns the Services that may get an address from the cloud, or have one to give back. Those of other classes count,
/// because another provider in this cluster may be reserving one for them.
pub(crate) fn services_in_progress(ipam: &IpamState) -> impl Iterator<Item = &ServiceKey> {
    let is_waiting = |known: &KnownService| {
        known.service.kind == ServiceType::LoadBalancer
            && known.owned.is_empty()
            && requests_nothing(&known.service)
    };
    let waiting =
        ipam.services.iter().filter(move |(_, known)| is_waiting(known)).map(|(key, _)| key);
    waiting.chain(ipam.cloud.iter().flat_map(|cloud| &cloud.open))
}
