//! The fields of Services and EndpointSlices that are needed to choose an endpoint in the place of kube-proxy.

use crate::hash::hash64;
use crate::port::ServicePort;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// The name of a zone or of a node in topology hints, as a hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct HintName(u64);

impl HintName {
    /// Hashes `name`.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self(hash64(name.as_bytes()))
    }
}

/// What kube-proxy considers of an endpoint, beside its address and whether it is ready.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct EndpointDetails {
    /// It is terminating and still serving, so it gets connections if no endpoint is ready.
    pub is_draining: bool,
    /// `hints.forZones`.
    pub for_zones: Box<[HintName]>,
    /// `hints.forNodes`.
    pub for_nodes: Box<[HintName]>,
}

/// The name of a port, as a hash: names are only compared, and every node keeps those of all Services. The default is no name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct PortName(u64);

impl PortName {
    /// Hashes `name`. An empty name is the same as none.
    #[must_use]
    pub fn new(name: Option<&str>) -> Self {
        match name {
            None | Some("") => Self::default(),
            Some(name) => Self(hash64(name.as_bytes())),
        }
    }
}

/// A port of an EndpointSlice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndpointPort {
    /// Name of the port of the Service.
    pub name: PortName,
    /// Where the endpoints of this slice listen.
    pub target: ServicePort,
}

/// What a Service with policy Cluster says about the choice of its endpoints.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LostNodeOptions {
    /// [`crate::annotations::AVOID_LOST_NODES`] turns the feature off, or kube-proxy would not follow a loss.
    pub is_off: bool,
    /// The names of its ports, in their order; empty if none has a name.
    pub port_names: Box<[PortName]>,
    /// The valid entries of `spec.loadBalancerSourceRanges`; `None` if it admits every client.
    pub source_ranges: Option<Box<[IpNet]>>,
}
