//! Options of Services.

use crate::config::options::{
    CLEAN_ROUTING_TABLE, DISABLE_SERVICE_UPDATES, ENABLE_NODE_LABELING, ENABLE_SERVICE_SECURITY,
    ENABLE_UPNP, KEEP_CONNECTIONS, LB_CLASS_LEGACY_HANDLING, LB_CLASS_NAME, LB_CLASS_ONLY,
    PER_SERVICE_ELECTION_ON_DEMAND, POOLS_CONFIG_MAP, POOLS_NAMESPACE, ROUTE_PROTOCOL, ROUTE_TYPE,
    ROUTING_TABLE_ID, SERVICES_ELECTION, SERVICES_INTERFACE, TENANT_ISOLATION,
};
use crate::net::addresses::AddressMark;
use announcer_core::model::config::{ClassRule, Config, OwnershipMode, RouteType, RoutingTable};
use announcer_core::model::interface::InterfaceName;
use types::kubernetes::{NodeName, ObjectKey};
use types::settings::ParsedSettings;

/// Returns the planner configuration; `interface` is used where none is configured for Services.
pub(super) fn config(
    options: &mut ParsedSettings,
    node: NodeName,
    interface: Option<InterfaceName>,
    services_lease: ObjectKey,
) -> Config {
    let by_subnet = options.text(&SERVICES_INTERFACE) == Some("auto");
    let configured = if by_subnet { None } else { options.configured(&SERVICES_INTERFACE) };
    let services_interface = configured.or(interface);
    if options.get(&PER_SERVICE_ELECTION_ON_DEMAND) {
        options.warnings.push(
            "per_service_election_on_demand has no effect: the annotation \
             kube-vip.io/forcePerServiceElection always applies"
                .to_owned(),
        );
    }
    let per_service = options.get(&SERVICES_ELECTION);
    let pools = ObjectKey::new(options.get(&POOLS_NAMESPACE), options.get(&POOLS_CONFIG_MAP));
    Config {
        tenant_pools: options.get(&TENANT_ISOLATION).then_some(pools),
        services_interface,
        interface_by_subnet: by_subnet,
        class: class_rule(options),
        services_lease,
        ownership_mode: if per_service { OwnershipMode::PerService } else { OwnershipMode::Single },
        update_status: !options.get(&DISABLE_SERVICE_UPDATES),
        label_node: options.get(&ENABLE_NODE_LABELING),
        port_filter: options.get(&ENABLE_SERVICE_SECURITY),
        port_mapping: options.get(&ENABLE_UPNP),
        keep_connections: options.get(&KEEP_CONNECTIONS),
        ..Config::new(node)
    }
}

/// Returns which loadBalancerClass is served, by kube-vip's rule: by default Services without a class are served, too,
/// unless `lb_class_only` is set; without the legacy handling only if `lb_class_name` is empty.
fn class_rule(options: &mut ParsedSettings) -> ClassRule {
    // An empty value means no class.
    let name =
        options.source_and_value(&LB_CLASS_NAME).map_or(LB_CLASS_NAME.default, |(_, name)| name);
    let name = name.to_owned();
    let class_required = options.get(&LB_CLASS_ONLY);
    let legacy = options.get(&LB_CLASS_LEGACY_HANDLING);
    let serves_unclassified = if legacy { !class_required } else { name.is_empty() };
    if !serves_unclassified && name.is_empty() {
        let message = "lbClassOnly (lb_class_only): no Service would match because lb_class_name is empty; set it";
        options.errors.push(message.to_owned());
    }
    ClassRule { name, accept_unset: serves_unclassified }
}

// Options of the kernel routing table that a routing daemon reads.

/// First route protocol number that no routing daemon uses (`/etc/iproute2/rt_protos`).
const FIRST_FREE_PROTOCOL: u8 = 200;

/// Returns the options of the routing table for `instance`; they are validated even if the mode is off.
pub(super) fn routing_table(options: &mut ParsedSettings, instance: &str) -> RoutingTable {
    RoutingTable {
        id: options.get(&ROUTING_TABLE_ID),
        protocol: options
            .configured(&ROUTE_PROTOCOL)
            .unwrap_or_else(|| default_route_protocol(instance)),
        route_type: options.get(&ROUTE_TYPE),
        clean_up: options.get(&CLEAN_ROUTING_TABLE),
    }
}

/// Returns the default route protocol of `instance`. It differs between instances, so that processes on one node do not
/// remove each other's routes.
pub(super) fn default_route_protocol(instance: &str) -> u8 {
    match AddressMark::for_instance(instance).0 {
        free @ FIRST_FREE_PROTOCOL.. => free,
        other => FIRST_FREE_PROTOCOL
            .saturating_add(other % (AddressMark::SERVICES.0 - FIRST_FREE_PROTOCOL)),
    }
}

pub(super) fn parse_table_id(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err(format!("{text:?} is not a routing table number, such as 198")),
    }
}

/// Parses a route protocol number. Up to 4 they belong to the kernel and to `ip route add` (`RTPROT_*`).
pub(super) fn parse_route_protocol(text: &str) -> Result<u8, String> {
    match text.parse() {
        Ok(number) if number > 4 => Ok(number),
        _ => Err(format!(
            "{text:?} is not an unused route protocol number from 5 to 255, such as 248"
        )),
    }
}

pub(super) fn parse_route_type(text: &str) -> Result<RouteType, String> {
    let route_types = [
        RouteType::UNICAST,
        RouteType::LOCAL,
        RouteType::BLACKHOLE,
        RouteType::UNREACHABLE,
        RouteType::PROHIBIT,
    ];
    let number = text.parse().map(RouteType).ok();
    number.filter(|route_type| route_types.contains(route_type)).ok_or_else(|| {
        format!("{text:?} is not one of 1 (unicast), 2 (local), 6 (blackhole), 7 (unreachable), 8 (prohibit)")
    })
}
