//! Chooses the subnet that the owner of some Services needs. That is the subnet of their first address which only some nodes
//! have. If it leaves no node with a pod where the policy Local needs one, the subnet of another address is enough: an IPv6
//! prefix that lingers on one node must not take the IPv4 address away.
//!
//! Such Services have a group that is named after an address or a DNS name, so the choice renames nothing. It changes only the
//! candidates, and nodes that see the pods at different moments still agree on the owner.

use crate::model::announcement::Announcement;
use crate::model::candidates::is_neighbor;
use crate::model::interface_resolver::InterfaceChoice;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::placement::candidates::CandidateFinder;
use crate::planner::state::Inputs;
use std::collections::{BTreeMap, BTreeSet};
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeName, Role};

/// Services that move together.
pub(super) struct SubnetRequest<'a> {
    pub(super) announcement: &'a Announcement,
    /// The interface that they ask for.
    pub(super) interface: Option<&'a str>,
    /// The addresses of the Service whose annotations count.
    pub(super) leader_vips: &'a [Vip],
    /// Each of them, with its addresses and the nodes that its pods allow.
    pub(super) members: Vec<(&'a [Vip], Option<&'a EligibleNodes>)>,
}

/// A Service that needs a pod on the owner.
struct LocalService<'a> {
    vips: &'a [Vip],
    nodes: &'a BTreeMap<NodeName, NodeHealth>,
}

impl LocalService<'_> {
    /// A pod with egress has a node before it is ready, and that node would drop what clients send. A terminating pod that still
    /// serves counts: its successor may start on the same node, and then nothing has to move.
    fn is_served_on(&self, node: &NodeName) -> bool {
        self.nodes.get(node).is_some_and(|health| Role::Services.can_serve(*health))
    }

    /// Returns whether one of its addresses is in the subnet of `choice`.
    fn has_address_for(&self, choice: &InterfaceChoice) -> bool {
        let Some((subnet, _)) = choice.required_subnet() else { return false };
        self.vips.iter().any(|vip| subnet.contains(&vip.ip()))
    }
}

/// How many of the Services one owner can serve; the best is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Served {
    None,
    Some,
    All,
}

/// What the nodes of a subnet can serve; the best is the greatest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rating {
    /// Without neighbors whose hellos have stopped. The pods of a dead node stay in the endpoints for most of a minute.
    by_running_nodes: Served,
    /// With them, so that a restart of the only node with a pod changes nothing.
    by_any_node: Served,
}

impl Rating {
    const WORST: Self = Self { by_running_nodes: Served::None, by_any_node: Served::None };
    const BEST: Self = Self { by_running_nodes: Served::All, by_any_node: Served::All };

    fn at_most(self, limit: Served) -> Self {
        Self {
            by_running_nodes: self.by_running_nodes.min(limit),
            by_any_node: self.by_any_node.min(limit),
        }
    }
}

/// Makes the choice for the Services of one plan.
pub(super) struct SubnetChooser<'a, 'f> {
    candidates: &'f mut CandidateFinder<'a>,
    inputs: &'a Inputs<'a>,
}

impl<'a, 'f> SubnetChooser<'a, 'f> {
    pub(super) const fn new(
        candidates: &'f mut CandidateFinder<'a>,
        inputs: &'a Inputs<'a>,
    ) -> Self {
        Self { candidates, inputs }
    }

    /// Returns the selection for the group of `request`.
    pub(super) fn choose(&mut self, request: &SubnetRequest<'_>) -> InterfaceChoice {
        let SubnetRequest { announcement, interface, leader_vips, .. } = *request;
        let first = self.inputs.resolver.choice_for_group(announcement, interface, leader_vips);
        let services = local_services(request);
        if services.is_empty() {
            return first;
        }
        let others = self.other_choices(request, &first);
        if others.is_empty() {
            return first;
        }
        let mut best_rating = self.rate(announcement, &first, &services);
        let mut best = first;
        for other in others {
            if best_rating == Rating::BEST {
                break;
            }
            let mut rating = self.rate(announcement, &other, &services);
            // A Service without an address in that subnet gains nothing there.
            if !services.iter().all(|service| service.has_address_for(&other)) {
                rating = rating.at_most(Served::Some);
            }
            // Among equals the first stays, so that all nodes choose the same.
            if rating > best_rating {
                best_rating = rating;
                best = other;
            }
        }
        best
    }

    /// Returns a selection for each other subnet of the addresses; none unless `first` needs a subnet.
    fn other_choices(
        &self,
        request: &SubnetRequest<'_>,
        first: &InterfaceChoice,
    ) -> Vec<InterfaceChoice> {
        let SubnetRequest { announcement, interface, .. } = *request;
        let Some((first_subnet, scope)) = first.required_subnet() else { return Vec::new() };
        let mut subnets = BTreeMap::new();
        for vip in request.members.iter().flat_map(|(vips, _)| *vips) {
            if let Some(subnet) = self.inputs.state.cluster.subnets.smallest_subnet(*vip, scope) {
                subnets.entry(subnet).or_insert(*vip);
            }
        }
        subnets.remove(&first_subnet);
        let choice = |(subnet, vip)| {
            self.inputs.resolver.choice_in_subnet(
                announcement,
                interface,
                vip,
                subnet,
                scope.clone(),
            )
        };
        subnets.into_iter().map(choice).collect()
    }

    /// Returns what the candidates for `choice` can serve of `services`.
    fn rate(
        &mut self,
        announcement: &Announcement,
        choice: &InterfaceChoice,
        services: &[LocalService<'_>],
    ) -> Rating {
        let candidates = self.candidates.find(announcement, choice);
        // kube-vip is gone from this subnet, so its candidates may have none of the subnets.
        if !candidates.need_subnet() {
            return Rating::WORST;
        }
        let interface =
            self.inputs.resolver.interface(choice).ok().map(|interface| &interface.name);
        let mut rating = Rating::WORST;
        for node in nodes_with_pods(services).into_iter().filter(|node| candidates.contains(node)) {
            let serves_all = services.iter().all(|service| service.is_served_on(node));
            let served = if serves_all { Served::All } else { Served::Some };
            rating.by_any_node = rating.by_any_node.max(served);
            let has_fallen_silent = *node != self.inputs.config.node
                && !self.inputs.state.cluster.is_heard(node)
                && is_neighbor(node, interface, self.inputs.state);
            if !has_fallen_silent {
                rating.by_running_nodes = rating.by_running_nodes.max(served);
            }
        }
        rating
    }
}

/// Returns the members that need a pod on the owner. One without any pod has no say.
fn local_services<'a>(request: &SubnetRequest<'a>) -> Vec<LocalService<'a>> {
    let mut services = Vec::new();
    for (vips, nodes) in &request.members {
        if let Some(EligibleNodes::Only(nodes)) = nodes {
            services.push(LocalService { vips, nodes });
        }
    }
    services
}

/// Returns the nodes that can serve any of `services`.
fn nodes_with_pods<'a>(services: &'a [LocalService<'_>]) -> BTreeSet<&'a NodeName> {
    let mut nodes = BTreeSet::new();
    for service in services {
        nodes.extend(service.nodes.keys().filter(|node| service.is_served_on(node)));
    }
    nodes
}
