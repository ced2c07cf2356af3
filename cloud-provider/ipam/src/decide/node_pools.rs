//! Pools with `addresses: nodes`: which Service has which port on the nodes.
//!
//! Such a Service gets no annotation. Its status alone says which pool and which ports it has, so no
//! tenant can forge that, and `kubectl replace` does not remove it.

use crate::decide::allocate::Allocation;
use crate::decide::control_plane_address::requests_control_plane_address;
use crate::state::free_addresses::Reserver;
use crate::state::node_state::recorded_ports;
use crate::state::pool_choice::invalid_pool_refusal;
use crate::state::refusal::Refusal;
use crate::state::request::{allocated_from, pool_request};
use crate::state::{IpamState, Isolation};
use std::collections::BTreeSet;
use types::address::Vip;
use types::annotations::POOL;
use types::host_ports;
use types::kubernetes::{Service, ServiceKey, ServicePort};
use types::limits::{MAX_NODE_PORTS, check_limit};
use types::pools::{NAMED_POOL_PREFIX, Pool, Pools};
use types::reason::Reason;
use types::status_conditions::NodePoolRecord;
use types::text::short_list;

/// Returns the pool of a Service that has the addresses of nodes, unless it requests another one.
pub(crate) fn present_node_pool(
    ipam: &IpamState,
    service: &Service,
    pools: &Pools,
) -> Result<Option<Allocation>, Refusal> {
    let Some(name) = service.node_pool().map(|condition| condition.pool.as_str()) else {
        let former = node_pool_before_cleanup(service, pools);
        let usable = former.filter(|pool| check_node_ports(ipam, service, pool).is_ok());
        return Ok(usable.map(Allocation::on_nodes));
    };
    if pool_request(service).is_some_and(|request| request.name != name) {
        return Ok(None);
    }
    let pool = match pools.named(name) {
        Some(pool) => pool.as_ref().map_err(invalid_pool_refusal)?,
        // The key may be mistyped, or the ConfigMap deleted.
        None => {
            let message = format!(
                "the ConfigMap has no key {NAMED_POOL_PREFIX}{name} any more, so the addresses of the Service do not \
                 follow the nodes: restore that key, or set the annotation {POOL} to another pool"
            );
            return Err(Refusal::new(Reason::UnknownPool, message));
        }
    };
    if pool.node_pool.is_none() {
        return Ok(None);
    }
    check_node_ports(ipam, service, pool)?;
    Ok(Some(Allocation::on_nodes(pool)))
}

/// Returns the pool of node addresses that `kubectl vip cleanup` has noted when it removed the status.
/// Tenants can write that annotation, so it counts only for a pool that the Service could request.
pub(crate) fn node_pool_before_cleanup<'a>(
    service: &Service,
    pools: &'a Pools,
) -> Option<&'a Pool> {
    let name = allocated_from(service)?;
    if service.node_pool().is_some()
        || service.allocation_record().is_some()
        || pool_request(service).is_some_and(|request| request.name != name)
    {
        return None;
    }
    let pool = pools.named(name)?.as_ref().ok()?;
    if pool.node_pool.is_some() && pool.rules.admits(service) { Some(pool) } else { None }
}

/// Checks that `service` may have its ports on the nodes of `pool`.
pub(crate) fn check_node_ports(
    ipam: &IpamState,
    service: &Service,
    pool: &Pool,
) -> Result<(), Refusal> {
    check_namespace_and_host_ports(ipam, service, pool)?;
    if let Some(nodes) = &pool.node_pool
        && let Some(port) = service.ports.iter().find(|port| !nodes.ports.contains(port))
    {
        let message = format!(
            "{} does not allow port {port}, only {}: use one of these, or ask the administrator to add it \
             to the field ports",
            pool.key,
            short_list(nodes.describe_ports())
        );
        return Err(Refusal::new(Reason::NotAllowed, message));
    }
    check_port_holders(ipam, service, pool)
}

fn check_namespace_and_host_ports(
    ipam: &IpamState,
    service: &Service,
    pool: &Pool,
) -> Result<(), Refusal> {
    let not_allowed = |message| Err(Refusal::new(Reason::NotAllowed, message));
    let (key, namespace) = (&pool.key, &service.key.namespace);
    // As with any address, only the isolation of tenants takes it from a namespace.
    if ipam.isolation != Isolation::Off && !pool.rules.admits_namespace(namespace) {
        return not_allowed(format!(
            "{key} is not for namespace {namespace}: request another pool"
        ));
    }
    check_limit("the Service", service.ports.len(), "ports on the nodes", MAX_NODE_PORTS)
        .map_err(|message| Refusal::new(Reason::LimitExceeded, message))?;
    for port in &service.ports {
        if let Some(purpose) = host_port_purpose(ipam, *port) {
            return not_allowed(format!(
                "{key} has the addresses of nodes, where port {port} is for {purpose}: use another port, or another pool"
            ));
        }
    }
    Ok(())
}

/// Returns what the nodes themselves need `port` for.
pub(crate) fn host_port_purpose(ipam: &IpamState, port: ServicePort) -> Option<&'static str> {
    let is_configured =
        ipam.node_ports.of_control_plane.values().any(|ports| ports.contains(&port));
    host_ports::purpose(port).or(is_configured.then_some("the control plane or kube-vip"))
}

/// Returns the nodes whose addresses another load balancer, such as ServiceLB of k3s, has left in the
/// status. kube-proxy still serves the Service there.
fn inherited_nodes<'a>(ipam: &'a IpamState, service: &'a Service) -> impl Iterator<Item = &'a str> {
    // In the status of our own Services, such an address is a VIP that a kubelet has listed.
    let entries = service.ingress.iter().filter(|_| !service.is_managed);
    let reservers =
        entries.flat_map(|entry| Vip::new(entry.ip)).flat_map(|vip| ipam.in_use.reservers(vip));
    reservers.filter_map(|reserver| match reserver {
        Reserver::Node(name) => Some(name.as_str()),
        _ => None,
    })
}

/// Returns whether `pool` has a node on which `service` works already.
pub(crate) fn has_inherited_node(ipam: &IpamState, service: &Service, pool: &Pool) -> bool {
    let Some(pool) = &pool.node_pool else { return false };
    inherited_nodes(ipam, service)
        .any(|name| ipam.node_view.nodes.get(name).is_none_or(|node| pool.selects(&node.labels)))
}

fn check_port_holders(ipam: &IpamState, service: &Service, pool: &Pool) -> Result<(), Refusal> {
    let is_inherited = |service: &Service| inherited_nodes(ipam, service).next().is_some();
    let on_nodes: BTreeSet<_> =
        ipam.reserved.values().flatten().flat_map(|vip| ipam.in_use.holders(*vip)).collect();
    let service_of = |key| Some(&ipam.services.get(key)?.service);
    let inherited: Vec<&Service> = on_nodes
        .into_iter()
        .filter_map(service_of)
        .filter(|other| {
            ipam.is_managed(other) && is_inherited(other) || has_inherited_node(ipam, other, pool)
        })
        .collect();
    // A Service that already serves a port keeps it. Two serve one after a late write of a former leader, or
    // where another load balancer gave them separate nodes.
    let rank = |service: &Service, port| {
        (
            !recorded_ports(service).contains(port),
            !is_inherited(service),
            service.created,
            service.key.clone(),
        )
    };
    for port in &service.ports {
        let holders =
            ipam.node_ports.holders.get(port).into_iter().flatten().filter_map(service_of);
        let mut rivals = holders
            .chain(inherited.iter().copied().filter(|other| other.ports.contains(port)))
            .filter(|rival| rival.key != service.key);
        let has_it = recorded_ports(service).contains(port) || is_inherited(service);
        if let Some(rival) = rivals.find(|rival| !has_it || rank(rival, port) < rank(service, port))
        {
            let message = format!(
                "port {port} of the nodes is used by Service {}: use another port, or remove it from that Service",
                rival.key
            );
            return Err(Refusal::new(Reason::StaticConflict, message));
        }
    }
    Ok(())
}

/// Returns the pool whose addresses a refused Service keeps. An edit of the pool takes nothing off
/// the network, but kube-proxy serves every port of a Service on the addresses in its status.
pub(crate) fn kept_node_pool(ipam: &IpamState, key: &ServiceKey) -> Option<String> {
    let service = &ipam.services.get(key)?.service;
    let condition = kept_condition(ipam, service).filter(|_| service.exceeded_limit.is_none())?;
    let has_no_new_port = service.ports.iter().all(|port| condition.ports.contains(port));
    let may_stay = match ipam.pools.as_ref().and_then(|pools| pools.named(&condition.pool)) {
        Some(Ok(pool)) if pool.node_pool.is_none() => false,
        Some(Ok(pool)) if has_no_new_port => {
            check_namespace_and_host_ports(ipam, service, pool).is_ok()
                && check_port_holders(ipam, service, pool).is_ok()
        }
        Some(Ok(pool)) => check_node_ports(ipam, service, pool).is_ok(),
        // Whatever has taken its addresses away may still hold.
        _ => has_no_new_port && !condition.ingress.is_empty(),
    };
    may_stay.then(|| condition.pool.clone())
}

/// Returns the condition of a refused Service, unless it has to go: nodes leave a Service with one
/// alone, and they decide about the control-plane address.
pub(crate) fn kept_condition<'a>(
    ipam: &IpamState,
    service: &'a Service,
) -> Option<&'a NodePoolRecord> {
    let is_left_to_others = service.ignored || requests_control_plane_address(ipam, service);
    service.node_pool().filter(|_| !is_left_to_others)
}
