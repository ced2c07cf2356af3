//! Switches and routers that count ARP, answer it or ignore it, and ports that block.

mod arp_budget;
mod blocked_ports;
mod fixture;
mod proxies;
