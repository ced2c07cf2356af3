//! The two programs in a real cluster: what addresses survive. Each test breaks something that all others need.
//!
//! Runs inside the test cluster, one test after the other.

mod api_server_outage;
mod back_to_original;
mod bgp_mode;
mod cloud_provider_failover;
mod deleted_pools;
mod documentation;
mod examples;
mod failover;
mod first_day;
mod gateways;
mod lost_nodes;
mod make_install;
mod node_addresses;
mod planned_moves;
mod plugin;
mod racks_and_dmz;
mod reboot;
mod upgrade;
mod upstream_manifests;
