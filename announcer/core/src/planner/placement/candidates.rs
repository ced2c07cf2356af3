//! Gives Services their candidates, and says why there is none.

use crate::model::announcement::Announcement;
use crate::model::candidates::Candidates;
use crate::model::eligible_service::EligibleService;
use crate::model::interface_resolver::InterfaceChoice;
use crate::model::subnets::SubnetScope;
use crate::model::vip_groups::EligibleNodes;
use crate::planner::state::Inputs;
use ipnet::IpNet;
use std::collections::BTreeMap;
use std::sync::Arc;
use types::kubernetes::NodeName;
use types::text::short_list;

/// The name of a pool, and the subnet that candidates need.
type PoolAndSubnet = (Option<String>, Option<(IpNet, SubnetScope)>);

/// Finds candidates once for each pool and subnet, because that takes a look at all nodes.
pub(crate) struct CandidateFinder<'a> {
    known: BTreeMap<PoolAndSubnet, Arc<Candidates>>,
    inputs: &'a Inputs<'a>,
}

impl<'a> CandidateFinder<'a> {
    pub(crate) const fn new(inputs: &'a Inputs<'a>) -> Self {
        Self { known: BTreeMap::new(), inputs }
    }

    /// Returns the candidates for addresses with this `announcement` and `choice`.
    pub(crate) fn find(
        &mut self,
        announcement: &Announcement,
        choice: &InterfaceChoice,
    ) -> Arc<Candidates> {
        let Inputs { state, config, resolver, .. } = self.inputs;
        let pool = announcement.pool.as_ref().map(|pool| pool.name.clone());
        let subnet = choice.required_subnet();
        let key = (pool, subnet.map(|(subnet, scope)| (subnet, scope.clone())));
        let candidates = self.known.entry(key).or_insert_with(|| {
            let interface = resolver.interface(choice).ok().map(|interface| &interface.name);
            Arc::new(Candidates::new(announcement, subnet, interface, state, config))
        });
        Arc::clone(candidates)
    }
}

/// Sets [`EligibleService::candidates`]. Services of one pool and subnet share them.
pub(crate) fn set_candidates(
    announced: &mut [EligibleService<'_>],
    finder: &mut CandidateFinder<'_>,
) {
    for eligible in announced {
        let announcement = &eligible.placement.announcement;
        let choice = &eligible.placement.group.0;
        let has_condition = announcement.pool.is_some() || choice.required_subnet().is_some();
        if has_condition && announcement.is_announced() {
            eligible.candidates = Some(finder.find(announcement, choice));
        }
    }
}

/// Leaves the routes of Services without an owner to their candidates.
pub(super) fn restrict_routes(announced: &mut [EligibleService<'_>]) {
    for eligible in announced.iter_mut().filter(|eligible| !eligible.has_owner()) {
        let Some(candidates) = eligible.candidates.clone() else { continue };
        for vip in eligible.vips.clone() {
            let nodes = match eligible.nodes_for(vip) {
                EligibleNodes::All | EligibleNodes::Preferred(_) => Arc::clone(&candidates.nodes),
                of_pods @ EligibleNodes::Only(_) => Arc::new(candidates.restrict(of_pods.clone())),
            };
            eligible.common_nodes.insert(vip, nodes);
        }
    }
}

/// Returns why no candidate can announce a Service, and what to do. `has_no_process` tells the nodes that seem to run no kube-vip.
pub(crate) fn no_candidate_reason(
    eligible: &EligibleService<'_>,
    has_no_process: impl Fn(&NodeName) -> bool,
    inputs: &Inputs<'_>,
) -> Option<String> {
    let Inputs { state, config, .. } = inputs;
    let candidates = eligible.candidates.as_ref()?;
    let EligibleNodes::Only(nodes) = &*candidates.nodes else { return None };
    if state.cluster.awaits_node_labels() && state.cluster.needs_node_labels() {
        return None;
    }
    if nodes.is_empty() {
        let remedy = match state.cluster.node(&config.node) {
            Some(_) => "label a node, or correct the pool",
            None => "allow kube-vip to list and watch nodes, and check vip_nodename",
        };
        return Some(format!("no node has {}: {remedy}", candidates.describe()));
    }
    if !config.hellos && eligible.has_owner() {
        if nodes.contains_key(&config.node) {
            return None;
        }
        return Some(format!(
            "without hellos only the holder of the Lease announces, and the holder {} does not have {}: turn hellos on",
            config.node,
            candidates.describe()
        ));
    }
    if let EligibleNodes::Only(of_pods) = &eligible.eligible_nodes {
        let mut usable = of_pods.keys().filter(|node| nodes.contains_key(*node));
        if !eligible.placement.restricts_nodes || !usable.all(has_no_process) {
            return None;
        }
        return Some(format!(
            "externalTrafficPolicy Local needs a pod on a node that runs kube-vip and has {}, but its pods are on {}: move \
             the pods, or use the policy Cluster",
            candidates.describe(),
            short_list(of_pods.keys())
        ));
    }
    if nodes.keys().all(has_no_process) {
        return Some(format!(
            "none of the nodes that have {} announces it: check that kube-vip runs on {}",
            candidates.describe(),
            short_list(nodes.keys())
        ));
    }
    None
}
