//! ICMP echo (RFC 792, RFC 4443 section 4), for packet sockets and raw sockets. Unlike ARP and NDP, no switch answers it for a host.

use crate::wire::checksum::internet_checksum;
use crate::wire::ethernet::EtherType;
use crate::wire::nftables::rule::{Field, ICMP_TYPE, Rule, icmp, th};
use std::net::IpAddr;
use types::address::Family;

/// Identifier and sequence number of our requests, by which a socket filter knows the replies.
pub const ECHO_TAG: [u8; 4] = *b"kvip";
/// Where a rule of nftables finds the tag.
pub const TAG_FIELD: Field = th(4, 4);

const ICMP: u8 = 1;
const ICMPV6: u8 = 58;

/// Encodes the IP packet of a request; `None` if the families differ.
#[must_use]
pub fn request(from: IpAddr, to: IpAddr, ttl: u8) -> Option<(EtherType, Vec<u8>)> {
    let checksum = |parts: &[&[u8]]| (!internet_checksum(parts)).to_be_bytes();
    match (from, to) {
        (IpAddr::V4(from), IpAddr::V4(to)) => {
            let addresses = [from.octets(), to.octets()].concat();
            let (header, kind) = ([0x45, 0, 0, 28, 0, 0, 0, 0, ttl, ICMP], [8, 0]);
            let header_sum = checksum(&[&header, &addresses]);
            let sum = checksum(&[&kind, &ECHO_TAG]);
            let parts = [header.as_slice(), &header_sum, &addresses, &kind, &sum, &ECHO_TAG];
            Some((EtherType::IPV4, parts.concat()))
        }
        (IpAddr::V6(from), IpAddr::V6(to)) => {
            let addresses = [from.octets(), to.octets()].concat();
            let (header, kind) = ([0x60, 0, 0, 0, 0, 8, ICMPV6, ttl], [128, 0]);
            let sum = checksum(&[&addresses, &[0, 8, 0, ICMPV6], &kind, &ECHO_TAG]);
            let parts = [header.as_slice(), &addresses, &kind, &sum, &ECHO_TAG];
            Some((EtherType::IPV6, parts.concat()))
        }
        _ => None,
    }
}

/// Encodes a request for a raw socket. `tag` is its identifier and sequence number.
#[must_use]
pub fn request_without_ip_header(family: Family, tag: u32) -> Vec<u8> {
    let tag = tag.to_be_bytes();
    let header = match family {
        Family::V4 => {
            let [high, low] = (!internet_checksum(&[&[8, 0], tag.as_slice()])).to_be_bytes();
            [8, 0, high, low]
        }
        // The kernel computes this checksum (RFC 3542 section 3.1).
        Family::V6 => [128, 0, 0, 0],
    };
    [header, tag].concat()
}

/// Continues `rule` with what matches the echo requests of `family`, with any tag.
#[must_use]
pub fn is_request(rule: Rule, family: Family) -> Rule {
    let request_type = if family == Family::V4 { 8 } else { 128 };
    rule.l4proto(icmp(family)).eq(ICMP_TYPE, [request_type])
}

/// Type of a message with our tag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The reply to a [`request`].
    Reply,
    /// The request of another node, or anything else.
    Other,
}

/// Returns type and source address if `packet` has our tag.
#[must_use]
pub fn decode(ether_type: EtherType, packet: &[u8]) -> Option<(Kind, IpAddr)> {
    let (source, message, reply_type) = match (ether_type, packet) {
        (EtherType::IPV4, [0x45, _, _, _, _, _, _, _, _, ICMP, _, _, rest @ ..]) => {
            (IpAddr::from(*rest.first_chunk::<4>()?), rest.get(8..)?, 0)
        }
        (EtherType::IPV6, [_, _, _, _, _, _, ICMPV6, _, rest @ ..]) => {
            (IpAddr::from(*rest.first_chunk::<16>()?), rest.get(32..)?, 129)
        }
        _ => return None,
    };
    let [kind, _, _, _, tag @ ..] = *message.first_chunk::<8>()?;
    let kind = if kind == reply_type { Kind::Reply } else { Kind::Other };
    (tag == ECHO_TAG).then_some((kind, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_reply_names_its_source() {
        for (from, to, offset, reply_type) in
            [("192.0.2.1", "192.0.2.7", 20, 0), ("2001:db8::1", "2001:db8::7", 40, 129)]
        {
            let from = from.parse().unwrap();
            let (ether_type, mut packet) = request(from, to.parse().unwrap(), 64).unwrap();
            assert_eq!(decode(ether_type, &packet), Some((Kind::Other, from)));
            packet[offset] = reply_type;
            assert_eq!(decode(ether_type, &packet), Some((Kind::Reply, from)));
            while packet.pop().is_some() {
                assert_eq!(decode(ether_type, &packet), None);
            }
        }
    }
}
