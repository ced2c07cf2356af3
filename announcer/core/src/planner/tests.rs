//! Properties of every plan, for random events. Single cases are in tests/unit/planner/cases.

pub(super) mod bgp;
mod candidates;
pub(super) mod control_plane;
mod control_plane_services;
mod followed_classes;
pub(super) mod histories;
mod isolation;
mod memory;
mod needs;
mod one_service;
mod outside_pools;
mod pool_edits;
mod ready;
mod restart_checks;
mod router_anycast;
mod service_report;
mod shutdown_resets;
mod udp_flows;

use super::*;
use crate::model::hello::{Epoch, GroupId, GroupName};
use crate::model::host_network::NetworkEvent;
use crate::model::interface::InterfaceName;
use crate::model::problems::NodeError;
use crate::model::proxy_readiness::ProxyHealth;
use crate::model::state::health::HealthEvent;
use crate::model::vip_groups::{EligibleNodes, VipGroup};
use crate::planner::state::Event;
use crate::planner::state::tests::generators::{events, start};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{
    EndpointSlice, FamilyPolicy, Ingress, NodeName, ObjectKey, Protocol, ResourceVersion, Service,
    ServiceKey, ServiceOptions, ServicePort, ServiceType, TrafficPolicy,
};
use types::placement::settings::ClassRule;
use types::reason::Reason;

/// Configuration of node `n1`, which uses the interface of the default route.
pub(crate) fn config() -> Config {
    let class = ClassRule { name: "ours".to_owned(), accept_unset: true };
    Config { class, ..Config::new(NodeName("n1".to_owned())) }
}

fn state_after(events: Vec<Event>) -> PlannerState {
    let mut state = PlannerState::default();
    events.into_iter().for_each(|event| drop(state.apply(event)));
    state
}

fn report_of(state: &PlannerState, config: &Config) -> ServiceReport {
    ServicePlan::default().report(&Inputs::new(state, config))
}

/// Returns a slice with one endpoint of `service`.
pub(crate) fn endpoint(service: &Service) -> Event {
    Event::Cluster(ClusterEvent::EndpointSliceUpdated(EndpointSlice {
        key: ObjectKey::new("shop", format!("{}-1", service.key.name)),
        service: service.key.clone(),
        endpoint_count: 1,
        serving_nodes: Box::default(),
        ready_nodes: Box::default(),
        published_only_nodes: Box::default(),
        ready_counts: Box::default(),
        addresses: Default::default(),
    }))
}

/// Returns the Service `shop/<name>` that requests `addresses`.
pub(crate) fn service(name: &str, addresses: &str) -> Service {
    Service {
        key: ServiceKey::new("shop", name),
        uid: name.to_owned(),
        version: ResourceVersion::default(),
        kind: ServiceType::LoadBalancer,
        load_balancer_class: None,
        loadbalancer_ips: Some(addresses.to_owned()),
        load_balancer_ip: None,
        interface: None,
        options: ServiceOptions::default(),
        ignored: false,
        is_managed: true,
        has_fence: false,
        finalizers: Vec::new(),
        families: Vec::new(),
        family_policy: FamilyPolicy::default(),
        traffic_policy: TrafficPolicy::Cluster,
        ports: Vec::new(),
        ingress: Vec::new(),
        proxy_ingress: Box::default(),
        lacks_ip_mode: false,
        created: 0,
        conditions: None,
        exceeded_limit: None,
        deleting: false,
    }
}

/// Changes `service` as the API server does.
fn apply_update(service: &mut Service, update: &StatusUpdate) {
    if let Some(ingress) = &update.ingress {
        service.ingress.clone_from(ingress);
    }
    if let Some(conditions) = &update.conditions {
        service.conditions = Some(conditions.clone());
    }
    if update.annotations.contains_key(types::annotations::VIP_HOST) {
        service.options.vip_host = None;
    }
    if let Some(host) = &update.vip_host {
        service.options.vip_host = Some(host.node.0.clone());
    }
}

/// Writes the statuses of the next plan, and returns that plan.
fn write_statuses(state: &mut PlannerState) -> Plan {
    let plan = plan(state, &config());
    let services: Vec<_> = state.common.cluster.services().cloned().collect();
    for mut service in services {
        let Some(update) = plan.writes.status_updates.get(&service.key) else { continue };
        apply_update(&mut service, update);
        state.apply(Event::Cluster(ClusterEvent::ServiceUpdated(service)));
    }
    plan
}

/// Returns whether a Service has got a shared address while the namespace that asked first still waits for it. It is the first
/// from then on, which takes one more write: a tenant's Service that never gets its status must not hold up those of others.
fn has_overtaken_other_namespace(state: &PlannerState) -> bool {
    let services = || state.common.cluster.services();
    services().any(|later| {
        later.shared_addresses().iter().any(|vip| {
            let mut others = services().filter(|other| other.key.namespace != later.key.namespace);
            !services().any(|service| service.is_first_holder_of(*vip))
                && others.any(|other| state.vips_of(other).contains(vip))
        })
    })
}

/// Returns whether `written` has emptied the status of a Service with a name that gives it no address. The name stood for what was in
/// the status; if that was refused, the other addresses of the Service are written next.
fn has_emptied_for_name(state: &PlannerState, written: &Plan) -> bool {
    state.common.cluster.services().any(|service| {
        let update = written.writes.status_updates.get(&service.key);
        update.is_some_and(|update| update.ingress == Some(Vec::new()))
            && state.features.names.first_unresolved_name(service).is_some()
    })
}

/// An event that leads to a plan and changes nothing in it.
fn unrelated() -> Event {
    Event::Health(HealthEvent::KubeProxyHealthChanged(ProxyHealth::Serving))
}

/// Returns the plan after `events` that all arrive `seconds` after the start.
fn plan_after(
    planner: &mut Planner,
    seconds: u64,
    events: impl IntoIterator<Item = Event>,
) -> Plan {
    let now = Time::at(Duration::from_secs(seconds));
    for event in events {
        assert_eq!(planner.handle_input(now, event), []);
    }
    planner.handle_timeout(now).pop().expect("no plan was made")
}

/// Returns the VIP groups on all interfaces.
fn groups(plan: &Plan) -> impl Iterator<Item = &VipGroup> {
    plan.election.vip_groups.values().flat_map(|groups| groups.values()).map(Arc::as_ref)
}

/// Returns the VIPs that this node owns, and that `is_wanted` accepts with their interface.
fn owned_vips(
    plan: &Plan,
    state: &PlannerState,
    is_wanted: impl Fn(&InterfaceName, Vip) -> bool,
) -> BTreeSet<Vip> {
    let mut owned_vips = BTreeSet::new();
    for (interface, vip_groups) in &plan.election.vip_groups {
        for (id, group) in &**vip_groups {
            let Some(owned) = state.common.ownership.owned_group(interface, *id) else { continue };
            let both = group.vips.intersection(&owned.vips).copied();
            owned_vips.extend(both.filter(|vip| is_wanted(interface, *vip)));
        }
    }
    owned_vips
}

/// Returns the VIPs that this node owns and announces.
fn announced_vips(plan: &Plan, state: &PlannerState) -> BTreeSet<Vip> {
    owned_vips(plan, state, |interface, vip| state.common.ownership.is_announced(interface, vip))
}

/// Returns the IPv6 VIPs that this node owns on an interface without IPv6. It does not wait for those.
fn vips_without_ipv6(plan: &Plan, state: &PlannerState) -> BTreeSet<Vip> {
    owned_vips(plan, state, |interface, vip| {
        vip.ip().is_ipv6() && !state.common.network.has_ipv6(interface)
    })
}

fn has_warning(plan: &Plan, key: &ObjectKey, reason: Reason) -> bool {
    let mut warnings = plan.writes.warnings.get(key).into_iter().flat_map(|entry| &entry.warnings);
    warnings.any(|warning| warning.reason() == reason)
}

proptest! {
    #![proptest_config(property_cases::slow(400))]

    #[test]
    fn status_has_only_announced_vips_unless_ownerless(events in events()) {
        let state = state_after(events);
        let plan = plan(&state, &config());
        for (key, update) in &plan.writes.status_updates {
            let service = state.common.cluster.services().find(|service| service.key == *key).unwrap();
            prop_assert_eq!(&update.version, &service.version);
            prop_assert_ne!(update, &StatusUpdate::unchanged(service));
            let Some(ingress) = &update.ingress else { continue };
            prop_assert_ne!(ingress, &service.ingress);
            let requested: Vec<_> = state.vips_of(service);
            prop_assert!(ingress.is_empty() || ingress.iter().map(|entry| entry.ip).eq(requested.iter().map(|vip| vip.ip())));
            let is_announced = requested.iter().all(|vip| announced_vips(&plan, &state).contains(vip));
            let has_no_owner = has_warning(&plan, key, Reason::NoEndpoints) || has_warning(&plan, key, Reason::NotAnnounced);
            prop_assert!(ingress.is_empty() || is_announced || has_no_owner);
        }
    }

    #[test]
    fn only_the_announcing_node_writes_the_vip_host(events in events()) {
        let state = state_after(events);
        let plan = plan(&state, &config());
        for (key, update) in &plan.writes.status_updates {
            let Some(host) = &update.vip_host else { continue };
            prop_assert_eq!(&host.node, &config().node);
            let service = state.common.cluster.services().find(|service| service.key == *key).unwrap();
            prop_assert_ne!(service.options.vip_host.as_deref(), Some("n1"));
            let announced = announced_vips(&plan, &state);
            let vips = service.requested_addresses().unwrap().into_iter().filter_map(|request| request.vip());
            for vip in vips.filter(|vip| !announced.contains(vip)) {
                prop_assert!(vips_without_ipv6(&plan, &state).contains(&vip));
                prop_assert!(has_warning(&plan, key, Reason::NotAnnounced));
            }
        }
    }

    #[test]
    fn applied_status_update_is_not_repeated(events in events()) {
        let mut state = state_after(events);
        let reported = |state: &PlannerState| -> BTreeSet<_> {
            let services = state.common.cluster.services();
            services.flat_map(|service| service.ingress.iter().map(|entry| entry.ip)).collect()
        };
        let reported_before = reported(&state);
        let mut before = write_statuses(&mut state);
        if has_overtaken_other_namespace(&state) || has_emptied_for_name(&state, &before) {
            before = write_statuses(&mut state);
        }
        let after = plan(&state, &config());
        // An address in the status needs no probe. A name that is not looked up yet stands for the addresses there,
        // and is looked up before others; one whose addresses are there is looked up rarely.
        prop_assert!(after.features.probes.keys().all(|vip| before.features.probes.contains_key(vip)));
        // Direct server return is for the addresses in the status.
        for (key, planned) in after.features.dsr.iter() {
            let service = state.common.cluster.service(key).unwrap();
            prop_assert!(planned.vips.iter().all(|vip| service.has_in_status(*vip)));
        }
        // So are the scans for old UDP flows.
        prop_assert!(after.features.udp_addresses.keys().all(|vip| reported(&state).contains(&vip.ip())));
        // To DHCP, an address of a node that is in the status of a leased Service is no other host's.
        let mut changed_hosts = after.features.dhcp.hosts.symmetric_difference(&before.features.dhcp.hosts);
        prop_assert!(changed_hosts.all(|ip| reported_before.contains(ip) || reported(&state).contains(ip)));
        let has_new_ingress =
            |key: &_| before.writes.status_updates.get(key).is_some_and(|update| update.ingress.is_some());
        let was_emptied = |key: &_| {
            before.writes.status_updates.get(key).is_some_and(|update| update.ingress == Some(Vec::new()))
        };
        let rewritten = state.common.cluster.services().filter(|service| has_new_ingress(&service.key));
        let rewritten: BTreeSet<Vip> = rewritten.flat_map(|service| state.vips_of(service)).collect();
        let [after, mut expected] = [after, before.clone()].map(|mut plan| {
            Arc::make_mut(&mut plan.writes.warnings).retain(|key, _| !was_emptied(key));
            Arc::make_mut(&mut plan.features.dsr).retain(|key, _| !has_new_ingress(key));
            Arc::make_mut(&mut plan.features.udp_addresses).retain(|vip, _| !rewritten.contains(vip));
            Arc::make_mut(&mut plan.features.dhcp).hosts.clear();
            // Egress learns from the name on a Service whether another node has its address.
            for address in Arc::make_mut(&mut plan.features.egress).addresses.values_mut() {
                Arc::make_mut(address).has_owner = true;
            }
            plan.features.dns_names.all.sort();
            plan.features.dns_names.frequent.clear();
            plan.features.probes.clear();
            plan
        });
        expected.writes.status_updates.clear();
        prop_assert_eq!(after, expected);
    }

    #[test]
    fn vip_is_in_one_group_on_one_interface(events in events()) {
        let plan = plan(&state_after(events), &config());
        let mut seen = BTreeSet::new();
        let mut by_id = plan.election.vip_groups.values().flat_map(|groups| groups.iter());
        prop_assert!(by_id.all(|(id, group)| *id == GroupId::from(&group.name)));
        for group in groups(&plan) {
            for vip in &group.vips {
                prop_assert!(seen.insert(*vip), "{} twice", vip);
            }
            let EligibleNodes::Only(nodes) = &group.nodes else { continue };
            prop_assert!(!nodes.is_empty());
        }
    }

    #[test]
    fn all_nodes_derive_the_same_groups(events in events()) {
        let state = state_after(events);
        let other_config = Config { node: NodeName("n2".to_owned()), ..config() };
        let (here, there) = (plan(&state, &config()), plan(&state, &other_config));
        prop_assert_eq!(here.election.vip_groups, there.election.vip_groups);
    }

    #[test]
    fn shutdown_keeps_only_what_a_handover_needs(events in events()) {
        let mut state = state_after(events);
        let before = plan(&state, &config());
        state.apply(Event::ShutdownRequested);
        let ElectionPlan { vip_groups, pool_gateways, health, candidate_for, is_only_node, .. } = before.election;
        let FeaturePlans { dns_names, dhcp, dsr, egress, networks, .. } = before.features;
        let ReportPlan { requested_interfaces, failed_checks, .. } = before.report;
        let expected = Plan {
            incomplete: before.incomplete,
            election: ElectionPlan { vip_groups, pool_gateways, health, candidate_for, is_only_node, ..Default::default() },
            kernel: KernelPlan { traffic_rules: before.kernel.traffic_rules, ..Default::default() },
            features: FeaturePlans { dns_names, dhcp, dsr, egress, networks, ..Default::default() },
            report: ReportPlan { requested_interfaces, failed_checks, ..Default::default() },
            ..Plan::default()
        };
        prop_assert_eq!(plan(&state, &config()), expected);
    }
}

#[test]
fn configured_interface_needs_no_default_route() {
    let named = InterfaceName("eth0".to_owned());
    let start = start()
        .into_iter()
        .filter(|event| !matches!(event, Event::Network(NetworkEvent::DefaultInterfaceChanged(_))))
        .collect();
    let state = state_after(start);
    let without = plan(&state, &config());
    assert_eq!(without.report.node_errors, BTreeSet::from([NodeError::NoDefaultRoute]));
    assert_eq!(without.election.vip_groups, BTreeMap::new());
    let config = Config { services_interface: Some(named.clone()), ..config() };
    let plan = plan(&state, &config);
    assert_eq!(plan.report.node_errors, BTreeSet::new());
    assert!(plan.election.vip_groups.keys().eq([&named]));
}
