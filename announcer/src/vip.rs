//! VIPs on interfaces: addresses, fences and gratuitous ARP.

pub mod gratuitous_arp;
mod host_addresses;
pub mod manager;
pub mod state;
mod tables;
