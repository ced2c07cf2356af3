//! Stage 1: decides whether a Service may have what it requests, whatever other Services request.

pub(super) mod control_plane_services;
pub(super) mod replaced;
pub(super) mod router_anycast;
pub(super) mod vips_of_nodes;

use crate::model::announcement::Announcement;
use crate::model::config::Config;
use crate::model::interface::{AddressOwner, InterfaceName};
use crate::model::problems::NotAnnouncedReason;
use crate::model::state::State;
use crate::planner::followed_classes;
use crate::planner::state::Inputs;
use ipnet::Ipv4Net;
use std::collections::BTreeMap;
use std::net::IpAddr;
use types::address::Vip;
use types::annotations::SERVICE_INTERFACE;
use types::kubernetes::Service;
use types::node_status::problem::NodeProblem;
use types::placement::known_pools::Obstacle;
use types::placement::place;
use types::tenants::REQUEST_ANOTHER;

/// Checks that `service` is for this program to announce, and within the limits.
///
/// # Errors
/// The first [`NotAnnouncedReason`] that has nothing to do with its addresses and endpoints.
pub(super) fn check_scope(service: &Service, config: &Config) -> Result<(), NotAnnouncedReason> {
    if service.ignored || service.options.is_cloud_control_plane {
        return Err(NotAnnouncedReason::Ignored);
    }
    let class = service.load_balancer_class.as_deref();
    let is_followed = class.is_some_and(|class| config.followed_classes.contains(class));
    if !config.class.accepts(class) && !is_followed {
        return Err(NotAnnouncedReason::ForeignClass);
    }
    if service.node_pool().is_some() {
        return Err(NotAnnouncedReason::NodeAddresses);
    }
    if service.deleting {
        return Err(NotAnnouncedReason::Deleting);
    }
    if let Some(mode) = config.unsupported_mode {
        return Err(NotAnnouncedReason::ModeUnsupported(mode));
    }
    match &service.exceeded_limit {
        Some(message) => Err(NotAnnouncedReason::LimitExceeded(message.to_string())),
        None => Ok(()),
    }
}

/// Returns the addresses of `service`; at least one.
///
/// # Errors
/// Why it has none, or may not have them.
pub(super) fn admitted_vips(
    service: &Service,
    host: &HostAddresses,
    inputs: &Inputs<'_>,
) -> Result<Vec<Vip>, NotAnnouncedReason> {
    let Inputs { all, state, config, .. } = inputs;
    let features = &all.features;
    control_plane_services::check_status(service, inputs)?;
    check_scope(service, config)?;
    state.cluster.tenant_rules.check_features(service)?;
    let requests = features
        .addresses_of(service, &state.cluster)
        .map_err(NotAnnouncedReason::AddressInvalid)?;
    let vips: Vec<Vip> = requests.iter().filter_map(|request| request.vip()).collect();
    // It is in no pool, and a kubelet may list it. The administrator's setting alone decides.
    if control_plane_services::check_request(service, &vips, inputs)? {
        return Ok(vips);
    }
    let pool = vips.first().and_then(|vip| state.cluster.pools.of(*vip));
    check_interface_name(service, &Announcement::resolve(config, pool, false))?;
    if vips.is_empty() && state.cluster.is_followed(service) {
        let missing = followed_classes::missing_address(service, &config.pools_config_map);
        return Err(NotAnnouncedReason::AddressMissing(Box::new(missing)));
    }
    if vips.is_empty() {
        let missing = features.missing_address(service, &requests).map(Box::new);
        return Err(
            missing.map_or(NotAnnouncedReason::NoAddress, NotAnnouncedReason::AddressMissing)
        );
    }
    for vip in &vips {
        check_address(service, *vip, features.is_leased(&service.key, *vip), host, inputs)?;
    }
    let pools = &state.cluster.pools;
    let Err(obstacle) = place(service, &vips, pools, config.modes()) else { return Ok(vips) };
    let problem = pools.explain(obstacle, service, &config.pools_config_map);
    Err(match obstacle {
        Obstacle::OtherNamespace { .. } => NotAnnouncedReason::NotAllowed(problem),
        Obstacle::PoolUnknown(_) | Obstacle::SeveralPools { .. } => {
            NotAnnouncedReason::PoolUnknown(problem)
        }
    })
}

fn check_interface_name(
    service: &Service,
    announcement: &Announcement,
) -> Result<(), NotAnnouncedReason> {
    // An annotation without effect must not cost a Service its address.
    if !announcement.layer2 || announcement.pool_with_interface().is_some() {
        return Ok(());
    }
    let interface = service.interface.as_deref().map(str::trim).filter(|name| !name.is_empty());
    if let Some(Err(error)) = interface.map(str::parse::<InterfaceName>) {
        return Err(NotAnnouncedReason::InterfaceInvalid(format!("{SERVICE_INTERFACE}: {error}")));
    }
    Ok(())
}

fn check_address(
    service: &Service,
    vip: Vip,
    is_leased: bool,
    host: &HostAddresses,
    inputs: &Inputs<'_>,
) -> Result<(), NotAnnouncedReason> {
    let Inputs { state, .. } = inputs;
    // The cloud provider may not know the purpose, and would choose the address again.
    let remedy = "keep it out of the pools, and use another address";
    let reserved = |purpose| NodeProblem::not_announced(format!("{vip} is {purpose}"), remedy);
    let is_only_a_vip = |node: &_| vips_of_nodes::is_only_a_vip(vip, service, node, inputs);
    if let Some(purpose) = state.cluster.addresses.reserved_purpose(vip, service, is_only_a_vip) {
        return Err(NotAnnouncedReason::AddressTaken(reserved(purpose)));
    }
    state.cluster.tenant_rules.check_address(service, vip, is_leased)?;
    let is_chosen = || service.allocation_record().is_some_and(|it| it.is_from_pool && it.has(vip));
    if service.was_refused(vip) && is_chosen() {
        return Err(NotAnnouncedReason::NotAllowed(NodeProblem::not_announced(
            format!("the cloud provider has refused {vip}, which is from a backup or a copy"),
            "give its pool a free address, or add this one to a pool if no other Service uses it",
        )));
    }
    if service.was_refused(vip) {
        return Err(NotAnnouncedReason::NotAllowed(NodeProblem::not_announced(
            format!(
                "the cloud provider has refused {vip}, because its pool does not admit the Service"
            ),
            REQUEST_ANOTHER,
        )));
    }
    if let Some(purpose) = host.reserved_purpose(vip, service) {
        return Err(NotAnnouncedReason::HostAddress(reserved(purpose)));
    }
    // The nodes of that subnet remove it from the status, so this node must not write it again.
    if state.cluster.subnets.is_network_or_broadcast(vip) && !service.has_in_status(vip) {
        let purpose = "the network or broadcast address of the subnet of other nodes";
        return Err(NotAnnouncedReason::HostAddress(reserved(purpose)));
    }
    Ok(())
}

/// Addresses that have another purpose on this host or its networks. Other nodes may not know them.
#[derive(Debug, Default)]
pub(super) struct HostAddresses {
    purposes: BTreeMap<IpAddr, &'static str>,
    /// Addresses of other programs that a legacy kube-vip may have left. This host does not answer its own probes.
    configured: BTreeMap<IpAddr, &'static str>,
}

impl HostAddresses {
    pub(super) fn new(state: &State, config: &Config) -> Self {
        let mut host = Self::default();
        let interface = config.services_interface.as_ref().or(state.network.default_interface());
        let interface = interface.filter(|_| config.arp && config.update_status);
        for address in state
            .network
            .other_addresses()
            .iter()
            .filter(|address| address.owner == AddressOwner::OtherProgram)
        {
            if address.is_host_prefix() {
                // Addresses of another instance have another mark, and are deprecated.
                if Some(&address.interface) == interface && !address.is_temporary {
                    host.configured.insert(address.ip, "an address of another program on a node");
                }
                continue;
            }
            host.configured.insert(address.ip, "the address of a node");
            // A /31 has neither (RFC 3021).
            if let IpAddr::V4(ip) = address.ip
                && let Ok(subnet) = Ipv4Net::new(ip, address.prefix_len)
                && address.prefix_len < 31
            {
                host.purposes.insert(subnet.network().into(), "the address of the nodes' subnet");
                host.purposes.insert(
                    subnet.broadcast().into(),
                    "the broadcast address of the nodes' subnet",
                );
            }
        }
        host
    }

    /// Returns what `vip` is, if `service` must not have it. An address that is in its status was left by a legacy kube-vip.
    fn reserved_purpose(&self, vip: Vip, service: &Service) -> Option<&'static str> {
        let configured = self.configured.get(&vip.ip()).filter(|_| !service.has_in_status(vip));
        self.purposes.get(&vip.ip()).or(configured).copied()
    }
}
