//! Reads which addresses the fields of a Service with an annotation ask for, whether or not they are free.

use crate::decide::allocate::{AddressField, parse_requested_addresses};
use crate::decide::external_ips::{counting_addresses, has_edited_external_ips};
use crate::state::address_origin::{AddressOrigin, is_blank};
use crate::state::allocation_record::{record_for_request, spec_agrees};
use crate::state::known_service::{KnownService, requested_vips};
use crate::state::pool_choice::{pool_of, requested_pool};
use crate::state::refusal::Refusal;
use crate::state::request::metallb_ips;
use types::address::{AddressRequest, Vip};
use types::allocation_record::AllocationRecord;
use types::kubernetes::Service;
use types::pools::Pools;
use types::reason::Reason;

/// What the fields of a Service ask for.
pub(crate) struct Request {
    /// The addresses, which are none if the Service has lost the family of all that it got from a pool.
    pub(crate) wanted: AllocationRecord,
    /// Whether they take precedence over all other requests: the user has just chosen one, or there is
    /// no record.
    pub(crate) is_final: bool,
}

pub(crate) fn read_request(known: &KnownService) -> Result<Request, Refusal> {
    let service = &known.service;
    let mut wanted = match known.origin() {
        // The user has edited the annotation, or nothing shows which field was edited.
        AddressOrigin::New => {
            let wanted = record_for_request(service, &parse_annotation(service)?);
            return Ok(Request { wanted, is_final: true });
        }
        AddressOrigin::OlderVersion(wanted) => {
            parse_annotation(service)?;
            return Ok(Request { wanted, is_final: true });
        }
        AddressOrigin::Requested(record)
        | AddressOrigin::Chosen(record)
        | AddressOrigin::RequestRemoved(record)
        | AddressOrigin::Copied(record) => record,
    };
    if service.options.applied.annotation {
        parse_annotation(service)?;
        return Ok(Request { wanted, is_final: false });
    }
    let has_edited_spec = !wanted.ignores_spec
        && !service.options.by_provider.load_balancer_ip
        && !spec_agrees(service.load_balancer_ip.as_deref(), &wanted.addresses);
    if !service.families.is_empty() {
        wanted.addresses.retain(|address| service.families.contains(&address.family()));
    }
    if has_edited_spec {
        let spec = service.load_balancer_ip.as_deref().unwrap_or_default();
        let specified = parse_requested_addresses(service, spec, AddressField::Spec)?;
        if let Some(addresses) = replace_by_family(&wanted.addresses, &specified) {
            wanted.addresses = addresses;
            wanted.is_from_pool = false;
            wanted.is_external = false;
            wanted.labels = None;
            return Ok(Request { wanted, is_final: true });
        }
    }
    // The user's only address is not exchanged for one from a pool, but refused for its family.
    if wanted.addresses.is_empty() && !wanted.is_from_pool {
        parse_annotation(service)?;
    }
    Ok(Request { wanted, is_final: false })
}

fn parse_annotation(service: &Service) -> Result<Vec<AddressRequest>, Refusal> {
    let text = service.loadbalancer_ips.as_deref().unwrap_or_default();
    parse_requested_addresses(service, text, AddressField::Annotation)
}

/// Returns `addresses` with `specified` in place of those of the same family. `None` if a family has
/// several: nothing tells which of them is meant.
fn replace_by_family(
    addresses: &[AddressRequest],
    specified: &[AddressRequest],
) -> Option<Vec<AddressRequest>> {
    let mut replaced = addresses.to_vec();
    for new in specified.iter().filter(|new| !addresses.contains(new)) {
        let mut of_family = replaced
            .iter_mut()
            .filter(|old| old.family() == new.family() && !specified.contains(old));
        match (of_family.next(), of_family.next()) {
            (Some(old), None) => *old = *new,
            (Some(_), Some(_)) => return None,
            (None, _) => replaced.push(*new),
        }
    }
    Some(replaced)
}

/// Returns whether a manifest has the address, which takes precedence over any other request.
pub(crate) fn has_fixed_address(known: &KnownService) -> bool {
    let service = &known.service;
    let applied = service.options.applied;
    applied.annotation
        || (applied.load_balancer_ip && service.load_balancer_ip.is_some())
        // An address that is left after a replacement is from the manifest.
        || known.request_before_replacement.is_some()
}

/// Returns the addresses that the Service asks for now; `None` if that request is invalid.
pub(crate) fn wanted_vips(known: &KnownService, pools: &Pools) -> Option<Vec<Vip>> {
    let service = &known.service;
    // Without its annotation, a Service gives up no address.
    if is_blank(service.loadbalancer_ips.as_deref()) {
        return None;
    }
    let Request { wanted, is_final } = read_request(known).ok()?;
    let mut addresses = wanted.addresses;
    if !is_final && !has_fixed_address(known) {
        if let Some(annotation) = metallb_ips(service)
            && known.has_edited_request()
        {
            addresses = parse_requested_addresses(
                service,
                &annotation.value,
                AddressField::MetalLb(&annotation.name),
            )
            .ok()?;
            check_metallb_pool(service, pools, &annotation.name, &addresses).ok()?;
        } else if has_edited_external_ips(service) {
            addresses = counting_addresses(service, pools).ok()?;
        }
    }
    Some(requested_vips(&addresses).collect())
}

/// Returns whether a Service that holds `vip` asks for it, and does not only have it in a field that another one overrides.
pub(crate) fn asks_for(known: &KnownService, pools: &Pools, vip: Vip) -> bool {
    if let Some(wanted) = wanted_vips(known, pools) {
        return wanted.contains(&vip);
    }
    let specified = known.service.requested_addresses().unwrap_or_default();
    specified.is_empty() || specified.contains(&AddressRequest::Vip(vip))
}

/// As in MetalLB, the addresses have to be in a pool, and in the requested one if there is such a request.
pub(crate) fn check_metallb_pool(
    service: &Service,
    pools: &Pools,
    name: &str,
    addresses: &[AddressRequest],
) -> Result<(), Refusal> {
    let requested = requested_pool(pools, service)?;
    for address in addresses {
        let pool = address.vip().and_then(|vip| pool_of(pools, service, vip));
        let expected = match (pool, requested) {
            (None, _) => "any pool",
            (Some(pool), Some(requested)) if pool.key != requested.key => requested.key.as_str(),
            (Some(_), _) => continue,
        };
        let message = format!(
            "annotation {name} requests {address}, which is not in {expected}: request another address, or remove the annotation"
        );
        return Err(Refusal::new(Reason::StaticInvalid, message));
    }
    Ok(())
}
