//! The fields of a pool that say where and how it is announced.

use crate::pools::{PoolAnnouncement, Pools};
use std::collections::BTreeMap;

fn pools(value: &str) -> Pools {
    Pools::parse(&BTreeMap::from([("pool-dmz".to_owned(), value.to_owned())]))
}

fn announcement(fields: &str) -> Result<Option<PoolAnnouncement>, String> {
    let pools = pools(&format!("addresses: 192.0.2.16/28\n{fields}"));
    let pool = pools.named("dmz").unwrap().clone();
    pool.map(|pool| pool.announcement).map_err(|error| error.to_string())
}

#[test]
fn each_field_alone_says_where_or_how() {
    assert_eq!(announcement("namespaces: shop"), Ok(None));
    for line in [
        "announce: none",
        "nodes: edge=",
        "preferred-nodes: zone in (a,b)",
        "interface: auto",
        "interface: prefer-subnet",
        "vlan: 200",
        "gateway: 192.0.2.1/24, 2001:db8::1/64",
        "peers: a, b",
        "communities: 65000:1, no-export, 65000:1:2",
        "local-preference: 0",
        "aggregation: 28",
        "aggregation-v6: 124",
    ] {
        assert_eq!(announcement(line).unwrap().unwrap().describe(), line);
    }
}

#[test]
fn error_names_the_field() {
    for (line, expected) in [
        ("announce: arp", "announce: \"arp\" is not one of"),
        ("node: edge", "did you mean nodes?"),
        ("nodes: []", "nodes: the list is empty"),
        ("peers: []", "peers: the list is empty"),
        ("interface: [auto, eth1]", "interface: auto cannot"),
        ("interface: eth0/1", "is not an interface name"),
        ("vlan: 4095", "vlan: 4095 is not"),
        ("vlan: 2\ninterface: auto", "name the interface"),
        ("vlan: 2\ninterface: [prefer-subnet, eth1]", "name the interface"),
        ("gateway: 192.0.2.1/24\ninterface: prefer-subnet", "name the interface"),
        ("interface: [prefer-subnet, auto]", "interface: auto cannot"),
        ("gateway: 192.0.2.1", "prefix length"),
        ("gateway: 192.0.2.0/24", "not a router's address"),
        ("gateway: 192.0.2.1/24, 192.0.2.2/24", "second gateway"),
        ("gateway: 192.0.2.17/24", "is in the pool"),
        ("communities: red", "communities: \"red\" is not"),
        ("aggregation: 2", "from 8 to 32"),
    ] {
        let error = announcement(line).unwrap_err();
        assert!(error.contains(expected), "{line}: {error}");
    }
    assert_eq!(pools("addresses: 0.0.0.0/32\nvlan: 2").faults().count(), 1);
}

#[test]
fn prefixes_have_exactly_the_addresses() {
    let pools = pools("addresses: 192.0.2.7-192.0.2.11, 2001:db8::/64");
    let prefixes: Vec<_> =
        pools.named_prefixes()["pool-dmz"].iter().map(ToString::to_string).collect();
    assert_eq!(prefixes, ["192.0.2.7/32", "192.0.2.8/30", "2001:db8::/64"]);
}

#[test]
fn unreadable_pool_does_not_take_the_subnet_of_its_gateway() {
    let pools = pools("adresses: 192.0.2.16/28\ngateway: 192.0.2.1/24");
    assert!(pools.named_covering("192.0.2.17".parse().unwrap()).is_some());
    assert!(pools.named_covering("192.0.2.40".parse().unwrap()).is_none());
}
