//! Sorts Services by whether they are announced. Nodes with the same state get the same result. Services without a common
//! address do not influence each other.

use crate::config::{Config, OwnershipMode};
use crate::dns::LookupError;
use crate::interface::InterfaceName;
use crate::planner::cloud;
use crate::planner::groups::requested_lease;
use crate::planner::routes::owned_group;
use crate::planner::{StatusUpdate, VipHost, WarningEvent, port_mappings};
use crate::problems::{NotAnnouncedReason, ServiceWarning};
use crate::state::ClusterState;
use crate::vip_groups::{EligibleNodes, OwnedGroup};
use std::collections::{BTreeMap, HashMap};
use types::address::{AddressRequest, Vip};
use types::hello_message::GroupId;
use types::kubernetes::{
    Ingress, NodeHealth, NodeName, Service, ServiceKey, ServicePort, TrafficPolicy,
};

/// Services sorted by whether they are announced.
pub(super) struct ClassifiedServices<'a> {
    /// Services that some node announces, sorted by key; each has at least one VIP.
    pub(super) announced: Vec<EligibleService<'a>>,
    /// Services that no node announces.
    pub(super) not_announced: Vec<(&'a Service, NotAnnouncedReason)>,
    /// Problems to report, no matter which node announces the Service.
    warnings: BTreeMap<ServiceKey, WarningEvent>,
    /// Status updates that remove outdated addresses of Services that no node announces.
    status_cleanups: BTreeMap<ServiceKey, StatusUpdate>,
    /// Name of this node, if the cluster has no Node of that name.
    unknown_node: Option<NodeName>,
    /// BGP is enabled, so annotations about routes matter.
    bgp_enabled: bool,
    state: &'a ClusterState,
}

/// Sorts `services`, which are in the order of their keys. Others must not have an address in common with them.
pub(super) fn classified<'a>(
    services: impl Iterator<Item = &'a Service>,
    state: &'a ClusterState,
    config: &Config,
) -> ClassifiedServices<'a> {
    let mut eligible_services = Vec::new();
    let mut classified = ClassifiedServices {
        announced: Vec::new(),
        not_announced: Vec::new(),
        warnings: BTreeMap::new(),
        status_cleanups: BTreeMap::new(),
        unknown_node: state.is_unknown_node(&config.node).then(|| config.node.clone()),
        bgp_enabled: config.bgp.is_some(),
        state,
    };
    for service in services {
        match check_eligibility(service, state, config) {
            Ok(it) => eligible_services.push(it),
            Err(reason) => classified.reject(service, reason),
        }
    }
    let control_plane_vips = state.control_plane_addresses();
    eligible_services.retain(|it| {
        match it.vips().find(|vip| control_plane_vips.is_some_and(|it| it.contains(vip))) {
            Some(vip) => {
                let detail = format!("{vip} is the control-plane address, use another address");
                classified.reject(it.service, NotAnnouncedReason::AddressTaken(detail));
                false
            }
            None => true,
        }
    });
    let mut conflicts = address_conflicts(&eligible_services);
    for it in eligible_services {
        match conflicts.remove(&it.service.key) {
            Some(detail) => classified.reject(it.service, NotAnnouncedReason::AddressTaken(detail)),
            None => classified.announce(it),
        }
    }
    classified
}

impl<'a> ClassifiedServices<'a> {
    fn announce(&mut self, eligible: EligibleService<'a>) {
        let unsupported = &eligible.service.options.unsupported;
        if !unsupported.is_empty() {
            self.warn(eligible.service, ServiceWarning::FeatureUnsupported(unsupported.clone()));
        }
        let route = eligible.service.options.bgp_attributes.as_ref().filter(|_| self.bgp_enabled);
        if let Some(error) = route.and_then(|requested| requested.errors.first()) {
            self.warn(eligible.service, ServiceWarning::RouteIgnored(error.clone()));
        }
        let unresolved = self.state.unresolved_name(eligible.service);
        if let Some(name) = unresolved.filter(|name| name.error.is_some()) {
            self.warn(eligible.service, ServiceWarning::NameNotResolved(name.to_string()));
        } else if let Some(refusal) = self.state.dhcp().refusal(&eligible.service.key) {
            self.warn(eligible.service, ServiceWarning::Dhcp(refusal));
        } else if let Err(detail) = requested_lease(eligible.service) {
            self.warn(eligible.service, ServiceWarning::LeaseNameIgnored(detail));
        }
        if let (Some(name), EligibleNodes::Only(_)) =
            (self.unknown_node.clone(), &eligible.eligible_nodes)
        {
            self.warn(eligible.service, ServiceWarning::NodeUnknown(name));
        }
        if eligible.vips().next().is_some() {
            self.announced.push(eligible);
        } else {
            self.clean_up_status(eligible.service, &eligible.requests);
            let (dhcp, key) = (self.state.dhcp(), &eligible.service.key);
            self.reject(
                eligible.service,
                NotAnnouncedReason::AwaitsDhcp(dhcp.refusal(key).or_else(|| dhcp.problem(key))),
            );
        }
    }

    /// Records why no node announces `service`, and what has to be done about it.
    fn reject(&mut self, service: &'a Service, reason: NotAnnouncedReason) {
        match &reason {
            NotAnnouncedReason::AddressInvalid(error) => {
                self.warn(service, ServiceWarning::AddressInvalid(error.to_string()));
            }
            NotAnnouncedReason::NameNotResolved(name) => match &name.error {
                Some(LookupError::InvalidVip(_)) => {
                    self.warn(service, ServiceWarning::AddressInvalid(name.to_string()));
                }
                Some(_) => self.warn(service, ServiceWarning::NameNotResolved(name.to_string())),
                None => {}
            },
            NotAnnouncedReason::AddressTaken(detail) => {
                self.warn(service, ServiceWarning::AddressTaken(detail.clone()));
            }
            NotAnnouncedReason::ModeUnsupported(mode) => {
                self.warn(service, ServiceWarning::ModeUnsupported(*mode));
            }
            NotAnnouncedReason::NoEndpoints => {
                if let Some(refusal) = self.state.dhcp().refusal(&service.key) {
                    self.warn(service, ServiceWarning::Dhcp(refusal));
                }
                self.clean_up_status(
                    service,
                    &self.state.addresses_of(service).unwrap_or_default(),
                );
            }
            NotAnnouncedReason::Ignored
            | NotAnnouncedReason::ForeignClass
            | NotAnnouncedReason::Deleting
            | NotAnnouncedReason::NoAddress
            | NotAnnouncedReason::AwaitsDhcp(_) => {}
        }
        self.not_announced.push((service, reason));
    }

    /// Removes addresses from the status that the Service no longer requests, because no node announces them.
    fn clean_up_status(&mut self, service: &Service, requests: &[AddressRequest]) {
        let is_requested =
            |ip| requests.iter().any(|request| request.vip().is_some_and(|vip| vip.ip() == ip));
        let ingress: Vec<_> =
            service.ingress.iter().filter(|it| is_requested(it.ip)).cloned().collect();
        if ingress.len() < service.ingress.len() {
            let update =
                StatusUpdate { ingress: Some(ingress), ..StatusUpdate::unchanged(service) };
            self.status_cleanups.insert(service.key.clone(), update);
        }
    }

    fn warn(&mut self, service: &Service, warning: ServiceWarning) {
        let warning = WarningEvent { uid: service.uid.clone(), warning };
        self.warnings.insert(service.key.clone(), warning);
    }
}

// Decides whether a Service is announced and which nodes may do so. Nodes with the same state get the same result.

/// Checks that `service` is for this program to announce.
///
/// # Errors
/// The first [`NotAnnouncedReason`] that has nothing to do with its addresses and endpoints.
pub(super) fn check_scope(service: &Service, config: &Config) -> Result<(), NotAnnouncedReason> {
    if service.ignored || service.options.is_cloud_control_plane {
        return Err(NotAnnouncedReason::Ignored);
    }
    if !config.class.accepts(service.load_balancer_class.as_deref()) {
        return Err(NotAnnouncedReason::ForeignClass);
    }
    if service.deleting {
        return Err(NotAnnouncedReason::Deleting);
    }
    if let Some(mode) = config.unsupported_mode {
        return Err(NotAnnouncedReason::ModeUnsupported(mode));
    }
    Ok(())
}

/// Returns the addresses of `service` and the nodes that may announce it.
///
/// # Errors
/// The first [`NotAnnouncedReason`] against announcing it.
fn check_eligibility<'a>(
    service: &'a Service,
    state: &'a ClusterState,
    config: &Config,
) -> Result<EligibleService<'a>, NotAnnouncedReason> {
    check_scope(service, config)?;
    let requests = state.addresses_of(service).map_err(NotAnnouncedReason::AddressInvalid)?;
    if requests.is_empty() {
        let unresolved = state.unresolved_name(service);
        return Err(
            unresolved.map_or(NotAnnouncedReason::NoAddress, NotAnnouncedReason::NameNotResolved)
        );
    }
    let eligible_nodes = eligible_nodes(service, state)?;
    let dns_name = state.dns_names_of(&service.key).iter().min();
    Ok(EligibleService { service, requests, dns_name, eligible_nodes, group: None })
}

/// Returns the nodes that may announce `service`, by the rules of kube-vip: externalTrafficPolicy Cluster needs an
/// endpoint, ready or not; Local needs a serving endpoint on the node.
pub(super) fn eligible_nodes(
    service: &Service,
    state: &ClusterState,
) -> Result<EligibleNodes, NotAnnouncedReason> {
    if state.endpoints_forbidden() {
        return Ok(EligibleNodes::All);
    }
    match service.traffic_policy {
        TrafficPolicy::Cluster => {
            let has_endpoint =
                state.endpoint_slices(&service.key).any(|slice| slice.endpoint_count > 0);
            let is_eligible = has_endpoint || service.options.without_endpoints;
            is_eligible.then_some(EligibleNodes::All).ok_or(NotAnnouncedReason::NoEndpoints)
        }
        TrafficPolicy::Local => {
            let serving_nodes = serving_nodes(service, state);
            if serving_nodes.is_empty() {
                Err(NotAnnouncedReason::NoEndpoints)
            } else {
                Ok(EligibleNodes::Only(serving_nodes))
            }
        }
    }
}

/// Returns the nodes with a serving endpoint in any slice. Nodes whose endpoints are all terminating are excluded from
/// load balancing if there are others.
fn serving_nodes(service: &Service, state: &ClusterState) -> BTreeMap<NodeName, NodeHealth> {
    let mut serving_nodes = BTreeMap::new();
    for slice in state.endpoint_slices(&service.key) {
        for node in &slice.serving_nodes {
            serving_nodes.entry(NodeName(node.clone())).or_insert(NodeHealth::EXCLUDED);
        }
    }
    for slice in state.endpoint_slices(&service.key) {
        for node in &slice.ready_nodes {
            serving_nodes
                .entry(NodeName(node.clone()))
                .and_modify(|health| *health = NodeHealth::HEALTHY);
        }
    }
    serving_nodes
}

// Services with the same address, protocol and port: only one can be announced, and it stays the same one.

/// Service that may be announced.
pub(super) struct EligibleService<'a> {
    /// The Service.
    pub(super) service: &'a Service,
    /// Requested addresses.
    requests: Vec<AddressRequest>,
    /// The first of its DNS names in alphabetical order.
    pub(super) dns_name: Option<&'a String>,
    /// Nodes that may announce it.
    pub(super) eligible_nodes: EligibleNodes,
    /// Its VIP group, if there is an election and an interface for it.
    pub(super) group: Option<(InterfaceName, GroupId)>,
}

impl EligibleService<'_> {
    /// Returns the requested addresses that are known, which excludes those that are not leased yet.
    pub(super) fn vips(&self) -> impl Iterator<Item = Vip> {
        self.requests.iter().filter_map(|request| request.vip())
    }

    /// Returns `true` if the status of the Service has all its VIPs.
    fn is_status_complete(&self) -> bool {
        self.vips().all(|vip| self.service.ingress.iter().any(|entry| entry.ip == vip.ip()))
    }

    fn sockets(&self) -> impl Iterator<Item = (Vip, ServicePort)> {
        self.vips().flat_map(|vip| self.service.ports.iter().map(move |port| (vip, *port)))
    }
}

/// Returns the Services that lose their address to another one, with details. Services with a complete status win, then
/// those with the lowest key.
fn address_conflicts<'a>(
    eligible_services: &[EligibleService<'a>],
) -> HashMap<&'a ServiceKey, String> {
    let mut used: HashMap<(Vip, ServicePort), &ServiceKey> = HashMap::new();
    let mut address_conflicts = HashMap::new();
    let (complete, incomplete): (Vec<&EligibleService<'_>>, Vec<_>) =
        eligible_services.iter().partition(|eligible| eligible.is_status_complete());
    for eligible in complete.into_iter().chain(incomplete) {
        let key = &eligible.service.key;
        match eligible.sockets().find_map(|socket| Some((socket, *used.get(&socket)?))) {
            Some(((vip, port), other)) => {
                let detail = format!(
                    "{vip}, {} port {} is already used by Service {other}, use another address or port",
                    port.protocol, port.port
                );
                address_conflicts.insert(key, detail);
            }
            None => used.extend(eligible.sockets().map(|socket| (socket, key))),
        }
    }
    address_conflicts
}

// Status updates and warnings of Services. The announcing node writes the status of a Service; the owner of the
// default group does the rest.

/// Returns the status updates and the warnings. `owns_default_group` tells whether this node reports for Services that
/// no node announces.
pub(super) fn status_updates(
    classified: ClassifiedServices<'_>,
    owns_default_group: bool,
    state: &ClusterState,
    config: &Config,
) -> (BTreeMap<ServiceKey, StatusUpdate>, BTreeMap<ServiceKey, WarningEvent>) {
    let ClassifiedServices { announced, mut warnings, mut status_cleanups, .. } = classified;
    if !owns_default_group {
        warnings.clear();
    }
    port_mappings::add_warnings(&mut warnings, &announced, owns_default_group, state, config);
    cloud::add_warnings(&mut warnings, &announced, state);
    if !owns_default_group || !config.update_status {
        status_cleanups.clear();
    }
    let mut updates = status_cleanups;
    // Services announced by every node have no owner either.
    if config.update_status
        && (owns_default_group || config.ownership_mode != OwnershipMode::AllNodes)
    {
        for eligible in &announced {
            if let Some(update) = status_update(eligible, state, config) {
                updates.insert(eligible.service.key.clone(), update);
            }
        }
    }
    (updates, warnings)
}

/// Returns the status update of a Service as soon as all its VIPs are announced: from its owner, or without election
/// from any node that may write it. The announcing node is written once per epoch: two owners on two segments would
/// otherwise overwrite each other forever.
fn status_update(
    eligible: &EligibleService<'_>,
    state: &ClusterState,
    config: &Config,
) -> Option<StatusUpdate> {
    let service = eligible.service;
    if cloud::is_awaited(eligible, state, config) {
        return None;
    }
    let vip_host = match config.ownership_mode {
        OwnershipMode::AllNodes => None,
        OwnershipMode::Single | OwnershipMode::PerService => {
            let OwnedGroup { epoch, .. } = owned_group(eligible, state, config)?;
            let is_recorded = service.options.vip_host.as_deref() == Some(config.node.0.as_str());
            let is_needed = !is_recorded && state.written_host_epoch(&service.key) != Some(*epoch);
            is_needed.then(|| VipHost { node: config.node.clone(), epoch: *epoch })
        }
    };
    // Replace the ingress as a whole, so that an edited address never leaves it empty.
    let mut ingress = ingress(eligible.vips(), &service.ports);
    let (public, port_mappings) = port_mappings::status(eligible, state, config);
    ingress.extend(public);
    let ingress =
        ingress.iter().ne(service.ingress.iter().chain(&service.proxy_ingress)).then_some(ingress);
    let version = service.version.clone();
    (ingress.is_some() || vip_host.is_some() || port_mappings.is_some()).then_some(StatusUpdate {
        version,
        ingress,
        vip_host,
        port_mappings,
        dhcp: BTreeMap::new(),
    })
}

/// Returns `status.loadBalancer.ingress` for `vips`.
fn ingress(vips: impl Iterator<Item = Vip>, ports: &[ServicePort]) -> Vec<Ingress> {
    vips.map(|vip| Ingress { ip: vip.ip(), is_vip: true, ports: ports.to_vec() }).collect()
}
