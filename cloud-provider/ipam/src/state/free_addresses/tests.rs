use crate::state::free_addresses::*;
use proptest::prelude::*;
use std::net::{IpAddr, Ipv4Addr};

fn free_addresses(value: &str) -> FreeAddresses {
    let data = [("cidr-global".to_owned(), value.to_owned())];
    FreeAddresses::from_pools(&Pools::parse(&BTreeMap::from(data)))
}

fn take_all(free_addresses: &mut FreeAddresses, order: SearchOrder) -> Vec<String> {
    let next = || {
        let vip = free_addresses.next_free("cidr-global", Family::V4, order, |_| true)?;
        free_addresses.mark_used(vip);
        Some(vip.to_string())
    };
    std::iter::from_fn(next).collect()
}

#[test]
fn every_address_is_given_once_in_both_orders() {
    let value = "10.0.0.253-10.0.1.1,10.0.1.255,10.0.3.0/31,10.0.2.255-10.0.3.0";
    let upwards = ["10.0.0.253", "10.0.0.254", "10.0.1.1", "10.0.1.255", "10.0.3.1"];
    assert_eq!(take_all(&mut free_addresses(value), SearchOrder::Ascending), upwards);
    let mut downwards = take_all(&mut free_addresses(value), SearchOrder::Descending);
    downwards.reverse();
    assert_eq!(downwards, upwards);
}

#[test]
fn freed_address_is_given_again() {
    let mut free_addresses = free_addresses("10.0.0.254-10.0.1.2,10.0.0.255");
    let everything = take_all(&mut free_addresses, SearchOrder::Ascending);
    for address in &everything {
        free_addresses.mark_free(address.parse().unwrap());
    }
    assert_eq!(take_all(&mut free_addresses, SearchOrder::Descending).len(), everything.len());
}

#[test]
fn pool_state_counts_only_assignable_addresses() {
    let mut free_addresses = free_addresses("10.0.0.0/30,2001:db8::/64");
    for address in ["10.0.0.1", "10.0.0.0", "10.0.0.9"] {
        free_addresses.mark_used(address.parse().unwrap());
    }
    let ipv4 = free_addresses.state("cidr-global", Family::V4).unwrap();
    assert_eq!((ipv4.size, ipv4.used, ipv4.free()), (3, 1, 2));
    assert_eq!(free_addresses.state("cidr-global", Family::V6).unwrap().size, 1 << 64);
}

#[test]
fn address_of_two_pools_is_taken_from_both() {
    let data = [("cidr-global", "10.0.0.0/29"), ("range-shop", "10.0.0.2-10.0.0.3")];
    let data = data.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let mut free_addresses = FreeAddresses::from_pools(&Pools::parse(&BTreeMap::from(data)));
    let overlaps: Vec<_> = free_addresses.overlaps().collect();
    assert_eq!(overlaps, [("cidr-global", "range-shop", "10.0.0.2".parse().unwrap())]);
    free_addresses.mark_used("10.0.0.2".parse().unwrap());
    let used: Vec<_> = free_addresses.states().map(|state| state.used).collect();
    assert_eq!(used, [1, 1]);
    let next = free_addresses
        .next_free("range-shop", Family::V4, SearchOrder::Ascending, |_| true)
        .unwrap();
    assert_eq!(next.to_string(), "10.0.0.3");
}

/// Addresses of three /24s around two boundaries, few enough to enumerate.
fn address_near_boundary() -> impl Strategy<Value = u32> {
    0x0a00_00f8_u32..=0x0a00_0208
}

fn ipv4(number: u32) -> Vip {
    Vip::new(IpAddr::V4(Ipv4Addr::from(number))).unwrap()
}

proptest! {
    #[test]
    fn free_list_agrees_with_enumeration(
        elements in proptest::collection::vec((address_near_boundary(), 0_u32..40), 1..8),
        used in proptest::collection::vec((address_near_boundary(), any::<bool>()), 0..200),
    ) {
        let mut naive = BTreeSet::new();
        let mut value = String::new();
        for (first, more) in elements {
            let last = first + more;
            value += &format!("{}-{},", Ipv4Addr::from(first), Ipv4Addr::from(last));
            naive.extend((first..=last).filter(|one| more == 0 || !matches!(one & 0xff, 0 | 0xff)));
        }
        let mut free_addresses = free_addresses(&value);
        let mut taken = BTreeSet::new();
        for (one, stays) in used {
            if taken.insert(one) {
                free_addresses.mark_used(ipv4(one));
            }
            if !stays && taken.remove(&one) {
                free_addresses.mark_free(ipv4(one));
            }
            let free = || naive.difference(&taken).copied();
            let next = |order| free_addresses.next_free("cidr-global", Family::V4, order, |_| true);
            prop_assert_eq!(next(SearchOrder::Ascending), free().next().map(ipv4));
            prop_assert_eq!(next(SearchOrder::Descending), free().last().map(ipv4));
            let state = free_addresses.state("cidr-global", Family::V4).unwrap();
            prop_assert_eq!((state.size, state.free()), (naive.len() as u128, free().count() as u128));
        }
    }
}
