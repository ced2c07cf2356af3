//! What can be read off a Service, reckoned afresh and as simply as can be.

use std::collections::BTreeSet;
use types::address::{AddressRequest, Vip};
use types::annotations::CLEANUP_FINALIZER;
use types::kubernetes::{Service, ServiceType};

/// The addresses in a comma-separated text; what is none is passed over.
pub(super) fn addresses_in(text: Option<&str>) -> BTreeSet<Vip> {
    text.unwrap_or_default().split(',').filter_map(|element| element.trim().parse().ok()).collect()
}

/// Those in the annotation.
pub(super) fn annotated(service: &Service) -> BTreeSet<Vip> {
    addresses_in(service.loadbalancer_ips.as_deref())
}

/// Those that the Service has: by its annotation, or by its spec where the annotation says nothing.
pub(super) fn named(service: &Service) -> BTreeSet<Vip> {
    let silent = service.loadbalancer_ips.as_deref().unwrap_or_default().trim().is_empty();
    if silent { addresses_in(service.load_balancer_ip.as_deref()) } else { annotated(service) }
}

/// Every address in any field.
pub(super) fn shown(service: &Service) -> BTreeSet<Vip> {
    if service.kind == ServiceType::Other && !is_marked(service) {
        return BTreeSet::new();
    }
    let mut all = annotated(service);
    all.extend(addresses_in(service.load_balancer_ip.as_deref()));
    all.extend(service.ingress.iter().filter_map(|entry| Vip::new(entry.ip).ok()));
    all
}

/// Whether a provider's marks are on it.
pub(super) fn is_marked(service: &Service) -> bool {
    is_held(service) || (service.is_managed && service.loadbalancer_ips.is_some())
}

/// Whether a provider's finalizer is on it.
pub(super) fn is_held(service: &Service) -> bool {
    service.finalizers.iter().any(|finalizer| finalizer == CLEANUP_FINALIZER)
}

/// Whether it is one of those that the providers serve.
pub(super) fn is_served(service: &Service) -> bool {
    service.kind == ServiceType::LoadBalancer
        && service.load_balancer_class.is_none()
        && !service.deleting
}

/// Whether it has what it asks for.
pub(super) fn has_its_own(service: &Service) -> bool {
    let listed =
        types::address::parse_address_list(service.loadbalancer_ips.as_deref().unwrap_or_default());
    service.is_managed && listed.is_ok_and(|listed: Vec<AddressRequest>| !listed.is_empty())
}

/// Whether both would answer on one port of an address that they share.
pub(super) fn collide(one: &Service, other: &Service) -> bool {
    one.ports.is_empty()
        || other.ports.is_empty()
        || one.ports.iter().any(|port| other.ports.contains(port))
}

/// Whether their sharing keys let both have one address. All Services select the same pods.
pub(super) fn share_by_key(one: &Service, other: &Service) -> bool {
    let key = |service: &Service| {
        service.options.allocation.as_ref().and_then(|options| options.sharing_key.clone())
    };
    key(one).is_some()
        && key(one) == key(other)
        && one.traffic_policy == other.traffic_policy
        && !collide(one, other)
}
