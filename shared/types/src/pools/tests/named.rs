//! Named pools: their syntax, their errors, and their effect on the other keys.

use crate::address::{Family, Vip};
use crate::limits::{MAX_NAMED_POOLS, MAX_POOL_LEN};
use crate::pools::{ParsePoolsError, Pool, Pools, Supply};
use proptest::prelude::*;

fn parse(data: &[(&str, &str)]) -> Pools {
    Pools::parse(
        &data.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
    )
}

fn dmz(value: &str) -> Result<Pool, String> {
    parse(&[("pool-dmz", value)]).named("dmz").unwrap().clone().map_err(|error| error.to_string())
}

fn vip(text: &str) -> Vip {
    text.parse().unwrap()
}

fn keys_with<'a>(pools: &'a Pools, address: &str) -> Vec<&'a str> {
    pools.containing(vip(address)).map(|pool| pool.key.as_str()).collect()
}

fn invalid_keys(pools: &Pools) -> Vec<&str> {
    pools.faults().map(ParsePoolsError::key).collect()
}

const CLEAN: &str = "addresses: [192.0.2.1-192.0.2.9, 2001:db8::/124]
auto-assign: false
namespaces: [shop, no]
services: [\"zone in (a,b)\"]
priority: 10
";

#[test]
fn all_fields_are_read() {
    let pool = dmz(CLEAN).unwrap();
    assert_eq!((pool.name(), pool.is_private()), (Some("dmz"), false));
    assert!(pool.contains(vip("192.0.2.9")) && pool.contains(vip("2001:db8::f")));
    assert_eq!((pool.rules.auto_assign, pool.rules.priority), (false, Some(10)));
    assert_eq!(Vec::from_iter(pool.rules.namespaces), ["no", "shop"]);
    assert_eq!(pool.rules.services[0].to_string(), "zone in (a,b)");
}

#[test]
fn value_as_people_type_it_equals_the_clean_one() {
    let addresses = "[192.0.2.1-192.0.2.9, 2001:db8::/124]";
    for (clean, typed) in [
        ("\n", "  \r\n\r\n"),
        ("\n", " # note\n"),
        (": ", " :\t"),
        (": ", ":\u{a0}"),
        ("addresses", "\u{feff}Addresses"),
        ("auto-assign", "autoAssign"),
        ("auto-assign", "auto_assign"),
        ("false", "\"False\""),
        ("false", "no"),
        ("10", "'10'"),
        ("[shop, no]", "shop , no,"),
        ("[shop, no]", "\n- shop\n- no"),
        ("[\"zone in (a,b)\"]", "zone in ( b, a )"),
        ("\"", ""),
        (addresses, "192.0.2.1 - 192.0.2.9 , 2001:db8::/124"),
        (addresses, "|\n  192.0.2.1-192.0.2.9\n  2001:db8::/124"),
    ] {
        assert!(CLEAN.contains(clean), "{clean:?}");
        assert_eq!(dmz(&CLEAN.replace(clean, typed)), Ok(dmz(CLEAN).unwrap()), "{typed:?}");
    }
}

#[test]
fn error_names_the_pool_the_field_and_what_was_meant() {
    for (line, expected) in [
        ("namespace: shop", "unknown field \"namespace\" (did you mean namespaces?)"),
        ("serviceSelectors: a=b", "(did you mean services?)"),
        ("colour: red", "use one of addresses, auto-assign, namespaces, services, priority"),
        ("namespaces: []", "namespaces: the list is empty"),
        ("namespaces:", "namespaces: the list is empty"),
        ("namespaces: Shop", "namespaces: \"Shop\" is not a valid"),
        ("services: []", "services: the list is empty"),
        ("services: {tier: public}", "such as [tier=public"),
        ("services: zone in a", "services: invalid selector \"zone in a\""),
        ("services: !legacy a=b", "put selectors in quotes"),
        ("priority: -1", "priority: -1 is not a whole number"),
        ("auto-assign: never", "auto-assign: \"never\" is neither true nor false"),
        ("auto-assign: true\nautoAssign: false", "auto-assign: the field is set twice"),
        ("priority: 1\npriority: 2", "priority"),
        ("namespaces: [[[[[[[[[a]]]]]]]]]", "more than 8 levels"),
        ("namespaces: &a [a]\nservices: *a", "alias"),
    ] {
        let error = dmz(&format!("addresses: 192.0.2.1\n{line}")).unwrap_err();
        assert!(error.starts_with("pool-dmz: ") && error.contains(expected), "{line}: {error}");
    }
    for value in ["192.0.2.0/24", "priority: 1", "addresses: []", "addresses: 192.0.2.300"] {
        assert!(dmz(value).unwrap_err().contains("addresses: "), "{value}");
    }
}

#[test]
fn named_pool_is_cut_out_of_the_other_keys() {
    let pools = parse(&[
        ("cidr-global", "192.0.2.0/24,192.0.2.0"),
        ("pool-dmz", "addresses: 192.0.2.0/28"),
        ("skip-end-ips-in-cidr", "true"),
    ]);
    assert_eq!(keys_with(&pools, "192.0.2.14"), ["pool-dmz"]);
    assert_eq!(keys_with(&pools, "192.0.2.16"), ["cidr-global"]);
    let global = pools.for_namespace("shop").unwrap().as_ref().unwrap();
    assert!(matches!(global.supply(Family::V4), Supply::Addresses(set) if set.size() == 254 - 15));
}

#[test]
fn invalid_pool_keeps_its_addresses_from_the_other_keys() {
    for value in [
        "addresses: 192.0.2.1-192.0.2.9\nnext-hop: 192.0.2.1/24",
        "adresses: 192.0.2.1 - 192.0.2.9 # was 192.0.2.0/24",
        "addresses: 192.0.2.1-192.0.2.9, 192.0.2.300",
        "addresses: [192.0.2.1-192.0.2.9, 192.0.2.20",
        "addresses:\n- 192.0.2.0/29\nnamespaces: [shop",
        "addresses:192.0.2.0/29",
        "192.0.2.0/29",
    ] {
        let pools = parse(&[
            ("cidr-global", "192.0.2.0/24"),
            ("pool-dmz", value),
            ("pool-lab", "addresses: 192.0.2.20"),
        ]);
        assert_eq!(invalid_keys(&pools), ["pool-dmz"], "{value}");
        assert!(keys_with(&pools, "192.0.2.5").is_empty(), "{value}");
        assert_eq!(keys_with(&pools, "192.0.2.10"), ["cidr-global"], "{value}");
        assert_eq!(pools.named_covering(vip("192.0.2.20")), pools.named("lab"), "{value}");
    }
}

#[test]
fn pools_are_ranked_as_in_metallb() {
    let lines = ["priority: 2", "priority: 10\nnamespaces: shop", "services: a", "priority: 0"];
    let ranks =
        lines.map(|line| dmz(&format!("addresses: 192.0.2.1\n{line}")).unwrap().rules.rank());
    assert!(ranks.is_sorted_by(|one, next| one < next), "{ranks:?}");
}

#[test]
fn value_past_the_size_limit_is_invalid() {
    let start = "addresses: 192.0.2.1 #";
    let longest = format!("{start}{}", "x".repeat(MAX_POOL_LEN - start.len()));
    assert!(dmz(&longest).is_ok());
    assert!(dmz(&(longest + "x")).unwrap_err().contains("the limit is 65536"));
}

#[test]
fn only_pools_past_the_number_limit_are_invalid() {
    let pool = |number| (format!("pool-{number:04}"), format!("addresses: 2001:db8::{number}"));
    let pools = Pools::parse(&(0..=MAX_NAMED_POOLS).map(pool).collect());
    assert_eq!(invalid_keys(&pools), ["pool-1000"]);
}

proptest! {
    #[test]
    fn exactly_the_overlapping_pools_are_invalid(ranges in prop::collection::vec((1..40_u8, 0..9_u8), 1..6)) {
        let ranges: Vec<_> = ranges.into_iter().map(|(first, more)| (first, first + more)).collect();
        let data = ranges.iter().enumerate().map(|(number, (first, last))| {
            (format!("pool-{number}"), format!("addresses: 192.0.2.{first}-192.0.2.{last}"))
        });
        let pools = Pools::parse(&data.collect());
        for (number, (first, last)) in ranges.iter().enumerate() {
            let overlapping = ranges.iter().filter(|(from, to)| from <= last && first <= to).count();
            prop_assert_eq!(pools.named(&number.to_string()).unwrap().is_ok(), overlapping == 1);
        }
    }

    #[test]
    fn no_text_makes_another_pool_invalid(value in "(addresses: |services: |[ -~\n\u{e4}]){0,30}") {
        let pools = parse(&[("pool-dmz", value.as_str()), ("pool-lab", "addresses: 192.0.2.20")]);
        prop_assert_eq!(keys_with(&pools, "192.0.2.20"), ["pool-lab"]);
    }
}

#[test]
fn list_may_follow_many_lines_of_comments() {
    let value = format!("addresses:\n{}  - 192.0.2.1\n", "  # - 192.0.2.2\n".repeat(100));
    let pools = Pools::parse(&[("pool-lan".to_owned(), value)].into());
    assert_eq!(pools.faults().next(), None);
}
