//! The state of the features, the events that change it, and what the stages ask of it. `feature_plans` plans with it.

use crate::bgp::named_peers::{PasswordFiles, Passwords};
use crate::bgp::peers::DiscoveredPeers;
use crate::bgp::route_delivery::{KnownSessions, SessionResult};
use crate::cloud::planning::CloudState;
use crate::dhcp::plan::{LeaseProblem, LeaseStatuses};
use crate::dhcp::services::DhcpServices;
use crate::dns::ResolvedNames;
use crate::dns::service_names::ServiceNames;
use crate::dsr::report::Problems;
use crate::egress::planning::EgressState;
use crate::egress::report::NodeReport;
use crate::lost_nodes::backends::Backends;
use crate::model::affected::Affected;
use crate::model::bgp_peer::NodePeers;
use crate::model::config::Config;
use crate::model::eligible_service::AnnotationChanges;
use crate::model::needs::CloudAccess;
use crate::model::problems::{MissingAddress, ServiceWarning};
use crate::model::state::State;
use crate::model::state::cluster::Cluster;
use crate::planner::followed_classes;
use crate::pool_networks::plan::NetworkProblems;
use crate::pool_networks::service_vlans::ServiceVlans;
use crate::port_mapping::record::Outcomes;
use crate::restart_check::planning::{RestartCheckEvent, RestartCheckState};
use crate::{dhcp, dsr, egress, port_mapping};
use std::collections::BTreeSet;
use types::address::{AddressRequest, AddressSource, InvalidVipError, MacAddress, Vip};
use types::kubernetes::{NodeName, Service, ServiceKey};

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
    pub(super) dhcp: DhcpServices,
    pub(super) port_mappings: Outcomes,
    pub(super) dsr_problems: Problems,
    pub(super) egress: EgressState,
    pub(super) vlans: ServiceVlans,
    pub(super) network_problems: NetworkProblems,
    pub(super) cloud: CloudState,
    pub(super) bgp_peers: DiscoveredPeers,
    pub(super) bgp_passwords: Passwords,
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

    /// Returns what is wrong with the DHCP lease of `service`. Only its holder knows that.
    pub(super) fn lease_warning(&self, service: &Service) -> Option<ServiceWarning> {
        self.dhcp.problem(&service.key).as_ref().map(LeaseProblem::warning)
    }

    /// Returns whether the cloud, if there is one, moves addresses to this node.
    pub(super) fn cloud_access(&self) -> CloudAccess {
        self.cloud.access()
    }
}
