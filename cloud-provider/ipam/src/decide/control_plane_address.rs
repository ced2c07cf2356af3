//! Requests for the control-plane address. The settings of the nodes decide about them, so the provider
//! refuses each until a node has given the address to the Service.

use crate::state::IpamState;
use crate::state::free_addresses::Reserver;
use crate::state::known_service::requested_vips;
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey};

/// Returns whether a node has given `vip` to `service` as the control-plane address. Tenants cannot
/// write the status.
pub(crate) fn is_given_by_nodes(service: &Service, vip: Vip) -> bool {
    service.control_plane_vips().contains(&vip) && service.has_in_status(vip)
}

fn is_control_plane_address(ipam: &IpamState, vip: Vip) -> bool {
    ipam.in_use.reservers(vip).any(Reserver::is_control_plane)
}

/// Returns whether the Service `key` is refused, and a node may be about to change that.
pub(crate) fn awaits_control_plane_address(ipam: &IpamState, key: &ServiceKey) -> bool {
    let Some(known) = ipam.services.get(key) else { return false };
    ipam.plan.refusals.contains_key(key) && requests_control_plane_address(ipam, &known.service)
}

pub(crate) fn requests_control_plane_address(ipam: &IpamState, service: &Service) -> bool {
    let requested = service.requested_addresses().unwrap_or_default();
    requested_vips(&requested).any(|vip| is_control_plane_address(ipam, vip))
}
