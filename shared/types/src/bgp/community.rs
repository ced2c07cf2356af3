//! BGP communities of all three kinds.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// Community of four octets (RFC 1997), written `65000:100` or as a well-known name: `no-export`,
/// `no-advertise`, `graceful-shutdown`, `blackhole`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Community(pub u32);

/// Large community of twelve octets (RFC 8092), written `4200000001:1:2`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct LargeCommunity(pub [u32; 3]);

/// Extended community of eight octets (RFC 4360), written `rt:65000:100` (route target), `soo:65000:100` (site
/// of origin), or `0x` and sixteen hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ExtendedCommunity(pub [u8; 8]);

/// The text is not a community.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not {kind}")]
pub struct ParseCommunityError {
    text: String,
    kind: &'static str,
}

/// Well-known communities by name.
const WELL_KNOWN_COMMUNITIES: [(&str, Community); 4] = [
    ("graceful-shutdown", Community::GRACEFUL_SHUTDOWN),
    ("no-export", Community::NO_EXPORT),
    ("no-advertise", Community::NO_ADVERTISE),
    ("blackhole", Community::BLACKHOLE),
];

impl Community {
    /// The route is about to be withdrawn; routers should prefer another one (RFC 8326).
    pub const GRACEFUL_SHUTDOWN: Self = Self(0xffff_0000);
    /// Traffic to the prefix is to be dropped (RFC 7999).
    pub const BLACKHOLE: Self = Self(0xffff_029a);
    /// Not to be advertised to another AS (RFC 1997).
    pub const NO_EXPORT: Self = Self(0xffff_ff01);
    /// Not to be advertised to any peer (RFC 1997).
    pub const NO_ADVERTISE: Self = Self(0xffff_ff02);
}

impl FromStr for Community {
    type Err = ParseCommunityError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let error = || ParseCommunityError {
            text: text.to_owned(),
            kind: "a community, such as 65000:100 or no-export",
        };
        if let Some((_, community)) = WELL_KNOWN_COMMUNITIES.iter().find(|(name, _)| *name == text)
        {
            return Ok(*community);
        }
        let (global, local) = text.split_once(':').ok_or_else(error)?;
        let parse_half = |text: &str| text.parse::<u16>().map(u32::from).map_err(|_| error());
        Ok(Self(parse_half(global)? << 16 | parse_half(local)?))
    }
}

impl fmt::Display for Community {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match WELL_KNOWN_COMMUNITIES.iter().find(|(_, community)| community == self) {
            Some((name, _)) => f.write_str(name),
            None => write!(f, "{}:{}", self.0 >> 16, self.0 & 0xffff),
        }
    }
}

impl FromStr for LargeCommunity {
    type Err = ParseCommunityError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts: Option<Vec<u32>> = text.split(':').map(|part| part.parse().ok()).collect();
        let parts = parts.and_then(|parts| <[u32; 3]>::try_from(parts).ok());
        let kind = "a large community, such as 65000:1:2";
        parts.map(Self).ok_or_else(|| ParseCommunityError { text: text.to_owned(), kind })
    }
}

impl fmt::Display for LargeCommunity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [global, first, second] = self.0;
        write!(f, "{global}:{first}:{second}")
    }
}

/// Subtypes of RFC 4360 sections 4 and 5.
const EXTENDED_SUBTYPES: [(&str, u8); 2] = [("rt", 0x02), ("soo", 0x03)];

impl FromStr for ExtendedCommunity {
    type Err = ParseCommunityError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            if let Some(digits) = text.strip_prefix("0x").filter(|digits| digits.len() == 16) {
                return u64::from_str_radix(digits, 16).ok().map(u64::to_be_bytes);
            }
            let mut parts = text.split(':');
            let (name, global, local) = (parts.next()?, parts.next()?, parts.next()?);
            let (_, subtype) = EXTENDED_SUBTYPES.iter().find(|(known, _)| *known == name)?;
            if parts.next().is_some() {
                return None;
            }
            encode_administrator(*subtype, global.parse().ok()?, local.parse().ok()?)
        };
        let kind = "an extended community, such as rt:65000:100";
        parse().map(Self).ok_or_else(|| ParseCommunityError { text: text.to_owned(), kind })
    }
}

/// Encodes the administrator: `global` of two octets leaves four for `local` (type 0x00), of four leaves two
/// (type 0x02, RFC 5668).
fn encode_administrator(subtype: u8, global: u32, local: u32) -> Option<[u8; 8]> {
    let ([a, b, c, d], [e, g, h, i]) = (global.to_be_bytes(), local.to_be_bytes());
    match (a, b, e, g) {
        (0, 0, ..) => Some([0x00, subtype, c, d, e, g, h, i]),
        (_, _, 0, 0) => Some([0x02, subtype, a, b, c, d, h, i]),
        _ => None,
    }
}

impl fmt::Display for ExtendedCommunity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [kind, subtype, a, b, c, d, e, g] = self.0;
        let name =
            EXTENDED_SUBTYPES.iter().find(|(_, known)| *known == subtype).map(|(name, _)| *name);
        match (kind, name) {
            (0x00, Some(name)) => {
                let (global, local) =
                    (u16::from_be_bytes([a, b]), u32::from_be_bytes([c, d, e, g]));
                write!(f, "{name}:{global}:{local}")
            }
            (0x02, Some(name)) => {
                let (global, local) =
                    (u32::from_be_bytes([a, b, c, d]), u16::from_be_bytes([e, g]));
                write!(f, "{name}:{global}:{local}")
            }
            _ => write!(f, "0x{:016x}", u64::from_be_bytes(self.0)),
        }
    }
}

/// Implements the conversions for serde.
macro_rules! as_text {
    ($($name:ty),+) => {$(
        impl TryFrom<String> for $name {
            type Error = ParseCommunityError;

            fn try_from(text: String) -> Result<Self, Self::Error> {
                text.parse()
            }
        }

        impl From<$name> for String {
            fn from(community: $name) -> Self {
                community.to_string()
            }
        }
    )+};
}

as_text!(Community, LargeCommunity, ExtendedCommunity);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn communities_survive_a_round_trip() {
        for text in ["65000:100", "0:0", "no-export", "graceful-shutdown"] {
            assert_eq!(text.parse::<Community>().unwrap().to_string(), text);
        }
        assert_eq!(
            "4200000001:1:2".parse::<LargeCommunity>().unwrap().to_string(),
            "4200000001:1:2"
        );
        for text in ["rt:65000:100", "soo:4200000001:7", "rt:65000:70000", "0x4300000000000001"] {
            assert_eq!(text.parse::<ExtendedCommunity>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn invalid_communities_are_rejected() {
        for text in ["65536:1", "1", "1:2:3", "", "no_export"] {
            assert!(text.parse::<Community>().is_err(), "{text}");
        }
        for text in ["rt:70000:70000", "rt:1", "xx:1:2", "rt:1:2:3", "0x12"] {
            assert!(text.parse::<ExtendedCommunity>().is_err(), "{text}");
        }
    }
}
