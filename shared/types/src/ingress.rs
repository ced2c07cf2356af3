//! An address in the status of a Service.

use crate::port::ServicePort;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// Entry of `status.loadBalancer.ingress` with an IP address.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ingress {
    /// `ip`.
    pub ip: IpAddr,
    /// Whether `ipMode` is `VIP` or missing: packets arrive at the node with this destination address.
    pub is_vip: bool,
    /// `ports`.
    pub ports: Vec<ServicePort>,
}
