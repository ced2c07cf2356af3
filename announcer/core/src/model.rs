//! What the planner and several features speak of. Imports no feature.

pub mod bgp_peer;
pub mod config;
pub mod forwarding_advert;
pub mod heard_members;
pub mod hello;
pub mod host_network;
pub mod interface;
pub mod interface_input;
pub mod problems;
pub mod recorded_owners;
pub mod tenants;
pub mod traffic_rules;
pub mod vip_groups;
