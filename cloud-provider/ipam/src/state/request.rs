//! What a Service requests by `kube-vip.io/pool` and by the annotations of MetalLB, and the annotation by which an edit of that
//! is recognised.
//!
//! Only an edit moves a Service. A request that merely differs from its address may be left over from another load balancer.

use types::allocation::MetalLbAnnotation;
use types::annotations::POOL;
use types::kubernetes::Service;
use types::text::printable;

/// What is noted for a Service that requests neither a pool nor addresses.
pub(crate) const NO_REQUEST: &str = "any";
/// Longest value in a noted request, which has to stay within the limit of an annotation.
const MAX_VALUE_LEN: usize = 256;

/// A request for a named pool.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PoolRequest<'a> {
    /// The name of the annotation.
    pub(crate) annotation: &'a str,
    /// The name of the pool.
    pub(crate) name: &'a str,
}

/// Returns the pool in our annotation, else the one in that of MetalLB.
pub(crate) fn pool_request(service: &Service) -> Option<PoolRequest<'_>> {
    let options = service.options.allocation.as_deref()?;
    if let Some(name) = &options.pool {
        return Some(PoolRequest { annotation: POOL, name });
    }
    let annotation = options.metallb_pool.as_ref()?;
    Some(PoolRequest { annotation: &annotation.name, name: &annotation.value })
}

pub(crate) fn metallb_ips(service: &Service) -> Option<&MetalLbAnnotation> {
    service.options.allocation.as_deref()?.metallb_ips.as_ref()
}

pub(crate) fn has_metallb_annotation(service: &Service) -> bool {
    let Some(options) = &service.options.allocation else { return false };
    options.metallb_ips.is_some()
        || options.metallb_pool.is_some()
        || options.metallb_sharing_key.is_some()
}

pub(crate) fn allocated_from(service: &Service) -> Option<&str> {
    service.options.allocation.as_deref()?.allocated_from.as_deref()
}

pub(crate) fn allocated_for(service: &Service) -> Option<&str> {
    service.options.allocation.as_deref()?.allocated_for.as_deref()
}

/// Returns the request as it is noted: `pool=dmz;addresses=192.0.2.7`, one of these parts, or [`NO_REQUEST`].
pub(crate) fn current_request(service: &Service) -> String {
    format_request(service, pool_request(service))
}

/// Returns the former request of a Service that has none noted, if it has [`POOL`]. Only the annotations of
/// MetalLB can be leftovers, so that one counts as new.
pub(crate) fn request_without_own_pool(service: &Service) -> Option<String> {
    pool_request(service).filter(|request| request.annotation == POOL)?;
    Some(format_request(service, None))
}

fn format_request(service: &Service, pool: Option<PoolRequest<'_>>) -> String {
    let mut parts = Vec::new();
    if let Some(pool) = pool {
        parts.push(format!("pool={}", printable(pool.name, MAX_VALUE_LEN)));
    }
    if let Some(ips) = metallb_ips(service) {
        parts.push(format!("addresses={}", printable(&ips.value, MAX_VALUE_LEN).replace(' ', "")));
    }
    if parts.is_empty() { NO_REQUEST.to_owned() } else { parts.join(";") }
}

/// Returns the request that the addresses were chosen for. `None` if that is unknown, as for a Service that 0.3.0 has stored.
pub(crate) fn noted_request(service: &Service) -> Option<&str> {
    let has_other_annotation =
        allocated_from(service).is_some() || service.options.allocation_record.is_some();
    match allocated_for(service) {
        // The annotations are written together, so most Services do not need this one.
        None if has_other_annotation => Some(NO_REQUEST),
        noted => noted,
    }
}

/// Returns whether the Service requests something that is not in the `former` request. A removed annotation moves nothing.
pub(crate) fn has_new_request(service: &Service, former: &str) -> bool {
    let current = current_request(service);
    current != NO_REQUEST && current.split(';').any(|part| former.split(';').all(|old| old != part))
}
