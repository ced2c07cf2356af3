//! BGP-4 (RFC 4271): messages, and the session with one peer.

pub mod adj_rib_out;
mod aggregates;
pub mod connection;
pub mod fsm;
pub mod message;
pub mod named_peers;
pub mod node_peers;
pub mod notification;
pub mod open;
pub mod options;
pub mod other_speaker;
pub mod peers;
pub(crate) mod pool_rules;
pub mod route_delivery;
pub mod routes;
pub mod session_health;
pub mod session_status;
pub mod update;
