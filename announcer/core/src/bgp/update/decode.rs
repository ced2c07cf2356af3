//! Decoder for UPDATE messages: keeps the prefixes and the worst error.

use crate::bgp::message;
use crate::bgp::message::MessageError;
use crate::bgp::notification::ErrorCode;
use crate::bgp::update::attribute::{
    AGGREGATOR, AS_PATH, AS4_AGGREGATOR, AS4_PATH, ATOMIC_AGGREGATE, CLUSTER_LIST, COMMUNITIES,
    EXTENDED_COMMUNITIES, FLAGS_OPTIONAL, FLAGS_OPTIONAL_TRANSITIVE, FLAGS_WELL_KNOWN,
    LARGE_COMMUNITY, LOCAL_PREF, MP_REACH_NLRI, MP_UNREACH_NLRI, MULTI_EXIT_DISC, NEXT_HOP, ORIGIN,
    ORIGINATOR_ID, PathAttribute,
};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::IpAddr;
use types::address::Family;

/// Received UPDATE. Its routes are not used; the prefixes are only needed to count each one once.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReceivedUpdate {
    /// Advertised prefixes; empty if an error turns them into withdrawn ones.
    pub advertised: Vec<IpNet>,
    /// Withdrawn prefixes, and those that are treated as withdrawn.
    pub withdrawn: Vec<IpNet>,
    /// End-of-RIB marker: the peer has advertised all routes of this family since the session began (RFC 4724 section
    /// 2).
    pub end_of_rib: Option<Family>,
    /// Worst error in the path attributes, which does not close the session (RFC 7606).
    pub error: Option<AttributeError>,
}

/// Parses the body of an UPDATE (RFC 4271 section 4.3).
///
/// ```text
/// +-----------------------------------------------------+
/// |   Withdrawn Routes Length (2 octets)                |
/// +-----------------------------------------------------+
/// |   Withdrawn Routes (variable)                       |
/// +-----------------------------------------------------+
/// |   Total Path Attribute Length (2 octets)            |
/// +-----------------------------------------------------+
/// |   Path Attributes (variable)                        |
/// +-----------------------------------------------------+
/// |   Network Layer Reachability Information (variable) |
/// +-----------------------------------------------------+
/// ```
///
/// # Errors
/// If parts or prefixes cannot be separated (RFC 7606 section 3, b, g and j). Errors that require a session reset only
/// because the affected routes are unknown (section 5.2) do not close the session, as no routes are kept here.
pub(crate) fn decode_update(
    body: &[u8],
    four_octet_as: bool,
) -> Result<ReceivedUpdate, MessageError> {
    let parts = split_length_prefixed(body)
        .and_then(|(withdrawn, rest)| Some((withdrawn, split_length_prefixed(rest)?)));
    let Some((withdrawn, (mut rest, advertised))) = parts else {
        let wrong = "UPDATE with inconsistent lengths";
        return Err(MessageError::new(ErrorCode::MALFORMED_ATTRIBUTE_LIST, [], wrong));
    };
    let mut update = ReceivedUpdate::default();
    let ipv4_prefixes = parse_prefixes(withdrawn, Family::V4, &mut update.withdrawn)
        .and_then(|()| parse_prefixes(advertised, Family::V4, &mut update.advertised));
    if ipv4_prefixes.is_none() {
        let wrong = "UPDATE with an invalid prefix";
        return Err(MessageError::new(ErrorCode::INVALID_NETWORK_FIELD, [], wrong));
    }
    let mut seen = BTreeSet::new();
    while !rest.is_empty() {
        let Some(attribute) = PathAttribute::parse(&mut rest) else {
            update.record_error(truncated_attribute(rest));
            break;
        };
        if seen.insert(attribute.code) {
            update.process_attribute(&attribute, four_octet_as)?;
        } else if [MP_REACH_NLRI, MP_UNREACH_NLRI].contains(&attribute.code) {
            let wrong = "UPDATE with a repeated MP_REACH_NLRI or MP_UNREACH_NLRI attribute";
            return Err(MessageError::new(ErrorCode::MALFORMED_ATTRIBUTE_LIST, [], wrong));
        }
    }
    if !update.advertised.is_empty() {
        let next_hop = (!advertised.is_empty()).then_some(NEXT_HOP);
        let mandatory = [ORIGIN, AS_PATH].into_iter().chain(next_hop);
        mandatory
            .filter(|code| !seen.contains(code))
            .for_each(|code| update.record_error(missing_attribute(code)));
    }
    if body == [0; 4] {
        update.end_of_rib = Some(Family::V4);
    } else if seen.len() > 1 || !withdrawn.is_empty() || !advertised.is_empty() {
        update.end_of_rib = None;
    }
    if update.error.is_some_and(|error| error.handling == ErrorHandling::TreatAsWithdraw) {
        update.withdrawn.append(&mut update.advertised);
    }
    Ok(update)
}

impl ReceivedUpdate {
    /// Processes one path attribute.
    fn process_attribute(
        &mut self,
        attribute: &PathAttribute<'_>,
        four_octet_as: bool,
    ) -> Result<(), MessageError> {
        let malformed = || {
            let wrong = "UPDATE with malformed prefixes in an attribute";
            MessageError::new(ErrorCode::OPTIONAL_ATTRIBUTE_ERROR, [], wrong)
        };
        if let Some(error) = validate_attribute(attribute, four_octet_as) {
            self.record_error(error);
        }
        match (attribute.code, attribute.value) {
            (MP_REACH_NLRI, [high, low, safi, length, rest @ ..]) => {
                // The next hop is followed by a reserved byte.
                let nlri = rest.get(usize::from(*length) + 1..).ok_or_else(malformed)?;
                if let Some(family) = message::family_from_afi_safi([*high, *low], *safi) {
                    parse_prefixes(nlri, family, &mut self.advertised).ok_or_else(malformed)?;
                }
            }
            (MP_UNREACH_NLRI, [high, low, safi, prefixes @ ..]) => {
                if let Some(family) = message::family_from_afi_safi([*high, *low], *safi) {
                    parse_prefixes(prefixes, family, &mut self.withdrawn).ok_or_else(malformed)?;
                    self.end_of_rib = prefixes.is_empty().then_some(family);
                }
            }
            (MP_REACH_NLRI | MP_UNREACH_NLRI, _) => return Err(malformed()),
            _ => {}
        }
        Ok(())
    }

    /// Keeps the worst error; of equal ones the first (RFC 7606 section 3, h).
    fn record_error(&mut self, error: AttributeError) {
        if self.error.is_none_or(|known| known.handling < error.handling) {
            self.error = Some(error);
        }
    }
}

/// Splits off a field with a two-byte length and returns it with the rest.
fn split_length_prefixed(octets: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = octets.split_first_chunk()?;
    rest.split_at_checked(u16::from_be_bytes(*length).into())
}

/// Parses prefixes of `family`, each with its length in bits, and appends them to `prefixes`; `None` if one is invalid.
fn parse_prefixes(mut octets: &[u8], family: Family, prefixes: &mut Vec<IpNet>) -> Option<()> {
    while let [bits, rest @ ..] = octets {
        let (significant, rest) = rest.split_at_checked(bits.div_ceil(8).into())?;
        let mut address = [0; 16];
        address.get_mut(..significant.len())?.copy_from_slice(significant);
        let [a, b, c, d, ..] = address;
        let address = match family {
            Family::V4 => IpAddr::from([a, b, c, d]),
            Family::V6 => IpAddr::from(address),
        };
        // Bits behind the prefix length are irrelevant (RFC 4271 section 4.3).
        prefixes.push(IpNet::new(address, *bits).ok()?.trunc());
        octets = rest;
    }
    Some(())
}

/// Malformed path attribute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("attribute {code} of an UPDATE {wrong}")]
pub struct AttributeError {
    /// Type code of the attribute.
    pub code: u8,
    /// Description of the error.
    pub wrong: &'static str,
    /// Consequence for the UPDATE.
    pub handling: ErrorHandling,
}

/// Handling of a malformed attribute (RFC 7606 section 2), the least severe first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ErrorHandling {
    /// Ignore the attribute ("attribute discard").
    DiscardAttribute,
    /// Treat all advertised prefixes as withdrawn ("treat-as-withdraw").
    TreatAsWithdraw,
}

/// Returns the error for a truncated attribute at the start of `octets` (RFC 7606 section 4).
fn truncated_attribute(octets: &[u8]) -> AttributeError {
    let code = octets.get(1).copied().unwrap_or_default();
    AttributeError { code, wrong: "is truncated", handling: ErrorHandling::TreatAsWithdraw }
}

/// Returns the error for a missing mandatory attribute.
const fn missing_attribute(code: u8) -> AttributeError {
    AttributeError { code, wrong: "is missing", handling: ErrorHandling::TreatAsWithdraw }
}

/// Returns the error of `attribute`, if there is one (RFC 7606 section 7).
/// With `four_octet_as`, AS numbers in `AS_PATH` have four bytes.
fn validate_attribute(
    attribute: &PathAttribute<'_>,
    four_octet_as: bool,
) -> Option<AttributeError> {
    use ErrorHandling::{DiscardAttribute, TreatAsWithdraw};
    let value = attribute.value;
    let octets = value.len();
    let is_list_of = |element_length: usize| octets > 0 && octets.is_multiple_of(element_length);
    let (flags, is_valid, handling) = match attribute.code {
        ORIGIN => (FLAGS_WELL_KNOWN, matches!(value, [0..=2]), TreatAsWithdraw),
        AS_PATH => (
            FLAGS_WELL_KNOWN,
            is_valid_as_path(value, if four_octet_as { 4 } else { 2 }),
            TreatAsWithdraw,
        ),
        NEXT_HOP | LOCAL_PREF => (FLAGS_WELL_KNOWN, octets == 4, TreatAsWithdraw),
        MULTI_EXIT_DISC | ORIGINATOR_ID => (FLAGS_OPTIONAL, octets == 4, TreatAsWithdraw),
        ATOMIC_AGGREGATE => (FLAGS_WELL_KNOWN, octets == 0, DiscardAttribute),
        AGGREGATOR => {
            let length = if four_octet_as { 8 } else { 6 };
            (FLAGS_OPTIONAL_TRANSITIVE, octets == length, DiscardAttribute)
        }
        COMMUNITIES => (FLAGS_OPTIONAL_TRANSITIVE, is_list_of(4), TreatAsWithdraw),
        CLUSTER_LIST => (FLAGS_OPTIONAL, is_list_of(4), TreatAsWithdraw),
        // Their values are parsed elsewhere.
        MP_REACH_NLRI | MP_UNREACH_NLRI => (FLAGS_OPTIONAL, true, TreatAsWithdraw),
        EXTENDED_COMMUNITIES => (FLAGS_OPTIONAL_TRANSITIVE, is_list_of(8), TreatAsWithdraw),
        AS4_PATH => (FLAGS_OPTIONAL_TRANSITIVE, is_valid_as_path(value, 4), DiscardAttribute),
        AS4_AGGREGATOR => (FLAGS_OPTIONAL_TRANSITIVE, octets == 8, DiscardAttribute),
        LARGE_COMMUNITY => (FLAGS_OPTIONAL_TRANSITIVE, is_list_of(12), TreatAsWithdraw),
        // Unknown optional attributes are ignored.
        _ => (attribute.flags | FLAGS_OPTIONAL, true, TreatAsWithdraw),
    };
    let error = |wrong, handling| Some(AttributeError { code: attribute.code, wrong, handling });
    if attribute.flags != flags {
        return error("has invalid flags", TreatAsWithdraw);
    }
    if is_valid { None } else { error("has an invalid value", handling) }
}

/// Returns whether the path consists of known, non-empty segments: type, number of ASes, and the AS numbers of `element_length`
/// bytes.
fn is_valid_as_path(mut value: &[u8], element_length: usize) -> bool {
    while let [1..=4, count @ 1..=255, rest @ ..] = value {
        let Some(rest) = rest.get(usize::from(*count) * element_length..) else { return false };
        value = rest;
    }
    value.is_empty()
}

#[cfg(test)]
mod tests;
