//! Makes VIPs reachable from this node: watches the cluster and the host, plans with `announcer-core`, and applies
//! the plan.

mod address_probes;
pub mod admin;
pub mod app;
pub mod balancer;
pub mod bfd;
pub mod bgp;
pub mod cloud;
mod cluster;
pub mod commands;
pub mod config;
pub mod context;
pub mod controller;
pub mod daemon;
pub mod dhcp;
pub mod dns;
pub mod dsr;
pub mod election;
pub mod fence;
pub mod forwarding;
pub mod health;
pub mod heartbeat;
pub mod instance_lock;
pub mod k8s;
pub mod kernel_features;
pub mod leases;
pub mod net;
pub mod port_filter;
pub mod port_mapping;
pub mod raft;
pub mod receive_time;
pub mod reload;
pub mod routing_table;
pub(crate) mod standalone;
mod subprocess;
pub mod timer;
pub mod vip;
