//! Hosts outside a cluster: a VIP by hellos and raft, load balancers on it, and the Debian package. Needs root and the programs.

#![allow(clippy::print_stdout, reason = "tests print measured outages, shown with --nocapture")]

mod balancing;
mod checks;
mod choice;
mod documentation;
mod example;
mod failover;
pub(crate) mod fixture;
mod from_haproxy;
mod limits;
mod listeners;
mod needless_moves;
mod own_ports;
mod package;
mod raft;
mod reload;
mod several_vips;
mod unicast;
mod upgrade;
