//! The Services that use direct server return, and the part of them that one interface has.

use crate::dsr::message::AddressId;
use crate::model::forwarding_advert::NodeAddresses;
use crate::model::interface::InterfaceName;
use crate::model::port_blocks::AnswerPlans;
use crate::model::state::health::KubeProxyHealth;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use types::address::Vip;
use types::kubernetes::{NodeHealth, NodeName, ServiceKey, ServicePort};

/// Limit of addresses of Services: a DSR hello may have to list all of them.
pub const MAX_ADDRESSES: usize = 256;
/// Limit of their ports together; each is an element of a map in the kernel.
pub const MAX_PORTS: usize = 8_192;

/// A Service that asks for direct server return, and may have it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DsrService {
    /// Its UID.
    pub uid: String,
    /// Time of its creation; beyond the limits, the older ones are served.
    pub created: i64,
    /// Where it is announced.
    pub interface: InterfaceName,
    /// Its addresses that kube-proxy knows of, because they are in the status.
    pub vips: Vec<Vip>,
    /// Its TCP and UDP ports.
    pub ports: Vec<ServicePort>,
    /// All connections of a client go to one node (`sessionAffinity: ClientIP`).
    pub has_affinity: bool,
    /// Where kube-proxy on this node may say whether it has an endpoint; empty with policy Cluster.
    pub health_checks: Vec<SocketAddr>,
    /// Nodes with ready endpoints, and their number.
    pub endpoints: BTreeMap<NodeName, u16>,
    /// The node that announces it, as far as this one knows.
    pub owner: Option<NodeName>,
}

/// All such Services. Plans share those that have not changed.
pub type DsrServices = BTreeMap<ServiceKey, Arc<DsrService>>;

/// One address of a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceAddress {
    /// Name of the Service.
    pub key: ServiceKey,
    /// The address.
    pub vip: Vip,
    /// The Service.
    pub service: Arc<DsrService>,
}

/// Addresses of Services, by their IDs in DSR hellos.
pub type ServiceAddresses = BTreeMap<AddressId, ServiceAddress>;

/// What the state machine of an interface has to do.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InterfacePlan {
    /// Kernel index of the interface.
    pub interface_index: u32,
    /// Addresses of this node on it.
    pub own_addresses: NodeAddresses,
    /// Time for which a bond below it may be silent.
    pub bond_failover_time: Duration,
    /// [`crate::dsr::message::cluster_id`].
    pub cluster: u64,
    /// Health of this node.
    pub health: NodeHealth,
    /// Health of kube-proxy on this node.
    pub kube_proxy: KubeProxyHealth,
    /// The addresses on it.
    pub addresses: ServiceAddresses,
    /// The addresses with egress on it.
    pub answers: AnswerPlans,
}

/// The Services within the limits, and the others.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Admission {
    /// Addresses of the Services within the limits.
    pub by_interface: BTreeMap<InterfaceName, ServiceAddresses>,
    /// The Services beyond the limits.
    pub refused: DsrServices,
}

/// Applies the limits, so that a new Service never displaces an older one.
#[must_use]
pub fn admit(services: &DsrServices) -> Admission {
    let mut by_age: Vec<_> = services.iter().collect();
    by_age.sort_by_key(|(_, service)| service.created);
    let (mut admission, mut addresses, mut ports) = (Admission::default(), 0, 0);
    for (key, service) in by_age {
        let more_ports = service.vips.len() * service.ports.len();
        if addresses + service.vips.len() > MAX_ADDRESSES || ports + more_ports > MAX_PORTS {
            admission.refused.insert(key.clone(), Arc::clone(service));
            continue;
        }
        (addresses, ports) = (addresses + service.vips.len(), ports + more_ports);
        let on_interface = admission.by_interface.entry(service.interface.clone()).or_default();
        for vip in service.vips.iter().copied() {
            let address = ServiceAddress { key: key.clone(), vip, service: Arc::clone(service) };
            on_interface.entry(AddressId::new(&service.uid, vip)).or_insert(address);
        }
    }
    admission
}

#[cfg(test)]
mod tests {
    use super::*;
    use types::kubernetes::Protocol;

    fn refused(sizes: &[(i64, u8, u16)]) -> Vec<String> {
        let service = |(created, addresses, ports): (i64, u8, u16)| DsrService {
            uid: created.to_string(),
            created,
            interface: InterfaceName("eth0".to_owned()),
            vips: (1..=addresses).map(|last| Vip::new([192, 0, 2, last].into()).unwrap()).collect(),
            ports: (1..=ports).map(|port| ServicePort { protocol: Protocol::Tcp, port }).collect(),
            has_affinity: false,
            health_checks: Vec::new(),
            endpoints: BTreeMap::new(),
            owner: None,
        };
        let named = ('a'..).zip(sizes).map(|(name, size)| {
            (ServiceKey::new("shop", name.to_string()), Arc::new(service(*size)))
        });
        admit(&named.collect()).refused.keys().map(|key| key.name.to_string()).collect()
    }

    #[test]
    fn limits_refuse_the_newer_service_and_leave_room_for_small_ones() {
        assert_eq!(refused(&[(2, 57, 1), (1, 200, 1), (3, 56, 1)]), ["a"]);
        assert_eq!(refused(&[(1, 4, 2_000), (2, 1, 193), (3, 1, 192)]), ["b"]);
    }
}
