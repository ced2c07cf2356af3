//! Frames that DHCP clients send and receive. Their IP and UDP headers are handled here: a client has no address yet, and
//! ports 68 and 546 belong to the DHCP client of the host.

use crate::dhcp::plan::ClientSpec;
use crate::dhcp::{ClientMessage, MessageKind, ServerMessage, v4, v6};
use crate::model::arp_budget::Permit;
use crate::wire::arp::ArpMessage;
use crate::wire::ethernet::{EtherType, Header};
use crate::wire::ndp::{self, NdpMessage, NeighborAdvertisement};
use crate::wire::udp;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use types::address::{Family, MacAddress};

/// UDP port of DHCPv4 clients.
pub const CLIENT_PORT_V4: u16 = 68;
/// UDP port of DHCPv6 clients.
pub const CLIENT_PORT_V6: u16 = 546;
pub(super) const SERVER_PORT_V4: u16 = 67;
const SERVER_PORT_V6: u16 = 547;
/// All_DHCP_Relay_Agents_and_Servers (RFC 8415 section 7.1).
const ALL_SERVERS: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 1, 2);
const TTL: u8 = 64;

/// A frame to send.
#[derive(Debug, PartialEq, Eq)]
pub enum Outgoing {
    /// A message to servers.
    Message(ClientMessage),
    /// The question whether a host has this address.
    Probe(IpAddr, Permit),
    /// The answer to a server that looks for the link-local address of the client.
    Advertisement {
        /// Address of the server.
        to: Ipv6Addr,
        /// Its hardware address.
        mac: MacAddress,
        /// From the ARP budget.
        permit: Permit,
    },
}

/// A received frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Incoming {
    /// A message of a server.
    Message(ServerMessage),
    /// A host says by ARP or NDP that it has this address.
    Neighbor(IpAddr, MacAddress),
    /// A neighbor solicitation.
    Solicitation {
        /// The address that is looked for.
        target: Ipv6Addr,
        /// Address of the sender.
        from: Ipv6Addr,
        /// Its hardware address.
        mac: MacAddress,
    },
}

/// Returns the link-local address of a client (RFC 2464 section 4).
#[must_use]
pub fn link_local_address(mac: MacAddress) -> Ipv6Addr {
    let [a, b, c, d, e, f] = mac.octets();
    Ipv6Addr::from([0xfe, 0x80, 0, 0, 0, 0, 0, 0, a ^ 2, b, c, 0xff, 0xfe, d, e, f])
}

/// Returns the frame that asks all hosts for `ip`, without changing their caches.
#[must_use]
pub fn probe(ip: IpAddr, source: MacAddress) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => ArpMessage::probe(ip, source).frame(MacAddress::BROADCAST).to_vec(),
        IpAddr::V6(ip) => ndp::probe(ip, source, None),
    }
}

/// Returns the frame that tells all hosts that `ip` is at `mac`.
#[must_use]
pub fn announcement(ip: IpAddr, mac: MacAddress) -> Vec<u8> {
    match ip {
        IpAddr::V4(ip) => {
            ArpMessage::gratuitous_request(ip, mac).frame(MacAddress::BROADCAST).to_vec()
        }
        IpAddr::V6(ip) => ndp::unsolicited_advertisement(ip, mac).to_vec(),
    }
}

impl Outgoing {
    /// Encodes the frame of the client `spec`, sent from `source`; `None` if a field is too long.
    #[must_use]
    pub fn encode(&self, spec: &ClientSpec, source: MacAddress) -> Option<Vec<u8>> {
        let link_local = link_local_address(spec.mac);
        let (destination, ether_type, packet) = match self {
            Self::Probe(ip, _) => return Some(probe(*ip, source)),
            Self::Advertisement { to, mac, .. } => {
                let advertisement = NeighborAdvertisement {
                    source: link_local,
                    destination: *to,
                    target: link_local,
                    router: false,
                    solicited: true,
                    overrides: true,
                    target_mac: Some(source),
                };
                (*mac, EtherType::IPV6, advertisement.encode())
            }
            Self::Message(message) if message.family == Family::V6 => {
                let (from, to) = ((link_local, CLIENT_PORT_V6), (ALL_SERVERS, SERVER_PORT_V6));
                let (ether_type, packet) =
                    udp::encode(from.into(), to.into(), 1, &v6::encode(message, spec)?)?;
                (ndp::multicast_mac(ALL_SERVERS), ether_type, packet)
            }
            Self::Message(message) => {
                let is_unicast = matches!(message.kind, MessageKind::Renew | MessageKind::Release);
                let server = message.server.as_ref().filter(|_| is_unicast);
                let server =
                    server.and_then(|server| Some((v4::server_address(server)?, server.next_hop)));
                let (to, next_hop) = server.unwrap_or((Ipv4Addr::BROADCAST, MacAddress::BROADCAST));
                let payload = v4::encode(message, spec, source)?;
                let (from, to) =
                    ((v4::client_address(message), CLIENT_PORT_V4), (to, SERVER_PORT_V4));
                let (ether_type, packet) = udp::encode(from.into(), to.into(), TTL, &payload)?;
                (next_hop, ether_type, packet)
            }
        };
        Some([Header { destination, source, ether_type }.encode().as_slice(), &packet].concat())
    }
}

impl Incoming {
    /// Decodes a frame; `None` if it is invalid or of no interest.
    #[must_use]
    pub fn decode(frame: &[u8]) -> Option<Self> {
        let (Header { source, ether_type, .. }, packet) = Header::decode(frame).ok()?;
        match (ether_type, packet) {
            (EtherType::ARP, _) => {
                let message = ArpMessage::decode(packet)
                    .ok()
                    .filter(|message| !message.sender_ip.is_unspecified())?;
                Some(Self::Neighbor(message.sender_ip.into(), message.sender_mac))
            }
            (EtherType::IPV4, _) => {
                v4::decode(udp::payload(ether_type, packet, CLIENT_PORT_V4)?, source)
                    .map(Self::Message)
            }
            (EtherType::IPV6, _)
                if let Some(payload) = udp::payload(ether_type, packet, CLIENT_PORT_V6) =>
            {
                v6::decode(payload, source).map(Self::Message)
            }
            (EtherType::IPV6, _) => match NdpMessage::decode(packet).ok()? {
                NdpMessage::Advertisement(advertisement) => Some(Self::Neighbor(
                    advertisement.target.into(),
                    advertisement.target_mac.unwrap_or(source),
                )),
                NdpMessage::Solicitation(solicitation) => (!solicitation.source.is_unspecified())
                    .then_some(Self::Solicitation {
                        target: solicitation.target,
                        from: solicitation.source,
                        mac: source,
                    }),
            },
            _ => None,
        }
    }
}
