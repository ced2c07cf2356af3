//! ARP for IPv4 over Ethernet (RFC 826): gratuitous ARP, which moves an address to another host, probes, and a decoder.
//!
//! ```text
//!  0                   1                   2                   3
//!  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |       hardware type (1)       |     protocol type (0x0800)    |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |   hlen (6)    |   plen (4)    |  opcode (1 request, 2 reply)  |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                    sender hardware address                    |
//! +                               +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                               |   sender protocol address     |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |      (continued)              |   target hardware address     |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+                               +
//! |                                                               |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |                    target protocol address                    |
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! ```
//!
//! Two forms are sent because hosts differ in which one they accept: RFC 5227 section 3 prefers the request, and some
//! hosts replace a fresh cache entry only on a reply.

use crate::wire::ethernet::{EtherType, HEADER_LENGTH, Header};
use std::net::Ipv4Addr;
use types::address::MacAddress;

/// Length of a message in bytes, without the Ethernet header.
pub const MESSAGE_LENGTH: usize = 28;

/// Length of a frame in bytes, without the padding that the medium needs.
pub const FRAME_LENGTH: usize = HEADER_LENGTH + MESSAGE_LENGTH;

/// Hardware type Ethernet, protocol type IPv4, and the lengths of both addresses.
const ETHERNET_IPV4: [u8; 6] = [0, 1, 0x08, 0x00, 6, 4];

/// ARP operation (RFC 826, "ares_op").
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    /// Asks who has the target address.
    Request,
    /// States the hardware address of the sender's IP address.
    Reply,
}

/// An ARP message for IPv4 over Ethernet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ArpMessage {
    /// Request or reply.
    pub operation: Operation,
    /// Hardware address of `sender_ip`.
    pub sender_mac: MacAddress,
    /// IP address of the sender; 0.0.0.0 in a probe (RFC 5227 section 2.1.1).
    pub sender_ip: Ipv4Addr,
    /// Hardware address of the target; zeros where it is unknown.
    pub target_mac: MacAddress,
    /// IP address that is asked for, or that the reply is sent to.
    pub target_ip: Ipv4Addr,
}

/// Error of [`ArpMessage::decode`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeArpError {
    /// The message is truncated.
    #[error("ARP message too short: {length} bytes, expected {MESSAGE_LENGTH}")]
    Short {
        /// Bytes received.
        length: usize,
    },
    /// The hardware is not Ethernet, or the protocol is not IPv4.
    #[error("ARP message is not for IPv4 over Ethernet: it begins with {header:02x?}")]
    Protocol {
        /// First six bytes of the message.
        header: [u8; 6],
    },
    /// The operation is neither request nor reply.
    #[error("ARP message has unknown operation {operation}")]
    Operation {
        /// Operation received.
        operation: u16,
    },
}

impl ArpMessage {
    /// Returns an ARP announcement (RFC 5227 section 2.3): a request for `vip` by its own holder.
    ///
    /// The target hardware address is zero, as RFC 5227 asks for ("SHOULD be set to all zeroes").
    #[must_use]
    pub const fn gratuitous_request(vip: Ipv4Addr, mac: MacAddress) -> Self {
        Self {
            operation: Operation::Request,
            sender_mac: mac,
            sender_ip: vip,
            target_mac: MacAddress::new([0; 6]),
            target_ip: vip,
        }
    }

    /// Returns a gratuitous reply (RFC 5944 section 4.6), which states that `vip` is at `mac`.
    ///
    /// The target hardware address is the sender's own: Linux treats a reply to the broadcast address as an ordinary
    /// one, and does not replace an entry younger than `locktime` (1 s) by it.
    #[must_use]
    pub const fn gratuitous_reply(vip: Ipv4Addr, mac: MacAddress) -> Self {
        Self {
            operation: Operation::Reply,
            sender_mac: mac,
            sender_ip: vip,
            target_mac: mac,
            target_ip: vip,
        }
    }

    /// Returns an ARP probe for `ip` (RFC 5227 section 2.1.1). Its sender IP address is 0.0.0.0, so no host updates its
    /// cache.
    #[must_use]
    pub const fn probe(ip: Ipv4Addr, mac: MacAddress) -> Self {
        Self {
            operation: Operation::Request,
            sender_mac: mac,
            sender_ip: Ipv4Addr::UNSPECIFIED,
            target_mac: MacAddress::new([0; 6]),
            target_ip: ip,
        }
    }

    /// Returns an ordinary request for `ip`, sent by `vip` at `mac`. The host that has `ip` caches the address of `vip`
    /// before it replies (RFC 826, "Packet Reception"), even where it ignores announcements.
    #[must_use]
    pub const fn request(ip: Ipv4Addr, vip: Ipv4Addr, mac: MacAddress) -> Self {
        Self { sender_ip: vip, ..Self::probe(ip, mac) }
    }

    /// Returns whether this is a gratuitous message: sender and target IP address are the same.
    #[must_use]
    pub fn is_gratuitous(&self) -> bool {
        self.sender_ip == self.target_ip && !self.sender_ip.is_unspecified()
    }

    /// Encodes the whole Ethernet frame, sent from the sender's hardware address to `destination`; without padding.
    #[must_use]
    pub fn frame(&self, destination: MacAddress) -> [u8; FRAME_LENGTH] {
        let header =
            Header { destination, source: self.sender_mac, ether_type: EtherType::ARP }.encode();
        let operation: u16 = match self.operation {
            Operation::Request => 1,
            Operation::Reply => 2,
        };
        let mut frame = [0; FRAME_LENGTH];
        let octets = header
            .into_iter()
            .chain(ETHERNET_IPV4)
            .chain(operation.to_be_bytes())
            .chain(self.sender_mac.octets())
            .chain(self.sender_ip.octets())
            .chain(self.target_mac.octets())
            .chain(self.target_ip.octets());
        frame.iter_mut().zip(octets).for_each(|(place, octet)| *place = octet);
        frame
    }

    /// Parses the payload of an Ethernet frame; padding behind the message is ignored.
    ///
    /// # Errors
    /// [`DecodeArpError`] for anything that is not a request or reply for IPv4 over Ethernet.
    pub fn decode(payload: &[u8]) -> Result<Self, DecodeArpError> {
        let Some(message) = payload.first_chunk::<MESSAGE_LENGTH>() else {
            return Err(DecodeArpError::Short { length: payload.len() });
        };
        #[rustfmt::skip]
        let [
            h0, h1, p0, p1, hlen, plen, o0, o1,
            s0, s1, s2, s3, s4, s5, a, b, c, d,
            t0, t1, t2, t3, t4, t5, e, f, g, h,
        ] = *message;
        let header = [h0, h1, p0, p1, hlen, plen];
        if header != ETHERNET_IPV4 {
            return Err(DecodeArpError::Protocol { header });
        }
        let operation = match u16::from_be_bytes([o0, o1]) {
            1 => Operation::Request,
            2 => Operation::Reply,
            operation => return Err(DecodeArpError::Operation { operation }),
        };
        Ok(Self {
            operation,
            sender_mac: MacAddress::new([s0, s1, s2, s3, s4, s5]),
            sender_ip: Ipv4Addr::new(a, b, c, d),
            target_mac: MacAddress::new([t0, t1, t2, t3, t4, t5]),
            target_ip: Ipv4Addr::new(e, f, g, h),
        })
    }
}

#[cfg(test)]
mod tests;
