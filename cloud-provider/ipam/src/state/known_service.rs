//! What the provider remembers of one Service, beside its latest version.

use crate::state::address_origin::{
    AddressOrigin, Arrival, accepted_record, accepted_vips, has_edited_annotation,
    may_have_outdated_record,
};
use crate::state::allocation_record::external_ips_hash;
use crate::state::request::{NO_REQUEST, current_request, has_new_request, noted_request};
use crate::state::service_write::has_provider_marks;
use crate::state::sorted_vec_set::SortedVecSet;
use std::collections::BTreeSet;
use types::address::{AddressRequest, Vip};
use types::allocation_record::UserRequest;
use types::kubernetes::{Service, ServicePort, ServiceType};
use types::ready::{Problem, Ready};
use types::reason::Reason;

/// A Service and the addresses that it holds.
#[derive(Debug, Clone)]
pub(crate) struct KnownService {
    /// The latest version from the watch.
    pub(crate) service: Service,
    /// All addresses that it blocks for other Services: those in its fields and those assigned by the plan.
    pub(crate) held: SortedVecSet<Vip>,
    /// Addresses that an unconfirmed write for this version may still assign, even if the plan has changed since.
    pub(crate) in_flight: SortedVecSet<Vip>,
    /// Addresses that it owns: no other Service can take them over.
    pub(crate) owned: SortedVecSet<Vip>,
    /// Ports added since its addresses were confirmed, or lost to another Service. It does not own its addresses on these ports yet.
    pub(crate) new_ports: Vec<ServicePort>,
    /// The owned addresses that are not in its pool any more.
    pub(crate) outside_pool: SortedVecSet<Vip>,
    /// The addresses that it has got from this provider, and that have never been in its status.
    pub(crate) never_reported: SortedVecSet<Vip>,
    /// Its request before `kubectl replace` removed our label and annotations, until they are written again.
    /// `None` also if neither version requests anything. Without it, a leftover annotation of MetalLB
    /// would look like the request of a new Service.
    pub(crate) request_before_replacement: Option<String>,
    /// The [`external_ips_hash`] before such a replacement, until the Service has addresses again.
    pub(crate) external_ips_before_replacement: Option<u32>,
    /// Whether this provider has ever managed it.
    pub(crate) was_managed: bool,
    /// How often its allocation record has gone while its addresses stayed.
    record_removals: u8,
    pub(crate) arrival: Arrival,
}

impl KnownService {
    pub(crate) fn origin(&self) -> AddressOrigin {
        AddressOrigin::read(&self.service, self.arrival)
    }

    /// Returns whether it was restored or copied with addresses that are not known to work here.
    pub(crate) fn is_unchecked_copy(&self) -> bool {
        matches!(self.origin(), AddressOrigin::Copied(_))
    }

    pub(crate) const fn has_lost_record(&self) -> bool {
        self.record_removals > 0
    }

    /// Returns whether a controller keeps removing what this provider writes beside the addresses.
    pub(crate) const fn keeps_losing_record(&self) -> bool {
        self.record_removals > 1
    }

    /// Creates the entry for a new Service. During the initial list the label of this provider proves that the
    /// Service owns its addresses; a Service that appears later may have been copied with its label.
    pub(crate) fn new(service: Service, is_managed: bool, services_synced: bool) -> Self {
        let mut owned = SortedVecSet::<Vip>::default();
        let mut new_ports = Vec::new();
        // A copied Service has the labels and annotations of the original. Only its managed fields and its
        // status show that a provider has served it in this cluster.
        let was_served = !service.options.by_provider.is_empty()
            || !service.ingress.is_empty()
            || service.pool_record().is_some()
            || service.allocation_record().and_then(|record| record.served_uid).as_ref()
                == Some(&service.uid)
            || service.ready().is_some_and(may_have_been_announced);
        // Of addresses that no user asks for, a provider refuses only those of a copy.
        let is_refused = annotated_vips(&service).into_iter().any(|vip| service.was_refused(vip));
        let is_copy =
            has_unrequested_addresses(&service) && (services_synced || !was_served || is_refused);
        if service.is_managed && !services_synced && !is_copy {
            owned = accepted_vips(&service).into_iter().collect();
            new_ports = ports_missing_in_status(&service);
            // The last provider may have refused a copy.
            let record = service.allocation_record();
            if record.is_some_and(|record| record.marks_unchecked_copy()) {
                owned.retain(|vip| service.has_in_status(*vip));
            }
        }
        Self {
            was_managed: is_managed,
            record_removals: 0,
            arrival: if is_copy { Arrival::Copy } else { Arrival::Here },
            service,
            held: SortedVecSet::default(),
            in_flight: SortedVecSet::default(),
            new_ports,
            owned,
            outside_pool: SortedVecSet::default(),
            never_reported: SortedVecSet::default(),
            request_before_replacement: None,
            external_ips_before_replacement: None,
        }
    }

    /// Returns the request that its addresses were chosen for, if that is known.
    pub(crate) fn former_request(&self) -> Option<String> {
        let service = &self.service;
        if let Some(noted) = noted_request(service) {
            return Some(noted.to_owned());
        }
        self.request_before_replacement.clone()
    }

    /// Returns whether it has requested another pool, or other addresses by the annotation of MetalLB, since it got its own.
    pub(crate) fn has_edited_request(&self) -> bool {
        self.former_request().is_some_and(|former| has_new_request(&self.service, &former))
    }

    pub(crate) fn update(&mut self, service: Service, is_managed: bool) {
        self.was_managed |= is_managed;
        if service.options.allocation_record != self.service.options.allocation_record {
            let addresses = |service: &Service| Some(service.allocation_record()?.addresses);
            let is_foreign = has_unrequested_addresses(&service)
                && addresses(&service) != addresses(&self.service)
                && !service.options.by_provider.annotation
                && annotated_vips(&service).iter().any(|vip| !self.owned.contains(vip));
            self.arrival = if is_foreign { Arrival::AppliedAgain } else { Arrival::Here };
            if service.options.allocation_record.is_none() && service.loadbalancer_ips.is_some() {
                self.record_removals = self.record_removals.saturating_add(1);
            }
        }
        // A user who asks for the address of a write that has not arrived is behind those who waited for it.
        for vip in &std::mem::take(&mut self.in_flight) {
            let is_written =
                service.options.by_provider.annotation || service.has_in_allocation_record(*vip);
            if !is_written
                && visible_vips(&service).contains(vip)
                && !visible_vips(&self.service).contains(vip)
            {
                self.owned.retain(|owned| owned != vip);
            }
        }
        self.never_reported.retain(|vip| !service.has_in_status(*vip));
        self.note_new_ports(&service);
        self.keep_request_if_replaced(&service);
        if service.loadbalancer_ips.is_some() {
            self.external_ips_before_replacement = None;
        } else if self.service.loadbalancer_ips.is_some() {
            self.external_ips_before_replacement = Some(external_ips_hash(&self.service));
        }
        // An address that the user has given up is free for a request, so that two Services can swap theirs.
        if has_edited_annotation(&service) {
            let annotated = annotated_vips(&service);
            self.owned.retain(|vip| annotated.contains(vip));
        }
        // Nodes give a refused address to any other Service that asks for it.
        self.owned.retain(|vip| !service.was_refused(*vip));
        // A provider that starts now would know no more than that.
        if may_have_outdated_record(&service) {
            let accepted = accepted_vips(&service);
            self.owned.retain(|vip| accepted.contains(vip));
        }
        self.service = service;
    }

    pub(crate) fn keep_request_if_replaced(&mut self, after: &Service) {
        if after.is_managed || noted_request(after).is_some() {
            self.request_before_replacement = None;
        } else if self.service.is_managed {
            let former = self.former_request().unwrap_or_else(|| current_request(&self.service));
            if former != NO_REQUEST || current_request(after) != NO_REQUEST {
                self.request_before_replacement = Some(former);
            }
        }
    }

    /// Returns whether the Service owns `vip` on the port or ports in `overlap`.
    pub(crate) fn owns(&self, vip: Vip, overlap: PortOverlap) -> bool {
        let new_ports = match overlap {
            PortOverlap::Port(port) => self.new_ports.contains(&port),
            PortOverlap::WholeAddress => false,
        };
        self.owned.contains(&vip) && !new_ports
    }

    /// Marks `vips` as owned. Other addresses stay owned while they are in the annotation or a write in flight may
    /// assign them.
    pub(crate) fn mark_owned(&mut self, vips: impl IntoIterator<Item = Vip>, has_open_check: bool) {
        let named = annotated_vips(&self.service);
        let in_flight = &self.in_flight;
        self.owned.retain(|vip| named.contains(vip) || in_flight.contains(vip));
        vips.into_iter().for_each(|vip| self.owned.insert(vip));
        self.new_ports = Vec::new();
        if !has_open_check && named.iter().all(|vip| self.owned.contains(vip)) {
            self.arrival = Arrival::Here;
        }
    }

    /// Notes the ports that the new version `after` adds. The Service does not own its addresses on them yet.
    pub(crate) fn note_new_ports(&mut self, after: &Service) {
        let before = &self.service.ports;
        if before.is_empty() != after.ports.is_empty() {
            self.owned = SortedVecSet::default();
        }
        let new_ports = after
            .ports
            .iter()
            .filter(|port| self.new_ports.contains(port) || !before.contains(port));
        self.new_ports = new_ports.copied().collect();
    }
}

/// The part of an address that two Services both use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortOverlap {
    /// This port.
    Port(ServicePort),
    /// The whole address, because one of the Services has no ports, or they belong to isolated tenants.
    WholeAddress,
}

/// Returns the ports that the announcer has not confirmed. A status without ports tells nothing.
pub(crate) fn ports_missing_in_status(service: &Service) -> Vec<ServicePort> {
    let confirmed: BTreeSet<_> = service.ingress.iter().flat_map(|entry| &entry.ports).collect();
    if confirmed.is_empty() {
        return Vec::new();
    }
    service.ports.iter().filter(|port| !confirmed.contains(port)).copied().collect()
}

/// Returns the addresses in `requests`, without DHCP requests.
pub(crate) fn requested_vips(requests: &[AddressRequest]) -> impl Iterator<Item = Vip> {
    requests.iter().filter_map(|request| request.vip())
}

/// Returns the valid addresses in the annotation.
pub(crate) fn annotated_vips(service: &Service) -> BTreeSet<Vip> {
    let text = service.loadbalancer_ips.as_deref().unwrap_or_default();
    text.split(',').filter_map(|element| element.trim().parse().ok()).collect()
}

/// Returns the addresses in all fields of a Service. Invalid elements are skipped, so that they block no other Service.
///
/// A Service of another type has none, unless it still has the label or finalizer of this provider.
pub(crate) fn visible_vips(service: &Service) -> BTreeSet<Vip> {
    if service.kind == ServiceType::Other && !has_provider_marks(service) {
        return BTreeSet::new();
    }
    let texts = [&service.loadbalancer_ips, &service.load_balancer_ip].into_iter().flatten();
    let named =
        texts.flat_map(|text| text.split(',')).filter_map(|element| element.trim().parse().ok());
    named.chain(service.ingress.iter().filter_map(|entry| Vip::new(entry.ip).ok())).collect()
}

/// Returns whether the Service holds `vip` of `spec.externalIPs` only so that it is not chosen for another one.
pub(crate) fn is_only_external(known: &KnownService, vip: Vip) -> bool {
    let service = &known.service;
    service.options.external_ips.contains(&vip)
        && !known.owned.contains(&vip)
        && !service.has_in_status(vip)
        && !annotated_vips(service).contains(&vip)
}

/// Returns whether the record says that no user asks for the addresses in the annotation.
fn has_unrequested_addresses(service: &Service) -> bool {
    // In a copy the fields do not show that, because its creator is the manager of all.
    let Some(record) = service.allocation_record() else { return false };
    accepted_record(service).as_ref() == Some(&record)
        && (record.is_chosen_by_provider() || record.request == UserRequest::Removed)
}

/// Returns `false` for the conditions that a copy gets beside its original, or while it waits for a pool.
fn may_have_been_announced(ready: &Ready) -> bool {
    !matches!(
        ready.problem().and_then(Problem::known_reason),
        Some(Reason::AddressTaken | Reason::StaticConflict | Reason::NoPool | Reason::Exhausted)
    )
}
