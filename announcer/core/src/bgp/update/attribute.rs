//! Path attributes of an UPDATE (RFC 4271 section 4.3): flags, type code, length and value.
//!
//! ```text
//!  0                   1
//!  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! |  Attr. Flags  |Attr. Type Code|
//! +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//! ```

use crate::bgp::message::encode_length;

/// Type codes (IANA), of attributes that are sent or validated here.
pub(super) const ORIGIN: u8 = 1;
pub(super) const AS_PATH: u8 = 2;
pub(super) const NEXT_HOP: u8 = 3;
pub(super) const MULTI_EXIT_DISC: u8 = 4;
pub(super) const LOCAL_PREF: u8 = 5;
pub(super) const ATOMIC_AGGREGATE: u8 = 6;
pub(super) const AGGREGATOR: u8 = 7;
pub(super) const COMMUNITIES: u8 = 8;
pub(super) const ORIGINATOR_ID: u8 = 9;
pub(super) const CLUSTER_LIST: u8 = 10;
pub(super) const MP_REACH_NLRI: u8 = 14;
pub(super) const MP_UNREACH_NLRI: u8 = 15;
pub(super) const EXTENDED_COMMUNITIES: u8 = 16;
pub(super) const AS4_PATH: u8 = 17;
pub(super) const AS4_AGGREGATOR: u8 = 18;
pub(super) const LARGE_COMMUNITY: u8 = 32;

/// Values of the flags Optional and Transitive, as required for an attribute by its RFC.
pub(super) const FLAGS_WELL_KNOWN: u8 = 0x40;
pub(super) const FLAGS_OPTIONAL: u8 = 0x80;
pub(super) const FLAGS_OPTIONAL_TRANSITIVE: u8 = 0xc0;
/// Flag: the length field has two bytes.
const FLAG_EXTENDED_LENGTH: u8 = 0x10;

/// Path segment type: ordered list of AS numbers.
pub(super) const AS_SEQUENCE: u8 = 2;

/// One path attribute.
#[derive(Debug, Clone, Copy)]
pub(super) struct PathAttribute<'a> {
    /// Optional and Transitive; receivers ignore the other flags.
    pub(super) flags: u8,
    pub(super) code: u8,
    pub(super) value: &'a [u8],
}

impl<'a> PathAttribute<'a> {
    /// Parses the first attribute of `octets` and advances behind it; `None` if it is truncated.
    pub(super) fn parse(octets: &mut &'a [u8]) -> Option<Self> {
        let (flags, code, length, rest) = match *octets {
            [flags, code, high, low, rest @ ..] if flags & FLAG_EXTENDED_LENGTH != 0 => {
                (flags, code, u16::from_be_bytes([*high, *low]).into(), rest)
            }
            [flags, code, length, rest @ ..] if flags & FLAG_EXTENDED_LENGTH == 0 => {
                (flags, code, usize::from(*length), rest)
            }
            _ => return None,
        };
        let (value, rest) = rest.split_at_checked(length)?;
        *octets = rest;
        Some(Self { flags: flags & FLAGS_OPTIONAL_TRANSITIVE, code: *code, value })
    }
}

/// Appends an attribute whose value is the concatenation of `parts`, at most 65,535 bytes.
pub(super) fn append_attribute(octets: &mut Vec<u8>, flags: u8, code: u8, parts: &[&[u8]]) {
    let length = parts.iter().map(|part| part.len()).sum();
    match u8::try_from(length) {
        Ok(length) => octets.extend([flags, code, length]),
        Err(_) => {
            let [high, low] = encode_length(length);
            octets.extend([flags | FLAG_EXTENDED_LENGTH, code, high, low]);
        }
    }
    parts.iter().for_each(|part| octets.extend(*part));
}
