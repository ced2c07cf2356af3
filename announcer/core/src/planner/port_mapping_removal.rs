//! Removal of port mappings that no Service knows of any more. Routers accept it only from the VIP, so the last owner
//! keeps the address until it is done. If another Service has the address by then, its owner does it.

use crate::dhcp::plan::{DhcpPlan, WantedLease};
use crate::model::config::Config;
use crate::model::interface::InterfaceVip;
use crate::model::traffic_rules::OpenPorts;
use crate::planner::Plan;
use crate::planner::port_mappings::open_client_ports;
use crate::planner::state::ClusterState;
use crate::port_mapping::plan::{PlannedMapping, PlannedMappings};
use crate::port_mapping::record::MappingKey;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::state_machine::Time;

/// Limit of the time for a removal: enough for a search for the router and some retries.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Mappings that have left the plan.
#[derive(Debug, Default)]
pub(super) struct MappingRemovals {
    previous: Arc<PlannedMappings>,
    pending: BTreeMap<MappingKey, (PlannedMapping, Time)>,
    previous_dhcp: Arc<DhcpPlan>,
    /// DHCP leases of the addresses in `pending`. They are released after the removal, and the removal ends with them.
    leases: BTreeMap<Vip, WantedLease>,
}

impl MappingRemovals {
    /// Adds the removals to `plan`, with the addresses and open ports that they need.
    pub(super) fn add_to(
        &mut self,
        plan: &mut Plan,
        (state, config): (&ClusterState, &Config),
        now: Time,
    ) {
        let is_removed = |key: &_| state.port_mappings().get(key).is_some_and(|it| it.removed);
        let current = &plan.port_mappings;
        let previous = std::mem::replace(&mut self.previous, Arc::clone(current));
        if !Arc::ptr_eq(&previous, current) {
            let gone = previous.iter().filter(|(key, _)| !current.contains_key(key));
            self.pending.extend(gone.map(|(key, it)| (*key, (it.clone(), now + REMOVAL_TIMEOUT))));
        }
        // Routers take one request at a time, so the time counts from the last removal.
        if self.pending.extract_if(.., |key, _| is_removed(key)).count() > 0 {
            self.pending.values_mut().for_each(|(_, deadline)| *deadline = now + REMOVAL_TIMEOUT);
        }
        self.pending.retain(|key, (_, deadline)| {
            now < *deadline && !current.contains_key(key) && !state.shutting_down()
        });
        self.follow_leases(plan, state);
        for (key, (mapping, _)) in &mut self.pending {
            mapping.spec.remove = true;
            let vip = key.vip;
            let is_in_use = is_in_use(plan, vip);
            if is_in_use {
                mapping.interface =
                    state.ownership().keys().find(|name| state.is_announced(name, vip)).cloned();
            }
            let Some(interface) = mapping.interface.clone() else { continue };
            Arc::make_mut(&mut plan.port_mappings).insert(*key, mapping.clone());
            if !is_in_use {
                plan.routed_vips.insert(InterfaceVip { interface, vip });
                if let Some(lease) = self.leases.get(&vip) {
                    Arc::make_mut(&mut plan.dhcp)
                        .leases
                        .entry(lease.spec.mac)
                        .or_insert_with(|| lease.clone());
                }
            }
            if config.port_filter {
                let rules = Arc::make_mut(&mut plan.traffic_rules);
                rules.open_ports.entry(vip).or_insert_with(|| OpenPorts::Only(Default::default()));
                open_client_ports(rules, std::iter::once(key));
            }
        }
    }

    fn follow_leases(&mut self, plan: &Plan, state: &ClusterState) {
        let previous = std::mem::replace(&mut self.previous_dhcp, Arc::clone(&plan.dhcp));
        let vips: BTreeSet<Vip> = self.pending.keys().map(|key| key.vip).collect();
        self.leases.retain(|vip, _| vips.contains(vip));
        for lease in previous.leases.values() {
            self.leases.extend(
                lease
                    .announced
                    .iter()
                    .filter(|vip| vips.contains(vip))
                    .map(|vip| (*vip, lease.clone())),
            );
        }
        let is_leased = |vip| state.dhcp().addresses().any(|(leased, _)| leased == vip);
        self.pending.retain(|key, _| !self.leases.contains_key(&key.vip) || is_leased(key.vip));
    }

    /// Returns when the next removal is given up.
    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.pending.values().map(|(_, deadline)| *deadline).min()
    }
}

fn is_in_use(plan: &Plan, vip: Vip) -> bool {
    plan.vip_groups
        .values()
        .flat_map(|groups| groups.values())
        .any(|group| group.vips.contains(&vip))
}
