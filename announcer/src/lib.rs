//! Makes VIPs reachable from this node: watches the cluster and the host, plans with `announcer-core`, and applies
//! the plan.

// The command line and the settings.
pub mod commands;
pub mod config;
pub mod reload;

// The process: its start, its tasks, and the loop from events to the plan.
pub mod admin;
pub mod app;
pub mod context;
pub mod controller;
pub mod daemon;
pub mod heartbeat;
pub mod instance_lock;

// What the plan is made from.
mod address_probes;
mod cluster;
pub mod dns;
pub mod health;
pub(crate) mod standalone;
mod subnets;

// Which node owns an address.
pub mod election;
pub mod fence;
mod former_instances;
pub mod leases;
pub mod raft;
mod restart_check;

// How the network learns of an address.
pub mod bfd;
pub mod bgp;
pub mod cloud;
pub mod dhcp;
mod kept_routes;
pub mod pool_networks;
pub mod port_mapping;
pub mod routing_table;
pub mod vip;

// What happens to its traffic.
pub mod balancer;
pub mod dsr;
pub mod egress;
pub mod forwarding;
mod host_connections;
mod loop_filter;
pub mod lost_nodes;
mod ping_replies;
pub mod port_filter;
mod shutdown_resets;
mod udp_flows;

// Access to Kubernetes and the kernel, which the features share.
pub mod k8s;
pub mod kernel_features;
pub mod memory_lock;
pub mod net;
pub mod receive_time;
mod subprocess;
mod table_keeper;
pub mod timer;
