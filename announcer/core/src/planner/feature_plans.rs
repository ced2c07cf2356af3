//! The one place where the planner asks the features for their parts of a plan, in lists of plain calls whose order is a rule.

use crate::bgp::routes::ServiceRoutes;
use crate::dhcp::planning::{Groups, KeptLeases};
use crate::dns::WantedNames;
use crate::dns::service_names;
use crate::dsr::plan::DsrServices;
use crate::egress::plan::EgressPlan;
use crate::egress::planning::Changed;
use crate::health::access::CheckResult;
use crate::health::cluster_link;
use crate::lost_nodes::planning::AffectedServices;
use crate::model::config::Config;
use crate::model::eligible_service::{Contribution, EligibleService};
use crate::model::state::State;
use crate::model::traffic_rules::TrafficRules;
use crate::planner::admission::check_scope;
use crate::planner::features::Features;
use crate::planner::placement::ClassifiedServices;
use crate::planner::placement::groups::{PlannedGroups, default_group};
use crate::planner::plan::{FeaturePlans, Plan, RoutingPlan};
use crate::planner::service_plan::{ConnectedServices, ServicePlan};
use crate::planner::state::Inputs;
use crate::port_filter::DHCP_CLIENT_PORT;
use crate::port_filter::planning::open_ports_without_service;
use crate::port_mapping::plan::PlannedMappings;
use crate::port_mapping::removal::MappingRemovals;
use crate::udp_flows::planning::UdpAddresses;
use crate::{
    bgp, dhcp, dsr, egress, lost_nodes, ping_replies, pool_networks, port_mapping, udp_flows,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::address::Vip;
use types::kubernetes::{Service, ServiceKey};
use types::state_machine::Time;

impl Features {
    /// Returns what all features add to a Service that has its addresses.
    pub(super) fn contribution(
        &self,
        eligible: &EligibleService<'_>,
        parts: &ServiceParts,
        rules: &TrafficRules,
        inputs: &Inputs<'_>,
    ) -> Contribution {
        let Inputs { state, config, .. } = inputs;
        self.names
            .contribution(eligible.service)
            .and(dhcp::planning::contribution(&self.dhcp, eligible.service))
            .and(port_mapping::planning::contribution(eligible, &self.port_mappings, config))
            .and(dsr::planning::contribution(eligible, &self.dsr_problems, rules, state, config))
            .and(egress::planning::contribution(
                eligible,
                &parts.egress,
                &self.egress,
                state,
                config,
            ))
            .and(bgp::routes::contribution(eligible))
            .and(bgp::pool_rules::contribution(eligible, state, config))
            .and(pool_networks::planning::contribution(
                eligible,
                &self.network_problems,
                state,
                config,
            ))
            .and(self.cloud.contribution(eligible))
    }

    /// Returns the DNS names of Services to resolve.
    pub(super) fn dns_names(
        &self,
        state: &State,
        config: &Config,
        owns_default_group: bool,
    ) -> WantedNames {
        let in_scope = |service: &Service| check_scope(service, config).is_ok();
        let follows = service_names::follows_status(state, config);
        let follows_status = |service: &Service| {
            let requests = self.addresses_of(service, &state.cluster).unwrap_or_default();
            !owns_default_group && follows(service, &requests)
        };
        self.names.wanted_names(&state.cluster, in_scope, follows_status)
    }

    /// Adds what depends on this host alone to `plan`.
    pub(super) fn plan_bgp_peers(&self, plan: &mut Plan, state: &State, config: &Config) {
        let RoutingPlan { peers, named_peers, .. } = &mut plan.routing;
        *peers =
            bgp::peers::plan_peers(&self.bgp_peers, state, config, &mut plan.report.node_errors);
        *named_peers = bgp::named_peers::plan_sessions(peers, &self.bgp_passwords, state, config);
    }

    /// Adds what depends on Services and VIP groups to `plan`. `routed` are the control-plane addresses to advertise.
    pub(super) fn add_to_plan(
        &self,
        plan: &mut Plan,
        services: &ServicePlan,
        routed: &[Vip],
        inputs: &Inputs<'_>,
    ) {
        let Inputs { state, config, .. } = inputs;
        let (Plan { features, routing, .. }, parts) = (&mut *plan, &services.features);
        if config.services && state.is_synced() {
            features.dns_names = self.dns_names(state, config, services.owns_default_group);
            features.networks = pool_networks::planning::plan(state, config);
        }
        features.port_mappings = Arc::clone(&parts.port_mappings);
        features.dsr = Arc::clone(&parts.dsr);
        features.ping_addresses = Arc::clone(&parts.ping_addresses);
        features.egress = egress::planning::complete(&parts.egress, state);
        features.networks.has_egress = !features.egress.addresses.is_empty();
        // Without carrier the silence of another node is the fault of this one.
        let reports_lost_nodes = services.owns_default_group
            && !state.cluster.suspect_nodes().is_empty()
            && cluster_link::check(state, config) == CheckResult::Passed;
        features.lost_nodes = lost_nodes::planning::complete(
            &parts.lost_nodes,
            &self.backends,
            reports_lost_nodes,
            state,
            config,
        );
        let advertised = parts.routes.with_control_plane(routed, config);
        (routing.routes, routing.draining_routes) = (advertised.routes, advertised.draining);
        parts.routes.add_to_named_peers(&mut routing.named_peers);
        if !state.shutting_down {
            features.udp_addresses = Arc::clone(&parts.udp_addresses);
            let records = egress::planning::holder_annotations(&parts.egress, state);
            plan.add_annotations(records, config);
            plan.report.node_errors.extend(self.cloud.control_plane_errors(state));
        }
    }

    /// Takes this node out of the candidates for the VIP groups and DSR shares of `plan` that it cannot serve.
    pub(super) fn give_up_unusable(&self, plan: &mut Plan, config: &Config) {
        for groups in plan.election.vip_groups.values_mut() {
            self.cloud.give_up_refused(groups);
            pool_networks::planning::give_up_unrouted(groups, &self.network_problems);
        }
        let unrouted = &self.network_problems.unrouted;
        dsr::planning::give_up_unrouted(&mut plan.features.dsr, unrouted, &config.node);
    }

    /// Adds the checks for those VIP groups of `plan` whose owner restarts, and their results.
    pub(super) fn plan_restart_checks(&self, plan: &mut Plan, state: &State, config: &Config) {
        plan.features.restart_checks =
            self.restart_check.plan(&plan.election.vip_groups, state, config);
        plan.election.unserved_groups = self.restart_check.unserved_groups.clone();
    }

    /// Adds the DHCP leases to `plan`. They are held by the owners of `groups`, which it completes.
    pub(super) fn plan_dhcp_leases(
        &self,
        plan: &mut Plan,
        services: &ServicePlan,
        groups: &mut PlannedGroups,
        inputs: &Inputs<'_>,
    ) {
        let Inputs { state, config, resolver, .. } = inputs;
        if !dhcp::planning::is_used(&self.dhcp, config) {
            return;
        }
        let requested = dhcp::planning::requested_interfaces(&self.dhcp).into_iter();
        let by_interface = requested
            .filter(|_| state.is_synced())
            .map(|name| (name, groups.add_for_dhcp(name, inputs)));
        let groups = Groups {
            by_interface: by_interface.collect(),
            default: default_group(inputs),
            control_plane: groups.control_plane.clone(),
            of_service: &|key| services.groups.group_of(key, resolver),
        };
        plan.features.dhcp =
            Arc::new(dhcp::planning::plan(&self.dhcp, &groups, services.vips(), resolver, state));
        if state.is_synced() && !state.shutting_down {
            let records =
                dhcp::planning::holder_annotations(&self.dhcp, services.owns_default_group, state);
            plan.add_annotations(records, config);
        }
    }
}

/// The parts of features that follow from Services. They are kept between plans.
#[derive(Debug, Default)]
pub(super) struct ServiceParts {
    port_mappings: Arc<PlannedMappings>,
    routes: ServiceRoutes,
    dsr: Arc<DsrServices>,
    egress: Arc<EgressPlan>,
    lost_nodes: Arc<AffectedServices>,
    udp_addresses: Arc<UdpAddresses>,
    ping_addresses: Arc<BTreeSet<Vip>>,
}

impl ServiceParts {
    /// Replaces what is planned for the `connected` Services by that for the `classified` ones, whose traffic `rules` it completes.
    pub(super) fn replace(
        &mut self,
        connected: &ConnectedServices,
        classified: &ClassifiedServices<'_>,
        rules: &mut TrafficRules,
        inputs: &Inputs<'_>,
    ) {
        let Inputs { all, state, config, .. } = inputs;
        let ConnectedServices { services, vips } = connected;
        let ClassifiedServices { announced, without_endpoints, not_announced, .. } = classified;
        dsr::planning::replace_services(&mut self.dsr, services, announced, rules, state, config);
        lost_nodes::planning::replace_services(
            &mut self.lost_nodes,
            services,
            announced,
            &state.cluster,
        );
        udp_flows::planning::replace_addresses(
            &mut self.udp_addresses,
            vips,
            announced,
            state,
            config,
        );
        ping_replies::replace_addresses(&mut self.ping_addresses, vips, announced, state, config);
        let mappings = port_mapping::planning::plan_mappings(announced, state, config);
        port_mapping::planning::open_client_ports(rules, mappings.keys().map(|key| key.vip));
        port_mapping::planning::replace_mappings_of_vips(&mut self.port_mappings, vips, mappings);
        self.routes.replace(vips, announced, state, config);
        let client_ports =
            &|| port_mapping::planning::client_ports().chain([DHCP_CLIENT_PORT]).collect();
        let changed = Changed {
            keys: services,
            vips,
            announced,
            without_endpoints,
            not_announced,
            client_ports,
        };
        egress::planning::replace_services(
            &mut self.egress,
            &changed,
            &all.features.egress,
            state,
            config,
        );
    }
}

/// VIPs that no Service has any more, and that are kept until a feature has released them.
#[derive(Debug, Default)]
pub(super) struct KeptVips {
    mapping_removals: MappingRemovals,
    leases: KeptLeases,
}

impl KeptVips {
    /// Adds them to `plan`, with their leases and open ports.
    pub(super) fn add_to(
        &mut self,
        plan: &mut Plan,
        features: &Features,
        state: &State,
        config: &Config,
        now: Time,
    ) {
        let FeaturePlans { port_mappings, dhcp, .. } = &mut plan.features;
        let outcomes = &features.port_mappings;
        let wanted =
            self.mapping_removals.update(port_mappings, outcomes, state, &config.node, now);
        let groups = || plan.election.vip_groups.values().flat_map(|groups| groups.values());
        let is_in_use = |vip| groups().any(|group| group.vips.contains(&vip));
        let unleased =
            self.leases.update_and_list_unleased(&features.dhcp, dhcp, &wanted, is_in_use);
        self.mapping_removals.limit(&unleased, now);
        for kept in self.mapping_removals.add_to(port_mappings, is_in_use, state) {
            if config.port_filter {
                let rules = Arc::make_mut(&mut plan.kernel.traffic_rules);
                let open = || open_ports_without_service(kept.vip, state);
                rules.open_ports.entry(kept.vip).or_insert_with(open);
                port_mapping::planning::open_client_ports(rules, [kept.vip]);
            }
            if !is_in_use(kept.vip) {
                self.leases.add_kept_lease_to_plan(kept.vip, dhcp);
                plan.kernel.kept_vips.insert(kept.clone());
                Arc::make_mut(&mut plan.kernel.routed_vips).insert(kept);
            }
        }
    }

    /// Returns whether the name of another owner on `service` has to be seen before the next edit hides it.
    pub(super) fn awaits_next_owner(&self, service: &ServiceKey) -> bool {
        self.mapping_removals.is_handing_over(service)
    }

    pub(super) fn next_timeout(&self) -> Option<Time> {
        self.mapping_removals.next_timeout()
    }
}
