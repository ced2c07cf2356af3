//! Rules of the announcer without I/O: configuration, cluster state, planner, leader election and Lease records. Input
//! is an [`state::Event`], output a [`planner::Plan`].

pub mod address_ownership;
pub mod announce_schedule;
pub mod api_server_health;
pub mod balancer;
pub mod cloud;
pub mod cluster_id;
pub mod config;
pub mod dhcp;
pub mod dns;
pub mod doctor;
pub mod drain;
pub mod election;
pub mod fence;
pub mod forwarding;
pub mod health_checks;
pub mod host_network;
pub mod interface;
pub mod kernel_features;
pub mod log_batch;
pub mod manifest;
pub mod node_bgp_peers;
pub mod owner_leases;
pub mod planner;
pub mod port_mapping;
pub mod problems;
pub mod raft;
pub mod rate_limiter;
pub mod readiness;
pub mod reserved_addresses;
pub mod service_names;
pub mod state;
pub mod status;
pub mod tenants;
pub mod vip_groups;
pub mod warning_schedule;
