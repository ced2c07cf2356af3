//! Compatibility with released versions: names of flags, variables, keys, objects, metrics, JSON fields, nftables tables and so on,
//! one fact a line in `tests/compatibility/VERSION/SUBJECT.txt`. Needs the programs (`KUBE_VIP_BIN_DIR`), root, BIRD, dnsmasq,
//! miniupnpd, etcd and kube-apiserver. Of a release before the last, only the stored data is left.
//!
//! ```text
//!   facts.rs          facts about one subject: recorded, or compared with every recording
//!   command_line.rs   flags, variables, keys, values, exit statuses, manifests
//!   host.rs           hellos, kernel objects, metrics and JSON of announcers on a network of their own
//!   allocation.rs     what the cloud provider writes to an API server
//!   files.rs          files of peers, load balancers and cloud APIs; tags of reservations; the notify command
//!   home_network.rs   identities and annotations of DHCP leases and port mappings
//!   raft.rs           messages between raft peers
//!   peers.rs          several VIPs, and the hash of a load balancer
//!   shared_addresses.rs  direct server return, egress, and conditions of Services
//!   datagrams.rs      signed hellos, and the messages of direct server return and egress
//!   access_flags.rs   the flags of hellos that tell the access to etcd, the API and routers
//!   named_pools.rs    the keys pool-NAME and peer-NAME, and what the cloud provider writes for named pools
//!   pool_announcements.rs  group names, subnet Leases, routing to a gateway, and passwords of peers
//!   lost_nodes.rs     the tables for a lost node, and the annotation that opts out
//!   conditions.rs     the conditions of Services, pools with the addresses of nodes, and the ports of the control plane
//!   subnet_conditions.rs  the conditions for addresses outside the pools, and for subnets that are missing or deprecated
//!   allocation_records.rs  each part of the annotation kube-vip.io/allocation
//!   plugin.rs         flags, JSON and exit statuses of kubectl vip, on the test cluster
//!   routed_node.rs    /summary, loop tables, host routes, BGP timers, Leases of a node, router-config and cleanup
//!   problems.rs       the problems in the JSON of status and doctor, and the condition for a missing right
//!   paused_owner.rs   the nftables set with which a successor holds resets back for a silent owner
//!   charts.rs         values of the charts that render without a cluster, and the names of their objects
//!   edited_services.rs  no upgrade moves a Service, whatever was edited before
//!   reference.rs      all documented metrics, annotations and reasons of Events
//! ```
//!
//! Under `tests/record-release.sh` the tests record the programs instead (docs/development/testing.md).

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "tests and what they stand on"
)]

mod access_flags;
mod allocation;
mod allocation_records;
mod announcer;
mod charts;
mod command_line;
mod conditions;
mod datagrams;
mod edited_services;
mod facts;
mod files;
mod home_network;
mod host;
mod leases;
mod lost_nodes;
mod named_pools;
mod objects;
mod paused_owner;
mod peers;
mod plugin;
mod pool_announcements;
mod problems;
mod raft;
mod reference;
mod routed_node;
mod shared_addresses;
mod subnet_conditions;
