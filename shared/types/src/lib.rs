//! Types shared by both programs. Pure: no clock, socket, file, environment or async.

pub mod address;
pub mod allocation;
pub mod annotations;
pub mod backoff;
pub mod bgp;
pub mod cloud_request;
pub mod dhcp;
pub mod egress;
pub mod hash;
pub mod help;
pub mod kubernetes;
pub mod labels;
pub mod leader_election;
pub mod limits;
pub mod log_once;
pub mod metal;
pub mod pools;
mod port;
pub mod port_mapping;
pub mod serde_map_as_pairs;
pub mod settings;
pub mod spelling;
pub mod state_machine;
pub mod status_conditions;
pub mod tenants;
pub mod text;
pub mod undone_writes;
