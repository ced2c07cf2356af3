//! Shows a plan in the words of the case files.

use super::group;
use announcer_core::bgp::named_peers::NamedPeers;
use announcer_core::model::bgp_peer::{DEFAULT_HOLD_TIME, PeerConfig, UpdateSource};
use announcer_core::model::config::Config;
use announcer_core::model::interface::{InterfaceName, InterfaceVip};
use announcer_core::model::problems::{NodeError, Warnings};
use announcer_core::model::traffic_rules::{OpenPorts, RestrictedPorts, TrafficRules};
use announcer_core::model::vip_groups::{EligibleNodes, VipGroups};
use announcer_core::planner::{
    ElectionPlan, FeaturePlans, KernelPlan, Plan, Planner, ReportPlan, RoutingPlan, StatusUpdate,
    WritePlan,
};
use announcer_core::pool_networks::plan::NetworkPlan;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::Arc;
use types::bgp::peer_options::{Bfd, PeerDistance};
use types::bgp::{Attributes, Password};
use types::kubernetes::{Ingress, NodeHealth, Role, ServicePort};

/// Returns everything that case files can compare.
pub(crate) fn readable(plan: &Plan, config: &Config) -> Map<String, Value> {
    // Without `..`, so that nothing new is forgotten here.
    let Plan { incomplete, election, routing, kernel, features, writes, report } = plan;
    let ElectionPlan {
        vip_groups,
        pool_gateways,
        health: own_health,
        unhealthy_nodes,
        candidate_for,
        is_only_node,
        // Case files describe clusters.
        peer_vips: _,
        // No owner restarts in them.
        unserved_groups: _,
        drain_targets: _,
        is_cordoned: _,
        occupied_vips: _,
    } = election;
    let ReportPlan { requested_interfaces, withheld_vips, node_errors, failed_checks: _ } = report;
    let WritePlan { status_updates, label_changes, warnings: service_warnings } = writes;
    let main_groups = candidate_for.iter().map(|(role, name)| {
        let role = if *role == Role::Services { "services" } else { "controlPlane" };
        (role, group::readable(name, config))
    });
    let unhealthy = unhealthy_nodes.iter().map(|(node, standing)| (&node.0, health(*standing)));
    let mut view = groups(vip_groups, config);
    view.extend(object(json!({
        "mainGroups": main_groups.collect::<BTreeMap<_, _>>(),
        "health": health(own_health.services),
        "controlPlaneHealth": control_plane_health(own_health.control_plane),
        "unhealthyNodes": unhealthy.collect::<BTreeMap<_, _>>(),
        "onlyNode": is_only_node,
        "poolGateways": by_text(pool_gateways, |ips| json!(texts(ips))),
        "incomplete": incomplete,
        "statuses": by_text(status_updates, status),
        "labels": label_changes,
        "warnings": warnings(service_warnings, false),
        "delayedWarnings": warnings(service_warnings, true),
        "requestedInterfaces": texts(requested_interfaces),
        "withheldVips": texts(withheld_vips.keys()),
        "problems": node_errors.iter().map(problem).collect::<Vec<_>>(),
    })));
    view.extend(routing_part(routing));
    view.extend(kernel_part(kernel));
    view.extend(feature_parts(features));
    view
}

fn routing_part(routing: &RoutingPlan) -> Map<String, Value> {
    let RoutingPlan {
        peers,
        named_peers,
        routes,
        draining_routes,
        table_routes,
        routes_incomplete,
        withdraw_stale_routes,
        sole_vips,
        // They follow from checks of other programs, which case files do not have.
        restart_routes: _,
    } = routing;
    let peers = peers.iter().map(|config| (config.name.to_string(), peer(config)));
    let mut view = object(json!({
        "routesIncomplete": routes_incomplete,
        "withdrawStaleRoutes": withdraw_stale_routes,
        "peers": peers.collect::<BTreeMap<_, _>>(),
        "routes": by_text(routes, |attributes| route(attributes)),
        "draining": texts(draining_routes),
        "tableRoutes": by_link(table_routes),
        "soleVips": texts(sole_vips),
    }));
    view.extend(peers_of_config_map(named_peers));
    view
}

fn kernel_part(kernel: &KernelPlan) -> Map<String, Value> {
    // `kept_vips` are a part of `routed_vips`.
    let KernelPlan { traffic_rules: rules, routed_vips, attached_elsewhere, kept_vips: _ } = kernel;
    let mut view = object(json!({
        "configured": by_link(routed_vips),
        "configuredElsewhere": texts(attached_elsewhere.iter()),
    }));
    view.extend(traffic_rules(rules));
    view
}

fn feature_parts(features: &FeaturePlans) -> Map<String, Value> {
    let FeaturePlans {
        probes,
        ping_addresses,
        dns_names,
        port_mappings,
        dhcp,
        dsr,
        egress,
        networks,
        // They follow from checks of other programs, which case files do not have.
        shutdown_resets: _,
        endpoint_checks: _,
        // No node is lost in case files, and no owner restarts.
        lost_nodes: _,
        restart_checks: _,
        // No Service of a case file may have the control-plane address.
        follows_control_plane_lease: _,
        // Only their changes have an effect, and a case file has one plan.
        udp_addresses: _,
    } = features;
    let mut view = object(json!({
        "dhcp": super::dhcp::readable(dhcp),
        "dsr": by_text(dsr, |service| json!({
            "vips": texts(&service.vips),
            "ports": service.ports.len(),
            "endpoints": by_text(&service.endpoints, |count| json!(count)),
        })),
        "egress": by_text(&egress.addresses, |address| json!({
            "ports": address.own_ports.as_ref().map(ToString::to_string),
            "next": by_text(&address.next_holders, |blocks| json!(texts(blocks))),
        })),
        "dnsNames": dns_names.all,
        "portMappings": super::port_mapping::readable(port_mappings),
        "probes": texts(probes.keys()),
        "answersPing": texts(ping_addresses.iter()),
    }));
    view.extend(vlans_and_gateways(networks));
    view
}

fn traffic_rules(rules: &TrafficRules) -> Map<String, Value> {
    object(json!({
        "openPorts": by_text(&rules.open_ports, open_ports),
        "restrictedPorts": by_text(&rules.restricted_ports, |all| restricted_ports(all)),
        "silentToProbes": texts(&rules.unconfirmed),
        "flushConntrack": texts(&rules.flush_conntrack),
    }))
}

/// Shows the VLANs, and the addresses whose return traffic goes to a gateway.
fn vlans_and_gateways(networks: &NetworkPlan) -> Map<String, Value> {
    let vlans: Vec<String> = networks.vlans.keys().map(ToString::to_string).collect();
    let mut routed: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (network, prefixes) in &networks.gateways {
        let on_interface = routed.entry(network.interface.to_string()).or_default();
        on_interface.extend(prefixes.iter().map(ToString::to_string));
    }
    object(json!({"vlans": vlans, "routedToGateway": routed}))
}

/// Shows the VIP groups that this node is a candidate for.
fn groups(
    vip_groups: &BTreeMap<InterfaceName, Arc<VipGroups>>,
    config: &Config,
) -> Map<String, Value> {
    let (mut vips, mut routed) = (BTreeMap::new(), BTreeMap::new());
    let (mut candidates, mut services) = (BTreeMap::new(), BTreeMap::new());
    for (link, group) in
        vip_groups.iter().flat_map(|(link, all)| all.values().map(move |group| (link, group)))
    {
        let name = group::readable(&group.name, config);
        let links = if group.routed { &mut routed } else { &mut vips };
        let on_link: &mut BTreeMap<_, _> = links.entry(&link.0).or_default();
        on_link.insert(name.clone(), texts(&group.vips));
        if let EligibleNodes::Only(nodes) = &group.nodes {
            let nodes = nodes.iter().map(|(node, standing)| (&node.0, health(*standing)));
            candidates.insert(name.clone(), nodes.collect::<BTreeMap<_, _>>());
        }
        services.insert(name, texts(&group.services));
    }
    object(json!({
        "vips": vips,
        "routedVips": routed,
        "candidates": candidates,
        "services": services,
    }))
}

fn object(value: Value) -> Map<String, Value> {
    let Value::Object(object) = value else { unreachable!("json! was given braces") };
    object
}

fn texts<T: Display>(all: impl IntoIterator<Item = T>) -> Vec<String> {
    all.into_iter().map(|item| item.to_string()).collect()
}

fn by_text<K: Display, V>(all: &BTreeMap<K, V>, show: impl Fn(&V) -> Value) -> Value {
    all.iter().map(|(key, value)| (key.to_string(), show(value))).collect()
}

fn by_link(routed_vips: &BTreeSet<InterfaceVip>) -> BTreeMap<&str, Vec<String>> {
    let mut links = BTreeMap::<_, Vec<_>>::new();
    for InterfaceVip { interface: link, vip } in routed_vips {
        links.entry(link.0.as_str()).or_default().push(vip.to_string());
    }
    links
}

const fn health(standing: NodeHealth) -> &'static str {
    match standing {
        NodeHealth::HEALTHY => "healthy",
        NodeHealth::EXCLUDED => "excluded",
        _ => "failing",
    }
}

const fn control_plane_health(standing: NodeHealth) -> &'static str {
    match standing {
        NodeHealth::HEALTHY => "healthy",
        NodeHealth::SLOW => "slow",
        NodeHealth::UNRESPONSIVE => "unresponsive",
        _ => "down",
    }
}

fn open_ports(ports: &OpenPorts) -> Value {
    match ports {
        OpenPorts::All => json!("all"),
        OpenPorts::Only(ports) => json!(ports.iter().map(port).collect::<Vec<_>>()),
    }
}

fn restricted_ports(all: &[RestrictedPorts]) -> Value {
    let mut by_port = BTreeMap::new();
    for RestrictedPorts { ports, clients } in all {
        by_port.extend(ports.iter().map(|one| (port(one), texts(clients.iter()))));
    }
    json!(by_port)
}

fn port(port: &ServicePort) -> String {
    format!("{}/{}", port.port, port.protocol)
}

fn peer(peer: &PeerConfig) -> Value {
    let UpdateSource { address, interface } = &peer.update_source;
    let max_hops = match peer.options.distance {
        PeerDistance::Direct => 1,
        PeerDistance::Multihop(hops) | PeerDistance::TtlSecurity(hops) => hops,
    };
    let bfd = |timers: Bfd| {
        let (transmit, receive) = (timers.transmit.as_millis(), timers.receive.as_millis());
        json!({"transmitMs": transmit, "receiveMs": receive, "multiplier": timers.multiplier})
    };
    json!({
        "port": peer.options.port,
        "localAS": peer.local_as.0,
        "peerAS": peer.options.peer_as.map(|number| number.0),
        "routerID": peer.router_id.to_string(),
        "password": peer.options.password.as_ref().map(Password::clear_text),
        "source": address.map(|address| address.to_string()).or_else(|| interface.clone()),
        "families": texts(&peer.families),
        "nextHops": texts(peer.next_hops.v4).into_iter().chain(texts(peer.next_hops.v6)).collect::<Vec<_>>(),
        "holdSeconds": peer.hold_time.unwrap_or(DEFAULT_HOLD_TIME).as_secs(),
        "keepaliveSeconds": peer.keepalive.as_secs(),
        "maxHops": max_hops,
        "bfd": peer.options.bfd.map(bfd),
        "role": peer.options.role.map(|role| role.to_string()),
        "gracefulNotification": peer.options.graceful_notification,
        "attributes": route(&peer.options.attributes),
    })
}

fn peers_of_config_map(peers: &NamedPeers) -> Map<String, Value> {
    let mut routes = BTreeMap::new();
    for (peer, session) in &peers.sessions {
        let of_peer = by_text(&session.advertised.routes, |attributes| route(attributes));
        routes.insert(peer.to_string(), of_peer);
    }
    let problems: Vec<&String> = peers.problems.keys().collect();
    object(json!({"peerRoutes": routes, "peerProblems": problems}))
}

/// Shows the attributes that are set.
fn route(attributes: &Attributes) -> Value {
    let Attributes {
        next_hop,
        local_preference,
        med,
        prepend,
        communities,
        extended_communities,
        large_communities,
    } = attributes;
    let communities: Vec<_> = texts(communities)
        .into_iter()
        .chain(texts(extended_communities))
        .chain(texts(large_communities))
        .collect();
    let all = [
        ("nextHop", json!(next_hop)),
        ("localPreference", json!(local_preference)),
        ("med", json!(med)),
        ("prepend", json!((*prepend > 0).then_some(prepend))),
        ("communities", json!((!communities.is_empty()).then_some(communities))),
    ];
    all.into_iter().filter(|(_, value)| !value.is_null()).collect()
}

fn status(write: &StatusUpdate) -> Value {
    let StatusUpdate { version, ingress, conditions, vip_host: host, annotations } = write;
    let mut dhcp = annotations.clone();
    let port_mappings =
        dhcp.remove(types::annotations::PORT_MAPPINGS).map(Option::unwrap_or_default);
    let entries = |show: fn(&Ingress) -> Value| {
        let shown = ingress.as_ref()?.iter().map(show);
        Some(shown.collect::<Vec<_>>())
    };
    // The same for all entries, or a list.
    let common = |show: fn(&Ingress) -> Value| {
        let mut shown = entries(show)?;
        shown.dedup();
        if shown.len() == 1 { shown.pop() } else { Some(json!(shown)) }
    };
    json!({
        "ingress": entries(|entry| json!(entry.ip)),
        "ports": common(|entry| json!(entry.ports.iter().map(port).collect::<Vec<_>>())),
        "ipMode": common(|entry| json!(if entry.is_vip { "VIP" } else { "Proxy" })),
        "shared": conditions.as_ref().map(|conditions| texts(&conditions.shared)),
        "usedByNodes": conditions.as_ref().map(|conditions| {
            Vec::from_iter(conditions.used_by_nodes.iter().map(|(node, vip)| format!("{node}={vip}")))
        }),
        "pool": conditions.as_ref().map(|conditions| match &conditions.pool {
            Some(record) => format!("{}={}", record.pool, texts(&record.vips).join(",")),
            None => String::new(),
        }),
        "dhcp": dhcp,
        "node": host.as_ref().map(|host| &host.node.0),
        "epoch": host.as_ref().map(|host| host.epoch.0),
        "portMappings": port_mappings,
        "resourceVersion": version.0,
    })
}

/// Shows status and reason of the conditions that `plan` writes.
pub(crate) fn conditions(plan: &Plan) -> Value {
    let written = plan.writes.status_updates.iter().filter_map(|(key, update)| {
        let ready = update.conditions.as_ref()?.ready.as_ref()?;
        let status = if ready.is_true() { "True" } else { "False" };
        let reason = ready.problem().map_or_else(|| format!("{ready:?}"), |it| it.reason.clone());
        Some((key.to_string(), format!("{status} {reason}")))
    });
    written.collect()
}

/// Shows the cause of each Service that `/status` does not call announced.
pub(crate) fn not_announced(planner: &Planner) -> Value {
    let services = planner.service_report().services.into_iter();
    services
        .filter(|entry| !entry.announced)
        .map(|entry| (entry.service, json!(entry.cause)))
        .collect()
}

/// Shows the warnings that are reported at once, or those that are not. Several of one Service are joined.
fn warnings(all: &Warnings, is_delayed: bool) -> Value {
    let shown = all.iter().filter_map(|(key, of_service)| {
        let warnings: Vec<_> = of_service.warnings.iter().filter(|warning| warning.is_delayed() == is_delayed).collect();
        let reasons: Vec<_> = warnings.iter().map(|warning| warning.reason().as_str()).collect();
        let shown = json!({"reason": reasons.join(" "), "text": texts(&warnings).join("\n"), "uid": of_service.uid});
        (!warnings.is_empty()).then(|| (key.to_string(), shown))
    });
    shown.collect()
}

fn problem(error: &NodeError) -> String {
    match error {
        NodeError::NoDefaultRoute => "no default route".to_owned(),
        NodeError::InterfaceMissing(link) => format!("interface {link} is missing"),
        NodeError::RequestedInterfaceMissing(link) => {
            format!("requested interface {link} is missing")
        }
        NodeError::PoolInterfaceMissing { pool, .. } => format!("no interface for pool {pool}"),
        NodeError::RequestedInterfaceUnusable(cause) => format!("requested {}", problem(cause)),
        NodeError::TenantPoolsMissing(key) => format!("no ConfigMap {key}"),
        NodeError::AddressesWithheld(remedy) => format!("addresses withheld: {remedy}"),
        NodeError::InterfaceWithoutMac(link) => format!("interface {link} is not Ethernet"),
        NodeError::InterfaceDown(link) => format!("interface {link} is down"),
        NodeError::LabelTooLong(service) => format!("label for Service {service} is too long"),
        NodeError::NodeUnknown(name) => format!("no Node {name}"),
        NodeError::VipIsNodeAddress(vip) => format!("the kubelet has taken the VIP {vip}"),
        NodeError::NoControlPlaneAddress(_) => "no control-plane address".to_owned(),
        NodeError::ControlPlaneAddressIsLocal(vip) => {
            format!("control-plane address {vip} belongs to this host")
        }
        NodeError::VipOfOtherInterface { vip, belongs_to, .. } => {
            format!("{vip} belongs to {belongs_to}")
        }
        NodeError::NoElectionInterface(_) => "no interface for the election".to_owned(),
        NodeError::NoRouterId(interface) => format!("no router ID on {interface}"),
        NodeError::WaitingForPeers(..) => "no valid BGP peers in annotations".to_owned(),
        NodeError::WaitingForMetalPeers(_) => "no BGP peers from Equinix Metal".to_owned(),
        NodeError::CloudAssignmentFailed(vip, _) => format!("{vip} is not assigned by the cloud"),
        NodeError::ForeignControlPlaneAddress(_, address) => {
            format!("{}/{} is from another program", address.ip, address.prefix_len)
        }
    }
}
