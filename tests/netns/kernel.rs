//! What the announcer does to a real kernel, and what it sees there, judged by tcpdump, `ip` and a neighbor's tables.
//!
//! Every test makes two hosts of its own (network namespaces) on one cable, and needs root for that, and the Debian
//! packages busybox-static, conntrack, iproute2, nftables and tcpdump. Where one of them is missing the test fails and says which.

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "tests and what they stand on"
)]

mod addresses;
mod announce;
mod arp_replies;
mod bfd;
mod connections;
mod fence;
mod fence_table;
mod hello_thread_fixture;
mod hellos;
mod ipvs;
mod link_monitor_model;
mod many_connections;
mod monitor;
mod packet_socket;
mod port_filter;
mod routes;
mod vip_manager;
mod vlans;
mod vm;
