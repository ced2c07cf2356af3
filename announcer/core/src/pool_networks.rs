//! The networks of pools: VLAN interfaces, and policy routing that sends return traffic to the gateway of a pool.
//!
//! ```text
//!   request by eth1 to the pool --> conntrack mark --> packet mark on its answers --> routing rule --> default via GATEWAY
//! ```
//!
//! A rule for the source address would not do: answers are routed while their source is still the pod. Nothing here depends on a
//! Service or on the owner, so every candidate is prepared before it takes over.

pub mod options;
pub mod plan;
pub(crate) mod planning;
pub mod routing;
pub(crate) mod service_vlans;
pub mod table;

#[cfg(test)]
mod tests;
