//! Checks of what a node needs to serve addresses: when they count as passed or failed.

pub mod access;
pub mod api_server;
pub mod checks;
pub mod cluster_link;
pub mod kube_proxy;
pub mod local_addresses;
pub mod options;
pub mod stop_cause;
