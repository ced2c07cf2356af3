//! Assigns addresses to Services: watches the cluster, gets a plan from the `ipam` package, and writes it.

pub mod app;
pub mod commands;
pub mod config;
mod config_map_reporter;
pub mod controller;
mod metal;
pub mod metrics;
mod original_provider;
pub mod problem_metrics;
mod ready_pods;
mod ready_writer;
pub mod reserved_addresses;
mod similar_config_map;
