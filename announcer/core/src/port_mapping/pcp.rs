//! Port Control Protocol (RFC 6887): the opcodes ANNOUNCE and MAP.

use crate::port_mapping::record::MappingKey;
use crate::port_mapping::{octets, protocol_number};
use sha2::{Digest, Sha256};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const VERSION: u8 = 2;
const ANNOUNCE: u8 = 0;
const MAP: u8 = 1;
const RESPONSE: u8 = 0x80;
const HEADER_LENGTH: usize = 24;
/// The option without data (section 13.2).
const PREFER_FAILURE: [u8; 4] = [2, 0, 0, 0];

// Result codes (section 7.4).
pub(super) const SUCCESS: u8 = 0;
pub(super) const UNSUPP_VERSION: u8 = 1;
pub(super) const NOT_AUTHORIZED: u8 = 2;
pub(super) const UNSUPP_OPTION: u8 = 5;
pub(super) const NETWORK_FAILURE: u8 = 7;
pub(super) const UNSUPP_PROTOCOL: u8 = 9;
pub(super) const USER_EX_QUOTA: u8 = 10;
pub(super) const CANNOT_PROVIDE_EXTERNAL: u8 = 11;

/// Section 7.1.
fn encode_header(opcode: u8, lifetime: u32, client: IpAddr) -> Vec<u8> {
    [&[VERSION, opcode, 0, 0][..], &lifetime.to_be_bytes(), &encode_address(client)].concat()
}

/// Section 5.
const fn encode_address(ip: IpAddr) -> [u8; 16] {
    match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
        IpAddr::V6(ip) => ip.octets(),
    }
}

/// Encodes a request that changes nothing (section 14.1).
pub(super) fn encode_announce_request(client: IpAddr) -> Vec<u8> {
    encode_header(ANNOUNCE, 0, client)
}

/// Encodes a MAP request (section 11.1). Lifetime 0 removes the mapping.
pub(super) fn encode_map_request(
    cluster: &str,
    key: MappingKey,
    external_port: u16,
    lifetime: u32,
    prefer_failure: bool,
) -> Vec<u8> {
    let client = key.vip.ip();
    let any =
        if client.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let mut message = encode_header(MAP, lifetime, client);
    // Only the same nonce may renew or remove a mapping, so all nodes and all versions have to derive the same.
    message.extend(Sha256::digest(format!("{cluster} {key}")).iter().take(12));
    message.extend([protocol_number(key.port.protocol), 0, 0, 0]);
    message.extend(key.port.port.to_be_bytes());
    message.extend(external_port.to_be_bytes());
    message.extend(encode_address(any));
    if prefer_failure {
        message.extend(PREFER_FAILURE);
    }
    message
}

/// Compares opcode, nonce, protocol and internal port (section 11.4). An error may consist of the header alone.
pub(super) fn is_answer(request: &[u8], answer: &[u8]) -> bool {
    let ([VERSION, opcode, ..], Some(response)) = (request, Response::decode(answer)) else {
        return false;
    };
    let is_short_error = response.result != SUCCESS && response.external.is_none();
    let is_same =
        [24..37, 40..42].into_iter().all(|part| request.get(part.clone()) == answer.get(part));
    answer.get(1) == Some(&(opcode | RESPONSE))
        && (*opcode == ANNOUNCE || is_short_error || is_same)
}

/// A response (section 7.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Response {
    pub(super) result: u8,
    pub(super) lifetime: u32,
    /// Seconds since the server lost its mappings or changed its external address.
    pub(super) epoch: u32,
    /// What a response to MAP has assigned.
    pub(super) external: Option<SocketAddr>,
}

impl Response {
    /// Decodes a datagram; `None` if it is no PCP response.
    #[must_use]
    pub fn decode(message: &[u8]) -> Option<Self> {
        let [VERSION, RESPONSE..=u8::MAX, _, result, ..] = octets::<HEADER_LENGTH>(message, 0)?
        else {
            return None;
        };
        let ip = octets::<16>(message, 44).map(|bytes| Ipv6Addr::from(bytes).to_canonical());
        Some(Self {
            result,
            lifetime: u32::from_be_bytes(octets(message, 4)?),
            epoch: u32::from_be_bytes(octets(message, 8)?),
            external: ip.zip(octets(message, 42).map(u16::from_be_bytes)).map(SocketAddr::from),
        })
    }
}
