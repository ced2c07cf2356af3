//! Tests in network namespaces, with real peers. They need root; most start an API server, too.

mod bgp;
mod bonds;
mod booted;
mod cloud;
mod dhcp;
mod dsr;
mod egress;
mod gitops;
mod kernel;
mod l2_failover;
mod listeners;
mod lost_nodes;
mod monitoring;
mod older_roles;
mod platforms;
mod pool_networks;
mod pool_upgrade;
mod port_filter;
mod port_mapping;
mod random_walk;
mod restores;
mod standalone;
mod stopped_upgrade;
mod switches;
mod tenant_fields;
mod udp_flows;
