//! Ports that no Service gets on the address of a node or of the control plane. kube-proxy would send
//! their traffic to the pods of the Service, and the cluster could not be run or repaired any more.

use crate::port::{Protocol, ServicePort};

/// Returns what listens on `port` of a node by default, if the cluster depends on that.
#[must_use]
pub const fn purpose(port: ServicePort) -> Option<&'static str> {
    Some(match (port.protocol, port.port) {
        (Protocol::Tcp, 22) => "SSH",
        (Protocol::Tcp, 6443) => "the API server",
        (Protocol::Tcp, 2379..=2381) => "etcd",
        (Protocol::Tcp, 10248 | 10250 | 10255) => "the kubelet",
        (Protocol::Tcp, 10249 | 10256) => "kube-proxy",
        (Protocol::Tcp, 10257) => "the controller manager",
        (Protocol::Tcp, 10259) => "the scheduler",
        (Protocol::Tcp, 9345) => "the supervisor of RKE2",
        (Protocol::Tcp, 50000 | 50001) => "the API of Talos",
        (Protocol::Tcp, 2112 | 2113) | (Protocol::Udp, 2119) => "kube-vip",
        (Protocol::Tcp, 179) => "BGP",
        (Protocol::Udp, 3784 | 4784) => "BFD",
        (Protocol::Udp, 4789 | 6081 | 8472) => "the tunnels of the pod network",
        _ => return None,
    })
}
