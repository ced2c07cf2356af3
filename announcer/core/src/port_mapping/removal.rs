//! Removal of port mappings that no Service knows of any more. Routers accept it only from the VIP, so the last owner
//! keeps the address until it is done. If another Service has the address by then, its owner does it.

use crate::model::interface::InterfaceVip;
use crate::model::state::State;
use crate::port_mapping::plan::{PlannedMapping, PlannedMappings};
use crate::port_mapping::record::{MappingKey, Outcomes};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::state_machine::Time;

/// Limit of the time for a removal: enough for a search for the router and some retries.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Mappings that have left the plan.
#[derive(Debug, Default)]
pub(crate) struct MappingRemovals {
    previous: Arc<PlannedMappings>,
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
        now: Time,
    ) -> BTreeSet<Vip> {
        let is_removed = |key: &_| outcomes.get(key).is_some_and(|outcome| outcome.removed);
        let previous = std::mem::replace(&mut self.previous, Arc::clone(current));
        if !Arc::ptr_eq(&previous, current) {
            let gone = previous.iter().filter(|(key, _)| !current.contains_key(key));
            self.pending.extend(
                gone.map(|(key, mapping)| (*key, (mapping.clone(), now + REMOVAL_TIMEOUT))),
            );
        }
        // Routers take one request at a time, so the time counts from the last removal.
        if self.pending.extract_if(.., |key, _| is_removed(key)).count() > 0 {
            self.pending.values_mut().for_each(|(_, deadline)| *deadline = now + REMOVAL_TIMEOUT);
        }
        self.pending.retain(|key, (_, deadline)| {
            now < *deadline && !current.contains_key(key) && !state.shutting_down
        });
        self.pending.keys().map(|key| key.vip).collect()
    }

    /// Gives up the removals from `vips`, which cannot be kept.
    pub(crate) fn cancel(&mut self, vips: &BTreeSet<Vip>) {
        self.pending.retain(|key, _| !vips.contains(&key.vip));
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
                mapping.interface = state
                    .ownership
                    .by_interface
                    .keys()
                    .find(|name| state.ownership.is_announced(name, vip))
                    .cloned();
            }
            if let Some(interface) = mapping.interface.clone() {
                Arc::make_mut(mappings).insert(*key, mapping.clone());
                sources.push(InterfaceVip { interface, vip });
            }
        }
        sources
    }

    /// Returns when the next removal is given up.
    pub(crate) fn next_timeout(&self) -> Option<Time> {
        self.pending.values().map(|(_, deadline)| *deadline).min()
    }
}
