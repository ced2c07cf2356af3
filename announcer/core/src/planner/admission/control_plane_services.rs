//! Services on the control-plane address. Such a Service only gets the address in its status, by which
//! kube-proxy serves its ports there. It is in no VIP group, so nothing that happens to it can move
//! or remove the address.

use crate::model::config::Config;
use crate::model::problems::{NotAnnouncedReason, without_remedy};
use crate::model::state::State;
use crate::planner::state::Inputs;
use types::address::Vip;
use types::annotations::{DSR, EGRESS};
use types::host_ports;
use types::kubernetes::Service;
use types::node_status::problem::NodeProblem;

const SETTING: &str = "svc_control_plane_namespaces";

/// Returns whether `vip` of `service` is an address of the control plane.
pub(crate) fn is_control_plane_address(vip: Vip, service: &Service, state: &State) -> bool {
    if state.control_plane.iter().flatten().any(|own| *own == vip)
        || state.cluster.addresses.control_plane().contains(&vip.ip())
    {
        return true;
    }
    // A node that cannot read the Lease, or resolve the name, must not announce it for the Service.
    !knows_addresses(state) && service.control_plane_vips().contains(&vip)
}

fn knows_addresses(state: &State) -> bool {
    state.control_plane.as_ref().is_some_and(|vips| !vips.is_empty())
        || !state.cluster.addresses.control_plane().is_empty()
}

/// Checks a Service that has the address in its status. kube-proxy follows the status alone, so this
/// also applies to one that is ignored, is being deleted, or has a typing error in its request.
pub(super) fn check_status(
    service: &Service,
    inputs: &Inputs<'_>,
) -> Result<(), NotAnnouncedReason> {
    let Inputs { state, config, .. } = inputs;
    if !config.class.accepts(service.load_balancer_class.as_deref()) {
        return Ok(());
    }
    for vip in service.control_plane_vips().iter().filter(|vip| service.has_in_status(**vip)) {
        if !is_control_plane_address(*vip, service, state) {
            let cause = format!("{vip} is not the control-plane address any more");
            return Err(NotAnnouncedReason::AddressTaken(without_remedy(cause)));
        }
        check_service(*vip, service, inputs)?;
    }
    Ok(())
}

/// Returns whether `vips` of `service` are those of the control plane.
///
/// # Errors
/// One of them is, and the Service may not have it.
pub(super) fn check_request(
    service: &Service,
    vips: &[Vip],
    inputs: &Inputs<'_>,
) -> Result<bool, NotAnnouncedReason> {
    let is_of_control_plane = |vip: &Vip| is_control_plane_address(*vip, service, inputs.state);
    let Some(vip) = vips.iter().copied().find(is_of_control_plane) else { return Ok(false) };
    check_service(vip, service, inputs)?;
    // The addresses of a Service move together.
    if let Some(other) = vips.iter().find(|other| !is_of_control_plane(other)) {
        return Err(NotAnnouncedReason::AddressTaken(NodeProblem::not_announced(
            format!("{vip} is the control-plane address, and {other} is not"),
            "use two Services",
        )));
    }
    Ok(true)
}

fn check_service(
    vip: Vip,
    service: &Service,
    inputs: &Inputs<'_>,
) -> Result<(), NotAnnouncedReason> {
    let Inputs { state, config, .. } = inputs;
    let obstacle = missing_permission(service, config)
        .or_else(|| used_port(service, state, config))
        .or_else(|| dangerous_feature(service, state, config));
    let Some(Obstacle { clause, remedy }) = obstacle else { return Ok(()) };
    let cause = format!("{vip} is the control-plane address{clause}");
    Err(NotAnnouncedReason::AddressTaken(NodeProblem::not_announced(cause, remedy)))
}

/// Why a Service may not have the control-plane address.
struct Obstacle {
    /// What follows "is the control-plane address" in the message.
    clause: String,
    remedy: String,
}

impl Obstacle {
    fn new(clause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { clause: clause.into(), remedy: remedy.into() }
    }
}

fn missing_permission(service: &Service, config: &Config) -> Option<Obstacle> {
    // Its controller writes the status, so nothing here could take a port back.
    if !config.class.accepts(service.load_balancer_class.as_deref()) {
        return Some(Obstacle::new("", "use another address"));
    }
    let namespace = &*service.key.namespace;
    let may_ask = config.control_plane_sharing.as_ref().is_some_and(|sharing| {
        sharing.namespaces.is_empty() || sharing.namespaces.contains(namespace)
    });
    if may_ask {
        return None;
    }
    Some(Obstacle::new(
        "",
        format!("use another address, or ask the administrator to add {namespace} to {SETTING}"),
    ))
}

fn used_port(service: &Service, state: &State, config: &Config) -> Option<Obstacle> {
    let recorded = &state.cluster.addresses.control_plane_record.ports;
    // The API server may listen on any port, also on 443.
    if config.control_plane.is_none() && knows_addresses(state) && recorded.is_empty() {
        return Some(Obstacle::new(
            ", and its Lease does not say which ports it uses",
            "upgrade kube-vip on the control planes",
        ));
    }
    let own = &config.control_plane_sharing.as_ref()?.used_ports;
    service.ports.iter().find_map(|port| {
        let is_configured = own.contains(port) || recorded.contains(port);
        let by_settings = is_configured.then_some("the control plane or kube-vip");
        let purpose = host_ports::purpose(*port).or(by_settings)?;
        Some(Obstacle::new(
            format!(", where port {port} is for {purpose}"),
            "use another port, or another address",
        ))
    })
}

fn dangerous_feature(service: &Service, state: &State, config: &Config) -> Option<Obstacle> {
    if state.network.has_ipvs() {
        return Some(Obstacle::new(
            ", which kube-proxy in mode ipvs would put on all nodes",
            "use another address, or change the mode and remove the interface kube-ipvs0",
        ));
    }
    if service.wants_egress() {
        return Some(Obstacle::new(
            ", which cannot follow pods for egress",
            format!("remove {EGRESS}"),
        ));
    }
    if service.wants_dsr(config.dsr) {
        return Some(Obstacle::new(
            ", which cannot have direct server return",
            format!("set {DSR} to false"),
        ));
    }
    None
}
