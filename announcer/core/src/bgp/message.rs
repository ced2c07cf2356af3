//! BGP messages (RFC 4271): decoder and encoder.
//!
//! ```text
//!   received bytes ---> MessageReader::next_message ---> BgpMessage
//!
//!   bytes to send  <--- Open::encode, Notification::encode, RouteRefresh::encode, KEEPALIVE
//!                  <--- encode_updates(changes), end_of_rib(family)
//! ```
//!
//! This speaker only advertises routes. A peer's OPEN is parsed completely; its UPDATEs are validated, but only their
//! prefixes are kept. What is sent to the peer depends on the capabilities of both, see [`Negotiated`].

use crate::bgp::notification::{ErrorCode, Notification};
use crate::bgp::open;
use crate::bgp::open::{Capability, Open};
use crate::bgp::update::decode;
use crate::bgp::update::decode::ReceivedUpdate;
use std::collections::BTreeSet;
use std::time::Duration;
use types::address::Family;
use types::bgp::AsNumber;

/// KEEPALIVE message (RFC 4271 section 4.4), which consists of the header only.
pub const KEEPALIVE: [u8; 19] = [
    0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
    0, 19, 4,
];

/// Received message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BgpMessage {
    /// Parameters and capabilities of the peer, the first message of a session.
    Open(Open),
    /// Routes that the peer advertises or withdraws.
    Update(ReceivedUpdate),
    /// The peer closes the session.
    Notification(Notification),
    /// Restarts the hold timer; the first one confirms our OPEN.
    Keepalive,
    /// The peer requests all our routes again, or marks begin and end of its own reply to such a request.
    RouteRefresh(RouteRefresh),
}

impl BgpMessage {
    /// Returns the type number, as in the message header.
    pub(super) const fn type_code(&self) -> u8 {
        match self {
            Self::Open(_) => MessageType::Open as u8,
            Self::Update(_) => MessageType::Update as u8,
            Self::Notification(_) => MessageType::Notification as u8,
            Self::Keepalive => MessageType::Keepalive as u8,
            Self::RouteRefresh(_) => MessageType::RouteRefresh as u8,
        }
    }
}

/// ROUTE-REFRESH message (RFC 2918 section 3, RFC 7313 section 3.2).
///
/// ```text
///  0       7      15      23      31
/// +-------+-------+-------+-------+
/// |      AFI      |Subtype| SAFI  |
/// +-------+-------+-------+-------+
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RouteRefresh {
    /// Address family of the routes.
    pub family: Family,
    /// Subtype.
    pub subtype: RefreshSubtype,
}

/// Subtype of a ROUTE-REFRESH.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefreshSubtype {
    /// Requests all routes again.
    Request = 0,
    /// Begin of the routes (BoRR). Only for a peer that has [`Capability::EnhancedRouteRefresh`](crate::bgp::open::Capability).
    Begin = 1,
    /// End of the routes (EoRR): earlier routes that were not repeated are gone. Only for a peer with that capability,
    /// too.
    End = 2,
}

impl RouteRefresh {
    /// Encodes the message.
    #[must_use]
    pub fn encode(self) -> Vec<u8> {
        let [high, low] = afi(self.family);
        encode_message(MessageType::RouteRefresh, &[&[high, low, self.subtype as u8, SAFI_UNICAST]])
    }

    /// Parses the body; `None` for an unknown family or subtype.
    const fn decode([high, low, subtype, safi]: [u8; 4]) -> Option<Self> {
        let subtype = match subtype {
            0 => RefreshSubtype::Request,
            1 => RefreshSubtype::Begin,
            2 => RefreshSubtype::End,
            _ => return None,
        };
        match family_from_afi_safi([high, low], safi) {
            Some(family) => Some(Self { family, subtype }),
            None => None,
        }
    }
}

/// Length of the message header in bytes (RFC 4271 section 4.1).
///
/// ```text
///  0                   1                   2                   3
///  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |                                                               |
/// +                                                               +
/// |                                                               |
/// +                                                               +
/// |                           Marker                              |
/// +                                                               +
/// |                                                               |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |          Length               |      Type     |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// ```
pub(super) const HEADER_LENGTH: usize = 19;
/// Maximum length of a message in bytes; extended messages (RFC 8654) are not supported.
pub(super) const MAX_MESSAGE_LENGTH: usize = 4096;

/// Marker, the first field of every message.
const MARKER: [u8; 16] = [0xff; 16];

/// Message type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageType {
    Open = 1,
    Update = 2,
    Notification = 3,
    Keepalive = 4,
    RouteRefresh = 5,
}

impl MessageType {
    /// Returns the type with this number.
    const fn from_u8(number: u8) -> Option<Self> {
        Some(match number {
            1 => Self::Open,
            2 => Self::Update,
            3 => Self::Notification,
            4 => Self::Keepalive,
            5 => Self::RouteRefresh,
            _ => return None,
        })
    }

    /// Returns whether a message of this type can have this length (RFC 4271 section 6.1).
    const fn is_valid_length(self, length: usize) -> bool {
        length <= MAX_MESSAGE_LENGTH
            && match self {
                Self::Open => length >= HEADER_LENGTH + 10,
                Self::Update => length >= HEADER_LENGTH + 4,
                Self::Notification => length >= HEADER_LENGTH + 2,
                Self::Keepalive => length == HEADER_LENGTH,
                // A longer ROUTE-REFRESH has an error code of its own (RFC 7313 section 5).
                Self::RouteRefresh => length >= HEADER_LENGTH,
            }
    }
}

/// Encodes a message whose body is the concatenation of `parts`. The caller ensures that it has at most [`MAX_MESSAGE_LENGTH`]
/// bytes.
pub(super) fn encode_message(message_type: MessageType, parts: &[&[u8]]) -> Vec<u8> {
    let length = HEADER_LENGTH + parts.iter().map(|part| part.len()).sum::<usize>();
    debug_assert!(length <= MAX_MESSAGE_LENGTH, "{message_type:?} of {length} octets");
    let mut octets = Vec::with_capacity(length);
    octets.extend(MARKER);
    octets.extend(encode_length(length));
    octets.push(message_type as u8);
    parts.iter().for_each(|part| octets.extend(*part));
    octets
}

/// Encodes a length in two bytes, which is enough for every length in a message.
pub(super) fn encode_length(octets: usize) -> [u8; 2] {
    u16::try_from(octets).unwrap_or(u16::MAX).to_be_bytes()
}

/// Message reader for one connection. It buffers at most one message, 4096 bytes.
///
/// It assumes that our OPEN has [`Capability::FourOctetAs`], and takes from the peer's OPEN whether this capability was
/// negotiated.
#[derive(Debug, Default)]
pub struct MessageReader {
    /// Incomplete message.
    buffer: Vec<u8>,
    four_octet_as: bool,
}

impl MessageReader {
    /// Returns the next message and advances `octets` behind the bytes that were read; `None` if the rest of a message
    /// is still missing.
    ///
    /// A ROUTE-REFRESH with an unknown family or subtype is ignored (RFC 7313 section 5).
    ///
    /// # Errors
    /// [`MessageError`]: the rest of the stream cannot be parsed.
    pub fn next_message(&mut self, octets: &mut &[u8]) -> Result<Option<BgpMessage>, MessageError> {
        while self.fill_buffer(octets, HEADER_LENGTH) {
            let (message_type, length) = parse_header(&self.buffer)?;
            if !self.fill_buffer(octets, length) {
                break;
            }
            let message = self.decode(message_type)?;
            self.buffer.clear();
            if message.is_some() {
                return Ok(message);
            }
        }
        Ok(None)
    }

    /// Buffers bytes until the message has `length` of them, and returns whether it does.
    fn fill_buffer(&mut self, octets: &mut &[u8], length: usize) -> bool {
        let missing_bytes = length.saturating_sub(self.buffer.len());
        let (taken, rest) = octets.split_at(missing_bytes.min(octets.len()));
        self.buffer.extend(taken);
        *octets = rest;
        taken.len() == missing_bytes
    }

    fn decode(&mut self, message_type: MessageType) -> Result<Option<BgpMessage>, MessageError> {
        let body = self.buffer.get(HEADER_LENGTH..).unwrap_or_default();
        Ok(match message_type {
            MessageType::Open => {
                let open = open::decode_open(body)?;
                self.four_octet_as = open.capabilities.contains(&Capability::FourOctetAs);
                Some(BgpMessage::Open(open))
            }
            MessageType::Update => {
                Some(BgpMessage::Update(decode::decode_update(body, self.four_octet_as)?))
            }
            MessageType::Notification => Notification::decode(body).map(BgpMessage::Notification),
            MessageType::Keepalive => Some(BgpMessage::Keepalive),
            MessageType::RouteRefresh => {
                let Some(body) = body.as_array() else {
                    let wrong = "ROUTE-REFRESH of invalid length";
                    let error_code = ErrorCode::INVALID_ROUTE_REFRESH_LENGTH;
                    return Err(MessageError::new(error_code, self.buffer.as_slice(), wrong));
                };
                RouteRefresh::decode(*body).map(BgpMessage::RouteRefresh)
            }
        })
    }
}

/// Returns type and length from the message header.
///
/// # Errors
/// See RFC 4271 section 6.1.
fn parse_header(header: &[u8]) -> Result<(MessageType, usize), MessageError> {
    let fields = header.strip_prefix(&MARKER).and_then(<[u8]>::first_chunk);
    let Some(&[high, low, message_type]) = fields else {
        let wrong = "message without a valid marker, the stream is not BGP or not synchronized";
        return Err(MessageError::new(ErrorCode::CONNECTION_NOT_SYNCHRONIZED, [], wrong));
    };
    let Some(message_type) = MessageType::from_u8(message_type) else {
        let wrong = "message of unknown type";
        return Err(MessageError::new(ErrorCode::BAD_MESSAGE_TYPE, [message_type], wrong));
    };
    let length = u16::from_be_bytes([high, low]).into();
    if !message_type.is_valid_length(length) {
        let wrong = "message of invalid length for its type";
        return Err(MessageError::new(ErrorCode::BAD_MESSAGE_LENGTH, [high, low], wrong));
    }
    Ok((message_type, length))
}

/// Invalid message from the peer, which closes the session.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid message from the peer: {wrong}; replied: {notification}")]
pub struct MessageError {
    /// Description of the error.
    pub wrong: &'static str,
    /// NOTIFICATION to be sent before the connection is closed.
    pub notification: Notification,
}

impl MessageError {
    pub(super) fn new(
        error_code: ErrorCode,
        data: impl Into<Vec<u8>>,
        wrong: &'static str,
    ) -> Self {
        Self { wrong, notification: Notification { error_code, data: data.into() } }
    }
}

/// Subsequent Address Family Identifier (SAFI) of unicast routes.
pub(super) const SAFI_UNICAST: u8 = 1;

/// Returns the Address Family Identifier (AFI) of `family` (RFC 4760 section 3).
pub(super) const fn afi(family: Family) -> [u8; 2] {
    match family {
        Family::V4 => [0, 1],
        Family::V6 => [0, 2],
    }
}

/// Returns the family for an AFI and SAFI; `None` if it is not supported.
pub(super) const fn family_from_afi_safi(afi: [u8; 2], safi: u8) -> Option<Family> {
    match (afi, safi) {
        ([0, 1], SAFI_UNICAST) => Some(Family::V4),
        ([0, 2], SAFI_UNICAST) => Some(Family::V6),
        _ => None,
    }
}

/// Session parameters that follow from both OPEN messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Negotiated {
    /// Local AS.
    pub local_as: AsNumber,
    /// AS of the peer.
    pub peer_as: AsNumber,
    /// Hold time: the shorter of both; zero: no hold timer.
    pub hold_time: Duration,
    /// Address families that both sides support.
    pub families: BTreeSet<Family>,
    /// Capabilities that both sides have.
    pub capabilities: BTreeSet<Capability>,
}

impl Negotiated {
    /// Returns the parameters that follow from our OPEN and the peer's.
    #[must_use]
    pub fn from_opens(local_open: &Open, peer_open: &Open) -> Self {
        Self {
            local_as: local_open.asn,
            peer_as: peer_open.asn,
            hold_time: local_open.hold_time.min(peer_open.hold_time),
            families: &local_open.families & &peer_open.families,
            capabilities: &local_open.capabilities & &peer_open.capabilities,
        }
    }

    /// Returns whether local AS and peer AS are the same (iBGP).
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.local_as == self.peer_as
    }
}

#[cfg(test)]
mod tests;
