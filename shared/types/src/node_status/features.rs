//! The parts of the status that belong to single features.

use crate::address::Family;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

/// One address of a Service with direct server return, in `kube-vip status`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DsrStatus {
    /// The Service, as `namespace/name`.
    pub service: String,
    /// The address.
    pub address: IpAddr,
    /// The nodes that get connections; empty if the owner serves all.
    pub shares: Vec<ShareStatus>,
    /// Why other nodes get none.
    pub problems: Vec<String>,
}

/// A node that gets connections.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShareStatus {
    /// Its name.
    pub node: String,
    /// Its part of new connections, from 0 to 1.
    pub share: f64,
}

/// A Service with egress, in `kube-vip status`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EgressStatus {
    /// The Service, as `namespace/name`.
    pub service: String,
    /// The names of its pods on this node.
    pub pods: Vec<String>,
    /// The addresses that they connect from.
    pub addresses: Vec<EgressAddressStatus>,
    /// What goes wrong.
    pub problems: Vec<String>,
}

/// One of its addresses.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EgressAddressStatus {
    /// The address.
    pub address: IpAddr,
    /// The source ports of this node: `all`, or a range; `None` if it does not translate.
    pub ports: Option<String>,
    /// Their number.
    pub port_count: u16,
    /// The part of them that connections to one server take at most, from 0 to 1.
    pub usage: f64,
    /// The recorded ranges of each node.
    pub ranges: BTreeMap<String, Vec<String>>,
}

/// The state of this feature on one node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LostNodesStatus {
    /// Why it is off.
    pub off: Option<String>,
    /// Nodes that answer pings.
    pub answering: Vec<String>,
    /// Nodes whose loss would not be noticed, because they do not answer pings although they run, or have never answered.
    pub uncovered: Vec<String>,
    /// Nodes whose pods get no new connections.
    pub avoided: Vec<AvoidedNode>,
    /// Why the kernel does not do that.
    pub problem: Option<String>,
    /// No node is avoided, because kube-proxy has newer endpoints than this process.
    pub is_view_outdated: bool,
    /// The redirects for ingress controllers; `None` unless `svc_avoid_lost_backends` is set.
    pub redirects: Option<RedirectStatus>,
}

/// The state of the redirects on one node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RedirectStatus {
    /// Addresses of the controllers' pods on this node whose connections would be redirected.
    pub controller_pods: Vec<String>,
    /// Why others are not, and what to do.
    pub problems: Vec<String>,
}

/// A node whose pods get no new connections.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AvoidedNode {
    /// Its name.
    pub node: String,
    /// Time for which it has been avoided.
    pub since_seconds: f64,
    /// The node answers pings, and only those of its pods are avoided that answer no TCP handshake.
    #[serde(default)]
    pub answers_pings: bool,
}

/// DHCP lease of one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DhcpLeaseStatus {
    /// Its Services, as `namespace/name`; none for the control plane.
    pub services: Vec<String>,
    /// Address family.
    pub family: Family,
    /// Its hardware address, unless it uses that of the node.
    pub mac: Option<String>,
    /// What the server knows it by, in hexadecimal: the client identifier or the DUID. `None`: its hardware address.
    #[serde(default)]
    pub client_id: Option<String>,
    /// The leased address.
    pub address: Option<IpAddr>,
    /// End of the lease in Unix seconds.
    pub expires_at: Option<u64>,
    /// What is wrong; only the node that holds the lease knows.
    pub problem: Option<String>,
}

/// A port of a Service on the router.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PortMappingStatus {
    /// VIP, port and transport protocol, such as `192.0.2.10:80/TCP`.
    pub internal: String,
    /// Address that clients outside connect to.
    pub external_address: Option<IpAddr>,
    /// Port that they connect to, if it is forwarded.
    pub external_port: Option<u16>,
    /// `PCP`, `NAT-PMP` or `UPnP`, if it is forwarded.
    pub method: Option<String>,
    /// What is wrong and what to do. Only the owner knows it.
    pub problem: Option<String>,
}

/// State of the raft group, in `kube-vip status`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RaftStatus {
    /// The peer that orders writes, if a majority follows one.
    pub leader: Option<String>,
    /// The raft term.
    pub term: u64,
    /// The owner of the VIP according to the log; with several VIPs, if all have the same.
    pub recorded_owner: Option<String>,
    /// With several VIPs, the owner of each according to the log, by its lowest address.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub recorded_owners: BTreeMap<IpAddr, Option<String>>,
    /// Connections between peers are encrypted.
    pub encrypted: bool,
    /// All peers as `id:address:port`, this one first.
    pub peers: Vec<String>,
    /// What went wrong with other peers lately.
    pub problems: Vec<String>,
}

/// State of a load balancer, in `kube-vip status`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadBalancerStatus {
    /// Its name.
    pub name: String,
    /// Its protocol.
    pub protocol: Protocol,
    /// The port that clients connect to.
    pub port: u16,
    /// Addresses of its sockets.
    pub listeners: Vec<SocketAddr>,
    /// nftables leads the port of the VIPs to these sockets.
    pub redirected: bool,
    /// It takes new connections.
    pub accepting: bool,
    /// Number of open connections or UDP flows.
    pub connections: u32,
    /// Their limit.
    pub max_connections: u32,
    /// Its backends.
    pub backends: Vec<BackendStatus>,
    /// What is wrong with sockets and backends.
    pub problems: Vec<String>,
}

/// State of a backend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackendStatus {
    /// Its address.
    pub address: SocketAddr,
    /// Its weight.
    pub weight: u16,
    /// It is a backup.
    #[serde(default)]
    pub backup: bool,
    /// Its state.
    pub state: BackendState,
    /// Error of the check that made it unhealthy.
    pub why: Option<String>,
    /// Number of open connections or UDP flows.
    pub connections: u32,
    /// Connections are being closed to move them to other backends.
    pub draining: bool,
}

/// Whether a backend gets new connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BackendState {
    /// Its first check has not ended; it gets connections unless another backend is up.
    Unchecked,
    /// Healthy.
    Up,
    /// Not healthy.
    Down,
    /// Not configured any more, and it still has connections.
    Removed,
}

impl fmt::Display for BackendState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unchecked => "unchecked",
            Self::Up => "up",
            Self::Down => "down",
            Self::Removed => "removed",
        })
    }
}

/// Transport protocol of a load balancer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    /// TCP, balanced by connection.
    Tcp,
    /// UDP, balanced by flow.
    Udp,
}

impl Protocol {
    /// Returns its number in IP headers.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::Tcp => 6,
            Self::Udp => 17,
        }
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        })
    }
}

/// What the port filter has dropped at one address, since its table was installed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DroppedPackets {
    /// The address.
    pub address: IpAddr,
    /// Packets to ports that no Service has there.
    pub to_closed_ports: u64,
    /// Packets of clients that the source ranges of a Service leave out.
    pub outside_source_ranges: u64,
}
