//! Pools with `addresses: nodes`: which Service has which port on the nodes.
//!
//! Such a Service gets no annotation. Its status alone says which pool and which ports it has, so no
//! tenant can forge that, and `kubectl replace` does not remove it.

use crate::allocate::Allocation;
use crate::pool_choice::invalid_pool_refusal;
use crate::refusal::{Refusal, RefusalReason};
use crate::request::pool_request;
use crate::state::{IpamState, Isolation};
use std::collections::{BTreeMap, BTreeSet};
use types::annotations::POOL;
use types::host_ports;
use types::kubernetes::{Service, ServiceKey, ServicePort, ServiceType};
use types::limits::{MAX_NODE_PORTS, check_limit};
use types::pools::{NAMED_POOL_PREFIX, Pool, Pools};
use types::text::short_list;

/// The Services of such pools, and their ports.
#[derive(Debug, Clone, Default)]
pub(crate) struct NodePorts {
    /// The name of the pool that each Service should have.
    pub(crate) members: BTreeMap<ServiceKey, String>,
    /// The ports in the status of each Service, and those that are planned for it.
    by_service: BTreeMap<ServiceKey, BTreeSet<ServicePort>>,
    holders: BTreeMap<ServicePort, BTreeSet<ServiceKey>>,
}

impl NodePorts {
    /// Replaces the ports of the Service `key`. Returns whether it has released one.
    fn set(&mut self, key: &ServiceKey, ports: BTreeSet<ServicePort>) -> bool {
        let before = self.by_service.remove(key).unwrap_or_default();
        for port in before.difference(&ports) {
            let holders = self.holders.entry(*port).or_default();
            holders.remove(key);
            if holders.is_empty() {
                self.holders.remove(port);
            }
        }
        for port in &ports {
            self.holders.entry(*port).or_default().insert(key.clone());
        }
        let has_released = !before.is_subset(&ports);
        if !ports.is_empty() {
            self.by_service.insert(key.clone(), ports);
        }
        has_released
    }
}

/// Returns the ports that the status of `service` gives it.
fn recorded_ports(service: &Service) -> &[ServicePort] {
    match service.node_pool() {
        Some(record) if service.kind == ServiceType::LoadBalancer => &record.ports,
        _ => &[],
    }
}

impl IpamState {
    /// Returns the pool of a Service that has the addresses of nodes, unless it requests another one.
    pub(crate) fn present_node_pool(
        &self,
        service: &Service,
        pools: &Pools,
    ) -> Result<Option<Allocation>, Refusal> {
        let Some(name) = service.node_pool().map(|record| record.pool.as_str()) else {
            return Ok(None);
        };
        if pool_request(service).is_some_and(|request| request.name != name) {
            return Ok(None);
        }
        let pool = match pools.named(name) {
            Some(pool) => pool.as_ref().map_err(invalid_pool_refusal)?,
            // The key may be mistyped, or the ConfigMap deleted.
            None => {
                let message = format!(
                    "the ConfigMap has no key {NAMED_POOL_PREFIX}{name} any more, so the addresses of the Service do not \
                     follow the nodes: restore that key, or set the annotation {POOL} to another pool"
                );
                return Err(Refusal::new(RefusalReason::UnknownPool, message));
            }
        };
        if pool.node_pool.is_none() {
            return Ok(None);
        }
        self.check_node_ports(service, pool)?;
        Ok(Some(Allocation::on_nodes(pool)))
    }

    /// Checks that `service` may have its ports on the nodes of `pool`.
    pub(crate) fn check_node_ports(&self, service: &Service, pool: &Pool) -> Result<(), Refusal> {
        let not_allowed = |message| Err(Refusal::new(RefusalReason::NotAllowed, message));
        let (key, namespace) = (&pool.key, &service.key.namespace);
        // As with any address, only the isolation of tenants takes it from a namespace.
        if self.isolation != Isolation::Off && !pool.rules.admits_namespace(namespace) {
            return not_allowed(format!(
                "{key} is not for namespace {namespace}: request another pool"
            ));
        }
        check_limit("the Service", service.ports.len(), "ports on the nodes", MAX_NODE_PORTS)
            .map_err(|message| Refusal::new(RefusalReason::LimitExceeded, message))?;
        for port in &service.ports {
            if let Some(purpose) = host_ports::purpose(*port) {
                return not_allowed(format!(
                    "{key} has the addresses of nodes, where port {port} is for {purpose}: use another port, or another pool"
                ));
            }
            if let Some(nodes) = pool.node_pool.as_ref().filter(|it| !it.ports.contains(port)) {
                return not_allowed(format!(
                    "{key} does not allow port {port}, only {}: use one of these, or ask the administrator to add it \
                     to the field ports",
                    short_list(nodes.describe_ports())
                ));
            }
        }
        self.check_port_holders(service)
    }

    fn check_port_holders(&self, service: &Service) -> Result<(), Refusal> {
        // Two have a port in their status only after a late write of a former leader.
        let rank = |service: &Service, port| {
            (!recorded_ports(service).contains(port), service.created, service.key.clone())
        };
        for port in &service.ports {
            let holders = self.node_ports.holders.get(port).into_iter().flatten();
            let mut rivals =
                holders.filter(|key| **key != service.key).filter_map(|key| self.records.get(key));
            let has_it = recorded_ports(service).contains(port);
            if let Some(rival) =
                rivals.find(|rival| !has_it || rank(&rival.service, port) < rank(service, port))
            {
                let message = format!(
                    "port {port} of the nodes is used by Service {}: use another port, or remove it from that Service",
                    rival.service.key
                );
                return Err(Refusal::new(RefusalReason::StaticConflict, message));
            }
        }
        Ok(())
    }

    /// Returns the pool that a refused Service stays in. A typing error takes nothing off the network,
    /// but kube-proxy serves every port of a Service on the addresses in its status.
    pub(crate) fn kept_node_pool(&self, key: &ServiceKey) -> Option<String> {
        let service = &self.records.get(key)?.service;
        let record = service.node_pool().filter(|_| service.exceeded_limit.is_none())?;
        let may_stay = match self.pools.as_ref().and_then(|pools| pools.named(&record.pool)) {
            Some(Ok(pool)) => {
                pool.node_pool.is_some() && self.check_node_ports(service, pool).is_ok()
            }
            _ => service.ports.iter().all(|port| record.ports.contains(port)),
        };
        may_stay.then(|| record.pool.clone())
    }

    /// Makes the Service `key` a member of `pool`, or of none.
    pub(crate) fn set_node_pool(&mut self, key: &ServiceKey, pool: Option<String>) {
        let service = self.records.get(key).map(|record| &record.service);
        let mut ports: BTreeSet<_> =
            service.into_iter().flat_map(recorded_ports).copied().collect();
        match pool {
            Some(pool) => {
                ports.extend(service.into_iter().flat_map(|service| &service.ports));
                self.node_ports.members.insert(key.clone(), pool);
            }
            None => drop(self.node_ports.members.remove(key)),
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
}
