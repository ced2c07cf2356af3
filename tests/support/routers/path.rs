//! A path as a router has it.

use anyhow::Result;
use std::collections::BTreeSet;
use std::error::Error;
use std::net::IpAddr;
use std::str::FromStr;
use types::bgp::AsNumber;
use types::bgp::community::{Community, ExtendedCommunity, LargeCommunity};

/// What a peer has told of a prefix, as the router that was told it has it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Path {
    /// Where packets go: one address, or a global and a link-local one.
    pub next_hops: BTreeSet<IpAddr>,
    /// The autonomous systems on the way, the nearest first.
    pub as_path: Vec<AsNumber>,
    /// `MULTI_EXIT_DISC`, where it was told.
    pub med: Option<u32>,
    /// `LOCAL_PREF`, told within an AS and set by the router otherwise.
    pub local_preference: Option<u32>,
    /// Communities of RFC 1997.
    pub communities: BTreeSet<Community>,
    /// Extended communities of RFC 4360.
    pub extended_communities: BTreeSet<ExtendedCommunity>,
    /// Large communities of RFC 8092.
    pub large_communities: BTreeSet<LargeCommunity>,
}

/// Every word of `text` as a value.
pub(super) fn words<T, All>(text: &str) -> Result<All>
where
    T: FromStr<Err: Error + Send + Sync + 'static>,
    All: FromIterator<T>,
{
    text.split_whitespace().map(|word| Ok(word.parse()?)).collect()
}

/// The path that `text` shows as numbers with spaces between.
pub(super) fn as_path(text: &str) -> Result<Vec<AsNumber>> {
    Ok(words::<_, Vec<u32>>(text)?.into_iter().map(AsNumber).collect())
}
