//! Makes VIPs reachable from this node: watches the cluster and the host, plans with `announcer-core`, and applies
//! the plan.

pub mod address_metrics;
mod address_probes;
pub mod admin;
pub mod app;
pub mod balancer;
pub mod bfd;
pub mod bgp;
pub mod cloud;
pub mod commands;
pub mod config;
pub mod controller;
pub mod dhcp;
pub mod dns;
pub mod election;
pub mod health_probes;
pub mod heartbeat;
pub mod instance_lock;
pub mod k8s;
pub mod metrics;
pub mod net;
pub mod ownership_events;
pub mod ownership_source;
pub mod port_mapping;
pub mod raft;
pub mod receive_time;
pub mod reload;
pub mod service_warnings;
pub mod timer;
pub mod vip;
