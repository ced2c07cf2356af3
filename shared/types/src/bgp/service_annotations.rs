//! BGP attributes of a Service, from annotations.

use crate::address::Family;
use crate::annotations::{BGP_COMMUNITIES, BGP_LOCAL_PREF, BGP_MED, BGP_NEXT_HOP, BGP_PREPEND};
use crate::bgp::Attributes;
use crate::bgp::community::{Community, ExtendedCommunity, LargeCommunity};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Maximum number of prepended AS numbers; routers may reject longer paths.
const MAX_PREPEND: u8 = 32;

/// BGP attributes requested by the annotations of a Service.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceBgpAttributes {
    /// Attributes without the next hop, which depends on the address family.
    pub attributes: Attributes,
    /// Next hop by address family.
    pub next_hops: BTreeMap<Family, IpAddr>,
    /// Error message for each invalid annotation, which is ignored.
    #[serde(rename = "faults")]
    pub errors: BTreeSet<String>,
}

impl ServiceBgpAttributes {
    /// Parses `annotations`; `None` when there are none about BGP.
    #[must_use]
    pub fn parse(annotations: &BTreeMap<String, String>) -> Option<Self> {
        let mut requested = Self::default();
        let mut found = false;
        for (name, parse_annotation) in ANNOTATION_PARSERS {
            let text = annotations.get(name).map(|text| text.trim()).unwrap_or_default();
            if text.is_empty() {
                continue;
            }
            found = true;
            if let Err(error) = parse_annotation(&mut requested, text) {
                requested.errors.insert(format!("{name}: {error}"));
            }
        }
        found.then_some(requested)
    }

    /// Attributes for a VIP of `family`.
    #[must_use]
    pub fn for_family(&self, family: Family) -> Attributes {
        Attributes { next_hop: self.next_hops.get(&family).copied(), ..self.attributes.clone() }
    }
}

/// Parses one annotation into the attributes, or returns an error message.
type AnnotationParser = fn(&mut ServiceBgpAttributes, &str) -> Result<(), String>;

const ANNOTATION_PARSERS: [(&str, AnnotationParser); 5] = [
    (BGP_COMMUNITIES, |requested, text| parse_communities(&mut requested.attributes, text)),
    (BGP_LOCAL_PREF, |requested, text| {
        requested.attributes.local_preference = Some(parse_number(text)?);
        Ok(())
    }),
    (BGP_MED, |requested, text| {
        requested.attributes.med = Some(parse_number(text)?);
        Ok(())
    }),
    (BGP_PREPEND, |requested, text| {
        requested.attributes.prepend = parse_prepend(text)?;
        Ok(())
    }),
    (BGP_NEXT_HOP, |requested, text| {
        requested.next_hops = parse_next_hops(text)?;
        Ok(())
    }),
];

/// Adds communities of any kind, separated by commas or spaces, to `attributes`. If one is invalid, none is
/// added.
///
/// # Errors
/// Message about the first invalid community.
pub fn parse_communities(attributes: &mut Attributes, text: &str) -> Result<(), String> {
    let mut parsed = Attributes::default();
    for text in text.split([',', ' ']).filter(|text| !text.is_empty()) {
        if let Ok(community) = text.parse::<Community>() {
            parsed.communities.insert(community);
        } else if let Ok(community) = text.parse::<LargeCommunity>() {
            parsed.large_communities.insert(community);
        } else if let Ok(community) = text.parse::<ExtendedCommunity>() {
            parsed.extended_communities.insert(community);
        } else {
            return Err(format!(
                "{text:?} is not a community; use 65000:100, 65000:1:2, rt:65000:100 or no-export"
            ));
        }
    }
    *attributes = std::mem::take(attributes).with_defaults(&parsed);
    Ok(())
}

/// Parses the number of AS numbers to prepend.
///
/// # Errors
/// Message with the valid range.
pub fn parse_prepend(text: &str) -> Result<u8, String> {
    let parsed = text.parse().ok().filter(|times| *times <= MAX_PREPEND);
    parsed.ok_or_else(|| format!("{text:?} is not a number from 0 to {MAX_PREPEND}"))
}

fn parse_number(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| format!("{text:?} is not a number from 0 to {}", u32::MAX))
}

/// Parses next hops separated by commas or spaces, at most one per address family.
///
/// # Errors
/// Message about the first invalid address.
pub fn parse_next_hops(text: &str) -> Result<BTreeMap<Family, IpAddr>, String> {
    let mut next_hops = BTreeMap::new();
    for text in text.split([',', ' ']).filter(|text| !text.is_empty()) {
        let address: Option<IpAddr> = text.parse().ok();
        let address =
            address.filter(|address| !address.is_unspecified() && !address.is_multicast());
        let address = address.ok_or_else(|| format!("{text:?} is not a unicast IP address"))?;
        if next_hops.insert(Family::of(address), address).is_some() {
            return Err(format!("{text:?} is a second next hop of its address family, keep one"));
        }
    }
    Ok(next_hops)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(annotations: &[(&str, &str)]) -> Option<ServiceBgpAttributes> {
        let each = annotations.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
        ServiceBgpAttributes::parse(&each.collect())
    }

    #[test]
    fn each_annotation_is_read_into_its_attribute() {
        let requested = parse(&[
            (BGP_COMMUNITIES, "65000:100, no-export 65000:1:2,rt:65000:7"),
            (BGP_LOCAL_PREF, "200"),
            (BGP_MED, " 10 "),
            (BGP_PREPEND, "3"),
            (BGP_NEXT_HOP, "192.0.2.1, 2001:db8::1"),
        ]);
        let requested = requested.unwrap();
        assert_eq!(requested.errors, BTreeSet::new());
        let attributes = requested.for_family(Family::V6);
        assert_eq!(attributes.next_hop, Some("2001:db8::1".parse().unwrap()));
        let numbers = (attributes.local_preference, attributes.med, attributes.prepend);
        assert_eq!(numbers, (Some(200), Some(10), 3));
        assert!(attributes.communities.contains(&Community::NO_EXPORT));
        let lengths = [
            attributes.communities.len(),
            attributes.large_communities.len(),
            attributes.extended_communities.len(),
        ];
        assert_eq!(lengths, [2, 1, 1]);
    }

    #[test]
    fn invalid_annotation_is_reported_and_others_apply() {
        let requested =
            parse(&[(BGP_COMMUNITIES, "65000:100,no_export"), (BGP_MED, "10")]).unwrap();
        assert_eq!(requested.attributes, Attributes { med: Some(10), ..Attributes::default() });
        let fault = requested.errors.first().unwrap();
        assert!(fault.contains(BGP_COMMUNITIES) && fault.contains("no_export"), "{fault}");
        for (name, text) in [
            (BGP_LOCAL_PREF, "high"),
            (BGP_MED, "-1"),
            (BGP_PREPEND, "33"),
            (BGP_NEXT_HOP, "0.0.0.0"),
            (BGP_NEXT_HOP, "192.0.2.1,192.0.2.2"),
        ] {
            assert_eq!(parse(&[(name, text)]).unwrap().errors.len(), 1, "{name}: {text}");
        }
    }

    #[test]
    fn service_without_annotations_has_no_attributes() {
        assert_eq!(parse(&[]), None);
        assert_eq!(parse(&[(BGP_MED, ""), ("kube-vip.io/ignore", "true")]), None);
    }
}
