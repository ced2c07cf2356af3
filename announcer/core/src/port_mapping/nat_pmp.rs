//! NAT Port Mapping Protocol (RFC 6886).

use crate::port_mapping::octets;
use std::net::Ipv4Addr;
use types::kubernetes::{Protocol, ServicePort};

const VERSION: u8 = 0;
const RESPONSE: u8 = 0x80;
/// Request for the external address (section 3.2).
pub(super) const ADDRESS_REQUEST: [u8; 2] = [VERSION, 0];

// Result codes (section 3.5).
pub(super) const SUCCESS: u16 = 0;
pub(super) const UNSUPPORTED_VERSION: u16 = 1;
pub(super) const NOT_AUTHORIZED: u16 = 2;
pub(super) const NETWORK_FAILURE: u16 = 3;
pub(super) const OUT_OF_RESOURCES: u16 = 4;

/// Encodes a mapping request (section 3.3) for TCP or UDP. Lifetime 0 removes the mapping.
pub(super) fn encode_map_request(port: ServicePort, external_port: u16, lifetime: u32) -> Vec<u8> {
    let opcode = if port.protocol == Protocol::Udp { 1 } else { 2 };
    [
        &[VERSION, opcode, 0, 0][..],
        &port.port.to_be_bytes(),
        &external_port.to_be_bytes(),
        &lifetime.to_be_bytes(),
    ]
    .concat()
}

/// Compares opcode and internal port. An error may lack the port.
pub(super) fn is_answer(request: &[u8], answer: &[u8]) -> bool {
    let ([VERSION, opcode, ..], Some(response)) = (request, Response::decode(answer)) else {
        return false;
    };
    let is_short_error = response.result != SUCCESS && response.mapping.is_none();
    answer.get(1) == Some(&(opcode | RESPONSE))
        && (request == ADDRESS_REQUEST || is_short_error || request.get(4..6) == answer.get(8..10))
}

/// A response to either request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Response {
    pub(super) result: u16,
    /// Seconds since the server lost its mappings.
    pub(super) epoch: u32,
    pub(super) address: Option<Ipv4Addr>,
    /// External port and lifetime.
    pub(super) mapping: Option<(u16, u32)>,
}

impl Response {
    /// Decodes a datagram; `None` if it is no NAT-PMP response.
    #[must_use]
    pub fn decode(message: &[u8]) -> Option<Self> {
        let [VERSION, opcode @ RESPONSE..=u8::MAX] = octets(message, 0)? else { return None };
        let port = octets(message, 10).map(u16::from_be_bytes).filter(|_| opcode != RESPONSE);
        Some(Self {
            result: u16::from_be_bytes(octets(message, 2)?),
            epoch: u32::from_be_bytes(octets(message, 4)?),
            address: octets::<4>(message, 8).map(Ipv4Addr::from).filter(|_| opcode == RESPONSE),
            mapping: port.zip(octets(message, 12).map(u32::from_be_bytes)),
        })
    }
}
