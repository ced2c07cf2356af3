//! Address management (IPAM) for Services: decides which addresses each Service gets. Pure: events in, a plan out.
//!
//! ```text
//!  Event --> IpamState::apply    Services, pools, addresses in use
//!                |
//!            IpamState::plan     reconciles only the Services that are affected by changes
//!                |
//!              Plan              at most one write or refusal per Service
//! ```
//!
//! Invariant: an address is held from the moment it is assigned until the watch shows that it is free. Two Services
//! with colliding ports therefore never get the same address, even if writes are reordered, lost or repeated.

mod admission;
pub mod allocate;
mod allocation_record;
pub mod announcing_nodes;
mod check_announcements;
pub mod check_config_map;
pub mod cloud;
mod cloud_needs;
pub mod config_map_status;
pub mod conflict;
mod control_plane_address;
mod edits;
pub mod explain;
mod external_ips;
pub mod fencing;
mod findings;
pub mod free_addresses;
pub mod metallb_import;
mod missing_config_map;
mod moves;
mod node_addresses;
mod node_pools;
pub mod node_state;
mod occupied_addresses;
mod outside_pool;
pub mod plan;
mod pool_choice;
mod pool_marks;
pub mod pools_report;
mod port_ranges;
pub mod ready_condition;
pub mod reconcile;
pub mod refusal;
mod refused_addresses;
mod request;
pub mod service_write;
mod sharing_keys;
mod sorted_vec_set;
pub mod state;
mod tenants;
mod unmet_requests;
mod wait_queues;

#[cfg(test)]
mod tests;
