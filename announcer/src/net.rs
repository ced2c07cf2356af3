//! The kernel's network configuration: links, addresses, routes, packet filter, sockets.

pub mod addresses;
pub mod conntrack;
pub(crate) mod handshake;
pub(crate) mod kube_proxy;
pub mod link_monitor;
pub(crate) mod netfilter;
pub mod nftables;
pub mod packet_socket;
pub mod rtnetlink;
pub(crate) mod send_queue;
pub(crate) mod strict_arp;
pub(crate) mod tcp_sockets;
pub(crate) mod tls;
