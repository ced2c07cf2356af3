//! Planner: computes everything this node should have from the cluster state and the configuration. A plan holds
//! complete sets, not commands: one that is repeated or lost changes nothing.
//!
//! ```text
//!   Event -> state -> admission -> placement -> routes -> problems -> writes -> delays -> Plan
//! ```
//!
//! A stage imports only earlier ones, and what they share. `ServicePlan::replace` takes Services through them.

// What the stages share.
pub mod features;
mod followed_classes;
mod plan;
pub mod state;

// 1. Which addresses and ports a Service may have.
mod admission;

// 2. Candidates, groups and interfaces.
pub mod placement;

// 3. Which routes and packet rules exist, and when they come and go.
mod routes;

// 4. What is wrong with a Service, for Events, the condition and `/status`.
pub mod problems;

// 5. Status, conditions and labels, and the limits on them.
pub mod writes;

// What calls the stages.
mod delays;
mod feature_plans;
mod service_plan;

// What reads a finished plan.
pub mod interface_inputs;
pub mod readiness;

pub use plan::{
    ElectionPlan, EndpointChecks, FeaturePlans, KernelPlan, LabelChanges, Plan, ReportPlan,
    RestartRoutes, RoutingPlan, StatusUpdate, VipHost, WithheldVips, WritePlan,
};

use crate::bgp::peers::keep_running_sessions;
use crate::dns::WantedNames;
use crate::model::affected::Affected;
use crate::model::announcement::Announcement;
use crate::model::bgp_peer::PeerConfig;
use crate::model::config::{Config, RouterIdSource};
use crate::model::needs::assess;
use crate::model::reserved_addresses::ReservedAddressEvent;
use crate::model::state::State;
use crate::model::state::cluster::ClusterEvent;
use crate::planner::admission::replaced::ReplacedServices;
use crate::planner::admission::vips_of_nodes::AwaitedNodes;
use crate::planner::delays::Delays;
use crate::planner::placement::departed_nodes::Departures;
use crate::planner::placement::groups::PlannedGroups;
use crate::planner::placement::{control_plane, proxy_wait};
use crate::planner::routes::route_delay::FirstRouteDelay;
use crate::planner::routes::{restart_routes, shutdown_resets, sole_vips};
use crate::planner::service_plan::ServicePlan;
use crate::planner::state::{Event, Inputs, PlannerState};
use crate::planner::writes::node_labels;
use crate::status::ServiceReport;
use std::time::Duration;
use types::state_machine::{StateMachine, Time};

/// Delay of the plan after an event that only shows what announcers have written. While the statuses of 10,000 Services are
/// written, a plan for each would take most of a processor.
const REPORT_DELAY: Duration = Duration::from_millis(100);

/// The owner of the cluster state. Events are applied at once; the plan follows as a timeout that is due immediately, or
/// 100 ms after a written status, so that a burst of events costs one plan.
#[derive(Debug)]
pub struct Planner {
    config: Config,
    state: PlannerState,
    service_plan: ServicePlan,
    /// Time of the next plan, if there are events that no plan includes yet.
    plan_due_at: Option<Time>,
    /// BGP peers of the last plan.
    peers: Vec<PeerConfig>,
    delays: Delays,
    replaced: ReplacedServices,
    awaited_nodes: AwaitedNodes,
    departures: Departures,
}

impl Planner {
    /// Creates a planner that knows nothing but its configuration.
    #[must_use]
    pub fn new(config: Config) -> Self {
        Self {
            state: PlannerState::new(&config),
            config,
            service_plan: ServicePlan::default(),
            plan_due_at: None,
            peers: Vec::new(),
            delays: Delays::default(),
            replaced: ReplacedServices::default(),
            awaited_nodes: AwaitedNodes::default(),
            departures: Departures::default(),
        }
    }

    /// Announces the first routes to Services only when these have been known for `delay`.
    #[must_use]
    pub fn with_first_route_delay(mut self, delay: Option<Duration>) -> Self {
        self.delays.first_route_delay = FirstRouteDelay::new(delay);
        self
    }

    /// Returns the state after all events so far.
    #[must_use]
    pub const fn state(&self) -> &PlannerState {
        &self.state
    }

    /// Returns which Services are announced and why the others are not, for `kube-vip status`.
    #[must_use]
    pub fn service_report(&self) -> ServiceReport {
        self.service_plan.report(&Inputs::new(&self.state, &self.config))
    }

    /// Returns the DNS names of Services to resolve, as in a plan.
    #[must_use]
    pub fn dns_names(&self) -> WantedNames {
        let PlannerState { common, features, .. } = &self.state;
        features.dns_names(common, &self.config, self.service_plan.owns_default_group)
    }

    /// Returns whether all those names were looked up, successfully or not.
    #[must_use]
    pub fn are_names_looked_up(&self) -> bool {
        self.dns_names().all.iter().all(|name| self.state.features.names.is_looked_up(name))
    }

    fn apply_awaited_nodes(&mut self, now: Time) {
        let awaited = ReservedAddressEvent::NodesAwaited(self.awaited_nodes.all());
        self.handle_input(now, Event::Cluster(ClusterEvent::Reserved(awaited)));
    }

    /// Keeps the BGP identifier that was used first: it must not change once it was sent (RFC 4271 section 4.2), even if
    /// the address that it was taken from goes.
    fn pin_router_id(&mut self, plan: &Plan) {
        let named = &plan.routing.named_peers;
        if let Some(router_id) = named.default_router_id {
            self.config.bgp_defaults.router_id = RouterIdSource::Configured(router_id);
        }
        let of_settings =
            plan.routing.peers.iter().find(|peer| !named.sessions.contains_key(&peer.name));
        if let (Some(bgp), Some(peer)) = (&mut self.config.bgp, of_settings) {
            bgp.router_id = RouterIdSource::Configured(peer.router_id);
        }
    }
}

impl StateMachine for Planner {
    type Input = Event;
    type Output = Plan;

    fn handle_input(&mut self, now: Time, mut event: Event) -> Vec<Plan> {
        if let Event::Cluster(event) = &mut event {
            self.replaced.restore_address(event, &self.state.common.cluster, now);
        }
        if let Event::Cluster(ClusterEvent::Reserved(reserved)) = &event
            && let ReservedAddressEvent::NodeAddressesChanged(new) = reserved
            && self.awaited_nodes.observe(new, &self.state.common.cluster, now)
        {
            self.apply_awaited_nodes(now);
        }
        if let Event::Cluster(ClusterEvent::HeardNodesChanged(heard)) = &event {
            self.departures.observe(heard, now);
        }
        for wait in proxy_wait::started_by(&event, &self.state, &self.config) {
            self.handle_input(now, Event::Health(wait));
        }
        let delay = match &event {
            // The watch delivers the written Service, which leads to a plan.
            Event::Cluster(ClusterEvent::VipHostWritten(..)) => None,
            Event::Cluster(ClusterEvent::ServiceUpdated(service))
                if self.config.update_status
                    && !self.delays.kept_vips.awaits_next_owner(&service.key)
                    && self.state.common.cluster.is_status_only_change(service) =>
            {
                Some(REPORT_DELAY.max(self.delays.status_limiter.burst_interval()))
            }
            Event::ControlPlaneConfigured(control_plane) => {
                self.config.control_plane.clone_from(control_plane);
                Some(Duration::ZERO)
            }
            _ => Some(Duration::ZERO),
        };
        let affected = self.state.apply(event);
        if affected != Affected::Nothing {
            self.plan_due_at =
                self.plan_due_at.into_iter().chain(delay.map(|delay| now + delay)).min();
            self.service_plan.mark_affected(affected);
        }
        Vec::new()
    }

    fn handle_timeout(&mut self, now: Time) -> Vec<Plan> {
        if self.next_timeout().is_none_or(|due| now < due) {
            return Vec::new();
        }
        for service in self.replaced.take_expired(now) {
            self.handle_input(now, Event::Cluster(ClusterEvent::ServiceUpdated(service)));
        }
        if self.awaited_nodes.expire(now) {
            self.apply_awaited_nodes(now);
        }
        for node in self.departures.take_due(now) {
            self.state.common.cluster.departed_nodes.insert(node);
            self.service_plan.mark_affected(Affected::Everything);
        }
        self.plan_due_at = None;
        let mut plan = next_plan(&mut self.service_plan, &self.state, &self.config);
        self.pin_router_id(&plan);
        let RoutingPlan { peers, routes, named_peers, .. } = &mut plan.routing;
        keep_running_sessions(peers, &self.peers, routes, named_peers, &self.state.common);
        self.peers.clone_from(peers);
        let State { cluster, ownership, .. } = &mut self.state.common;
        cluster.forget_written_hosts(&std::mem::take(&mut self.service_plan.no_longer_owned));
        ownership.forget_ended_conflicts(&plan.election.vip_groups);
        // Before the limits: a condition must not be written without the addresses that it speaks of.
        self.service_plan.ready.add_due(&mut plan.writes.status_updates, &self.state.common, now);
        let refused = &self.service_plan.refused;
        self.replaced.hold_back_removals(&mut plan.writes.status_updates, refused, now);
        self.delays.apply(&mut plan, refused, &self.state, &self.config, now);
        vec![plan]
    }

    fn next_timeout(&self) -> Option<Time> {
        let timeouts = [
            self.plan_due_at,
            self.departures.next_timeout(),
            self.service_plan.ready.next_timeout(),
            self.delays.next_timeout(),
            self.replaced.next_timeout(),
            self.awaited_nodes.next_timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }
}

/// Computes the plan from the state alone, without the delays and limits of [`Planner`]. Until all initial lists are
/// complete, it has only the control-plane address, which does not depend on them.
#[must_use]
pub fn plan(state: &PlannerState, config: &Config) -> Plan {
    next_plan(&mut ServicePlan::default(), state, config)
}

/// Like [`plan()`], and looks only at Services that have changed since `service_plan`.
fn next_plan(service_plan: &mut ServicePlan, all: &PlannerState, config: &Config) -> Plan {
    let PlannerState { common: state, features, .. } = all;
    let mut plan = Plan { incomplete: !state.is_synced(), ..Plan::default() };
    if !state.network.is_synced() {
        return plan;
    }
    features.plan_bgp_peers(&mut plan, state, config);
    let assessment = assess(state, config, features.cloud_access());
    // Report failed checks even in an incomplete plan: they may be the reason why lists are missing.
    plan.report.failed_checks = assessment.failed_checks;
    if plan.incomplete && config.control_plane.is_none() {
        return plan;
    }
    plan.election.health = assessment.health;
    if Announcement::all(state, config).iter().any(Announcement::is_routed) {
        plan.election.unhealthy_nodes = state.cluster.other_unhealthy_nodes(&config.node);
    }
    plan.election.drain_targets = state.cluster.drain_targets(&config.node);
    plan.election.is_cordoned = state.cluster.is_cordoned(&config.node);
    plan.election.is_only_node = state.cluster.is_only_node(&config.node);
    let inputs = &Inputs::new(all, config);
    let mut vip_groups = PlannedGroups::default();
    if config.services && state.is_synced() {
        service_plan.update(inputs);
        vip_groups = service_plan.add_to(&mut plan, inputs);
    }
    control_plane::add_vip_groups(&mut vip_groups, inputs);
    plan.writes.label_changes.extend(node_labels::control_plane_label(&vip_groups, inputs));
    let control_plane_routes = routes::add_control_plane(&vip_groups, &mut plan, inputs);
    features.add_to_plan(&mut plan, service_plan, &control_plane_routes, inputs);
    features.plan_dhcp_leases(&mut plan, service_plan, &mut vip_groups, inputs);
    plan.routing.routes_incomplete = routes::routes_incomplete(&plan, state, config);
    if !state.shutting_down {
        plan.report.node_errors.extend(vip_groups.node_errors);
    }
    let requested =
        vip_groups.by_interface.keys().filter(|interface| !vip_groups.required.contains(interface));
    plan.report.requested_interfaces = requested.cloned().collect();
    plan.election.candidate_for = vip_groups.candidate_for;
    plan.election.pool_gateways = vip_groups.pool_gateways;
    plan.election.peer_vips = vip_groups.peer_vips;
    plan.election.vip_groups = vip_groups.by_interface;
    features.give_up_unusable(&mut plan, config);
    features.plan_restart_checks(&mut plan, state, config);
    if state.shutting_down {
        plan.routing.sole_vips = sole_vips::find(&plan, inputs);
        plan.routing.restart_routes = restart_routes::find(&plan, &control_plane_routes, inputs);
        plan.features.shutdown_resets = shutdown_resets::find(&plan, inputs);
    }
    plan
}

#[cfg(test)]
pub(crate) mod tests;
