//! The state of address management: the known Services, pools and addresses in use, and the current plan.

use crate::allocation_record::{accepted_vips, external_ips_hash, has_edited_annotation};
use crate::cloud_needs::{CloudNeeds, requests_nothing};
use crate::free_addresses::{AddressUsage, PoolState, Reserver};
use crate::missing_config_map::ConfigMapHints;
use crate::node_state::{NodeInfo, NodePorts, NodeView, ReadyPods};
use crate::plan::Plan;
use crate::pool_choice::AutomaticPools;
use crate::port_ranges::PortRanges;
use crate::refusal::RefusalReason;
use crate::request::{
    NO_REQUEST, current_request, has_new_request, metallb_ips, recorded_request,
    request_without_own_pool,
};
use crate::service_write::has_provider_marks;
use crate::sharing_keys::{SharingGroup, SharingKeys, sharing_key};
use crate::sorted_vec_set::SortedVecSet;
use crate::wait_queues::WaitQueues;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use types::address::{AddressRequest, Vip};
use types::kubernetes::{
    ObjectKey, ResourceVersion, Service, ServiceKey, ServicePort, ServiceType,
};
use types::labels::Labels;
use types::limits::MAX_ADDRESSES;
use types::pools::{ParsePoolsError, Pools};

/// The latest known state of the cluster, and all decisions that the watch has not confirmed yet.
///
/// The cost of an event depends on the Services that it affects, not on their total number: the Service itself, those
/// that can use an address it released, and after a change of the pools those without an address.
#[derive(Debug, Clone, Default)]
pub struct IpamState {
    pub(crate) records: BTreeMap<ServiceKey, Box<ServiceRecord>>,
    pub(crate) in_use: AddressUsage,
    /// The addresses of nodes and the control plane, by owner.
    pub(crate) reserved: BTreeMap<Reserver, BTreeSet<Vip>>,
    /// The ports in use per address; `None` while no namespace allows sharing.
    pub(crate) ports: Option<PortRanges>,
    /// `None` until the ConfigMap has been read, or found not to exist.
    pub(crate) pools: Option<Pools>,
    pub(crate) automatic_pools: AutomaticPools,
    pub(crate) before_pools: BeforePools,
    pub(crate) sharing_keys: SharingKeys,
    pub(crate) node_ports: NodePorts,
    pub(crate) node_view: NodeView,
    /// Whether all Services have been listed.
    pub(crate) services_synced: bool,
    /// Whether all reserved addresses have been listed.
    reserved_synced: bool,
    /// Whether another leader may have been active before, with writes still in flight.
    may_have_late_writes: bool,
    /// Services that must get a new resourceVersion before any address is assigned.
    pub(crate) pending_fences: BTreeSet<ServiceKey>,
    /// The `spec.loadBalancerClass` of the managed Services; `None`: Services without a class.
    pub(crate) class: Option<String>,
    /// The ConfigMap with the address pools, for messages.
    pub(crate) config_map: Option<ObjectKey>,
    pub(crate) hints: ConfigMapHints,
    /// Number of the statuses that nodes were seen to write.
    pub(crate) node_writes: u64,
    /// Services to reconcile in the next plan.
    pub(crate) to_reconcile: BTreeSet<ServiceKey>,
    /// Services to reconcile as soon as the pools are known.
    pub(crate) waiting_for_pools: BTreeSet<ServiceKey>,
    pub(crate) waiting: WaitQueues,
    pub(crate) plan: Plan,
    /// Services whose entries in the plan may have changed since the last [`IpamState::take_replanned`].
    pub(crate) changed: BTreeSet<ServiceKey>,
    /// What Services need from Equinix Metal; `None` if it is not configured.
    pub(crate) cloud: Option<CloudNeeds>,
    /// Number of refused Services by reason.
    pub(crate) refusal_counts: BTreeMap<RefusalReason, usize>,
    pub(crate) isolation: Isolation,
}

/// A Service and the addresses that it holds.
#[derive(Debug, Clone)]
pub(crate) struct ServiceRecord {
    /// The latest version from the watch.
    pub(crate) service: Service,
    /// All addresses that it blocks for other Services: those in its fields and those assigned by the plan.
    pub(crate) held: SortedVecSet<Vip>,
    /// Addresses that an unconfirmed write for this version may still assign, even if the plan has changed since.
    pub(crate) in_flight: SortedVecSet<Vip>,
    /// Addresses that it owns: no other Service can take them over.
    pub(crate) owned: SortedVecSet<Vip>,
    /// Ports added since its addresses were confirmed. It does not own its addresses on these ports yet.
    pub(crate) new_ports: Vec<ServicePort>,
    /// The owned addresses that are not in its pool any more.
    pub(crate) outside_pool: SortedVecSet<Vip>,
    /// The addresses that it has got from this provider, and that have never been in its status.
    pub(crate) never_reported: SortedVecSet<Vip>,
    /// Its request before `kubectl replace` removed our label and records, until they are written again.
    /// `None` also if neither version requests anything. Without it, a leftover annotation of MetalLB
    /// would look like the request of a new Service.
    pub(crate) request_before_replacement: Option<String>,
    /// The [`external_ips_hash`] before such a replacement, until the Service has addresses again.
    pub(crate) external_ips_before_replacement: Option<u32>,
    /// Whether this provider has ever managed it.
    pub(crate) was_managed: bool,
}

impl IpamState {
    /// Returns an empty state. `class` is the `spec.loadBalancerClass` of the Services to serve; `None`: Services
    /// without a class.
    #[must_use]
    pub fn new(class: Option<String>) -> Self {
        Self { class, ..Self::default() }
    }

    /// Returns an empty state for a leader whose predecessor did not release the Lease: its writes may still arrive.
    #[must_use]
    pub fn after_unclean_handover(class: Option<String>) -> Self {
        Self { may_have_late_writes: true, ..Self::new(class) }
    }

    /// Names the ConfigMap with the address pools in messages.
    #[must_use]
    pub fn with_config_map(self, config_map: Option<ObjectKey>) -> Self {
        Self { config_map, ..self }
    }

    /// Makes requests for fixed addresses wait for the ConfigMap, because a named pool may forbid them.
    #[must_use]
    pub fn awaiting_pools(self) -> Self {
        Self { before_pools: BeforePools::Wait, ..self }
    }

    /// Returns the ConfigMap with the address pools, if it is known.
    #[must_use]
    pub const fn config_map(&self) -> Option<&ObjectKey> {
        self.config_map.as_ref()
    }

    /// Applies an event. The next [`IpamState::plan`] takes it into account.
    pub fn apply(&mut self, event: Event) {
        match event {
            Event::ServiceUpdated(service) => self.apply_service(service),
            Event::ServiceDeleted(key) => self.remove_service(&key),
            Event::ServicesSynced => {
                if !std::mem::replace(&mut self.services_synced, true) && self.may_have_late_writes
                {
                    self.plan_fencing();
                }
            }
            Event::FencingRejected(key) => self.skip_fencing(&key),
            Event::FencingExpired(key, version) => self.expire_fencing(&key, &version),
            Event::ReservedAddressesChanged(reserver, addresses) => {
                self.apply_reserved(reserver, addresses)
            }
            Event::ReservedAddressesSynced => self.reserved_synced = true,
            Event::NodeChanged(name, node) => self.apply_node(name, node),
            Event::ControlPlanePortsChanged(user, ports) => {
                self.apply_control_plane_ports(user, ports)
            }
            Event::NodesSynced => self.mark_nodes_synced(),
            Event::ReadyPodsChanged(ready_pods) => self.apply_ready_pods(ready_pods),
            Event::PoolsForbidden => {
                if self.before_pools == BeforePools::Wait {
                    self.before_pools = BeforePools::ServeFixedAddresses;
                    self.to_reconcile.append(&mut self.waiting_for_pools);
                }
            }
            Event::SimilarConfigMapFound(similar) => {
                self.set_hints(self.hints.with_similar(similar))
            }
            Event::PoolsChanged(data) => {
                self.set_tenant_pools_exist(data.is_some());
                self.set_hints(self.hints.with_data(data.as_ref()));
                self.apply_pools(Pools::parse(&data.unwrap_or_default()));
            }
        }
    }

    /// Returns the Services whose entries in the plan may have changed since the last call, so that the caller does
    /// not have to go through the whole plan.
    pub fn take_replanned(&mut self) -> BTreeSet<ServiceKey> {
        std::mem::take(&mut self.changed)
    }

    /// Returns whether all addresses that may be in use have been listed.
    #[must_use]
    pub const fn is_synced(&self) -> bool {
        self.services_synced && self.reserved_synced
    }

    /// Returns whether Services are reconciled: all is listed, and no former leader can write any more.
    pub(crate) fn is_planning(&self) -> bool {
        self.is_synced() && self.pending_fences.is_empty()
    }

    /// Returns the plan as of the last [`IpamState::plan`].
    #[must_use]
    pub const fn current_plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns the errors of the pools and peers, one for each invalid key.
    pub fn pool_faults(&self) -> impl Iterator<Item = &ParsePoolsError> {
        self.pools.iter().flat_map(|pools| pools.faults().chain(pools.peer_faults()))
    }

    /// Returns the usage of each valid pool, one entry per address family.
    pub fn pool_states(&self) -> impl Iterator<Item = PoolState> {
        self.in_use.free_addresses().states()
    }

    /// Returns each pair of overlapping pools, by ConfigMap key, with their first common address. Overlaps are
    /// harmless: an address assigned from one pool is in use in the other.
    pub fn overlaps(&self) -> impl Iterator<Item = (&str, &str, Vip)> {
        self.in_use.free_addresses().overlaps()
    }

    /// Returns the number of refused Services by reason. Reasons without any may be missing.
    #[must_use]
    pub const fn refusal_counts(&self) -> &BTreeMap<RefusalReason, usize> {
        &self.refusal_counts
    }

    /// Returns whether a Service waits for a ConfigMap that is missing or empty, so that it is worth looking for a similar one.
    #[must_use]
    pub fn lacks_config_map(&self) -> bool {
        let waiting = self.refusal_counts.get(&RefusalReason::NoPool);
        self.hints.is_empty() && waiting.is_some_and(|count| *count > 0)
    }

    fn set_hints(&mut self, hints: ConfigMapHints) {
        if hints != self.hints {
            self.hints = hints;
            self.to_reconcile.extend(self.plan.refusals.keys().cloned());
        }
    }

    /// Returns all known Services.
    pub fn services(&self) -> impl Iterator<Item = &ServiceKey> {
        self.records.keys()
    }

    /// Returns the UID of a known Service.
    #[must_use]
    pub fn uid(&self, key: &ServiceKey) -> Option<&str> {
        self.records.get(key).map(|record| record.service.uid.as_str())
    }

    /// Returns whether this provider manages the Service: it is of type LoadBalancer, has the configured class, and is not
    /// the control-plane Service of a cloud's controller.
    pub(crate) fn is_managed(&self, service: &Service) -> bool {
        service.kind == ServiceType::LoadBalancer
            && service.load_balancer_class == self.class
            && !service.options.is_cloud_control_plane
    }

    fn apply_service(&mut self, service: Service) {
        let known = self.records.get(&service.key);
        if known.is_some_and(|known| known.service.uid != service.uid) {
            self.remove_service(&service.key);
        } else if known.is_some_and(|known| known.service.version == service.version) {
            return;
        }
        if let Some(cloud) = self.cloud.as_mut().filter(|_| !self.services_synced) {
            cloud.record_if_inherited(&service);
        }
        let key = service.key.clone();
        let visible = self.claimed_vips(&service);
        // A Service that was replaced by its manifest has lost what this provider wrote, and gets the same addresses again.
        let awaits_addresses = self.is_managed(&service) && requests_nothing(&service);
        let was_fenced = self.end_fencing(&key);
        self.hold_recorded_ports(&service);
        self.upsert_service_record(service);
        // Planned addresses stay held until the Service is reconciled again: the watch may lag behind a successful
        // write.
        let held_before =
            self.records.get(&key).map_or_else(SortedVecSet::default, |record| record.held.clone());
        for vip in &held_before {
            self.requeue_conflicting(*vip);
            self.requeue_partners(*vip);
        }
        let keeps_held = awaits_addresses || self.plan.writes.contains_key(&key);
        self.set_held(
            &key,
            if keeps_held { held_before.iter().copied().chain(visible).collect() } else { visible },
        );
        if was_fenced {
            self.adopt_late_write(&key);
        }
        self.to_reconcile.insert(key);
    }

    /// Stores a new version of a Service.
    fn upsert_service_record(&mut self, service: Service) {
        let is_managed = self.is_managed(&service);
        let key = service.key.clone();
        let Some(known) = self.records.get(&key) else {
            self.records.insert(
                key,
                Box::new(ServiceRecord::new(service, is_managed, self.services_synced)),
            );
            return;
        };
        if is_managed && is_written_by_node(&known.service, &service) {
            self.node_writes = self.node_writes.wrapping_add(1);
        }
        if let Some(group) = self.sharing_group(&known.service) {
            for vip in &known.held {
                self.sharing_keys.release(&group, *vip);
            }
        }
        if let Some(group) = self.sharing_group(&service) {
            for vip in &known.held {
                self.sharing_keys.hold(&group, *vip);
            }
        }
        let same_sharing = known.service.ports == service.ports
            && known.service.traffic_policy == service.traffic_policy;
        if !same_sharing {
            let held = known.held.clone();
            held.iter().for_each(|vip| self.remove_ports(&key, *vip));
        }
        if let Some(record) = self.records.get_mut(&key) {
            record.update(service, is_managed);
        }
        if !same_sharing {
            self.add_ports(&key);
            self.requeue_next_waiting();
        }
    }

    fn remove_service(&mut self, key: &ServiceKey) {
        self.end_fencing(key);
        self.plan.writes.remove(key);
        self.set_refusal(key, None);
        self.plan.outside_pool.remove(key);
        self.plan.unmet_requests.remove(key);
        self.changed.insert(key.clone());
        self.to_reconcile.remove(key);
        self.waiting_for_pools.remove(key);
        let next = self.waiting.set_shortage(key, None);
        self.to_reconcile.extend(next);
        self.set_held(key, BTreeSet::new());
        if let (Some(record), Some(cloud)) = (self.records.remove(key), &mut self.cloud) {
            cloud.remove_service(key, record.was_managed);
        }
        self.set_node_pool(key, None);
    }

    fn apply_pools(&mut self, pools: Pools) {
        if self.pools.as_ref() == Some(&pools) {
            return;
        }
        self.in_use.set_pools(&pools);
        self.automatic_pools = AutomaticPools::new(&pools);
        let before = self.pools.replace(pools);
        self.update_port_tracking();
        self.to_reconcile.extend(self.plan.refusals.keys().cloned());
        self.to_reconcile.append(&mut self.waiting_for_pools);
        self.to_reconcile.extend(self.node_ports.members.keys().cloned());
        self.requeue_wrong_marks();
        self.requeue_dependent_on_pools();
        self.update_outside_pool_warnings(before.as_ref());
    }

    /// Makes the Service hold the `decided` addresses, those decided before for the same version, and those in its
    /// fields.
    pub(crate) fn hold_decided(&mut self, key: &ServiceKey, decided: BTreeSet<Vip>) {
        if let Some(record) = self.records.get_mut(key) {
            decided.into_iter().for_each(|vip| record.in_flight.insert(vip));
        }
        let Some(record) = self.records.get(key) else { return };
        let mut wanted = self.claimed_vips(&record.service);
        wanted.retain(|vip| self.may_hold(record, *vip));
        wanted.extend(&record.in_flight);
        self.set_held(key, wanted);
    }

    /// A Service must not block the addresses of a pool that is not for it.
    fn may_hold(&self, record: &ServiceRecord, vip: Vip) -> bool {
        let reason = self.admission_refusal(record, vip).map(|refusal| refusal.reason);
        record.service.has_in_status(vip) || reason != Some(RefusalReason::NotAllowed)
    }

    /// Releases the addresses that the Services to reconcile may not hold. Otherwise they would block
    /// those with a lower key, but only in the plan that follows a start or their edit.
    pub(crate) fn release_forbidden_addresses(&mut self) {
        let mut released = Vec::new();
        for key in &self.to_reconcile {
            let Some(record) = self.records.get(key) else { continue };
            let is_allowed =
                |vip: &Vip| record.in_flight.contains(vip) || self.may_hold(record, *vip);
            if !record.held.iter().all(is_allowed) {
                released
                    .push((key.clone(), record.held.iter().copied().filter(is_allowed).collect()));
            }
        }
        for (key, allowed) in released {
            self.set_held(&key, allowed);
        }
    }

    /// Returns the addresses in the fields of a Service, and those that it waits for by the annotation of MetalLB.
    /// kube-proxy takes the traffic for `spec.externalIPs`, so these are held whether or not they count as a request.
    fn claimed_vips(&self, service: &Service) -> BTreeSet<Vip> {
        let mut vips = visible_vips(service);
        if self.is_managed(service) && !service.deleting {
            vips.extend(service.options.external_ips.iter().take(MAX_ADDRESSES));
        }
        let Some(annotation) = metallb_ips(service) else { return vips };
        let is_edited =
            recorded_request(service).is_some_and(|former| has_new_request(service, former));
        // A leftover annotation on a Service that has its addresses blocks nothing.
        if self.is_managed(service) && !service.deleting && (is_edited || requests_nothing(service))
        {
            vips.extend(
                annotation.value.split(',').filter_map(|text| text.trim().parse::<Vip>().ok()),
            );
        }
        vips
    }

    /// Returns the Services with which `service` may share an address by its key.
    pub(crate) fn sharing_group(&self, service: &Service) -> Option<SharingGroup> {
        let mut group = SharingGroup { key: sharing_key(service)?.to_owned(), namespace: None };
        if self.isolation != Isolation::Off {
            group.namespace = Some(service.key.namespace.clone());
        }
        Some(group)
    }

    fn set_held(&mut self, key: &ServiceKey, wanted: BTreeSet<Vip>) {
        let Some(record) = self.records.get(key) else { return };
        let held = &record.held;
        let released: Vec<_> = held.iter().copied().filter(|vip| !wanted.contains(vip)).collect();
        let added: Vec<_> = wanted.iter().copied().filter(|vip| !held.contains(vip)).collect();
        if let Some(group) = self.sharing_group(&record.service) {
            for vip in &released {
                self.sharing_keys.release(&group, *vip);
            }
            for vip in &added {
                self.sharing_keys.hold(&group, *vip);
            }
        }
        for vip in &released {
            self.remove_ports(key, *vip);
        }
        if let Some(record) = self.records.get_mut(key) {
            record.owned.retain(|vip| wanted.contains(vip));
            record.never_reported.retain(|vip| wanted.contains(vip));
            record.held = wanted.into_iter().collect();
        }
        for vip in &added {
            self.in_use.hold(*vip, key);
            self.requeue_partners(*vip);
        }
        if !added.is_empty() {
            self.add_ports(key);
        }
        if let Some(cloud) = &mut self.cloud {
            cloud.has_changed_addresses |= !released.is_empty() || !added.is_empty();
        }
        let mut freed = false;
        for vip in released {
            // A shared address has free ports as soon as one of its holders releases it.
            freed |= self.in_use.release(vip, key) || self.ports.is_some();
            self.requeue_conflicting(vip);
            self.requeue_partners(vip);
        }
        if freed {
            self.requeue_next_waiting();
        }
    }

    /// Reconciles the first Service of every wait queue again.
    pub(crate) fn requeue_next_waiting(&mut self) {
        self.to_reconcile.extend(self.waiting.next_in_line().cloned());
    }

    /// Reconciles the waiting Services again that have the sharing key of a holder of `vip`: they may now be able to join it.
    pub(crate) fn requeue_partners(&mut self, vip: Vip) {
        if !self.waiting.has_sharing_groups() {
            return;
        }
        let holders = self.in_use.holders(vip).filter_map(|key| self.records.get(key));
        let groups: BTreeSet<_> =
            holders.filter_map(|record| self.sharing_group(&record.service)).collect();
        for group in groups {
            self.to_reconcile.extend(self.waiting.next_in_group(group));
        }
    }

    /// Reconciles the refused Services that hold `vip` again: the conflict may be resolved.
    pub(crate) fn requeue_conflicting(&mut self, vip: Vip) {
        let refused_holders =
            self.in_use.holders(vip).filter(|key| self.plan.refusals.contains_key(*key));
        self.to_reconcile.extend(refused_holders.cloned());
    }
}

impl ServiceRecord {
    /// Creates the entry for a new Service. During the initial list the label of this provider proves that the
    /// Service owns its addresses; a Service that appears later may have been copied with its label.
    fn new(service: Service, is_managed: bool, services_synced: bool) -> Self {
        let mut owned = SortedVecSet::default();
        let mut new_ports = Vec::new();
        if service.is_managed && !services_synced {
            owned = accepted_vips(&service).into_iter().collect();
            new_ports = ports_missing_in_status(&service);
        }
        Self {
            was_managed: is_managed,
            service,
            held: SortedVecSet::default(),
            in_flight: SortedVecSet::default(),
            new_ports,
            owned,
            outside_pool: SortedVecSet::default(),
            never_reported: SortedVecSet::default(),
            request_before_replacement: None,
            external_ips_before_replacement: None,
        }
    }

    /// Returns the request that its addresses were chosen for, if that is known.
    pub(crate) fn former_request(&self) -> Option<String> {
        let service = &self.service;
        if let Some(recorded) = recorded_request(service) {
            return Some(recorded.to_owned());
        }
        if service.is_managed && service.options.by_provider.annotation {
            return request_without_own_pool(service);
        }
        self.request_before_replacement.clone()
    }

    /// Returns whether it has requested another pool, or other addresses by the annotation of MetalLB, since it got its own.
    pub(crate) fn has_edited_request(&self) -> bool {
        self.former_request().is_some_and(|former| has_new_request(&self.service, &former))
    }

    fn update(&mut self, service: Service, is_managed: bool) {
        self.was_managed |= is_managed;
        self.in_flight = SortedVecSet::default();
        self.never_reported.retain(|vip| !service.has_in_status(*vip));
        self.record_new_ports(&service);
        self.keep_request_if_replaced(&service);
        if service.loadbalancer_ips.is_some() {
            self.external_ips_before_replacement = None;
        } else if self.service.loadbalancer_ips.is_some() {
            self.external_ips_before_replacement = Some(external_ips_hash(&self.service));
        }
        // An address that the user has given up is free for a request, so that two Services can swap theirs.
        if has_edited_annotation(&service) {
            let annotated = annotated_vips(&service);
            self.owned.retain(|vip| annotated.contains(vip));
        }
        self.service = service;
    }

    fn keep_request_if_replaced(&mut self, after: &Service) {
        if after.is_managed || recorded_request(after).is_some() {
            self.request_before_replacement = None;
        } else if self.service.is_managed {
            let former = self.former_request().unwrap_or_else(|| current_request(&self.service));
            if former != NO_REQUEST || current_request(after) != NO_REQUEST {
                self.request_before_replacement = Some(former);
            }
        }
    }
}

/// Returns whether a node has written the status of a Service between two of its versions.
fn is_written_by_node(before: &Service, after: &Service) -> bool {
    let has_new_condition = before.ready() != after.ready()
        && after.ready().is_some_and(|ready| !ready.is_from_provider());
    has_new_condition || (before.ingress.is_empty() && !after.ingress.is_empty())
}

/// Returns the ports that the announcer has not confirmed. A status without ports tells nothing.
fn ports_missing_in_status(service: &Service) -> Vec<ServicePort> {
    let confirmed: BTreeSet<_> = service.ingress.iter().flat_map(|entry| &entry.ports).collect();
    if confirmed.is_empty() {
        return Vec::new();
    }
    service.ports.iter().filter(|port| !confirmed.contains(port)).copied().collect()
}

/// Returns the addresses in `requests`, without DHCP requests.
pub(crate) fn requested_vips(requests: &[AddressRequest]) -> impl Iterator<Item = Vip> {
    requests.iter().filter_map(|request| request.vip())
}

/// Returns the valid addresses in the annotation.
pub(crate) fn annotated_vips(service: &Service) -> BTreeSet<Vip> {
    let text = service.loadbalancer_ips.as_deref().unwrap_or_default();
    text.split(',').filter_map(|element| element.trim().parse().ok()).collect()
}

/// Returns the addresses in all fields of a Service. Invalid elements are skipped, so that they block no other Service.
///
/// A Service of another type has none, unless it still has the label or finalizer of this provider.
fn visible_vips(service: &Service) -> BTreeSet<Vip> {
    if service.kind == ServiceType::Other && !has_provider_marks(service) {
        return BTreeSet::new();
    }
    let texts = [&service.loadbalancer_ips, &service.load_balancer_ip].into_iter().flatten();
    let named =
        texts.flat_map(|text| text.split(',')).filter_map(|element| element.trim().parse().ok());
    named.chain(service.ingress.iter().filter_map(|entry| Vip::new(entry.ip).ok())).collect()
}

// Input events of the address management.

/// A change that may affect which addresses are assigned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every event is a Service; a box would be one allocation for each"
)]
pub enum Event {
    /// A Service was created or changed. All types and classes are reported.
    ServiceUpdated(Service),
    /// A Service was deleted.
    ServiceDeleted(ServiceKey),
    /// All existing Services have been listed. Nothing is planned before.
    ServicesSynced,
    /// The `data` of the ConfigMap with the address pools; `None`: it does not exist. Before the first event of this
    /// kind no address is assigned from a pool, and no Service is refused because of a missing pool.
    PoolsChanged(Option<BTreeMap<String, String>>),
    /// While that ConfigMap is missing or empty: another one that its user may have meant.
    SimilarConfigMapFound(Option<ObjectKey>),
    /// The role does not allow reading that ConfigMap, so Services with a fixed address stop waiting for it.
    PoolsForbidden,
    /// All current addresses of a node or a part of the control plane. An empty set removes them.
    ReservedAddressesChanged(Reserver, BTreeSet<Vip>),
    /// The API server rejected the fencing update of this Service, for example by an admission policy.
    FencingRejected(ServiceKey),
    /// A Service that is not fenced had this version when it was read after [`crate::fencing::LATE_WRITE_TIMEOUT`].
    FencingExpired(ServiceKey, ResourceVersion),
    /// All reserved addresses that can be read have been listed. Nothing is planned before.
    ReservedAddressesSynced,
    /// The Node with this name was added or changed; `None`: it was deleted.
    NodeChanged(String, Option<NodeInfo>),
    /// The ports that the API servers, or kube-vip on the control planes, use now.
    ControlPlanePortsChanged(Reserver, BTreeSet<ServicePort>),
    /// All existing Nodes have been listed.
    NodesSynced,
    /// Complete set for the Services of [`IpamState::services_that_follow_pods`].
    ReadyPodsChanged(ReadyPods),
}

// The state of a cluster at one moment, for the commands `pools` and `check`.

/// Everything in a cluster that address assignment depends on, as far as it could be read.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Snapshot {
    /// The `spec.loadBalancerClass` of the Services to serve; `None`: Services without a class.
    pub class: Option<String>,
    /// The ConfigMap with the pools, for messages.
    #[serde(default)]
    pub config_map: Option<ObjectKey>,
    /// All Services, reserved addresses and the ConfigMap with the pools. Objects that could not be read are missing.
    /// The events that mark a list as complete are not needed.
    pub events: Vec<Event>,
    /// The names of all namespaces; `None` if they could not be read.
    pub namespaces: Option<BTreeSet<String>>,
    /// Services without a pool get an address from Equinix Metal.
    #[serde(default)]
    pub has_cloud: bool,
    /// The labels of all nodes, by name; `None` if they could not be read.
    #[serde(default)]
    pub nodes: Option<BTreeMap<String, Labels>>,
    /// How the programs run.
    #[serde(default)]
    pub installation: Installation,
}

/// What is known of how both programs run in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Installation {
    /// Whether `tenant_isolation` is on.
    pub tenant_isolation: bool,
    /// Whether kube-vip has `bgp_enable`; `None` if that is unknown.
    pub has_bgp: Option<bool>,
    /// The nodes with a pod of kube-vip; `None` if they are unknown, so that all nodes count.
    pub announcer_nodes: Option<BTreeSet<String>>,
}

impl Snapshot {
    /// Returns the `data` of the ConfigMap in the cluster, if that exists and could be read.
    #[must_use]
    pub fn live_pools(&self) -> Option<&BTreeMap<String, String>> {
        self.events.iter().find_map(|event| match event {
            Event::PoolsChanged(data) => data.as_ref(),
            _ => None,
        })
    }

    /// Builds the state, before any plan: each Service holds only the addresses in its fields. `pools` simulates a
    /// change of the ConfigMap to this data.
    pub(crate) fn into_state(self, pools: Option<&BTreeMap<String, String>>) -> IpamState {
        let mut state = IpamState::new(self.class)
            .with_config_map(self.config_map)
            .with_tenant_isolation(self.installation.tenant_isolation);
        state.cloud = self.has_cloud.then(CloudNeeds::default);
        let is_pools = |event: &Event| matches!(event, Event::PoolsChanged(_));
        let (current_pools, others): (Vec<_>, Vec<_>) = self.events.into_iter().partition(is_pools);
        let changed_pools = pools.map(|data| Event::PoolsChanged(Some(data.clone())));
        // Services first: the effect of changed pools is found only for known Services.
        for event in others.into_iter().chain(current_pools).chain(changed_pools) {
            state.apply(event);
        }
        state.apply(Event::ServicesSynced);
        state.apply(Event::ReservedAddressesSynced);
        state
    }
}

/// What is done until the ConfigMap has been read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum BeforePools {
    #[default]
    ServeFixedAddresses,
    Wait,
}

/// Whether tenants are isolated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Isolation {
    #[default]
    Off,
    /// There is no ConfigMap, so there are no pools to keep Services in.
    WithoutPools,
    WithPools,
}
