//! Announcers on a segment alone: cables, processes and frames fail, and one node owns each address before and after.
//! Needs root, the programs and `tests/bed/bed.sh build`.

#![allow(clippy::print_stdout, reason = "what clients saw, for whoever asks with --nocapture")]

mod api_faults;
mod bad_cable;
mod cleanup;
mod cluster_link;
mod commands;
mod control_plane;
mod default_route;
mod faults;
mod foreign_addresses;
pub(crate) mod health;
mod home_network;
mod instance_names;
mod joins;
mod keepalived_baseline;
mod kept_connections;
mod limits;
mod long_running;
mod lost_nodes;
mod node_addresses;
mod observability;
mod old_prefix;
mod pauses;
mod pending;
mod pool_edits;
mod preferred_nodes;
mod process_pairs;
mod reboots;
mod regrouping;
mod restarts;
mod slow_api;
mod standby;
mod subnets;
pub(crate) mod summary;
mod tenants;
mod two_clusters;
