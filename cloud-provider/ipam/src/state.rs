//! The state of address management: the known Services, pools and addresses in use, and the current plan.

pub(crate) mod address_origin;
pub(crate) mod allocation_record;
pub(crate) mod cloud_needs;
pub mod event;
pub mod fencing;
pub mod free_addresses;
pub(crate) mod holders;
pub(crate) mod known_service;
pub(crate) mod left_mappings;
pub(crate) mod missing_config_map;
pub mod node_state;
pub mod plan;
pub(crate) mod pool_choice;
pub(crate) mod port_ranges;
pub mod refusal;
pub(crate) mod request;
pub mod service_write;
pub(crate) mod sharing_keys;
pub(crate) mod sorted_vec_set;
pub(crate) mod wait_queues;

use crate::state::address_origin::{erased_vips, shows_refusal};
use crate::state::cloud_needs::{CloudNeeds, requests_nothing};
use crate::state::event::Event;
use crate::state::free_addresses::{AddressUsage, PoolState, Reserver};
use crate::state::known_service::KnownService;
use crate::state::left_mappings::LeftMappings;
use crate::state::missing_config_map::ConfigMapHints;
use crate::state::node_state::{NodeInfo, NodePorts, NodeView, ReadyPods};
use crate::state::plan::Plan;
use crate::state::pool_choice::AutomaticPools;
use crate::state::port_ranges::PortRanges;
use crate::state::refusal::Refusal;
use crate::state::sharing_keys::SharingKeys;
use crate::state::sorted_vec_set::SortedVecSet;
use crate::state::wait_queues::WaitQueues;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{ObjectKey, Service, ServiceKey, ServiceType, TrafficPolicy};
use types::placement::known_pools::KnownPools;
use types::pools::{ParsePoolsError, Pools};
use types::reason::Reason;
use types::state_machine::Time;

/// The latest known state of the cluster, and all decisions that the watch has not confirmed yet.
///
/// The cost of an event depends on the Services that it affects, not on their total number: the Service itself, those
/// that can use an address it released, and after a change of the pools those without an address.
#[derive(Debug, Clone, Default)]
pub struct IpamState {
    pub(crate) services: BTreeMap<ServiceKey, Box<KnownService>>,
    pub(crate) in_use: AddressUsage,
    /// The addresses of nodes and the control plane, by owner.
    pub(crate) reserved: BTreeMap<Reserver, BTreeSet<Vip>>,
    pub(crate) left_mappings: LeftMappings,
    /// The ports in use per address; `None` while no namespace allows sharing.
    pub(crate) ports: Option<PortRanges>,
    /// `None` until the ConfigMap has been read, or found not to exist.
    pub(crate) pools: Option<Pools>,
    /// The versions of the pools that were replaced since the last plan.
    pub(crate) replaced_pools: Vec<Pools>,
    /// The pools as the nodes see them.
    pub(crate) known_pools: KnownPools,
    pub(crate) automatic_pools: AutomaticPools,
    pub(crate) before_pools: BeforePools,
    pub(crate) sharing_keys: SharingKeys,
    /// The Services of any type that have each address in `spec.externalIPs`.
    pub(crate) external_ips: BTreeMap<Vip, BTreeSet<ServiceKey>>,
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
    pub(crate) refusal_counts: BTreeMap<Reason, usize>,
    pub(crate) isolation: Isolation,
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

    /// Isolates tenants if `is_on`.
    #[must_use]
    pub fn with_tenant_isolation(mut self, is_on: bool) -> Self {
        self.isolation = if is_on { Isolation::WithoutPools } else { Isolation::Off };
        self
    }

    /// Lets Services without a pool get an address from the cloud.
    #[must_use]
    pub fn with_cloud(mut self) -> Self {
        self.cloud = Some(CloudNeeds::default());
        self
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

    /// Sets the time of the events and the plan that follow. Only port mappings end by it, which no Service waits for.
    pub const fn set_time(&mut self, now: Time) {
        self.left_mappings.set_time(now);
    }

    /// Applies an event. The next [`crate::reconcile::reconcile`] takes it into account.
    pub fn apply(&mut self, event: Event) {
        match event {
            Event::ServiceUpdated(service) => self.apply_service(service),
            Event::ServiceDeleted(key) => self.remove_service(&key),
            Event::ServicesSynced => self.mark_services_synced(),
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

    /// Returns the plan as of the last [`crate::reconcile::reconcile`].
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
    pub const fn refusal_counts(&self) -> &BTreeMap<Reason, usize> {
        &self.refusal_counts
    }

    /// Returns whether a Service waits for a ConfigMap that is missing or empty, so that it is worth looking for a similar one.
    #[must_use]
    pub fn lacks_config_map(&self) -> bool {
        let waiting = self.refusal_counts.get(&Reason::NoPool);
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
        self.services.keys()
    }

    /// Returns the UID of a known Service.
    #[must_use]
    pub fn uid(&self, key: &ServiceKey) -> Option<&str> {
        self.services.get(key).map(|known| known.service.uid.as_str())
    }

    /// Returns whether this provider manages the Service: it is of type LoadBalancer, has the configured class, and is not
    /// the control-plane Service of a cloud's controller.
    pub(crate) fn is_managed(&self, service: &Service) -> bool {
        service.kind == ServiceType::LoadBalancer
            && service.load_balancer_class == self.class
            && !service.options.is_cloud_control_plane
    }

    fn mark_services_synced(&mut self) {
        if std::mem::replace(&mut self.services_synced, true) {
            return;
        }
        for key in Vec::from_iter(self.services.keys().cloned()) {
            self.mark_lost_ports(&key);
        }
        if self.may_have_late_writes {
            self.plan_fencing();
        }
    }

    fn apply_service(&mut self, service: Service) {
        let known = self.services.get(&service.key);
        if known.is_some_and(|known| known.service.uid != service.uid) {
            self.remove_service(&service.key);
        } else if known.is_some_and(|known| known.service.version == service.version) {
            return;
        }
        if let Some(cloud) = self.cloud.as_mut().filter(|_| !self.services_synced) {
            cloud.record_if_inherited(&service);
        }
        let key = service.key.clone();
        let mut held = self.claimed_vips(&service);
        if self.is_managed(&service) && requests_nothing(&service) {
            held.extend(self.former_vips(&service));
        }
        let was_fenced = self.end_fencing(&key);
        self.hold_recorded_ports(&service);
        self.index_external_ips(&key, &service.options.external_ips);
        let has_new_ports =
            self.services.get(&key).is_some_and(|known| known.service.ports != service.ports);
        self.upsert_known_service(service);
        // Planned addresses stay held until the Service is reconciled again: the watch may lag behind a successful
        // write.
        let held_before =
            self.services.get(&key).map_or_else(SortedVecSet::default, |known| known.held.clone());
        let is_refused = self.plan.refusals.contains_key(&key);
        for vip in &held_before {
            // Nodes have given it the address all the same, so another Service has lost it.
            if is_refused
                && self.services.get(&key).is_some_and(|it| it.service.has_in_status(*vip))
            {
                self.to_reconcile.extend(self.in_use.holders(*vip).cloned());
            }
            self.requeue_conflicting(*vip);
            self.requeue_partners(*vip);
            if has_new_ports {
                self.requeue_external(*vip, Some(&key));
            }
        }
        if self.plan.writes.contains_key(&key) {
            held.extend(&held_before);
        }
        self.set_held(&key, held);
        if was_fenced {
            self.adopt_late_write(&key);
        }
        self.to_reconcile.insert(key);
    }

    /// Returns the addresses that a Service without both fields gets again if it can. Those that it has
    /// only asked for are not among them.
    fn former_vips(&self, service: &Service) -> Vec<Vip> {
        // A provider that starts now reads the same from the record.
        if let Some(erased) = erased_vips(service).filter(|_| self.cloud.is_none()) {
            // A refused Service has let them go, however old its record is.
            return if shows_refusal(service) { Vec::new() } else { erased };
        }
        // `kubectl replace` removes the record, too.
        let Some(known) = self.services.get(&service.key) else { return Vec::new() };
        let had = |vip: &Vip| known.owned.contains(vip) || known.service.has_in_status(*vip);
        known.held.iter().copied().filter(had).collect()
    }

    /// Stores a new version of a Service.
    fn upsert_known_service(&mut self, service: Service) {
        let is_managed = self.is_managed(&service);
        let key = service.key.clone();
        let before = self.services.get(&key).map(|known| &known.service);
        self.known_pools.update_service(before, Some(&service));
        let Some(known) = self.services.get(&key) else {
            self.services.insert(
                key,
                Box::new(KnownService::new(service, is_managed, self.services_synced)),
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
        if let Some(known) = self.services.get_mut(&key) {
            known.update(service, is_managed);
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
        self.plan.unsafe_external_ips.remove(key);
        self.index_external_ips(key, &[]);
        self.changed.insert(key.clone());
        self.to_reconcile.remove(key);
        self.waiting_for_pools.remove(key);
        let next = self.waiting.set_shortage(key, None);
        self.to_reconcile.extend(next);
        self.set_held(key, BTreeSet::new());
        self.known_pools.update_service(self.services.get(key).map(|known| &known.service), None);
        if let (Some(known), Some(cloud)) = (self.services.remove(key), &mut self.cloud) {
            cloud.remove_service(key, known.was_managed);
        }
        self.set_node_pool(key, None);
    }

    /// Takes note of a new version of the ConfigMap, which may allow or forbid any address.
    pub(crate) fn set_tenant_pools_exist(&mut self, exists: bool) {
        if self.isolation != Isolation::Off {
            self.isolation = if exists { Isolation::WithPools } else { Isolation::WithoutPools };
            self.to_reconcile.extend(self.services.keys().cloned());
        }
    }

    pub(crate) fn apply_node(&mut self, name: String, node: Option<NodeInfo>) {
        match node {
            Some(node) => self.node_view.nodes.insert(name, node),
            None => self.node_view.nodes.remove(&name),
        };
        self.mark_node_statuses_changed();
    }

    pub(crate) fn mark_nodes_synced(&mut self) {
        self.node_view.is_synced = true;
        self.mark_node_statuses_changed();
    }

    pub(crate) fn apply_ready_pods(&mut self, ready_pods: ReadyPods) {
        self.node_view.are_pods_forbidden = ready_pods.is_none();
        if let Some(ready_pods) = ready_pods {
            self.node_view.ready_pods = ready_pods;
        }
        self.mark_node_statuses_changed();
    }

    fn mark_node_statuses_changed(&mut self) {
        self.changed.extend(self.node_ports.members.keys().cloned());
    }

    /// Returns the Services whose status depends on where their pods are.
    #[must_use]
    pub fn services_that_follow_pods(&self) -> BTreeSet<ServiceKey> {
        let members = self.node_ports.members.keys().filter_map(|key| self.services.get(key));
        let local = members.filter(|it| it.service.traffic_policy == TrafficPolicy::Local);
        local.map(|known| known.service.key.clone()).collect()
    }

    /// Sets or removes the refusal of a Service, and updates the number of refusals by reason.
    pub(crate) fn set_refusal(&mut self, key: &ServiceKey, refusal: Option<Refusal>) {
        if let Some(reason) = refusal.as_ref().map(|refusal| refusal.reason) {
            let count = self.refusal_counts.entry(reason).or_default();
            *count = count.saturating_add(1);
        }
        let before = match refusal {
            Some(refusal) => self.plan.refusals.insert(key.clone(), refusal),
            None => self.plan.refusals.remove(key),
        };
        if let Some(count) = before.and_then(|before| self.refusal_counts.get_mut(&before.reason)) {
            *count = count.saturating_sub(1);
        }
    }

    fn apply_pools(&mut self, pools: Pools) {
        if self.pools.as_ref() == Some(&pools) {
            return;
        }
        self.in_use.set_pools(&pools);
        self.automatic_pools = AutomaticPools::new(&pools);
        let services = self.services.values().map(|known| &known.service);
        self.known_pools.update(Some(Arc::new(pools.clone())), services);
        let before = self.pools.replace(pools);
        self.update_port_tracking();
        self.to_reconcile.extend(self.plan.refusals.keys().cloned());
        self.to_reconcile.append(&mut self.waiting_for_pools);
        self.to_reconcile.extend(self.node_ports.members.keys().cloned());
        self.replaced_pools.push(before.unwrap_or_default());
    }
}

/// Returns whether a node has written the status of a Service between two of its versions.
fn is_written_by_node(before: &Service, after: &Service) -> bool {
    let has_new_condition = before.ready() != after.ready()
        && after.ready().is_some_and(|ready| !ready.is_from_provider());
    has_new_condition || (before.ingress.is_empty() && !after.ingress.is_empty())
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
