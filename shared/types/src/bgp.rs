//! What Services and Equinix Metal say about BGP: AS numbers, path attributes and passwords.

pub mod community;
pub mod peer_options;
pub mod service_annotations;

use crate::bgp::community::{Community, ExtendedCommunity, LargeCommunity};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

/// Autonomous system number of four octets (RFC 6793); 0 is reserved (RFC 7607).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct AsNumber(pub u32);

impl AsNumber {
    /// `AS_TRANS` (RFC 6793 section 9).
    const AS_TRANS: u16 = 23456;

    /// The value for a field of two octets: the number, or `AS_TRANS` if it does not fit.
    #[must_use]
    pub fn to_two_octets(self) -> u16 {
        u16::try_from(self.0).unwrap_or(Self::AS_TRANS)
    }
}

/// asplain notation (RFC 5396).
impl fmt::Display for AsNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Path attributes of a route (RFC 4271 section 5).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Attributes {
    /// Next hop; `None` is the local address of the session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_hop: Option<IpAddr>,
    /// `LOCAL_PREF`, sent only to peers in our own AS; the default is 100.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub local_preference: Option<u32>,
    /// `MULTI_EXIT_DISC`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub med: Option<u32>,
    /// Number of times our AS is prepended to the path.
    #[serde(skip_serializing_if = "is_zero")]
    pub prepend: u8,
    /// Communities (RFC 1997).
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub communities: BTreeSet<Community>,
    /// Extended communities (RFC 4360).
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub extended_communities: BTreeSet<ExtendedCommunity>,
    /// Large communities (RFC 8092).
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub large_communities: BTreeSet<LargeCommunity>,
}

const fn is_zero(count: &u8) -> bool {
    *count == 0
}

impl Attributes {
    /// Fills attributes that are not set from `defaults`, and joins the communities of both.
    #[must_use]
    pub fn with_defaults(mut self, defaults: &Self) -> Self {
        self.next_hop = self.next_hop.or(defaults.next_hop);
        self.local_preference = self.local_preference.or(defaults.local_preference);
        self.med = self.med.or(defaults.med);
        if self.prepend == 0 {
            self.prepend = defaults.prepend;
        }
        self.communities.extend(&defaults.communities);
        self.extended_communities.extend(&defaults.extended_communities);
        self.large_communities.extend(&defaults.large_communities);
        self
    }

    /// Attributes for a route that is about to be withdrawn, so that routers prefer another one:
    /// `GRACEFUL_SHUTDOWN` (RFC 8326), and the lowest local preference for peers in our own AS, which may
    /// ignore the community.
    #[must_use]
    pub fn with_graceful_shutdown(&self) -> Self {
        let mut attributes = self.clone();
        attributes.communities.insert(Community::GRACEFUL_SHUTDOWN);
        attributes.local_preference = Some(0);
        attributes
    }
}

/// Placeholder for a password in output.
const HIDDEN_PASSWORD: &str = "(hidden)";

/// TCP MD5 key. Never written to logs, tables or files.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(from = "String")]
pub struct Password(String);

impl Serialize for Password {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(HIDDEN_PASSWORD)
    }
}

impl Password {
    /// The key in clear text.
    #[must_use]
    pub const fn clear_text(&self) -> &str {
        self.0.as_str()
    }
}

impl From<String> for Password {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN_PASSWORD)
    }
}
