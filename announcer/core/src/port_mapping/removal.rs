//! Removal of port mappings that no Service knows of any more. Routers accept it only from the VIP, so the last owner
//! keeps the address until it is done. If another Service has the address by then, its owner does it.

use crate::model::interface::{InterfaceName, InterfaceVip};
use crate::model::state::State;
use crate::port_mapping::plan::{PlannedMapping, PlannedMappings};
use crate::port_mapping::record::{MappingKey, MappingSpec, Outcomes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{NodeName, ServiceKey};
use types::state_machine::Time;

/// Limit of the time for a removal: enough for a search for the router and some retries.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Time for which a node that has lost a VIP still removes its mappings, unless another node has reported that it has the VIP. An
/// edit often comes while there is no owner, because of the edit before.
const HANDOVER_TIME: Duration = Duration::from_secs(3);

/// A mapping that this node has just stopped asking for.
#[derive(Debug)]
struct Handover {
    interface: InterfaceName,
    /// The node that its Service named then.
    named: Option<String>,
    until: Time,
}

impl Handover {
    fn new(interface: InterfaceName, spec: &MappingSpec, state: &State, now: Time) -> Self {
        Self { interface, named: named_owner(spec, state).cloned(), until: now + HANDOVER_TIME }
    }
}

/// Returns the node that the Service of a mapping names.
fn named_owner<'a>(spec: &MappingSpec, state: &'a State) -> Option<&'a String> {
    state.cluster.service(&spec.service)?.options.vip_host.as_ref()
}

/// Mappings that have left the plan.
#[derive(Debug, Default)]
pub(crate) struct MappingRemovals {
    previous: Arc<PlannedMappings>,
    handed_over: BTreeMap<MappingKey, Handover>,
    /// With the time at which each is given up.
    pending: BTreeMap<MappingKey, (PlannedMapping, Time)>,
}

impl MappingRemovals {
    /// Finds the mappings that are not in `current` any more, and forgets removals that have ended. Returns the VIPs that have to
    /// be kept for the others.
    pub(crate) fn update(
        &mut self,
        current: &Arc<PlannedMappings>,
        outcomes: &Outcomes,
        state: &State,
        node: &NodeName,
        now: Time,
    ) -> BTreeSet<Vip> {
        let is_removed = |key: &_| outcomes.get(key).is_some_and(|outcome| outcome.removed);
        let previous = std::mem::replace(&mut self.previous, Arc::clone(current));
        let named = |key: &MappingKey| named_owner(&previous.get(key)?.spec, state);
        self.handed_over.retain(|key, handover| {
            let has_next_owner = named(key)
                .is_some_and(|name| *name != node.0 && Some(name) != handover.named.as_ref());
            now < handover.until && !has_next_owner
        });
        for (key, mapping) in previous.iter().filter(|_| !Arc::ptr_eq(&previous, current)) {
            match (current.get(key), &mapping.interface) {
                (Some(new), Some(interface)) if new.interface.as_ref() != Some(interface) => {
                    let handover = Handover::new(interface.clone(), &mapping.spec, state, now);
                    self.handed_over.entry(*key).or_insert(handover);
                }
                (Some(_), _) => {}
                (None, interface) => {
                    // A leased address follows its Service to another interface for a moment, until its lease is dropped.
                    let former = self.handed_over.remove(key).map(|handover| handover.interface);
                    let mapping = PlannedMapping {
                        interface: former.or_else(|| interface.clone()),
                        ..mapping.clone()
                    };
                    self.pending.insert(*key, (mapping, now + REMOVAL_TIMEOUT));
                }
            }
        }
        // Routers take one request at a time, so the time counts from the last removal.
        if self.pending.extract_if(.., |key, _| is_removed(key)).count() > 0 {
            self.pending.values_mut().for_each(|(_, deadline)| *deadline = now + REMOVAL_TIMEOUT);
        }
        // Where a mapping is wanted again, but not from here, the router still has that of this node.
        for (key, (mapping, _)) in self.pending.extract_if(.., |key, _| current.contains_key(key)) {
            let has_moved = current.get(&key).is_some_and(|new| new.interface != mapping.interface);
            if let Some(interface) = mapping.interface.filter(|_| has_moved) {
                self.handed_over.insert(key, Handover::new(interface, &mapping.spec, state, now));
            }
        }
        self.pending.retain(|_, (_, deadline)| now < *deadline && !state.shutting_down);
        self.pending.keys().map(|key| key.vip).collect()
    }

    /// Shortens the removals from VIPs that can be kept only for these times.
    pub(crate) fn limit(&mut self, times: &BTreeMap<Vip, Duration>, now: Time) {
        self.pending.retain(|key, (_, deadline)| {
            if let Some(time) = times.get(&key.vip) {
                *deadline = (*deadline).min(now + *time);
            }
            now < *deadline
        });
    }

    /// Adds the removals that this node can make to `mappings`. Returns the VIPs that it sends them from.
    pub(crate) fn add_to(
        &mut self,
        mappings: &mut Arc<PlannedMappings>,
        is_in_use: impl Fn(Vip) -> bool,
        state: &State,
    ) -> Vec<InterfaceVip> {
        let mut sources = Vec::new();
        for (key, (mapping, _)) in &mut self.pending {
            mapping.spec.remove = true;
            let vip = key.vip;
            if is_in_use(vip) {
                let mut interfaces = state.ownership.by_interface.keys();
                let Some(here) = interfaces.find(|name| state.ownership.is_announced(name, vip))
                else {
                    continue;
                };
                if mapping.interface.get_or_insert_with(|| here.clone()) != here {
                    continue;
                }
            }
            if let Some(interface) = mapping.interface.clone() {
                Arc::make_mut(mappings).insert(*key, mapping.clone());
                sources.push(InterfaceVip { interface, vip });
            }
        }
        sources
    }

    /// Returns whether this node would still remove mappings of `service`, whose VIP it has lost.
    pub(crate) fn is_handing_over(&self, service: &ServiceKey) -> bool {
        let mut mappings = self.handed_over.keys().filter_map(|key| self.previous.get(key));
        mappings.any(|mapping| mapping.spec.service == *service)
    }

    /// Returns when the next removal is given up.
    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.pending.values().map(|(_, deadline)| *deadline).min()
    }
}
