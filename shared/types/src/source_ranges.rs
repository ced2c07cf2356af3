//! The clients that a Service admits at its announced addresses.

use crate::address::Family;
use crate::annotations::SOURCE_RANGES;
use crate::limits::MAX_ENFORCED_SOURCE_RANGES;
use ipnet::{IpNet, Ipv4Net};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::sync::Arc;

/// Name of the field in messages.
pub const FIELD: &str = "spec.loadBalancerSourceRanges";
/// Length of the prefix of IPv4-mapped IPv6 addresses.
const MAPPED_PREFIX_LEN: u8 = 96;

/// The source ranges of a Service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceRanges {
    /// They are those of [`SOURCE_RANGES`], which kube-proxy does not read.
    pub is_from_annotation: bool,
    ipv4: FamilyRanges,
    ipv6: FamilyRanges,
}

/// The ranges of one family.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct FamilyRanges {
    /// Aggregated, and cut at the limit.
    ranges: Arc<[IpNet]>,
    exceeds_limit: bool,
}

impl FamilyRanges {
    fn new(family: Family, all: &[IpNet]) -> Self {
        let of_family = all.iter().filter(|range| Family::of(range.addr()) == family);
        let mut ranges = IpNet::aggregate(&of_family.copied().collect());
        let exceeds_limit = ranges.len() > MAX_ENFORCED_SOURCE_RANGES;
        ranges.truncate(MAX_ENFORCED_SOURCE_RANGES);
        Self { ranges: ranges.into(), exceeds_limit }
    }
}

impl SourceRanges {
    /// Reads the `field`, or the `annotation` where that is empty. Returns `None` if the Service admits every client.
    #[must_use]
    pub fn parse(field: &[String], annotation: Option<&str>) -> Option<Self> {
        let is_from_annotation = field.is_empty();
        let mut entries: Vec<&str> = if is_from_annotation {
            annotation?.split(',').map(str::trim).collect()
        } else {
            field.iter().map(|entry| entry.trim()).collect()
        };
        entries.retain(|entry| !entry.is_empty());
        // Charts write this by default, also for Services with both families.
        let all_of_ipv4 = Some(IpNet::V4(Ipv4Net::default()));
        if entries.iter().all(|entry| parse_range(entry) == all_of_ipv4) {
            return None;
        }
        // The API server refuses an invalid entry. If one is stored all the same, it admits nobody.
        let ranges: Vec<IpNet> = entries.into_iter().filter_map(parse_range).collect();
        Some(Self {
            is_from_annotation,
            ipv4: FamilyRanges::new(Family::V4, &ranges),
            ipv6: FamilyRanges::new(Family::V6, &ranges),
        })
    }

    const fn of(&self, family: Family) -> &FamilyRanges {
        match family {
            Family::V4 => &self.ipv4,
            Family::V6 => &self.ipv6,
        }
    }

    /// Returns the ranges of `family` that kube-vip enforces. Empty: no client is admitted. `None`: there is nothing to enforce.
    #[must_use]
    pub fn enforced(&self, family: Family) -> Option<&Arc<[IpNet]>> {
        let FamilyRanges { ranges, exceeds_limit } = self.of(family);
        // kube-proxy knows all ranges of the field, so none of their clients has to be refused.
        if *exceeds_limit && !self.is_from_annotation {
            return None;
        }
        if ranges.iter().any(|range| range.prefix_len() == 0) {
            return None;
        }
        Some(ranges)
    }

    /// Returns whether they leave out any client of `family`.
    #[must_use]
    pub fn restricts(&self, family: Family) -> bool {
        self.of(family).exceeds_limit || self.enforced(family).is_some()
    }

    /// Returns whether they admit no client of `family`.
    #[must_use]
    pub fn closes(&self, family: Family) -> bool {
        self.of(family).ranges.is_empty()
    }

    /// Returns the name of the field or annotation that they are from.
    #[must_use]
    pub const fn origin(&self) -> &'static str {
        if self.is_from_annotation { SOURCE_RANGES } else { FIELD }
    }

    /// Returns what follows if a family has more ranges than kube-vip enforces.
    #[must_use]
    pub fn limit_warning(&self) -> Option<String> {
        let family = [Family::V4, Family::V6].into_iter().find(|it| self.of(*it).exceeds_limit)?;
        let cause = format!(
            "{} has more than {MAX_ENFORCED_SOURCE_RANGES} ranges of {family}",
            self.origin()
        );
        Some(if self.is_from_annotation {
            format!(
                "{cause}, so the clients of the highest ones are refused: move the list to {FIELD}"
            )
        } else {
            format!(
                "{cause}, so only kube-proxy enforces them, and a hostPort with the same number may serve other clients: use fewer"
            )
        })
    }
}

/// Parses a range as Kubernetes does, which ignores host bits and takes an IPv4-mapped range for one of IPv4.
fn parse_range(text: &str) -> Option<IpNet> {
    let range: IpNet = text.parse().ok()?;
    if let IpAddr::V6(ip) = range.addr()
        && let Some(ipv4) = ip.to_ipv4_mapped()
        && let Some(prefix_len) = range.prefix_len().checked_sub(MAPPED_PREFIX_LEN)
    {
        return Some(IpNet::new(ipv4.into(), prefix_len).ok()?.trunc());
    }
    Some(range.trunc())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(entries: &[&str]) -> Option<SourceRanges> {
        SourceRanges::parse(&Vec::from_iter(entries.iter().map(ToString::to_string)), None)
    }

    fn enforced(ranges: &SourceRanges, family: Family) -> Option<Vec<String>> {
        Some(ranges.enforced(family)?.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn no_ranges_and_all_of_ipv4_alone_restrict_nothing() {
        assert_eq!(field(&[]), None);
        assert_eq!(field(&[" 0.0.0.0/0 "]), None);
        for annotation in ["", " ", "0.0.0.0/0"] {
            assert_eq!(SourceRanges::parse(&[], Some(annotation)), None, "{annotation:?}");
        }
    }

    #[test]
    fn ranges_of_one_family_close_the_other() {
        for (range, closed) in [("192.0.2.0/24", Family::V6), ("::/0", Family::V4)] {
            let ranges = field(&[range]).unwrap();
            assert!(ranges.closes(closed), "{range}");
            assert_eq!(enforced(&ranges, closed), Some(Vec::new()), "{range}");
        }
    }

    #[test]
    fn range_of_a_whole_family_leaves_only_that_open() {
        let ranges = field(&["0.0.0.0/0", "2001:db8::/32"]).unwrap();
        assert!(!ranges.restricts(Family::V4));
        assert_eq!(enforced(&ranges, Family::V6).unwrap(), ["2001:db8::/32"]);
    }

    #[test]
    fn annotation_counts_only_where_the_field_is_empty() {
        let annotation = Some("192.0.2.0/25, 192.0.2.128/25");
        let alone = SourceRanges::parse(&[], annotation).unwrap();
        assert_eq!(alone.origin(), SOURCE_RANGES);
        assert_eq!(enforced(&alone, Family::V4).unwrap(), ["192.0.2.0/24"]);
        assert_eq!(SourceRanges::parse(&["0.0.0.0/0".to_owned()], annotation), None);
    }

    #[test]
    fn spellings_that_kubernetes_accepts_give_the_same_range() {
        for text in ["192.0.2.7/24", " 192.0.2.0/24", "192.000.002.000/24", "::ffff:192.0.2.0/120"]
        {
            let ranges = field(&[text]).unwrap();
            assert_eq!(enforced(&ranges, Family::V4).unwrap(), ["192.0.2.0/24"], "{text}");
        }
    }

    #[test]
    fn invalid_entry_admits_nobody() {
        let ranges = field(&["everybody"]).unwrap();
        assert!(ranges.closes(Family::V4) && ranges.closes(Family::V6));
    }

    #[test]
    fn past_the_limit_the_field_is_left_to_kube_proxy_and_the_annotation_is_cut() {
        let list = |count| Vec::from_iter((0..count).map(|n| format!("2001:db8:{n:x}::/64")));
        let at_limit = SourceRanges::parse(&list(MAX_ENFORCED_SOURCE_RANGES), None).unwrap();
        assert_eq!(at_limit.enforced(Family::V6).unwrap().len(), MAX_ENFORCED_SOURCE_RANGES);
        assert_eq!(at_limit.limit_warning(), None);

        let too_many = list(MAX_ENFORCED_SOURCE_RANGES + 1);
        let in_field = SourceRanges::parse(&too_many, None).unwrap();
        assert_eq!(in_field.enforced(Family::V6), None);
        assert!(in_field.restricts(Family::V6) && in_field.closes(Family::V4));
        assert!(in_field.limit_warning().unwrap().contains("only kube-proxy"));

        let in_annotation = SourceRanges::parse(&[], Some(&too_many.join(","))).unwrap();
        assert_eq!(in_annotation.enforced(Family::V6), at_limit.enforced(Family::V6));
        assert!(in_annotation.limit_warning().unwrap().contains(FIELD));
    }
}
