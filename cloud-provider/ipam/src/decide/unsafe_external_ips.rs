//! kube-proxy serves `spec.externalIPs` of a Service of any type, whatever is decided here
//! (CVE-2020-8554). So all that is left to do is to warn.

use crate::decide::node_pools::host_port_purpose;
use crate::state::free_addresses::Reserver;
use crate::state::known_service::KnownService;
use crate::state::{IpamState, Isolation};
use types::address::Vip;
use types::annotations::LOADBALANCER_IPS;
use types::ready::Ready;

/// Returns the warning for a Service whose field takes the clients of others, or opens its source ranges.
pub(crate) fn unsafe_external_ips(ipam: &IpamState, known: &KnownService) -> Option<String> {
    let service = &known.service;
    let listed = &service.options.external_ips;
    let mut warnings = Vec::new();
    if let Some((vip, owner)) =
        listed.iter().find_map(|vip| Some((vip, other_owner(ipam, known, *vip)?)))
    {
        warnings.push(format!("spec.externalIPs has {vip}, which belongs to {owner}, and kube-proxy may send its clients to this Service: remove it from that field"));
    }
    // At the addresses that kube-vip announces for the Service, its port filter enforces the ranges.
    let is_announced =
        |vip: &Vip| known.owned.contains(vip) && service.ready() != Some(&Ready::Allocated);
    if let Some(ranges) = &service.options.source_ranges
        && let Some(vip) =
            listed.iter().find(|vip| ranges.restricts(vip.family()) && !is_announced(vip))
    {
        warnings.push(format!("kube-proxy does not apply loadBalancerSourceRanges to spec.externalIPs, so every client reaches {vip}: remove that field, and use the annotation {LOADBALANCER_IPS}"));
    }
    if warnings.is_empty() { None } else { Some(warnings.join("; ")) }
}

/// Returns whose address `vip` is, unless the Service may have it. One that nobody has is often the
/// public address behind NAT.
fn other_owner(ipam: &IpamState, known: &KnownService, vip: Vip) -> Option<String> {
    let service = &known.service;
    if known.owned.contains(&vip) && !ipam.plan.refusals.contains_key(&service.key) {
        return None;
    }
    // Without tenants, Services share addresses through `spec.externalIPs` on purpose. One takes clients away
    // from another only if both use the same port.
    let has_tenants = ipam.isolation != Isolation::Off;
    let mut reservers =
        ipam.in_use.reservers(vip).filter(|reserver| **reserver != Reserver::OtherHost);
    if let Some(reserver) = reservers.next() {
        let is_of_node = ipam.is_node_address(vip)
            && !ipam.in_use.reservers(vip).any(|other| *other == Reserver::ControlPlaneVip);
        let is_in_node_pool = is_of_node && ipam.node_ports.members.contains_key(&service.key);
        let has_host_port =
            service.ports.iter().any(|port| host_port_purpose(ipam, *port).is_some());
        if has_host_port || (has_tenants && !is_in_node_pool) {
            return Some(reserver.to_string());
        }
        if is_of_node {
            let mut holders =
                service.ports.iter().filter_map(|port| ipam.node_ports.holders.get(port)).flatten();
            return holders.find(|key| **key != service.key).map(|key| format!("Service {key}"));
        }
    }
    // Another load balancer has given this Service the address, and may let Services share it on other ports.
    let is_given_by_other = !ipam.is_managed(service) && service.has_in_status(vip);
    let others = ipam.in_use.holders(vip).filter(|key| **key != service.key);
    for other in others.filter_map(|key| ipam.services.get(key)) {
        let is_ours = other.owned.contains(&vip);
        if !is_ours && !other.service.has_in_status(vip) {
            continue;
        }
        let may_share = !has_tenants || (is_given_by_other && !is_ours);
        if !may_share || other.service.ports.iter().any(|port| service.ports.contains(port)) {
            return Some(format!("Service {}", other.service.key));
        }
    }
    None
}
