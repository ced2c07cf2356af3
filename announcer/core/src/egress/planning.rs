//! Egress in the plan: which Services have it, who has which ports, and what is written on the Services.

use crate::egress::plan::{ControlPlaneAddresses, EgressAddress, EgressPlan, EgressService, Ports};
use crate::egress::record::{self, Record};
use crate::egress::report::NodeReport;
use crate::model::affected::{Affected, changed_keys};
use crate::model::config::Config;
use crate::model::eligible_service::{AnnotationChanges, Contribution, EligibleService};
use crate::model::port_blocks::{AnswerPlan, Block, Holders};
use crate::model::problems::{NotAnnouncedReason, ServiceWarning};
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use types::address::{Family, Vip};
use types::annotations::{ACTIVE_ENDPOINT, ACTIVE_ENDPOINT_IPV6, EGRESS_PORTS};
use types::egress::WRITTEN;
use types::kubernetes::{
    Endpoint, NodeName, Service, ServiceKey, ServicePort, ServiceType, TrafficPolicy,
};
use types::reason::Reason;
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
        let Some(service) = service.filter(|service| service.wants_egress()) else {
            self.records.remove(key);
            return;
        };
        if let Some(text) = written(service, EGRESS_PORTS) {
            self.records.insert(key.clone(), record::parse(text));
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
fn refusal(eligible: &EligibleService<'_>) -> Option<String> {
    let options = eligible.service.options.egress.as_ref()?;
    if let Some(error) = &options.error {
        return Some(error.clone());
    }
    let request = options.request.as_ref()?;
    let reason = if !eligible.placement.restricts_nodes {
        "it shares an address that another namespace had first; use one of its own"
    } else if !eligible.announcement().is_announced() {
        "its pool has \"announce: none\"; use an address of another pool"
    } else if !eligible.has_owner() {
        "it needs an owner; set vip_leaderelection=true, or turn hellos on"
    } else if request.is_ipv6_only && eligible.vips().all(|vip| vip.ip().is_ipv4()) {
        "it has kube-vip.io/egress-ipv6, and no IPv6 address"
    } else {
        return None;
    };
    Some(reason.to_owned())
}

/// Returns the addresses that the pods of a Service connect from.
fn source_vips(eligible: &EligibleService<'_>) -> Vec<Vip> {
    let Some(request) = eligible.service.egress_request() else { return Vec::new() };
    if eligible.group.is_none() || refusal(eligible).is_some() {
        return Vec::new();
    }
    let first = |family| eligible.vips().find(|vip| vip.family() == family);
    let mut vips = Vec::new();
    if !request.is_ipv6_only {
        vips.extend(first(Family::V4));
    }
    vips.extend(first(Family::V6));
    vips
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

/// Replaces what is `planned` for the `changed` Services.
pub(crate) fn replace_services(
    planned: &mut Arc<EgressPlan>,
    changed: &Changed<'_, '_>,
    own: &EgressState,
    state: &State,
    config: &Config,
) {
    let mut services = BTreeMap::new();
    let mut users = BTreeMap::<_, Vec<_>>::new();
    for eligible in changed.announced {
        let vips = source_vips(eligible);
        for vip in &vips {
            users.entry(*vip).or_default().push(eligible);
        }
        services.extend(plan_service(eligible.service, vips, state, config));
    }
    for (service, _) in changed.not_announced.iter().filter(|(_, reason)| lacks_address(reason)) {
        services.extend(plan_service(service, Vec::new(), state, config));
    }
    let mut addresses = BTreeMap::new();
    for (vip, mut users) in users {
        users.sort_by_key(|user| user.service.created);
        if let Some(address) = plan_address(vip, &users, changed, own, state, config) {
            addresses.insert(vip, Arc::new(address));
        }
    }
    let known_services = changed.keys.iter().filter_map(|key| planned.services.get_key_value(key));
    let known_addresses =
        changed.vips.iter().filter_map(|vip| planned.addresses.get_key_value(vip));
    // The plan is shared, so a change copies it.
    if known_services.ne(&services) || known_addresses.ne(&addresses) {
        let planned = Arc::make_mut(planned);
        for key in changed.keys {
            planned.services.remove(key);
        }
        for vip in changed.vips {
            planned.addresses.remove(vip);
        }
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
    let request = service.egress_request()?;
    // Without an address there is nothing to do, except to drop for strict egress.
    if vips.is_empty() && !request.is_strict {
        return None;
    }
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
    let oldest = users.first()?;
    let node = &config.node;
    let (interface, group) = oldest.group.clone()?;
    let owned = state.ownership.owned_group(&interface, group);
    // Pods must not connect from an address that another host may have.
    let is_owner = !oldest.unconfirmed_vips.contains(&vip)
        && owned.is_some_and(|owned| !oldest.announcement().layer2 || owned.vips.contains(&vip));
    let pods = pods_by_node(vip.family(), users, state);
    let mut answers = AnswerPlan {
        interface,
        created: oldest.service.created,
        is_owner,
        holders: Holders::new(),
        service_ports: Arc::new(service_ports(vip, changed)),
    };
    // An owner that has all pods forwards no return traffic, so it needs no blocks.
    if is_owner && pods.keys().all(|other| other == node) {
        return Some(EgressAddress {
            answers: Arc::new(answers),
            has_owner: true,
            pods,
            own_ports: Some(Ports::All),
            next_holders: Holders::new(),
            own_blocks_changed: false,
        });
    }
    let recorded = users.iter().find_map(|user| own.records.get(&user.service.key)?.get(&vip));
    // Only an owner ends the record. Where none can come, no return traffic needs rules.
    let recorded = recorded.filter(|_| users.iter().any(|user| may_get_owner(user, state)));
    answers.holders = recorded.cloned().unwrap_or_default();
    // A node gives up its blocks with its last pod.
    answers.holders.retain(|holder, _| pods.contains_key(holder));
    // If blocks are short, they go to nodes that can use them.
    let mut nodes: Vec<_> = pods.keys().collect();
    nodes.sort_by_key(|other| !state.cluster.is_heard(other));
    let next_holders = next_holders(&answers, &nodes, node, own.report.used.get(&vip));
    if let Some(only) = only_node_without_record(&answers, &nodes) {
        // It may have been the owner, with connections on any port.
        answers.holders = record::all_blocks(only, &answers.service_ports);
    }
    let own_blocks_changed = next_holders.contains_key(node)
        && recorded.and_then(|all| all.get(node)) != next_holders.get(node);
    let own_ports = own_range(&answers, node);
    Some(EgressAddress {
        answers: Arc::new(answers),
        has_owner: owned.is_some()
            || users.iter().any(|user| user.service.options.vip_host.is_some()),
        pods,
        own_ports,
        next_holders,
        own_blocks_changed,
    })
}

fn may_get_owner(eligible: &EligibleService<'_>, state: &State) -> bool {
    let Some(candidates) = &eligible.candidates else { return true };
    let usable = candidates.restrict(eligible.eligible_nodes.clone());
    state.cluster.awaits_node_labels()
        || !matches!(usable, EligibleNodes::Only(nodes) if nodes.is_empty())
}

/// Returns the nodes with pods of `users`, and the addresses that these have in `family`.
fn pods_by_node(
    family: Family,
    users: &[&EligibleService<'_>],
    state: &State,
) -> BTreeMap<NodeName, BTreeSet<IpAddr>> {
    let mut pods: BTreeMap<NodeName, BTreeSet<IpAddr>> = BTreeMap::new();
    for endpoint in users.iter().flat_map(|user| endpoints(user.service, state)) {
        let Some(name) = endpoint.node else { continue };
        // A node counts with either family: a pod is in a slice for each, and these change one after the other.
        let ips = pods.entry(NodeName(name.clone())).or_default();
        if Family::of(endpoint.ip) == family {
            ips.insert(endpoint.ip);
        }
    }
    pods
}

/// Returns the ports of `vip` whose packets are not return traffic of egress.
fn service_ports(vip: Vip, changed: &Changed<'_, '_>) -> BTreeSet<ServicePort> {
    let mut ports = (changed.client_ports)();
    for sharer in changed.announced.iter().chain(changed.without_endpoints) {
        if sharer.vips.contains(&vip) {
            ports.extend(&sharer.service.ports);
        }
    }
    ports
}

fn only_node_without_record<'a>(
    recorded: &AnswerPlan,
    nodes: &[&'a NodeName],
) -> Option<&'a NodeName> {
    match nodes {
        [only] if recorded.holders.is_empty() => Some(*only),
        _ => None,
    }
}

/// Returns the record that this `node` wants, for pods on `nodes`. It has connections in the `used` blocks.
fn next_holders(
    recorded: &AnswerPlan,
    nodes: &[&NodeName],
    node: &NodeName,
    used: Option<&BTreeSet<Block>>,
) -> Holders {
    let holders = recorded.holders.clone();
    let ports = &recorded.service_ports;
    if let Some(only) = only_node_without_record(recorded, nodes) {
        // Only that node knows where its connections are, so it writes the first record.
        if only == node && used.is_some_and(|used| !used.is_empty()) {
            return record::with_own_blocks(holders, node, used, ports);
        }
        return holders;
    }
    if recorded.is_owner {
        return record::assign(holders, nodes, node, used, ports);
    }
    // Only the owner adds nodes. Each of them keeps its own entry up to date.
    if holders.contains_key(node) {
        return record::with_own_blocks(holders, node, used, ports);
    }
    holders
}

/// Returns the ports for the new connections of this `node`, which shares the address with others.
fn own_range(answers: &AnswerPlan, node: &NodeName) -> Option<Ports> {
    let block = match answers.holders.get(node) {
        Some(blocks) => *blocks.first()?,
        // The owner need not wait for the record: nobody else gets a block before its own is recorded.
        None if answers.is_owner => record::free_block(&answers.holders, &answers.service_ports)?,
        None => return None,
    };
    record::usable_ports(block, &answers.service_ports).map(Ports::Range)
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
    let warning =
        |message| ServiceWarning::OfFeature { reason: Reason::EgressUnavailable, message };
    let mut warnings = Vec::new();
    if let Some(reason) = refusal(eligible) {
        warnings.push(warning(format!("no egress: {reason}")));
    }
    let without_node = endpoints(service, state).filter(|endpoint| endpoint.node.is_none());
    let list = short_list(without_node.map(|endpoint| endpoint.ip));
    if !list.is_empty() && service.wants_egress() {
        warnings.push(warning(format!("no egress for {list}: add nodeName to the EndpointSlice")));
    }
    let names_lease =
        service.options.lease_name.is_some() && service.traffic_policy == TrafficPolicy::Cluster;
    if names_lease && service.wants_egress() {
        let reason =
            "not possible with egress, which needs an owner of its own, remove one of the two";
        warnings.push(ServiceWarning::lease_name_ignored(reason));
    }
    let problems = own.report.problems.get(&service.key).into_iter().flatten();
    Contribution {
        annotations: owner_annotations(service, planned, state, config),
        request_warnings: warnings,
        local_warnings: problems.map(|problem| problem.warning()).collect(),
        ..Contribution::default()
    }
}

/// Returns the records that this node has to write although it is not the owner: its connections are in other blocks than they say.
pub(crate) fn holder_annotations<'a>(
    planned: &'a EgressPlan,
    state: &'a State,
) -> impl Iterator<Item = (&'a Service, AnnotationChanges)> {
    planned.services.keys().filter_map(move |key| holder_record(key, planned, state))
}

fn holder_record<'a>(
    key: &ServiceKey,
    planned: &EgressPlan,
    state: &'a State,
) -> Option<(&'a Service, AnnotationChanges)> {
    let mut addresses = planned.addresses_of(key);
    if !addresses.any(|(_, address)| address.own_blocks_changed && !address.answers.is_owner) {
        return None;
    }
    let service = state.cluster.service(key)?;
    let record = next_record(service, planned)?;
    if written(service, EGRESS_PORTS) == Some(&record) {
        return None;
    }
    Some((service, [(EGRESS_PORTS, Some(record))].into()))
}

fn next_record(service: &Service, planned: &EgressPlan) -> Option<String> {
    let addresses = planned.addresses_of(&service.key);
    let record: Record =
        addresses.map(|(vip, address)| (*vip, address.next_holders.clone())).collect();
    // An empty record is written, because a missing one says nothing.
    let is_needed =
        !record.values().all(Holders::is_empty) || written(service, EGRESS_PORTS).is_some();
    if is_needed { Some(record::format(&record)) } else { None }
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
    let mut wanted = vec![(EGRESS_PORTS, next_record(service, planned))];
    for (family, name) in [(Family::V4, ACTIVE_ENDPOINT), (Family::V6, ACTIVE_ENDPOINT_IPV6)] {
        if addresses.iter().any(|(vip, _)| vip.family() == family) {
            wanted.push((name, active_endpoint(service, family, name, state, config)));
        } else {
            wanted.push((name, None));
        }
    }
    wanted.into_iter().filter(|(name, value)| written(service, name) != value.as_ref()).collect()
}

/// Returns the address of a local pod for the annotation `name`.
fn active_endpoint(
    service: &Service,
    family: Family,
    name: &str,
    state: &State,
    config: &Config,
) -> Option<String> {
    let local = endpoints(service, state).filter(|endpoint| endpoint.node == Some(&config.node.0));
    let of_family = local.filter(|endpoint| Family::of(endpoint.ip) == family);
    // The pod that is named stays, which saves a write. Otherwise a ready one comes first.
    let named: Option<IpAddr> = written(service, name).and_then(|text| text.parse().ok());
    let first =
        of_family.min_by_key(|endpoint| (Some(endpoint.ip) != named, !endpoint.is_ready))?;
    Some(first.ip.to_string())
}

/// Returns the removal of the annotations of egress that say nothing true of `service` any more.
pub(crate) fn outdated_annotations(service: &Service, has_pods: bool) -> AnnotationChanges {
    let mut changes = AnnotationChanges::new();
    for name in WRITTEN {
        // The record outlasts the pods, because nodes take a missing one for unchanged.
        let is_record = name == EGRESS_PORTS && service.kind == ServiceType::LoadBalancer;
        let is_kept = service.wants_egress() && (has_pods || is_record);
        if !is_kept && written(service, name).is_some() {
            changes.insert(name, None);
        }
    }
    changes
}
