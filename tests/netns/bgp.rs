//! The announcer beside real routers: FRR, BIRD 2 and GoBGP, each on a host of its own. Needs root, the programs,
//! `tests/bed/bed.sh build`, and the Debian packages frr, bird2 and gobgpd.

#![expect(clippy::indexing_slicing, reason = "what a JSON value lacks is null")]

mod aggregates;
mod control_plane;
mod distant_peers;
mod ecmp;
mod first_sessions;
pub(crate) mod fixture;
mod hints;
mod interop_cases;
mod interop_matrix;
mod kube_proxy;
mod leader_election;
mod malformed_peer;
mod mixed_modes;
mod named_peers;
mod node_annotations;
mod other_hosts;
mod other_speaker;
mod ping;
mod restarts;
mod router_config;
mod routing_table_mode;
mod two_uplinks;
