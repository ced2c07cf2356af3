//! Addresses from Equinix Metal for Services without a pool: what each Service needs from the cloud, and what is written to
//! it once [`reservations::Reservations`] has the answer.
//!
//! ```text
//!   new Service:      add finalizer --> Need::Address --> reserved --> write the address
//!   deleted Service:                    Need::Release --> released --> remove the finalizer
//!   changed type:     remove address -> Need::Release --> released --> remove label and finalizer
//! ```
//!
//! A reservation exists only while its Service has the finalizer, so a Service cannot go unnoticed while no provider runs.

pub(crate) mod audit;
pub mod listing;
pub mod reservations;

use crate::cloud_needs::{Answer, CloudNeeds, Need, Release, requests_nothing};
use crate::reconcile::ServiceDecision;
use crate::refusal::{Refusal, RefusalReason};
use crate::service_write::{Edit, ServiceWrite, has_finalizer};
use crate::state::{IpamState, ServiceRecord};
use types::address::{AddressRequest, Family, Vip};
use types::kubernetes::{FamilyPolicy, Service, ServiceKey, ServiceType};

impl IpamState {
    /// Lets Services without a pool get an address from the cloud.
    #[must_use]
    pub fn with_cloud(mut self) -> Self {
        self.cloud = Some(CloudNeeds::default());
        self
    }

    /// Changes the `decision` for a Service as far as it depends on the cloud, and returns it with the need of the Service.
    pub(crate) fn decide_with_cloud(
        &self,
        record: &ServiceRecord,
        decision: ServiceDecision,
    ) -> (ServiceDecision, Option<Need>) {
        let Some(cloud) = &self.cloud else { return (decision, None) };
        let service = &record.service;
        let is_served = self.is_managed(service) && !service.deleting;
        match decision {
            ServiceDecision::Refused(refused)
                if refused.refusal.reason == RefusalReason::NoPool && requests_nothing(service) =>
            {
                self.decide_reservation(cloud, record)
            }
            decision if is_served || service.options.is_cloud_control_plane => (decision, None),
            ServiceDecision::Write(write, _) => self.decide_release(cloud, record, write),
            ServiceDecision::UpToDate(_) if record.was_managed => {
                self.decide_release(cloud, record, ServiceWrite::unchanged(service))
            }
            decision => (decision, None),
        }
    }

    fn decide_reservation(
        &self,
        cloud: &CloudNeeds,
        record: &ServiceRecord,
    ) -> (ServiceDecision, Option<Need>) {
        let service = &record.service;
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
            Some(Answer::Reserved(vip)) => match self.conflict_refusal_for(record, &[*vip]) {
                Some(conflict) => refused(conflict),
                None => {
                    write.annotation = Edit::Set(vip.to_string());
                    write.copy_to_load_balancer_ip(service, &[AddressRequest::Vip(*vip)]);
                    write.interface = self.interface_annotation_edit(service);
                    write.pool = Some("Equinix Metal".to_owned());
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
        &self,
        cloud: &CloudNeeds,
        record: &ServiceRecord,
        mut write: ServiceWrite,
    ) -> (ServiceDecision, Option<Need>) {
        let need = Need::Release(Release {
            is_named: write.annotation == Edit::Remove,
            has_pool_address: self.has_pool_address(record),
        });
        let answer = cloud.answer(&record.service.key, &need);
        let is_held_back = answer != Some(&Answer::Released) && write.finalizers.take().is_some();
        if is_held_back {
            write.label = Edit::Keep;
        }
        let decision = match answer {
            _ if write.is_needed() => ServiceDecision::Write(write, Vec::new()),
            Some(Answer::Failed(reason)) if is_held_back => ServiceDecision::Refused(
                cloud_failure_refusal(
                    "keeping the finalizer until the address is given back",
                    reason,
                )
                .into(),
            ),
            _ => ServiceDecision::UpToDate(Vec::new()),
        };
        (decision, Some(need))
    }

    fn has_pool_address(&self, record: &ServiceRecord) -> bool {
        let Some(pools) = &self.pools else { return false };
        let own =
            pools.for_namespace(&record.service.key.namespace).and_then(|pool| pool.as_ref().ok());
        record.held.iter().any(|vip| {
            pools.named_covering(*vip).is_some() || own.is_some_and(|pool| pool.covers(*vip))
        })
    }

    /// Records the answer to the open need of a Service, which is then reconciled again.
    fn set_answer(&mut self, key: &ServiceKey, answer: Answer) {
        let Some(cloud) = &mut self.cloud else { return };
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
        if self.records.contains_key(key) {
            self.to_reconcile.insert(key.clone());
        } else if is_met {
            cloud.needs.remove(key);
        }
    }

    /// Returns whether a node, the control plane, or a Service other than `except` has `vip`.
    pub(crate) fn is_used(&self, vip: Vip, except: Option<&ServiceKey>) -> bool {
        self.in_use.reserver(vip).is_some()
            || self.in_use.holders(vip).any(|holder| Some(holder) != except)
    }

    /// Returns whether a node, the control plane, or a Service that is not being deleted has `vip`.
    fn stays_in_use(&self, vip: Vip) -> bool {
        self.in_use.reserver(vip).is_some()
            || self.in_use.holders(vip).any(|holder| !self.is_deleting(holder))
    }

    fn is_deleting(&self, key: &ServiceKey) -> bool {
        self.records.get(key).is_some_and(|record| record.service.deleting)
    }

    /// Returns the Services that may get an address from the cloud, or have one to give back. Those of other classes count,
    /// because another provider in this cluster may be reserving one for them.
    fn services_in_progress(&self) -> impl Iterator<Item = &ServiceKey> {
        let is_waiting = |record: &ServiceRecord| {
            record.service.kind == ServiceType::LoadBalancer
                && record.owned.is_empty()
                && requests_nothing(&record.service)
        };
        let waiting =
            self.records.iter().filter(move |(_, record)| is_waiting(record)).map(|(key, _)| key);
        waiting.chain(self.cloud.iter().flat_map(|cloud| &cloud.open))
    }
}

/// Returns the refusal of a Service for which one IPv4 address is not enough.
fn refusal_if_ipv6_needed(service: &Service) -> Option<Refusal> {
    let reason = match service.family_policy {
        FamilyPolicy::RequireDualStack => RefusalReason::DualStackPoolMissing,
        _ if service.families == [Family::V6] => RefusalReason::FamilyUnavailable,
        FamilyPolicy::SingleStack | FamilyPolicy::PreferDualStack => return None,
    };
    let message = format!(
        "only IPv4 addresses are reserved at Equinix Metal: add a pool for namespace {}, or change spec.ipFamilies of the Service",
        service.key.namespace
    );
    Some(Refusal::new(reason, message))
}

fn cloud_failure_refusal(what: &str, reason: &str) -> Refusal {
    Refusal::new(RefusalReason::CloudRequestFailed, format!("Equinix Metal: {what}: {reason}"))
}
