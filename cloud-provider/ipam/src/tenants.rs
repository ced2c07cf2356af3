//! Isolation of tenants (`--tenant-isolation`): a Service gets and blocks only addresses of its namespace's pool, and shares
//! none with another namespace.

use crate::refusal::{Refusal, RefusalReason};
use crate::state::{IpamState, Isolation};
use types::address::Vip;
use types::kubernetes::Service;
use types::tenants::check_address;

impl IpamState {
    /// Isolates tenants if `is_on`.
    #[must_use]
    pub fn with_tenant_isolation(mut self, is_on: bool) -> Self {
        self.isolation = if is_on { Isolation::WithoutPools } else { Isolation::Off };
        self
    }

    /// Takes note of a new version of the ConfigMap, which may allow or forbid any address.
    pub(crate) fn set_tenant_pools_exist(&mut self, exists: bool) {
        if self.isolation != Isolation::Off {
            self.isolation = if exists { Isolation::WithPools } else { Isolation::WithoutPools };
            self.to_reconcile.extend(self.records.keys().cloned());
        }
    }

    /// Returns whether no address can be confirmed yet.
    pub(crate) fn lacks_tenant_pools(&self) -> bool {
        self.isolation != Isolation::Off && self.pools.is_none()
    }

    /// Returns the refusal if the namespace of `service` may not have `vip`.
    pub(crate) fn tenant_refusal(&self, service: &Service, vip: Vip) -> Option<Refusal> {
        let pools = self.pools.as_ref().filter(|_| self.isolation == Isolation::WithPools)?;
        let message = check_address(service, vip, pools).err()?;
        Some(Refusal::new(RefusalReason::NotAllowed, message))
    }

    /// Returns whether both must not have the same address, whatever their ports are.
    pub(crate) fn are_isolated(&self, one: &Service, other: &Service) -> bool {
        self.isolation != Isolation::Off && one.key.namespace != other.key.namespace
    }
}
