//! Decides whether a Service may have what it requests, whatever other Services request.

use crate::model::config::Config;
use crate::model::interface::InterfaceName;
use crate::model::problems::NotAnnouncedReason;
use crate::planner::reserved_addresses::HostAddresses;
use crate::planner::state::ClusterState;
use types::address::Vip;
use types::annotations::SERVICE_INTERFACE;
use types::kubernetes::Service;

/// Checks that `service` is for this program to announce, and within the limits.
///
/// # Errors
/// The first [`NotAnnouncedReason`] that has nothing to do with its addresses and endpoints.
pub(super) fn check_scope(service: &Service, config: &Config) -> Result<(), NotAnnouncedReason> {
    if service.ignored || service.options.is_cloud_control_plane {
        return Err(NotAnnouncedReason::Ignored);
    }
    if !config.class.accepts(service.load_balancer_class.as_deref()) {
        return Err(NotAnnouncedReason::ForeignClass);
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
    state: &ClusterState,
    config: &Config,
) -> Result<Vec<Vip>, NotAnnouncedReason> {
    check_scope(service, config)?;
    state.tenant_rules().check_features(service)?;
    let interface =
        service.interface.as_deref().map(str::trim).filter(|it| config.arp && !it.is_empty());
    if let Some(Err(error)) = interface.map(str::parse::<InterfaceName>) {
        return Err(NotAnnouncedReason::InterfaceInvalid(format!("{SERVICE_INTERFACE}: {error}")));
    }
    let requests = state.addresses_of(service).map_err(NotAnnouncedReason::AddressInvalid)?;
    if requests.is_empty() {
        let unresolved = state.unresolved_name(service);
        return Err(
            unresolved.map_or(NotAnnouncedReason::NoAddress, NotAnnouncedReason::NameNotResolved)
        );
    }
    let vips: Vec<Vip> = requests.iter().filter_map(|request| request.vip()).collect();
    if vips.is_empty() {
        let (dhcp, key) = (state.dhcp(), &service.key);
        return Err(NotAnnouncedReason::AwaitsDhcp(
            dhcp.refusal(key).or_else(|| dhcp.problem(key)),
        ));
    }
    vips.iter().try_for_each(|vip| check_address(service, *vip, host, state))?;
    Ok(vips)
}

fn check_address(
    service: &Service,
    vip: Vip,
    host: &HostAddresses,
    state: &ClusterState,
) -> Result<(), NotAnnouncedReason> {
    let detail = |purpose| format!("{vip} is {purpose}, use another address");
    let is_control_plane = state.control_plane_addresses().is_some_and(|it| it.contains(&vip));
    let in_cluster = is_control_plane.then_some("the control-plane address");
    if let Some(purpose) = in_cluster.or_else(|| state.cluster_addresses().purpose(vip, service)) {
        return Err(NotAnnouncedReason::AddressTaken(detail(purpose)));
    }
    let is_leased = state.dhcp().address(&service.key, vip.family()) == Some(vip);
    state.tenant_rules().check_address(service, vip, is_leased)?;
    host.purpose(vip, service).map_or(Ok(()), |it| Err(NotAnnouncedReason::HostAddress(detail(it))))
}
