//! The status of a Service in a pool with `addresses: nodes`: which nodes it lists.

use crate::decide::node_pools::kept_condition;
use crate::state::IpamState;
use crate::state::free_addresses::Reserver;
use crate::state::node_state::NodeInfo;
use std::collections::BTreeSet;
use types::address::{Family, Vip};
use types::kubernetes::{FamilyPolicy, Ingress, Service, ServiceType, TrafficPolicy};
use types::limits::MAX_LISTED_NODES;
use types::pools::{NAMED_POOL_PREFIX, NodePool};
use types::ready::Ready;
use types::reason::Reason;
use types::status_conditions::NodePoolRecord;

/// The status that a Service should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NodeStatus {
    /// `None`: it leaves its pool, and its addresses are removed.
    pub(crate) record: Option<NodePoolRecord>,
    /// Its condition while it stays.
    pub(crate) ready: Option<Ready>,
}

/// A node of a pool, with its addresses for one Service.
struct Candidate<'a> {
    name: &'a str,
    is_ready: bool,
    vips: Vec<Vip>,
    /// The status has it now.
    is_listed: bool,
}

/// Returns the status that `service` should have; `None` if it has nothing to do with such a pool.
pub(crate) fn node_status(ipam: &IpamState, service: &Service) -> Option<NodeStatus> {
    let present = service.node_pool();
    let unchanged = || NodeStatus { record: present.cloned(), ready: service.ready().cloned() };
    let Some(name) = ipam.node_ports.members.get(&service.key) else {
        // A load balancer of another class may have another provider.
        present.filter(|_| {
            service.load_balancer_class == ipam.class || service.kind == ServiceType::Other
        })?;
        let is_decided = ipam.is_planning() && !ipam.to_reconcile.contains(&service.key);
        return Some(if is_decided { status_without_nodes(ipam, service) } else { unchanged() });
    };
    let pool = ipam.pools.as_ref().and_then(|pools| pools.named(name)?.as_ref().ok());
    let Some(nodes) = pool.and_then(|pool| pool.node_pool.as_ref()) else {
        return Some(unchanged());
    };
    let (vips, ready) = match addresses_to_list(ipam, service, name, nodes) {
        Err(Obstacle::NoPods(vips, ready)) => (vips, Some(ready)),
        Ok(vips) => (vips, Some(Ready::OnNodes)),
        Err(Obstacle::NotKnownYet) => return Some(unchanged()),
        Err(Obstacle::Problem(ready)) => (present_vips(service).collect(), Some(ready)),
    };
    let entry = |vip: Vip| Ingress { ip: vip.ip(), is_vip: true, ports: service.ports.clone() };
    let ingress = vips.into_iter().map(entry).collect();
    let record = NodePoolRecord { pool: name.clone(), ports: service.ports.clone(), ingress };
    Some(NodeStatus { record: Some(record), ready })
}

/// A refused Service keeps its pool and the ports that it had. Otherwise one wrong port would move
/// it to another pool for good.
fn status_without_nodes(ipam: &IpamState, service: &Service) -> NodeStatus {
    let (Some(kept), Some(refusal)) =
        (kept_condition(ipam, service), ipam.plan.refusals.get(&service.key))
    else {
        return NodeStatus { record: None, ready: None };
    };
    let ports = kept.ports.iter().copied().filter(|port| service.ports.contains(port)).collect();
    NodeStatus {
        record: Some(NodePoolRecord { pool: kept.pool.clone(), ports, ingress: Vec::new() }),
        ready: Some(Ready::from_provider(refusal.reason, &refusal.message)),
    }
}

/// Returns the addresses for the status.
fn addresses_to_list(
    ipam: &IpamState,
    service: &Service,
    name: &str,
    pool: &NodePool,
) -> Result<Vec<Vip>, Obstacle> {
    let view = &ipam.node_view;
    if !view.is_synced {
        return Err(Obstacle::NotKnownYet);
    }
    let mut candidates = candidate_nodes(ipam, service, pool);
    if candidates.is_empty() {
        return Err(Obstacle::Problem(no_nodes(name)));
    }
    if candidates.iter().any(|node| node.is_ready) {
        candidates.retain(|node| node.is_ready);
    } else if candidates.iter().any(|node| node.is_listed) {
        // More likely the control plane has lost sight of them, and then their pods look unready, too.
        candidates.retain(|node| node.is_listed);
        return Ok(addresses_of(candidates, service));
    }
    if service.traffic_policy == TrafficPolicy::Local {
        let with_pods = match view.ready_pods.get(&service.key) {
            _ if view.are_pods_forbidden => return Err(Obstacle::Problem(pods_forbidden())),
            Some(nodes) => nodes,
            None => return Err(Obstacle::NotKnownYet),
        };
        if !candidates.iter().any(|node| with_pods.contains(node.name)) {
            candidates.retain(|node| node.is_listed);
            // No alert follows `NoEndpoints`, because a Service may be scaled to zero.
            let ready = if with_pods.is_empty() { no_endpoints() } else { pods_elsewhere(name) };
            return Err(Obstacle::NoPods(addresses_of(candidates, service), ready));
        }
        candidates.retain(|node| with_pods.contains(node.name));
    }
    Ok(addresses_of(candidates, service))
}

/// Returns the nodes of `pool` that have the families of `service`, ordered by name.
fn candidate_nodes<'a>(
    ipam: &'a IpamState,
    service: &Service,
    pool: &NodePool,
) -> Vec<Candidate<'a>> {
    let families = if service.families.is_empty() { &[Family::V4][..] } else { &service.families };
    let present: BTreeSet<Vip> = present_vips(service).collect();
    let mut candidates = Vec::new();
    for (name, node) in ipam.node_view.nodes.iter().filter(|(_, it)| pool.selects(&it.labels)) {
        let vips = addresses_of_node(ipam, node, families);
        let lacks_family =
            service.family_policy == FamilyPolicy::RequireDualStack && vips.len() < families.len();
        if !vips.is_empty() && !lacks_family {
            let is_listed =
                vips.iter().any(|vip| present.contains(vip) || service.has_in_status(*vip));
            candidates.push(Candidate { name, is_ready: node.is_ready, vips, is_listed });
        }
    }
    candidates
}

/// Returns the address that is listed for `node` in each of `families`.
pub(crate) fn addresses_of_node(
    ipam: &IpamState,
    node: &NodeInfo,
    families: &[Family],
) -> Vec<Vip> {
    // A kubelet may list whatever address its host has at the moment.
    let own = || node.addresses.iter().copied().filter(|vip| !is_vip(ipam, *vip));
    families.iter().filter_map(|family| own().find(|vip| vip.family() == *family)).collect()
}

/// Returns whether kube-vip moves `vip` between nodes. kubeadm's endpoint may be a node's own address.
fn is_vip(ipam: &IpamState, vip: Vip) -> bool {
    let mut holders = ipam.in_use.holders(vip).filter_map(|key| ipam.services.get(key));
    ipam.in_use.reservers(vip).any(|reserver| *reserver == Reserver::ControlPlaneVip)
        || holders.any(|it| it.owned.contains(&vip) && it.service.has_in_status(vip))
}

/// Why the list does not follow from nodes and pods.
enum Obstacle {
    NotKnownYet,
    /// No node has a pod, as in a rollout. These addresses stay, as a VIP does, so that DNS keeps them.
    NoPods(Vec<Vip>, Ready),
    /// A mistake in the pool or the role, which takes no address away.
    Problem(Ready),
}

fn present_vips(service: &Service) -> impl Iterator<Item = Vip> {
    let entries = service.node_pool().into_iter().flat_map(|record| &record.ingress);
    entries.flat_map(|entry| Vip::new(entry.ip))
}

/// Returns the addresses of as many `nodes` as fit, those of the Service's first family first.
fn addresses_of(mut nodes: Vec<Candidate<'_>>, service: &Service) -> Vec<Vip> {
    // A new node must not displace one that clients and DNS know.
    nodes.sort_by_key(|node| !node.is_listed);
    nodes.truncate(MAX_LISTED_NODES);
    let mut vips: Vec<Vip> = nodes.into_iter().flat_map(|node| node.vips).collect();
    vips.sort_by_key(|vip| (service.families.first() != Some(&vip.family()), *vip));
    // Nodes behind one router may have the same external address.
    vips.dedup();
    vips
}

fn no_endpoints() -> Ready {
    Ready::from_provider(
        Reason::NoEndpoints,
        "no ready node of its pool has a ready pod of this Service, which externalTrafficPolicy Local \
         needs: check its pods and its selector",
    )
}

fn pods_elsewhere(pool: &str) -> Ready {
    let message = format!(
        "its pods run on no ready node of {NAMED_POOL_PREFIX}{pool}, which externalTrafficPolicy Local needs: \
         move the pods, or correct the field nodes of the pool"
    );
    Ready::from_provider(Reason::NoNodes, &message)
}

fn no_nodes(pool: &str) -> Ready {
    let message = format!(
        "{NAMED_POOL_PREFIX}{pool} selects no node with an address of the Service's families: correct \
         the field nodes of the pool, the labels of the nodes, or spec.ipFamilies"
    );
    Ready::from_provider(Reason::NoNodes, &message)
}

fn pods_forbidden() -> Ready {
    Ready::from_provider(
        Reason::NoNodes,
        "externalTrafficPolicy Local needs the nodes of its pods: allow the cloud provider to list and \
         watch endpointslices, as manifests/cloud-provider.yaml does",
    )
}
