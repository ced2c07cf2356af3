//! Parsing of valid and invalid pools, and their sizes.

mod announcement;
mod named;
mod peer;

use super::{ParsePoolsError, Pool, Pools, Supply};
use crate::address::Family;
use proptest::prelude::*;
use std::collections::BTreeMap;

fn parse(value: &str) -> Result<Pool, ParsePoolsError> {
    Pool::parse("cidr-global", value, false)
}

fn size(value: &str, family: Family) -> u128 {
    match parse(value).unwrap().supply(family) {
        Supply::Addresses(set) => set.size(),
        other => panic!("{value}: {other:?}"),
    }
}

#[test]
fn pool_value_may_mix_all_kinds_of_entry() {
    let value = " 10.0.0.0/24, 10.0.1.10 - 10.0.1.12,,10.0.2.7 , 2001:db8::/126,2001:db8:1::1-2001:db8:1::2\n,";
    assert_eq!(size(value, Family::V4), 254 + 3 + 1);
    assert_eq!(size(value, Family::V6), 4 + 2);
}

#[test]
fn large_pools_are_counted_without_iteration() {
    assert_eq!(size("10.0.0.0/8", Family::V4), (1 << 24) - 2 * (1 << 16));
    assert_eq!(size("2001:db8::/32", Family::V6), 1 << 96);
    assert_eq!(
        size("10.0.0.0/8,10.1.0.0/16,10.3.0.255,10.3.1.0/32", Family::V4),
        (1 << 24) - 2 * (1 << 16) + 2
    );
}

#[test]
fn invalid_entry_rejects_the_value_and_is_named() {
    for element in [
        "10.0.0.256",
        "10.00.0.1",
        "10.0.0.1/",
        "10.0.0.0/33",
        "10.0.0.0/+8",
        "10.0.0.0/08",
        "10.0.0.9-10.0.0.1",
        "10.0.0.1-",
        "10.0.0.1-5",
        "10.0.0.1-10.0.0.2-10.0.0.3",
        "10.0.0.1-2001:db8::1",
        "10.0.0.1;10.0.0.2",
        "2001:db8::/129",
        "fe80::1%eth0",
        "[2001:db8::1]",
        "::ffff:10.0.0.1",
        "::/64",
        "::1",
        "ff02::/16",
        "127.0.0.1",
        "224.0.0.0/4",
        "0.0.0.0/0",
        "0.0.0.0/24",
        "255.255.255.255",
        "100.0.0.0-200.0.0.0",
        "lb.example",
        "10.0.0.0 /a",
    ] {
        let error = parse(&format!("10.1.0.0/24,{element},10.2.0.0/24")).unwrap_err();
        let expected = ("cidr-global", element);
        assert!(
            matches!(&error, ParsePoolsError::Element { key, element, .. } if (key.as_str(), element.as_str()) == expected),
            "{element}: {error}"
        );
    }
}

#[test]
fn dhcp_marker_counts_only_alone_in_its_family() {
    for marker in ["0.0.0.0/32", "0.0.0.0", " 0.0.0.0/32 ,0.0.0.0"] {
        assert_eq!(*parse(marker).unwrap().supply(Family::V4), Supply::AskDhcp, "{marker}");
    }
    let mixed = parse("::/128,0.0.0.0/32,10.0.0.1").unwrap();
    assert_eq!(*mixed.supply(Family::V6), Supply::AskDhcp);
    assert!(matches!(mixed.supply(Family::V4), Supply::Addresses(set) if set.size() == 1));
}

#[test]
fn first_existing_key_is_used() {
    let keys = ["cidr-shop", "range-shop", "cidr-global", "range-global"];
    for (at, first) in keys.iter().enumerate() {
        let data =
            keys[at..].iter().map(|key| ((*key).to_owned(), "10.0.0.1".to_owned())).collect();
        let pools = Pools::parse(&data);
        assert_eq!(pools.for_namespace("shop").unwrap().as_ref().unwrap().key, *first);
    }
}

#[test]
fn other_keys_are_no_pools() {
    let data = ["cidr-", "cidr", "Cidr-global", "search-order", "range_global"]
        .map(|key| (key.to_owned(), "x".to_owned()));
    let pools = Pools::parse(&BTreeMap::from(data));
    assert_eq!((pools.for_namespace("").is_none(), pools.faults().count()), (true, 0));
}

#[test]
fn ends_of_ipv4_cidrs_are_skipped_if_configured() {
    let size = |value| match Pool::parse("cidr-global", value, true).unwrap().supply(Family::V4) {
        Supply::Addresses(set) => set.size(),
        other => panic!("{value}: {other:?}"),
    };
    assert_eq!(size("10.0.0.16/30"), 2);
    assert_eq!(size("10.0.0.16/31,10.0.0.20/32"), 3);
    assert_eq!(size("10.0.0.16/30,10.0.0.20/30"), 4, "before they are joined");
    assert_eq!(size("10.0.0.16-10.0.0.19"), 4, "ranges stay whole");
}

proptest! {
    #[test]
    fn no_text_makes_the_parser_panic(value in "[0-9a-f:./, -]{0,40}") {
        let _ = parse(&value);
    }
}
