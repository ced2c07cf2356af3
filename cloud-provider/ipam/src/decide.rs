//! Decisions: what a Service should have. They borrow the state and change nothing.

pub(crate) mod admission;
pub(crate) mod adoption;
pub(crate) mod allocate;
pub(crate) mod cloud;
pub(crate) mod conflict;
pub(crate) mod control_plane_address;
pub(crate) mod decision;
pub(crate) mod edits;
pub(crate) mod external_ips;
pub(crate) mod moves;
pub(crate) mod node_addresses;
pub(crate) mod node_pools;
pub(crate) mod occupied_addresses;
pub(crate) mod outside_pool;
pub(crate) mod pool_marks;
pub(crate) mod refused_addresses;
pub(crate) mod requested;
pub(crate) mod service;
pub(crate) mod tenants;
pub(crate) mod unmet_requests;
pub(crate) mod unrequested;
pub(crate) mod unsafe_external_ips;
pub(crate) mod user_request;
pub(crate) mod wanted;
