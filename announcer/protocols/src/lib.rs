//! Wire formats and protocol state machines of the announcer, without any I/O: bytes in, values out, and back.
//!
//! Decoders accept untrusted input: they are bounded, never panic, and report the offset at which decoding failed.
//!
//! - [`ethernet`]: Ethernet frame header
//! - [`arp`]: gratuitous ARP, which announces an IPv4 address, and ARP probes
//! - [`ndp`]: unsolicited neighbor advertisements and solicitations, the same for IPv6
//! - [`bgp`]: BGP messages and the state machine of a session that only advertises routes
//! - [`bfd`]: BFD packets and sessions, which detect that a BGP peer is unreachable
//! - [`dhcp`]: DHCPv4 and DHCPv6 clients, whose leases move between nodes
//! - [`hello`]: hellos, by which nodes agree on the owner of each VIP group
//! - [`conntrack`]: listing and deleting connection tracking entries of the kernel
//! - [`netlink`]: messages and attributes that all these kernel interfaces share
//! - [`nftables`]: the part of nftables that the fence and the port filter need
//! - [`port_mapping`]: PCP, NAT-PMP and UPnP, which ask a router to forward ports
//! - [`proxy_protocol`]: headers that tell the backend of a load balancer the address of the client

pub mod arp;
pub mod bfd;
pub mod bgp;
pub mod checksum;
pub mod conntrack;
pub mod dhcp;
pub mod ethernet;
pub mod hello;
pub mod ndp;
pub mod netlink;
pub mod nftables;
pub mod port_mapping;
pub mod proxy_protocol;
