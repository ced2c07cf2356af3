//! The announcer without I/O: rules, wire formats and state machines, one module for each feature.
//!
//! ```text
//!   doctor, status, planner  ->  features  ->  model, wire
//! ```
//!
//! Features do not import each other. The re-exported modules are in packages of their own, so that their unit tests compile without the rest.

pub use announcer_base::{model, wire};
pub use announcer_election::{election, leases};

pub mod address_probes;
pub mod balancer;
pub mod bfd;
pub mod bgp;
pub mod cloud;
pub mod cluster_id;
pub mod dhcp;
pub mod dns;
pub mod doctor;
pub mod dsr;
pub mod egress;
pub mod fence;
pub mod former_instances;
pub mod forwarding;
pub mod health;
pub mod kernel_features;
pub mod loop_filter;
pub mod lost_nodes;
pub mod manifest;
pub mod ping_replies;
pub mod planner;
pub mod pool_networks;
pub mod port_filter;
pub mod port_mapping;
pub mod raft;
pub mod restart_check;
pub mod shutdown_resets;
pub mod status;
pub mod subnets;
pub mod udp_flows;
pub mod vip;
