//! Port mappings in the plan and in `kube-vip status`.

use crate::model::interface::InterfaceName;
use crate::port_mapping::record::{MappingKey, MappingSpec, Outcomes, parse_record};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Range;
use types::address::Vip;
use types::kubernetes::Service;
use types::node_status::features::PortMappingStatus;

/// Source ports of requests from a VIP. They are fixed because the port filter has to let in the answers to a multicast search, which
/// conntrack does not recognise. They lie above the ephemeral ports of Linux and the node ports of Kubernetes.
pub const CLIENT_PORTS: Range<u16> = 61_350..61_358;

/// Port mappings of all Services. Includes those of other nodes, which tells a mapping that moves from one that ends.
pub type PlannedMappings = BTreeMap<MappingKey, PlannedMapping>;

/// A port mapping in the plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedMapping {
    /// What to ask of the router.
    pub spec: MappingSpec,
    /// Interface to the router; `None` if this node does not have the VIP, and so must not ask.
    pub interface: Option<InterfaceName>,
}

/// Returns the mappings of `service`: as the router has answered this node, else as the Service records them.
pub(crate) fn statuses(
    service: &Service,
    vips: &[Vip],
    outcomes: &Outcomes,
) -> Vec<PortMappingStatus> {
    let Some(options) = &service.options.port_mapping else { return Vec::new() };
    let recorded = parse_record(&options.record);
    let mut keys: BTreeSet<MappingKey> = recorded.keys().copied().collect();
    for &vip in vips {
        let ports = service.ports.iter().map(|&port| MappingKey { vip, port });
        keys.extend(ports.filter(|key| outcomes.contains_key(key)));
    }
    let status = |key: MappingKey| {
        let outcome = outcomes.get(&key);
        let grant = outcome.map_or_else(|| recorded.get(&key).copied(), |outcome| outcome.grant);
        let reported = outcome.and_then(|outcome| outcome.external_address).map(IpAddr::V4);
        let external_address = match key.vip.ip() {
            IpAddr::V4(_) => {
                reported.or_else(|| service.proxy_ingress.first().map(|ingress| ingress.ip))
            }
            ip @ IpAddr::V6(_) => Some(ip),
        };
        PortMappingStatus {
            internal: key.to_string(),
            external_address: grant.and(external_address),
            external_port: grant.map(|grant| grant.external_port),
            method: grant.map(|grant| grant.method.name().to_owned()),
            problem: outcome.and_then(|outcome| outcome.problem).map(|problem| problem.to_string()),
        }
    };
    keys.into_iter().map(status).collect()
}
