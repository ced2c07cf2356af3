//! Stage 5: status updates of Services. The owner of a Service writes its status; the owner of the default group writes that of
//! Services without an owner. The prober of a subnet adds the new routed addresses that it has found to be free.

pub(super) mod leftovers;
pub(super) mod node_labels;
mod outside_pools;
pub(super) mod ready_schedule;
pub(super) mod status_limiter;
mod used_by_nodes;
pub mod write_causes;

use crate::model::config::Config;
use crate::model::eligible_service::{EligibleService, GroupIdentity, ProbedBy};
use crate::model::problems::NotAnnouncedReason;
use crate::model::state::State;
use crate::model::state::ownership::WantedProbes;
use crate::planner::placement::ClassifiedServices;
use crate::planner::placement::unannounced::{
    ProbeRule, occupied_routed_vip, vip_occupied_in_other_subnet,
};
use crate::planner::plan::{StatusUpdate, VipHost};
use crate::planner::problems::ProblemFinder;
use crate::planner::problems::disputed;
use crate::planner::state::Inputs;
use std::collections::BTreeMap;
use types::address::Vip;
use types::kubernetes::{Ingress, NodeName, Service, ServiceKey};
use types::status_conditions::{PoolRecord, StatusConditions};

/// Returns the status updates that this node has to write, and the probes that others wait for.
pub(super) fn status_updates(
    finder: &ProblemFinder<'_>,
) -> (BTreeMap<ServiceKey, StatusUpdate>, WantedProbes) {
    let &ProblemFinder { classified, inputs, owns_default_group, .. } = finder;
    let (Inputs { state, config, .. }, rule) = (inputs, &finder.probe_rule);
    let (mut updates, mut probes) = (BTreeMap::new(), WantedProbes::new());
    for eligible in &classified.announced {
        probes.extend(disputed::wanted_probes(eligible, inputs));
    }
    let after_probes = |eligible: &EligibleService<'_>, probes: &mut WantedProbes| {
        update_after_probes(eligible, probes, rule, state)
    };
    let mut add = |service: &Service, update: Option<StatusUpdate>| {
        let update = update.filter(|update| *update != StatusUpdate::unchanged(service));
        updates.extend(update.map(|update| (service.key.clone(), update)));
    };
    for eligible in &classified.announced {
        let is_prober = eligible.probed_by == ProbedBy::ThisNode;
        let update = if !eligible.has_owner() {
            (owns_default_group || is_prober).then(|| after_probes(eligible, &mut probes)).flatten()
        } else if let Some(vip_host) = vip_host_update_if_owner(eligible, inputs) {
            if eligible.announcement().is_routed_without_probe() {
                probes.extend(rule.wanted_probes(eligible));
            }
            match owner_update(eligible, vip_host, state) {
                // The prober of a further address waits for its turn.
                None if is_prober => after_probes(eligible, &mut probes),
                update => update,
            }
        } else if is_prober {
            after_probes(eligible, &mut probes)
        } else {
            // An owner that has found a conflict leaves its name and no address.
            let service = eligible.service;
            let was_removed = service.ingress.is_empty() && service.options.vip_host.is_some();
            let stands_in = owns_default_group && !eligible.announcement().cloud && !was_removed;
            let is_ownerless = stands_in && finder.why_ownerless(eligible).is_some();
            is_ownerless.then(|| after_probes(eligible, &mut probes)).flatten()
        };
        add(eligible.service, update);
    }
    for eligible in &classified.without_endpoints {
        if owns_default_group || eligible.probed_by == ProbedBy::ThisNode {
            add(eligible.service, after_probes(eligible, &mut probes));
        }
    }
    if owns_default_group {
        for (service, reason) in &classified.not_announced {
            let is_empty = empties_status(service, reason, config);
            add(service, is_empty.then(|| status_update_with_ingress(service, Vec::new(), None)));
        }
        for (service, update) in superseded_updates(classified) {
            updates.entry(service.key.clone()).or_insert(update);
        }
    }
    leftovers::add_removals(&mut updates, finder);
    outside_pools::add_conditions(&mut updates, finder);
    used_by_nodes::add_conditions(&mut updates, classified, inputs);
    updates.retain(|key, _| {
        state.cluster.service(key).is_none_or(|it| !state.cluster.is_followed(it))
    });
    (updates, probes)
}

/// Returns the update that the probes of this node allow, and adds those to `probes`.
fn update_after_probes(
    eligible: &EligibleService<'_>,
    probes: &mut WantedProbes,
    rule: &ProbeRule<'_>,
    state: &State,
) -> Option<StatusUpdate> {
    if eligible.probed_by == ProbedBy::OtherSubnet || rule.is_left_to_other_segment(eligible) {
        return None;
    }
    let wanted = rule.wanted_probes(eligible);
    let is_free = wanted.keys().all(|vip| state.ownership.probe_result(*vip) == Some(false));
    let is_in_use = wanted.keys().any(|vip| state.ownership.probe_result(*vip) == Some(true));
    probes.extend(wanted);
    if !is_free {
        return is_in_use.then(|| kept_status(eligible, |_| true));
    }
    let left_to_probers = rule.vips_left_to_probers(eligible);
    if left_to_probers.is_empty() {
        return Some(full_status(eligible));
    }
    // This status gives the turn to the next prober.
    let confirmed = eligible.vips().filter(|vip| !left_to_probers.contains(vip));
    let ingress = ingress_entries(confirmed, eligible.service);
    Some(status_update_with_ingress(eligible.service, ingress, Some(eligible)))
}

/// Returns `true` if `service` has no address in its status for `reason`.
pub(super) fn empties_status(
    service: &Service,
    reason: &NotAnnouncedReason,
    config: &Config,
) -> bool {
    loses_addresses(service, reason, config)
        || matches!(reason, NotAnnouncedReason::AddressMissing(missing) if missing.empties_status)
}

/// Returns the updates of Services that are not served, and still have in their status the group of a DNS name, or an address
/// that another namespace now has. They would otherwise come back as the first, and decide where it is.
fn superseded_updates<'a>(classified: &ClassifiedServices<'a>) -> Vec<(&'a Service, StatusUpdate)> {
    let ours = classified.not_announced.iter().filter(|(service, reason)| {
        !service.ingress.is_empty()
            && !matches!(reason, NotAnnouncedReason::ForeignClass | NotAnnouncedReason::Deleting)
    });
    let mut ours = ours.map(|(service, _)| *service).peekable();
    if ours.peek().is_none() {
        return Vec::new();
    }
    let firsts = classified.admitted().flat_map(|eligible| {
        eligible
            .vips()
            .filter(|vip| !eligible.placement.shared.contains(vip))
            .map(|vip| (vip, &eligible.service.key.namespace))
    });
    let namespace_of: BTreeMap<_, _> = firsts.collect();
    let update = |service: &'a Service| {
        let is_taken = |vip: &Vip| {
            namespace_of.get(vip).is_some_and(|namespace| **namespace != service.key.namespace)
        };
        let in_status = service.ingress.iter().flat_map(|ingress| Vip::new(ingress.ip));
        let taken = in_status.filter(|vip| service.is_first_holder_of(*vip) && is_taken(vip));
        let shared = service.shared_addresses().iter().copied().chain(taken).collect();
        let conditions =
            Some(changed_conditions(service, shared, None, service.pool_record().cloned())?);
        Some((service, StatusUpdate { conditions, ..StatusUpdate::unchanged(service) }))
    };
    ours.filter_map(update).collect()
}

/// Returns `true` if `service` loses the addresses in its status for `reason`. It keeps them through a typing error, so that
/// it is still the one that had them first; and while this node cannot tell, or only this node refuses.
pub(super) fn loses_addresses(
    service: &Service,
    reason: &NotAnnouncedReason,
    config: &Config,
) -> bool {
    match reason {
        NotAnnouncedReason::AddressTaken(_)
        | NotAnnouncedReason::LimitExceeded(_)
        | NotAnnouncedReason::NotAllowed(_) => true,
        NotAnnouncedReason::HostAddress(_) => {
            service.options.vip_host.as_ref().is_none_or(|host| *host == config.node.0)
        }
        _ => false,
    }
}

/// Returns `None` unless this node owns the group of the Service; inside, the node if that has to be written. It is written
/// once per epoch: two owners on two segments would otherwise overwrite each other forever.
fn vip_host_update_if_owner(
    eligible: &EligibleService<'_>,
    inputs: &Inputs<'_>,
) -> Option<Option<VipHost>> {
    let Inputs { state, config, .. } = inputs;
    let (service, (interface, id)) = (eligible.service, eligible.group.as_ref()?);
    let epoch = state.ownership.owned_group(interface, *id)?.epoch;
    let is_recorded = service.options.vip_host.as_ref() == Some(&config.node.0);
    let is_written = state.cluster.written_host_epoch(&service.key) == Some(epoch);
    // A former owner that was cut off may have written last. Nodes that hear each other do not both
    // keep an address, so it will not write again.
    let named = service.options.vip_host.clone().map(NodeName);
    let names_former_owner = named.is_some_and(|node| state.cluster.is_heard_on(&node, interface))
        && eligible.announcement().layer2
        && eligible.vips().all(|vip| state.ownership.is_announced(interface, vip));
    let is_needed = !is_recorded && (!is_written || names_former_owner);
    Some(is_needed.then(|| VipHost { node: config.node.clone(), epoch }))
}

/// Returns the update by the owner: as soon as all addresses are announced, or one turns out to be unusable.
fn owner_update(
    eligible: &EligibleService<'_>,
    vip_host: Option<VipHost>,
    state: &State,
) -> Option<StatusUpdate> {
    let owned = &eligible.owned_group(state)?.vips;
    if eligible.is_fully_announced(state) {
        return Some(StatusUpdate { vip_host, ..full_status(eligible) });
    }
    let has_conflict = |vip| {
        (state.ownership.has_conflict(vip) && !owned.contains(&vip))
            || occupied_routed_vip(eligible, state) == Some(vip)
            || vip_occupied_in_other_subnet(eligible) == Some(vip)
    };
    let is_unusable = |vip| has_conflict(vip) || eligible.contribution.unusable_vips.contains(&vip);
    let update = kept_status(eligible, |vip| !is_unusable(vip));
    let vip_host = vip_host.filter(|_| eligible.vips().any(has_conflict));
    eligible.vips().any(is_unusable).then_some(StatusUpdate { vip_host, ..update })
}

/// Returns the status with those of its addresses that it has already, and that are usable.
fn kept_status(eligible: &EligibleService<'_>, is_usable: impl Fn(Vip) -> bool) -> StatusUpdate {
    let service = eligible.service;
    let kept = eligible.vips().filter(|vip| service.has_in_status(*vip) && is_usable(*vip));
    status_update_with_ingress(service, ingress_entries(kept, service), Some(eligible))
}

/// Returns the status with all addresses, and with what features add to it.
fn full_status(eligible: &EligibleService<'_>) -> StatusUpdate {
    let mut ingress = ingress_entries(eligible.vips(), eligible.service);
    ingress.extend(eligible.contribution.ingress.iter().cloned());
    StatusUpdate {
        annotations: eligible.contribution.annotations.clone(),
        ..status_update_with_ingress(eligible.service, ingress, Some(eligible))
    }
}

fn ingress_entries(vips: impl Iterator<Item = Vip>, service: &Service) -> Vec<Ingress> {
    vips.map(|vip| Ingress { ip: vip.ip(), is_vip: true, ports: service.ports.clone() }).collect()
}

/// Returns the update to `ingress`, which is replaced as a whole, so that an edited address never leaves it empty. The same
/// write says who was first.
fn status_update_with_ingress(
    service: &Service,
    ingress: Vec<Ingress>,
    eligible: Option<&EligibleService<'_>>,
) -> StatusUpdate {
    let placement = eligible.map(|eligible| &eligible.placement).filter(|_| !ingress.is_empty());
    let shared = placement.iter().flat_map(|placement| &placement.shared).copied();
    let shared = shared.filter(|vip| ingress.iter().any(|entry| entry.ip == vip.ip())).collect();
    let dns_group = placement.filter(|placement| placement.restricts_nodes).and_then(|placement| {
        match &placement.group {
            (_, GroupIdentity::DnsName(name)) => Some(name.clone()),
            _ => None,
        }
    });
    let pool = pool_record(service, &ingress, eligible);
    let mut conditions = changed_conditions(service, shared, dns_group, pool);
    let mut control_plane = Vec::new();
    if placement.is_some_and(|placement| placement.announcement.by_control_plane) {
        control_plane.extend(ingress.iter().flat_map(|entry| Vip::new(entry.ip)));
    }
    if conditions.is_some() || control_plane != service.control_plane_vips() {
        let known = || service.conditions.clone().unwrap_or_default();
        conditions.get_or_insert_with(known).control_plane = control_plane;
    }
    StatusUpdate {
        conditions,
        ingress: ingress
            .iter()
            .ne(service.ingress.iter().chain(&service.proxy_ingress))
            .then_some(ingress),
        ..StatusUpdate::unchanged(service)
    }
}

/// Returns the record of the pool that belongs to the status `ingress`. An address that leaves the
/// status for a while, as in a conflict, stays on record: outside its pool it could not return.
fn pool_record(
    service: &Service,
    ingress: &[Ingress],
    eligible: Option<&EligibleService<'_>>,
) -> Option<PoolRecord> {
    if let Some(eligible) = eligible
        && let Some(pool) = &eligible.announcement().pool
    {
        let is_in_status = |vip: Vip| ingress.iter().any(|entry| entry.ip == vip.ip());
        let is_recorded = |vip: Vip| service.recorded_vips().any(|recorded| recorded == vip);
        let vips = eligible.vips().filter(|vip| is_in_status(*vip) || is_recorded(*vip));
        return PoolRecord::new(&pool.name, vips.collect());
    }
    // The Service is refused, or its pool has lost its fields. The cloud provider needs the record
    // to remove its mark.
    let record = service.pool_record()?;
    let marked = service.marked_vips().filter(|vip| record.vips.contains(vip));
    PoolRecord::new(&record.pool, marked.collect())
}

pub(super) fn changed_conditions(
    service: &Service,
    shared: Vec<Vip>,
    dns_group: Option<String>,
    pool: Option<PoolRecord>,
) -> Option<Box<StatusConditions>> {
    let mut used_by_nodes = service.used_by_nodes().to_vec();
    used_by_nodes.retain(|(_, vip)| service.has_in_status(*vip));
    let mut control_plane = service.control_plane_vips().to_vec();
    control_plane.retain(|vip| service.has_in_status(*vip));
    let is_changed = shared != service.shared_addresses()
        || control_plane != service.control_plane_vips()
        || dns_group.as_ref() != service.dns_group()
        || pool.as_ref() != service.pool_record()
        || used_by_nodes != service.used_by_nodes();
    if !is_changed {
        return None;
    }
    let known = service.conditions.as_deref().cloned().unwrap_or_default();
    Some(Box::new(StatusConditions {
        shared,
        dns_group,
        used_by_nodes,
        pool,
        control_plane,
        ..known
    }))
}
