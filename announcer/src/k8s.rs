//! Reads from and writes to the API server.

pub mod cluster_id;
pub(crate) mod control_plane_lease;
pub mod lease_owner;
pub mod node_labels;
pub mod node_name;
pub(crate) mod node_sample;
pub mod nodes;
pub(crate) mod partial_object;
mod pools;
pub mod provider_id;
pub mod service_status;
pub mod unwatched_addresses;
pub mod view;
pub mod watch;
