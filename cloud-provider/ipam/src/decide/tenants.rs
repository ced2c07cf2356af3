//! Isolation of tenants (`--tenant-isolation`): a Service gets and blocks only addresses of its namespace's pool, and shares
//! none with another namespace.

use crate::state::refusal::Refusal;
use crate::state::{IpamState, Isolation};
use types::address::Vip;
use types::kubernetes::Service;
use types::reason::Reason;
use types::tenants::check_address;

/// Returns whether no address can be confirmed yet.
pub(crate) fn lacks_tenant_pools(ipam: &IpamState) -> bool {
    ipam.isolation != Isolation::Off && ipam.pools.is_none()
}

/// Returns the refusal if the namespace of `service` may not have `vip`.
pub(crate) fn tenant_refusal(ipam: &IpamState, service: &Service, vip: Vip) -> Option<Refusal> {
    let pools = ipam.pools.as_ref().filter(|_| ipam.isolation == Isolation::WithPools)?;
    let problem = check_address(service, vip, pools).err()?;
    Some(Refusal::new(Reason::NotAllowed, problem.to_string()))
}

/// Returns whether both must not have the same address, whatever their ports are.
pub(crate) fn are_isolated(ipam: &IpamState, one: &Service, other: &Service) -> bool {
    ipam.isolation != Isolation::Off && one.key.namespace != other.key.namespace
}
