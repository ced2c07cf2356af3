//! The API server as far as Services and the ConfigMap of pools are concerned: compare-and-swap, and the history that
//! watches read.

use ipam::state::IpamState;
use ipam::state::event::Event;
use ipam::state::free_addresses::Reserver;
use ipam::state::service_write::{Edit, ServiceWrite};
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{ResourceVersion, Service, ServiceKey};

/// `data` of the ConfigMap.
pub(super) type PoolData = BTreeMap<String, String>;

/// What one accepted write made of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "nearly every change is one of a Service")]
pub(super) enum Change {
    Service(Service),
    Gone(ServiceKey),
    Pools(Option<PoolData>),
}

impl Change {
    /// What it made of the Service `key`, if that is what it changed.
    fn look_of(&self, key: &ServiceKey) -> Option<Option<&Service>> {
        match self {
            Self::Service(service) if service.key == *key => Some(Some(service)),
            Self::Gone(gone) if gone == key => Some(None),
            _ => None,
        }
    }
}

/// What is stored.
#[derive(Debug, Clone, Default)]
pub(super) struct Server {
    services: BTreeMap<ServiceKey, Service>,
    pools: Option<PoolData>,
    reserved: BTreeMap<Reserver, BTreeSet<Vip>>,
    /// The change of revision `n` stands at index `n - 1`.
    history: Vec<Change>,
}

/// What came of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Written,
    Outdated,
    Gone,
    NotLeading,
    WebhookFailed,
    Failed,
}

impl Server {
    /// The revision of the last change.
    pub(super) const fn revision(&self) -> usize {
        self.history.len()
    }

    /// The changes after `revision`, oldest first.
    pub(super) fn since(&self, revision: usize) -> &[Change] {
        self.history.get(revision..).unwrap_or_default()
    }

    pub(super) const fn services(&self) -> &BTreeMap<ServiceKey, Service> {
        &self.services
    }

    pub(super) const fn pools(&self) -> Option<&PoolData> {
        self.pools.as_ref()
    }

    /// What the Service looked like at `revision` and ever since; nothing where it was not there.
    pub(super) fn looks_since(&self, key: &ServiceKey, revision: usize) -> Vec<Option<&Service>> {
        let before = self.history.get(..revision).unwrap_or_default();
        let then = before.iter().rev().find_map(|change| change.look_of(key)).flatten();
        let later = self.since(revision).iter().filter_map(|change| change.look_of(key));
        std::iter::once(then).chain(later).collect()
    }

    pub(super) fn store_pools(&mut self, pools: Option<PoolData>) {
        self.pools.clone_from(&pools);
        self.history.push(Change::Pools(pools));
    }

    pub(super) const fn reserved(&self) -> &BTreeMap<Reserver, BTreeSet<Vip>> {
        &self.reserved
    }

    pub(super) fn reserve(&mut self, reserver: Reserver, addresses: BTreeSet<Vip>) {
        self.reserved.insert(reserver, addresses);
    }

    /// Returns the state of a provider that has just listed everything.
    pub(super) fn listed_by_new_provider(&self) -> IpamState {
        let mut provider = IpamState::new(None).awaiting_pools();
        for service in self.services.values() {
            provider.apply(Event::ServiceUpdated(service.clone()));
        }
        for (reserver, addresses) in &self.reserved {
            provider.apply(Event::ReservedAddressesChanged(reserver.clone(), addresses.clone()));
        }
        provider.apply(Event::ServicesSynced);
        provider.apply(Event::ReservedAddressesSynced);
        provider.apply(Event::PoolsChanged(self.pools.clone()));
        provider
    }

    /// Stores what somebody else than a provider has made of `service`, who thereby manages the changed fields.
    pub(super) fn store(&mut self, mut service: Service) {
        if let Some(before) = self.services.get(&service.key) {
            let by_provider = &mut service.options.by_provider;
            by_provider.annotation &= service.loadbalancer_ips == before.loadbalancer_ips;
            by_provider.load_balancer_ip &= service.load_balancer_ip == before.load_balancer_ip;
            by_provider.record &=
                service.options.allocation_record == before.options.allocation_record;
        }
        self.store_version(service);
    }

    /// Stores `service` under a new version and, where it is new, a new UID; removes it where nothing keeps it.
    fn store_version(&mut self, mut service: Service) {
        let revision = self.history.len().saturating_add(1);
        service.version = ResourceVersion(revision.to_string());
        if !self.services.contains_key(&service.key) {
            service.uid = format!("uid-{revision}");
        }
        if service.deleting && service.finalizers.is_empty() {
            self.services.remove(&service.key);
            self.history.push(Change::Gone(service.key));
        } else {
            self.services.insert(service.key.clone(), service.clone());
            self.history.push(Change::Service(service));
        }
    }

    /// Carries out `write` if the Service is still the one that it was decided on. With `blindly` it does so anyway, as no
    /// API server does.
    pub(super) fn write(
        &mut self,
        key: &ServiceKey,
        write: &ServiceWrite,
        blindly: bool,
    ) -> Answer {
        let Some(stored) = self.services.get(key) else { return Answer::Gone };
        if !blindly && (stored.version != write.version || stored.uid != write.uid) {
            return Answer::Outdated;
        }
        let mut service = stored.clone();
        carry_out(write, &mut service);
        // What changes nothing makes no new version; the text of a fence is never the same.
        if service != *stored || matches!(write.fence, Edit::Set(_)) {
            self.store_version(service);
        }
        Answer::Written
    }
}

/// What `write` makes of `service`.
fn carry_out(write: &ServiceWrite, service: &mut Service) {
    let (annotation, spec) = (service.loadbalancer_ips.clone(), service.load_balancer_ip.clone());
    edit_text(&write.annotation, &mut service.loadbalancer_ips);
    edit_text(&write.load_balancer_ip, &mut service.load_balancer_ip);
    // A manager gets only the fields whose value it changes.
    if service.loadbalancer_ips != annotation {
        service.options.by_provider.annotation = service.loadbalancer_ips.is_some();
    }
    if service.load_balancer_ip != spec {
        service.options.by_provider.load_balancer_ip = service.load_balancer_ip.is_some();
        service.options.applied.same_load_balancer_ip = false;
    }
    let mut record = service.options.allocation_record.take().map(String::from);
    edit_text(&write.record, &mut record);
    if write.record != Edit::Keep {
        service.options.by_provider.record = record.is_some();
    }
    service.options.allocation_record = record.map(String::into_boxed_str);
    edit_text(&write.interface, &mut service.interface);
    if write.allocated_from != Edit::Keep || write.allocated_for != Edit::Keep {
        let options = service.options.allocation.get_or_insert_default();
        edit_text(&write.allocated_from, &mut options.allocated_from);
        edit_text(&write.allocated_for, &mut options.allocated_for);
    }
    if write.pool_mark != Edit::Keep {
        let options = service.options.allocation.get_or_insert_default();
        edit_text(&write.pool_mark, &mut options.announced_by_pool);
    }
    if write.refused_addresses != Edit::Keep {
        let options = service.options.allocation.get_or_insert_default();
        edit_text(&write.refused_addresses, &mut options.refused_addresses);
    }
    match write.label {
        Edit::Keep => {}
        Edit::Set(_) => service.is_managed = true,
        Edit::Remove => service.is_managed = false,
    }
    match write.fence {
        Edit::Keep => {}
        Edit::Set(_) => service.has_fence = true,
        Edit::Remove => service.has_fence = false,
    }
    if let Some(finalizers) = &write.finalizers {
        service.finalizers.clone_from(finalizers);
    }
}

fn edit_text(edit: &Edit<String>, field: &mut Option<String>) {
    match edit {
        Edit::Keep => {}
        Edit::Set(text) => *field = Some(text.clone()),
        Edit::Remove => *field = None,
    }
}
