//! Encodes routes as UPDATE messages, as few as possible, with the attributes that the peer supports.

use crate::bgp::message::{
    self, HEADER_LENGTH, MAX_MESSAGE_LENGTH, MessageType, Negotiated, SAFI_UNICAST, encode_length,
};
use crate::bgp::open::Capability;
use crate::bgp::routes::family_of;
use crate::bgp::update::attribute::{
    self, AS_PATH, AS_SEQUENCE, AS4_PATH, COMMUNITIES, EXTENDED_COMMUNITIES, FLAGS_OPTIONAL,
    FLAGS_OPTIONAL_TRANSITIVE, FLAGS_WELL_KNOWN, LARGE_COMMUNITY, LOCAL_PREF, MP_REACH_NLRI,
    MP_UNREACH_NLRI, MULTI_EXIT_DISC, NEXT_HOP, ORIGIN, append_attribute,
};
use ipnet::IpNet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use types::address::Family;
use types::bgp::Attributes;

/// Result of [`encode_updates`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EncodedUpdates {
    /// Messages in the order in which they are sent, at most 4096 bytes each.
    pub messages: Vec<Vec<u8>>,
    /// Routes that cannot be advertised to this peer. They are withdrawn, because an earlier route to the same prefix
    /// is outdated, unless their family was not negotiated.
    pub not_advertised: Vec<(IpNet, NotAdvertisedReason)>,
}

/// Reason why a route cannot be advertised to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum NotAdvertisedReason {
    /// The address family was not negotiated.
    #[error("the address family was not negotiated with this peer")]
    Family,
    /// There is no next hop, or none that the peer supports.
    #[error("there is no next hop of an address family that this peer supports")]
    NextHop,
    /// The route has more communities than fit into a message.
    #[error("its path attributes are too long for a BGP message")]
    TooLong,
}

/// Advertised prefix with its attributes.
type AdvertisedPrefix<'a> = (&'a Attributes, &'a IpNet);

/// Fixed length of an UPDATE in bytes: the header and two length fields.
const UPDATE_OVERHEAD: usize = HEADER_LENGTH + 4;
/// Maximum length of an attribute header in bytes.
const MAX_ATTRIBUTE_HEADER: usize = 4;
/// Maximum length of an encoded prefix in bytes.
const MAX_ENCODED_PREFIX: usize = 17;

/// Encodes `changes` for a peer: prefixes with attributes are advertised, those with `None` withdrawn.
///
/// Prefixes with equal attributes share messages. Advertisements come first, so that a route that replaces more
/// specific ones is there before they are withdrawn.
#[must_use]
pub fn encode_updates<'a>(
    changes: impl IntoIterator<Item = (&'a IpNet, Option<&'a Attributes>)>,
    negotiated: &Negotiated,
    local: &LocalAddresses,
) -> EncodedUpdates {
    let mut updates = EncodedUpdates::default();
    let (mut advertised, mut withdrawn) = (Vec::<AdvertisedPrefix<'a>>::new(), Vec::new());
    for (prefix, route_attributes) in changes {
        let is_negotiated = negotiated.families.contains(&family_of(prefix));
        match route_attributes {
            Some(attributes) if is_negotiated => advertised.push((attributes, prefix)),
            Some(_) => updates.not_advertised.push((*prefix, NotAdvertisedReason::Family)),
            None if is_negotiated => withdrawn.push(prefix),
            None => {}
        }
    }
    advertised.sort_by(|one, other| grouping_key(one).cmp(&grouping_key(other)));
    for group in advertised.chunk_by(|one, other| grouping_key(one) == grouping_key(other)) {
        if let Err(reason) = encode_advertisements(group, negotiated, local, &mut updates.messages)
        {
            updates.not_advertised.extend(group.iter().map(|(_, prefix)| (**prefix, reason)));
            withdrawn.extend(group.iter().map(|(_, prefix)| *prefix));
        }
    }
    for family in [Family::V4, Family::V6] {
        let family_prefixes =
            withdrawn.iter().copied().filter(|prefix| family_of(prefix) == family);
        let available = MAX_MESSAGE_LENGTH - UPDATE_OVERHEAD - MAX_ATTRIBUTE_HEADER - 3;
        chunk_prefixes(family_prefixes, available, |prefixes| {
            updates.messages.push(encode_withdrawal(family, prefixes))
        });
    }
    updates
}

/// Encodes the End-of-RIB marker: all routes of `family` were advertised (RFC 4724 section 2).
#[must_use]
pub fn end_of_rib(family: Family) -> Vec<u8> {
    encode_withdrawal(family, &[])
}

/// Returns the key by which prefixes are grouped into messages.
const fn grouping_key<'a>(advertised: &AdvertisedPrefix<'a>) -> (Family, &'a Attributes) {
    let (attributes, prefix) = advertised;
    (family_of(prefix), attributes)
}

/// Encodes the messages that advertise `group`, whose prefixes have the same [`grouping_key`].
fn encode_advertisements(
    group: &[AdvertisedPrefix<'_>],
    negotiated: &Negotiated,
    local: &LocalAddresses,
    messages: &mut Vec<Vec<u8>>,
) -> Result<(), NotAdvertisedReason> {
    let Some((family, route_attributes)) = group.first().map(grouping_key) else { return Ok(()) };
    let next_hop = NextHop::choose(family, route_attributes, negotiated, local)
        .ok_or(NotAdvertisedReason::NextHop)?;
    let attributes = encode_attributes(route_attributes, &next_hop, negotiated);
    let mp_reach_nlri = mp_reach_nlri(family, &next_hop);
    let used = UPDATE_OVERHEAD
        + attributes.len()
        + mp_reach_nlri.as_ref().map_or(0, |value| MAX_ATTRIBUTE_HEADER + value.len());
    let available =
        MAX_MESSAGE_LENGTH.checked_sub(used).filter(|available| *available >= MAX_ENCODED_PREFIX);
    let prefixes = group.iter().map(|(_, prefix)| *prefix);
    chunk_prefixes(prefixes, available.ok_or(NotAdvertisedReason::TooLong)?, |prefixes| {
        messages.push(match &mp_reach_nlri {
            None => {
                let length = encode_length(attributes.len());
                message::encode_message(
                    MessageType::Update,
                    &[&[0, 0], &length, &attributes, prefixes],
                )
            }
            // MP_REACH_NLRI should be the first attribute (RFC 7606 section 5.1).
            Some(mp_reach_nlri) => {
                let mut first = Vec::with_capacity(MAX_MESSAGE_LENGTH);
                attribute::append_attribute(
                    &mut first,
                    FLAGS_OPTIONAL,
                    MP_REACH_NLRI,
                    &[mp_reach_nlri, prefixes],
                );
                let length = encode_length(first.len() + attributes.len());
                message::encode_message(
                    MessageType::Update,
                    &[&[0, 0], &length, &first, &attributes],
                )
            }
        });
    });
    Ok(())
}

/// Encodes the part of `MP_REACH_NLRI` before the prefixes (RFC 4760 section 3); `None` if the attribute is not needed.
///
/// ```text
/// +---------------------------------------------------------+
/// | Address Family Identifier (2 octets)                    |
/// +---------------------------------------------------------+
/// | Subsequent Address Family Identifier (1 octet)          |
/// +---------------------------------------------------------+
/// | Length of Next Hop Network Address (1 octet)            |
/// +---------------------------------------------------------+
/// | Network Address of Next Hop (variable)                  |
/// +---------------------------------------------------------+
/// | Reserved (1 octet)                                      |
/// +---------------------------------------------------------+
/// | Network Layer Reachability Information (variable)       |
/// +---------------------------------------------------------+
/// ```
fn mp_reach_nlri(family: Family, next_hop: &NextHop) -> Option<Vec<u8>> {
    let NextHop::V6(addresses) = next_hop else { return None };
    let [high, low] = message::afi(family);
    let length = u8::try_from(addresses.len()).unwrap_or(u8::MAX);
    Some([&[high, low, SAFI_UNICAST, length], addresses.as_slice(), &[0]].concat())
}

/// Encodes a message that withdraws `prefixes`: in the Withdrawn Routes field (RFC 4271 section 4.3) or in
/// `MP_UNREACH_NLRI` (RFC 4760 section 4).
fn encode_withdrawal(family: Family, prefixes: &[u8]) -> Vec<u8> {
    match family {
        Family::V4 => message::encode_message(
            MessageType::Update,
            &[&encode_length(prefixes.len()), prefixes, &[0, 0]],
        ),
        Family::V6 => {
            let [high, low] = message::afi(family);
            let mut attribute = Vec::with_capacity(MAX_MESSAGE_LENGTH);
            let parts: [&[u8]; 2] = [&[high, low, SAFI_UNICAST], prefixes];
            attribute::append_attribute(&mut attribute, FLAGS_OPTIONAL, MP_UNREACH_NLRI, &parts);
            let length = encode_length(attribute.len());
            message::encode_message(MessageType::Update, &[&[0, 0], &length, &attribute])
        }
    }
}

/// Encodes `prefixes` and passes them to `write` in chunks of at most `available` bytes.
fn chunk_prefixes<'a>(
    prefixes: impl Iterator<Item = &'a IpNet>,
    available: usize,
    mut write: impl FnMut(&[u8]),
) {
    let mut octets = Vec::with_capacity(MAX_MESSAGE_LENGTH);
    for prefix in prefixes {
        let bits = prefix.prefix_len();
        let significant = usize::from(bits.div_ceil(8));
        if octets.len() + 1 + significant > available {
            write(&octets);
            octets.clear();
        }
        octets.push(bits);
        match prefix.network() {
            IpAddr::V4(network) => octets.extend(network.octets().iter().take(significant)),
            IpAddr::V6(network) => octets.extend(network.octets().iter().take(significant)),
        }
    }
    if !octets.is_empty() {
        write(&octets);
    }
}

/// ORIGIN value: the route originates in our AS (RFC 4271 section 5.1.1).
const ORIGIN_IGP: u8 = 0;
/// Default LOCAL_PREF, the same as in other implementations.
const DEFAULT_LOCAL_PREF: u32 = 100;
/// Maximum number of ASes in a path segment.
const MAX_SEGMENT_LENGTH: usize = 255;

/// Encodes all attributes except `MP_REACH_NLRI`, in the order of their type codes.
fn encode_attributes(
    route_attributes: &Attributes,
    next_hop: &NextHop,
    negotiated: &Negotiated,
) -> Vec<u8> {
    let mut octets = Vec::new();
    let mut add = |flags, code, value: &[u8]| append_attribute(&mut octets, flags, code, &[value]);
    let (path, as4_path) = as_paths(route_attributes.prepend, negotiated);
    add(FLAGS_WELL_KNOWN, ORIGIN, &[ORIGIN_IGP]);
    add(FLAGS_WELL_KNOWN, AS_PATH, &path);
    if let NextHop::V4(address) = next_hop {
        add(FLAGS_WELL_KNOWN, NEXT_HOP, &address.octets());
    }
    if let Some(med) = route_attributes.med {
        add(FLAGS_OPTIONAL, MULTI_EXIT_DISC, &med.to_be_bytes());
    }
    if negotiated.is_internal() {
        let preference = route_attributes.local_preference.unwrap_or(DEFAULT_LOCAL_PREF);
        add(FLAGS_WELL_KNOWN, LOCAL_PREF, &preference.to_be_bytes());
    }
    let mut add_list = |code, list: Vec<u8>| {
        if !list.is_empty() {
            add(FLAGS_OPTIONAL_TRANSITIVE, code, &list);
        }
    };
    add_list(
        COMMUNITIES,
        route_attributes
            .communities
            .iter()
            .flat_map(|community| community.0.to_be_bytes())
            .collect(),
    );
    add_list(
        EXTENDED_COMMUNITIES,
        route_attributes.extended_communities.iter().flat_map(|community| community.0).collect(),
    );
    add_list(AS4_PATH, as4_path);
    let large = route_attributes
        .large_communities
        .iter()
        .flat_map(|community| community.0)
        .flat_map(u32::to_be_bytes);
    add_list(LARGE_COMMUNITY, large.collect());
    octets
}

/// Returns the values of `AS_PATH` and `AS4_PATH`. In iBGP the path is empty (RFC 4271 section 5.1.2). A peer without
/// four-byte AS numbers also gets `AS4_PATH`, if our AS number needs four bytes (RFC 6793 section 4.2.2).
fn as_paths(prepend: u8, negotiated: &Negotiated) -> (Vec<u8>, Vec<u8>) {
    if negotiated.is_internal() {
        return (Vec::new(), Vec::new());
    }
    let times = usize::from(prepend) + 1;
    let (four_octet_asn, two_octet_asn) =
        (negotiated.local_as.0, negotiated.local_as.to_two_octets());
    let as4_path = repeat_asn(&four_octet_asn.to_be_bytes(), times);
    if negotiated.capabilities.contains(&Capability::FourOctetAs) {
        return (as4_path, Vec::new());
    }
    let path = repeat_asn(&two_octet_asn.to_be_bytes(), times);
    (path, if u32::from(two_octet_asn) == four_octet_asn { Vec::new() } else { as4_path })
}

/// Repeats `asn`, in segments of at most 255 ASes.
fn repeat_asn(asn: &[u8], times: usize) -> Vec<u8> {
    let mut path = Vec::new();
    let mut remaining = times;
    while remaining > 0 {
        let count = remaining.min(MAX_SEGMENT_LENGTH);
        path.extend([AS_SEQUENCE, u8::try_from(count).unwrap_or(u8::MAX)]);
        path.extend(asn.repeat(count));
        remaining -= count;
    }
    path
}

/// Addresses of this node towards a peer: next hops of all routes that do not specify another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LocalAddresses {
    /// IPv4 address. Without one, IPv4 prefixes have an IPv6 next hop, if the peer supports that (RFC 8950).
    pub v4: Option<Ipv4Addr>,
    /// Global or unique local IPv6 address.
    pub v6: Option<Ipv6Addr>,
    /// Link-local IPv6 address, only for a peer on the same link (RFC 2545 section 3): other peers cannot use it, and
    /// some close the session because of it.
    pub link_local: Option<Ipv6Addr>,
}

/// Next hop, by the attribute that contains it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NextHop {
    /// In `NEXT_HOP`.
    V4(Ipv4Addr),
    /// In `MP_REACH_NLRI`: a global address, a link-local one, or both.
    V6(Vec<u8>),
}

impl NextHop {
    /// Returns the next hop for prefixes of `family`; `None` if there is none that the peer supports.
    fn choose(
        family: Family,
        attributes: &Attributes,
        negotiated: &Negotiated,
        local: &LocalAddresses,
    ) -> Option<Self> {
        let local = match attributes.next_hop {
            None => *local,
            Some(IpAddr::V4(configured)) => {
                LocalAddresses { v4: Some(configured), ..LocalAddresses::default() }
            }
            Some(IpAddr::V6(configured)) => {
                LocalAddresses { v6: Some(configured), ..LocalAddresses::default() }
            }
        };
        let ipv6_next_hop = || {
            let addresses = [local.v6, local.link_local].into_iter().flatten();
            let octets: Vec<u8> = addresses.flat_map(|address| address.octets()).collect();
            (!octets.is_empty()).then_some(Self::V6(octets))
        };
        match (family, local.v4) {
            (Family::V4, Some(address)) => Some(Self::V4(address)),
            (Family::V4, None) => {
                let is_negotiated = negotiated.capabilities.contains(&Capability::ExtendedNextHop);
                is_negotiated.then(ipv6_next_hop).flatten()
            }
            (Family::V6, _) => ipv6_next_hop(),
        }
    }
}

#[cfg(test)]
mod tests;
