//! Limits of one Service and of named pools. They are applied on arrival, so that no object costs more memory or time than this.

use crate::annotations::{
    ANNOUNCED_BY_POOL, EGRESS_ALLOWED_NETWORKS, EGRESS_DENIED_NETWORKS, EGRESS_PORTS,
    LOADBALANCER_IPS, PORT_MAPPINGS, REFUSED_ADDRESSES,
};

/// Addresses and DNS names.
pub const MAX_ADDRESSES: usize = 32;
/// DNS names among them.
pub const MAX_DNS_NAMES: usize = 8;
/// Ports; TCP and UDP count separately.
pub const MAX_PORTS: usize = 2_048;
/// Addresses times ports: the status lists each port for each address.
pub const MAX_ADDRESS_PORTS: usize = 4_096;
/// Entries of `loadBalancerSourceRanges` whose clients avoid lost nodes. More do not get the Service refused.
pub const MAX_SOURCE_RANGES: usize = 256;
/// Source ranges of one family that the port filter takes, after they were aggregated. More do not get the Service refused.
pub const MAX_ENFORCED_SOURCE_RANGES: usize = 1_024;
/// Entries of `spec.externalIPs` that are read. More do not get the Service refused.
pub const MAX_EXTERNAL_IPS: usize = 256;
/// Nodes whose addresses are in the status. With two families that makes [`MAX_ADDRESSES`].
pub const MAX_LISTED_NODES: usize = MAX_ADDRESSES / 2;
/// Ports of a Service with the addresses of nodes, for [`MAX_ADDRESS_PORTS`].
pub const MAX_NODE_PORTS: usize = MAX_ADDRESS_PORTS / MAX_ADDRESSES;
/// Finalizers.
pub const MAX_FINALIZERS: usize = 64;
/// Bytes of an address list.
pub const MAX_ADDRESS_LIST_LEN: usize = 4_096;
/// Bytes of the record of port mappings, which the announcer writes.
const MAX_PORT_MAPPINGS_LEN: usize = 40_000;
/// Bytes of any other annotation that is read.
const MAX_ANNOTATION_LEN: usize = 1_024;
/// Limit of those that list networks or nodes for egress.
const MAX_EGRESS_LIST_LEN: usize = 8_192;
/// Bytes of an annotation of MetalLB. A longer one cannot be met, but does not get the Service refused.
pub const MAX_METALLB_ANNOTATION_LEN: usize = 256;
/// Bytes of all labels, written as `name=value,name=value`. With more, the Service matches no selector.
pub const MAX_LABELS_LEN: usize = 8_192;

/// Named pools in the ConfigMap.
pub const MAX_NAMED_POOLS: usize = 1_000;
/// BGP peers in the ConfigMap.
pub const MAX_NAMED_PEERS: usize = 1_000;
/// Communities of a pool or a peer. Those of both have to fit into one BGP message.
pub const MAX_COMMUNITIES: usize = 64;
/// Bytes of the value of a named pool or a peer.
pub const MAX_POOL_LEN: usize = 65_536;
/// Levels of nesting in that value.
pub const MAX_POOL_DEPTH: usize = 8;

/// Returns the limit of the annotation `name` in bytes; `None` if it belongs to another program.
#[must_use]
pub fn max_annotation_len(name: &str) -> Option<usize> {
    match name {
        LOADBALANCER_IPS | REFUSED_ADDRESSES | ANNOUNCED_BY_POOL => Some(MAX_ADDRESS_LIST_LEN),
        PORT_MAPPINGS => Some(MAX_PORT_MAPPINGS_LEN),
        EGRESS_PORTS | EGRESS_ALLOWED_NETWORKS | EGRESS_DENIED_NETWORKS => {
            Some(MAX_EGRESS_LIST_LEN)
        }
        _ => ["kube-vip.io/", "bgp.kube-vip.io/", "metal.equinix.com/eip-"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
            .then_some(MAX_ANNOTATION_LEN),
    }
}

/// Checks that `subject` has at most `limit` of `unit`.
///
/// # Errors
/// The message for the user.
pub fn check_limit(subject: &str, count: usize, unit: &str, limit: usize) -> Result<(), String> {
    if count <= limit {
        return Ok(());
    }
    Err(format!("{subject} has {count} {unit}, and the limit is {limit}: use fewer"))
}
