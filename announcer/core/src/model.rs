//! Types that the planner and several features share. Imports no feature.

pub mod affected;
pub mod arp_budget;
pub mod bgp_peer;
pub mod config;
pub mod eligible_service;
pub mod forwarding_advert;
pub mod heard_members;
pub mod hello;
pub mod host_network;
pub mod interface;
pub mod interface_input;
pub mod interface_resolver;
pub mod lifetime;
pub mod links;
pub mod needs;
pub mod options;
pub mod peer_vip;
pub mod port_blocks;
pub mod problems;
pub mod recorded_owners;
pub mod reserved_addresses;
pub mod state;
pub mod tenants;
pub mod traffic_rules;
pub mod vip_groups;
pub mod vlan;
