//! Addresses from Equinix Metal for Services without a pool: what each Service needs from the cloud, and what is written to
//! it once [`crate::cloud::reservations::Reservations`] has the answer.
//!
//! ```text
//!   new Service:      add finalizer --> Need::Address --> reserved --> write the address
//!   deleted Service:                    Need::Release --> released --> remove the finalizer
//!   changed type:     remove address -> Need::Release --> released --> remove label and finalizer
//! ```
//!
//! A reservation exists only while its Service has the finalizer, so a Service cannot go unnoticed while no provider runs.

use crate::decide::conflict::conflict_refusal_for;
use crate::decide::decision::ServiceDecision;
use crate::decide::service::interface_annotation_edit;
use crate::state::IpamState;
use crate::state::allocation_record::record_for_pool;
use crate::state::cloud_needs::{Answer, CloudNeeds, Need, Release, requests_nothing};
use crate::state::known_service::KnownService;
use crate::state::refusal::Refusal;
use crate::state::service_write::{Edit, ServiceWrite, has_finalizer};
use types::address::{AddressRequest, Family};
use types::kubernetes::{FamilyPolicy, Service};
use types::reason::Reason;

/// Changes the `decision` for a Service as far as it depends on the cloud, and returns it with the need of the Service.
pub(crate) fn decide_with_cloud(
    ipam: &IpamState,
    known: &KnownService,
    decision: ServiceDecision,
) -> (ServiceDecision, Option<Need>) {
    let Some(cloud) = &ipam.cloud else { return (decision, None) };
    let service = &known.service;
    let is_served = ipam.is_managed(service) && !service.deleting;
    match decision {
        ServiceDecision::Refused(refused)
            if refused.refusal.reason == Reason::NoPool && requests_nothing(service) =>
        {
            decide_reservation(ipam, cloud, known)
        }
        decision if is_served || service.options.is_cloud_control_plane => (decision, None),
        ServiceDecision::Write(write, _) => decide_release(ipam, cloud, known, write),
        ServiceDecision::UpToDate(_) if known.was_managed => {
            decide_release(ipam, cloud, known, ServiceWrite::unchanged(service))
        }
        decision => (decision, None),
    }
}

fn decide_reservation(
    ipam: &IpamState,
    cloud: &CloudNeeds,
    known: &KnownService,
) -> (ServiceDecision, Option<Need>) {
    let service = &known.service;
    let refused = |refusal: Refusal| ServiceDecision::Refused(refusal.into());
    if let Some(refusal) = refusal_if_ipv6_needed(service) {
        return (refused(refusal), None);
    }
    let mut write = ServiceWrite::adopt(service);
    if !has_finalizer(service) {
        return (ServiceDecision::Write(write, Vec::new()), None);
    }
    let need = Need::Address(service.options.location.as_deref().cloned());
    let decision = match cloud.answer(&service.key, &need) {
        Some(Answer::Reserved(vip)) => match conflict_refusal_for(ipam, known, &[*vip], None) {
            Some(conflict) => refused(conflict),
            None => {
                write.annotation = Edit::Set(vip.to_string());
                write.copy_to_load_balancer_ip(service, &[AddressRequest::Vip(*vip)]);
                write.interface = interface_annotation_edit(ipam, service);
                write.pool = Some("Equinix Metal".to_owned());
                let chosen = record_for_pool(service, &[AddressRequest::Vip(*vip)]);
                write.record = chosen.format().map_or(Edit::Keep, Edit::Set);
                ServiceDecision::Write(write, vec![AddressRequest::Vip(*vip)])
            }
        },
        Some(Answer::Failed(reason)) => {
            refused(cloud_failure_refusal("cannot reserve an address", reason))
        }
        Some(Answer::Released) | None => ServiceDecision::UpToDate(Vec::new()),
    };
    (decision, Some(need))
}

/// Holds back the parts of `write` by which a later provider knows that the Service may have a reservation.
fn decide_release(
    ipam: &IpamState,
    cloud: &CloudNeeds,
    known: &KnownService,
    mut write: ServiceWrite,
) -> (ServiceDecision, Option<Need>) {
    let need = Need::Release(Release {
        is_named: write.annotation == Edit::Remove,
        has_pool_address: has_pool_address(ipam, known),
    });
    let answer = cloud.answer(&known.service.key, &need);
    let is_held_back = answer != Some(&Answer::Released) && write.finalizers.take().is_some();
    if is_held_back {
        write.label = Edit::Keep;
    }
    let decision = match answer {
        _ if write.is_needed() => ServiceDecision::Write(write, Vec::new()),
        Some(Answer::Failed(reason)) if is_held_back => ServiceDecision::Refused(
            cloud_failure_refusal("keeping the finalizer until the address is given back", reason)
                .into(),
        ),
        _ => ServiceDecision::UpToDate(Vec::new()),
    };
    (decision, Some(need))
}

fn has_pool_address(ipam: &IpamState, known: &KnownService) -> bool {
    let Some(pools) = &ipam.pools else { return false };
    let own = pools.for_namespace(&known.service.key.namespace).and_then(|pool| pool.as_ref().ok());
    known.held.iter().any(|vip| {
        pools.named_covering(*vip).is_some() || own.is_some_and(|pool| pool.covers(*vip))
    })
}

/// Returns the refusal of a Service for which one IPv4 address is not enough.
fn refusal_if_ipv6_needed(service: &Service) -> Option<Refusal> {
    let reason = match service.family_policy {
        FamilyPolicy::RequireDualStack => Reason::DualStackPoolMissing,
        _ if service.families == [Family::V6] => Reason::FamilyUnavailable,
        FamilyPolicy::SingleStack | FamilyPolicy::PreferDualStack => return None,
    };
    let message = format!(
        "only IPv4 addresses are reserved at Equinix Metal: add a pool for namespace {}, or change spec.ipFamilies of the Service",
        service.key.namespace
    );
    Some(Refusal::new(reason, message))
}

fn cloud_failure_refusal(what: &str, reason: &str) -> Refusal {
    Refusal::new(Reason::CloudRequestFailed, format!("Equinix Metal: {what}: {reason}"))
}
