//! The one place where the planner calls the features, in lists of plain calls whose order is a rule.

use crate::bgp::named_peers::{PasswordFiles, Passwords};
use crate::bgp::peers::DiscoveredPeers;
use crate::bgp::route_delivery::{KnownSessions, SessionResult};
use crate::bgp::routes::ServiceRoutes;
use crate::cloud::planning::CloudState;
use crate::dhcp::plan::{LeaseProblem, LeaseStatuses};
use crate::dhcp::planning::{Groups, KeptLeases};
use crate::dhcp::services::DhcpServices;
use crate::dns::service_names::{self, ServiceNames};
use crate::dns::{ResolvedNames, WantedNames};
use crate::dsr::plan::DsrServices;
use crate::dsr::report::Problems;
use crate::egress::plan::EgressPlan;
use crate::egress::planning::{Changed, EgressState};
use crate::egress::report::NodeReport;
use crate::health::access::CheckResult;
use crate::health::cluster_link;
use crate::lost_nodes::backends::Backends;
use crate::lost_nodes::planning::AffectedServices;
use crate::model::affected::Affected;
use crate::model::bgp_peer::NodePeers;
use crate::model::config::Config;
use crate::model::eligible_service::{AnnotationChanges, Contribution, EligibleService};
use crate::model::interface_resolver::InterfaceResolver;
use crate::model::needs::CloudAccess;
use crate::model::problems::{MissingAddress, ServiceWarning};
use crate::model::state::State;
use crate::model::state::cluster::Cluster;
use crate::model::traffic_rules::TrafficRules;
use crate::planner::Plan;
use crate::planner::admission::check_scope;
use crate::planner::followed_classes;
use crate::planner::groups::{PlannedGroups, default_group};
use crate::planner::service_eligibility::ClassifiedServices;
use crate::planner::service_plan::{ConnectedServices, ServicePlan};
use crate::pool_networks::plan::NetworkProblems;
use crate::pool_networks::service_vlans::ServiceVlans;
use crate::port_filter::DHCP_CLIENT_PORT;
use crate::port_filter::planning::open_ports_without_service;
use crate::port_mapping::plan::PlannedMappings;
use crate::port_mapping::record::Outcomes;
use crate::port_mapping::removal::MappingRemovals;
use crate::restart_check::planning::{RestartCheckEvent, RestartCheckState};
use crate::status::ServiceReport;
use crate::udp_flows::planning::UdpAddresses;
use crate::{
    bgp, dhcp, dsr, egress, lost_nodes, ping_replies, pool_networks, port_mapping, udp_flows,
};
use std::collections::BTreeSet;
use std::sync::Arc;
use types::address::{AddressRequest, AddressSource, InvalidVipError, MacAddress, Vip};
use types::kubernetes::{NodeName, Service, ServiceKey};
use types::node_status::ServiceStatus;
use types::state_machine::Time;

/// What a feature has found out: its complete set, unless it names one Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FeatureEvent {
    /// The DNS names of Services that were looked up, with their addresses.
    ServiceNames(ResolvedNames),
    /// Whether the last lookup of the name that a DHCP server is to publish for the control plane has failed.
    ControlPlaneNameMissing(bool),
    /// The DHCP leases of the plan, as the clients know them.
    Dhcp(LeaseStatuses),
    /// What routers have answered to the port mappings of this node.
    PortMapping(Outcomes),
    /// What keeps Services from direct server return, as far as this node reports that.
    Dsr(Problems),
    /// The problems of egress on this node, and the ports that it uses.
    Egress(NodeReport),
    /// The VLANs and gateways that the kernel of this node has refused.
    PoolNetworks(NetworkProblems),
    /// The assignments of owned addresses, and the state of the cloud API.
    Cloud(CloudState),
    /// BGP peers in the annotations of this Node or in the API of its cloud, or why there are no valid ones.
    BgpPeers(Result<NodePeers, String>),
    /// The password files that BGP peers of the ConfigMap name.
    BgpPasswords(PasswordFiles),
    /// The BGP sessions that this node should have.
    BgpSessions(Vec<SessionResult>),
    /// The other nodes whose hellos confirm their access to the API and to BGP peers.
    ConfirmedNodes(BTreeSet<NodeName>),
    /// The other nodes whose hellos say that they lack a BGP session.
    NodesWithoutSession(BTreeSet<NodeName>),
    /// Which owners restart, or which of their groups they do not serve any more.
    RestartCheck(RestartCheckEvent),
    /// Whether a Service of any type exists, and a connection to one of its pods may go to another. Sent only if ingress
    /// controllers are named.
    Backend(ServiceKey, bool),
}

/// The state of each feature.
#[derive(Debug, Clone, Default)]
pub(super) struct Features {
    pub(super) names: ServiceNames,
    dhcp: DhcpServices,
    port_mappings: Outcomes,
    dsr_problems: Problems,
    egress: EgressState,
    pub(super) vlans: ServiceVlans,
    network_problems: NetworkProblems,
    cloud: CloudState,
    bgp_peers: DiscoveredPeers,
    bgp_passwords: Passwords,
    pub(super) bgp_sessions: KnownSessions,
    pub(super) restart_check: RestartCheckState,
    pub(super) backends: Backends,
}

impl Features {
    pub(super) fn new(config: &Config, cluster: &Cluster) -> Self {
        let (names, dhcp) = (ServiceNames::new(config.dns_mode), DhcpServices::new(config));
        let mut features =
            Self { names, dhcp, vlans: ServiceVlans::new(config), ..Self::default() };
        features.backends = Backends::new(config);
        features.bgp_sessions = KnownSessions::new(config);
        features.apply_tenant_rules(cluster);
        features
    }

    pub(super) fn apply(&mut self, event: FeatureEvent, cluster: &Cluster) -> Affected {
        match event {
            FeatureEvent::ServiceNames(resolved) => self.names.apply(resolved),
            FeatureEvent::ControlPlaneNameMissing(is_missing) => {
                self.dhcp.is_control_plane_name_missing = is_missing;
                Affected::Everything
            }
            FeatureEvent::Dhcp(statuses) => self.dhcp.apply(statuses),
            FeatureEvent::PortMapping(outcomes) => {
                port_mapping::planning::apply_outcomes(&mut self.port_mappings, outcomes)
            }
            FeatureEvent::Dsr(problems) => {
                dsr::planning::apply_problems(&mut self.dsr_problems, problems)
            }
            FeatureEvent::Egress(report) => self.egress.apply(report),
            FeatureEvent::PoolNetworks(problems) => {
                Affected::by_replacing(&mut self.network_problems, problems, |_, _| {
                    Affected::Everything
                })
            }
            FeatureEvent::Cloud(state) => self.cloud.apply(state),
            FeatureEvent::BgpPeers(peers) => self.bgp_peers.apply(peers),
            FeatureEvent::BgpPasswords(files) => self.bgp_passwords.apply(files),
            FeatureEvent::BgpSessions(sessions) => self.bgp_sessions.set_own(sessions),
            FeatureEvent::ConfirmedNodes(nodes) => self.bgp_sessions.set_confirmed_nodes(nodes),
            FeatureEvent::NodesWithoutSession(nodes) => {
                self.bgp_sessions.set_nodes_without_session(nodes)
            }
            FeatureEvent::RestartCheck(event) => self.restart_check.apply(event),
            FeatureEvent::Backend(key, allows_redirects) => {
                self.backends.update_service(key, allows_redirects, cluster)
            }
        }
    }

    /// Takes over a Service that was added or changed, or with `None` deleted. Returns which others that affects.
    pub(super) fn update_service(
        &mut self,
        key: &ServiceKey,
        service: Option<&Service>,
    ) -> Affected {
        self.names.update_service(key, service);
        self.egress.update_service(key, service);
        self.dhcp.update_service(key, service)
    }

    pub(super) fn apply_tenant_rules(&mut self, cluster: &Cluster) {
        self.dhcp.set_tenant_rules(cluster.tenant_rules.clone(), cluster.services());
    }

    /// Returns the addresses of `service`: those it requests, with leased ones and those of DNS names, else those that another
    /// controller has written into its status.
    ///
    /// # Errors
    /// The first invalid element.
    pub(super) fn addresses_of(
        &self,
        service: &Service,
        cluster: &Cluster,
    ) -> Result<Vec<AddressRequest>, InvalidVipError> {
        if cluster.is_followed(service) {
            return Ok(followed_classes::addresses(service, cluster));
        }
        let sources = self.dhcp.leased_sources(service)?;
        let requested: Option<Vec<_>> = sources.iter().map(AddressSource::request).collect();
        let reported = cluster.reported_vips(service);
        Ok(match requested {
            Some(requested) if !requested.is_empty() || !cluster.follows_status() => requested,
            Some(_) => reported.map(AddressRequest::Vip).collect(),
            None => self.names.addresses(service, &sources, &reported.collect::<Vec<_>>()),
        })
    }

    /// Returns why none of the `requests` of `service` is an address, if a feature should give it one.
    pub(super) fn missing_address(
        &self,
        service: &Service,
        requests: &[AddressRequest],
    ) -> Option<MissingAddress> {
        match requests {
            [] => self.names.missing_address(service),
            _ => Some(dhcp::planning::missing_address(&self.dhcp, service)),
        }
    }

    /// Returns the DNS name that the group of `service` may be named after.
    pub(super) fn dns_name(&self, service: &ServiceKey) -> Option<&String> {
        self.names.of_service(service).iter().min()
    }

    /// Returns whether `service` has a lease, whose addresses can change without an edit.
    pub(super) fn has_dhcp_lease(&self, service: &ServiceKey) -> bool {
        self.dhcp.lease_of(service).is_some()
    }

    /// Returns those of the `vips` of `service` that are leased, each with the interface that its lease requests.
    pub(super) fn leased_interfaces(
        &self,
        service: &ServiceKey,
        vips: &[Vip],
    ) -> Vec<(Vip, Option<&str>)> {
        let Some(lease) = self.dhcp.lease_of(service) else { return Vec::new() };
        let leased = vips.iter().filter(|vip| self.is_leased(service, **vip));
        leased.map(|vip| (*vip, lease.requested_interface())).collect()
    }

    /// Returns the removal of the annotations of features that say nothing true of `service` any more.
    pub(super) fn outdated_annotations(
        &self,
        service: &Service,
        has_address: bool,
        is_announced: bool,
    ) -> AnnotationChanges {
        let mut outdated = self.dhcp.outdated_annotations(service);
        outdated.extend(egress::planning::outdated_annotations(service, is_announced));
        if !has_address {
            outdated.extend(port_mapping::planning::record_removal(service));
        }
        outdated
    }

    /// Returns whether `service` has `vip` from a lease. It is from no pool then, and was probed.
    pub(super) fn is_leased(&self, service: &ServiceKey, vip: Vip) -> bool {
        self.dhcp.address(service, vip.family()) == Some(vip)
    }

    /// Returns the leased VIPs, with the hardware addresses that every owner uses for them.
    pub(super) fn leased_vips(&self, state: &State) -> BTreeSet<(Vip, MacAddress)> {
        dhcp::planning::leased_vips(&self.dhcp, state)
    }

    /// Returns whether the control plane has no address until the owner of its group has leased one.
    pub(super) const fn leases_control_plane_address(&self) -> bool {
        self.dhcp.control_plane().is_some()
    }

    pub(super) fn control_plane_addresses(&self, configured: &BTreeSet<Vip>) -> BTreeSet<Vip> {
        self.dhcp.control_plane_addresses(configured)
    }

    /// Returns what all features add to a Service that has its addresses.
    pub(super) fn contribution(
        &self,
        eligible: &EligibleService<'_>,
        parts: &ServiceParts,
        rules: &TrafficRules,
        state: &State,
        config: &Config,
    ) -> Contribution {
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

    /// Returns what is wrong with the DHCP lease of `service`. Only its holder knows that.
    pub(super) fn lease_warning(&self, service: &Service) -> Option<ServiceWarning> {
        self.dhcp.problem(&service.key).as_ref().map(LeaseProblem::warning)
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
        plan.peers = bgp::peers::plan_peers(&self.bgp_peers, state, config, &mut plan.node_errors);
        plan.named_peers =
            bgp::named_peers::plan_sessions(&mut plan.peers, &self.bgp_passwords, state, config);
    }

    /// Returns whether the cloud, if there is one, moves addresses to this node.
    pub(super) fn cloud_access(&self) -> CloudAccess {
        self.cloud.access()
    }

    /// Adds what depends on Services and VIP groups to `plan`. `routed` are the control-plane addresses to advertise.
    pub(super) fn add_to_plan(
        &self,
        plan: &mut Plan,
        services: &ServicePlan,
        routed: &[Vip],
        state: &State,
        config: &Config,
    ) {
        if config.services && state.is_synced() {
            plan.dns_names = self.dns_names(state, config, services.owns_default_group);
            plan.networks = pool_networks::planning::plan(state, config);
        }
        plan.port_mappings = Arc::clone(&services.features.port_mappings);
        plan.dsr = Arc::clone(&services.features.dsr);
        plan.ping_addresses = Arc::clone(&services.features.ping_addresses);
        plan.egress = egress::planning::complete(&services.features.egress, state);
        plan.networks.has_egress = !plan.egress.addresses.is_empty();
        // Without carrier the silence of another node is the fault of this one.
        let reports_lost_nodes = services.owns_default_group
            && !state.cluster.suspect_nodes().is_empty()
            && cluster_link::check(state, config) == CheckResult::Passed;
        plan.lost_nodes = lost_nodes::planning::complete(
            &services.features.lost_nodes,
            &self.backends,
            reports_lost_nodes,
            state,
            config,
        );
        let advertised = services.features.routes.with_control_plane(routed, config);
        (plan.routes, plan.draining_routes) = (advertised.routes, advertised.draining);
        services.features.routes.add_to_named_peers(&mut plan.named_peers);
        if !state.shutting_down {
            plan.udp_addresses = Arc::clone(&services.features.udp_addresses);
            let records = egress::planning::holder_annotations(&services.features.egress, state);
            plan.add_annotations(records, config);
            plan.node_errors.extend(self.cloud.control_plane_errors(state));
        }
    }

    /// Takes this node out of the candidates for the VIP groups and DSR shares of `plan` that it cannot serve.
    pub(super) fn give_up_unusable(&self, plan: &mut Plan, config: &Config) {
        for groups in plan.vip_groups.values_mut() {
            self.cloud.give_up_refused(groups);
            pool_networks::planning::give_up_unrouted(groups, &self.network_problems);
        }
        dsr::planning::give_up_unrouted(
            &mut plan.dsr,
            &self.network_problems.unrouted,
            &config.node,
        );
    }

    /// Adds the checks for those VIP groups of `plan` whose owner restarts, and their results.
    pub(super) fn plan_restart_checks(&self, plan: &mut Plan, state: &State, config: &Config) {
        plan.restart_checks = self.restart_check.plan(&plan.vip_groups, state, config);
        plan.unserved_groups = self.restart_check.unserved_groups.clone();
    }

    /// Adds the DHCP leases to `plan`. They are held by the owners of `groups`, which it completes.
    pub(super) fn plan_dhcp_leases(
        &self,
        plan: &mut Plan,
        services: &ServicePlan,
        groups: &mut PlannedGroups,
        state: &State,
        config: &Config,
    ) {
        if !dhcp::planning::is_used(&self.dhcp, config) {
            return;
        }
        let resolver = InterfaceResolver::new(state, config);
        let requested = dhcp::planning::requested_interfaces(&self.dhcp).into_iter();
        let by_interface = requested
            .filter(|_| state.is_synced())
            .map(|name| (name, groups.add_for_dhcp(name, &resolver, state, config)));
        let groups = Groups {
            by_interface: by_interface.collect(),
            default: default_group(&resolver, state, config),
            control_plane: groups.control_plane.clone(),
            of_service: &|key| services.groups.group_of(key, &resolver),
        };
        plan.dhcp =
            Arc::new(dhcp::planning::plan(&self.dhcp, &groups, services.vips(), &resolver, state));
        if state.is_synced() && !state.shutting_down {
            let records =
                dhcp::planning::holder_annotations(&self.dhcp, services.owns_default_group, state);
            plan.add_annotations(records, config);
        }
    }

    /// Adds what features know to the `report` for `kube-vip status`.
    pub(super) fn add_dhcp_leases_to_report(&self, report: &mut ServiceReport) {
        report.dhcp_leases = dhcp::planning::report(&self.dhcp);
    }

    /// Adds what features know of `service`, which has `vips`, to its entry in that report.
    pub(super) fn add_port_mapping_statuses(
        &self,
        status: &mut ServiceStatus,
        service: &Service,
        vips: &[Vip],
    ) {
        status.port_mappings = port_mapping::plan::statuses(service, vips, &self.port_mappings);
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
        (state, features): (&State, &Features),
        config: &Config,
    ) {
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
            &features.egress,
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
        let wanted = self.mapping_removals.update(
            &plan.port_mappings,
            &features.port_mappings,
            state,
            &config.node,
            now,
        );
        let groups = || plan.vip_groups.values().flat_map(|groups| groups.values());
        let is_in_use = |vip| groups().any(|group| group.vips.contains(&vip));
        let unleased =
            self.leases.update_and_list_unleased(&features.dhcp, &plan.dhcp, &wanted, is_in_use);
        self.mapping_removals.limit(&unleased, now);
        for kept in self.mapping_removals.add_to(&mut plan.port_mappings, is_in_use, state) {
            if config.port_filter {
                let rules = Arc::make_mut(&mut plan.traffic_rules);
                let open = || open_ports_without_service(kept.vip, state);
                rules.open_ports.entry(kept.vip).or_insert_with(open);
                port_mapping::planning::open_client_ports(rules, [kept.vip]);
            }
            if !is_in_use(kept.vip) {
                self.leases.add_kept_lease_to_plan(kept.vip, &mut plan.dhcp);
                plan.kept_vips.insert(kept.clone());
                Arc::make_mut(&mut plan.routed_vips).insert(kept);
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
