//! Assigns addresses to Services: watches the cluster, gets a plan from the `ipam` package, and writes it.

pub mod app;
pub mod commands;
pub mod config;
pub mod controller;
mod invalid_pools;
mod metal;
pub mod metrics;
mod original_provider;
pub mod reserved_addresses;
