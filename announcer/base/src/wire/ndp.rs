//! Neighbor Discovery for IPv6 over Ethernet (RFC 4861): the unsolicited advertisement that moves an address, the
//! solicitation that asks who has it, and a decoder for both.
//!
//! Packets with IPv6 extension headers are rejected: hosts must drop fragments (RFC 6980 section 5), and no host needs
//! another extension header for these messages.
//!
//! Both messages, RFC 4861 sections 4.3 and 4.4; only an advertisement has the flags:
//!
//! ```text
//!  0                   1                   2                   3
//!  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |Type (135, 136)|   Code (0)    |          Checksum             |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |R|S|O|                     Reserved                            |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                                                               |
//! +                                                               +
//! |                                                               |
//! +                       Target Address                          +
//! |                                                               |
//! +                                                               +
//! |                                                               |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! ```
//!
//! Options follow. The source (1) and target (2) link-layer address of section 4.6.1 are parsed:
//!
//! ```text
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Type (1, 2)  |  Length (1)   |    Link-Layer Address ...
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! ```

use crate::wire::checksum;
use crate::wire::ethernet::{EtherType, HEADER_LENGTH, Header};
use std::net::Ipv6Addr;
use types::address::MacAddress;

const NEIGHBOR_SOLICITATION: u8 = 135;
const NEIGHBOR_ADVERTISEMENT: u8 = 136;
const SOURCE_LINK_LAYER_ADDRESS: u8 = 1;
const TARGET_LINK_LAYER_ADDRESS: u8 = 2;

/// Neighbor solicitation or advertisement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NdpMessage {
    /// Request for the link-layer address of a target.
    Solicitation(NeighborSolicitation),
    /// States the link-layer address of a target.
    Advertisement(NeighborAdvertisement),
}

impl NdpMessage {
    /// Parses an IPv6 packet, which is the payload of an Ethernet frame; padding behind it is ignored.
    ///
    /// # Errors
    /// [`DecodeNdpError`] for anything that hosts must drop according to RFC 4861 sections 7.1.1 and 7.1.2, and
    /// for any other kind of packet.
    pub fn decode(packet: &[u8]) -> Result<Self, DecodeNdpError> {
        let received = ParsedPacket::decode(packet)?;
        if received.icmpv6_type == NEIGHBOR_SOLICITATION {
            NeighborSolicitation::from_packet(&received).map(Self::Solicitation)
        } else {
            NeighborAdvertisement::from_packet(&received).map(Self::Advertisement)
        }
    }
}

/// Returns the Ethernet address of an IPv6 multicast group: 33:33 and the group's last four bytes (RFC 2464 section 7).
pub const fn multicast_mac(group: Ipv6Addr) -> MacAddress {
    let [.., a, b, c, d] = group.octets();
    MacAddress::new([0x33, 0x33, a, b, c, d])
}

/// Length in bytes of the frame of an unsolicited advertisement: Ethernet, IPv6, ICMPv6 and one option of 8.
pub const ADVERTISEMENT_FRAME_LENGTH: usize =
    HEADER_LENGTH + IPV6_HEADER_LENGTH + NDP_MESSAGE_LENGTH + 8;

const ROUTER_FLAG: u8 = 0x80;
const SOLICITED_FLAG: u8 = 0x40;
const OVERRIDE_FLAG: u8 = 0x20;
/// Link-local all-nodes multicast address, RFC 4291 section 2.7.1.
pub const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);

/// Neighbor advertisement with the addresses of its IPv6 header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NeighborAdvertisement {
    /// Source address of the packet.
    pub source: Ipv6Addr,
    /// Destination address of the packet.
    pub destination: Ipv6Addr,
    /// Address whose link-layer address is stated.
    pub target: Ipv6Addr,
    /// R flag: the sender is a router.
    pub router: bool,
    /// S flag: the advertisement answers a solicitation.
    pub solicited: bool,
    /// O flag: the advertisement overrides a cached link-layer address.
    pub overrides: bool,
    /// Link-layer address of the target; `None` without the option.
    pub target_mac: Option<MacAddress>,
}

/// Returns the frame that announces to all nodes on the segment that `vip` is at `mac` (RFC 4861 section 7.2.6).
///
/// The Override flag is set, so that caches are updated; Solicited is clear, as it must be in a multicast. The source
/// address is `vip` itself: it is the one address that is certainly assigned to the interface.
#[must_use]
pub fn unsolicited_advertisement(
    vip: Ipv6Addr,
    mac: MacAddress,
) -> [u8; ADVERTISEMENT_FRAME_LENGTH] {
    let advertisement = NeighborAdvertisement {
        source: vip,
        destination: ALL_NODES,
        target: vip,
        router: false,
        solicited: false,
        overrides: true,
        target_mac: Some(mac),
    };
    let destination = multicast_mac(ALL_NODES);
    let header = Header { destination, source: mac, ether_type: EtherType::IPV6 };
    let mut frame = [0; ADVERTISEMENT_FRAME_LENGTH];
    let octets = header.encode().into_iter().chain(advertisement.encode());
    frame.iter_mut().zip(octets).for_each(|(place, octet)| *place = octet);
    frame
}

impl NeighborAdvertisement {
    /// Encodes the IPv6 packet, without an Ethernet header: 64 bytes, or 72 with a link-layer address.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let flags = [
            (self.router, ROUTER_FLAG),
            (self.solicited, SOLICITED_FLAG),
            (self.overrides, OVERRIDE_FLAG),
        ]
        .into_iter()
        .filter_map(|(set, bit)| set.then_some(bit))
        .fold(0, |flags, bit| flags | bit);
        let addresses = [self.source, self.destination, self.target];
        let link_layer = self.target_mac.map(|mac| (TARGET_LINK_LAYER_ADDRESS, mac));
        encode_packet(addresses, [NEIGHBOR_ADVERTISEMENT, flags], link_layer)
    }

    fn from_packet(received: &ParsedPacket<'_>) -> Result<Self, DecodeNdpError> {
        let ParsedPacket { source, destination, flags, target, .. } = *received;
        let solicited = flags & SOLICITED_FLAG != 0;
        if solicited && destination.is_multicast() {
            return Err(DecodeNdpError::SolicitedMulticast(destination));
        }
        Ok(Self {
            source,
            destination,
            target,
            router: flags & ROUTER_FLAG != 0,
            solicited,
            overrides: flags & OVERRIDE_FLAG != 0,
            target_mac: received.link_layer_address(TARGET_LINK_LAYER_ADDRESS)?,
        })
    }
}

/// Length of the IPv6 header in bytes (RFC 8200 section 3).
const IPV6_HEADER_LENGTH: usize = 40;
/// Length of the ICMPv6 message in bytes, without options.
const NDP_MESSAGE_LENGTH: usize = 24;
const ICMPV6: u8 = 58;
/// A router would have decremented it, so 255 proves that the sender is on the segment (RFC 4861 section 11.2).
const HOP_LIMIT: u8 = 255;

/// Returns whether the IPv6 `packet` is one of the five messages of RFC 4861, valid or not.
#[must_use]
pub fn is_ndp(packet: &[u8]) -> bool {
    packet.get(6) == Some(&ICMPV6) && matches!(packet.get(IPV6_HEADER_LENGTH), Some(133..=137))
}

/// Error of [`NdpMessage::decode`](NdpMessage::decode): not a valid neighbor solicitation or advertisement (RFC 4861
/// sections 7.1.1 and 7.1.2).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeNdpError {
    /// The packet is truncated.
    #[error("IPv6 packet of {length} bytes is truncated in its {part}")]
    Short {
        /// Part that is incomplete.
        part: &'static str,
        /// Bytes received.
        length: usize,
    },
    /// A field has an invalid value.
    #[error("IPv6 packet has invalid {field} {found} (offset {offset})")]
    Field {
        /// Name of the field.
        field: &'static str,
        /// Offset of the field from the start of the IPv6 header.
        offset: usize,
        /// Value received.
        found: u8,
    },
    /// The ICMPv6 checksum does not match.
    #[error("neighbor discovery message has a wrong checksum")]
    Checksum,
    /// The target is a multicast address.
    #[error("target {0} of the neighbor discovery message is a multicast address")]
    MulticastTarget(Ipv6Addr),
    /// The Solicited flag is set in a multicast advertisement.
    #[error("neighbor advertisement to multicast address {0} has the Solicited flag set")]
    SolicitedMulticast(Ipv6Addr),
    /// The source address is unspecified, but the destination is not a solicited-node multicast address.
    #[error("neighbor solicitation from :: is sent to {0}, not to a solicited-node address")]
    ProbeDestination(Ipv6Addr),
    /// The source address is unspecified, but there is a source link-layer address.
    #[error("neighbor solicitation from :: has a source link-layer address")]
    ProbeLinkLayer,
    /// An option has length zero, or exceeds the message.
    #[error(
        "neighbor discovery message has an option of invalid length at offset {offset} of its options"
    )]
    OptionLength {
        /// Offset from the start of the first option.
        offset: usize,
    },
}

/// Parsed message with a valid checksum; the options are not parsed yet.
pub(crate) struct ParsedPacket<'a> {
    source: Ipv6Addr,
    destination: Ipv6Addr,
    /// ICMPv6 type: 135 (solicitation) or 136 (advertisement).
    icmpv6_type: u8,
    flags: u8,
    target: Ipv6Addr,
    options: &'a [u8],
}

impl<'a> ParsedPacket<'a> {
    fn decode(packet: &'a [u8]) -> Result<Self, DecodeNdpError> {
        let (source, destination, message) = split_ipv6(packet)?;
        let Some((fixed, options)) = message.split_first_chunk::<NDP_MESSAGE_LENGTH>() else {
            return Err(truncated_error("ICMPv6 message", packet.len()));
        };
        let [icmpv6_type, code, _, _, flags, _, _, _, target @ ..] = *fixed;
        if icmpv6_type != NEIGHBOR_SOLICITATION {
            expect_field("ICMPv6 type", 40, icmpv6_type, NEIGHBOR_ADVERTISEMENT)?;
        }
        expect_field("ICMPv6 code", 41, code, 0)?;
        // The length fits: it was read from a 16-bit field.
        let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
        if icmpv6_checksum(source, destination, length, &[message]) != u16::MAX {
            return Err(DecodeNdpError::Checksum);
        }
        let target = Ipv6Addr::from(target);
        if target.is_multicast() {
            return Err(DecodeNdpError::MulticastTarget(target));
        }
        Ok(Self { source, destination, icmpv6_type, flags, target, options })
    }

    /// Validates all options and returns the link-layer address in the first option of `wanted_type` that has the
    /// length of an Ethernet address.
    fn link_layer_address(&self, wanted_type: u8) -> Result<Option<MacAddress>, DecodeNdpError> {
        let mut found = None;
        let mut rest = self.options;
        while !rest.is_empty() {
            let offset = self.options.len().saturating_sub(rest.len());
            let bad = || DecodeNdpError::OptionLength { offset };
            let [option_type, units, ..] = *rest else { return Err(bad()) };
            if units == 0 {
                return Err(bad());
            }
            let (option, after) = rest.split_at_checked(usize::from(units) * 8).ok_or_else(bad)?;
            if let &[_, _, a, b, c, d, e, f] = option
                && option_type == wanted_type
            {
                found = found.or(Some(MacAddress::new([a, b, c, d, e, f])));
            }
            rest = after;
        }
        Ok(found)
    }
}

/// Encodes the IPv6 packet with the message and an optional link-layer address option: 64 bytes, or 72.
fn encode_packet(
    [source, destination, target]: [Ipv6Addr; 3],
    [icmpv6_type, flags]: [u8; 2],
    link_layer: Option<(u8, MacAddress)>,
) -> Vec<u8> {
    let mut message = vec![flags, 0, 0, 0];
    message.extend(target.octets());
    if let Some((option, mac)) = link_layer {
        message.extend([option, 1]);
        message.extend(mac.octets());
    }
    let length: u8 = if link_layer.is_some() { 32 } else { 24 };
    let checksum = !icmpv6_checksum(
        source,
        destination,
        u32::from(length),
        &[&[icmpv6_type, 0, 0, 0], &message],
    );

    let mut packet = vec![0x60, 0, 0, 0, 0, length, ICMPV6, HOP_LIMIT];
    packet.extend(source.octets());
    packet.extend(destination.octets());
    packet.extend([icmpv6_type, 0]);
    packet.extend(checksum.to_be_bytes());
    packet.extend(message);
    packet
}

/// Splits off the IPv6 header and returns source, destination and the payload, cut to the length in the header.
fn split_ipv6(packet: &[u8]) -> Result<(Ipv6Addr, Ipv6Addr, &[u8]), DecodeNdpError> {
    let length = packet.len();
    let header_short = || truncated_error("IPv6 header", length);
    let (start, rest) = packet.split_first_chunk::<8>().ok_or_else(header_short)?;
    let (source, rest) = rest.split_first_chunk::<16>().ok_or_else(header_short)?;
    let (destination, rest) = rest.split_first_chunk::<16>().ok_or_else(header_short)?;
    let [version, _, _, _, length_high, length_low, next, hops] = *start;
    expect_field("IP version", 0, version >> 4, 6)?;
    expect_field("next header", 6, next, ICMPV6)?;
    expect_field("hop limit", 7, hops, HOP_LIMIT)?;
    let payload_length = usize::from(u16::from_be_bytes([length_high, length_low]));
    let payload = rest.get(..payload_length).ok_or_else(|| truncated_error("payload", length))?;
    Ok((Ipv6Addr::from(*source), Ipv6Addr::from(*destination), payload))
}

/// Returns the checksum over pseudo-header (RFC 4443 section 2.3) and message.
fn icmpv6_checksum(source: Ipv6Addr, destination: Ipv6Addr, length: u32, parts: &[&[u8]]) -> u16 {
    let (source, destination) = (source.octets(), destination.octets());
    let length = length.to_be_bytes();
    let pseudo: [&[u8]; 4] = [&source, &destination, &length, &[0, 0, 0, ICMPV6]];
    checksum::internet_checksum(&[&pseudo, parts].concat())
}

const fn truncated_error(part: &'static str, length: usize) -> DecodeNdpError {
    DecodeNdpError::Short { part, length }
}

fn expect_field(
    field: &'static str,
    offset: usize,
    found: u8,
    valid: u8,
) -> Result<(), DecodeNdpError> {
    if found == valid { Ok(()) } else { Err(DecodeNdpError::Field { field, offset, found }) }
}

/// Link-local all-routers multicast address (RFC 4291 section 2.7.1).
pub const ALL_ROUTERS: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 2);

/// Router solicitation. BGP peers on a link discover each other by it and by the advertisement (RFC 4861 sections 4.1
/// and 4.2). Without IPv6 header and checksum: an ICMPv6 socket adds both.
///
/// ```text
///  solicitation                                                       advertisement
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+  +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |  Type (133)   |   Code (0)    |          Checksum             |  |  Type (134)   |   Code (0)    |          Checksum             |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+  +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |                            Reserved                           |  | Cur Hop Limit |M|O|  Reserved |       Router Lifetime         |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+  +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
///                                                                    |                         Reachable Time                        |
///                                                                    +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
///                                                                    |                          Retrans Timer                        |
///                                                                    +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// ```
pub const ROUTER_SOLICITATION: [u8; 8] = [133, 0, 0, 0, 0, 0, 0, 0];
/// Router advertisement with a lifetime of zero, so that hosts do not use this node as their default router.
pub const ROUTER_ADVERTISEMENT: [u8; 16] = [134, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
/// Echo request (RFC 4443 section 4.1), which finds neighbors that send no router advertisements.
pub const ECHO_REQUEST: [u8; 8] = [128, 0, 0, 0, 0, 0, 0, 0];

/// Kind of host that sent a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SenderKind {
    /// A router: it sent a router advertisement.
    Router,
    /// Any node: it sent an echo reply.
    Node,
}

/// Returns the kind of host that sends such a `message` (ICMPv6, from its type on); `None` for all other messages.
#[must_use]
pub const fn classify_sender(message: &[u8]) -> Option<SenderKind> {
    match message {
        [134, 0, ..] if message.len() >= ROUTER_ADVERTISEMENT.len() => Some(SenderKind::Router),
        [129, 0, ..] => Some(SenderKind::Node),
        _ => None,
    }
}

/// Neighbor solicitation with the addresses of its IPv6 header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NeighborSolicitation {
    /// Source address of the packet; `::` from a host that has no address yet.
    pub source: Ipv6Addr,
    /// Destination address of the packet.
    pub destination: Ipv6Addr,
    /// Address that is asked for.
    pub target: Ipv6Addr,
    /// Link-layer address of the sender; `None` without the option.
    pub source_mac: Option<MacAddress>,
}

/// Returns the solicited-node multicast address of `target` (RFC 4291 section 2.7.1): ff02::1:ff00:0/104 and its last
/// three bytes.
#[must_use]
pub const fn solicited_node_address(target: Ipv6Addr) -> Ipv6Addr {
    let [.., a, b] = target.segments();
    Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00 | (a & 0xff), b)
}

/// Returns the frame that asks who has `target`, sent from `mac` with the unspecified address (RFC 4861 section 7.2.2,
/// as in duplicate address detection, RFC 4862 section 5.4.2), so that no host updates its cache. It is sent to the
/// solicited-node address, or to the hardware address `to`.
///
/// The holder of `target` replies with a multicast to all nodes, because there is no address to reply to (RFC 4861
/// section 7.2.4).
#[must_use]
pub fn probe(target: Ipv6Addr, mac: MacAddress, to: Option<MacAddress>) -> Vec<u8> {
    request(target, Ipv6Addr::UNSPECIFIED, mac, to)
}

/// Returns the frame that asks who has `target`, sent by `source` at `mac`. Unless `source` is unspecified, a host that is
/// still checking `target` for duplicates ignores it (RFC 4862 section 5.4.3).
#[must_use]
pub fn request(
    target: Ipv6Addr,
    source: Ipv6Addr,
    mac: MacAddress,
    to: Option<MacAddress>,
) -> Vec<u8> {
    let group = solicited_node_address(target);
    let source_mac = (!source.is_unspecified()).then_some(mac);
    let solicitation = NeighborSolicitation { source, destination: group, target, source_mac };
    let destination = to.unwrap_or(multicast_mac(group));
    let header = Header { destination, source: mac, ether_type: EtherType::IPV6 };
    let mut frame = Vec::with_capacity(HEADER_LENGTH + IPV6_HEADER_LENGTH + NDP_MESSAGE_LENGTH);
    frame.extend(header.encode());
    frame.extend(solicitation.encode());
    frame
}

impl NeighborSolicitation {
    /// Encodes the IPv6 packet, without an Ethernet header: 64 bytes, or 72 with a link-layer address.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let addresses = [self.source, self.destination, self.target];
        let link_layer = self.source_mac.map(|mac| (SOURCE_LINK_LAYER_ADDRESS, mac));
        encode_packet(addresses, [NEIGHBOR_SOLICITATION, 0], link_layer)
    }

    fn from_packet(received: &ParsedPacket<'_>) -> Result<Self, DecodeNdpError> {
        let ParsedPacket { source, destination, target, .. } = *received;
        let source_mac = received.link_layer_address(SOURCE_LINK_LAYER_ADDRESS)?;
        if source.is_unspecified() {
            if destination != solicited_node_address(destination) {
                return Err(DecodeNdpError::ProbeDestination(destination));
            }
            if source_mac.is_some() {
                return Err(DecodeNdpError::ProbeLinkLayer);
            }
        }
        Ok(Self { source, destination, target, source_mac })
    }
}

#[cfg(test)]
mod tests;
