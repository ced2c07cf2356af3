//! The part of the plan that follows from Services. It is kept between plans: Services without a common address do not
//! influence each other, so only those that are connected with a change are planned again.

use crate::bgp::pool_rules::unusable_peer_error;
use crate::model::affected::Affected;
use crate::model::eligible_service::EligibleService;
use crate::model::problems::{NodeError, Warnings, add_warning};
use crate::model::state::ownership::WantedProbes;
use crate::model::tenants::TenantRules;
use crate::model::traffic_rules::TrafficRules;
use crate::planner::admission::vips_of_nodes;
use crate::planner::feature_plans::ServiceParts;
use crate::planner::placement::groups::{PlannedGroups, ServiceGroups};
use crate::planner::placement::{ClassifiedServices, classify_services, proxy_wait};
use crate::planner::plan::{Plan, StatusUpdate};
use crate::planner::problems::ProblemFinder;
use crate::planner::problems::service_report::service_report;
use crate::planner::problems::withheld::{self, Withheld};
use crate::planner::routes::RoutedVips;
use crate::planner::routes::traffic_rules::{set_uplinks, traffic_rules};
use crate::planner::state::{Inputs, PlannerState};
use crate::planner::writes::node_labels::{self, ServiceLabel};
use crate::planner::writes::ready_schedule::ReadySchedule;
use crate::planner::writes::{self, leftovers};
use crate::status::ServiceReport;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey};
use types::ready::Ready;

/// What follows from all Services, after the last plan.
#[derive(Debug, Default)]
pub(super) struct ServicePlan {
    /// What has changed since.
    affected: Affected,
    pub(super) groups: ServiceGroups,
    traffic_rules: Arc<TrafficRules>,
    labels: BTreeMap<ServiceKey, ServiceLabel>,
    routed_vips: RoutedVips,
    status_updates: BTreeMap<ServiceKey, StatusUpdate>,
    pub(super) ready: ReadySchedule,
    probes: WantedProbes,
    occupied_vips: Arc<BTreeSet<Vip>>,
    pub(super) owns_default_group: bool,
    /// Services that this process has written its node to, and that have left its groups since the last plan.
    pub(super) no_longer_owned: Vec<ServiceKey>,
    /// Services whose status this node keeps empty.
    pub(super) refused: BTreeSet<ServiceKey>,
    withheld: BTreeMap<ServiceKey, Withheld>,
    warnings: Arc<Warnings>,
    pub(super) features: ServiceParts,
    addresses: AddressIndex,
}

impl ServicePlan {
    /// Takes note of what an event may have changed.
    pub(super) fn mark_affected(&mut self, affected: Affected) {
        self.affected = std::mem::take(&mut self.affected).and(affected);
    }

    /// Returns the addresses of all Services.
    pub(super) fn vips(&self) -> impl Iterator<Item = (Vip, &ServiceKey)> {
        let requested = self.addresses.by_claim.iter().filter(|(_, is_requested)| **is_requested);
        requested.map_while(|((claim, key), _)| Some((claim.vip()?, key)))
    }

    /// Plans the Services again that events have affected, and those that have an address in common with them.
    pub(super) fn update(&mut self, inputs: &Inputs<'_>) {
        let Inputs { all, state, .. } = inputs;
        let cluster = &state.cluster;
        match std::mem::replace(&mut self.affected, Affected::Nothing) {
            Affected::Some { services, vips } if !services.is_empty() || !vips.is_empty() => {
                let connected = self.addresses.update(services, &vips, all);
                let services = connected.services.iter().filter_map(|key| cluster.service(key));
                let ready_before = self.ready.split_off(&connected.services);
                self.replace(&connected, services, &ready_before, inputs);
            }
            Affected::Nothing | Affected::Some { .. } => {}
            Affected::Everything => {
                let ready_before = std::mem::take(&mut self.ready);
                *self = Self {
                    affected: Affected::Nothing,
                    addresses: AddressIndex::new(all),
                    ..Self::default()
                };
                let none = ConnectedServices::default();
                self.replace(&none, cluster.services(), &ready_before, inputs);
            }
        }
    }

    /// Adds all that follows from Services to `plan`, and returns their VIP groups.
    pub(super) fn add_to(&mut self, plan: &mut Plan, inputs: &Inputs<'_>) -> PlannedGroups {
        let Inputs { all, state, config, .. } = inputs;
        if state.cluster.is_unknown_node(&config.node) && !state.shutting_down {
            plan.report.node_errors.insert(NodeError::NodeUnknown(config.node.clone()));
        }
        if let (TenantRules::WithoutPools, Some(key)) =
            (&state.cluster.tenant_rules, &config.tenant_pools)
        {
            plan.report.node_errors.insert(NodeError::TenantPoolsMissing(key.clone()));
        }
        plan.report.node_errors.extend(vips_of_nodes::node_errors(state, config));
        let vip_groups = self.groups.to_planned_groups(inputs);
        set_uplinks(&mut self.traffic_rules, &vip_groups, plan, inputs);
        plan.kernel.traffic_rules = Arc::clone(&self.traffic_rules);
        plan.writes.label_changes =
            node_labels::label_changes(&self.labels, &mut plan.report.node_errors, inputs);
        self.routed_vips.add_to(plan, inputs);
        plan.writes.status_updates = self.status_updates.clone();
        if self.owns_default_group && config.update_status && !state.shutting_down {
            plan.writes.status_updates.extend(leftovers::updates_of_other_types(all));
        }
        plan.features.follows_control_plane_lease =
            self.owns_default_group && config.control_plane_sharing.is_some();
        plan.features.probes = self.probes.clone();
        plan.election.occupied_vips = Arc::clone(&self.occupied_vips);
        plan.features.endpoint_checks = proxy_wait::plan_checks(state, config);
        plan.writes.warnings = Arc::clone(&self.warnings);
        plan.report.withheld_vips = withheld::first_vips(&self.withheld);
        plan.report.node_errors.extend(withheld::node_error(&self.withheld));
        let vips = || self.vips().map(|(vip, _)| vip);
        plan.report.node_errors.extend(unusable_peer_error(vips, state, config));
        vip_groups
    }

    /// Takes `services` through the stages. They are those of `connected` that still exist, and replace what is known of these.
    fn replace<'a>(
        &mut self,
        connected: &ConnectedServices,
        services: impl Iterator<Item = &'a Service>,
        ready_before: &ReadySchedule,
        inputs: &Inputs<'a>,
    ) {
        let Inputs { state, config, .. } = inputs;
        let mut classified = classify_services(services, inputs);
        let announced = &mut classified.announced;
        self.groups.update(&connected.services, announced, inputs);
        let unowned = announced.iter().filter(|eligible| eligible.owned_group(state).is_none());
        let unowned = unowned.map(|eligible| &eligible.service.key);
        self.no_longer_owned
            .extend(unowned.filter(|key| state.cluster.written_host_epoch(key).is_some()).cloned());
        let mut traffic_rules = traffic_rules(&classified, inputs);
        self.features.replace(connected, &classified, &mut traffic_rules, inputs);
        let announced = &classified.announced;
        if connected.vips.is_empty()
            || !self.traffic_rules.is_same_for(&connected.vips, &traffic_rules)
        {
            Arc::make_mut(&mut self.traffic_rules).replace(&connected.vips, traffic_rules);
        }
        self.routed_vips.replace(&connected.vips, announced, inputs);
        let occupied = occupied_vips(announced);
        if self.occupied_vips.intersection(&connected.vips).ne(&occupied) {
            let known = Arc::make_mut(&mut self.occupied_vips);
            known.retain(|vip| !connected.vips.contains(vip));
            known.extend(occupied);
        }
        let labels = node_labels::service_labels(announced, inputs);
        replace(&mut self.labels, &connected.services, labels);
        replace(&mut self.withheld, &connected.services, withheld::find(&classified, inputs));
        let mut status_updates = BTreeMap::new();
        let (mut probes, mut warnings) = Default::default();
        for key in &connected.services {
            self.refused.remove(key);
        }
        if !state.shutting_down {
            self.add_contributions(&mut classified, inputs);
            let finder = ProblemFinder::new(&classified, inputs);
            self.owns_default_group = finder.owns_default_group;
            if config.update_status {
                (status_updates, probes) = writes::status_updates(&finder);
            }
            for (service, admission) in classified.all() {
                let judgement = finder.judge(service, admission);
                for warning in judgement.events() {
                    add_warning(&mut warnings, service, warning.clone());
                }
                let has_update = status_updates.contains_key(&service.key);
                if let Some(verdict) = judgement.condition(has_update) {
                    self.ready.add(service, verdict, ready_before);
                }
                let is_lost =
                    admission.is_err_and(|why| writes::loses_addresses(service, why, config));
                if is_lost && self.owns_default_group {
                    self.refused.insert(service.key.clone());
                }
            }
        }
        replace(&mut self.status_updates, &connected.services, status_updates);
        replace(&mut self.probes, &connected.vips, probes);
        let known = connected.services.iter().filter_map(|key| self.warnings.get_key_value(key));
        if known.ne(&warnings) {
            replace(Arc::make_mut(&mut self.warnings), &connected.services, warnings);
        }
    }

    fn add_contributions(&self, classified: &mut ClassifiedServices<'_>, inputs: &Inputs<'_>) {
        let (parts, rules) = (&self.features, &self.traffic_rules);
        for eligible in classified.announced.iter_mut().chain(&mut classified.without_endpoints) {
            eligible.contribution =
                inputs.all.features.contribution(eligible, parts, rules, inputs);
        }
    }

    /// Judges all Services anew, so that the report is never older than the state, and no plan has to keep its texts.
    pub(super) fn report(&self, inputs: &Inputs<'_>) -> ServiceReport {
        let is_synced = inputs.state.is_synced();
        let services = inputs.state.cluster.services().filter(|_| is_synced);
        let mut classified = classify_services(services, inputs);
        let announced = &mut classified.announced;
        ServiceGroups::default().update(&BTreeSet::new(), announced, inputs);
        self.add_contributions(&mut classified, inputs);
        service_report(classified, inputs)
    }
}

/// The condition names only one address, so all count that are not in the status of such a Service.
fn occupied_vips(announced: &[EligibleService<'_>]) -> BTreeSet<Vip> {
    let mut occupied = BTreeSet::new();
    for eligible in announced {
        let service = eligible.service;
        if service.ready().and_then(Ready::occupied_address).is_some() {
            occupied.extend(eligible.vips().filter(|vip| !service.has_in_status(*vip)));
        }
    }
    occupied
}

fn replace<K: Ord, V>(known: &mut BTreeMap<K, V>, keys: &BTreeSet<K>, new: BTreeMap<K, V>) {
    keys.iter().for_each(|key| drop(known.remove(key)));
    known.extend(new);
}

/// Services that are connected by common addresses, and all their addresses. Some of them may not exist any more.
#[derive(Debug, Default)]
pub(super) struct ConnectedServices {
    pub(super) services: BTreeSet<ServiceKey>,
    pub(super) vips: BTreeSet<Vip>,
}

/// What connects Services: an address, or the DNS name that a group may be named after.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    Vip(Vip),
    Name(Box<str>),
}

impl Claim {
    const fn vip(&self) -> Option<Vip> {
        match self {
            Self::Vip(vip) => Some(*vip),
            Self::Name(_) => None,
        }
    }
}

/// Addresses and names of all Services, as they were at the last plan.
#[derive(Debug, Default)]
struct AddressIndex {
    by_service: BTreeMap<ServiceKey, Box<[Claim]>>,
    /// With whether the Service requests it, or only has it in its status.
    by_claim: BTreeMap<(Claim, ServiceKey), bool>,
}

impl AddressIndex {
    fn new(all: &PlannerState) -> Self {
        let mut index = Self::default();
        all.common.cluster.services().for_each(|service| index.insert(service, all));
        index
    }

    fn insert(&mut self, service: &Service, all: &PlannerState) {
        let name =
            all.features.dns_name(&service.key).map(|name| Claim::Name(name.as_str().into()));
        // What is left in the status of a Service that is not served concerns the next one with that address.
        let left = service
            .ingress
            .iter()
            .flat_map(|ingress| Vip::new(ingress.ip))
            .map(|vip| (Claim::Vip(vip), false));
        let requested = all.vips_of(service).into_iter().map(Claim::Vip).chain(name);
        let claims: BTreeMap<Claim, bool> =
            left.chain(requested.map(|claim| (claim, true))).collect();
        self.by_claim.extend(
            claims
                .iter()
                .map(|(claim, is_requested)| ((claim.clone(), service.key.clone()), *is_requested)),
        );
        self.by_service.insert(service.key.clone(), claims.into_keys().collect());
    }

    /// Takes over the addresses of `services`. Returns all Services that are connected with them or with `vips`, before or
    /// after the change.
    fn update(
        &mut self,
        mut services: BTreeSet<ServiceKey>,
        vips: &BTreeSet<Vip>,
        all: &PlannerState,
    ) -> ConnectedServices {
        let mut claims: BTreeSet<Claim> = vips.iter().copied().map(Claim::Vip).collect();
        for key in &services {
            for claim in self.by_service.remove(key).unwrap_or_default() {
                self.by_claim.remove(&(claim.clone(), key.clone()));
                claims.insert(claim);
            }
            if let Some(service) = all.common.cluster.service(key) {
                self.insert(service, all);
            }
            claims.extend(self.by_service.get(key).into_iter().flatten().cloned());
        }
        let mut next: Vec<Claim> = claims.iter().cloned().collect();
        while let Some(claim) = next.pop() {
            let first = (claim.clone(), ServiceKey::new("", ""));
            for ((_, service), _) in
                self.by_claim.range(first..).take_while(|((known, _), _)| *known == claim)
            {
                if services.insert(service.clone()) {
                    let others = self.by_service.get(service).into_iter().flatten();
                    next.extend(others.filter(|other| claims.insert((*other).clone())).cloned());
                }
            }
        }
        ConnectedServices { services, vips: claims.iter().filter_map(Claim::vip).collect() }
    }
}

#[cfg(test)]
mod tests;
