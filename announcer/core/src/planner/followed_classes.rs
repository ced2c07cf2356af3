//! Services of other controllers whose addresses are announced from their status
//! (`lb_classes_from_status`). Nothing is written to them.
//!
//! Such a controller copies what a tenant asks for, so an address counts only inside a pool that
//! admits the Service.

use crate::model::problems::{MissingAddress, ServiceWarning, without_remedy};
use crate::model::state::cluster::Cluster;
use types::address::{AddressRequest, Vip};
use types::kubernetes::{ObjectKey, Service};
use types::limits::{MAX_ADDRESSES, check_limit};
use types::node_status::problem::{NodeProblem, ServiceCause};
use types::text::short_list;

/// Removes the requests of `service` that its controller answers, or that need records on the Service.
pub(super) fn drop_own_requests(service: &mut Service) {
    service.loadbalancer_ips = None;
    service.load_balancer_ip = None;
    service.options.dhcp = None;
    service.options.egress = None;
    service.options.port_mapping = None;
    let count = service.ingress.len();
    if let Err(message) = check_limit("the status", count, "addresses", MAX_ADDRESSES) {
        service.exceeded_limit.get_or_insert(message.into());
    }
}

/// Returns the addresses to announce for `service`.
pub(super) fn addresses(service: &Service, cluster: &Cluster) -> Vec<AddressRequest> {
    let mut addresses = Vec::new();
    for vip in vips_in_status(service).filter(|vip| cluster.pools.admits_address(service, *vip)) {
        if !addresses.contains(&AddressRequest::Vip(vip)) {
            addresses.push(AddressRequest::Vip(vip));
        }
    }
    addresses
}

/// kube-proxy does not serve an address with `ipMode: Proxy`.
fn vips_in_status(service: &Service) -> impl Iterator<Item = Vip> {
    service.ingress.iter().filter(|entry| entry.is_vip).flat_map(|entry| Vip::new(entry.ip))
}

/// Says why [`addresses`] are none. `config_map` has the pools.
pub(super) fn missing_address(service: &Service, config_map: &ObjectKey) -> MissingAddress {
    let listed = short_list(vips_in_status(service));
    let (label, problem) = if listed.is_empty() {
        let cause = "the controller of its class has written no address into its status";
        (ServiceCause::NoAddress, without_remedy(cause))
    } else {
        let problem = NodeProblem::not_announced(
            format!(
                "its status has {listed}, which no pool of the ConfigMap {config_map} has for this Service"
            ),
            "choose an address of a pool that admits it",
        );
        (ServiceCause::NotAllowed, problem)
    };
    let warning = ServiceWarning::NoAddress(problem.to_string());
    MissingAddress { label, problem, warning, empties_status: false }
}
