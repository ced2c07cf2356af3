//! Conflicts: decides which Service is refused when two request the same address, protocol and port.

use crate::admission::is_only_external;
use crate::control_plane_address::is_given_by_nodes;
use crate::free_addresses::Reserver;
use crate::refusal::{Refusal, RefusalReason};
use crate::sorted_vec_set::SortedVecSet;
use crate::state::{IpamState, ServiceRecord, annotated_vips};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey, ServicePort};

/// The strength of a Service's claim to an address and port. The later variant wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ClaimStrength {
    /// The Service requests the address and was refused.
    Refused,
    /// The Service requests the address and was not reconciled yet.
    Requested,
    /// The Service is announced on the address, but does not own it.
    Announced,
    /// The Service owns the address on this port.
    Owned,
    /// This provider does not manage the Service: it has another class or is being deleted.
    NotManaged,
}

impl IpamState {
    /// Returns the refusal if another Service has a stronger claim to one of `addresses` on a port of `requester`, or if
    /// the address is reserved.
    pub(crate) fn conflict_refusal_for(
        &self,
        requester: &ServiceRecord,
        addresses: &[Vip],
    ) -> Option<Refusal> {
        addresses.iter().find_map(|vip| {
            // Nodes find out for themselves whether another host still has a requested address.
            let mut reservers =
                self.in_use.reservers(*vip).filter(|it| **it != Reserver::OtherHost);
            if let Some(reserver) = reservers.find(|it| !is_only_listed_by(it, requester, *vip))
                && !is_given_by_nodes(&requester.service, *vip)
            {
                return Some(reserved_refusal(*vip, reserver));
            }
            let others = self.in_use.holders(*vip).filter(|key| **key != requester.service.key);
            let mut rivals = others.filter_map(|key| self.records.get(key));
            rivals.find_map(|rival| {
                let is_isolated = self.are_isolated(&requester.service, &rival.service);
                let mut overlap =
                    port_overlaps(&requester.service, &rival.service, is_isolated).into_iter();
                let conflicting =
                    overlap.find(|overlap| self.yields_to(requester, rival, *vip, *overlap))?;
                Some(conflict_refusal(*vip, conflicting, &rival.service))
            })
        })
    }

    /// Returns whether another Service holds `vip` on a port of `service`, by more than `spec.externalIPs`.
    pub(crate) fn has_rival(&self, service: &Service, vip: Vip) -> bool {
        let others = self.in_use.holders(vip).filter(|key| **key != service.key);
        others.filter_map(|key| self.records.get(key)).any(|other| {
            let is_isolated = self.are_isolated(service, &other.service);
            !port_overlaps(service, &other.service, is_isolated).is_empty()
                && !is_only_external(other, vip)
        })
    }

    fn yields_to(
        &self,
        requester: &ServiceRecord,
        rival: &ServiceRecord,
        vip: Vip,
        overlap: PortOverlap,
    ) -> bool {
        let own_strength = self
            .claim_strength(requester, vip, overlap)
            .map_or(ClaimStrength::Requested, |claim_strength| {
                claim_strength.max(ClaimStrength::Requested)
            });
        let rival_strength = self.claim_strength(rival, vip, overlap);
        rival_strength.is_some_and(|rival_strength| {
            (rival_strength, self.tie_breaker(rival, vip))
                > (own_strength, self.tie_breaker(requester, vip))
        })
    }

    /// Returns the value that decides between equally strong claims; the higher one wins. First comes a Service that
    /// is not refused, so that nothing changes without need, then one with the address in its annotation, then one
    /// that is announced on it, then the lower key.
    fn tie_breaker<'a>(
        &self,
        record: &'a ServiceRecord,
        vip: Vip,
    ) -> (bool, bool, bool, Reverse<&'a ServiceKey>) {
        let service = &record.service;
        let named = annotated_vips(service).contains(&vip);
        // A Service that waits for a move was refused the new address, not this one.
        let is_moving = named && record.has_edited_request();
        let is_refused = self.plan.refusals.contains_key(&service.key) && !is_moving;
        let is_accepted = !is_refused && self.admission_refusal(record, vip).is_none();
        (is_accepted, named, service.has_in_status(vip), Reverse(&service.key))
    }

    /// Returns the strength of the claim. `None`: the Service has the address in a field that causes no traffic to it.
    fn claim_strength(
        &self,
        record: &ServiceRecord,
        vip: Vip,
        overlap: PortOverlap,
    ) -> Option<ClaimStrength> {
        let service = &record.service;
        if !self.is_managed(service) || service.deleting {
            return Some(ClaimStrength::NotManaged);
        }
        if record.owns(vip, overlap) {
            return Some(ClaimStrength::Owned);
        }
        if service.has_in_status(vip) {
            return Some(ClaimStrength::Announced);
        }
        let named = service.requested_addresses().unwrap_or_default();
        if !named.iter().any(|request| request.vip() == Some(vip)) {
            return None;
        }
        let refused = self.plan.refusals.contains_key(&service.key);
        Some(if refused { ClaimStrength::Refused } else { ClaimStrength::Requested })
    }
}

/// Returns the ports that both Services use.
fn port_overlaps(one: &Service, other: &Service, is_isolated: bool) -> Vec<PortOverlap> {
    if is_isolated || one.ports.is_empty() || other.ports.is_empty() {
        return vec![PortOverlap::WholeAddress];
    }
    let others: BTreeSet<_> = other.ports.iter().collect();
    let both = one.ports.iter().filter(|port| others.contains(port));
    both.map(|port| PortOverlap::Port(*port)).collect()
}

/// Returns whether `reserver` has `vip` only because a kubelet has found it on its host.
///
/// The announcers decide that: they remove a real address of a node from the status, which tenants
/// cannot write. The Service is refused from then on.
fn is_only_listed_by(reserver: &Reserver, record: &ServiceRecord, vip: Vip) -> bool {
    let service = &record.service;
    if !service.has_in_status(vip) {
        return false;
    }
    let mut nodes = service.used_by_nodes().iter().filter(|(_, used)| *used == vip);
    match reserver {
        // Another load balancer, such as that of k3s, writes real addresses of nodes into the status.
        Reserver::Node(name) => record.owned.contains(&vip) || nodes.any(|(node, _)| node == name),
        // An API server may advertise whichever address its kubelet has chosen.
        Reserver::ApiServers(_) => record.owned.contains(&vip) || nodes.next().is_some(),
        Reserver::ControlPlaneEndpoint | Reserver::ControlPlaneVip | Reserver::OtherHost => false,
    }
}

fn reserved_refusal(vip: Vip, reserver: &Reserver) -> Refusal {
    let mut message = format!(
        "{vip} belongs to {reserver}: request another address, or none to get one from the pool"
    );
    if reserver.is_control_plane() {
        message.push_str("; kube-vip shares it only on free ports, and with the namespaces in svc_control_plane_namespaces");
    }
    Refusal::new(RefusalReason::StaticConflict, message)
}

fn conflict_refusal(vip: Vip, overlap: PortOverlap, rival: &Service) -> Refusal {
    let key = &rival.key;
    let message = match overlap {
        PortOverlap::Port(port) => format!(
            "{vip} port {port} is used by Service {key}: \
             use another address or port, or remove it from that Service"
        ),
        PortOverlap::WholeAddress => {
            format!(
                "{vip} is used by Service {key} on all ports: use another address, or remove it from that Service"
            )
        }
    };
    Refusal::new(RefusalReason::StaticConflict, message)
}

// The addresses that a Service owns, on the ports that it had when they were confirmed.

/// The part of an address that two Services both use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortOverlap {
    /// This port.
    Port(ServicePort),
    /// The whole address, because one of the Services has no ports, or they belong to isolated tenants.
    WholeAddress,
}

impl ServiceRecord {
    /// Returns whether the Service owns `vip` on the port or ports in `overlap`.
    fn owns(&self, vip: Vip, overlap: PortOverlap) -> bool {
        let new_ports = match overlap {
            PortOverlap::Port(port) => self.new_ports.contains(&port),
            PortOverlap::WholeAddress => false,
        };
        self.owned.contains(&vip) && !new_ports
    }

    /// Marks `vips` as owned. Other addresses stay owned while they are in the annotation or a write in flight may
    /// assign them.
    pub(crate) fn mark_owned(&mut self, vips: impl IntoIterator<Item = Vip>) {
        let named = annotated_vips(&self.service);
        let in_flight = &self.in_flight;
        self.owned.retain(|vip| named.contains(vip) || in_flight.contains(vip));
        vips.into_iter().for_each(|vip| self.owned.insert(vip));
        self.new_ports = Vec::new();
    }

    /// Records the ports that the new version `after` adds. The Service does not own its addresses on them yet.
    pub(crate) fn record_new_ports(&mut self, after: &Service) {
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
