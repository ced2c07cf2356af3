//! Fencing of late writes: a new resourceVersion makes the API server reject writes that were decided for the old one.
//!
//! A leader that lost its Lease may still have a write in flight, for any length of time: its process may have been
//! paused between checking its leadership and sending. Such a write succeeds only for the resourceVersion that it was
//! decided for. So a term starts with a fencing update of every Service that a late write could give another address,
//! and assigns nothing until the watch has shown all of them. Services that have their addresses already need no
//! fencing update.
//!
//! A fencing update may keep failing, for example while an admission webhook is down. That does not prove that a late write
//! fails, too, so the other Services wait for it, but only for [`LATE_WRITE_TIMEOUT`].

use crate::state::IpamState;
use crate::state::address_origin::accepted_vips;
use crate::state::service_write::ServiceWrite;
use std::time::Duration;
use types::kubernetes::{ResourceVersion, Service, ServiceKey};

/// Time from the start of a term until the API server has ended all requests that it had from former leaders: the default of
/// its `--request-timeout`.
pub const LATE_WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two attempts to read the Services that are still not fenced after that.
pub const UNFENCED_READ_INTERVAL: Duration = Duration::from_secs(15);

impl IpamState {
    /// Plans the fencing updates of this term. Called when all Services have been listed.
    pub(crate) fn plan_fencing(&mut self) {
        let needs_fencing = |service: &&Service| {
            self.is_managed(service) && !service.deleting && !has_no_late_writes(service)
        };
        let services = self.services.values().map(|known| &known.service);
        let keys: Vec<_> =
            services.filter(needs_fencing).map(|service| service.key.clone()).collect();
        for key in keys {
            self.plan_fencing_update(&key);
            self.pending_fences.insert(key);
        }
    }

    /// Returns whether no write of a previous leader can succeed any more.
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        self.services_synced && self.pending_fences.is_empty()
    }

    /// Returns the Services whose fencing update the others wait for.
    #[must_use]
    pub fn unfenced_services(&self) -> Vec<ServiceKey> {
        self.pending_fences.iter().cloned().collect()
    }

    /// Stops waiting for the fencing update of a Service that still had `version` after [`LATE_WRITE_TIMEOUT`].
    pub(crate) fn expire_fencing(&mut self, key: &ServiceKey, version: &ResourceVersion) {
        // Another version may be that of a late write, whose addresses the watch has yet to show.
        if self.services.get(key).is_some_and(|known| known.service.version == *version) {
            self.skip_fencing(key);
        }
    }

    /// Plans a fencing update of the Service.
    pub(crate) fn plan_fencing_update(&mut self, key: &ServiceKey) {
        let Some(known) = self.services.get(key) else { return };
        self.plan.writes.insert(key.clone(), Box::new(ServiceWrite::fence(&known.service)));
        self.changed.insert(key.clone());
    }

    /// Removes the fencing update of a Service from the plan, because the watch has shown a new version or its
    /// deletion. Returns whether there was one.
    pub(crate) fn end_fencing(&mut self, key: &ServiceKey) -> bool {
        let was_pending = self.pending_fences.remove(key);
        if was_pending {
            self.plan.writes.remove(key);
            self.changed.insert(key.clone());
        }
        was_pending
    }

    /// Skips the fencing update of a Service that no late write can reach, so that other Services do not wait for it. A rule
    /// of the API server that rejects this update stops the writes of other leaders as well.
    pub(crate) fn skip_fencing(&mut self, key: &ServiceKey) {
        if self.end_fencing(key) {
            self.to_reconcile.insert(key.clone());
        }
    }

    /// Accepts addresses that appeared on the Service before its fencing update: another leader has assigned them.
    pub(crate) fn adopt_late_write(&mut self, key: &ServiceKey) {
        let Some(known) = self.services.get_mut(key) else { return };
        if known.service.is_managed {
            accepted_vips(&known.service).into_iter().for_each(|vip| known.owned.insert(vip));
        }
    }
}

/// Returns whether no leader can have a write in flight that adds addresses to this version. Addresses are only ever
/// added to a Service without our label, without an annotation, or with the fence annotation, and never to one with a DNS
/// name.
pub(crate) fn has_no_late_writes(service: &Service) -> bool {
    let annotation = service.loadbalancer_ips.as_deref().unwrap_or_default();
    let is_assigned = service.is_managed && !annotation.trim().is_empty() && !service.has_fence;
    is_assigned || !service.dns_names().is_empty()
}
