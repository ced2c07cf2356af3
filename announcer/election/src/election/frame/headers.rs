//! Ethernet, IPv4 (RFC 791 section 3.1) and UDP (RFC 768) headers of a hello. They are encoded and decoded here,
//! because a packet socket bypasses host firewalls and works on interfaces without an IPv4 address.
//!
//! ```text
//!  0                   1                   2                   3
//!  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |Ver (4)|IHL (5)|  TOS (0xc0)   |          Total Length         |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |      Identification (0)       |0 D M|   Fragment Offset (0)   |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |   TTL (255)   | Protocol (17) |         Header Checksum       |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                         Source Address                        |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |         Destination Address (224.0.0.190, or a peer)          |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |          Source Port          |       Destination Port        |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |            Length             |           Checksum            |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! ```
//!
//! The TTL proves that the packet was not routed (as in RFC 5082), the multicast group is not forwarded by routers (RFC
//! 5771 section 4), and the type of service is that of routing protocols (CS6, RFC 4594 section 3.1).

use crate::wire::checksum::internet_checksum;
use crate::wire::ethernet::{self, EtherType, Header};
use std::net::Ipv4Addr;
use types::address::MacAddress;

/// Multicast group of hellos.
pub const MULTICAST_GROUP: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 190);
/// Ethernet address of [`MULTICAST_GROUP`]: 01:00:5e and its low 23 bits (RFC 1112 section 6.4).
pub const MULTICAST_MAC: MacAddress = MacAddress::new([0x01, 0x00, 0x5e, 0x00, 0x00, 0xbe]);
/// TTL of hellos.
pub const HELLO_TTL: u8 = 255;

const IPV4_HEADER_LENGTH: usize = 20;
const UDP_HEADER_LENGTH: usize = 8;
const UDP: u8 = 17;
const CS6: u8 = 0xc0;
const DONT_FRAGMENT: u16 = 0x4000;
/// More-fragments flag and fragment offset: both zero in an unfragmented packet.
const FRAGMENT_MASK: u16 = 0x3fff;

/// Variable header fields of a hello.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HelloFrame {
    /// Destination hardware address: [`MULTICAST_MAC`], or that of one member.
    pub destination_mac: MacAddress,
    /// Source hardware address.
    pub source_mac: MacAddress,
    /// IPv4 address of the sender on this interface; 0.0.0.0 where it has none.
    pub source_ip: Ipv4Addr,
    /// [`MULTICAST_GROUP`], or the address of a peer outside a cluster.
    pub destination_ip: Ipv4Addr,
    /// Hello port, on which all nodes listen.
    pub port: u16,
    /// Whether the sender owns a VIP group. The source port then is the hello port, otherwise [`non_owner_port`], so that
    /// the nftables fence of the sender can match the hellos of an owner.
    pub is_owner: bool,
}

/// Error of [`HelloFrame::decode`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeHelloFrameError {
    /// The Ethernet header is truncated.
    #[error(transparent)]
    Ethernet(#[from] ethernet::DecodeHeaderError),
    /// The frame is truncated.
    #[error("hello frame of {length} bytes is truncated in its {part}")]
    Short {
        /// Part that is incomplete.
        part: &'static str,
        /// Bytes received.
        length: usize,
    },
    /// A field has not the value that it has in hellos.
    #[error("hello frame has unexpected {field} {found:#x} (offset {offset})")]
    Field {
        /// Name of the field.
        field: &'static str,
        /// Offset of the field from the start of the Ethernet header.
        offset: usize,
        /// Value received.
        found: u32,
    },
    /// A checksum does not match.
    #[error("frame has a wrong {0} checksum")]
    Checksum(&'static str),
}

/// Returns the source port of hellos from nodes that own nothing.
#[must_use]
pub const fn non_owner_port(port: u16) -> u16 {
    if port == u16::MAX { u16::MAX - 1 } else { port + 1 }
}

impl HelloFrame {
    /// Encodes the frame that carries `payload`; without padding.
    #[must_use]
    pub fn encode(&self, payload: &[u8]) -> Vec<u8> {
        let udp_length = UDP_HEADER_LENGTH.saturating_add(payload.len());
        // A hello is far shorter than 64 KiB.
        let short = |length: usize| u16::try_from(length).unwrap_or(u16::MAX).to_be_bytes();
        let mut packet = vec![0x45, CS6];
        packet.extend(short(IPV4_HEADER_LENGTH.saturating_add(udp_length)));
        packet.extend([0, 0]);
        packet.extend(DONT_FRAGMENT.to_be_bytes());
        packet.extend([HELLO_TTL, UDP]);
        let addresses = [self.source_ip.octets(), self.destination_ip.octets()].concat();
        let checksum = !internet_checksum(&[&packet, &addresses]);
        packet.extend(checksum.to_be_bytes());
        packet.extend(&addresses);

        let source_port = if self.is_owner { self.port } else { non_owner_port(self.port) };
        let ports = [source_port.to_be_bytes(), self.port.to_be_bytes()].concat();
        let length = short(udp_length);
        let pseudo = pseudo_header(&addresses, length);
        // Zero would mean that there is no checksum.
        let checksum = match !internet_checksum(&[&pseudo, &ports, &length, payload]) {
            0 => u16::MAX,
            checksum => checksum,
        };
        let header = Header {
            destination: self.destination_mac,
            source: self.source_mac,
            ether_type: EtherType::IPV4,
        };
        let mut frame = header.encode().to_vec();
        frame.extend(packet);
        frame.extend(ports);
        frame.extend(length);
        frame.extend(checksum.to_be_bytes());
        frame.extend(payload);
        frame
    }

    /// Decodes a received frame; the second value is the UDP payload. Padding behind the packet is ignored.
    ///
    /// # Errors
    /// [`DecodeHelloFrameError`] for anything that [`HelloFrame::encode`] does not create with this `port`.
    pub fn decode(frame: &[u8], port: u16) -> Result<(Self, &[u8]), DecodeHelloFrameError> {
        let (header, packet) = Header::decode(frame)?;
        let [group_bit, ..] = header.source.octets();
        expect_field("EtherType", 12, header.ether_type.0, EtherType::IPV4.0)?;
        expect_field("group bit of the source address", 6, group_bit & 1, 0)?;
        let short = |part| DecodeHelloFrameError::Short { part, length: frame.len() };
        let (ipv4, rest) =
            packet.split_first_chunk::<IPV4_HEADER_LENGTH>().ok_or_else(|| short("IPv4 header"))?;
        let ([source_ip, destination_ip], total) = decode_ipv4(ipv4)?;
        let datagram = total.checked_sub(IPV4_HEADER_LENGTH).and_then(|length| rest.get(..length));
        let datagram = datagram.ok_or_else(|| short("IPv4 packet"))?;
        let (udp, payload) =
            datagram.split_first_chunk::<UDP_HEADER_LENGTH>().ok_or_else(|| short("UDP header"))?;
        let [s0, s1, d0, d1, l0, l1, c0, c1] = *udp;
        expect_field("destination port", 36, u16::from_be_bytes([d0, d1]), port)?;
        let length = u16::from_be_bytes([l0, l1]);
        if usize::from(length) != datagram.len() {
            return Err(invalid_field_error("UDP length", 38, length));
        }
        // Zero means that there is no checksum, but hellos always have one.
        let pseudo =
            pseudo_header(&[source_ip.octets(), destination_ip.octets()].concat(), [l0, l1]);
        if [c0, c1] == [0, 0] || internet_checksum(&[&pseudo, datagram]) != u16::MAX {
            return Err(DecodeHelloFrameError::Checksum("UDP datagram"));
        }
        let source_port = u16::from_be_bytes([s0, s1]);
        let is_owner = source_port == port;
        if !is_owner && source_port != non_owner_port(port) {
            return Err(invalid_field_error("source port", 34, source_port));
        }
        Ok((
            Self {
                destination_mac: header.destination,
                source_mac: header.source,
                source_ip,
                destination_ip,
                port,
                is_owner,
            },
            payload,
        ))
    }
}

/// Checks the IPv4 header and returns source and destination, and the total length.
fn decode_ipv4(
    header: &[u8; IPV4_HEADER_LENGTH],
) -> Result<([Ipv4Addr; 2], usize), DecodeHelloFrameError> {
    #[rustfmt::skip]
    let [
        version, _, t0, t1, _, _, f0, f1, ttl, protocol, _, _,
        s0, s1, s2, s3, d0, d1, d2, d3,
    ] = *header;
    expect_field("IP version and header length", 14, version, 0x45)?;
    expect_field("fragment offset", 20, u16::from_be_bytes([f0, f1]) & FRAGMENT_MASK, 0)?;
    expect_field("TTL", 22, ttl, HELLO_TTL)?;
    expect_field("IP protocol", 23, protocol, UDP)?;
    let destination = Ipv4Addr::new(d0, d1, d2, d3);
    if destination.is_multicast() {
        expect_field("destination address", 30, destination.to_bits(), MULTICAST_GROUP.to_bits())?;
    }
    if internet_checksum(&[header]) != u16::MAX {
        return Err(DecodeHelloFrameError::Checksum("IPv4 header"));
    }
    Ok(([Ipv4Addr::new(s0, s1, s2, s3), destination], u16::from_be_bytes([t0, t1]).into()))
}

/// Returns the IPv4 pseudo-header for the UDP checksum: both addresses, protocol and datagram length.
fn pseudo_header(addresses: &[u8], length: [u8; 2]) -> Vec<u8> {
    let mut pseudo = addresses.to_vec();
    pseudo.extend([0, UDP]);
    pseudo.extend(length);
    pseudo
}

fn invalid_field_error(
    field: &'static str,
    offset: usize,
    found: impl Into<u32>,
) -> DecodeHelloFrameError {
    DecodeHelloFrameError::Field { field, offset, found: found.into() }
}

fn expect_field<T: Copy + PartialEq + Into<u32>>(
    name: &'static str,
    offset: usize,
    found: T,
    valid: T,
) -> Result<(), DecodeHelloFrameError> {
    if found == valid { Ok(()) } else { Err(invalid_field_error(name, offset, found)) }
}

#[cfg(test)]
mod tests;
