//! Conflicts: decides which Service is refused when two request the same address, protocol and port.

use crate::decide::admission::admission_refusal;
use crate::decide::control_plane_address::is_given_by_nodes;
use crate::decide::tenants::are_isolated;
use crate::state::IpamState;
use crate::state::address_origin::is_blank;
use crate::state::free_addresses::Reserver;
use crate::state::holders::announced_ports;
use crate::state::known_service::{
    KnownService, PortOverlap, annotated_vips, is_only_external, ports_missing_in_status,
    visible_vips,
};
use crate::state::refusal::Refusal;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey};
use types::reason::Reason;

/// The strength of a Service's claim to an address and port. The later variant wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ClaimStrength {
    /// The Service requests the address and was refused.
    Refused,
    /// The Service requests the address and was not reconciled yet.
    Requested,
    /// The Service owns the address or is announced on it, and has added this port since.
    OnOtherPorts,
    /// The Service is announced on the address, but does not own it.
    Announced,
    /// The Service owns the address on this port.
    Owned,
    /// This provider does not manage the Service: it has another class or is being deleted.
    NotManaged,
}

/// Returns the refusal if another Service has a stronger claim to one of `addresses` on a port of `requester`, or if
/// the address is reserved. The Service `leaving` does not count.
pub(crate) fn conflict_refusal_for(
    ipam: &IpamState,
    requester: &KnownService,
    addresses: &[Vip],
    leaving: Option<&ServiceKey>,
) -> Option<Refusal> {
    addresses.iter().find_map(|vip| {
        // Nodes find out for themselves whether another host still has a requested address.
        let mut reservers = ipam.in_use.reservers(*vip).filter(|it| **it != Reserver::OtherHost);
        if let Some(reserver) = reservers.find(|it| !is_only_listed_by(it, requester, *vip))
            && !is_given_by_nodes(&requester.service, *vip)
        {
            return Some(reserved_refusal(*vip, reserver));
        }
        let others = ipam
            .in_use
            .holders(*vip)
            .filter(|key| **key != requester.service.key && Some(*key) != leaving);
        let mut rivals = others.filter_map(|key| ipam.services.get(key));
        rivals.find_map(|rival| {
            let is_isolated = are_isolated(ipam, &requester.service, &rival.service);
            let mut overlap =
                port_overlaps(&requester.service, &rival.service, is_isolated).into_iter();
            let conflicting =
                overlap.find(|overlap| yields_to(ipam, requester, rival, *vip, *overlap))?;
            Some(conflict_refusal(*vip, conflicting, &rival.service))
        })
    })
}

/// Returns whether another Service holds `vip` on a port of `service`, by more than `spec.externalIPs`.
pub(crate) fn has_rival(ipam: &IpamState, service: &Service, vip: Vip) -> bool {
    let others = ipam.in_use.holders(vip).filter(|key| **key != service.key);
    others.filter_map(|key| ipam.services.get(key)).any(|other| {
        let is_isolated = are_isolated(ipam, service, &other.service);
        !port_overlaps(service, &other.service, is_isolated).is_empty()
            && !is_only_external(other, vip)
    })
}

fn yields_to(
    ipam: &IpamState,
    requester: &KnownService,
    rival: &KnownService,
    vip: Vip,
    overlap: PortOverlap,
) -> bool {
    if is_preferred_by_nodes(ipam, rival, requester, vip, overlap) {
        return true;
    }
    if is_preferred_by_nodes(ipam, requester, rival, vip, overlap) {
        return false;
    }
    let own_strength = claim_strength(ipam, requester, vip, overlap)
        .map_or(ClaimStrength::Requested, |strength| strength.max(ClaimStrength::Requested));
    let rival_strength = claim_strength(ipam, rival, vip, overlap);
    rival_strength.is_some_and(|rival_strength| {
        (rival_strength, tie_breaker(ipam, rival, vip))
            > (own_strength, tie_breaker(ipam, requester, vip))
    })
}

/// Returns whether nodes announce `one` and not `other`, although a provider has accepted `vip` for each at some time.
/// Nodes never take it back, and a provider that starts now could not tell who was accepted last.
fn is_preferred_by_nodes(
    ipam: &IpamState,
    one: &KnownService,
    other: &KnownService,
    vip: Vip,
    overlap: PortOverlap,
) -> bool {
    let PortOverlap::Port(port) = overlap else { return false };
    let passed_over = &other.service;
    let was_candidate =
        ipam.is_managed(passed_over) && !passed_over.deleting && !passed_over.ignored;
    was_candidate
        && !passed_over.has_in_status(vip)
        && announced_ports(&one.service, vip).contains(&port)
        && one.service.has_in_allocation_record(vip)
        && !one.is_unchecked_copy()
}

/// Returns the value that decides between equally strong claims; the higher one wins. First comes a Service that
/// is not refused, so that nothing changes without need, then one with the address in its annotation, then one
/// that is announced on it, then one with the address in its record, then one whose annotation was not
/// removed, then the lower key.
fn tie_breaker<'a>(
    ipam: &IpamState,
    known: &'a KnownService,
    vip: Vip,
) -> (bool, bool, bool, bool, bool, Reverse<&'a ServiceKey>) {
    let service = &known.service;
    let is_annotated = annotated_vips(service).contains(&vip);
    // Until the provider has written a removed annotation again, the record stands in for it.
    let named = is_annotated
        || (is_blank(service.loadbalancer_ips.as_deref()) && service.has_in_allocation_record(vip));
    // A Service that waits for a move was refused the new address, not this one.
    let is_moving = named && known.has_edited_request();
    let is_refused = ipam.plan.refusals.contains_key(&service.key) && !is_moving;
    let is_accepted = !is_refused && admission_refusal(ipam, known, vip).is_none();
    (
        is_accepted,
        named,
        service.has_in_status(vip),
        service.has_in_allocation_record(vip),
        is_annotated,
        Reverse(&service.key),
    )
}

/// Returns the strength of the claim. `None`: the Service has the address in a field that causes no traffic to it.
fn claim_strength(
    ipam: &IpamState,
    known: &KnownService,
    vip: Vip,
    overlap: PortOverlap,
) -> Option<ClaimStrength> {
    let service = &known.service;
    if !ipam.is_managed(service) || service.deleting {
        return Some(ClaimStrength::NotManaged);
    }
    let refused = ipam.plan.refusals.contains_key(&service.key);
    // A refused Service that shows the address in no field has lost it, and a new leader would not know of it.
    let has_lost_it =
        refused && !known.in_flight.contains(&vip) && !visible_vips(service).contains(&vip);
    if known.owns(vip, overlap) && !has_lost_it {
        return Some(ClaimStrength::Owned);
    }
    let is_new_port = match overlap {
        PortOverlap::Port(port) => ports_missing_in_status(service).contains(&port),
        PortOverlap::WholeAddress => false,
    };
    if service.has_in_status(vip) && is_new_port {
        return Some(ClaimStrength::OnOtherPorts);
    }
    if service.has_in_status(vip) {
        return Some(ClaimStrength::Announced);
    }
    let named = service.requested_addresses().unwrap_or_default();
    if !named.iter().any(|request| request.vip() == Some(vip)) {
        return None;
    }
    if known.owned.contains(&vip) {
        return Some(ClaimStrength::OnOtherPorts);
    }
    Some(if refused { ClaimStrength::Refused } else { ClaimStrength::Requested })
}

/// Returns the ports that both Services use.
pub(crate) fn port_overlaps(one: &Service, other: &Service, is_isolated: bool) -> Vec<PortOverlap> {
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
fn is_only_listed_by(reserver: &Reserver, known: &KnownService, vip: Vip) -> bool {
    let service = &known.service;
    if !service.has_in_status(vip) {
        return false;
    }
    let mut nodes = service.used_by_nodes().iter().filter(|(_, used)| *used == vip);
    match reserver {
        // Another load balancer, such as that of k3s, writes real addresses of nodes into the status.
        Reserver::Node(name) => known.owned.contains(&vip) || nodes.any(|(node, _)| node == name),
        // An API server may advertise whichever address its kubelet has chosen.
        Reserver::ApiServers(_) => known.owned.contains(&vip) || nodes.next().is_some(),
        Reserver::ControlPlaneEndpoint | Reserver::ControlPlaneVip | Reserver::OtherHost => false,
    }
}

fn reserved_refusal(vip: Vip, reserver: &Reserver) -> Refusal {
    let mut message = format!("{vip} belongs to {reserver}: request another address, or none");
    if reserver.is_control_plane() {
        message.push_str("; kube-vip shares it only on free ports, and with the namespaces in svc_control_plane_namespaces");
    }
    Refusal::new(Reason::StaticConflict, message)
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
    Refusal::new(Reason::StaticConflict, message)
}
