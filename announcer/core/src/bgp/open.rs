//! OPEN: session parameters and capabilities.

use crate::bgp::message::{self, MessageError, MessageType, SAFI_UNICAST};
use crate::bgp::notification::ErrorCode;
use crate::model::bgp_peer::RouterId;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;
use types::address::Family;
use types::bgp::AsNumber;
use types::bgp::peer_options::BgpRole;

/// OPEN message (RFC 4271 section 4.2) with its capabilities (RFC 5492).
///
/// ```text
///  0                   1                   2                   3
///  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
/// +-+-+-+-+-+-+-+-+
/// |    Version    |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |     My Autonomous System      |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |           Hold Time           |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |                         BGP Identifier                        |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// | Opt Parm Len  |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |                                                               |
/// |             Optional Parameters (variable)                    |
/// |                                                               |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// ```
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Open {
    /// AS number of the sender, also if it needs four bytes; never 0.
    pub asn: AsNumber,
    /// Hold time in whole seconds: zero for no limit, never one or two.
    pub hold_time: Duration,
    /// BGP identifier; never 0.0.0.0.
    pub router_id: RouterId,
    /// Address families of unicast routes (RFC 4760 section 8). IPv4 if the OPEN names none; empty if it names only
    /// unsupported ones.
    pub families: BTreeSet<Family>,
    /// Other capabilities.
    pub capabilities: BTreeSet<Capability>,
    /// BGP roles of the sender (RFC 9234): none, one, or several that contradict each other.
    pub roles: BTreeSet<BgpRole>,
    /// Graceful restart capability, if the sender has it.
    pub graceful_restart: Option<GracefulRestart>,
}

/// Capability without parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Capability {
    /// Route refresh: sends all routes again on request (RFC 2918).
    RouteRefresh,
    /// Enhanced route refresh: marks begin and end of such a reply (RFC 7313).
    EnhancedRouteRefresh,
    /// AS numbers in paths have four bytes (RFC 6793).
    FourOctetAs,
    /// IPv4 routes with an IPv6 next hop (RFC 8950).
    ExtendedNextHop,
}

const BGP_VERSION: u8 = 4;
/// Optional parameter type for capabilities (RFC 5492 section 4), the only one in use.
const CAPABILITIES_PARAMETER: u8 = 2;
/// Marker in the length and type fields for extended optional parameters, above 255 bytes (RFC 9072 section 2).
const EXTENDED_PARAMETERS: u8 = 255;

impl Open {
    /// Encodes the message. Hold times above 65,535 s are sent as that. With IPv4 only and no capabilities, there are
    /// no optional parameters, for peers that reject them.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let capabilities = encode_capabilities(self);
        let length = u8::try_from(capabilities.len()).unwrap_or(u8::MAX);
        let lengths = [length.saturating_add(2), CAPABILITIES_PARAMETER, length];
        let hold_time = u16::try_from(self.hold_time.as_secs()).unwrap_or(u16::MAX);
        let parts: [&[u8]; 6] = [
            &[BGP_VERSION],
            &self.asn.to_two_octets().to_be_bytes(),
            &hold_time.to_be_bytes(),
            &self.router_id.0.octets(),
            if capabilities.is_empty() { &[0] } else { &lengths },
            &capabilities,
        ];
        message::encode_message(MessageType::Open, &parts)
    }
}

/// Parses the body of an OPEN.
///
/// # Errors
/// See RFC 4271 section 6.2. The caller checks whether AS number and identifier are the expected ones.
pub(super) fn decode_open(body: &[u8]) -> Result<Open, MessageError> {
    let Some((&[version, a, b, c, d, e, f, g, h], parameters)) = body.split_first_chunk() else {
        return Err(malformed_open());
    };
    if version != BGP_VERSION {
        let wrong = "OPEN with an unsupported BGP version";
        return Err(MessageError::new(ErrorCode::UNSUPPORTED_VERSION, [0, BGP_VERSION], wrong));
    }
    let mut open = Open {
        asn: AsNumber(u16::from_be_bytes([a, b]).into()),
        hold_time: Duration::from_secs(u16::from_be_bytes([c, d]).into()),
        router_id: RouterId(Ipv4Addr::new(e, f, g, h)),
        families: BTreeSet::new(),
        capabilities: BTreeSet::new(),
        roles: BTreeSet::new(),
        graceful_restart: None,
    };
    decode_capabilities(&extract_capabilities(parameters)?, &mut open)
        .ok_or_else(malformed_open)?;
    let reject = |error_code, wrong| Err(MessageError::new(error_code, [], wrong));
    if open.asn == AsNumber(0) {
        return reject(ErrorCode::BAD_PEER_AS, "an OPEN with AS 0");
    }
    if open.router_id.0.is_unspecified() {
        return reject(ErrorCode::BAD_BGP_IDENTIFIER, "OPEN with identifier 0.0.0.0");
    }
    if matches!(open.hold_time.as_secs(), 1 | 2) {
        return reject(ErrorCode::UNACCEPTABLE_HOLD_TIME, "OPEN with a hold time below 3 s");
    }
    Ok(open)
}

fn malformed_open() -> MessageError {
    MessageError::new(ErrorCode::MALFORMED_OPEN, [], "OPEN with inconsistent lengths")
}

/// Returns the concatenated capabilities of all `parameters`, which begin with their length.
fn extract_capabilities(parameters: &[u8]) -> Result<Vec<u8>, MessageError> {
    let (length, mut rest, extended) = match parameters {
        // With extended parameters, the one-byte length has no meaning (RFC 9072 section 2).
        [1..=u8::MAX, EXTENDED_PARAMETERS, high, low, rest @ ..] => {
            (u16::from_be_bytes([*high, *low]).into(), rest, true)
        }
        [length, rest @ ..] => (usize::from(*length), rest, false),
        [] => return Err(malformed_open()),
    };
    if rest.len() != length {
        return Err(malformed_open());
    }
    let mut capabilities = Vec::new();
    while !rest.is_empty() {
        let (kind, length, remaining) = match rest {
            [kind, high, low, remaining @ ..] if extended => {
                (*kind, u16::from_be_bytes([*high, *low]).into(), remaining)
            }
            [kind, length, remaining @ ..] if !extended => (*kind, usize::from(*length), remaining),
            _ => return Err(malformed_open()),
        };
        if kind != CAPABILITIES_PARAMETER {
            let wrong = "OPEN with an unknown optional parameter";
            return Err(MessageError::new(ErrorCode::UNSUPPORTED_OPTIONAL_PARAMETER, [], wrong));
        }
        let (value, remaining) = remaining.split_at_checked(length).ok_or_else(malformed_open)?;
        capabilities.extend(value);
        rest = remaining;
    }
    Ok(capabilities)
}

/// Capability codes (IANA). In an OPEN, each is followed by a length and a value (RFC 5492 section 4).
const MULTIPROTOCOL: u8 = 1;
const ROUTE_REFRESH: u8 = 2;
const EXTENDED_NEXT_HOP: u8 = 5;
const ROLE: u8 = 9;
const GRACEFUL_RESTART: u8 = 64;
const FOUR_OCTET_AS: u8 = 65;
const ENHANCED_ROUTE_REFRESH: u8 = 70;

/// IPv4 unicast with an IPv6 next hop, two bytes for each field (RFC 8950 section 4).
const IPV4_UNICAST_OVER_IPV6: [u8; 6] = [0, 1, 0, SAFI_UNICAST, 0, 2];

/// Encodes the capabilities of `open`: at most 45 bytes if it has a single role.
fn encode_capabilities(open: &Open) -> Vec<u8> {
    let has_capabilities = !open.capabilities.is_empty() || !open.roles.is_empty();
    let only_families = !has_capabilities && open.graceful_restart.is_none();
    let is_default = only_families && open.families == BTreeSet::from([Family::V4]);
    let mut octets = if is_default { Vec::new() } else { encode_multiprotocol(&open.families) };
    let mut append = |code: u8, value: &[u8]| {
        octets.extend([code, u8::try_from(value.len()).unwrap_or(u8::MAX)]);
        octets.extend(value);
    };
    for capability in &open.capabilities {
        match capability {
            Capability::RouteRefresh => append(ROUTE_REFRESH, &[]),
            Capability::EnhancedRouteRefresh => append(ENHANCED_ROUTE_REFRESH, &[]),
            Capability::FourOctetAs => append(FOUR_OCTET_AS, &open.asn.0.to_be_bytes()),
            Capability::ExtendedNextHop => append(EXTENDED_NEXT_HOP, &IPV4_UNICAST_OVER_IPV6),
        }
    }
    open.roles.iter().for_each(|role| append(ROLE, &[role.0]));
    if let Some(restart) = &open.graceful_restart {
        append(GRACEFUL_RESTART, &restart.encode());
    }
    octets
}

/// Encodes the multiprotocol capabilities for `families` (RFC 4760 section 8).
pub(super) fn encode_multiprotocol(families: &BTreeSet<Family>) -> Vec<u8> {
    let capability = |family: &Family| {
        let [high, low] = message::afi(*family);
        [MULTIPROTOCOL, 4, high, low, 0, SAFI_UNICAST]
    };
    families.iter().flat_map(capability).collect()
}

/// Parses capabilities into `open`. Unknown and malformed ones are ignored; `None` if the lengths are inconsistent.
fn decode_capabilities(mut octets: &[u8], open: &mut Open) -> Option<()> {
    let mut has_multiprotocol = false;
    while let [code, length, rest @ ..] = octets {
        let (value, rest) = rest.split_at_checked((*length).into())?;
        octets = rest;
        match (*code, value) {
            (MULTIPROTOCOL, [high, low, _, safi]) => {
                has_multiprotocol = true;
                open.families.extend(message::family_from_afi_safi([*high, *low], *safi));
            }
            (ROUTE_REFRESH, []) => add_capability(open, Capability::RouteRefresh),
            (ENHANCED_ROUTE_REFRESH, []) => add_capability(open, Capability::EnhancedRouteRefresh),
            (FOUR_OCTET_AS, [a, b, c, d]) => {
                open.asn = AsNumber(u32::from_be_bytes([*a, *b, *c, *d]));
                add_capability(open, Capability::FourOctetAs);
            }
            (EXTENDED_NEXT_HOP, triples)
                if triples.as_chunks().0.contains(&IPV4_UNICAST_OVER_IPV6) =>
            {
                add_capability(open, Capability::ExtendedNextHop);
            }
            (ROLE, [role]) => drop(open.roles.insert(BgpRole(*role))),
            (GRACEFUL_RESTART, value) => open.graceful_restart = GracefulRestart::decode(value),
            _ => {}
        }
    }
    if !has_multiprotocol {
        open.families.insert(Family::V4);
    }
    octets.is_empty().then_some(())
}

fn add_capability(open: &mut Open, capability: Capability) {
    open.capabilities.insert(capability);
}

/// Graceful restart capability (RFC 4724 section 3), with the N flag (RFC 8538 section 2).
///
/// ```text
/// +--------------------------------------------------+
/// | Restart Flags (4 bits)                           |
/// +--------------------------------------------------+
/// | Restart Time in seconds (12 bits)                |
/// +--------------------------------------------------+
/// | Address Family Identifier (16 bits)              |
/// +--------------------------------------------------+
/// | Subsequent Address Family Identifier (8 bits)    |
/// +--------------------------------------------------+
/// | Flags for Address Family (8 bits)                |
/// +--------------------------------------------------+
/// | ...                                              |
/// +--------------------------------------------------+
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GracefulRestart {
    /// R flag: the sender has just restarted, so the peer need not wait for its End-of-RIB before advertising routes.
    pub restarted: bool,
    /// N flag: the sender preserves routes also after a NOTIFICATION, unless it is a hard reset.
    pub notification_support: bool,
    /// Maximum time until the session is established again; whole seconds, at most 4095.
    pub restart_time: Duration,
    /// Families whose routes the sender preserves while the peer restarts, and the state of its own forwarding.
    pub families: BTreeMap<Family, ForwardingState>,
}

/// Forwarding state after a restart (F flag).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardingState {
    /// Packets were forwarded during the restart.
    Preserved,
    /// Packets were not forwarded, or it is unknown.
    NotPreserved,
}

const RESTART_FLAG: u8 = 0x80;
const NOTIFICATION_FLAG: u8 = 0x40;
const FORWARDING_FLAG: u8 = 0x80;
/// The restart time has 12 bits.
const MAX_RESTART_TIME: u16 = 0x0fff;

impl GracefulRestart {
    fn encode(&self) -> Vec<u8> {
        let restart_time =
            u16::try_from(self.restart_time.as_secs()).unwrap_or(u16::MAX).min(MAX_RESTART_TIME);
        let [high, low] = restart_time.to_be_bytes();
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        let flags =
            flag(self.restarted, RESTART_FLAG) | flag(self.notification_support, NOTIFICATION_FLAG);
        let mut octets = vec![flags | high, low];
        for (family, forwarding) in &self.families {
            octets.extend(message::afi(*family));
            octets.extend([
                SAFI_UNICAST,
                flag(*forwarding == ForwardingState::Preserved, FORWARDING_FLAG),
            ]);
        }
        octets
    }

    /// Parses the value of the capability; `None` if it is truncated.
    fn decode(octets: &[u8]) -> Option<Self> {
        let ([flags, low], families) = octets.split_first_chunk()?;
        let restart_time = u16::from_be_bytes([*flags, *low]) & MAX_RESTART_TIME;
        let read = |[high, low, safi, flags]: &[u8; 4]| {
            let preserved = flags & FORWARDING_FLAG != 0;
            let forwarding =
                if preserved { ForwardingState::Preserved } else { ForwardingState::NotPreserved };
            message::family_from_afi_safi([*high, *low], *safi).map(|family| (family, forwarding))
        };
        Some(Self {
            restarted: flags & RESTART_FLAG != 0,
            notification_support: flags & NOTIFICATION_FLAG != 0,
            restart_time: Duration::from_secs(restart_time.into()),
            families: families.as_chunks().0.iter().filter_map(read).collect(),
        })
    }
}

#[cfg(test)]
mod tests;
