//! Egress in the plan: which Services have it, who has which ports, and what is written on the Services.

use crate::egress::plan::{ControlPlaneAddresses, EgressAddress, EgressPlan, EgressService, Ports};
use crate::egress::record::{self, Record};
use crate::egress::report::{EVENT_REASON, NodeReport};
use crate::model::affected::{Affected, changed_keys};
use crate::model::config::Config;
use crate::model::eligible_service::{
    AnnotationChanges, Contribution, EligibleService, GroupIdentity,
};
use crate::model::port_blocks::{AnswerPlan, Holders};
use crate::model::problems::{NotAnnouncedReason, ServiceWarning};
use crate::model::state::State;
use crate::model::traffic_rules::{OpenPorts, TrafficRules};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Family, Vip};
use types::annotations::{ACTIVE_ENDPOINT, ACTIVE_ENDPOINT_IPV6, EGRESS_PORTS};
use types::egress::WRITTEN;
use types::kubernetes::{
    Endpoint, NodeName, Service, ServiceKey, ServicePort, ServiceType, TrafficPolicy,
};
use types::text::short_list;

/// What the planner keeps for egress.
#[derive(Debug, Clone, Default)]
pub(crate) struct EgressState {
    /// The last record of each Service. It outlasts the annotation, which `kubectl replace` removes.
    records: BTreeMap<ServiceKey, Record>,
    report: NodeReport,
}

impl EgressState {
    pub(crate) fn apply(&mut self, report: NodeReport) -> Affected {
        Affected::by_replacing(&mut self.report, report, |before, after| {
            Affected::services(changed_keys(&before.problems, &after.problems).cloned())
                .and(Affected::vips(changed_keys(&before.used, &after.used).copied()))
        })
    }

    /// Takes over a Service that was added or changed, or with `None` deleted.
    pub(crate) fn update_service(&mut self, key: &ServiceKey, service: Option<&Service>) {
        match service.filter(|service| service.wants_egress()) {
            Some(service) => {
                let text = written(service, EGRESS_PORTS);
                self.records.extend(text.map(|text| (key.clone(), record::parse(text))));
            }
            None => drop(self.records.remove(key)),
        }
    }
}

fn written<'a>(service: &'a Service, name: &str) -> Option<&'a String> {
    service.options.egress.as_ref()?.written.get(name)
}

fn endpoints<'a>(service: &Service, state: &'a State) -> impl Iterator<Item = Endpoint<'a>> {
    state.cluster.endpoint_slices(&service.key).flat_map(|slice| slice.endpoints())
}

/// Returns why the pods of a Service cannot use its addresses.
fn refusal(eligible: &EligibleService<'_>, state: &State, config: &Config) -> Option<String> {
    let options = eligible.service.options.egress.as_ref()?;
    let has_own_group = !matches!(eligible.placement.group.1, GroupIdentity::Lease(_));
    let reason = match &options.request {
        _ if options.error.is_some() => return options.error.clone(),
        None => return None,
        Some(_) if !eligible.placement.restricts_nodes => {
            "it shares an address that another namespace had first; use one of its own"
        }
        Some(_) if state.cluster.has_node_without_egress && !has_own_group => {
            "a node has kube-vip 0.2.0 or earlier, which would announce the address elsewhere; upgrade all nodes"
        }
        Some(_) if !eligible.has_owner(config) => {
            "it needs an owner; set vip_leaderelection=true, or turn hellos on"
        }
        Some(request) if request.is_ipv6_only && eligible.vips().all(|vip| vip.ip().is_ipv4()) => {
            "it has kube-vip.io/egress-ipv6, and no IPv6 address"
        }
        Some(_) => return None,
    };
    Some(reason.to_owned())
}

/// Returns the addresses that the pods of a Service connect from.
fn source_vips(eligible: &EligibleService<'_>, state: &State, config: &Config) -> Vec<Vip> {
    let usable = eligible.group.is_some() && refusal(eligible, state, config).is_none();
    let Some(request) = eligible.service.egress_request().filter(|_| usable) else {
        return Vec::new();
    };
    let first = |family| eligible.vips().find(|vip| vip.family() == family);
    let v4 = first(Family::V4).filter(|_| !request.is_ipv6_only);
    v4.into_iter().chain(first(Family::V6)).collect()
}

/// Services with common addresses, as they are planned now.
pub(crate) struct Changed<'a, 'b> {
    /// Their keys, also of deleted ones.
    pub(crate) keys: &'b BTreeSet<ServiceKey>,
    /// All addresses that they have or had.
    pub(crate) vips: &'b BTreeSet<Vip>,
    pub(crate) announced: &'b [EligibleService<'a>],
    pub(crate) without_endpoints: &'b [EligibleService<'a>],
    pub(crate) not_announced: &'b [(&'a Service, NotAnnouncedReason)],
    /// Ports on which this program itself gets answers, on any VIP.
    pub(crate) client_ports: &'b dyn Fn() -> BTreeSet<ServicePort>,
}

/// Replaces what is `planned` for the `changed` Services. Their addresses leave the port filter in `rules`, which would drop the answers.
pub(crate) fn replace_services(
    planned: &mut Arc<EgressPlan>,
    changed: &Changed<'_, '_>,
    rules: &mut TrafficRules,
    own: &EgressState,
    state: &State,
    config: &Config,
) {
    let (mut services, mut users) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
    for eligible in changed.announced {
        let vips = source_vips(eligible, state, config);
        vips.iter().for_each(|vip| users.entry(*vip).or_default().push(eligible));
        services.extend(plan_service(eligible.service, vips, state, config));
    }
    for (service, _) in changed.not_announced.iter().filter(|(_, reason)| lacks_address(reason)) {
        services.extend(plan_service(service, Vec::new(), state, config));
    }
    let mut addresses = BTreeMap::new();
    for (vip, mut users) in users {
        users.sort_by_key(|user| user.service.created);
        let Some(mut address) = plan_address(vip, &users, changed, own, state, config) else {
            continue;
        };
        let filtered = rules.open_ports.get_mut(&vip);
        if let Some(OpenPorts::Only(ports)) =
            filtered.map(|ports| std::mem::replace(ports, OpenPorts::All))
        {
            address.open_ports = Some(Arc::new(&*ports | &address.answers.service_ports));
        }
        addresses.insert(vip, Arc::new(address));
    }
    let known_services = changed.keys.iter().filter_map(|key| planned.services.get_key_value(key));
    let known_addresses =
        changed.vips.iter().filter_map(|vip| planned.addresses.get_key_value(vip));
    if known_services.ne(&services) || known_addresses.ne(&addresses) {
        let planned = Arc::make_mut(planned);
        changed.keys.iter().for_each(|key| drop(planned.services.remove(key)));
        changed.vips.iter().for_each(|vip| drop(planned.addresses.remove(vip)));
        planned.services.extend(services);
        planned.addresses.extend(addresses);
    }
}

/// Returns whether a Service is for this program and may use egress, so that it stays strict without an address.
const fn lacks_address(reason: &NotAnnouncedReason) -> bool {
    use NotAnnouncedReason::{Deleting, ForeignClass, Ignored, NotAllowed, PoolsUnreadable};
    !matches!(reason, Ignored | ForeignClass | Deleting | NotAllowed(_) | PoolsUnreadable(_))
}

fn plan_service(
    service: &Service,
    vips: Vec<Vip>,
    state: &State,
    config: &Config,
) -> Option<(ServiceKey, Arc<EgressService>)> {
    let request =
        service.egress_request().filter(|request| request.is_strict || !vips.is_empty())?;
    let local = endpoints(service, state).filter(|endpoint| endpoint.node == Some(&config.node.0));
    let planned = EgressService {
        created: service.created,
        request: request.clone(),
        flushes: service.options.flush_conntrack,
        vips,
        local: local.map(|endpoint| endpoint.ip).collect(),
    };
    Some((service.key.clone(), Arc::new(planned)))
}

/// Plans `vip`, which the pods of `users` connect from; the oldest comes first.
fn plan_address(
    vip: Vip,
    users: &[&EligibleService<'_>],
    changed: &Changed<'_, '_>,
    own: &EgressState,
    state: &State,
    config: &Config,
) -> Option<EgressAddress> {
    let (oldest, node) = (users.first()?, &config.node);
    let (interface, group) = oldest.group.clone()?;
    let owned = state.ownership.owned_group(&interface, group);
    let is_owner = owned.is_some_and(|owned| !config.arp || owned.vips.contains(&vip));
    let mut pods: BTreeMap<NodeName, BTreeSet<IpAddr>> = BTreeMap::new();
    for endpoint in users.iter().flat_map(|user| endpoints(user.service, state)) {
        // A pod is in a slice for each family, and these change one after the other.
        let Some(name) = endpoint.node else { continue };
        let of_family = Some(endpoint.ip).filter(|ip| Family::of(*ip) == vip.family());
        pods.entry(NodeName(name.clone())).or_default().extend(of_family);
    }
    let sharers = changed.announced.iter().chain(changed.without_endpoints);
    let sharers = sharers.filter(|sharer| sharer.vips.contains(&vip));
    let mut service_ports = (changed.client_ports)();
    service_ports.extend(sharers.flat_map(|sharer| &sharer.service.ports));
    let is_alone = is_owner && pods.keys().all(|other| other == node);
    let recorded = users.iter().find_map(|user| own.records.get(&user.service.key)?.get(&vip));
    let mut holders = recorded.filter(|_| !is_alone).cloned().unwrap_or_default();
    holders.retain(|holder, _| pods.contains_key(holder));
    let mut nodes: Vec<_> = pods.keys().collect();
    nodes.sort_by_key(|other| !state.cluster.is_heard(other));
    let used = own.report.used.get(&vip);
    let next_holders = match nodes.as_slice() {
        _ if is_alone => Holders::new(),
        // It may have connections on any port, and records them itself.
        [only] if holders.is_empty() => {
            holders = record::all_blocks(only, &service_ports);
            let used = used.filter(|used| *only == node && !used.is_empty());
            record::with_own_blocks(Holders::new(), node, used, &service_ports)
        }
        _ if is_owner => record::assign(holders.clone(), &nodes, node, used, &service_ports),
        _ => {
            let used = used.filter(|_| holders.contains_key(node));
            record::with_own_blocks(holders.clone(), node, used, &service_ports)
        }
    };
    let has_news = recorded.and_then(|all| all.get(node)) != next_holders.get(node)
        && next_holders.contains_key(node);
    let own_block = holders.get(node).and_then(|blocks| blocks.first().copied()).or_else(|| {
        // Nobody else gets a block before this one is recorded.
        record::free_block(&holders, &service_ports).filter(|_| is_owner)
    });
    let own_ports = match is_alone {
        true => Some(Ports::All),
        false => own_block
            .and_then(|block| record::usable_ports(block, &service_ports))
            .map(Ports::Range),
    };
    let (created, service_ports) = (oldest.service.created, Arc::new(service_ports));
    let answers = Arc::new(AnswerPlan { interface, created, is_owner, holders, service_ports });
    Some(EgressAddress { answers, pods, own_ports, next_holders, has_news, open_ports: None })
}

/// Returns `planned` with what does not follow from Services.
pub(crate) fn complete(planned: &Arc<EgressPlan>, state: &State) -> Arc<EgressPlan> {
    if planned.services.is_empty() {
        return Arc::clone(planned);
    }
    let addresses = &state.cluster.addresses;
    let own = state.control_plane.iter().flatten().map(|vip| vip.ip());
    let cluster = ControlPlaneAddresses {
        vips: own.chain(addresses.control_plane().iter().copied()).collect(),
        api_servers: addresses.of_api_servers().collect(),
    };
    Arc::new(EgressPlan { cluster, ..EgressPlan::clone(planned) })
}

/// Returns the annotations that the owner of a Service has to change, and the warnings.
pub(crate) fn contribution(
    eligible: &EligibleService<'_>,
    planned: &EgressPlan,
    own: &EgressState,
    state: &State,
    config: &Config,
) -> Contribution {
    let service = eligible.service;
    if service.options.egress.is_none() {
        return Contribution::default();
    }
    let nowhere = endpoints(service, state).filter(|endpoint| endpoint.node.is_none());
    let nowhere = Some(short_list(nowhere.map(|endpoint| endpoint.ip)));
    let nowhere = nowhere.filter(|list| !list.is_empty() && service.wants_egress());
    let messages = [
        refusal(eligible, state, config).map(|reason| format!("no egress: {reason}")),
        nowhere.map(|list| format!("no egress for {list}: add nodeName to the EndpointSlice")),
    ];
    let warning = |message| ServiceWarning::OfFeature { reason: EVENT_REASON, message };
    let names_lease =
        service.options.lease_name.is_some() && service.traffic_policy == TrafficPolicy::Cluster;
    let ignored = (names_lease && state.cluster.places_for_egress(service)).then(|| {
        ServiceWarning::LeaseNameIgnored(
            "not possible with egress, which needs an owner of its own, remove one of the two"
                .to_owned(),
        )
    });
    let problems = own.report.problems.get(&service.key).into_iter().flatten();
    Contribution {
        annotations: owner_annotations(service, planned, state, config),
        request_warnings: messages.into_iter().flatten().map(warning).chain(ignored).collect(),
        local_warnings: problems.map(|problem| problem.warning()).collect(),
        ..Contribution::default()
    }
}

/// Returns the records that this node has to write although it is not the owner: its connections are in other blocks than they say.
pub(crate) fn holder_contributions<'a>(
    planned: &'a EgressPlan,
    state: &'a State,
) -> impl Iterator<Item = (&'a Service, Contribution)> {
    let has_news = |key: &&ServiceKey| {
        planned.addresses_of(key).any(|(_, address)| address.has_news && !address.answers.is_owner)
    };
    let services =
        planned.services.keys().filter(has_news).filter_map(|key| state.cluster.service(key));
    services.filter_map(|service| {
        let record = next_record(service, planned)
            .filter(|text| written(service, EGRESS_PORTS) != Some(text))?;
        let annotations = [(EGRESS_PORTS, Some(record))].into();
        Some((service, Contribution { annotations, ..Contribution::default() }))
    })
}

fn next_record(service: &Service, planned: &EgressPlan) -> Option<String> {
    let addresses = planned.addresses_of(&service.key);
    let record: Record =
        addresses.map(|(vip, address)| (*vip, address.next_holders.clone())).collect();
    // An empty record is written, because a missing one says nothing.
    let is_needed =
        !record.values().all(Holders::is_empty) || written(service, EGRESS_PORTS).is_some();
    is_needed.then(|| record::format(&record))
}

fn owner_annotations(
    service: &Service,
    planned: &EgressPlan,
    state: &State,
    config: &Config,
) -> AnnotationChanges {
    let addresses: Vec<_> = planned.addresses_of(&service.key).collect();
    if !addresses.iter().any(|(_, address)| address.answers.is_owner) {
        return AnnotationChanges::new();
    }
    let active = |family: Family, name| {
        let has_family = addresses.iter().any(|(vip, _)| vip.family() == family);
        let local = endpoints(service, state).filter(|endpoint| {
            has_family && endpoint.node == Some(&config.node.0) && Family::of(endpoint.ip) == family
        });
        let named = written(service, name).and_then(|text| text.parse().ok());
        let first = local.min_by_key(|endpoint| (Some(endpoint.ip) != named, !endpoint.is_ready));
        (name, first.map(|endpoint| endpoint.ip.to_string()))
    };
    let wanted = [
        (EGRESS_PORTS, next_record(service, planned)),
        active(Family::V4, ACTIVE_ENDPOINT),
        active(Family::V6, ACTIVE_ENDPOINT_IPV6),
    ];
    wanted.into_iter().filter(|(name, value)| written(service, name) != value.as_ref()).collect()
}

/// Returns the removal of the annotations of egress that say nothing true of `service` any more.
pub(crate) fn outdated_annotations(service: &Service, has_pods: bool) -> AnnotationChanges {
    let is_outdated = |name: &&str| {
        let is_kept =
            has_pods || *name == EGRESS_PORTS && service.kind == ServiceType::LoadBalancer;
        written(service, name).is_some() && !(service.wants_egress() && is_kept)
    };
    WRITTEN.into_iter().filter(is_outdated).map(|name| (name, None)).collect()
}
