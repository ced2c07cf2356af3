//! Keeps the indexes of who holds which address and port, and queues the Services that a change affects.

use crate::state::cloud_needs::requests_nothing;
use crate::state::free_addresses::Reserver;
use crate::state::known_service::{annotated_vips, is_only_external, visible_vips};
use crate::state::node_state::recorded_ports;
use crate::state::port_ranges::PortRanges;
use crate::state::request::{has_new_request, metallb_ips, noted_request};
use crate::state::sharing_keys::{SharingGroup, sharing_key};
use crate::state::{IpamState, Isolation};
use std::collections::BTreeSet;
use types::address::{Family, Vip};
use types::kubernetes::{Service, ServiceKey, ServicePort};
use types::limits::MAX_ADDRESSES;
use types::pools::number_from_address;
use types::reason::Reason;

impl IpamState {
    /// Returns the addresses in the fields of a Service, and those that it waits for by the annotation of MetalLB.
    /// kube-proxy takes the traffic for `spec.externalIPs`, so these are held whether or not they count as a request.
    pub(crate) fn claimed_vips(&self, service: &Service) -> BTreeSet<Vip> {
        let mut vips = visible_vips(service);
        if self.is_managed(service) && !service.deleting {
            vips.extend(service.options.external_ips.iter().take(MAX_ADDRESSES));
        }
        let Some(annotation) = metallb_ips(service) else { return vips };
        let is_edited =
            noted_request(service).is_some_and(|former| has_new_request(service, former));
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

    pub(crate) fn set_held(&mut self, key: &ServiceKey, wanted: BTreeSet<Vip>) {
        let Some(known) = self.services.get(key) else { return };
        let held = &known.held;
        let released: Vec<_> = held.iter().copied().filter(|vip| !wanted.contains(vip)).collect();
        let added: Vec<_> = wanted.iter().copied().filter(|vip| !held.contains(vip)).collect();
        let with_new_owner = Vec::from_iter(
            released.iter().chain(&added).copied().filter(|vip| !is_only_external(known, *vip)),
        );
        for vip in &released {
            self.left_mappings.on_release(&known.service, *vip);
        }
        if let Some(group) = self.sharing_group(&known.service) {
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
        if let Some(known) = self.services.get_mut(key) {
            known.owned.retain(|vip| wanted.contains(vip));
            known.never_reported.retain(|vip| wanted.contains(vip));
            known.held = wanted.into_iter().collect();
        }
        for vip in &added {
            self.in_use.hold(*vip, key);
            self.requeue_partners(*vip);
        }
        for vip in with_new_owner {
            self.requeue_external(vip, Some(key));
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

    /// Corrects what a new leader has read from the allocation record of the Service `key`. A refused Service keeps its last record,
    /// although another Service may have its address and port by now. As on the nodes, the one that is announced keeps the port.
    pub(crate) fn mark_lost_ports(&mut self, key: &ServiceKey) {
        let Some(known) = self.services.get(key) else { return };
        let service = &known.service;
        // Nodes pass over such a Service, so their choice of another one proves nothing.
        if service.ignored {
            return;
        }
        let mut taken = BTreeSet::<ServicePort>::new();
        for vip in known.owned.iter().filter(|vip| !service.has_in_status(**vip)) {
            let holders = self.in_use.holders(*vip).filter_map(|key| self.services.get(key));
            // Between two owners, the rule for conflicts decides.
            for rival in holders.filter(|other| !other.owned.contains(vip)) {
                taken.extend(announced_ports(&rival.service, *vip));
            }
        }
        if let Some(known) = self.services.get_mut(key) {
            let lost = known.service.ports.iter().filter(|port| taken.contains(port));
            known.new_ports.extend(lost);
        }
    }

    /// Replaces what the stored version of the Service `key` has in `spec.externalIPs` by `listed`.
    pub(crate) fn index_external_ips(&mut self, key: &ServiceKey, listed: &[Vip]) {
        for vip in
            self.services.get(key).into_iter().flat_map(|known| &known.service.options.external_ips)
        {
            let services = self.external_ips.entry(*vip).or_default();
            services.remove(key);
            if services.is_empty() {
                self.external_ips.remove(vip);
            }
        }
        for vip in listed {
            self.external_ips.entry(*vip).or_default().insert(key.clone());
        }
    }

    /// Reconciles the Services again that have `vip` in `spec.externalIPs`, because its owner or the ports of that have changed.
    pub(crate) fn requeue_external(&mut self, vip: Vip, except: Option<&ServiceKey>) {
        let services = self.external_ips.get(&vip).into_iter().flatten();
        self.to_reconcile.extend(services.filter(|key| Some(*key) != except).cloned());
    }

    pub(crate) fn is_node_address(&self, vip: Vip) -> bool {
        self.in_use.reservers(vip).any(|reserver| matches!(reserver, Reserver::Node(_)))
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
        let holders = self.in_use.holders(vip).filter_map(|key| self.services.get(key));
        let groups: BTreeSet<_> =
            holders.filter_map(|known| self.sharing_group(&known.service)).collect();
        for group in groups {
            self.to_reconcile.extend(self.waiting.next_in_group(group));
        }
    }

    /// Reconciles the refused Services that hold `vip` again: the conflict may be resolved.
    pub(crate) fn requeue_conflicting(&mut self, vip: Vip) {
        let refused_holders =
            self.in_use.holders(vip).filter(|key| self.plan.refusals.contains_key(*key));
        self.to_reconcile.extend(refused_holders.cloned());
        // A Service that waits for a port of the nodes holds no address.
        if self.is_node_address(vip) {
            let conflicting = self
                .plan
                .refusals
                .iter()
                .filter(|(_, refusal)| refusal.reason == Reason::StaticConflict);
            self.to_reconcile.extend(conflicting.map(|(key, _)| key.clone()));
        }
    }

    /// Replaces the addresses of `reserver`.
    ///
    /// A Service that already has such an address keeps it and gets a warning: addresses are never taken away.
    pub(crate) fn apply_reserved(&mut self, reserver: Reserver, addresses: BTreeSet<Vip>) {
        let before = self.reserved.remove(&reserver).unwrap_or_default();
        for vip in addresses.symmetric_difference(&before) {
            self.requeue_external(*vip, None);
        }
        for vip in addresses.difference(&before) {
            self.in_use.reserve(*vip, &reserver);
            self.to_reconcile.extend(self.in_use.holders(*vip).cloned());
        }
        let mut freed = false;
        for vip in before.difference(&addresses) {
            freed |= self.in_use.unreserve(*vip, &reserver);
            self.requeue_conflicting(*vip);
            self.requeue_partners(*vip);
        }
        if freed {
            self.requeue_next_waiting();
        }
        if !addresses.is_empty() {
            self.reserved.insert(reserver, addresses);
        }
    }

    /// Makes the addresses of other hosts free again, because those hosts may have gone.
    pub fn forget_occupied_addresses(&mut self) {
        self.apply_reserved(Reserver::OtherHost, BTreeSet::new());
    }

    /// Returns whether a node, the control plane, or a Service other than `except` has `vip`.
    pub(crate) fn is_used(&self, vip: Vip, except: Option<&ServiceKey>) -> bool {
        self.in_use.reserver(vip).is_some()
            || self.in_use.holders(vip).any(|holder| Some(holder) != except)
    }

    /// Starts or stops tracking ports, depending on whether the pools allow sharing.
    pub(crate) fn update_port_tracking(&mut self) {
        let wanted = self.pools.as_ref().is_some_and(|pools| pools.options.is_sharing_enabled());
        if wanted == self.ports.is_some() {
            return;
        }
        self.ports = wanted.then(PortRanges::default);
        let keys: Vec<_> = self.services.keys().cloned().collect();
        keys.iter().for_each(|key| self.add_ports(key));
    }

    /// Marks the ports of a Service as in use on every address that it holds.
    pub(crate) fn add_ports(&mut self, key: &ServiceKey) {
        let Some(known) = self.services.get(key) else { return };
        let Some(ports) = &mut self.ports else { return };
        for vip in known.held.iter().filter(|vip| vip.family() == Family::V4) {
            known
                .service
                .ports
                .iter()
                .for_each(|port| ports.insert(*port, number_from_address(vip.ip())));
        }
    }

    /// Marks the ports of a Service as free on `vip`, except those that another holder uses, too.
    pub(crate) fn remove_ports(&mut self, key: &ServiceKey, vip: Vip) {
        let Some(known) = self.services.get(key) else { return };
        let Some(ports) = self.ports.as_mut().filter(|_| vip.family() == Family::V4) else {
            return;
        };
        let others = || self.in_use.holders(vip).filter(|other| *other != key);
        let uses_port = |other: &ServiceKey, port: &ServicePort| {
            self.services.get(other).is_some_and(|known| known.service.ports.contains(port))
        };
        for port in &known.service.ports {
            if !others().any(|other| uses_port(other, port)) {
                ports.remove(*port, number_from_address(vip.ip()));
            }
        }
    }

    /// Makes the Service `key` a member of `pool`, or of none.
    pub(crate) fn set_node_pool(&mut self, key: &ServiceKey, pool: Option<String>) {
        let service = self.services.get(key).map(|known| &known.service);
        let mut ports: BTreeSet<_> =
            service.into_iter().flat_map(recorded_ports).copied().collect();
        // Its status is not ours to write.
        match pool.filter(|_| service.is_some_and(|service| !service.ignored)) {
            Some(pool) => {
                ports.extend(service.into_iter().flat_map(|service| &service.ports));
                self.node_ports.members.insert(key.clone(), pool);
            }
            None => drop(self.node_ports.members.remove(key)),
        }
        if self.node_ports.by_service.get(key).into_iter().flatten().ne(&ports) {
            self.to_reconcile.extend(
                self.external_ips.values().flatten().filter(|other| *other != key).cloned(),
            );
        }
        if self.node_ports.set(key, ports) {
            self.to_reconcile.extend(self.plan.refusals.keys().cloned());
        }
    }

    /// Holds the ports in the status of a new version of a Service, before any other is reconciled.
    pub(crate) fn hold_recorded_ports(&mut self, service: &Service) {
        let recorded = recorded_ports(service);
        if recorded.is_empty() {
            return;
        }
        let known = self.node_ports.by_service.get(&service.key).into_iter().flatten();
        let ports = known.chain(recorded).copied().collect();
        self.node_ports.set(&service.key, ports);
        let holders = recorded.iter().filter_map(|port| self.node_ports.holders.get(port));
        self.to_reconcile.extend(holders.flatten().cloned());
    }

    pub(crate) fn apply_control_plane_ports(
        &mut self,
        user: Reserver,
        ports: BTreeSet<ServicePort>,
    ) {
        self.node_ports.of_control_plane.insert(user, ports);
        self.to_reconcile.extend(self.node_ports.members.keys().cloned());
        self.to_reconcile.extend(self.plan.refusals.keys().cloned());
    }
}

/// Returns the ports of `vip` in the status of `service`; none if that status only lags behind a move.
pub(crate) fn announced_ports(service: &Service, vip: Vip) -> Vec<ServicePort> {
    let annotated = annotated_vips(service);
    if !annotated.is_empty() && !annotated.contains(&vip) {
        return Vec::new();
    }
    let entries = service.ingress.iter().filter(|entry| entry.ip == vip.ip());
    entries.flat_map(|entry| &entry.ports).copied().collect()
}
