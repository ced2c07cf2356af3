//! Lost nodes in the plan: which nodes are pinged, and which endpoints are left to each port of a Service.

use crate::lost_nodes::detector::Targets;
use crate::lost_nodes::report::OffReason;
use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::state::State;
use crate::model::state::cluster::Cluster;
use ipnet::IpNet;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use types::kubernetes::{NodeName, Protocol, Service, ServiceKey, ServicePort, TrafficPolicy};
use types::lost_nodes::PortName;

/// Limit of Nodes. Each pings all others, and in a larger cluster they are not always watched.
const MAX_NODES: usize = 100;
/// Limit of the rules of one Service, so that it cannot delay those of the others.
const MAX_RULES_PER_SERVICE: usize = 8_192;

/// The Services with endpoints on lost nodes.
pub type AffectedServices = BTreeMap<ServiceKey, Arc<AffectedService>>;

/// The part of the plan; empty while no node is lost.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LostNodesPlan {
    /// All nodes plan the same ones, so that the rules are there wherever traffic enters.
    pub services: Arc<AffectedServices>,
    /// This node writes the Events for all.
    pub writes_events: bool,
}

/// A Service with endpoints on lost nodes, and on others.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AffectedService {
    /// The lost nodes on which Kubernetes still lists a ready endpoint.
    pub listed_nodes: BTreeSet<NodeName>,
    /// Its ports on each address.
    pub ports: PortRules,
}

/// Rules by VIP and port.
pub type PortRules = BTreeMap<(IpAddr, ServicePort), PortRule>;

/// Where new connections to one port of one VIP go.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PortRule {
    /// The ready endpoints on other nodes; at least one.
    pub live: BTreeSet<SocketAddr>,
    /// The endpoints on lost nodes, ready or not: kube-proxy may learn of a change later than this process.
    pub lost: BTreeSet<SocketAddr>,
    /// The clients that it applies to; `None`: all. The others are left to kube-proxy.
    pub source_ranges: Option<Vec<IpNet>>,
}

/// Returns the nodes to ping.
///
/// # Errors
/// Why none is pinged.
pub fn ping_targets(state: &State, config: &Config) -> Result<Targets, OffReason> {
    let cluster = &state.cluster;
    if !config.avoid_lost_nodes {
        return Err(OffReason::Setting);
    }
    if cluster.nodes().nth(MAX_NODES).is_some() {
        return Err(OffReason::ClusterSize);
    }
    if !cluster.services().any(applies_to) {
        return Err(OffReason::NoService);
    }
    let mut targets = Targets::new();
    for node in cluster.nodes().filter(|node| node.name != config.node) {
        if let Some(ip) = state.addresses_of(node).next() {
            targets.push((node.name.clone(), ip));
        }
    }
    if targets.is_empty() {
        return Err(OffReason::ClusterSize);
    }
    // Each node begins with the one after itself, so that none has to answer the ARP requests of all at once.
    let first = targets.partition_point(|(name, _)| *name < config.node);
    targets.rotate_left(first);
    Ok(targets)
}

fn applies_to(service: &Service) -> bool {
    let is_off = service.options.lost_nodes.as_ref().is_some_and(|options| options.is_off);
    // Only kube-proxy knows which pod a client with session affinity has.
    service.traffic_policy == TrafficPolicy::Cluster && !service.options.dsr.has_affinity && !is_off
}

/// Replaces what is `planned` for `services` by the plan for those of them that are `announced`.
pub(crate) fn replace_services(
    planned: &mut Arc<AffectedServices>,
    services: &BTreeSet<ServiceKey>,
    announced: &[EligibleService<'_>],
    cluster: &Cluster,
) {
    let mut new = AffectedServices::new();
    for eligible in announced {
        if let Some(affected) = plan_service(eligible, cluster) {
            new.insert(eligible.service.key.clone(), Arc::new(affected));
        }
    }
    if services.iter().filter_map(|key| planned.get_key_value(key)).ne(&new) {
        let planned = Arc::make_mut(planned);
        for key in services {
            planned.remove(key);
        }
        planned.extend(new);
    }
}

/// Returns the part of the plan. The owner of the default group writes the Events, so that there is one for each loss.
pub(crate) fn complete(
    services: &Arc<AffectedServices>,
    owns_default_group: bool,
) -> LostNodesPlan {
    LostNodesPlan {
        services: Arc::clone(services),
        writes_events: owns_default_group && !services.is_empty(),
    }
}

fn plan_service(eligible: &EligibleService<'_>, cluster: &Cluster) -> Option<AffectedService> {
    let service = eligible.service;
    if !applies_to(service)
        || !cluster.has_endpoint_on(&service.key, cluster.lost_nodes())
        || max_rule_count(eligible, cluster) > MAX_RULES_PER_SERVICE
    {
        return None;
    }
    let mut affected = AffectedService::default();
    // kube-proxy serves the addresses in the status that have the mode VIP.
    for ingress in &service.ingress {
        if !ingress.is_vip || !eligible.vips().any(|vip| vip.ip() == ingress.ip) {
            continue;
        }
        for (index, port) in service.ports.iter().enumerate() {
            if port.protocol != Protocol::Sctp {
                affected.add_port(service, ingress.ip, *port, port_name(service, index), cluster);
            }
        }
    }
    if affected.ports.is_empty() {
        return None;
    }
    Some(affected)
}

fn max_rule_count(eligible: &EligibleService<'_>, cluster: &Cluster) -> usize {
    let service = eligible.service;
    let slices = cluster.endpoint_slices(&service.key);
    let endpoints: usize = slices.map(|slice| slice.addresses.entries.len()).sum();
    let per_port = endpoints + source_ranges(service).unwrap_or_default().len();
    per_port.saturating_mul(service.ports.len()).saturating_mul(eligible.vips.len())
}

fn source_ranges(service: &Service) -> Option<&[IpNet]> {
    service.options.lost_nodes.as_ref()?.source_ranges.as_deref()
}

fn port_name(service: &Service, index: usize) -> PortName {
    let Some(options) = &service.options.lost_nodes else { return PortName::default() };
    options.port_names.get(index).copied().unwrap_or_default()
}

impl AffectedService {
    /// Adds the rule for a port of `vip`, if that has both lost and live endpoints.
    fn add_port(
        &mut self,
        service: &Service,
        vip: IpAddr,
        port: ServicePort,
        name: PortName,
        cluster: &Cluster,
    ) {
        let mut rule = PortRule::default();
        let mut listed_nodes = BTreeSet::new();
        for slice in cluster.endpoint_slices(&service.key) {
            // A named target port may have another number in each slice.
            let mut ports = slice.addresses.ports.iter();
            let found =
                ports.find(|known| known.name == name && known.target.protocol == port.protocol);
            let Some(found) = found else { continue };
            for endpoint in
                slice.endpoints().filter(|endpoint| endpoint.ip.is_ipv4() == vip.is_ipv4())
            {
                let address = SocketAddr::new(endpoint.ip, found.target.port);
                let lost_node =
                    cluster.lost_nodes().iter().find(|node| endpoint.node == Some(&node.0));
                if lost_node.is_some() {
                    rule.lost.insert(address);
                }
                if !endpoint.is_ready {
                    continue;
                }
                match lost_node {
                    Some(node) => listed_nodes.insert(node.clone()),
                    None => rule.live.insert(address),
                };
            }
        }
        if rule.lost.is_empty() || rule.live.is_empty() {
            return;
        }
        if let Some(ranges) = source_ranges(service) {
            let of_family = ranges.iter().filter(|range| range.addr().is_ipv4() == vip.is_ipv4());
            rule.source_ranges = Some(of_family.copied().collect());
        }
        self.listed_nodes.extend(listed_nodes);
        self.ports.insert((vip, port), rule);
    }
}
