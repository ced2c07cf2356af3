//! The warnings for a layer 2 address that is not in a working prefix of its owner's link.

use crate::model::eligible_service::EligibleService;
use crate::model::interface::InterfaceName;
use crate::model::on_link::{AddressLocation, locate};
use crate::model::problems::ServiceWarning;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::state::{Inputs, PlannerState};
use types::address::{Family, Vip};
use types::reason::Reason;
use types::text::short_list;

/// Returns whether clients reach a Service only if its addresses are on the link.
fn needs_prefix_of_link(eligible: &EligibleService<'_>) -> bool {
    let announcement = eligible.announcement();
    announcement.prefers_own_subnet() && !announcement.has_routes()
}

/// Returns the layer 2 addresses that clients do not look for on the segment of `interface`.
pub(crate) fn vips_outside_subnets(
    eligible: &EligibleService<'_>,
    interface: &InterfaceName,
    all: &PlannerState,
) -> Vec<Vip> {
    let state = &all.common;
    let network = &state.network;
    // A node without any address knows nothing about the network.
    let knows_nothing = network.other_addresses().is_empty() && network.prefixes().is_empty();
    if !needs_prefix_of_link(eligible) || knows_nothing {
        return Vec::new();
    }
    let is_outside = |vip: &Vip| {
        locate(network, interface, vip.ip()) == AddressLocation::Outside
            && !state.cluster.subnets.contains(*vip)
            && !all.features.is_leased(&eligible.service.key, *vip)
    };
    eligible.vips().filter(is_outside).collect()
}

/// This has a reason of its own, because the cloud provider replaces some addresses on
/// `OutsideSubnets`, and a router that only lacks its uplink takes the prefix up again.
pub(super) fn deprecated_prefix(
    eligible: &EligibleService<'_>,
    all: &PlannerState,
) -> Option<ServiceWarning> {
    let (interface, _) = eligible.group.as_ref()?;
    if !needs_prefix_of_link(eligible) {
        return None;
    }
    for vip in eligible.vips() {
        let location = locate(&all.common.network, interface, vip.ip());
        let AddressLocation::InDeprecatedPrefix(prefix) = location else { continue };
        let problem = format!(
            "{vip} is in the prefix {prefix}, which the router has deprecated, so only clients in that network may \
             reach it: check the uplink of the router"
        );
        let message = if all.features.is_leased(&eligible.service.key, vip) {
            format!("{problem}; the lease follows when its DHCP server offers a new prefix")
        } else {
            let message = format!("{problem}; if the prefix has changed, correct the pool");
            all.common.cluster.pools.with_command(&message, eligible.service)
        };
        return Some(ServiceWarning::OfFeature { reason: Reason::PrefixDeprecated, message });
    }
    None
}

pub(super) fn outside_subnets(
    eligible: &EligibleService<'_>,
    all: &PlannerState,
) -> Option<ServiceWarning> {
    let (interface, _) = eligible.group.as_ref()?;
    let vip = *vips_outside_subnets(eligible, interface, all).first()?;
    let mut subnets = all.common.network.link_prefixes(interface);
    subnets.retain(|subnet, _| Family::of(subnet.addr()) == vip.family());
    let known = if subnets.is_empty() {
        format!("they have no {} subnet on that interface", vip.family())
    } else {
        format!("they are in {}", short_list(subnets.keys()))
    };
    let message = format!(
        "{vip} is in no subnet of the nodes ({known}), so clients send its traffic to their router: correct the pool, \
         request an address of the nodes' subnet, or give the pool a gateway"
    );
    let message = all.common.cluster.pools.with_command(&message, eligible.service);
    Some(ServiceWarning::OfFeature { reason: Reason::OutsideSubnets, message })
}

/// Returns the warning for an address whose subnet other nodes have, and this owner lacks. The addresses
/// of a Service stay together, so the subnet of another one has brought it here. The reason is not
/// `OutsideSubnets`, because another owner would do, and the cloud provider must not replace the address.
pub(super) fn missing_subnet(
    eligible: &EligibleService<'_>,
    inputs: &Inputs<'_>,
) -> Option<ServiceWarning> {
    let Inputs { all, state, config, .. } = inputs;
    let (interface, _) = eligible.group.as_ref()?;
    let (choice, _) = &eligible.placement.group;
    let (required, scope) = choice.required_subnet()?;
    let (node, known) = (&config.node, &state.cluster.subnets);
    let own = known.of_node(node)?;
    // Routes lead to a node in any subnet. One without the required subnet only stands in for the nodes that have it.
    if eligible.announcement().has_routes() || !own.covers(required, scope) {
        return None;
    }
    let mut outside = eligible.vips().filter(|vip| {
        let location = locate(&state.network, interface, vip.ip());
        matches!(location, AddressLocation::Outside | AddressLocation::OnOtherLink(_))
    });
    // An address in the subnet of no node has another warning.
    let (vip, subnet) = outside.find_map(|vip| Some((vip, known.smallest_subnet(vip, scope)?)))?;
    let remedy = match eligible.eligible_nodes {
        EligibleNodes::Only(_) => "run the pods on nodes with an address in that subnet",
        EligibleNodes::All | EligibleNodes::Preferred(_) => "give that node an address there",
    };
    let mut message = format!(
        "{vip} is announced by node {node}, which has no address in {subnet}, so clients may not reach it: {remedy}"
    );
    if !all.features.is_leased(&eligible.service.key, vip) {
        message.push_str(", or correct the pool if the subnet is gone");
        message = state.cluster.pools.with_command(&message, eligible.service);
    }
    Some(ServiceWarning::OfFeature { reason: Reason::OwnerLacksSubnet, message })
}
