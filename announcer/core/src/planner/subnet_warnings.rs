//! The warning for an address whose subnet other nodes have, and its owner lacks. The addresses of a Service stay together, so
//! the subnet of another one has brought it there.

use crate::model::config::Config;
use crate::model::eligible_service::EligibleService;
use crate::model::problems::ServiceWarning;
use crate::model::state::State;
use crate::model::vip_groups::EligibleNodes;
use ipnet::IpNet;
use types::reason::Reason;

/// Returns the warning for a Service that this node owns.
pub(super) fn warning(
    eligible: &EligibleService<'_>,
    state: &State,
    config: &Config,
) -> Option<ServiceWarning> {
    let (choice, _) = &eligible.placement.group;
    let (required, scope) = choice.required_subnet()?;
    let (node, known) = (&config.node, &state.cluster.subnets);
    let own = known.of_node(node)?;
    // Routes lead to a node in any subnet. One without the required subnet only stands in for the nodes that have it.
    if eligible.announcement().has_routes() || !own.covers(required, scope) {
        return None;
    }
    let mut outside = eligible.vips().filter(|vip| !own.covers(IpNet::from(vip.ip()), scope));
    // An address in the subnet of no node has another warning.
    let (vip, subnet) = outside.find_map(|vip| Some((vip, known.smallest_subnet(vip, scope)?)))?;
    let remedy = match eligible.eligible_nodes {
        EligibleNodes::Only(_) => "run the pods on nodes with an address in that subnet",
        EligibleNodes::All | EligibleNodes::Preferred(_) => "give that node an address there",
    };
    let message = format!(
        "{vip} is announced by node {node}, which has no address in {subnet}, so clients may not reach it: {remedy}, or \
         correct the pool if the subnet is gone"
    );
    let message = state.cluster.pools.with_command(&message, eligible.service);
    Some(ServiceWarning::OfFeature { reason: Reason::OutsideSubnets, message })
}
