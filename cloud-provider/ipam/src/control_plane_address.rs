//! Requests for the control-plane address. The settings of the nodes decide about them, so the provider
//! refuses each until a node has given the address to the Service.

use crate::free_addresses::Reserver;
use crate::state::{IpamState, requested_vips};
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey};

/// Returns whether a node has given `vip` to `service` as the control-plane address. Tenants cannot
/// write the status.
pub(crate) fn is_given_by_nodes(service: &Service, vip: Vip) -> bool {
    service.control_plane_vips().contains(&vip) && service.has_in_status(vip)
}

impl Reserver {
    pub(crate) const fn is_control_plane(&self) -> bool {
        matches!(self, Self::ControlPlaneVip | Self::ControlPlaneEndpoint)
    }
}

impl IpamState {
    pub(crate) fn is_control_plane_address(&self, vip: Vip) -> bool {
        self.in_use.reservers(vip).any(Reserver::is_control_plane)
    }

    /// Returns whether the Service `key` is refused, and a node may be about to change that.
    pub(crate) fn awaits_control_plane_address(&self, key: &ServiceKey) -> bool {
        let Some(record) = self.records.get(key) else { return false };
        self.plan.refusals.contains_key(key) && self.requests_control_plane_address(&record.service)
    }

    pub(crate) fn requests_control_plane_address(&self, service: &Service) -> bool {
        let requested = service.requested_addresses().unwrap_or_default();
        requested_vips(&requested).any(|vip| self.is_control_plane_address(vip))
    }
}
